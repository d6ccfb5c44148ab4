/* May this connection run this command on these keys? command_run() compares bits, which is all
 * there is to it for a user who may do everything; what lacks a bit comes here. */
#include "frontend/client.h"

#include <stdio.h>

/* What a command asks of the rights over all keys, and a user of some keys does not have. */
#define ANY_KEY (RIGHT_READS_ANY | RIGHT_CHANGES_ANY)

/* Subcommands about the connection itself, and those that are refused with a sentence. Any other
 * one of these commands, also one that is new, is for RIGHT_ADMIN. */
static bool concerns_oneself(const struct command *command, uint32_t argc, const struct bytes *argv)
{
	static const char *const of_client[] = {"ID", "GETNAME", "SETNAME", "SETINFO", "INFO",
		"NO-EVICT", "NO-TOUCH", "CAPA", "TRACKING", "CACHING", "HELP", NULL};
	static const char *const of_acl[] = {
		"WHOAMI", "CAT", "SETUSER", "DELUSER", "SAVE", "HELP", NULL};
	const char *const *word = command->run == client_command ? of_client
				  : command->run == acl_command  ? of_acl
								 : NULL;
	if (word == NULL || argc < 2)
		return word != NULL; /* and the count of words is refused */
	while (*word != NULL && !arg_is(argv[1], *word))
		word++;
	return *word != NULL;
}

/* The part of a pattern that each match begins with. */
static struct bytes literal_start(struct bytes pattern)
{
	uint32_t n = 0;
	while (n < pattern.len && strchr("*?[\\", pattern.p[n]) == NULL)
		n++;
	return bytes_of(pattern.p, n);
}

/* LOCKS CURSOR n PREFIX p, SCAN n MATCH p: all that is shown begins with p. */
static bool has_range(const struct acl_user *user, const struct command *command, uint32_t argc,
	const struct bytes *argv)
{
	bool scan = command->run == scan_command;
	for (uint32_t i = scan ? 2 : 3; i + 1 < argc; i += 2)
		if (arg_is(argv[i], scan ? "MATCH" : "PREFIX"))
			return acl_has_prefix(
				user, scan ? literal_start(argv[i + 1]) : argv[i + 1]);
	return false;
}

static bool has_keys(const struct acl_user *user, const struct command *command, uint32_t argc,
	const struct bytes *argv)
{
	bool changes = (command->rights & RIGHT_CHANGES_ANY) != 0;
	uint32_t first = command->key_first;
	uint32_t last = command->key_last < 0 ? argc : (uint8_t)command->key_last;
	if (command->run == locks_command || command->run == scan_command)
		return has_range(user, command, argc, argv);
	if (command_is_script(command)) {
		int64_t keys;
		/* The handler refuses these before it looks at a key. */
		if (argc < 3 || !arg_int(argv[2], &keys) || keys < 0 || keys > (int64_t)argc - 3)
			return true;
		first = 3;
		last = 2 + (uint32_t)keys;
	} else if (first == 0) {
		return false;
	}
	for (uint32_t i = first; i < argc && i <= last; i++)
		if (!acl_has_key(user, argv[i], changes))
			return false;
	return true;
}

enum permission rights_judge(uint16_t rights, const struct acl_user *user,
	const struct command *command, uint32_t argc, const struct bytes *argv)
{
	unsigned missing = command->rights & ~(unsigned)rights;
	if (missing != 0 && (rights & RIGHT_USER) == 0)
		return MUST_LOG_IN;
	if ((missing & RIGHT_ADMIN) != 0 && concerns_oneself(command, argc, argv))
		missing &= ~(unsigned)RIGHT_ADMIN;
	if ((missing & ~(unsigned)ANY_KEY) != 0)
		return MAY_NOT_RUN;
	return missing == 0 || has_keys(user, command, argc, argv) ? MAY : MAY_NOT_KEY;
}

void rights_name(const struct command *command, uint32_t argc, const struct bytes *argv,
	char ret[RIGHTS_NAME_BYTES])
{
	bool sub = (command->run == client_command || command->run == acl_command) && argc > 1;
	int n = snprintf(ret, RIGHTS_NAME_BYTES, "%s%s%.*s", command->name, sub ? "|" : "",
		sub ? (int)(argv[1].len < 32 ? argv[1].len : 32) : 0,
		sub ? (const char *)argv[1].p : "");
	for (int i = 0; i < n && i < RIGHTS_NAME_BYTES; i++)
		if (ret[i] >= 'A' && ret[i] <= 'Z')
			ret[i] = (char)(ret[i] - 'A' + 'a');
}

static void refuse_key(struct request *rq)
{
	resp_error(rq->out, "NOPERM No permissions to access a key");
	login_audit(rq->s, rq->conn, DENIED_KEY, "a key");
}

static void refuse_command(struct request *rq)
{
	char name[RIGHTS_NAME_BYTES];
	rights_name(rq->command, rq->argc, rq->argv, name);
	resp_error(rq->out, "NOPERM User %s has no permissions to run the '%s' command",
		rq->conn->user->name, name);
	login_audit(rq->s, rq->conn, DENIED_COMMAND, rq->command->name);
}

bool rights_refuse(struct request *rq)
{
	const struct client_conn *conn = rq->conn;
	enum permission verdict = MUST_LOG_IN;
	if (rq->command != NULL)
		verdict = rights_judge(conn->rights, conn->user, rq->command, rq->argc, rq->argv);
	switch (verdict) {
	case MAY:
		return false;
	case MAY_NOT_RUN:
		refuse_command(rq);
		return true;
	case MAY_NOT_KEY:
		refuse_key(rq);
		return true;
	default:
		resp_error(rq->out, "NOAUTH Authentication required.");
		return true;
	}
}

bool rights_cover_key(struct request *rq, struct bytes key)
{
	const struct client_conn *conn = rq->conn;
	if ((conn->rights & RIGHT_CHANGES_ANY) != 0 || acl_has_key(conn->user, key, true))
		return true;
	refuse_key(rq);
	return false;
}
