#include "meter.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

static uint64_t read_clock(clockid_t clock)
{
	struct timespec t;

	return clock_gettime(clock, &t) == 0 ? (uint64_t)t.tv_sec * 1000000000 + (uint64_t)t.tv_nsec
					     : 0;
}

uint64_t meter_now_ns(void)
{
	return read_clock(CLOCK_BOOTTIME);
}

bool meter_init(struct meter *m, char *pids)
{
	char *save, *end;

	*m = (struct meter){};
	for (char *p = strtok_r(pids, ",", &save); p; p = strtok_r(NULL, ",", &save)) {
		errno = 0;
		long pid = strtol(p, &end, 10);
		if (*end != '\0' || errno || pid <= 0 || pid > INT32_MAX ||
			m->n == METER_PROCESSES_MAX ||
			clock_getcpuclockid((pid_t)pid, &m->clocks[m->n]) != 0)
			return false;
		m->n++;
	}
	return m->n > 0;
}

void meter_read(struct meter *m, uint64_t answers)
{
	uint64_t ns = 0;

	for (unsigned i = 0; i < m->n; i++) {
		uint64_t one_ns = read_clock(m->clocks[i]);

		if (one_ns == 0)
			return; /* it has ended: what was read before stands */
		ns += one_ns;
	}
	if (!m->started) {
		m->cpu_ns = ns;
		m->answers = answers;
		m->started = true;
	}
	m->latest_cpu_ns = ns;
	m->latest_answers = answers;
}

double meter_us(const struct meter *m)
{
	uint64_t answers = m->latest_answers - m->answers;

	if (m->n == 0 || answers == 0)
		return -1;
	return (double)(m->latest_cpu_ns - m->cpu_ns) / (double)answers / 1e3;
}
