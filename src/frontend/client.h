/* The RESP side of a shard: what client.c, the command files, reply*.c and gather.c share.
 *
 *   client.c         connections: parse, fairness, back-pressure, time limits
 *   admission.c      who may connect
 *   endings.c        connections that end: what they asked for is finished first
 *   presence.c       who waits may be gone with his machine: then no lock is left to him
 *   oversize.c       requests that are too large: answered, and skipped
 *   login.c          who a connection is
 *   rights.c         what it may do to which keys
 *   commands.c       the table of commands, arguments, dispatch
 *   *_commands.c     the handlers
 *   command_call.c   operations in flight: to the shard of their key and home again
 *   op_mail.c        operations and results as mail between threads
 *   setnodes_call.c  SETNODES: to the control thread and home again
 *   gather.c         questions to every shard
 *   walk.c           SCAN and LOCKS, a part of one shard's table at a time
 *   hot_command.c    HOT: the keys with the most to do; shard/state/hot.c counts them
 *   times_command.c  TIMES: how long locks took; shard/state/times.h counts
 *   command_info.c   the replies of INFO, NODES and STATS
 *   command_docs.c   the reply of COMMAND DOCS
 *   script*.c        scripts of lock libraries, read as one operation each
 *   guests.c         callers in the same process
 *   reply.c          results to bytes; reply_ring.c keeps replies in request order
 *   waiting.c        why too few masters vote, where a start is the reason
 *   lock_log.c       --log-locks
 *
 * Owner: the shard thread. */
#pragma once

#include "acl/acl.h"
#include "base/log.h"
#include "base/sha256.h"
#include "frontend/frontend.h"
#include "transport/links.h"
#include "wire/decimal.h"
#include "wire/resp.h"

/* What clients are told to be speaking to, by INFO and HELLO. From 8.4 on StackExchange.Redis
 * releases and extends by DELEX and SET IFEQ, which are served; before it does so by WATCH and
 * MULTI, which are not. */
#define REDIS_VERSION "8.4.0"

enum {
	/* Of connections that were held up, in one loop. Each ends with a send: more would pile up
	 * completions before those of new requests. */
	LOOP_TURNS_MAX = 128,
	TURN_COMMANDS_MAX = 64, /* of one connection before others have their turn */
	TURN_BYTES_MAX = 16 * 1024,
	AHEAD_MAX = ENGINE_PREFETCH_MAX, /* requests parsed before the first of them runs */
	FAIR_UNFINISHED = 64,            /* of one connection, while half of all calls are in use */
	SLOT_ROOM_BYTES = 112,           /* the answer to LOCK fits */
	PENDING_MAX = 16384,             /* replies of one connection not yet in its output */
	WAITS_MAX = 1024,                /* of one connection: LOCK WAIT, WAITFOR, WAITRELEASE */
	LINES_MAX = 16384,               /* of one connection: LOCK WAIT ASYNC */
	WAITS_SPARE = 16,                /* a 16th of all calls is not for those that wait */
	OVERRUN_MAX = 4096,              /* observers that one loop stops */
	OBSERVERS_MAX = 1024,            /* of one connection: keys */
	PARTIAL_MAX_MS = 10 * 1000,      /* a request must be whole by then */
	CALLS_CHUNK = 256,
	CALL_INDEX_BITS = 24,
	PATTERN_MAX_BYTES = 256,
	CALL_NOTE_MAX_BYTES = 512,
	TEXT_SHOWN_BYTES = 64, /* of a key or value, in the log */
	TEXT_SHOWN_MAX_BYTES = 4 * TEXT_SHOWN_BYTES + 4,
	COMMANDS_MAX = 96,
	COMMAND_HASH_SIZE = 256,
	LIB_MAX_BYTES = 63,
	NONMEMBERS_SHOWN = 16,  /* in NODES and INFO; more than a few at once are not meant to be */
	ERROR_MAX_BYTES = 1024, /* any reply without user bytes, encoded; larger ones are CMD_BIG */
	/* Of a connection that has to log in, and has not. */
	STRANGER_MAX_MS = 10 * 1000,
	STRANGER_MAX_BYTES = 4096, /* of a request that is not whole, and of answers not yet read */
	AUDITS_MAX = 64,
	RIGHTS_NAME_BYTES = 64,
	LOGIN_WHO_BYTES = 256,
};

