#include "node/state_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/buf.h"
#include "base/bytes.h"
#include "base/check.h"
#include "base/hash.h"
#include "base/log.h"

/* "lkstate1" as a little-endian word. */
#define MAGIC UINT64_C(0x3165746174736b6c)

/* All that is in a file between its making and its first state. A start that is interrupted in
 * between leaves it, so that an empty file is always one that somebody has emptied. */
static const char nothing_yet[] = "lockerd has written no state here yet\n";

/* load() refuses a file of any other format, so a release with a new one would end upgrades node by
 * node. Such a release has to read this format as well, also where only one of the two slots is of
 * it: they are written in turn. */
enum {
	FORMAT_VERSION = 3,
	SLOT_BYTES = 12288,    /* written whole or, at worst, torn: the checksum tells */
	SLOT_DISTANCE = 16384, /* apart by a page and a physical sector, not to be torn together */
	/* Offsets in a slot. */
	AT_MAGIC = 0,
	AT_VERSION = 8,
	AT_SEQ = 16,
	AT_CEILING = 24,
	AT_INC = 32,
	AT_PROMISED_N = 40,
	AT_ACCEPTED_N = 48,
	AT_PROMISED_NODE = 56,
	AT_ACCEPTED_NODE = 57,
	AT_NODE = 58,
	AT_FLAGS = 59,
	AT_CLUSTER = 64,
	AT_CONFIGS = 128, /* committed, accepted; one behind the other, then zeros */
	/* Of this format, and unknown to its first release, which ignores it and writes zeros. What
	 * is added here is read by nobody who does not know it: it may allow more, never forbid. */
	AT_MORE = SLOT_BYTES - 64,
	AT_LEFT = AT_MORE + 4,
	AT_SUM = SLOT_BYTES - 8,
	FLAG_CLEAN = 1 << 0,
	MORE_STARTS_NOTED = 1 << 0,
	MORE_HAS_MOVED = 1 << 1,
	MORE_HAS_JOINED = 1 << 2,
	/* Formats 1 and 2: slots of another size, with magic and version at the same places. */
	OLD_SLOT_BYTES = 512,
	OLD_SLOT_DISTANCE = 4096,
	WAY_TEXT_BYTES = 200,
};

static_assert(AT_CLUSTER + CLUSTER_NAME_MAX_BYTES + 1 <= AT_CONFIGS, "cluster name fits");
static_assert(AT_CONFIGS + 2 * (int)MEMBERSHIP_MAX_BYTES <= AT_MORE, "configurations fit");
static_assert(SLOT_BYTES + 4096 <= SLOT_DISTANCE, "slots are apart");

static bool ballot_valid(struct change_ballot b)
{
	return (b.n == 0) == (b.node == 0) && b.n <= BALLOT_MAX;
}

/* One rule for what is written and what is believed. */
static bool state_valid(const struct state *s)
{
	const struct members_register *r = &s->reg;
	return s->node != 0 && s->ceiling_n <= BALLOT_MAX && (!s->clean || s->inc != 0) &&
	       (s->left_ms == 0 || (s->inc != 0 && !s->clean)) && ballot_valid(r->promised) &&
	       ballot_valid(r->accepted_at) && (r->accepted.epoch == 0) == (r->accepted_at.n == 0);
}

void state_heard(struct state *s, uint8_t id)
{
	for (unsigned i = 0; i < MASTERS_MAX; i++)
		if (s->unheard[i].id == id)
			s->unheard[i].id = 0;
}

bool state_was_always_alone(const struct state *s)
{
	const struct membership *m = &s->reg.committed;
	return m->masters_epoch == 1 && m->n_masters == 1 && m->n_replicas == 0 &&
	       m->masters[0].id == s->node;
}

