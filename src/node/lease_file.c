#include "node/lease_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/hash.h"

/* "lkleases" as a little-endian word. */
#define MAGIC UINT64_C(0x73657361656c6b6c)

/* A block, little-endian:
 *   0 magic u64   8 version u32   12 its number u32, from 0 on   16 life u64
 *  24 entries u32 28 their bytes u32   32 last u32: 1 in the last block   36 zero u32
 *  40 checksum u64 of the block, with zero in its place
 * then entries as in a report (wire/sync.h). */
enum {
	FORMAT_VERSION = 1,
	HEAD_BYTES = 48,
	AT_SUM = 40,
	BLOCK_BYTES = 1 << 20, /* a block is written when it has as many */
	BLOCK_MAX_BYTES = BLOCK_BYTES + SYNC_BODY_MAX_BYTES,
	NAME_BYTES = 32,
};

static void name_of(uint8_t node, const char *more, char ret[NAME_BYTES])
{
	(void)snprintf(ret, NAME_BYTES, "node-%u.leases%s", node, more);
}

/* ---- writing ---- */

static void begin_block(struct lease_file *f)
{
	uint8_t *head = buf_reserve(&f->block, HEAD_BYTES);
	f->in_block = 0;
	if (head == NULL) {
		f->error = -ENOMEM;
		return;
	}
	memset(head, 0, HEAD_BYTES);
	f->block.len = HEAD_BYTES;
}

int lease_file_create(struct lease_file *f, int dir_fd, uint8_t node, uint64_t inc, mode_t mode)
{
	char name[NAME_BYTES];
	*f = (struct lease_file){.dir_fd = dir_fd, .node = node, .inc = inc};
	name_of(node, ".new", name);
	(void)unlinkat(dir_fd, name, 0); /* of a save that was cut off */
	f->fd = openat(dir_fd, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode & 0600);
	if (f->fd < 0)
		return -errno;
	(void)fchmod(f->fd, mode);
	buf_init(&f->block, BLOCK_MAX_BYTES);
	begin_block(f);
	return 0;
}

static void write_all(struct lease_file *f)
{
	size_t done = 0;
	while (f->error == 0 && done < f->block.len) {
		ssize_t n = write(f->fd, f->block.data + done, f->block.len - done);
		if (n > 0)
			done += (size_t)n;
		else if (n == 0 || errno != EINTR)
			f->error = n == 0 ? -ENOSPC : -errno;
	}
}

static void end_block(struct lease_file *f, bool last)
{
	if (f->error != 0)
		return;
	uint8_t *p = f->block.data;
	put_u64(p, MAGIC);
	put_u32(p + 8, FORMAT_VERSION);
	put_u32(p + 12, f->blocks++);
	put_u64(p + 16, f->inc);
	put_u32(p + 24, f->in_block);
	put_u32(p + 28, (uint32_t)(f->block.len - HEAD_BYTES));
	put_u32(p + 32, last);
	put_u64(p + AT_SUM, hash_bytes(bytes_of(p, f->block.len)));
	write_all(f);
	f->block.len = 0;
	if (!last)
		begin_block(f);
}

void lease_file_add(void *file, const struct sync_entry *held)
{
	struct lease_file *f = file;
	if (f->error != 0)
		return;
	if (sync_entry_encode(&f->block, held) != 0) {
		f->error = -ENOMEM;
		return;
	}
	f->in_block++;
	f->entries++;
	if (f->block.len >= BLOCK_BYTES)
		end_block(f, false);
}

int lease_file_finish(struct lease_file *f)
{
	char from[NAME_BYTES], to[NAME_BYTES];
	name_of(f->node, ".new", from);
	name_of(f->node, "", to);
	end_block(f, true);
	if (f->error == 0 && fsync(f->fd) != 0)
		f->error = -errno;
	(void)close(f->fd);
	buf_fini(&f->block);
	if (f->error == 0 && renameat(f->dir_fd, from, f->dir_fd, to) != 0)
		f->error = -errno;
	if (f->error == 0 && fsync(f->dir_fd) != 0)
		f->error = -errno;
	if (f->error != 0) {
		(void)unlinkat(f->dir_fd, from, 0);
		(void)unlinkat(f->dir_fd, to, 0);
	}
	return f->error;
}

