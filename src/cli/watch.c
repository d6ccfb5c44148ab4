#include "watch.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "elapsed.h"
#include "fields.h"

#define AMOUNT_MAX 1e12

/* ---- one node, in its thread ---- */

static void ask_node(struct watch *w, const char *verb, const char *option, const char *value)
{
	const struct locker_bytes at[] = {
		locker_text(verb), locker_text(option), locker_text(value)};
	const struct locker_words words = {
		.at = at, .n = *option ? 3 : 1, .repeat = LOCKER_REPEAT_READ};

	ask(w->client, &words, &w->reply);
}

/* -1: it is not told of. */
static int64_t gauge(const struct resp_value *reply, const char *name)
{
	int64_t v = field_int(reply, name, -1);

	return v < 0 ? -1 : v;
}

static bool take_stats(struct told *t, const struct resp_value *reply)
{
	int64_t id = field_int(reply, "node", 0);

	if (id < 1 || id > NODE_ID_MAX)
		return false;
	t->id = (uint8_t)id;
	field_text(reply, "cluster", t->cluster, sizeof t->cluster);
	field_text(reply, "member_role", t->role, sizeof t->role);
	field_text(reply, "state", t->state, sizeof t->state);
	field_text(reply, "open", t->open, sizeof t->open);
	field_text(reply, "acl_digest", t->digest, sizeof t->digest);
	field_text(reply, "secret_ids", t->secret_ids, sizeof t->secret_ids);
	t->leases = gauge(reply, "leases");
	t->promises = gauge(reply, "promises");
	t->waiters = gauge(reply, "waiters");
	t->clients = gauge(reply, "connected_clients");
	t->threads = gauge(reply, "threads");
	t->comparing = gauge(reply, "comparing");
	t->lacking_ms = gauge(reply, "lacking_ms");
	t->refuses_files = gauge(reply, "tls_files_refused") > 0;
	t->cert_has_ended = gauge(reply, "tls_peer_cert_expires_in_seconds") == 0;
	t->now = (struct counters){.at_ns = instant_now().boot_ns,
		.commands = gauge(reply, "total_commands_processed"),
		.granted = gauge(reply, "granted"),
		.refused = gauge(reply, "refused"),
		.cpu_ms = gauge(reply, "cpu_ms")};
	return true;
}

static void take_hot(struct hot_list *l, const struct resp_value *reply, const char *name,
	const char *amount_name)
{
	const struct resp_value *list = resp_map_get(reply, name);

	l->n = 0;
	if (!list || list->type != RESP_ARRAY)
		return;
	for (const struct resp_value *v = list + 1; v < list + list->size; v += v->size) {
		const struct resp_value *told = resp_map_get(v, amount_name);
		struct bytes key = field_bytes(v, "key");
		double amount = !told                       ? 0
				: told->type == RESP_DOUBLE ? told->dbl
							    : (double)told->num;

		/* Neither is infinity one, nor what is no number. */
		bool is_amount = amount > 0 && amount < AMOUNT_MAX;
		if (!is_amount || key.len == 0 || key.len > KEY_MAX_BYTES || l->n == HOT_MAX)
			continue;
		struct hot_key *to = &l->v[l->n++];
		to->amount = amount;
		to->key_bytes = (uint16_t)key.len;
		memcpy(to->key, key.p, key.len);
	}
}

/* False: w->reply tells why. */
static bool look(struct watch *w)
{
	ask_node(w, "STATS", "", "");
	if (!w->reply.value || !take_stats(&w->fresh, w->reply.value))
		return false;
	ask_node(w, "NODES", "", "");
	if (!w->reply.value)
		return false;
	(void)cluster_view_take(&w->fresh.view, w->reply.value);
	if (!w->all->wants_hot)
		return true;
	ask_node(w, "HOT", "COUNT", "32");
	if (!w->reply.value)
		return false;
	/* A node that does not know this yet has none to tell of. */
	take_hot(&w->fresh.keys, w->reply.value, "keys", "per-second");
	take_hot(&w->fresh.lines, w->reply.value, "lines", "waiters");
	return true;
}

/* It begins with the address. */
static void take_why(struct watch *w)
{
	const struct resp_value *v = w->reply.value;
	const char *why = v ? "no answer to STATS" : w->reply.answer->message;
	size_t n = strlen(w->address);
	char said[sizeof w->why];

	w->denies = v ? reply_is_error(&w->reply, "NOPERM ")
		      : w->reply.answer->outcome == LOCKER_REFUSED;
	if (v && w->denies) {
		snprintf(said, sizeof said, "%.*s", (int)v->str.len, (const char *)v->str.p);
		why = said;
	}

	if (strncmp(why, w->address, n) == 0 && strncmp(why + n, ": ", 2) == 0)
		why += n + 2;
	snprintf(w->why, sizeof w->why, "%s", why);
}

