#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "base/hash.h"
#include "base/prng.h"
#include "largest_membership.h"
#include "node/state_file.h"
#include "sample_state.h"

enum {
	SECOND_SLOT = 16384,
	SLOT = 12288,
	AT_SEQ = 16,
	AT_INC = 32,
	AT_FLAGS = 59,
	AT_CONFIGS = 128
};

static char root[] = "/tmp/test_state.XXXXXX";
static char dir[64];
static char path[128];
static char why[1024];
static struct state_file file;
static struct state found;

static unsigned directories_synced;

/* In place of the C library's. */
int fsync(int fd)
{
	struct stat st;
	directories_synced += fstat(fd, &st) == 0 && S_ISDIR(st.st_mode);
	return fdatasync(fd);
}

static int setup(void **state)
{
	(void)snprintf(dir, sizeof dir, "%s/state", root);
	(void)snprintf(path, sizeof path, "%s/node-2.state", dir);
	(void)unlink(path);
	(void)rmdir(dir);
	why[0] = '\0';
	return 0;
}

static int open_it(void)
{
	return state_file_open(&file, dir, 2, &found, why, sizeof why);
}

/* A file that was written @n times, with ceilings 1, 2, ... */
static void write_times(unsigned n)
{
	assert_int_equal(open_it(), STATE_FRESH);
	for (unsigned i = 1; i <= n; i++) {
		struct state s = sample;
		s.ceiling_n = i;
		assert_int_equal(state_file_write(&file, &s), 0);
	}
	state_file_close(&file);
}

static void damage(off_t at)
{
	int fd = open(path, O_RDWR);
	uint8_t byte = 0;
	assert_true(fd >= 0);
	assert_int_equal(pread(fd, &byte, 1, at), 1);
	byte ^= 0x10;
	assert_int_equal(pwrite(fd, &byte, 1, at), 1);
	assert_int_equal(close(fd), 0);
}

static void assert_config_same(const struct membership *a, const struct membership *b)
{
	assert_true(membership_same(a, b));
	assert_true(a->epoch == b->epoch && a->masters_epoch == b->masters_epoch);
	assert_int_equal(a->joined, b->joined);
	assert_int_equal(a->departed, b->departed);
}

static void assert_ballot_same(struct change_ballot a, struct change_ballot b)
{
	assert_true(a.n == b.n);
	assert_int_equal(a.node, b.node);
}

static void assert_same(const struct state *a, const struct state *b)
{
	assert_string_equal(a->cluster, b->cluster);
	assert_int_equal(a->node, b->node);
	assert_config_same(&a->reg.committed, &b->reg.committed);
	assert_config_same(&a->reg.accepted, &b->reg.accepted);
	assert_ballot_same(a->reg.promised, b->reg.promised);
	assert_ballot_same(a->reg.accepted_at, b->reg.accepted_at);
	assert_true(a->ceiling_n == b->ceiling_n);
	assert_true(a->inc == b->inc);
	assert_int_equal(a->clean, b->clean);
	assert_int_equal(a->starts_noted, b->starts_noted);
	assert_int_equal(a->has_moved, b->has_moved);
	assert_int_equal(a->has_joined, b->has_joined);
	assert_int_equal(a->left_ms, b->left_ms);
}

/* Danger: the first start was killed before it did, and a power failure takes the file away. */
static void test_state_file_each_start_syncs_its_directories(void **state)
{
	write_times(1);
	directories_synced = 0;
	assert_int_equal(open_it(), STATE_LOADED);
	assert_int_equal(state_file_write_both(&file, &sample), 0);
	state_file_close(&file);
	assert_int_equal(directories_synced, 2);
}

static void test_state_file_round_trip(void **state)
{
	assert_int_equal(open_it(), STATE_FRESH);
	assert_int_equal(state_file_write(&file, &sample), 0);
	state_file_close(&file);
	assert_int_equal(open_it(), STATE_LOADED);
	assert_same(&found, &sample);
	state_file_close(&file);
}

