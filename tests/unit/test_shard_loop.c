/* The loop of a shard: control mail, ticks, the ballot ceiling and the stop. */
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <sys/mman.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/log.h"
#include "frontend/frontend.h"
#include "mail/inlet.h"
#include "peers_world.h"

enum { AHEAD_N = 2000000 }; /* what a master reserves when it hears of a ballot */

static void test_shard_passes_control_mail_to_the_engine(void **state)
{
	(void)state;
	struct node n;
	struct raw r;
	struct frame_header h = {};
	node_init(&n, 1, 1);
	raw_connect(&r, &n, 0, 1);
	struct engine *e = engine_of(&n, 0);
	assert_true(raw_receive(&r, &h));
	assert_int_equal(h.status, NODE_QUARANTINE);
	struct mail_status active = {.status = NODE_ACTIVE, .floor_n = 44};
	uint64_t ceiling = 55, asked = 0;
	control_mail(&n, 0, MAIL_STATUS, &active, sizeof active);
	control_mail(&n, 0, MAIL_CEILING, &ceiling, sizeof ceiling);
	world_ns += 100 * MS;
	node_loops(&n, 1);
	assert_int_equal(e->seen_n, 3);
	assert_int_equal(e->seen[1].type, EV_STATUS);
	assert_int_equal(e->seen[1].status.status, NODE_ACTIVE);
	assert_int_equal(e->seen[1].status.floor_n, 44);
	assert_int_equal(e->seen[2].type, EV_CEILING);
	assert_int_equal(e->seen[2].ceiling_n, 55);
	assert_true(raw_receive(&r, &h));
	assert_int_equal(h.status, NODE_ACTIVE);
	assert_true(control_reads(&n, MAIL_RAISE_CEILING, &asked, sizeof asked));
	assert_int_equal(asked, e->hlc + AHEAD_N); /* 55 is not far enough ahead */

	e->queue[e->queue_n++] = (struct effect){.type = FX_CEILING, .ceiling_n = 66};
	e->queue[e->queue_n++] = (struct effect){.type = FX_REPLY};
	assert_int_equal(n.thread[0].handler.wait_ns(n.thread[0].shard), 0);
	node_loops(&n, 1);
	assert_true(control_reads(&n, MAIL_RAISE_CEILING, &asked, sizeof asked));
	assert_int_equal(asked, 66);
	assert_int_equal(n.thread[0].shard->clients->results, 1);
	node_fini(&n);
}

static void test_shard_says_once_that_it_is_drained(void **state)
{
	(void)state;
	struct node n;
	struct raw r;
	char none;
	node_init(&n, 1, 1);
	raw_connect(&r, &n, 0, 1);
	control_mail(&n, 0, MAIL_DRAIN, "", 0);
	node_loops(&n, 2);
	assert_false(control_reads(&n, MAIL_DRAINED, &none, 0));
	n.thread[0].shard->clients->gone = true;
	r.end->link.in_flight_bytes = 1;
	node_loops(&n, 2);
	assert_false(control_reads(&n, MAIL_DRAINED, &none, 0));
	r.end->link.in_flight_bytes = 0;
	node_loops(&n, 3);
	assert_true(control_reads(&n, MAIL_DRAINED, &none, 0));
	assert_false(control_reads(&n, MAIL_DRAINED, &none, 0));
	node_fini(&n);
}

static void guest_hears(const struct guest *guest, const struct result *r)
{
	(void)guest;
	(void)r;
}

/* The shard loses its processor between its look at the inlet and that at the mail. */
static void test_shard_runs_a_call_that_came_just_before_the_stop(void **state)
{
	(void)state;
	const struct guest_call call = {.guest.answer = guest_hears, .op.kind = OP_EXTEND};
	struct bytes record = bytes_of(&call, sizeof call);
	struct node n;
	node_init(&n, 1, 1);
	struct thread *t = &n.thread[0];
	struct inlet *inlet = t->shard->cfg.inlet = inlet_new(1 << 16);
	t->shard->cfg.engine.max_ops = 1;
	assert_true(guests_init(t->shard));
	node_loops(&n, 1);
	assert_int_equal(inlet_put(inlet, &record, 1), 0);
	control_mail(&n, 0, MAIL_DRAIN, "", 0);
	mailbox_collect(t->shard->mail);
	t->handler.work(t->shard);
	t->handler.publish(t->shard);
	node_loops(&n, 1);
	const struct engine *e = engine_of(&n, 0);
	unsigned ops = 0;
	for (unsigned i = 0; i < e->seen_n; i++)
		ops += e->seen[i].type == EV_OP;
	assert_int_equal(ops, 1);
	node_fini(&n);
	inlet_free(inlet);
}

