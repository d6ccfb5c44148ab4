/* What a simulated node runs: the engine, the restart and the changes of members of one release. */
#pragma once

#include <stddef.h>

#include "engine/state/events.h"
#include "membership/members.h"
#include "node/restart.h"

struct engine;
struct lease;

/* As in engine/engine.h. */
struct engine_calls {
	size_t (*memory_bytes)(const struct engine_config *cfg);
	struct engine *(*init)(const struct engine_config *cfg, const struct engine_time *now,
		void *mem, size_t bytes);
	void (*step)(struct engine *e, const struct engine_time *now, const struct event *ev,
		struct effects *fx);
	uint64_t (*wait_ns)(const struct engine *e, const struct engine_time *now);
	uint64_t (*hlc)(const struct engine *e);
	void (*hlc_merge)(struct engine *e, uint64_t n);
	bool (*holds_nothing)(const struct engine *e, uint64_t *ret_top_n);
	void (*stats)(const struct engine *e, struct engine_stats *ret);
	void (*validate)(const struct engine *e);
};

/* What the checkers see of an engine. @hash: of a key. */
struct engine_views {
	const struct lease *(*entry)(const struct engine *e, uint64_t hash); /* NULL: none */
	uint64_t (*entries)(const struct engine *e);
	uint64_t (*sealed_n)(const struct engine *e, uint64_t hash); /* without an entry */
	bool (*votes)(const struct engine *e, uint64_t hash);
	bool (*reports)(const struct engine *e, uint64_t hash); /* to a master that restarts */
	bool (*in_sync)(const struct engine *e);                /* as in struct restart_news */
	bool (*lingers)(const struct engine *e);
	/* When this entry ends, the key is in doubt because of another instance. */
	bool (*doubt_follows)(const struct engine *e, const struct lease *l);
};

/* As in node/restart.h. */
struct restart_calls {
	void (*init)(struct restart *r, const struct restart_config *cfg);
	enum restart_action (*next)(
		struct restart *r, const struct restart_news *news, uint64_t *ret_n);
	void (*distrust)(struct restart *r);
	bool (*changed)(struct restart *r);
	uint64_t (*due_ns)(const struct restart *r);
};

/* As in membership/members.h. */
struct members_calls {
	size_t (*bytes)(void);
	typeof(members_init) *init;
	typeof(members_link) *link;
	typeof(members_learn) *learn;
	typeof(members_receive) *receive;
	typeof(members_progress) *progress;
	typeof(members_forget) *forget;
	typeof(members_tick) *tick;
	typeof(members_due_ns) *due_ns;
	typeof(members_set) *set;
	typeof(members_wants_write) *wants_write;
	typeof(members_written) *written;
	typeof(members_take_message) *take_message;
	typeof(members_take_result) *take_result;
	typeof(members_current) *current;
	typeof(members_peer) *peer;
	typeof(members_settled) *settled;
	typeof(members_follows) *follows;             /* NULL in the first release */
	typeof(members_may_be_behind) *may_be_behind; /* the same */
	typeof(members_must_stop) *must_stop;         /* the same */
};

struct release_code {
	const char *name;
	struct engine_calls engine;
	struct engine_views view;
	struct restart_calls restart;
	struct members_calls members;
};

/* Every release has these functions, under these names. */
#define RELEASE_CALLS                                                                              \
	.engine.memory_bytes = engine_memory_bytes, .engine.init = engine_init,                    \
	.engine.step = engine_step, .engine.wait_ns = engine_wait_ns, .engine.hlc = engine_hlc,    \
	.engine.hlc_merge = engine_hlc_merge, .engine.holds_nothing = engine_holds_nothing,        \
	.engine.validate = engine_validate,                                                        \
	.restart = {restart_init, restart_next, restart_distrust, restart_changed,                 \
		restart_due_ns},                                                                   \
	.members.bytes = members_bytes, .members.init = members_init,                              \
	.members.link = members_link, .members.learn = members_learn,                              \
	.members.receive = members_receive, .members.progress = members_progress,                  \
	.members.forget = members_forget, .members.tick = members_tick,                            \
	.members.due_ns = members_due_ns, .members.set = members_set,                              \
	.members.wants_write = members_wants_write, .members.written = members_written,            \
	.members.take_message = members_take_message, .members.take_result = members_take_result,  \
	.members.current = members_current, .members.peer = members_peer,                          \
	.members.settled = members_settled

/* The checkers read the entries of every release as a struct lease of this tree. */
#define RELEASE_ENTRIES_MATCH(promise, in_doubt, in_repair, not_live)                              \
	static_assert(offsetof(struct lease, token) == 0 && offsetof(struct lease, cid) == 8 &&    \
			      offsetof(struct lease, maxn) == 16 &&                                \
			      offsetof(struct lease, end_ns) == 24 &&                              \
			      offsetof(struct lease, flags) == 60 && (promise) == 0x1 &&           \
			      (in_doubt) == 0x80 && (in_repair) == 0x100 && (not_live) == 0x1c0,   \
		"view.entry has to translate the entries of the first release")

/* This tree. */
extern const struct release_code release_present;
/* Commit f9dea20. NULL: the build had no history to take it from. */
extern const struct release_code *const release_first;
