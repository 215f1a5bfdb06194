/* Checks are sent from a timer, so that the invalidations of one turn cause one check, and none is sent from
 * within a connection that is closing. Each key is also checked once a second: SWAPDB invalidates nothing,
 * and neither does a pending entry that becomes idle. A key without waiters is kept for a moment, because a
 * worker comes back at once. */
#include "proxy/features/blocking/awaited_keys.h"
#include "common/base/map.h"
#include "common/base/mem.h"
#include "proxy/ordering/redirect.h"
#include "proxy/servers/tracking/tracking_conns.h"

#define RETRY_US      50000   /* after a check has failed */
#define BELIEVED_US   100000  /* so long a count that nothing keeps current still wakes a new waiter */
#define ESTIMATE_MAX  1000000 /* of a group's unknown lag */
#define CLAIMS_LISTED "16"

enum { REPLY_MAIN, REPLY_GROUPS, REPLY_PENDING, REPLIES };

struct awaited_keys {
    struct clients *clients;
    void (*checked)(void *owner, struct awaited_key *key);
    void *owner;
    struct map by_name;
    struct link all;
    struct tracking_conns *conns; /* NULL while there are no keys */
    struct map_listener listener;
    uint64_t clock;
};

uint64_t awaited_keys_now(struct awaited_keys *table) {
    return ++table->clock;
}

static int64_t now_us_of(const struct awaited_key *key) {
    return io_now_us(key->table->clients->thread->io);
}

/* --- when to check --- */

void awaited_key_check(struct awaited_key *key, int64_t delay_us) {
    struct thread *t = key->table->clients->thread;
    if (key->unanswered || key->sleepers == 0 || t->closing) return;
    int64_t due_us = io_now_us(t->io) + (key->has_failed ? RETRY_US : key->is_stale ? 0 : delay_us);
    if (!io_timer_is_set(&key->timer) || due_us < key->timer.due_us) io_timer_set(t->io, &key->timer, due_us);
}

void awaited_key_refresh(struct awaited_key *key) {
    if (key->is_stale) awaited_key_check(key, 0);
}

static void mark_stale(struct awaited_key *key) {
    key->is_stale = true;
    awaited_key_refresh(key);
}

static uint64_t subtract(uint64_t a, uint64_t b) {
    return a > b ? a - b : 0;
}

void awaited_key_spend(struct awaited_key *key, uint64_t elements) {
    key->count = subtract(key->count, elements);
    key->spent += elements; /* the check in flight may still count them */
    mark_stale(key);
}

/* Without a newer check, the next one waits for a change. So a count that no try confirms, as of a pending
 * entry that was deleted, causes no loop. */
void awaited_key_found_empty(struct awaited_key *key, uint64_t tried_at) {
    if (key->checked_at < tried_at && key->unanswered == 0)
        key->count = 0;
    else
        awaited_key_spend(key, BLOCKING_TAKES_ALL);
}

/* --- reading the replies --- */

static bool read_last_entry(struct slice reply, struct entry_id *id) {
    struct slice entry = {0}, first = {0};
    return resp_next_element(reply, &entry) && resp_next_element(entry, &first) &&
           entry_id_parse(resp_first_token(first).text, id);
}

/* The ids decide whether the group has entries to read. Its lag only says how many, and may be unknown or
 * wrong. An unknown one is estimated higher for as long as entries are left. */
static uint64_t count_for_group(struct awaited_key *key) {
    struct slice group = {0};
    while (resp_next_element(buf_slice(&key->replies[REPLY_GROUPS]), &group)) {
        if (!slice_eq(resp_field(group, "name").text, key->subject.group)) continue;
        struct entry_id delivered;
        struct resp_token lag = resp_field(group, "lag");
        entry_id_parse(resp_field(group, "last-delivered-id").text, &delivered);
        if (!entry_id_is_after(key->last_entry, delivered)) return 0;
        if (!lag.null && lag.count > 0) return (uint64_t)lag.count;
        key->estimate = key->estimate < ESTIMATE_MAX ? 2 * key->estimate + 1 : key->estimate;
        return key->estimate;
    }
    key->is_refused = true;
    return 0;
}

