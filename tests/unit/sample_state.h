/* The state of master 2 of three. */
#pragma once

#include "node/state_file.h"

static const struct state sample = {
	.cluster = "orders",
	.node = 2,
	.reg.committed =
		{
			.epoch = 1,
			.masters_epoch = 1,
			.n_masters = 3,
			.masters = {{1, "a:1", 0}, {2, "b:2", 0}, {3, "c:3", 0}},
			.slots = 64,
			.max_lease_ms = 60000,
			.attempt_ms = 1000,
			.drift_ppm = 1000,
		},
	.ceiling_n = 1000,
	.inc = 77,
};
