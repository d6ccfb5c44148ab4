#include "programs.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "elapsed.h"
#include "memory_text.h"
#include "request.h"
#include "screen.h"
#include "top_show.h"

enum {
	INTERVAL_DEFAULT_MS = 1000,
	INTERVAL_MIN_MS = 100,
	INTERVAL_MAX_MS = 3600000,
	SCREEN_PATIENCE_MS = 1000,
};

struct top {
	const struct options *o;
	struct watched *nodes;
	int64_t interval_ms;
	bool once;
	bool on_screen;
	bool nobody; /* answers */
	struct screen screen;
	bool no_memory;
	struct buf text; /* as it was drawn last */
};

static int take_words(struct top *t, int n, char **words)
{
	char why[256];

	for (int i = 0; i < n; i++) {
		if (strcmp(words[i], "--once") == 0) {
			t->once = true;
		} else if (strcmp(words[i], "--interval") != 0) {
			snprintf(why, sizeof why, "top knows no '%.64s'; usage: locker top %s",
				words[i], TOP_USAGE);
			return usage_error(why);
		} else if (++i == n) {
			return usage_error("--interval needs a value");
		} else if (!duration_parse(words[i], &t->interval_ms) ||
			   t->interval_ms < INTERVAL_MIN_MS || t->interval_ms > INTERVAL_MAX_MS) {
			snprintf(why, sizeof why,
				"--interval: '%.64s' is not a time of 100ms to 1h", words[i]);
			return usage_error(why);
		}
	}
	return 0;
}

static bool lacks_memory(struct top *t)
{
	t->no_memory = true;
	return false;
}

/* Write what the nodes have told. False: it cannot be written any more. */
static bool show(struct top *t)
{
	t->text.len = 0;
	FILE *f = memory_text_open(&t->text);
	if (!f)
		return lacks_memory(t);
	bool is_whole = true;
	watch_lock(t->nodes);
	if (t->o->json)
		top_json(f, t->nodes);
	else
		is_whole = top_text(f, t->nodes, t->on_screen ? screen_rows() : 0,
			t->on_screen ? screen_room() : 0);
	t->nobody = !top_anybody(t->nodes);
	watch_unlock(t->nodes);
	if (!memory_text_close(f) || !is_whole)
		return lacks_memory(t);
	if (t->on_screen)
		return screen_draw((const char *)t->text.data, t->text.len);
	fwrite(t->text.data, 1, t->text.len, stdout);
	if (!t->o->json && !t->once)
		putchar('\n');
	return fflush(stdout) == 0 && !ferror(stdout);
}

/* False: it is to end. */
static bool wait_for_news(struct top *t, int64_t at_most_ms, bool is_asking)
{
	int ms = (int)(at_most_ms < INTERVAL_MAX_MS ? at_most_ms : INTERVAL_MAX_MS);

	if (!t->on_screen) {
		struct pollfd p = {.fd = t->nodes->news_fd, .events = POLLIN};

		(void)poll(&p, 1, ms);
		return true;
	}
	enum screen_event event = screen_wait(&t->screen, t->nodes->news_fd, ms);
	if (event == SCREEN_DRAW && !is_asking) /* other columns may fit now */
		return show(t);
	if (event == SCREEN_DRAW && t->text.len > 0)
		return screen_draw((const char *)t->text.data, t->text.len);
	return event != SCREEN_END;
}

/* Ask all nodes, and go on when they have answered. Whoever hangs is waited for once; before a
 * person, not even that long. */
static bool ask_all(struct top *t)
{
	int64_t patience_ms = t->o->timeout_ms;
	struct instant since = instant_now();
	if (t->on_screen && patience_ms > SCREEN_PATIENCE_MS)
		patience_ms = SCREEN_PATIENCE_MS;
	int64_t left_ms = patience_ms;

	watch_ask(t->nodes);
	while (!watch_done(t->nodes) && left_ms > 0) {
		if (!wait_for_news(t, left_ms, true))
			return false;
		left_ms = patience_ms - elapsed_ns(since) / NS_PER_MS;
	}
	/* Who is not through by now hangs, also where nothing is shown yet. */
	watch_lock(t->nodes);
	watch_unlock(t->nodes);
	return true;
}

static bool rest(struct top *t, struct instant since)
{
	int64_t left_ms;

	while ((left_ms = t->interval_ms - elapsed_ns(since) / NS_PER_MS) > 0) {
		if (!wait_for_news(t, left_ms, false))
			return false;
		(void)watch_done(t->nodes);
	}
	return true;
}

/* Until somebody wants the end, or nobody can read it any more. */
static void watch(struct top *t)
{
	for (bool first = true;; first = false) {
		struct instant since = instant_now();

		if (!ask_all(t))
			return;
		/* There are no rates yet: that is for people who wait. */
		if ((!first || t->on_screen) && (!show(t) || t->once))
			return;
		if (!rest(t, since))
			return;
	}
}

int top_program(const struct options *o, int n, char **words)
{
	static struct watched nodes;
	struct top t = {.o = o, .nodes = &nodes, .interval_ms = INTERVAL_DEFAULT_MS};
	int r = take_words(&t, n, words);

	if (r)
		return r;
	nodes.wants_hot = nodes.takes_slow = true;
	enum status status = watch_open(&nodes, o);
	if (status != STATUS_DONE)
		return status;
	t.on_screen = !o->json && !t.once && screen_possible();
	r = t.on_screen ? screen_open(&t.screen) : 0;
	if (r == 0)
		r = watch_start(&nodes);
	if (r == 0)
		watch(&t);
	if (t.on_screen)
		screen_close(&t.screen);
	buf_fini(&t.text);
	if (t.no_memory)
		r = -ENOMEM;
	if (r < 0) {
		fprintf(stderr, "locker: %s\n", r == -EAGAIN ? "out of threads" : strerror(-r));
		return STATUS_UNSURE;
	}
	return t.once && t.nobody ? STATUS_UNREACHABLE : STATUS_DONE;
}