enum block {
	BLOCK_NONE,
	BLOCK_TURN,   /* on clients.ready: goes on in clients_work() */
	BLOCK_CALL,   /* until one of its own commands is done */
	BLOCK_WALK,   /* on walkers.waiting */
	BLOCK_OUTPUT, /* on clients.slow: until enough of its output is sent */
};

/* op_look_first() */
enum look : uint8_t {
	LOOK_NONE,
	LOOK_ASKED,
	LOOK_DONE, /* conn.looked */
};

/* One reply that is not in the output yet. */
struct slot {
	/* Encoded, while replies before it are missing; here, if they are at most SLOT_ROOM_BYTES.
	 */
	union {
		uint8_t room[SLOT_ROOM_BYTES];
		uint8_t *data;
	};
	uint32_t data_bytes;
	uint32_t key_hash;
	uint16_t parts_left; /* of a command with several keys */
	uint16_t sum;
	uint8_t failed; /* enum outcome of the first part that failed */
	bool done, has_key, barrier;
};

struct client_conn {
	struct list all;        /* clients.conns */
	struct list reserved;   /* clients.reserved, while only_looks */
	bool only_looks;        /* in a reserved place: admission.c */
	struct list waiting;    /* clients.ready, clients.slow or walkers.waiting */
	struct list partial;    /* clients.partial */
	struct list calls;      /* that are to be answered */
	struct list in_line;    /* LOCK WAIT ASYNC: that are to be told by a push */
	struct list observing;  /* OBSERVE: that stay */
	struct call **observed; /* the same by the hash of the key; NULL until the first one */
	struct list in_sweep;   /* clients.sweep */
	uint64_t spent_loop;  /* in it a long command has ended its turn, also for further input */
	uint64_t probed_mclk; /* presence.c has its machine probed since then; 0: not */
	struct link *link;
	enum block blocked;
	bool resp3;
	bool closing;   /* the env was told; nothing is written any more */
	bool quit;      /* close once the last reply is in the output; parse no more */
	bool said_quit; /* the client has sent QUIT */
	bool finished;  /* on clients.slow: close once its output is sent */
	bool barrier;   /* an unfinished command holds up all others */
	bool ending;    /* no more input comes: close once what was received is done and answered */
	bool killed;    /* the node has ended its input */
	bool gave_up;   /* it has closed long after a wait began, and has most likely exited */
	bool feeding;   /* inside client_data() */
	bool resumed;   /* its next input is what was kept */
	bool overtakes; /* replies leave as pushes, until the head has passed overtake_slot */
	enum look look;
	struct result looked;
	uint8_t looked_digest[SHA256_BYTES]; /* of its value */
	/* Reply slots: [head, tail), numbers grow for ever, capacity is a power of two. */
	struct slot *slots;
	struct busy *busy; /* reply_ring.c */
	uint32_t slots_cap, head, tail;
	uint32_t unfinished;
	uint32_t overtake_slot; /* of the last OVERTAKE */
	uint32_t waits, lines, observers;
	uint32_t away;        /* commands that another thread answers at once */
	struct list corked;   /* clients.corked: its output waits for those answers, ... */
	uint64_t corked_mclk; /* ... since then, ... */
	uint32_t corked_tail; /* ... but only for the slots before this one */
	size_t held_bytes;    /* in slots */
	uint64_t opened_mclk, active_mclk, partial_mclk;
	uint64_t heard_mclk;  /* input has come then, or later */
	uint64_t parted_mclk; /* the node stops, and the client was told the end of the stream */
	uint32_t skip_args;   /* of a request that was too large: still to be dropped */
	uint64_t skip_bytes;  /* of its argument that is coming */
	uint64_t multi_mclk;  /* MULTI was refused then: nothing runs until EXEC; 0: it was not */
	/* login.c */
	const struct acl_user *user; /* NULL: a stranger, or there are no users */
	bool by_tls;
	uint16_t cert_names_bytes;
	char *cert_names;       /* what its certificate calls it, each with a NUL behind it */
	struct list stranger;   /* clients.strangers */
	uint64_t stranger_mclk; /* since then */
	uint16_t rights;        /* enum right; 0: it may do nothing */
	uint8_t password;       /* which of the user's it came with, or ACL_NO_PASSWORD */
	uint8_t failures;       /* to log in, in a row */
	const char *last_command;
	uint8_t name_bytes, lib_name_bytes, lib_ver_bytes;
	uint8_t addr_bytes; /* of link->addr */
	char name[CLIENT_NAME_MAX_BYTES + 1];
	char lib_name[LIB_MAX_BYTES + 1];
	char lib_ver[LIB_MAX_BYTES + 1];
};

