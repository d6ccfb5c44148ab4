/* After the storm: everything works again, so every operation ends, no waiter is forgotten, no key
 * stays blocked, and nothing is left behind. */
#include "transport/peers.h"
#include "sim.h"

#include <inttypes.h>

static bool all_ended(struct world *w)
{
	for (unsigned i = 0; i < CALLS_MAX; i++) {
		const struct call *call = &w->call[i];
		if (call->state == CALL_FREE)
			continue;
		violation(w, RUN_STUCK, "never answered: kind %u key %u node %u", call->kind,
			call->key, call->node);
		return false;
	}
	return true;
}

/* A lease that outlives two rounds. */
static uint32_t short_ttl_ms(const struct world *w)
{
	return (uint32_t)(4 * (w->swarm.delay_ns + w->swarm.jitter_ns) / MS) + 15;
}

static void lock(struct world *w, unsigned i, unsigned node, unsigned k, uint64_t wait_ms)
{
	probe_lock(w, i, node, k, wait_ms, short_ttl_ms(w));
}

static bool raises_a_ceiling(const struct world *w)
{
	bool raises = false;
	for (unsigned id = 1; id <= w->nodes; id++)
		raises = raises || w->node[id].writing_n != 0 || w->node[id].asked_n != 0;
	return raises;
}

/* Changes with each ceiling that is stored. A quick write begins and ends between two looks. */
static uint64_t sum_of_ceilings(const struct world *w)
{
	uint64_t sum = 0;
	for (unsigned id = 1; id <= w->nodes; id++)
		sum += w->node[id].durable_n;
	return sum;
}

/* An answer may take its round, or the time of an operation where a ceiling has to be raised first,
 * and what it tells lasts from then on. */
static void run_round(struct world *w, unsigned i, uint64_t round_ns)
{
	const struct client *c = &w->client[i];
	uint64_t until = w->now + round_ns, slow = until + w->node[1].cfg.op_timeout_ms * MS;
	uint64_t ceilings = sum_of_ceilings(w);
	while (!w->over && w->now < until) {
		run_for(w, MS);
		if (raises_a_ceiling(w) || sum_of_ceilings(w) != ceilings)
			until = slow;
		if (until == slow && c->call >= CALLS_MAX)
			break;
	}
	while (!w->over && client_believes(w, c))
		run_for(w, MS);
}

/* Every node can lock every key. */
static void lock_everything(struct world *w, uint64_t round_ns)
{
	for (unsigned i = 0; i < w->keys * w->nodes && !w->over; i++) {
		unsigned node = 1 + i / w->keys, k = i % w->keys;
		lock(w, 0, node, k, 0);
		run_round(w, 0, round_ns);
		run_for(w, short_ttl_ms(w) * 5 / 4 * MS + 20 * MS);
		if (!w->over && w->client[0].outcome != OUT_OK)
			violation(w, RUN_STUCK,
				"blocked: key %u is free and node %u cannot lock it: "
				"outcome %u",
				k, node, w->client[0].outcome);
	}
}

/* Extended for as long as a master takes to get back what it missed. */
static void keep_until_healed(struct world *w, unsigned home, unsigned k, uint64_t round_ns)
{
	const struct engine_config *c = &w->node[1].cfg;
	uint64_t until = w->now + 3 * MS * c->attempt_ms + 8 * round_ns + SEC;
	while (w->now < until && !w->over) {
		probe_extend(w, 0, home, k);
		run_for(w, c->max_lease_ms * MS / 3);
	}
}

