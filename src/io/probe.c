#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "io/buffers.h"
#include "io/io.h"

enum {
	PROBE_ENTRIES = 8,
	PROBE_BUFFERS = 2,
	PROBE_BUFFER_BYTES = 4096,
	PROBE_TRIES = 10,
	OPS_MAX = 256
};

#define PROBE_WAIT_NS UINT64_C(100000000)

static const struct {
	int code;
	const char *name;
} needed_ops[] = {
	{IORING_OP_ACCEPT, "accept"},
	{IORING_OP_RECV, "recv"},
	{IORING_OP_SEND, "send"},
	{IORING_OP_POLL_ADD, "poll"},
	{IORING_OP_ASYNC_CANCEL, "cancel"},
};

/* A filter that lets io_uring_setup pass and not the other two calls. */
static bool is_forbidden(int err)
{
	return err == -EPERM || err == -EACCES || err == -ENOSYS;
}

static int forbidden(int err, char *why, size_t why_bytes)
{
	(void)snprintf(why, why_bytes,
		"io_uring_setup is allowed, but io_uring_enter or io_uring_register is not (%s): "
		"allow "
		"system calls 425 to 427 in the seccomp profile",
		strerror(-err));
	return err;
}

static bool is_shortage(int err)
{
	return err == -ENOMEM || err == -EMFILE || err == -ENFILE;
}

static int shortage(int err, char *why, size_t why_bytes)
{
	(void)snprintf(why, why_bytes,
		"io_uring cannot be tried (%s): raise the limits of memory and open files "
		"(ulimit -a)",
		strerror(-err));
	return err;
}

static int check_ops(struct ring *ring, char *why, size_t why_bytes)
{
	struct io_uring_probe *probe = calloc(1, sizeof *probe + OPS_MAX * sizeof probe->ops[0]);
	int err = probe == NULL ? -ENOMEM : io_uring_register_probe(&ring->uring, probe, OPS_MAX);
	if (err != 0) {
		free(probe);
		if (is_forbidden(err))
			return forbidden(err, why, why_bytes);
		if (is_shortage(err))
			return shortage(err, why, why_bytes);
		(void)snprintf(why, why_bytes,
			"this kernel's io_uring cannot list its operations (%s): "
			"use Linux 6.1 or later",
			strerror(-err));
		return -EOPNOTSUPP;
	}
	for (size_t i = 0; i < sizeof needed_ops / sizeof needed_ops[0] && err == 0; i++) {
		if (io_uring_opcode_supported(probe, needed_ops[i].code))
			continue;
		(void)snprintf(why, why_bytes,
			"this kernel's io_uring has no \"%s\": use Linux 6.1 "
			"or later",
			needed_ops[i].name);
		err = -EOPNOTSUPP;
	}
	free(probe);
	return err;
}

/* Multishot receive and buffer rings have no feature bit, and distributors port back halves of
 * them: only a try tells. */
static int try_receive(struct ring *ring, int to, int from)
{
	struct io_uring_sqe *sqe = ring_sqe(ring);
	if (sqe == NULL)
		return -EOPNOTSUPP;
	io_uring_prep_recv_multishot(sqe, from, NULL, 0, 0);
	sqe->flags |= IOSQE_BUFFER_SELECT;
	if (send(to, "x", 1, MSG_NOSIGNAL) != 1)
		return -errno;
	struct ring_cqe cqe = {};
	unsigned n = 0;
	for (unsigned i = 0; i < PROBE_TRIES && n == 0; i++) {
		int err = ring_enter(ring, PROBE_WAIT_NS);
		if (err != 0)
			return err;
		n = ring_harvest(ring, &cqe, 1);
	}
	const uint32_t want = IORING_CQE_F_BUFFER | IORING_CQE_F_MORE;
	return n == 1 && cqe.res == 1 && (cqe.flags & want) == want ? 0 : -EOPNOTSUPP;
}

static int self_test(struct ring *ring, char *why, size_t why_bytes)
{
	const struct buffer_shape shape = {PROBE_BUFFERS, PROBE_BUFFER_BYTES};
	struct buffers buffers;
	int fds[2] = {-1, -1};
	int err = buffers_init(&buffers, (const struct buffer_shape[]){shape, shape});
	if (err == 0)
		err = buffers_register(&buffers, ring);
	if (err == 0 && socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds) != 0)
		err = -errno;
	if (err == 0)
		err = try_receive(ring, fds[0], fds[1]);
	ring_fini(ring);
	buffers_fini(&buffers);
	if (is_forbidden(err)) {
		(void)forbidden(err, why, why_bytes);
	} else if (is_shortage(err)) {
		(void)shortage(err, why, why_bytes);
	} else if (err != 0) {
		(void)snprintf(why, why_bytes,
			"this kernel's io_uring cannot receive into provided "
			"buffers (%s): use Linux 6.1 or later",
			strerror(-err));
	}
	for (int i = 0; i < 2; i++)
		if (fds[i] >= 0)
			(void)close(fds[i]);
	return err;
}

int io_probe(char *why, size_t why_bytes)
{
	struct ring ring;
	int err = ring_init(&ring, PROBE_ENTRIES, 2 * PROBE_ENTRIES, why, why_bytes);
	if (err != 0)
		return err;
	err = check_ops(&ring, why, why_bytes);
	if (err == 0)
		err = self_test(&ring, why, why_bytes);
	ring_fini(&ring);
	return err;
}
