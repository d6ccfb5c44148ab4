#include "frontend/gather.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/hash.h"

enum {
	OUT_KEEP_BYTES = 16 * 1024, /* scratch buffers larger than this are given back */
	CALLS_SPARE = 1024,
};

/* ---- all clients ---- */

struct clients *clients_new(struct shard *s)
{
	struct clients *c = calloc(1, sizeof *c);
	if (c == NULL)
		return NULL;
	list_init(&c->conns);
	list_init(&c->ready);
	list_init(&c->walkers.waiting);
	list_init(&c->slow);
	list_init(&c->partial);
	list_init(&c->strangers);
	list_init(&c->corked);
	list_init(&c->reserved);
	list_init(&c->held_new);
	list_init(&c->held);
	list_init(&c->sweep);
	uint64_t max = (uint64_t)s->cfg.engine.max_ops + CALLS_SPARE;
	uint64_t most = (UINT64_C(1) << CALL_INDEX_BITS) - CALLS_CHUNK;
	c->calls_max = (uint32_t)(max < most ? max : most);
	c->chunks_max = (c->calls_max + CALLS_CHUNK - 1) / CALLS_CHUNK;
	c->free_call = c->next_call = UINT32_MAX;
	c->chunks = calloc(c->chunks_max, sizeof(struct call *));
	if (c->chunks == NULL) {
		free(c);
		return NULL;
	}
	buf_init(&c->scratch, 0);
	buf_init(&c->running, 0);
	buf_init(&c->answer, 0);
	commands_index(c);
	return c;
}

static void conn_free(struct clients *c, struct client_conn *conn)
{
	list_remove(&conn->all);
	list_remove(&conn->waiting);
	list_remove(&conn->partial);
	list_remove(&conn->stranger);
	list_remove(&conn->corked);
	presence_leave(c, conn);
	c->n_conns--;
	pending_fini(conn);
	free(conn->cert_names);
	free((void *)conn->observed);
	free(conn);
}

void clients_free(struct shard *s)
{
	struct clients *c = s->clients;
	if (c == NULL)
		return;
	struct list *next;
	for (struct list *at = c->conns.next; at != &c->conns; at = next) {
		next = at->next;
		struct client_conn *conn = container_of(at, struct client_conn, all);
		list_clear(&conn->calls);
		list_clear(&conn->in_line);
		list_clear(&conn->observing);
		conn_free(c, conn);
	}
	calls_free(c);
	buf_fini(&c->scratch);
	buf_fini(&c->running);
	buf_fini(&c->answer);
	free(c);
	s->clients = NULL;
}

/* ---- one connection ---- */

int client_open(struct shard *s, struct link *link)
{
	struct clients *c = s->clients;
	link->user = NULL;
	if (s->draining) {
		reply_draining(&link->out);
		return -1;
	}
	struct client_conn *conn = calloc(1, sizeof *conn);
	if (conn == NULL)
		return -1;
	if (!admission_enter(s, conn, link->addr)) {
		resp_error(&link->out, CLIENTS_FULL);
		free(conn);
		return -1;
	}
	conn->link = link;
	conn->addr_bytes = (uint8_t)strlen(link->addr);
	conn->opened_mclk = conn->active_mclk = conn->heard_mclk = s->now.mclk;
	list_init(&conn->waiting);
	list_init(&conn->partial);
	list_init(&conn->stranger);
	list_init(&conn->corked);
	list_init(&conn->calls);
	list_init(&conn->in_line);
	list_init(&conn->observing);
	conn->spent_loop = c->loop - 1;
	list_add_tail(&c->conns, &conn->all);
	list_init(&conn->in_sweep);
	list_add_tail(&c->sweep, &conn->in_sweep);
	c->n_conns++;
	c->connections++;
	login_begin(s, conn);
	link->user = conn;
	return 0;
}

void client_adopt(struct shard *s, const struct mail_adopt_client *a, const char *names)
{
	struct link *link = s->env->ops->adopt(s->env, a->fd, LINK_CLIENT, a->addr, a->tls);
	if (link == NULL)
		return;
	if (client_open(s, link) != 0) {
		s->env->ops->close(s->env, link, true);
		return;
	}
	struct client_conn *conn = link->user;
	conn->by_tls = true;
	if (a->names_bytes > 0)
		login_by_certificate(s, conn, bytes_of(names, a->names_bytes));
}

