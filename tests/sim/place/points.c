/* The names of points: "RELEASE 2->3 #1" is the first RELEASE that node 2 sends to node 3,
 * "RELEASE-REPLY 3->2 #1" an answer, "node 2 tick #4" the fourth tick that node 2 has handled. */
#include "place.h"

#include <ctype.h>
#include <stdlib.h>

static const char *const letters[] = {[POINT_STORED - POINT_LETTER] = "config-stored",
	[CONFIG_NEWS] = "CONFIG-NEWS",
	[CONFIG_PREPARE] = "CONFIG-PREPARE",
	[CONFIG_PROMISE] = "CONFIG-PROMISE",
	[CONFIG_ACCEPT] = "CONFIG-ACCEPT",
	[CONFIG_ACCEPTED] = "CONFIG-ACCEPTED",
	[CONFIG_REFUSE] = "CONFIG-REFUSE"};
static const char *const ops[] = {[OP_LOCK] = "lock",
	[OP_UPDATE] = "update",
	[OP_EXTEND] = "extend",
	[OP_RELEASE] = "release",
	[OP_READ] = "read-local",
	[OP_READ_QUORUM] = "read",
	[OP_WAITFOR] = "waitfor",
	[OP_WAITRELEASE] = "waitrelease",
	[OP_LAG] = "lag",
	[OP_OBSERVE] = "observe"};
static const char *const events[] = {[EV_OP] = "op",
	[EV_CANCEL] = "cancel",
	[EV_TAKEN] = "taken",
	[EV_MSG] = "message",
	[EV_LINK] = "link",
	[EV_MISSED] = "missed",
	[EV_STATUS] = "status",
	[EV_CONFIG] = "config",
	[EV_SETTLED] = "settled",
	[EV_CEILING] = "ceiling",
	[EV_TICK] = "tick"};

static_assert((int)MSG_TYPE_MAX < (int)POINT_REPLY, "message types fit below POINT_REPLY");
static_assert(sizeof events / sizeof events[0] <= POINT_NONE - POINT_EVENT, "events fit");

static const char *name_in(const char *const *names, size_t n, unsigned i)
{
	return i < n ? names[i] : NULL;
}

#define NAME_IN(names, i) name_in(names, sizeof(names) / sizeof((names)[0]), i)

/* False: there is no such kind. */
static bool kind_text(unsigned kind, char ret[24])
{
	const char *name = NULL, *end = "";
	if (kind >= POINT_EVENT) {
		name = NAME_IN(events, kind - POINT_EVENT);
	} else if (kind >= POINT_OP) {
		name = NAME_IN(ops, kind - POINT_OP);
	} else if (kind >= POINT_LETTER) {
		name = NAME_IN(letters, kind - POINT_LETTER);
	} else {
		unsigned type = kind % POINT_REPLY;
		const struct msg m = {.type = (uint8_t)type};
		name = type >= 1 && type <= MSG_TYPE_MAX ? msg_name(&m) : NULL;
		end = kind >= POINT_REPLY ? "-REPLY" : "";
	}
	if (name == NULL)
		return false;
	(void)snprintf(ret, 24, "%s%s", name, end);
	return true;
}

const char *point_text(struct point p, char ret[POINT_TEXT_MAX])
{
	char kind[24];
	CHECK(kind_text(p.kind, kind));
	if (point_is_event(p))
		(void)snprintf(ret, POINT_TEXT_MAX, "node %u %s #%u", p.to, kind, p.nth);
	else
		(void)snprintf(ret, POINT_TEXT_MAX, "%s %u->%u #%u", kind, p.from, p.to, p.nth);
	return ret;
}

static bool parse_number(const char **at, const char *before, uint64_t most, uint64_t *ret)
{
	size_t len = strlen(before);
	if (strncmp(*at, before, len) != 0 || !isdigit((unsigned char)(*at)[len]))
		return false;
	char *end;
	*ret = strtoull(*at + len, &end, 10);
	*at = end;
	return *ret >= 1 && *ret <= most;
}

static bool parse_kind(const char **at, struct point *ret)
{
	size_t len = strcspn(*at, " ");
	char name[24];
	for (unsigned kind = 0; kind < POINT_KINDS; kind++)
		if (kind_text(kind, name) && strlen(name) == len && memcmp(name, *at, len) == 0) {
			ret->kind = (uint8_t)kind;
			*at += len;
			return true;
		}
	return false;
}

const char *point_parse(const char *text, struct point *ret)
{
	const char *at = text;
	uint64_t from = 0, to, nth;
	bool event = strncmp(at, "node ", 5) == 0;
	*ret = (struct point){};
	if (event && (!parse_number(&at, "node ", NODES_MAX, &to) || *at++ != ' '))
		return NULL;
	if (!parse_kind(&at, ret))
		return NULL;
	if (!event && (ret->kind >= POINT_STORED || !parse_number(&at, " ", NODES_MAX, &from) ||
			      !parse_number(&at, "->", NODES_MAX, &to)))
		return NULL;
	if (!parse_number(&at, " #", UINT16_MAX, &nth))
		return NULL;
	ret->from = (uint8_t)from;
	ret->to = (uint8_t)to;
	ret->nth = (uint32_t)nth;
	return at;
}
