/* The default tracking mode (see tracking.h). A hook records the keys that tracking sessions read,
 * and a write-unit observer invalidates keys that change. An invalidation must never land in the middle of a
 * reply, so those for the running session are deferred to the end of the turn. */
#include "common/base/fields.h"
#include "common/base/mem.h"
#include "common/commands/across.h"
#include "common/commands/keys.h"
#include "server/memory/budget/budget.h"
#include "server/tracking/tracking_int.h"

#define EVICTED_MIN 1000 /* keys that a turn may evict, beyond the number it added */
#define FREED_MAX   500  /* entries of cleared tables that are freed per turn */

static struct slice id_of(const struct session *s) {
    return (struct slice){(const char *)&s->id, sizeof(s->id)};
}

struct tracker *tracker_of(const struct tracking *t, const struct session *s) {
    return unlikely(s->flags & SESSION_TRACKS) ? map_get(&t->by_id, id_of(s)) : NULL;
}

/* --- the readers of each key --- */

static bool still_tracks(void *owner, uint64_t id) {
    const struct tracking *t = owner;
    return map_get(&t->by_id, (struct slice){(const char *)&id, sizeof(id)}) != NULL;
}

static struct readers_table *table_of(struct tracking *t, struct slice key) {
    return &t->tables[hash_slice(&t->parts.keyspace->secret, key) % TRACKING_TABLES];
}

static void clear_tables(struct tracking *t) {
    for (unsigned i = 0; i < TRACKING_TABLES; i++)
        readers_clear(&t->tables[i], false);
    dependents_clear(t);
}

/* --- invalidation --- */

static void defer(struct tracking *t, struct tracker *to, struct slice key) {
    buf_append(&to->deferred, &key.len, sizeof(key.len));
    buf_append_slice(&to->deferred, key);
    if (!list_linked(&to->due)) list_append(&t->due_trackers, &to->due);
}

static void send_deferred(struct tracking *t, struct tracker *to) {
    struct buf waiting = to->deferred;
    const char *at = waiting.ptr, *end = at + waiting.len;
    to->deferred = (struct buf){0};
    while (at < end) {
        struct slice key;
        memcpy(&key.len, at, sizeof(key.len));
        key.ptr = at + sizeof(key.len);
        at = key.ptr + key.len;
        tracking_send(t, to, &key, 1);
    }
    buf_deinit(&waiting);
}

/* Notifies the readers of `key`; `by` is the id of the session that changed it, or 0. Messages that would go
 * to the running session, directly or by redirect, are deferred. `early` means that no reply has been
 * started, so nothing needs deferring. */
static void invalidate(struct tracking *t, struct slice key, uint64_t by, bool early) {
    struct readers *r = readers_take(table_of(t, key), key);
    const struct session *running = exec_running_session(t->parts.exec);
    if (r == NULL) return;
    for (uint32_t i = 0; i < r->count; i++) {
        const struct session *s = t->parts.session_by_id(t->parts.net, r->ids[i]);
        struct tracker *to = s ? tracker_of(t, s) : NULL;
        if (to == NULL || to->mode.broadcast || (to->mode.no_loop && s->id == by)) continue;
        bool is_running = running && (s == running || to->mode.redirect == running->id);
        if (is_running && !early)
            defer(t, to, key);
        else
            tracking_send(t, to, &key, 1);
    }
    readers_free(r);
}

static void announce(struct tracking *t, struct slice key, uint64_t by, bool early) {
    if (t->prefixes.count) prefixes_changed(t, key, by);
    if (t->readers.keys) invalidate(t, key, by, early);
}

/* The writer has not named these keys, so NOLOOP does not apply. */
static void announce_dependents(struct tracking *t, struct slice source, bool early) {
    struct buf keys = dependents_take(t, source);
    for (struct fields in = {.rest = buf_slice(&keys)}; in.rest.len;)
        announce(t, fields_bytes(&in), 0, early);
    buf_deinit(&keys);
}

/* --- observers --- */

