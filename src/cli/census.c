/* First the masters list their locks, page by page in turn. Locks come and go between two pages. So
 * all masters are then asked about each lock that a bare majority has listed. */
#include "census.h"

#include <search.h>
#include <stdlib.h>
#include <string.h>

#include "fields.h"

enum { KEY_SHOWN_BYTES = 100 };

struct counted_lock {
	struct list link;
	int64_t token;
	struct bytes key;  /* follows this struct */
	unsigned shown_by; /* a bit for each index of census.masters */
};

static int by_token_and_key(const void *a, const void *b)
{
	const struct counted_lock *x = a, *y = b;

	if (x->token != y->token)
		return x->token < y->token ? -1 : 1;
	if (x->key.len != y->key.len)
		return x->key.len < y->key.len ? -1 : 1;
	return memcmp(x->key.p, y->key.p, x->key.len);
}

static unsigned copies(const struct counted_lock *lock)
{
	return (unsigned)__builtin_popcount(lock->shown_by);
}

/* NULL: there is no room. */
static struct counted_lock *find_or_add(struct census *c, struct bytes key, int64_t token)
{
	const struct counted_lock sought = {.token = token, .key = key};
	struct counted_lock **found = tfind(&sought, &c->index, by_token_and_key);

	if (found)
		return *found;
	struct counted_lock *lock =
		c->n_locks < CENSUS_LOCKS_MAX ? malloc(sizeof *lock + key.len) : NULL;
	if (!lock)
		return NULL;
	*lock = sought;
	lock->key.p = memcpy(lock + 1, key.p, key.len);
	if (!tsearch(lock, &c->index, by_token_and_key)) {
		free(lock);
		return NULL;
	}
	list_add_tail(&c->locks, &lock->link);
	c->n_locks++;
	return lock;
}

static void forget(struct census *c, struct counted_lock *lock)
{
	(void)tdelete(lock, &c->index, by_token_and_key);
	list_remove(&lock->link);
	c->n_locks--;
	free(lock);
}

static enum census_result fail(struct census *c, unsigned i, const char *why, struct readiness *ret)
{
	const struct resp_value *reply = c->reply.value;
	struct bytes said = bytes_str(why);

	if (reply_failed(&c->reply))
		said = reply ? reply->str : bytes_str(c->reply.answer->message);
	ret->lasts = reply_is_error(&c->reply, "NOPERM ");
	(void)snprintf(ret->text, sizeof ret->text, "cannot compare the locks of master %u: %.*s",
		c->masters[i].id, (int)said.len, (const char *)said.p);
	bool denied = ret->lasts && c->pages == 0;
	census_end(c);
	return denied ? CENSUS_DENIED : CENSUS_FAILED;
}

/* Returns why the page does not count, or NULL. */
static const char *count_page(struct census *c, unsigned i)
{
	struct census_master *master = &c->masters[i];
	const struct resp_value *locks =
		ask_locks(master->client, NULL, LOCKS_PAGE_MAX, &master->cursor, &c->reply);

	if (!locks)
		return "no answer to LOCKS";
	if (++c->pages > CENSUS_PAGES_MAX)
		return "its list has no end";
	master->listed = master->cursor == 0;
	for (const struct resp_value *v = locks + 1; v < locks + locks->size; v += v->size) {
		struct bytes key = field_bytes(v, "key");

		if (key.len == 0 || key.len > KEY_MAX_BYTES)
			return "it lists a lock without a valid key";
		struct counted_lock *lock = find_or_add(c, key, field_int(v, "token", 0));
		if (!lock)
			return "this program has no room for them";
		lock->shown_by |= 1u << i;
		if (copies(lock) == c->n_masters)
			forget(c, lock);
	}
	return NULL;
}

static bool all_have_listed(const struct census *c)
{
	for (unsigned i = 0; i < c->n_masters; i++) {
		if (!c->masters[i].listed)
			return false;
	}
	return true;
}

