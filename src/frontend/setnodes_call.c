/* SETNODES: a question to the control thread, and its answer. */
#include "frontend/client.h"

enum { STEP_MAX_BYTES = 128 }; /* of one step of a plan, in a reply */

/* It counts as waiting: it may take minutes, and its client need not stay for it. */
struct call *control_call_new(struct request *rq, enum run *ret_run)
{
	struct shard *s = rq->s;
	struct client_conn *conn = rq->conn;
	*ret_run = RUN_DONE;
	if (s->draining) {
		reply_draining(rq->out);
		return NULL;
	}
	struct call *call = call_new(s, conn);
	if (call == NULL) {
		*ret_run = fail_no_call(rq);
		return NULL;
	}
	*ret_run = RUN_PENDING;
	if (!pending_push(conn, &call->slot)) {
		call_free(rq->c, call);
		client_out_of_memory(s, conn);
		return NULL;
	}
	pending_set_barrier(conn, call->slot);
	call->setnodes = true;
	call->waits = true;
	conn->waits++;
	rq->c->waits++;
	return call;
}

/* What has begun goes on without the client; a second SETNODES says how far it is. */
enum run setnodes_start(struct request *rq, const struct mail_setnodes *wanted)
{
	struct shard *s = rq->s;
	enum run run;
	struct call *call = control_call_new(rq, &run);
	if (call == NULL)
		return run;
	struct mail_setnodes *to = mailbox_put(s->mail, s->cfg.threads, MAIL_SETNODES, sizeof *to);
	call->changes_members = !wanted->plan;
	*to = *wanted;
	to->tag = call_tag(s, call);
	return run;
}

static void write_plan(struct buf *b, bool resp3, const struct mail_setnodes_done *done)
{
	static const char *const roles[] = {
		[ROLE_NONE] = "none", [ROLE_MASTER] = "master", [ROLE_REPLICA] = "replica"};
	resp_map(b, resp3, 1);
	resp_bulk_str(b, "steps");
	resp_array(b, done->n_steps);
	for (const struct mail_step *step = done->steps; step < done->steps + done->n_steps;
		step++) {
		resp_map(b, resp3, 4);
		resp_bulk_str(b, "node");
		resp_int(b, step->node);
		resp_bulk_str(b, "from");
		resp_bulk_str(b, roles[step->from]);
		resp_bulk_str(b, "to");
		resp_bulk_str(b, roles[step->to]);
		resp_bulk_str(b, "masters");
		resp_int(b, step->masters);
	}
}

void client_setnodes_done(struct shard *s, const struct mail_setnodes_done *done)
{
	struct call *call = call_of_tag(s, done->tag);
	if (call == NULL)
		return;
	struct client_conn *conn = call->conn;
	uint32_t slot = call->slot;
	call_free(s->clients, call);
	conn->waits--;
	if (conn->closing)
		return;
	struct buf *b = reply_open(s, conn, slot, ERROR_MAX_BYTES + done->n_steps * STEP_MAX_BYTES);
	if (b != NULL && done->error[0] == '\0' && done->plan)
		write_plan(b, conn->resp3, done);
	else if (b != NULL && done->error[0] == '\0')
		resp_simple(b, "OK");
	else if (b != NULL)
		resp_error(b, "%.*s", (int)sizeof done->error, done->error);
	reply_close(s, conn, slot, b);
}
