/* See admission.h. */
#include "server/coordination/transaction/admission.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/base/split.h"
#include "server/cluster/homes.h"
#include "server/coordination/transaction/message.h"
#include "server/exec/inner.h"
#include "server/keyspace/request/watch.h"
#include <inttypes.h>

#define TOKEN_PREFIX "watcher:"
#define OLD_REPLICA_ERROR                                                                                    \
    "CROSSSLOT The keys are on several shards, and one of these has a replica of an older release, whose "   \
    "promotion could leave half a transaction. Upgrade all replicas. Nothing was executed"
#define RUN_CHARS 16 /* of the run id, which tells this process's client ids from those of others */

/* --- keys --- */

void key_fields_put(struct buf *fields, const struct txn_key *keys, size_t count) {
    for (size_t i = 0; i < count; i++) {
        fields_put_number(fields, (uint64_t)keys[i].db);
        fields_put_bytes(fields, keys[i].name);
    }
}

bool key_list_index(struct key_list *list, const struct keyspace *ks) {
    struct fields r = {.rest = buf_slice(&list->fields)};
    size_t capacity = 0;
    for (list->count = 0; r.rest.len; list->count++) {
        uint64_t db = fields_number(&r, UINT64_MAX);
        if (db >= (uint64_t)ks->conf.databases) return false;
        if (list->count == capacity) {
            capacity = capacity ? 4 * capacity : 4;
            list->keys = mem_realloc(list->keys, capacity * sizeof(*list->keys));
        }
        list->keys[list->count] = (struct txn_key){(int)db, fields_bytes(&r)};
    }
    return !r.damaged;
}

size_t key_list_memory(const struct key_list *list) {
    return buf_memory(&list->fields) + (list->keys ? mem_usable(list->keys) : 0);
}

void key_list_deinit(struct key_list *list) {
    buf_deinit(&list->fields);
    mem_free(list->keys);
    *list = (struct key_list){0};
}

bool key_list_has_lock(const struct key_list *list, const struct keyspace *ks) {
    for (size_t i = 0; i < list->count; i++)
        if (txn_lock_of(ks, list->keys[i].db, list->keys[i].name)) return true;
    return false;
}

enum link_span key_list_link_span(const struct key_list *list, struct keyspace *ks) {
    enum link_span widest = LINKS_NONE;
    for (size_t i = 0; i < list->count; i++) {
        enum link_span span = linked_keys_span(ks, list->keys[i].db, list->keys[i].name);
        if (span > widest) widest = span;
    }
    return widest;
}

bool admission_owns_keys(struct keyspace *ks, const struct key_list *list) {
    for (size_t i = 0; i < list->count; i++) {
        const struct txn_key *key = &list->keys[i];
        if (!keyspace_serves_slot(ks, database_slot(keyspace_database(ks, key->db), key->name))) return false;
    }
    return true;
}

bool admission_may_search(const struct transaction_parts *parts, uint64_t map_epoch) {
    const struct keyspace *ks = parts->keyspace;
    uint16_t own_shard;
    const struct slot_map *map = cluster_map(parts->cluster, &own_shard);
    for (unsigned slot = 0; ks->slots_moving && slot < SLOTS_COUNT; slot++)
        if (map->owner[slot] == own_shard && !keyspace_serves_slot(ks, slot)) return false;
    return map->epoch == map_epoch && !ks->pins_changing;
}

bool admission_may_coordinate(const struct transaction_parts *parts, const struct record_group *group,
                              const struct txn_key *keys, size_t count, struct buf *error) {
    const struct confinement *c = &cluster_homes(parts->cluster)->confinement;
    for (size_t i = 0; i < count; i++) {
        const struct pin *pin =
            confinement_excluding(c, confinement_site_of_group(group), keys[i].db, keys[i].name);
        if (pin == NULL) continue;
        buf_clear(error);
        confinement_print_refusal(c, pin, error);
        return false;
    }
    return true;
}

