/* A master that has lost its state file ends its abstention by an empty change (protocol.md 2.10).
 */
#include "members_world.h"

enum { MASTERS = 3, ALL = 4, LONG_S = 60 };

static void lose_file(unsigned id)
{
	lose_file_of(MASTERS, id);
}

static uint64_t epoch_at(unsigned id)
{
	return members_current(w.m[id])->epoch;
}

static void assert_idle(unsigned id)
{
	char text[MEMBERS_ERROR_MAX_BYTES];
	uint16_t step, steps;
	assert_false(members_change(w.m[id], &step, &steps, text));
	assert_false(members_take_result(w.m[id], text));
}

static void dead_master_is_replaced_after_a_lost_file(void **state)
{
	(void)state;
	world(MASTERS, 0, ALL);
	lose_file(1);
	link_to_all(1);
	settle();
	assert_int_equal(epoch_at(3), 2);
	assert_int_equal(members_current(w.m[3])->masters_epoch, 1);
	assert_idle(1);
	later(LONG_S * SEC);
	assert_int_equal(epoch_at(3), 2);
	down(3);
	begin(2, "\1\2\4", NULL);
	settle();
	assert_result(2, "");
}

/* Danger: the two masters that vote act by different epochs while one disk is slow, and no holder
 * can extend. */
static void empty_change_waits_until_its_master_votes(void **state)
{
	(void)state;
	world(MASTERS, 0, MASTERS);
	lose_file(1);
	w.slow[1] = true;
	link_to_all(1);
	later(LONG_S * SEC);
	assert_int_equal(epoch_at(2), 1);
	w.slow[1] = false;
	settle();
	assert_int_equal(epoch_at(2), 2);
}

static void members_can_change_after_each_master_has_lost_its_file(void **state)
{
	(void)state;
	world(MASTERS, 0, ALL);
	for (unsigned id = 1; id <= MASTERS; id++) {
		lose_file(id);
		link_to_all(id);
		settle();
	}
	begin(2, "\1\2\3\4", NULL);
	settle();
	assert_result(2, "");
}

/* Its former life may have voted for another change. */
static void own_vote_does_not_count_for_the_empty_change(void **state)
{
	(void)state;
	world(MASTERS, 0, MASTERS);
	lose_file(1);
	link_to_all(1);
	struct config_msg news = {.kind = CONFIG_NEWS,
		.epoch = 1,
		.moved_epoch = 1,
		.synced_epoch = 1,
		.config = config_of(MASTERS, 0)};
	tell(1, 2, &news);
	tell(1, 3, &news);
	down(3);
	later(LONG_S * SEC);
	assert_int_equal(epoch_at(1), 1);
	assert_idle(1);
	boot(3, false);
	all_follow();
	link_to_all(3);
	later(SEC);
	assert_int_equal(epoch_at(1), 2);
}

static void no_empty_change_beside_a_node_that_would_not_keep_it(void **state)
{
	(void)state;
	world(MASTERS, 0, ALL);
	lose_file(1);
	members_follows(w.m[1], ALL, false);
	link_to_all(1);
	later(LONG_S * SEC);
	assert_int_equal(epoch_at(1), 1);
	down(ALL);
	settle();
	assert_int_equal(epoch_at(1), 2);
}

static void no_empty_change_while_addresses_are_disputed(void **state)
{
	(void)state;
	world(MASTERS, 0, MASTERS);
	lose_file(1);
	members_misnames(w.m[1], 2, true);
	link_to_all(1);
	later(LONG_S * SEC);
	assert_int_equal(epoch_at(1), 1);
	members_misnames(w.m[1], 2, false);
	later(SEC);
	assert_int_equal(epoch_at(1), 2);
}

static void empty_change_brings_no_old_address_back(void **state)
{
	(void)state;
	world(MASTERS, 0, MASTERS);
	lose_file(1);
	members_moved(w.m[2], w.now_ns, 3, "new:1");
	link_to_all(1);
	settle();
	assert_int_equal(epoch_at(2), 2);
	assert_string_equal(w.disk[2].committed.masters[2].addr, "new:1");
}

/* Master 1 loses its file at epoch 2, and says that it is at @own_addr. Where does it list itself?
 */
static const char *listed_after_a_lost_file(const char *own_addr)
{
	world(MASTERS, 0, MASTERS);
	lose_file(2);
	link_to_all(2);
	settle();
	lose_file(1);
	members_link(w.m[1], w.now_ns, 1, true, own_addr);
	link_to_all(1);
	settle();
	assert_int_equal(epoch_at(1), 3);
	return w.disk[1].committed.masters[0].addr;
}

/* The others' configuration still has the address of the machine that was replaced. */
static void master_without_its_file_keeps_its_new_address(void **state)
{
	(void)state;
	assert_string_equal(listed_after_a_lost_file("new:1"), "new:1");
}

