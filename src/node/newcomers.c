/* Clients that come by TLS: from the door, where they shake hands, to the shards in turn. */
#include <string.h>

#include "node/internal.h"

int newcomers_init(struct node *n, char *why, size_t why_bytes)
{
	const struct door_config cfg = {
		.ports = n->tls_ports.all,
		.n_ports = n->tls_ports.n,
		.files = config_tls_files(&n->cfg),
		.counts = &n->tls_counts,
		.enter = thread_enter_aside,
		.wake = node_wake_control,
		.arg = n,
	};
	int r = cfg.n_ports == 0 ? 0 : door_new(&cfg, &n->door, why, why_bytes);
	if (r == 0 && n->kept)
		door_expect_holders(n->door);
	return r;
}

static void hand_over(struct node *n, const struct door_arrival *a)
{
	unsigned shard =
		a->shard == DOOR_ANY_SHARD ? n->next_shard++ % n->cfg.threads : (unsigned)a->shard;
	struct mail_adopt_client m = {
		.fd = a->fd, .tls = a->tls, .names_bytes = (uint16_t)a->names_bytes};
	memcpy(m.addr, a->addr, sizeof m.addr);
	uint8_t *to = mailbox_put(n->mail, shard, MAIL_ADOPT_CLIENT, sizeof m + a->names_bytes);
	memcpy(to, &m, sizeof m);
	memcpy(to + sizeof m, a->names, a->names_bytes);
}

void newcomers_serve(struct node *n)
{
	struct door_arrival a;
	if (n->door != NULL && n->draining)
		door_turn_away(n->door);
	while (n->door != NULL && !n->draining && door_next(n->door, &a))
		hand_over(n, &a);
}

void newcomers_refuse(struct node *n)
{
	if (n->door != NULL)
		door_ask_to_stop(n->door);
	ports_refuse_tls(n);
}

void newcomers_stop(struct node *n)
{
	if (n->door != NULL)
		door_stop(n->door);
	ports_close_tls(n);
}