static void slot_encode(uint8_t *p, const struct state *s, uint64_t seq)
{
	const struct members_register *r = &s->reg;
	struct membership committed = r->committed;
	for (unsigned i = 0; i < MASTERS_MAX && committed.epoch == 1; i++)
		if (s->unheard[i].id != 0)
			(void)membership_move(&committed, s->unheard[i].id, s->unheard[i].addr);
	memset(p, 0, SLOT_BYTES);
	put_u64(p + AT_MAGIC, MAGIC);
	put_u32(p + AT_VERSION, FORMAT_VERSION);
	put_u64(p + AT_SEQ, seq);
	put_u64(p + AT_CEILING, s->ceiling_n);
	put_u64(p + AT_INC, s->inc);
	put_u64(p + AT_PROMISED_N, r->promised.n);
	put_u64(p + AT_ACCEPTED_N, r->accepted_at.n);
	p[AT_PROMISED_NODE] = r->promised.node;
	p[AT_ACCEPTED_NODE] = r->accepted_at.node;
	p[AT_NODE] = s->node;
	p[AT_FLAGS] = s->clean ? FLAG_CLEAN : 0;
	memcpy(p + AT_CLUSTER, s->cluster, strlen(s->cluster));
	p[AT_MORE] = (s->starts_noted ? MORE_STARTS_NOTED : 0) |
		     (s->has_moved ? MORE_HAS_MOVED : 0) | (s->has_joined ? MORE_HAS_JOINED : 0);
	put_u32(p + AT_LEFT, s->left_ms);
	struct buf b = {.data = p, .len = AT_CONFIGS, .cap = AT_MORE, .max = AT_MORE};
	CHECK(membership_encode(&b, &committed) == 0);
	CHECK(membership_encode(&b, &r->accepted) == 0);
	put_u64(p + AT_SUM, hash_bytes(bytes_of(p, AT_SUM)));
}

/* 0, -EBADMSG, or -EPROTONOSUPPORT. */
static int slot_decode(const uint8_t *p, struct state *ret, uint64_t *ret_seq)
{
	if (get_u64(p + AT_MAGIC) != MAGIC ||
		get_u64(p + AT_SUM) != hash_bytes(bytes_of(p, AT_SUM)))
		return -EBADMSG;
	if (get_u32(p + AT_VERSION) != FORMAT_VERSION)
		return -EPROTONOSUPPORT;
	struct state s = {
		.node = p[AT_NODE],
		.reg.promised = {get_u64(p + AT_PROMISED_N), p[AT_PROMISED_NODE]},
		.reg.accepted_at = {get_u64(p + AT_ACCEPTED_N), p[AT_ACCEPTED_NODE]},
		.ceiling_n = get_u64(p + AT_CEILING),
		.inc = get_u64(p + AT_INC),
		.clean = p[AT_FLAGS] == FLAG_CLEAN,
		.starts_noted = (p[AT_MORE] & MORE_STARTS_NOTED) != 0,
		.has_moved = (p[AT_MORE] & MORE_HAS_MOVED) != 0,
		.has_joined = (p[AT_MORE] & MORE_HAS_JOINED) != 0,
		.left_ms = get_u32(p + AT_LEFT),
	};
	struct bytes configs = bytes_of(p + AT_CONFIGS, AT_MORE - AT_CONFIGS);
	if (get_u64(p + AT_SEQ) == 0 || p[AT_CLUSTER + CLUSTER_NAME_MAX_BYTES] != 0 ||
		(p[AT_FLAGS] & ~FLAG_CLEAN) != 0 ||
		membership_decode(&configs, &s.reg.committed) != 0 ||
		membership_decode(&configs, &s.reg.accepted) != 0 || !state_valid(&s))
		return -EBADMSG;
	memcpy(s.cluster, p + AT_CLUSTER, sizeof s.cluster);
	*ret_seq = get_u64(p + AT_SEQ);
	*ret = s;
	return 0;
}

