#include "membership/members_internal.h"

#include <stdio.h>

#include "base/check.h"

enum { NEWS_INTERVAL_MS = 500 };

/* Promised durably by who abstains: as if to a proposer that never comes. */
static const struct change_ballot abstention = {BALLOT_MAX, NODE_ID_MAX};
/* And knows by now which decisions those are: this one, and no later one. */
static const struct change_ballot last_abstention = {BALLOT_MAX, NODE_ID_MAX - 1};

size_t members_bytes(void)
{
	return sizeof(struct members);
}

/* Who leaves can be named again. */
static void note_addrs(struct members *m)
{
	const struct membership *c = &m->reg.committed;
	for (unsigned i = 0; i < (unsigned)c->n_masters + c->n_replicas; i++) {
		const struct member *e =
			i < c->n_masters ? &c->masters[i] : &c->replicas[i - c->n_masters];
		if (m->peers[e->id].addr[0] == '\0')
			(void)snprintf(
				m->peers[e->id].addr, sizeof m->peers[e->id].addr, "%s", e->addr);
	}
}

void members_abstain(struct members_register *reg)
{
	reg->promised = abstention;
}

static void begin_to_abstain(struct members *m)
{
	m->forgetful = true;
	if (ballot_compare(m->reg.promised, abstention) == 0)
		return;
	members_abstain(&m->reg);
	m->dirty = true;
}

/* ---- learner ---- */

static void tell_all(struct members *m, uint64_t now_ns)
{
	for (unsigned node = 1; node <= m->last_node; node++)
		m->out[node].news = m->peers[node].linked && node != m->self;
	m->news_ns = now_ns + NEWS_INTERVAL_MS * MS_NS;
}

static bool is_alone(const struct members *m, const struct membership *config)
{
	return config->n_masters == 1 && config->masters[0].id == m->self;
}

/* A configuration of this node alone is neither decided nor followed by another one unless this
 * node has accepted what was decided. If it has not, a former life did, which it does not know. */
static bool is_news_of_its_own(const struct members *m, const struct membership *config)
{
	return (is_alone(m, &m->reg.committed) || is_alone(m, config)) &&
	       (m->reg.accepted.epoch != config->epoch ||
		       !membership_same(&m->reg.accepted, config));
}

/* @config with the addresses that this node knows better. The proposer of an empty change has just
 * lost its file. A node that has done so knows only its own address, which may be a new one. */
static struct membership with_known_addrs(const struct members *m, const struct membership *config)
{
	struct membership ret = *config;
	const struct member *listed = membership_find(config, m->self);
	const char *own = m->peers[m->self].addr;
	if (!m->forgetful && plan_is_empty(&m->reg.committed, config)) {
		ret = m->reg.committed;
		ret.epoch = config->epoch;
	} else if (m->forgetful && listed != NULL && member_addr_may_replace(own, listed->addr)) {
		(void)membership_move(&ret, m->self, own);
	}
	return ret;
}

/* Act by @config, which is committed; @mine: by a round of this node. But no node becomes the only
 * master by a change that it has forgotten: it needed nobody to go on from there. */
static void adopt(struct members *m, uint64_t now_ns, const struct membership *config, bool mine)
{
	struct membership *c = &m->reg.committed;
	uint8_t by = 0;
	if (config->epoch <= c->epoch)
		return;
	if (is_news_of_its_own(m, config) && !is_alone(m, c)) {
		m->refused_epoch = config->epoch;
		begin_to_abstain(m);
		return;
	}
	if (config->epoch == c->epoch + 1)
		by = m->reg.accepted.epoch != 0 && membership_same(&m->reg.accepted, config)
			     ? m->reg.accepted_at.node
			     : m->rival;
	m->forgetful |= is_news_of_its_own(m, config);
	change_committed(m, now_ns, config, mine, by != m->self ? by : 0);
	if (config->masters_epoch != c->masters_epoch)
		for (unsigned node = 1; node < NODES; node++)
			m->peers[node].slots_in_sync = 0;
	/* Ballots are those of one change: all that was said about the last one is void. */
	m->reg = (struct members_register){.committed = with_known_addrs(m, config)};
	if (m->forgetful)
		members_abstain(&m->reg);
	m->dirty = true;
	m->seen_n = 0;
	m->rival = 0;
	m->proposed = m->half_made = false;
	for (unsigned node = 1; node <= m->last_node; node++)
		m->out[node] = (struct outgoing){};
	note_addrs(m);
	tell_all(m, now_ns);
}

/* ---- acceptor ---- */