static void assert_round_trip(const struct state *s)
{
	(void)setup(NULL);
	assert_int_equal(open_it(), STATE_FRESH);
	assert_int_equal(state_file_write(&file, s), 0);
	assert_int_equal(state_file_write(&file, s), 0);
	state_file_close(&file);
	assert_int_equal(open_it(), STATE_LOADED);
	assert_same(&found, s);
	state_file_close(&file);
}

static void test_state_file_extremes_round_trip(void **state)
{
	(void)state;
	struct state s = {
		.node = 255,
		.reg = {.committed = largest_membership(EPOCH_MAX - 1),
			.promised = {BALLOT_MAX, 255},
			.accepted_at = {BALLOT_MAX, 255},
			.accepted = largest_membership(EPOCH_MAX)},
		.ceiling_n = BALLOT_MAX,
		.inc = UINT64_MAX,
		.clean = true,
		.starts_noted = true,
		.has_moved = true,
		.has_joined = true,
	};
	memset(s.cluster, 'x', CLUSTER_NAME_MAX_BYTES);
	assert_round_trip(&s);
	s.clean = false;
	s.left_ms = UINT32_MAX;
	assert_round_trip(&s);
	/* and the least */
	s = (struct state){.node = 1};
	assert_round_trip(&s);
}

/* A vote about the next configuration survives, and so does its absence. */
static void test_state_file_votes_round_trip(void **state)
{
	(void)state;
	struct state s = sample;
	s.reg.promised = (struct change_ballot){7, 3};
	assert_round_trip(&s);
	s.reg.accepted_at = (struct change_ballot){6, 2};
	s.reg.accepted = s.reg.committed;
	assert_int_equal(membership_add(&s.reg.accepted, ROLE_REPLICA, 3, "c:3"), 0);
	assert_round_trip(&s);
	s.reg.committed = s.reg.accepted;
	s.reg.accepted = (struct membership){};
	s.reg.promised = s.reg.accepted_at = (struct change_ballot){};
	assert_round_trip(&s);
}

/* Good order is noted in one slot; the start after it writes both, so that no damage to the newer
 * one brings the note back. */
static void test_state_file_good_order_is_told_once(void **state)
{
	struct state s = sample;
	write_times(2);
	assert_int_equal(open_it(), STATE_LOADED);
	s.clean = true;
	assert_int_equal(state_file_write(&file, &s), 0);
	state_file_close(&file);
	assert_int_equal(open_it(), STATE_LOADED);
	assert_same(&found, &s);
	s.clean = false;
	assert_int_equal(state_file_write(&file, &s), 0);
	assert_int_equal(state_file_write(&file, &s), 0);
	state_file_close(&file);
	for (off_t slot = 0; slot < 2; slot++) {
		damage(slot * SECOND_SLOT + 40);
		assert_int_equal(open_it(), STATE_LOADED);
		assert_false(found.clean);
		state_file_close(&file);
		damage(slot * SECOND_SLOT + 40); /* and whole again */
	}
}

/* Nor does damage bring back how long leases last that were held at the stop. */
static void test_state_file_what_was_left_is_told_once(void **state)
{
	(void)state;
	struct state s = sample;
	write_times(2);
	assert_int_equal(open_it(), STATE_LOADED);
	s.left_ms = 3000;
	assert_int_equal(state_file_write(&file, &s), 0);
	s.left_ms = 0;
	assert_int_equal(state_file_write(&file, &s), 0); /* once, as an earlier release does */
	state_file_close(&file);
	damage(SECOND_SLOT + 40);
	assert_int_equal(open_it(), STATE_LOADED);
	assert_int_equal(found.left_ms, 0);
	state_file_close(&file);
}

static void rewrite(void (*change)(uint8_t *slot))
{
	uint8_t slot[SLOT];
	int fd = open(path, O_RDWR);
	assert_true(fd >= 0);
	assert_int_equal(pread(fd, slot, SLOT, 0), SLOT);
	change(slot);
	uint64_t sum = hash_bytes(bytes_of(slot, SLOT - 8));
	memcpy(slot + SLOT - 8, &sum, sizeof sum);
	assert_int_equal(pwrite(fd, slot, SLOT, 0), SLOT);
	assert_int_equal(close(fd), 0);
}

