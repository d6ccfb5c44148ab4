/* May any one master stop, without the loss of the quorum or of a lock? */
#pragma once

#include "watch.h"

struct readiness {
	char text[768]; /* why it may, or the first obstacle */
	bool lasts;     /* no wait removes that obstacle */
};

/* By what the nodes have reported in this round; under watch_lock(). STATUS_DONE: it may. */
enum status readiness_of(const struct watched *all, struct readiness *ret);
