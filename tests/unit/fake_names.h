/* A name server that answers when the test says so: getaddrinfo(3) of this program. Numbers are
 * told at once, every name has the address 127.0.0.1. */
#pragma once

#include <stdatomic.h>

extern atomic_int names_asked;       /* questions about names so far */
extern atomic_bool names_none;       /* the answer is that there is no such name */
extern atomic_int names_port;        /* not 0: names have moved to this port */
extern atomic_int names_second_port; /* not 0: names have a second address, with this port */

void names_reset(void);
/* One question, that was asked or is to come. */
void names_answer(void);