/* An operation or question in flight, named by its tag:
 * thread (8 bits) | index (24 bits) | generation (32 bits). */
struct call {
	struct list in_conn;
	struct client_conn *conn; /* NULL: the client is gone */
	struct gather *gather;
	struct held *held; /* presence.c: granted, and not answered yet; or NULL */
	uint8_t *key;      /* OBSERVE, else NULL */
	char *note;        /* what the log is told once it has taken effect; NULL: nothing */
	union {
		uint64_t token;             /* CHECK */
		uint64_t asked_mclk;        /* waits or async, but not setnodes */
		struct call *next_observed; /* OBSERVE: in client_conn.observed */
	};
	uint32_t index, generation;
	uint32_t slot;
	uint32_t next_free;
	uint16_t shard;
	union {
		uint16_t key_bytes;  /* OBSERVE */
		uint8_t awaited_key; /* waits or async: a byte of its hash */
	};
	uint8_t reply; /* enum reply_kind */
	bool used, resp3, waits, part;
	bool away;            /* client_conn.away counts it */
	bool async;           /* LOCK WAIT ASYNC: a push instead of a slot */
	bool look;            /* no reply: for op_look_first() */
	bool setnodes;        /* the control thread answers, not an engine */
	bool changes_members; /* ... and may take minutes */
	bool ending;          /* endings.c has ended its wait */
	bool lost;            /* OBSERVE: that was the last event */
	bool of_lock;         /* the note is for --log-locks */
};

struct walkers {
	struct list waiting;
	const struct client_conn *called; /* the one that may begin in this loop; only compared */
	bool under_way;
	bool begun; /* in this loop */
};

struct ahead {
	struct resp_request request;
	size_t bytes;
	uint64_t hash; /* of its second word; 0: not known */
};

/* What login.c counts and logs. */
enum denied {
	DENIED_LOGIN,
	DENIED_COMMAND,
	DENIED_KEY,
	DENIALS,
};

/* The last line about one address, or several that share it. */
struct audit {
	uint64_t at_mclk; /* 0: never */
	uint32_t silent;  /* refusals since then */
};

struct starting; /* command_call.c */

struct clients {
	struct starting *starting; /* the operation that op_start() runs, or NULL */
	struct list conns, ready, slow, partial;
	struct list corked;    /* reply_ring.c: the longest here first */
	struct list strangers; /* login.c: likewise */
	uint32_t away; /* sum of client_conn.away, with the commands of closed connections */
	uint64_t denied[DENIALS];
	struct audit audits[AUDITS_MAX];
	char label[CLIENT_NAME_MAX_BYTES];
	struct list held_new, held; /* presence.c: grants, before and after the first look */
	uint64_t look_mclk;         /* the last look that is scheduled */
	struct list sweep; /* presence.c: all connections, the next one to be looked at first */
	uint64_t sweep_mclk;
	uint32_t sweep_left, probed;
	bool sweeps_dead;                    /* one of the following is true */
	bool had_dead_waiter[UINT8_MAX + 1]; /* by awaited_key; until the sweep is over */
	uint32_t n_conns;
	struct list reserved;          /* admission.c has these four */
	uint32_t n_reserved, n_placed; /* n_placed: where the node does not count */
	uint64_t refused;
	uint64_t commands, connections, probes, closed_slow;
	uint64_t http_said_mclk; /* 0: never */
	uint64_t drain_mclk;     /* the node stops since then */
	bool drain_again;        /* the last clients_drain() has left connections */
	struct call **chunks;
	uint32_t n_chunks, chunks_max, calls_used, calls_max, free_call, next_call;
	uint32_t observers, waits; /* of the calls; waits with ASYNC or without */
	struct walkers walkers;
	uint64_t loop;          /* counts them */
	uint32_t turn_commands; /* run in this turn; long ones count as several, and so do events */
	struct buf scratch;     /* a reply on its way to a slot */
	struct buf running;     /* the same, of the command that runs: it may step the engine, which
				   answers others */
	struct buf answer;      /* a text for gather */
	uint8_t lookup[COMMAND_HASH_SIZE]; /* index + 1 into commands[] */
	uint8_t name_bytes[COMMANDS_MAX];  /* of their names */
	const struct command *found;       /* for the last request, ... */
	uint64_t found_name;               /* ... by this name: commands.c */
	struct ahead ahead[AHEAD_MAX];
	uint32_t n_overrun;
	uint64_t overrun[OVERRUN_MAX]; /* observe_commands.c: tags to cancel after this loop */
};