/* --- gates --- */

/* A replica that is not linked cannot be asked. */
static bool has_replica_without_records(const struct transaction_parts *parts) {
    const struct replicas *r = &parts->repl->replicas;
    LIST_EACH(const struct replica, replica, &r->all, link) {
        if (!replica->keeps_transactions && replica->state != REPLICA_HANDSHAKE &&
            r->counts(r->counts_owner, replica))
            return true;
    }
    return false;
}

/* The gates judge by a call's flags, so any command without keys can stand for the transaction. */
const char *admission_refuses_writes(const struct transaction_parts *parts, bool needs_memory) {
    if (has_replica_without_records(parts)) return OLD_REPLICA_ERROR;
    struct session session;
    session_init(&session, 0, keyspace_database(parts->keyspace, 0), parts->pool, NULL, SESSION_INTERNAL);
    struct call call = {.spec = command_by_id(CMD_TIME),
                        .argv = &SLICE("TIME"),
                        .argc = 1,
                        .command_flags = COMMAND_WRITE | (needs_memory ? COMMAND_DENYOOM : 0),
                        .session = &session,
                        .reply = &session.reply,
                        .keyspace = parts->keyspace,
                        .db = session.db,
                        .now_ms = parts->keyspace->now_ms};
    enum hook_rank gate;
    const char *error = exec_ask_gates(parts->exec, &call, HOOK_NONE, &gate);
    session_deinit(&session);
    return error;
}

/* --- watchers --- */

void watcher_token_put(struct buf *out, const struct guard *g, const struct session *s) {
    buf_printf(out, TOKEN_PREFIX "%" PRIu64 ":%.*s:%s", s->id, RUN_CHARS, g->parts.run_id, g->group->name);
}

bool watcher_next(struct slice *tokens, struct slice *token) {
    while (tokens->len)
        if ((*token = slice_take_until(tokens, ' ')).len) return true;
    return false;
}

struct watcher {
    int64_t id;
    struct slice run, group;
};

static struct watcher parse_token(struct slice token) {
    struct watcher w = {0};
    struct slice prefix = slice_take_until(&token, ':'), id = slice_take_until(&token, ':');
    w.run = slice_take_until(&token, ':');
    bool valid = slice_eq(prefix, SLICE("watcher")) && num_parse_int64(id.ptr, id.len, &w.id);
    w.group = valid && record_is_name(token) ? token : SLICE("");
    return w;
}

struct slice watcher_group(struct slice token) {
    return parse_token(token).group;
}

/* Finds the next token of this group. *session is NULL if its connection is gone. */
static bool next_local(const struct transaction_parts *parts, struct slice *tokens,
                       const struct session **session) {
    const struct guard *g = parts->guard;
    for (struct slice token; watcher_next(tokens, &token);) {
        struct watcher w = parse_token(token);
        if (!slice_eq(w.group, slice_of(g->group->name))) continue;
        bool same_run = slice_eq(w.run, (struct slice){g->parts.run_id, RUN_CHARS});
        *session = same_run ? parts->session_by_id(parts->net, (uint64_t)w.id) : NULL;
        return true;
    }
    return false;
}

static bool put_watched_key(const void *owner, int db_index, struct slice name) {
    struct buf *const *fields = owner;
    key_fields_put(*fields, &(struct txn_key){db_index, name}, 1);
    return false;
}

void watchers_put_keys(const struct transaction_parts *parts, struct slice tokens, struct buf *fields) {
    for (const struct session *s; next_local(parts, &tokens, &s);)
        if (s) watch_any(s, put_watched_key, &fields);
}

bool watchers_saw_change(const struct transaction_parts *parts, struct slice tokens) {
    for (const struct session *s; next_local(parts, &tokens, &s);)
        if (s == NULL || list_empty(&s->watches) || (s->flags & SESSION_DIRTY_CAS) ||
            watch_any_due(parts->keyspace, s))
            return true;
    return false;
}
