/* Pages are write-protected when the snapshot is taken. The handler of the fault that the first
 * write raises copies the page and lifts the protection: from then on the page is put back without
 * another fault. Half of these pages seldom change, and are protected again after a while. */
#include "snapshot.h"

#include "base/check.h"

#include <signal.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

enum { PAGE = 4096, RANGES_MAX = 24, DIRTY_MAX = 32768, HANDLER_STACK_BYTES = 65536 };
enum {
	LOOK_RETURNS = 7, /* one of so many returns looks which pages have changed */
	IDLE_LOOKS = 12,  /* a fault costs about as much as the copies between so many looks */
	/* Nodes have the same layout. At the same offset they would compete for the same sets of
	 * the cache. */
	STAGGER_BYTES = 5 * 64,
};

/* A page that was written to since the snapshot. */
struct dirty {
	uint8_t *page;
	uint8_t *copy;   /* as at snapshot_take() */
	uint8_t *marked; /* as at snapshot_mark() */
	unsigned idle_looks;
	bool writable; /* else it equals @marked */
};

struct range {
	uint8_t *base;
	size_t pages;
	uint8_t *used; /* by page: 1 if it was touched before the snapshot, or written since */
	struct dirty **dirty; /* by page; NULL: as it was */
};

static struct range ranges[RANGES_MAX];
static unsigned n_ranges;
static struct dirty dirty[DIRTY_MAX];
static unsigned n_dirty;
static uint8_t *copies; /* two pages for each dirty one */

[[noreturn]] static void give_up(const char *why)
{
	(void)!write(STDERR_FILENO, why, strlen(why));
	_exit(4);
}

static void set_writable(struct dirty *d, bool writable)
{
	d->writable = writable;
	d->idle_looks = 0;
	if (mprotect(d->page, PAGE, writable ? PROT_READ | PROT_WRITE : PROT_READ) != 0)
		give_up("snapshot: mprotect failed\n");
}

static struct dirty *copy_page(uint8_t *page)
{
	if (n_dirty == DIRTY_MAX)
		give_up("snapshot: a run writes to more pages than DIRTY_MAX\n");
	uint8_t *copy = copies + (size_t)n_dirty * 2 * PAGE;
	struct dirty *d = &dirty[n_dirty++];
	d->page = page;
	d->copy = memcpy(copy, page, PAGE);
	d->marked = memcpy(copy + PAGE, page, PAGE);
	return d;
}

static bool allow_write(struct range *r, const uint8_t *at)
{
	if (at < r->base || at >= r->base + r->pages * PAGE)
		return false;
	size_t page = (size_t)(at - r->base) / PAGE;
	if (r->dirty[page] == NULL)
		r->dirty[page] = copy_page(r->base + page * PAGE);
	r->used[page] = 1;
	set_writable(r->dirty[page], true);
	return true;
}

static void on_write(int number, siginfo_t *info, void *context)
{
	(void)number;
	(void)context;
	for (unsigned i = 0; i < n_ranges; i++)
		if (allow_write(&ranges[i], info->si_addr))
			return;
	give_up("segmentation fault\n");
}

/* Fingerprints hold pointers into these pages. At the same addresses each time, a search makes the
 * same runs. */
static uint8_t *map_pages(size_t pages)
{
	static uintptr_t wanted = (uintptr_t)1 << 37;
	void *p = mmap((void *)wanted, pages * PAGE, PROT_READ | PROT_WRITE,
		MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
	CHECK(p != MAP_FAILED);
	wanted += (pages + 1) * PAGE; /* with a gap, so that an overrun is a fault */
	return p;
}

void *snapshot_alloc(size_t bytes)
{
	CHECK(n_ranges < RANGES_MAX && copies == NULL);
	size_t offset = n_ranges * STAGGER_BYTES % PAGE;
	struct range *r = &ranges[n_ranges++];
	r->pages = (offset + bytes + PAGE - 1) / PAGE;
	r->base = map_pages(r->pages);
	r->used = calloc(1, r->pages);
	r->dirty = (struct dirty **)calloc(r->pages, sizeof(struct dirty *));
	CHECK(r->used != NULL && r->dirty != NULL);
	return r->base + offset;
}

void snapshot_take(void)
{
	/* The page may be one of the stack. */
	static uint8_t handler_stack[HANDLER_STACK_BYTES];
	const stack_t other = {.ss_sp = handler_stack, .ss_size = sizeof handler_stack};
	struct sigaction sa = {.sa_sigaction = on_write, .sa_flags = SA_SIGINFO | SA_ONSTACK};
	CHECK(sigaltstack(&other, NULL) == 0);
	CHECK(sigaction(SIGSEGV, &sa, NULL) == 0);
	copies = map_pages((size_t)2 * DIRTY_MAX);
	(void)madvise(copies, (size_t)2 * DIRTY_MAX * PAGE, MADV_HUGEPAGE);
	for (unsigned i = 0; i < n_ranges; i++) {
		struct range *r = &ranges[i];
		CHECK(mincore(r->base, r->pages * PAGE, r->used) == 0);
		CHECK(mprotect(r->base, r->pages * PAGE, PROT_READ) == 0);
	}
}

void snapshot_restore(void)
{
	for (struct dirty *d = dirty; d < dirty + n_dirty; d++) {
		if (!d->writable && memcmp(d->page, d->copy, PAGE) != 0)
			set_writable(d, true);
		if (d->writable)
			memcpy(d->page, d->copy, PAGE);
	}
}

void snapshot_mark(void)
{
	for (struct dirty *d = dirty; d < dirty + n_dirty; d++)
		if (d->writable)
			memcpy(d->marked, d->page, PAGE);
}

static void protect_if_idle(struct dirty *d)
{
	if (memcmp(d->page, d->marked, PAGE) != 0)
		d->idle_looks = 0;
	else if (++d->idle_looks == IDLE_LOOKS)
		set_writable(d, false);
}

void snapshot_return(void)
{
	static unsigned returns;
	bool looks = ++returns % LOOK_RETURNS == 0;
	for (struct dirty *d = dirty; d < dirty + n_dirty; d++) {
		if (d->writable && looks)
			protect_if_idle(d);
		if (d->writable)
			memcpy(d->page, d->marked, PAGE);
	}
}

/* A page that is zero already is not written to, so that no restore has to put it back. */
static bool is_zero(const uint8_t *page)
{
	return page[0] == 0 && memcmp(page, page + 1, PAGE - 1) == 0;
}

void snapshot_clear(void *memory)
{
	const uint8_t *base = (uint8_t *)memory - (uintptr_t)memory % PAGE;
	for (unsigned i = 0; i < n_ranges; i++)
		for (size_t p = 0; ranges[i].base == base && p < ranges[i].pages; p++)
			if ((ranges[i].used[p] & 1) && !is_zero(ranges[i].base + p * PAGE))
				memset(ranges[i].base + p * PAGE, 0, PAGE);
}
