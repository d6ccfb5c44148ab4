/* One node's control thread, from the port for nodes to the links that its shards get; the others
 * are played by the test. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/log.h"
#include "strangers.h"
#include "transport/peering_internal.h"
#include "transport/sock.h"

enum { PATIENCE = 3000 /* turns of some ms */ };

static struct {
	char secret[64], other_secret[64];
	struct io_clock clock;
	struct identity self;
	struct peering *peering;
	int port, other_port; /* listeners of this node and of node 1 */
	char addr[64], other_addr[64];
	unsigned links, stopped, moves;
	struct mail_adopt link; /* the last one */
	char log[8192];
} w;

static void hear(void *context, enum log_level level, const char *message)
{
	size_t n = strlen(w.log);
	(void)snprintf(w.log + n, sizeof w.log - n, "%s\n", message);
}

static void adopt(void *arg, const struct mail_adopt *link)
{
	w.links++;
	w.link = *link;
	tls_free(link->tls);
	(void)close(link->fd);
}

static void stop(void *arg, const char *reason)
{
	w.stopped++;
}

static void learn(void *arg, const struct membership *config)
{
}

static void moved(void *arg, uint8_t node, const char *addr)
{
	w.moves++;
}

static struct identity node(uint8_t id)
{
	struct identity n = {.node = id,
		.status = NODE_ACTIVE,
		.threads = 1,
		.inc = 100 + id,
		.cluster = "prod",
		.config = {.epoch = 1,
			.masters_epoch = 1,
			.slots = 64,
			.max_lease_ms = 60000,
			.attempt_ms = 1000,
			.drift_ppm = 1000,
			.n_masters = 3}};
	const char *addrs[] = {w.other_addr, w.addr, "127.0.0.1:1"};
	for (uint8_t i = 0; i < 3; i++) {
		n.config.masters[i].id = (uint8_t)(i + 1);
		(void)snprintf(
			n.config.masters[i].addr, sizeof n.config.masters[i].addr, "%s", addrs[i]);
	}
	memcpy(n.peer_addr, n.config.masters[id - 1].addr, sizeof n.peer_addr);
	return n;
}

static struct tls_context *context(uint8_t id, const char *secret)
{
	char why[TLS_WHY_BYTES] = "";
	struct tls_nodes files = {.cluster = "prod", .self = id, .secret = secret};
	struct tls_context *c = tls_nodes_new(&files, why);
	assert_string_equal(why, "");
	return c;
}

static void write_secret(char path[64], const char *text)
{
	(void)snprintf(path, 64, "/tmp/locker-peering.XXXXXX");
	int fd = mkstemp(path);
	assert_true(fd >= 0);
	assert_int_equal(write(fd, text, strlen(text)), strlen(text));
	assert_int_equal(close(fd), 0);
}

static void open_port(int *fd, char addr[64])
{
	char why[256] = "";
	assert_int_equal(io_listen("127.0.0.1:0", false, fd, why, sizeof why), 0);
	sock_set_nonblocking(*fd);
	io_local_address(*fd, addr, 64);
}

/* This is node 2: it dials node 1, and node 3 dials it. */
static int set_up(void **state)
{
	static const struct log_sink sink = {.write = hear, .level = LOG_INFO};
	memset(&w, 0, sizeof w);
	write_secret(w.secret, "a-secret-of-enough-characters-0123456789\n");
	write_secret(w.other_secret, "another-one-of-enough-characters-0123456\n");
	open_port(&w.port, w.addr);
	open_port(&w.other_port, w.other_addr);
	w.self = node(2);
	io_clock_init(&w.clock);
	log_divert(&sink);
	const struct peering_hooks hooks = {.wake_fd = eventfd(0, EFD_CLOEXEC),
		.adopt = adopt,
		.fatal = stop,
		.replaced = stop,
		.outdated = stop,
		.learn = learn,
		.moved = moved};
	w.peering = peering_new(&w.self, &w.clock, w.port, &hooks, 1);
	assert_non_null(w.peering);
	return 0;
}

