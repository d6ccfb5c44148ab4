/* What the node's replies are made into for those who ask by HTTP. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "http/report.h"

static struct buf replies[TOPICS];
static struct resp_value *decoded[TOPICS];
static struct report report;
static char text[64 * 1024];

/* As STATS, NODES and so on tell it of a healthy cluster of two. */
static void reply_stats(const char *state, int64_t slots_voting, int64_t left_ms)
{
	struct buf *b = &replies[TOPIC_STATS];
	b->len = 0;
	const struct {
		const char *name;
		int64_t value;
	} numbers[] = {{"node", 1}, {"slots", 64}, {"slots_voting", slots_voting}, {"masters", 2},
		{"vote_within_ms", left_ms}, {"max_lease_ms", 60500}, {"max_memory", 0},
		{"max_leases", 4000}, {"granted", 7}, {"no_quorum", 1}, {"unknown", 2},
		{"limit", 3}, {"replica_lag_ms", -1}, {"tls_peer_cert_expires_in_seconds", 9}};
	size_t n = sizeof numbers / sizeof numbers[0];
	resp_map(b, true, n + 4);
	resp_bulk_str(b, "cluster");
	resp_bulk(b, bytes_of("a\"b\\c\nd\xff", 8));
	resp_bulk_str(b, "member_role");
	resp_bulk_str(b, "master");
	resp_bulk_str(b, "state");
	resp_bulk_str(b, state);
	for (size_t i = 0; i < n; i++) {
		resp_bulk_str(b, numbers[i].name);
		resp_int(b, numbers[i].value);
	}
	resp_bulk_str(b, "shards");
	resp_array(b, 0);
}

enum { EPOCH = 3 };

/* This node votes; the other master is in @state and acts by @epoch. */
static void reply_nodes(const char *state, int64_t epoch)
{
	struct buf *b = &replies[TOPIC_NODES];
	b->len = 0;
	resp_map(b, true, 3);
	resp_bulk_str(b, "epoch");
	resp_int(b, EPOCH);
	resp_bulk_str(b, "quorum");
	resp_int(b, 2);
	resp_bulk_str(b, "nodes");
	resp_array(b, 2);
	for (int id = 1; id <= 2; id++) {
		resp_map(b, true, 5);
		resp_bulk_str(b, "id");
		resp_int(b, id);
		resp_bulk_str(b, "role");
		resp_bulk_str(b, "master");
		resp_bulk_str(b, "state");
		resp_bulk_str(b, id == 1 ? "active" : state);
		resp_bulk_str(b, "epoch");
		resp_int(b, id == 1 ? EPOCH : epoch);
		resp_bulk_str(b, "heard-ms");
		resp_int(b, 1500);
	}
}

static void reply_others(void)
{
	resp_verbatim(&replies[TOPIC_PEERS], true,
		bytes_str("# Peers\r\npeer2:state=active,address=[::1]:7501,bytes_in=12,bytes_out="
			  "3\r\n\r\n"));
	resp_map(&replies[TOPIC_HOT], true, 0);
	struct buf *b = &replies[TOPIC_TIMES];
	resp_map(b, true, 1);
	resp_bulk_str(b, "grant");
	resp_map(b, true, 3);
	resp_bulk_str(b, "count");
	resp_int(b, 15);
	resp_bulk_str(b, "sum-us");
	resp_int(b, 1500000);
	resp_bulk_str(b, "buckets");
	resp_array(b, 15);
	for (int i = 0; i < 15; i++)
		resp_int(b, 1);
}

static void decode(void)
{
	for (unsigned i = 0; i < TOPICS; i++) {
		free(decoded[i]);
		decoded[i] = report_decode(bytes_of(replies[i].data, replies[i].len));
		assert_non_null(decoded[i]);
		report.about[i] = decoded[i];
	}
}

static int setup(void **state)
{
	(void)state;
	for (unsigned i = 0; i < TOPICS; i++)
		buf_init(&replies[i], 0);
	reply_stats("active", 64, 0);
	reply_nodes("active", EPOCH);
	reply_others();
	report.probe = (struct probe){true, true, 0.25};
	decode();
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	for (unsigned i = 0; i < TOPICS; i++) {
		buf_fini(&replies[i]);
		free(decoded[i]);
		decoded[i] = NULL;
	}
	return 0;
}

static const char *take_text(struct buf *b)
{
	assert_false(text_failed(b));
	assert_true(b->len < sizeof text);
	memcpy(text, b->data, b->len);
	text[b->len] = '\0';
	buf_fini(b);
	return text;
}

static const char *metrics(void)
{
	struct buf b;
	buf_init(&b, 0);
	metrics_write(&report, &b);
	return take_text(&b);
}

static void assert_line(const char *all, const char *line)
{
	char with_ends[512];
	(void)snprintf(with_ends, sizeof with_ends, "\n%s\n", line);
	if (strstr(all, with_ends) == NULL)
		fail_msg("no line %s in\n%s", line, all);
}

static void test_http_metrics_have_base_units(void **state)
{
	(void)state;
	const char *all = metrics();
	assert_line(all, "locker_max_lease_seconds 60.5");
	assert_line(all, "# TYPE locker_locks_granted_total counter");
	assert_line(all, "locker_locks_granted_total 7");
	assert_line(all, "locker_operations_failed_total{reason=\"unknown\"} 2");
	assert_line(all, "locker_peer_heard_seconds{peer=\"2\"} 1.5");
	assert_line(all, "locker_peer_received_bytes_total{peer=\"2\"} 12");
}

