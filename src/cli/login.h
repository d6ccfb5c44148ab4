/* Who the user of the program is, and TLS: --user, --askpass, --passfile and LOCKER_AUTH; --tls,
 * --cacert, --cert, --key, --sni, --insecure and LOCKER_CACERT. */
#pragma once

#include <stddef.h>

#include "locker/locker.h"

/* Take words[*i] and its value, if it is one of these options. 1: taken; 0: another one; -1 with a
 * sentence in @why. */
int login_option(int n, char **words, int *i, char *why, size_t why_bytes);
/* Find the password that the options speak of. 0, or -1 with a sentence. */
int login_settle(char *why, size_t why_bytes);
#define LOGIN_UNUSABLE "the user, the password or the name of --sni is empty, or too long"

/* Before the first command of @client. */
enum locker_outcome login_apply(struct locker_client *client);
/* The next client reaches the node that @client uses by its number. Its certificate may name it
 * only as it was given. */
void login_by_number(struct locker_client *client);
/* A line that the terminal does not show; from stdin where there is no terminal, or where @piped
 * and stdin is none. False: there is no line, or it is longer than @bytes allow. */
bool secret_ask(const char *prompt, bool piped, char *ret, size_t bytes);
