/* The thread for the handshakes of clients, while nobody takes them over: the control thread waits
 * for a disk. Danger: they use up the descriptors of the node. */
#include <errno.h>
#include <netinet/in.h>
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "node/door.h"
#include "transport/sock.h"

enum { PATIENCE_MS = 30000, GLANCE_MS = 200 };

static struct sockaddr_in address = {.sin_family = AF_INET};

static void do_nothing(void *arg)
{
}

static int open_port(void)
{
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
	socklen_t bytes = sizeof address;

	address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
	assert_int_equal(bind(fd, (struct sockaddr *)&address, bytes), 0);
	assert_int_equal(getsockname(fd, (struct sockaddr *)&address, &bytes), 0);
	assert_int_equal(listen(fd, 8), 0);
	return fd;
}

/* True if the door has taken the client through. */
static bool visit(struct tls_context *context, const struct tls_counts *counts, int patience_ms)
{
	struct pollfd in = {.fd = socket(AF_INET, SOCK_STREAM, 0), .events = POLLIN};
	uint64_t before = counts->done;

	assert_int_equal(connect(in.fd, (struct sockaddr *)&address, sizeof address), 0);
	sock_set_nonblocking(in.fd);
	struct tls *tls = tls_dial(context, in.fd, "127.0.0.1");
	while (tls_handshake(tls) == -EAGAIN && poll(&in, 1, patience_ms) == 1)
		;
	for (int ms = 0; ms < patience_ms && counts->done == before; ms++)
		(void)poll(NULL, 0, 1);
	tls_free(tls);
	close(in.fd);
	return counts->done > before;
}

static void clients_beyond_the_bound_wait_in_the_kernel(void **state)
{
	static struct tls_counts counts;
	char cert[512], key[512], why[TLS_WHY_BYTES];
	const struct door_port port = {.fd = open_port(), .shard = DOOR_ANY_SHARD};
	const struct door_config cfg = {.ports = &port,
		.n_ports = 1,
		.files = {.cert = cert, .key = key},
		.counts = &counts,
		.enter = do_nothing,
		.wake = do_nothing};
	struct tls_context *context = tls_client_new(&(struct tls_client){.insecure = true}, why);
	struct door_arrival arrival;
	struct door *door;

	(void)snprintf(cert, sizeof cert, "%s/node.crt", getenv("LOCKER_TEST_CERTS"));
	(void)snprintf(key, sizeof key, "%s/node.key", getenv("LOCKER_TEST_CERTS"));
	assert_int_equal(door_new(&cfg, &door, why, sizeof why), 0);
	door_expect_holders(door);
	for (int i = 0; i < DOOR_SHAKES_MAX; i++)
		assert_true(visit(context, &counts, PATIENCE_MS));
	assert_false(visit(context, &counts, GLANCE_MS));
	assert_true(door_next(door, &arrival));
	assert_true(visit(context, &counts, PATIENCE_MS));
	tls_free(arrival.tls);
	close(arrival.fd);
	door_free(door);
	tls_context_unref(context);
	close(port.fd);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(clients_beyond_the_bound_wait_in_the_kernel),
	};
	return cmocka_run_group_tests_name("door", tests, NULL, NULL);
}
