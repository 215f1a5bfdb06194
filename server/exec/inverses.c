/* Before each command of a trial, this writes the steps that take it back.
 *
 *      an absent or small value    saved whole, once for the trial
 *      a large one                 inverse commands for the elements that the command may change
 *      … and a rare command        saved whole
 *
 * An inverse says what was there before, such as "this list ended at index 9". So it is also right if the
 * command fails, or changes less than it names. Each function returns false if it has no inverse. */
#include "common/base/num.h"
#include "common/commands/across.h"
#include "server/exec/exec_int.h"
#include "server/keyspace/database.h"
#include "server/keyspace/request/borrowed.h"
#include "server/types/hash/hash.h"
#include "server/types/list/list.h"
#include "server/types/set/set.h"
#include "server/types/stream/stream_saved.h"
#include "server/types/string/string.h"
#include "server/types/zset/zset.h"

/* One key of a command. */
struct target {
    struct trial *trial;
    unsigned id;
    const struct slice *argv;
    int argc, arg;
    struct database *db;
    const struct entry *e;
    const char *push; /* the command that brings a visited element of a list back */
};

/* `second` may be NULL. */
static void add_inverse(const struct target *k, const char *name, struct slice first,
                        const struct slice *second) {
    const struct slice argv[] = {slice_of(name), k->argv[k->arg], first, second ? *second : first};
    trial_add_step(k->trial, UNDO_COMMAND, k->db, k->e, argv, second ? 4 : 3);
}

static struct undo_step *add_plain_step(const struct target *k, enum undo_kind kind) {
    return trial_add_step(k->trial, kind, k->db, k->e, (struct slice[]){SLICE(""), k->argv[k->arg]}, 2);
}

static bool read_integer(const struct target *k, int at, int64_t *out) {
    return at < k->argc && num_parse_int64(k->argv[at].ptr, k->argv[at].len, out);
}

/* The optional count of a pop. */
static bool read_count(const struct target *k, size_t *count) {
    int64_t given = 1;
    if (k->argc > 2 && (!read_integer(k, 2, &given) || given < 0)) return false;
    *count = (size_t)given;
    return true;
}

/* The indexes in argv[2] and argv[3], as a range of `count` elements that ends before *end. */
static bool read_range(const struct target *k, size_t count, size_t *start, size_t *end) {
    int64_t first, last, size = (int64_t)count;
    if (!read_integer(k, 2, &first) || !read_integer(k, 3, &last)) return false;
    *start = (size_t)num_clamp(first < 0 ? first + size : first, 0, size);
    *end = (size_t)(num_clamp(last < 0 ? last + size : last, (int64_t)*start - 1, size - 1) + 1);
    return true;
}

static struct slice digits_of(char digits[static NUM_INT64_CHARS_MAX], int64_t number) {
    return (struct slice){digits, num_format_int64(digits, number)};
}

/* --- lists --- */

static bool push_back(void *target, struct slice element) {
    const struct target *k = target;
    add_inverse(k, k->push, element, NULL);
    return true;
}

/* Steps run backwards, so the outermost element comes first. */
static void save_elements(struct target *k, bool front, size_t count) {
    k->push = front ? "LPUSH" : "RPUSH";
    if (count) list_range(k->e, front ? 0 : list_count(k->e) - 1, count, !front, push_back, k);
}

/* The command adds at this end, or changes so many elements there. */
static bool save_end(struct target *k, bool front, size_t count) {
    char first[NUM_INT64_CHARS_MAX], last[NUM_INT64_CHARS_MAX];
    if (count >= list_count(k->e)) return false;
    int64_t rest = (int64_t)(list_count(k->e) - count);
    struct slice stop = digits_of(last, front ? -1 : rest - 1);
    save_elements(k, front, count);
    add_inverse(k, "LTRIM", digits_of(first, front ? -rest : 0), &stop);
    return true;
}

struct matches {
    uint64_t wanted, found, index; /* of the latest */
};

