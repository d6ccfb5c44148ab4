#include "frontend/client.h"

#include <stdio.h>

#include "base/check.h"

/* COMMAND DOCS: what redis-cli shows while a command is typed, and its HELP. A syntax is written as
 * people read it; the reply is the tree that Redis makes of its own:
 *
 *   word      an argument
 *   WORD      itself
 *   [a b]     may be left out
 *   (a | b)   one of them
 *   a...      once or more often */

struct doc {
	const char *name, *syntax, *summary;
};

static const struct doc docs[] = {
	{"LOCK", "key value ttl-ms [WAIT ms [ASYNC]] [IDEMPOTENT]",
		"Take a lock; with WAIT stand in line for it. Null: held by another"},
	{"EXTEND", "key value ttl-ms [TOKEN n]",
		"Let a lock you hold end ttl-ms from now, never earlier than before"},
	{"UPDATE", "key value new-value [TOKEN n]", "Replace the value of a lock you hold"},
	{"RELEASE", "key value [TOKEN n]", "Give a lock back"},
	{"READ", "key [QUORUM]", "The value of a lock"},
	{"HOLDER", "key [QUORUM]", "Who holds a lock, and for how long"},
	{"CHECK", "key token", "1 if this is the token of the holder, else 0"},
	{"WAITFOR", "key timeout-ms", "Wait until a lock is held"},
	{"WAITRELEASE", "key timeout-ms", "Wait until a lock is free"},
	{"CANCEL", "id", "Leave a line that LOCK ... WAIT ms ASYNC stands in"},
	{"OVERTAKE", "", "Get the replies that wait behind a slow one as pushes"},
	{"LOCKS", "CURSOR n [PREFIX p] [COUNT n]", "All locks, page by page"},
	{"BREAK", "key TOKEN n", "Take a lock away from its holder"},
	{"OBSERVE", "key...", "Be told of all that happens to locks (RESP3)"},
	{"UNOBSERVE", "[key...]", "End OBSERVE, for all keys or these"},
	{"LAG", "", "Take and release a probe key: how long does it take?"},
	{"SUMMARY", "", "Leases, promises and waiters of this node"},
	{"NODES", "", "Masters, replicas, and how they are"},
	{"STATS", "", "Counters and gauges of this node"},
	{"HOT", "[COUNT n]", "The keys with the most operations and the longest lines"},
	{"TIMES", "", "How long grants, waits and holds took, as histograms"},
	{"SHARDINFO", "", "Slots and threads of this node"},
	{"SETNODES", "MASTERS id... [REPLICAS id...]", "Who votes and who copies from now on"},
	{"SET", "key value (NX (PX ms | EX seconds) | IFEQ old-value [(PX ms | EX seconds)])",
		"Take a lock (NX), or change one whose value you know (IFEQ)"},
	{"GET", "key", "The value of a lock, as this node's copy has it"},
	{"EXISTS", "key...", "How many of these locks are held"},
	{"TTL", "key", "Seconds that are left of a lease"},
	{"PTTL", "key", "Milliseconds that are left of a lease"},
	{"DELIFEQ", "key value", "Give a lock back: 1, or 0 if it is not held with this value"},
	{"DELEX", "key IFEQ value", "Give a lock back: 1, or 0 if it is not held with this value"},
	{"SCAN", "cursor [MATCH pattern] [COUNT n]", "Keys of locks, page by page"},
	{"DBSIZE", "", "How many locks are held"},
	{"EVAL", "script 1 key [arg...]", "Run a script of a lock library"},
	{"EVALSHA", "sha1 1 key [arg...]", "Run a script of a lock library by its digest"},
	{"SCRIPT", "(LOAD script | EXISTS sha1... | FLUSH)", "Scripts of lock libraries"},
	{"PING", "[message]", "Is this connection alive?"},
	{"ECHO", "message", "The message"},
	{"HELLO", "[protocol [AUTH user password] [SETNAME name]]", "Choose RESP2 or RESP3"},
	{"AUTH", "[user] password", "Log in"},
	{"ACL",
		"(WHOAMI | CAT [group] | LIST | GETUSER user | DRYRUN user command [arg...] | "
		"LOAD)",
		"Users and what they may do"},
	{"RESET", "", "Make the connection as it was at first"},
	{"QUIT", "", "Close the connection"},
	{"SELECT", "0", "There is one database"},
	{"CLIENT",
		"(ID | GETNAME | SETNAME name | SETINFO what value | INFO | LIST | "
		"KILL what value...)",
		"This connection and others"},
	{"COMMAND", "[(COUNT | LIST | INFO [name...] | DOCS [name...])]",
		"What commands there are"},
	{"CONFIG", "GET pattern...", "Settings of this node"},
	{"INFO", "[section...]", "State and figures of this node as text"},
	{"TIME", "", "The time of day of this node"},
};
enum { DOCS = sizeof docs / sizeof docs[0] };

struct part {
	const char *p, *end;
};

static struct part trim(struct part s)
{
	while (s.p < s.end && *s.p == ' ')
		s.p++;
	while (s.end > s.p && s.end[-1] == ' ')
		s.end--;
	return s;
}

