/* The pins' way into the journal, and the search for misplaced keys (see data_pins.h). Sorting takes a key
 * out of one table and puts it into another, as RENAME does, so a running snapshot is not disturbed. */
#include "server/keyspace/state/data_pins.h"
#include "common/base/mem.h"
#include "server/keyspace/arrival.h"
#include "server/keyspace/background/shadow.h"
#include "server/keyspace/database.h"
#include "server/keyspace/feed.h"
#include "server/keyspace/walk.h"

#define STEP_BUCKETS 16

/* --- misplaced keys --- */

/* Whether the table can hold any. A prefix that is added concerns all tables, but a database only its own,
 * and a prefix that is removed only its slot. */
static bool may_hold_misplaced(const struct database *db, unsigned slot, const struct pins *pins) {
    bool is_pinned = pins_has_database(pins, db->number);
    if (is_pinned != pins_has_database(db->pins, db->number)) return true;
    if (is_pinned) return false;
    for (const struct pin *pin = pins->all; pin < pins->all + pins->count; pin++)
        if (pin->db == PIN_NO_DB && !pins_has(db->pins, pin)) return true;
    for (const struct pin *pin = db->pins->all; pin < db->pins->all + db->pins->count; pin++)
        if (pin->db == PIN_NO_DB && pin->slot == slot && !pins_has(pins, pin)) return true;
    return false;
}

struct misplaced {
    struct database *db;
    struct entry *entry;
};

/* A visit of one table. */
struct visit {
    const struct pins *pins;
    struct database *db;
    unsigned slot;
    struct buf found; /* of struct misplaced */
};

static void collect(void *arg, void *item) {
    struct visit *v = arg;
    if (pins_slot(v->pins, v->db->number, entry_key(item)) != v->slot)
        buf_append(&v->found, &(struct misplaced){v->db, item}, sizeof(struct misplaced));
}

static struct misplaced misplaced_at(const struct visit *v, size_t i) {
    struct misplaced m;
    memcpy(&m, v->found.ptr + i * sizeof(m), sizeof(m));
    return m;
}

bool pins_search_step(struct pins_search *search, struct keyspace *ks, const struct pins *pins) {
    if (search->db_index >= ks->databases_end) return false;
    struct database *db = ks->databases[search->db_index];
    unsigned slot = db ? slot_index_next(db->slots, search->slot, NULL) : SLOTS_COUNT;
    if (slot == SLOTS_COUNT) {
        *search = (struct pins_search){.db_index = search->db_index + 1};
        return true;
    }
    struct visit v = {.pins = pins, .db = db, .slot = slot};
    if (slot != search->slot) search->cursor = 0;
    int buckets = may_hold_misplaced(db, slot, pins) ? STEP_BUCKETS : 0;
    while (buckets-- > 0 &&
           (search->cursor = table_scan(&db->tables[slot].table, search->cursor, collect, &v))) {
    }
    search->slot = slot + (search->cursor == 0);
    search->found = v.found.len ? misplaced_at(&v, 0).entry : NULL;
    buf_deinit(&v.found);
    return search->found == NULL;
}

static void take_out_misplaced(struct keyspace *ks, struct visit *v) {
    for (int i = 0; i < ks->databases_end; i++) {
        if ((v->db = ks->databases[i]) == NULL) continue;
        for (v->slot = 0; (v->slot = slot_index_next(v->db->slots, v->slot, NULL)) < SLOTS_COUNT; v->slot++)
            if (may_hold_misplaced(v->db, v->slot, v->pins))
                table_each(&v->db->tables[v->slot].table, collect, v);
    }
    for (size_t i = 0; i < v->found.len / sizeof(struct misplaced); i++) {
        struct misplaced m = misplaced_at(v, i);
        struct slice name = entry_key(m.entry);
        uint64_t hash = hash_slice(&ks->secret, name);
        struct entry_at at = database_find(m.db, name, hash);
        if (ks->walk) walk_before_change(ks->walk, database_table(m.db, name), at);
        if (feed_is_on(ks)) feed_open(m.db, name, m.entry); /* its arrival closes it */
        database_remove(m.db, hash, at);
    }
}

static size_t replace(struct keyspace *ks, const struct pins *pins, bool sort) {
    struct visit v = {.pins = pins};
    if (pins_equal(&ks->pins, pins)) return 0;
    if (sort && ks->conf.slotted) take_out_misplaced(ks, &v);
    ks->pins = *pins;
    ks->pins_serial++;
    size_t count = v.found.len / sizeof(struct misplaced);
    for (size_t i = 0; i < count; i++) {
        struct misplaced m = misplaced_at(&v, i);
        keyspace_arrive(m.db, hash_slice(&ks->secret, entry_key(m.entry)), ENTRY_ABSENT, m.entry,
                        ARRIVAL_MOVED);
    }
    buf_deinit(&v.found);
    return count;
}

/* --- files and the journal --- */

size_t data_pins_write(struct keyspace *ks, const struct pins *pins, bool sort) {
    struct buf text = {0};
    size_t sorted = replace(ks, pins, sort);
    buf_printf(&text, "%d ", sort);
    pins_print(pins, &text);
    state_journal(ks, &data_pins_state, buf_slice(&text));
    buf_deinit(&text);
    return sorted;
}

static bool parse(struct pins *pins, struct slice text) {
    struct buf why = {0};
    bool ok = pins_parse(pins, text, &why);
    buf_deinit(&why);
    return ok;
}

/* Files may hold keys that the writer of the message did not have, such as those that an older release has
 * added. So only a replica relies on `sort`, because it must not pause. */
static void replay(void *keyspace, struct slice text, bool from_primary) {
    struct pins pins;
    if (text.len >= 2 && parse(&pins, (struct slice){text.ptr + 2, text.len - 2}))
        data_pins_write(keyspace, &pins, !from_primary || text.ptr[0] != '0');
}

static void each(void *keyspace, state_visitor *visit, void *arg) {
    const struct keyspace *ks = keyspace;
    struct buf text = {0};
    if (ks->pins.count == 0) return;
    pins_print(&ks->pins, &text);
    visit(arg, &data_pins_state, buf_slice(&text));
    buf_deinit(&text);
}

static void load(void *keyspace, struct slice text) {
    struct pins pins;
    if (parse(&pins, text)) replace(keyspace, &pins, true);
}

static void clear(void *keyspace) {
    replace(keyspace, &(struct pins){0}, true);
}

/* A shadow's keys are never sorted again, so pins that follow a key are ignored. */
static bool stage(struct shadow *shadow, struct slice text) {
    struct pins pins;
    if (shadow_count(shadow) > 0 || !parse(&pins, text)) return false;
    *shadow_pins(shadow) = pins;
    return true;
}

const struct state_kind data_pins_state = {
    .name = PINS_AUX,
    .each = each,
    .load = load,
    .clear = clear,
    .stage = stage,
    .digest_name = "pins",
    .replay = replay,
    .message_head = "1 ",
};
