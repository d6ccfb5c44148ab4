#include "frontend/gather.h"

/* HOT: the keys with the most operations, and the longest lines. Each shard names its own; a key
 * belongs to one of them, so whoever is first of all is first there. */

enum {
	HOT_COUNT = 10,
	HOT_COUNT_MAX = 32, /* with longest keys 38 KB: below the least --output-limit */
};
static_assert((int)HOT_COUNT_MAX <= (int)LINES_SHOWN_MAX, "the engine tells of as many");

/* Followed by the key. */
struct hot_row {
	uint64_t amount; /* thousandths of an operation a second, or waiters */
	uint32_t key_bytes;
	uint32_t in_line;
};

/* HOT [COUNT n] */
enum run hot_command(struct request *rq)
{
	struct ask ask = {.question = ASK_HOT, .count = HOT_COUNT};
	if (rq->argc > 1 && (rq->argc != 3 || !arg_is(rq->argv[1], "COUNT")))
		return fail_syntax(rq);
	if (rq->argc > 1 && !arg_count(rq, 2, HOT_COUNT_MAX, &ask))
		return RUN_DONE;
	return gather_start(rq, &ask);
}

static void add_row(
	struct tally *t, struct buf *text, bool in_line, uint64_t amount, struct bytes key)
{
	struct hot_row row = {.amount = amount, .key_bytes = key.len, .in_line = in_line};
	t->failed |=
		buf_append(text, &row, sizeof row) != 0 || buf_append(text, key.p, key.len) != 0;
}

void hot_answer(struct shard *s, const struct ask *ask, struct tally *t, struct buf *text)
{
	struct ranked keys[HOT_COUNT_MAX];
	struct line_item lines[HOT_COUNT_MAX];
	unsigned n = hot_top(&s->hot, s->now.mclk, ask->count, keys);
	for (unsigned i = 0; i < n; i++) {
		const struct hot_key *k = keys[i].what;
		add_row(t, text, false, keys[i].amount, bytes_of(k->key, k->key_bytes));
	}
	n = engine_lines(s->engine, ask->count, lines);
	for (unsigned i = 0; i < n; i++)
		add_row(t, text, true, lines[i].waiters, lines[i].key);
}

/* The first of all rows of one kind. */
static void reply_first(
	const struct ask *ask, const struct buf *text, bool in_line, bool resp3, struct buf *b)
{
	struct ranked first[HOT_COUNT_MAX];
	struct hot_row row;
	unsigned n = 0;
	for (size_t at = 0; at < text->len; at += sizeof row + row.key_bytes) {
		memcpy(&row, text->data + at, sizeof row);
		if (row.in_line == in_line)
			n = rank_put(first, n, ask->count, row.amount, text->data + at);
	}
	resp_array(b, n);
	for (unsigned i = 0; i < n; i++) {
		const uint8_t *at = first[i].what;
		memcpy(&row, at, sizeof row);
		resp_map(b, resp3, 2);
		resp_bulk_str(b, "key");
		resp_bulk(b, bytes_of(at + sizeof row, row.key_bytes));
		resp_bulk_str(b, in_line ? "waiters" : "per-second");
		if (in_line)
			resp_int(b, (int64_t)row.amount);
		else
			resp_double(b, resp3, (double)row.amount / 1000);
	}
}

void hot_reply(const struct ask *ask, const struct buf *text, bool resp3, struct buf *b)
{
	resp_map(b, resp3, 2);
	resp_bulk_str(b, "keys");
	reply_first(ask, text, false, resp3, b);
	resp_bulk_str(b, "lines");
	reply_first(ask, text, true, resp3, b);
}