/* Whether the first @n bytes of the file are those of an older format. */
static bool is_old_format(const uint8_t *p, size_t n)
{
	for (size_t at = 0; at <= OLD_SLOT_DISTANCE; at += OLD_SLOT_DISTANCE) {
		const uint8_t *slot = p + at;
		size_t sum_at = OLD_SLOT_BYTES - 8;
		if (n >= at + OLD_SLOT_BYTES && get_u64(slot + AT_MAGIC) == MAGIC &&
			get_u32(slot + AT_VERSION) < FORMAT_VERSION &&
			get_u64(slot + sum_at) == hash_bytes(bytes_of(slot, sum_at)))
			return true;
	}
	return false;
}

static int sync_parent(int dir_fd)
{
	int fd = openat(dir_fd, "..", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0)
		return -1;
	int r = fsync(fd);
	int error = errno;
	(void)close(fd);
	errno = error;
	return r;
}

/* 0 or -errno. After a short write only the next one tells the cause: a full disk, or ulimit -f. */
static int write_whole(int fd, const void *data, size_t bytes, off_t at)
{
	for (size_t done = 0; done < bytes;) {
		ssize_t n = pwrite(fd, (const char *)data + done, bytes - done, at + (off_t)done);
		if (n <= 0)
			return n < 0 ? -errno : -ENOSPC;
		done += (size_t)n;
	}
	return 0;
}

/* A new file, or -1 with errno. */
static int make_file(const char *path)
{
	int fd = open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC | O_NOFOLLOW, 0640);
	if (fd < 0)
		return -1;
	int r = write_whole(fd, nothing_yet, sizeof nothing_yet - 1, 0);
	if (r == 0)
		return fd;
	(void)unlink(path);
	(void)close(fd);
	errno = -r;
	return -1;
}

static int of_another_user(const struct state_file *f, char *why, size_t why_bytes)
{
	(void)snprintf(why, why_bytes,
		"this user may not write the state file %s: give its directory to this user (chown "
		"-R). "
		"If the file is there, do not go on without it: it knows what this node has "
		"granted",
		f->path);
	return -EACCES;
}

static int is_a_link(const char *path, char *why, size_t why_bytes)
{
	(void)snprintf(why, why_bytes,
		"%s is a symbolic link: put the state file itself there, or name its directory "
		"with --state-dir",
		path);
	return -ELOOP;
}

static int open_locked(struct state_file *f, const char *dir, char *why, size_t why_bytes)
{
	const char *what = "make the directory";
	int error = 0;
	bool made = mkdir(dir, 0750) == 0;
	if (!made && errno != EEXIST)
		goto failed;
	what = "open the directory";
	f->dir_fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (f->dir_fd < 0 && errno == EACCES)
		return of_another_user(f, why, why_bytes);
	if (f->dir_fd < 0)
		goto failed;
	/* Were the directory lost in a power failure, --new-cluster would pass for a first boot.
	 * The parent of one that was there may be closed to this user. */
	what = "make the directory durable";
	if (sync_parent(f->dir_fd) != 0 && made) {
		error = errno;
		(void)rmdir(dir); /* or the next start would not try again */
		errno = error;
		goto failed;
	}
	what = "open the file";
	f->fd = open(f->path, O_RDWR | O_CLOEXEC | O_NOFOLLOW);
	bool missing = f->fd < 0 && errno == ENOENT;
	if (f->fd < 0 && errno == EACCES)
		return of_another_user(f, why, why_bytes);
	if (f->fd < 0 && errno == ELOOP)
		return is_a_link(f->path, why, why_bytes);
	if (missing) {
		what = "make the file";
		f->fd = make_file(f->path);
	}
	if (f->fd < 0)
		goto failed;
	if (flock(f->fd, LOCK_EX | LOCK_NB) == 0) {
		f->made = missing;
		return 0;
	}
	if (errno == EWOULDBLOCK) {
		(void)snprintf(why, why_bytes,
			"%s is in use: is a lockerd with this id and --state-dir running already?",
			f->path);
		return -EBUSY;
	}
	what = "lock the file";
failed:
	error = errno;
	(void)snprintf(why, why_bytes,
		"cannot keep the state file %s: cannot %s: %s; mend that. A node that has never "
		"run may take another --state-dir, or --ephemeral (see --help). Any other has lost "
		"its memory then, and must never go back to this file; " STATE_LOST_ADVICE,
		f->path, what, strerror(error));
	return -error;
}

