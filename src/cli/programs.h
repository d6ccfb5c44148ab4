/* The commands that are more than one request and its answer. @words: what follows their name.
 * They return an exit status. */
#pragma once

#include "report.h"

#define RUN_USAGE                                                                                  \
	"KEY [--ttl TIME] [--wait TIME] [--at-least TIME] [--value VALUE]\n"                       \
	"                [--kill-grace TIME] -- COMMAND [ARGUMENT...]"
#define ELECT_USAGE    "NAME [--ttl TIME] [--id VALUE] [--kill-grace TIME] -- COMMAND [ARGUMENT...]"
#define TOP_USAGE      "[--interval TIME] [--once]"
#define ACL_USAGE      "check FILE"
#define PASSWORD_USAGE "[--ask] [USER]"

/* Run a command while a lock is held. */
int run_program(const struct options *o, int n, char **words);
/* Run a command while being the leader, again and again until it ends by itself. */
int elect_program(const struct options *o, int n, char **words);
/* Tell of each change of a leader. */
int observe_program(const struct options *o, int n, char **words);
/* The locks of one node's copy, page by page. */
int list_program(const struct options *o, int n, char **words);
/* A file of users: is it right, and who would be closed? */
int acl_program(const struct options *o, int n, char **words);
/* A password, and what stands for it in that file. */
int password_program(const struct options *o, int n, char **words);
/* A secret for the nodes of a cluster. */
int secret_program(const struct options *o, int n, char **words);
/* May one master stop now? */
int nodes_check_program(const struct options *o, int n, char **words);
/* All nodes of --node, again and again: how they are and what they have to do. */
int top_program(const struct options *o, int n, char **words);