/* What a handler is given. */
struct request {
	struct shard *s;
	struct clients *c;
	struct client_conn *conn;
	const struct command *command;
	bool inlined;  /* a plain line: only a walk may put it off */
	size_t bytes;  /* as it came */
	uint64_t hash; /* of argv[1], which is the key as a rule; 0: not known */
	uint32_t argc;
	const struct bytes *argv;
	struct buf *out; /* room for ERROR_MAX_BYTES and the bytes of the request; CMD_BIG: any */
};

enum run {
	RUN_DONE,    /* the reply is in rq->out */
	RUN_CLOSE,   /* likewise, and it is the last one */
	RUN_PENDING, /* the reply comes through its slot, or came already */
	/* From here on the command has not run. */
	RUN_WAIT,    /* nothing done: run it again when a command of this connection is done */
	RUN_CROWDED, /* nothing done: run it again in the next loop */
	RUN_WALK,    /* nothing done: run it again when it is this connection's turn to walk */
};

/* ---- admission.c ---- */
#define CLIENTS_FULL "ERR max number of clients reached"

/* A place for a new connection from @addr, which admission_leave() gives back; false: none is left.
 */
bool admission_enter(struct shard *s, struct client_conn *conn, const char *addr);
void admission_leave(struct shard *s, struct client_conn *conn);
/* May this command run in a reserved place? It may get an ordinary one here. */
[[gnu::cold]] bool admission_serves(
	struct shard *s, struct client_conn *conn, uint32_t argc, const struct bytes *argv);

enum command_flag {
	CMD_WRITE = 1 << 0,
	CMD_READ = 1 << 1,
	CMD_BIG = 1 << 2,     /* the reply may be longer than ERROR_MAX_BYTES plus the request */
	CMD_BARRIER = 1 << 3, /* runs when everything before it is done, and alone */
	CMD_BLOCKING = 1 << 4,
	CMD_ADMIN = 1 << 5,
};

struct command {
	const char *name; /* upper case */
	enum run (*run)(struct request *rq);
	uint8_t min, max; /* words, the name included */
	uint8_t flags;    /* enum command_flag */
	uint8_t key_first;
	int8_t key_last;
	uint16_t rights; /* enum right: all that it needs */
};

/* ---- client.c ---- */
/* Close now, dropping what is unsent (@flush: sending it first). handler.close() follows. */
void client_drop(struct shard *s, struct client_conn *conn, bool flush);
void client_out_of_memory(struct shard *s, struct client_conn *conn);
/* Its input waits for the reason given. */
void client_block(struct shard *s, struct client_conn *conn, enum block why);
/* A reply went to the output or a command got done: go on where that was awaited. */
void client_progress(struct shard *s, struct client_conn *conn);
size_t client_unsent_bytes(const struct client_conn *conn);
/* One line as CLIENT LIST has it, with LF. */
void client_describe(const struct shard *s, const struct client_conn *conn, struct buf *b);

/* ---- endings.c ---- */
/* The client has ended the connection, and all its answers are in the output. */
void client_close_when_sent(struct shard *s, struct client_conn *conn);
/* Close a connection that is ending if all its work is done. */
void client_settle(struct shard *s, struct client_conn *conn);
/* Take no more input, finish, close. The second time: close now. */
void client_finish(struct shard *s, struct client_conn *conn);
/* A grant under way is taken back: nobody would release it. */
void call_refuse_wait(struct shard *s, struct call *call);
/* The node stops, or nobody is there any more to be given something new. */
static inline bool client_is_ending(const struct shard *s, const struct client_conn *conn)
{
	return s->draining || conn->ending;
}

/* Do its commands wait until it has read earlier answers? A client that has closed only its
 * sending side still reads. */
static inline bool client_may_read_slowly(const struct shard *s, const struct client_conn *conn)
{
	return !s->draining && !conn->killed && !conn->link->unheard;
}

/* Of a connection on clients.slow: it waits for its client no longer. */
bool client_has_read_out(const struct shard *s, const struct client_conn *conn);

/* ---- presence.c ---- */
/* Answer this grant in presence_work(), or when the client's machine is heard. False: out of
 * memory. */
