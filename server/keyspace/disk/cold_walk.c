/* See cold_walk.h. The pass over the file is only an optimisation. Whatever it misses, because a record has
 * moved or a segment is damaged, is still to be visited when the walk comes to the tables. */
#include "server/keyspace/disk/cold_walk.h"
#include "server/ds/budget.h"
#include "server/keyspace/disk/damage.h"
#include "server/keyspace/disk/long_strings.h"
#include "server/keyspace/disk/residents.h"
#include "server/keyspace/disk/segment_scan.h"
#include "server/keyspace/disk/value_read.h"
#include "server/memory/budget/budget.h"
#include "server/value/cold_record.h"
#include <sys/param.h>

#define READS_MAX      64 /* that have begun, and whose values are not visited yet */
#define READ_BYTES_MAX ((size_t)2 << 20)
#define HELD_BYTES_MIN (2 * READ_BYTES_MAX) /* less may be only what the walk of the tables reads */
#define DRAWS          1024
#define BYTES_PER_STEP 4096 /* of the walk's budget */
#define DEFERRED_EXTRA 64   /* its share of the map */

struct deferred {
    struct link link;   /* in no list once a reading has it */
    struct entry *cold; /* owned */
    int db_index;
    uint32_t held_bytes;
};

struct reading {
    struct value_read read;
    bool is_visited;
    struct link link;
    struct cold_walk *walk; /* NULL: it has ended */
    struct deferred *deferred;
};

struct cold_walk {
    struct disk *disk;
    cold_walk_visit *visit;
    void *owner;
    struct segment_scan *scan, *next_scan;
    uint32_t index, end; /* of the segments that are still to be read */
    struct link deferred;
    struct map by_place;               /* of those, and of the readings that have arrived */
    size_t deferred_bytes, held_bytes; /* their memory, and their records; both include the readings */
    struct link readings, arrived;
    size_t read_count, read_bytes;
};

/* --- deferred keys --- */

static size_t bytes_of(const struct deferred *key) {
    return sizeof(*key) + entry_size(key->cold) + DEFERRED_EXTRA;
}

static void book(struct cold_walk *cw, size_t bytes) {
    budget_book(cw->disk->keyspace->budget, ACCOUNT_COPIES, &cw->deferred_bytes, bytes);
}

static void free_deferred(struct cold_walk *cw, struct deferred *key) {
    if (cw) book(cw, cw->deferred_bytes - bytes_of(key));
    if (cw) cw->held_bytes -= key->held_bytes;
    list_remove(&key->link);
    value_free(key->cold);
    mem_free(key);
}

/* A slow walk may visit the value much later. The cleaner must be able to free its segment meanwhile. */
static void make_movable(struct reading *r) {
    map_put(&r->walk->by_place, PLACE_KEY(r->read.whole.place), r->deferred);
    record_read_release_segment(&r->read.whole);
}

static void on_read(struct record_read *read) {
    struct reading *r = LIST_OWNER(read, struct reading, read.whole);
    if (r->walk) {
        list_remove(&r->link);
        list_append(&r->walk->arrived, &r->link);
        if (read->error == NULL && r->read.assembly == NULL) make_movable(r);
        return;
    }
    value_read_end(&r->read);
    free_deferred(NULL, r->deferred);
    mem_free(r);
}

static bool may_read(const struct cold_walk *cw) {
    return cw->read_count < READS_MAX && cw->read_bytes < READ_BYTES_MAX;
}

void cold_walk_hurry(struct cold_walk *cw) {
    while (cw && may_read(cw) && !list_empty(&cw->deferred)) {
        struct reading *r = mem_alloc(sizeof(*r));
        *r = (struct reading){.walk = cw, .deferred = LIST_OWNER(cw->deferred.next, struct deferred, link)};
        list_remove(&r->deferred->link);
        list_append(&cw->readings, &r->link);
        struct cold_place place = cold_place_of(r->deferred->cold);
        map_remove(&cw->by_place, PLACE_KEY(place));
        cw->read_count++;
        cw->read_bytes += place.bytes;
        value_read_begin(cw->disk, &r->read, r->deferred->cold, on_read);
    }
}

