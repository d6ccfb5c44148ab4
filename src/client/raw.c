#include <inttypes.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>

#include "client/raw.h"

#define WAIT_LONGEST_MS INT64_C(31536000000) /* a year */

/* ---- words ---- */

enum locker_outcome raw_new(const struct locker_words *words, struct raw **ret)
{
	size_t bytes = 0;

	if (words->n == 0 || words->n > ARGS_MAX || words->wait_at >= words->n ||
		words->wait_ms < 0 || words->wait_ms > WAIT_LONGEST_MS)
		return LOCKER_USAGE;
	for (size_t i = 0; i < words->n; i++) {
		if (words->at[i].bytes > 0 && !words->at[i].data)
			return LOCKER_USAGE;
		if (words->at[i].bytes > RESP_ARG_MAX_BYTES)
			return LOCKER_LIMIT;
		bytes += words->at[i].bytes;
	}
	struct raw *raw = malloc(sizeof *raw + words->n * sizeof raw->at[0] + bytes);
	struct answer *empty = raw ? answer_new((struct bytes){}) : NULL;
	if (!empty) {
		free(raw);
		return LOCKER_MEMORY;
	}
	*raw = (struct raw){.answer = empty,
		.repeat = words->repeat,
		.same_node = words->same_node,
		.wait_at = words->wait_at,
		.n = words->n};
	uint8_t *to = (uint8_t *)&raw->at[words->n];
	for (size_t i = 0; i < words->n; i++) {
		raw->at[i] = bytes_of(to, words->at[i].bytes);
		if (words->at[i].bytes > 0)
			memcpy(to, words->at[i].data, words->at[i].bytes);
		to += words->at[i].bytes;
	}
	*ret = raw;
	return LOCKER_OK;
}

void raw_free(struct raw *raw)
{
	if (raw)
		free(raw->answer);
	free(raw);
}

int raw_encode(const struct raw *raw, int64_t wait_ms, struct buf *out)
{
	struct bytes words[ARGS_MAX];
	char number[24];

	memcpy(words, raw->at, raw->n * sizeof words[0]);
	(void)snprintf(number, sizeof number, "%" PRId64, wait_ms);
	if (raw->wait_at > 0)
		words[raw->wait_at] = bytes_str(number);
	return resp_command(out, raw->n, words);
}

/* ---- replies ---- */

struct answer *answer_new(struct bytes reply)
{
	struct answer *a = calloc(1, sizeof *a + reply.len);

	if (!a)
		return NULL;
	a->seen = (struct locker_answer){.reply = {.data = a->reply, .bytes = reply.len},
		.node = a->node,
		.message = a->message};
	if (reply.len > 0)
		memcpy(a->reply, reply.p, reply.len);
	return a;
}

/* By number: another one of its name may be another node. */
static void name_node(int fd, char *ret, size_t bytes)
{
	struct sockaddr_storage a;
	socklen_t a_bytes = sizeof a;
	char host[64], port[8];

	if (getpeername(fd, (struct sockaddr *)&a, &a_bytes) == 0 &&
		getnameinfo((struct sockaddr *)&a, a_bytes, host, sizeof host, port, sizeof port,
			NI_NUMERICHOST | NI_NUMERICSERV) == 0)
		(void)snprintf(ret, bytes, strchr(host, ':') ? "[%s]:%s" : "%s:%s", host, port);
}

void raw_replied(struct locker_client *c, struct request *r, const struct locker_reply *reply)
{
	struct answer *a = answer_new(r->conn->reply);

	if (a) {
		free(r->raw->answer);
		r->raw->answer = a;
	} else {
		a = r->raw->answer;
		a->seen.reply.bytes = 0;
	}
	a->seen.outcome = reply->outcome;
	a->seen.age_ms = (instant_between_ns(r->sent_at, c->now) + NS_PER_MS - 1) / NS_PER_MS;
	memcpy(a->message, reply->message, sizeof a->message);
	name_node(r->conn->fd, a->node, sizeof a->node);
}

struct answer *raw_take_answer(struct request *r, const struct locker_reply *reply)
{
	struct answer *a = r->raw->answer;
	const char *message = reply->message;

	r->raw->answer = NULL;
	if (a->seen.outcome != reply->outcome) {
		/* "Nothing changed" is true of the last try alone. */
		if (a->seen.reply.bytes > 0 && strcmp(a->message, message) == 0)
			message = "an earlier try was not answered, and may have taken effect";
		a->seen.reply.bytes = 0;
	}
	a->seen.outcome = reply->outcome;
	if (reply->outcome == LOCKER_OK && a->seen.reply.bytes == 0) {
		a->seen.outcome = LOCKER_UNKNOWN;
		message = "no memory for the reply; the command may have taken effect";
	}
	a->seen.unsure = r->unsure;
	(void)snprintf(a->message, sizeof a->message, "%s", message);
	return a;
}