/* Held, with waiters at several nodes: each gets its turn, and who waits for news hears it. */
static void wait_in_line(struct world *w, uint64_t round_ns)
{
	unsigned waiters = w->clients < 6 ? w->clients - 1 : 5, k = (unsigned)below(w, w->keys);
	unsigned home = w->master[0];
	uint64_t wait_ms = 20000;
	lock(w, 0, home, k, 0);
	run_for(w, round_ns + 5 * MS);
	for (unsigned i = 1; i <= waiters && !w->over; i++) {
		if (i == 2 || (i == 3 && w->keys > 1)) {
			/* The release is seen at the holder's node, another lock at every node.
			 */
			bool held = i == 3;
			unsigned other = (k + 1) % w->keys;
			struct call *call = probe_ask(w, i, held ? w->master[below(w, w->n)] : home,
				held ? OP_WAITFOR : OP_WAITRELEASE, held ? other : k);
			if (call == NULL)
				return;
			call->wait_ms = wait_ms;
			call_send(w, call);
		} else {
			lock(w, i, 1 + (unsigned)below(w, w->nodes), k, wait_ms);
		}
	}
	run_for(w, round_ns);
	if (w->keys > 1 && !w->over) {
		/* Extended once: messages overtake one another here, and a CONFIRM that comes first
		 * is lost. */
		probe_lock(w, 0, home, (k + 1) % w->keys, 0, probe_longest_ms(w));
		run_for(w, w->node[1].cfg.attempt_ms * MS / 2);
		probe_extend(w, 0, home, (k + 1) % w->keys);
		run_for(w, round_ns / 4);
		/* The watcher's master may have refused the lock, and repairs only what lasts. */
		if (waiters >= 3 && w->client[3].outcome != OUT_OK &&
			probe_longest_ms(w) < 4 * w->node[1].cfg.attempt_ms)
			keep_until_healed(w, home, (k + 1) % w->keys, round_ns);
	}
	/* A lease each, and at worst a look a second for those whose hint comes from nobody. */
	run_for(w, waiters * (1300 * MS + short_ttl_ms(w) * MS + round_ns) + 60 * MS);
	for (unsigned i = 1; i <= waiters && !w->over; i++) {
		enum outcome o = w->client[i].outcome;
		bool late_watch = i == 2 && o == OUT_NOTLOCKED;
		if (o != OUT_OK && !late_watch)
			violation(w, RUN_STUCK, "lost waiter: client %u for key %u: outcome %u", i,
				k, o);
	}
}

/* Does client @i get the lock by @until? */
static bool is_served(struct world *w, unsigned i, uint64_t until)
{
	while (!w->over && w->client[i].outcome != OUT_OK && w->now < until)
		run_for(w, MS);
	return w->client[i].outcome == OUT_OK;
}

static uint64_t aborts_of(const struct world *w, unsigned id)
{
	return engine_counters(w->node[id].engine)->aborts;
}

/* Where round trips are long, a node may take the queue owner for silent, and its waiter try by
 * itself (protocol.md 2.9). True if node @id has taken a master for silent there since @then. */
static bool may_overtake(const struct world *w, unsigned id, uint64_t then)
{
	uint64_t round_trip_ns = 2 * (w->swarm.delay_ns + w->swarm.jitter_ns);
	return round_trip_ns > w->node[1].cfg.attempt_ms * MS / 4 && w->node[id].silence_at >= then;
}

/* First come, first served over all nodes: on streams, where no message overtakes another, and
 * where who is called can come before he is passed over. Who has the lock gives it up at its own
 * node, or lets it end. A waiter whose attempt was refused in its turn may be overtaken
 * (protocol.md 4). */
static void in_order(struct world *w, uint64_t round_ns)
{
	unsigned node[6] = {};
	uint64_t asked_at[6] = {};
	unsigned k = (unsigned)below(w, w->keys), n = w->clients < 6 ? w->clients : 6;
	/* Places are of hybrid clocks, which differ until the next heartbeat. */
	uint64_t gap_ns = HEARTBEAT_MS * MS + round_ns / 4, lease_ns = probe_longest_ms(w) * MS;
	if (!w->shard_level || w->swarm.delay_ns + w->swarm.jitter_ns > 10 * MS ||
		lease_ns < 2 * gap_ns)
		return;
	for (unsigned i = 0; i < n && !w->over; i++) {
		node[i] = 1 + (unsigned)below(w, w->nodes);
		asked_at[i] = w->now;
		probe_lock(w, i, node[i], k, 60000, probe_longest_ms(w));
		run_for(w, gap_ns);
		probe_extend(
			w, 0, node[0], k); /* who comes when it is free does not stand in line */
	}
	run_for(w, round_ns / 4);
	bool was_refused = false; /* the waiter before */
	for (unsigned i = 0; i < n && !w->over; i++) {
		uint64_t aborts = aborts_of(w, node[i]);
		if (!is_served(w, i, w->now + lease_ns * 5 / 4 + 2 * SEC))
			violation(w, RUN_STUCK, "lost waiter: client %u for key %u", i, k);
		else if (i > 0 && !was_refused && !may_overtake(w, node[i], asked_at[i]) &&
			 w->client[i].token < w->client[i - 1].token)
			violation(w, RUN_STUCK, "order: key %u went to client %u before client %u",
				k, i, i - 1);
		else if (client_believes(w, &w->client[i]))
			probe_release(w, i, node[i], k);
		was_refused = aborts_of(w, node[i]) != aborts;
	}
	run_for(w, round_ns);
}

