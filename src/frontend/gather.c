#include "frontend/gather.h"

#include <stdlib.h>
#include <sys/resource.h>

#include "base/check.h"

/* Questions that one thread cannot answer alone. The asking thread keeps a struct gather in its
 * call record; each shard answers with counters and a text, the text in as many records as it
 * takes. One question a connection at a time (CMD_BARRIER) bounds how many there are. */
struct gather {
	struct ask ask;
	struct guest guest; /* who asks, where it is no connection; answer is NULL else */
	unsigned left;      /* shards */
	struct tally tally;
	struct buf text;
	struct buf begun[THREADS_MAX]; /* by shard: records of several shards arrive in turn */
};

/* Followed by text_bytes of text; the tally counts in the last one of a shard. */
struct mail_answer {
	uint64_t tag;
	uint32_t text_bytes;
	uint32_t last;
	struct tally tally;
};

enum {
	ANSWER_TEXT_BYTES = MAIL_MAX_BYTES - (int)sizeof(struct mail_answer),
	LIST_MAX_BYTES = 2 * 1024 * 1024, /* CLIENT LIST, all shards */
};
static_assert(sizeof(struct ask) <= MAIL_MAX_BYTES, "a question fits one record");
static_assert(sizeof(struct mail_answer) <= MAIL_MAX_BYTES / 2, "room for text is left");

static void gather_free(struct gather *g)
{
	buf_fini(&g->text);
	for (unsigned i = 0; i < THREADS_MAX; i++)
		buf_fini(&g->begun[i]);
	free(g);
}

void gather_drop(struct gather *g)
{
	if (g->guest.answer != NULL)
		g->guest.answer(&g->guest, NULL);
	gather_free(g);
}

/* ---- what a shard answers ---- */

static void tally_peer(const struct shard *s, struct tally *t, uint8_t node)
{
	if (node == s->cfg.engine.self || t->n_peers == TALLY_PEERS_MAX)
		return;
	struct tally_peer *peer = &t->peers[t->n_peers];
	peers_info(s, node, &peer->info);
	t->comparing |= peer->info.missed;
	/* Who is no member is shown while it is there. */
	/* One that has joined is known to the control thread when it has said its epoch. */
	if (membership_role(&s->cfg.members, node) == ROLE_NONE &&
		(!peer->info.linked || peer->info.epoch == 0))
		return;
	peer->node = node;
	t->n_peers++;
}

static void tally_peers(const struct shard *s, struct tally *t)
{
	const struct membership *m = &s->cfg.members;
	for (unsigned i = 0; i < m->n_masters; i++)
		tally_peer(s, t, m->masters[i].id);
	for (unsigned i = 0; i < m->n_replicas; i++)
		tally_peer(s, t, m->replicas[i].id);
	for (unsigned node = 1; node <= NODE_ID_MAX; node++)
		if (membership_role(m, (uint8_t)node) == ROLE_NONE)
			tally_peer(s, t, (uint8_t)node);
}

/* No local answers: they would be those of a table with holes. */
static bool no_copy(const struct shard *s, const struct engine_stats *e)
{
	if (membership_role(&s->cfg.members, s->cfg.engine.self) == ROLE_REPLICA)
		return e->slots_in_sync < e->slots;
	return e->slots_voting < e->slots || e->status == NODE_NONMEMBER;
}

/* False: out of memory. `locker acl check` would believe a list that lacks a row. */
static bool list_clients(const struct shard *s, struct buf *text)
{
	const struct clients *c = s->clients;
	uint32_t left = c->n_conns;
	size_t half = s->cfg.output_max_bytes / 2,
	       most = half < LIST_MAX_BYTES ? half : LIST_MAX_BYTES;
	for (const struct list *at = c->conns.next; at != &c->conns; at = at->next, left--) {
		if (buf_reserve(text, TEXT_ADD_MAX_BYTES) == NULL)
			return false;
		if (text->len > most / s->cfg.threads) {
			text_add(
				text, "# %u more on thread %u are not shown\n", left, s->cfg.index);
			break;
		}
		client_describe(s, container_of(at, struct client_conn, all), text);
	}
	return true;
}

static uint64_t kill_clients(struct shard *s, const struct ask *ask)
{
	struct clients *c = s->clients;
	struct bytes addr = bytes_of(ask->text, ask->text_bytes);
	uint64_t killed = 0;
	for (struct list *at = c->conns.next; at != &c->conns; at = at->next) {
		struct client_conn *conn = container_of(at, struct client_conn, all);
		uint64_t id = conn->link->serial;
		bool asker = id == ask->asker_id;
		if (conn->closing || (ask->id != 0 && id != ask->id) ||
			(ask->has_text && !bytes_eq(addr, bytes_str(conn->link->addr))) ||
			(asker && ask->skip_me))
			continue;
		killed++;
		/* The asker reads its reply first. */
		if (asker)
			conn->quit = true;
		else
			client_finish(s, conn);
	}
	return killed;
}

