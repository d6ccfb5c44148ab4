#include "frontend/scripts.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"

enum {
	IS_RELEASE,
	IS_RELEASE_MINUS,
	IS_RELEASE_DAPR,
	IS_RELEASE_TRUE,
	IS_EXTEND,
	IS_EXTEND_TRUE,
	IS_ADD,
	IS_ADD_OR_EXTEND,
	IS_LOCK,
	IS_LOCK_OK,
	IS_TAKE,
	IS_TAKE_TRUE,
	IS_TAKE_MINUS,
	IS_TAKE_OR_EXTEND,
	IS_PTTL,
};

#define NUMBER_0  ":0\r\n"
#define NUMBER_1  ":1\r\n"
#define MINUS_1   ":-1\r\n"
#define MINUS_2   ":-2\r\n"
#define STATUS_OK "+OK\r\n"

const struct script scripts[] = {
	[IS_RELEASE] = {SCRIPT_RELEASE, 1, NUMBER_1, NUMBER_0, NUMBER_0},
	[IS_RELEASE_MINUS] = {SCRIPT_RELEASE, 1, NUMBER_1, NUMBER_0, MINUS_1},
	[IS_RELEASE_DAPR] = {SCRIPT_RELEASE, 1, NUMBER_1, MINUS_2, MINUS_1},
	/* Lua's true is 1 and its false is null. */
	[IS_RELEASE_TRUE] = {SCRIPT_RELEASE, 1, NUMBER_1, NULL, NULL},
	[IS_EXTEND] = {SCRIPT_EXTEND, 2, NUMBER_1, NUMBER_0, NUMBER_0},
	[IS_EXTEND_TRUE] = {SCRIPT_EXTEND, 2, NUMBER_1, NULL, NULL},
	[IS_ADD] = {SCRIPT_ADD, 2, NUMBER_1, NUMBER_0, NUMBER_0},
	[IS_ADD_OR_EXTEND] = {SCRIPT_ADD_OR_EXTEND, 3, NUMBER_1, NUMBER_0, NUMBER_0},
	[IS_LOCK] = {SCRIPT_LOCK, 2, NUMBER_1, NUMBER_0, NUMBER_0},
	[IS_LOCK_OK] = {SCRIPT_LOCK, 2, STATUS_OK, NULL, NULL},
	[IS_TAKE] = {SCRIPT_TAKE, 2, NUMBER_1, NUMBER_0, NUMBER_0},
	[IS_TAKE_TRUE] = {SCRIPT_TAKE, 2, NUMBER_1, NULL, NULL},
	[IS_TAKE_MINUS] = {SCRIPT_TAKE, 2, NUMBER_1, MINUS_1, NUMBER_0},
	[IS_TAKE_OR_EXTEND] = {SCRIPT_TAKE_OR_EXTEND, 3, STATUS_OK, NULL, NULL},
	[IS_PTTL] = {SCRIPT_PTTL, 0, NULL, NULL, NULL},
};
const unsigned scripts_count = sizeof scripts / sizeof scripts[0];

struct known {
	char hex[2 * SHA1_BYTES + 1];
	uint8_t script;
};

