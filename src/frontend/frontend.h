/* Who asks a shard for locks, as its loop sees them: clients on sockets, and guests in this
 * process. */
#pragma once

#include "shard/state/internal.h"

/* Before a definition that each request passes: GCC is to inline it across files. Clang warns of
 * the static functions that such a one calls. */
#ifdef __clang__
#define LINK_INLINE
#else
#define LINK_INLINE inline
#endif

/* ---- client.c: connections, order of replies, operations to and from shards ---- */
struct clients *clients_new(struct shard *s);
void clients_free(struct shard *s);
int client_open(struct shard *s, struct link *link);
/* The same for one that has shaken hands by TLS; @names: mail_adopt_client.names_bytes of them. */
void client_adopt(struct shard *s, const struct mail_adopt_client *a, const char *names);
ssize_t client_data(struct shard *s, struct link *link, const uint8_t *data, size_t len);
/* The client sends no more. */
void client_ended(struct shard *s, struct link *link);
void client_close(struct shard *s, struct link *link);
/* A result of this shard's engine: answer the client here, or mail it to the thread it belongs to.
 */
void client_result(struct shard *s, const struct result *r);
/* Ask for the cache lines that the operations among @n records will touch. */
enum { MAILS_AHEAD_MAX = ENGINE_PREFETCH_MAX };
void op_mail_ahead(struct shard *s, const struct mail_view *mail, unsigned n);
void client_mail(struct shard *s, unsigned from, uint16_t type, const void *body, size_t bytes);
/* The control thread is through with a SETNODES. */
void client_setnodes_done(struct shard *s, const struct mail_setnodes_done *done);
/* Other users. Returns how many connections are closed for that. */
uint32_t client_acl_told(struct shard *s, const struct acl *acl);
/* Connections held back by a limit are tried again; idle checks. Bounded. */
void clients_work(struct shard *s);
uint64_t clients_wait_ns(const struct shard *s);
/* Draining: finish what clients asked for and close their connections; true when none is left. */
bool clients_drain(struct shard *s);
uint64_t clients_drain_wait_ns(const struct shard *s);

/* ---- guests.c: calls from within the process ---- */
enum { GUEST_THREAD = 0xff }; /* in the first byte of their tags, where a client's has its thread */
static_assert(THREADS_MAX <= (int)GUEST_THREAD, "no thread has that number");
/* False: out of memory. */
bool guests_init(struct shard *s);
void guests_free(struct shard *s);
void guests_collect(struct shard *s);
bool guests_have_news(const struct shard *s);
/* Returns how many calls it has taken. */
unsigned guests_work(struct shard *s);
void guest_result(struct shard *s, const struct result *r);
/* Draining: waits end, what runs is finished; true when nobody is left. */
bool guests_drain(struct shard *s);

/* ---- gather.c: questions that every shard must answer (INFO, NODES, SUMMARY, SCAN, ...) ---- */
/* The same for somebody in this process. */
void gather_guest(struct shard *s, const struct guest_question *q);
void gather_mail(struct shard *s, unsigned from, uint16_t type, const void *body, size_t bytes);

/* ---- reply.c ---- */
/* What a client on a socket would read of an outcome that is an error, without its first word. */
void shard_explain(const struct result *r, char *ret, size_t bytes);
