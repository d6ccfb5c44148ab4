/* When a shard tells its engine that messages of a peer may be lost (EV_MISSED). */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/log.h"
#include "peers_world.h"

static unsigned missed_events(struct node *n, unsigned thread)
{
	const struct engine *e = engine_of(n, thread);
	unsigned found = 0;
	for (unsigned i = 0; i < e->seen_n; i++)
		found += e->seen[i].type == EV_MISSED;
	return found;
}

static void send_with_age(struct raw *r, uint64_t age_ns)
{
	r->h.echo_mclk = node_ns(r->n) - age_ns;
	r->h.held_ns = 0;
	raw_send(r);
	node_loops(r->n, 2);
}

/* For an attempt and some heartbeats nothing fresh was heard of a peer that lived all the while.
 * What it granted then would be known to a bare majority until its holder extends. */
static void test_peers_notice_that_something_was_missed(void **state)
{
	struct node n;
	struct raw r;
	node_init(&n, 1, 2);
	raw_connect(&r, &n, 0, 1);
	send_with_age(&r, 0);
	world_ns += 1300 * MS;
	send_with_age(&r, 0);
	assert_int_equal(missed_events(&n, 0), 0);
	world_ns += 1301 * MS;
	send_with_age(&r, 1001 * MS); /* what lay about while we stood still */
	assert_int_equal(missed_events(&n, 0), 0);
	send_with_age(&r, 1 * MS);
	for (unsigned i = 0; i < 2; i++)
		assert_int_equal(missed_events(&n, i), 1);
	send_with_age(&r, 1 * MS);
	assert_int_equal(missed_events(&n, 0), 1);
	for (unsigned s = 2; s < 8; s += 2) { /* an overloaded node compares only now and then */
		world_ns += 2000 * MS;
		send_with_age(&r, 1 * MS);
		assert_int_equal(missed_events(&n, 0), s < 5 ? 1 : 2);
	}

	/* This master does not vote yet, and will compare then. */
	world_ns += 5001 * MS;
	int fd = new_stream();
	struct raw next = {.n = &n, .end = &ends[fd], .h = r.h};
	next.h.src_inc = RAW_INC + 1;
	adopt(&n, fd, RAW_ID, RAW_INC + 1, 0, 1);
	node_loops(&n, 1);
	send_with_age(&next, 0);
	for (unsigned i = 0; i < 2; i++)
		assert_int_equal(missed_events(&n, i), 2);
	node_fini(&n);
}

/* Danger: a lock that was granted in a short break is on a bare majority until its holder extends
 * it, and a restart of one of these masters loses it. */
static void test_peers_notice_a_short_break(void **state)
{
	struct node n;
	struct raw before, after;
	node_init(&n, 1, 2);
	raw_connect(&before, &n, 0, 1);
	send_with_age(&before, 0);
	assert_int_equal(missed_events(&n, 0), 0);
	raw_connect(&after, &n, 0, 1);
	send_with_age(&after, 0);
	for (unsigned i = 0; i < 2; i++)
		assert_int_equal(missed_events(&n, i), 1);
	node_fini(&n);
}

/* The same after a pause that is just long enough for messages to become too old. */
static void test_peers_notice_a_dropped_message(void **state)
{
	struct node n;
	struct raw r;
	node_init(&n, 1, 1);
	raw_connect(&r, &n, 0, 1);
	send_with_age(&r, 0);
	world_ns += 1000 * MS;
	send_with_age(&r, 950 * MS); /* a heartbeat */
	send_with_age(&r, 0);
	assert_int_equal(missed_events(&n, 0), 0);
	raw_msg(&r, "k", 0);
	send_with_age(&r, 950 * MS);
	send_with_age(&r, 0);
	assert_int_equal(missed_events(&n, 0), 1);
	node_fini(&n);
}

static void start_voting(struct node *n, unsigned threads)
{
	struct mail_status active = {.status = NODE_ACTIVE};
	node_init(n, 1, threads);
	for (unsigned i = 0; i < threads; i++)
		control_mail(n, i, MAIL_STATUS, &active, sizeof active);
	node_loops(n, 1);
}

/* Danger: a replica dials a restarted master when that has compared already. What it has granted
 * since is on a bare majority, and the next step of a rolling restart loses it. */
static void test_peers_notice_a_newcomer_that_may_have_granted(void **state)
{
	for (unsigned status = NODE_ACTIVE; status <= NODE_STATUS_MAX; status++) {
		bool learns_it_later = status == NODE_QUARANTINE || status == NODE_RESYNC;
		struct node n;
		struct raw r;
		start_voting(&n, 2);
		raw_connect(&r, &n, 0, 1);
		r.h.status = (uint8_t)status;
		send_with_age(&r, 0);
		send_with_age(&r, 0);
		for (unsigned i = 0; i < 2; i++)
			assert_int_equal(missed_events(&n, i), learns_it_later ? 0 : 1);
		node_fini(&n);
		world_reset();
	}
}