/* Danger: callers in the process begin short waits faster than they end, and all timers are late.
 */
static void test_shard_ticks_keep_up_with_its_guests(void **state)
{
	enum { CALLS = 48, WAITS_PER_TICK = 25 };
	const struct guest_call call = {.guest.answer = guest_hears, .op.kind = OP_WAITFOR};
	struct bytes record = bytes_of(&call, sizeof call);
	unsigned ticks[2];
	struct node n;
	node_init(&n, 1, 1);
	struct shard *s = n.thread[0].shard;
	struct inlet *inlet = s->cfg.inlet = inlet_new(1 << 16);
	s->cfg.engine.max_ops = CALLS;
	assert_true(guests_init(s));
	for (unsigned loop = 0; loop < 2; loop++) {
		for (s->engine->queue_n = 0; s->engine->queue_n < QUEUE_MAX;)
			s->engine->queue[s->engine->queue_n++] = (struct effect){.type = FX_REPLY};
		for (unsigned i = 0; i < loop * CALLS; i++)
			assert_int_equal(inlet_put(inlet, &record, 1), 0);
		node_loops(&n, 1);
		ticks[loop] = (QUEUE_MAX - s->engine->queue_n) / EFFECTS_MAX;
	}
	assert_true((ticks[1] - ticks[0]) * WAITS_PER_TICK > CALLS);
	node_fini(&n);
	inlet_free(inlet);
}

static void test_shard_waits_a_moment_for_the_last_rounds(void **state)
{
	(void)state;
	struct node n;
	char none;
	node_init(&n, 1, 1);
	n.thread[0].shard->clients->gone = true;
	engine_of(&n, 0)->rounds = 1;
	control_mail(&n, 0, MAIL_DRAIN, "", 0);
	node_loops(&n, 2);
	assert_false(control_reads(&n, MAIL_DRAINED, &none, 0));
	world_ns += 201 * MS;
	node_loops(&n, 2);
	assert_true(control_reads(&n, MAIL_DRAINED, &none, 0));
	node_fini(&n);
}

static void test_shard_bounds_ticks_and_wakes_sleepers(void **state)
{
	(void)state;
	struct node n;
	struct raw r;
	node_init(&n, 1, 2);
	raw_connect(&r, &n, 0, 1);
	for (unsigned i = 0; i < 9 * EFFECTS_MAX; i++)
		queue_msg(&n, 1, RAW_ID, "k", 1);
	assert_true(n.thread[0].handler.sleep(n.thread[0].shard));
	thread_loop(&n.thread[1]);
	assert_int_equal(engine_of(&n, 1)->queue_n, EFFECTS_MAX);
	assert_int_equal(n.thread[0].wakes, 1);
	assert_true(n.thread[0].handler.has_mail(n.thread[0].shard));
	n.thread[0].handler.awake(n.thread[0].shard);
	assert_false(n.thread[0].handler.sleep(n.thread[0].shard));
	assert_int_equal(n.thread[0].handler.wait_ns(n.thread[0].shard), 0);
	node_fini(&n);
}

/* The world flushes after work(): what an event adds after it must be whole frames too. */
static void test_shard_closes_frames_begun_after_work(void **state)
{
	(void)state;
	struct node n;
	struct raw r;
	struct frame_header h = {};
	node_init(&n, 1, 1);
	raw_connect(&r, &n, 0, 1);
	engine_of(&n, 0)->chatty = true;
	queue_msg(&n, 0, RAW_ID, "answer", 1);
	raw_msg(&r, "late", 1);
	raw_send(&r);
	struct buf *in = &r.end->inbox, *out = &r.end->link.out;
	ssize_t used = n.thread[0].handler.data(n.thread[0].shard, &r.end->link, in->data, in->len);
	assert_int_equal(used, in->len);
	assert_int_equal(frame_header_decode(out->data, out->len, &h), 0);
	assert_int_equal(h.count, 1);
	assert_int_equal(h.frame_bytes, out->len);
	node_fini(&n);
}

