/* One lock by hiredis, on a line of words: take KEY TTL-MS, extend TTL-MS, release. One line of
 * answer each: OK, HELD, LOST, ERROR and its text. usage: hiredis_shell HOST PORT [USER PASSWORD]
 */
#include <hiredis/hiredis.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/time.h>
#include <unistd.h>

#define RELEASE                                                                                    \
	"if redis.call(\"get\",KEYS[1]) == ARGV[1] then return redis.call(\"del\",KEYS[1]) else "  \
	"return 0 end"
#define EXTEND                                                                                     \
	"if redis.call(\"get\",KEYS[1]) == ARGV[1] then return "                                   \
	"redis.call(\"pexpire\",KEYS[1],ARGV[2]) else return 0 end"

enum { WORD_BYTES = 256 };

static redisContext *server;
static char key[WORD_BYTES], value[WORD_BYTES];

static redisReply *ask(const char *verb, const char *ttl)
{
	if (strcmp(verb, "take") == 0)
		return redisCommand(server, "SET %s %s NX PX %s", key, value, ttl);
	if (strcmp(verb, "extend") == 0)
		return redisCommand(server, "EVAL %s 1 %s %s %s", EXTEND, key, value, ttl);
	return redisCommand(server, "EVAL %s 1 %s %s", RELEASE, key, value);
}

/* False: it is refused. */
static bool log_in(char **login)
{
	redisReply *reply =
		login[0] != NULL ? redisCommand(server, "AUTH %s %s", login[0], login[1]) : NULL;
	bool ok = login[0] == NULL || (reply != NULL && reply->type == REDIS_REPLY_STATUS);
	freeReplyObject(reply);
	return ok;
}

/* hiredis leaves it to its user to connect again; a lock's commands may be sent twice. */
static redisReply *ask_until_heard(const char *verb, const char *ttl)
{
	redisReply *reply = server->err ? NULL : ask(verb, ttl);
	if (reply == NULL && redisReconnect(server) == REDIS_OK)
		reply = ask(verb, ttl);
	return reply;
}

static void answer(const char *verb, const char *ttl)
{
	redisReply *reply = ask_until_heard(verb, ttl);
	if (reply == NULL)
		printf("ERROR %s\n", server->errstr);
	else if (reply->type == REDIS_REPLY_ERROR)
		printf("ERROR %s\n", reply->str);
	else if (reply->type == REDIS_REPLY_STATUS || reply->integer == 1)
		puts("OK");
	else
		puts(reply->type == REDIS_REPLY_NIL ? "HELD" : "LOST");
	(void)fflush(stdout);
	freeReplyObject(reply);
}

int main(int argc, char **argv)
{
	struct timeval patience = {.tv_sec = 20};
	char line[3 * WORD_BYTES], verb[WORD_BYTES], first[WORD_BYTES], second[WORD_BYTES];
	unsigned taken = 0;

	if (argc != 3 && argc != 5)
		return 2;
	server = redisConnectWithTimeout(argv[1], atoi(argv[2]), patience);
	if (server == NULL || server->err || redisSetTimeout(server, patience) != REDIS_OK ||
		!log_in(argv + 3))
		return 3;
	while (fgets(line, sizeof line, stdin)) {
		int words = sscanf(line, "%255s %255s %255s", verb, first, second);
		if (words == 3) {
			strcpy(key, first);
			(void)snprintf(
				value, sizeof value, "hiredis-%d-%u", (int)getpid(), taken++);
		}
		answer(verb, words == 3 ? second : first);
	}
	redisFree(server);
	return 0;
}
