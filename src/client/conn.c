#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "api/lookup.h"
#include "client/internal.h"

enum {
	REST_MS = 250,
	REDIALS_MAX = 2,
	HASTE_MS = 1000, /* to greet, for a node beside which there are others */
};

/* How many requests a connection takes: fewer than a node lets stand on one. */
static const size_t loads_max[] = {
	[LANE_ASK] = SIZE_MAX,
	[LANE_KEEP] = SIZE_MAX,
	[LANE_HEDGE] = SIZE_MAX,
	[LANE_REPEAT] = SIZE_MAX,
	[LANE_APART] = SIZE_MAX,
	[LANE_PULSE] = SIZE_MAX,
	[LANE_WAIT] = 1,
	[LANE_RAW] = 1,
	[LANE_LINE] = 8192,
	[LANE_OBSERVE] = 1000,
};

/* ---- beginning and end ---- */

static void close_socket(struct conn *conn)
{
	encryption_end(conn);
	if (conn->fd >= 0) {
		/* close() does neither while a child of this process has a copy. */
		(void)epoll_ctl(conn->client->epoll_fd, EPOLL_CTL_DEL, conn->fd, NULL);
		(void)shutdown(conn->fd, SHUT_RDWR);
		close(conn->fd);
	}
	conn->fd = -1;
	conn->out.len = conn->in.len = 0;
	conn->wants_write = false;
}

/* A node that stands still reads a LOCK and the end of the stream together, and would grant it as
 * to `nc -N`. A reset tells it that nobody listens. SO_LINGER sends none while a child has a copy.
 */
static void reset_waits(const struct conn *conn)
{
	const struct sockaddr nowhere = {.sa_family = AF_UNSPEC};

	if (conn->state == CONN_READY && conn->lane >= LANE_WAIT)
		(void)!connect(conn->fd, &nowhere, sizeof nowhere);
}

/* True in the first round, while the name has another node to try. */
static bool has_next_host(const struct conn *conn)
{
	const struct locker_client *c = conn->client;

	return conn->next && c->nodes[conn->node].n_hosts > 1 && conn->failures < c->n_nodes;
}

/* A balancer may have led the dial to a machine that is off. TCP would repeat its SYN to the same
 * machine, while a new dial may reach another. The kernel of a busy node still answers at once, and
 * the last dial leaves a far node the whole time. */
static bool may_redial(const struct conn *conn)
{
	const struct locker_client *c = conn->client;

	return conn->state == CONN_CONNECTING && conn->lane == LANE_KEEP && !conn->direct &&
	       c->n_nodes == 1 && !c->nodes[0].found->ai_next && conn->redials < REDIALS_MAX &&
	       c->connect_ns > HASTE_MS * NS_PER_MS;
}

/* A machine that is off or hangs says nothing, while the next one is there. */
static int64_t greeting_ns(const struct conn *conn)
{
	const struct locker_client *c = conn->client;

	/* When another node has died, many clients shake hands with this one, and a ping has to
	 * wait for its turn. */
	if (conn->lane == LANE_PULSE && c->encryption && c->connect_ns < c->answer_ns)
		return c->answer_ns;
	if (may_redial(conn))
		return HASTE_MS * NS_PER_MS;
	bool hasty = client_count_hosts(c) > 1 && conn->failures < c->n_nodes &&
		     conn->lane != LANE_PULSE;

	return hasty && c->connect_ns > HASTE_MS * NS_PER_MS ? HASTE_MS * NS_PER_MS : c->connect_ns;
}

static void conn_timeout(struct locker_client *c, struct timer *t)
{
	struct conn *conn = container_of(t, struct conn, timer);

	if (conn->state == CONN_RESTING) {
		conn->state = CONN_NEW;
		return;
	}
	if (may_redial(conn)) {
		conn->redials++;
		conn_connect(conn);
		return;
	}
	const char *what = conn->state == CONN_LOOKING_UP   ? "address"
			   : conn->state == CONN_CONNECTING ? "connection"
			   : conn->state == CONN_SHAKING    ? "answer to TLS"
							    : "greeting";
	long long ms = t->at_ns > conn->awaited_ns ? (t->at_ns - conn->awaited_ns) / NS_PER_MS : 0;

	conn->slow |= !conn->hurried && greeting_ns(conn) < c->connect_ns;
	conn->cut_short |= conn->hurried;
	conn_fail(conn, LOCKER_CONNECT, "no %s within %lld ms", what, ms);
}

