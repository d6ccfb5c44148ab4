/* The small file that survives a crash: who this node is, the configuration it acts by with the
 * constants the proofs rest on, its part in deciding the next one, and the ballot ceiling
 * (protocol.md 2.3, 2.8, 2.10). Two slots written in turn, each with a sequence number and a
 * checksum, so that a torn write leaves the one before it. Owner: the control thread. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "membership/members.h"

struct state {
	char cluster[CLUSTER_NAME_MAX_BYTES + 1];
	uint8_t node;
	/* Configuration (of epoch 0: none yet), and what was promised about the next one. */
	struct members_register reg;
	uint64_t ceiling_n; /* no ballot above it was ever accepted */
	uint64_t inc;       /* incarnation that wrote it */
	bool clean;         /* that incarnation has ended, and held nothing then */
	/* That incarnation has ended in good order, and each lease that it may have voted for ends
	 * within this time from its end on; 0: not known. How long ago that was nobody can tell:
	 * wall clocks step, and the others begin anew when a machine is booted. */
	uint32_t left_ms;
	/* Each start writes its incarnation before anybody hears of it. False: written by an
	 * earlier release, whose last start may have written nothing. */
	bool starts_noted;
	/* This node has had another address, and cannot know whether all have heard that. */
	bool has_moved;
	bool has_joined; /* the configuration came from --join, or the first release wrote it beside
			    that option */
	/* Masters that the options have at another address, where nobody has heard them yet; id 0:
	 * none. In the first configuration these are written in their place. A load leaves them
	 * empty. */
	struct member unheard[MASTERS_MAX];
};

/* Master @id is where the configuration has it. */
void state_heard(struct state *s, uint8_t id);
/* Its node has no other member, and has always been the only master. */
bool state_was_always_alone(const struct state *s);

struct state_file {
	int fd;
	int dir_fd;
	uint64_t seq;       /* of the newest valid slot; 0: none */
	unsigned next_slot; /* where the next write goes: never onto the newest valid one */
	bool emptied;       /* it had no bytes when it was opened */
	bool made;          /* it was not there */
	bool listed;        /* its directory has been synced since it was opened */
	char path[600];
};

/* Ends each message that tells the operator to go on without a file. The warning comes first, for
 * the buffer of a caller may cut the rest. */
#define STATE_LOST_ADVICE                                                                          \
	"the node may need a new --id, or the cluster can split: see \"The state file\" in the "   \
	"manual. Then start it without --new-cluster and without this file, so that it asks the "  \
	"others before it votes"

enum { STATE_FRESH = 0, STATE_LOADED = 1, STATE_EMPTIED = 2 };

/* Open and lock @dir/node-<id>.state, making the directory and a file without a state where they
 * are not. STATE_FRESH: no state was ever written to it. STATE_LOADED: *ret is the newest valid
 * slot. STATE_EMPTIED: the file has no bytes, so it may have had a state that is lost. -errno with
 * a sentence in @why: directory not usable, locked by another process (-EBUSY), both slots damaged
 * (-EBADMSG), written by a version with another format (-EPROTONOSUPPORT). */
int state_file_open(struct state_file *f, const char *dir, uint8_t node, struct state *ret,
	char *why, size_t why_bytes);
/* As state_file_open(), but it only reads, also beside a node that runs. STATE_FRESH too if @path
 * cannot be opened, unless it is a symbolic link. */
int state_file_peek(const char *path, struct state *ret, char *why, size_t why_bytes);
/* Make @s durable: file and, the first time, directory. 0, or -errno: the slot written last
 * successfully still stands; try again. -ENOENT: the file was removed, renamed or replaced
 * meanwhile. */
int state_file_write(struct state_file *f, const struct state *s);
/* The same into both slots, one after the other: for what the node acts by, and must still know
 * when the disk damages one of them. */
int state_file_write_both(struct state_file *f, const struct state *s);
/* A first write failed: as if it had not been tried, for the next start. */
void state_file_undo(struct state_file *f);
/* Removes a file that state_file_open() has made and nothing was written to. */
void state_file_close(struct state_file *f);

/* 0, or -EINVAL: @found belongs to another node or cluster than @want, or to other constants (those
 * of its committed configuration; a constant of 0 in @want was not said and is not compared, nor is
 * --max-lease after the first configuration); or that is the first one (epoch 1), or of a node that
 * was always alone, and names masters of other ids (n_masters 0 in @want: not said). Addresses may
 * differ. @why says what differs and what to do about it. @path names the file in the sentence. */
int state_check(const struct state *want, const struct state *found, const char *path, char *why,
	size_t why_bytes);
