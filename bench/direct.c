#include "direct.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/hash.h"
#include "base/limits.h"
#include "loop.h"
#include "secure.h"
#include "wire/resp.h"

static_assert((int)THREADS_MAX <= (int)ADDRESSES_MAX, "each thread has an address");

enum {
	PATIENCE_MS = 10000,
	REPLY_BYTES = 16384,
	REPLY_NODES = 16 + THREADS_MAX,
	ADDRESS_BYTES = 300,
};

/* With TLS unless @tls is NULL. -EAGAIN: nothing yet. */
static ssize_t hear(int fd, struct tls *tls, uint8_t *ret, size_t bytes)
{
	if (tls)
		return tls_read(tls, ret, bytes);
	ssize_t got = recv(fd, ret, bytes, 0);
	return got < 0 ? -errno : got;
}

static bool ask(
	int fd, struct tls *tls, struct bytes command, uint8_t *reply, struct resp_value *info)
{
	struct pollfd p = {.fd = fd, .events = POLLIN};
	enum resp_status status = RESP_MORE;
	size_t len = 0, n_nodes, used;

	if ((tls ? tls_write(tls, command.p, command.len)
		 : send(fd, command.p, command.len, MSG_NOSIGNAL)) < 0)
		return false;
	while (status == RESP_MORE && poll(&p, 1, PATIENCE_MS) == 1) {
		ssize_t got = hear(fd, tls, reply + len, REPLY_BYTES - len);

		if (got == -EAGAIN)
			continue;
		if (got <= 0)
			return false;
		len += (size_t)got;
		status = resp_reply_parse(reply, len, info, REPLY_NODES, &n_nodes, &used);
	}
	return status == RESP_OK;
}

/* False: the server has not answered. An error in @info may be that of the login. */
static bool ask_for_threads(
	const char *auth, int fd, struct tls *tls, uint8_t *reply, struct resp_value *info)
{
	if (auth) {
		struct buf login = {};
		bool has_answer = resp_login(&login, auth) &&
				  ask(fd, tls, bytes_of(login.data, login.len), reply, info);

		buf_fini(&login);
		if (!has_answer || info->type == RESP_ERR)
			return has_answer;
	}
	return ask(fd, tls, bytes_str("SHARDINFO\r\n"), reply, info);
}

static bool take(struct load_config *cfg, struct resp_value *info)
{
	/* For as long as the program runs. */
	static char texts[THREADS_MAX][ADDRESS_BYTES];
	static const char *addresses[THREADS_MAX];
	const char *node = cfg->addresses[0], *port = strrchr(node, ':');

	if (info->type != RESP_ARRAY)
		return false;
	info->type = RESP_MAP; /* which RESP2 writes as names and values in turns */
	info->num /= 2;
	const struct resp_value *slots = resp_map_get(info, "slots");
	const struct resp_value *direct = resp_map_get(info, "direct");
	if (!slots || slots->type != RESP_INT || slots->num < 1 || slots->num > SLOTS_MAX ||
		!direct || direct->type != RESP_ARRAY || direct->num < 1 ||
		direct->num > THREADS_MAX || direct->num > slots->num)
		return false;
	for (unsigned i = 0; i < direct->num; i++) {
		const struct bytes a = direct[1 + i].str;
		bool no_host = a.len > 0 && a.p[0] == ':'; /* that by which we reached it */

		(void)snprintf(texts[i], sizeof texts[i], "%.*s%.*s",
			no_host ? (int)(port - node) : 0, node, (int)a.len, (const char *)a.p);
		addresses[i] = texts[i];
	}
	cfg->slots = (uint16_t)slots->num;
	cfg->addresses = addresses;
	cfg->n_addresses = (unsigned)direct->num;
	return true;
}

bool direct_find(struct load_config *cfg, char *why, size_t why_bytes)
{
	uint8_t reply[REPLY_BYTES];
	struct resp_value info[REPLY_NODES];
	struct tls_context *rules = cfg->tls ? secure_new(cfg, why, why_bytes) : NULL;
	int fd = cfg->tls && !rules ? -1 : dial(cfg->addresses[0], why, why_bytes);
	struct tls *tls =
		fd >= 0 && rules ? secure_dial(rules, fd, cfg->addresses[0], why, why_bytes) : NULL;
	bool reached = fd >= 0 && (tls || !cfg->tls);
	bool has_answer = reached && ask_for_threads(cfg->auth, fd, tls, reply, info);
	bool found = has_answer && take(cfg, info);

	tls_free(tls);
	tls_context_unref(rules);
	if (fd >= 0)
		(void)close(fd);
	if (reached && !has_answer)
		(void)snprintf(why, why_bytes, "%s does not tell of its threads: no answer",
			cfg->addresses[0]);
	else if (has_answer && info->type == RESP_ERR)
		(void)snprintf(why, why_bytes, "%s does not tell of its threads: %.*s",
			cfg->addresses[0], (int)info->str.len, (const char *)info->str.p);
	else if (has_answer && !found)
		(void)snprintf(why, why_bytes,
			"%s has no ports for its threads: start it with --%sshard-ports PORT",
			cfg->addresses[0], cfg->tls ? "tls-" : "");
	return found;
}

bool direct_serves(const struct load_config *cfg, unsigned conn, uint64_t key)
{
	uint8_t text[KEY_MAX_BYTES];
	size_t at = strlen(cfg->prefix);

	memcpy(text, cfg->prefix, at);
	text[at] = KEY_FIRST;
	put_digits(text + at + 1, cfg->key_bytes - 1, key);
	return hash_slot(hash_bytes(bytes_of(text, at + cfg->key_bytes)), cfg->slots) %
		       cfg->n_addresses ==
	       conn % cfg->n_addresses;
}
