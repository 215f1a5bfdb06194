/* A record's id and the server's secret select a set of records, which has the most recently used first. An
 * item is a sequence of struct stored_record, of which a later one replaces an earlier one. */
#include "server/keyspace/request/ttl_cache.h"
#include "common/base/mem.h"
#include "common/counters/settlement.h"
#include "server/keyspace/database.h"
#include "server/keyspace/request/call.h"

#define SETS          8192
#define WAYS          16
#define STAMPS_PER_MS 100000
#define CHUNK_BYTES   65536
/* A replica does not see uses that change nothing. So a record in use is journaled again after so many
 * others, long before they could evict it there. */
#define REFRESH_RECORDS (2 * SETS)

struct __attribute__((packed)) stored_record {
    uint64_t id;
    int64_t stamp, deadline_ms;
    uint16_t day, slot;
    uint8_t is_permanent;
};
static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "a record is stored as it lies in memory");

/* --- the table --- */

static uint64_t id_of(const struct call *call, struct slice key) {
    return XXH3_64bits(key.ptr, key.len) + (uint64_t)call->db->number;
}

static struct ttl_record *set_of(const struct ttl_cache *h, uint64_t id) {
    return h->records + hash_bytes(&h->keyspace->secret, &id, sizeof(id)) % SETS * WAYS;
}

static struct ttl_record *find_or_oldest(struct ttl_record *set, uint64_t id) {
    struct ttl_record *record = set;
    while (record->id != id && record < set + WAYS - 1)
        record++;
    return record;
}

/* A proxy gives an increment up before this. */
static bool is_outdated(const struct ttl_cache *h, uint16_t day) {
    return h->keyspace->now_ms - (int64_t)(day + 1) * SETTLE_DAY_MS > SETTLE_REMEMBER_MS;
}

static struct ttl_record *use(struct ttl_cache *h, uint64_t id, uint16_t day) {
    must(h->in_use == NULL);
    if (h->records == NULL) h->records = mem_zalloc(sizeof(*h->records) * SETS * WAYS);
    h->keyspace->ttls = h;
    if (day > h->latest_day) h->latest_day = day;
    struct ttl_record *set = set_of(h, id), *found = find_or_oldest(set, id);
    struct ttl_record record =
        found->id == id && !is_outdated(h, found->day) ? *found : (struct ttl_record){.id = id};
    memmove(set + 1, set, (size_t)(found - set) * sizeof(*set));
    *set = record;
    return set;
}

static bool is_blank(const struct ttl_record *record) {
    return !record->is_permanent && record->stamp == 0;
}

void ttl_cache_deinit(struct ttl_cache *h) {
    mem_free(h->records);
    h->records = NULL;
    buf_deinit(&h->changes);
}

void ttl_cache_age(struct ttl_cache *h) {
    if (h->records && is_outdated(h, h->latest_day)) ttl_cache_deinit(h);
}

/* --- items --- */

static void put_record(struct buf *item, const struct ttl_record *r) {
    const struct stored_record stored = {r->id, r->stamp, r->deadline_ms, r->day, r->slot, r->is_permanent};
    buf_append(item, &stored, sizeof(stored));
}

void ttl_cache_each(const struct ttl_cache *h, const struct slot_set *slots, state_visitor *visit,
                    void *arg) {
    struct buf item = {0};
    for (size_t i = h->records ? SETS * WAYS : 0; i-- > 0;) {
        const struct ttl_record *record = &h->records[i];
        if (!is_blank(record) && !is_outdated(h, record->day) &&
            (slots == NULL || slot_set_has(slots, record->slot)))
            put_record(&item, record);
        if (item.len < (i ? CHUNK_BYTES : 1)) continue;
        visit(arg, &ttl_cache_state, buf_slice(&item));
        buf_clear(&item);
    }
    buf_deinit(&item);
}

static void each(void *owner, state_visitor *visit, void *arg) {
    ttl_cache_each(owner, NULL, visit, arg);
}

static void load(void *owner, struct slice item) {
    struct ttl_cache *h = owner;
    struct stored_record s;
    if (item.len % sizeof(s)) return;
    for (size_t at = 0; at < item.len; at += sizeof(s)) {
        memcpy(&s, item.ptr + at, sizeof(s));
        if (s.slot >= SLOTS_COUNT || s.stamp < 0 || s.stamp > INT64_MAX / 2) continue;
        *use(h, s.id, s.day) = (struct ttl_record){s.id,  s.stamp, s.deadline_ms,       ++h->serial,
                                                   s.day, s.slot,  s.is_permanent != 0, false};
        if (s.stamp > h->stamp) h->stamp = s.stamp;
    }
}

static void replay(void *owner, struct slice item, bool from_primary) {
    load(owner, item);
    state_journal(((struct ttl_cache *)owner)->keyspace, &ttl_cache_state, item);
}

static void clear(void *owner) {
    ttl_cache_deinit(owner);
}

const struct state_kind ttl_cache_state = {
    .name = "torc-ttls", .each = each, .load = load, .clear = clear, .replay = replay};

/* --- changes --- */

static void add_change(struct ttl_cache *h, struct ttl_record *record) {
    record->is_changed = false;
    record->serial = ++h->serial;
    put_record(&h->changes, record);
}

void ttl_cache_journal(struct ttl_cache *h) {
    if (h->changes.len) state_journal(h->keyspace, &ttl_cache_state, buf_slice(&h->changes));
    buf_clear(&h->changes);
}

int64_t ttl_cache_stamp(struct ttl_cache *h, int64_t now_ms) {
    if (h->stamp < now_ms * STAMPS_PER_MS) h->stamp = now_ms * STAMPS_PER_MS;
    return ++h->stamp;
}

const struct ttl_record *ttl_cache_borrow(struct ttl_cache *h, const struct call *call, struct slice key) {
    uint16_t day = (uint16_t)(call->now_ms / SETTLE_DAY_MS);
    struct ttl_record *record = use(h, id_of(call, key), day);
    uint16_t slot = pins_slot(&h->keyspace->pins, call->db->number, key);
    record->is_changed |= !is_blank(record) && (record->slot != slot || record->day != day ||
                                                h->serial - record->serial > REFRESH_RECORDS);
    record->slot = slot;
    record->day = day;
    h->in_use = record;
    return record;
}

void ttl_cache_return(struct ttl_cache *h, bool is_permanent) {
    struct ttl_record *record = h->in_use;
    h->in_use = NULL;
    record->is_changed |= record->is_permanent != is_permanent;
    record->is_permanent = is_permanent;
    if (record->is_changed) add_change(h, record);
}

/* A replayed EXPIRE counts only if no message has announced it. That is so in a transaction across shards,
 * whose journal takes only writes of keys, and with a primary of an older release. */
void ttl_cache_note_expire(struct ttl_cache *h, const struct call *call, struct slice key,
                           int64_t deadline_ms) {
    if (h->records == NULL) return;
    uint64_t id = id_of(call, key);
    struct ttl_record *record = find_or_oldest(set_of(h, id), id);
    bool is_replayed = call->flags & CALL_REPLAYED;
    if (record->id != id || (is_replayed && !record->is_permanent && record->deadline_ms == deadline_ms))
        return;
    record->is_permanent = false;
    record->is_changed = true;
    record->stamp = ttl_cache_stamp(h, call->now_ms);
    record->deadline_ms = deadline_ms;
    if (h->in_use || is_replayed || h->keyspace->borrowed) return;
    add_change(h, record);
    ttl_cache_journal(h);
}