void client_close(struct shard *s, struct link *link)
{
	struct client_conn *conn = link->user;
	if (conn == NULL)
		return;
	conn->closing = true;
	calls_abandon(s, conn);
	link->user = NULL;
	admission_leave(s, conn);
	conn_free(s->clients, conn);
}

void client_block(struct shard *s, struct client_conn *conn, enum block why)
{
	list_remove(&conn->waiting);
	conn->blocked = why;
	if (why == BLOCK_TURN)
		list_add_tail(&s->clients->ready, &conn->waiting);
	else if (why == BLOCK_WALK)
		list_add_tail(&s->clients->walkers.waiting, &conn->waiting);
	else if (why == BLOCK_OUTPUT)
		list_add_tail(&s->clients->slow, &conn->waiting);
	conn->link->paused = why != BLOCK_NONE;
}

void client_drop(struct shard *s, struct client_conn *conn, bool flush)
{
	if (conn->closing)
		return;
	conn->closing = true;
	list_remove(&conn->waiting);
	list_remove(&conn->corked);
	list_remove(&conn->partial);
	list_remove(&conn->stranger);
	s->env->ops->close(s->env, conn->link, flush);
}

void client_out_of_memory(struct shard *s, struct client_conn *conn)
{
	if (!conn->closing)
		log_error("out of memory for client %s, closed", conn->link->addr);
	client_drop(s, conn, false);
}

size_t client_unsent_bytes(const struct client_conn *conn)
{
	return conn->link->out.len + conn->link->in_flight_bytes + conn->held_bytes;
}

void client_progress(struct shard *s, struct client_conn *conn)
{
	if (conn->quit && pending_empty(conn)) {
		if (conn->said_quit)
			client_close_when_sent(s, conn);
		else
			client_drop(s, conn, true);
	} else if (conn->blocked == BLOCK_CALL) {
		client_block(s, conn, BLOCK_TURN);
	} else if (conn->ending) {
		client_settle(s, conn);
	}
}

/* ---- input ---- */

static bool any_crowded(const struct shard *s, const struct client_conn *conn)
{
	for (unsigned i = 0; i < s->cfg.threads; i++)
		if (i != s->cfg.index && mail_holds_up(s, conn, i, 0))
			return true;
	return false;
}

/* Waiters and observers may keep theirs for hours. Half of the rest is in use. */
static bool calls_are_short(const struct clients *c)
{
	uint32_t parked = c->waits + c->observers;
	return c->calls_used - parked > (c->calls_max - parked) / 2;
}

/* May the next request be parsed? */
static enum block why_not(const struct shard *s, const struct client_conn *conn, uint8_t first)
{
	if (client_unsent_bytes(conn) > s->cfg.output_soft_bytes && client_may_read_slowly(s, conn))
		return BLOCK_OUTPUT;
	if (pending_full(conn) || conn->barrier)
		return BLOCK_CALL;
	/* Deep pipelines wait for themselves before they use up what all need. */
	if (conn->unfinished >= FAIR_UNFINISHED && calls_are_short(s->clients))
		return BLOCK_CALL;
	/* A plain line begins only when no earlier command and no mail can stop it. */
	if (first != '*') {
		if (conn->unfinished > 0)
			return BLOCK_CALL;
		if (any_crowded(s, conn))
			return BLOCK_TURN;
	}
	return BLOCK_NONE;
}

static void last_reply_queued(struct shard *s, struct client_conn *conn)
{
	/* What is granted to it while its last words go out would be nobody's. */
	async_cancel_all(s, conn);
	conn->quit = true;
	client_progress(s, conn);
}

/* Answer with @text and close. */
[[gnu::cold]] static void end_with_error(
	struct shard *s, struct client_conn *conn, const char *text)
{
	uint32_t slot;
	if (!pending_push(conn, &slot)) {
		client_out_of_memory(s, conn);
		return;
	}
	struct buf *b = reply_open(s, conn, slot, ERROR_MAX_BYTES);
	if (b != NULL)
		resp_error(b, "%s", text);
	reply_close(s, conn, slot, b);
	if (!conn->closing)
		last_reply_queued(s, conn);
}

[[gnu::cold]] static void protocol_error(struct shard *s, struct client_conn *conn, const char *why)
{
	char text[128];
	log_debug("client %s: protocol error: %s", conn->link->addr, why);
	(void)snprintf(text, sizeof text, "ERR Protocol error: %s", why);
	end_with_error(s, conn, text);
}

enum step {
	STEP_ON,   /* *ret_used bytes are done */
	STEP_STOP, /* nothing was used: blocked, or more bytes are needed */
	STEP_END,  /* the connection takes no more input */
};