static int tear_down(void **state)
{
	peering_free(w.peering);
	log_divert(NULL);
	(void)close(w.port);
	(void)close(w.other_port);
	(void)unlink(w.secret);
	(void)unlink(w.other_secret);
	return 0;
}

static void speak_tls(bool required)
{
	struct tls_context *c = context(2, w.secret);
	peering_secure(w.peering, c, required);
	tls_context_unref(c);
}

static void turn(void)
{
	struct pollfd set[PEERING_POLL_MAX];
	peering_poll_set(w.peering, set);
	(void)poll(set, PEERING_POLL_MAX, 2);
	peering_work(w.peering, set);
}

/* ---- another node ---- */

struct other {
	int fd;
	struct tls *tls; /* NULL: plain */
};

static struct other dial(struct tls_context *c)
{
	struct other o = {.fd = -1};
	char why[256] = "";
	assert_int_equal(io_connect(w.addr, 0, &o.fd, why, sizeof why), 0);
	sock_set_nonblocking(o.fd);
	if (c != NULL)
		o.tls = tls_dial_node(c, o.fd, 2);
	tls_context_unref(c);
	return o;
}

static void part(struct other *o)
{
	tls_free(o->tls);
	(void)close(o->fd);
}

static int shake(struct other *o)
{
	int r = -EAGAIN;
	for (int i = 0; i < PATIENCE && r == -EAGAIN; i++) {
		r = tls_handshake(o->tls);
		turn();
	}
	return r;
}

/* Its hello, and what it gets for it. False: the end. */
static bool greet(struct other *o, const struct hello *h, struct hello *ret)
{
	uint8_t bytes[HELLO_MAX_BYTES];
	size_t n = hello_encode(bytes, h), got = 0, want = 0;
	assert_int_equal(o->tls ? tls_write(o->tls, bytes, n) : sock_send(o->fd, bytes, n), n);
	for (int i = 0; i < PATIENCE; i++) {
		ssize_t r = o->tls ? tls_read(o->tls, bytes + got, sizeof bytes - got)
				   : sock_recv(o->fd, bytes + got, sizeof bytes - got);
		if (r == 0 || (r < 0 && r != -EAGAIN))
			return false;
		got += r > 0 ? (size_t)r : 0;
		if (hello_decode(bytes, got, ret, &want) == 0)
			return true;
		turn();
	}
	return false;
}

static bool link_ends(const struct mail_adopt *a)
{
	return peering_link_down(w.peering,
		&(struct mail_link){.node = a->node, .serial = a->serial, .peer_inc = a->peer_inc});
}

static struct hello hello_of(uint8_t id)
{
	struct hello h;
	struct identity n = node(id);
	handshake_offer(&n, 0, 5000, &h);
	return h;
}

static void assert_logged(const char *text)
{
	if (strstr(w.log, text) == NULL)
		fail_msg("not in the log: %s\n%s", text, w.log);
}

static void a_node_with_the_secret_gets_a_link(void **state)
{
	struct hello h = hello_of(3), got;
	speak_tls(true);
	struct other o = dial(context(3, w.secret));
	assert_int_equal(shake(&o), 0);
	assert_true(greet(&o, &h, &got));
	assert_false(got.refused);
	for (int i = 0; i < PATIENCE && w.links == 0; i++)
		turn();
	assert_int_equal(w.links, 1);
	assert_int_equal(w.link.node, 3);
	assert_non_null(w.link.tls);
	part(&o);
}

/* Life @inc of node 3 sends its hello. True if it gets a link, which then ends. */
static bool life_links(uint64_t inc, bool hangs_up)
{
	uint8_t bytes[HELLO_MAX_BYTES];
	struct hello h = hello_of(3);
	struct other o = dial(NULL);
	h.inc = inc;
	size_t n = hello_encode(bytes, &h);
	assert_int_equal(sock_send(o.fd, bytes, n), n);
	if (hangs_up)
		sock_finish(o.fd);
	w.links = 0;
	for (int i = 0; i < PATIENCE && sock_peek(o.fd, bytes, 1) == -EAGAIN; i++)
		turn();
	part(&o);
	return w.links == 1 && link_ends(&w.link);
}

