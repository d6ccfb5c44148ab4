#include "shard/loop.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/log.h"
#include "frontend/frontend.h"
#include "transport/links.h"

enum {
	MAILS_PER_LOOP = 4096,
	TICKS_PER_LOOP = 8,
	/* A tick ends some 25 waits. Nothing slows the callers in this process, so a loop has to be
	 * able to end more of their waits than it begins. */
	CALLS_PER_TICK = 8,
	/* How soon a full ring is tried again: its reader tells nobody that it made room. */
	RING_FULL_RETRY_NS = 100 * 1000,
	/* How long rounds may take to end once no client waits for them: what was refused to a
	 * waiting LOCK should not stay behind as a lock of nobody. */
	DRAIN_ROUNDS_NS = 200 * 1000 * 1000,
	PROGRESS_NS = 50 * 1000 * 1000, /* between two reports on how far it is */
};

static unsigned control_thread(const struct shard *s)
{
	return s->cfg.threads;
}

static void note_ceiling(struct shard *s, uint64_t n)
{
	s->ceiling_n = n > s->ceiling_n ? n : s->ceiling_n;
}

static void ask_for_ceiling(struct shard *s, uint64_t n)
{
	note_ceiling(s, n);
	put_u64(mailbox_put(s->mail, control_thread(s), MAIL_RAISE_CEILING, sizeof n), n);
}

/* Ballots jump when a node starts after a kill. The engine would ask only at its next vote, and
 * refuse locks until the disk has answered. A short step bridges that: the next kill makes ballots
 * jump by it. */
static void keep_ceiling_ahead(struct shard *s)
{
	const uint64_t step_n = 2000000;
	uint64_t n = engine_hlc(s->engine);
	if (n + step_n / 2 <= s->ceiling_n || s->ceiling_n == BALLOT_MAX)
		return;
	if (s->status.status == NODE_ACTIVE || s->status.status == NODE_RESYNC)
		ask_for_ceiling(s, n + step_n < BALLOT_MAX ? n + step_n : BALLOT_MAX);
}

static void carry_out_one(struct shard *s, const struct effect *fx)
{
	switch (fx->type) {
	case FX_SEND:
		peers_send(s, fx->send.to, fx->send.to_count, &fx->send.msg);
		break;
	case FX_REPLY:
		client_result(s, &fx->reply);
		break;
	case FX_CEILING:
		ask_for_ceiling(s, fx->ceiling_n);
		break;
	}
}

static void carry_out(struct shard *s)
{
	for (const struct effect *fx = s->fx.v, *end = fx + s->fx.n; fx < end;) {
		if (effect_is_plain_vote(fx))
			fx += peers_send_votes(s, fx, (unsigned)(end - fx));
		else
			carry_out_one(s, fx++);
	}
}

/* ---- mail ---- */

static void set_status(struct shard *s, const struct mail_status *to)
{
	uint8_t state = shard_state(s);
	s->status = *to;
	if (shard_state(s) != state)
		s->state_at = s->now.mclk;
}

static void status_told(struct shard *s, const struct mail_status *told)
{
	/* The same again brings news of progress, or of time. */
	bool change = told->status != s->status.status || told->floor_n != s->status.floor_n;
	set_status(s, told);
	if (!change)
		return;
	s->progress_told = false;
	struct event ev = {
		.type = EV_STATUS,
		.status = {.status = (enum node_status)told->status, .floor_n = told->floor_n},
	};
	shard_step(s, &ev);
}

static struct engine_members members_of(const struct shard *s)
{
	const struct membership *m = &s->cfg.members;
	struct engine_members ret = {
		.masters_epoch = m->masters_epoch,
		.n_masters = m->n_masters,
		.joined = m->joined,
		.departed = m->departed,
		.replica = membership_role(m, s->cfg.engine.self) == ROLE_REPLICA,
		.max_lease_ms = m->max_lease_ms,
		.since = membership_since(m, s->cfg.engine.self),
	};
	for (unsigned i = 0; i < m->n_masters; i++)
		ret.masters[i] = m->masters[i].id;
	return ret;
}

/* The engine hears of the change before it hears of links that are none any more in the new epoch:
 * then it knows why its rounds have to begin again. */
static void config_told(struct shard *s, const struct membership *told)
{
	peers_close_frames(s);
	s->cfg.members = *told;
	s->cfg.engine.max_lease_ms = told->max_lease_ms;
	s->progress_told = false;
	struct event ev = {.type = EV_CONFIG, .members = members_of(s)};
	shard_step(s, &ev);
	peers_config_changed(s);
	/* A master that begins anew does so by itself; it is told how to go on. */
	struct engine_stats stats;
	engine_stats(s->engine, &stats);
	if (stats.status != s->status.status)
		set_status(s, &(struct mail_status){.status = (uint8_t)stats.status});
	put_u64(mailbox_put(s->mail, control_thread(s), MAIL_CONFIG_DONE, sizeof(uint64_t)),
		told->epoch);
}