/* A former life of this node may have voted in the change away from an epoch that it knew, and in
 * no later one: the gate had let that change begin, so a majority of the masters knew that epoch.
 * Once a majority without this node has told what it knows, every such epoch is known here, and
 * changes away from later ones are open to this node again. A master that abstains does not count:
 * the gate may have counted a former life of it, which knew one epoch more. */
static void remember(struct members *m)
{
	const struct membership *c = &m->reg.committed;
	unsigned heard = 0;
	if (!m->forgetful)
		return;
	for (unsigned i = 0; i < c->n_masters; i++) {
		const struct members_peer *p = &m->peers[c->masters[i].id];
		heard += p->vouches && p->epoch <= c->epoch;
	}
	m->forgetful = heard < plan_majority(c);
	if (m->forgetful || !members_abstains(m))
		return;
	m->reg.promised = last_abstention;
	m->dirty = true;
}

/* Who abstains can still be one of those who have to know the next configuration: that decides
 * nothing. But not while it is forgetful: too few masters might be left for it to hear. */
static bool is_acceptor(const struct members *m, const struct membership *next)
{
	const struct membership *c = &m->reg.committed;
	return (membership_role(c, m->self) == ROLE_MASTER && !members_abstains(m)) ||
	       (next != NULL && !m->forgetful && membership_role(next, m->self) == ROLE_MASTER);
}

static struct change_ballot lowest_accepted(const struct members *m)
{
	return members_abstains(m) ? m->reg.accepted_at : m->reg.promised;
}

static void asked(struct members *m, uint8_t from, const struct config_msg *msg)
{
	struct members_register *r = &m->reg;
	bool accept = msg->kind == CONFIG_ACCEPT;
	members_see_ballot(m, msg->b);
	if (accept && !plan_follows(&r->committed, &msg->config))
		return;
	if (!is_acceptor(m, accept ? &msg->config : NULL))
		return;
	m->out[from].answer = msg->kind;
	m->out[from].b = msg->b;
	if (ballot_compare(msg->b, lowest_accepted(m)) < 0)
		return; /* make_answer() refuses */
	if (!members_abstains(m) && ballot_compare(msg->b, r->promised) > 0) {
		r->promised = msg->b;
		m->dirty = true;
	}
	if (accept && ballot_compare(msg->b, r->accepted_at) != 0) {
		r->accepted_at = msg->b;
		r->accepted = msg->config;
		m->dirty = true;
	}
}

/* By what is known, durably, when it is sent: a promise that was overtaken by a higher one is
 * refused. */
static void make_answer(const struct members *m, const struct outgoing *o, struct config_msg *ret)
{
	const struct members_register *r = &m->reg;
	ret->b = o->b;
	if (o->answer == CONFIG_ACCEPT && ballot_compare(o->b, r->accepted_at) == 0) {
		ret->kind = CONFIG_ACCEPTED;
		if (!members_abstains(m))
			ret->accepted_at = o->b;
	} else if (o->answer == CONFIG_PREPARE && ballot_compare(o->b, r->promised) == 0) {
		ret->kind = CONFIG_PROMISE;
		ret->accepted_at = r->accepted_at;
		ret->config = r->accepted;
	} else {
		ret->kind = CONFIG_REFUSE;
		ret->b = lowest_accepted(m);
	}
}

/* ---- messages out ---- */

static void make_request(const struct members *m, struct config_msg *ret)
{
	const struct change *c = &m->change;
	ret->kind = c->phase == CHANGE_ACCEPT ? CONFIG_ACCEPT : CONFIG_PREPARE;
	ret->b = c->b;
	if (c->phase == CHANGE_ACCEPT)
		ret->config = c->value;
}

static bool is_awaited(const struct outgoing *o)
{
	return o->news || o->request || o->answer != 0;
}

static bool take_from(struct members *m, uint8_t node, struct config_msg *ret)
{
	struct outgoing *o = &m->out[node];
	if (!is_awaited(o))
		return false;
	const struct members_peer *self = &m->peers[m->self];
	*ret = (struct config_msg){
		.epoch = m->reg.committed.epoch,
		.moved_epoch = self->moved_epoch,
		.synced_epoch = self->synced_epoch,
	};
	/* First the news: who is behind could not answer a request. */
	if (o->news) {
		o->news = false;
		ret->kind = CONFIG_NEWS;
		ret->config = m->reg.committed;
		if (m->reg.accepted.masters_epoch > ret->epoch)
			ret->accepted_at = m->reg.accepted_at;
		if (members_abstains(m))
			ret->b = m->forgetful ? abstention : last_abstention;
		return ret->epoch != 0;
	}
	if (o->answer != 0) {
		make_answer(m, o, ret);
		o->answer = 0;
		return true;
	}
	o->request = false;
	make_request(m, ret);
	return change_asks(m, node);
}

