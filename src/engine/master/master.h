/* What a master answers. */
#pragma once

#include "engine/recovery/recovery.h"

/* ---- master.c ---- */
/* Answer a request that is no CONFIRM, QUERY or SYNC. @hash: of its key. False: the master is
 * silent. */
bool master_handle(struct engine *e, uint64_t hash, const struct msg *m, struct msg *reply);
/* Steps 4 to 6 of TRYLOCK (protocol.md 2.5): the slot votes, the key has no entry, and the lease is
 * not too long. Sets the verdict. Returns the new entry; 0: the verdict is no ACK. */
uint32_t master_vote_on_free_key(
	struct engine *e, uint64_t hash, const struct msg *m, struct msg *reply);
void master_confirm(struct engine *e, uint64_t hash, const struct msg *m);

/* ---- report.c ---- */
/* Answer SYNC: what this master holds of a slot, or of one key. */
bool report_handle(struct engine *e, const struct msg *m, struct msg *reply);
/* Write @l as it is reported. False: it is over, or this master cannot speak for the key. */
bool lease_describe(const struct engine *e, const struct lease *l, struct sync_entry *ret);

/* ---- log.c: the log of a slot, for replicas ---- */
void log_follow(struct engine *e, uint8_t from, const struct msg *m);
void log_link_down(struct engine *e, uint8_t node);
void logs_tick(struct engine *e);
void logs_stats(const struct engine *e, struct engine_stats *ret);
void logs_validate(const struct engine *e);

/* May a replica copy the slot from this master? One that lingers lacks the new locks. */
static inline bool may_be_copied(const struct engine *e, uint16_t slot)
{
	return slot_votes(e, slot) && !master_lingers(e);
}