static enum step run_parsed(struct shard *s, struct client_conn *conn,
	const struct resp_request *parsed, size_t bytes, uint64_t hash, bool inlined)
{
	if (parsed->argc == 0)
		return STEP_ON;
	if (conn->only_looks && !admission_serves(s, conn, parsed->argc, parsed->argv)) {
		end_with_error(s, conn, CLIENTS_FULL);
		return STEP_END;
	}
	struct request rq = {.s = s,
		.c = s->clients,
		.conn = conn,
		.inlined = inlined,
		.bytes = bytes,
		.hash = hash,
		.argc = parsed->argc,
		.argv = parsed->argv};
	switch (command_run(&rq)) {
	case RUN_WAIT:
		client_block(s, conn, BLOCK_CALL);
		return STEP_STOP;
	case RUN_CROWDED:
		client_block(s, conn, BLOCK_TURN);
		return STEP_STOP;
	case RUN_WALK:
		client_block(s, conn, BLOCK_WALK);
		return STEP_STOP;
	case RUN_CLOSE:
		if (!conn->closing)
			last_reply_queued(s, conn);
		return STEP_END;
	default:
		return conn->closing || conn->quit ? STEP_END : STEP_ON;
	}
}

static enum step run_one(
	struct shard *s, struct client_conn *conn, uint8_t *p, size_t len, size_t *ret_used)
{
	struct resp_request parsed;
	const char *why = NULL;
	bool inlined = p[0] != '*';
	bool stranger = !list_empty(&conn->stranger);
	size_t most = stranger ? STRANGER_MAX_BYTES : s->cfg.input_max_bytes;
	switch (resp_parse(p, len, &parsed, ret_used, &why)) {
	case RESP_ERROR:
		if (!stranger && oversize_begin(s, conn, p, len, ret_used))
			return conn->closing ? STEP_END : STEP_ON;
		protocol_error(s, conn, why);
		return STEP_END;
	case RESP_MORE:
		if (len >= most) {
			protocol_error(s, conn, "too big request");
			return STEP_END;
		}
		return STEP_STOP;
	default:
		return run_parsed(s, conn, &parsed, *ret_used, 0, inlined);
	}
}

/* The parser unescapes a plain line in place. A walk that has to wait is parsed again. */
[[gnu::noinline]] static enum step run_line(
	struct shard *s, struct client_conn *conn, uint8_t *p, size_t len, size_t *ret_used)
{
	uint8_t line[RESP_INLINE_MAX_BYTES];
	const uint8_t *end = memchr(p, '\n', len < sizeof line ? len : sizeof line);
	size_t bytes = end == NULL ? 0 : (size_t)(end - p);
	memcpy(line, p, bytes);
	enum step step = run_one(s, conn, p, len, ret_used);
	if (step == STEP_STOP)
		memcpy(p, line, bytes);
	return step;
}

/* Parse whole requests ahead and ask for the cache lines of their keys, for all of them before the
 * first one runs: a table far larger than the caches answers several misses in the time of one.
 * Inline requests are parsed once only, just before they run. */
static unsigned look_ahead(struct shard *s, uint8_t *p, size_t len)
{
	struct ahead *ahead = s->clients->ahead;
	const char *why = NULL;
	unsigned n = 0;
	for (size_t at = 0; n < AHEAD_MAX && at < len && p[at] == '*'; at += ahead[n++].bytes)
		if (resp_parse(p + at, len - at, &ahead[n].request, &ahead[n].bytes, &why) !=
			RESP_OK)
			break;
	uint64_t hash[AHEAD_MAX];
	unsigned keys = 0;
	for (unsigned i = 0; i < n; i++) {
		const struct resp_request *rq = &ahead[i].request;
		ahead[i].hash = 0;
		if (n < 2 || rq->argc < 2 || rq->argv[1].len > KEY_MAX_BYTES)
			continue;
		hash[keys] = ahead[i].hash = hash_bytes(rq->argv[1]);
		keys += shard_of_hash(s, hash[keys]) == s->cfg.index;
	}
	if (keys > 0)
		engine_prefetch_leases(s->engine, hash, keys);
	return n;
}

/* A request that is begun has to be whole some time; silence between requests is fine. */
static void note_partial(struct shard *s, struct client_conn *conn, size_t used, size_t left)
{
	bool begun = left > 0 && conn->blocked == BLOCK_NONE;
	if (begun && used == 0 && !list_empty(&conn->partial))
		return;
	list_remove(&conn->partial);
	if (!begun)
		return;
	conn->partial_mclk = s->now.mclk;
	list_add_tail(&s->clients->partial, &conn->partial);
}

