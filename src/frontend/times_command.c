/* TIMES: how long grants, waits and holds took, all shards together. */
#include "frontend/gather.h"

/* TIMES */
enum run times_command(struct request *rq)
{
	struct ask ask = {.question = ASK_TIMES};
	return gather_start(rq, &ask);
}

void times_answer(const struct shard *s, struct tally *t, struct buf *text)
{
	t->failed |= buf_append(text, &s->times, sizeof s->times) != 0;
}

static void add_up(struct times *to, const struct buf *text)
{
	struct times part;
	for (size_t at = 0; at < text->len; at += sizeof part) {
		memcpy(&part, text->data + at, sizeof part);
		for (unsigned kind = 0; kind < TIME_KINDS; kind++) {
			to->sum_ns[kind] += part.sum_ns[kind];
			for (unsigned i = 0; i < TIME_BUCKETS; i++)
				to->buckets[kind][i] += part.buckets[kind][i];
		}
	}
}

static void reply_histogram(
	const uint64_t buckets[TIME_BUCKETS], times_sum sum_ns, bool resp3, struct buf *b)
{
	unsigned used = TIME_BUCKETS;
	while (used > 0 && buckets[used - 1] == 0)
		used--;
	uint64_t count = 0;
	for (unsigned i = 0; i < used; i++)
		count += buckets[i];
	resp_map(b, resp3, 3);
	resp_bulk_str(b, "count");
	resp_int(b, (int64_t)count);
	resp_bulk_str(b, "sum-us");
	resp_int(b, (int64_t)(sum_ns / 1000 & INT64_MAX));
	resp_bulk_str(b, "buckets");
	resp_array(b, used);
	for (unsigned i = 0; i < used; i++)
		resp_int(b, (int64_t)buckets[i]);
}

void times_reply(const struct buf *text, bool resp3, struct buf *b)
{
	static const char *const names[TIME_KINDS] = {
		[TIME_GRANT] = "grant", [TIME_WAIT] = "wait", [TIME_HOLD] = "hold"};
	struct times all = {};
	add_up(&all, text);
	resp_map(b, resp3, TIME_KINDS);
	for (unsigned kind = 0; kind < TIME_KINDS; kind++) {
		resp_bulk_str(b, names[kind]);
		reply_histogram(all.buckets[kind], all.sum_ns[kind], resp3, b);
	}
}
