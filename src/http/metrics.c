/* /metrics, in the text format of Prometheus, version 0.0.4. The names are a promise: one that is
 * here stays, with its unit and its meaning.
 * Source: https://prometheus.io/docs/instrumenting/exposition_formats/ */
#include <inttypes.h>
#include <math.h>
#include <string.h>

#include "http/report.h"
#include "node/node.h"

struct row {
	const char *field;  /* of the reply; one in ms becomes seconds */
	const char *metric; /* NULL: told by another one; a _limit of 0 is none, and left out */
	const char *labels; /* "": none */
	const char *help;   /* of the first of several rows of one metric */
};

/* STATS. What ends in _total only counts up. */
static const struct row stats_rows[] = {
	{"epoch", "locker_membership_epoch", "", "How often the members were changed, from 1."},
	{"masters_epoch", "locker_membership_masters_epoch", "",
		"Epoch of the last change of the masters."},
	{"masters", "locker_masters", "", "Nodes that vote."},
	{"quorum", "locker_quorum", "", "Masters that have to agree."},
	{"replicas", "locker_replicas", "", "Nodes that copy and do not vote."},
	{"threads", "locker_threads", "", "Threads that serve locks."},
	{"slots", "locker_slots", "", "Parts that the keys are divided into."},
	{"slots_voting", "locker_slots_voting", "", "Slots in which this node votes."},
	{"slots_in_sync", "locker_slots_in_sync", "",
		"Slots in sync with the present masters; of a replica: copied."},
	{"restart_remaining_ms", "locker_restart_remaining_seconds", "",
		"How long this master's present wait after its start lasts at most: quarantine, or "
		"resync."},
	{"vote_within_ms", "locker_vote_within_seconds", "",
		"How long this master waits after its start, at most, until it votes."},
	{"max_lease_ms", "locker_max_lease_seconds", "", "The longest lease."},
	{"leases", "locker_leases", "", "Locks held, as this node's copy has them."},
	{"max_leases", "locker_leases_limit", "", "How many there may be."},
	{"lease_memory", "locker_lease_memory_bytes", "", "Memory that locks take."},
	{"max_memory", "locker_lease_memory_limit_bytes", "", "How much they may take."},
	{"used_memory", "locker_memory_touched_bytes", "",
		"Memory for locks that was in use at some time."},
	{"promises", "locker_promises", "", "Votes given to locks that are not granted yet."},
	{"waiters", "locker_waiters", "", "Clients of this node that wait for a lock."},
	{"observers", "locker_observed_keys", "", "Keys that clients of this node observe."},
	{"operations", "locker_operations_in_flight", "",
		"Operations under way, background ones included."},
	{"operations_max", "locker_operations_in_flight_limit", "", "How many there may be."},
	{"tombstones", "locker_tombstones", "", "Keys let go of lately, remembered for seconds."},
	{"shadows", "locker_keys_in_doubt", "",
		"Keys that somebody may hold, refused until that is settled."},
	{"resync_keys", "locker_keys_in_repair", "",
		"Keys in which this master does not vote yet."},
	{"healed", "locker_keys_repaired_total", "",
		"Locks that this master had missed and got from others."},
	{"staged", "locker_recovery_leases", "",
		"Locks told by others, in slots in which this node does not vote yet."},
	{"sync_full", "locker_recovery_no_room_total", "",
		"Slots that could not be taken over for want of room."},
	{"state_file_errors", "locker_state_file_errors_total", "",
		"Writes of the state file that have failed, and seconds for which one has hung."},
	{"comparing", "locker_comparing", "",
		"1 while this master has to look for locks that it may have missed."},
	{"lacking_ms", "locker_lacking_seconds", "",
		"How long this node may still lack locks, for want of room or of its state file."},
	{"granted", "locker_locks_granted_total", "", "Locks granted to clients of this node."},
	{"refused", "locker_locks_refused_total", "",
		"Requests for a lock refused because another has it or wants it."},
	{"extended", "locker_locks_extended_total", "", "Leases extended by clients of this node."},
	{"updated", "locker_locks_updated_total", "", "Values changed by clients of this node."},
	{"released", "locker_locks_released_total", "",
		"Locks given back by clients of this node."},
	{"expired", "locker_leases_expired_total", "",
		"Locks that ended by time, in this node's copy: every master counts each."},
	{"no_quorum", "locker_operations_failed_total", "reason=\"no_quorum\"",
		"Operations that ended without a result: too few masters answered (no_quorum, "
		"unknown), or a limit was reached (limit)."},
	{"unknown", "locker_operations_failed_total", "reason=\"unknown\"", NULL},
	{"limit", "locker_operations_failed_total", "reason=\"limit\"", NULL},
	{"stale", "locker_votes_refused_total", "",
		"Votes refused because the request was older than what this master knew."},
	{"retries", "locker_rounds_retried_total", "", "Rounds of messages begun anew."},
	{"aborts", "locker_attempts_aborted_total", "", "Attempts at a lock taken back."},
	{"queries", "locker_promise_queries_total", "", "Questions what became of a vote."},
	{"dissolved", "locker_promises_dissolved_total", "",
		"Votes let go of after such a question."},
	{"messages_in", "locker_messages_received_total", "", "Messages from other nodes."},
	{"messages_out", "locker_messages_sent_total", "", "Messages to other nodes."},
	{"messages_other_epoch", NULL, "", NULL},
	{"replica_lag_ms", "locker_replica_lag_seconds", "",
		"How old this replica's copy is at most; absent: no replica, or no copy yet."},
	{"followers", "locker_replication_followers", "",
		"Replicas that follow this master, added up over slots."},
	{"log_records", "locker_replication_records_total", "", "Changes logged for replicas."},
	{"log_sent", "locker_replication_sent_records_total", "", "Changes sent to replicas."},
	{"log_gaps", "locker_replication_gaps_total", "",
		"Replicas that came too late for the log and copy a slot anew."},
	{"copied", "locker_replication_copied_records_total", "",
		"Changes that this replica took in."},
	{"snapshots", "locker_replication_slot_copies_total", "",
		"Slots that this replica began to copy anew."},
	{"connected_clients", "locker_clients", "", "Connections of clients."},
	{"maxclients", "locker_clients_limit", "", "How many there may be."},
	{"total_connections_received", "locker_connections_total", "", "Connections accepted."},
	{"total_commands_processed", "locker_commands_total", "", "Commands of clients."},
	{"commands_in_flight", "locker_commands_in_flight", "",
		"Commands of clients that are not answered yet."},
	{"limit_leases", "locker_limit_hits_total", "limit=\"leases\"",
		"How often a limit was reached: of locks, of their memory, of clients, of open "
		"files, "
		"of output that a client did not read."},
	{"limit_memory", "locker_limit_hits_total", "limit=\"memory\"", NULL},
	{"limit_clients", "locker_limit_hits_total", "limit=\"clients\"", NULL},
	{"limit_files", "locker_limit_hits_total", "limit=\"files\"", NULL},
	{"client_output_limit_disconnections", "locker_limit_hits_total", "limit=\"client_output\"",
		NULL},
	{"acl_access_denied_auth", "locker_access_denied_total", "reason=\"auth\"",
		"Refused for a wrong user or password (auth), for want of the right to a command "
		"(command), or to a key (key)."},
	{"acl_access_denied_cmd", "locker_access_denied_total", "reason=\"command\"", NULL},
	{"acl_access_denied_key", "locker_access_denied_total", "reason=\"key\"", NULL},
	{"tls_server_cert_expires_in_seconds", "locker_tls_certificate_expires_seconds",
		"certificate=\"server\"",
		"How long this node's certificate for clients is good (server), and the CA that "
		"its clients' certificates are of (ca); its certificate for other nodes (peer), "
		"and "
		"the CA of theirs (peer_ca)."},
	{"tls_ca_cert_expires_in_seconds", "locker_tls_certificate_expires_seconds",
		"certificate=\"ca\"", NULL},
	{"tls_peer_cert_expires_in_seconds", "locker_tls_certificate_expires_seconds",
		"certificate=\"peer\"", NULL},
	{"tls_peer_ca_cert_expires_in_seconds", "locker_tls_certificate_expires_seconds",
		"certificate=\"peer_ca\"", NULL},
	{"tls_handshakes", "locker_tls_handshakes_total", "result=\"done\"",
		"Clients that came by TLS (done), that could not (failed), and that gave way to "
		"others or took too long (dropped)."},
	{"tls_handshakes_failed", "locker_tls_handshakes_total", "result=\"failed\"", NULL},
	{"tls_handshakes_dropped", "locker_tls_handshakes_total", "result=\"dropped\"", NULL},
	{"tls_reload_errors", "locker_tls_reload_errors_total", "",
		"Files of certificates or secrets that could not be used: the old ones stayed in "
		"force."},
	{"tls_files_refused", "locker_tls_files_refused", "",
		"1 while a file of certificates or secrets cannot be used: the next start may "
		"fail."},
	{"cpu_ms", NULL, "", NULL},            /* locker_shard_cpu_seconds_total */
	{"uptime_in_seconds", NULL, "", NULL}, /* process_start_time_seconds */
	{"node", NULL, "", NULL},              /* locker_node_info */
};