bool presence_hold(struct shard *s, struct call *call, const struct result *r);
void presence_forget(struct call *call);
/* It has not been heard for so long that its machine may be gone. */
bool presence_doubted(const struct shard *s, const struct client_conn *conn);
/* That may be so before the engine wants a receipt for a wait that begins now. */
bool presence_doubted_soon(const struct shard *s, const struct client_conn *conn);
/* Close the connections of this thread that wait for such a key, if their machines are gone. */
void presence_sweep_key(struct clients *c, uint8_t awaited_key);
void presence_leave(struct clients *c, struct client_conn *conn);
void presence_work(struct shard *s);
uint64_t presence_wait_ns(const struct shard *s);
/* ---- oversize.c ---- */
/* Answer a request that resp_parse() refuses because it is too large; false: it is broken. What is
 * to come of it is dropped by oversize_skip(), false: it goes on as no request does. */
[[gnu::cold]] bool oversize_begin(
	struct shard *s, struct client_conn *conn, const uint8_t *p, size_t len, size_t *ret_used);
[[gnu::cold]] bool oversize_skip(
	struct client_conn *conn, const uint8_t *p, size_t len, size_t *ret_used);

/* ---- login.c ---- */
/* What a connection may do that has not logged in, at first or after RESET. */
void login_begin(struct shard *s, struct client_conn *conn);
/* What the certificate of a new connection calls it, each name with a NUL behind it: it is the user
 * who has one of them. */
void login_by_certificate(struct shard *s, struct client_conn *conn, struct bytes names);
/* False: earlier commands of another user still run. */
bool login_may_change(const struct request *rq);
/* AUTH; @name NULL: it was not said. False: @rq is answered, return *ret_run. */
bool login(struct request *rq, const struct bytes *name, struct bytes password, enum run *ret_run);
/* A password has been used: none is left in the input. */
void login_wipe(struct bytes secret);
/* True if @conn has not logged in, and has left more answers unread than a stranger may. */
bool login_is_deaf_stranger(const struct client_conn *conn);
/* The stranger whose time is over, or NULL; then *ret_wait_ns becomes the time until there is one,
 * if that is less. */
struct client_conn *login_overdue(const struct shard *s, uint64_t *ret_wait_ns);
/* Count a refusal, and tell the log. */
[[gnu::cold]] void login_audit(
	struct shard *s, const struct client_conn *conn, enum denied why, const char *what);
/* `user/name`, so that nobody passes for another user by the name that he gives himself. Valid
 * until the next call. */
struct bytes login_label(struct clients *c, const struct client_conn *conn);
/* "user ops, client kit at 10.0.0.9:53122" */
void login_who(const struct client_conn *conn, char ret[LOGIN_WHO_BYTES]);

/* ---- rights.c ---- */
enum permission { MAY, MUST_LOG_IN, MAY_NOT_RUN, MAY_NOT_KEY };
enum permission rights_judge(uint16_t rights, const struct acl_user *user,
	const struct command *command, uint32_t argc, const struct bytes *argv);
/* The connection lacks a right that the command of @rq, or an unknown one, needs in general. True:
 * also in this case; @rq is answered. */
bool rights_refuse(struct request *rq);
/* May the lock of @key be changed, which was found in a script? False: @rq is answered. */
bool rights_cover_key(struct request *rq, struct bytes key);
/* "client|list" */
void rights_name(const struct command *command, uint32_t argc, const struct bytes *argv,
	char ret[RIGHTS_NAME_BYTES]);

/* ---- acl_commands.c ---- */
enum run acl_command(struct request *rq);

/* ---- commands.c ---- */
extern const struct command commands[];
extern const unsigned commands_count;
void commands_index(struct clients *c);
const struct command *command_find(const struct clients *c, struct bytes name);
/* @rq: all but command. Arguments are counted here. */
enum run command_run(struct request *rq);