/* Why nothing in the file can be believed. @first: the first slot, as far as it is there. */
static void damage_text(const uint8_t *first, int64_t file_bytes, char *ret, size_t bytes)
{
	const int64_t whole[] = {SLOT_BYTES, SLOT_DISTANCE + SLOT_BYTES};
	if (file_bytes < (int64_t)sizeof(uint64_t) || get_u64(first) != MAGIC)
		(void)snprintf(ret, bytes, "it does not begin as a state file of lockerd does");
	else if (file_bytes < whole[0])
		(void)snprintf(ret, bytes, "it is cut short, %lld bytes of %lld are there",
			(long long)file_bytes, (long long)whole[0]);
	else if (file_bytes != whole[0] && file_bytes != whole[1])
		(void)snprintf(ret, bytes,
			"it has %lld bytes instead of %lld, as after a copy that changes line ends "
			"or stops half way",
			(long long)file_bytes, (long long)whole[1]);
	else
		(void)snprintf(ret, bytes, "the checksums of both copies of the state are wrong");
}

static bool is_fresh(const struct state_file *f, int64_t file_bytes)
{
	char text[sizeof nothing_yet - 1];
	return file_bytes == sizeof text &&
	       pread(f->fd, text, sizeof text, 0) == (ssize_t)sizeof text &&
	       memcmp(text, nothing_yet, sizeof text) == 0;
}

static int load(struct state_file *f, struct state *ret, char *why, size_t why_bytes)
{
	struct stat st;
	if (fstat(f->fd, &st) != 0) {
		int error = errno;
		(void)snprintf(why, why_bytes, "%s: %s", f->path, strerror(error));
		return -error;
	}
	f->emptied = st.st_size == 0;
	if (f->emptied)
		return STATE_EMPTIED;
	if (is_fresh(f, st.st_size))
		return STATE_FRESH;
	bool other_format = false, damaged = false;
	char damage[160] = "";
	for (unsigned i = 0; i < 2; i++) {
		uint8_t slot[SLOT_BYTES];
		struct state s;
		uint64_t seq = 0;
		ssize_t n = pread(f->fd, slot, sizeof slot, (off_t)i * SLOT_DISTANCE);
		if (n < 0) {
			/* Not the same as a torn slot: the newest one may be fine and just
			 * unreadable now. */
			int error = errno;
			(void)snprintf(
				why, why_bytes, "cannot read %s: %s", f->path, strerror(error));
			return -error;
		}
		int r = n == SLOT_BYTES ? slot_decode(slot, &s, &seq) : -EBADMSG;
		if (i == 0)
			damage_text(slot, st.st_size, damage, sizeof damage);
		if (i == 0 && r == -EBADMSG && is_old_format(slot, (size_t)n))
			r = -EPROTONOSUPPORT;
		other_format |= r == -EPROTONOSUPPORT;
		damaged |= r == -EBADMSG;
		if (r != 0 || seq <= f->seq)
			continue;
		f->seq = seq;
		f->next_slot = 1 - i;
		*ret = s;
	}
	if (other_format) {
		(void)snprintf(why, why_bytes,
			"%s was written by another version of lockerd, in a format that this one "
			"does not read: start that version. To go on with this one: stop all "
			"nodes, "
			"wait until the longest lease has ended (--max-lease), then start all of "
			"them with another --cluster and an empty --state-dir",
			f->path);
		return -EPROTONOSUPPORT;
	}
	if (f->seq == 0) {
		(void)snprintf(why, why_bytes,
			"%s is damaged: %s. A backup is no help: it does not know what was granted "
			"since. Before you remove it: " STATE_LOST_ADVICE,
			f->path, damage);
		return -EBADMSG;
	}
	/* The damaged one may be of a later start, made by a release that writes one copy. */
	if (damaged)
		ret->left_ms = 0;
	if (damaged)
		log_warn("%s: one of its two copies is damaged, by a crash while it was written or "
			 "by the disk; going on with the other",
			f->path);
	return STATE_LOADED;
}

