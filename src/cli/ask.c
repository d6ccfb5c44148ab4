#include "ask.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "login.h"

enum {
	VALUES_MAX = 16384, /* in one reply */
	TIMEOUT_MAX_MS = 12 * 3600 * 1000,
};

struct locker_client *client_open(
	const struct options *o, const char *nodes, enum status *ret_status)
{
	int64_t timeout_ms = o->timeout_ms < TIMEOUT_MAX_MS ? o->timeout_ms : TIMEOUT_MAX_MS;
	const struct locker_client_options options = {.nodes = nodes,
		.client_name = "",
		.connect_timeout_ms = timeout_ms,
		.answer_timeout_ms = timeout_ms,
		.call_timeout_ms = 2 * timeout_ms,
		.own_loop = true};
	struct locker_client *c;
	char why[256];

	enum locker_outcome outcome = locker_client_new(&options, &c);
	if (outcome == LOCKER_OK) {
		outcome = login_apply(c);
		if (outcome == LOCKER_OK)
			return c;
		(void)locker_client_free(c);
		if (outcome != LOCKER_MEMORY) {
			*ret_status = usage_error(LOGIN_UNUSABLE);
			return NULL;
		}
	}
	if (outcome == LOCKER_MEMORY) {
		*ret_status = report_failure(
			o, STATUS_UNSURE, "error", bytes_str(locker_outcome_sentence(outcome)));
		return NULL;
	}
	(void)snprintf(why, sizeof why,
		"cannot connect: '%.128s' is no list of HOST:PORT with ports of 1 to 65535", nodes);
	*ret_status = report_failure(o, STATUS_USAGE, "unreachable", bytes_str(why));
	return NULL;
}

void ask(struct locker_client *c, const struct locker_words *words, struct reply *r)
{
	size_t n, used;

	locker_answer_free(r->answer);
	(void)locker_ask(c, words, &r->answer);
	r->value = NULL;
	if (!r->room)
		r->room = calloc(VALUES_MAX, sizeof *r->room);
	if (!r->answer || !r->room) {
		fputs("locker: out of memory\n", stderr);
		exit(STATUS_UNSURE);
	}
	struct locker_bytes text = r->answer->reply;
	if (text.bytes > 0 &&
		resp_reply_parse(text.data, text.bytes, r->room, VALUES_MAX, &n, &used) == RESP_OK)
		r->value = r->room;
}

void ask_word(struct locker_client *c, const char *word, struct reply *r)
{
	const struct locker_bytes at = locker_text(word);
	const struct locker_words words = {.at = &at, .n = 1, .repeat = LOCKER_REPEAT_READ};

	ask(c, &words, r);
}

static void ask_page(struct locker_client *c, const char *prefix, unsigned count, int64_t cursor,
	struct reply *r)
{
	char cursor_text[24], count_text[24];

	(void)snprintf(cursor_text, sizeof cursor_text, "%" PRId64, cursor);
	(void)snprintf(count_text, sizeof count_text, "%u", count);
	const struct locker_bytes argv[] = {locker_text("LOCKS"), locker_text("CURSOR"),
		locker_text(cursor_text), locker_text("COUNT"), locker_text(count_text),
		locker_text("PREFIX"), locker_text(prefix)};
	const struct locker_words words = {.at = argv,
		.n = prefix ? 7 : 5,
		.repeat = LOCKER_REPEAT_READ,
		.same_node = cursor != 0};

	ask(c, &words, r);
}

const struct resp_value *ask_locks(struct locker_client *c, const char *prefix, unsigned count,
	int64_t *cursor, struct reply *r)
{
	ask_page(c, prefix, count, *cursor, r);
	if (count > 1 && reply_is_error(r, "LIMIT ")) /* long values, and a low --output-limit */
		ask_page(c, prefix, 1, *cursor, r);
	const struct resp_value *page = r->value;
	if (!page || page->type != RESP_ARRAY || page->num != 2 || page[1].type != RESP_INT ||
		page[2].type != RESP_ARRAY)
		return NULL;
	*cursor = page[1].num;
	return &page[2];
}

void reply_free(struct reply *r)
{
	locker_answer_free(r->answer);
	free(r->room);
	*r = (struct reply){};
}

bool reply_failed(const struct reply *r)
{
	return !r->value || r->value->type == RESP_ERR || r->value->type == RESP_BLOB_ERR;
}

bool reply_is_error(const struct reply *r, const char *word)
{
	const struct resp_value *v = r->value;
	size_t n = strlen(word);

	return v && v->type == RESP_ERR && v->str.len > n && memcmp(v->str.p, word, n) == 0;
}

enum status reply_report(const struct options *o, const struct reply *r)
{
	enum locker_outcome outcome = r->answer->outcome;
	char text[512];

	if (r->value)
		return report_error(o, r->value->str);
	if (outcome == LOCKER_USAGE || outcome == LOCKER_LIMIT)
		return report_failure(
			o, STATUS_USAGE, "error", bytes_str("the command is too large"));
	if (outcome == LOCKER_CONNECT || outcome == LOCKER_PROTOCOL || outcome == LOCKER_REFUSED ||
		outcome == LOCKER_MEMORY) {
		(void)snprintf(text, sizeof text, "cannot connect: %s", r->answer->message);
		return report_failure(o, STATUS_UNREACHABLE,
			outcome == LOCKER_REFUSED ? "refused" : "unreachable", bytes_str(text));
	}
	(void)snprintf(
		text, sizeof text, "%s; it is unknown whether it took effect", r->answer->message);
	return report_failure(o, STATUS_UNSURE, "unknown", bytes_str(text));
}
