/* Who a connection is: logging in, what a stranger may cost, and what another table of users does
 * to those who are here. */
#include "frontend/client.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/hash.h"

enum {
	FAILURES_MAX = 5, /* of one connection in a row */
	AUDIT_NS_PER_S = 1000000000,
	AUDIT_EVERY_S = 10, /* lines of one address */
};

/* ---- names ---- */

static struct bytes own_name(const struct client_conn *conn)
{
	if (conn->name_bytes > 0)
		return bytes_of(conn->name, conn->name_bytes);
	return bytes_of(conn->link->addr, conn->addr_bytes);
}

struct bytes login_label(struct clients *c, const struct client_conn *conn)
{
	struct bytes name = own_name(conn);
	if (conn->user == NULL)
		return name;
	size_t used = conn->user->name_bytes;
	memcpy(c->label, conn->user->name, used);
	c->label[used++] = '/';
	size_t n = name.len < sizeof c->label - used ? name.len : sizeof c->label - used;
	memcpy(c->label + used, name.p, n);
	return bytes_of(c->label, used + n);
}

/* ---- the audit ---- */

/* The address without its port. */
static struct bytes host_of(const struct client_conn *conn)
{
	const char *addr = conn->link->addr, *port = strrchr(addr, ':');
	return port == NULL ? bytes_str(addr) : bytes_of(addr, (size_t)(port - addr));
}

void login_who(const struct client_conn *conn, char ret[LOGIN_WHO_BYTES])
{
	const struct acl_user *user = conn->user;
	/* As `client kit at ADDRESS`, or `client ADDRESS`. */
	(void)snprintf(ret, LOGIN_WHO_BYTES, "%s%s%sclient %s%s%s", user != NULL ? "user " : "",
		user != NULL ? user->name : "", user != NULL ? ", " : "", conn->name,
		conn->name_bytes > 0 ? " at " : "", conn->link->addr);
}

void login_audit(struct shard *s, const struct client_conn *conn, enum denied why, const char *what)
{
	static const char *const texts[] = {[DENIED_LOGIN] = "login refused",
		[DENIED_COMMAND] = "no right to the command",
		[DENIED_KEY] = "no right to"};
	struct clients *c = s->clients;
	uint64_t host = hash_bytes(host_of(conn));
	struct audit *line = &c->audits[host % AUDITS_MAX];
	char who[LOGIN_WHO_BYTES], more[48] = "";
	c->denied[why]++;
	/* Another address that shares the line waits as well: the log has to stay short. */
	if (line->at_mclk != 0 &&
		s->now.mclk - line->at_mclk < (uint64_t)AUDIT_EVERY_S * AUDIT_NS_PER_S) {
		line->silent++;
		return;
	}
	login_who(conn, who);
	if (line->silent > 0)
		(void)snprintf(more, sizeof more, "; %u more were not logged", line->silent);
	log_warn("%s: %s %s%s", who, texts[why], what, more);
	*line = (struct audit){.at_mclk = s->now.mclk};
}

/* ---- strangers ---- */

static void be_stranger(struct shard *s, struct client_conn *conn)
{
	conn->rights = RIGHT_GREET;
	conn->user = NULL;
	conn->stranger_mclk = s->now.mclk;
	list_move_tail(&s->clients->strangers, &conn->stranger);
}

static void be_user(struct client_conn *conn, const struct acl_user *user, unsigned password)
{
	list_remove(&conn->stranger);
	conn->rights = acl_rights(user);
	conn->user = user;
	conn->password = (uint8_t)password;
	conn->failures = 0;
}

/* Who a connection is that does not say so; NULL: a stranger. */
static const struct acl_user *unasked(const struct acl *acl, const struct client_conn *conn)
{
	const struct acl_user *shown =
		acl_find_certified(acl, bytes_of(conn->cert_names, conn->cert_names_bytes));
	return shown != NULL ? shown : acl->fallback;
}

void login_begin(struct shard *s, struct client_conn *conn)
{
	const struct acl *acl = s->cfg.acl;
	const struct acl_user *user = acl != NULL ? unasked(acl, conn) : NULL;
	bool stranger = !list_empty(&conn->stranger);
	if (acl == NULL)
		conn->rights = RIGHTS_ALL;
	else if (user != NULL)
		be_user(conn, user, ACL_NO_PASSWORD);
	else if (!stranger) /* whose time goes on, however often it says RESET */
		be_stranger(s, conn);
}

void login_by_certificate(struct shard *s, struct client_conn *conn, struct bytes names)
{
	conn->cert_names = malloc(names.len);
	if (conn->cert_names == NULL)
		return; /* it can still say who it is */
	memcpy(conn->cert_names, names.p, names.len);
	conn->cert_names_bytes = (uint16_t)names.len;
	login_begin(s, conn);
}