static uint64_t read_count(struct awaited_key *key) {
    struct slice reply = buf_slice(&key->replies[REPLY_MAIN]),
                 pending = buf_slice(&key->replies[REPLY_PENDING]);
    if (key->is_denied) return resp_first_token(reply).count ? ESTIMATE_MAX : 0;
    if (key->subject.kind == BLOCKING_LIST || key->subject.kind == BLOCKING_ZSET)
        return (uint64_t)resp_first_token(reply).count;
    bool has_entries = read_last_entry(reply, &key->last_entry);
    if (key->subject.kind == BLOCKING_STREAM) return has_entries;
    return count_for_group(key) + (pending.len ? (uint64_t)resp_first_token(pending).count : 0);
}

/* Returns the first error that says nothing about the key, or NULL. */
static const struct buf *find_failure(const struct awaited_key *key, bool *is_refused) {
    for (const struct buf *reply = key->replies; reply < key->replies + REPLIES; reply++) {
        struct slice text = buf_slice(reply);
        if (resp_is_error(text, ERROR_WRONGTYPE) || resp_is_error(text, ERROR_NOGROUP) ||
            resp_is_error(text, ERROR_NO_KEY))
            *is_refused = true;
        else if (text.len && text.ptr[0] == '-')
            return reply;
    }
    return NULL;
}

static void end_check(struct awaited_key *key) {
    bool is_refused = false;
    const struct buf *failure = find_failure(key, &is_refused);
    key->has_failed = failure != NULL;
    if (failure) {
        key->is_denied |=
            key->subject.kind != BLOCKING_STREAM && resp_is_error(buf_slice(failure), ERROR_NOPERM);
        key->count = 0;
        key->is_stale = true;
    } else {
        key->asked_at = key->sent_at;
        key->checked_at = awaited_keys_now(key->table);
        key->checked_us = now_us_of(key);
        key->is_refused = is_refused;
        key->last_entry = (struct entry_id){0};
        key->reported = is_refused ? 0 : read_count(key);
        if (key->reported == 0) key->estimate = 0;
        key->count = subtract(key->reported, key->spent);
    }
    for (int i = 0; i < REPLIES; i++)
        buf_deinit(&key->replies[i]);
    if (failure == NULL) key->table->checked(key->table->owner, key);
    awaited_key_refresh(key);
}

static void on_reply(struct request *r) {
    struct awaited_key *key = r->owner;
    buf_append_slice(&key->replies[r->part], buf_slice(&r->reply));
    if (--key->unanswered == 0) end_check(key);
}

/* --- sending a check --- */

static void ask(struct awaited_key *key, unsigned reply, const struct slice *words, int count) {
    struct clients *c = key->table->clients;
    struct request *r = request_new(c->thread, NULL, on_reply, key);
    r->part = reply;
    r->place = router_key_place(&c->servers->router, key->subject.db, key->subject.name);
    key->unanswered++;
    redirect_send(c, r, key->subject.db, key->table->conns->number, words, count);
}

static void on_check_due(struct io_timer *timer) {
    struct awaited_key *key = LIST_OWNER(timer, struct awaited_key, timer);
    const struct awaited_subject *s = &key->subject;
    if (key->sleepers == 0) return;
    key->is_stale = false;
    key->spent = 0;
    key->sent_at = awaited_keys_now(key->table);
    if (key->is_denied) {
        ask(key, REPLY_MAIN, (struct slice[]){SLICE("EXISTS"), s->name}, 2);
        return;
    }
    if (s->kind == BLOCKING_LIST || s->kind == BLOCKING_ZSET)
        ask(key, REPLY_MAIN,
            (struct slice[]){s->kind == BLOCKING_LIST ? SLICE("LLEN") : SLICE("ZCARD"), s->name}, 2);
    else
        ask(key, REPLY_MAIN,
            (struct slice[]){SLICE("XREVRANGE"), s->name, SLICE("+"), SLICE("-"), SLICE("COUNT"), SLICE("1")},
            6);
    if (s->kind == BLOCKING_GROUP)
        ask(key, REPLY_GROUPS, (struct slice[]){SLICE("XINFO"), SLICE("GROUPS"), s->name}, 3);
    if (s->claim_idle.len)
        ask(key, REPLY_PENDING,
            (struct slice[]){SLICE("XPENDING"), s->name, s->group, SLICE("IDLE"), s->claim_idle, SLICE("-"),
                             SLICE("+"), SLICE(CLAIMS_LISTED)},
            8);
}

/* --- what makes keys stale --- */

/* NULL means the keys of all servers. */
static void mark_keys_of(struct awaited_keys *table, const struct upstream *u) {
    struct servers *s = table->clients->servers;
    LIST_EACH(struct awaited_key, key, &table->all, all) {
        if (u == NULL ||
            servers_owner(s, router_key_place(&s->router, key->subject.db, key->subject.name)) == u)
            mark_stale(key);
    }
}

