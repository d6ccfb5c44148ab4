/* The least that a server of this kind can cost: the loop of lockerd, and no work in it.
 *
 * Alone it answers +OK to every request, which it knows by its asterisk. With others it first has
 * every request confirmed twice by a majority, as a lock that takes two rounds would, with messages
 * about as long as a vote's, and one write per loop and peer. Nothing is parsed, hashed or kept. */
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/check.h"
#include "io/io.h"
#include "loop.h"

enum {
	PROCESSES_MAX = 15,
	CLIENTS_MAX = 10000,
	BUFFER_MAX_BYTES = 64 * 1024 * 1024,
	PENDING_MAX = 1 << 16, /* rounds under way; a power of two */
	ROUNDS = 2,
	ASK_BYTES = 64,
	VOTE_BYTES = 16,
	DIAL_TRIES = 500,
	DIAL_AGAIN_US = 20000,
};

static const char ok[] = "+OK\r\n";

struct client {
	struct link *link; /* NULL: gone, but rounds are under way */
	unsigned pending;
};

struct pending {
	struct client *client;
	unsigned rounds_left;
};

struct peer {
	struct link *link;
	uint64_t votes;
};

/* Every peer is asked everything in the same order and answers in that order, so the round that has
 * a majority is known by counting. */
struct floor {
	struct io *io;
	unsigned n_peers;
	struct peer peers[PROCESSES_MAX];
	struct pending pending[PENDING_MAX];
	uint64_t asked, settled;
};

static void write_to(struct floor *f, struct link *link, const void *p, size_t n)
{
	CHECK(buf_append(&link->out, p, n) == 0);
	env_dirty(io_env(f->io), link);
}

static void ask_peers(struct floor *f, struct client *c, unsigned rounds_left)
{
	static const uint8_t ask[ASK_BYTES] = {'A'};

	CHECK(f->asked - f->settled < PENDING_MAX);
	f->pending[f->asked++ % PENDING_MAX] =
		(struct pending){.client = c, .rounds_left = rounds_left};
	for (unsigned i = 0; i < f->n_peers; i++)
		write_to(f, f->peers[i].link, ask, sizeof ask);
}

static void settle(struct floor *f, const struct pending *p)
{
	struct client *c = p->client;

	if (p->rounds_left > 0) {
		ask_peers(f, c, p->rounds_left - 1);
		return;
	}
	c->pending--;
	if (c->link)
		write_to(f, c->link, ok, sizeof ok - 1);
	else if (c->pending == 0)
		free(c);
}

/* How many rounds have a majority: with ourselves, the votes of half of the others. */
static uint64_t confirmed(const struct floor *f)
{
	uint64_t best = 0;

	for (unsigned i = 0; i < f->n_peers; i++) {
		unsigned as_far = 0;

		for (unsigned k = 0; k < f->n_peers; k++)
			as_far += f->peers[k].votes >= f->peers[i].votes;
		if (as_far >= (f->n_peers + 1) / 2 && f->peers[i].votes > best)
			best = f->peers[i].votes;
	}
	return best;
}

static ssize_t hear_peer(struct floor *f, struct peer *p, const uint8_t *data, size_t len)
{
	static const uint8_t vote[VOTE_BYTES] = {'V'};
	size_t used = 0;

	while (used < len) {
		size_t bytes = data[used] == 'A' ? ASK_BYTES : VOTE_BYTES;

		if (len - used < bytes)
			break;
		if (data[used] == 'A')
			write_to(f, p->link, vote, sizeof vote);
		else
			p->votes++;
		used += bytes;
	}
	for (uint64_t n = confirmed(f); f->settled < n;)
		settle(f, &f->pending[f->settled++ % PENDING_MAX]);
	return (ssize_t)used;
}