bool login_is_deaf_stranger(const struct client_conn *conn)
{
	return (conn->rights & RIGHT_USER) == 0 && client_unsent_bytes(conn) > STRANGER_MAX_BYTES;
}

struct client_conn *login_overdue(const struct shard *s, uint64_t *ret_wait_ns)
{
	const struct list *strangers = &s->clients->strangers;
	if (list_empty(strangers))
		return NULL;
	struct client_conn *conn = container_of(strangers->next, struct client_conn, stranger);
	uint64_t due = conn->stranger_mclk + (uint64_t)STRANGER_MAX_MS * 1000000;
	if (due > s->now.mclk && due - s->now.mclk < *ret_wait_ns)
		*ret_wait_ns = due - s->now.mclk;
	return due <= s->now.mclk ? conn : NULL;
}

/* ---- logging in ---- */

bool login_may_change(const struct request *rq)
{
	return rq->s->cfg.acl == NULL || rq->conn->unfinished == 0;
}

void login_wipe(struct bytes secret)
{
	/* The world's buffer is writable; only the shard's view of it is const. */
	explicit_bzero((void *)(uintptr_t)secret.p, secret.len);
}

/* Redis without a password: its user `default` may come with any, another user is none. */
static bool login_without_users(struct request *rq, const struct bytes *name)
{
	if (name != NULL && bytes_eq(*name, bytes_str("default")))
		return true;
	if (name != NULL)
		resp_error(
			rq->out, "WRONGPASS invalid username-password pair or user is disabled.");
	else
		resp_error(rq->out,
			"ERR AUTH <password> called without any password configured for the "
			"default user. Are you sure your configuration is correct?");
	return false;
}

/* What people type for a name may be a password: only names that are users' are logged. */
static enum run refuse(struct request *rq, struct bytes name)
{
	struct client_conn *conn = rq->conn;
	const struct acl_user *meant = acl_find_evenly(rq->s->cfg.acl, name);
	char text[ACL_NAME_MAX_BYTES + 16];
	(void)snprintf(text, sizeof text, "of %s%s", meant->name_bytes > 0 ? "user " : "no user",
		meant->name);
	login_audit(rq->s, conn, DENIED_LOGIN, text);
	resp_error(rq->out, "WRONGPASS invalid username-password pair or user is disabled.");
	return ++conn->failures >= FAILURES_MAX ? RUN_CLOSE : RUN_DONE;
}

bool login(struct request *rq, const struct bytes *name, struct bytes password, enum run *ret_run)
{
	const struct acl *acl = rq->s->cfg.acl;
	struct bytes user_name = name != NULL ? *name : bytes_str("default");
	unsigned which;
	*ret_run = RUN_DONE;
	if (acl == NULL || (name == NULL && acl->fallback != NULL))
		return login_without_users(rq, name);
	const struct acl_user *user = acl_login(acl, user_name, password, &which);
	if (user == NULL) {
		*ret_run = refuse(rq, user_name);
		return false;
	}
	/* What an earlier user follows is not shown to this one. */
	if (user != rq->conn->user) {
		async_cancel_all(rq->s, rq->conn);
		observers_stop(rq->s, rq->conn);
	}
	be_user(rq->conn, user, which);
	return true;
}

/* ---- another table ---- */

/* What runs is finished and answered, what waits ends, and nothing further is done for it: without
 * any right it cannot log in again either. */
static void expel(struct shard *s, struct client_conn *conn)
{
	conn->rights = 0;
	conn->user = NULL;
	if (!conn->barrier) {
		client_finish(s, conn);
		return;
	}
	/* It may have asked for this itself, and hears how that went. */
	conn->quit = true;
	async_cancel_all(s, conn);
	observers_stop(s, conn);
	client_progress(s, conn);
}

uint32_t client_acl_told(struct shard *s, const struct acl *acl)
{
	struct list *all = &s->clients->conns;
	uint32_t expelled = 0;
	s->cfg.acl = acl;
	for (struct list *at = all->next; at != all; at = at->next) {
		struct client_conn *conn = container_of(at, struct client_conn, all);
		const struct acl_user *was = conn->user;
		const struct acl_user *now =
			was == NULL ? NULL : acl_successor(acl, was, conn->password);
		if (now != NULL) {
			conn->password = (uint8_t)acl_same_password(now, was, conn->password);
			conn->user = now;
			conn->rights = acl_rights(now);
		} else if (was != NULL && conn->closing) {
			conn->user = NULL;
			conn->rights = 0;
		} else if (was != NULL) {
			expel(s, conn);
			expelled++;
		} else if (conn->rights != 0 && unasked(acl, conn) != NULL) {
			be_user(conn, unasked(acl, conn), ACL_NO_PASSWORD);
		}
	}
	return expelled;
}