/* Danger: its next SETNODES makes all nodes dial their own machine. */
static void master_keeps_no_address_that_others_cannot_dial(void **state)
{
	(void)state;
	assert_string_equal(listed_after_a_lost_file("0.0.0.0:1"), "h1:7000");
	assert_string_equal(listed_after_a_lost_file("localhost:1"), "h1:7000");
}

static void failed_setnodes_is_not_finished_unasked(void **state)
{
	(void)state;
	struct config_msg removal = proposal(5, 3, 3);
	world(MASTERS, 0, MASTERS);
	tell(2, 3, &removal);
	save(2);
	drop_all(2);
	lose_file(1);
	link_to_all(1);
	settle();
	struct change_ballot promised = w.disk[2].promised;
	assert_int_equal(promised.node, 1);
	later(LONG_S * SEC);
	assert_int_equal(epoch_at(2), 1);
	assert_int_equal(w.disk[2].promised.n, promised.n); /* and it does not ask again */
	assert_idle(1);
}

static void empty_change_refuses_no_setnodes(void **state)
{
	(void)state;
	world(MASTERS, 0, ALL);
	lose_file(1);
	link_to_all(1);
	link_nodes(2, ALL, false);
	begin(2, "\1\2\3\4", NULL); /* waits for that link */
	settle();
	assert_int_equal(epoch_at(2), 2);
	link_nodes(2, ALL, true);
	later(SEC);
	assert_result(2, "");
}

static void setnodes_takes_the_place_of_the_empty_change(void **state)
{
	(void)state;
	world(MASTERS, 0, ALL);
	lose_file(1);
	in_sync(1);
	link_to_all(1);
	struct config_msg news;
	uint8_t to;
	for (unsigned id = 2; id <= MASTERS; id++)
		while (members_take_message(w.m[id], &to, &news))
			tell(to, id, &news);
	save(1);
	(void)said(1, 2, CONFIG_NEWS);
	(void)said(1, 2, CONFIG_PREPARE);
	begin(1, "\1\2\3\4", NULL);
	later(SEC);
	assert_result(1, "");
	assert_int_equal(epoch_at(1), 2);
}

static void cut_off(unsigned id)
{
	for (unsigned other = 1; other <= N; other++)
		if (w.m[other] != NULL)
			link_both(id, other, false);
}

/* Masters 1, 2 and 3 of five decide epochs 2 and 3, and node 6 hears of the first one. Then 1 and 2
 * lose their files. Danger: each takes the options of the other for knowledge, and they vote on
 * another epoch 3. */
static void masters_without_files_do_not_vouch_for_each_other(void **state)
{
	(void)state;
	char error[MEMBERS_ERROR_MAX_BYTES];
	world(5, 0, 7);
	cut_off(4);
	cut_off(5);
	for (unsigned epoch = 2; epoch <= 3; epoch++) {
		begin(3, "\1\2\3\4\5", epoch == 2 ? "\6" : "\6\7");
		later(LONG_S * SEC);
		assert_true(members_take_result(w.m[3], error));
		assert_int_equal(epoch_at(1), epoch);
		cut_off(6);
	}
	for (unsigned id = 1; id <= 2; id++) {
		lose_file_of(5, id);
		link_both(id, 4, true);
		link_both(id, 5, true);
	}
	link_both(1, 2, true);
	link_both(4, 5, true);
	later(SEC);
	link_both(4, 6, true);
	later(SEC);
	assert_int_equal(epoch_at(1), 2);
	begin(4, "\1\2\4\5", NULL);
	later(LONG_S * SEC);
	assert_int_equal(epoch_at(4), 2);
}

/* The three others are enough for both. */
static void two_of_five_masters_end_their_abstentions(void **state)
{
	(void)state;
	world(5, 0, 5);
	for (unsigned id = 1; id <= 2; id++)
		lose_file_of(5, id);
	link_to_all(1);
	link_to_all(2);
	later(LONG_S * SEC);
	down(4);
	down(5);
	begin(3, "\1\2\3", NULL);
	later(LONG_S * SEC);
	assert_result(3, "");
}

/* Danger: it abstains until two other masters have told it their epochs, and there is only one. */
static void second_master_is_added_when_it_has_heard_the_first(void **state)
{
	(void)state;
	enum { REPLICA = 2, NEW = 3 };
	world(1, 1, REPLICA);
	w.disk[NEW].committed = config_of(1, 1);
	boot(NEW, true);
	all_follow();
	link_nodes(REPLICA, NEW, true);
	link_nodes(NEW, REPLICA, true);
	begin(REPLICA, "\1\3", NULL);
	later(SEC);
	assert_text(
		REPLICA, 1, 1, "add master 3: node 3 has not heard a majority of the masters yet");
	link_to_all(NEW);
	later(SEC);
	assert_result(REPLICA, "");
	begin(1, "\1\2\3", NULL);
	later(LONG_S * SEC);
	assert_result(1, "");
}

