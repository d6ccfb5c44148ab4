/* One line per event on stderr: time, level, message. Thread-safe (one write(2) a line). */
#pragma once

#include <stddef.h>
#include <stdint.h>

enum log_level { LOG_ERROR, LOG_WARN, LOG_INFO, LOG_DEBUG };

/* Wall clock in microseconds since 1970, injected since clocks live in src/io; NULL: no time. */
void log_set_clock(uint64_t (*wall_us)(void));
void log_set_level(enum log_level level);
/* Put in front of every message, e.g. "node 1"; copied, at most 31 bytes. */
void log_set_prefix(const char *text);
/* From now on errors and warnings begin with their priority of syslog, which the journal takes off.
 */
void log_mark_priorities(void);
/* What a line of @level has to begin with; "" without log_mark_priorities(). */
const char *log_priority(enum log_level level);
/* "error", "warn" or "warning", "info", "debug", in any case: the level, or -1. */
int log_level_parse(const char *name);
const char *log_level_name(enum log_level level);

/* Where messages of one thread go instead: without time, prefix and line end. */
struct log_sink {
	void (*write)(void *context, enum log_level level, const char *message); /* NULL: nowhere */
	void *context;
	enum log_level level;
};
/* For the calling thread; @sink has to stay. NULL: to stderr again. */
void log_divert(const struct log_sink *sink);

/* Who else hears what goes to stderr, on the thread that says it; without time and prefix. NULL:
 * nobody. */
void log_set_listener(void (*hear)(const char *message));

/* Control bytes become '?': a log is read on terminals. log_at() does it to every message. */
void text_make_printable(char *text, size_t bytes);

[[gnu::format(printf, 2, 3)]] void log_at(enum log_level level, const char *format, ...);

#define log_error(...) log_at(LOG_ERROR, __VA_ARGS__)
#define log_warn(...)  log_at(LOG_WARN, __VA_ARGS__)
#define log_info(...)  log_at(LOG_INFO, __VA_ARGS__)
#define log_debug(...) log_at(LOG_DEBUG, __VA_ARGS__)