bool arg_folds_to(const uint8_t *p, const char *upper, size_t len);
/* Most clients write in upper case. */
static inline bool arg_equals(struct bytes b, const char *upper, size_t len)
{
	return memcmp(b.p, upper, len) == 0 || arg_folds_to(b.p, upper, len);
}
/* @upper is the word in upper case; @b in any. */
static inline bool arg_is(struct bytes b, const char *upper)
{
	return b.len == strlen(upper) && arg_equals(b, upper, strlen(upper));
}
/* As Redis reads integers: no blanks, no leading zeros, no plus sign. */
static inline bool arg_int(struct bytes b, int64_t *ret)
{
	return decimal_parse(b.p, b.len, ret);
}
/* These answer the error themselves when they return false. */
bool arg_key(struct request *rq, unsigned i);
bool arg_value(struct request *rq, unsigned i);
bool arg_ttl(struct request *rq, unsigned i, int64_t unit_ms, uint32_t *ret_ms);
bool arg_number(struct request *rq, unsigned i, int64_t min, int64_t max, int64_t *ret);
bool lease_in_range(struct request *rq, int64_t ms, uint32_t *ret_ms);

enum run fail_syntax(struct request *rq);
enum run fail_arguments(struct request *rq, const char *subcommand);
enum run fail_subcommand(struct request *rq);
enum run reply_ok(struct request *rq);

/* Redis' glob: * ? [set] [^set] \x. At most text * pattern steps; patterns are limited to
 * PATTERN_MAX_BYTES by the callers. */
bool glob_match(struct bytes pattern, struct bytes text, bool ignore_case);
enum { TEXT_ADD_MAX_BYTES = 1024 };
/* Append formatted text, cut to that length. False: no room for that length, nothing added. */
[[gnu::format(printf, 2, 3)]] bool text_add(struct buf *b, const char *format, ...);

/* ---- op_mail.c ---- */
void op_mail_send(struct shard *s, unsigned to, const struct op_request *op);
/* Views in *ret point into @body. */
void op_mail_take(const struct shard *s, const void *body, size_t bytes, struct op_request *ret);
/* Does a request of @bytes have to wait, because too much mail waits for thread @to? @conn is NULL
 * for a caller in this process. */
bool mail_holds_up(
	const struct shard *s, const struct client_conn *conn, unsigned to, size_t bytes);
/* The same for one more command that may wait long. */
bool mail_holds_up_wait(
	const struct shard *s, const struct client_conn *conn, unsigned to, size_t bytes);
void result_mail_send(struct shard *s, unsigned to, const struct result *r);
void result_mail_take(const void *body, size_t bytes, struct result *ret);

/* ---- command_call.c ---- */
struct op_options {
	uint8_t reply;    /* enum reply_kind */
	uint64_t token;   /* CHECK; of REPLY_PLAN the replies */
	const char *note; /* as in struct call */
	bool async;       /* answer QUEUED id, and push the result */
};
/* Run @ev->op (key, values, options are set; the rest is filled in here). */
enum run op_start(struct request *rq, struct event *ev, struct op_options options);
/* All that waits on this connection with ASYNC leaves its lines. */
void async_cancel_all(struct shard *s, struct client_conn *conn);
/* What waits on this connection under that id leaves its line. False: there is no such. */
bool async_cancel(struct shard *s, struct client_conn *conn, uint64_t id);
/* READ QUORUM on behalf of a command that needs its answer (without the bytes) to go on. True: here
 * it is. False: return *ret_run; where that is RUN_WAIT the command runs anew when the answer is
 * there. Nothing else of the connection runs meanwhile. @to_add: the longest time that a master has
 * left, not the shortest. */
bool op_look_first(
	struct request *rq, struct bytes key, bool to_add, struct result *ret, enum run *ret_run);
/* OP_READ for each of argv[1..]; the reply is how many are held. */
enum run op_start_exists(struct request *rq);
/* NULL: as many are in flight as may be, or there is no memory. */
struct call *call_new(struct shard *s, struct client_conn *conn);
/* Answer that. */
enum run fail_no_call(struct request *rq);
/* Answer that too many calls are in flight. */
enum run fail_in_flight(struct request *rq);
/* The same for somebody in this process. */
struct call *call_new_guest(struct shard *s);
void call_free(struct clients *c, struct call *call);
/* The call of a tag, or NULL when it is no more. */
struct call *call_of_tag(struct shard *s, uint64_t tag);
uint64_t call_tag(const struct shard *s, const struct call *call);
/* The connection is going: nobody waits for its calls any more. */
void calls_abandon(struct shard *s, struct client_conn *conn);
void call_finish(struct shard *s, struct call *call, const struct result *r);
/* Tell the engine of a grant with a receipt whether its client hears of it. */
void call_taken(struct shard *s, struct call *call, bool heard);
void calls_free(struct clients *c);
/* Send @ev->op to the shard of @call, and tell it that nobody waits for that any more. */
void op_launch(struct shard *s, struct call *call, struct event *ev);
void op_cancel(struct shard *s, unsigned shard, uint64_t tag);

