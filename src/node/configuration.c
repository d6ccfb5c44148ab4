/* The register of the configuration (members.h) carried out: its messages, and what the shards and
 * people are told when another configuration comes into force. */
#include "node/internal.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/buf.h"
#include "base/check.h"
#include "base/log.h"

enum { ABSTENTION_ATTEMPTS = 20 /* then the log warns of it */ };

static_assert(sizeof((struct mail_setnodes_done){}.error) == MEMBERS_ERROR_MAX_BYTES, "fits");
static_assert(
	sizeof((struct mail_setnodes_done){}.steps) == MEMBERS_STEPS_MAX * sizeof(struct mail_step),
	"fits");
static_assert(sizeof((struct mail_change){}.text) == MEMBERS_TEXT_MAX_BYTES, "fits");

int configuration_init(struct node *n, const struct clocks *now)
{
	const struct members_config cfg = {
		.self = n->self.node,
		.forgetful = n->forgetful,
		.reg = n->state.reg,
		.attempt_ms = n->cfg.attempt_ms,
		.seed = n->seed,
	};
	n->members = calloc(1, members_bytes());
	if (n->members == NULL)
		return -ENOMEM;
	members_init(n->members, &cfg, now->mclk);
	members_follows(n->members, n->self.node, n->has_file);
	/* So that SETNODES can name the very node that it is sent to. */
	if (!member_addr_wildcard(n->self.peer_addr))
		members_link(n->members, now->mclk, n->self.node, true, n->self.peer_addr);
	for (unsigned i = 0; i < n->cfg.threads; i++)
		n->moved[i] = n->self.config.epoch;
	n->config_at = now->mclk;
	return 0;
}

/* ---- what people are told ---- */

enum { IDS_TEXT_BYTES = REPLICAS_MAX * 4 + 8 };

static void list_ids(const uint8_t *ids, unsigned n, char ret[IDS_TEXT_BYTES])
{
	size_t at = 0;
	(void)snprintf(ret, IDS_TEXT_BYTES, "%s", n == 0 ? "none" : "");
	for (unsigned i = 0; i < n && at < IDS_TEXT_BYTES; i++) {
		int k = snprintf(ret + at, IDS_TEXT_BYTES - at, "%s%u", i == 0 ? "" : ",", ids[i]);
		at += k < 0 ? 0 : (size_t)k;
	}
}

static void list_members(const struct member *members, unsigned n, char ret[IDS_TEXT_BYTES])
{
	uint8_t ids[REPLICAS_MAX];
	for (unsigned i = 0; i < n; i++)
		ids[i] = members[i].id;
	list_ids(ids, n, ret);
}

void configuration_log(const struct membership *m, const char *what)
{
	char masters[IDS_TEXT_BYTES];
	char replicas[IDS_TEXT_BYTES];
	list_members(m->masters, m->n_masters, masters);
	list_members(m->replicas, m->n_replicas, replicas);
	log_info("configuration %llu %s: masters %s (quorum %u), replicas %s",
		(unsigned long long)m->epoch, what, masters, m->n_masters / 2 + 1, replicas);
	if (m->n_masters % 2 == 0)
		log_warn("%u masters tolerate no more failures than %u would: an odd number is "
			 "better",
			m->n_masters, m->n_masters - 1);
}

static void log_roles(const struct membership *was, const struct membership *m)
{
	static const char *const texts[3][3] = {
		[ROLE_NONE] = {[ROLE_MASTER] = "has joined the masters",
			[ROLE_REPLICA] = "is a replica now"},
		[ROLE_MASTER] = {[ROLE_NONE] = "has departed: it was a master",
			[ROLE_REPLICA] = "has departed from the masters: it is a replica now"},
		[ROLE_REPLICA] = {[ROLE_NONE] = "has departed: it was a replica",
			[ROLE_MASTER] = "was promoted from a replica to a master"},
	};
	for (unsigned id = 1; id <= NODE_ID_MAX; id++) {
		enum role from = membership_role(was, (uint8_t)id);
		enum role to = membership_role(m, (uint8_t)id);
		if (from != to)
			log_info("node %u %s", id, texts[from][to]);
	}
}