/* Of this thread: the process may do other things, too. */
static uint64_t cpu_ms(void)
{
	struct rusage u;
	if (getrusage(RUSAGE_THREAD, &u) != 0)
		return 0;
	return (uint64_t)(u.ru_utime.tv_sec + u.ru_stime.tv_sec) * 1000 +
	       (uint64_t)(u.ru_utime.tv_usec + u.ru_stime.tv_usec) / 1000;
}

static void answer(struct shard *s, const struct ask *ask, struct tally *t, struct buf *text)
{
	const struct clients *c = s->clients;
	*t = (struct tally){
		.clients = c->n_conns,
		.commands = c->commands,
		.connections = c->connections,
		.calls = c->calls_used,
		.closed_slow = c->closed_slow,
		.cpu_ms = cpu_ms(),
	};
	for (unsigned i = 0; i < LIMITS; i++)
		t->limits[i] = atomic_load_explicit(&s->hits->n[i], memory_order_relaxed);
	memcpy(t->denied, c->denied, sizeof t->denied);
	shard_age_copy(s);
	engine_stats(s->engine, &t->stats);
	t->no_copy = no_copy(s, &t->stats);
	t->comparing = t->stats.comparing || t->stats.synced_epoch != s->cfg.members.masters_epoch;
	switch (ask->question) {
	case ASK_INFO:
	case ASK_NODES:
		tally_peers(s, t);
		break;
	case ASK_CLIENT_LIST:
		t->failed |= !list_clients(s, text);
		break;
	case ASK_CLIENT_KILL:
		t->killed = kill_clients(s, ask);
		break;
	case ASK_SCAN:
	case ASK_LOCKS:
		walk_answer(s, ask, t, text);
		break;
	case ASK_STATS:
		tally_peers(s, t);
		stats_answer(s, t, text);
		break;
	case ASK_HOT:
		hot_answer(s, ask, t, text);
		break;
	case ASK_TIMES:
		times_answer(s, t, text);
		break;
	default:
		break;
	}
}

/* ---- adding up ---- */

static void add_stats(struct engine_stats *to, const struct engine_stats *from)
{
	to->slots = (uint16_t)(to->slots + from->slots);
	to->slots_voting = (uint16_t)(to->slots_voting + from->slots_voting);
	to->slots_in_sync = (uint16_t)(to->slots_in_sync + from->slots_in_sync);
	to->lag_ns = from->lag_ns > to->lag_ns ? from->lag_ns : to->lag_ns;
	to->followers += from->followers;
	to->log_records += from->log_records;
	to->log_sent += from->log_sent;
	to->log_gaps += from->log_gaps;
	to->copied += from->copied;
	to->snapshots += from->snapshots;
	to->leases += from->leases;
	to->promises += from->promises;
	to->waiters += from->waiters;
	to->observers += from->observers;
	to->ops += from->ops;
	to->ops_max += from->ops_max;
	to->tombstones += from->tombstones;
	to->shadows += from->shadows;
	to->staged += from->staged;
	to->resync += from->resync;
	to->healed += from->healed;
	to->sync_full += from->sync_full;
	to->lease_bytes += from->lease_bytes;
	to->memory_bytes += from->memory_bytes;
	to->granted += from->granted;
	to->refused += from->refused;
	to->released += from->released;
	to->extended += from->extended;
	to->updated += from->updated;
	to->expired += from->expired;
	to->stale += from->stale;
	to->retries += from->retries;
	to->aborts += from->aborts;
	to->queries += from->queries;
	to->dissolved += from->dissolved;
	to->no_quorum += from->no_quorum;
	to->unknown += from->unknown;
	to->limit += from->limit;
	to->msgs_in += from->msgs_in;
	to->msgs_out += from->msgs_out;
}

/* In this state since: no thread saw another one later. */
static uint64_t since_ns(const struct peer_info *a, const struct peer_info *b)
{
	if (a->since_ns == UINT64_MAX || b->since_ns == UINT64_MAX)
		return a->since_ns < b->since_ns ? a->since_ns : b->since_ns;
	bool up = a->state != 0;
	return (a->since_ns > b->since_ns) == up ? a->since_ns : b->since_ns;
}

