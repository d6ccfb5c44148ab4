/* The ports of a node: of clients, of single threads, of other nodes. */
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "node/internal.h"
#include "transport/sock.h"

enum {
	BUSY_WAIT_MS = 1500,
	ABSENT_WAIT_MS = 60000,
	PAUSE_MS = 100,
};

static bool told_to_stop(const struct node *n)
{
	struct pollfd stop = {.fd = n->stop_fd, .events = POLLIN};
	return poll(&stop, 1, PAUSE_MS) > 0;
}

/* A killed node's sockets are let go of by the kernel a moment after the process is gone (io_uring
 * ends its requests asynchronously), and its successor may be quicker. After a boot the network or
 * the name server may come later than the node. */
static int listen_patiently(
	const struct node *n, const char *address, int *ret_fd, char *why, size_t why_bytes)
{
	int r = io_listen(address, false, ret_fd, why, why_bytes);
	for (int waited_ms = 0; r != 0; waited_ms += PAUSE_MS) {
		bool absent = r == -EADDRNOTAVAIL || r == -ENOENT;
		if (!absent && (r != -EADDRINUSE || waited_ms >= BUSY_WAIT_MS))
			return r;
		if (absent && n->cfg.embedded)
			return r;
		if (waited_ms >= ABSENT_WAIT_MS) {
			size_t len = strlen(why);
			(void)snprintf(why + len, why_bytes - len,
				", nor has it become one within %d s: correct the option, or start "
				"the node when the network is there",
				ABSENT_WAIT_MS / 1000);
			return r;
		}
		if (absent && waited_ms == 0)
			log_warn("%s: waiting for it for %d s", why, ABSENT_WAIT_MS / 1000);
		if (told_to_stop(n))
			return -EINTR;
		r = io_listen(address, false, ret_fd, why, why_bytes);
	}
	return 0;
}

/* Several listeners share a port with SO_REUSEPORT, which would also let a second server share it
 * unnoticed: @fd was bound without. Each thread gets its own in place @at. */
static int share_port(struct node *n, int fd, unsigned at, char *why, size_t why_bytes)
{
	char address[ADDR_TEXT_BYTES];
	if (n->cfg.threads == 1) {
		n->threads[0].listen_fds[at] = fd;
		return 0;
	}
	io_local_address(fd, address, sizeof address);
	(void)close(fd);
	int r = io_listen(address, true, &n->threads[0].listen_fds[at], why, why_bytes);
	for (unsigned i = 1; r == 0 && i < n->cfg.threads; i++)
		r = io_listen_beside(address, &n->threads[i].listen_fds[at], why, why_bytes);
	return r;
}

/* The other addresses of a name like localhost. One that this machine does not have is no loss. */
static int open_other_addresses(struct node *n, char *why, size_t why_bytes)
{
	char others[CLIENT_ADDRESSES_MAX - 1][ADDR_TEXT_BYTES];
	unsigned count =
		io_other_addresses(n->cfg.listen, n->client_addr, others, CLIENT_ADDRESSES_MAX - 1);
	for (unsigned i = 0; i < count; i++) {
		int fd = -1;
		int r = io_listen(others[i], false, &fd, why, why_bytes);
		if (r == 0)
			r = share_port(n, fd, i + 1, why, why_bytes);
		if (r == -EADDRINUSE)
			return r;
		if (r == 0)
			log_info("clients are served at %s as well", others[i]);
	}
	return 0;
}

static bool is_loopback(const char *address)
{
	return strncmp(address, "127.", 4) == 0 || strncmp(address, "[::1]", 5) == 0;
}

static bool same_host(const char *a, const char *b)
{
	size_t len = strcspn(a, ":");
	return strncmp(a, b, len) == 0 && b[len] == ':';
}

/* @said is a name that other machines find somewhere else: Debian's installer writes 127.0.1.1 for
 * the name of the machine itself into /etc/hosts. */
static bool bound_out_of_reach(const struct node *n, const char *said, const char *bound)
{
	const struct config *c = &n->cfg;
	if (!is_loopback(bound) || is_loopback(said) || same_host(said, "localhost:"))
		return false;
	for (unsigned i = 0; i < c->n_masters; i++)
		if (!same_host(said, c->masters[i].addr))
			return true;
	return false;
}

static int open_client_port(struct node *n, char *why, size_t why_bytes)
{
	if (!config_serves_plain(&n->cfg)) {
		(void)snprintf(n->client_addr, sizeof n->client_addr, NO_CLIENTS);
		return 0;
	}
	int fd = -1;
	int r = listen_patiently(n, n->cfg.listen, &fd, why, why_bytes);
	if (r != 0)
		return r;
	io_local_address(fd, n->client_addr, sizeof n->client_addr);
	if (bound_out_of_reach(n, n->cfg.listen, n->client_addr))
		log_warn(
			"--listen %s is %s on this machine, where clients of other machines cannot "
			"reach it: write the address that they use, or 0.0.0.0",
			n->cfg.listen, n->client_addr);
	r = share_port(n, fd, 0, why, why_bytes);
	return r == 0 ? open_other_addresses(n, why, why_bytes) : r;
}

/* One of a row of ports, on the host that @bound has. */
static int open_direct_port(const struct node *n, const char *bound, uint32_t port, int *ret_fd,
	char *why, size_t why_bytes)
{
	char address[ADDR_TEXT_BYTES + 8];
	(void)snprintf(address, sizeof address, "%.*s:%u", (int)(strrchr(bound, ':') - bound),
		bound, port);
	return listen_patiently(n, address, ret_fd, why, why_bytes);
}

