/* Connections from another address of this machine. Apart from tests that know the messages of
 * nodes: both <sys/socket.h> and wire/msg.h have a MSG_CONFIRM. */
#pragma once

/* To "127.0.0.1:PORT", from 127.0.0.@host; -1: refused. */
int stranger_dial(const char *addr, unsigned host);
/* Fill the queue of @listener, which is at @addr, with the connection that is returned. The kernel
 * then drops each SYN, as if the machine were gone. */
int stranger_block(int listener, const char *addr);
