/* Rules of the protocol that the simulator breaks on purpose, to see that its judges find out
 * (mutants.txt: which seed finds which). mutants.patch puts MUTANT() into a copy of the sources. In
 * a build without LOCKER_MUTANTS it is false.
 *
 * These rules have no switch, for nothing bad follows when one of them alone is broken:
 * - a refusal seals the ballot: READ seals too, and messages live for T_msg only;
 * - the note of a stop in good order is removed at the start: the write before the first vote
 *   removes it as well;
 * - the next masters' majority agrees to a change: the majority of the present masters decides;
 * - a replica compares instance and version of what it is told: one master tells, in order. */
#pragma once

/* What is broken. Sections are those of engine/protocol.md. */
enum mutant {
	/* voting, 2.5 */
	MUTANT_TRYLOCK_OVERWRITES,  /* a live lease of another is replaced */
	MUTANT_TRYLOCK_ANY_BALLOT,  /* no floor: an old ballot is granted */
	MUTANT_RELEASE_UNSEALED,    /* a release or abort does not seal */
	MUTANT_RELEASE_ANY,         /* whatever is held is released */
	MUTANT_RELEASE_UNGUARDED,   /* a release ignores who has prepared meanwhile */
	MUTANT_GUARD_EXACT,         /* a master that has missed a PREPARE refuses the RELEASE */
	MUTANT_RELEASE_SHADOWED,    /* a shadow acknowledges a release of it knows not what */
	MUTANT_ABORT_CONFIRMED,     /* an abort takes away what somebody has adopted */
	MUTANT_PREV_CONFIRMED,      /* a retry takes away what was granted */
	MUTANT_EXTEND_INSTALLS,     /* an extension brings a lease back */
	MUTANT_EXTEND_ANY,          /* an extension of whatever is held */
	MUTANT_EXTEND_UNCONFIRMING, /* 2.11: an extension leaves a promise one */
	MUTANT_ACCEPT_LOWER,        /* a write below the promised ballot */
	MUTANT_EXPIRY_EARLY,        /* a lease ends a quarter early */
	MUTANT_EXPIRY_NEVER,        /* a lease that is not looked at never ends */
	MUTANT_PROMISE_EXPIRES,     /* a promise ends after T_promise, whoever got OK */
	MUTANT_CEILING_IGNORED,     /* ballots above the durable ceiling are granted */
	MUTANT_MESSAGE_OLD,         /* messages of any age are taken, T_msg */
	MUTANT_TOMB_SHORT,          /* freed keys are forgotten at once */
	/* coordinating, 2.6 */
	MUTANT_VOTE_TWICE,          /* one master's vote counts as often as it arrives */
	MUTANT_GRANTED_REVIVES,     /* who votes again for a lock does so after its release, too */
	MUTANT_LOCK_MINORITY,       /* one vote is a lock */
	MUTANT_ALONE_OF_MANY,       /* one of several masters answers without a round */
	MUTANT_ALONE_UNVOTING,      /* the only master answers without a round before it votes */
	MUTANT_ALONE_ANY_VALUE,     /* the only master releases without comparing the value */
	MUTANT_LEAD_AT_ONCE,        /* an attempt that fails in its first step takes a lead */
	MUTANT_LEAD_NEVER,          /* no ballot begins ahead, however often it is STALE */
	MUTANT_LEAD_ALONE,          /* ... or not beside the promise of a rival */
	MUTANT_LEAD_IN_RACES,       /* rivals that mostly refuse each other take leads */
	MUTANT_LEAD_RESTLESS,       /* each attempt adds its own lead */
	MUTANT_STALE_KEEPS,         /* rivals that are STALE keep their promises for good */
	MUTANT_STALE_DECIDES,       /* a master that says STALE decides a split */
	MUTANT_STALE_OUTRANKS,      /* ... or makes the winner at the next master give way */
	MUTANT_LEFTOVER_DECIDES,    /* a master with a leftover decides a split */
	MUTANT_LEFTOVER_LEADLESS,   /* ... or keeps a ballot from its lead, as a doubt does */
	MUTANT_LEFTOVER_AGELESS,    /* no promise is a leftover, however old */
	MUTANT_LEFTOVER_YOUNG,      /* ... or each one is */
	MUTANT_LEFTOVER_UNMEASURED, /* ... or one that is younger than two rounds */
	MUTANT_PAUSE_COMPOUNDS,     /* each round of one pause counts as a slow one */
	MUTANT_TICKET_NEVER,        /* a waiter that sees an end in each attempt takes no ticket */
	MUTANT_TICKET_CHOOSY,       /* ... nor one that meets another instance at each master */
	MUTANT_TICKET_STALE,        /* ... or one takes it that is only STALE, and gets no lead */
	MUTANT_NEWCOMER_HASTY,      /* a newcomer tries while the woken waiter is on its way */
	MUTANT_OWNER_FORGETS,       /* quick nodes make the queue owner forget a far one */
	MUTANT_BATCH_UNSEEN,        /* watchers look only after all messages that came together */
	MUTANT_WRITE_BACK_LATE,     /* a stranger waits with a prepared ballot */
	MUTANT_WRITE_BACK_HASTY,    /* a learned copy is no reason to wait for far masters */
	MUTANT_WRITE_BACK_EXACT,    /* ... if it is a stranger that wants to shorten */
	MUTANT_ALL_RACE, /* all clients of a thread go on after a split, and all readers write back
			  */
	MUTANT_READ_REWRITES,         /* a reader writes back what a majority has accepted */
	MUTANT_READER_STUCK,          /* readers wait for a write-back that was lost */
	MUTANT_READER_HASTY,          /* a reader finishes a write that is on its way */
	MUTANT_READER_NEAR,           /* ... if its rounds take longer than 50 ms */
	MUTANT_READER_OVERRUNS,       /* ... or it waits until it has no time to finish one */
	MUTANT_READER_SEALS,          /* ... or seals the lock while it waits */
	MUTANT_READER_DEAF,           /* ... or hears only the near masters meanwhile */
	MUTANT_NEWCOMER_PATIENT,      /* a newcomer yields as long without a ticket */
	MUTANT_TURN_UNUSED,           /* the TURN of a waiter that has left wakes nobody */
	MUTANT_TICKET_UNSEEN,         /* a ticket that ends before its look gets no TURN */
	MUTANT_TICKET_SPINS,          /* each STAND near the end of a wait gets a TURN */
	MUTANT_SPLIT_PAUSES,          /* the winner of a split pauses as long as its rivals */
	MUTANT_SPLIT_HASTY,           /* ... or these pause for less than a round */
	MUTANT_SPLIT_UNMEASURED,      /* ... or do so while they have measured no round trip */
	MUTANT_SPLIT_CREDULOUS,       /* ... or take one slow round for a round trip */
	MUTANT_SPLIT_UNANSWERED,      /* ... or an attempt that no majority has answered */
	MUTANT_SPLIT_UNDECIDED,       /* a master that does not vote decides a split */
	MUTANT_SPLIT_TIED,            /* two winners of a split keep their promises for good */
	MUTANT_SPLIT_IN_STEP,         /* ... or give way in the same attempt */
	MUTANT_SPLIT_HOPELESS,        /* a coordinator with too few voters keeps its promises */
	MUTANT_SPLIT_WITH_COPY,       /* ... or takes a dead copy for a rival */
	MUTANT_SPLIT_WITH_DOUBT,      /* ... or a master in doubt for a voter */
	MUTANT_OWNER_HOPELESS,        /* ... or keeps the first place as queue owner */
	MUTANT_SPLIT_STARVES,         /* a master behind a broken link gives way to every lock */
	MUTANT_CEILING_SILENT,        /* a master with a full disk does not answer */
	MUTANT_CEILING_DENIES,        /* ... or refuses a release that has removed its copy */
	MUTANT_CEILING_REFUSES,       /* its CEIL ends an attempt before the others say HELD */
	MUTANT_LIMIT_REFUSES,         /* so does the LIMIT of a master with a full table */
	MUTANT_DOUBT_REFUSES,         /* so does the SHADOW of a master in doubt */
	MUTANT_LIMIT_AWAITS,          /* an attempt goes on beside a blocking set of full tables */
	MUTANT_LIMIT_DECIDES,         /* a master with a full table decides a split */
	MUTANT_REDLOCK_AWAITS,        /* a release that another node has finished waits for all */
	MUTANT_RELEASE_AWAITS,        /* a half done release waits for an answer that is lost */
	MUTANT_RELEASE_QUITS,         /* ... or ends before the last copy has answered */
	MUTANT_LOCK_LATE,             /* votes count beyond the window */
	MUTANT_BELIEF_LATE,           /* validity counts from the grant */
	MUTANT_BELIEF_DRIFTLESS,      /* holders allow for no drift */
	MUTANT_EXTEND_MINORITY,       /* one acknowledgement is an extension */
	MUTANT_EXTEND_VERSIONS,       /* two writes of one value count together */
	MUTANT_EXTEND_LATE,           /* extensions count beyond the window, and arrive then */
	MUTANT_RELEASE_MINORITY,      /* one acknowledgement is a release */
	MUTANT_RELEASE_UNKNOWN_EARLY, /* UNKNOWN while it can still land */
	MUTANT_RELEASE_REFUSED,       /* ... or its double, since all masters have answered */
	MUTANT_RELEASE_NOTFOUND,      /* NOTFOUND before all masters have answered */
	MUTANT_RENEW_ONCE,            /* LOCK IDEMPOTENT tries for a new ballot only once */
	MUTANT_RENEW_EARLIER, /* a ballot for an earlier lock counts when a waiter takes up the next
			       */
	MUTANT_WAITER_RENEWS, /* an idempotent waiter renews the copies that it compares with */
	MUTANT_RETRY_RENEWS,  /* ... or the last copy, while a master does not vote yet */
	MUTANT_ORPHAN_RENEWS, /* a waiter whose client has left extends until its wait ends */
	MUTANT_WAITER_CHOOSY, /* a waiter does not extend copies that are enough for a repair */
	MUTANT_ADOPTER_HIDES, /* a head that extends keeps the next waiter from comparing */
	MUTANT_ADOPTER_GUESSES,    /* an idempotent waiter compares the first of single copies */
	MUTANT_ADOPTER_TICKETLESS, /* an idempotent waiter takes no ticket on a busy key */
	MUTANT_OWNER_IMPATIENT,    /* the queue owner learns nothing from a late attempt */
	MUTANT_HELD_UNCOMPARED,    /* LOCK IDEMPOTENT says "held" of what may be its own */
	MUTANT_VOTE_UNWATCHED,     /* watchers do not look when a slot votes anew */
	MUTANT_SHORTEN_TWICE,      /* a new value that is written once more shortens again */
	MUTANT_SHORTEN_UNDERCUTS,  /* a master takes a new value with SHORTEN after an EXTEND */
	MUTANT_SHORTEN_OLDER,      /* ... or one of the first release is asked to */
	MUTANT_SHORTEN_HASTY,      /* a SHORTEN does not wait for slower masters */
	MUTANT_SHORTEN_UNLOCKED,   /* a LOCK that finds nothing to shorten does not take the key */
	MUTANT_EXTEND_UNDECIDED,   /* NOTOWNER because of half a write */
	MUTANT_RELEASE_NOT_OWN,   /* the coordinator's master hears of no release while it learns */
	MUTANT_RELEASE_ONCE,      /* a release is not repeated to masters that missed it */
	MUTANT_RELEASE_SLOW,      /* it is first repeated after T_att */
	MUTANT_RELEASE_DIRECT,    /* it goes by no other master where a link has failed */
	MUTANT_RELEASE_ONE_EPOCH, /* a new configuration ends its repetition */
	MUTANT_RELEASE_WITHHELD,  /* a release that a change has cut off waits for votes */
	MUTANT_RELEASE_OUTRUN,    /* ... or for its round before it tells a late master */
	MUTANT_RELEASE_UNNOTED,   /* ... or leaves its own master out, which learns */
	MUTANT_RELEASE_UNLINKED,  /* a first RELEASE goes out with too few masters linked */
	MUTANT_RELEASE_RESIGNS,   /* ... or the release fails at once then */
	MUTANT_RELEASE_OF_LATER,  /* a master keeps its copy of the lock before */
	MUTANT_RELEASE_OUTDATED,  /* a copy whose release was missed is taken for the lock */
	MUTANT_RELEASE_REJUDGES,  /* ... if the last answer comes late */
	MUTANT_RELEASE_BY_ONE,    /* ... if one master has alone taken a write to the later lock */
	MUTANT_REDLOCK_OUTDATED,  /* ... if the masters tell a Redlock release of itself */
	MUTANT_RELEASE_NEXT,      /* a release that was sent goes on with the next lock */
	MUTANT_RELEASE_YOUNGER,   /* a release takes a lock that is younger than its request */
	MUTANT_RELEASE_RESTARTS,  /* a release that was put off takes the sticky way */
	MUTANT_RELEASE_OVERLOOKS, /* a master whose copy was removed cannot have taken a write */
	MUTANT_SHORTEN_LEAVES,    /* a write that shortens only once begins anew beside a silent
				     witness */
	MUTANT_RELEASE_HASTY,     /* a RELEASE whose guard is outdated waits for no far master */
	MUTANT_WRITE_HASTY, /* a PREPARE or ACCEPT that a rival has split waits for no far master */
	MUTANT_LEARNER_SITS, /* a round waits for a silent master although a learner votes by now */
	MUTANT_WITNESS_SITS, /* an ACCEPT waits for a silent witness although another master could
				be one */
	MUTANT_WRITE_SITS,   /* a PREPARE or ACCEPT that a rival has split waits for a silent master
			      */
	MUTANT_RELEASE_SITS, /* a RELEASE whose guard is outdated waits for a silent master */
	MUTANT_RELEASE_YIELDS,    /* a release gives way to a rival until it is too late */
	MUTANT_REDLOCK_PUSHES,    /* ... or far releases at several nodes take no turns */
	MUTANT_READER_QUITS,      /* a read gives up when its write-back meets a release */
	MUTANT_READER_SITS,       /* ... or waits for a silent master then */
	MUTANT_EXTEND_QUITS,      /* ... or an extension gives up then */
	MUTANT_RELEASE_HEEDLESS,  /* a RELEASE that has removed copies goes on, whatever was written
				   */
	MUTANT_SILENCE_LATE,      /* a master becomes silent only at the next regular look */
	MUTANT_SILENCE_HASTY,     /* ... or as early although it sends requests */
	MUTANT_SILENCE_OLD,       /* ... or by a question on an earlier link */
	MUTANT_RELEASE_UNLEARNED, /* a RELEASE that has removed copies counts no promise of a
				     learned copy */
	MUTANT_RELEASE_UNRENEWED, /* a RELEASE that has removed copies counts no promise with a
				     renewal of its value */
	MUTANT_RELEASE_GUARDLESS, /* a RELEASE that has removed copies counts no promise with an
				     earlier write */
	MUTANT_RELEASE_HALVED,  /* a RELEASE that has removed copies needs a majority of promises */
	MUTANT_BREAK_ANY,       /* by token alone, whatever the token is */
	MUTANT_GRANT_RELEASED,  /* one that was not taken is released, whoever has adopted it */
	MUTANT_REGRANT_HELD,    /* a dropped grant cannot have been adopted */
	MUTANT_REGRANT_TAKEN,   /* the next waiter takes a dropped grant for a lock */
	MUTANT_WAIT_BUSY,       /* a wait behind the winner of a race ends BUSY */
	MUTANT_WAIT_OVERRUNS,   /* beside a doubt, attempts go on after the wait */
	MUTANT_UPDATE_MINORITY, /* one acknowledgement is a write */
	MUTANT_UPDATE_UNPREPARED,  /* nobody is asked before a write */
	MUTANT_UPDATE_FIRST_REPLY, /* not the highest version, but the first */
	MUTANT_UPDATE_LATE,        /* an extension is looked for when the write arrives */
	MUTANT_UPDATE_SHORT,       /* its writers keep the lease for less than was promised */
	MUTANT_UPDATE_STICKY,      /* sticky in spite of another's promise */
	MUTANT_UPDATE_PUSHES,      /* only releases take turns for a ballot */
	MUTANT_UPDATE_YIELDS,      /* an update gives way to strangers */
	MUTANT_TRIAL_NEVER,        /* a stranger has its ballot promised at once */
	MUTANT_TRIAL_EXTEND,       /* ... if it extends */
	MUTANT_TRIAL_OUTRUN,       /* ... if another node has done its release */
	MUTANT_TRIAL_QUITS,        /* such a release gives up while the next lock is half granted */
	MUTANT_TRIAL_WRITES,       /* the answers to a trial count as promises */
	MUTANT_TRIAL_SLOW,         /* a trial although its round takes the time of the release */
	MUTANT_ORIGINAL_NEVER,     /* strangers write back a value that has never changed */
	MUTANT_ORIGINAL_ANY,       /* a client is refused for a value that no majority has */
	MUTANT_ORIGINAL_AGAIN,     /* ... if the last write has only renewed it */
	MUTANT_UPDATE_UNRENEWED,   /* an update takes a missed renewal for a rival's value */
	MUTANT_EXTEND_HASTY,       /* a write is finished before a far master can answer */
	MUTANT_EXTEND_DAWDLES,     /* ... or only when a short lease is over */
	MUTANT_EXTEND_ESTIMATES,   /* ... or after two round trips to a far master that has died */
	MUTANT_EXTEND_SITS,        /* ... or, if it has changed the value, after a whole attempt */
	MUTANT_ROUND_HASTY,        /* no repeated lock or read waits for a far master */
	MUTANT_ROUND_SITS,         /* ... or the first one waits as long as the last */
	MUTANT_ROUND_NEAR,         /* ... or no wait grows with the round trip */
	MUTANT_ROUND_KEEPS_VOTES,  /* ... or a rival waits with its votes */
	MUTANT_ROUND_COUNTS_RACES, /* ... or each lost race doubles the wait */
	MUTANT_ROUND_STAYS_LONG,   /* ... or a waiter keeps its doubled wait for its next turn */
	MUTANT_ROUND_EATS_WRITE,   /* the wait for the last promises leaves the ACCEPT no time */
	MUTANT_ROUND_OVERRUNS,     /* a wait beside a learned copy lasts until the deadline */
	MUTANT_STRANGER_WRITES,    /* an idempotent lock finishes the writes of other values */
	MUTANT_READ_ANY_ABSENT,    /* two absents that differ are an absent */
	MUTANT_READ_MINORITY,      /* one copy is the value */
	/* waiters, 2.9 */
	MUTANT_WAKE_HELD_LOST,      /* nobody is woken when a lock is granted */
	MUTANT_WAKE_ENDED_LOST,     /* nobody is woken when a lock ends */
	MUTANT_WAKE_ENDED_SPURIOUS, /* a release that is refused wakes those who wait for the end */
	MUTANT_WAITER_STAYS,        /* a watcher whose time is over */
	MUTANT_TURN_ANY,            /* 2.9: whoever stands at the home is called, in no order */
	MUTANT_STAND_ONCE,          /* a lost STAND is not repeated */
	MUTANT_POLLER_MUTES,        /* a poller keeps a waiter from reminding the queue owner */
	MUTANT_POLLER_PUTS_OFF, /* each attempt of another client puts off the look of the owner's
				   waiter */
	MUTANT_TICK_IN_ORDER,   /* retries come before recovery in each step */
	MUTANT_CROWD_WATCHERS,  /* watched keys lengthen the pause of waiters */
	MUTANT_CROWD_HASTY,     /* waiters retry as often, however many they are */
	MUTANT_OWNER_HUNG,      /* a waiter keeps asking a queue owner whose thread hangs */
	MUTANT_STAND_PUTS_OFF,  /* each repetition makes the queue owner look later */
	MUTANT_STAND_NEXT,      /* a node's next waiter waits until the queue owner looks */
	MUTANT_SHORT_STAYS,     /* a waiter whose lease outlasts no round keeps its place */
	MUTANT_TURN_ONCE,       /* a lost TURN is repeated after T_att */
	MUTANT_TRYLOCK_ONCE,    /* a waiter sits out an attempt whose messages were lost */
	MUTANT_TRYLOCK_OF_WAITERS, /* ... and so does a LOCK without WAIT, with its promises */
	MUTANT_REPEAT_UNABORTED,   /* a master that has refused cannot have voted on a repetition */
	MUTANT_ABORT_UNNOTED,      /* an attempt passes for granted if no ABORT could be sent */
	MUTANT_DOUBLE_UNNOTED, /* an attempt that all have refused is not remembered as given up */
	MUTANT_QUERY_LATE,     /* a promise that is in a client's way is asked about no sooner */
	MUTANT_QUERY_DIRECT,   /* ... or not by another master where a link has failed */
	MUTANT_QUERY_LINKED,   /* ... or only when that link has ended */
	MUTANT_OWNER_TRUSTED,  /* a waiter waits for its turn while its master has no lock */
	MUTANT_TURN_OVERTAKEN, /* a release is handed on where it is, whoever came before */
	MUTANT_NEWCOMER_FIRST, /* a holder that asks again overtakes the woken waiter */
	MUTANT_HANDED_STAYS,   /* each attempt after a hand-over passes for one */
	MUTANT_STAND_LATE,     /* a late STAND takes the ticket of the next waiter */
	MUTANT_TICKET_SPENT, /* another client's attempt that fails uses up the ticket of its node's
				waiter */
	MUTANT_VOTE_UNTRIED, /* a waiter without a ticket does not try when its master votes again
			      */
	MUTANT_TURN_KEPT,    /* a waiter takes a ticket although a majority needs the vote that its
				master lacks */
	MUTANT_REMIND_UNVERIFIED, /* a queue owner does not verify its lock when a waiter reminds it
				   */
	MUTANT_REMIND_NEVER,      /* a waiter does not repeat a STAND that was answered */
	MUTANT_NEXT_UNTRIED,      /* where waits keep ending, no head tries */
	MUTANT_NEXT_MUTE,         /* ... or reminds the queue owner */
	MUTANT_NEXT_EAGER,        /* ... or it tries although the owner answers */
	MUTANT_REMIND_LENGTHENS,  /* a queue owner takes over later ends when a waiter reminds it */
	MUTANT_OWNER_SILENT,      /* a master that has lost its power keeps its queues */
	MUTANT_OWNER_DEAF,        /* ... or one that still sends, but hears nothing */
	/* promises, 2.11 */
	MUTANT_QUERY_ONE,         /* one master is enough to delete a promise */
	MUTANT_QUERY_UNSEALED,    /* ... though it may grant it yet, and T_promise is short */
	MUTANT_QUERY_SHADOW,      /* a shadow is no holder */
	MUTANT_QUERY_RESYNC,      /* nor is a master that knows nothing */
	MUTANT_QUERY_TRUSTED,     /* a promise that its coordinator confirms is not verified */
	MUTANT_QUERY_FORGOTTEN,   /* an attempt that the coordinator may have forgotten is confirmed
				   */
	MUTANT_QUERY_FORGETS,     /* the deletion keeps no floor */
	MUTANT_QUERY_NEVER,       /* nobody asks, and no abort is sent */
	MUTANT_DOUBT_UNASKED,     /* a doubt about several instances is not verified */
	MUTANT_DOUBT_LAST_ONLY,   /* it ends although one of them is held */
	MUTANT_DOUBT_HASTY,       /* a master is active before it has verified its doubts */
	MUTANT_DOUBT_OUTLASTS,    /* a doubt is not verified when its lock is released */
	MUTANT_VERIFY_CREEPS,     /* the way of an answer makes an end look later */
	MUTANT_HEAL_CREEPS,       /* ... or that of a report in a comparison */
	MUTANT_VERIFY_SHORT,      /* a verification takes over no later end */
	MUTANT_VERIFY_DROPPED,    /* ... or ends with a late CONFIRM or write */
	MUTANT_VERIFY_SHORTENED,  /* a verification outlasts a SHORTEN */
	MUTANT_VERIFY_LATE,       /* ... for a write that the SHORTEN has overtaken */
	MUTANT_VERIFY_LOCKS_ONLY, /* a promise forgets a reason to verify */
	MUTANT_VERIFY_PUT_OFF,    /* each write puts a verification off */
	MUTANT_VERIFY_RENEWED,    /* so does a renewal with SHORTEN */
	MUTANT_VERIFY_AT_END,     /* a copy with less than T_promise left ends unverified */
	MUTANT_VERIFY_LEARNING,   /* so does one whose turn comes while its slot is being learnt */
	MUTANT_VERIFY_PROMISE_LATE, /* or one that was a promise when it got its reason */
	MUTANT_VERIFY_CROWDED,      /* or one that finds no probe at its last look */
	MUTANT_PASS_ON_NEVER,       /* the promise of a coordinator that died stays where it is */
	MUTANT_PASS_ON_VERIFIED, /* a master that verifies a young lock does not pass its vote on */
	/* restart, 2.8 */
	MUTANT_RESTART_VOTES,        /* a restarted master votes at once, with nothing */
	MUTANT_RESTART_NO_WAIT,      /* T_wait */
	MUTANT_QUARANTINE_NONE,      /* D_Q */
	MUTANT_QUARANTINE_SHORT,     /* half of it */
	MUTANT_QUARANTINE_FLOORLESS, /* the ceiling is no floor afterwards */
	MUTANT_NEVER_SEEN,           /* keys are called never seen right after a start */
	MUTANT_SYNC_ONE,             /* one report is enough */
	MUTANT_SYNC_INACTIVE,        /* a master that does not vote reports */
	MUTANT_SYNC_UNION,           /* one witness makes a lease live */
	MUTANT_SYNC_SHADOWLESS,      /* what only some hold is free */
	MUTANT_SYNC_FLOORLESS,       /* floors are not taken over */
	MUTANT_SYNC_UNCOVERED,       /* the ceiling is not raised before the first vote */
	MUTANT_SYNC_PROMISELESS,     /* promised ballots are not taken over */
	MUTANT_HEARSAY_COUNTS,       /* a value that was told counts like one that was written */
	MUTANT_SYNC_VERSIONLESS,     /* the first value told, not the highest version */
	MUTANT_SYNC_YOUNG,           /* the first age told, not the greatest */
	MUTANT_SYNC_SHORT,           /* leases end early after a restart */
	MUTANT_CLEAN_ALWAYS,         /* a stop is in good order whatever is held */
	MUTANT_CLEAN_HASTY,          /* a master votes at once, whatever the others have granted */
	MUTANT_STOPPED_HASTY,        /* ... or as soon as its own leases have ended */
	MUTANT_CLEAN_FLOORLESS,      /* the floor is forgotten */
	MUTANT_CLEAN_OUTDATED,       /* an old copy of the state file is believed */
	MUTANT_KEPT_FORGETS,         /* what an orderly stop has kept is dropped, and counts */
	MUTANT_RESTORED_ONCE, /* a master that has begun to ask forgets that it was in sync at its
				 stop */
	MUTANT_STOPPED_TWICE, /* a master that stops before it votes notes only what it holds */
	MUTANT_STOPPED_EARLY, /* the leases of before an orderly stop are not waited for */
	MUTANT_HEAL_EXTEND_ONLY,  /* a write tells no master that it lacks the lock */
	MUTANT_HEAL_NO_WAIT,      /* key RESYNC without T_wait */
	MUTANT_HEAL_ANSWERS,      /* the key is voted on meanwhile */
	MUTANT_HEAL_ONE,          /* one witness */
	MUTANT_HEAL_RELEASED,     /* what was released meanwhile comes back */
	MUTANT_ROOM_REPAIR,       /* a repair needs room for the key only */
	MUTANT_ROOM_TEXTS,        /* the texts of operations take the room of entries */
	MUTANT_ROOM_SIDES,        /* side records take the room of locks that are held already */
	MUTANT_ROOM_INDEX,        /* what is taken back leaves room for the index once more */
	MUTANT_FULL_ENDS_WRITE,   /* an operation ends when its write meets a full master */
	MUTANT_FULL_HASTY,        /* ... or begins again, and waits for no far master */
	MUTANT_ROOM_SPLIT,        /* the index splits without asking for room */
	MUTANT_INDEX_IN_ORDER,    /* the index of repairs goes by the hash of the key */
	MUTANT_INDEX_LEAVES_KEY,  /* a repair that cannot begin frees its key after the step */
	MUTANT_HEAL_UNCOVERED,    /* above the ceiling */
	MUTANT_HEAL_NEVER,        /* what a master has missed is never repaired */
	MUTANT_HEAL_TRUSTS,       /* a lock that one more master has is not verified */
	MUTANT_HEAL_SHORT,        /* an extension that was missed stays missed */
	MUTANT_HEAL_UNPROMISED,   /* a comparison repairs no lock whose CONFIRM was lost */
	MUTANT_HEAL_UNLINKED,     /* ... or not if a link comes after it */
	MUTANT_HEAL_CHOOSY,       /* only leases above T_wait + 2 T_att are repaired */
	MUTANT_VALUE_STAYS,       /* a write that was missed stays missed */
	MUTANT_VALUE_SHORT,       /* a fetched write lacks its renewal */
	MUTANT_VALUE_EMPTY,       /* an empty value counts as left out */
	MUTANT_VALUE_HASTY,       /* a master fetches a write of a minority */
	MUTANT_VALUE_ONCE,        /* a write during the question is not asked for */
	MUTANT_VALUE_OUTRUN,      /* a refused write without a lease is not verified */
	MUTANT_HEAL_NEAREST,      /* a repair keeps to the lock of the first answer */
	MUTANT_HEAL_LATEST,       /* ... or gives up if too few have the latest one */
	MUTANT_HEAL_DEMOTED,      /* a master that becomes a replica keeps its repairs */
	MUTANT_VERIFY_FORGETS,    /* a repair does not wait for the verification of a copy */
	MUTANT_STICKY_STAYS,      /* a master with a lone promise refuses renewals for ever */
	MUTANT_HEAL_ASKS_ONE,     /* a comparison keeps to the first master that cannot report */
	MUTANT_HEAL_ASKS_DEAF,    /* ... or to one that does not answer */
	MUTANT_HEAL_SHORTENED,    /* a SHORTEN that only renews keeps later ends away, too */
	MUTANT_HEAL_HASTY,        /* a master is active while it repairs a later lock */
	MUTANT_HEAL_UNHEARD,      /* ... or before answers and CONFIRMs can have come */
	MUTANT_HEAL_SLOW,         /* a comparison verifies after T_promise */
	MUTANT_HEAL_LOCKS_ONLY,   /* ... or verifies no promise */
	MUTANT_HEAL_LATE_VOTE,    /* a vote that comes during a repair is not verified */
	MUTANT_HEAL_LATE_SLOW,    /* a late vote is verified after T_promise */
	MUTANT_HEAL_UNHINTED,     /* a renewal that meets a repair is forgotten */
	MUTANT_HEAL_LATE_ONCE,    /* a late vote is verified only before its renewal is known */
	MUTANT_HEAL_LATE_ANEW,    /* a repair that begins anew overlooks a late vote */
	MUTANT_HEAL_OUTWRITTEN,   /* a sticky write hides a renewal from a comparison */
	MUTANT_VERIFY_OUTWRITTEN, /* an answer whose later end is left ends a verification */
	MUTANT_HEAL_END_OPEN,     /* a comparison asks nobody else about an end that it leaves */
	MUTANT_HEAL_FLOODS,       /* ... or about all of them in one step */
	MUTANT_HEAL_ANY_END,      /* ... or about the end that a SHORTEN has cut */
	MUTANT_HEAL_FAILED,       /* a comparison renews a write that has failed */
	MUTANT_VERIFY_AWAITS,     /* a verification waits for a silent master without end */
	MUTANT_VERIFY_FAILED,     /* verifications renew a write that has failed */
	MUTANT_HEAL_BEHIND,       /* no repair follows an entry that goes unverified */
	MUTANT_HEAL_HIDDEN,       /* a copy of an earlier lock hides a reported one */
	MUTANT_HEAL_UNADOPTED,    /* a comparison keeps a promise that is a lock elsewhere */
	MUTANT_HEAL_LONG,         /* a repaired lock lasts as long as the doubt before it */
	MUTANT_HEAL_UNASKED,      /* one report of a comparison stops the vote on a key */
	MUTANT_HEAL_PUT_OFF,      /* each repair that fails puts the next comparison off */
	MUTANT_STOPPED_FORGETS,   /* what was released just before an orderly stop comes back */
	MUTANT_LINGER_NEVER,      /* a master stops before the others have repaired a young lock */
	MUTANT_LINGER_VOTES,      /* ... or votes for more locks until it stops */
	MUTANT_LINGER_HOLDING,    /* ... or stops while its RELEASE is under way */
	/* membership, 2.10 */
	MUTANT_QUORUM_FIXED,     /* as many votes as the first configuration needed */
	MUTANT_EPOCH_IGNORED,    /* votes of several configurations count together */
	MUTANT_MERGE_NONE,       /* a master votes on through a change of the masters */
	MUTANT_MERGE_ONE,        /* ... or when one of the others has reported */
	MUTANT_MERGE_KEEPS_LIVE, /* ... and keeps locks that no blocking set holds */
	MUTANT_RIVAL_DOUBTED,    /* it doubts the lock that followed the one that it has kept */
	MUTANT_RIVAL_HASTY, /* ... or takes that lock, and forgets a doubt that it has heard of */
	MUTANT_RIVAL_LAST_END, /* ... or takes it with the end of the last report */
	MUTANT_RIVAL_ROOMLESS, /* ... or stops its slot if that lock does not fit */
	MUTANT_ROOM_REPLACED,  /* entries that a page of a report has replaced still take room */
	MUTANT_MERGE_HASTY,    /* a master that was cut off goes on with the first report it gets */
	MUTANT_WEIGH_UNASKED,  /* ... or asks no coordinator of a reported promise */
	MUTANT_PROMISE_STALLS, /* half a promise stops a slot for as long as a lock does */
	MUTANT_COPY_REPORTED,  /* a master that was removed reports what it has copied as a replica
				*/
	MUTANT_FORGOT_FINAL, /* a master that has just started waits for none that has no memory yet
			      */
	MUTANT_SYNC_UNMERGED,  /* one that does not vote yet reports to those who restart */
	MUTANT_REPORT_TOLD,    /* a master reports what others have reported to it */
	MUTANT_LEARN_REVIVES,  /* what was released while a slot is learnt comes back */
	MUTANT_JOINER_DAWDLES, /* a new master that is needed learns one slot at a time */
	MUTANT_JOINER_SPARE,   /* ... if the master that it stands in for is silent, but linked */
	MUTANT_NOTE_LATE,      /* a key that is settled takes a note, which hides it from reports */
	MUTANT_NOTE_STAYS,     /* the note of an ABORT outlives the promise, and ends a lock */
	MUTANT_NOTE_UNWOKEN, /* the queue owner stops voting, and its own waiter goes on waiting for
				an end */
	MUTANT_OWN_ACCEPTED, /* a master's own value stays accepted below a reported ballot */
	MUTANT_JOINER_VOTES, /* a new master votes with nothing in its memory */
	MUTANT_REMOVED_VOTES,   /* a master that was removed votes on */
	MUTANT_REMOVED_DEAF,    /* ... or takes no ABORT, and holds up the others */
	MUTANT_GATE_OFF,        /* the next change does not wait for the last one */
	MUTANT_GATE_HASTY,      /* ... nor for the repairs after it */
	MUTANT_CONFIG_VOLATILE, /* a promise about the next configuration is not written */
	MUTANT_ABSTAINS_ON,     /* a master that has lost its file makes no empty change */
	MUTANT_FORGETFUL_ASKS,  /* a master without a file learns from those that missed a change */
	MUTANT_ABSTAINER_ASKS,  /* a master that abstains learns beside an accepted change */
	MUTANT_LATE_UNLEARNED,  /* ... or is active after D_Q without having learned */
	MUTANT_FORGETFUL_VOUCHES, /* two masters without files believe each other */
	MUTANT_ABSTAINER_VOUCHES, /* a master that still abstains counts for one that has lost its
				     file */
	MUTANT_ALONE_BY_NEWS,     /* a node is the only master by a change that it forgot */
	MUTANT_FORGETFUL_ACCEPTS, /* a node completes a change before it has heard a majority */
	MUTANT_JOINER_FORGETFUL,  /* a node becomes a master before it has heard a majority of the
				     masters */
	MUTANT_STAYER_UNSYNCED,   /* a removal counts on a master that does not vote yet */
	MUTANT_STAYER_FORGETFUL,  /* or on one that has not heard a majority since it lost its file
				   */
	MUTANT_EMPTY_FINISHES,    /* an empty change finishes a step of a failed SETNODES */
	MUTANT_EMPTY_HASTY,       /* ... begins before its master votes */
	MUTANT_EMPTY_UNFOLLOWED,  /* ... beside a node that would not keep it */
	MUTANT_EMPTY_DISPUTED,    /* ... while the nodes differ about their addresses */
	MUTANT_EMPTY_ADDRESSES,   /* ... brings the addresses of its proposer */
	MUTANT_NEWS_OVERTAKEN,    /* late news say that a peer does not act by its epoch yet */
	MUTANT_NEWS_WAIT,         /* a node tells no epoch while its disk fails */
	/* replicas, 2.9 */
	MUTANT_COPY_GAP_IGNORED,  /* every log goes on where another ended */
	MUTANT_COPY_AGES_SLOWLY,  /* a copy does not age in a suspend */
	MUTANT_COPY_OLD,          /* answers to older questions count */
	MUTANT_COPY_END_UNTOLD,   /* an end that a master takes over from others is not logged */
	MUTANT_COPY_WRITE_UNTOLD, /* a new value is not logged */
	MUTANT_COPY_LEASE_ANEW,   /* a lease begins anew where it is copied */
	MUTANT_COPY_RENUMBERS,    /* a repeated question of a replica has a new number */
	MUTANT_COPY_BATCH_SPENT,  /* a batch that was not taken waits for the next interval */
	MUTANT_COPY_CUT_OFF,      /* a master that is cut off keeps its replicas */
	MUTANT_COPY_KEEPS_TURN,   /* a slot that changes too fast is copied again at once */
	MUTANT_COPY_PAGES_FIRST,  /* a replica follows the log only after the last page */
	MUTANT_COPY_WHOLE_EARLY,  /* the end of the log makes a copy whole that lacks pages */
	/* beside the first release, 2.5, 2.8 */
	MUTANT_OLDER_CONFIRM, /* a CONFIRM of the first release is taken for a grant */
	MUTANT_OLDER_VALUE,   /* a value that the first release left out of its report is empty */
	MUTANT_OLDER_READ,    /* a late grant is voted for after a reader has heard its number */
	MUTANT_OLDER_FLOOR,   /* ... or after a report has brought its number */
	/* clocks, 2.1 */
	MUTANT_CLOCK_WALL, /* leases are measured on the wall clock */
	MUTANT_CLOCK_FAST, /* masters expire on the fast clock */
	MUTANT_CLOCK_SLOW, /* coordinators measure their windows on the slow one */
	MUTANT_COUNT
};

#ifdef LOCKER_MUTANTS
extern bool mutant_broken[MUTANT_COUNT];
#define MUTANT(name) mutant_broken[MUTANT_##name]
#else
#define MUTANT(name) false
#endif