/* Cut off what comes before the next @mark outside of brackets; false: there is nothing left. */
static bool next_part(struct part *rest, char mark, struct part *ret)
{
	unsigned depth = 0;
	*rest = trim(*rest);
	if (rest->p == rest->end)
		return false;
	const char *at = rest->p;
	for (; at < rest->end && (depth > 0 || *at != mark); at++)
		depth +=
			(unsigned)(*at == '[' || *at == '(') - (unsigned)(*at == ']' || *at == ')');
	*ret = trim((struct part){rest->p, at});
	rest->p = at < rest->end ? at + 1 : at;
	return true;
}

static unsigned count_parts(struct part rest, char mark)
{
	struct part one;
	unsigned n = 0;
	while (next_part(&rest, mark, &one))
		n++;
	return n;
}

static void write_text(struct buf *b, struct part s, bool lower)
{
	char text[64];
	size_t n = 0;
	for (; s.p < s.end && n < sizeof text; s.p++)
		text[n++] = (char)(lower && *s.p >= 'A' && *s.p <= 'Z' ? *s.p - 'A' + 'a' : *s.p);
	resp_bulk(b, bytes_of(text, n));
}

static struct part first_word(struct part s)
{
	while (s.p < s.end && (*s.p == '[' || *s.p == '('))
		s.p++;
	struct part word = s;
	for (word.end = s.p; word.end < s.end && strchr(" ])|.", *word.end) == NULL;)
		word.end++;
	return word;
}

static void write_items(struct buf *b, bool resp3, struct part items, char mark);

static void write_item(struct buf *b, bool resp3, struct part item)
{
	bool multiple = item.end - item.p > 3 && memcmp(item.end - 3, "...", 3) == 0;
	item.end -= multiple ? 3 : 0;
	bool optional = *item.p == '[';
	bool oneof = *item.p == '(';
	/* An alternative of several words is a group without brackets. */
	bool group = optional || oneof || count_parts(item, ' ') > 1;
	struct part name = first_word(item);
	bool token = !group && *name.p >= 'A' && *name.p <= 'Z';
	const char *type = oneof ? "oneof" : group ? "block" : token ? "pure-token" : "string";
	resp_map(b, resp3, 3U + token + group + (optional || multiple));
	resp_bulk_str(b, "name");
	write_text(b, name, true);
	resp_bulk_str(b, "type");
	resp_bulk_str(b, type);
	resp_bulk_str(b, "display_text");
	write_text(b, name, false);
	if (token) {
		resp_bulk_str(b, "token");
		write_text(b, name, false);
	}
	if (optional || multiple) {
		resp_bulk_str(b, "flags");
		resp_array(b, (size_t)optional + multiple);
		if (optional)
			resp_simple(b, "optional");
		if (multiple)
			resp_simple(b, "multiple");
	}
	if (group) {
		resp_bulk_str(b, "arguments");
		item.p += optional || oneof;
		item.end -= optional || oneof;
		write_items(b, resp3, item, oneof ? '|' : ' ');
	}
}

/* As deep as the table above has brackets. */
static void write_items(struct buf *b, bool resp3, struct part items, char mark)
{
	struct part one;
	resp_array(b, count_parts(items, mark));
	while (next_part(&items, mark, &one))
		write_item(b, resp3, one);
}

static void write_doc(struct buf *b, bool resp3, const struct doc *doc)
{
	struct part name = {doc->name, doc->name + strlen(doc->name)};
	struct part syntax = {doc->syntax, doc->syntax + strlen(doc->syntax)};
	write_text(b, name, true);
	resp_map(b, resp3, 4);
	resp_bulk_str(b, "summary");
	resp_bulk_str(b, doc->summary);
	resp_bulk_str(b, "since");
	resp_bulk_str(b, "1.0.0");
	resp_bulk_str(b, "group");
	resp_bulk_str(b, "lock");
	resp_bulk_str(b, "arguments");
	write_items(b, resp3, syntax, ' ');
}

static const struct doc *doc_of(struct bytes name)
{
	for (unsigned i = 0; i < DOCS; i++)
		if (arg_is(name, docs[i].name))
			return &docs[i];
	return NULL;
}

enum run command_docs(struct request *rq)
{
	bool resp3 = rq->conn->resp3;
	unsigned n = rq->argc == 2 ? DOCS : 0;
	for (unsigned i = 2; i < rq->argc; i++)
		n += doc_of(rq->argv[i]) != NULL;
	resp_map(rq->out, resp3, n);
	for (unsigned i = 0; i < DOCS && rq->argc == 2; i++)
		write_doc(rq->out, resp3, &docs[i]);
	for (unsigned i = 2; i < rq->argc; i++)
		if (doc_of(rq->argv[i]) != NULL)
			write_doc(rq->out, resp3, doc_of(rq->argv[i]));
	return RUN_DONE;
}

enum run command_help(struct request *rq)
{
	const struct doc *doc = doc_of(bytes_str(rq->command->name));
	char line[256];
	CHECK(doc != NULL);
	(void)snprintf(line, sizeof line, "%s %s", doc->name, doc->syntax);
	resp_array(rq->out, 2);
	resp_simple(rq->out, line);
	resp_simple(rq->out, doc->summary);
	return RUN_DONE;
}
