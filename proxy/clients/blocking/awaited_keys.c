/* Checks are sent from a timer, so that the invalidations of one turn cause one check, and none is sent from
 * within a connection that is closing. Each key is also checked once a second, because SWAPDB invalidates
 * nothing. A key without waiters is kept for a moment: a worker whose timeout has passed comes back at once.
 */
#include "proxy/clients/blocking/awaited_keys.h"
#include "common/base/map.h"
#include "common/base/mem.h"
#include "proxy/clients/routing/redirect.h"
#include "proxy/servers/tracking/tracking_conns.h"

#define PERIOD_US 1000000

struct awaited_keys {
    struct clients *clients;
    void (*checked)(struct awaited_key *key);
    struct map by_name;
    struct link all, due;
    struct io_timer timer;
    struct tracking_conns *conns; /* NULL while there are no keys */
    struct map_listener listener;
    uint64_t clock;
    int64_t tended_us;
};

uint64_t awaited_keys_now(struct awaited_keys *table) {
    return ++table->clock;
}

/* --- checks --- */

void awaited_key_recheck(struct awaited_key *key) {
    struct thread *t = key->table->clients->thread;
    if (key->is_checking || list_linked(&key->due) || list_empty(&key->waiters) || t->closing) return;
    list_append(&key->table->due, &key->due);
    io_timer_set(t->io, &key->table->timer, io_now_us(t->io));
}

static void mark_stale(struct awaited_key *key) {
    key->is_stale = true;
    awaited_key_recheck(key);
}

bool awaited_key_is_current(const struct awaited_key *key) {
    return !key->is_stale && !key->is_checking && !list_linked(&key->due);
}

static enum awaited_type type_of(struct slice reply) {
    if (slice_eq(reply, SLICE("+list\r\n"))) return AWAITED_LIST;
    if (slice_eq(reply, SLICE("+zset\r\n"))) return AWAITED_ZSET;
    return slice_eq(reply, SLICE("+stream\r\n")) ? AWAITED_STREAM : AWAITED_OTHER;
}

static void on_type(struct request *r) {
    struct awaited_key *key = r->owner;
    key->is_checking = false;
    if (r->reply.ptr[0] != '+') {
        key->is_stale = true; /* the periodic check tries again */
        return;
    }
    enum awaited_type type = type_of(buf_slice(&r->reply));
    key->checked_at = awaited_keys_now(key->table);
    if (key->was_stale || type != key->type) key->changed_at = key->checked_at;
    key->type = type;
    if (key->is_stale) awaited_key_recheck(key);
    key->table->checked(key);
}

static void on_checks_due(struct io_timer *timer) {
    struct awaited_keys *table = LIST_OWNER(timer, struct awaited_keys, timer);
    while (!list_empty(&table->due)) {
        struct awaited_key *key = LIST_OWNER(table->due.next, struct awaited_key, due);
        list_remove(&key->due);
        key->is_checking = true;
        key->was_stale = key->is_stale;
        key->is_stale = false;
        redirect_send(table->clients, request_new(table->clients->thread, NULL, on_type, key), key->db,
                      table->conns->number, (struct slice[]){SLICE("TYPE"), buf_slice(&key->name)}, 2);
    }
}

/* --- what makes keys stale --- */

/* NULL means the keys of all servers. */
static void mark_keys_of(struct awaited_keys *table, const struct upstream *u) {
    struct servers *s = table->clients->servers;
    LIST_FOR(at, next, &table->all) {
        struct awaited_key *key = LIST_OWNER(at, struct awaited_key, all);
        if (u == NULL || servers_owner(s, router_key_place(&s->router, key->db, buf_slice(&key->name))) == u)
            mark_stale(key);
    }
}

static void on_invalidated(struct tracking_conns *tc, struct slice push) {
    struct awaited_keys *table = tc->owner;
    const char *at = push.ptr, *end = push.ptr + push.len;
    struct resp_token token;
    for (int i = 0; i < 3; i++) /* skip the push header, "invalidate" and the array header */
        if (!resp_token_next(&at, end, &token)) return;
    if (token.null) mark_keys_of(table, NULL);
    while (resp_token_next(&at, end, &token))
        for (struct awaited_key *key = map_get(&table->by_name, token.text); key; key = key->other_db)
            mark_stale(key);
}