/* SHA-1 of the texts as the libraries send them. */
static const struct known by_digest[] = {
	{"c3f8721cbb97f72bc19e972846bd7aaf91901658", IS_RELEASE},       /* redis-py */
	{"a4e8783852e6b949f9ef3a97212805108459a890", IS_ADD_OR_EXTEND}, /* redis-py */
	{"1cac51482acf5858da00f6d685d68f886cd6b6b2", IS_EXTEND},        /* redis-py, reacquire */
	{"4a484ac024e9b025224cd9f8e1d59dbf3c15d00d", IS_ADD},           /* redis-py, older extend */
	{"4e92fdc63815b3a0a2dd1c1df3694de73607c88d", IS_RELEASE},       /* redlock-py */
	{"e950836ed1e694540c503ef9972b8de518044d3b", IS_RELEASE_MINUS}, /* redsync */
	{"00583931c4e4d483f6233879c133c71ed5393f9d", IS_RELEASE},       /* redsync, older */
	{"d75bb8b5bd13532ddedd17762e772346e39b321e", IS_EXTEND},        /* redsync */
	{"b6b55c439e02c6f52ffb8be7ec8c0d0ac816ea79", IS_TAKE},          /* redsync, SetNXOnExtend */
	{"96da70f7716f27d278a5218544df37fd8b0a5e4c", IS_LOCK},          /* node-redlock 5 */
	{"aed6f382e410db8ba7926d4e5e9aab410bf2a78a", IS_EXTEND},        /* node-redlock 5 */
	{"e4612211c9f8f51c257e26e056b0a654b3187242", IS_RELEASE},       /* node-redlock 5 */
	{"e5a322e2634ef59a516e8ea150cb085afafee684", IS_LOCK},          /* node-redlock 4 */
	{"ce46f80993d5dac20dd066eb301a4e37994bdbed", IS_EXTEND},        /* node-redlock 4 */
	{"0f0f23b9048b36752b5be114f357ba083449f908", IS_RELEASE},       /* node-redlock 4 */
	{"194f3902b2dd08557818d09fc2e7682d91480e53", IS_RELEASE},       /* ShedLock, safeUpdate */
	{"67256370c2d1c87e2250898075542b1a7fa5b917", IS_EXTEND},        /* ShedLock, safeUpdate */
	{"ceb2b2062e40c51a2b3963fd078bc71f11bdc65c", IS_TAKE_OR_EXTEND}, /* redlock-rb */
	{"8e4905cee18e7c3188d10f2b8b170e403baed34f", IS_RELEASE},        /* redlock-rb */
	{"78d2ca48a6dc9ef6892059792a3a0c5237733d64", IS_PTTL},           /* redlock-rb */
	{"647c65a442733a1aa440f99908d249d13b4d6c4a",
		IS_RELEASE}, /* Laravel, documentation of Redis */
	{"a50243715157b186c5162c69e02eff3bf0c7994a", IS_RELEASE},      /* Laravel, funnel */
	{"175897a4e379e99e79a54937be09226f76cdcfe5", IS_TAKE_TRUE},    /* Spring Integration */
	{"879e0f7b8d83c3266d4e996627438c05dbda0b89", IS_EXTEND_TRUE},  /* Spring Integration */
	{"f0f9038aa2b6d6c3436c72d147573ea2a58f0ef2", IS_RELEASE_TRUE}, /* Spring Integration */
	{"18b2a577dbe847b16bebde190d69a1613d68e60e", IS_RELEASE},      /* RedLock.net */
	{"cb0427378f700ddb2f0e9394dbb0a40bd6dba04a", IS_RELEASE},      /* RedLock.net with CRLF */
	{"9f614a785a5f9ae8c6396c6b4bf94d2087342603", IS_TAKE_MINUS},   /* RedLock.net */
	{"08741c111900b6318ee3f60cb3c2fa1f6c74d859", IS_RELEASE_DAPR}, /* Dapr */
	{"7157921a7cc7cfba979acf6d63f073151df17d12", IS_RELEASE},      /* redis-semaphore */
	{"594683e49a64ebaf975caf5f8079a1d097c438f1", IS_EXTEND},       /* redis-semaphore */
	{"5cc368fb92acd8fee3a986dc8e971d6cf28c3b44", IS_RELEASE},      /* warlock */
	{"36c51548bc94e82390cca93961e4cfcd20a2c1f7", IS_RELEASE},      /* murlock */
	{"0daee0c7e490449180f9bd0993cd0d5158c4d560", IS_RELEASE},      /* FreeRedis */
	{"c84bf1725ab20301b67f01a4e23bec0e19076ee5", IS_EXTEND},       /* FreeRedis */
	{"d0cc3b98b77778dca170ccb4e61786421a7601fc", IS_ADD},          /* FreeRedis */
	{"17a49af0c4b1a9034503fa84f3570f5ca76c4cbf", IS_EXTEND},       /* rslock */
	{"7ea1efbea425b62e6593f238a6c18bf25907dbd9", IS_LOCK_OK},      /* lock4j */
	{"fa3d1aaa7e4145457755016a3d5daf72fa7a11bf", IS_LOCK_OK},      /* rueidislock */
	{"9eb62214c9af87ae5f9a9f12bb4520281c0d2ae1", IS_RELEASE},      /* rueidislock */
	{"e9f69f2beb755be68b5e456ee2ce9aadfbc4ebf4", IS_RELEASE}, /* one-line compare and delete */
};

/* Meanings of digests whose arguments come in another order, or that need more than the table above
 * tells: what script_plan() is to make of them. */
