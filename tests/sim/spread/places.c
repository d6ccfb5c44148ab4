/* Three ways to choose the three masters of each slot, beside one another: how evenly they share
 * the load, what moves when a node joins, and what two lost nodes stop. Means of many draws. */
#include "spread.h"

#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "base/hash.h"
#include "base/prng.h"

enum { KEPT = 3, NODES_MAX = 16, SLOTS_MOST = 1024, TOKENS = 16, DRAWS = 50 };

typedef uint8_t places[SLOTS_MOST][KEPT];

struct cluster {
	unsigned nodes, slots;
	uint64_t seed;
};

static bool has(const uint8_t masters[KEPT], unsigned n, unsigned node)
{
	for (unsigned i = 0; i < n; i++)
		if (masters[i] == node)
			return true;
	return false;
}

/* The nodes have tokens on a ring; a slot belongs to the three that follow it. */
static void by_ring(const struct cluster *c, places ret)
{
	uint64_t token[NODES_MAX][TOKENS];
	for (unsigned node = 0; node < NODES_MAX; node++)
		for (unsigned t = 0; t < TOKENS; t++)
			token[node][t] = hash_mix(c->seed + node, t);
	for (unsigned slot = 0; slot < c->slots; slot++) {
		uint64_t at = UINT64_MAX / c->slots * slot;
		for (unsigned n = 0; n < KEPT; n++) {
			uint64_t nearest = UINT64_MAX;
			for (unsigned node = 0; node < c->nodes; node++) {
				if (has(ret[slot], n, node))
					continue;
				for (unsigned t = 0; t < TOKENS; t++) {
					uint64_t away = token[node][t] - at;
					if (away < nearest) {
						nearest = away;
						ret[slot][n] = (uint8_t)node;
					}
				}
			}
		}
	}
}

/* Each node has a random number for each slot; the three highest have it. */
static void by_rendezvous(const struct cluster *c, places ret)
{
	for (unsigned slot = 0; slot < c->slots; slot++) {
		for (unsigned n = 0; n < KEPT; n++) {
			uint64_t highest = 0;
			for (unsigned node = 0; node < c->nodes; node++) {
				uint64_t weight = hash_mix(c->seed + node, slot);
				if (weight >= highest && !has(ret[slot], n, node)) {
					highest = weight;
					ret[slot][n] = (uint8_t)node;
				}
			}
		}
	}
}

/* Somebody writes down who has what. Each node that joins takes slots from those that have most. */
static void by_table(const struct cluster *c, places ret)
{
	unsigned load[NODES_MAX] = {c->slots, c->slots, c->slots};
	struct prng random;
	prng_seed(&random, c->seed);
	for (unsigned slot = 0; slot < c->slots; slot++)
		memcpy(ret[slot], (uint8_t[]){0, 1, 2}, KEPT);
	for (unsigned node = KEPT; node < c->nodes; node++) {
		while (load[node] < KEPT * c->slots / (node + 1)) {
			unsigned most = 0;
			for (unsigned other = 1; other < node; other++)
				most = load[other] > load[most] ? other : most;
			uint8_t *masters = ret[prng_below(&random, c->slots)];
			if (has(masters, KEPT, node) || !has(masters, KEPT, most))
				continue;
			*(uint8_t *)memchr(masters, (int)most, KEPT) = (uint8_t)node;
			load[most]--;
			load[node]++;
		}
	}
}

static const struct way {
	const char *name;
	void (*place)(const struct cluster *c, places ret);
} ways[] = {
	{"ring, 16 tokens a node", by_ring}, {"rendezvous", by_rendezvous}, {"table", by_table}};

/* In shares of 1. */
struct figures {
	double busiest; /* node, beside the mean */
	double moved;   /* of all copies, when a node joins */
	double stopped; /* of the slots, by the loss of two nodes; the worst pair */
};

static double moved(const struct cluster *c, const struct way *w, places before)
{
	static places after;
	struct cluster larger = {c->nodes + 1, c->slots, c->seed};
	unsigned new = 0;
	w->place(&larger, after);
	for (unsigned slot = 0; slot < c->slots; slot++)
		for (unsigned i = 0; i < KEPT; i++)
			new += !has(before[slot], KEPT, after[slot][i]);
	return (double)new / (KEPT * c->slots);
}

static struct figures look(const struct cluster *c, const struct way *w)
{
	static places masters;
	unsigned load[NODES_MAX] = {}, most = 0, worst = 0;
	CHECK(c->nodes < NODES_MAX && c->slots <= SLOTS_MOST);
	w->place(c, masters);
	for (unsigned slot = 0; slot < c->slots; slot++)
		for (unsigned i = 0; i < KEPT; i++)
			load[masters[slot][i]]++;
	for (unsigned a = 0; a < c->nodes; a++) {
		most = load[a] > most ? load[a] : most;
		for (unsigned b = 0; b < a; b++) {
			unsigned both = 0;
			for (unsigned slot = 0; slot < c->slots; slot++)
				both += has(masters[slot], KEPT, a) && has(masters[slot], KEPT, b);
			worst = both > worst ? both : worst;
		}
	}
	return (struct figures){(double)most * c->nodes / (KEPT * c->slots), moved(c, w, masters),
		(double)worst / c->slots};
}

/* The means of many draws. */
static struct figures mean(const struct way *w, unsigned slots, unsigned nodes)
{
	struct figures sum = {};
	for (uint64_t draw = 0; draw < DRAWS; draw++) {
		struct cluster c = {nodes, slots, draw << 32};
		struct figures f = look(&c, w);
		sum.busiest += f.busiest / DRAWS;
		sum.moved += f.moved / DRAWS;
		sum.stopped += f.stopped / DRAWS;
	}
	return sum;
}

void print_places(void)
{
	static const unsigned slots[] = {64, 1024};
	(void)printf("\n| 5, 7 and 15 nodes; placed by | slots | busiest node, beside the mean | "
		     "copies that "
		     "move when a node joins | slots that the worst two losses stop |\n"
		     "| --- | ---: | --- | --- | --- |\n");
	for (unsigned w = 0; w < 3; w++) {
		for (unsigned s = 0; s < 2; s++) {
			struct figures a = mean(&ways[w], slots[s], 5);
			struct figures b = mean(&ways[w], slots[s], 7);
			struct figures c = mean(&ways[w], slots[s], 15);
			(void)printf("| %s | %u | %.2f, %.2f, %.2f | %.0f, %.0f, %.0f %% | %.0f, "
				     "%.0f, %.0f %% |\n",
				ways[w].name, slots[s], a.busiest, b.busiest, c.busiest,
				100 * a.moved, 100 * b.moved, 100 * c.moved, 100 * a.stopped,
				100 * b.stopped, 100 * c.stopped);
		}
	}
}