static bool note_match(void *matches, uint64_t index) {
    struct matches *m = matches;
    m->index = index;
    return ++m->found != m->wanted;
}

/* The command changes the list from one end up to so many equal elements; 0: up to the last of them. */
static bool save_matches(struct target *k, struct slice element, bool front, uint64_t wanted) {
    size_t count = list_count(k->e);
    struct matches m = {.wanted = wanted};
    list_find(k->e, element, front ? 0 : count - 1, count, !front, note_match, &m);
    return m.found == 0 || save_end(k, front, front ? m.index + 1 : count - m.index);
}

static bool set_back(void *target, struct slice element) {
    const struct target *k = target;
    add_inverse(k, "LSET", k->argv[2], &element);
    return false;
}

static bool invert_list(struct target *k) {
    size_t count = list_count(k->e), start, end;
    int64_t number;
    switch (k->id) {
    case CMD_LPUSH:
    case CMD_LPUSHX: return save_end(k, true, 0);
    case CMD_RPUSH:
    case CMD_RPUSHX: return save_end(k, false, 0);
    case CMD_LPOP:
    case CMD_RPOP: return read_count(k, &count) && save_end(k, k->id == CMD_LPOP, count);
    case CMD_RPOPLPUSH:
    case CMD_BRPOPLPUSH: return !slice_eq(k->argv[1], k->argv[2]) && save_end(k, k->arg == 2, k->arg == 1);
    case CMD_LMOVE:
    case CMD_BLMOVE:
        return !slice_eq(k->argv[1], k->argv[2]) &&
               save_end(k, slice_is(k->argv[k->arg + 2], "left"), k->arg == 1);
    case CMD_LINSERT: return save_matches(k, k->argv[3], true, 1);
    case CMD_LREM:
        return read_integer(k, 2, &number) &&
               save_matches(k, k->argv[3], number >= 0, number < 0 ? -(uint64_t)number : (uint64_t)number);
    case CMD_LSET:
        if (!read_integer(k, 2, &number)) return false;
        if (number < 0) number += (int64_t)count;
        if (number >= 0 && (size_t)number < count) list_range(k->e, (size_t)number, 1, false, set_back, k);
        return true;
    case CMD_LTRIM: /* it cannot fail once its indexes are numbers */
        if (!read_range(k, count, &start, &end) || start == end) return false;
        save_elements(k, true, start);
        save_elements(k, false, count - end);
        return true;
    default: return false;
    }
}

/* --- sorted sets --- */

static void add_back(void *target, struct slice member, double score) {
    char digits[NUM_DOUBLE_CHARS_MAX];
    add_inverse(target, "ZADD", (struct slice){digits, num_format_double(digits, score)}, &member);
}

/* Every `step`-th word from the last one down to `first`. An option that is taken for one does no harm. */
static bool save_scores(struct target *k, int first, int step) {
    for (int i = k->argc - 1; i >= first; i -= step) {
        double score;
        if (zset_score(k->e, k->argv[i], &score))
            add_back(k, k->argv[i], score);
        else if (k->id != CMD_ZREM)
            add_inverse(k, "ZREM", k->argv[i], NULL);
    }
    return true;
}

static bool read_bound(struct slice word, double *score) {
    size_t skipped = word.len && word.ptr[0] == '(';
    return num_parse_double(word.ptr + skipped, word.len - skipped, score);
}

static bool invert_zset(struct target *k) {
    size_t start = 0, end;
    double min, max;
    switch (k->id) {
    case CMD_ZADD:
    case CMD_ZINCRBY: return save_scores(k, 3, 2);
    case CMD_GEOADD: return save_scores(k, 4, 3);
    case CMD_ZREM: return save_scores(k, 2, 1);
    case CMD_ZPOPMIN:
    case CMD_ZPOPMAX:
        if (!read_count(k, &end)) return false;
        break;
    case CMD_ZREMRANGEBYRANK:
        if (!read_range(k, zset_count(k->e), &start, &end)) return false;
        break;
    case CMD_ZREMRANGEBYSCORE:
        if (!read_bound(k->argv[2], &min) || !read_bound(k->argv[3], &max)) return false;
        start = zset_count_below(k->e, min, k->argv[2].ptr[0] == '(');
        end = zset_count_below(k->e, max, k->argv[3].ptr[0] != '(');
        break;
    default: return false;
    }
    if (end <= start) return true;
    if (end - start >= zset_count(k->e)) return false;
    zset_range(k->e, start, end - start, k->id == CMD_ZPOPMAX, add_back, k);
    return true;
}

