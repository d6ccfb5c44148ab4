/* The names of the rules that may be broken (mutant.h), for the command line. */
#include "sim.h"

#include <string.h>

static const char *const names[MUTANT_COUNT] = {
	[MUTANT_TRYLOCK_OVERWRITES] = "trylock-overwrites",
	[MUTANT_TRYLOCK_ANY_BALLOT] = "trylock-any-ballot",
	[MUTANT_RELEASE_UNSEALED] = "release-unsealed",
	[MUTANT_RELEASE_ANY] = "release-any",
	[MUTANT_RELEASE_UNGUARDED] = "release-unguarded",
	[MUTANT_RELEASE_SHADOWED] = "release-shadowed",
	[MUTANT_ABORT_CONFIRMED] = "abort-confirmed",
	[MUTANT_PREV_CONFIRMED] = "prev-confirmed",
	[MUTANT_EXTEND_INSTALLS] = "extend-installs",
	[MUTANT_EXTEND_ANY] = "extend-any",
	[MUTANT_EXTEND_UNCONFIRMING] = "extend-unconfirming",
	[MUTANT_ACCEPT_LOWER] = "accept-lower",
	[MUTANT_EXPIRY_EARLY] = "expiry-early",
	[MUTANT_EXPIRY_NEVER] = "expiry-never",
	[MUTANT_PROMISE_EXPIRES] = "promise-expires",
	[MUTANT_CEILING_IGNORED] = "ceiling-ignored",
	[MUTANT_MESSAGE_OLD] = "message-old",
	[MUTANT_TOMB_SHORT] = "tomb-short",
	[MUTANT_VOTE_TWICE] = "vote-twice",
	[MUTANT_GRANTED_REVIVES] = "granted-revives",
	[MUTANT_LOCK_MINORITY] = "lock-minority",
	[MUTANT_SPLIT_PAUSES] = "split-pauses",
	[MUTANT_SPLIT_HASTY] = "split-hasty",
	[MUTANT_SPLIT_UNDECIDED] = "split-undecided",
	[MUTANT_LOCK_LATE] = "lock-late",
	[MUTANT_BELIEF_LATE] = "belief-late",
	[MUTANT_BELIEF_DRIFTLESS] = "belief-driftless",
	[MUTANT_EXTEND_MINORITY] = "extend-minority",
	[MUTANT_EXTEND_VERSIONS] = "extend-versions",
	[MUTANT_EXTEND_LATE] = "extend-late",
	[MUTANT_RELEASE_MINORITY] = "release-minority",
	[MUTANT_RELEASE_UNKNOWN_EARLY] = "release-unknown-early",
	[MUTANT_RELEASE_REFUSED] = "release-refused",
	[MUTANT_RELEASE_NOTFOUND] = "release-notfound",
	[MUTANT_RENEW_ONCE] = "renew-once",
	[MUTANT_HELD_UNCOMPARED] = "held-uncompared",
	[MUTANT_VOTE_UNWATCHED] = "vote-unwatched",
	[MUTANT_SHORTEN_TWICE] = "shorten-twice",
	[MUTANT_SHORTEN_HASTY] = "shorten-hasty",
	[MUTANT_EXTEND_UNDECIDED] = "extend-undecided",
	[MUTANT_RELEASE_NOT_OWN] = "release-not-own",
	[MUTANT_RELEASE_ONCE] = "release-once",
	[MUTANT_RELEASE_SLOW] = "release-slow",
	[MUTANT_RELEASE_DIRECT] = "release-direct",
	[MUTANT_RELEASE_ONE_EPOCH] = "release-one-epoch",
	[MUTANT_RELEASE_OF_LATER] = "release-of-later",
	[MUTANT_RELEASE_OUTDATED] = "release-outdated",
	[MUTANT_RELEASE_NEXT] = "release-next",
	[MUTANT_RELEASE_YOUNGER] = "release-younger",
	[MUTANT_RELEASE_RESTARTS] = "release-restarts",
	[MUTANT_RELEASE_OVERLOOKS] = "release-overlooks",
	[MUTANT_BREAK_ANY] = "break-any",
	[MUTANT_GRANT_RELEASED] = "grant-released",
	[MUTANT_UPDATE_MINORITY] = "update-minority",
	[MUTANT_UPDATE_UNPREPARED] = "update-unprepared",
	[MUTANT_UPDATE_FIRST_REPLY] = "update-first-reply",
	[MUTANT_UPDATE_LATE] = "update-late",
	[MUTANT_UPDATE_SHORT] = "update-short",
	[MUTANT_UPDATE_STICKY] = "update-sticky",
	[MUTANT_UPDATE_PUSHES] = "update-pushes",
	[MUTANT_UPDATE_YIELDS] = "update-yields",
	[MUTANT_TRIAL_NEVER] = "trial-never",
	[MUTANT_TRIAL_WRITES] = "trial-writes",
	[MUTANT_TRIAL_SLOW] = "trial-slow",
	[MUTANT_EXTEND_HASTY] = "extend-hasty",
	[MUTANT_EXTEND_DAWDLES] = "extend-dawdles",
	[MUTANT_STRANGER_WRITES] = "stranger-writes",
	[MUTANT_READ_ANY_ABSENT] = "read-any-absent",
	[MUTANT_READ_MINORITY] = "read-minority",
	[MUTANT_WAKE_HELD_LOST] = "wake-held-lost",
	[MUTANT_WAKE_ENDED_LOST] = "wake-ended-lost",
	[MUTANT_WAKE_ENDED_SPURIOUS] = "wake-ended-spurious",
	[MUTANT_WAITER_STAYS] = "waiter-stays",
	[MUTANT_TURN_ANY] = "turn-any",
	[MUTANT_STAND_ONCE] = "stand-once",
	[MUTANT_STAND_PUTS_OFF] = "stand-puts-off",
	[MUTANT_STAND_NEXT] = "stand-next",
	[MUTANT_SHORT_STAYS] = "short-stays",
	[MUTANT_TURN_ONCE] = "turn-once",
	[MUTANT_TRYLOCK_ONCE] = "trylock-once",
	[MUTANT_TRYLOCK_OF_WAITERS] = "trylock-of-waiters",
	[MUTANT_TRYLOCK_OF_OTHERS] = "trylock-of-others",
	[MUTANT_REPEAT_UNABORTED] = "repeat-unaborted",
	[MUTANT_ABORT_UNNOTED] = "abort-unnoted",
	[MUTANT_DOUBLE_UNNOTED] = "double-unnoted",
	[MUTANT_QUERY_LATE] = "query-late",
	[MUTANT_QUERY_DIRECT] = "query-direct",
	[MUTANT_OWNER_TRUSTED] = "owner-trusted",
	[MUTANT_TURN_OVERTAKEN] = "turn-overtaken",
	[MUTANT_NEWCOMER_FIRST] = "newcomer-first",
	[MUTANT_HANDED_STAYS] = "handed-stays",
	[MUTANT_STAND_LATE] = "stand-late",
	[MUTANT_OWNER_SILENT] = "owner-silent",
	[MUTANT_QUERY_ONE] = "query-one",
	[MUTANT_QUERY_UNSEALED] = "query-unsealed",
	[MUTANT_QUERY_SHADOW] = "query-shadow",
	[MUTANT_QUERY_RESYNC] = "query-resync",
	[MUTANT_QUERY_TRUSTED] = "query-trusted",
	[MUTANT_QUERY_FORGETS] = "query-forgets",
	[MUTANT_QUERY_NEVER] = "query-never",
	[MUTANT_DOUBT_UNASKED] = "doubt-unasked",
	[MUTANT_DOUBT_LAST_ONLY] = "doubt-last-only",
	[MUTANT_DOUBT_HASTY] = "doubt-hasty",
	[MUTANT_VERIFY_SHORT] = "verify-short",
	[MUTANT_PASS_ON_NEVER] = "pass-on-never",
	[MUTANT_RESTART_VOTES] = "restart-votes",
	[MUTANT_RESTART_NO_WAIT] = "restart-no-wait",
	[MUTANT_QUARANTINE_NONE] = "quarantine-none",
	[MUTANT_QUARANTINE_SHORT] = "quarantine-short",
	[MUTANT_QUARANTINE_FLOORLESS] = "quarantine-floorless",
	[MUTANT_NEVER_SEEN] = "never-seen",
	[MUTANT_SYNC_ONE] = "sync-one",
	[MUTANT_SYNC_INACTIVE] = "sync-inactive",
	[MUTANT_SYNC_UNION] = "sync-union",
	[MUTANT_SYNC_SHADOWLESS] = "sync-shadowless",
	[MUTANT_SYNC_FLOORLESS] = "sync-floorless",
	[MUTANT_SYNC_UNCOVERED] = "sync-uncovered",
	[MUTANT_SYNC_PROMISELESS] = "sync-promiseless",
	[MUTANT_HEARSAY_COUNTS] = "hearsay-counts",
	[MUTANT_SYNC_VERSIONLESS] = "sync-versionless",
	[MUTANT_SYNC_SHORT] = "sync-short",
	[MUTANT_CLEAN_ALWAYS] = "clean-always",
	[MUTANT_CLEAN_HASTY] = "clean-hasty",
	[MUTANT_CLEAN_FLOORLESS] = "clean-floorless",
	[MUTANT_CLEAN_OUTDATED] = "clean-outdated",
	[MUTANT_KEPT_FORGETS] = "kept-forgets",
	[MUTANT_STOPPED_TWICE] = "stopped-twice",
	[MUTANT_STOPPED_EARLY] = "stopped-early",
	[MUTANT_HEAL_EXTEND_ONLY] = "heal-extend-only",
	[MUTANT_HEAL_NO_WAIT] = "heal-no-wait",
	[MUTANT_HEAL_ANSWERS] = "heal-answers",
	[MUTANT_HEAL_ONE] = "heal-one",
	[MUTANT_HEAL_RELEASED] = "heal-released",
	[MUTANT_HEAL_UNCOVERED] = "heal-uncovered",
	[MUTANT_HEAL_NEVER] = "heal-never",
	[MUTANT_HEAL_TRUSTS] = "heal-trusts",
	[MUTANT_HEAL_SHORT] = "heal-short",
	[MUTANT_HEAL_ASKS_ONE] = "heal-asks-one",
	[MUTANT_HEAL_ASKS_DEAF] = "heal-asks-deaf",
	[MUTANT_HEAL_SHORTENED] = "heal-shortened",
	[MUTANT_HEAL_HASTY] = "heal-hasty",
	[MUTANT_HEAL_UNHEARD] = "heal-unheard",
	[MUTANT_HEAL_SLOW] = "heal-slow",
	[MUTANT_HEAL_LONG] = "heal-long",
	[MUTANT_HEAL_UNASKED] = "heal-unasked",
	[MUTANT_STOPPED_FORGETS] = "stopped-forgets",
	[MUTANT_LINGER_NEVER] = "linger-never",
	[MUTANT_LINGER_VOTES] = "linger-votes",
	[MUTANT_LINGER_HOLDING] = "linger-holding",
	[MUTANT_QUORUM_FIXED] = "quorum-fixed",
	[MUTANT_EPOCH_IGNORED] = "epoch-ignored",
	[MUTANT_MERGE_NONE] = "merge-none",
	[MUTANT_MERGE_ONE] = "merge-one",
	[MUTANT_MERGE_KEEPS_LIVE] = "merge-keeps-live",
	[MUTANT_MERGE_HASTY] = "merge-hasty",
	[MUTANT_SYNC_UNMERGED] = "sync-unmerged",
	[MUTANT_REPORT_TOLD] = "report-told",
	[MUTANT_LEARN_REVIVES] = "learn-revives",
	[MUTANT_NOTE_STAYS] = "note-stays",
	[MUTANT_OWN_ACCEPTED] = "own-accepted",
	[MUTANT_JOINER_VOTES] = "joiner-votes",
	[MUTANT_REMOVED_VOTES] = "removed-votes",
	[MUTANT_REMOVED_DEAF] = "removed-deaf",
	[MUTANT_GATE_OFF] = "gate-off",
	[MUTANT_GATE_HASTY] = "gate-hasty",
	[MUTANT_CONFIG_VOLATILE] = "config-volatile",
	[MUTANT_ABSTAINS_ON] = "abstains-on",
	[MUTANT_EMPTY_FINISHES] = "empty-finishes",
	[MUTANT_NEWS_WAIT] = "news-wait",
	[MUTANT_COPY_GAP_IGNORED] = "copy-gap-ignored",
	[MUTANT_COPY_OLD] = "copy-old",
	[MUTANT_COPY_END_UNTOLD] = "copy-end-untold",
	[MUTANT_COPY_LEASE_ANEW] = "copy-lease-anew",
	[MUTANT_COPY_CUT_OFF] = "copy-cut-off",
	[MUTANT_COPY_KEEPS_TURN] = "copy-keeps-turn",
	[MUTANT_OLDER_CONFIRM] = "older-confirm",
	[MUTANT_OLDER_VALUE] = "older-value",
	[MUTANT_OLDER_READ] = "older-read",
	[MUTANT_OLDER_FLOOR] = "older-floor",
	[MUTANT_CLOCK_WALL] = "clock-wall",
	[MUTANT_CLOCK_FAST] = "clock-fast",
	[MUTANT_CLOCK_SLOW] = "clock-slow",
};

#ifdef LOCKER_MUTANTS
bool mutant_broken[MUTANT_COUNT];
#endif

static bool break_one(const char *name, size_t len)
{
#ifdef LOCKER_MUTANTS
	for (unsigned i = 0; i < MUTANT_COUNT; i++) {
		CHECK(names[i] != NULL);
		if (strlen(names[i]) == len && memcmp(names[i], name, len) == 0) {
			mutant_broken[i] = true;
			return true;
		}
	}
#endif
	(void)name;
	(void)len;
	return false;
}

bool mutants_break(const char *joined)
{
	for (;;) {
		size_t len = strcspn(joined, "+");
		if (!break_one(joined, len))
			return false;
		if (joined[len] == '\0')
			return true;
		joined += len + 1;
	}
}

void mutants_list(FILE *f)
{
	for (unsigned i = 0; i < MUTANT_COUNT; i++)
		(void)fprintf(f, "%s\n", names[i]);
}
