/* The fingerprint of a world: what is due, nodes, clients, and what the judges remember. */
#include "fingerprint.h"

#include "membership/members_internal.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

/* ---- configurations ---- */

/* Constants and addresses never change here. */
static void print_membership(struct print *p, const struct membership *m)
{
	print_word(p, m->epoch);
	if (m->epoch == 0)
		return;
	PRINT_FIELDS(p, m, masters_epoch, n_replicas);
	for (unsigned i = 0; i < m->n_masters; i++)
		print_word(p, m->masters[i].since << 8 | m->masters[i].id);
	for (unsigned i = 0; i < m->n_replicas; i++)
		print_word(p, m->replicas[i].id);
}

static void print_ballot(struct print *p, struct change_ballot b)
{
	print_word(p, b.n << 8 | b.node);
}

static void print_register(struct print *p, const struct members_register *r)
{
	print_membership(p, &r->committed);
	print_ballot(p, r->promised);
	print_ballot(p, r->accepted_at);
	print_membership(p, &r->accepted);
}

static void print_change(struct print *p, const struct change *c)
{
	print_word(p, (uint64_t)c->phase << 1 | c->over);
	if (c->over)
		print_word(p, c->error[0] != '\0');
	if (c->phase == CHANGE_IDLE)
		return;
	PRINT_FIELDS(p, c, target, step);
	print_membership(p, &c->wanted);
	print_membership(p, &c->value);
	print_ballot(p, c->b);
	print_ballot(p, c->best);
	PRINT_FIELDS(p, c, answered, due_ns);
}

static void print_members(struct print *p, const struct members *m)
{
	PRINT_FIELDS(p, m, forgetful, rng);
	print_register(p, &m->reg);
	PRINT_FIELDS(p, m, dirty, writing);
	if (m->writing)
		print_register(p, &m->pending);
	print_membership(p, &m->current);
	PRINT_FIELDS(p, m, seen_n, merged[NODES_MAX]);
	for (unsigned id = 1; id <= m->last_node; id++) {
		const struct members_peer *peer = &m->peers[id];
		const struct outgoing *o = &m->out[id];
		print_word(p, (uint64_t)o->answer << 5 | (uint64_t)peer->follows << 4 |
				      (uint64_t)o->request << 3 | (uint64_t)o->news << 2 |
				      (uint64_t)peer->linked << 1 | (peer->addr[0] != '\0'));
		PRINT_FIELDS(p, peer, epoch, synced_epoch);
		PRINT_FIELDS(p, peer, remembers, accepted_none);
		if (o->answer != 0)
			print_ballot(p, o->b);
	}
	print_change(p, &m->change);
}

/* ---- nodes ---- */

static uint64_t if_to_come(const struct world *w, uint64_t at)
{
	return at > w->now ? at : 0;
}

/* What is there while the node is down, too. */
static void print_machine(struct print *p, const struct world *w, const struct node *n)
{
	const struct record_on_disk *file = disk_load(&n->disk);
	PRINT_FIELDS(p, &n->slow, at, own);
	PRINT_FIELDS(p, n, wall_skew_us, up);
	print_word(p, if_to_come(w, n->paused_until));
	print_word(p, n->slow_ns);
	print_word(p, file != NULL);
	if (file != NULL) {
		PRINT_FIELDS(p, file, ceiling_n, left_ms);
		print_register(p, &file->reg);
	}
	print_word(p, n->saved.life);
	if (n->saved.life != 0)
		print_text(p, bytes_of(n->saved.entries, n->saved.bytes));
	PRINT_FIELDS(p, &n->config, epoch, departed);
	PRINT_FIELDS(p, n, asked, accepted_n);
	for (unsigned k = 0; k < w->keys; k++)
		PRINT_FIELDS(p, &n->words[k], free_n, released);
	if (!run.traits.replicas)
		return;
	PRINT_FIELDS(p, n, moved_at, fell_at);
	PRINT_FIELDS(p, n, shown, shown_since);
}

static void print_process(struct print *p, const struct world *w, const struct node *n)
{
	const struct engine_time now = {.slow_ns = clock_read(&n->slow, w->now)};
	print_engine(p, n->engine, &now);
	print_word(p, n->timer_at);
	PRINT(p, n->linked);
	PRINT(p, n->heard);
	PRINT_FIELDS(p, n, seen, voted);
	PRINT_FIELDS(p, n, restart, writing);
	PRINT_FIELDS(p, n, after_life, old_file);
	PRINT_FIELDS(p, n, forgotten_n, maxn);
	if (!w->churn)
		return;
	print_members(p, n->members);
	print_register(p, &n->reg);
	if (n->writing && n->writing_reg.committed.epoch != 0)
		print_register(p, &n->writing_reg);
	print_word(p, n->moving_epoch);
	print_word(p, if_to_come(w, n->move_at));
	PRINT_FIELDS(p, n, settled_epoch, ticket_at);
}

/* ---- what is due ---- */

static uint64_t request_of(const struct world *w, const struct mail *mail)
{
	const struct msg *m = &mail->msg;
	bool reply = m->type == MSG_REPLY;
	const struct node *asker = &w->node[reply ? mail->to : mail->from];
	bool of_slot = (reply ? m->req_type : m->type) == MSG_SYNC &&
		       (m->flags & (MSG_ONE_KEY | MSG_COPY)) == 0;
	return of_slot ? print_question(asker->engine, m->req) : m->req;
}

