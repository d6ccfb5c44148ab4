/* How long does one client of liblocker stand still beside its own crowds? It extends no lock
 * meanwhile. Prints Markdown.
 * usage: client-stalls NODES [TIMES]      for nodes that run already; TIMES as many (default 1) */
#include <arpa/inet.h>
#include <locker/locker.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

enum { WAITS = 200, READS = 20000, OBSERVERS = 2000, WRITE_MS = 3000, TIMES_MAX = 40 };

static const char *nodes;
static struct locker_client *client;
static double longest_ms;
static unsigned replies;
static atomic_bool is_written;

static double now_ms(void)
{
	struct timespec t;

	clock_gettime(CLOCK_MONOTONIC, &t);
	return (double)t.tv_sec * 1e3 + (double)t.tv_nsec / 1e6;
}

static void must(enum locker_outcome outcome)
{
	if (outcome == LOCKER_OK || outcome == LOCKER_NONE || outcome == LOCKER_CLOSED)
		return;
	(void)fprintf(stderr, "client-stalls: %s: %s\n", nodes, locker_outcome_sentence(outcome));
	exit(1);
}

static void turn(void)
{
	struct pollfd ready = {.fd = locker_fd(client), .events = POLLIN};

	(void)poll(&ready, 1, locker_next_timeout_ms(client) == 0 ? 0 : 1);
	double begun_ms = now_ms();
	must(locker_process(client));
	if (now_ms() - begun_ms > longest_ms)
		longest_ms = now_ms() - begun_ms;
}

static void begin(void)
{
	must(locker_client_new(
		&(struct locker_client_options){.nodes = nodes, .own_loop = true}, &client));
}

static void settle(void)
{
	for (double end_ms = now_ms() + 1000; now_ms() < end_ms;)
		turn();
	longest_ms = 0;
}

static void count(void *context, const struct locker_reply *reply)
{
	must(reply->outcome);
	replies++;
}

static void read_beside_waits(unsigned waits, unsigned reads)
{
	struct locker_command command = {
		.verb = LOCKER_WAITFOR, .key = locker_text("stalls:free"), .wait_ms = 600000};

	begin();
	for (unsigned i = 0; i < waits; i++) {
		must(locker_submit(client, &command, count, NULL));
		turn();
	}
	command.verb = LOCKER_READ;
	must(locker_call(client, &command, NULL)); /* the dial does not count */
	settle();
	replies = 0;
	double begun_ms = now_ms();
	for (unsigned i = 0; i < reads; i++)
		must(locker_submit(client, &command, count, NULL));
	while (replies < reads)
		turn();
	printf("| %u reads beside %u WAITFOR: all of them | %.0f ms |\n", reads, waits,
		now_ms() - begun_ms);
	must(locker_client_free(client));
}

/* Plays a node that greets, and then hangs. Its connections stay open until the program ends. */
static void *greet_only(void *listener)
{
	static const char hello[] = "%1\r\n$6\r\nserver\r\n$6\r\nlocker\r\n";

	for (int fd; (fd = accept(*(int *)listener, NULL, NULL)) >= 0;)
		(void)!write(fd, hello, sizeof hello - 1);
	return NULL;
}

/* Returns its port. */
static unsigned start_hung_node(void)
{
	static int listener;
	struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	socklen_t bytes = sizeof at;
	pthread_t greeter;

	listener = socket(AF_INET, SOCK_STREAM, 0);
	if (bind(listener, (struct sockaddr *)&at, bytes) < 0 || listen(listener, SOMAXCONN) < 0 ||
		getsockname(listener, (struct sockaddr *)&at, &bytes) < 0 ||
		pthread_create(&greeter, NULL, greet_only, &listener) != 0)
		must(LOCKER_MEMORY);
	return ntohs(at.sin_port);
}

static void leave_hung_node(unsigned waits)
{
	const struct locker_command command = {
		.verb = LOCKER_WAITFOR, .key = locker_text("stalls:free"), .wait_ms = 500};
	char all[1024];

	(void)snprintf(all, sizeof all, "127.0.0.1:%u,%s", start_hung_node(), nodes);
	must(locker_client_new(
		&(struct locker_client_options){.nodes = all, .own_loop = true}, &client));
	replies = 0;
	for (unsigned i = 0; i < waits; i++)
		must(locker_submit(client, &command, count, NULL));
	settle();
	while (replies < waits)
		turn();
	printf("| %u WAITFOR leave a node that hangs: the longest turn | %.0f ms |\n", waits,
		longest_ms);
	must(locker_client_free(client));
}

static void *write_on(void *unused)
{
	struct locker_command command = {
		.key = locker_text("stalls:busy"), .value = locker_text("writer"), .ttl_ms = 5000};
	struct locker_client *writer;

	must(locker_client_new(&(struct locker_client_options){.nodes = nodes}, &writer));
	for (double end_ms = now_ms() + WRITE_MS; now_ms() < end_ms;) {
		command.verb = LOCKER_LOCK;
		must(locker_call(writer, &command, NULL));
		command.verb = LOCKER_RELEASE;
		must(locker_call(writer, &command, NULL));
	}
	must(locker_client_free(writer));
	is_written = true;
	return NULL;
}

static void ignore(
	void *context, struct locker_observer *observer, const struct locker_reply *reply)
{
}

static void observe_busy_key(unsigned n)
{
	static struct locker_observer *observers[OBSERVERS * TIMES_MAX];
	pthread_t writer;

	begin();
	for (unsigned i = 0; i < n; i++)
		must(locker_observer_new(
			client, locker_text("stalls:busy"), ignore, NULL, &observers[i]));
	settle();
	if (pthread_create(&writer, NULL, write_on, NULL) != 0)
		must(LOCKER_MEMORY);
	while (!is_written)
		turn();
	pthread_join(writer, NULL);
	printf("| %u observers of a key that changes for %d s: the longest turn | %.0f ms |\n", n,
		WRITE_MS / 1000, longest_ms);
	for (unsigned i = 0; i < n; i++)
		locker_observer_free(observers[i]);
	must(locker_client_free(client));
}

int main(int argc, char **argv)
{
	char *end = "";
	unsigned long times = argc == 3 ? strtoul(argv[2], &end, 10) : 1;
	struct rlimit files;

	if (argc < 2 || argc > 3 || argv[1][0] == '-' || *end != '\0' || times < 1 ||
		times > TIMES_MAX) {
		(void)fprintf(stderr, "usage: client-stalls NODES [TIMES, 1 to %d]\n", TIMES_MAX);
		return 2;
	}
	nodes = argv[1];
	if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
		files.rlim_cur = files.rlim_max;
		(void)setrlimit(RLIMIT_NOFILE, &files);
	}
	printf("| event | time |\n| --- | ---: |\n");
	read_beside_waits(0, READS * (unsigned)times);
	read_beside_waits(WAITS * (unsigned)times, READS * (unsigned)times);
	observe_busy_key(OBSERVERS * (unsigned)times);
	leave_hung_node(WAITS * (unsigned)times);
	return 0;
}
