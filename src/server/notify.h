/* What lockerd tells the service manager that started it (systemd: Type=notify, WatchdogSec=).
 * Without one that listens nothing here does anything. */
#pragma once

#include "locker/node.h"

/* Does stderr lead to the journal? A program in between may have put a file or pipe there. */
bool notify_logs_to_journal(void);
/* Before the node starts: begin to tell of it, from a thread of its own. False: there is none. */
bool notify_begin(struct locker_node *node);
/* Before the node is freed. */
void notify_end(void);
/* One message, lines of NAME=value: the protocol of sd_notify(3). False: nobody took it. */
[[gnu::format(printf, 1, 2)]] bool notify_say(const char *format, ...);
/* The options are being read again, or have been. */
void notify_reload(bool begins);