static void to_unknown_flag(uint8_t *slot)
{
	slot[AT_FLAGS] = 2;
}

static void to_clean_of_nobody(uint8_t *slot)
{
	memset(slot + AT_INC, 0, 8);
	slot[AT_FLAGS] = 1;
}

static void to_unterminated_cluster(uint8_t *slot)
{
	memset(slot + AT_CONFIGS - 64, 'x', 64);
}

static void to_ceiling_beyond_ballots(uint8_t *slot)
{
	slot[24 + 7] = 1;
}

static void to_ballot_of_nobody(uint8_t *slot)
{
	slot[40] = 1;
}

static void to_vote_for_nothing(uint8_t *slot)
{
	slot[48] = 1;
	slot[57] = 1;
}

static void to_node_0(uint8_t *slot)
{
	slot[58] = 0;
}

static void to_no_master(uint8_t *slot)
{
	slot[AT_CONFIGS + 18] = 0;
}

static void to_newer_format(uint8_t *slot)
{
	slot[8] = 4;
}

/* Sound by its checksum, and still not believed. */
static void test_state_file_contents_are_checked(void **state)
{
	(void)state;
	static void (*const wrong[])(uint8_t *slot) = {to_unknown_flag, to_clean_of_nobody,
		to_unterminated_cluster, to_ceiling_beyond_ballots, to_ballot_of_nobody,
		to_vote_for_nothing, to_node_0, to_no_master};
	for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
		(void)setup(NULL);
		write_times(1);
		rewrite(wrong[i]);
		assert_int_equal(open_it(), -EBADMSG);
	}
}

static struct prng dice;

static void to_anything(uint8_t *slot)
{
	for (uint64_t n = 1 + prng_below(&dice, 4); n > 0; n--)
		slot[AT_SEQ + prng_below(&dice, 250)] = (uint8_t)prng_next(&dice);
}

/* Whatever the bytes are: refused, or something that may be written again. */
static void test_state_file_of_any_contents_is_survived(void **state)
{
	(void)state;
	unsigned loaded = 0;
	struct state s = sample;
	s.reg.accepted = s.reg.committed;
	assert_int_equal(membership_add(&s.reg.accepted, ROLE_MASTER, 9, "i:9"), 0);
	s.reg.promised = s.reg.accepted_at = (struct change_ballot){7, 3};
	prng_seed(&dice, 2010);
	for (unsigned i = 0; i < 300; i++) {
		(void)setup(NULL);
		assert_int_equal(open_it(), STATE_FRESH);
		assert_int_equal(state_file_write(&file, &s), 0);
		state_file_close(&file);
		rewrite(to_anything);
		int rc = open_it();
		if (rc != STATE_LOADED) {
			assert_int_equal(rc, -EBADMSG);
			continue;
		}
		loaded++;
		struct state again = found;
		assert_int_equal(state_file_write(&file, &again), 0);
		state_file_close(&file);
		assert_int_equal(open_it(), STATE_LOADED);
		assert_same(&found, &again);
		state_file_close(&file);
	}
	assert_in_range(loaded, 20, 280);
}

static void assert_other_version(void)
{
	assert_int_equal(open_it(), -EPROTONOSUPPORT);
	assert_non_null(strstr(why, path));
	assert_non_null(strstr(why, "another version of lockerd"));
	assert_int_equal(file.fd, -1);
}

/* A file of format 1 or 2: two slots of 512 bytes, 4096 apart, of which the first may be torn. */
static void write_old(uint32_t version, off_t at)
{
	uint8_t slot[512] = "lkstate1";
	(void)setup(NULL);
	assert_int_equal(open_it(), STATE_FRESH);
	state_file_close(&file);
	memcpy(slot + 8, &version, sizeof version);
	slot[16] = 1;
	uint64_t sum = hash_bytes(bytes_of(slot, sizeof slot - 8));
	memcpy(slot + sizeof slot - 8, &sum, sizeof sum);
	int fd = open(path, O_RDWR | O_CREAT, 0600);
	assert_true(fd >= 0);
	assert_int_equal(pwrite(fd, slot, sizeof slot, at), sizeof slot);
	assert_int_equal(close(fd), 0);
}