int state_file_open(struct state_file *f, const char *dir, uint8_t node, struct state *ret,
	char *why, size_t why_bytes)
{
	*f = (struct state_file){.fd = -1, .dir_fd = -1};
	int n = snprintf(f->path, sizeof f->path, "%s/node-%u.state", dir, node);
	if (n < 0 || (size_t)n >= sizeof f->path) {
		(void)snprintf(why, why_bytes, "--state-dir %.80s...: too long", dir);
		return -ENAMETOOLONG;
	}
	int r = open_locked(f, dir, why, why_bytes);
	if (r == 0)
		r = load(f, ret, why, why_bytes);
	if (r < 0)
		state_file_close(f);
	return r;
}

int state_file_peek(const char *path, struct state *ret, char *why, size_t why_bytes)
{
	struct state_file f = {
		.fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOFOLLOW), .dir_fd = -1};
	if (f.fd < 0)
		return errno == ELOOP ? is_a_link(path, why, why_bytes) : STATE_FRESH;
	(void)snprintf(f.path, sizeof f.path, "%s", path);
	int r = load(&f, ret, why, why_bytes);
	state_file_close(&f);
	return r;
}

/* -ENOENT: the name of the open file has gone from its directory, or leads to another file. A
 * program that has given up its rights may be unable to look, and still writes. */
static int check_name(const struct state_file *f)
{
	struct stat open_file, named;
	if (fstat(f->fd, &open_file) != 0)
		return -errno;
	if (open_file.st_nlink == 0)
		return -ENOENT;
	if (fstatat(f->dir_fd, basename(f->path), &named, 0) != 0)
		return errno == ENOENT ? -ENOENT : 0;
	return open_file.st_ino == named.st_ino ? 0 : -ENOENT;
}

int state_file_write(struct state_file *f, const struct state *s)
{
	CHECK(state_valid(s));
	uint8_t slot[SLOT_BYTES];
	int r = check_name(f);
	if (r != 0)
		return r;
	slot_encode(slot, s, f->seq + 1);
	r = write_whole(f->fd, slot, sizeof slot, (off_t)f->next_slot * SLOT_DISTANCE);
	if (r != 0)
		return r;
	if (fsync(f->fd) != 0)
		return -errno;
	/* A new file is there after a crash only when its directory says so. The start that made it
	 * may have been killed before that. */
	if (!f->listed && fsync(f->dir_fd) != 0)
		return -errno;
	f->listed = true;
	f->seq++;
	f->next_slot = 1 - f->next_slot;
	return 0;
}

int state_file_write_both(struct state_file *f, const struct state *s)
{
	int r = state_file_write(f, s);
	return r != 0 ? r : state_file_write(f, s);
}

void state_file_undo(struct state_file *f)
{
	if (f->emptied)
		(void)!ftruncate(f->fd, 0);
	else
		(void)unlink(f->path);
	f->made = false;
}

void state_file_close(struct state_file *f)
{
	/* The first release takes a file without a state for a damaged one. */
	if (f->made && f->seq == 0)
		(void)unlink(f->path);
	f->made = false;
	if (f->fd >= 0) {
		(void)flock(f->fd, LOCK_UN); /* a child of this process may share the lock */
		(void)close(f->fd);
	}
	if (f->dir_fd >= 0)
		(void)close(f->dir_fd);
	f->fd = f->dir_fd = -1;
}

/* The way to another cluster in place of one that has granted leases. Started at once it would
 * grant what the old one has granted still. */