static void act_by(struct node *n, uint64_t epoch)
{
	struct membership next = members_of_epoch(epoch);
	for (unsigned i = 0; i < n->threads; i++)
		control_mail(n, i, MAIL_CONFIG, &next, sizeof next);
	node_loops(n, 1);
}

/* Danger: a replica is added. Until this master has written that down, the others grant without it,
 * and the masters stay the same, so nobody learns or compares. */
static void test_peers_notice_a_time_in_two_epochs(void **state)
{
	for (unsigned is_late = 0; is_late < 2; is_late++) {
		struct node n;
		struct raw r;
		node_init(&n, 1, 2);
		raw_connect(&r, &n, 0, 1);
		send_with_age(&r, 0);
		r.h.epoch = EPOCH + 1;
		for (unsigned step = 0; step < 2; step++) {
			if (step == is_late)
				act_by(&n, EPOCH + 1);
			else
				tell_peer_epoch(&n, RAW_ID, RAW_INC, EPOCH + 1);
			node_loops(&n, 1);
			/* The peer may not send to this node yet. */
			world_ns += step == 0 ? 600 * MS : 249 * MS;
			send_with_age(&r, 0);
			assert_int_equal(missed_events(&n, 0), 0);
		}
		assert_true(info_of(&n, 0, RAW_ID).missed); /* for `locker nodes check` */
		for (unsigned s = 0; s < 8; s++) {
			world_ns += s == 0 ? 1 * MS : 1000 * MS;
			send_with_age(&r, 0);
			assert_false(info_of(&n, 0, RAW_ID).missed);
			for (unsigned i = 0; i < 2; i++)
				assert_int_equal(missed_events(&n, i), 1);
		}
		node_fini(&n);
		world_reset();
	}
}

/* Danger: the thread with the link runs on, while the shard of the key stands still. */
static void test_peers_notice_a_message_that_ages_between_threads(void **state)
{
	struct node n;
	struct raw r;
	node_init(&n, 1, 2);
	raw_connect(&r, &n, 0, 1);
	send_with_age(&r, 0);
	raw_msg(&r, "k", 1);
	raw_send(&r);
	thread_loop(&n.thread[0]);
	world_ns += 950 * MS;
	node_loops(&n, 2);
	assert_int_equal(info_of(&n, 1, RAW_ID).msgs_dropped, 1);
	send_with_age(&r, 0);
	assert_int_equal(missed_events(&n, 1), 1);
	node_fini(&n);
}

static void test_peers_notice_a_message_without_room_between_threads(void **state)
{
	char key[KEY_MAX_BYTES + 1] = "";
	struct node n;
	struct raw r;
	memset(key, 'k', KEY_MAX_BYTES);
	node_init(&n, 1, 2);
	raw_connect(&r, &n, 0, 1);
	send_with_age(&r, 0);
	for (unsigned i = 0; i < 100000 && info_of(&n, 0, RAW_ID).msgs_dropped == 0; i++) {
		raw_msg(&r, key, 1);
		raw_send(&r);
		thread_loop(&n.thread[0]);
	}
	assert_int_equal(info_of(&n, 0, RAW_ID).msgs_dropped, 1);
	send_with_age(&r, 0);
	assert_int_equal(missed_events(&n, 0), 1);
	node_fini(&n);
}

/* Node 1 has two threads and node 2 one, so thread 1 of node 1 sends by thread 0. */
static void lose_before_the_link(void (*lose)(struct node *sender))
{
	struct node a, b;
	node_init(&a, 1, 2);
	node_init(&b, 2, 1);
	connect_nodes(&a, &b, 0, 1);
	for (unsigned round = 0; round < 2; round++) {
		unsigned before = missed_events(&b, 0);
		if (round == 1)
			lose(&a);
		for (unsigned i = 0; i < 500; i++) { /* nothing else becomes too old */
			node_loops(&a, 1);
			node_loops(&b, 1);
		}
		for (unsigned i = 0; i < 140; i++) { /* longer than a link rests */
			node_loops(&a, 1);
			node_loops(&b, 1);
			world_ns += 50 * MS;
		}
		assert_int_equal(missed_events(&b, 0), before + round);
	}
	node_fini(&a);
	node_fini(&b);
}

