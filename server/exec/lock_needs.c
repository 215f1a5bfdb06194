/* Finds the keys and slots of a request (see lock_needs.h). This runs only while some lock is held. */
#include "server/exec/lock_needs.h"
#include "commands/command_ids.h"
#include "common/base/num.h"
#include "common/commands/across.h"
#include "common/commands/exec_conditions.h"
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
    struct lock_needs *needs;
    const struct keyspace *keyspace;
    struct command_words words;
};

static void need_pattern(const struct command *c, struct slice pattern) {
    pattern.len = (size_t)((const char *)memchr(pattern.ptr, '*', pattern.len) - pattern.ptr);
    int slot = pins_slot_of_start(&c->keyspace->pins, c->words.db, pattern);
    if (slot < 0)
        c->needs->all = true;
    else
        need_slot(c->needs, (unsigned)slot);
}

static bool may_change_any_key(const struct command_words *c) {
    if (c->spec->id != CMD_DEBUG) return c->spec->across->writes_all_keys;
    return slice_is(c->argv[1], "reload") || slice_is(c->argv[1], "loadaof") ||
           slice_is(c->argv[1], "populate");
}

static void need_use(void *owner, const struct key_use *use) {
    const struct command *c = owner;
    const struct command_spec *spec = c->words.spec;
    struct slice name = c->words.argv[use->arg];
    if (spec->across->unnamed == UNNAMED_LINKED || spec->across->unnamed == UNNAMED_SCRIPT)
        need_slot(c->needs, pins_slot(&c->keyspace->pins, use->db, name));
    else
        need_key(c->needs, spec->across->database_at ? TXN_ANY_DB : use->db, name);
}

static void need_command(struct command *c) {
    const struct command_words *words = &c->words;
    c->needs->all |= may_change_any_key(words);
    for (int at = 0; (at = command_next_pattern(words->spec, words->argv, words->argc, at)) != 0;)
        need_pattern(c, words->argv[at]);
    command_each_key(words, c->keyspace->conf.databases, need_use, c);
}

static bool need_watched_key(const void *needs, int db, struct slice name) {
    need_key((struct lock_needs *)needs, db, name);
    return false;
}

/* A watched key may belong to a transaction that has committed, and is not applied here yet. */
static void need_transaction(const struct call *call, struct command *c) {
    const struct session *s = call->session;
    struct command_words *words = &c->words;
    if (s->flags & (SESSION_DIRTY_EXEC | SESSION_DIRTY_CAS)) return;
    struct exec_condition condition;
    for (int arg = 1; exec_condition_next(call->argv, call->argc, &arg, &condition);)
        need_key(c->needs, words->db, call->argv[condition.key_arg]);
    for (size_t i = 0; i < session_multi_count(s); i++) {
        int64_t db;
        words->spec = session_multi_at(s, i, &words->argv, &words->argc);
        need_command(c);
        if (words->spec->id == CMD_SELECT && num_parse_int64(words->argv[1].ptr, words->argv[1].len, &db) &&
            db >= 0 && db < call->keyspace->conf.databases)
            words->db = (int)db;
    }
    watch_any(s, need_watched_key, c->needs);
}

void lock_needs_of(struct lock_needs *needs, const struct call *call) {
    struct command c = {needs, call->keyspace, {call->spec, call->argv, call->argc, call->db->number}};
    if (needs->slots || needs->names || needs->key_cap > KEPT_KEYS) lock_needs_deinit(needs);
    needs->key_count = 0;
    needs->all = false;
    if (call->spec->id == CMD_EXEC)
        need_transaction(call, &c);
    else
        need_command(&c);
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