static void enlist(struct locker_client *c, struct conn *conn)
{
	struct list *before = lane_is_single(conn->lane) ? &c->conns : c->conns.next;

	while (before != &c->conns &&
		!lane_is_single(container_of(before, struct conn, link)->lane))
		before = before->next;
	list_add_tail(before, &conn->link);
	list_add_tail(&c->due, &conn->due);
}

struct conn *conn_begin(struct locker_client *c, enum lane lane)
{
	bool stand = lane == LANE_LINE || lane == LANE_OBSERVE;
	struct conn *conn = calloc(1, sizeof *conn);

	if (!conn)
		return NULL;
	conn->standing = stand ? standing_new() : NULL;
	if (lane == LANE_RAW)
		conn->values = calloc(RAW_VALUES_MAX, sizeof *conn->values);
	if ((stand && !conn->standing) || (lane == LANE_RAW && !conn->values) ||
		timer_reserve(&c->timers) < 0) {
		free(conn->standing);
		free(conn->values);
		free(conn);
		return NULL;
	}
	conn->client = c;
	conn->number = c->conns_begun++;
	conn->fd = -1;
	conn->lane = lane;
	conn->node = c->preferred;
	conn->timer.fire = conn_timeout;
	buf_init(&conn->out, 0);
	buf_init(&conn->in, IN_MAX_BYTES);
	list_init(&conn->queued);
	list_init(&conn->sent);
	enlist(c, conn);
	return conn;
}

/* Freed later: an event for it may be on its way. */
static void bury(struct conn *conn)
{
	struct locker_client *c = conn->client;

	close_socket(conn);
	timer_cancel(&c->timers, &conn->timer);
	timer_unreserve(&c->timers);
	conn->state = CONN_DEAD;
	list_remove(&conn->link);
	list_remove(&conn->due);
	conn->next_dead = c->dead;
	c->dead = conn;
}

void conn_free_dead(struct locker_client *c)
{
	struct conn *conn;

	while ((conn = c->dead) != NULL) {
		c->dead = conn->next_dead;
		buf_fini(&conn->out);
		buf_fini(&conn->in);
		free(conn->standing);
		free(conn->values);
		free(conn);
	}
}

static void take(struct request *r, struct list *to)
{
	r->unsure |= r->on_wire;
	r->losses += r->on_wire;
	if (r->stands)
		r->refusals = 0; /* those that were full before may have room by now */
	r->moved |= r->on_wire;
	/* Only a failure of the ordinary connection takes extensions away from a node that hangs.
	 */
	r->is_repeat |= r->updates_lock && r->on_wire && !r->conn->direct;
	r->apart |= r->gives_up && r->on_wire && !r->conn->direct;
	request_take_off(r);
	list_add_tail(to, &r->link);
}

/* Take the requests off, those that were sent first. */
static void take_requests(struct conn *conn, struct list *ret)
{
	struct list *from[] = {&conn->sent, &conn->queued};

	list_init(ret);
	for (size_t i = 0; conn->standing && i < STANDING_LISTS; i++)
		while (!list_empty(&conn->standing[i]))
			take(container_of(conn->standing[i].next, struct request, standing), ret);
	for (size_t i = 0; i < 2; i++)
		while (!list_empty(from[i]))
			take(container_of(from[i]->next, struct request, link), ret);
}

static struct request *take_first(struct list *requests)
{
	struct request *r = container_of(requests->next, struct request, link);

	list_remove(&r->link);
	return r;
}

