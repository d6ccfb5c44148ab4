#include "client/internal.h"

void client_clock_read(void *context, struct instant *ret)
{
	*ret = instant_now();
}

void client_tick(struct locker_client *c)
{
	struct instant now;

	c->clock.read(c->clock.context, &now);
	int64_t passed_ns = instant_between_ns(c->now, now);
	if (passed_ns > 0)
		c->now_ns += passed_ns;
	c->now = now;
}
