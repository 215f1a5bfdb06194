/* An excerpt stands in for a value at the coordinator. It has the value's type, the elements that commands
 * will take or ask for, and one more, so that it becomes empty only if the value does:
 *
 *      LMOVE a b LEFT RIGHT      a: [x y z … w]  ─►  [x ""]        b: [p q … r]  ─►  [""]
 *      RENAME a b                a: whole                          b: anything of its type
 *
 * An excerpt never replaces its value: the owner gets the pop or push, or what has overwritten the key. */
#include "server/transaction/needs.h"
#include "common/base/num.h"
#include "server/keyspace/rules.h"
#include "server/transaction/fields.h"
#include "server/types/hash/hash_deadlines.h"
#include "server/types/stream/stream_group.h"
#include "server/types/string/string.h"

#define ELEMENTS_MAX UINT32_MAX /* so that sums cannot overflow */

/* --- refusals --- */

const char *needs_refusal(const struct command_words *c) {
    static const char not_allowed[] =
        "ERR not allowed across shards: a transaction with keys on several shards cannot contain commands "
        "for all keys, for the server or for the connection. Send them separately";
    const struct command_spec *spec = c->spec;
    if (spec->across->allowed) return NULL;
    if (spec->across->refused) return not_allowed;
    if (command_next_pattern(spec, c->argv, c->argc, 0))
        return "ERR undeclared key: SORT with BY or GET patterns must stay on one shard. Give its key, "
               "patterns "
               "and STORE destination a common {tag} or pin, and do not send it in a transaction or script "
               "across shards";
    if (spec->route_kind == ROUTE_KIND_SUBSCRIPTION || (spec->flags & COMMAND_INTERNAL)) return not_allowed;
    if (spec->key_spec_count) return NULL;
    bool is_refused =
        (spec->flags & (COMMAND_WRITE | COMMAND_ADMIN)) || (spec->acl & (ACL_KEYSPACE | ACL_CONNECTION));
    return is_refused ? not_allowed : NULL;
}

/* --- needs --- */

/* The argument's index, or argc if the call lacks it. */
static int index_of(struct argument_ref ref, const struct command_words *c, const struct key_use *use) {
    int index = ref.at + (ref.from_last_key ? use->last_key_arg : 0);
    return ref.at && index < c->argc ? index : c->argc;
}

/* A count that is no number makes the command fail, so any will do. */
static uint64_t count_of(const struct command_words *c, const struct key_use *use) {
    int at = index_of(use->need->count, c, use);
    uint64_t count;
    if (at == c->argc || !num_parse_uint64(c->argv[at].ptr, c->argv[at].len, &count)) return 1;
    return count < ELEMENTS_MAX ? count : ELEMENTS_MAX;
}

void needs_add(struct needs *needs, const struct command_words *c, const struct key_use *use) {
    int at = index_of(use->need->argument, c, use);
    switch (use->need->kind) {
    case NEED_DEFAULT: needs->whole |= !use->overwrites; break;
    case NEED_NOTHING:
    case NEED_DEADLINE: break;
    case NEED_FIRST: needs->first += count_of(c, use); break;
    case NEED_LAST: needs->last += count_of(c, use); break;
    case NEED_END:
        if (at < c->argc && slice_is(c->argv[at], use->need->first_word))
            needs->first += count_of(c, use);
        else
            needs->last += count_of(c, use);
        break;
    case NEED_MEMBERS:
        for (; at < c->argc; at++)
            fields_put_bytes(&needs->names, c->argv[at]);
        break;
    }
}

/* --- excerpts --- */

struct excerpt {
    const struct keyspace *keyspace;
    struct entry *entry;
};

static bool add_element(void *arg, struct slice element) {
    struct excerpt *x = arg;
    struct list_rules rules = keyspace_list_rules(x->keyspace);
    x->entry = list_push(x->entry, &element, 1, false, &rules);
    return true;
}

