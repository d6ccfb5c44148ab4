/* The clock of a load generator, and the CPU time of the servers: all their threads together, to
 * the nanosecond. */
#pragma once

#include <stdint.h>
#include <time.h>

enum { METER_PROCESSES_MAX = 64 };

struct meter {
	unsigned n;
	clockid_t clocks[METER_PROCESSES_MAX];
	uint64_t cpu_ns, answers;               /* at the first meter_read */
	uint64_t latest_cpu_ns, latest_answers; /* at the last meter_read */
	bool started;
};

/* BOOTTIME, as the loop of src/io tells it. */
uint64_t meter_now_ns(void);

/* @pids: "12,13,14"; it is changed. False: that is no list of running processes. */
bool meter_init(struct meter *m, char *pids);
/* Read the clocks; the first time is the start. @answers: so far. */
void meter_read(struct meter *m, uint64_t answers);
/* Microseconds of all processes per answer between the first and the last reading; -1: no
 * processes, or no answers. */
double meter_us(const struct meter *m);
