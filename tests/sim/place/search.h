#pragma once

#include "place.h"

struct search {
	unsigned depth; /* most faults in a run */
	unsigned masters;
	uint64_t seconds;     /* of processor time; 0: no limit */
	uint32_t kinds;       /* a bit per fault_kind */
	bool progress;        /* prints how far it is after each second of processor time */
	bool first_only;      /* ends with the first violation */
	bool prints_all;      /* each violation, not only the first of its kind */
	struct plan after;    /* every plan begins with these faults */
	bool whole;           /* no run ends in a known state */
	unsigned part, parts; /* of the plans of two faults and more, by their first one; 0: all */
};

struct search_result {
	uint64_t runs, found, cpu_ns;
	uint64_t merged; /* runs that ended in a state that another one had been in */
	unsigned points; /* of the run without a fault */
	unsigned depth;  /* faults of the plans tried last */
	enum verdict_of_run worst;
	bool cut_short;
};

void search_run(const struct search *s, struct search_result *ret);
uint64_t search_cpu_ns(void);