/* 0 and -1 stand for "no limit" and "no copy": alerts would take them for numbers. */
static void test_http_metrics_leave_out_what_is_not_there(void **state)
{
	(void)state;
	const char *all = metrics();
	assert_line(all, "locker_leases_limit 4000");
	assert_null(strstr(all, "locker_lease_memory_limit_bytes"));
	assert_null(strstr(all, "locker_replica_lag_seconds"));
	assert_null(strstr(all, "{peer=\"1\"")); /* itself */
	/* The first row of this metric is left out, and its head is not. */
	assert_line(all, "# TYPE locker_tls_certificate_expires_seconds gauge\n"
			 "locker_tls_certificate_expires_seconds{certificate=\"peer\"} 9");
}

static void test_http_labels_are_escaped(void **state)
{
	(void)state;
	assert_line(metrics(),
		"locker_node_info{cluster=\"a\\\"b\\\\c\\nd\xEF\xBF\xBD\",node=\"1\","
		"role=\"master\"} 1");
}

/* Entry i of TIMES ends at 2^(i + 1) ns; those before the first one that is shown are in that. */
static void test_http_histogram_adds_up(void **state)
{
	(void)state;
	const char *all = metrics();
	assert_line(all, "# TYPE locker_lock_grant_seconds histogram");
	assert_line(all, "locker_lock_grant_seconds_bucket{le=\"1.6384e-05\"} 14");
	assert_line(all, "locker_lock_grant_seconds_bucket{le=\"3.2768e-05\"} 15");
	assert_line(all, "locker_lock_grant_seconds_bucket{le=\"17.179869184\"} 15");
	assert_line(all, "locker_lock_grant_seconds_bucket{le=\"+Inf\"} 15");
	assert_line(all, "locker_lock_grant_seconds_sum 1.5");
	assert_line(all, "locker_lock_grant_seconds_count 15");
	assert_line(all, "locker_lock_wait_seconds_count 0");
}

static void expect_ready(bool ready, const char *why)
{
	struct buf b;
	buf_init(&b, 0);
	decode();
	assert_int_equal(ready_write(&report, &b), ready);
	assert_string_equal(take_text(&b), why);
}

/* Whoever restarts nodes one by one goes on when a node is ready. While this one does not vote, the
 * loss of another would take the majority away, though the others would still grant its clients'
 * locks. */
static void test_http_ready_waits_for_the_vote(void **state)
{
	(void)state;
	expect_ready(true, "ready: 2 of 2 masters vote\n");
	reply_stats("resync", 12, 3001);
	expect_ready(false,
		"not ready: this master was started lately and votes in 12 of 64 slots; "
		"in all after 4 s at most\n");
	reply_stats("active", 64, 0);
	reply_nodes("down", EPOCH);
	expect_ready(false, "not ready: no lock can be granted: 1 of 2 masters vote, and 2 are "
			    "needed\n");
}

/* A master that is linked anew, or acts by another configuration, is not asked: the clients that a
 * load balancer sent here would get NOQUORUM. */
static void test_http_ready_counts_no_master_of_another_epoch(void **state)
{
	(void)state;
	const int64_t others[] = {0, EPOCH - 1};
	for (size_t i = 0; i < sizeof others / sizeof others[0]; i++) {
		reply_nodes("active", others[i]);
		expect_ready(false, "not ready: no lock can be granted: 1 of 2 masters vote, and 2 "
				    "are needed\n");
	}
	reply_nodes("active", EPOCH + 1);
	expect_ready(false,
		"not ready: no lock can be granted: 1 of 2 masters vote, and 2 are needed; "
		"this node lacks the latest configuration: if that lasts, see its log\n");
}

/* Keys and values are bytes of users, and JSON is UTF-8. */
static void test_http_json_takes_any_bytes(void **state)
{
	(void)state;
	struct buf b;
	buf_init(&b, 0);
	put_json_string(&b, bytes_of("<b>\"\\\n\0\xff\xc3\xa9", 10));
	assert_string_equal(take_text(&b), "\"<b>\\\"\\\\\\u000a\\u0000\\u00ff\xc3\xa9\"");
}

static void test_http_broken_reply_is_no_list(void **state)
{
	(void)state;
	struct buf b;
	buf_init(&b, 0);
	locks_write(bytes_str("*2\r\n:0\r\n"), NULL, bytes_str(""), &b);
	assert_string_equal(take_text(&b), "{\"error\":\"the answer of this node is broken\"}\n");
	buf_init(&b, 0);
	locks_write(bytes_str("-NOTREADY \"wait\"\r\n"), NULL, bytes_str(""), &b);
	assert_string_equal(take_text(&b), "{\"error\":\"NOTREADY \\\"wait\\\"\"}\n");
}

#define REPORT(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		REPORT(test_http_metrics_have_base_units),
		REPORT(test_http_metrics_leave_out_what_is_not_there),
		REPORT(test_http_labels_are_escaped),
		REPORT(test_http_histogram_adds_up),
		REPORT(test_http_ready_waits_for_the_vote),
		REPORT(test_http_ready_counts_no_master_of_another_epoch),
		cmocka_unit_test(test_http_json_takes_any_bytes),
		cmocka_unit_test(test_http_broken_reply_is_no_list),
	};
	return cmocka_run_group_tests_name("http", tests, NULL, NULL);
}
