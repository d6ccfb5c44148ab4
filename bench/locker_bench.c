/* The load generator: its threads, and what they found out. load.c is the load of one thread, on
 * the server's own loop (src/io); workloads.c lists what clients do; direct.c is --direct; a codec
 * (speak.h) knows how to speak to one kind of server. rival-bench is this program with other
 * workloads and codecs, redlock-bench with another load: both are for bench/compare. */
#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/resource.h>
#include <unistd.h>

#include "options.h"

enum {
	STATUS_FAILED = 1,
	STATUS_USAGE = 2,
	LOOK_US = 20000,
	LOOKS_PER_LINE = 50,
};

static struct load_shared shared;

/* The second time it ends the program. */
static void on_signal(int number)
{
	(void)signal(number, SIG_DFL);
	atomic_store(&shared.stop, true);
}

/* What was due in an open loop and never sent has waited at least until the end. Left out, a server
 * that cannot keep up would look better the later it is. */
static void count_unsent(struct load *l, uint64_t last_end_ns)
{
	enum op op = l->config->workload->flows[0].steps[0];
	uint64_t until_ns = l->is_cut_off ? last_end_ns : l->end_ns, due_ns;

	for (struct pace *p = l->paces; p < l->paces + l->n_paces; p++) {
		for (; (due_ns = pace_due_ns(p)) < until_ns; pace_go_on(p)) {
			histogram_add(&l->stats.latency[op], until_ns - due_ns);
			l->stats.unsent++;
		}
	}
}

struct thread {
	pthread_t id;
	struct load load;
	_Atomic unsigned *running;
};

static void *thread_body(void *arg)
{
	struct thread *t = arg;

	load_run(&t->load);
	atomic_fetch_sub(t->running, 1);
	return NULL;
}

static uint64_t answers(const struct thread *threads, unsigned n)
{
	uint64_t sum = 0;

	for (unsigned i = 0; i < n; i++)
		sum += atomic_load_explicit(&threads[i].load.answers, memory_order_relaxed);
	return sum;
}

/* Read the servers' CPU time while they are under the load that counts. */
static void measure_cpu(struct options *o, uint64_t n)
{
	uint64_t start_ns = atomic_load(&shared.start_ns), now_ns = meter_now_ns();
	uint64_t from_ns = start_ns + o->load.warmup_ns;

	if (o->meter.n > 0 && start_ns > 0 && now_ns >= from_ns &&
		(workload_is(o->load.workload, ONCE) || now_ns < from_ns + o->load.measure_ns))
		meter_read(&o->meter, n);
}

static void watch(struct options *o, const struct thread *threads, const _Atomic unsigned *running)
{
	uint64_t before = 0;

	for (unsigned looks = 1; atomic_load(running) > 0; looks++) {
		(void)usleep(LOOK_US);
		uint64_t n = answers(threads, o->load.threads);

		measure_cpu(o, n);
		if (o->quiet || looks % LOOKS_PER_LINE != 0)
			continue;
		fprintf(stderr, "\r%4u s  %10" PRIu64 " answers  %9" PRIu64 "/s  %-14s",
			looks / LOOKS_PER_LINE, n, n - before,
			atomic_load(&shared.start_ns) == 0 ? "getting ready" : "");
		before = n;
	}
	if (!o->quiet)
		fprintf(stderr, "\r%60s\r", "");
}

static void raise_file_limit(void)
{
	struct rlimit r;

	if (getrlimit(RLIMIT_NOFILE, &r) == 0) {
		r.rlim_cur = r.rlim_max;
		(void)!setrlimit(RLIMIT_NOFILE, &r);
	}
}

