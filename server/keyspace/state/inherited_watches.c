/* Each active item is an ordinary watch of a session without a connection, so whatever ends a client's watch
 * ends it too. Active items are passed on like those of clients, and so outlast several changes of owner. */
#include "server/keyspace/state/inherited_watches.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/base/split.h"
#include "server/keyspace/databases.h"
#include "server/keyspace/request/session.h"
#include "server/keyspace/request/unit.h"
#include "server/keyspace/request/watch.h"
#include <inttypes.h>

#define NAME           "torc-watch"
#define KEPT_MS        60000
#define EXPIRY_MS      1000  /* between two searches for old items */
#define ITEMS_MAX      16384 /* all are handled in one step, while clients wait */
#define ITEM_BYTES_MAX 1024

struct inherited {
    struct session session; /* only its flags and watches are used */
    int64_t since_ms;
};

static struct inherited_watches *watches_of(const struct keyspace *ks) {
    const struct state_entry *entry = state_of_aux(ks, SLICE(NAME));
    return entry ? entry->owner : NULL;
}

/* --- items --- */

static bool parse_item(const struct keyspace *ks, struct slice item, int *db, struct slice *key) {
    uint64_t index;
    slice_take_until(&item, ' ');
    struct slice digits = slice_take_until(&item, ' ');
    if (!num_parse_uint64(digits.ptr, digits.len, &index) || index >= (uint64_t)ks->conf.databases)
        return false;
    *db = (int)index;
    *key = item;
    return true;
}

static void add_item(struct map *items, struct slice item) {
    if (items->count < ITEMS_MAX && item.len <= ITEM_BYTES_MAX) map_put(items, item, items);
}

static void drop_pending(struct inherited_watches *w, uint64_t epoch_of_next) {
    map_deinit(&w->pending);
    map_init(&w->pending, w->active.seed);
    w->pending_epoch = epoch_of_next;
}

static void deactivate(struct inherited_watches *w, struct slice item) {
    struct inherited *one = map_remove(&w->active, item);
    if (one == NULL) return;
    watch_remove_all(w->keyspace, &one->session);
    mem_free_sized(one, sizeof(*one));
}

static void drop_active(struct inherited_watches *w, int64_t before_ms) {
    struct slice item;
    void *one;
    for (size_t cursor = 0; map_next(&w->active, &cursor, &item, &one);)
        if (((struct inherited *)one)->since_ms < before_ms) deactivate(w, item);
    map_shrink(&w->active);
}

static void activate(struct inherited_watches *w, struct slice item) {
    struct keyspace *ks = w->keyspace;
    struct slice key;
    int db;
    deactivate(w, item);
    if (w->active.count >= ITEMS_MAX || !parse_item(ks, item, &db, &key)) return;
    struct inherited *one = mem_zalloc(sizeof(*one));
    list_init(&one->session.watches);
    one->since_ms = ks->now_ms;
    map_put(&w->active, item, one);
    watch_resume(ks, &one->session, keyspace_database(ks, db), key);
}

static void activate_pending(struct inherited_watches *w, uint64_t epoch) {
    struct slice item;
    void *unused;
    for (size_t cursor = 0; w->pending_epoch == epoch && map_next(&w->pending, &cursor, &item, &unused);)
        activate(w, item);
    drop_pending(w, 0);
}

bool inherited_watches_is_unchanged(const struct inherited_watches *w, struct slice item) {
    const struct inherited *one = map_get(&w->active, item);
    return one && !(one->session.flags & SESSION_DIRTY_CAS) && !watch_any_due(w->keyspace, &one->session);
}

struct collection {
    const char *run_id;
    const struct session *session; /* set if only this session's watches are collected */
    struct map items;
    struct buf text;
};

static void collect_watch(void *collection, const struct session *s, int db, struct slice key) {
    struct collection *c = collection;
    if (!(s->flags & SESSION_PROXY) || s->flags & SESSION_DIRTY_CAS || c->items.count == ITEMS_MAX) return;
    buf_clear(&c->text);
    buf_printf(&c->text, "%s:%" PRIu64 " %d ", c->run_id, s->id, db);
    buf_append_slice(&c->text, key);
    add_item(&c->items, buf_slice(&c->text));
}

/* Returns the items of all unchanged watches. The caller frees the map. */
static struct map collect(const struct inherited_watches *w) {
    struct collection c = {.run_id = w->run_id};
    struct slice item;
    void *one;
    map_init(&c.items, w->active.seed);
    watch_each(w->keyspace, collect_watch, &c);
    for (size_t cursor = 0; map_next(&w->active, &cursor, &item, &one);)
        if (inherited_watches_is_unchanged(w, item)) add_item(&c.items, item);
    buf_deinit(&c.text);
    return c.items;
}

/* --- a refused EXEC --- */

