/* --acl-file: read at the start, by ACL LOAD and on SIGHUP, and given to the shards. And what is
 * said of ports that strangers can reach. */
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <strings.h>

#include "base/check.h"
#include "node/internal.h"

enum { WARN_EVERY_S = 3600 };

/* The same file may be on nodes that ask for certificates, so it is no error. */
static void warn_of_certificates(const struct node *n)
{
	const struct acl *acl = n->users.acl;
	for (unsigned i = 0; i < acl->n_users && n->cfg.tls_clients == TLS_ASK_NOBODY; i++) {
		const struct acl_user *user = &acl->users[i];
		if (!user->on || user->cert == NULL)
			continue;
		log_warn("user %s logs in by certificate, and this node asks nobody for one: say "
			 "--tls-clients ask",
			user->name);
		return;
	}
}

static void log_loaded(const struct node *n, const char *closed)
{
	const struct acl *acl = n->users.acl;
	log_info("%u user%s of %s in force, digest %s%s", acl->n_users,
		acl->n_users == 1 ? "" : "s", n->cfg.acl_file, acl->digest, closed);
	warn_of_certificates(n);
}

/* The errand: all of the file, or nothing. */
static void read_again(void *arg)
{
	struct node *n = arg;
	struct users *u = &n->users;
	struct acl *acl;
	struct stat st;
	if (stat(n->cfg.acl_file, &st) == 0 && S_ISFIFO(st.st_mode)) /* it may block for ever */
		(void)snprintf(u->why, sizeof u->why, "%.256s is no regular file", n->cfg.acl_file);
	else if (acl_read(n->cfg.acl_file, &acl, u->why, sizeof u->why) == 0)
		u->next = acl;
}

int users_init(struct node *n, char *why, size_t why_bytes)
{
	if (n->cfg.acl_file[0] == '\0')
		return 0;
	n->users.reading = (struct errand){.enter = thread_enter_aside,
		.run = read_again,
		.wake = node_wake_control,
		.arg = n,
		.path = n->cfg.acl_file};
	return acl_read(n->cfg.acl_file, &n->users.acl, why, why_bytes);
}

void users_free(struct node *n)
{
	errand_await(&n->users.reading);
	acl_free(n->users.next);
	acl_free(n->users.acl);
	acl_free(n->users.old);
}

/* ---- ports that strangers can reach ---- */

static bool is_reachable(const char *address)
{
	return strncmp(address, "127.", 4) != 0 && strncmp(address, "[::1]", 5) != 0 &&
	       strncasecmp(address, "localhost:", 10) != 0;
}

/* A name like that of the machine may stand for several addresses, of which some are loopback. */
static bool find_exposed_address(const struct node *n, char ret[ADDR_TEXT_BYTES])
{
	for (unsigned i = 0; i < LISTEN_MAX; i++) {
		int fd = n->threads[0].listen_fds[i];
		if (fd < 0)
			continue;
		io_local_address(fd, ret, ADDR_TEXT_BYTES);
		if (is_reachable(ret))
			return true;
	}
	return false;
}

/* Nobody is a stranger there who had to show a certificate. */
static bool find_exposed_tls_address(const struct node *n, char ret[ADDR_TEXT_BYTES])
{
	for (unsigned i = 0; i < n->tls_ports.n && n->cfg.tls_clients != TLS_REQUIRE; i++) {
		io_local_address(n->tls_ports.all[i].fd, ret, ADDR_TEXT_BYTES);
		if (is_reachable(ret))
			return true;
	}
	return false;
}

uint8_t users_exposed(const struct node *n)
{
	char address[ADDR_TEXT_BYTES];
	bool clients = find_exposed_address(n, address) || find_exposed_tls_address(n, address);
	unsigned exposed =
		(clients ? EXPOSED_CLIENTS : 0U) |
		(is_reachable(n->peer_addr) && !config_peers_require_tls(&n->cfg) ? EXPOSED_PEERS
										  : 0U) |
		(n->cfg.http[0] != '\0' && is_reachable(n->cfg.http) ? EXPOSED_HTTP : 0U);
	return (uint8_t)(exposed & ~(unsigned)n->cfg.open);
}