/* A lock on fewer masters is mostly the leftover of a release, or has just come. One whose CONFIRM
 * is lost looks the same. */
static void keep_bare_locks(struct census *c)
{
	for (struct list *at = c->locks.next; at != &c->locks;) {
		struct counted_lock *lock = container_of(at, struct counted_lock, link);

		at = at->next;
		if (copies(lock) != c->quorum)
			forget(c, lock);
	}
}

static enum census_result count_pages(struct census *c, struct readiness *ret)
{
	for (unsigned i = 0; i < c->n_masters; i++) {
		const char *why = c->masters[i].listed ? NULL : count_page(c, i);

		if (why)
			return fail(c, i, why, ret);
	}
	if (all_have_listed(c))
		keep_bare_locks(c);
	(void)snprintf(ret->text, sizeof ret->text,
		"comparing the locks of the masters: %zu pages so far", c->pages);
	return CENSUS_BUSY;
}

static void describe(const struct census *c, const struct counted_lock *lock, struct readiness *ret)
{
	const char *key = (const char *)lock->key.p;
	size_t shown =
		strnlen(key, lock->key.len < KEY_SHOWN_BYTES ? lock->key.len : KEY_SHOWN_BYTES);
	char more[64] = "";

	if (c->n_locks > 1)
		(void)snprintf(more, sizeof more, "; up to %zu more lack a copy", c->n_locks - 1);
	(void)snprintf(ret->text, sizeof ret->text,
		"master %u lacks the lock '%.*s%s': wait until its holder has renewed or released "
		"it%s",
		c->masters[__builtin_ctz(~lock->shown_by)].id, (int)shown, key,
		shown < lock->key.len ? "..." : "", more);
}

static enum census_result recount_first(struct census *c, struct readiness *ret)
{
	struct counted_lock *lock = container_of(c->locks.next, struct counted_lock, link);
	const struct locker_bytes argv[] = {locker_text("HOLDER"), {lock->key.p, lock->key.len}};
	const struct locker_words words = {
		.at = argv, .n = 2, .repeat = LOCKER_REPEAT_READ, .same_node = true};

	lock->shown_by = 0;
	for (unsigned i = 0; i < c->n_masters; i++) {
		ask(c->masters[i].client, &words, &c->reply);
		if (reply_failed(&c->reply))
			return fail(c, i, "", ret);
		if (field_int(c->reply.value, "token", -1) == lock->token)
			lock->shown_by |= 1u << i;
	}
	if (copies(lock) == c->quorum) {
		describe(c, lock, ret);
		return CENSUS_BARE;
	}
	forget(c, lock);
	(void)snprintf(ret->text, sizeof ret->text,
		"comparing the locks of the masters: %zu are left", c->n_locks);
	return CENSUS_BUSY;
}

static enum census_result begin(
	struct census *c, const struct options *o, struct readiness *cluster)
{
	enum status status;

	list_init(&c->locks);
	c->epoch = cluster->epoch;
	c->quorum = cluster->quorum;
	for (unsigned i = 0; i < cluster->n_masters; i++) {
		c->masters[i].id = cluster->masters[i].id;
		c->masters[i].client = client_open(o, cluster->masters[i].address, &status);
		if (!c->masters[i].client)
			exit(status); /* out of memory, as in ask() */
		c->n_masters++;
	}
	return count_pages(c, cluster);
}

enum census_result census_step(struct census *c, const struct options *o, struct readiness *cluster)
{
	if (c->epoch != cluster->epoch)
		census_end(c);
	if (c->n_masters == 0)
		return begin(c, o, cluster);
	if (!all_have_listed(c))
		return count_pages(c, cluster);
	return c->n_locks > 0 ? recount_first(c, cluster) : CENSUS_COMPLETE;
}

void census_end(struct census *c)
{
	tdestroy(c->index, free);
	for (unsigned i = 0; i < c->n_masters; i++)
		(void)locker_client_free(c->masters[i].client);
	reply_free(&c->reply);
	*c = (struct census){};
}