/* --- hashes, sets and strings --- */

static bool save_fields(const struct target *k, int step) {
    for (int i = 2; i < k->argc; i += step) {
        char scratch[LISTPACK_INT_CHARS];
        struct slice value;
        if (hash_get(k->e, k->argv[i], scratch, &value))
            add_inverse(k, "HSET", k->argv[i], &value);
        else if (k->id != CMD_HDEL)
            add_inverse(k, "HDEL", k->argv[i], NULL);
    }
    return true;
}

static bool invert_hash(const struct target *k) {
    switch (k->id) {
    case CMD_HSET:
    case CMD_HMSET:
    case CMD_HSETNX:
    case CMD_HINCRBY:
    case CMD_HINCRBYFLOAT: return save_fields(k, 2);
    case CMD_HDEL: return save_fields(k, 1);
    default: return false;
    }
}

static bool invert_set(const struct target *k) {
    size_t count;
    if (k->id == CMD_SPOP) {
        if (!read_count(k, &count) || count >= set_count(k->e) / 2) return false;
        add_plain_step(k, UNDO_DEADLINE);
        k->trial->notes_popped = true;
        return true;
    }
    if (k->id != CMD_SADD && k->id != CMD_SREM && k->id != CMD_SMOVE) return false;
    for (int i = k->id == CMD_SMOVE ? 3 : 2; i < k->argc; i++)
        add_inverse(k, set_has(k->e, k->argv[i]) ? "SADD" : "SREM", k->argv[i], NULL);
    return true;
}

static bool invert_string(const struct target *k) {
    char scratch[STRING_INT_CHARS], digits[NUM_INT64_CHARS_MAX];
    int64_t at;
    if ((k->id != CMD_SETBIT && k->id != CMD_SETRANGE) || !read_integer(k, 2, &at) || at < 0) return false;
    struct slice bytes = string_view_plain(k->e, scratch);
    size_t start = (size_t)(k->id == CMD_SETBIT ? at / 8 : at),
           len = k->id == CMD_SETBIT ? 1 : k->argv[3].len;
    if (start + len > bytes.len) return false;
    add_inverse(k, "SETRANGE", digits_of(digits, (int64_t)start), &(struct slice){bytes.ptr + start, len});
    return true;
}

/* --- streams --- */

static bool read_id_ms(struct slice word, uint64_t *ms) {
    const char *dash = word.len ? memchr(word.ptr, '-', word.len) : NULL;
    return num_parse_uint64(word.ptr, dash ? (size_t)(dash - word.ptr) : word.len, ms);
}

/* XADD and XTRIM with no options but NOMKSTREAM, MAXLEN, MINID and LIMIT. */
static bool save_trimmed(const struct target *k, struct stream_saved *saved) {
    const struct stream *s = stream_of(k->e);
    uint64_t number;
    int at = 2 + slice_is(k->argv[2], "nomkstream");
    bool by_length = slice_is(k->argv[at], "maxlen");
    if (by_length || slice_is(k->argv[at], "minid")) {
        at++;
        if (at < k->argc && (slice_is(k->argv[at], "~") || slice_is(k->argv[at], "="))) at++;
        if (at == k->argc || !read_id_ms(k->argv[at++], &number)) return false;
        if (by_length)
            stream_saved_add_oldest(saved, s, number ? number - 1 : 0); /* XADD trims after it has added */
        else
            stream_saved_add_times(saved, s, 0, number);
        if (at < k->argc && slice_is(k->argv[at], "limit")) at += 2;
    }
    return at >= k->argc || slice_is(k->argv[at], "*") || read_id_ms(k->argv[at], &number);
}

