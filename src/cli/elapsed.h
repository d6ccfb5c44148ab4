/* Deadlines that must not be missed. */
#pragma once

#include <stdint.h>

#include "clock/instant.h"

#define NS_PER_MS INT64_C(1000000)

/* A timer to poll for; it goes on counting while the machine is suspended. -errno. */
int alarm_open(void);
/* Readable @after_ns after @since, or up to a fifth earlier: look at elapsed_ns() and set it again.
 * Read @since before @after_ns is worked out, so that no pause puts the alarm off. */
void alarm_set(int fd, struct instant since, int64_t after_ns);