static void add_peer_info(struct peer_info *t, const struct peer_info *f)
{
	/* The link heard last knows best how the node is; one link is enough to be up. */
	if (f->state == t->state) {
		t->since_ns = since_ns(t, f);
	} else if (f->linked && (!t->linked || f->heard_ago_ns < t->heard_ago_ns)) {
		t->state = f->state;
		t->since_ns = f->since_ns;
	}
	if (f->linked && (!t->linked || f->heard_ago_ns < t->heard_ago_ns)) {
		t->slots_voting = f->slots_voting;
		t->slots_in_sync = f->slots_in_sync;
		t->lag_ms = f->lag_ms;
	}
	if (f->heard_ago_ns < t->heard_ago_ns)
		t->heard_ago_ns = f->heard_ago_ns;
	if (t->addr[0] == '\0')
		memcpy(t->addr, f->addr, sizeof t->addr);
	if (f->linked || t->version[0] == '\0')
		memcpy(t->version, f->version, sizeof t->version);
	t->epoch = f->epoch > t->epoch ? f->epoch : t->epoch;
	t->linked |= f->linked;
	t->missed |= f->missed;
	t->late |= f->late;
	t->links = (uint16_t)(t->links + f->links);
	t->tls_links = (uint16_t)(t->tls_links + f->tls_links);
	t->frames_in += f->frames_in;
	t->frames_out += f->frames_out;
	t->msgs_in += f->msgs_in;
	t->msgs_out += f->msgs_out;
	t->stale_frames += f->stale_frames;
	t->bytes_in += f->bytes_in;
	t->bytes_out += f->bytes_out;
	t->msgs_dropped += f->msgs_dropped;
	t->msgs_other_epoch += f->msgs_other_epoch;
}

const struct tally_peer *tally_find(const struct tally *t, uint8_t node)
{
	for (unsigned i = 0; i < t->n_peers; i++)
		if (t->peers[i].node == node)
			return &t->peers[i];
	return NULL;
}

/* Shards act by another configuration one after the other, and not each has a link to every node:
 * they do not tell of the same ones. */
static void add_peer(struct tally *to, const struct tally_peer *from)
{
	for (unsigned i = 0; i < to->n_peers; i++) {
		if (to->peers[i].node == from->node) {
			add_peer_info(&to->peers[i].info, &from->info);
			return;
		}
	}
	if (to->n_peers < TALLY_PEERS_MAX)
		to->peers[to->n_peers++] = *from;
}

static void gather_add(struct gather *g, const struct tally *t)
{
	add_stats(&g->tally.stats, &t->stats);
	g->tally.clients += t->clients;
	g->tally.commands += t->commands;
	g->tally.connections += t->connections;
	g->tally.calls += t->calls;
	g->tally.closed_slow += t->closed_slow;
	for (unsigned i = 0; i < LIMITS; i++)
		g->tally.limits[i] += t->limits[i];
	for (unsigned i = 0; i < DENIALS; i++)
		g->tally.denied[i] += t->denied[i];
	g->tally.cpu_ms += t->cpu_ms;
	g->tally.killed += t->killed;
	g->tally.cursor = t->cursor;
	g->tally.keys += t->keys;
	g->tally.comparing |= t->comparing;
	g->tally.no_copy |= t->no_copy;
	g->tally.failed |= t->failed;
	for (unsigned i = 0; i < t->n_peers; i++)
		add_peer(&g->tally, &t->peers[i]);
	g->left--;
}

/* ---- the reply ---- */

static void reply_summary(const struct shard *s, const struct gather *g, bool resp3, struct buf *b)
{
	resp_map(b, resp3, 4);
	resp_bulk_str(b, "leases");
	resp_int(b, (int64_t)g->tally.stats.leases);
	resp_bulk_str(b, "promises");
	resp_int(b, (int64_t)g->tally.stats.promises);
	resp_bulk_str(b, "waiters");
	resp_int(b, (int64_t)g->tally.stats.waiters);
	resp_bulk_str(b, "node");
	resp_int(b, s->cfg.engine.self);
}