static void begin_reads(struct cold_walk *cw) {
    if (cw->scan == NULL) cold_walk_hurry(cw);
}

void cold_walk_defer(struct cold_walk *cw, int db_index, const struct entry *cold, bool is_changing) {
    struct deferred *key = mem_alloc(sizeof(*key));
    struct cold_place place = cold_place_of(cold);
    key->cold = value_copy(cold, entry_key(cold), entry_deadline(cold));
    key->db_index = db_index;
    list_append(&cw->deferred, &key->link);
    book(cw, cw->deferred_bytes + bytes_of(key));
    key->held_bytes = is_changing || !long_string_at(place) ? place.bytes : 0;
    cw->held_bytes += key->held_bytes;
    map_put(&cw->by_place, PLACE_KEY(place), key);
    begin_reads(cw);
}

size_t cold_walk_deferred_bytes(const struct cold_walk *cw) {
    return cw ? cw->deferred_bytes : 0;
}

size_t cold_walk_sample_bytes(struct keyspace *ks, struct table *t) {
    if (!keyspace_has_cold_values(ks) || t->count == 0) return 0;
    size_t draws = MIN(DRAWS, ks->conf.slotted ? 1 + t->count / DRAWS : t->count), bytes = 0;
    for (size_t i = 0; i < draws; i++) {
        const struct entry *e = table_random(t, &ks->rng);
        if (e && entry_is_cold(e)) bytes += cold_place_of(e).bytes;
    }
    return bytes / draws * t->count;
}

bool cold_walk_holds_space(const struct cold_walk *cw) {
    return cw && cw->held_bytes > HELD_BYTES_MIN;
}

bool cold_walk_has_record(const struct cold_walk *cw, struct cold_place place) {
    return cw && map_get(&cw->by_place, PLACE_KEY(place));
}

void cold_walk_move_record(struct cold_walk *cw, struct cold_place from, struct cold_place to) {
    struct deferred *key = cw ? map_remove(&cw->by_place, PLACE_KEY(from)) : NULL;
    if (key == NULL) return;
    cold_move(key->cold, to);
    map_put(&cw->by_place, PLACE_KEY(to), key);
}

/* --- visiting --- */

static bool visit_value(struct cold_walk *cw, int db_index, const struct entry *cold, struct slice record) {
    struct value_rules rules = keyspace_file_rules(cw->disk->keyspace);
    struct entry *value = cold_record_decode(record, cold, &rules);
    if (value == NULL) return false;
    cw->visit(cw->owner, db_index, value, false);
    value_free(value);
    return true;
}

static const char *walk_error(const struct disk *d, const struct entry *cold) {
    struct located key;
    bool stays = damage_locate(d, damage_of(d, cold), &key) && !damage_is_evictable(key.db, key.at.entry);
    return stays ? DAMAGE_WALK_ERROR : DAMAGE_WALK_AGAIN;
}

static const char *visit_arrived(struct cold_walk *cw, size_t *budget, bool takes_unreadable) {
    struct reading *r = LIST_OWNER(cw->arrived.next, struct reading, link);
    struct deferred *key = r->deferred;
    struct entry *value = r->is_visited ? NULL : value_read_result(cw->disk, &r->read, key->cold);
    if (value) {
        r->is_visited = true;
        cw->visit(cw->owner, key->db_index, value, r->read.assembly != NULL);
        if (r->read.assembly) return NULL; /* its read ends with the next step, so only one takes memory */
        value_free(value);
    } else if (!r->is_visited) {
        damage_note(cw->disk, key->cold, r->read.whole.error);
        if (!takes_unreadable) return walk_error(cw->disk, key->cold);
        cw->visit(cw->owner, key->db_index, key->cold, false);
    }
    budget_spend(budget, 1 + r->read.whole.place.bytes / BYTES_PER_STEP);
    cw->read_count--;
    cw->read_bytes -= r->read.whole.place.bytes;
    list_remove(&r->link);
    value_read_end(&r->read);
    struct cold_place place = cold_place_of(key->cold);
    map_remove(&cw->by_place, PLACE_KEY(place));
    free_deferred(cw, key);
    mem_free(r);
    begin_reads(cw);
    return NULL;
}