static void new_cluster_text(char *ret, size_t bytes, uint32_t max_lease_ms)
{
	(void)snprintf(ret, bytes,
		"stop all nodes, wait until the longest lease has ended (%g s), then start all of "
		"them with another --cluster and an empty --state-dir",
		max_lease_ms / 1000.0);
}

/* A constant of 0 was not said by this start. */
static bool differs(const char *name, uint32_t want, uint32_t found, uint32_t max_lease_ms,
	const char *path, char *why, size_t why_bytes)
{
	char way[WAY_TEXT_BYTES];
	if (want == found || want == 0)
		return false;
	new_cluster_text(way, sizeof way, max_lease_ms);
	if (strcmp(name, "--max-lease") == 0 && want > found)
		(void)snprintf(way, sizeof way, "SETNODES MAXLEASE %u, while it runs", want);
	(void)snprintf(why, why_bytes,
		"%s was written with %s %u, this start has %u: start this node with %s %u. To "
		"change it for the cluster: %s",
		path, name, found, want, name, found, way);
	return true;
}

static bool other_masters(const struct membership *want, const struct membership *found)
{
	if (want->n_masters == 0)
		return false;
	if (want->n_masters != found->n_masters)
		return true;
	for (unsigned i = 0; i < want->n_masters; i++)
		if (want->masters[i].id != found->masters[i].id)
			return true;
	return false;
}

static int check_config(const struct membership *want, const struct state *file, const char *path,
	char *why, size_t why_bytes)
{
	const struct membership *found = &file->reg.committed;
	if ((found->epoch == 1 || state_was_always_alone(file)) && other_masters(want, found)) {
		(void)snprintf(why, why_bytes,
			"%s was written with other --masters (%u of them, this start has %u, or "
			"other ids): start it with the former, and change them with "
			"SETNODES",
			path, found->n_masters, want->n_masters);
		return -EINVAL;
	}
	const struct {
		const char *name;
		uint32_t want, found;
	} constants[] = {
		{"--slots", want->slots, found->slots},
		{"--max-lease", found->epoch == 1 ? want->max_lease_ms : 0, found->max_lease_ms},
		{"--attempt-time", want->attempt_ms, found->attempt_ms},
		{"--drift-ppm", want->drift_ppm, found->drift_ppm},
	};
	for (size_t i = 0; i < sizeof constants / sizeof constants[0]; i++)
		if (differs(constants[i].name, constants[i].want, constants[i].found,
			    found->max_lease_ms, path, why, why_bytes))
			return -EINVAL;
	return 0;
}

/* That any node of the cluster of @r may grant. */
static uint32_t longest_lease_ms(const struct members_register *r)
{
	uint32_t ms = r->committed.epoch != 0 ? r->committed.max_lease_ms : LEASE_MAX_MS;
	return r->accepted.epoch != 0 && r->accepted.max_lease_ms > ms ? r->accepted.max_lease_ms
								       : ms;
}

int state_check(const struct state *want, const struct state *found, const char *path, char *why,
	size_t why_bytes)
{
	char way[WAY_TEXT_BYTES];
	if (strcmp(want->cluster, found->cluster) != 0) {
		new_cluster_text(way, sizeof way, longest_lease_ms(&found->reg));
		(void)snprintf(why, why_bytes,
			"%s belongs to cluster \"%s\", this start is for \"%s\": correct "
			"--cluster, "
			"or --state-dir if this machine has a node of each. To rename a cluster: "
			"%s",
			path, found->cluster, want->cluster, way);
		return -EINVAL;
	}
	if (want->node != found->node) {
		(void)snprintf(why, why_bytes,
			"%s belongs to node %u, this start is for node %u: correct --id or "
			"--state-dir, or put the file of this node back in its place. Where that "
			"is lost, " STATE_LOST_ADVICE,
			path, found->node, want->node);
		return -EINVAL;
	}
	if (found->reg.committed.epoch == 0)
		return 0;
	return check_config(&want->reg.committed, found, path, why, why_bytes);
}
