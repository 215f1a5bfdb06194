/* The proxy reports no syntax errors. A command with anything unexpected is not ordinary: it is tried at
 * once, and a server answers. If that lets it wait after all, it waits for the keys that were found here. */
#include "proxy/features/blocking/blocking_command.h"
#include "commands/command_ids.h"
#include "common/base/num.h"

bool entry_id_parse(struct slice text, struct entry_id *id) {
    const char *dash = text.len ? memchr(text.ptr, '-', text.len) : NULL;
    size_t ms_len = dash ? (size_t)(dash - text.ptr) : text.len;
    id->seq = 0;
    if (num_parse_uint64(text.ptr, ms_len, &id->ms) &&
        (dash == NULL || num_parse_uint64(dash + 1, text.len - ms_len - 1, &id->seq)))
        return true;
    *id = (struct entry_id){0};
    return false;
}

static bool is_number(struct slice word, int64_t min, int64_t *number) {
    return num_parse_int64(word.ptr, word.len, number) && *number >= min;
}

static bool is_end(enum blocking_kind kind, struct slice word) {
    if (kind == BLOCKING_ZSET) return slice_is(word, "min") || slice_is(word, "max");
    return slice_is(word, "left") || slice_is(word, "right");
}

static void set_takes(struct blocking_command *c, int64_t count) {
    c->takes = count > 0 && count < BLOCKING_TAKES_ALL ? (uint32_t)count : BLOCKING_TAKES_ALL;
}

static bool parse_count(struct blocking_command *c, struct slice word) {
    int64_t count;
    if (!is_number(word, 1, &count)) return false;
    set_takes(c, count);
    return true;
}

/* BLMPOP timeout numkeys key … LEFT|RIGHT [COUNT count] */
static bool parse_mpop(struct blocking_command *c, const struct slice *argv, int argc) {
    int64_t keys;
    if (!is_number(argv[2], 1, &keys) || keys > argc - 4) return false;
    c->key_count_at = 2;
    c->first_key = 3;
    c->key_count = (int)keys;
    int end = c->first_key + c->key_count;
    if (!is_end(c->kind, argv[end])) return false;
    return argc == end + 1 ||
           (argc == end + 3 && slice_is(argv[end + 1], "count") && parse_count(c, argv[end + 2]));
}

/* BLMOVEM source destination LEFT|RIGHT LEFT|RIGHT timeout [COUNT|EXACTLY count OBO|BULK], and BLMOVE */
static bool parse_move(struct blocking_command *c, const struct slice *argv, int argc) {
    if (!is_end(c->kind, argv[3]) || !is_end(c->kind, argv[4])) return false;
    if (argc != 9 || !parse_count(c, argv[7])) return argc == 6;
    bool is_exact = slice_is(argv[6], "exactly");
    if (is_exact) c->needs = c->takes;
    return (is_exact || slice_is(argv[6], "count")) &&
           (slice_is(argv[8], "obo") || slice_is(argv[8], "bulk"));
}

/* Returns the position of STREAMS, or of the last word. */
static int parse_read_options(struct blocking_command *c, const struct slice *argv, int argc) {
    bool has_group = c->kind == BLOCKING_GROUP;
    int64_t number, count = 0, total = INT64_MAX;
    int at = 1;
    for (; at < argc - 1 && !slice_is(argv[at], "streams"); at++) {
        if (slice_is(argv[at], "block")) {
            c->is_ordinary &= is_number(argv[++at], 0, &number) && number < INT64_MAX / 2;
        } else if (slice_is(argv[at], "count")) {
            c->is_ordinary &= is_number(argv[++at], INT64_MIN, &count);
        } else if (slice_is(argv[at], "maxcount")) {
            c->is_ordinary &= is_number(argv[++at], 1, &total);
        } else if (slice_is(argv[at], "maxsize")) {
            c->is_ordinary &= is_number(argv[++at], 1, &number);
        } else if (has_group && slice_is(argv[at], "claim")) {
            c->claim_idle = ++at;
            c->is_ordinary &= is_number(argv[at], 0, &number);
        } else if (has_group && slice_is(argv[at], "group") && at + 2 < argc) {
            c->group = at + 1;
            at += 2;
        } else {
            c->is_ordinary &= has_group && slice_is(argv[at], "noack");
        }
    }
    c->is_ordinary &= count <= total;
    set_takes(c, count > 0 ? count : total);
    return at;
}

static bool parse_read(struct blocking_command *c, const struct slice *argv, int argc) {
    int first = parse_read_options(c, argv, argc) + 1;
    if (first >= argc || (argc - first) % 2 || (c->kind == BLOCKING_GROUP && c->group == 0)) return false;
    c->first_key = first;
    c->key_count = (argc - first) / 2;
    for (int at = first + c->key_count; at < argc; at++) {
        struct entry_id id;
        if (c->kind == BLOCKING_GROUP)
            c->is_ordinary &= slice_is(argv[at], ">");
        else
            c->is_ordinary &=
                slice_is(argv[at], "$") || slice_is(argv[at], "+") || entry_id_parse(argv[at], &id);
    }
    return c->is_ordinary;
}

struct blocking_command blocking_command_parse(const struct command_spec *spec, const struct slice *argv,
                                               int argc) {
    struct blocking_command c = {.kind = spec->acl & ACL_SORTEDSET ? BLOCKING_ZSET : BLOCKING_LIST,
                                 .first_key = 1,
                                 .key_count = 1,
                                 .takes = 1,
                                 .needs = 1,
                                 .is_ordinary = true};
    switch (spec->id) {
    case CMD_BLMPOP:
    case CMD_BZMPOP: c.is_ordinary = parse_mpop(&c, argv, argc); break;
    case CMD_BLMOVE:
    case CMD_BLMOVEM:
    case CMD_BRPOPLPUSH:
        c.has_destination = true;
        c.is_ordinary = spec->id == CMD_BRPOPLPUSH || parse_move(&c, argv, argc);
        break;
    case CMD_XREAD:
    case CMD_XREADGROUP:
        c.kind = spec->id == CMD_XREAD ? BLOCKING_STREAM : BLOCKING_GROUP;
        c.is_ordinary = parse_read(&c, argv, argc);
        break;
    default: c.key_count = argc - 2;
    }
    return c;
}
