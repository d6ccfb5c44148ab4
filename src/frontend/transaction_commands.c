#include "frontend/client.h"

/* MULTI and WATCH are refused. Clients send MULTI, the commands and EXEC in one write, so what
 * follows a refused MULTI must not run either: the client would be told that nothing was done, and
 * hold a lock.
 *
 * A client that reads the refusal first may never send EXEC. Like a request, a transaction has to
 * be whole after PARTIAL_MAX_MS; then such a connection is of use again. */

enum run multi_command(struct request *rq)
{
	rq->conn->multi_mclk = rq->s->now.mclk;
	resp_error(rq->out,
		"ERR MULTI is not served: each lock command is one atomic step by itself. Nothing "
		"up to EXEC or DISCARD is done; send the commands without MULTI (a pipeline "
		"without transaction)");
	return RUN_DONE;
}

bool transaction_refuses(struct request *rq)
{
	struct client_conn *conn = rq->conn;
	enum run (*run)(struct request *) = rq->command == NULL ? NULL : rq->command->run;
	if (run == multi_command || run == exec_command || run == discard_command ||
		run == reset_command || run == quit_command || run == http_command)
		return false;
	if (rq->s->now.mclk - conn->multi_mclk >= (uint64_t)PARTIAL_MAX_MS * 1000000) {
		conn->multi_mclk = 0;
		return false;
	}
	resp_error(rq->out,
		"ERR not done, because it follows a refused MULTI; send EXEC or DISCARD, then the "
		"command without MULTI");
	return true;
}

/* EXECABORT is what clients take for "nothing was done". */
enum run exec_command(struct request *rq)
{
	if (rq->conn->multi_mclk == 0)
		resp_error(rq->out, "ERR EXEC without MULTI");
	else
		resp_error(rq->out,
			"EXECABORT Transaction discarded because MULTI is not served; nothing was "
			"done, send the commands without MULTI");
	rq->conn->multi_mclk = 0;
	return RUN_DONE;
}

enum run discard_command(struct request *rq)
{
	if (rq->conn->multi_mclk == 0) {
		resp_error(rq->out, "ERR DISCARD without MULTI");
		return RUN_DONE;
	}
	rq->conn->multi_mclk = 0;
	return reply_ok(rq);
}

enum run watch_command(struct request *rq)
{
	resp_error(rq->out,
		"ERR WATCH is not served: use a command that compares the value itself, like "
		"RELEASE key value, EXTEND key value ttl-ms or SET key new-value IFEQ value");
	return RUN_DONE;
}

enum run unwatch_command(struct request *rq)
{
	return reply_ok(rq);
}
