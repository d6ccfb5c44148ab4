/* A day of a node in short: what clients ask of locks, in about the shares in which they do. The
 * package build runs this to show the compiler which ways through the code are common
 * (tools/package.d/train). usage: training MASTERS|1x2; the latter is one master of two threads. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/check.h"
#include "base/log.h"
#include "shards.h"
#include "wire/resp.h"

enum { KEYS = 4096, WORDS_MAX = 8, LINES_MAX = 6, PIPELINE = 16 };

#define UNLOCK                                                                                     \
	"if redis.call('get',KEYS[1])==ARGV[1] then return redis.call('del',KEYS[1]) else return " \
	"0 end"

/* Requests for one key after another: words between bars, of which % is the key. Those of a rival,
 * which begin with a bar, go to another master. */
struct script {
	unsigned rounds;
	const char *lines[LINES_MAX];
};

static const struct script day[] = {
	{512, {"SET|%|me|NX|PX|30000", "RELEASE|%|me"}},
	{512, {"SET|%|me|NX|PX|20"}},
	{256, {"LOCK|%|me|30000", "EXTEND|%|me|30000", "EXTEND|%|me|30000", "RELEASE|%|me"}},
	{128, {"SET|%|me|NX|PX|30000", "|SET|%|you|NX|PX|30000", "GET|%",
		      "EVAL|" UNLOCK "|1|%|me"}},
	{64, {"LOCK|%|me|30000", "|LOCK|%|you|30000|WAIT|1000", "RELEASE|%|me", "|RELEASE|%|you"}},
	{32, {"LOCK|%|me|30000", "UPDATE|%|me|us", "HOLDER|%|QUORUM", "|READ|%", "RELEASE|%|us"}},
	{16, {"LOCK|%|me|50", "PING", "LAG"}},
};

static void write_request(struct buf *ret, const char *line, unsigned key)
{
	char text[256], name[24];
	struct bytes words[WORDS_MAX];
	size_t n = 0;
	CHECK(strlen(line) < sizeof text);
	(void)snprintf(text, sizeof text, "%s", line);
	(void)snprintf(name, sizeof name, "key:%012u", key);
	for (char *at = text, *word; (word = strsep(&at, "|")) != NULL; n++) {
		CHECK(n < WORDS_MAX);
		words[n] = bytes_str(strcmp(word, "%") == 0 ? name : word);
	}
	CHECK(resp_command(ret, n, words) == 0);
}

/* For some keys at once. */
static void ask(unsigned masters, const char *line, unsigned key, unsigned keys)
{
	static struct buf requests;
	bool rival = line[0] == '|';
	if (requests.max == 0)
		buf_init(&requests, 65536);
	requests.len = 0;
	for (unsigned i = 0; i < keys; i++)
		write_request(&requests, line + rival, (key + i) % KEYS);
	struct bytes said = shards_ask(rival && masters > 1 ? 2 : 1, &requests);
	CHECK(said.len == 0 || said.p[0] != '-');
}

int main(int argc, char **argv)
{
	char *end = "";
	unsigned long masters = argc == 2 ? strtoul(argv[1], &end, 10) : 0;
	if (masters < 1 || masters > MASTERS_MAX) {
		(void)fprintf(stderr, "usage: training MASTERS|1x2\n");
		return 1;
	}
	log_set_level(LOG_ERROR);
	if (*end == 'x')
		shards_start_threads();
	else
		shards_start((unsigned)masters, false);
	unsigned key = 0;
	for (size_t s = 0; s < sizeof day / sizeof *day; s++) {
		for (unsigned round = 0; round < day[s].rounds; round++) {
			unsigned keys = round % 4 == 0 ? 1 : PIPELINE;
			for (unsigned i = 0; i < LINES_MAX && day[s].lines[i] != NULL; i++)
				ask((unsigned)masters, day[s].lines[i], key, keys);
			key += keys;
		}
	}
	shards_wait_ms(1000); /* what was not released ends */
	return 0;
}
