/* Questions to the nodes, and their replies as values. */
#pragma once

#include "locker/locker.h"
#include "report.h"
#include "wire/resp.h"

/* The last reply; {0} to begin with. */
struct reply {
	struct locker_answer *answer;
	struct resp_value *value; /* and what is in it, depth first; NULL: no node replied */
	struct resp_value *room;
};

/* A client of the nodes "HOST:PORT,...", for one thread. NULL: *ret_status is to end with, and it
 * has been said why. */
struct locker_client *client_open(
	const struct options *o, const char *nodes, enum status *ret_status);

/* @r->answer is there in any case. */
void ask(struct locker_client *c, const struct locker_words *words, struct reply *r);
/* The same for one word, which only reads. */
void ask_word(struct locker_client *c, const char *word, struct reply *r);
enum { LOCKS_PAGE_MAX = 256 };
/* Asks for some @count locks from *@cursor on, and advances the cursor; @prefix may be NULL.
 * Returns their array within @r, or NULL if no such reply has come. */
const struct resp_value *ask_locks(struct locker_client *c, const char *prefix, unsigned count,
	int64_t *cursor, struct reply *r);
void reply_free(struct reply *r);
/* An error, or none at all. */
bool reply_failed(const struct reply *r);
/* True for an error that begins with @word. */
bool reply_is_error(const struct reply *r, const char *word);
/* Say why, for one that has failed. */
enum status reply_report(const struct options *o, const struct reply *r);