/* One of each thread that serves locks. */
static const struct row shard_rows[] = {
	{"cpu_ms", "locker_shard_cpu_seconds_total", "", "CPU time of a thread that serves locks."},
	{"total_commands_processed", "locker_shard_commands_total", "",
		"Commands of clients that this thread has read."},
};

/* NODES, for each other node. */
static const struct row node_rows[] = {
	{"epoch", "locker_peer_membership_epoch", "", "Epoch by which the other node acts."},
	{"links", "locker_peer_links", "", "Connections to the other node that are up."},
	{"tls", "locker_peer_tls_links", "", "Of them, those that speak TLS."},
	{"late", "locker_peer_late", "",
		"1 while the other node is linked, and its messages do not come in time."},
	{"slots-voting", "locker_peer_slots_voting", "", "Slots in which the other node votes."},
	{"slots-in-sync", "locker_peer_slots_in_sync", "",
		"Slots in sync with the present masters; of a replica: copied."},
	{"heard-ms", "locker_peer_heard_seconds", "",
		"How long ago the other node was heard; absent: never."},
	{"lag-ms", "locker_peer_replica_lag_seconds", "",
		"How old the other node's copy is at most; absent: no replica, or no copy."},
};

/* INFO PEERS, likewise. */
static const struct row peer_rows[] = {
	{"frames_in", "locker_peer_received_frames_total", "", "Frames from the other node."},
	{"frames_out", "locker_peer_sent_frames_total", "", "Frames to the other node."},
	{"messages_in", "locker_peer_received_messages_total", "", "Messages from the other node."},
	{"messages_out", "locker_peer_sent_messages_total", "", "Messages to the other node."},
	{"bytes_in", "locker_peer_received_bytes_total", "", "Bytes from the other node."},
	{"bytes_out", "locker_peer_sent_bytes_total", "", "Bytes to the other node."},
	{"stale_frames", "locker_peer_stale_frames_total", "",
		"Frames that were too old to count when they came."},
	{"messages_dropped", "locker_peer_dropped_messages_total", "",
		"Messages that were too old, or for which there was no room."},
	{"messages_other_epoch", "locker_peer_other_epoch_messages_total", "",
		"Messages dropped because the other node acted by other members."},
};