/* Danger: it has waited while this node stood still, and locks the true master out. */
static void hello_of_a_dead_twin_replaces_nobody(void **state)
{
	assert_true(life_links(7, false));
	(void)life_links(8, true);
	assert_true(life_links(7, false));
	assert_true(life_links(9, false));
	assert_false(life_links(7, false));
}

static void a_node_is_not_the_one_that_it_says(void **state)
{
	struct hello h = hello_of(1), got;
	speak_tls(true);
	struct other o = dial(context(3, w.secret));
	assert_int_equal(shake(&o), 0);
	assert_true(greet(&o, &h, &got));
	assert_true(got.refused);
	assert_non_null(strstr(got.reason, "says that it is node 1, and has the key"));
	assert_int_equal(w.links, 0);
	part(&o);
}

/* Nor does a plain hello count that says "no", after which a node may stop. */
static void a_plain_hello_is_turned_away(void **state)
{
	struct hello got;
	w.self.first_boot = true;
	speak_tls(true);
	for (int refused = 0; refused <= 1; refused++) {
		struct hello h = hello_of(3);
		h.refused = refused == 1;
		(void)snprintf(
			h.reason, sizeof h.reason, "node 2 was active in this cluster before");
		struct other o = dial(NULL);
		assert_true(greet(&o, &h, &got));
		assert_true(got.refused);
		assert_non_null(strstr(got.reason, "it requires TLS"));
		/* A stranger is told no more than that. */
		assert_string_equal(got.cluster, "");
		assert_int_equal(got.config.n_masters, 0);
		part(&o);
	}
	assert_int_equal(w.links + w.stopped, 0);
	assert_logged("speaks no TLS, which this node requires");
}

static void another_secret_is_refused(void **state)
{
	speak_tls(true);
	struct other o = dial(context(3, w.other_secret));
	assert_int_equal(shake(&o), -EPROTO);
	for (int i = 0; i < 10; i++)
		turn();
	assert_logged("it has another secret than this node");
	part(&o);
}

static void both_are_taken_where_both_are_allowed(void **state)
{
	struct hello h = hello_of(3), got;
	speak_tls(false);
	for (int plain = 0; plain <= 1; plain++) {
		struct other o = dial(plain ? NULL : context(3, w.secret));
		if (!plain)
			assert_int_equal(shake(&o), 0);
		assert_true(greet(&o, &h, &got));
		assert_false(got.refused);
		for (int i = 0; i < 100 && w.links <= (unsigned)plain; i++)
			turn();
		assert_int_equal(w.links, plain + 1);
		assert_int_equal(w.link.tls == NULL, plain);
		part(&o);
	}
}

/* ---- the control thread has more to do ---- */

static void few_steps_are_done_in_a_turn(void **state)
{
	enum { OTHERS = 20 };
	struct other o[OTHERS];
	unsigned answered = 0;
	char byte;
	speak_tls(true);
	for (unsigned i = 0; i < OTHERS; i++) {
		o[i] = dial(context(3, w.secret));
		assert_int_equal(tls_handshake(o[i].tls), -EAGAIN);
	}
	for (unsigned t = 1; answered < OTHERS; t++) {
		unsigned before = answered;
		turn();
		answered = 0;
		for (unsigned i = 0; i < OTHERS; i++)
			answered += sock_peek(o[i].fd, &byte, 1) == 1;
		assert_in_range(answered - before, 0, 4);
		assert_true(t < PATIENCE);
	}
	for (unsigned i = 0; i < OTHERS; i++)
		part(&o[i]);
}

/* They come from one address, and say nothing. */
static void many_strangers_keep_no_node_out(void **state)
{
	enum { STRANGERS = 3 * PEERING_IN_MAX };
	struct hello h = hello_of(3), got;
	int fds[STRANGERS];
	speak_tls(true);
	struct other o = dial(context(3, w.secret));
	assert_int_equal(tls_handshake(o.tls), -EAGAIN);
	for (unsigned i = 0; i < STRANGERS; i++) {
		fds[i] = stranger_dial(w.addr, 2);
		assert_true(fds[i] >= 0);
		turn();
	}
	assert_logged("too many unfinished handshakes");
	assert_int_equal(shake(&o), 0);
	assert_true(greet(&o, &h, &got));
	assert_false(got.refused);
	part(&o);
	for (unsigned i = 0; i < STRANGERS; i++)
		(void)close(fds[i]);
}

