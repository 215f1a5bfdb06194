/* An excerpt stands in for a value at the coordinator. It has the value's type, the elements that commands
 * will take or ask for, and one more, so that it becomes empty only if the value does:
 *
 *      LMOVE a b LEFT RIGHT      a: [x y z … w]  ─►  [x ""]        b: [p q … r]  ─►  [""]
 *      RENAME a b                a: whole                          b: anything of its type
 *
 * An excerpt never replaces its value: the owner gets the pop or push, or what has overwritten the key. */
#include "server/transaction/needs.h"
#include "commands/command_ids.h"
#include "common/base/num.h"
#include "server/keyspace/rules.h"
#include "server/transaction/fields.h"
#include "server/types/hash/hash_deadlines.h"
#include "server/types/stream/stream_group.h"
#include "server/types/string/string.h"

#define ELEMENTS_MAX UINT32_MAX /* so that sums cannot overflow */

/* --- keys --- */

/* The database that the word names, or `otherwise`: the command then fails before it looks at a key. */
static int database_named(const struct keyspace *ks, struct slice word, int otherwise) {
    int64_t db;
    return num_parse_int64(word.ptr, word.len, &db) && db >= 0 && db < ks->conf.databases ? (int)db
                                                                                          : otherwise;
}

static int copy_destination(const struct keyspace *ks, const struct words *c) {
    int db = c->db;
    for (int i = 3; i + 1 < c->argc; i++)
        if (slice_is(c->argv[i], "db")) db = database_named(ks, c->argv[++i], db);
    return db;
}

void needs_each_key(const struct keyspace *ks, const struct words *c,
                    void (*visit)(void *owner, const struct key_use *use), void *owner) {
    const struct command_spec *spec = c->spec;
    struct key_refs keys;
    key_refs_init(&keys);
    if (command_keys(spec, c->argv, c->argc, &keys) != KEYS_OK && spec->id == CMD_PFMERGE)
        keys.refs[keys.count++] = (struct key_position){1, KEY_RW}; /* a destination alone */
    for (int i = 0; i < keys.count; i++) {
        struct key_use use = {c->db, keys.refs[i].pos, keys.refs[i].flags, false};
        use.writes = !(use.flags & KEY_RO) || spec->id == CMD_XREADGROUP;
        if (spec->id == CMD_COPY && use.arg == 2) use.db = copy_destination(ks, c);
        visit(owner, &use);
    }
    if (spec->id == CMD_MOVE)
        visit(owner, &(struct key_use){database_named(ks, c->argv[2], c->db), 1, KEY_OW, true});
    key_refs_deinit(&keys);
}

/* --- refusals --- */

static bool sorts_by_other_keys(const struct words *c) {
    for (int i = 2; i + 1 < c->argc; i++) {
        bool pattern = slice_is(c->argv[i], "by") || slice_is(c->argv[i], "get");
        if (pattern && memchr(c->argv[i + 1].ptr, '*', c->argv[i + 1].len)) return true;
        if (pattern || slice_is(c->argv[i], "store")) i++;
    }
    return false;
}

const char *needs_refusal(const struct words *c) {
    static const char not_allowed[] =
        "ERR not allowed across shards: a transaction with keys on several shards cannot contain commands "
        "for all keys, for the server or for the connection. Send them separately";
    const struct command_spec *spec = c->spec;
    switch (spec->id) {
    case CMD_PING:
    case CMD_ECHO:
    case CMD_SELECT:
    case CMD_WAIT:
    case CMD_CONFIG_GET: return NULL;
    case CMD_MIGRATE:
    case CMD_CLUSTERSCAN: return not_allowed;
    case CMD_SORT:
    case CMD_SORT_RO:
        return sorts_by_other_keys(c) ? "ERR undeclared key: SORT with BY or GET patterns must stay on one "
                                        "shard. Give its key, patterns and "
                                        "STORE destination a common {tag} or pin, and do not send it in a "
                                        "transaction or script across shards"
                                      : NULL;
    default: break;
    }
    if (spec->route_kind == ROUTE_KIND_SUBSCRIPTION || (spec->flags & COMMAND_INTERNAL)) return not_allowed;
    if (spec->key_spec_count) return NULL;
    bool is_refused =
        (spec->flags & (COMMAND_WRITE | COMMAND_ADMIN)) || (spec->acl & (ACL_KEYSPACE | ACL_CONNECTION));
    return is_refused ? not_allowed : NULL;
}

/* --- needs --- */

bool needs_is_push(const struct command_spec *spec) {
    return spec->id == CMD_LPUSH || spec->id == CMD_RPUSH || spec->id == CMD_LPUSHX || spec->id == CMD_RPUSHX;
}

bool needs_is_transfer(const struct command_spec *spec) {
    return spec->id == CMD_RENAME || spec->id == CMD_RENAMENX || spec->id == CMD_SMOVE;
}

static uint64_t count_at(const struct words *c, int arg) {
    uint64_t count;
    if (arg >= c->argc || !num_parse_uint64(c->argv[arg].ptr, c->argv[arg].len, &count)) return 1;
    return count < ELEMENTS_MAX ? count : ELEMENTS_MAX;
}

static void add_end(struct needs *needs, const struct words *c, int end_arg, uint64_t count) {
    bool first =
        end_arg < c->argc && (slice_is(c->argv[end_arg], "left") || slice_is(c->argv[end_arg], "min"));
    *(first ? &needs->first : &needs->last) += count;
}

/* numkeys key … END [COUNT n] */
static void add_multi_pop(struct needs *needs, const struct words *c, int numkeys_arg) {
    int end_arg = numkeys_arg + 1 + (int)count_at(c, numkeys_arg);
    add_end(needs, c, end_arg, count_at(c, end_arg + 2));
}

static void add_names(struct needs *needs, const struct words *c, int first_arg) {
    for (int i = first_arg; i < c->argc; i++)
        fields_put_bytes(&needs->names, c->argv[i]);
}

void needs_add(struct needs *needs, const struct words *c, const struct key_use *use) {
    switch (c->spec->id) {
    case CMD_BLPOP:
    case CMD_BZPOPMIN: needs->first++; break;
    case CMD_BRPOP:
    case CMD_BZPOPMAX: needs->last++; break;
    case CMD_LPOP:
    case CMD_ZPOPMIN: needs->first += count_at(c, 2); break;
    case CMD_RPOP:
    case CMD_ZPOPMAX: needs->last += count_at(c, 2); break;
    case CMD_LMPOP:
    case CMD_ZMPOP: add_multi_pop(needs, c, 1); break;
    case CMD_BLMPOP:
    case CMD_BZMPOP: add_multi_pop(needs, c, 2); break;
    case CMD_LMOVE:
    case CMD_BLMOVE: add_end(needs, c, 3, use->arg == 1); break;
    case CMD_RPOPLPUSH:
    case CMD_BRPOPLPUSH: needs->last += use->arg == 1; break;
    case CMD_SMOVE: add_names(needs, c, 3); break;
    case CMD_SADD:
    case CMD_SREM: add_names(needs, c, 2); break;
    case CMD_SINTERSTORE: needs->whole |= use->arg != 1; break;
    case CMD_DEL:
    case CMD_UNLINK:
    case CMD_EXPIRE:
    case CMD_PEXPIRE:
    case CMD_EXPIREAT:
    case CMD_PEXPIREAT:
    case CMD_PERSIST: break;
    case CMD_SET: needs->whole |= c->argc > 3; break; /* options may return or compare the value */
    default: needs->whole |= !(use->flags & KEY_OW) && !needs_is_push(c->spec);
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
