#include <errno.h>

#include "client/internal.h"

/* What a node says unasked, of requests that stand. */

/* lock, number, answer */
static bool line_over(struct conn *conn, const struct resp_value *v)
{
	const struct resp_value *number = v + 2;

	if (v->num != 3 || number->type != RESP_INT)
		return false;
	struct request *r = standing_find(conn, (uint64_t)number->num);
	if (!r)
		return false; /* for a CANCEL is answered after the push that it crosses */
	if (r->unwanted)
		return request_crossed(conn->client, r, number + 1);
	int result = request_answer(conn->client, r, number + 1);
	if (result == -EAGAIN)
		conn_pass_over(conn, r);
	else if (result == -ENOLINK)
		conn_dial_anew(conn);
	return result != -EPROTO;
}

/* observe, key, event, value, token */
static bool read_news(const struct resp_value *v, struct bytes *ret_key, struct news *ret)
{
	static const char *const events[] = {"granted", "updated", "released", "expired", "lost"};
	size_t event = 0;

	if (v->num != 5 || v->size != 6 || v[2].type != RESP_BULK || v[3].type != RESP_BULK)
		return false;
	while (event < 5 && !bytes_eq(v[3].str, bytes_str(events[event])))
		event++;
	*ret_key = v[2].str;
	*ret = (struct news){.state = event < 2   ? NEWS_HELD
				      : event < 4 ? NEWS_FREE
						  : NEWS_LOST,
		.expired = event == 3,
		.value = v[4].str,
		.token = v[5].type == RESP_INT ? (uint64_t)v[5].num : 0};
	if (ret->token > BALLOT_MAX) /* it would be newer than all that follow */
		return false;
	return ret->state != NEWS_HELD ||
	       (v[4].type == RESP_BULK && v[4].str.len <= LOCKER_VALUE_MAX_BYTES && ret->token > 0);
}

static bool key_news(struct conn *conn, const struct resp_value *v)
{
	struct bytes key;
	struct news news;

	if (!read_news(v, &key, &news))
		return false;
	standing_tell(conn, key, &news);
	return true;
}

bool standing_push(struct conn *conn, const struct resp_value *v)
{
	if (v->num < 1 || v[1].type != RESP_BULK)
		return true;
	if (conn->lane == LANE_LINE && bytes_eq(v[1].str, bytes_str("lock")))
		return line_over(conn, v);
	if (conn->lane == LANE_OBSERVE && bytes_eq(v[1].str, bytes_str("observe")))
		return key_news(conn, v);
	return true; /* later versions may tell more */
}
