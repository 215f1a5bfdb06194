/* Torc accepts the forms of Redis 8 and of Valkey, so each reference lacks some. The generator draws a
 * command again until it has a form that the reference shares. What a reference lacks as a whole command, it
 * says itself (COMMAND INFO). */
#include "tests/differential/dialect.h"
#include "commands/command_ids.h"
#include "common/base/num.h"
#include <string.h>

#define REDIS_8 DIALECT_REDIS_8
#define VALKEY  DIALECT_VALKEY

enum dialect dialect_of_info(struct slice info) {
    static const struct {
        const char *text;
        enum dialect dialect;
    } marks[] = {{"valkey_version:9.", VALKEY},
                 {"redis_version:8.", REDIS_8},
                 {"redis_version:7.2.", DIALECT_REDIS_72},
                 {"redis_version:7.0.", DIALECT_REDIS_70}};
    for (size_t i = 0; i < sizeof marks / sizeof *marks; i++)
        if (memmem(info.ptr, info.len, marks[i].text, strlen(marks[i].text))) return marks[i].dialect;
    return DIALECT_NONE;
}

enum dialect dialect_named(const char *name) {
    static const char *const names[] = {"7.0", "7.2", "8.8", "valkey"};
    for (unsigned i = 0; i < sizeof names / sizeof *names; i++)
        if (strcmp(name, names[i]) == 0) return (enum dialect)(1u << i);
    return DIALECT_NONE;
}

/* Words that Redis 7.2 does not have, or that only one of the newer servers has. */
static const struct newer_word {
    uint16_t command;
    unsigned dialects; /* that have it */
    const char *words[6];
} newer_words[] = {
    {CMD_SET, REDIS_8 | VALKEY, {"ifeq"}},
    {CMD_SET, REDIS_8, {"ifne", "ifdeq", "ifdne"}},
    {CMD_BITOP, REDIS_8, {"diff", "diff1", "andor", "one"}},
    {CMD_HSETEX, VALKEY, {"nx", "xx"}},
    {CMD_HSCAN, REDIS_8 | VALKEY, {"novalues"}},
    {CMD_ZSCAN, VALKEY, {"noscores"}},
    {CMD_ZUNION, REDIS_8, {"count"}},
    {CMD_ZUNIONSTORE, REDIS_8, {"count"}},
    {CMD_ZINTER, REDIS_8, {"count"}},
    {CMD_ZINTERSTORE, REDIS_8, {"count"}},
    {CMD_GEOSEARCH, VALKEY, {"bypolygon"}},
    {CMD_GEOSEARCHSTORE, VALKEY, {"bypolygon"}},
    {CMD_XADD, REDIS_8, {"keepref", "delref", "acked", "idmp", "idmpauto"}},
    {CMD_XTRIM, REDIS_8, {"keepref", "delref", "acked"}},
    {CMD_XREAD, REDIS_8 | VALKEY, {"+"}},
    {CMD_XREADGROUP, REDIS_8, {"claim"}},
    {CMD_XREAD, 0, {"maxcount", "maxsize"}},
    {CMD_XREADGROUP, 0, {"maxcount", "maxsize"}},
    {CMD_INCREX, 0, {"nx", "xx"}},
    {CMD_SISMEMBER, 0, {"xx"}},
    {CMD_ZRANGE, 0, {"xx"}},
    {CMD_ZRANGEBYLEX, 0, {"xx"}},
    {CMD_ZRANGEBYSCORE, 0, {"xx"}},
    {CMD_ZREVRANGE, 0, {"xx"}},
    {CMD_ZREVRANGEBYLEX, 0, {"xx"}},
    {CMD_ZREVRANGEBYSCORE, 0, {"xx"}},
};
#define NEWER_WORDS (sizeof newer_words / sizeof *newer_words)

static bool is_one_of(uint16_t id, const uint16_t *ids, size_t count) {
    for (size_t i = 0; i < count; i++)
        if (ids[i] == id) return true;
    return false;
}