/* What clients are told of the host of @bound. */
static void note_direct_host(const char *bound, char ret[ADDR_TEXT_BYTES])
{
	if (!member_addr_wildcard(bound))
		(void)snprintf(
			ret, ADDR_TEXT_BYTES, "%.*s", (int)(strrchr(bound, ':') - bound), bound);
}

static int open_direct_ports(struct node *n, char *why, size_t why_bytes)
{
	int r = 0;
	if (n->cfg.shard_ports == 0)
		return 0;
	for (unsigned i = 0; r == 0 && i < n->cfg.threads; i++)
		r = open_direct_port(n, n->client_addr, n->cfg.shard_ports + i,
			&n->threads[i].listen_fds[DIRECT_PORT], why, why_bytes);
	note_direct_host(n->client_addr, n->direct_host);
	return r;
}

/* ---- for clients that come by TLS ---- */

static void add_tls_port(struct node *n, int fd, int shard)
{
	sock_set_nonblocking(fd);
	n->tls_ports.all[n->tls_ports.n++] = (struct door_port){.fd = fd, .shard = shard};
}

/* When another node dies, all its clients come at once, and wait in the kernel's queue until they
 * are served. Who finds it full sends its first words again and again, at longer and longer
 * intervals, or is reset. A queue has 4096 places on most machines: so there are several. */
static int lengthen_queue(struct node *n, int fd, char *why, size_t why_bytes)
{
	char address[ADDR_TEXT_BYTES];
	int r = 0;
	io_local_address(fd, address, sizeof address);
	(void)close(fd); /* as in share_port() */
	for (unsigned i = 0; r == 0 && i < TLS_QUEUES; i++) {
		r = i == 0 ? io_listen(address, true, &fd, why, why_bytes)
			   : io_listen_beside(address, &fd, why, why_bytes);
		if (r == 0)
			add_tls_port(n, fd, DOOR_ANY_SHARD);
	}
	return r;
}

static int open_tls_ports(struct node *n, char *why, size_t why_bytes)
{
	struct tls_ports *p = &n->tls_ports;
	char others[CLIENT_ADDRESSES_MAX - 1][ADDR_TEXT_BYTES];
	int fd = -1;
	(void)snprintf(p->addr, sizeof p->addr, NO_CLIENTS);
	if (n->cfg.tls_listen[0] == '\0')
		return 0;
	int r = listen_patiently(n, n->cfg.tls_listen, &fd, why, why_bytes);
	if (r != 0)
		return r;
	io_local_address(fd, p->addr, sizeof p->addr);
	note_direct_host(p->addr, p->direct_host);
	r = lengthen_queue(n, fd, why, why_bytes);
	if (r != 0)
		return r;
	unsigned count =
		io_other_addresses(n->cfg.tls_listen, p->addr, others, CLIENT_ADDRESSES_MAX - 1);
	for (unsigned i = 0; i < count; i++) {
		r = io_listen(others[i], false, &fd, why, why_bytes);
		if (r == -EADDRINUSE)
			return r;
		if (r == 0)
			add_tls_port(n, fd, DOOR_ANY_SHARD);
	}
	r = 0;
	for (unsigned i = 0; r == 0 && n->cfg.tls_shard_ports != 0 && i < n->cfg.threads; i++) {
		r = open_direct_port(n, p->addr, n->cfg.tls_shard_ports + i, &fd, why, why_bytes);
		if (r == 0)
			add_tls_port(n, fd, (int)i);
	}
	return r;
}

void ports_refuse_tls(const struct node *n)
{
	for (unsigned i = 0; i < n->tls_ports.n; i++)
		sock_refuse(n->tls_ports.all[i].fd);
}

void ports_close_tls(struct node *n)
{
	for (unsigned i = 0; i < n->tls_ports.n; i++)
		sock_close_port(&n->tls_ports.all[i].fd);
	n->tls_ports.n = 0;
}

static int open_peer_port(struct node *n, char *why, size_t why_bytes)
{
	int r = listen_patiently(n, n->cfg.peer_listen, &n->peer_listen_fd, why, why_bytes);
	if (r != 0)
		return r;
	io_local_address(n->peer_listen_fd, n->peer_addr, sizeof n->peer_addr);
	if (!bound_out_of_reach(n, n->cfg.peer_listen, n->peer_addr))
		return 0;
	char all[ADDR_TEXT_BYTES];
	(void)snprintf(all, sizeof all, "0.0.0.0%s", strrchr(n->peer_addr, ':'));
	log_warn("%s is %s on this machine, where the other masters cannot reach it: listening for "
		 "them at %s; --peer-listen names another address",
		n->cfg.peer_listen, n->peer_addr, all);
	sock_close_port(&n->peer_listen_fd);
	r = listen_patiently(n, all, &n->peer_listen_fd, why, why_bytes);
	if (r == 0)
		io_local_address(n->peer_listen_fd, n->peer_addr, sizeof n->peer_addr);
	return r;
}

int ports_open(struct node *n, char *why, size_t why_bytes)
{
	int r = open_client_port(n, why, why_bytes);
	if (r == 0)
		r = open_direct_ports(n, why, why_bytes);
	if (r == 0)
		r = open_tls_ports(n, why, why_bytes);
	if (r == 0)
		r = open_peer_port(n, why, why_bytes);
	if (r == 0)
		sock_set_nonblocking(n->peer_listen_fd);
	return r;
}

void ports_refuse(const struct shard_thread *t)
{
	for (unsigned k = 0; k < LISTEN_MAX; k++)
		sock_refuse(t->listen_fds[k]);
}

void ports_close(struct node *n)
{
	for (unsigned i = 0; i < n->cfg.threads; i++)
		for (unsigned k = 0; k < LISTEN_MAX; k++)
			sock_close_port(&n->threads[i].listen_fds[k]);
	sock_close_port(&n->peer_listen_fd);
}
