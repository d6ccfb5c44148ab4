/* Addresses as people write them. Pure. */
#pragma once

#include <stddef.h>

enum { ADDRESS_MAX_BYTES = 256 };

#define DEFAULT_PORT "7401" /* of lockerd's --listen */

/* Split "HOST", "HOST:PORT", "[v6]" or "[v6]:PORT" in place; a missing port is DEFAULT_PORT. False:
 * it is none of these, or the port is not in 1..65535. */
bool address_split(char *address, char **ret_host, char **ret_port);

/* Copy the next of a comma-separated list to @ret, without the blanks around it; false: the list is
 * at its end. *ret_fits tells whether it was whole. */
bool address_next(const char **list, char *ret, size_t bytes, bool *ret_fits);