bool dialect_compares(enum dialect dialect, const struct command_spec *spec) {
    static const uint16_t supporting[] = {
        CMD_GET,    CMD_DEL,      CMD_EXISTS, CMD_RENAME, CMD_COPY,          CMD_PEXPIREAT, CMD_PEXPIRETIME,
        CMD_SETBIT, CMD_HSET,     CMD_HSETNX, CMD_HDEL,   CMD_HGETALL,       CMD_HINCRBY,   CMD_HINCRBYFLOAT,
        CMD_HLEN,   CMD_SADD,     CMD_ZADD,   CMD_GEOADD, CMD_XGROUP_CREATE, CMD_XADD,      CMD_XREADGROUP,
        CMD_XACK,   CMD_XPENDING, CMD_XRANGE, CMD_XDEL};
    if (is_one_of(spec->id, supporting, sizeof supporting / sizeof *supporting)) return true;
    if (strcmp(spec->docs->group, "cluster") == 0) return false; /* cluster mode is off here */
    if (spec->feature_level) return dialect == REDIS_8;
    if (spec->id == CMD_BITCOUNT || spec->id == CMD_BITPOS) return true;
    for (size_t i = 0; i < NEWER_WORDS; i++)
        if (newer_words[i].command == spec->id && (newer_words[i].dialects & dialect)) return true;
    return strverscmp(spec->docs->since, "7.4.0") >= 0;
}

/* How often the word stands among the arguments. */
static int count_word(const struct args *a, const char *word) {
    int count = 0;
    for (int i = 1; i < a->argc; i++)
        count += slice_is(a->argv[i], word);
    return count;
}

static bool is_hexpire(uint16_t id) {
    return id == CMD_HEXPIRE || id == CMD_HPEXPIRE || id == CMD_HEXPIREAT || id == CMD_HPEXPIREAT;
}

/* Valkey wants the fields last, and lets pass what Redis refuses: any word for FIELDS, an option that is
 * repeated, and times beyond 46 bits. */
static bool valkey_shares_fields(const struct command_spec *spec, const struct args *a) {
    static const char *const options[] = {"fields",  "ex",      "px",  "exat", "pxat",
                                          "keepttl", "persist", "fnx", "fxx"};
    for (size_t i = 0; i < sizeof options / sizeof *options; i++)
        if (count_word(a, options[i]) > 1) return false;
    int at = 2;
    int64_t n;
    for (; at < a->argc && !slice_is(a->argv[at], "fields"); at++)
        if (num_parse_int64(a->argv[at].ptr, a->argv[at].len, &n) && n > 10000000000 &&
            n / 1000000 != 4102444)
            return false;
    if (at + 1 >= a->argc) return false;
    bool has_options = is_hexpire(spec->id) || spec->id == CMD_HGETEX || spec->id == CMD_HSETEX;
    if (!has_options) return at == 2;
    return !num_parse_int64(a->argv[at + 1].ptr, a->argv[at + 1].len, &n) ||
           n >= (a->argc - at - 2 + (spec->id == CMD_HSETEX)) / (spec->id == CMD_HSETEX ? 2 : 1);
}

/* XREADGROUP: whether another id stands before a ">". */
static bool reads_history_first(const struct args *a) {
    int streams = 1;
    while (streams < a->argc && !slice_is(a->argv[streams], "streams"))
        streams++;
    for (int i = a->argc - (a->argc - streams - 1) / 2; i + 1 < a->argc; i++)
        if (!slice_is(a->argv[i], ">") && slice_is(a->argv[i + 1], ">")) return true;
    return false;
}

/* RedisBloom's values cannot be copied, so they are created only under keys that other commands leave alone.
 * It also cuts a listed item at a zero byte. */
static bool redisbloom_shares(const struct command_spec *spec, const struct args *a) {
    for (int i = 2; (spec->acl & ACL_TOPK) && i < a->argc; i++)
        if (memchr(a->argv[i].ptr, 0, a->argv[i].len)) return false;
    if (!command_arity_ok(spec, a->argc)) return false; /* it queues some of those in a transaction */
    const char *group = spec->docs->group;
    return !(spec->flags & COMMAND_WRITE) || a->argc < 2 ||
           memmem(a->argv[1].ptr, a->argv[1].len, group, strlen(group));
}