/* The only master abstains: nobody else can end that (members.c). */
static void log_stuck(const struct membership *m, const struct members_register *reg)
{
	if (m->n_masters != 1 || reg->promised.n != BALLOT_MAX)
		return;
	log_warn("this node has lost its memory of the last changes: there may be a configuration "
		 "after %llu. It cannot change the members. If there is none, remove its state "
		 "file and start it with --join",
		(unsigned long long)m->epoch);
}

/* This master has no vote in the next change of the members. Once it is active it ends that by
 * itself, if it can. */
static void log_abstention(struct node *n, const struct clocks *now)
{
	const struct members_register *reg = &n->state.reg;
	bool master = membership_role(&reg->committed, n->self.node) == ROLE_MASTER;
	if (!master || reg->promised.n != BALLOT_MAX) {
		if (master && n->abstention_warn_at != 0)
			log_info("this master takes part in changes of the members again");
		n->abstention_warn_at = 0;
	} else if (n->abstention_warn_at == 0 || n->self.status != NODE_ACTIVE) {
		n->abstention_warn_at = now->mclk + MS * ABSTENTION_ATTEMPTS * n->cfg.attempt_ms;
	} else if (now->mclk >= n->abstention_warn_at) {
		log_warn("this master started without its present state file, and still takes no "
			 "part in the next change of the members. If a majority of the masters has "
			 "kept its files, make one while all are there: for example add a replica "
			 "and remove it. If not, or if the cluster began without --new-cluster, "
			 "its members "
			 "cannot be changed: only a new cluster helps (manual, Trouble)");
		n->abstention_warn_at = UINT64_MAX;
	}
}

/* ---- another configuration ---- */

static void adopt(struct node *n, const struct members_register *reg, const struct clocks *now)
{
	const struct membership *m = members_current(n->members);
	if (m->epoch == n->self.config.epoch)
		return;
	struct membership was = n->self.config;
	n->self.config = *m;
	n->config_at = now->mclk;
	configuration_log(m, "is in force");
	log_roles(&was, m);
	if (membership_role(m, n->self.node) == ROLE_MASTER)
		log_stuck(m, reg);
	if (m->max_lease_ms > n->cfg.max_lease_ms)
		voting_longer_lease(n, m->max_lease_ms);
	control_tell_all(n, MAIL_CONFIG, m, sizeof *m);
	peering_retarget(n->peering);
	voting_role(n, &was, now);
}

/* A change that this node has missed while it moved lists it where it was. */
static void keep_own_address(struct node *n, const struct clocks *now)
{
	const struct member *own = membership_find(&n->self.config, n->self.node);
	if (n->self.moved && own != NULL && strcmp(own->addr, n->self.peer_addr) != 0 &&
		member_addr_may_replace(n->self.peer_addr, own->addr))
		n->peer_has_moved |=
			members_moved(n->members, now->mclk, own->id, n->self.peer_addr);
}

/* Also while the state file cannot be written. */
static void adopt_addresses(struct node *n)
{
	if (!n->peer_has_moved)
		return;
	n->peer_has_moved = false;
	n->self.config = *members_current(n->members);
	control_tell_all(n, MAIL_ADDRESSES, &n->self.config, sizeof n->self.config);
	peering_retarget(n->peering);
}

/* All shards act by it. */
static uint64_t moved_epoch(const struct node *n)
{
	uint64_t epoch = n->moved[0];
	for (unsigned i = 1; i < n->cfg.threads; i++)
		epoch = n->moved[i] < epoch ? n->moved[i] : epoch;
	return epoch;
}

