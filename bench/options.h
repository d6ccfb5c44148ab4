/* What locker-bench was asked to do. */
#pragma once

#include "load.h"
#include "meter.h"

struct options {
	struct load_config load;
	const char *addresses[ADDRESSES_MAX];
	struct meter meter;
	const char *percentiles; /* beginning of file names, or NULL */
	bool direct;             /* load.workload->codec->find_threads() is to be asked */
	bool json;
	bool quiet;
};

/* 0; 1: help was asked for, and given; -1: wrong usage, and said so. */
int options_parse(struct options *o, int argc, char **argv);