/* ---- setnodes_call.c ---- */
/* Ask the control thread for another set of nodes; it answers when all is done, or goes wrong. */
enum run setnodes_start(struct request *rq, const struct mail_setnodes *wanted);
/* For a question to the control thread, which answers by MAIL_SETNODES_DONE. NULL: return *ret_run.
 */
struct call *control_call_new(struct request *rq, enum run *ret_run);

/* ---- reply_ring.c ---- */
static inline bool pending_empty(const struct client_conn *conn)
{
	return conn->head == conn->tail;
}

static inline bool pending_full(const struct client_conn *conn)
{
	return conn->tail - conn->head >= PENDING_MAX;
}

static inline struct slot *pending_at(const struct client_conn *conn, uint32_t n)
{
	return &conn->slots[n & (conn->slots_cap - 1)];
}

/* A slot for an unfinished command; not when full. False: out of memory. */
bool pending_push(struct client_conn *conn, uint32_t *ret_slot);
void pending_set_key(struct client_conn *conn, uint32_t slot, uint32_t key_hash);
void pending_set_barrier(struct client_conn *conn, uint32_t slot);
/* Has the connection an unfinished command on this key? */
bool pending_busy(const struct client_conn *conn, uint32_t key_hash);
void pending_fini(struct client_conn *conn);
/* Where to write the reply of @slot, with room for @bound_bytes; then reply_close(). Between the
 * two nothing else may be replied. */
struct buf *reply_open(
	struct shard *s, struct client_conn *conn, uint32_t slot, size_t bound_bytes);
void reply_close(struct shard *s, struct client_conn *conn, uint32_t n, struct buf *b);
/* Until the replies that are missing now have left, push each reply as soon as it is ready. */
void replies_overtake(struct shard *s, struct client_conn *conn);
/* Send what is in the output, together with the answers that other threads are about to give. */
void reply_send(struct shard *s, struct client_conn *conn);
/* Send what has waited for such answers for too long, and when there is more of it. */
void replies_uncork(struct shard *s);
uint64_t replies_wait_ns(const struct shard *s);
/* Room for @bytes in the output; false: the connection was closed for reading too slowly. */
bool reply_room(struct shard *s, struct client_conn *conn, size_t bytes);

/* ---- reply.c ---- */
enum reply_kind {
	REPLY_LOCK,  /* map or null */
	REPLY_GRANT, /* UPDATE, EXTEND */
	REPLY_RELEASE,
	REPLY_BREAK, /* as RELEASE, but he who asks is not the holder */
	REPLY_SET,   /* OK or null */
	REPLY_SET_IFEQ,
	REPLY_DELETED, /* 1 or 0 */
	REPLY_VALUE,   /* READ, GET, WAITFOR */
	REPLY_HOLDER,
	REPLY_CHECK,
	REPLY_WAITRELEASE,
	REPLY_LAG,
	REPLY_TTL,
	REPLY_PTTL,
	REPLY_EXISTS,
	REPLY_VALUE_PTTL, /* array */
	REPLY_PLAN,       /* of a script: script_plan.h */
	REPLY_SCRIPT,     /* and an index into scripts[] */
};
size_t reply_bound_bytes(const struct result *r);
/* What is left for the client of a lease that lasts @remaining_ns here, rounded up and never 0: a
 * master keeps a lease a millisecond longer than it was asked for. */
static inline uint64_t lease_left_ms(uint64_t remaining_ns)
{
	return remaining_ns <= 2000000 ? 1 : (remaining_ns - 1) / 1000000;
}
/* @token: CHECK's. */
void reply_result(
	struct buf *b, bool resp3, enum reply_kind kind, uint64_t token, const struct result *r);
/* waiting.c: to the error that begins at @from, if it comes of a start after which too few masters
 * vote yet: since when, and for how long at most. */
void reply_add_wait(const struct shard *s, struct buf *b, size_t from, const struct result *r);
/* Answer a command that goes no further than op_look_first(), with what that found. */
enum run reply_looked(
	struct request *rq, enum reply_kind kind, uint64_t token, const struct result *looked);
void reply_draining(struct buf *b);
/* To who would have to wait, or to be given a lock, when client_is_ending(). */
void reply_ending(const struct shard *s, struct buf *b);
void reply_no_copy(struct buf *b, bool of_one_key);