#define COUNT(rows) (sizeof(rows) / sizeof(rows)[0])

static void head(struct buf *b, const char *metric, const char *type, const char *help)
{
	put(b, "# HELP %s %s\n# TYPE %s %s\n", metric, help, metric, type);
}

static bool ends(const char *name, const char *end)
{
	size_t n = strlen(name), n_end = strlen(end);
	return n > n_end && strcmp(name + n - n_end, end) == 0;
}

static void head_of(struct buf *b, const struct row *row)
{
	if (row->help != NULL)
		head(b, row->metric, ends(row->metric, "_total") ? "counter" : "gauge", row->help);
}

static void value(struct buf *b, const struct row *row, int64_t v)
{
	if (ends(row->field, "ms"))
		put(b, " %.15g\n", (double)v / 1000);
	else
		put(b, " %" PRId64 "\n", v);
}

/* ---- this node ---- */

static void write_stats(const struct resp_value *stats, struct buf *b)
{
	const struct row *unwritten = NULL; /* the row with the head of this metric */
	for (size_t i = 0; i < COUNT(stats_rows); i++) {
		const struct row *row = &stats_rows[i];
		if (row->metric == NULL)
			continue;
		if (row->help != NULL)
			unwritten = row;
		const struct resp_value *v = value_of(stats, row->field);
		if (v == NULL || v->num < 0)
			continue;
		if (v->num == 0 &&
			(ends(row->metric, "_limit") || ends(row->metric, "_limit_bytes")))
			continue;
		if (unwritten != NULL)
			head_of(b, unwritten);
		unwritten = NULL;
		put(b, row->labels[0] == '\0' ? "%s" : "%s{%s}", row->metric, row->labels);
		value(b, row, v->num);
	}
}