void conn_end(struct conn *conn)
{
	struct list requests;

	if (conn->load > 0)
		reset_waits(conn);
	take_requests(conn, &requests);
	bury(conn);
	while (!list_empty(&requests))
		request_fail(conn->client, take_first(&requests), LOCKER_CLOSED, "");
}

/* ---- connecting ---- */

/* A machine that vanished says nothing: without this a command that waits in line there would wait
 * to its end. The kernel goes by the user timeout, not by the count: it has to leave time for all
 * probes, or one lost packet ends an idle connection. */
static void notice_silence(int fd, int64_t answer_ns)
{
	int on = 1, probes = 3, every_s = 1;
	int idle_s = (int)(answer_ns / NS_PER_MS) / 1000 + 1;
	int patience_ms = 1000 * (idle_s + probes * every_s);

	(void)!setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on);
	(void)!setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &idle_s, sizeof idle_s);
	(void)!setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &every_s, sizeof every_s);
	(void)!setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &probes, sizeof probes);
	(void)!setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &patience_ms, sizeof patience_ms);
}

/* 0: under way; or -errno. */
static int try_address(struct conn *conn, const struct addrinfo *a)
{
	struct epoll_event want = {.events = EPOLLOUT, .data.ptr = conn};
	const struct linger reset = {.l_onoff = 1};
	int on = 1;

	close_socket(conn);
	conn->fd = descriptor_lift(socket(
		a->ai_family, a->ai_socktype | SOCK_NONBLOCK | SOCK_CLOEXEC, a->ai_protocol));
	if (conn->fd < 0)
		return -errno;
	(void)!setsockopt(conn->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
	/* As reset_waits(), for a process that is killed. */
	if (conn->lane == LANE_WAIT || conn->lane == LANE_LINE || conn->lane == LANE_RAW)
		(void)!setsockopt(conn->fd, SOL_SOCKET, SO_LINGER, &reset, sizeof reset);
	notice_silence(conn->fd, conn->client->answer_ns);
	if (connect(conn->fd, a->ai_addr, a->ai_addrlen) < 0 && errno != EINPROGRESS)
		return -errno;
	if (epoll_ctl(conn->client->epoll_fd, EPOLL_CTL_ADD, conn->fd, &want) < 0)
		return -errno;
	conn->wants_write = true;
	conn->peer_has_left = false;
	conn->state = CONN_CONNECTING;
	conn->dialled_ns = conn->client->now_ns;
	return 0;
}

static int try_node(struct conn *conn)
{
	struct node *node = &conn->client->nodes[conn->node];
	int r = -EHOSTUNREACH;

	while (conn->next) {
		const struct addrinfo *a = conn->next;
		struct addrinfo *next = node_next_address(node, a);
		conn->next = next == conn->first ? NULL : next;
		conn->peer = endpoint_of(a);
		r = try_address(conn, a);
		if (r == 0)
			return 0;
		node_pass_address(node, &conn->peer);
	}
	return r;
}

/* One that asks whether a node is alive is no good elsewhere. */
static size_t tries_left(const struct conn *conn)
{
	size_t max = conn->lane == LANE_PULSE ? 1 : conn->client->n_nodes;

	/* The last node of the first round keeps all its time, though others were cut short. */
	if (conn->slow || (conn->cut_short && conn->failures >= max))
		max *= 2;
	return conn->failures < max ? max - conn->failures : 0;
}

int64_t conn_least_dial_ns(const struct locker_client *c)
{
	return c->fastest_dial_ns / 2 * 3;
}

/* A node that stands still takes connections, and greets nobody: it is not to use up the time that
 * @r has, which may be what is left of a lease, while there is another node. */
static void hurry(struct conn *conn, const struct request *r)
{
	struct locker_client *c = conn->client;
	int64_t half_ns = (r->end_ns - c->now_ns) / 2;
	int64_t ns = r->answer_ns * (conn->failures < c->n_nodes ? 1 : PATIENCE_GROWTH);
	int64_t at_ns = c->now_ns + (half_ns < ns ? half_ns : ns);
	int64_t earliest_ns = conn->dialled_ns + conn_least_dial_ns(c);

	if (at_ns < earliest_ns) /* no other node would be quicker */
		at_ns = earliest_ns;
	if ((tries_left(conn) <= 1 && !has_next_host(conn)) || at_ns >= conn->timer.at_ns)
		return;
	conn->hurried = true;
	timer_set(&c->timers, &conn->timer, at_ns);
}

static void wait_for_greeting(struct conn *conn)
{
	struct locker_client *c = conn->client;

	conn->hurried = false;
	conn->awaited_ns = c->now_ns;
	timer_set(&c->timers, &conn->timer, c->now_ns + greeting_ns(conn));
	for (struct list *l = conn->queued.next; l != &conn->queued; l = l->next)
		hurry(conn, container_of(l, struct request, link));
}

static void note_failure(struct conn *conn, enum locker_outcome failure, const char *what)
{
	if (conn->failures == conn->client->n_nodes)
		conn->why[0] = '\0'; /* the second round says the same */
	size_t used = strlen(conn->why);

	(void)snprintf(conn->why + used, sizeof conn->why - used, "%s%.64s: %.120s",
		used > 0 ? "; " : "", conn->client->nodes[conn->node].address, what);
	/* Who cannot be reached now may take the password that others refuse. */
	if (conn->failures == 0 || conn->failure == LOCKER_PROTOCOL ||
		conn->failure == LOCKER_REFUSED)
		conn->failure = failure;
	conn->failures++;
	conn->mistrusted |= failure == LOCKER_PROTOCOL;
	node_look_up_again(conn->client, &conn->client->nodes[conn->node]);
	conn->next = NULL;
	if (conn->lane != LANE_PULSE)
		conn->node = (conn->node + 1) % conn->client->n_nodes;
}

/* 0: under way; or -errno. */
static int look_up_and_try(struct conn *conn)
{
	struct locker_client *c = conn->client;
	struct node *node = &c->nodes[conn->node];

	if (conn->direct)
		return try_address(conn, direct_address(conn));
	if (conn->lane == LANE_PULSE && node->n_hosts > 1 && node->watched.bytes > 0) {
		conn->peer = node->watched;
		conn->next = NULL;
		return try_address(conn, &(struct addrinfo){.ai_family = conn->peer.family,
						 .ai_socktype = SOCK_STREAM,
						 .ai_addr = (struct sockaddr *)conn->peer.address,
						 .ai_addrlen = conn->peer.bytes});
	}
	if (!conn->next) {
		if (conn->state != CONN_LOOKING_UP)
			node_refresh(c, node);
		int r = node_look_up(c, node);
		if (r == -EINPROGRESS) {
			conn->state = CONN_LOOKING_UP;
			return 0;
		}
		if (r < 0)
			return r;
		conn->next = conn->first = node_first_address(node);
		conn->redirected = false;
		conn->guessed |= node->is_spare && node->lookup;
		node->is_spare = false;
	}
	return try_node(conn);
}

/* It then begins with a new round of the nodes. */
static void rest(struct conn *conn)
{
	struct locker_client *c = conn->client;

	close_socket(conn);
	conn->state = CONN_RESTING;
	conn->failures = 0;
	conn->why[0] = '\0';
	conn->guessed = false;
	timer_set(&c->timers, &conn->timer, c->now_ns + REST_MS * NS_PER_MS);
}

/* Not at once: no node could serve it just now. */
static void dispatch_later(struct locker_client *c, struct request *r)
{
	if (conn_dispatch(c, r) < 0) {
		request_fail(c, r, LOCKER_MEMORY, "out of memory");
		return;
	}
	if (r->conn->state == CONN_NEW)
		rest(r->conn);
}

/* No node takes a new connection. One may still serve those that it has, even a node that has
 * failed the request before. But these may be dead, so a request does not wait long there. */
static void give_up(struct conn *conn)
{
	struct locker_client *c = conn->client;
	struct conn *lender = conn->lane == LANE_KEEP ? conn_find_lender(c) : NULL;
	struct list requests;

	take_requests(conn, &requests);
	if (conn->lane != LANE_PULSE)
		c->preferred = conn->node;
	if (c->encryption && conn->mistrusted)
		encryption_doubt(c->encryption, c->now_ns);
	bury(conn);
	while (!list_empty(&requests)) {
		struct request *r = take_first(&requests);

		if (lender && r->answer_ns > HASTE_MS * NS_PER_MS)
			r->answer_ns = HASTE_MS * NS_PER_MS;
		r->apart = false;
		if (lender)
			conn_enqueue(lender, r);
		else if (conn->lane == LANE_APART)
			conn_dispatch_again(c, r);
		else if (request_waits_on(c, r))
			dispatch_later(c, r);
		else if (!conn_lend_to_update(c, r, NULL))
			request_fail(c, r, conn->failure, conn->why);
	}
}

/* Connect to this node or the next that can be had; with none of them its requests have failed and
 * it is buried. */
void conn_connect(struct conn *conn)
{
	struct locker_client *c = conn->client;

	const char *why = c->encryption ? encryption_prepare(c->encryption) : NULL;
	if (why && conn->direct) {
		conn_fail(conn, LOCKER_REFUSED, "%s", why);
		return;
	}
	if (why) {
		(void)snprintf(
			conn->why, sizeof conn->why, "%.255s", why); /* no node is at fault */
		conn->failure = LOCKER_REFUSED;
	}
	while (!why && tries_left(conn) > 0) {
		int r = look_up_and_try(conn);
		if (r == 0) {
			wait_for_greeting(conn);
			return;
		}
		if (conn->direct) {
			conn_fail(conn, LOCKER_CONNECT, "%s", strerror(-r));
			return;
		}
		if (r == -EMFILE || r == -ENFILE || r == -ENOMEM || r == -ENOBUFS || r == -ECHILD) {
			note_failure(conn, LOCKER_MEMORY, lookup_strerror(r));
			conn->failure = LOCKER_MEMORY;
			break;
		}
		note_failure(conn, LOCKER_CONNECT,
			r == -ENOENT ? "no address is known for this name" : strerror(-r));
	}
	if (conn->guessed)
		rest(conn);
	else
		give_up(conn);
}

static void move_requests(struct conn *conn, struct list *requests, const char *why)
{
	struct locker_client *c = conn->client;

	while (!list_empty(requests)) {
		struct request *r = take_first(requests);

		if (request_may_repeat(c, r))
			conn_dispatch_again(c, r);
		else
			request_fail(c, r,
				r->unwanted ? LOCKER_CLOSED
				: r->unsure ? LOCKER_TIMEOUT
					    : LOCKER_CONNECT,
				why);
	}
}

/* Would a request that leaves @conn meet the same trouble on @other? */
static bool is_beside(const struct conn *other, const struct conn *conn)
{
	if (other->lane != conn->lane || other->node != conn->node)
		return false;
	if (conn->lane >= LANE_WAIT)
		return conn_is_at(other, &conn->client->nodes[conn->node], &conn->peer);
	return other->direct || conn->direct;
}

/* It takes no new requests, and neither do those beside it. */
static void retire(struct conn *conn)
{
	const struct list *all = &conn->client->conns;

	/* Each of a thousand requests that leave one connection would retire the next one. */
	if (conn->retired && !lane_is_single(conn->lane))
		return;
	for (struct list *l = all->next; l != all; l = l->next) {
		struct conn *other = container_of(l, struct conn, link);
		if (other == conn || is_beside(other, conn)) {
			other->retired = true;
			conn_make_due(other);
		}
	}
}

void conn_dial_anew(struct conn *conn)
{
	bool has_rested = conn->client->now_ns - conn->ready_ns >= REST_MS * NS_PER_MS;

	/* A program that talks for itself may count on its connection. */
	if (has_rested && conn->lane != LANE_RAW)
		retire(conn);
}

/* Those who wait stay on their connections. One of LANE_LINE may be the last that extensions can
 * borrow, observers would keep theirs for good, and a program that talks for itself may count on
 * its own. */
static bool is_quick_to_move(enum lane lane)
{
	return lane_is_direct(lane) || lane == LANE_WAIT;
}

void conn_leave_node(const struct conn *conn)
{
	const struct locker_client *c = conn->client;

	if (client_count_hosts(c) == 1)
		return;
	for (struct list *l = c->conns.next; l != &c->conns; l = l->next) {
		struct conn *other = container_of(l, struct conn, link);
		bool leaves = other->lane == LANE_APART || other->lane == LANE_REPEAT ||
			      (other->state == CONN_READY && is_quick_to_move(other->lane));
		if (leaves && !other->retired &&
			conn_is_at(other, &c->nodes[conn->node], &conn->peer))
			retire(other);
	}
}

/* Its requests go on by others. */
static void hand_over(struct conn *conn, const char *what)
{
	struct list requests;
	char why[256];

	(void)snprintf(
		why, sizeof why, "%.64s: %.120s", conn->client->nodes[conn->node].address, what);
	take_requests(conn, &requests);
	bury(conn);
	move_requests(conn, &requests, why);
}

void conn_fail(struct conn *conn, enum locker_outcome failure, const char *format, ...)
{
	struct locker_client *c = conn->client;
	char what[128];
	va_list ap;

	va_start(ap, format);
	(void)vsnprintf(what, sizeof what, format, ap);
	va_end(ap);
	reset_waits(conn);
	close_socket(conn);
	timer_cancel(&c->timers, &conn->timer);
	if (conn->direct) {
		direct_rest(conn);
		hand_over(conn, what);
		return;
	}
	node_pass_address(&c->nodes[conn->node], &conn->peer);
	if (conn->state != CONN_READY) {
		if (!conn->next)
			note_failure(conn, failure, what);
		conn_connect(conn);
		return;
	}
	if (c->preferred == conn->node)
		c->preferred = (conn->node + 1) % c->n_nodes;
	retire(conn);
	hand_over(conn, what);
}

void conn_time_out(struct conn *conn)
{
	if (!conn->direct && conn->lane != LANE_APART)
		conn_leave_node(conn);
	conn_fail(conn, LOCKER_CONNECT, "no answer in time");
}

bool conn_connected(struct conn *conn)
{
	int err = 0;
	socklen_t bytes = sizeof err;

	if (may_redial(conn)) {
		conn->redials = REDIALS_MAX;
		wait_for_greeting(conn);
	}
	if (getsockopt(conn->fd, SOL_SOCKET, SO_ERROR, &err, &bytes) < 0)
		err = errno;
	if (err != 0)
		conn_fail(conn, LOCKER_CONNECT, "%s", strerror(err));
	return err == 0;
}

/* ---- requests ---- */

static bool takes(const struct conn *conn, enum lane lane, const struct request *r)
{
	return conn->lane == lane && !conn->retired && !conn->direct &&
	       conn->load < loads_max[lane] &&
	       (!r->node || r->node == &conn->client->nodes[conn->node]);
}

bool conn_is_ready(const struct locker_client *c, enum lane lane)
{
	const struct request any = {};

	for (struct list *l = c->conns.next; l != &c->conns; l = l->next) {
		struct conn *conn = container_of(l, struct conn, link);
		if (takes(conn, lane, &any))
			return conn->state == CONN_READY;
	}
	return false;
}

static struct conn *find_direct(const struct conn *beside, unsigned thread)
{
	const struct list *all = &beside->client->conns;

	for (struct list *l = all->next; l != all; l = l->next) {
		struct conn *conn = container_of(l, struct conn, link);
		if (conn->direct && conn->thread == thread && conn->lane == beside->lane &&
			conn->node == beside->node && !conn->retired)
			return conn;
	}
	return NULL;
}

/* The direct connection for @r beside @conn, once it is up; until then @conn. */
static struct conn *direct_for(struct conn *conn, const struct request *r)
{
	unsigned thread = direct_thread(conn, r);

	if (thread == conn->thread)
		return conn;
	struct conn *direct = find_direct(conn, thread);
	if (direct)
		return direct->state == CONN_READY ? direct : conn;
	direct = direct_is_resting(conn) ? NULL : conn_begin(conn->client, conn->lane);
	if (direct) {
		direct->node = conn->node;
		direct->peer = conn->peer;
		direct->thread = thread;
		direct->direct = true;
	}
	return conn;
}

static struct conn *conn_for(struct locker_client *c, const struct request *r)
{
	enum lane lane = request_lane(c, r);

	for (struct list *l = c->conns.next; l != &c->conns; l = l->next) {
		struct conn *conn = container_of(l, struct conn, link);
		if (takes(conn, lane, r))
			return direct_for(conn, r);
		if (conn->lane == lane && lane_is_single(lane))
			surplus_watch(c);
	}
	struct conn *conn = conn_begin(c, lane);
	if (conn && r->node)
		conn->node = (size_t)(r->node - c->nodes);
	return conn;
}

int conn_dispatch(struct locker_client *c, struct request *r)
{
	struct conn *conn = conn_for(c, r);

	if (!conn)
		return -ENOMEM;
	conn_enqueue(conn, r);
	return 0;
}

void conn_enqueue(struct conn *conn, struct request *r)
{
	struct locker_client *c = conn->client;

	list_add_tail(&conn->queued, &r->link);
	r->conn = conn;
	conn->load++;
	conn_make_due(conn);
	timer_set(&c->timers, &r->timer, r->end_ns);
	if (conn->state != CONN_READY && conn->timer.slot != 0)
		hurry(conn, r);
	bool may_borrow = lane_is_urgent(conn->lane) || r->command.verb == LOCKER_UPDATE;
	if (may_borrow && conn->state != CONN_READY && c->borrow.slot == 0)
		timer_set(&c->timers, &c->borrow, c->now_ns + BORROW_MS * NS_PER_MS);
}

static bool is_idle(const struct conn *conn)
{
	return conn->state == CONN_READY && conn->load == 0 && !conn->retired && !conn->direct;
}

bool conn_can_lend(const struct conn *conn)
{
	return (conn->lane == LANE_ASK || conn->lane == LANE_LINE) && is_idle(conn);
}

struct conn *conn_find_lender(const struct locker_client *c)
{
	for (struct list *l = c->conns.next; l != &c->conns; l = l->next) {
		struct conn *conn = container_of(l, struct conn, link);
		if (conn_can_lend(conn))
			return conn;
	}
	return NULL;
}

/* Only an idle one, so that extensions never wait behind more than one slow update. */
bool conn_lend_to_update(struct locker_client *c, struct request *r, const struct conn *silent)
{
	for (struct list *l = c->conns.next; r->updates_lock && l != &c->conns; l = l->next) {
		struct conn *conn = container_of(l, struct conn, link);
		if (silent && conn_is_at(conn, &c->nodes[silent->node], &silent->peer))
			continue;
		if ((conn->lane == LANE_KEEP || conn->lane == LANE_ASK) && is_idle(conn)) {
			request_take_off(r);
			conn_enqueue(conn, r);
			return true;
		}
	}
	return false;
}

void conn_dispatch_again(struct locker_client *c, struct request *r)
{
	if (conn_dispatch(c, r) < 0)
		request_fail(c, r, LOCKER_MEMORY, "out of memory");
}

void conn_pass_over(struct conn *conn, struct request *r)
{
	struct locker_client *c = conn->client;

	request_take_off(r);
	retire(conn);
	if (c->preferred == conn->node)
		c->preferred = (conn->node + 1) % c->n_nodes;
	node_pass_address(&c->nodes[conn->node], &conn->peer);
	if (r->refusals < client_count_hosts(c))
		conn_dispatch_again(c, r);
	else
		dispatch_later(c, r);
}