static void test_state_file_of_another_format_is_refused(void **state)
{
	(void)state;
	for (uint32_t version = 1; version <= 2; version++) {
		write_old(version, 0);
		assert_other_version();
		write_old(version, 4096);
		assert_other_version();
	}
	/* torn, it says nothing */
	write_old(2, 0);
	damage(100);
	assert_int_equal(open_it(), -EBADMSG);
	/* A newer one, even with one of ours beside it: what it promised is not known here. */
	(void)setup(NULL);
	write_times(2);
	rewrite(to_newer_format);
	assert_other_version();
}

/* Followed at once, a sentence that leads to another cluster would lead to two. */
static void test_state_file_of_another_format_says_to_wait_for_leases(void **state)
{
	(void)state;
	write_old(2, 0);
	assert_int_equal(open_it(), -EPROTONOSUPPORT);
	assert_non_null(strstr(why, "stop all nodes, wait until the longest lease has ended"));
}

/* Who finds a file without a state there may be an earlier release, which takes it for damaged. */
static void test_state_file_without_a_state_goes_with_the_start_that_made_it(void **state)
{
	(void)state;
	struct state_file second;
	assert_int_equal(open_it(), STATE_FRESH);
	assert_int_equal(state_file_open(&second, dir, 2, &found, why, sizeof why), -EBUSY);
	assert_int_equal(access(path, F_OK), 0);
	state_file_close(&file);
	assert_int_equal(access(path, F_OK), -1);
	/* Not one that has a state. */
	write_times(1);
	assert_int_equal(open_it(), STATE_LOADED);
	state_file_close(&file);
	assert_int_equal(access(path, F_OK), 0);
}

static void test_state_file_empty_is_fresh_again(void **state)
{
	assert_int_equal(open_it(), STATE_FRESH);
	state_file_close(&file);
	assert_int_equal(open_it(), STATE_FRESH);
	state_file_close(&file);
}

/* A node that took an emptied file for its first boot would vote at once. */
static void test_state_file_emptied_is_not_fresh(void **state)
{
	(void)state;
	write_times(2);
	assert_int_equal(truncate(path, 0), 0);
	assert_int_equal(open_it(), STATE_EMPTIED);
	state_file_close(&file);
	assert_int_equal(open_it(), STATE_EMPTIED);
	state_file_close(&file);
}

static void assert_damage(const char *cause)
{
	assert_int_equal(open_it(), -EBADMSG);
	assert_non_null(strstr(why, path));
	assert_non_null(strstr(why, cause));
	assert_non_null(strstr(why, "without --new-cluster"));
}

static void put_file(const void *data, size_t bytes)
{
	int fd = open(path, O_RDWR | O_TRUNC | O_CREAT, 0600);
	assert_true(fd >= 0);
	assert_int_equal(write(fd, data, bytes), bytes);
	assert_int_equal(close(fd), 0);
}

static void test_state_file_damage_is_told_with_its_cause(void **state)
{
	(void)state;
	static uint8_t whole[SECOND_SLOT + SLOT + 1];
	write_times(2);
	int fd = open(path, O_RDONLY);
	assert_int_equal(read(fd, whole, sizeof whole), sizeof whole - 1);
	assert_int_equal(close(fd), 0);
	put_file(whole, 5000);
	assert_damage("cut short, 5000 bytes of 12288 are there");
	put_file("id 2\r\nlisten 1\r\n", 17);
	assert_damage("does not begin as a state file");
	put_file("x", 1);
	assert_damage("does not begin as a state file");
	/* A line end that became two bytes, near the beginning. */
	memmove(whole + 31, whole + 30, sizeof whole - 31);
	put_file(whole, sizeof whole);
	assert_damage("28673 bytes instead of 28672, as after a copy that changes line ends");
}

