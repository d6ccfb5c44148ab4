#include "transport/sock.h"

#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "api/lookup.h"
#include "io/io.h"

int sock_accept(int listen_fd)
{
	int fd = -1;
	do
		fd = accept4(listen_fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
	while (fd < 0 && (errno == EINTR || errno == ECONNABORTED));
	return fd < 0 ? -errno : fd;
}

ssize_t sock_send(int fd, const void *p, size_t n)
{
	ssize_t done = 0;
	do
		done = send(fd, p, n, MSG_NOSIGNAL | MSG_DONTWAIT);
	while (done < 0 && errno == EINTR);
	return done < 0 ? -errno : done;
}

ssize_t sock_recv(int fd, void *p, size_t n)
{
	ssize_t done = 0;
	do
		done = recv(fd, p, n, MSG_DONTWAIT);
	while (done < 0 && errno == EINTR);
	return done < 0 ? -errno : done;
}

ssize_t sock_peek(int fd, void *p, size_t n)
{
	ssize_t done = 0;
	do
		done = recv(fd, p, n, MSG_DONTWAIT | MSG_PEEK);
	while (done < 0 && errno == EINTR);
	return done < 0 ? -errno : done;
}

int sock_connect(const char *address, unsigned first, struct lookup **lookup, int wake_fd,
	char *why, size_t why_bytes)
{
	struct io_address to;
	int r = io_parse_address(address, &to, why, why_bytes);
	if (r != 0)
		return r;
	if (*lookup == NULL)
		r = lookup_start(to.host, to.port, wake_fd, lookup);
	if (r == 0 && !lookup_is_done(*lookup))
		return -EINPROGRESS;
	if (r == 0) {
		struct addrinfo *found;
		int err = lookup_take(*lookup, &found);
		*lookup = NULL;
		if (err != 0) {
			(void)snprintf(why, why_bytes, "%s", gai_strerror(err));
			return -ENOENT;
		}
		r = io_connect_any(found, first);
		freeaddrinfo(found);
	}
	if (r < 0)
		(void)snprintf(why, why_bytes, "%s", lookup_strerror(r));
	return r;
}

int sock_connected(int fd)
{
	int error = 0;
	socklen_t len = sizeof error;
	if (getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &len) != 0)
		return -errno;
	return -error;
}

bool sock_has_hung_up(int fd)
{
	struct pollfd look = {.fd = fd, .events = POLLRDHUP};
	return poll(&look, 1, 0) == 1;
}

void sock_set_nonblocking(int fd)
{
	(void)fcntl(fd, F_SETFL, fcntl(fd, F_GETFL) | O_NONBLOCK);
}

void sock_hand_over(int fd)
{
	(void)fcntl(fd, F_SETFL, fcntl(fd, F_GETFL) & ~O_NONBLOCK);
	int on = 1;
	(void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
}

void sock_finish(int fd)
{
	(void)shutdown(fd, SHUT_WR);
}

void sock_refuse(int fd)
{
	if (fd >= 0)
		(void)shutdown(fd, SHUT_RDWR);
}

void sock_close_port(int *fd)
{
	if (*fd >= 0) {
		(void)shutdown(*fd, SHUT_RDWR);
		(void)close(*fd);
	}
	*fd = -1;
}