/* Names without an entry, and who stood here for as long as it would have waited. */
static uint64_t kept_bytes(const struct engine *e)
{
	return (e->table.names.count + e->tickets.used + e->queues.n_observers) * ARENA_UNIT;
}

static void nothing_left(struct world *w)
{
	for (unsigned id = 1; id <= w->nodes && !w->over; id++) {
		struct engine *e = w->node[id].engine;
		struct engine_stats s;
		/* What the last step disposed of goes back with the next. */
		node_step(w, id, &(struct event){.type = EV_TICK}, -1);
		engine_stats(e, &s);
		if (s.ops != s.observers || s.waiters != 0 || s.leases != 0 || s.promises != 0 ||
			s.tombstones != 0 || s.shadows + s.staged + s.resync != 0 || s.healing ||
			e->repairs.used != 0 ||
			(!w->shard_level && e->table.arena.used_bytes > kept_bytes(e)))
			violation(w, RUN_STUCK,
				"left behind on node %u: %" PRIu64 " operations, %" PRIu64
				" waiters, %" PRIu64 " leases, %" PRIu64 " promises, %" PRIu64
				" tombstones, %" PRIu64 " shadows, %" PRIu64 " staged, %" PRIu64
				" resync, %u heals, healing %d, %" PRIu64 " bytes",
				id, s.ops, s.waiters, s.leases, s.promises, s.tombstones, s.shadows,
				s.staged, s.resync, e->repairs.used, s.healing,
				e->table.arena.used_bytes);
		observers_at_rest(w, id);
	}
}

/* Every master has it, and votes. */
static void all_hold(struct world *w, unsigned k, const char *when)
{
	for (unsigned i = 0; i < w->n && !w->over; i++) {
		unsigned id = w->master[i];
		const struct lease *l = lease_of(w, id, k);
		if (!node_votes(w, id, w->key[k].hash))
			violation(w, RUN_STUCK, "resync: node %u does not vote, %s", id, when);
		else if (l == NULL || !lease_is_live(l) || l->token != w->client[0].token)
			violation(w, RUN_STUCK, "resync: node %u lacks key %u, %s", id, k, when);
	}
	for (unsigned id = 1; id <= w->nodes && !w->over; id++) {
		const struct lease *l = is_replica(w, id) ? lease_of(w, id, k) : NULL;
		bool shows = l != NULL && lease_is_visible(l) && l->token == w->client[0].token;
		if (is_replica(w, id) && !shows)
			violation(w, RUN_STUCK, "copy: replica %u lacks key %u, %s", id, k, when);
	}
}

