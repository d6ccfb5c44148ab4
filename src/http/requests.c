#include <stdlib.h>
#include <string.h>

#include "http/internal.h"

enum { LOCKS_COUNT = 64 };

static struct bytes argument(struct MHD_Connection *connection, const char *name)
{
	const char *value = NULL;
	size_t n = 0;
	(void)MHD_lookup_connection_value_n(
		connection, MHD_GET_ARGUMENT_KIND, name, strlen(name), &value, &n);
	return bytes_of(value, value == NULL ? 0 : n);
}

/* ?cursor=N&prefix=TEXT */
static bool want_locks(struct http *h, struct request *rq)
{
	struct bytes cursor = argument(rq->connection, "cursor");
	struct bytes prefix = argument(rq->connection, "prefix");
	struct locks_query *q = &rq->locks;
	uint64_t n = 0;
	for (size_t i = 0; i < cursor.len; i++) {
		if (cursor.p[i] < '0' || cursor.p[i] > '9' || i == 15)
			return false;
		n = n * 10 + (cursor.p[i] - '0');
	}
	unsigned shards = node_shards(h->node);
	if (prefix.len > sizeof q->prefix || (shards != 0 && n / shards > UINT32_MAX))
		return false;
	if (prefix.len > 0)
		memcpy(q->prefix, prefix.p, prefix.len);
	q->question = (struct node_question){.about = ABOUT_LOCKS,
		.cursor = n,
		.count = LOCKS_COUNT,
		.prefix = bytes_of(q->prefix, prefix.len)};
	rq->number = 1;
	collector_find_locks(h->collector, q, http_now_ms());
	return true;
}

/* Has the data of this request arrived? */
static enum collected state_of(const struct http *h, const struct request *rq, struct report *ret)
{
	switch (rq->route->needs) {
	case NEEDS_REPORT:
		return collector_report(h->collector, rq->number, ret);
	case NEEDS_PULSE:
		return collector_pulse(h->collector, rq->number);
	case NEEDS_LOCKS:
		return rq->locks.state;
	default:
		return COLLECT_DONE;
	}
}

/* MHD aborts at its end if a connection is suspended. */
static enum MHD_Result suspend(struct http *h, struct request *rq)
{
	if (atomic_load_explicit(&h->stop, memory_order_acquire)) {
		h->node_ran = true;
		return rq->route->answer(h, rq, COLLECT_NO_NODE, NULL);
	}
	list_add_tail(&h->waiting, &rq->waiting);
	MHD_suspend_connection(rq->connection);
	return MHD_YES;
}

static enum MHD_Result begin(struct http *h, struct request *rq)
{
	switch (rq->route->needs) {
	case NEEDS_NOTHING:
		return rq->route->answer(h, rq, COLLECT_DONE, NULL);
	case NEEDS_REPORT:
		rq->number = collector_want_report(h->collector);
		break;
	case NEEDS_PULSE:
		rq->number = collector_want_pulse(h->collector);
		break;
	case NEEDS_LOCKS:
		if (!want_locks(h, rq))
			return answer_line(rq->connection, MHD_HTTP_BAD_REQUEST,
				"/locks.json takes cursor=NUMBER and prefix=TEXT");
		break;
	}
	return suspend(h, rq);
}

static enum MHD_Result refuse(struct MHD_Connection *connection, const char *path, bool looks)
{
	if (!looks)
		return answer_line(connection, MHD_HTTP_METHOD_NOT_ALLOWED,
			"only GET: locks are taken at --listen");
	return answer_line(
		connection, MHD_HTTP_NOT_FOUND, "there are /, /metrics, /health and /ready");
}

/* MHD calls this when it has the head of a request, when it has all of it, and when the connection
 * was resumed. */
enum MHD_Result request_received(void *arg, struct MHD_Connection *connection, const char *path,
	const char *method, const char *version, const char *upload, size_t *upload_bytes,
	void **context)
{
	struct http *h = arg;
	struct request *rq = *context;
	if (rq == NULL) {
		const struct route *route = route_find(path);
		bool looks = strcmp(method, "GET") == 0 || strcmp(method, "HEAD") == 0;
		if (route == NULL || !looks)
			return refuse(connection, path, looks);
		rq = calloc(1, sizeof *rq);
		if (rq == NULL)
			return MHD_NO;
		rq->connection = connection;
		rq->route = route;
		list_init(&rq->waiting);
		*context = rq;
		return MHD_YES;
	}
	if (*upload_bytes != 0)
		return MHD_NO;
	if (rq->number == 0)
		return begin(h, rq);
	struct report r;
	enum collected result = state_of(h, rq, &r);
	if (result == COLLECT_PENDING)
		return suspend(h, rq);
	h->node_ran |= result == COLLECT_DONE || node_stops(h->node);
	return rq->route->answer(h, rq, result, &r);
}

void request_completed(void *arg, struct MHD_Connection *connection, void **context,
	enum MHD_RequestTerminationCode how)
{
	struct http *h = arg;
	struct request *rq = *context;
	if (rq == NULL)
		return;
	if (rq->route->needs == NEEDS_LOCKS)
		collector_cancel(h->collector, &rq->locks);
	list_remove(&rq->waiting);
	buf_fini(&rq->locks.reply);
	free(rq);
	*context = NULL;
}

bool requests_resume(struct http *h, bool all)
{
	bool any = false;
	struct list *next;
	for (struct list *at = h->waiting.next; at != &h->waiting; at = next) {
		struct request *rq = container_of(at, struct request, waiting);
		struct report r;
		next = at->next;
		if (!all && state_of(h, rq, &r) == COLLECT_PENDING)
			continue;
		list_remove(&rq->waiting);
		MHD_resume_connection(rq->connection);
		any = true;
	}
	return any;
}