static void write_states(struct bytes state, struct buf *b)
{
	static const char *const states[] = {"active", "quarantine", "resync", "nonmember"};
	head(b, "locker_node_state", "gauge",
		"1 for the state that this node is in. Not active: it was started lately, or is no "
		"member.");
	for (size_t i = 0; i < COUNT(states); i++)
		put(b, "locker_node_state{state=\"%s\"} %d\n", states[i],
			bytes_eq(state, bytes_str(states[i])));
}

static void write_self(const struct report *r, struct buf *b)
{
	const struct resp_value *stats = r->about[TOPIC_STATS];
	struct buf why;
	head(b, "locker_build_info", "gauge", "Always 1; the label tells the version.");
	put(b, "locker_build_info{version=\"%s\"} 1\n", LOCKER_VERSION);
	head(b, "locker_node_info", "gauge", "Always 1; the labels tell which node this is.");
	put(b, "locker_node_info{cluster=");
	put_label(b, text_of(stats, "cluster"));
	put(b, ",node=\"%" PRId64 "\",role=", number_of(stats, "node"));
	put_label(b, text_of(stats, "member_role"));
	put(b, "} 1\n");
	write_states(text_of(stats, "state"), b);
	head(b, "locker_ready", "gauge", "1 while /ready answers 200.");
	buf_init(&why, 0);
	put(b, "locker_ready %d\n", ready_write(r, &why));
	buf_fini(&why);
	head(b, "locker_probe_success", "gauge",
		"1 if this node took a lock of its own and gave it back while it was asked; where "
		"that takes over 0.5 s, the time before.");
	put(b, "locker_probe_success %d\n", r->probe.done && r->probe.granted);
	head(b, "locker_probe_duration_seconds", "gauge", "How long that took, or was waited for.");
	put(b, "locker_probe_duration_seconds %.9g\n", r->probe.seconds);
}

static void write_shards(const struct resp_value *stats, struct buf *b)
{
	const struct resp_value *shards = value_of(stats, "shards");
	for (size_t i = 0; i < COUNT(shard_rows) && shards != NULL; i++) {
		const struct row *row = &shard_rows[i];
		const struct resp_value *shard = shards + 1;
		head_of(b, row);
		for (int64_t n = 0; n < shards->num; n++, shard += shard->size) {
			put(b, "%s{shard=\"%" PRId64 "\"}", row->metric, number_of(shard, "shard"));
			value(b, row, number_of(shard, row->field));
		}
	}
}

/* ---- histograms ---- */

struct histogram {
	const char *field, *metric, *help;
	/* The buckets that are shown end at 2^first ns, 2^(first + 1) ns, ..., 2^last ns. */
	unsigned first, last;
};

static const struct histogram histograms[] = {
	{"grant", "locker_lock_grant_seconds",
		"From a request for a lock that does not wait to its grant.", 14, 34},
	{"wait", "locker_lock_wait_seconds", "From a request that waits for its lock to the grant.",
		14, 46},
	{"hold", "locker_lock_hold_seconds",
		"How long locks had been held that were given back. One that ended by time is not "
		"here.",
		20, 46},
};

static void write_histogram(
	const struct histogram *h, const struct resp_value *times, struct buf *b)
{
	const struct resp_value *said = value_of(times, h->field);
	const struct resp_value *buckets = value_of(said, "buckets");
	int64_t below = 0;
	head(b, h->metric, "histogram", h->help);
	/* Entry i of TIMES ends at 2^(i + 1) ns. */
	for (unsigned end = 1; end <= h->last; end++) {
		below += buckets != NULL && end <= buckets->num ? buckets[end].num : 0;
		if (end >= h->first)
			put(b, "%s_bucket{le=\"%.15g\"} %" PRId64 "\n", h->metric,
				ldexp(1e-9, (int)end), below);
	}
	put(b, "%s_bucket{le=\"+Inf\"} %" PRId64 "\n%s_sum %.15g\n%s_count %" PRId64 "\n",
		h->metric, number_of(said, "count"), h->metric,
		(double)number_of(said, "sum-us") / 1e6, h->metric, number_of(said, "count"));
}

/* ---- other nodes ---- */

/* Begin with @node = NULL: the next node of NODES but @self, or NULL. */
static const struct resp_value *next_node(
	const struct resp_value *nodes, const struct resp_value *node, int64_t self)
{
	const struct resp_value *list = value_of(nodes, "nodes");
	if (list == NULL)
		return NULL;
	const struct resp_value *end = list + list->size;
	node = node == NULL ? list + 1 : node + node->size;
	while (node < end && number_of(node, "id") == self)
		node += node->size;
	return node < end ? node : NULL;
}

