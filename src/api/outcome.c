#include "locker/locker.h"

static const struct {
	enum locker_outcome outcome;
	const char *word, *sentence;
} outcomes[] = {
	{LOCKER_OK, "OK", "done"},
	{LOCKER_HELD, "HELD", "held by another"},
	{LOCKER_NOTOWNER, "NOTOWNER",
		"the key is held, and not with this value or token; stop using what it protects"},
	{LOCKER_NOTFOUND, "NOTFOUND", "the key is not held"},
	{LOCKER_NOQUORUM, "NOQUORUM", "too few masters are reachable or answer; try again later"},
	{LOCKER_UNKNOWN, "UNKNOWN",
		"it may or may not have taken effect; what was promised before still stands, "
		"except after a release"},
	{LOCKER_BUSY, "BUSY", "rival requests held one another up; try again after a short pause"},
	{LOCKER_NOTREADY, "NOTREADY", "no node has a copy of the locks to answer from yet"},
	{LOCKER_LIMIT, "LIMIT", "a limit was exceeded"},
	{LOCKER_NONE, "NONE", "the key is not held"},
	{LOCKER_NOTLOCKED, "NOTLOCKED", "the key was not held at the start"},
	{LOCKER_REFUSED, "REFUSED", "the node refused the command"},
	{LOCKER_CONNECT, "CONNECT", "no node could be reached; nothing was sent"},
	{LOCKER_PROTOCOL, "PROTOCOL",
		"what answers there is no node of locker, or TLS with it failed"},
	{LOCKER_TIMEOUT, "TIMEOUT",
		"no answer came in time; a lock is not yours, and may stay blocked for its lease"},
	{LOCKER_USAGE, "USAGE", "this call makes no sense; nothing was sent"},
	{LOCKER_LOST, "LOST", "the lock is not held, or not any more"},
	{LOCKER_MEMORY, "MEMORY", "out of memory, threads or file descriptors"},
	{LOCKER_CLOSED, "CLOSED", "the client or the lock was freed before an answer came"},
};

enum { OUTCOMES = sizeof outcomes / sizeof *outcomes };

const char *locker_outcome_word(enum locker_outcome outcome)
{
	for (size_t i = 0; i < OUTCOMES; i++)
		if (outcomes[i].outcome == outcome)
			return outcomes[i].word;
	return "?";
}

const char *locker_outcome_sentence(enum locker_outcome outcome)
{
	for (size_t i = 0; i < OUTCOMES; i++)
		if (outcomes[i].outcome == outcome)
			return outcomes[i].sentence;
	return "no outcome of this library";
}