static void tell(struct watch *w, unsigned round, bool ok)
{
	uint64_t one = 1;

	pthread_mutex_lock(&w->all->mutex);
	if (ok) {
		/* Of another start, or of another node there, it would be no rate. */
		bool same = w->ok && w->told.id == w->fresh.id &&
			    w->told.now.commands <= w->fresh.now.commands;

		w->fresh.before = same ? w->told.now : (struct counters){};
		w->told = w->fresh;
	} else {
		take_why(w);
	}
	bool is_late = w->hangs || round != w->all->round;
	w->late_ns = is_late ? instant_now().boot_ns - w->begun_ns : 0;
	w->begun_ns = 0;
	w->ok = ok;
	w->answered = round;
	w->hangs &= !ok && !w->denies;
	pthread_mutex_unlock(&w->all->mutex);
	(void)!write(w->all->news_fd, &one, sizeof one);
}

static void *watch_main(void *arg)
{
	struct watch *w = arg;
	unsigned round = 0;

	for (;;) {
		pthread_mutex_lock(&w->all->mutex);
		while (w->all->round == round)
			pthread_cond_wait(&w->all->wake, &w->all->mutex);
		round = w->all->round;
		w->begun_ns = instant_now().boot_ns;
		pthread_mutex_unlock(&w->all->mutex);
		tell(w, round, look(w));
	}
	return NULL;
}

/* ---- all of them ---- */

/* The next of "HOST:PORT,...", without the blanks around it; false: there is none. */
static bool next_address(const char **list, char ret[WATCHED_ADDRESS_MAX_BYTES])
{
	static const char blanks[] = " \t\r\n";
	const char *from = *list + strspn(*list, blanks);
	size_t n = strcspn(from, ",");

	*list = from + n + (from[n] == ',');
	while (n > 0 && strchr(blanks, from[n - 1]))
		n--;
	(void)snprintf(ret, WATCHED_ADDRESS_MAX_BYTES, "%.*s", (int)n, from);
	return *from != '\0';
}

enum status watch_open(struct watched *all, const struct options *o)
{
	char address[WATCHED_ADDRESS_MAX_BYTES];
	const char *list = o->nodes;
	enum status status;

	while (next_address(&list, address)) {
		struct watch *w = &all->v[all->n];

		if (all->n == WATCHED_MAX)
			return usage_error("--node: more nodes than can be watched");
		memcpy(w->address, address, sizeof address);
		w->all = all;
		w->client = client_open(o, address, &status);
		if (!w->client)
			return status;
		all->n++;
	}
	return all->n > 0 ? STATUS_DONE : usage_error("--node: no node is named");
}

int watch_start(struct watched *all)
{
	all->news_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	if (all->news_fd < 0)
		return -errno;
	pthread_mutex_init(&all->mutex, NULL);
	pthread_cond_init(&all->wake, NULL);
	for (unsigned i = 0; i < all->n; i++) {
		int r = pthread_create(&all->v[i].thread, NULL, watch_main, &all->v[i]);

		if (r)
			return -r;
	}
	return 0;
}

void watch_ask(struct watched *all)
{
	pthread_mutex_lock(&all->mutex);
	all->round++;
	pthread_cond_broadcast(&all->wake);
	pthread_mutex_unlock(&all->mutex);
}

bool watch_answers(const struct watch *w)
{
	return w->ok && (w->answered == w->all->round || w->is_slow);
}

bool watch_done(struct watched *all)
{
	uint64_t news;
	bool done = true;

	(void)!read(all->news_fd, &news, sizeof news);
	pthread_mutex_lock(&all->mutex);
	for (unsigned i = 0; i < all->n; i++)
		done &= all->v[i].hangs || all->v[i].answered == all->round;
	pthread_mutex_unlock(&all->mutex);
	return done;
}

/* Its last look came too late, and this one has not taken much longer so far. */
static bool is_slow(const struct watch *w)
{
	int64_t ns = w->begun_ns == 0 ? 0 : instant_now().boot_ns - w->begun_ns;

	return w->all->takes_slow && ns < 2 * w->late_ns;
}

void watch_lock(struct watched *all)
{
	pthread_mutex_lock(&all->mutex);
	for (unsigned i = 0; i < all->n; i++) {
		struct watch *w = &all->v[i];

		w->is_slow = w->answered != all->round && is_slow(w);
		if (w->answered == all->round)
			continue;
		w->hangs = true;
		w->denies = false;
		snprintf(w->why, sizeof w->why, "no answer yet");
	}
}

void watch_unlock(struct watched *all)
{
	pthread_mutex_unlock(&all->mutex);
}