static void write_peer_info(const struct resp_value *nodes, int64_t self, struct buf *b)
{
	const struct resp_value *node = NULL;
	head(b, "locker_peer_info", "gauge", "Always 1; the labels tell of another node.");
	while ((node = next_node(nodes, node, self)) != NULL) {
		put(b, "locker_peer_info{peer=\"%" PRId64 "\",role=", number_of(node, "id"));
		put_label(b, text_of(node, "role"));
		put(b, ",address=");
		put_label(b, text_of(node, "address"));
		put(b, ",version=");
		put_label(b, text_of(node, "version"));
		put(b, "} 1\n");
	}
}

/* 1 where the other node's state is @state, or, with @other, where it is another one. */
static void write_peer_state(const struct resp_value *nodes, int64_t self, const char *metric,
	const char *help, const char *state, bool other, struct buf *b)
{
	const struct resp_value *node = NULL;
	head(b, metric, "gauge", help);
	while ((node = next_node(nodes, node, self)) != NULL)
		put(b, "%s{peer=\"%" PRId64 "\"} %d\n", metric, number_of(node, "id"),
			bytes_eq(text_of(node, "state"), bytes_str(state)) != other);
}

static void write_nodes(const struct resp_value *nodes, int64_t self, struct buf *b)
{
	write_peer_info(nodes, self, b);
	write_peer_state(nodes, self, "locker_peer_up", "1 while the other node is linked.", "down",
		true, b);
	write_peer_state(nodes, self, "locker_peer_active",
		"1 while the other node votes in all slots, or, a replica, has a copy of all.",
		"active", false, b);
	for (size_t i = 0; i < COUNT(node_rows); i++) {
		const struct resp_value *node = NULL;
		head_of(b, &node_rows[i]);
		while ((node = next_node(nodes, node, self)) != NULL) {
			int64_t v = number_of(node, node_rows[i].field);
			if (v < 0)
				continue;
			put(b, "%s{peer=\"%" PRId64 "\"}", node_rows[i].metric,
				number_of(node, "id"));
			value(b, &node_rows[i], v);
		}
	}
}

/* The number behind "@name=" in [@p, @end). */
static int64_t pair_of(const char *p, const char *end, const char *name)
{
	size_t n = strlen(name);
	for (; p != NULL && p < end; p = memchr(p + 1, ',', (size_t)(end - p - 1))) {
		p += *p == ',';
		if ((size_t)(end - p) > n && memcmp(p, name, n) == 0 && p[n] == '=') {
			int64_t v = 0;
			for (p += n + 1; p < end && *p >= '0' && *p <= '9'; p++)
				v = v * 10 + (*p - '0');
			return v;
		}
	}
	return 0;
}

/* Lines of the form peer2:state=active,role=master,frames_in=17 */
static void write_peers(struct bytes info, struct buf *b)
{
	const char *all = (const char *)info.p, *end = all + info.len;
	for (size_t i = 0; i < COUNT(peer_rows); i++) {
		const struct row *row = &peer_rows[i];
		const char *next;
		head_of(b, row);
		for (const char *line = all; line < end; line = next) {
			const char *stop = memchr(line, '\n', (size_t)(end - line));
			next = stop == NULL ? end : stop + 1;
			const char *colon = memchr(line, ':', (size_t)(next - line));
			if (colon == NULL || colon - line < 5 || memcmp(line, "peer", 4) != 0)
				continue;
			put(b, "%s{peer=\"%.*s\"}", row->metric, (int)(colon - line - 4), line + 4);
			value(b, row, pair_of(colon + 1, next, row->field));
		}
	}
}

void metrics_write(const struct report *r, struct buf *b)
{
	const struct resp_value *stats = r->about[TOPIC_STATS];
	write_self(r, b);
	write_stats(stats, b);
	write_shards(stats, b);
	for (size_t i = 0; i < COUNT(histograms); i++)
		write_histogram(&histograms[i], r->about[TOPIC_TIMES], b);
	write_nodes(r->about[TOPIC_NODES], number_of(stats, "node"), b);
	write_peers(r->about[TOPIC_PEERS]->str, b);
}

void metrics_write_health(struct locker_node *node, struct buf *b)
{
	struct node_health health;
	(void)node_health(node, &health);
	head(b, "locker_reload_hung_seconds", "gauge",
		"How long a file of users, secrets or certificates has not answered; 0 below 5 s.");
	put(b, "locker_reload_hung_seconds %" PRIu32 "\n", health.hung_s);
}