/* Where memory runs out, @b stays empty. */
static void write_reply(
	struct shard *s, const struct gather *g, bool resp3, size_t unsent_bytes, struct buf *b)
{
	struct buf *text = &s->clients->answer;
	switch (g->ask.question) {
	case ASK_SUMMARY:
		reply_summary(s, g, resp3, b);
		break;
	case ASK_DBSIZE:
		if (g->tally.no_copy)
			reply_no_copy(b, false);
		else
			resp_int(b, (int64_t)g->tally.stats.leases);
		break;
	case ASK_INFO:
		text->len = 0;
		if (info_text(s, &g->tally, &g->ask, text))
			resp_verbatim(b, resp3, bytes_of(text->data, text->len));
		break;
	case ASK_NODES:
		nodes_reply(s, &g->tally, resp3, b);
		break;
	case ASK_CLIENT_LIST:
		resp_verbatim(b, resp3, bytes_of(g->text.data, g->text.len));
		break;
	case ASK_CLIENT_KILL:
		if (!g->ask.old_form)
			resp_int(b, (int64_t)g->tally.killed);
		else if (g->tally.killed > 0)
			resp_simple(b, "OK");
		else
			resp_error(b, "ERR No such client");
		break;
	case ASK_SCAN:
	case ASK_LOCKS:
		walk_reply(s, &g->ask, &g->tally, &g->text, unsent_bytes, b);
		break;
	case ASK_STATS:
		stats_reply(s, &g->tally, &g->ask, &g->text, resp3, b);
		break;
	case ASK_HOT:
		hot_reply(&g->ask, &g->text, resp3, b);
		break;
	case ASK_TIMES:
		times_reply(&g->text, resp3, b);
		break;
	default:
		CHECK(!"a question");
	}
	if (!resp_reply_is_whole(bytes_of(b->data, b->len)))
		b->len = 0;
}

static void answer_guest(const struct guest *guest, struct bytes reply)
{
	const struct result r = {
		.outcome = reply.len == 0 ? OUT_LIMIT : OUT_OK,
		.value = reply,
		.limit = "questions in flight, or memory",
	};
	guest->answer(guest, &r);
}

static void end_walk(struct shard *s, const struct ask *ask)
{
	if (is_walk(ask))
		s->clients->walkers.under_way = false;
}

static void gather_finish(struct shard *s, struct call *call)
{
	struct gather *g = call->gather;
	struct client_conn *conn = call->conn;
	uint32_t slot = call->slot;
	bool resp3 = call->resp3;
	call_free(s->clients, call);
	if (g->guest.answer == NULL)
		end_walk(s, &g->ask);
	if (conn != NULL && !conn->closing) {
		/* Always by way of scratch: how long it gets is known afterwards. */
		struct buf *b = &s->clients->scratch;
		b->len = 0;
		if (g->tally.failed)
			client_out_of_memory(s, conn);
		else
			write_reply(s, g, resp3, client_unsent_bytes(conn), b);
		if (b->len == 0)
			client_out_of_memory(s, conn);
		reply_close(s, conn, slot, b);
	}
	if (g->guest.answer != NULL) {
		struct buf *b = &s->clients->scratch;
		b->len = 0;
		if (!g->tally.failed)
			write_reply(s, g, true, 0, b);
		answer_guest(&g->guest, bytes_of(b->data, b->len));
	}
	gather_free(g);
}

/* ---- asking ---- */

static void ask_shard(struct shard *s, struct call *call, unsigned shard)
{
	struct gather *g = call->gather;
	if (shard != s->cfg.index) {
		struct ask *to = mailbox_put(s->mail, shard, MAIL_GATHER, sizeof *to);
		*to = g->ask;
		return;
	}
	struct tally t;
	answer(s, &g->ask, &t, &g->text);
	gather_add(g, &t);
}

static bool crowded(
	const struct shard *s, const struct client_conn *conn, unsigned first, unsigned end)
{
	for (unsigned i = first; i < end; i++)
		if (i != s->cfg.index && mail_holds_up(s, conn, i, 0))
			return true;
	return false;
}

static void ask_shards(struct shard *s, struct call *call, struct gather *g, const struct ask *ask,
	unsigned first, unsigned end)
{
	g->ask = *ask;
	g->ask.tag = call_tag(s, call);
	g->left = end - first;
	buf_init(&g->text, 0);
	call->gather = g;
	for (unsigned i = first; i < end; i++)
		ask_shard(s, call, i);
	if (g->left == 0)
		gather_finish(s, call);
}

static enum run start(struct request *rq, struct ask *ask, unsigned first, unsigned end)
{
	struct shard *s = rq->s;
	struct client_conn *conn = rq->conn;
	if (crowded(s, conn, first, end))
		return RUN_CROWDED;
	if (is_walk(ask) && !walkers_admit(&rq->c->walkers, conn))
		return RUN_WALK;
	struct call *call = call_new(s, conn);
	struct gather *g = calloc(1, sizeof *g);
	if (call == NULL || g == NULL || !pending_push(conn, &call->slot)) {
		if (call != NULL)
			call_free(rq->c, call);
		free(g);
		end_walk(s, ask);
		return fail_no_call(rq);
	}
	pending_set_barrier(conn, call->slot);
	rq->c->turn_commands += TURN_COMMANDS_MAX; /* it may walk a table, or all connections */
	ask_shards(s, call, g, ask, first, end);
	return RUN_PENDING;
}