static bool save_stream(const struct target *k, struct stream_saved *saved) {
    const struct stream *s = stream_of(k->e);
    uint64_t ms;
    switch (k->id) {
    case CMD_XADD:
    case CMD_XTRIM: return save_trimmed(k, saved);
    case CMD_XDEL:
        for (int i = 2; i < k->argc; i++) {
            if (!read_id_ms(k->argv[i], &ms)) return false;
            stream_saved_add_times(saved, s, ms, ms);
        }
        return true;
    case CMD_XACK:
    case CMD_XCLAIM:
    case CMD_XAUTOCLAIM: stream_saved_add_group(saved, s, k->argv[2]); return true;
    case CMD_XREADGROUP:
        for (int i = 3; i < k->arg; i++)
            if (slice_is(k->argv[i], "group")) return false;
        if (!slice_is(k->argv[1], "group")) return false;
        stream_saved_add_group(saved, s, k->argv[2]);
        return true;
    default: return false;
    }
}

static bool invert_stream(const struct target *k) {
    if (k->e->flags & ENTRY_STREAM_FLAGS) return false;
    struct stream_saved *saved = stream_saved_create(stream_of(k->e));
    bool is_saved = save_stream(k, saved);
    if (is_saved)
        add_plain_step(k, UNDO_STREAM)->saved = saved;
    else
        stream_saved_free(saved);
    return is_saved;
}

/* --- all types --- */

static bool invert(struct target *k) {
    if (entry_encoding(k->e) == ENC_HEAP) return invert_string(k);
    if (entry_encoding(k->e) != ENC_TREE || entry_elements_expire(k->e)) return false;
    switch (entry_type(k->e)) {
    case VALUE_LIST: return invert_list(k);
    case VALUE_ZSET: return invert_zset(k);
    case VALUE_HASH: return invert_hash(k);
    case VALUE_SET: return invert_set(k);
    case VALUE_STREAM: return invert_stream(k);
    default: return false;
    }
}

static bool changes_only_deadline(unsigned id) {
    return id == CMD_EXPIRE || id == CMD_PEXPIRE || id == CMD_EXPIREAT || id == CMD_PEXPIREAT ||
           id == CMD_PERSIST || id == CMD_GETEX;
}

static void save_key(void *owner, const struct key_use *use) {
    const struct call *call = owner;
    struct keyspace *ks = call->keyspace;
    struct slice name = call->argv[use->arg];
    struct database *db = keyspace_database(ks, use->db);
    if (ks->borrowed) db = ks->borrowed->database_of(ks->borrowed->owner, db, name);
    if (!use->writes || !trial_needs_steps(ks->trial, db, name)) return;
    const struct entry *e = database_find(db, name, hash_slice(&ks->secret, name)).entry;
    struct target k = {ks->trial, call->spec->id, call->argv, call->argc, use->arg, db, e, NULL};
    if (e && ks->expire_on_access && entry_due(e, ks->now_ms)) return; /* the log gets it when it expires */
    if (e && changes_only_deadline(k.id))
        add_plain_step(&k, UNDO_DEADLINE);
    else if (e == NULL || !invert(&k))
        trial_save_value(ks->trial, db, name, e);
}

void inverses_save(const struct call *call) {
    struct trial *t = call->keyspace->trial;
    const struct command_spec *spec = call->spec;
    bool deletes = spec->id == CMD_DEL || spec->id == CMD_UNLINK;
    t->keeps_deleted = deletes || changes_only_deadline(spec->id);
    t->notes_popped = false;
    if (deletes || (spec->acl & ACL_SCRIPTING)) return;
    if (!(spec->flags & (COMMAND_WRITE | COMMAND_MAY_REPLICATE))) return;
    command_each_key(&(struct command_words){spec, call->argv, call->argc, call->db->number},
                     call->keyspace->conf.databases, save_key, (void *)call);
}