static void report(struct node *n, const struct clocks *now)
{
	uint64_t moved = moved_epoch(n);
	/* One that is still learning what it has forgotten counts when it votes everywhere. */
	bool tells = n->self.status == NODE_ACTIVE || n->self.status == NODE_REPLICA;
	uint64_t synced = tells ? voting_synced_epoch(n) : 0;
	uint64_t change = n->self.config.masters_epoch;
	members_slots(n->members, n->self.node, voting_slots_in_sync(n));
	if (moved == n->moved_told && synced == n->synced_told)
		return;
	n->moved_told = moved;
	n->synced_told = synced;
	members_progress(n->members, now->mclk, moved, synced);
	if (synced != change || n->in_sync_said == change)
		return;
	n->in_sync_said = change;
	if (n->self.config.joined != 0 || n->self.config.departed != 0)
		log_info("in sync with the masters of configuration %llu, %.1f s after it came "
			 "into force here",
			(unsigned long long)change,
			(double)(now->mclk - n->config_at) / (double)SEC);
}

static void tell_settled(struct node *n)
{
	uint64_t change = n->self.config.masters_epoch;
	if (n->settled_told == change || !members_settled(n->members))
		return;
	n->settled_told = change;
	control_tell_all(n, MAIL_SETTLED, &change, sizeof change);
	if (n->self.config.joined != 0 || n->self.config.departed != 0)
		log_info("all masters of configuration %llu are in sync",
			(unsigned long long)change);
}

/* ---- peers ---- */

static void tell_peer(struct node *n, uint8_t node)
{
	const struct members_peer *p = members_peer(n->members, node);
	struct mail_peer_epoch *told = &n->peers[node].told;
	if (told->inc == n->peers[node].inc && told->epoch == p->moved_epoch &&
		told->synced_epoch == p->synced_epoch)
		return;
	*told = (struct mail_peer_epoch){.inc = n->peers[node].inc,
		.epoch = p->moved_epoch,
		.synced_epoch = p->synced_epoch,
		.node = node};
	log_debug("node %u acts by configuration %llu, in sync with masters of %llu", node,
		(unsigned long long)p->moved_epoch, (unsigned long long)p->synced_epoch);
	control_tell_all(n, MAIL_PEER_EPOCH, told, sizeof *told);
}

static void note_misnamed(struct node *n, uint8_t node, uint8_t misnamed)
{
	n->peers[node].misnamed = misnamed;
	members_misnames(n->members, node, misnamed != 0);
}

void configuration_address(struct node *n, uint8_t node, const char *addr, uint8_t misnamed)
{
	note_misnamed(n, node, misnamed);
	(void)snprintf(n->peers[node].addr, sizeof n->peers[node].addr, "%s", addr);
}

/* Messages travel on link 0. */
void configuration_link(
	struct node *n, const struct mail_link *link, bool up, const struct clocks *now)
{
	uint64_t *inc = &n->peers[link->node].inc;
	const char *addr = n->peers[link->node].addr;
	bool same = *inc == link->peer_inc;
	if (link->link_index != 0 || up == same)
		return;
	if (*inc != 0)
		members_link(n->members, now->mclk, link->node, false, NULL);
	if (up)
		members_link(
			n->members, now->mclk, link->node, true, addr[0] == '\0' ? NULL : addr);
	*inc = up ? link->peer_inc : 0;
	tell_peer(n, link->node);
}

void configuration_learn(struct node *n, const struct membership *m, const struct clocks *now)
{
	members_learn(n->members, now->mclk, m);
}

static void complain(struct node *n, uint8_t from, const char *what, const struct clocks *now)
{
	if (n->bad_said_at != 0 && now->mclk - n->bad_said_at < REPORT_MS * MS)
		return;
	n->bad_said_at = now->mclk;
	log_warn("node %u sent a message about the configuration that %s: ignored", from, what);
}