/* ---- whom this node dials ---- */

static struct other accept_one(void)
{
	struct other o = {.fd = -EAGAIN};
	for (int i = 0; i < PATIENCE && o.fd < 0; i++) {
		turn();
		o.fd = sock_accept(w.other_port);
	}
	assert_true(o.fd >= 0);
	return o;
}

static uint8_t first_byte(const struct other *o)
{
	uint8_t first = 0;
	for (int i = 0; i < PATIENCE && sock_peek(o->fd, &first, 1) != 1; i++)
		turn();
	return first;
}

/* Danger: the failure of one link makes it the turn of the other address. The next link that is
 * made is taken for a link there, and the node never dials the good address again. */
static void a_failed_dial_beside_a_good_one_moves_no_node(void **state)
{
	struct hello h = hello_of(1), got;
	w.self.threads = h.threads = 3;
	w.self.n_hints = 1;
	w.self.hints[0] = (struct member){.id = 1, .addr = "127.0.0.1:1"};
	peering_retarget(w.peering);
	struct other first = accept_one();
	assert_true(greet(&first, &h, &got));
	struct other failing = accept_one(), good = accept_one();
	assert_int_equal(first_byte(&good), 'l');
	part(&failing);
	turn();
	h.link_index = 2;
	assert_true(greet(&good, &h, &got));
	for (int i = 0; i < PATIENCE && w.links < 2; i++)
		turn();
	assert_int_equal(w.links, 2);
	assert_int_equal(w.moves, 0);
	part(&first);
	part(&good);
}

/* Node 3 is told where this one is, and @id answers by epoch 1. Returns the epoch that it is told.
 */
static uint64_t tell(uint8_t id)
{
	struct hello h = hello_of(id), got = {};
	target_of(w.peering, 3)->dials[0].next_at = 0;
	struct other o = accept_one();
	assert_true(greet(&o, &h, &got));
	for (int i = 0; i < PATIENCE && target_of(w.peering, 3)->dials[0].state != DIAL_IDLE; i++)
		turn();
	part(&o);
	return got.config.epoch;
}

/* Danger: a node of another cluster has that address by now, and takes over our configuration. */
static void only_the_member_that_is_behind_is_told_the_configuration(void **state)
{
	w.self.config.epoch = 2;
	(void)snprintf(
		w.self.config.masters[0].addr, sizeof w.self.config.masters[0].addr, "127.0.0.1:1");
	(void)snprintf(w.self.config.masters[2].addr, sizeof w.self.config.masters[2].addr, "%s",
		w.other_addr);
	peering_retarget(w.peering);
	assert_int_equal(tell(1), 0);
	assert_int_equal(tell(3), 0);
	assert_int_equal(tell(3), 2);
	assert_true(link_ends(&(struct mail_adopt){.node = 3, .peer_inc = 103}));
	assert_int_equal(tell(3), 0);
}

/* Node 1 is dialled, and @id answers. True if the hello has asked for a link. */
static bool is_asked_for_a_link(uint8_t id)
{
	struct hello h = hello_of(id), got = {};
	struct other o = accept_one();
	uint8_t byte = 0;
	assert_true(greet(&o, &h, &got));
	for (int i = 0; i < PATIENCE && sock_peek(o.fd, &byte, 1) == -EAGAIN; i++)
		turn();
	part(&o);
	target_of(w.peering, 1)->dials[0].next_at = 0;
	return !got.refused && !handshake_asks(&got);
}

/* Danger: each dial replaces the good link of the node that has the address now. */
static void another_node_at_the_address_is_asked_for_one_link_only(void **state)
{
	assert_true(is_asked_for_a_link(3));
	for (int i = 0; i < 4; i++)
		assert_false(is_asked_for_a_link(3));
	assert_false(is_asked_for_a_link(1));
	assert_int_equal(w.links, 0);
	assert_true(is_asked_for_a_link(1));
	assert_int_equal(w.links, 1);
}