/* About the configuration and who follows it; false: about something else. */
static bool control_told_members(struct shard *s, uint16_t type, const void *body, size_t bytes)
{
	switch (type) {
	case MAIL_CONFIG:
		CHECK(bytes == sizeof(struct membership));
		config_told(s, body);
		return true;
	case MAIL_ADDRESSES:
		CHECK(bytes == sizeof s->cfg.members);
		if (((const struct membership *)body)->epoch == s->cfg.members.epoch)
			memcpy(&s->cfg.members, body, sizeof s->cfg.members);
		return true;
	case MAIL_PEER_EPOCH:
		CHECK(bytes == sizeof(struct mail_peer_epoch));
		peers_epoch_told(s, body);
		return true;
	case MAIL_SETTLED:
		CHECK(bytes == sizeof(uint64_t));
		if (get_u64(body) == s->cfg.members.masters_epoch)
			shard_step(s, &(struct event){.type = EV_SETTLED});
		return true;
	case MAIL_CHANGE:
		CHECK(bytes == sizeof s->change);
		memcpy(&s->change, body, sizeof s->change);
		s->change.text[sizeof s->change.text - 1] = '\0';
		s->change.begun[sizeof s->change.begun - 1] = '\0';
		return true;
	case MAIL_CONFIG_OUT:
		peers_config_out(s, body, bytes);
		return true;
	case MAIL_SETNODES_DONE:
		CHECK(bytes == sizeof(struct mail_setnodes_done));
		client_setnodes_done(s, body);
		return true;
	default:
		return false;
	}
}

static void control_told(struct shard *s, uint16_t type, const void *body, size_t bytes)
{
	if (control_told_members(s, type, body, bytes))
		return;
	switch (type) {
	case MAIL_ADOPT:
		CHECK(bytes == sizeof(struct mail_adopt));
		peers_adopt(s, body);
		break;
	case MAIL_ADOPT_CLIENT: {
		struct mail_adopt_client a;
		CHECK(bytes >= sizeof a);
		memcpy(&a, body, sizeof a);
		CHECK(bytes == sizeof a + a.names_bytes);
		client_adopt(s, &a, (const char *)body + sizeof a);
		break;
	}
	case MAIL_STATUS:
		CHECK(bytes == sizeof(struct mail_status));
		status_told(s, body);
		break;
	case MAIL_CEILING:
		CHECK(bytes == sizeof(uint64_t));
		note_ceiling(s, get_u64(body));
		shard_step(s, &(struct event){.type = EV_CEILING, .ceiling_n = get_u64(body)});
		break;
	case MAIL_ACL: {
		const struct acl *acl;
		CHECK(bytes == sizeof acl);
		memcpy(&acl, body, sizeof acl);
		put_u32(mailbox_put(s->mail, control_thread(s), MAIL_ACL_DONE, sizeof(uint32_t)),
			client_acl_told(s, acl));
		break;
	}
	case MAIL_DRAIN:
		s->draining = true;
		shard_step(s, &(struct event){.type = EV_STOP});
		break;
	default:
		CHECK(!"mail of a known type");
	}
}

static void deliver(struct shard *s, unsigned from, uint16_t type, const void *body, size_t bytes)
{
	switch (type) {
	case MAIL_OP:
	case MAIL_RESULT:
	case MAIL_CANCEL:
	case MAIL_END_WAIT:
	case MAIL_TAKEN:
	case MAIL_REGRANT:
	case MAIL_DEAD_WAITER:
		client_mail(s, from, type, body, bytes);
		break;
	case MAIL_GATHER:
	case MAIL_GATHERED:
		gather_mail(s, from, type, body, bytes);
		break;
	case MAIL_PEER_OUT:
	case MAIL_PEER_IN:
	case MAIL_PEER_LINK:
		peers_mail(s, from, type, body, bytes);
		break;
	default:
		control_told(s, type, body, bytes);
	}
}

static void read_mail(struct shard *s)
{
	struct mail_view mail[MAILS_AHEAD_MAX];
	unsigned n;

	for (unsigned done = 0; done < MAILS_PER_LOOP; done += n) {
		n = mailbox_take(s->mail, MAILS_AHEAD_MAX, mail);
		if (n == 0)
			break;
		op_mail_ahead(s, mail, n);
		for (unsigned i = 0; i < n; i++)
			deliver(s, mail[i].from, mail[i].type, mail[i].body, mail[i].bytes);
	}
}

