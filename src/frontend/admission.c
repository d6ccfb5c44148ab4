/* Who may connect. Beside --max-clients connections a few places are kept for clients on the
 * machine itself, where they can look at the node and close connections of others, but do nothing
 * else. */
#include <stdatomic.h>
#include <string.h>

#include "frontend/client.h"

enum { RESERVED_MAX = 4 }; /* of each thread */

/* Count one more connection of the node; false: there are as many as may be. */
static bool take_place(struct shard *s)
{
	_Atomic uint32_t *of_node = s->cfg.n_clients;
	if (of_node == NULL)
		return s->clients->n_placed < s->cfg.max_clients && ++s->clients->n_placed > 0;
	if (atomic_fetch_add_explicit(of_node, 1, memory_order_relaxed) < s->cfg.max_clients)
		return true;
	(void)atomic_fetch_sub_explicit(of_node, 1, memory_order_relaxed);
	return false;
}

static void leave_place(struct shard *s)
{
	if (s->cfg.n_clients != NULL)
		(void)atomic_fetch_sub_explicit(s->cfg.n_clients, 1, memory_order_relaxed);
	else
		s->clients->n_placed--;
}

/* A client that comes from the address that the node listens on is on its machine, too. */
static bool has_host_of(const char *addr, const char *own)
{
	const char *port = own != NULL ? strrchr(own, ':') : NULL;
	return port != NULL && strncmp(addr, own, (size_t)(port - own) + 1) == 0;
}

static bool is_local(const struct shard *s, const char *addr)
{
	return strncmp(addr, "127.", 4) == 0 || strncmp(addr, "[::1]:", 6) == 0 ||
	       has_host_of(addr, s->cfg.client_addr) || has_host_of(addr, s->cfg.tls_addr);
}

/* Close the connection in a reserved place that has been silent longest. */
static void make_room(struct shard *s)
{
	struct client_conn *idle = NULL;
	struct list *reserved = &s->clients->reserved;
	for (struct list *at = reserved->next; at != reserved; at = at->next) {
		struct client_conn *conn = container_of(at, struct client_conn, reserved);
		bool is_idle = pending_empty(conn) && conn->blocked != BLOCK_WALK;
		if (is_idle && (idle == NULL || conn->active_mclk < idle->active_mclk))
			idle = conn;
	}
	if (idle == NULL)
		return;
	resp_error(&idle->link->out, CLIENTS_FULL);
	client_drop(s, idle, true);
	list_remove(&idle->reserved);
	s->clients->n_reserved--;
}

bool admission_enter(struct shard *s, struct client_conn *conn, const char *addr)
{
	struct clients *c = s->clients;
	list_init(&conn->reserved);
	if (take_place(s))
		return true;
	bool local = is_local(s, addr);
	if (local && c->n_reserved == RESERVED_MAX)
		make_room(s);
	if (!local || c->n_reserved == RESERVED_MAX) {
		c->refused++;
		return false;
	}
	conn->only_looks = true;
	list_add_tail(&c->reserved, &conn->reserved);
	c->n_reserved++;
	return true;
}

static void leave_reserved(struct shard *s, struct client_conn *conn)
{
	if (list_empty(&conn->reserved))
		return;
	list_remove(&conn->reserved);
	s->clients->n_reserved--;
}

void admission_leave(struct shard *s, struct client_conn *conn)
{
	if (conn->only_looks)
		leave_reserved(s, conn);
	else
		leave_place(s);
}

/* A client library that greets with its name would take the greeting's success for a place, and not
 * try another node. */
static bool only_looks(uint32_t argc, const struct bytes *argv)
{
	static const char *const looks[] = {"INFO", "STATS", "NODES", "SUMMARY", "SHARDINFO", "HOT",
		"TIMES", "LOCKS", "LAG", "CLIENT", "CONFIG", "COMMAND", "QUIT", "AUTH"};
	if (arg_is(argv[0], "HELLO"))
		return argc <= 2 || (argc == 5 && arg_is(argv[2], "AUTH"));
	for (size_t i = 0; i < sizeof looks / sizeof looks[0]; i++)
		if (arg_is(argv[0], looks[i]))
			return true;
	return false;
}

bool admission_serves(
	struct shard *s, struct client_conn *conn, uint32_t argc, const struct bytes *argv)
{
	if (only_looks(argc, argv))
		return true;
	/* Somebody may have left meanwhile. */
	if (!take_place(s)) {
		s->clients->refused++;
		return false;
	}
	leave_reserved(s, conn);
	conn->only_looks = false;
	return true;
}
