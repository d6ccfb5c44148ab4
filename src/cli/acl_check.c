/* `locker acl check`: is a file of users right, and who would lose the connection by it? */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "acl/acl.h"
#include "ask.h"
#include "output.h"
#include "programs.h"

enum { WHY_BYTES = 512 };

struct check {
	const struct options *o;
	struct acl *next, *now; /* of the file, and of the node that is asked */
	unsigned clients, closed;
	uint64_t unlisted;
	unsigned closed_of[ACL_USERS_MAX]; /* by the users of @now */
};

/* ---- one node ---- */

/* The value of " name=" in a line of CLIENT LIST. */
static struct bytes field(struct bytes line, const char *name)
{
	size_t bytes = strlen(name);
	const uint8_t *at = memmem(line.p, line.len, name, bytes), *end = line.p + line.len;

	if (!at)
		return (struct bytes){};
	at += bytes;
	const uint8_t *space = memchr(at, ' ', (size_t)(end - at));
	return bytes_of(at, (size_t)((space ? space : end) - at));
}

static void take_client(struct check *c, const struct acl *now, struct bytes line)
{
	struct bytes name = field(line, " user="), password = field(line, " password=");
	const struct acl_user *user = name.len > 0 ? acl_find(now, name) : NULL;
	/* 0: none was needed. */
	unsigned which =
		password.len == 1 && *password.p > '0' ? *password.p - '1' : ACL_NO_PASSWORD;

	c->clients++;
	if (!user || acl_successor(c->next, user, which))
		return;
	c->closed++;
	c->closed_of[user - now->users]++;
}

/* "# 12 more on thread 0 are not shown" */
static void take_unlisted(struct check *c, struct bytes line)
{
	char start[16];

	(void)snprintf(start, sizeof start, "%.*s", (int)line.len - 2, (const char *)line.p + 2);
	c->unlisted += strtoul(start, NULL, 10);
}

static void take_clients(struct check *c, struct bytes text)
{
	while (text.len > 0) {
		const uint8_t *end = memchr(text.p, '\n', text.len);
		size_t n = end ? (size_t)(end - text.p) : text.len;

		if (n > 3 && memcmp(text.p, "id=", 3) == 0)
			take_client(c, c->now, bytes_of(text.p, n));
		else if (n > 2 && memcmp(text.p, "# ", 2) == 0)
			take_unlisted(c, bytes_of(text.p, n));
		n += end != NULL;
		text = bytes_of(text.p + n, text.len - n);
	}
}

/* The users of the node, as lines of a file. False: they are none. */
static bool take_users(struct check *c, const struct resp_value *list, char *why)
{
	struct buf text;
	int r = -1;

	buf_init(&text, 0);
	for (const struct resp_value *v = list + 1; v < list + list->size; v += v->size) {
		if (buf_append(&text, v->str.p, v->str.len) < 0 || buf_append(&text, "\n", 1) < 0)
			text.len = 0;
	}
	if (list->type == RESP_ARRAY && text.len > 0)
		r = acl_parse(
			(const char *)text.data, text.len, "ACL LIST", &c->now, why, WHY_BYTES);
	buf_fini(&text);
	return r == 0;
}

static void print_clients(const struct check *c, const struct acl *now, const char *address)
{
	const char *gap = ": ";

	plain_string(stdout, bytes_str(address));
	printf(": %u of %u connections would be closed", c->closed, c->clients);
	for (unsigned i = 0; i < now->n_users; i++) {
		if (c->closed_of[i] == 0)
			continue;
		printf("%s%u of %s", gap, c->closed_of[i], now->users[i].name);
		gap = ", ";
	}
	putchar('\n');
}

static enum status ask_list(
	const struct check *c, struct locker_client *client, const char *verb, struct reply *reply)
{
	const struct locker_bytes at[] = {locker_text(verb), locker_text("LIST")};
	const struct locker_words words = {.at = at, .n = 2, .repeat = LOCKER_REPEAT_READ};

	ask(client, &words, reply);
	return reply_failed(reply) ? reply_report(c->o, reply) : STATUS_DONE;
}

static enum status report_unlisted(const struct check *c, const char *address)
{
	char why[WHY_BYTES];

	(void)snprintf(why, sizeof why,
		"%.256s: %" PRIu64
		" more connections were not checked: its CLIENT LIST has no room for them",
		address, c->unlisted);
	(void)fflush(stdout);
	return report_failure(c->o, STATUS_UNSURE, "error", bytes_str(why));
}

/* Its users, then its clients. */
static enum status ask_client(struct check *c, struct locker_client *client, const char *address)
{
	struct reply reply = {};
	char why[WHY_BYTES] = "no answer to ACL LIST";
	enum status status = ask_list(c, client, "ACL", &reply);

	if (status == STATUS_DONE && !take_users(c, reply.value, why))
		status = report_failure(c->o, STATUS_UNSURE, "error", bytes_str(why));
	if (status == STATUS_DONE)
		status = ask_list(c, client, "CLIENT", &reply);
	if (status == STATUS_DONE && c->now) {
		take_clients(c, reply.value->str);
		print_clients(c, c->now, address);
		if (c->unlisted > 0)
			status = report_unlisted(c, address);
	}
	reply_free(&reply);
	acl_free(c->now);
	c->now = NULL;
	return status;
}

static enum status ask_node(struct check *c, const char *address)
{
	enum status status;
	struct locker_client *client = client_open(c->o, address, &status);

	if (!client)
		return status;
	status = ask_client(c, client, address);
	(void)locker_client_free(client);
	return status;
}

/* ---- the command ---- */

static enum status ask_nodes(struct check *c)
{
	char *copy = strdup(c->o->nodes), *rest = copy;
	enum status worst = copy ? STATUS_DONE : STATUS_UNSURE;

	for (char *address; copy && (address = strsep(&rest, ", \t")) != NULL;) {
		if (*address == '\0')
			continue;
		c->clients = c->closed = 0;
		c->unlisted = 0;
		memset(c->closed_of, 0, sizeof c->closed_of);
		enum status status = ask_node(c, address);
		worst = status > worst ? status : worst;
	}
	free(copy);
	return worst;
}

int acl_program(const struct options *o, int n, char **words)
{
	static struct check c;
	char why[WHY_BYTES];

	if (n != 2 || strcmp(words[0], "check") != 0)
		return usage_error("usage: locker acl " ACL_USAGE);
	c = (struct check){.o = o};
	if (o->json && o->nodes_said)
		return usage_error(
			"acl check has nothing to say of nodes in JSON: leave --node out");
	if (acl_read(words[1], &c.next, why, sizeof why) != 0)
		return report_failure(o, STATUS_USAGE, "error", bytes_str(why));
	if (o->json)
		printf("{\"outcome\":\"ok\",\"reply\":{\"users\":%u,\"digest\":\"%s\"}}\n",
			c.next->n_users, c.next->digest);
	else
		printf("%u users, digest %s\n", c.next->n_users, c.next->digest);
	enum status status = o->nodes_said ? ask_nodes(&c) : STATUS_DONE;
	acl_free(c.next);
	return status;
}
