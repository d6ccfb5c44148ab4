/* What a node shows by HTTP: /metrics for Prometheus, /health and /ready for probes, and a page for
 * people. One thread does all of it. It asks the node as any caller in this process does, so no
 * thread that serves locks waits for it, nor for its clients. */
#pragma once

#include <stddef.h>

struct http;
struct locker_node;

/* Listen at @address and serve, also before @node was started and while it stops. 0, or -errno with
 * a sentence in @why. An address that this machine does not have yet is no error: it is tried again
 * until it is there. */
int http_start(const char *address, struct locker_node *node, struct http **ret, char *why,
	size_t why_bytes);
/* The caller makes sure that no thread of the node runs any more: after locker_node_wait(), or
 * after a start that failed. The process ends next. NULL is fine. */
void http_stop(struct http *h);
