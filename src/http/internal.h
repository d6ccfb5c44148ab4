/* What the files of the HTTP server share.
 *
 *   server.c      the thread, its connections and their limits
 *   requests.c    a request from its head to its answer; it waits while the node is asked
 *   answers.c     what each path answers
 *   collector.c   asks the node
 *   metrics.c, process.c, ready.c, page_state.c, holder.c   make text of what the node said */
#pragma once

#include <microhttpd.h>
#include <pthread.h>
#include <stdatomic.h>

#include "base/list.h"
#include "http/collector.h"
#include "http/http.h"

struct http {
	char address[256];
	struct locker_node *node;
	struct collector *collector;
	struct MHD_Daemon *daemon;
	int listen_fd; /* -1: this machine does not have the address yet */
	pthread_t thread;
	_Atomic bool stop;
	_Atomic bool listens; /* the thread has the address */
	bool node_ran;        /* the node has answered once, or stops */
	struct list open;     /* server.c: struct connection */
	struct list waiting;  /* requests.c: struct request */
};

struct request {
	struct list waiting; /* in http.waiting while the connection is suspended */
	struct MHD_Connection *connection;
	const struct route *route;
	uint64_t number; /* of the report or pulse that it needs; 0: none yet */
	struct locks_query locks;
};

/* ---- answers.c ---- */
enum needs { NEEDS_NOTHING, NEEDS_REPORT, NEEDS_PULSE, NEEDS_LOCKS };

struct route {
	const char *path;
	enum needs needs;
	/* @report: only where the route needs one and @result is COLLECT_DONE. */
	enum MHD_Result (*answer)(const struct http *h, const struct request *rq,
		enum collected result, const struct report *report);
};

/* NULL: there is no such path. */
const struct route *route_find(const char *path);
/* Answer with one line of text. */
enum MHD_Result answer_line(struct MHD_Connection *connection, unsigned status, const char *text);

/* ---- requests.c: callbacks of MHD; @arg is a struct http ---- */
enum MHD_Result request_received(void *arg, struct MHD_Connection *connection, const char *path,
	const char *method, const char *version, const char *upload, size_t *upload_bytes,
	void **context);
void request_completed(void *arg, struct MHD_Connection *connection, void **context,
	enum MHD_RequestTerminationCode how);
/* Go on with the requests whose data has arrived, or with all. MHD_run() has to follow if there was
 * one: then it returns true. */
bool requests_resume(struct http *h, bool all);

/* ---- server.c ---- */
/* Monotonic. */
uint64_t http_now_ms(void);
