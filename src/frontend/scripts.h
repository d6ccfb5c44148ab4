/* Scripts of the lock libraries. The best known ones are answered by their digest, from a table;
 * any other text is understood by script_plan.h. No Lua runs here.
 *
 * Texts that were understood are kept by digest for the life of the process, for all threads: a
 * client loads a script by one connection and runs it by another. Bounded; EVAL needs no room.
 *
 * Source: users' libraries as published; see libraries.md. */
#pragma once

#include "base/sha1.h"
#include "engine/engine.h"

enum script_verb {
	SCRIPT_RELEASE,        /* key; value */
	SCRIPT_EXTEND,         /* key; value, ms */
	SCRIPT_ADD,            /* key; value, ms to add to what is left */
	SCRIPT_ADD_OR_EXTEND,  /* key; value, ms, "0": add */
	SCRIPT_LOCK,           /* key; value, ms */
	SCRIPT_TAKE,           /* key; value, ms: lock, or extend one's own */
	SCRIPT_TAKE_OR_EXTEND, /* key; value, ms, "yes": lock, or extend one's own; else only that
				*/
	SCRIPT_PTTL,           /* key: value and ms left */
};

struct script {
	enum script_verb verb;
	uint8_t args; /* of ARGV, at least */
	/* Replies; NULL: null. @theirs: held with another value. */
	const char *done, *theirs, *not_held;
};

extern const struct script scripts[];
extern const unsigned scripts_count;

void script_digest(struct bytes text, uint8_t ret[SHA1_BYTES]);
/* Index into scripts[], or -1: not in the table. */
int script_by_digest(const uint8_t digest[SHA1_BYTES]);
/* A text that means what the one with this digest does, or {0}: not known. */
struct bytes script_text(const uint8_t digest[SHA1_BYTES]);
/* That text looks at the first key only, where the library's own may lock all that it is given. */
bool script_is_of_one_key(const uint8_t digest[SHA1_BYTES]);
/* Keep a text for EVALSHA; false: there is no room. Some is left for texts that are @loaded, by
 * SCRIPT LOAD: their clients may know no EVAL, while a client of EVAL may send another text each
 * time. */
bool script_keep(const uint8_t digest[SHA1_BYTES], struct bytes text, bool loaded);
/* The reply (NULL: null) to an outcome; false: it is an error. */
bool script_reply(unsigned index, enum outcome outcome, const char **ret);
