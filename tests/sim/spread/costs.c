/* Messages and bytes of a lock, of a lost master and of a moved slot, counted between real engines.
 * A slot of a larger cluster is such an engine: its masters, and nodes that only coordinate. */
#include "spread.h"

#include <stdio.h>

#include "base/check.h"
#include "unit/cluster_fixture.h"

enum { LOCKS = 1000, KEPT = 3, FRAME = FRAME_HEADER_BYTES };

struct traffic {
	double messages, bytes;
};

static struct traffic seen;
static double one_report_bytes; /* what master 1 tells node 4 of its leases */

static bool count(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	uint8_t bytes[MSG_MAX_BYTES];
	struct buf b = {.data = bytes, .cap = sizeof bytes, .max = sizeof bytes};
	(void)f;
	CHECK(msg_encode(&b, m) == 0);
	seen.messages++;
	seen.bytes += (double)b.len;
	if (from == 1 && to == 4 && m->type == MSG_REPLY && m->req_type == MSG_SYNC)
		one_report_bytes += (double)b.len;
	return false;
}

static const char *key_of(unsigned i)
{
	static char key[17];
	(void)snprintf(key, sizeof key, "key:%012u", i);
	return key;
}

/* Of a lock and its release. @outside: a node coordinates that is no master. @lost: of the masters.
 */
static struct traffic lock_and_release(unsigned masters, bool outside, unsigned lost)
{
	struct fixture *f = fixture_new_masters(masters + outside, masters, NULL);
	unsigned at = outside ? masters + 1 : 1;
	for (unsigned i = 0; i < lost; i++)
		fixture_crash(f, masters - i);
	seen = (struct traffic){};
	f->lose = count;
	for (unsigned i = 0; i < LOCKS; i++) {
		fixture_lock_ok(f, at, key_of(i), "0123456789abcdef", 30000);
		CHECK(fixture_outcome(f, fixture_release(f, at, key_of(i), "0123456789abcdef")) ==
			OUT_OK);
		fixture_run_ms(f, 1);
	}
	f->lose = NULL;
	fixture_free(f);
	return (struct traffic){seen.messages / LOCKS, seen.bytes / LOCKS};
}

/* Bytes of a change of the masters, for each lease that they hold. */
static double change(struct fixture *f, struct engine_members *m, uint8_t joined, uint8_t left)
{
	seen = (struct traffic){};
	f->lose = count;
	fixture_change_masters(f, m, joined, left);
	f->lose = NULL;
	return seen.bytes / LOCKS;
}

static void print_moves(void)
{
	struct fixture *f = fixture_new_masters(4, KEPT, NULL);
	struct engine_members m = fixture_members(f, 1);
	for (unsigned i = 0; i < LOCKS; i++)
		fixture_lock_ok(f, 1, key_of(i), "0123456789abcdef", 60000);
	one_report_bytes = 0;
	double joins = change(f, &m, 4, 0), report = one_report_bytes / LOCKS;
	double leaves = change(f, &m, 0, 3);
	(void)printf("\n| a slot gets another master | bytes a lease |\n| --- | ---: |\n"
		     "| one master reports it to the new one | %.0f |\n"
		     "| a fourth master joins | %.0f |\n| one of the four leaves | %.0f |\n",
		report, joins, leaves);
	fixture_free(f);
}

static void row(const char *who, unsigned nodes, struct traffic t)
{
	/* Unpipelined, each message has a frame of its own. */
	(void)printf("| %s | %u | %.1f | %.0f | %.1f |\n", who, nodes, t.messages,
		t.bytes + t.messages * FRAME, 2 * t.messages / nodes);
}

static struct traffic mix(struct traffic a, struct traffic b, double share_of_a)
{
	return (struct traffic){a.messages * share_of_a + b.messages * (1 - share_of_a),
		a.bytes * share_of_a + b.bytes * (1 - share_of_a)};
}

void print_costs(void)
{
	static const unsigned sizes[] = {3, 5, 7, 15};
	struct traffic inside = lock_and_release(KEPT, false, 0);
	struct traffic outside = lock_and_release(KEPT, true, 0);
	(void)printf("| a lock and its release | nodes | messages | bytes | sent or received by "
		     "each node |\n"
		     "| --- | ---: | ---: | ---: | ---: |\n");
	for (unsigned i = 0; i < 4; i++)
		row("every node keeps the key", sizes[i], lock_and_release(sizes[i], false, 0));
	for (unsigned i = 1; i < 4; i++)
		row("three do, the client asks one of them", sizes[i], inside);
	for (unsigned i = 1; i < 4; i++)
		row("three do, the client asks any node", sizes[i],
			mix(inside, outside, (double)KEPT / sizes[i]));
	row("three do, one of them is lost", 5, lock_and_release(KEPT, false, 1));
	print_moves();
}