bool members_take_message(struct members *m, uint8_t *ret_to, struct config_msg *ret)
{
	/* Peers do not use a node whose epoch they have not heard, and a disk may fail for long. */
	bool only_news = members_blocked(m);
	if (only_news && m->reg.committed.epoch != m->current.epoch)
		return false;
	for (unsigned node = 1; node <= m->last_node; node++) {
		const struct outgoing *o = &m->out[node];
		while (node != m->self && (only_news ? o->news : is_awaited(o))) {
			if (!take_from(m, (uint8_t)node, ret))
				continue;
			*ret_to = (uint8_t)node;
			return true;
		}
	}
	return false;
}

/* ---- messages in ---- */

static void handle(struct members *m, uint64_t now_ns, uint8_t from, const struct config_msg *msg)
{
	struct membership decided;
	switch (msg->kind) {
	case CONFIG_PREPARE:
	case CONFIG_ACCEPT:
		asked(m, from, msg);
		return;
	case CONFIG_PROMISE:
		change_promise(m, now_ns, from, msg);
		return;
	case CONFIG_ACCEPTED:
		if (change_accepted(m, from, msg, &decided))
			adopt(m, now_ns, &decided, true);
		return;
	case CONFIG_REFUSE:
		members_see_ballot(m, msg->b);
		change_refused(m, now_ns, msg);
		return;
	default:
		return;
	}
}

/* This node as an acceptor answers itself as a proposer through the same door as everybody. */
static bool answer_self(struct members *m, uint64_t now_ns)
{
	struct config_msg msg;
	if (members_blocked(m) || !take_from(m, m->self, &msg))
		return false;
	handle(m, now_ns, m->self, &msg);
	return true;
}

/* At the end of everything that happens. */
static void go_on(struct members *m, uint64_t now_ns)
{
	remember(m);
	while (answer_self(m, now_ns) || change_advance(m, now_ns))
		;
	if (m->dirty && !m->writing) {
		m->pending = m->reg;
		m->dirty = false;
		m->writing = true;
	}
}

static void hear_progress(struct members *m, uint8_t from, const struct config_msg *msg)
{
	struct members_peer *p = &m->peers[from];
	if (msg->epoch < p->epoch || (msg->epoch == p->epoch && msg->moved_epoch < p->moved_epoch))
		return; /* overtaken */
	p->epoch = msg->epoch;
	p->moved_epoch = msg->moved_epoch;
	p->synced_epoch = msg->synced_epoch;
	if (msg->kind == CONFIG_NEWS) {
		p->remembers = ballot_compare(msg->b, abstention) != 0;
		p->vouches = msg->b.n == 0;
		p->accepted_none = msg->accepted_at.n == 0;
	}
	if (msg->synced_epoch > m->merged[from])
		m->merged[from] = msg->synced_epoch;
}

void members_receive(struct members *m, uint64_t now_ns, uint8_t from, const struct config_msg *msg)
{
	bool news = msg->kind == CONFIG_NEWS;
	if (from == 0 || from == m->self || msg->epoch == 0 || !m->peers[from].linked)
		return;
	if (news && msg->config.epoch != msg->epoch)
		return;
	hear_progress(m, from, msg);
	if (news)
		adopt(m, now_ns, &msg->config, false);
	/* News bring news from whoever knows more. */
	if (news ? msg->epoch < m->reg.committed.epoch : msg->epoch != m->reg.committed.epoch)
		m->out[from].news = true;
	else if (!news)
		handle(m, now_ns, from, msg);
	go_on(m, now_ns);
}

/* ---- what happens ---- */

void members_init(struct members *m, const struct members_config *cfg, uint64_t now_ns)
{
	CHECK(cfg->self != 0 && cfg->attempt_ms != 0);
	*m = (struct members){
		.self = cfg->self,
		.last_node = cfg->self,
		.attempt_ms = cfg->attempt_ms,
		.reg = cfg->reg,
		.current = cfg->reg.committed,
		.news_ns = now_ns,
	};
	prng_seed(&m->rng, cfg->seed);
	m->peers[m->self].linked = true;
	m->peers[m->self].epoch = m->current.epoch;
	/* An earlier life may not have got to know what it needs, see remember(). */
	m->forgetful = cfg->forgetful || ballot_compare(m->reg.promised, abstention) == 0;
	if (cfg->forgetful)
		begin_to_abstain(m);
	members_see_ballot(m, m->reg.promised);
	members_see_ballot(m, m->reg.accepted_at);
	note_addrs(m);
	go_on(m, now_ns);
}

