#include "http/internal.h"
#include "http/page.h"

#define PLAIN "text/plain; charset=utf-8"
#define JSON  "application/json"

/* @b is given away. */
static enum MHD_Result respond(
	struct MHD_Connection *connection, unsigned status, const char *type, struct buf *b)
{
	if (text_failed(b) || b->len == 0) {
		buf_fini(b);
		return MHD_NO;
	}
	struct MHD_Response *r =
		MHD_create_response_from_buffer(b->len, b->data, MHD_RESPMEM_MUST_FREE);
	if (r == NULL) {
		buf_fini(b);
		return MHD_NO;
	}
	const char *const headers[][2] = {
		{"Content-Type", type},
		{"Cache-Control", "no-store"},
		{"X-Content-Type-Options", "nosniff"},
		{"Content-Security-Policy", page_policy},
		{"Referrer-Policy", "no-referrer"},
		/* So that each connection ends with its answer, and at the latest when its time is
		 * over. */
		{"Connection", "close"},
	};
	for (size_t i = 0; i < sizeof headers / sizeof headers[0]; i++)
		(void)MHD_add_response_header(r, headers[i][0], headers[i][1]);
	if (status == MHD_HTTP_METHOD_NOT_ALLOWED)
		(void)MHD_add_response_header(r, "Allow", "GET, HEAD");
	enum MHD_Result done = MHD_queue_response(connection, status, r);
	MHD_destroy_response(r);
	return done;
}

enum MHD_Result answer_line(struct MHD_Connection *connection, unsigned status, const char *text)
{
	struct buf b;
	buf_init(&b, 0);
	put(&b, "%s\n", text);
	return respond(connection, status, PLAIN, &b);
}

/* Why there is no report. */
static const char *explain(const struct http *h, enum collected result)
{
	if (result == COLLECT_TIMEOUT)
		return "this node is too busy to answer, or hangs";
	return h->node_ran ? "this node is stopping" : "this node is starting";
}

static enum MHD_Result answer_page(const struct http *h, const struct request *rq,
	enum collected result, const struct report *r)
{
	struct buf b;
	buf_init(&b, 0);
	(void)buf_append(&b, page_html, page_bytes);
	return respond(rq->connection, MHD_HTTP_OK, "text/html; charset=utf-8", &b);
}

/* 200 also while the node starts or stops: whoever probes ends the process otherwise. */
static enum MHD_Result answer_health(const struct http *h, const struct request *rq,
	enum collected result, const struct report *r)
{
	if (result == COLLECT_TIMEOUT)
		return answer_line(rq->connection, MHD_HTTP_SERVICE_UNAVAILABLE,
			"a thread of this node hangs");
	return answer_line(rq->connection, MHD_HTTP_OK,
		result == COLLECT_DONE ? "healthy: all threads answer" : explain(h, result));
}

static enum MHD_Result answer_ready(const struct http *h, const struct request *rq,
	enum collected result, const struct report *r)
{
	struct buf b;
	buf_init(&b, 0);
	bool ready = false;
	if (result == COLLECT_DONE)
		ready = ready_write(r, &b);
	else
		put(&b, "not ready: %s\n", explain(h, result));
	return respond(
		rq->connection, ready ? MHD_HTTP_OK : MHD_HTTP_SERVICE_UNAVAILABLE, PLAIN, &b);
}

static enum MHD_Result answer_metrics(const struct http *h, const struct request *rq,
	enum collected result, const struct report *r)
{
	struct buf b;
	if (result != COLLECT_DONE)
		return answer_line(
			rq->connection, MHD_HTTP_SERVICE_UNAVAILABLE, explain(h, result));
	buf_init(&b, 0);
	metrics_write(r, &b);
	metrics_write_health(h->node, &b);
	process_write(&b);
	return respond(rq->connection, MHD_HTTP_OK, "text/plain; version=0.0.4; charset=utf-8", &b);
}

static enum MHD_Result answer_state(const struct http *h, const struct request *rq,
	enum collected result, const struct report *r)
{
	struct buf b;
	buf_init(&b, 0);
	if (result == COLLECT_DONE)
		state_write(r, h->node, &b);
	else
		put(&b, "{\"error\":\"%s\"}\n", explain(h, result));
	return respond(rq->connection,
		result == COLLECT_DONE ? MHD_HTTP_OK : MHD_HTTP_SERVICE_UNAVAILABLE, JSON, &b);
}

static enum MHD_Result answer_locks(const struct http *h, const struct request *rq,
	enum collected result, const struct report *r)
{
	struct buf b;
	buf_init(&b, 0);
	if (result == COLLECT_DONE)
		locks_write(bytes_of(rq->locks.reply.data, rq->locks.reply.len), h->node,
			rq->locks.question.prefix, &b);
	else
		put(&b, "{\"error\":\"%s\"}\n", explain(h, result));
	return respond(rq->connection,
		result == COLLECT_DONE ? MHD_HTTP_OK : MHD_HTTP_SERVICE_UNAVAILABLE, JSON, &b);
}

static const struct route routes[] = {
	{"/", NEEDS_NOTHING, answer_page},
	{"/health", NEEDS_PULSE, answer_health},
	{"/ready", NEEDS_REPORT, answer_ready},
	{"/metrics", NEEDS_REPORT, answer_metrics},
	{"/state.json", NEEDS_REPORT, answer_state},
	{"/locks.json", NEEDS_LOCKS, answer_locks},
};

const struct route *route_find(const char *path)
{
	for (size_t i = 0; i < sizeof routes / sizeof routes[0]; i++)
		if (strcmp(path, routes[i].path) == 0)
			return &routes[i];
	return NULL;
}