static bool same_progress(const struct mail_progress *a, const struct mail_progress *b)
{
	return a->slots_voting == b->slots_voting && a->in_sync == b->in_sync &&
	       a->slots_in_sync == b->slots_in_sync && a->synced_epoch == b->synced_epoch &&
	       a->lag_ns == b->lag_ns && a->leases == b->leases && a->shadows == b->shadows &&
	       a->staged == b->staged && a->full == b->full;
}

/* A master that is active and in sync has nothing to tell until something changes: the control
 * thread, which is behind such changes, is told at once. */
static bool progress_wanted(const struct shard *s)
{
	return s->status.status != NODE_ACTIVE || !s->progress_told ||
	       s->progress.synced_epoch != s->cfg.members.masters_epoch;
}

/* How far a resynchronisation, a sync after a change or a copy has come; the control thread adds
 * up. */
static void report_progress(struct shard *s)
{
	struct engine_stats e;
	if (s->now.mclk >= s->progress_at)
		shard_age_copy(s);
	engine_stats(s->engine, &e);
	struct mail_progress p = {
		.slots_voting = e.slots_voting,
		.in_sync = e.slots_voting == e.slots && !e.healing,
		.slots_in_sync = e.slots_in_sync,
		.synced_epoch = e.mended_epoch,
		.lag_ns = e.lag_ns,
		.leases = e.leases,
		.shadows = e.shadows,
		.staged = e.staged,
		.full = e.sync_full,
	};
	bool soon = s->now.mclk < s->progress_at && p.in_sync == s->progress.in_sync &&
		    p.synced_epoch == s->progress.synced_epoch;
	if (s->progress_told && (soon || same_progress(&p, &s->progress)))
		return;
	s->progress_told = true;
	s->progress = p;
	s->progress_at = s->now.mclk + PROGRESS_NS;
	memcpy(mailbox_put(s->mail, control_thread(s), MAIL_PROGRESS, sizeof p), &p, sizeof p);
}

/* ---- what the world calls ---- */

static void on_collect(void *self)
{
	struct shard *s = self;
	/* Guests first: who has seen what the control thread did finds it done. */
	guests_collect(s);
	mailbox_collect(s->mail);
}

static void take_clocks(struct shard *s, const struct clocks *now)
{
	s->now = *now;
	s->time = (struct engine_time){
		.slow_ns = now->slow, .fast_ns = now->fast, .wall_us = now->wall_us};
}

static void on_begin(void *self, const struct clocks *now)
{
	struct shard *s = self;
	s->worked = false;
	take_clocks(s, now);
}

/* The world flushes after work(): a frame begun later in the same loop would go out half. */
static void after_event(struct shard *s)
{
	if (s->worked)
		peers_finish_loop(s);
}

static int on_open(void *self, struct link *link)
{
	struct shard *s = self;
	int r = link->kind == LINK_CLIENT ? client_open(s, link) : 0;
	after_event(s);
	return r;
}

static ssize_t on_data(void *self, struct link *link, const uint8_t *data, size_t len)
{
	struct shard *s = self;
	ssize_t used = link->kind == LINK_CLIENT ? client_data(s, link, data, len)
						 : peers_data(s, link, data, len);
	after_event(s);
	return used;
}

static void on_ended(void *self, struct link *link)
{
	struct shard *s = self;
	client_ended(s, link);
	after_event(s);
}

static void on_close(void *self, struct link *link)
{
	struct shard *s = self;
	if (link->kind == LINK_CLIENT)
		client_close(s, link);
	else
		peers_close(s, link);
	after_event(s);
}

static bool rounds_ended(struct shard *s)
{
	struct engine_stats stats;
	engine_stats(s->engine, &stats);
	if (stats.ops == 0)
		return true;
	if (s->drain_until_mclk == 0)
		s->drain_until_mclk = s->now.mclk + DRAIN_ROUNDS_NS;
	return s->now.mclk >= s->drain_until_mclk;
}

static void drain(struct shard *s)
{
	bool gone = clients_drain(s);
	gone = guests_drain(s) && gone;
	if (!gone || s->drained || !rounds_ended(s) || engine_linger_ns(s->engine, &s->time) > 0)
		return;
	if (mailbox_has_mail(s->mail) || mailbox_unsent(s->mail) || !peers_flushed(s))
		return;
	(void)mailbox_put(s->mail, control_thread(s), MAIL_DRAINED, 0);
	s->drained = true;
}

static void on_work(void *self)
{
	struct shard *s = self;

	read_mail(s);
	unsigned ticks = TICKS_PER_LOOP + guests_work(s) / CALLS_PER_TICK;
	for (unsigned i = 0; i < ticks && engine_wait_ns(s->engine, &s->time) == 0; i++)
		shard_step(s, &(struct event){.type = EV_TICK});
	clients_work(s);
	limits_work(s);
	keep_ceiling_ahead(s); /* before the progress that makes the master active */
	if (progress_wanted(s))
		report_progress(s);
	if (s->draining)
		drain(s);
	peers_finish_loop(s);
	s->worked = true;
}