static void print_mail(struct print *p, const struct world *w, const struct mail *mail)
{
	const struct msg *m = &mail->msg;
	PRINT_FIELDS(p, m, type, req_type);
	print_word(p, request_of(w, mail));
	PRINT_FIELDS(p, m, uid, lease_ms);
	print_word(p, (uint64_t)m->value.len << 32 | m->name.len);
	print_bytes(p, mail->data, (size_t)m->value.len + m->name.len);
	PRINT_FIELDS(p, mail, sent_mclk, to_life);
	PRINT_FIELDS(p, mail, from, key);
	print_word(p, mail->epoch);
}

static void print_letter(struct print *p, const struct letter *l)
{
	print_word(p, (uint64_t)l->from << 8 | l->msg.kind);
	PRINT_FIELDS(p, &l->msg, epoch, synced_epoch);
	print_ballot(p, l->msg.b);
	print_ballot(p, l->msg.accepted_at);
	print_membership(p, &l->msg.config);
}

/* It was sent over a connection that is no more. */
static bool never_arrives(const struct world *w, const struct item *it)
{
	if (run.scenario->last_words)
		return false;
	if (it->kind == ITEM_MSG) {
		const struct mail *m = &w->mail[it->idx];
		return m->stream != w->stream[m->from][m->to];
	}
	const struct letter *l = &w->letter[it->kind == ITEM_LETTER ? it->idx : 0];
	return it->kind == ITEM_LETTER && l->stream != w->stream[l->from][l->to];
}

static void print_item(struct print *p, const struct world *w, const struct item *it)
{
	print_word(p, it->at);
	print_word(p, (uint64_t)it->kind << 8 | it->node);
	if (it->kind == ITEM_MSG)
		print_mail(p, w, &w->mail[it->idx]);
	else if (it->kind == ITEM_LETTER)
		print_letter(p, &w->letter[it->idx]);
	else if (it->kind == ITEM_CUT)
		print_word(p, (uint64_t)it->idx << 1 | (w->stream[it->node][it->idx] == it->gen));
	else if (it->kind != ITEM_TIMER && it->kind != ITEM_TURN)
		print_word(p, (uint64_t)it->gen << 16 | it->idx);
}

static void print_network(struct print *p, struct world *w)
{
	world_tidy(w);
	for (uint32_t i = 0; i < w->items; i++)
		if (!never_arrives(w, &w->item[i]))
			print_item(p, w, &w->item[i]);
	PRINT(p, w->cut);
	for (unsigned from = 1; from <= w->nodes; from++)
		for (unsigned to = 1; to <= w->nodes; to++)
			if (w->clogged_until[from][to] > w->now)
				print_word(p, w->clogged_until[from][to] << 8 | from << 4 | to);
	for (unsigned from = 1; from <= w->nodes; from++)
		for (unsigned to = 1; to <= w->nodes; to++)
			if (w->broken_until[from][to] > w->now)
				print_word(p, ~(w->broken_until[from][to] << 8 | from << 4 | to));
	for (unsigned i = 0; i < PLAN_MAX; i++)
		if (run.muted[i].until > w->now)
			PRINT_FIELDS(p, &run.muted[i], until, to);
}

/* ---- clients and judges ---- */

static size_t in_ring(size_t n, size_t max)
{
	return n < max ? n : max;
}

static void print_key(struct print *p, const struct key *k)
{
	PRINT_FIELDS(p, k, top, top_adopted);
	PRINT_FIELDS(p, k, n_released, majority);
	print_bytes(p, k->released, in_ring(k->n_released, RELEASED_MAX) * sizeof *k->released);
	print_bytes(p, k->granted, in_ring(k->n_granted, RELEASED_MAX) * sizeof *k->granted);
	PRINT_FIELDS(p, k, n_showings, told_value);
	print_bytes(p, k->showing, in_ring(k->n_showings, SHOWINGS_MAX) * sizeof *k->showing);
}

static void print_clients(struct print *p, const struct world *w)
{
	const struct history *h = &w->history;
	PRINT(p, w->client);
	print_word(p, (uint64_t)w->next_value << 16 | w->call_free);
	for (const struct call *c = w->call; c < w->call + CALLS_MAX && c->gen != 0; c++) {
		PRINT_FIELDS(p, c, state, next_free);
		if (c->state != CALL_FREE)
			PRINT_FIELDS(p, c, node, record);
	}
	PRINT_FIELDS(p, h, records, closed);
	print_bytes(p, h->record, h->records * sizeof *h->record);
	print_bytes(p, h->attempt, h->attempts * sizeof *h->attempt);
	PRINT_FIELDS(p, &run, next, put_off);
	PRINT(p, run.masters);
}

struct fingerprint fingerprint_take(struct world *w, uint64_t salt)
{
	static struct print p;
	p.len = 0;
	print_word(&p, salt);
	print_word(&p, w->now);
	PRINT(&p, w->rng);
	print_network(&p, w);
	for (unsigned id = 1; id <= w->nodes; id++) {
		print_machine(&p, w, &w->node[id]);
		if (w->node[id].up)
			print_process(&p, w, &w->node[id]);
	}
	print_word(&p, w->abstained);
	PRINT(&p, w->forgotten);
	for (uint64_t epoch = 1; epoch <= w->top_epoch; epoch++)
		PRINT_FIELDS(&p, &w->epoch[epoch], epoch, departed);
	for (unsigned k = 0; k < w->keys; k++)
		print_key(&p, &w->key[k]);
	print_clients(&p, w);
	XXH128_hash_t hash = XXH3_128bits(p.bytes, p.len);
	return (struct fingerprint){hash.high64, hash.low64};
}