/* The bytes that are not zero of the first slot of a file as the first release with this format
 * wrote it. Each later one has to read it, whole. */
static const struct {
	unsigned at, bytes;
	const char *data;
} released[] = {
	{0, 9, "\x6c\x6b\x73\x74\x61\x74\x65\x31\x03"},
	{16, 1, "\x01"},
	{24, 16, "\x23\x9d\x71\x87\x4e\xc8\x00\x00\x27\x56\x90\x43\xb9\x96\x20\x0d"},
	{58, 12, "\x02\x00\x00\x00\x00\x00\x6f\x72\x64\x65\x72\x73"},
	{128, 1, "\x01"},
	{136, 1, "\x01"},
	{146, 20,
		"\x03\x00\x40\x00\x00\x00\x60\xea\x00\x00\xe8\x03\x00\x00\xe8\x03\x00\x00\x01\x10"},
	{174, 18, "\x31\x32\x37\x2e\x36\x34\x2e\x39\x2e\x39\x3a\x32\x31\x30\x31\x31\x02\x10"},
	{200, 18, "\x31\x32\x37\x2e\x36\x34\x2e\x39\x2e\x39\x3a\x32\x31\x30\x31\x32\x03\x10"},
	{226, 16, "\x31\x32\x37\x2e\x36\x34\x2e\x39\x2e\x39\x3a\x32\x31\x30\x31\x33"},
	{12280, 8, "\xaa\x84\x4f\xfb\x5d\x40\xc4\x89"},
};

static void test_state_file_of_the_first_release_is_read(void **state)
{
	(void)state;
	static uint8_t slots[SECOND_SLOT + SLOT];
	for (size_t i = 0; i < sizeof released / sizeof released[0]; i++) {
		memcpy(slots + released[i].at, released[i].data, released[i].bytes);
		memcpy(slots + SECOND_SLOT + released[i].at, released[i].data, released[i].bytes);
	}
	assert_int_equal(open_it(), STATE_FRESH);
	state_file_close(&file);
	put_file(slots, sizeof slots);
	assert_int_equal(open_it(), STATE_LOADED);
	assert_string_equal(found.cluster, "orders");
	assert_int_equal(found.node, 2);
	assert_int_equal(found.reg.committed.epoch, 1);
	assert_int_equal(found.reg.committed.n_masters, 3);
	assert_string_equal(found.reg.committed.masters[2].addr, "127.64.9.9:21013");
	assert_int_equal(found.reg.committed.max_lease_ms, 60000);
	assert_true(found.ceiling_n == 220239605374243 && found.inc == 945921644194453031);
	/* What it does not tell is not known. */
	assert_false(found.clean || found.starts_noted || found.has_moved);
	assert_int_equal(found.left_ms, 0);
	/* Written again it is the same to that release, but for what it does not look at. */
	assert_int_equal(state_file_write(&file, &found), 0);
	state_file_close(&file);
	assert_int_equal(open_it(), STATE_LOADED);
	state_file_close(&file);
}

static void test_state_file_newest_wins(void **state)
{
	for (unsigned n = 1; n <= 4; n++) {
		(void)setup(NULL);
		write_times(n);
		assert_int_equal(open_it(), STATE_LOADED);
		assert_int_equal(found.ceiling_n, n);
		state_file_close(&file);
	}
}

static void test_state_file_writes_go_on_after_reopening(void **state)
{
	write_times(2);
	for (unsigned n = 3; n <= 5; n++) {
		assert_int_equal(open_it(), STATE_LOADED);
		struct state s = sample;
		s.ceiling_n = n;
		assert_int_equal(state_file_write(&file, &s), 0);
		state_file_close(&file);
		assert_int_equal(open_it(), STATE_LOADED);
		assert_int_equal(found.ceiling_n, n);
		state_file_close(&file);
	}
}

