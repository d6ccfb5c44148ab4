/* ACL: users, as far as a client may look at them. They change with the file. */
#include "frontend/client.h"

#include <stdio.h>
#include <strings.h>

/* Of a node without users. */
static const struct acl_user anybody = {.name = "default",
	.name_bytes = 7,
	.on = true,
	.nopass = true,
	.n_keys = 1,
	.keys = {{.text = "", .prefix = true}},
	.rights = RIGHTS_ALL};

static const struct acl_user *find_user(const struct shard *s, struct bytes name)
{
	if (s->cfg.acl != NULL)
		return acl_find(s->cfg.acl, name);
	return bytes_eq(name, bytes_str("default")) ? &anybody : NULL;
}

static enum run acl_whoami(struct request *rq)
{
	const struct acl_user *user = rq->conn->user != NULL ? rq->conn->user : &anybody;
	resp_bulk_str(rq->out, user->name);
	return RUN_DONE;
}

/* ---- CAT ---- */

static void add_groups(struct request *rq)
{
	size_t n = 0;
	while (acl_groups[n].name != NULL)
		n++;
	resp_array(rq->out, n);
	for (size_t i = 0; i < n; i++)
		resp_bulk_str(rq->out, acl_groups[i].name);
}

static bool is_in(const struct command *command, const struct acl_group *group)
{
	return (command->rights & group->rights) != 0;
}

static void add_commands(struct request *rq, const struct acl_group *group)
{
	char name[RIGHTS_NAME_BYTES];
	size_t n = 0;
	for (unsigned i = 0; i < commands_count; i++)
		n += is_in(&commands[i], group);
	resp_array(rq->out, n);
	for (unsigned i = 0; i < commands_count; i++) {
		if (!is_in(&commands[i], group))
			continue;
		rights_name(&commands[i], 1, NULL, name);
		resp_bulk_str(rq->out, name);
	}
}

static enum run acl_cat(struct request *rq)
{
	const struct acl_group *group = acl_groups;
	if (rq->argc == 2) {
		add_groups(rq);
		return RUN_DONE;
	}
	while (group->name != NULL && (rq->argv[2].len != strlen(group->name) ||
					      strncasecmp((const char *)rq->argv[2].p, group->name,
						      rq->argv[2].len) != 0))
		group++;
	if (group->name != NULL)
		add_commands(rq, group);
	else
		resp_error(rq->out, "ERR Unknown category '%.*s'",
			(int)(rq->argv[2].len < 64 ? rq->argv[2].len : 64),
			(const char *)rq->argv[2].p);
	return RUN_DONE;
}

/* ---- LIST, GETUSER ---- */

/* A text without memory is left out. The reply is then not whole, and is not sent. */

static enum run acl_list(struct request *rq)
{
	const struct acl *acl = rq->s->cfg.acl;
	unsigned n = acl != NULL ? acl->n_users : 1;
	struct buf *line = &rq->c->answer;
	resp_array(rq->out, n);
	for (unsigned i = 0; i < n; i++) {
		line->len = 0;
		if (acl_describe(acl != NULL ? &acl->users[i] : &anybody, line))
			resp_bulk(rq->out, bytes_of(line->data, line->len));
	}
	if (client_unsent_bytes(rq->conn) + rq->out->len > rq->s->cfg.output_max_bytes) {
		rq->out->len = 0;
		resp_error(rq->out, "LIMIT the users are longer than --output-limit; use GETUSER");
	}
	return RUN_DONE;
}

static void add_text(struct request *rq, const char *name,
	bool (*describe)(const struct acl_user *user, struct buf *b), const struct acl_user *user)
{
	struct buf *text = &rq->c->answer;
	text->len = 0;
	resp_bulk_str(rq->out, name);
	if (describe(user, text))
		resp_bulk(rq->out, bytes_of(text->data, text->len));
}