#define OWN   "redis.call('get',KEYS[1])==ARGV[1]"
#define DEL   "redis.call('del',KEYS[1])"
#define THEIR "local v=redis.call('get',KEYS[1]) "
/* Stricter than the original, which compares only the first ARGV[2] bytes. */
#define BSM_OBTAIN                                                                                 \
	THEIR "if v and v~=ARGV[1] then return false end "                                         \
	      "redis.call('set',KEYS[1],ARGV[1],'PX',ARGV[3]) return redis.status_reply('OK')"

static const struct {
	char hex[2 * SHA1_BYTES + 1];
	const char *text;
} by_text[] = {
	/* @sesamecare-oss/redlock: the database comes first */
	{"1b77b94aa78451d55dfa97e18819bfbfc596cb5b",
		"redis.call('select',ARGV[1]) return "
		"redis.call('set',KEYS[1],ARGV[2],'NX','PX',ARGV[3]) and 1 or 0"},
	{"820e9778d2b6733e9ed771e4be90ae73a95a6f3b",
		"redis.call('select',ARGV[1]) if redis.call('get',KEYS[1])==ARGV[2] then return "
		"redis.call('pexpire',KEYS[1],ARGV[3]) end return 0"},
	{"df51f6837dcfe303d334e6abea9aeae192bab216",
		"redis.call('select',ARGV[1]) if redis.call('get',KEYS[1])==ARGV[2] then return "
		"redis.call('del',KEYS[1]) end return 0"},
	/* warlock */
	{"78d3bb55c589f1b2edf66f3527f5017f8dfcd6bb",
		"if redis.call('get',KEYS[1])==KEYS[3] then return "
		"redis.call('set',KEYS[1],KEYS[3],'PX',KEYS[2]) end return 0"},
	/* murlock */
	{"4181d5af82ff00f12fe8f2952fed7db5774fc369",
		"if " OWN " or redis.call('set',KEYS[1],ARGV[1],'NX','PX',ARGV[2]) then return 1 "
		"end return 0"},
	/* Laravel, refresh */
	{"d5f94f1848f0c54fff99d99dbc4d54184a157c02",
		"if " OWN " then return redis.call('expire',KEYS[1],ARGV[2]) end return 0"},
	/* pottery */
	{"f5f7bd3a3aa4a63c507c1155c5ea1219b350d992",
		"if " OWN " then return redis.call('pttl',KEYS[1]) end return 0"},
	/* lock4j */
	{"8346c71009ae4c895ff1757a6743ec825a38b42d",
		"if " OWN " then " DEL " return 'true' end return 'false'"},
	/* go-zero */
	{"d45f589e3a7cc4684a8caa7681e6a24186f1e6a7",
		"if " OWN " then redis.call('set',KEYS[1],ARGV[1],'PX',ARGV[2]) return 'OK' end "
		"return redis.call('set',KEYS[1],ARGV[1],'NX','PX',ARGV[2])"},
	/* go-zero */
	{"dbecad63894903ddf755d05d73a3eb7432ef75c0",
		"if " OWN " then redis.call('set',KEYS[1],ARGV[1],'PX',ARGV[2]) return 'OK' end "
		"return redis.call('set',KEYS[1],ARGV[1],'NX','PX',ARGV[2])"},
	/* rueidislock */
	{"852ba6ec6104340ced36643283c856d4698569e4",
		"if " OWN " then return redis.call('pexpireat',KEYS[1],ARGV[2]) end return 0"},
	{"3875d208d9e377969d2022550302cc83ad17b584",
		"return redis.call('set',KEYS[1],ARGV[1],'NX','PXAT',ARGV[2])"},
	/* bsm/redislock 0.9.4 */
	{"80a1b5f2cfccec3b7119ba7721d2127682b691a7", BSM_OBTAIN},
	/* bsm/redislock 0.10 */
	{"eb0c00d98f6f33b4262419a509002884540f30be", BSM_OBTAIN},
	{"9470c810040e272ee6c579d8d4331aaf6332a7b1",
		"if " OWN " then " DEL " return redis.status_reply('OK') end return false"},
	{"5a22d7e8431313862816d4416b5e46dd70fc340d",
		"if " OWN " then redis.call('pexpire',KEYS[1],ARGV[2]) return "
		"redis.status_reply('OK') end return false"},
	{"66e1084c2d842a7e8c271925aae90219fac4e129",
		"if " OWN " then return redis.call('pttl',KEYS[1]) end return false"},
	/* aioredlock */
	{"c75a9bf1538efcdb1f383acc3e273c5089d57e58",
		THEIR "if v and v~=ARGV[1] then return redis.error_reply('ERROR') end return "
		      "redis.call('set',KEYS[1],ARGV[1],'PX',ARGV[2])"},
	{"241e4ca540a1cc4ec1f32d9eb9f879e607d7e6e5", THEIR
		"if not v then return redis.status_reply('OK') end if v==ARGV[1] then return " DEL
		" end return redis.error_reply('ERROR')"},
	{"f908d3f43dbcabc68fc0c9ecaf1fa4a285ecdb0a",
		"if " OWN
		" then return redis.call('ttl',KEYS[1]) end return redis.error_reply('ERROR')"},
};