static void take_message(
	struct node *n, const uint8_t *body, size_t bytes, const struct clocks *now)
{
	struct mail_config_msg head;
	struct config_msg msg;
	CHECK(bytes >= sizeof head);
	memcpy(&head, body, sizeof head);
	if (head.inc != n->peers[head.node].inc)
		return;
	if (config_msg_decode(bytes_of(body + sizeof head, bytes - sizeof head), &msg) != 0) {
		complain(n, head.node, "is malformed", now);
		return;
	}
	if (msg.config.epoch != 0 && !membership_related(&msg.config, &n->self.config)) {
		complain(n, head.node, "has other constants (--slots, ...)", now);
		return;
	}
	/* Either side may have learnt of a move since their hellos. */
	if (msg.kind == CONFIG_NEWS && msg.config.epoch == n->self.config.epoch)
		note_misnamed(n, head.node, handshake_misnamed(&n->self, &msg.config));
	members_receive(n->members, now->mclk, head.node, &msg);
	members_slots(n->members, head.node, head.slots_in_sync);
	tell_peer(n, head.node);
}

static void send_messages(struct node *n)
{
	uint8_t room[CONFIG_MSG_MAX_BYTES]; /* no allocation, which could fail */
	struct buf b = {.data = room, .cap = sizeof room, .max = sizeof room};
	struct config_msg msg;
	struct mail_config_msg head = {};
	while (members_take_message(n->members, &head.node, &msg)) {
		b.len = 0;
		int r = config_msg_encode(&b, &msg);
		CHECK(r == 0);
		uint8_t *to = mailbox_put(n->mail, 0, MAIL_CONFIG_OUT, sizeof head + b.len);
		memcpy(to, &head, sizeof head);
		memcpy(to + sizeof head, b.data, b.len);
	}
}

/* ---- SETNODES ---- */

static void answer(struct node *n, unsigned shard, uint64_t tag, const char *error)
{
	struct mail_setnodes_done m = {.tag = tag};
	(void)snprintf(m.error, sizeof m.error, "%s", error);
	memcpy(mailbox_put(n->mail, shard, MAIL_SETNODES_DONE, sizeof m), &m, sizeof m);
}

/* Everybody would dial the addresses that this node has, and they may be good for nobody else
 * ("localhost"). -EINVAL: refused. */
static int check_names(const struct node *n, char *why, size_t why_bytes)
{
	for (unsigned node = 1; node <= NODE_ID_MAX; node++) {
		uint8_t other = n->peers[node].misnamed;
		if (n->self.config.epoch != 1 || n->peers[node].inc == 0 || other == 0)
			continue;
		(void)snprintf(why, why_bytes,
			"ERR node %u knows node %u by another address than %s: start every node "
			"with the same --masters first, one after the other",
			node, other, membership_find(&n->self.config, other)->addr);
		return -EINVAL;
	}
	return 0;
}

static void answer_plan(
	struct node *n, unsigned shard, uint64_t tag, const struct members_target *t)
{
	struct members_step steps[MEMBERS_STEPS_MAX];
	struct mail_setnodes_done m = {.tag = tag, .plan = true};
	int found = members_plan(n->members, t, steps, m.error, sizeof m.error);
	for (int i = 0; i < found; i++)
		m.steps[i] = (struct mail_step){.node = steps[i].node,
			.from = (uint8_t)steps[i].from,
			.to = (uint8_t)steps[i].to,
			.masters = steps[i].masters};
	m.n_steps = (uint8_t)(found > 0 ? found : 0);
	memcpy(mailbox_put(n->mail, shard, MAIL_SETNODES_DONE, sizeof m), &m, sizeof m);
}

static void begin_change(
	struct node *n, unsigned shard, const struct mail_setnodes *q, const struct clocks *now)
{
	struct members_target t = {.max_lease_ms = q->max_lease_ms,
		.n_masters = q->n_masters,
		.n_replicas = q->n_replicas,
		.has_replicas = q->has_replicas};
	char why[MEMBERS_ERROR_MAX_BYTES] = "";
	memcpy(t.masters, q->masters, sizeof t.masters);
	memcpy(t.replicas, q->replicas, sizeof t.replicas);
	if (q->plan) {
		answer_plan(n, shard, q->tag, &t);
		return;
	}
	if (n->failure_said_at != 0) {
		answer(n, shard, q->tag,
			"NOTREADY this node cannot write its state file: ask another master");
		return;
	}
	if (check_names(n, why, sizeof why) != 0 ||
		members_set(n->members, now->mclk, &t, why, sizeof why) != 0) {
		answer(n, shard, q->tag, why);
		return;
	}
	char masters[IDS_TEXT_BYTES];
	char replicas[IDS_TEXT_BYTES];
	list_ids(q->masters, q->n_masters, masters);
	list_ids(q->replicas, q->n_replicas, replicas);
	if (q->max_lease_ms != 0)
		log_info("SETNODES: max-lease %u ms", q->max_lease_ms);
	else
		log_info("SETNODES: masters %s, replicas %s", masters,
			q->has_replicas ? replicas : "as they are");
	n->change_of.shard = shard;
	n->change_of.tag = q->tag;
}

