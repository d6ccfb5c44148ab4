/* The names of scenarios: "queue~3@12+" is variant 3 of "queue", in which nodes 1 and 2 run the
 * first release until they start again. */
#include "place.h"

#include <stdlib.h>

enum { NAME_MAX_BYTES = 64 };

const struct scenario *scenario_mixed(const struct scenario *s, uint16_t older, bool upgraded)
{
	static struct scenario mixed;
	static char name[NAME_MAX_BYTES];
	char nodes[NODES_MAX + 1] = "";
	for (unsigned id = 1; id <= NODES_MAX; id++)
		if (older >> id & 1)
			nodes[strlen(nodes)] = (char)('0' + id);
	(void)snprintf(name, sizeof name, "%s@%s%s", s->name, nodes, upgraded ? "+" : "");
	mixed = *s;
	mixed.name = name;
	mixed.older = older;
	mixed.upgraded = upgraded;
	return &mixed;
}

/* @rest is what follows the name of @s: nothing, @NODES or @NODES+. NULL: it is something else. */
static const struct scenario *with_older_nodes(const struct scenario *s, const char *rest)
{
	uint16_t older = 0;
	if (*rest == '@')
		while (*++rest >= '1' && *rest <= '0' + NODES_MAX)
			older |= (uint16_t)(1U << (*rest - '0'));
	bool upgraded = older != 0 && *rest == '+';
	rest += upgraded;
	if ((*rest != ',' && *rest != '\0') || rest[-1] == '@')
		return NULL;
	return older != 0 ? scenario_mixed(s, older, upgraded) : s;
}

static const struct scenario *last_of(const struct scenario *list)
{
	while (list[1].name != NULL)
		list++;
	return list;
}

const struct scenario *scenario_after(const struct scenario *s)
{
	static const struct scenario *const lists[] = {
		scenarios, queue_moments, recovery_moments, write_moments, NULL};
	for (unsigned i = 0; lists[i] != NULL; i++)
		if (s == last_of(lists[i]))
			return lists[i + 1];
	return s + 1;
}

const struct scenario *scenario_named(const char *name)
{
	size_t len = strcspn(name, "~@,");
	const char *rest = name + len;
	unsigned long variant = 0;
	if (*rest == '~') {
		char *end;
		variant = strtoul(rest + 1, &end, 10);
		rest = end;
		if (variant == 0 || variant > UINT32_MAX)
			return NULL;
	}
	for (const struct scenario *s = scenarios; s != NULL; s = scenario_after(s))
		if (strlen(s->name) == len && memcmp(s->name, name, len) == 0)
			return with_older_nodes(scenario_variant(s, (uint32_t)variant), rest);
	return NULL;
}