/* --- the pass over the file --- */

static struct segment_scan *begin_next_scan(struct cold_walk *cw) {
    const struct segments *f = &cw->disk->file;
    while (cw->index < cw->end && cw->index < f->end) {
        struct segment *s = f->all[cw->index++];
        if (s && s->state == SEGMENT_STORED && cold_live_bytes(&s->use) > s->part_bytes)
            return segment_scan_begin(s);
    }
    return NULL;
}

static void next_segment(struct cold_walk *cw) {
    segment_scan_end(&cw->scan);
    cw->scan = cw->next_scan;
    cw->next_scan = cw->scan ? begin_next_scan(cw) : NULL;
    begin_reads(cw);
}

/* The tables of a shadow, and those made since the walk began, have only keys that count as visited. */
static void visit_record(struct cold_walk *cw, struct slice record, struct cold_place place) {
    struct deferred *deferred = cw->by_place.count ? map_get(&cw->by_place, PLACE_KEY(place)) : NULL;
    struct located key;
    if (deferred && !list_empty(&deferred->link)) {
        map_remove(&cw->by_place, PLACE_KEY(place));
        if (visit_value(cw, deferred->db_index, deferred->cold, record)) free_deferred(cw, deferred);
        return;
    }
    if (!disk_find_cold(cw->disk->keyspace, cold_record_key(record), place, &(size_t){0}, &key)) return;
    struct keytable *kt = database_table(key.db, cold_record_key(record));
    if (!table_walked(&kt->table, key.at.pos) && visit_value(cw, kt->walk_db, key.at.entry, record))
        table_set_walked(&kt->table, key.at.pos);
}

const char *cold_walk_step(struct cold_walk *cw, size_t *budget, bool takes_unreadable) {
    struct slice record;
    struct cold_place place;
    if (!list_empty(&cw->arrived)) return visit_arrived(cw, budget, takes_unreadable);
    if (segment_scan_peek(cw->scan, &record, &place)) {
        segment_scan_advance(cw->scan, record);
        visit_record(cw, record, place);
    } else {
        next_segment(cw);
    }
    budget_spend(budget, 1 + record.len / BYTES_PER_STEP);
    return NULL;
}

enum cold_walk_state cold_walk_state(const struct cold_walk *cw) {
    if (likely(cw == NULL)) return COLD_WALK_IS_IDLE;
    if (!list_empty(&cw->arrived)) return COLD_WALK_HAS_WORK;
    if (cw->scan) return cw->scan->is_reading ? COLD_WALK_WAITS : COLD_WALK_HAS_WORK;
    return !may_read(cw) ? COLD_WALK_WAITS : cw->read_count ? COLD_WALK_TAKES_MORE : COLD_WALK_IS_IDLE;
}

/* --- beginning and end --- */

struct cold_walk *cold_walk_create(struct disk *d, bool reads_file, cold_walk_visit *visit, void *owner) {
    must(d->walk == NULL);
    struct cold_walk *cw = d->walk = mem_alloc(sizeof(*cw));
    *cw = (struct cold_walk){d, visit, owner, .end = reads_file ? d->file.end : 0};
    list_init(&cw->deferred);
    list_init(&cw->readings);
    list_init(&cw->arrived);
    cw->next_scan = begin_next_scan(cw);
    next_segment(cw);
    return cw;
}

void cold_walk_destroy(struct cold_walk **walk) {
    struct cold_walk *cw = *walk;
    if (cw == NULL) return;
    segment_scan_end(&cw->scan);
    segment_scan_end(&cw->next_scan);
    LIST_EACH(struct deferred, key, &cw->deferred, link) free_deferred(cw, key);
    LIST_EACH(struct reading, r, &cw->readings, link) r->walk = NULL;
    LIST_EACH(struct reading, r, &cw->arrived, link) {
        r->walk = NULL;
        on_read(&r->read.whole);
    }
    map_deinit(&cw->by_place);
    book(cw, 0);
    cw->disk->walk = NULL;
    mem_free(cw);
    *walk = NULL;
}