/* Locked while one master was away, or forgotten by one: it has it again soon, and votes. */
static void nothing_is_missed(struct world *w, uint64_t round_ns)
{
	const struct engine_config *c = &w->node[1].cfg;
	uint64_t step_ns = c->max_lease_ms * MS / 3;
	unsigned k = (unsigned)below(w, w->keys), home = w->master[0];
	unsigned away = w->master[1 + below(w, w->n - 1)];
	/* One of two alone grants nothing. */
	bool crash = chance(w, 500000) || w->n == 2;
	if (crash) {
		probe_lock(w, 0, home, k, 0, probe_longest_ms(w));
		run_for(w, step_ns);
		/* One that was raising its ceiling just then has missed it: with the one that
		 * crashes that would be two of three (seed 848001014). */
		keep_until_healed(w, home, k, round_ns);
		node_crash(w, away);
		run_for(w, MS);
		if (!w->node[away].up)
			node_start(w, away);
	} else {
		for (unsigned id = 1; id <= w->nodes; id++)
			w->cut[away][id] = w->cut[id][away] = !w->shard_level;
		/* A ceiling that is being raised just then, while one is away, is no quorum. */
		w->client[0].outcome = OUT_NOQUORUM;
		for (unsigned i = 0; i < 3 && !w->over && w->client[0].outcome != OUT_OK; i++) {
			run_for(w, 3 * MS * c->attempt_ms * i);
			probe_lock(w, 0, home, k, 0, probe_longest_ms(w));
			run_for(w, step_ns);
		}
		memset(w->cut, 0, sizeof w->cut);
	}
	keep_until_healed(w, home, k, round_ns);
	if (!w->over)
		all_hold(w, k, crash ? "after a crash" : "after a partition");
	if (!w->over)
		probe_release(w, 0, home, k);
	run_for(w, round_ns);
}

/* Rivals whose attempts came to nothing leave no promise standing. */
static void no_promise_stays(struct world *w, uint64_t round_ns)
{
	unsigned k = (unsigned)below(w, w->keys), rivals = w->clients < 6 ? w->clients : 6;
	for (unsigned i = 0; i < rivals && !w->over; i++)
		probe_lock(w, i, 1 + i % w->nodes, k, 0, probe_longest_ms(w));
	run_for(w, round_ns + 12 * MS * w->node[1].cfg.attempt_ms);
	for (unsigned id = 1; id <= w->nodes && !w->over; id++) {
		struct engine_stats s;
		engine_stats(w->node[id].engine, &s);
		if (s.promises != 0)
			violation(w, RUN_STUCK, "promise: node %u keeps one that nobody wants", id);
	}
	run_for(w, probe_longest_ms(w) * MS * 5 / 4 + 50 * MS);
}

/* Enough masters, whoever they are. */
static struct members_target last_target(struct world *w)
{
	uint16_t masters = 0, replicas = 0;
	unsigned n = 3 + (unsigned)below(w, 3);
	for (unsigned i = 0; i < 200 && count_bits(masters) < n && n <= w->nodes; i++)
		masters |= (uint16_t)(1u << (1 + below(w, w->nodes)));
	for (unsigned id = 1; id <= w->nodes; id++)
		if (count_bits(masters) < 3 || (!(masters >> id & 1) && chance(w, 400000)))
			*(count_bits(masters) < 3 ? &masters : &replicas) |= (uint16_t)(1u << id);
	replicas &= (uint16_t)~masters;
	return change_target(masters, replicas, true);
}

/* Every node knows the last configuration and acts by it; its masters are in sync. */
static void all_agree(struct world *w, const struct members_target *t)
{
	struct engine_stats s;
	for (unsigned id = 1; id <= w->nodes && !w->over; id++) {
		const struct node *n = &w->node[id];
		bool master = false, replica = false;
		n->release->engine.stats(n->engine, &s);
		for (unsigned i = 0; i < t->n_masters; i++)
			master = master || t->masters[i] == id;
		for (unsigned i = 0; i < t->n_replicas; i++)
			replica = replica || t->replicas[i] == id;
		if (n->config.epoch != w->top_epoch)
			violation(w, RUN_STUCK,
				"members: node %u is left in epoch %" PRIu64
				", the last is %" PRIu64,
				id, n->config.epoch, w->top_epoch);
		else if (master != is_master(w, id) || replica != is_replica(w, id))
			violation(w, RUN_STUCK, "members: node %u is not what it was to be", id);
		else if (master && n->synced_epoch != n->config.masters_epoch)
			violation(w, RUN_STUCK, "members: master %u is not in sync", id);
		else if (replica && s.lag_ns > SEC)
			violation(w, RUN_STUCK,
				"copy: replica %u has no whole copy, or %" PRIu64 " us old", id,
				s.lag_ns / 1000);
	}
}