/* Expiry and eviction are not attributed to the running session, so NOLOOP does not suppress them. */
static void changed(void *owner, const struct change *change) {
    struct tracking *t = owner;
    const struct session *running = exec_running_session(t->parts.exec);
    bool automatic = change->class & (NOTIFY_EXPIRED | NOTIFY_EVICTED);
    uint64_t by = running && !automatic ? running->id : 0;
    if (change->class & (NOTIFY_KEY_MISS | NOTIFY_NEW)) return;
    struct keyspace *ks = t->parts.keyspace;
    int64_t used = ks->account->used;
    size_t fresh = ks->fresh_bytes ? *ks->fresh_bytes : 0;
    bool early = (change->class & NOTIFY_EVICTED) && exec_current_call(t->parts.exec) == NULL;
    announce(t, change->key, by, early);
    if (unlikely(t->dependents.count != 0)) announce_dependents(t, change->key, early);
    /* Exempt the memory of these messages from maxmemory, or announcing an eviction would cause more
     * evictions. */
    if (change->class & NOTIFY_EVICTED && ks->account->used > used) {
        budget_book(ks->budget, ACCOUNT_BUFFERS, &t->message_bytes,
                    t->message_bytes + (size_t)(ks->account->used - used));
        /* Exempting them twice would look like free memory. */
        if (ks->fresh_bytes) *ks->fresh_bytes = fresh;
    }
}

static void emptied(void *owner) {
    ((struct tracking *)owner)->flushed = true;
}

static bool is_observed(void *owner) {
    return ((const struct tracking *)owner)->tracker_count > 0;
}

static void remember_keys(struct tracking *t, const struct call *call, const struct session *reader) {
    struct key_refs keys;
    key_refs_init(&keys);
    if (command_keys(call->spec, call->argv, call->argc, &keys) == KEYS_OK)
        for (int i = 0; i < keys.count; i++) {
            struct slice key = call->argv[keys.refs[i].pos];
            readers_add(table_of(t, key), key, reader->id);
        }
    key_refs_deinit(&keys);
}

/* Records the keys that a command read. Reads inside a script are attributed to the script's caller. */
static void after_command(void *owner, const struct call *call) {
    struct tracking *t = owner;
    const struct session *s = call->session;
    /* Any session counts, because a BCAST client may read on another connection. */
    if (unlikely(command_follows_links(call->spec)) && (call->spec->flags & COMMAND_READONLY))
        dependents_note_read(t, call);
    if (s->flags & SESSION_INTERNAL) s = exec_running_session(t->parts.exec);
    struct tracker *tracker = s ? tracker_of(t, s) : NULL;
    if (tracker == NULL || tracker->mode.broadcast) return;
    bool reads = (call->spec->flags & COMMAND_READONLY) && !(call->spec->acl & ACL_SCRIPTING);
    if (reads && tracking_mode_counts(&tracker->mode)) remember_keys(t, call, s);
    if (!(call->flags & CALL_IN_EXEC) && !(s->flags & SESSION_MULTI) && call->spec->parent != CMD_CLIENT &&
        !session_is_held(s)) /* a script that waits for the disk runs again */
        tracker->mode.caching = false;
}

/* A rejected command also consumes CLIENT CACHING: after CACHING NO, the next command must be tracked
 * again. */
static void after_rejection(void *owner, const struct call *call) {
    struct tracker *tracker = tracker_of(owner, call->session);
    if (tracker && !(call->session->flags & SESSION_MULTI) && !(call->flags & CALL_IN_EXEC))
        tracker->mode.caching = false;
}

static void session_gone(void *owner, struct session *s) {
    tracking_stop(owner, s);
}

void tracking_observe(struct tracking *t) {
    uint32_t wanted = t->tracker_count ? NOTIFY_ANY_CHANGE | NOTIFY_EXPIRED | NOTIFY_EVICTED : 0;
    if (wanted == t->changes.wanted) return;
    t->changes.wanted = wanted;
    unit_observers_changed(t->parts.keyspace);
    if (wanted == 0) clear_tables(t);
}