/* ---- texts that clients have sent ---- */

enum { KEPT_MAX = 384, KEPT_FOR_LOAD = 128 };

struct kept {
	_Atomic bool ready; /* the rest is there, and stays as it is */
	uint8_t digest[SHA1_BYTES];
	struct bytes text;
};

static struct kept kept[KEPT_MAX];
static _Atomic uint32_t kept_n; /* places given away */

static struct bytes kept_find(const uint8_t digest[SHA1_BYTES])
{
	uint32_t n = atomic_load_explicit(&kept_n, memory_order_acquire);
	for (uint32_t i = 0; i < n; i++)
		if (atomic_load_explicit(&kept[i].ready, memory_order_acquire) &&
			memcmp(kept[i].digest, digest, SHA1_BYTES) == 0)
			return kept[i].text;
	return (struct bytes){};
}

/* Two threads may keep the same text at the same time: it then has two places. */
bool script_keep(const uint8_t digest[SHA1_BYTES], struct bytes text, bool loaded)
{
	uint32_t most = loaded ? KEPT_MAX : KEPT_MAX - KEPT_FOR_LOAD;
	if (script_text(digest).p != NULL)
		return true;
	uint32_t at = atomic_load_explicit(&kept_n, memory_order_relaxed);
	uint8_t *copy = at < most ? malloc(text.len) : NULL;
	if (copy == NULL)
		return false;
	memcpy(copy, text.p, text.len);
	do
		if (at >= most) {
			free(copy);
			return false;
		}
	while (!atomic_compare_exchange_weak_explicit(
		&kept_n, &at, at + 1, memory_order_acq_rel, memory_order_relaxed));
	memcpy(kept[at].digest, digest, SHA1_BYTES);
	kept[at].text = bytes_of(copy, text.len);
	atomic_store_explicit(&kept[at].ready, true, memory_order_release);
	return true;
}

/* ---- */

static uint8_t hex_digit(char ch)
{
	return (uint8_t)(ch <= '9' ? ch - '0' : ch - 'a' + 10);
}

static bool is_digest(const char *hex, const uint8_t digest[SHA1_BYTES])
{
	for (size_t i = 0; i < SHA1_BYTES; i++)
		if (digest[i] != (hex_digit(hex[2 * i]) << 4 | hex_digit(hex[2 * i + 1])))
			return false;
	return true;
}

void script_digest(struct bytes text, uint8_t ret[SHA1_BYTES])
{
	struct sha1 s;
	sha1_init(&s);
	sha1_add(&s, text);
	sha1_end(&s, ret);
}

int script_by_digest(const uint8_t digest[SHA1_BYTES])
{
	for (size_t i = 0; i < sizeof by_digest / sizeof by_digest[0]; i++)
		if (is_digest(by_digest[i].hex, digest))
			return by_digest[i].script;
	return -1;
}

static const char *stand_in(const uint8_t digest[SHA1_BYTES])
{
	for (size_t i = 0; i < sizeof by_text / sizeof by_text[0]; i++)
		if (is_digest(by_text[i].hex, digest))
			return by_text[i].text;
	return NULL;
}

struct bytes script_text(const uint8_t digest[SHA1_BYTES])
{
	const char *text = stand_in(digest);
	return text != NULL ? bytes_str(text) : kept_find(digest);
}

bool script_is_of_one_key(const uint8_t digest[SHA1_BYTES])
{
	const char *text = stand_in(digest);
	return text != NULL && strstr(text, "KEYS[2]") == NULL;
}

bool script_reply(unsigned index, enum outcome outcome, const char **ret)
{
	CHECK(index < scripts_count);
	const struct script *s = &scripts[index];
	switch (outcome) {
	case OUT_OK:
		*ret = s->done;
		return true;
	case OUT_HELD:
	case OUT_NOTOWNER:
		*ret = s->theirs;
		return true;
	case OUT_NOTFOUND:
		*ret = s->not_held;
		return true;
	default:
		return false;
	}
}