/* ---- reading ---- */

struct reader {
	int fd;
	uint64_t inc;
	uint32_t blocks;
	bool last;
	struct buf block;
	bool (*each)(void *arg, const struct sync_entry *held);
	void *arg;
};

/* Exactly @n more bytes to the end of the block, or -EBADMSG. */
static int read_more(struct reader *r, size_t n)
{
	uint8_t *p = buf_reserve(&r->block, n);
	if (p == NULL)
		return -ENOMEM;
	for (size_t done = 0; done < n;) {
		ssize_t got = read(r->fd, p + done, n - done);
		if (got == 0)
			return -EBADMSG;
		if (got < 0 && errno != EINTR)
			return -errno;
		done += got > 0 ? (size_t)got : 0;
	}
	r->block.len += n;
	return 0;
}

static int check_head(const struct reader *r)
{
	const uint8_t *p = r->block.data;
	if (get_u64(p) != MAGIC)
		return -EBADMSG;
	if (get_u32(p + 8) != FORMAT_VERSION || get_u64(p + 16) != r->inc)
		return r->blocks == 0 ? -ENOENT : -EBADMSG;
	if (get_u32(p + 12) != r->blocks || get_u32(p + 28) > BLOCK_MAX_BYTES - HEAD_BYTES ||
		get_u32(p + 32) > 1 || get_u32(p + 36) != 0)
		return -EBADMSG;
	return 0;
}

static int take_entries(const struct reader *r, uint32_t count)
{
	struct bytes rest = bytes_of(r->block.data + HEAD_BYTES, r->block.len - HEAD_BYTES);
	struct sync_entry held;
	for (; rest.len > 0; count--) {
		if (count == 0 || sync_entry_decode(&rest, &held) != 0 || (held.flags & SYNC_GONE))
			return -EBADMSG;
		if (r->each != NULL && !r->each(r->arg, &held))
			return -ECANCELED;
	}
	return count == 0 ? 0 : -EBADMSG;
}

static int read_block(struct reader *r)
{
	r->block.len = 0;
	int error = read_more(r, HEAD_BYTES);
	if (error == 0)
		error = check_head(r);
	if (error != 0)
		return error;
	uint32_t count = get_u32(r->block.data + 24), bytes = get_u32(r->block.data + 28);
	uint64_t sum = get_u64(r->block.data + AT_SUM);
	r->last = get_u32(r->block.data + 32) == 1;
	error = read_more(r, bytes);
	if (error != 0)
		return error;
	put_u64(r->block.data + AT_SUM, 0);
	if (hash_bytes(bytes_of(r->block.data, r->block.len)) != sum)
		return -EBADMSG;
	r->blocks++;
	return take_entries(r, count);
}

int lease_file_read(int dir_fd, uint8_t node, uint64_t inc,
	bool (*each)(void *arg, const struct sync_entry *held), void *arg)
{
	char name[NAME_BYTES];
	name_of(node, "", name);
	struct reader r = {.inc = inc, .each = each, .arg = arg};
	/* What is no file does not keep the start waiting. */
	r.fd = openat(dir_fd, name, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
	if (r.fd < 0)
		return -errno;
	buf_init(&r.block, BLOCK_MAX_BYTES);
	int error = 0;
	while (error == 0 && !r.last)
		error = read_block(&r);
	uint8_t more = 0;
	if (error == 0 && read(r.fd, &more, 1) != 0)
		error = -EBADMSG;
	buf_fini(&r.block);
	(void)close(r.fd);
	return error;
}

bool lease_file_exists(int dir_fd, uint8_t node)
{
	char name[NAME_BYTES];
	name_of(node, "", name);
	return faccessat(dir_fd, name, F_OK, 0) == 0;
}

void lease_file_remove(int dir_fd, uint8_t node)
{
	char name[NAME_BYTES];
	name_of(node, "", name);
	(void)unlinkat(dir_fd, name, 0);
	name_of(node, ".new", name);
	(void)unlinkat(dir_fd, name, 0);
}