/* The fields of Redis 7. */
static enum run acl_getuser(struct request *rq)
{
	const struct acl_user *user = find_user(rq->s, rq->argv[2]);
	char hex[SHA256_HEX_BYTES + 1];
	if (user == NULL) {
		resp_null(rq->out, rq->conn->resp3);
		return RUN_DONE;
	}
	resp_map(rq->out, rq->conn->resp3, 6);
	resp_bulk_str(rq->out, "flags");
	resp_array(rq->out, 1U + user->nopass);
	resp_bulk_str(rq->out, user->on ? "on" : "off");
	if (user->nopass)
		resp_bulk_str(rq->out, "nopass");
	resp_bulk_str(rq->out, "passwords");
	resp_array(rq->out, user->n_passwords);
	for (unsigned i = 0; i < user->n_passwords; i++) {
		sha256_hex(user->passwords[i], hex);
		resp_bulk_str(rq->out, hex);
	}
	add_text(rq, "commands", acl_describe_groups, user);
	add_text(rq, "keys", acl_describe_keys, user);
	resp_bulk_str(rq->out, "channels");
	resp_bulk_str(rq->out, "");
	resp_bulk_str(rq->out, "selectors");
	resp_array(rq->out, 0);
	return RUN_DONE;
}

/* ---- DRYRUN, LOAD ---- */

static enum run acl_dryrun(struct request *rq)
{
	const struct acl_user *user = find_user(rq->s, rq->argv[2]);
	const struct command *command = command_find(rq->c, rq->argv[3]);
	char name[RIGHTS_NAME_BYTES], text[160];
	if (user == NULL || command == NULL) {
		unsigned i = user == NULL ? 2 : 3;
		resp_error(rq->out, "ERR %s '%.*s' not found", user == NULL ? "User" : "Command",
			(int)(rq->argv[i].len < 64 ? rq->argv[i].len : 64),
			(const char *)rq->argv[i].p);
		return RUN_DONE;
	}
	uint32_t argc = rq->argc - 3;
	const struct bytes *argv = rq->argv + 3;
	enum permission verdict = rights_judge(acl_rights(user), user, command, argc, argv);
	if (verdict == MAY)
		return reply_ok(rq);
	rights_name(command, argc, argv, name);
	(void)snprintf(text, sizeof text, "User %s has no permissions to %s%s%s", user->name,
		verdict == MAY_NOT_KEY ? "access a key" : "run the '",
		verdict == MAY_NOT_KEY ? "" : name, verdict == MAY_NOT_KEY ? "" : "' command");
	resp_bulk_str(rq->out, text);
	return RUN_DONE;
}

static enum run load_start(struct request *rq)
{
	struct shard *s = rq->s;
	enum run run;
	struct call *call = control_call_new(rq, &run);
	if (call != NULL)
		put_u64(mailbox_put(s->mail, s->cfg.threads, MAIL_ACL_LOAD, sizeof(uint64_t)),
			call_tag(s, call));
	return run;
}

static enum run acl_load(struct request *rq)
{
	char who[LOGIN_WHO_BYTES];
	if (rq->s->cfg.acl == NULL) {
		resp_error(rq->out, "ERR this node has no users: start it with --acl-file");
		return RUN_DONE;
	}
	if (rq->conn->unfinished > 0)
		return RUN_WAIT;
	login_who(rq->conn, who);
	log_warn("%s: loads the users", who);
	return load_start(rq);
}

static enum run acl_refused(struct request *rq)
{
	for (unsigned i = 2; i < rq->argc; i++)
		login_wipe(rq->argv[i]);
	resp_error(
		rq->out, "ERR users are in --acl-file: change it on every node, then say ACL LOAD");
	return RUN_DONE;
}

static const struct {
	const char *name, *lower;
	enum run (*run)(struct request *rq);
	uint8_t min, max;
} subcommands[] = {
	{"WHOAMI", "whoami", acl_whoami, 2, 2},
	{"CAT", "cat", acl_cat, 2, 3},
	{"LIST", "list", acl_list, 2, 2},
	{"GETUSER", "getuser", acl_getuser, 3, 3},
	{"DRYRUN", "dryrun", acl_dryrun, 4, ARGS_MAX},
	{"LOAD", "load", acl_load, 2, 2},
	{"SETUSER", "setuser", acl_refused, 2, ARGS_MAX},
	{"DELUSER", "deluser", acl_refused, 2, ARGS_MAX},
	{"SAVE", "save", acl_refused, 2, ARGS_MAX},
};

enum run acl_command(struct request *rq)
{
	for (size_t i = 0; i < sizeof subcommands / sizeof subcommands[0]; i++) {
		if (!arg_is(rq->argv[1], subcommands[i].name))
			continue;
		if (rq->argc < subcommands[i].min || rq->argc > subcommands[i].max)
			return fail_arguments(rq, subcommands[i].lower);
		return subcommands[i].run(rq);
	}
	return fail_subcommand(rq);
}