enum { SETS_MAX = 8, SET_MAX_S = 60 };

static bool anybody_changes(const struct world *w)
{
	for (unsigned id = 1; id <= w->nodes; id++)
		if (w->node[id].asked)
			return true;
	return false;
}

/* Repeated, as its contract says, SETNODES comes to its end. False: nobody can change anything any
 * more, for too many have lost their files. Who joined last is active when it has looked through
 * its slots for what was granted meanwhile, one after the other (seed 901766). */
static bool settle_members(struct world *w, uint64_t round)
{
	/* An earlier change would go on when the last one has nothing to do (seed 2081933). */
	for (unsigned s = 0; s < SET_MAX_S * 10 && !w->over && anybody_changes(w); s++)
		run_for(w, 100 * MS);
	struct members_target t = last_target(w);
	bool done = false;
	for (unsigned i = 0; i < SETS_MAX && !done && !w->over; i++) {
		unsigned id = 1 + (unsigned)below(w, w->nodes);
		bool begun = change_ask(w, id, &t);
		for (unsigned s = 0; s < SET_MAX_S * 10 && !w->over; s++) {
			run_for(w, 100 * MS);
			if (!w->node[id].asked)
				break;
		}
		done = begun && w->node[id].done; /* not what it was told before (seed 21003528) */
	}
	if (!w->over && !done && epochs_stuck(w, 0))
		return false;
	if (!w->over && !done)
		violation(w, RUN_STUCK, "members: SETNODES never succeeds");
	run_for(w, 2 * SEC + w->node[1].cfg.slots * round / 4);
	if (!w->over)
		all_agree(w, &t);
	w->n = t.n_masters;
	memcpy(w->master, t.masters, t.n_masters);
	/* A SETNODES with nothing to do succeeds there, too. But each restart may take D_Q. */
	return !epochs_stuck(w, 0);
}

void liveness_check(struct world *w)
{
	const struct engine_config *c = &w->node[1].cfg;
	uint64_t attempt = c->attempt_ms * MS, lease = c->max_lease_ms * MS;
	uint64_t tomb = 5 * attempt; /* T_tomb = 4 kappa T_att */
	uint64_t round = 20 * (w->swarm.delay_ns + w->swarm.jitter_ns) + 50 * MS;
	faults_heal(w);
	for (unsigned i = 0; i < w->clients; i++)
		w->client[i].probe = true;
	/* What was put off to the end of a pause or a clog, then quarantines, slow clocks, writes
	 * of state files that had just failed. */
	run_for(w, 3 * lease + (lease > tomb ? lease : tomb) * 5 / 4 + 8 * SEC);
	if (w->over || !all_ended(w))
		return;
	if (w->churn && !settle_members(w, round))
		return;
	for (unsigned i = 0; i < w->n; i++)
		if (w->node[w->master[i]].restart.status != NODE_ACTIVE)
			violation(w, RUN_STUCK, "node %u never votes again", w->master[i]);
	run_for(w, lease * 5 / 4 + 4 * attempt);
	for (unsigned i = 0; i < w->clients; i++)
		w->client[i].belief.token = 0;
	check_all(w);
	lock_everything(w, round);
	if (!w->over && w->opt->mixed)
		spaced_upgrade(w, round);
	if (!w->over)
		wait_in_line(w, round);
	if (w->over || !all_ended(w))
		return;
	run_for(w, probe_longest_ms(w) * MS * 5 / 4);
	if (!w->over)
		in_order(w, round);
	if (!w->over && w->n > 1)
		nothing_is_missed(w, round);
	if (!w->over)
		spaced_check(w, round);
	if (!w->over && w->clients > 1)
		no_promise_stays(w, round);
	if (w->over || !all_ended(w))
		return;
	/* A link starts a comparison every 5 s at most (seed 2867, three shards). */
	run_for(w, (w->shard_level ? 7 : 2) * SEC + 6 * tomb);
	check_all(w);
	nothing_left(w);
}