/* Danger: master 3 boots for the first time while the change waits for it. The new epoch ends that
 * claim, and as one of two masters it abstains for ever. */
static void no_removal_begins_that_needs_an_absent_master(void **state)
{
	(void)state;
	char error[MEMBERS_ERROR_MAX_BYTES];
	world(MASTERS, 0, MASTERS);
	down(3);
	begin(1, "\1\3", NULL);
	later(LONG_S * SEC);
	assert_int_equal(w.disk[2].accepted.epoch, 0);
	assert_true(members_take_result(w.m[1], error));
	assert_ptr_equal(strstr(error, "NOQUORUM master 3 is not linked here"), error);
}

static bool hears[N + 1][N + 1]; /* to, from; else messages are lost, and the link stays up */
static bool news_lost[N + 1][N + 1];

/* Only nodes of one group hear each other. Ids as bytes of a string. */
static void split(const char *one, const char *other)
{
	for (int a = 1; a <= N; a++)
		for (int b = 1; b <= N; b++)
			hears[a][b] = (strchr(one, a) != NULL && strchr(one, b) != NULL) ||
				      (strchr(other, a) != NULL && strchr(other, b) != NULL);
}

static bool send_all(unsigned id)
{
	struct config_msg msg;
	uint8_t to;
	bool sent = false;
	for (; members_take_message(w.m[id], &to, &msg); sent = true)
		if (hears[to][id] && !(msg.kind == CONFIG_NEWS && news_lost[to][id]))
			tell(to, id, &msg);
	return sent;
}

/* Until five masters have nothing to say. */
static void after_ms(unsigned ms)
{
	struct members_register reg;
	w.now_ns += ms * MS;
	for (unsigned id = 1; id <= 5; id++)
		members_tick(w.m[id], w.now_ns);
	for (bool busy = true; busy;) {
		busy = false;
		for (unsigned id = 1; id <= 5; id++) {
			save(id);
			in_sync(id);
			busy |= send_all(id);
			busy |= members_wants_write(w.m[id], &reg);
		}
	}
}

/* Master 3 is cut off, and does not notice. */
static void lose_file_unseen(unsigned id)
{
	w.disk[id] = (struct members_register){.committed = config_of(5, 3)};
	boot(id, true);
	all_follow();
	w.slow[id] = true;
	for (unsigned other = 1; other <= 5; other++)
		if (other != 3)
			link_both(id, other, true);
	split("\1\2\4\5", "\3");
	after_ms(500);
}

/* Danger: master 2 knew epoch 2 and has forgotten that, but the gate of 3 counts it. On its word
 * master 1 forgets its promise for epoch 3, which 3 and 4 then decide in two ways. */
static void master_that_abstains_vouches_for_nobody(void **state)
{
	(void)state;
	const char *masters = "\1\2\3\4\5";
	world(5, 3, 5);
	all_follow();
	split(masters, "");
	memset(news_lost, true, sizeof news_lost);
	news_lost[2][3] = news_lost[3][2] = false;
	begin(3, masters, "\10"); /* two steps */
	after_ms(0);
	memset(news_lost, false, sizeof news_lost);
	assert_int_equal(epoch_at(2), 2);

	lose_file_unseen(2);
	assert_int_equal(epoch_at(2), 1);
	split("\2\4\5", "\1\3");
	after_ms(500);
	assert_int_equal(w.disk[1].promised.node, 3);
	lose_file_unseen(1);
	split("\1\4\5", "\2\3");
	link_both(2, 3, true);
	after_ms(0);
	assert_int_equal(w.disk[2].accepted.epoch, 3);

	hears[1][2] = hears[4][2] = hears[5][2] = true;
	after_ms(500);
	w.slow[1] = false;
	split("\1\4\5", "\2\3");
	after_ms(500);
	assert_int_equal(epoch_at(4), 2);
	news_lost[1][4] = news_lost[5][4] = true;
	begin(4, masters, "\7");
	after_ms(0);
	hears[3][5] = hears[5][3] = true;
	after_ms(500);
	assert_true(epoch_at(3) != epoch_at(4) ||
		    membership_same(members_current(w.m[3]), members_current(w.m[4])));
}

/* Danger: the new epoch ends the first boot of master 3, and as one of two it abstains for ever. */
static void no_removal_begins_that_needs_a_master_before_its_first_vote(void **state)
{
	(void)state;
	world(MASTERS, 0, MASTERS);
	w.slow[3] = true;
	settle();
	begin(1, "\1", NULL);
	later(SEC);
	assert_int_equal(w.disk[2].accepted.epoch, 0);
	assert_int_equal(epoch_at(1), 1);
	w.slow[3] = false;
	later(SEC);
	assert_result(1, "");
}