/* --- the end of a turn --- */

static size_t excess_keys(const struct tracking *t) {
    size_t max = (size_t)t->max_keys;
    return max && t->readers.keys > max ? t->readers.keys - max : 0;
}

/* While there are too many keys, evicts one from each table in round-robin order. */
static void enforce_limit(struct tracking *t) {
    size_t added = t->readers.keys > t->keys_before ? t->readers.keys - t->keys_before : 0;
    for (size_t left = EVICTED_MIN + added; left > 0 && excess_keys(t);) {
        struct readers_table *table = &t->tables[t->next_victim++ % TRACKING_TABLES];
        if (table->keys.count == 0) continue;
        struct slice key = readers_random_key(table);
        char *copy = mem_strndup(key.ptr, key.len);
        invalidate(t, (struct slice){copy, key.len}, 0, true);
        mem_free(copy);
        left--;
    }
    t->keys_before = t->readers.keys;
}

static void invalidate_all(struct tracking *t) {
    t->flushed = false;
    clear_tables(t);
    LIST_FOR(it, tmp, &t->trackers) {
        tracking_send(t, LIST_OWNER(it, struct tracker, all), NULL, 0);
    }
}

struct loss {
    struct tracking *tracking;
    bool (*is_lost)(void *owner, struct slice key);
    void *owner;
};

static bool invalidate_if_lost(void *arg, struct slice key, const struct readers *r) {
    const struct loss *loss = arg;
    if (loss->is_lost(loss->owner, key)) invalidate(loss->tracking, key, 0, false);
    return true;
}

/* BCAST clients are told to flush everything. Their keys cannot be listed, since they may also have cached
 * that a key does not exist. */
void tracking_keys_lost(struct tracking *t, bool (*is_lost)(void *owner, struct slice key), void *owner,
                        bool have_moved) {
    struct loss loss = {t, is_lost, owner};
    if (t->tracker_count == 0) return;
    for (unsigned i = 0; i < TRACKING_TABLES; i++)
        readers_each(&t->tables[i], invalidate_if_lost, &loss);
    LIST_EACH(struct tracker, tracker, &t->trackers, all) {
        if (tracker->mode.broadcast && !(have_moved && tracker->session->flags & SESSION_PROXY))
            tracking_send(t, tracker, NULL, 0);
    }
}

static int64_t next_due_us(void *self, const struct loop *loop) {
    const struct tracking *t = self;
    return t->readers.garbage || excess_keys(t) ? 0 : MODULE_IDLE;
}

/* Runs after the requests, and again after the background work, for the keys that expired. */
static void send_invalidations(void *self, struct loop *loop) {
    struct tracking *t = self;
    if (unlikely(t->readers.garbage != NULL)) readers_collect(&t->readers, FREED_MAX);
    if (likely(t->tracker_count == 0)) return;
    while (!list_empty(&t->due_trackers)) {
        struct tracker *to = LIST_OWNER(t->due_trackers.next, struct tracker, due);
        list_remove(&to->due);
        send_deferred(t, to);
    }
    if (!list_empty(&t->due_prefixes)) prefixes_flush(t);
    if (t->flushed) invalidate_all(t);
    enforce_limit(t);
}

void tracking_stop(struct tracking *t, struct session *s) {
    struct tracker *tracker = tracker_of(t, s);
    if (tracker == NULL) return;
    map_remove(&t->by_id, id_of(s));
    s->flags &= ~(uint64_t)SESSION_TRACKS;
    prefixes_leave(t, tracker);
    list_remove(&tracker->all);
    list_remove(&tracker->due);
    buf_deinit(&tracker->deferred);
    mem_free_sized(tracker, sizeof(*tracker));
    t->tracker_count--;
    tracking_observe(t);
}

/* --- create and destroy --- */

static const struct conf_option options[] = {
    CONF_OPT_INT64("tracking-table-max-keys", struct tracking, max_keys, 0, INT64_MAX, "1000000"),
};