enum run gather_start(struct request *rq, struct ask *ask)
{
	return start(rq, ask, 0, rq->s->cfg.threads);
}

enum run gather_start_one(struct request *rq, struct ask *ask)
{
	return start(rq, ask, ask->shard, ask->shard + 1U);
}

static bool question_of(const struct shard *s, const struct guest_question *q, struct ask *ret)
{
	static const struct bytes peers = {(const uint8_t *)"PEERS", 5};
	static const uint8_t questions[] = {
		[GUEST_ASKS_STATS] = ASK_STATS,
		[GUEST_ASKS_NODES] = ASK_NODES,
		[GUEST_ASKS_PEERS] = ASK_INFO,
		[GUEST_ASKS_HOT] = ASK_HOT,
		[GUEST_ASKS_TIMES] = ASK_TIMES,
		[GUEST_ASKS_LOCKS] = ASK_LOCKS,
	};
	CHECK(q->guest.asks < sizeof questions && q->prefix_bytes <= sizeof q->prefix);
	*ret = (struct ask){.question = questions[q->guest.asks],
		.count = q->count,
		.resp3 = true,
		.has_text = q->prefix_bytes > 0,
		.text_bytes = q->prefix_bytes};
	memcpy(ret->text, q->prefix, q->prefix_bytes);
	if (ret->question == ASK_INFO)
		ret->sections = info_sections(1, &peers);
	return ret->question != ASK_LOCKS || walk_from(s, q->cursor, ret);
}

void gather_guest(struct shard *s, const struct guest_question *q)
{
	struct ask ask;
	bool is_one = question_of(s, q, &ask);
	bool one_shard = ask.question == ASK_LOCKS;
	unsigned first = one_shard ? ask.shard : 0, end = one_shard ? first + 1 : s->cfg.threads;
	struct gather *g = NULL;
	struct call *call = NULL;
	if (is_one && !crowded(s, NULL, first, end))
		g = calloc(1, sizeof *g);
	if (g != NULL)
		call = call_new_guest(s);
	if (call == NULL) {
		free(g);
		answer_guest(&q->guest, (struct bytes){});
		return;
	}
	g->guest = q->guest;
	ask_shards(s, call, g, &ask, first, end);
}

/* ---- mail ---- */

static void send_answer(struct shard *s, unsigned to, const struct ask *ask)
{
	struct tally t;
	struct buf *text = &s->clients->answer;
	text->len = 0;
	answer(s, ask, &t, text);
	size_t at = 0;
	bool last;
	do {
		size_t n = text->len - at;
		last = n <= ANSWER_TEXT_BYTES;
		if (!last)
			n = ANSWER_TEXT_BYTES;
		struct mail_answer *m = mailbox_put(s->mail, to, MAIL_GATHERED, sizeof *m + n);
		m->tag = ask->tag;
		m->text_bytes = (uint32_t)n;
		m->last = last;
		m->tally = t;
		if (n > 0)
			memcpy(m + 1, text->data + at, n);
		at += n;
	} while (!last);
}

static void take_answer(struct shard *s, unsigned from, const void *body, size_t bytes)
{
	const struct mail_answer *m = body;
	CHECK(bytes >= sizeof *m && bytes == sizeof *m + m->text_bytes);
	struct call *call = call_of_tag(s, m->tag);
	CHECK(call != NULL && call->gather != NULL);
	struct gather *g = call->gather;
	struct buf *begun = &g->begun[from];
	if (buf_append(begun, m + 1, m->text_bytes) != 0)
		g->tally.failed = true;
	if (m->last == 0)
		return;
	if (buf_append(&g->text, begun->data, begun->len) != 0)
		g->tally.failed = true;
	buf_fini(begun);
	gather_add(g, &m->tally);
	if (g->left == 0)
		gather_finish(s, call);
}

void gather_mail(struct shard *s, unsigned from, uint16_t type, const void *body, size_t bytes)
{
	CHECK(from < s->cfg.threads);
	if (type == MAIL_GATHER) {
		CHECK(bytes == sizeof(struct ask));
		send_answer(s, from, body);
	} else {
		CHECK(type == MAIL_GATHERED);
		take_answer(s, from, body, bytes);
	}
}
