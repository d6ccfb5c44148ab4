/* /ready. A load balancer sends clients where it is 200, and whoever restarts nodes one by one goes
 * on to the next when it is: so a master is ready when it votes again, and not when the others
 * would grant its clients' locks without it. */
#include "http/report.h"

#include <inttypes.h>

static bool is(struct bytes text, const char *word)
{
	return bytes_eq(text, bytes_str(word));
}

/* Masters that vote in all slots, as this node sees them, in its epoch. The votes of those that are
 * @late do not count here. */
static int64_t voting(const struct resp_value *nodes, bool late)
{
	const struct resp_value *list = value_of(nodes, "nodes");
	int64_t n = 0;
	if (list == NULL)
		return 0;
	const struct resp_value *node = list + 1;
	for (int64_t i = 0; i < list->num; i++, node += node->size)
		n += is(text_of(node, "role"), "master") && is(text_of(node, "state"), "active") &&
		     number_of(node, "epoch") == number_of(nodes, "epoch") &&
		     (number_of(node, "late") == 1) == late;
	return n;
}

/* It may be this node that is behind: a full disk keeps it from taking a configuration. */
static bool knows_later_epoch(const struct resp_value *nodes)
{
	const struct resp_value *list = value_of(nodes, "nodes");
	const struct resp_value *node = list != NULL ? list + 1 : NULL;
	for (int64_t i = 0; list != NULL && i < list->num; i++, node += node->size)
		if (number_of(node, "epoch") > number_of(nodes, "epoch"))
			return true;
	return false;
}

bool ready_write(const struct report *r, struct buf *why)
{
	const struct resp_value *stats = r->about[TOPIC_STATS];
	const struct resp_value *nodes = r->about[TOPIC_NODES];
	struct bytes state = text_of(stats, "state"), role = text_of(stats, "member_role");
	int64_t slots = number_of(stats, "slots"), quorum = number_of(nodes, "quorum");
	int64_t votes = voting(nodes, false), late = voting(nodes, true);
	int64_t left_ms = number_of(stats, "vote_within_ms");
	if (is(role, "master") && !is(state, "active")) {
		put(why,
			"not ready: this master was started lately and votes in %" PRId64
			" of %" PRId64 " slots",
			number_of(stats, "slots_voting"), slots);
		if (left_ms > 0)
			put(why, "; in all after %" PRId64 " s at most", (left_ms + 999) / 1000);
	} else if (is(role, "replica") && !is(state, "active")) {
		put(why,
			"not ready: this replica has copied %" PRId64 " of %" PRId64
			" slots so far",
			number_of(stats, "slots_in_sync"), slots);
	} else if (votes < quorum) {
		put(why,
			"not ready: no lock can be granted: %" PRId64 " of %" PRId64
			" masters vote, and %" PRId64 " are needed",
			votes, number_of(stats, "masters"), quorum);
		if (late > 0)
			put(why, "; the links to %" PRId64 " more are too slow or silent", late);
		if (knows_later_epoch(nodes))
			put(why, "; this node lacks the latest configuration: if that lasts, see "
				 "its log");
	} else {
		put(why, "ready: %" PRId64 " of %" PRId64 " masters vote\n", votes,
			number_of(stats, "masters"));
		return true;
	}
	put(why, "\n");
	return false;
}