static bool is_let_in(const struct hello *h)
{
	struct hello got;
	unsigned before = w.links;
	struct other o = dial(NULL);
	assert_true(greet(&o, h, &got));
	for (int i = 0; i < PATIENCE && !got.refused && w.links == before; i++)
		turn();
	part(&o);
	return w.links > before;
}

/* A thread sees the end of a connection before it reads of the next one. Danger: the node counts as
 * gone, and a second process with its id is let in beside it. */
static void late_end_of_a_connection_ends_no_later_one(void **state)
{
	struct hello h = hello_of(3), twin = h;
	twin.inc++;
	assert_true(is_let_in(&h));
	struct mail_adopt first = w.link;
	assert_true(is_let_in(&h));
	(void)link_ends(&first);
	assert_false(is_let_in(&twin));
	assert_true(link_ends(&w.link));
	assert_true(is_let_in(&twin));
}

/* An earlier release closes when TLS begins. */
static void an_old_node_is_dialled_without_tls_until_its_link_ends(void **state)
{
	struct hello h = hello_of(1), got;
	/* There is another address to try, where nobody is. */
	w.self.n_hints = 1;
	w.self.hints[0] = (struct member){.id = 1, .addr = "127.0.0.1:1"};
	peering_retarget(w.peering);
	speak_tls(false);
	struct other o = accept_one();
	assert_int_equal(first_byte(&o), TLS_FIRST_BYTE);
	part(&o);
	o = accept_one();
	assert_int_equal(first_byte(&o), 'l');
	assert_true(greet(&o, &h, &got));
	for (int i = 0; i < PATIENCE && w.links == 0; i++)
		turn();
	assert_null(w.link.tls);
	part(&o);
	assert_logged("this node goes on without, as --peer-tls allow says");
	assert_true(link_ends(&w.link));
	o = accept_one();
	assert_int_equal(first_byte(&o), TLS_FIRST_BYTE);
	part(&o);
}

/* Locks go on while secrets are handed out, also where one went wrong; the log tells of it. */
static void another_secret_costs_no_link_where_tls_is_not_required(void **state)
{
	struct tls_context *c = context(1, w.other_secret);
	speak_tls(false);
	struct other o = accept_one();
	o.tls = tls_accept(c, o.fd);
	tls_context_unref(c);
	assert_int_equal(shake(&o), -EPROTO);
	part(&o);
	o = accept_one();
	assert_int_equal(first_byte(&o), 'l');
	part(&o);
	assert_logged("it does not know the secret of this node");
}

static void where_tls_is_required_there_is_no_way_without(void **state)
{
	speak_tls(true);
	for (int i = 0; i < 4; i++) {
		struct other o = accept_one();
		assert_int_equal(first_byte(&o), TLS_FIRST_BYTE);
		part(&o);
	}
	assert_logged("it closed the connection: give it the same --cluster-secret file");
}

/* Danger: a master is active again before a replica has dialled it, and misses the
 * replica's locks. */
static void absent_master_is_dialled_once_in_an_attempt_time(void **state)
{
	const uint32_t attempt_ms[] = {20, 250, 1000, 60000}, pause_ms[] = {100, 250, 1000, 2000};
	for (size_t i = 0; i < sizeof attempt_ms / sizeof *attempt_ms; i++) {
		struct dial d = {};
		w.self.config.attempt_ms = attempt_ms[i];
		for (unsigned failures = 0; failures < 10; failures++)
			target_dial_later(w.peering, &d);
		assert_int_equal(d.backoff_ms, pause_ms[i]);
	}
}

/* Danger: a dial waits 5 s at an address that the master has left. That master is active again
 * at its other address before this node dials it there. */