static size_t run_input(struct shard *s, struct client_conn *conn, const uint8_t *data, size_t len)
{
	struct clients *c = s->clients;
	size_t used = 0;
	unsigned ahead = 0;
	unsigned ahead_n = 0;
	c->turn_commands = conn->spent_loop == c->loop && !conn->resumed ? TURN_COMMANDS_MAX : 0;
	conn->active_mclk = s->now.mclk;
	client_block(s, conn, BLOCK_NONE);
	while (used < len) {
		if (conn->skip_bytes > 0 || conn->skip_args > 0) {
			size_t skipped;
			if (pending_full(conn)) { /* no room to say that it is broken */
				client_block(s, conn, BLOCK_CALL);
				break;
			}
			if (!oversize_skip(conn, data + used, len - used, &skipped)) {
				protocol_error(s, conn, "expected '$' and a length");
				used = len;
				break;
			}
			if (skipped == 0)
				break;
			used += skipped;
			continue;
		}
		enum block why = why_not(s, conn, data[used]);
		if (c->turn_commands >= TURN_COMMANDS_MAX || used >= TURN_BYTES_MAX)
			why = BLOCK_TURN;
		if (why != BLOCK_NONE) {
			client_block(s, conn, why);
			break;
		}
		size_t n = 0;
		enum step step;
		/* The world's buffer is writable; only the shard's view of it is const. */
		uint8_t *p = (uint8_t *)data + used;
		if (ahead == ahead_n) {
			ahead_n = look_ahead(s, p, len - used);
			ahead = 0;
		}
		if (ahead < ahead_n) {
			const struct ahead *next = &c->ahead[ahead++];
			n = next->bytes;
			step = run_parsed(s, conn, &next->request, n, next->hash, false);
		} else if (p[0] == '*') {
			step = run_one(s, conn, p, len - used, &n);
		} else {
			step = run_line(s, conn, p, len - used, &n);
		}
		if (step == STEP_END)
			used = len;
		if (step != STEP_ON)
			break;
		used += n;
		c->turn_commands++;
	}
	if (c->turn_commands > TURN_COMMANDS_MAX)
		conn->spent_loop = c->loop;
	note_partial(s, conn, used, len - used);
	return used;
}

ssize_t client_data(struct shard *s, struct link *link, const uint8_t *data, size_t len)
{
	struct client_conn *conn = link->user;
	if (conn == NULL || conn->closing || conn->quit)
		return (ssize_t)len;
	if (!conn->resumed)
		conn->heard_mclk = s->now.mclk;
	else if (conn->multi_mclk != 0) /* what was held back here is not the client's delay */
		conn->multi_mclk += s->now.mclk - conn->active_mclk;
	conn->feeding = true;
	size_t used = run_input(s, conn, data, len);
	conn->feeding = conn->resumed = false;
	if (!conn->closing)
		reply_send(s, conn);
	if (conn->ending)
		client_settle(s, conn);
	return (ssize_t)used;
}

/* ---- housekeeping ---- */

static void close_stale_partials(struct shard *s)
{
	struct list *partial = &s->clients->partial;
	while (!list_empty(partial)) {
		struct client_conn *conn = container_of(partial->next, struct client_conn, partial);
		uint64_t age_ns = s->now.mclk - conn->partial_mclk;
		if (age_ns < (uint64_t)PARTIAL_MAX_MS * 1000000)
			break;
		log_info("client %s: request not complete after %d s, closed", conn->link->addr,
			PARTIAL_MAX_MS / 1000);
		list_remove(&conn->partial);
		protocol_error(s, conn, "request not complete in time");
	}
}

static void close_strangers(struct shard *s)
{
	struct client_conn *conn;
	uint64_t wait_ns;
	while ((conn = login_overdue(s, &wait_ns)) != NULL) {
		list_remove(&conn->stranger);
		end_with_error(s, conn, "NOAUTH no login in time");
	}
}

bool client_has_read_out(const struct shard *s, const struct client_conn *conn)
{
	if (conn->finished)
		return client_unsent_bytes(conn) == 0 || !client_may_read_slowly(s, conn);
	return client_unsent_bytes(conn) <= s->cfg.output_soft_bytes / 2;
}

