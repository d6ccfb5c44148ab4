/* The few socket calls of the control thread, apart from the peers' messages: both <sys/socket.h>
 * and wire/msg.h have a MSG_CONFIRM.
 * Non-blocking; all return -errno, -EAGAIN when poll is to be asked, never -EINTR. */
#pragma once

#include <stddef.h>
#include <sys/types.h>

/* The next connection, non-blocking and close-on-exec. */
int sock_accept(int listen_fd);
ssize_t sock_send(int fd, const void *p, size_t n);
ssize_t sock_recv(int fd, void *p, size_t n);
/* The same, and it stays to be received. */
ssize_t sock_peek(int fd, void *p, size_t n);
struct lookup;
/* To "HOST:PORT": a socket that may still be connecting, or what is wrong, in @why too.
 * @first: which address of a name, see io_connect_any().
 * -EINPROGRESS: the name server has not answered yet; *lookup is the question, NULL at first, and
 * is to be handed in again when @wake_fd, an eventfd, was written to. */
int sock_connect(const char *address, unsigned first, struct lookup **lookup, int wake_fd,
	char *why, size_t why_bytes);
/* 0, or what came of a non-blocking connect. */
int sock_connected(int fd);
/* The other side has closed, whatever is still to be received. */
bool sock_has_hung_up(int fd);
void sock_set_nonblocking(int fd);
/* As an io_uring wants it: it answers -EAGAIN at once on a non-blocking file, instead of waiting.
 */
void sock_hand_over(int fd);
/* End of our side; what was sent still arrives. */
void sock_finish(int fd);
/* One that listens, or -1, which it is then. Also where a child of this process has a copy. */
void sock_close_port(int *fd);
/* The port refuses connections, and @fd stays open. -1 is fine. */
void sock_refuse(int fd);