static void wake(void *arg, unsigned thread)
{
	struct shard *s = arg;
	s->env->ops->wake(s->env, thread);
}

static void on_publish(void *self)
{
	struct shard *s = self;
	mailbox_publish(s->mail, wake, s);
}

static uint64_t min_u64(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

static uint64_t drain_wait_ns(const struct shard *s)
{
	uint64_t wait = clients_drain_wait_ns(s), linger_ns = engine_linger_ns(s->engine, &s->time);
	if (s->drain_until_mclk > s->now.mclk)
		wait = min_u64(wait, s->drain_until_mclk - s->now.mclk);
	return linger_ns > 0 ? min_u64(wait, linger_ns) : wait;
}

static uint64_t on_wait_ns(void *self)
{
	const struct shard *s = self;

	if (mailbox_has_mail(s->mail) || guests_have_news(s))
		return 0;
	uint64_t wait = engine_wait_ns(s->engine, &s->time);
	wait = min_u64(wait, peers_wait_ns(s));
	wait = min_u64(wait, clients_wait_ns(s));
	if (s->draining)
		wait = min_u64(wait, drain_wait_ns(s));
	return mailbox_unsent(s->mail) ? min_u64(wait, RING_FULL_RETRY_NS) : wait;
}

static bool on_sleep(void *self)
{
	struct shard *s = self;
	if (!mailbox_sleep(s->mail))
		return false;
	/* Behind its fence, as the mailboxes: see mailbox_rouse(). */
	if (!guests_have_news(s))
		return true;
	mailbox_awake(s->mail);
	return false;
}

static void on_awake(void *self)
{
	struct shard *s = self;
	mailbox_awake(s->mail);
}

static bool on_has_mail(void *self)
{
	const struct shard *s = self;
	return mailbox_has_mail(s->mail) || guests_have_news(s);
}

struct env_handler shard_handler(struct shard *s)
{
	return (struct env_handler){
		.self = s,
		.collect = on_collect,
		.begin = on_begin,
		.open = on_open,
		.data = on_data,
		.ended = on_ended,
		.close = on_close,
		.work = on_work,
		.publish = on_publish,
		.wait_ns = on_wait_ns,
		.sleep = on_sleep,
		.awake = on_awake,
		.has_mail = on_has_mail,
	};
}

bool shard_restore(struct shard *s, const struct sync_entry *held)
{
	return engine_restore(s->engine, held);
}

void shard_restored(struct shard *s)
{
	engine_restored(s->engine);
}

void shard_forget(struct shard *s, void *memory)
{
	s->engine =
		engine_init(&s->cfg.engine, &s->time, memory, engine_memory_bytes(&s->cfg.engine));
	CHECK(s->engine != NULL);
}

bool shard_holds_nothing(const struct shard *s, uint64_t *ret_top_n)
{
	return engine_holds_nothing(s->engine, ret_top_n);
}

const struct engine *shard_engine(const struct shard *s)
{
	return s->engine;
}

/* ---- life ---- */

struct shard *shard_new(const struct shard_config *cfg, struct env *env, struct mailbox *mail,
	const struct clocks *now, void *memory, size_t memory_bytes)
{
	CHECK(cfg->index < cfg->threads && cfg->threads <= THREADS_MAX);
	CHECK(cfg->engine.threads == cfg->threads && cfg->engine.shard == cfg->index);
	struct shard *s = calloc(1, sizeof *s);
	if (s == NULL)
		return NULL;
	s->cfg = *cfg;
	shard_map_slots(s);
	s->env = env;
	s->mail = mail;
	s->carry_out = carry_out;
	s->hits = cfg->hits != NULL ? cfg->hits : &s->own_hits;
	s->started_mclk = now->mclk;
	s->ceiling_n = cfg->engine.ceiling_n;
	/* As the engine begins; the control thread tells what follows. */
	s->status.status = NODE_QUARANTINE;
	s->state_at = now->mclk;
	take_clocks(s, now);
	s->engine = engine_init(&s->cfg.engine, &s->time, memory, memory_bytes);
	s->peers = peers_new(s);
	s->clients = clients_new(s);
	bool guests = guests_init(s);
	if (s->engine == NULL || s->peers == NULL || s->clients == NULL || !guests) {
		shard_free(s);
		return NULL;
	}
	return s;
}

void shard_free(struct shard *s)
{
	if (s == NULL)
		return;
	guests_free(s);
	if (s->clients != NULL)
		clients_free(s);
	if (s->peers != NULL)
		peers_free(s);
	free(s);
}
