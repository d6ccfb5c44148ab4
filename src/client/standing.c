#include <stdlib.h>

#include "base/hash.h"
#include "client/internal.h"

/* What has been asked for once and is answered by pushes, whenever something happens: a wait in
 * line by the number that the node gave it, an observed key by its hash. */

struct list *standing_new(void)
{
	struct list *table = malloc(STANDING_LISTS * sizeof *table);

	for (size_t i = 0; table && i < STANDING_LISTS; i++)
		list_init(&table[i]);
	return table;
}

/* Numbers of waits differ in their low bits, hashes in all. */
static struct list *list_of(const struct conn *conn, uint64_t name)
{
	return &conn->standing[name % STANDING_LISTS];
}

void standing_add(struct conn *conn, struct request *r, uint64_t name)
{
	r->name = name;
	list_move_tail(list_of(conn, name), &r->standing);
}

static bool is_of_key(const struct request *r, uint64_t name, struct bytes key)
{
	return r->name == name &&
	       bytes_eq(bytes_of(r->command.key.data, r->command.key.bytes), key);
}

bool standing_has_other(const struct conn *conn, const struct request *r)
{
	struct bytes key = bytes_of(r->command.key.data, r->command.key.bytes);
	uint64_t name = hash_bytes(key);
	const struct list *all = list_of(conn, name);

	for (const struct list *l = all->next; l != all; l = l->next) {
		const struct request *other = container_of(l, struct request, standing);
		if (other != r && !other->leaves && is_of_key(other, name, key))
			return true;
	}
	return false;
}

bool standing_begins(struct conn *conn, struct request *r, const struct resp_value *v)
{
	bool is_lock = r->command.verb == LOCKER_LOCK;

	if (!conn->standing || r->stands || (!is_lock && r->command.verb != VERB_OBSERVE))
		return false;
	if (is_lock && (v->type != RESP_ARRAY || v->num != 2 ||
			       !bytes_eq(v[1].str, bytes_str("QUEUED")) || v[2].type != RESP_INT))
		return false;
	if (!is_lock && (v->type != RESP_SIMPLE || !bytes_eq(v->str, bytes_str("OK"))))
		return false;
	if (is_lock)
		standing_add(conn, r, (uint64_t)v[2].num);
	r->stands = true;
	r->losses = 0;
	list_remove(&r->link);
	if (r->unwanted)
		conn_send_again(conn, r);
	return true;
}

struct request *standing_find(const struct conn *conn, uint64_t name)
{
	const struct list *all = list_of(conn, name);

	for (const struct list *l = all->next; l != all; l = l->next) {
		struct request *r = container_of(l, struct request, standing);
		if (r->name == name)
			return r;
	}
	return NULL;
}

void standing_tell(struct conn *conn, struct bytes key, const struct news *news)
{
	uint64_t name = hash_bytes(key);
	const struct list *all = list_of(conn, name);

	for (const struct list *l = all->next; l != all; l = l->next) {
		struct request *r = container_of(l, struct request, standing);
		if (!r->unwanted && is_of_key(r, name, key))
			r->news(conn->client, r, news);
	}
}