static void warn(struct node *n, const struct clocks *now)
{
	struct users *u = &n->users;
	bool first = u->said_at == 0;
	if (!first && now->mclk - u->said_at < WARN_EVERY_S * SEC)
		return;
	char address[ADDR_TEXT_BYTES] = "";
	u->said_at = now->mclk;
	uint8_t exposed = users_exposed(n);
	bool in_clear = find_exposed_address(n, address);
	if (!in_clear)
		(void)find_exposed_tls_address(n, address);
	if ((exposed & EXPOSED_CLIENTS) != 0 && acl_admits_anybody(u->acl))
		log_warn("%s can be reached from other machines and asks nobody who he is: name "
			 "users (--acl-file), or say --open clients if the network keeps strangers "
			 "out",
			address);
	else if (first && (exposed & EXPOSED_CLIENTS) != 0 && in_clear)
		log_warn(
			"%s can be reached from other machines, and passwords cross the network in "
			"clear: let clients come by TLS (--tls-listen, then --listen none), or say "
			"--open clients if nobody can listen there",
			address);
	/* With a secret, peer_tls.c says what is to be done. */
	if ((exposed & EXPOSED_PEERS) != 0 && !config_peers_speak_tls(&n->cfg))
		log_warn("%s can be reached from other machines and takes anybody for a node: give "
			 "all nodes one secret (`locker secret`, --cluster-secret), or say --open "
			 "peers if only nodes can reach it",
			n->peer_addr);
	if ((exposed & EXPOSED_HTTP) != 0)
		log_warn("--http %s can be reached from other machines and shows anybody the names "
			 "of locks and of who holds them: let only those reach it who may know, "
			 "and say --open http",
			n->cfg.http);
}

/* ---- another table ---- */

/* @error "": it is done. */
static void answer(struct node *n, unsigned shard, uint64_t tag, const char *error)
{
	struct mail_setnodes_done *done =
		mailbox_put(n->mail, shard, MAIL_SETNODES_DONE, sizeof *done);
	*done = (struct mail_setnodes_done){.tag = tag};
	if (error[0] != '\0')
		(void)snprintf(done->error, sizeof done->error, "ERR %s", error);
}

static void answer_first(struct node *n, unsigned count, const char *error)
{
	struct users *u = &n->users;
	for (unsigned i = 0; i < count; i++)
		answer(n, u->askers[i].shard, u->askers[i].tag, error);
	u->n_askers -= count;
	memmove(u->askers, &u->askers[count], u->n_askers * sizeof u->askers[0]);
}

static void take_next(struct node *n)
{
	struct users *u = &n->users;
	if (u->next == NULL) {
		log_error("%s; the users stay as they were", u->why);
		answer_first(n, u->n_answered_next, u->why);
		return;
	}
	u->old = u->acl;
	u->acl = u->next;
	u->next = NULL;
	u->left = n->cfg.threads;
	u->closed = 0;
	control_tell_all(n, MAIL_ACL, &u->acl, sizeof(struct acl *));
}

static void done(struct node *n, uint32_t closed)
{
	struct users *u = &n->users;
	char text[64];
	u->closed += closed;
	CHECK(u->left > 0);
	if (--u->left > 0)
		return;
	acl_free(u->old);
	u->old = NULL;
	(void)snprintf(text, sizeof text, "; %u connection%s closed", u->closed,
		u->closed == 1 ? "" : "s");
	log_loaded(n, text);
	answer_first(n, u->n_answered_next, "");
}

void users_serve(struct node *n, const struct clocks *now)
{
	struct users *u = &n->users;
	if (n->cfg.acl_file[0] != '\0' && u->said_at == 0)
		log_loaded(n, "");
	warn(n, now);
	if (errand_has_ended(&u->reading, now->mclk))
		take_next(n);
	if (errand_hangs(&u->reading, now->mclk)) {
		answer_first(n, u->n_askers,
			"the file of users does not answer: does its mount hang? The users stay as "
			"they were until it does, or the node restarts");
		u->n_answered_next = 0;
	}
	if (u->reading.busy || u->left > 0 || n->cfg.acl_file[0] == '\0' ||
		!atomic_exchange_explicit(&u->wanted, false, memory_order_acquire))
		return;
	u->n_answered_next = u->n_askers;
	errand_begin(&u->reading, now->mclk);
}

bool users_mail(struct node *n, unsigned from, uint16_t type, const void *body, size_t bytes)
{
	struct users *u = &n->users;
	if (type == MAIL_ACL_DONE) {
		CHECK(bytes == sizeof(uint32_t));
		done(n, get_u32(body));
		return true;
	}
	if (type != MAIL_ACL_LOAD)
		return false;
	CHECK(bytes == sizeof(uint64_t));
	if (u->n_askers == ACL_ASKERS_MAX) {
		answer(n, from, get_u64(body), "too many clients say ACL LOAD at once");
		return true;
	}
	u->askers[u->n_askers].shard = from;
	u->askers[u->n_askers++].tag = get_u64(body);
	atomic_store_explicit(&u->wanted, true, memory_order_relaxed);
	return true;
}