/* ---- handlers: lock_commands.c ---- */
enum run lock_command(struct request *rq);
enum run cancel_command(struct request *rq);
enum run update_command(struct request *rq);
enum run extend_command(struct request *rq);
enum run release_command(struct request *rq);
enum run read_command(struct request *rq);
enum run holder_command(struct request *rq);
enum run check_command(struct request *rq);
enum run waitfor_command(struct request *rq);
enum run waitrelease_command(struct request *rq);
enum run lag_command(struct request *rq);
/* [TOKEN n] as the only option, from argv[i]; it answers the error itself when it returns false. */
bool arg_token(struct request *rq, unsigned i, struct op_request *op);

/* ---- look_commands.c ---- */
enum run locks_command(struct request *rq);
enum run break_command(struct request *rq);
enum run stats_command(struct request *rq);
enum run shardinfo_command(struct request *rq);

/* ---- redis_commands.c ---- */
enum run set_command(struct request *rq);
enum run get_command(struct request *rq);
enum run exists_command(struct request *rq);
enum run ttl_command(struct request *rq);
enum run pttl_command(struct request *rq);
enum run delifeq_command(struct request *rq);
enum run delex_command(struct request *rq);
enum run scan_command(struct request *rq);
enum run del_command(struct request *rq);
/* @prefixes with commas between; * is any; NULL: none. */
bool has_prefix(struct bytes key, const char *prefixes);
enum run refused_delete_command(struct request *rq);
enum run refused_expire_command(struct request *rq);
enum run refused_set_command(struct request *rq);
enum run refused_cluster_command(struct request *rq);
/* Does SET NX of this key mean LOCK IDEMPOTENT? */
bool is_redlock_key(const struct shard *s, struct bytes key);

/* ---- lock_log.c ---- */
/* Printable, and no longer than a line of a log may be. */
void text_shown(struct bytes text, char ret[TEXT_SHOWN_MAX_BYTES]);
/* Note what the log is told of this lock when it is taken or given back. */
[[gnu::cold]] void lock_log_begin(
	const struct shard *s, struct call *call, const struct op_request *op);
/* The note of @call, now that @r is known. Its client may be gone. */
[[gnu::cold]] void call_tell_log(const struct call *call, const struct result *r);

/* ---- transaction_commands.c ---- */
enum run multi_command(struct request *rq);
enum run exec_command(struct request *rq);
enum run discard_command(struct request *rq);
enum run watch_command(struct request *rq);
enum run unwatch_command(struct request *rq);
/* True: the command follows a refused MULTI, and is answered. */
[[gnu::cold]] bool transaction_refuses(struct request *rq);

/* ---- script_commands.c ---- */
enum run eval_command(struct request *rq);
enum run evalsha_command(struct request *rq);
enum run eval_ro_command(struct request *rq);
enum run evalsha_ro_command(struct request *rq);
enum run script_command(struct request *rq);
/* Are the words of @command `script numkeys key...`? */
bool command_is_script(const struct command *command);

/* ---- observe_commands.c ---- */
enum run observe_command(struct request *rq);
enum run unobserve_command(struct request *rq);
void observer_result(struct shard *s, struct call *call, const struct result *r);
/* An event for an observer on thread @home. */
void observer_mail(struct shard *s, unsigned home, const struct result *r);
/* Steps the engine. */
void observers_cancel_overrun(struct shard *s);
/* All of this connection. Steps the engine. */
void observers_stop(struct shard *s, struct client_conn *conn);

/* ---- admin_commands.c ---- */
enum run ping_command(struct request *rq);
enum run overtake_command(struct request *rq);
enum run echo_command(struct request *rq);
enum run hello_command(struct request *rq);
enum run auth_command(struct request *rq);
enum run reset_command(struct request *rq);
enum run quit_command(struct request *rq);
enum run select_command(struct request *rq);
enum run client_command(struct request *rq);
enum run command_command(struct request *rq);
enum run command_docs(struct request *rq); /* command_docs.c */
enum run command_help(struct request *rq); /* command_docs.c: CLIENT HELP and the like */
enum run config_command(struct request *rq);
enum run time_command(struct request *rq);
enum run http_command(struct request *rq);
enum run info_command(struct request *rq);
enum run dbsize_command(struct request *rq);
enum run summary_command(struct request *rq);
enum run nodes_command(struct request *rq);
enum run setnodes_command(struct request *rq);
