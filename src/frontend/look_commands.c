#include "frontend/gather.h"

#include <stdio.h>

/* For those who look on, and for the one who takes a lock away from its holder. */

enum {
	LOCKS_COUNT = 100,
	LOCKS_COUNT_MAX = 256, /* with one segment of the table, and longest values, 2.5 MB */
};

/* LOCKS CURSOR n [PREFIX p] [COUNT n] */
enum run locks_command(struct request *rq)
{
	struct ask ask = {.question = ASK_LOCKS, .count = LOCKS_COUNT, .resp3 = rq->conn->resp3};
	bool counted = false;
	if (!arg_is(rq->argv[1], "CURSOR"))
		return fail_syntax(rq);
	if (!arg_cursor(rq, 2, &ask))
		return RUN_DONE;
	for (unsigned i = 3; i < rq->argc; i += 2) {
		if (i + 1 == rq->argc)
			return fail_syntax(rq);
		if (arg_is(rq->argv[i], "PREFIX") && !ask.has_text) {
			if (!arg_text(rq, i + 1, "prefix", KEY_MAX_BYTES, &ask))
				return RUN_DONE;
		} else if (arg_is(rq->argv[i], "COUNT") && !counted) {
			counted = true;
			if (!arg_count(rq, i + 1, LOCKS_COUNT_MAX, &ask))
				return RUN_DONE;
		} else {
			return fail_syntax(rq);
		}
	}
	return gather_start_one(rq, &ask);
}

/* BREAK key TOKEN n */
enum run break_command(struct request *rq)
{
	struct event ev = {.type = EV_OP};
	struct op_request *op = &ev.op;
	char key[TEXT_SHOWN_MAX_BYTES], who[LOGIN_WHO_BYTES], said[CALL_NOTE_MAX_BYTES + 128];
	if (!arg_key(rq, 1) || !arg_token(rq, 2, op))
		return RUN_DONE;
	op->kind = OP_RELEASE;
	op->key = rq->argv[1];
	op->any_value = true;
	text_shown(op->key, key);
	login_who(rq->conn, who);
	(void)snprintf(said, sizeof said, "%s%s breaks lock %s, token %llu", who,
		rq->conn->user != NULL ? "," : "", key, (unsigned long long)op->token);
	return op_start(rq, &ev, (struct op_options){.reply = REPLY_BREAK, .note = said});
}

enum run stats_command(struct request *rq)
{
	struct ask ask = {.question = ASK_STATS, .rights = rq->conn->rights};
	return gather_start(rq, &ask);
}

static unsigned masters_reachable(const struct shard *s)
{
	const struct membership *m = &s->cfg.members;
	unsigned n = 0;
	for (unsigned i = 0; i < m->n_masters; i++) {
		struct peer_info p;
		peers_info(s, m->masters[i].id, &p);
		n += m->masters[i].id == s->cfg.engine.self || p.reached;
	}
	return n;
}

/* All threads listen at one address, and the kernel chooses which of them serves a connection; with
 * --shard-ports each can be reached by an address of its own too. Who came by TLS is told the ports
 * for that. */
enum run shardinfo_command(struct request *rq)
{
	const struct shard_config *cfg = &rq->s->cfg;
	bool tls = rq->conn->by_tls;
	const char *host = tls ? cfg->tls_direct_host : cfg->direct_host;
	uint32_t port = tls ? cfg->tls_direct_port : cfg->direct_port;
	unsigned n_direct = port == 0 ? 0 : cfg->threads;
	char text[96];
	resp_map(rq->out, rq->conn->resp3, 9);
	resp_bulk_str(rq->out, "slots");
	resp_int(rq->out, cfg->engine.slots);
	resp_bulk_str(rq->out, "shards");
	resp_int(rq->out, cfg->threads);
	resp_bulk_str(rq->out, "shard");
	resp_int(rq->out, cfg->index);
	resp_bulk_str(rq->out, "address");
	resp_bulk_str(rq->out, tls ? cfg->tls_addr : cfg->client_addr);
	resp_bulk_str(rq->out, "run-id");
	(void)snprintf(text, sizeof text, "%016llx", (unsigned long long)cfg->inc);
	resp_bulk_str(rq->out, text);
	resp_bulk_str(rq->out, "direct");
	resp_array(rq->out, n_direct);
	for (unsigned i = 0; i < n_direct; i++) {
		(void)snprintf(text, sizeof text, "%s:%u", host, port + i);
		resp_bulk_str(rq->out, text);
	}
	resp_bulk_str(rq->out, "quorum");
	resp_int(rq->out, cfg->members.n_masters / 2 + 1);
	resp_bulk_str(rq->out, "reachable");
	resp_int(rq->out, masters_reachable(rq->s));
	resp_bulk_str(rq->out, "overtake");
	resp_int(rq->out, 1);
	return RUN_DONE;
}