/* Danger: each start of a node that never votes moves all tokens further ahead. */
static void only_masters_reserve_ballots_ahead_and_once(void **state)
{
	(void)state;
	const uint8_t all[] = {
		NODE_QUARANTINE, NODE_REPLICA, NODE_NONMEMBER, NODE_RESYNC, NODE_ACTIVE};
	for (size_t i = 0; i < sizeof all; i++) {
		struct node n;
		uint64_t asked = 0;
		node_init(&n, 1, 1);
		engine_of(&n, 0)->hlc = 5 * CEILING_STEP_N;
		const struct mail_status told = {.status = all[i]};
		control_mail(&n, 0, MAIL_STATUS, &told, sizeof told);
		node_loops(&n, 3);
		if (all[i] == NODE_RESYNC || all[i] == NODE_ACTIVE) {
			assert_true(control_reads(&n, MAIL_RAISE_CEILING, &asked, sizeof asked));
			assert_int_equal(asked, 5 * CEILING_STEP_N + AHEAD_N);
		}
		assert_false(control_reads(&n, MAIL_RAISE_CEILING, &asked, sizeof asked));
		node_fini(&n);
	}
}

static struct node stopping;

/* The caller has taken its room in the inlet, and stands at the first byte of its record. */
static void stop_inside_a_call(int number, siginfo_t *fault, void *context)
{
	(void)number;
	(void)context;
	uint8_t *at = fault->si_addr;
	control_mail(&stopping, 0, MAIL_DRAIN, "", 0);
	node_loops(&stopping, 5);
	(void)mprotect(at - (uintptr_t)at % 4096, 1, PROT_READ);
}

/* Danger: releases that were accepted behind that caller never run, and their keys stay shut. */
static void test_shard_stop_waits_for_a_caller_that_is_queueing(void **state)
{
	(void)state;
	struct sigaction before,
		stop = {.sa_sigaction = stop_inside_a_call, .sa_flags = SA_SIGINFO};
	struct guest_call *call = mmap(
		NULL, sizeof *call, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	struct bytes record = bytes_of(call, sizeof *call);
	char none;
	*call = (struct guest_call){.guest.answer = guest_hears, .op.kind = OP_RELEASE};
	node_init(&stopping, 1, 1);
	struct shard *s = stopping.thread[0].shard;
	struct inlet *inlet = s->cfg.inlet = inlet_new(1 << 16);
	s->cfg.engine.max_ops = 1;
	s->clients->gone = true;
	assert_true(guests_init(s));
	assert_int_equal(mprotect(call, sizeof *call, PROT_NONE), 0);
	assert_int_equal(sigaction(SIGSEGV, &stop, &before), 0);
	assert_int_equal(inlet_put(inlet, &record, 1), 0);
	assert_int_equal(sigaction(SIGSEGV, &before, NULL), 0);
	assert_true(s->draining);
	assert_false(control_reads(&stopping, MAIL_DRAINED, &none, 0));
	node_fini(&stopping);
	inlet_free(inlet);
	assert_int_equal(munmap(call, sizeof *call), 0);
}

int main(void)
{
#define T(name) cmocka_unit_test_setup_teardown(name, world_setup, world_teardown)
	const struct CMUnitTest tests[] = {
		T(test_shard_passes_control_mail_to_the_engine),
		T(test_shard_says_once_that_it_is_drained),
		T(test_shard_runs_a_call_that_came_just_before_the_stop),
		T(test_shard_ticks_keep_up_with_its_guests),
		T(test_shard_waits_a_moment_for_the_last_rounds),
		T(test_shard_bounds_ticks_and_wakes_sleepers),
		T(test_shard_closes_frames_begun_after_work),
		T(only_masters_reserve_ballots_ahead_and_once),
		cmocka_unit_test(test_shard_stop_waits_for_a_caller_that_is_queueing),
	};
	log_set_level(LOG_ERROR);
	return cmocka_run_group_tests_name("shard_loop", tests, NULL, NULL);
}