static void on_invalidated(struct tracking_conns *tc, struct slice names, bool all) {
    struct awaited_keys *table = tc->owner;
    const char *at = names.ptr, *end = names.ptr + names.len;
    struct resp_token token;
    if (all) mark_keys_of(table, NULL);
    while (resp_token_next(&at, end, &token))
        for (struct awaited_key *key = map_get(&table->by_name, token.text); key; key = key->same_name)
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

static struct awaited_key *add_key(struct awaited_keys *table, const struct awaited_subject *s) {
    struct awaited_key *key = mem_zalloc(sizeof(*key));
    key->table = table;
    key->is_stale = true;
    key->words = slices_copy((struct slice[]){s->name, s->group, s->claim_idle}, 3);
    key->subject = (struct awaited_subject){s->kind, s->db, key->words[0], key->words[1], key->words[2]};
    list_init(&key->queue);
    list_init(&key->woken);
    list_init(&key->unconfirmed);
    io_timer_init(&key->timer, on_check_due);
    list_append(&table->all, &key->all);
    key->same_name = map_put(&table->by_name, s->name, key);
    if (table->conns == NULL) {
        table->conns = tracking_conns_create(table->clients->servers, &conns_ops, table, true, NULL, 0);
        tracking_conns_is_ready(table->conns); /* opens the invalidation connections */
    }
    return key;
}

static void remove_key(struct awaited_key *key) {
    struct map *by_name = &key->table->by_name;
    struct awaited_key *first = map_remove(by_name, key->subject.name), **at = &first;
    must(list_empty(&key->queue) && key->reserved == 0 && key->sleepers == 0);
    while (*at != key)
        at = &(*at)->same_name;
    *at = key->same_name;
    if (first) map_put(by_name, key->subject.name, first);
    list_remove(&key->all);
    io_timer_cancel(key->table->clients->thread->io, &key->timer);
    mem_free(key->words);
    mem_free_sized(key, sizeof(*key));
}

static bool is_same_subject(const struct awaited_subject *a, const struct awaited_subject *b) {
    return a->kind == b->kind && a->db == b->db && slice_eq(a->group, b->group) &&
           slice_eq(a->claim_idle, b->claim_idle);
}

struct awaited_key *awaited_keys_get(struct awaited_keys *table, const struct awaited_subject *subject) {
    struct awaited_key *key = map_get(&table->by_name, subject->name);
    while (key && !is_same_subject(&key->subject, subject))
        key = key->same_name;
    if (key == NULL) key = add_key(table, subject);
    if (key->sleepers == 0 && key->count && now_us_of(key) - key->checked_us > BELIEVED_US)
        awaited_key_spend(key, key->count);
    key->was_used = true;
    return key;
}

size_t awaited_keys_count(const struct awaited_keys *table) {
    size_t count = 0;
    LIST_EACH(const struct awaited_key, key, &table->all, all) count += !list_empty(&key->queue);
    return count;
}

void awaited_keys_tend(struct awaited_keys *table) {
    if (table->conns == NULL) return;
    LIST_EACH(struct awaited_key, key, &table->all, all) {
        bool was_used = key->was_used;
        key->was_used = !list_empty(&key->queue);
        if (key->was_used)
            mark_stale(key);
        else if (!was_used && key->unanswered == 0)
            remove_key(key);
    }
    map_shrink(&table->by_name);
    if (list_empty(&table->all)) tracking_conns_release(&table->conns);
}

/* --- lifecycle --- */

struct awaited_keys *awaited_keys_create(struct clients *clients,
                                         void (*checked)(void *owner, struct awaited_key *key), void *owner) {
    struct awaited_keys *table = mem_zalloc(sizeof(*table));
    table->clients = clients;
    table->checked = checked;
    table->owner = owner;
    map_init(&table->by_name, (uint64_t)(uintptr_t)table ^ (uint64_t)io_wall_us(clients->thread->io));
    list_init(&table->all);
    table->listener.changed = on_map_changed;
    servers_listen(clients->servers, &table->listener);
    return table;
}

void awaited_keys_close(struct awaited_keys *table) {
    LIST_FOR(at, next, &table->all)
    io_timer_cancel(table->clients->thread->io, &LIST_OWNER(at, struct awaited_key, all)->timer);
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