struct tracking *tracking_create(void) {
    struct tracking *t = mem_zalloc(sizeof(*t));
    list_init(&t->trackers);
    list_init(&t->due_trackers);
    list_init(&t->due_prefixes);
    return t;
}

void tracking_start(struct tracking *t, const struct tracking_parts *parts) {
    t->parts = *parts;
    t->readers = (struct readers_pool){.tracks = still_tracks, .owner = t};
    uint64_t seed = rng_next(&parts->keyspace->rng);
    for (unsigned i = 0; i < TRACKING_TABLES; i++)
        readers_init(&t->tables[i], &t->readers, seed);
    map_init(&t->prefixes, rng_next(&parts->keyspace->rng));
    map_init(&t->dependents, t->prefixes.seed);
    map_init(&t->by_id, rng_next(&parts->keyspace->rng));
    t->changes = (struct unit_observer){.owner = t, .changed = changed, .emptied = emptied};
    exec_add_hook(parts->exec, &(struct exec_hook){HOOK_TRACKING, t, is_observed,
                                                   .on = {[EXEC_FINISHED] = after_command,
                                                          [EXEC_REFUSED] = after_rejection}});
    unit_observe(parts->keyspace, &t->changes);
}

void tracking_destroy(struct tracking **tracking) {
    struct tracking *t = *tracking;
    if (t->parts.keyspace) {
        clear_tables(t);
        readers_collect(&t->readers, SIZE_MAX);
        map_deinit(&t->prefixes);
        map_deinit(&t->by_id);
    }
    mem_free_sized(t, sizeof(*t));
    *tracking = NULL;
}

/* --- CLIENT LIST and INFO --- */

void tracking_describe(const struct tracking *t, const struct session *s, struct buf *out) {
    const struct tracker *tracker = tracker_of(t, s);
    if (tracker == NULL) return;
    buf_append_char(out, 't');
    if (tracker->mode.broken) buf_append_char(out, 'R');
    if (tracker->mode.broadcast) buf_append_char(out, 'B');
}

int64_t tracking_redirect(const struct tracking *t, const struct session *s) {
    const struct tracker *tracker = tracker_of(t, s);
    return tracker ? (int64_t)tracker->mode.redirect : -1;
}

size_t tracking_session_bytes(const struct tracking *t, const struct session *s) {
    const struct tracker *tracker = tracker_of(t, s);
    return tracker ? tracker->prefix_bytes : 0;
}

size_t tracking_clients(const struct tracking *t) {
    return t->tracker_count;
}

static void write_stats(struct buf *out, void *module) {
    const struct tracking *t = module;
    buf_printf(out, "tracking_total_keys:%zu\r\ntracking_total_items:%zu\r\ntracking_total_prefixes:%zu\r\n",
               t->readers.keys, t->readers.items, t->prefixes.count);
}

static void tracking_register_info(void *t, struct info_registry *registry) {
    static const struct info_section section = {"stats", "Stats", INFO_DEFAULT, INFO_RANK_STATS + 63,
                                                write_stats};
    info_register(registry, &section, t);
}

/* --- the module --- */

static void register_options(void *self, struct conf *conf) {
    conf_register(conf, options, CONF_COUNT(options), self, self);
}

static void bind_commands(void *self, struct exec *exec) {
    exec_bind(exec, tracking_bindings, self);
}

static void tick(void *self, struct loop *loop) {
    struct tracking *t = self;
    budget_book(t->parts.keyspace->budget, ACCOUNT_BUFFERS, &t->message_bytes, 0);
}

const struct module tracking_module = {
    .options = register_options,
    .bind = bind_commands,
    .info = tracking_register_info,
    .next_due_us = next_due_us,
    .step = {[STAGE_PROPAGATE] = send_invalidations,
             [STAGE_BACKGROUND] = send_invalidations,
             [STAGE_TICK] = tick},
    .session_gone = session_gone,
};