static void wake_read_outs(struct shard *s)
{
	struct list *slow = &s->clients->slow;
	struct list *next;
	for (struct list *at = slow->next; at != slow; at = next) {
		next = at->next;
		struct client_conn *conn = container_of(at, struct client_conn, waiting);
		if (!client_has_read_out(s, conn))
			continue;
		if (conn->finished)
			client_drop(s, conn, true);
		else
			client_block(s, conn, BLOCK_TURN);
	}
}

/* Those that become ready meanwhile have their turn in a later loop. */
static void give_turns(struct shard *s)
{
	struct list *ready = &s->clients->ready, turn;
	list_init(&turn);
	walkers_call_next(&s->clients->walkers, &turn);
	for (unsigned i = 0; i < LOOP_TURNS_MAX && !list_empty(ready); i++)
		list_move_tail(&turn, ready->next);
	while (!list_empty(&turn)) {
		struct client_conn *conn = container_of(turn.next, struct client_conn, waiting);
		list_remove(&conn->waiting);
		conn->blocked = BLOCK_NONE;
		conn->resumed = true;
		s->env->ops->resume(s->env, conn->link);
	}
}

void clients_work(struct shard *s)
{
	struct clients *c = s->clients;
	c->loop++;
	close_stale_partials(s);
	close_strangers(s);
	wake_read_outs(s);
	presence_work(s);
	if (c->n_overrun > 0)
		observers_cancel_overrun(s);
	replies_uncork(s);
	give_turns(s);
	c->scratch.len = c->running.len = c->answer.len = 0;
	buf_shrink(&c->running, OUT_KEEP_BYTES);
	buf_shrink(&c->scratch, OUT_KEEP_BYTES);
	buf_shrink(&c->answer, OUT_KEEP_BYTES);
}

uint64_t clients_wait_ns(const struct shard *s)
{
	const struct clients *c = s->clients;
	uint64_t wait = presence_wait_ns(s);
	uint64_t corked = replies_wait_ns(s);
	wait = corked < wait ? corked : wait;
	if (!list_empty(&c->ready) || walkers_are_due(&c->walkers))
		return 0;
	/* With epoll the output leaves at the end of a turn, and no event follows. */
	for (const struct list *at = c->slow.next; at != &c->slow; at = at->next)
		if (client_has_read_out(s, container_of(at, const struct client_conn, waiting)))
			return 0;
	(void)login_overdue(s, &wait);
	if (list_empty(&c->partial))
		return wait;
	const struct client_conn *conn = container_of(c->partial.next, struct client_conn, partial);
	uint64_t due = conn->partial_mclk + (uint64_t)PARTIAL_MAX_MS * 1000000;
	due = due > s->now.mclk ? due - s->now.mclk : 0;
	return due < wait ? due : wait;
}

void client_describe(const struct shard *s, const struct client_conn *conn, struct buf *b)
{
	uint64_t second = 1000000000;
	char command[16] = "NULL";
	if (conn->last_command != NULL) {
		size_t i = 0;
		for (; conn->last_command[i] != '\0' && i + 1 < sizeof command; i++) {
			char ch = conn->last_command[i];
			command[i] = (char)(ch >= 'A' && ch <= 'Z' ? ch - 'A' + 'a' : ch);
		}
		command[i] = '\0';
	}
	const char *user = conn->user != NULL   ? conn->user->name
			   : s->cfg.acl == NULL ? "default"
						: "-";
	/* `locker acl check` tells by it who would be closed. */
	char password[24] = "";
	if (conn->user != NULL)
		(void)snprintf(password, sizeof password, " password=%u",
			conn->password == ACL_NO_PASSWORD ? 0 : conn->password + 1U);
	text_add(b,
		"id=%llu addr=%s laddr=%s fd=-1 name=%s age=%llu idle=%llu flags=%s db=0 sub=0 "
		"psub=0 "
		"ssub=0 multi=-1 qbuf=0 qbuf-free=0 obl=%zu oll=%u omem=%zu cmd=%s user=%s "
		"redir=-1 resp=%d lib-name=%s lib-ver=%s%s\n",
		(unsigned long long)conn->link->serial, conn->link->addr,
		conn->by_tls ? s->cfg.tls_addr : s->cfg.client_addr, conn->name,
		(unsigned long long)((s->now.mclk - conn->opened_mclk) / second),
		(unsigned long long)((s->now.mclk - conn->active_mclk) / second),
		conn->waits > 0 ? "b" : "N", conn->link->out.len, conn->tail - conn->head,
		client_unsent_bytes(conn), command, user, conn->resp3 ? 3 : 2, conn->lib_name,
		conn->lib_ver, password);
}