static void test_state_file_torn_slot_leaves_the_other(void **state)
{
	/* Writes 1 and 3 are in the first slot, 2 in the second; every byte counts, zeros too. */
	for (off_t at = 0; at < SLOT; at += 97) {
		(void)setup(NULL);
		write_times(3);
		damage(at);
		assert_int_equal(open_it(), STATE_LOADED);
		assert_int_equal(found.ceiling_n, 2);
		/* The next write must spare the slot that is left. */
		struct state s = sample;
		s.ceiling_n = 9;
		assert_int_equal(state_file_write(&file, &s), 0);
		state_file_close(&file);
		damage(0);
		assert_int_equal(open_it(), STATE_LOADED);
		assert_int_equal(found.ceiling_n, 2);
		state_file_close(&file);
	}
	(void)setup(NULL);
	write_times(2);
	assert_int_equal(truncate(path, SECOND_SLOT + SLOT / 2), 0);
	assert_int_equal(open_it(), STATE_LOADED);
	assert_int_equal(found.ceiling_n, 1);
	state_file_close(&file);
}

static void assert_both_bad(void)
{
	assert_int_equal(open_it(), -EBADMSG);
	assert_non_null(strstr(why, " is damaged: "));
	assert_non_null(strstr(why, path));
	assert_int_equal(file.fd, -1);
}

static void test_state_file_both_damaged_is_refused(void **state)
{
	write_times(2);
	damage(100);
	damage(SECOND_SLOT + 100);
	assert_both_bad();
	(void)setup(NULL);
	write_times(1);
	damage(8 + SLOT / 2);
	assert_both_bad();
	(void)setup(NULL);
	write_times(1);
	assert_int_equal(truncate(path, 10), 0);
	assert_both_bad();
}

static void test_state_file_is_not_kept_locked_by_a_forked_child(void **state)
{
	write_times(1);
	assert_int_equal(open_it(), STATE_LOADED);
	int inherited = dup(file.fd); /* shares the lock, as after fork() */
	assert_true(inherited >= 0);
	state_file_close(&file);
	assert_int_equal(open_it(), STATE_LOADED);
	state_file_close(&file);
	(void)close(inherited);
}

static void test_state_file_second_process_is_refused(void **state)
{
	assert_int_equal(open_it(), STATE_FRESH);
	struct state_file other;
	assert_int_equal(state_file_open(&other, dir, 2, &found, why, sizeof why), -EBUSY);
	assert_non_null(strstr(why, "is in use"));
	/* Another node of the same machine may share the directory. */
	assert_int_equal(state_file_open(&other, dir, 3, &found, why, sizeof why), STATE_FRESH);
	state_file_close(&other);
	state_file_close(&file);
	assert_int_equal(open_it(), STATE_FRESH);
	state_file_close(&file);
	char third[128];
	(void)snprintf(third, sizeof third, "%s/node-3.state", dir);
	(void)unlink(third);
}

static void test_state_file_unusable_directory_names_both_ways_out(void **state)
{
	assert_int_equal(
		state_file_open(&file, "/proc/nowhere/deep", 2, &found, why, sizeof why), -ENOENT);
	assert_non_null(strstr(why, "--state-dir"));
	assert_non_null(strstr(why, "--ephemeral"));
	assert_int_equal(state_file_open(&file, "/dev/null", 2, &found, why, sizeof why), -ENOTDIR);
	assert_non_null(strstr(why, "--ephemeral"));
	static char deep[600];
	memset(deep, 'x', sizeof deep - 1);
	assert_int_equal(state_file_open(&file, deep, 2, &found, why, sizeof why), -ENAMETOOLONG);
}

static void test_state_file_failed_write_changes_nothing(void **state)
{
	write_times(1);
	assert_int_equal(open_it(), STATE_LOADED);
	int writable = file.fd;
	file.fd = open(path, O_RDONLY);
	struct state s = sample;
	s.ceiling_n = 7;
	assert_int_equal(state_file_write(&file, &s), -EBADF);
	assert_int_equal(close(file.fd), 0);
	file.fd = writable;
	assert_int_equal(state_file_write(&file, &s), 0);
	state_file_close(&file);
	assert_int_equal(open_it(), STATE_LOADED);
	assert_int_equal(found.ceiling_n, 7);
	state_file_close(&file);
}

