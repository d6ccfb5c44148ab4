/* The history of a key as steps that linear.c has to put in order. */
#pragma once

#include "sim.h"

enum step_kind {
	STEP_LOCK,
	STEP_ADOPT, /* an idempotent lock: takes it, or finds it */
	STEP_GHOST, /* optional */
	STEP_EXTEND,
	STEP_UPDATE,
	STEP_MAYBE_UPDATE, /* optional */
	STEP_RELEASE,
	STEP_MAYBE_RELEASE, /* optional */
	STEP_PART_RELEASE,  /* optional */
	STEP_MAYBE_SHORTEN, /* optional */
	STEP_READ,
	STEP_READ_NULL,
	STEP_DENIED, /* NOTFOUND or NOTOWNER */
};

struct step {
	uint8_t kind;
	bool optional, repeats, any_value, exact, has_token;
	uint32_t value, new_value;
	uint64_t token, asked_token, until, begin, end, told;
	uint64_t needed_at; /* STEP_GHOST: begin of the last step that found it held, or 0 */
};

/* Returns how many steps key @k has. *@ret is good until the next call. */
uint32_t steps_of_key(const struct world *w, unsigned k, const struct step **ret);