static bool collect_own_watch(const void *collection, int db, struct slice key) {
    struct collection *c = (struct collection *)collection;
    collect_watch(c, c->session, db, key);
    return false;
}

void inherited_watches_keep(struct keyspace *ks, const struct session *s) {
    struct inherited_watches *w = list_empty(&s->watches) ? NULL : watches_of(ks);
    if (w == NULL || watch_any_due(ks, s)) return;
    struct collection c = {.run_id = w->run_id, .session = s};
    struct slice item;
    void *unused;
    map_init(&c.items, w->active.seed);
    watch_any(s, collect_own_watch, &c);
    for (size_t cursor = 0; map_next(&c.items, &cursor, &item, &unused);)
        activate(w, item);
    map_deinit(&c.items);
    buf_deinit(&c.text);
}

/* --- handovers --- */

static void replay(void *owner, struct slice text, bool from_primary) {
    struct inherited_watches *w = owner;
    struct slice digits = slice_take_until(&text, ' ');
    uint64_t epoch;
    if (!from_primary || !num_parse_uint64(digits.ptr, digits.len, &epoch) || epoch == 0) return;
    if (epoch != w->pending_epoch) drop_pending(w, epoch);
    add_item(&w->pending, text);
}

static void clear(void *owner) {
    drop_pending(owner, 0);
    drop_active(owner, INT64_MAX);
}

static void each(void *owner, state_visitor *visit, void *arg) {}
static void load(void *owner, struct slice text) {}

static const struct state_kind kind = {
    .name = NAME, .each = each, .load = load, .clear = clear, .is_never_saved = true, .replay = replay};

void inherited_watches_hand_over(struct keyspace *ks, uint64_t next_epoch) {
    const struct inherited_watches *w = watches_of(ks);
    if (w == NULL || ks->paused) return; /* a pause promises that the stream stands still */
    struct map items = collect(w);
    struct buf text = {0};
    struct slice item;
    void *unused;
    uint64_t dirty = ks->dirty;
    for (size_t cursor = 0; map_next(&items, &cursor, &item, &unused);) {
        buf_clear(&text);
        buf_printf(&text, "%" PRIu64 " ", next_epoch);
        buf_append_slice(&text, item);
        unit_route(ks, false, true);
        state_journal(ks, &kind, buf_slice(&text));
        unit_route(ks, true, true);
        unit_end(ks, NULL);
    }
    ks->dirty = dirty; /* no snapshot would save them */
    buf_deinit(&text);
    map_deinit(&items);
}

/* An epoch in between may have had writes that clients have read, and that this server lacks. */
void inherited_watches_begin_epoch(struct keyspace *ks, uint64_t epoch) {
    struct inherited_watches *w = watches_of(ks);
    if (w == NULL || epoch == 0) return;
    drop_active(w, INT64_MAX);
    activate_pending(w, epoch);
}

/* --- slot moves and changes of pins --- */

void inherited_watches_export(struct keyspace *ks, const struct pins *pins, const struct slot_set *slots,
                              state_visitor *visit, void *arg) {
    struct inherited_watches *w = watches_of(ks);
    if (w == NULL) return;
    struct map items = collect(w);
    struct slice item, key;
    void *unused;
    int db;
    for (size_t cursor = 0; map_next(&items, &cursor, &item, &unused);) {
        if (parse_item(ks, item, &db, &key) && slot_set_has(slots, pins_slot(pins, db, key)))
            visit(arg, &kind, item);
        else if (!inherited_watches_is_unchanged(w, item))
            activate(w, item);
    }
    map_deinit(&items);
}

void inherited_watches_begin_import(struct keyspace *ks) {
    struct inherited_watches *w = watches_of(ks);
    if (w) drop_pending(w, 0);
}

void inherited_watches_import(struct keyspace *ks, struct slice item) {
    struct inherited_watches *w = watches_of(ks);
    if (w && w->pending_epoch == 0) add_item(&w->pending, item);
}

void inherited_watches_end_import(struct keyspace *ks) {
    struct inherited_watches *w = watches_of(ks);
    if (w) activate_pending(w, 0);
}

/* --- lifecycle --- */

void inherited_watches_init(struct inherited_watches *w, struct keyspace *ks, const char *run_id) {
    *w = (struct inherited_watches){.keyspace = ks, .run_id = run_id};
    map_init(&w->active, hash_slice(&ks->secret, SLICE(NAME)));
    map_init(&w->pending, w->active.seed);
    state_register(ks, &kind, w);
}

void inherited_watches_deinit(struct inherited_watches *w) {
    clear(w);
    map_deinit(&w->active);
}

void inherited_watches_tick(struct inherited_watches *w) {
    if (likely(w->active.count == 0) || w->keyspace->now_ms < w->next_expiry_ms) return;
    w->next_expiry_ms = w->keyspace->now_ms + EXPIRY_MS;
    drop_active(w, w->keyspace->now_ms - KEPT_MS);
}