static void on_invalidations_lost(struct tracking_conns *tc, const struct upstream *u) {
    mark_keys_of(tc->owner, u);
}

static void on_slots_moved(struct tracking_conns *tc, const struct slot_set *slots) {
    mark_keys_of(tc->owner, NULL);
}

static void on_settled(struct tracking_conns *tc) {}

static const struct tracking_conns_ops conns_ops = {on_invalidated, on_invalidations_lost, on_slots_moved,
                                                    on_settled};

static void on_map_changed(struct map_listener *l, const struct topology *old, const struct topology *now) {
    mark_keys_of(LIST_OWNER(l, struct awaited_keys, listener), NULL);
}

/* --- the table --- */

static struct awaited_key *add_key(struct awaited_keys *table, int db, struct slice name) {
    struct awaited_key *key = mem_zalloc(sizeof(*key));
    key->table = table;
    key->db = db;
    key->is_stale = true;
    buf_append_slice(&key->name, name);
    list_init(&key->waiters);
    list_init(&key->due);
    list_append(&table->all, &key->all);
    key->other_db = map_put(&table->by_name, name, key);
    if (table->conns == NULL) {
        table->conns = tracking_conns_create(table->clients->servers, &conns_ops, table, true, NULL, 0);
        tracking_conns_is_ready(table->conns); /* opens the invalidation connections */
    }
    return key;
}

static void remove_key(struct awaited_key *key) {
    struct map *by_name = &key->table->by_name;
    struct slice name = buf_slice(&key->name);
    struct awaited_key *first = map_remove(by_name, name), **at = &first;
    while (*at != key)
        at = &(*at)->other_db;
    *at = key->other_db;
    if (first) map_put(by_name, name, first);
    list_remove(&key->all);
    list_remove(&key->due);
    buf_deinit(&key->name);
    mem_free_sized(key, sizeof(*key));
}

struct awaited_key *awaited_keys_join(struct awaited_keys *table, int db, struct slice name,
                                      struct link *link) {
    struct awaited_key *key = map_get(&table->by_name, name);
    while (key && key->db != db)
        key = key->other_db;
    if (key == NULL) key = add_key(table, db, name);
    list_append(&key->waiters, link);
    key->was_used = true;
    if (key->is_stale) awaited_key_recheck(key);
    return key;
}

void awaited_keys_tend(struct awaited_keys *table, int64_t now_us) {
    if (table->conns == NULL || now_us - table->tended_us < PERIOD_US) return;
    table->tended_us = now_us;
    LIST_FOR(at, next, &table->all) {
        struct awaited_key *key = LIST_OWNER(at, struct awaited_key, all);
        bool was_used = key->was_used;
        key->was_used = !list_empty(&key->waiters);
        if (key->was_used)
            awaited_key_recheck(key);
        else if (!was_used && !key->is_checking)
            remove_key(key);
    }
    map_shrink(&table->by_name);
    if (list_empty(&table->all)) tracking_conns_release(&table->conns);
}

/* --- lifecycle --- */

struct awaited_keys *awaited_keys_create(struct clients *clients, void (*checked)(struct awaited_key *key)) {
    struct awaited_keys *table = mem_zalloc(sizeof(*table));
    table->clients = clients;
    table->checked = checked;
    map_init(&table->by_name, (uint64_t)(uintptr_t)table ^ (uint64_t)io_wall_us(clients->thread->io));
    list_init(&table->all);
    list_init(&table->due);
    io_timer_init(&table->timer, on_checks_due);
    table->listener.changed = on_map_changed;
    servers_listen(clients->servers, &table->listener);
    return table;
}

void awaited_keys_close(struct awaited_keys *table) {
    io_timer_cancel(table->clients->thread->io, &table->timer);
    tracking_conns_release(&table->conns);
}

void awaited_keys_destroy(struct awaited_keys **awaited) {
    struct awaited_keys *table = *awaited;
    *awaited = NULL;
    LIST_FOR(at, next, &table->all) remove_key(LIST_OWNER(at, struct awaited_key, all));
    list_remove(&table->listener.link);
    map_deinit(&table->by_name);
    mem_free_sized(table, sizeof(*table));
}