void members_link(struct members *m, uint64_t now_ns, uint8_t node, bool up, const char *addr)
{
	struct members_peer *p = &m->peers[node];
	if (node == 0)
		return;
	if (addr != NULL && member_addr_valid(bytes_str(addr)))
		(void)snprintf(p->addr, sizeof p->addr, "%s", addr);
	if (node == m->self)
		return;
	m->last_node = node > m->last_node ? node : m->last_node;
	p->linked = up;
	p->epoch = p->moved_epoch = p->synced_epoch = 0;
	p->slots_in_sync = 0;
	p->remembers = p->vouches = p->accepted_none = false;
	m->out[node] = (struct outgoing){.news = up, .request = up && change_asks(m, node)};
	go_on(m, now_ns);
}

void members_learn(struct members *m, uint64_t now_ns, const struct membership *config)
{
	adopt(m, now_ns, config, false);
	go_on(m, now_ns);
}

void members_progress(
	struct members *m, uint64_t now_ns, uint64_t moved_epoch, uint64_t synced_epoch)
{
	struct members_peer *p = &m->peers[m->self];
	if (p->moved_epoch == moved_epoch && p->synced_epoch == synced_epoch)
		return;
	p->moved_epoch = moved_epoch;
	p->synced_epoch = synced_epoch;
	if (synced_epoch > m->merged[m->self])
		m->merged[m->self] = synced_epoch;
	tell_all(m, now_ns);
	go_on(m, now_ns);
}

void members_forget(struct members *m, uint64_t now_ns)
{
	begin_to_abstain(m);
	go_on(m, now_ns);
}

bool members_moved(struct members *m, uint64_t now_ns, uint8_t node, const char *addr)
{
	CHECK(member_addr_valid(bytes_str(addr)));
	bool moved = membership_move(&m->reg.committed, node, addr);
	(void)membership_move(&m->pending.committed, node, addr);
	(void)membership_move(&m->current, node, addr);
	m->dirty |= membership_move(&m->reg.accepted, node, addr) || moved;
	go_on(m, now_ns);
	return moved;
}

int members_set(struct members *m, uint64_t now_ns, const struct members_target *t, char *why,
	size_t why_bytes)
{
	int r = change_begin(m, now_ns, t, why, why_bytes);
	if (r == 0)
		go_on(m, now_ns);
	return r;
}

void members_follows(struct members *m, uint8_t node, bool follows)
{
	m->peers[node].follows = follows;
}

void members_misnames(struct members *m, uint8_t node, bool misnames)
{
	m->peers[node].misnames = misnames;
}

void members_slots(struct members *m, uint8_t node, uint16_t slots_in_sync)
{
	m->peers[node].slots_in_sync = slots_in_sync;
}

void members_tick(struct members *m, uint64_t now_ns)
{
	if (now_ns >= m->news_ns)
		tell_all(m, now_ns);
	go_on(m, now_ns);
}

uint64_t members_due_ns(const struct members *m)
{
	uint64_t due_ns = change_due_ns(m);
	return m->news_ns < due_ns ? m->news_ns : due_ns;
}

/* ---- what is to be done ---- */

bool members_wants_write(const struct members *m, struct members_register *ret)
{
	if (m->writing)
		*ret = m->pending;
	return m->writing;
}

void members_written(struct members *m, uint64_t now_ns)
{
	CHECK(m->writing);
	m->writing = false;
	m->current = m->pending.committed;
	m->peers[m->self].epoch = m->current.epoch;
	go_on(m, now_ns);
}

const struct membership *members_current(const struct members *m)
{
	return &m->current;
}

bool members_settled(const struct members *m)
{
	const struct membership *c = &m->current;
	for (unsigned i = 0; i < c->n_masters; i++)
		if (m->merged[c->masters[i].id] != c->masters_epoch)
			return false;
	return c->epoch != 0;
}

/* A decided change has a majority that has accepted it, although none of them may know of the
 * decision. Each blocking set of the others has one of these. */
bool members_may_be_behind(const struct members *m)
{
	const struct membership *c = &m->reg.committed;
	unsigned unaware = 0;
	for (unsigned i = 0; i < c->n_masters; i++) {
		const struct members_peer *p = &m->peers[c->masters[i].id];
		unaware += p->accepted_none && p->epoch <= c->epoch;
	}
	return members_abstains(m) && unaware <= c->n_masters - plan_majority(c);
}

bool members_must_stop(const struct members *m)
{
	return m->refused_epoch > m->reg.committed.epoch;
}

const struct members_peer *members_peer(const struct members *m, uint8_t node)
{
	return &m->peers[node];
}
