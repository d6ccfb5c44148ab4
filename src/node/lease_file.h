/* What a node held when it stopped in good order, beside its state file: node-<id>.leases. Blocks
 * of entries, each with a checksum. It counts for the next start only, and only if the state file
 * is of the same life. Owner: the control thread, but for reading. */
#pragma once

#include <stdint.h>
#include <sys/types.h>

#include "base/buf.h"
#include "wire/sync.h"

/* A file that is being written, under another name until it is whole. */
struct lease_file {
	int dir_fd, fd;
	uint8_t node;
	uint64_t inc;     /* the life that ends */
	uint64_t entries; /* so far */
	struct buf block;
	uint32_t blocks, in_block;
	int error; /* the first one */
};

/* 0 or -errno. @mode: who may read it. */
int lease_file_create(struct lease_file *f, int dir_fd, uint8_t node, uint64_t inc, mode_t mode);
/* For engine_save(). */
void lease_file_add(void *file, const struct sync_entry *held);
/* Make it durable. 0; or -errno, and there is no file. */
int lease_file_finish(struct lease_file *f);

/* Tell @each all entries; NULL: only look whether the file is whole. 0; -ENOENT: there is none of
 * this life; -EBADMSG: damaged; -ECANCELED: @each said false; or another -errno. Any thread may. */
int lease_file_read(int dir_fd, uint8_t node, uint64_t inc,
	bool (*each)(void *arg, const struct sync_entry *held), void *arg);

/* True if there is a file, of whichever life. */
bool lease_file_exists(int dir_fd, uint8_t node);
void lease_file_remove(int dir_fd, uint8_t node);