/* Removed or replaced while it is in use: nobody would find what is written. */
static void test_state_file_that_is_gone_is_not_written(void **state)
{
	(void)state;
	assert_int_equal(open_it(), STATE_FRESH);
	assert_int_equal(state_file_write(&file, &sample), 0);
	assert_int_equal(unlink(path), 0);
	assert_int_equal(state_file_write(&file, &sample), -ENOENT);
	state_file_close(&file);
}

static void test_state_file_undone_is_fresh(void **state)
{
	(void)state;
	assert_int_equal(open_it(), STATE_FRESH);
	assert_int_equal(state_file_write(&file, &sample), 0);
	state_file_undo(&file);
	state_file_close(&file);
	assert_int_equal(open_it(), STATE_FRESH);
	state_file_close(&file);
}

/* It may have had a state: with --new-cluster it would be a first boot otherwise. */
static void test_state_file_undone_is_emptied_still(void **state)
{
	(void)state;
	write_times(1);
	assert_int_equal(truncate(path, 0), 0);
	assert_int_equal(open_it(), STATE_EMPTIED);
	assert_int_equal(state_file_write(&file, &sample), 0);
	state_file_undo(&file);
	state_file_close(&file);
	assert_int_equal(open_it(), STATE_EMPTIED);
	state_file_close(&file);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(test_state_file_each_start_syncs_its_directories, setup),
		cmocka_unit_test_setup(test_state_file_round_trip, setup),
		cmocka_unit_test_setup(test_state_file_extremes_round_trip, setup),
		cmocka_unit_test_setup(test_state_file_votes_round_trip, setup),
		cmocka_unit_test_setup(test_state_file_good_order_is_told_once, setup),
		cmocka_unit_test_setup(test_state_file_what_was_left_is_told_once, setup),
		cmocka_unit_test_setup(test_state_file_contents_are_checked, setup),
		cmocka_unit_test_setup(test_state_file_of_any_contents_is_survived, setup),
		cmocka_unit_test_setup(test_state_file_of_another_format_is_refused, setup),
		cmocka_unit_test_setup(
			test_state_file_of_another_format_says_to_wait_for_leases, setup),
		cmocka_unit_test_setup(
			test_state_file_without_a_state_goes_with_the_start_that_made_it, setup),
		cmocka_unit_test_setup(test_state_file_empty_is_fresh_again, setup),
		cmocka_unit_test_setup(test_state_file_emptied_is_not_fresh, setup),
		cmocka_unit_test_setup(test_state_file_damage_is_told_with_its_cause, setup),
		cmocka_unit_test_setup(test_state_file_of_the_first_release_is_read, setup),
		cmocka_unit_test_setup(test_state_file_newest_wins, setup),
		cmocka_unit_test_setup(test_state_file_writes_go_on_after_reopening, setup),
		cmocka_unit_test_setup(test_state_file_torn_slot_leaves_the_other, setup),
		cmocka_unit_test_setup(test_state_file_both_damaged_is_refused, setup),
		cmocka_unit_test_setup(test_state_file_is_not_kept_locked_by_a_forked_child, setup),
		cmocka_unit_test_setup(test_state_file_second_process_is_refused, setup),
		cmocka_unit_test_setup(
			test_state_file_unusable_directory_names_both_ways_out, setup),
		cmocka_unit_test_setup(test_state_file_failed_write_changes_nothing, setup),
		cmocka_unit_test_setup(test_state_file_that_is_gone_is_not_written, setup),
		cmocka_unit_test_setup(test_state_file_undone_is_fresh, setup),
		cmocka_unit_test_setup(test_state_file_undone_is_emptied_still, setup),
	};
	if (mkdtemp(root) == NULL)
		return 1;
	int failed = cmocka_run_group_tests_name("state_file", tests, NULL, NULL);
	(void)setup(NULL);
	(void)rmdir(root);
	return failed;
}