/* The way out that the operator's page names. */
static void master_that_never_gets_in_sync_is_removed_first(void **state)
{
	(void)state;
	char error[MEMBERS_ERROR_MAX_BYTES];
	world(MASTERS, 0, MASTERS);
	w.slow[3] = true;
	settle();
	begin(1, "\1", NULL);
	later(LONG_S * SEC);
	assert_true(members_take_result(w.m[1], error));
	assert_ptr_equal(strstr(error, "NOTREADY master 3 "), error);
	begin(1, "\1\2", NULL);
	later(SEC);
	assert_result(1, "");
	begin(1, "\1", NULL);
	later(SEC);
	assert_result(1, "");
}

/* Master 3 votes after its quarantine, but has never heard master 2. The same danger. */
static void no_removal_begins_that_needs_a_forgetful_master(void **state)
{
	(void)state;
	world(MASTERS, 0, ALL);
	lose_file(3);
	link_both(1, 3, true);
	begin(1, "\1\3", NULL);
	later(SEC);
	assert_text(
		1, 1, 1, "remove master 2: master 3 has not heard a majority of the masters yet");
	link_to_all(3);
	later(SEC);
	assert_result(1, "");
	begin(1, "\1\3\4", NULL);
	later(SEC);
	assert_result(1, "");
}

/* Programs know this refusal as NOQUORUM: waiting does not help while master 2 is away. */
static void removal_that_needs_a_forgetful_master_says_noquorum(void **state)
{
	(void)state;
	char error[MEMBERS_ERROR_MAX_BYTES];
	world(MASTERS, 0, MASTERS);
	down(2);
	lose_file(3);
	link_both(1, 3, true);
	begin(1, "\1\3", NULL);
	later(LONG_S * SEC);
	assert_true(members_take_result(w.m[1], error));
	assert_ptr_equal(strstr(error, "NOQUORUM master 3 has not heard a majority"), error);
}

/* Masters 3 and 4 abstain. That one of them still learns is not what holds up the change. */
static void noquorum_does_not_depend_on_the_master_that_still_learns(void **state)
{
	(void)state;
	for (unsigned slow = 3; slow <= 4; slow++) {
		char error[MEMBERS_ERROR_MAX_BYTES];
		world(5, 0, 5);
		down(5);
		lose_file_of(5, 3);
		lose_file_of(5, 4);
		w.slow[slow] = true;
		for (unsigned id = 1; id <= 2; id++) {
			link_both(id, 3, true);
			link_both(id, 4, true);
		}
		begin(1, "\1\2\3\4", NULL);
		later(LONG_S * SEC);
		assert_true(members_take_result(w.m[1], error));
		assert_ptr_equal(strstr(error, "NOQUORUM"), error);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(dead_master_is_replaced_after_a_lost_file),
		cmocka_unit_test(empty_change_waits_until_its_master_votes),
		cmocka_unit_test(masters_without_files_do_not_vouch_for_each_other),
		cmocka_unit_test(two_of_five_masters_end_their_abstentions),
		cmocka_unit_test(members_can_change_after_each_master_has_lost_its_file),
		cmocka_unit_test(own_vote_does_not_count_for_the_empty_change),
		cmocka_unit_test(no_empty_change_beside_a_node_that_would_not_keep_it),
		cmocka_unit_test(no_empty_change_while_addresses_are_disputed),
		cmocka_unit_test(empty_change_brings_no_old_address_back),
		cmocka_unit_test(master_without_its_file_keeps_its_new_address),
		cmocka_unit_test(master_keeps_no_address_that_others_cannot_dial),
		cmocka_unit_test(failed_setnodes_is_not_finished_unasked),
		cmocka_unit_test(empty_change_refuses_no_setnodes),
		cmocka_unit_test(setnodes_takes_the_place_of_the_empty_change),
		cmocka_unit_test(second_master_is_added_when_it_has_heard_the_first),
		cmocka_unit_test(no_removal_begins_that_needs_an_absent_master),
		cmocka_unit_test(master_that_abstains_vouches_for_nobody),
		cmocka_unit_test(no_removal_begins_that_needs_a_master_before_its_first_vote),
		cmocka_unit_test(master_that_never_gets_in_sync_is_removed_first),
		cmocka_unit_test(no_removal_begins_that_needs_a_forgetful_master),
		cmocka_unit_test(removal_that_needs_a_forgetful_master_says_noquorum),
		cmocka_unit_test(noquorum_does_not_depend_on_the_master_that_still_learns),
	};
	return cmocka_run_group_tests(tests, NULL, world_end);
}