static ssize_t on_data(void *self, struct link *link, const uint8_t *data, size_t len)
{
	struct floor *f = self;
	const uint8_t *end = data + len;

	if (link->kind == LINK_PEER)
		return hear_peer(f, link->user, data, len);
	for (const uint8_t *p = data; (p = memchr(p, '*', (size_t)(end - p))) != NULL; p++) {
		struct client *c = link->user;

		if (f->n_peers == 0) {
			write_to(f, link, ok, sizeof ok - 1);
		} else {
			c->pending++;
			ask_peers(f, c, ROUNDS - 1);
		}
	}
	return (ssize_t)len;
}

static int on_open(void *self, struct link *link)
{
	struct client *c = calloc(1, sizeof *c);

	(void)self;
	if (!c)
		return -1;
	c->link = link;
	link->user = c;
	return 0;
}

static void on_ended(void *self, struct link *link)
{
	struct env *env = io_env(((struct floor *)self)->io);

	env->ops->close(env, link, true);
}

static void on_close(void *self, struct link *link)
{
	struct client *c = link->user;

	(void)self;
	if (link->kind == LINK_PEER)
		exit(0); /* the others are stopped too */
	if (!c)
		return;
	c->link = NULL;
	if (c->pending == 0)
		free(c);
}

[[noreturn]] static void die(const char *why)
{
	fprintf(stderr, "floor-server: %s\n", why);
	exit(1);
}

static void add_peer(struct floor *f, int fd)
{
	struct env *env = io_env(f->io);
	struct peer *p = &f->peers[f->n_peers++];

	p->link = env->ops->adopt(env, fd, LINK_PEER, "peer", NULL);
	if (!p->link)
		die("out of memory");
	p->link->user = p;
}

/* One connection between any two: the later in the list dials. */
static void find_peers(struct floor *f, char **addresses, int n, int own)
{
	char why[256];
	int listener, fd;

	if (io_listen(addresses[own], false, &listener, why, sizeof why) != 0)
		die(why);
	for (int i = 0; i < own; i++) {
		for (int tries = 0; (fd = dial(addresses[i], why, sizeof why)) < 0; tries++) {
			if (tries == DIAL_TRIES)
				die(why);
			(void)usleep(DIAL_AGAIN_US);
		}
		add_peer(f, fd);
	}
	for (int i = own + 1; i < n; i++) {
		struct pollfd p = {.fd = listener, .events = POLLIN};

		if (poll(&p, 1, DIAL_TRIES * DIAL_AGAIN_US / 1000) != 1 ||
			(fd = accept(listener, NULL, NULL)) < 0)
			die("the others do not come");
		add_peer(f, fd);
	}
	(void)close(listener);
}

int main(int argc, char **argv)
{
	static struct floor f;
	char why[256];
	int own = argc > 2 ? atoi(argv[2]) : 0, wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	struct io_config cfg = {.max_links = CLIENTS_MAX,
		.wake_fds = &wake_fd,
		.input_max_bytes = BUFFER_MAX_BYTES,
		.peer_input_max_bytes = BUFFER_MAX_BYTES,
		.output_max_bytes = BUFFER_MAX_BYTES,
		.peer_output_max_bytes = BUFFER_MAX_BYTES};
	struct env_handler handler = {
		.self = &f, .open = on_open, .data = on_data, .ended = on_ended, .close = on_close};

	loop_alone(&handler);
	if (argc != 2 && (argc < 6 || argc > 3 + PROCESSES_MAX || own < 0 || own >= argc - 3)) {
		fputs("usage: floor-server HOST:PORT [INDEX PEER-HOST:PORT...]\n"
		      "Answers +OK to everything; with peers (three or more, itself at INDEX from "
		      "0),\n"
		      "after two rounds with a majority of them.\n",
			stderr);
		return 2;
	}
	if (io_listen(argv[1], false, &cfg.listen_fd, why, sizeof why) != 0 ||
		io_new(&cfg, &f.io, why, sizeof why) != 0)
		die(why);
	if (argc > 2)
		find_peers(&f, argv + 3, argc - 3, own);
	int err = io_run(f.io, &handler);
	die(strerror(-err));
}
