#include "node/tls_files.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/log.h"

#define SECOND_NS UINT64_C(1000000000)

enum {
	LOOK_S = 10,
	WRONG_S = 30,
	HOUR_S = 3600,
	DAY_S = 24 * HOUR_S,
	READ_BYTES = 4096,
};

/* ---- another content ---- */

/* What cannot be read is a content of its own: load() will say why. Only regular files are: one can
 * be read once only from a pipe. */
static void add_content(struct sha256 *sum, const char *path)
{
	uint8_t part[READ_BYTES];
	struct stat st;
	ssize_t n = -1;
	int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
	bool regular = fd >= 0 && fstat(fd, &st) == 0 && S_ISREG(st.st_mode);
	while (regular && (n = read(fd, part, sizeof part)) > 0)
		sha256_add(sum, bytes_of(part, (size_t)n));
	if (fd >= 0)
		(void)close(fd);
	sha256_add(sum, bytes_str(n == 0 ? "|" : "?"));
	/* It may have been a key. */
	explicit_bzero(part, sizeof part);
}

static void digest_of(const struct tls_files *f, uint8_t ret[SHA256_BYTES])
{
	struct sha256 sum;
	sha256_init(&sum);
	for (unsigned i = 0; i < TLS_FILES_MAX; i++)
		if (f->paths[i] != NULL && f->paths[i][0] != '\0')
			add_content(&sum, f->paths[i]);
	sha256_end(&sum, ret);
}

bool tls_files_begin(struct tls_files *f, const struct clocks *now, char *why)
{
	/* Before they are read: what changes meanwhile differs from it the next time. */
	digest_of(f, f->digest);
	f->looked_at = now->mclk;
	return f->load(f->arg, now, why);
}

static void refused(struct tls_files *f, const struct clocks *now, bool asked, const char *why)
{
	if (f->wrong_at == 0)
		f->wrong_at = now->mclk;
	bool lasts = now->mclk - f->wrong_at >= WRONG_S * SECOND_NS;
	if (!asked && (f->wrong_said || !lasts))
		return;
	f->wrong_said = f->refuses = true;
	(void)atomic_fetch_add_explicit(&f->errors, 1, memory_order_relaxed);
	log_error(
		"%s; %s stays in force", why, f->stays != NULL ? f->stays : "what was read before");
}

bool tls_files_look(struct tls_files *f, const struct clocks *now, bool asked)
{
	uint8_t digest[SHA256_BYTES];
	char why[TLS_WHY_BYTES] = "";
	if (!asked && tls_files_wait_ns(f, now) > 0)
		return false;
	f->looked_at = now->mclk;
	digest_of(f, digest);
	f->unchanged = memcmp(digest, f->digest, sizeof digest) == 0;
	if (f->unchanged && f->wrong_at == 0 && !asked)
		return false;
	if (!f->unchanged) {
		f->wrong_at = 0;
		f->wrong_said = false;
	}
	memcpy(f->digest, digest, sizeof digest);
	if (!f->load(f->arg, now, why)) {
		refused(f, now, asked, why);
		return false;
	}
	f->wrong_at = 0;
	f->wrong_said = f->refuses = false;
	return true;
}

void tls_files_log_read(const struct tls_files *f)
{
	log_info("%s read again%s", f->paths[0], f->unchanged ? ", unchanged" : "");
}

void tls_files_serve(struct tls_files *f, const struct clocks *now, bool asked)
{
	if (tls_files_look(f, now, asked))
		tls_files_log_read(f);
}

uint64_t tls_files_wait_ns(const struct tls_files *f, const struct clocks *now)
{
	uint64_t due = f->looked_at + LOOK_S * SECOND_NS;
	return due > now->mclk ? due - now->mclk : 0;
}

/* ---- the end of a certificate ---- */

static int64_t now_s(const struct clocks *now)
{
	return (int64_t)(now->wall_us / 1000000);
}

bool tls_dates_hold(struct tls_dates d, const struct clocks *now)
{
	return d.from <= now_s(now) && now_s(now) < d.until;
}

int64_t tls_dates_left_s(struct tls_dates d, const struct clocks *now)
{
	return d.until - now_s(now);
}

static void say(const struct tls_expiry *e, const struct clocks *now)
{
	int64_t left = tls_dates_left_s(e->dates, now);
	int64_t away = left < 0 ? -left : left;
	bool days = away >= INT64_C(2) * DAY_S;
	long long n = away / (days ? DAY_S : HOUR_S);
	const char *unit = days ? "days" : "h";
	if (e->revokes)
		log_warn(
			"the list of revoked certificates in %s was to be replaced %lld %s ago: it "
			"still counts, but who was revoked since then is let in",
			e->path, n, unit);
	else if (e->dates.from > now_s(now))
		log_warn("the certificate in %s is not good yet, so nobody believes it: is the "
			 "clock "
			 "of this machine right?",
			e->path);
	else if (left <= 0)
		log_error("the certificate in %s ended %lld %s ago, and nobody who looks believes "
			  "it: "
			  "put another one in its place, which is in force within %d s",
			e->path, n, unit, LOOK_S);
	else
		log_warn("the certificate in %s ends in %lld %s: put another one in its place, "
			 "which "
			 "is in force within %d s",
			e->path, n, unit, LOOK_S);
}

void tls_expiry_serve(struct tls_expiry *e, const struct clocks *now)
{
	int64_t left = tls_dates_left_s(e->dates, now);
	int64_t lifetime = e->dates.until - e->dates.from;
	uint64_t every = (left > DAY_S ? DAY_S : HOUR_S) * SECOND_NS;
	bool early = e->revokes ? left > 0 : left > lifetime / 3 && e->dates.from <= now_s(now);
	if (e->dates.until == 0 || early)
		return;
	if (e->said_at != 0 && now->mclk - e->said_at < every && e->end_said == (left <= 0))
		return;
	e->end_said = left <= 0;
	e->said_at = now->mclk;
	say(e, now);
}