static void let_a_message_age(struct node *sender)
{
	queue_msg(sender, 1, 2, "k", 1);
	thread_loop(&sender->thread[1]);
	world_ns += 950 * MS;
}

static void fill_the_mailbox(struct node *sender)
{
	char key[KEY_MAX_BYTES + 1] = "";
	memset(key, 'k', KEY_MAX_BYTES);
	for (unsigned i = 0; i < 100000 && info_of(sender, 1, 2).msgs_dropped == 0; i++) {
		queue_msg(sender, 1, 2, key, 1);
		thread_loop(&sender->thread[1]);
	}
}

/* Danger: heartbeats go on, so the receiver sees nothing of a loss inside the sender. */
static void test_peers_tell_of_a_message_that_ages_before_its_link(void **state)
{
	lose_before_the_link(let_a_message_age);
}

/* Danger: one client's burst of large values costs other clients their extensions. */
static void test_peers_lose_large_messages_first_between_threads(void **state)
{
	struct node n;
	struct raw r;
	node_init(&n, 1, 2);
	raw_connect(&r, &n, 0, 1);
	node_loops(&n, 2);
	const struct mailbox *mail = n.thread[1].shard->mail;
	fill_the_mailbox(&n);
	assert_int_equal(mailbox_overflow_bytes(mail, 0) >> 20, 4);
	for (unsigned i = 0; i < 1000000 && info_of(&n, 1, RAW_ID).msgs_dropped == 1; i++) {
		queue_msg(&n, 1, RAW_ID, "small", 1);
		thread_loop(&n.thread[1]);
	}
	assert_int_equal(mailbox_overflow_bytes(mail, 0) >> 20, 32);
	node_fini(&n);
}

static void test_peers_tell_of_a_message_without_room_before_its_link(void **state)
{
	lose_before_the_link(fill_the_mailbox);
}

/* Danger: the peer sends an EXTEND to the others just before the link is back. The comparison gets
 * there first, and this master's copy ends early. */
static void test_peers_compare_again_when_messages_of_a_break_have_landed(void **state)
{
	struct node n;
	struct raw links[3];
	node_init(&n, 1, 2);
	for (unsigned i = 0; i < 2; i++) {
		raw_connect(&links[i], &n, 0, 1);
		send_with_age(&links[i], 0);
	}
	for (unsigned ms = 500; ms <= 2000; ms += 500) {
		world_ns += 500 * MS;
		send_with_age(&links[1], 0);
		assert_int_equal(missed_events(&n, 1), ms < 1000 ? 1 : 2);
		assert_int_equal(info_of(&n, 0, RAW_ID).missed, ms < 1000);
	}
	/* The next break waits for the end of the rest, and then one comparison is enough. */
	raw_connect(&links[2], &n, 0, 1);
	for (unsigned ms = 2500; ms <= 12000; ms += 500) {
		world_ns += 500 * MS;
		send_with_age(&links[2], 0);
		assert_int_equal(missed_events(&n, 1), ms < 5000 ? 2 : 3);
	}
	node_fini(&n);
}

/* Danger: comparisons follow each other, and a restarted master never becomes active. */
static void test_peers_compare_twice_only_once_a_minute(void **state)
{
	struct node n;
	struct raw links[5];
	node_init(&n, 1, 1);
	for (unsigned i = 0; i < 5; i++) {
		unsigned before = missed_events(&n, 0);
		raw_connect(&links[i], &n, 0, 1);
		for (unsigned s = 0; s < 20; s++) {
			send_with_age(&links[i], 0);
			world_ns += 1000 * MS;
		}
		assert_int_equal(missed_events(&n, 0) - before, (i > 0) + (i % 3 == 1));
	}
	node_fini(&n);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, world_setup, world_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_peers_notice_that_something_was_missed),
		TEST(test_peers_compare_twice_only_once_a_minute),
		TEST(test_peers_compare_again_when_messages_of_a_break_have_landed),
		TEST(test_peers_notice_a_short_break),
		TEST(test_peers_notice_a_dropped_message),
		TEST(test_peers_notice_a_newcomer_that_may_have_granted),
		TEST(test_peers_notice_a_time_in_two_epochs),
		TEST(test_peers_notice_a_message_that_ages_between_threads),
		TEST(test_peers_notice_a_message_without_room_between_threads),
		TEST(test_peers_tell_of_a_message_that_ages_before_its_link),
		TEST(test_peers_lose_large_messages_first_between_threads),
		TEST(test_peers_tell_of_a_message_without_room_before_its_link),
	};
	log_set_level(LOG_ERROR);
	return cmocka_run_group_tests_name("peers_missed", tests, NULL, NULL);
}
