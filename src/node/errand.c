#include "node/errand.h"

#include "base/check.h"
#include "base/log.h"

#define SEC UINT64_C(1000000000)

enum { HANGS_S = 5, SAY_EVERY_S = 60 };

static void run(struct errand *e)
{
	e->run(e->arg);
	atomic_store_explicit(&e->done, true, memory_order_release);
	e->wake(e->arg);
}

static void *serve(void *arg)
{
	struct errand *e = arg;
	(void)pthread_setname_np(pthread_self(), "errand");
	e->enter(e->arg);
	run(e);
	return NULL;
}

void errand_begin(struct errand *e, uint64_t now_mclk)
{
	CHECK(!e->busy);
	e->busy = true;
	e->begun_at = e->say_at = now_mclk;
	atomic_store_explicit(&e->done, false, memory_order_relaxed);
	e->has_thread = pthread_create(&e->thread, NULL, serve, e) == 0;
	if (e->has_thread)
		return;
	if (!e->lack_said)
		log_warn("no thread can be had to read %s, so this node stands still if its mount "
			 "hangs: raise the limit of threads",
			e->path);
	e->lack_said = true;
	run(e);
}

bool errand_hangs(const struct errand *e, uint64_t now_mclk)
{
	return e->busy && now_mclk >= e->begun_at + HANGS_S * SEC;
}

bool errand_has_ended(struct errand *e, uint64_t now_mclk)
{
	if (!e->busy)
		return false;
	if (atomic_load_explicit(&e->done, memory_order_acquire)) {
		errand_await(e);
		return true;
	}
	if (!errand_hangs(e, now_mclk))
		return false;
	uint32_t hung_s = (uint32_t)((now_mclk - e->begun_at) / SEC);
	atomic_store_explicit(&e->hung_s, hung_s, memory_order_relaxed);
	if (now_mclk >= e->say_at) {
		log_error("%s, or a file that goes with it, has not answered for %u s: "
			  "does its mount hang? What was read before stays in force. No reload "
			  "changes that until the mount answers or the node restarts",
			e->path, hung_s);
		e->say_at = now_mclk + SAY_EVERY_S * SEC;
	}
	return false;
}

void errand_await(struct errand *e)
{
	if (e->has_thread)
		(void)pthread_join(e->thread, NULL);
	e->has_thread = e->busy = false;
	atomic_store_explicit(&e->hung_s, 0, memory_order_relaxed);
}