/* Run all threads to their end; why they could not, or "". */
static const char *run(struct options *o, struct thread *threads)
{
	_Atomic unsigned running = 0;
	const char *why = "";
	unsigned n = o->load.threads, started = 0;

	atomic_store(&shared.unready, n);
	for (; started < n; started++) {
		struct thread *t = &threads[started];

		t->load = (struct load){.config = &o->load,
			.shared = &shared,
			.index = started,
			.wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)};
		t->running = &running;
		atomic_fetch_add(&running, 1);
		if (t->load.wake_fd >= 0 && pthread_create(&t->id, NULL, thread_body, t) == 0)
			continue;
		atomic_fetch_sub(&running, 1);
		atomic_store(&shared.stop, true);
		why = "cannot start a thread";
		break;
	}
	watch(o, threads, &running);
	for (unsigned i = 0; i < started; i++) {
		struct load *l = &threads[i].load;

		(void)pthread_join(threads[i].id, NULL);
		(void)close(l->wake_fd);
		if (l->why[0] != '\0')
			why = l->why;
	}
	return why;
}

/* Returns the seconds from the end of the warm-up until the last thread has stopped counting. */
static double add_up(const struct options *o, struct thread *threads, struct stats *total)
{
	uint64_t from_ns = atomic_load(&shared.start_ns) + o->load.warmup_ns, end_ns = from_ns;

	for (unsigned i = 0; i < o->load.threads; i++) {
		if (threads[i].load.end_ns > end_ns)
			end_ns = threads[i].load.end_ns;
	}
	for (unsigned i = 0; i < o->load.threads; i++) {
		struct load *l = &threads[i].load;

		if (l->n_paces > 0)
			count_unsent(l, end_ns);
		stats_merge(total, &l->stats);
	}
	return (double)(end_ns - from_ns) / 1e9;
}

static int tell(const struct options *o, const struct stats *total, double took)
{
	const struct account account = {.seconds = took,
		.cpu_us = meter_us(&o->meter),
		.in_flight_max = (uint64_t)o->load.connections * o->load.pipeline};
	bool all_failed = stats_all_failed(total);

	if (o->json)
		stats_print_json(total, &account);
	else
		stats_print_table(total, &account);
	bool is_written = fflush(stdout) == 0;
	if (!is_written)
		fprintf(stderr, "%s: cannot write the figures: %s\n", program_invocation_short_name,
			strerror(errno));
	if (all_failed)
		fprintf(stderr, "%s: no request has succeeded: %s\n", program_invocation_short_name,
			total->errors[0].sentence);
	int err = o->percentiles ? stats_write_percentiles(total, o->percentiles) : 0;
	if (err != 0)
		fprintf(stderr, "%s: cannot write %s.*.hgrm: %s\n", program_invocation_short_name,
			o->percentiles, strerror(-err));
	return err != 0 || total->lost > 0 || all_failed || !is_written ? STATUS_FAILED : 0;
}

int main(int argc, char **argv)
{
	static struct options o;
	static struct stats total;
	char lack[256];
	int status = STATUS_FAILED, r = options_parse(&o, argc, argv);

	if (r != 0)
		return r > 0 ? 0 : STATUS_USAGE;
	if (!isatty(STDERR_FILENO))
		o.quiet = true;
	if (o.direct && !o.load.workload->codec->find_threads(&o.load, lack, sizeof lack)) {
		fprintf(stderr, "%s: %s\n", program_invocation_short_name, lack);
		return STATUS_FAILED;
	}
	raise_file_limit();
	(void)signal(SIGPIPE, SIG_IGN);
	(void)signal(SIGINT, on_signal);
	(void)signal(SIGTERM, on_signal);
	struct thread *threads = calloc(o.load.threads, sizeof *threads);
	if (workload_is(o.load.workload, WAITS))
		shared.released_ns = calloc(o.load.keys, sizeof *shared.released_ns);
	bool memory = threads && (shared.released_ns || !workload_is(o.load.workload, WAITS));
	const char *why = memory ? run(&o, threads) : "out of memory";
	double took = memory ? add_up(&o, threads, &total) : 0;
	if (*why != '\0')
		fprintf(stderr, "%s: %s\n", program_invocation_short_name, why);
	else if (took <= 0)
		fprintf(stderr, "%s: ended before anything was counted\n",
			program_invocation_short_name);
	else
		status = tell(&o, &total, took);
	free(shared.released_ns);
	free(threads);
	return status;
}
