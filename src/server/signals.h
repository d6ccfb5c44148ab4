/* What lockerd does about each signal that people and programs send it. */
#pragma once

#include <pthread.h>

#include "base/log.h"
#include "locker/node.h"

/* Before the first thread is made: those made from here on leave the signals to signals_serve(). */
void signals_settle(void);
/* Start the thread that takes them. @level: what SIGUSR2 goes back to. 0, or an error number. */
int signals_serve(struct locker_node *node, enum log_level level, pthread_t *ret);
/* Returns when that thread has ended. */
void signals_end(pthread_t thread);
