/* Files are read aside, by a thread that lasts for one errand. A mount that hangs must not hold up
 * the control thread: without it a master soon grants no lock, and saves none at its stop. Nor the
 * door: no client would get in by TLS.
 * Owner  one of these two. What run() uses is the errand's from its beginning to its end. */
#pragma once

#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>

struct errand {
	void (*enter)(void *arg); /* a new thread begins */
	void (*run)(void *arg);
	void (*wake)(void *arg); /* the owner, for run() has returned */
	void *arg;
	const char *path; /* for the log */

	_Atomic uint32_t hung_s; /* any thread: for so long it hangs; 0: it does not */

	bool busy; /* between errand_begin() and the errand_has_ended() that says true */
	bool has_thread;
	pthread_t thread;
	_Atomic bool done;
	uint64_t begun_at, say_at; /* mclk */
	bool lack_said;            /* that there was no thread */
};

/* The fields up to path are set. Where no thread can be had, run() is called here. */
void errand_begin(struct errand *e, uint64_t now_mclk);
/* True, once, when run() has returned. Logs a hang each minute, and keeps hung_s. */
bool errand_has_ended(struct errand *e, uint64_t now_mclk);
/* It has been under way for some seconds. */
bool errand_hangs(const struct errand *e, uint64_t now_mclk);
/* Wait for run(), if it is under way. */
void errand_await(struct errand *e);
