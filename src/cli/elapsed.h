/* Deadlines that must not be missed. */
#pragma once

#include <stdint.h>

#include "clock/instant.h"

#define NS_PER_MS INT64_C(1000000)

/* A timer to poll for; it goes on counting while the machine is suspended. -errno. */
int alarm_open(void);
/* Readable after @after_ns, or up to a fifth earlier: look at elapsed_ns() and set it again. */
void alarm_set(int fd, int64_t after_ns);