static struct entry *list_excerpt(struct excerpt x, const struct needs *needs, const struct entry *e) {
    size_t count = list_count(e);
    if (count <= needs->first + needs->last) return NULL;
    x.entry = list_create(entry_key(e));
    if (needs->first) list_range(e, 0, needs->first, false, add_element, &x);
    add_element(&x, SLICE(""));
    if (needs->last) list_range(e, count - needs->last, needs->last, false, add_element, &x);
    return x.entry;
}

static void add_scored(void *arg, struct slice member, double score) {
    struct excerpt *x = arg;
    struct zset_rules rules = keyspace_zset_rules(x->keyspace);
    struct zset_added added;
    x->entry = zset_add(x->entry, &(struct zset_pair){member, score}, 1, 0, &rules, &added);
}

static struct entry *zset_excerpt(struct excerpt x, const struct needs *needs, const struct entry *e) {
    struct zset_rules rules = keyspace_zset_rules(x.keyspace);
    size_t count = zset_count(e);
    if (count <= needs->first + needs->last) return NULL;
    x.entry = zset_create(entry_key(e), needs->first + needs->last + 1, 0, &rules);
    zset_range(e, 0, needs->first + 1, false, add_scored, &x);
    if (needs->last) zset_range(e, count - needs->last, needs->last, false, add_scored, &x);
    return x.entry;
}

static size_t add_member(struct excerpt *x, struct slice member) {
    struct set_rules rules = keyspace_set_rules(x->keyspace);
    size_t added = 0;
    x->entry = set_add(x->entry, &member, 1, &rules, &added);
    return added;
}

static struct entry *set_excerpt(struct excerpt x, const struct needs *needs, const struct entry *e) {
    struct set_rules rules = keyspace_set_rules(x.keyspace);
    x.entry = set_create(entry_key(e), ENC_LISTPACK, &rules);
    for (struct fields names = {buf_slice(&needs->names), false}; names.rest.len;) {
        struct slice name = fields_bytes(&names);
        if (set_has(e, name)) add_member(&x, name);
    }
    struct set_walk walk;
    struct set_group g;
    for (set_walk_begin(&walk, e); set_walk_next(&walk, &g);)
        for (size_t i = 0; i < g.count; i++)
            if (add_member(&x, g.member[i])) return x.entry;
    return x.entry;
}

static struct entry *stream_excerpt(const struct needs *needs, const struct entry *e) {
    struct entry *excerpt = stream_create(entry_key(e));
    for (struct fields names = {buf_slice(&needs->names), false}; names.rest.len;) {
        struct slice name = fields_bytes(&names);
        if (stream_group_find(stream_of(e), name) && !stream_group_find(stream_of(excerpt), name))
            stream_group_create(stream_of(excerpt), name, STREAM_ID_MIN, 0);
    }
    return excerpt;
}

static struct entry *hash_excerpt(const struct keyspace *ks, const struct entry *e) {
    struct hash_rules rules = keyspace_hash_rules(ks);
    if (hash_maybe_due(e, ks->now_ms)) return NULL; /* the key may go with its expired fields */
    return hash_create(entry_key(e), (struct slice[]){SLICE(""), SLICE("")}, 1, &rules);
}

struct entry *needs_excerpt(const struct keyspace *ks, const struct needs *needs, const struct entry *e) {
    struct excerpt x = {ks, NULL};
    if (needs->whole) return NULL;
    switch (entry_type(e)) {
    case VALUE_STRING: return string_create(entry_key(e), SLICE(""), ENTRY_NO_DEADLINE);
    case VALUE_LIST: return list_excerpt(x, needs, e);
    case VALUE_SET: return set_excerpt(x, needs, e);
    case VALUE_ZSET: return zset_excerpt(x, needs, e);
    case VALUE_HASH: return hash_excerpt(ks, e);
    case VALUE_STREAM: return stream_excerpt(needs, e);
    case VALUE_TYPES: break;
    }
    return NULL;
}
