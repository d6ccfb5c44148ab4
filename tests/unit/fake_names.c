#include "fake_names.h"

#include <arpa/inet.h>
#include <netdb.h>
#include <semaphore.h>
#include <stdlib.h>

atomic_int names_asked;
atomic_bool names_none;
atomic_int names_port;
atomic_int names_second_port;
static sem_t answers;

void names_reset(void)
{
	names_asked = 0;
	names_none = false;
	names_port = names_second_port = 0;
	(void)sem_init(&answers, 0, 0);
}

void names_answer(void)
{
	(void)sem_post(&answers);
}

/* NOLINTNEXTLINE(readability-inconsistent-*): the names of libc are reserved */
int getaddrinfo(const char *restrict host, const char *restrict port,
	const struct addrinfo *restrict hints, struct addrinfo **restrict ret)
{
	struct {
		struct addrinfo info;
		struct sockaddr_in address;
	} *found;
	struct in_addr address = {.s_addr = htonl(INADDR_LOOPBACK)};
	bool is_name = inet_pton(AF_INET, host, &address) != 1;

	if (is_name && hints->ai_flags & AI_NUMERICHOST)
		return EAI_NONAME;
	if (is_name) {
		names_asked++;
		(void)sem_wait(&answers);
	}
	if (is_name && names_none)
		return EAI_NONAME;
	found = calloc(2, sizeof *found);
	if (found == NULL)
		return EAI_MEMORY;
	found->address = (struct sockaddr_in){.sin_family = AF_INET,
		.sin_port = htons((uint16_t)(is_name && names_port != 0 ? names_port : atoi(port))),
		.sin_addr = address};
	found->info = (struct addrinfo){.ai_family = AF_INET,
		.ai_socktype = SOCK_STREAM,
		.ai_addr = (struct sockaddr *)&found->address,
		.ai_addrlen = sizeof found->address};
	if (is_name && names_second_port != 0) {
		found[1] = found[0];
		found[1].address.sin_port = htons((uint16_t)names_second_port);
		found[1].info.ai_addr = (struct sockaddr *)&found[1].address;
		found->info.ai_next = &found[1].info;
	}
	*ret = &found->info;
	return 0;
}

/* NOLINTNEXTLINE(readability-inconsistent-*) */
void freeaddrinfo(struct addrinfo *found)
{
	free(found);
}
