/* Finds the keys and slots of a request (see lock_needs.h). This runs only while some lock is held. */
#include "server/exec/lock_needs.h"
#include "commands/command_ids.h"
#include "common/base/num.h"
#include "common/commands/keys.h"
#include "server/exec/exec.h"
#include "server/keyspace/request/watch.h"

#define KEPT_KEYS 1024 /* of room for the next request's */

static void need_key(struct lock_needs *needs, int db, struct slice name) {
    if (needs->key_count == needs->key_cap) {
        needs->key_cap = needs->key_cap ? needs->key_cap * 2 : 4;
        needs->keys = mem_realloc(needs->keys, needs->key_cap * sizeof(*needs->keys));
    }
    needs->keys[needs->key_count++] = (struct txn_key){db, name};
}

static void need_slot(struct lock_needs *needs, unsigned slot) {
    if (needs->slots == NULL) needs->slots = mem_zalloc(sizeof(*needs->slots));
    slot_set_add(needs->slots, slot);
}

/* A command as it will run. */
struct command {
    const struct pins *pins;
    int db;
    const struct command_spec *spec;
    const struct slice *argv;
    int argc;
};

static bool is_sort(const struct command_spec *spec) {
    return spec->id == CMD_SORT || spec->id == CMD_SORT_RO;
}

static void need_patterns(struct lock_needs *needs, const struct command *c) {
    for (int i = 3; i < c->argc; i++) {
        struct slice pattern = c->argv[i];
        const char *star = memchr(pattern.ptr, '*', pattern.len);
        if (star == NULL || !(slice_is(c->argv[i - 1], "by") || slice_is(c->argv[i - 1], "get"))) continue;
        int slot =
            pins_slot_of_start(c->pins, c->db, (struct slice){pattern.ptr, (size_t)(star - pattern.ptr)});
        if (slot < 0)
            needs->all = true;
        else
            need_slot(needs, (unsigned)slot);
    }
}

static bool may_change_any_key(const struct command *c) {
    switch (c->spec->id) {
    case CMD_FLUSHALL:
    case CMD_FLUSHDB:
    case CMD_SWAPDB:
    case CMD_CLUSTER_FLUSHSLOT: return true;
    case CMD_DEBUG:
        return slice_is(c->argv[1], "reload") || slice_is(c->argv[1], "loadaof") ||
               slice_is(c->argv[1], "populate");
    default: return false;
    }
}

static void need_argument(struct lock_needs *needs, const struct command *c, int at) {
    unsigned id = c->spec->id;
    if (c->spec->acl & ACL_SCRIPTING)
        need_slot(needs, pins_slot(c->pins, c->db, c->argv[at]));
    else
        need_key(needs, id == CMD_MOVE || id == CMD_COPY ? TXN_ANY_DB : c->db, c->argv[at]);
}

static void need_command(struct lock_needs *needs, const struct command *c) {
    const struct command_spec *spec = c->spec;
    needs->all |= may_change_any_key(c);
    if ((spec->key_spec_count == 0 && !spec->extractor) || (spec->flags & COMMAND_PUBSUB)) return;
    if (is_sort(spec)) need_patterns(needs, c);
    struct key_refs keys;
    key_refs_init(&keys);
    if (command_keys(spec, c->argv, c->argc, &keys) == KEYS_OK) {
        for (int i = 0; i < keys.count; i++)
            need_argument(needs, c, keys.refs[i].pos);
    } else if (spec->first_key > 0 && spec->first_key < c->argc) {
        need_argument(needs, c, spec->first_key); /* PFMERGE with a destination alone */
    }
    key_refs_deinit(&keys);
}

static bool need_watched_key(const void *needs, int db, struct slice name) {
    need_key((struct lock_needs *)needs, db, name);
    return false;
}

/* A watched key may belong to a transaction that has committed, and is not applied here yet. */
static void need_transaction(struct lock_needs *needs, const struct call *call, struct command *c) {
    const struct session *s = call->session;
    if (s->flags & (SESSION_DIRTY_EXEC | SESSION_DIRTY_CAS)) return;
    for (size_t i = 0; i < session_multi_count(s); i++) {
        int64_t db;
        c->spec = session_multi_at(s, i, &c->argv, &c->argc);
        need_command(needs, c);
        if (c->spec->id == CMD_SELECT && num_parse_int64(c->argv[1].ptr, c->argv[1].len, &db) && db >= 0 &&
            db < call->keyspace->conf.databases)
            c->db = (int)db;
    }
    watch_any(s, need_watched_key, needs);
}

void lock_needs_of(struct lock_needs *needs, const struct call *call) {
    struct command c = {&call->keyspace->pins, call->db->number, call->spec, call->argv, call->argc};
    if (needs->slots || needs->names || needs->key_cap > KEPT_KEYS) lock_needs_deinit(needs);
    needs->key_count = 0;
    needs->all = false;
    if (call->spec->id == CMD_EXEC)
        need_transaction(needs, call, &c);
    else
        need_command(needs, &c);
}

void lock_needs_keep(struct lock_needs *needs) {
    size_t bytes = 1;
    for (size_t i = 0; i < needs->key_count; i++)
        bytes += needs->keys[i].name.len;
    char *at = needs->names = mem_alloc(bytes);
    for (size_t i = 0; i < needs->key_count; i++) {
        struct slice *name = &needs->keys[i].name;
        name->ptr = memcpy(at, name->ptr, name->len);
        at += name->len;
    }
}

void lock_needs_deinit(struct lock_needs *needs) {
    mem_free(needs->keys);
    mem_free(needs->slots);
    mem_free(needs->names);
    *needs = (struct lock_needs){0};
}

static const struct txn_record *older(const struct txn_record *a, const struct txn_record *b) {
    return a == NULL || (b && b->since_ms < a->since_ms) ? b : a;
}

const struct txn_record *lock_needs_blocker(const struct lock_needs *needs, const struct keyspace *ks) {
    if (needs->all) return txn_record_next(ks, TXN_LOCK, NULL);
    const struct txn_record *oldest = needs->slots ? txn_oldest_lock_in(ks, needs->slots) : NULL;
    for (size_t i = 0; i < needs->key_count; i++)
        oldest = older(oldest, txn_lock_of(ks, needs->keys[i].db, needs->keys[i].name));
    return oldest;
}

const char *lock_needs_check_script(const struct call *call) {
    struct lock_needs needs = {0};
    lock_needs_of(&needs, call);
    bool locked = lock_needs_blocker(&needs, call->keyspace) != NULL;
    lock_needs_deinit(&needs);
    return locked ? "ERR undeclared key is locked by a transaction across shards. Pass it in KEYS, or give "
                    "it the "
                    "{tag} of a declared key"
                  : NULL;
}