/* Whether the arguments from `first` on are a valid [start [end [BIT | BYTE]]]. */
static bool is_bit_range(const struct args *a, int first) {
    int64_t index;
    for (int i = first; i < a->argc && i < first + 2; i++)
        if (!num_parse_int64(a->argv[i].ptr, a->argv[i].len, &index)) return false;
    if (a->argc != first + 3) return a->argc < first + 3;
    return slice_is(a->argv[first + 2], "bit") || slice_is(a->argv[first + 2], "byte");
}

bool dialect_shares(enum dialect dialect, const struct command_spec *spec, const struct args *a) {
    if (dialect == DIALECT_NONE) return true;
    for (size_t i = 0; i < NEWER_WORDS; i++) {
        const struct newer_word *newer = &newer_words[i];
        if (newer->command != spec->id || (newer->dialects & dialect)) continue;
        for (const char *const *word = newer->words; *word; word++)
            if (count_word(a, *word)) return false;
    }
    if (spec->id == CMD_BITCOUNT && a->argc == 3) return dialect == VALKEY;
    /* Redis 7 looks at the key before the range; declared as bitcount-order and bitpos-order. */
    if (!dialect_is_newer(dialect) && (spec->id == CMD_BITCOUNT || spec->id == CMD_BITPOS))
        return is_bit_range(a, spec->id == CMD_BITCOUNT ? 2 : 3);
    /* Redis 7.2 leaves out WRONGPASS when earlier replies of a pipeline wait to be sent. */
    if (dialect == DIALECT_REDIS_72 && (spec->id == CMD_AUTH || spec->id == CMD_HELLO))
        return !count_word(a, "nobody");
    int64_t index; /* declared as lset-index */
    if (dialect == DIALECT_REDIS_72 && spec->id == CMD_LSET && a->argc > 2)
        return !num_parse_int64(a->argv[2].ptr, a->argv[2].len, &index) || index == (int32_t)index;
    /* Redis 7.2 repeats a bad argument of FUNCTION LIST in its error, line breaks included. */
    for (int i = 2; dialect == DIALECT_REDIS_72 && spec->id == CMD_FUNCTION_LIST && i < a->argc; i++)
        if (memchr(a->argv[i].ptr, '\n', a->argv[i].len) || memchr(a->argv[i].ptr, '\r', a->argv[i].len))
            return false;
    if (!dialect_is_newer(dialect)) return true;

    /* Redis 7.2 defines the refusal of an unknown command. */
    if (command_lookup(a->argv[0].ptr, a->argv[0].len) == NULL) return false;
    if (spec->acl & DIALECT_SKETCHES) return redisbloom_shares(spec, a);
    /* Valkey refuses hexadecimal floats, which Redis 7.2 takes. */
    if (dialect == VALKEY && (count_word(a, "0x1p3") || count_word(a, "0x10"))) return false;
    /* The centroid of a polygon is rounded differently, which only the last digits of STOREDIST show. */
    if (count_word(a, "bypolygon") && count_word(a, "storedist")) return false;
    if (dialect == VALKEY && spec->id == CMD_SET && count_word(a, "ifeq"))
        return count_word(a, "ifeq") + count_word(a, "nx") + count_word(a, "xx") == 1;
    if (dialect == VALKEY && strcmp(spec->docs->group, "hash") == 0 &&
        strverscmp(spec->docs->since, "7.4.0") >= 0)
        return valkey_shares_fields(spec, a);
    /* Redis 8.8 drops CLAIM for all streams behind one whose history is read; Torc, for that stream alone. */
    if (spec->id == CMD_XREADGROUP && count_word(a, "claim")) return !reads_history_first(a);
    if (is_hexpire(spec->id)) return !count_word(a, "xx") || !(count_word(a, "gt") || count_word(a, "lt"));
    /* Redis 8.8 sends two replies when it refuses the digest of a SET … GET. */
    for (int i = 3; spec->id == CMD_SET && count_word(a, "get") && i + 1 < a->argc; i++)
        if ((slice_is(a->argv[i], "ifdeq") || slice_is(a->argv[i], "ifdne")) && a->argv[i + 1].len != 16)
            return false;
    return true;
}
