#include "clock/instant.h"
#include "http/internal.h"

uint64_t http_now_ms(void)
{
	return (uint64_t)instant_read_ns(CLOCK_MONOTONIC_RAW) / 1000000;
}