static void silent_address_soon_gives_way_to_the_other_one(void **state)
{
	struct conn *c = &w.peering->conns[PEERING_IN_MAX];
	struct member *hint = &w.self.hints[w.self.n_hints++];
	uint64_t began_at = peering_mclk(w.peering);
	int silent;

	w.self.config.attempt_ms = 20; /* says nothing about the distance of a replica */
	hint->id = 1;
	open_port(&silent, hint->addr);
	int queued = stranger_block(silent, hint->addr);
	assert_int_equal(poll(&(struct pollfd){.fd = silent, .events = POLLIN}, 1, 10000), 1);
	peering_retarget(w.peering);
	target_try_other(target_of(w.peering, 1));
	turn();
	assert_string_equal(c->addr, hint->addr);
	assert_in_range(c->deadline, began_at + 1000 * MS, peering_mclk(w.peering) + 2000 * MS);

	c->deadline = 0;
	turn();
	assert_string_equal(c->addr, w.other_addr);

	/* A machine that has answered gets all the time for its hello. */
	uint64_t dialled_at = peering_mclk(w.peering);
	struct other o = accept_one();
	assert_int_equal(first_byte(&o), 'l');
	assert_true(c->deadline >= dialled_at + HANDSHAKE_MS * MS);
	part(&o);
	(void)close(queued);
	(void)close(silent);
}

static void is_told_address(const char *addr)
{
	assert_true(membership_move(&w.self.config, 1, addr));
	peering_retarget(w.peering);
}

static void links_to_the_other(void)
{
	struct hello h = hello_of(1), got;
	struct other o = accept_one();
	assert_true(greet(&o, &h, &got));
	for (int i = 0; i < PATIENCE && w.links == 0; i++)
		turn();
	assert_int_equal(w.links, 1);
	part(&o);
}

/* As behind NAT. Danger: the address that works is never dialled again. */
static void told_address_that_does_not_answer_gives_way_to_the_last_one(void **state)
{
	is_told_address("127.0.0.1:1");
	links_to_the_other();
	assert_int_equal(w.moves, 1);
}

/* Danger: another node gets that address, and each hello for this one breaks its link. */
static void address_that_was_left_is_forgotten_when_the_new_one_answers(void **state)
{
	is_told_address("127.0.0.1:1");
	target_reached(w.peering, target_of(w.peering, 1));
	is_told_address(w.other_addr);
	assert_string_equal(target_of(w.peering, 1)->hint, "127.0.0.1:1");
	links_to_the_other();
	assert_string_equal(target_of(w.peering, 1)->hint, "");
}

/* Danger: each of two links turns to the other address, and so both dial the silent one again. */
static void links_that_fail_together_leave_their_address(void **state)
{
	struct target *t = target_of(w.peering, 1);
	(void)snprintf(t->hint, sizeof t->hint, "127.0.0.1:1");
	t->at_hint = true;
	target_dial_next(w.peering, t, 1, true);
	target_dial_next(w.peering, t, 2, true);
	assert_string_equal(target_address(t), w.other_addr);
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, set_up, tear_down)
	const struct CMUnitTest tests[] = {
		TEST(a_node_with_the_secret_gets_a_link),
		TEST(a_node_is_not_the_one_that_it_says),
		TEST(a_plain_hello_is_turned_away),
		TEST(another_secret_is_refused),
		TEST(both_are_taken_where_both_are_allowed),
		TEST(few_steps_are_done_in_a_turn),
		TEST(many_strangers_keep_no_node_out),
		TEST(a_failed_dial_beside_a_good_one_moves_no_node),
		TEST(only_the_member_that_is_behind_is_told_the_configuration),
		TEST(absent_master_is_dialled_once_in_an_attempt_time),
		TEST(silent_address_soon_gives_way_to_the_other_one),
		TEST(told_address_that_does_not_answer_gives_way_to_the_last_one),
		TEST(address_that_was_left_is_forgotten_when_the_new_one_answers),
		TEST(links_that_fail_together_leave_their_address),
		TEST(another_node_at_the_address_is_asked_for_one_link_only),
		TEST(hello_of_a_dead_twin_replaces_nobody),
		TEST(late_end_of_a_connection_ends_no_later_one),
		TEST(an_old_node_is_dialled_without_tls_until_its_link_ends),
		TEST(another_secret_costs_no_link_where_tls_is_not_required),
		TEST(where_tls_is_required_there_is_no_way_without),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
