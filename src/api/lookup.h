/* The addresses of a name, without waiting for them: when the name server is silent getaddrinfo(3)
 * may take half a minute, and whoever asks has leases to look after. */
#pragma once

struct addrinfo;
struct lookup;

/* A number is done at once; for a name a thread asks, which writes to the eventfd @wake_fd (-1: to
 * none) when it is through. -ECHILD: no thread can be had; -ENOMEM, -EMFILE. */
int lookup_start(const char *host, const char *port, int wake_fd, struct lookup **ret);
/* As strerror(-@r), but -ECHILD of lookup_start() has a sentence with the remedy. */
const char *lookup_strerror(int r);
bool lookup_is_done(const struct lookup *l);
/* What is done: 0 and addresses for freeaddrinfo(3), or an EAI_ number. Frees @l. */
int lookup_take(struct lookup *l, struct addrinfo **ret);
/* Nobody wants to know any more. Waits for nothing. */
void lookup_drop(struct lookup *l);