static void end_change(struct node *n)
{
	char error[MEMBERS_ERROR_MAX_BYTES] = "";
	if (!members_take_result(n->members, error))
		return;
	log_info("SETNODES: %s", error[0] == '\0' ? "done" : error);
	answer(n, n->change_of.shard, n->change_of.tag, error);
}

/* The node that proposed it may have decided it and died, and tells that when it is back. */
static void describe_begun(const struct members_register *reg, char *ret, size_t bytes)
{
	const struct membership *next = &reg->accepted;
	char masters[IDS_TEXT_BYTES];
	char replicas[IDS_TEXT_BYTES];
	if (next->epoch == 0 || membership_same(next, &reg->committed))
		return;
	list_members(next->masters, next->n_masters, masters);
	list_members(next->replicas, next->n_replicas, replicas);
	if (next->max_lease_ms != reg->committed.max_lease_ms)
		(void)snprintf(ret, bytes, "max-lease %ums", next->max_lease_ms);
	else
		(void)snprintf(ret, bytes, "masters %s, replicas %s", masters, replicas);
}

static void tell_change(struct node *n)
{
	struct mail_change m;
	memset(&m, 0, sizeof m);
	if (!members_change(n->members, &m.step, &m.steps, m.text))
		memset(&m, 0, sizeof m);
	describe_begun(&n->state.reg, m.begun, sizeof m.begun);
	if (memcmp(&m, &n->change_told, sizeof m) == 0)
		return;
	if (m.step != n->change_told.step && m.steps != 0)
		log_info("SETNODES: step %u of %u: %s", m.step, m.steps, m.text);
	n->change_told = m;
	control_tell_all(n, MAIL_CHANGE, &m, sizeof m);
}

/* ---- the control loop's side ---- */

bool configuration_mail(struct node *n, unsigned from, uint16_t type, const void *body,
	size_t bytes, const struct clocks *now)
{
	if (type == MAIL_CONFIG_IN) {
		take_message(n, body, bytes, now);
	} else if (type == MAIL_CONFIG_DONE) {
		CHECK(bytes == sizeof n->moved[from] && from < n->cfg.threads);
		memcpy(&n->moved[from], body, bytes);
		n->progress[from].in_sync = false; /* that was about the one before */
	} else if (type == MAIL_SETNODES) {
		struct mail_setnodes q;
		CHECK(bytes == sizeof q);
		memcpy(&q, body, sizeof q);
		begin_change(n, from, &q, now);
	} else {
		return false;
	}
	return true;
}

void configuration_written(struct node *n, const struct clocks *now)
{
	members_written(n->members, now->mclk);
	adopt(n, &n->state.reg, now);
}

void configuration_serve(struct node *n, const struct clocks *now)
{
	report(n, now);
	if (members_due_ns(n->members) <= now->mclk)
		members_tick(n->members, now->mclk);
	log_abstention(n, now);
	keep_own_address(n, now);
	adopt_addresses(n);
	send_messages(n);
	tell_settled(n);
	tell_change(n);
	end_change(n);
}

uint64_t configuration_wait_ns(const struct node *n, const struct clocks *now)
{
	uint64_t at = durable_pending(n) ? n->retry_at : members_due_ns(n->members);
	return at == UINT64_MAX ? at : at > now->mclk ? at - now->mclk : 0;
}
