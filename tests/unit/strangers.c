#include "strangers.h"

#include <arpa/inet.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

int stranger_dial(const char *addr, unsigned host)
{
	struct sockaddr_in from = {
		.sin_family = AF_INET, .sin_addr = {.s_addr = htonl(INADDR_LOOPBACK - 1 + host)}};
	struct sockaddr_in to = {.sin_family = AF_INET,
		.sin_addr = {.s_addr = htonl(INADDR_LOOPBACK)},
		.sin_port = htons((uint16_t)strtoul(strrchr(addr, ':') + 1, NULL, 10))};
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (bind(fd, (struct sockaddr *)&from, sizeof from) == 0 &&
		connect(fd, (struct sockaddr *)&to, sizeof to) == 0)
		return fd;
	(void)close(fd);
	return -1;
}

int stranger_block(int listener, const char *addr)
{
	return listen(listener, 0) == 0 ? stranger_dial(addr, 1) : -1;
}
