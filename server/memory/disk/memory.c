/* The memory limit of a server with a disk, and what is exempt from it. */
#include "common/base/num.h"
#include "server/keyspace/background/evict.h"
#include "server/keyspace/background/shadow.h"
#include "server/keyspace/disk/busy_values.h"
#include "server/keyspace/disk/damage_search.h"
#include "server/keyspace/disk/large_claims.h"
#include "server/keyspace/disk/residents.h"
#include "server/keyspace/disk/room.h"
#include "server/memory/budget/rules.h"
#include "server/memory/disk/owner_int.h"
#include "server/types/string/string.h"
#include <sys/param.h>

#define MARGIN_BYTES_MAX    ((int64_t)32 << 20)
#define MEMORY_PER_NEWCOMER 512
/* Client memory is exempt up to this size, or up to the memory limit if that is larger. */
#define CLIENT_BYTES_MIN ((size_t)256 << 20)

void disk_fill_facts(const void *owner, struct memory_facts *facts) {
    const struct disk_owner *o = owner;
    const struct keyspace *ks = o->parts.keyspace;
    if (ks->disk == NULL) return;
    const struct segments *f = &o->disk->file;
    facts->disk = segments_failure(f) ? MEMORY_DISK_FAILS
                  : o->disk->is_full  ? MEMORY_DISK_FULL
                                      : MEMORY_DISK_OK;
    facts->maxdisk = o->conf.maxdisk;
    facts->disk_capacity = segments_capacity(disk_reachable_segments(o), f->segment_bytes);
    facts->disk_used = segments_occupied(f);
    facts->cold = disk_saved_bytes(ks);
    facts->unmovable = o->watch.unmovable_bytes;
    if (facts->disk != MEMORY_DISK_OK) return;
    facts->disk_room = bytes_above(facts->disk_capacity, facts->disk_used);
    if (ks->budget->offers[ROOM_DISK] != OFFER_OPEN) facts->unmovable = facts->used;
}

/* --- the limits --- */

/* The used memory above which values go to disk. */
int64_t disk_memory_limit(const struct disk_owner *o) {
    const struct memory_budget *b = o->parts.keyspace->budget;
    uint64_t limit = b->lent            ? b->lent->kept_bytes
                     : *b->maxmemory    ? *b->maxmemory
                     : b->machine_bytes ? b->largest_maxmemory
                                        : UINT64_MAX;
    return (int64_t)MIN(limit, INT64_MAX);
}

int64_t disk_margin_of(int64_t limit) {
    return MIN(limit / DISK_MARGIN_SHARE, MARGIN_BYTES_MAX);
}

/* Whether the disk, or else eviction, can still bring memory down to the limit. */
static bool is_on_way_down(const struct disk_owner *o, int64_t limit) {
    const struct keyspace *ks = o->parts.keyspace;
    return budget_used(ks->budget) > limit && ks->budget->offers[ROOM_DISK] == OFFER_OPEN &&
           (MAX(o->watch.unmovable_bytes, o->watch.stuck_bytes) < (uint64_t)limit ||
            evict_reclaimable_bytes(ks));
}

/* Writers wait above spill_limit. After the memory limit was lowered, spill_limit stays a margin above the
 * used memory and falls with it, so that no writer waits until all values have moved. */
void disk_follow_limit(struct disk_owner *o) {
    struct keyspace *ks = o->parts.keyspace;
    struct memory_budget *b = ks->budget;
    struct disk *d = o->disk;
    int64_t limit = disk_memory_limit(o);
    b->spill_limit = is_on_way_down(o, limit) ? num_clamp(budget_used(b) + disk_margin_of(limit), limit,
                                                          MAX(b->spill_limit, limit))
                                              : limit;
    size_t keys = keyspace_count(ks) + (ks->shadow ? shadow_count(ks->shadow) : 0);
    d->newcomers_max = MIN((size_t)limit / MEMORY_PER_NEWCOMER, keys + UINT16_MAX);
    copies_set_size(&d->copies, MIN((uint64_t)limit, (uint64_t)ks->account->used * 2));
}

/* Lowers spill_limit towards the memory limit by half of the `bytes` that were moved to disk. Writers get
 * only the other half, so a lowered limit is reached even if they are faster than the disk. */
void disk_note_freed(struct disk_owner *o, int64_t bytes) {
    struct memory_budget *b = o->parts.keyspace->budget;
    b->spill_limit -= MAX(MIN(bytes / 2, b->spill_limit - disk_memory_limit(o)), 0);
}

/* --- room for requests --- */

static bool values_can_leave(const struct disk_owner *o) {
    return o->parts.keyspace->budget->offers[ROOM_DISK] == OFFER_OPEN && !o->is_stuck;
}

static size_t wanted_room(const struct disk_owner *o) {
    return large_claim_reply_bytes(o->disk) + o->working_bytes;
}

/* Tells queries whether values can move to disk to free working memory, and reserves the memory that they
 * wait for until they end. The reservation grows in steps, because writers wait until each step is free. */
void disk_reserve_working_memory(struct disk_owner *o) {
    struct keyspace *ks = o->parts.keyspace;
    int64_t used = budget_used(ks->budget);
    ks->working.growth_bytes = values_can_leave(o) && ks->conf.maxmemory ? (size_t)MAX(used, 0) : 0;
    size_t wanted = working_wanted_room(&ks->working);
    if (likely(wanted == 0 && o->working_bytes == 0)) return;
    size_t goal = wanted ? wanted : ks->working.bytes;
    goal -= MIN(goal, budget_assured_working_room(ks->budget));
    size_t step = wanted && values_can_leave(o) && used <= ks->budget->spill_limit
                      ? (size_t)(ks->budget->spill_limit - used) + disk_job_bytes_max(ks)
                      : 0;
    o->working_bytes = MIN(o->working_bytes + step, goal);
    disk_count_memory(o);
}

/* --- exemptions --- */

/* Books the memory that is exempt from the limit. Values that requests have claimed are exempt up to a bound.
 * Beyond that bound, writers wait while other values move to disk. If no value can move, the rest is exempt
 * too, so that nothing is evicted for it. */
void disk_count_memory(struct disk_owner *o) {
    struct disk *d = o->disk;
    struct keyspace *ks = d->keyspace;
    size_t bounded = MIN(d->claimed_bytes, disk_excess_bytes_max(ks) / 2);
    size_t others = MAX(d->claimed_bytes, o->is_stuck ? d->kept_bytes + o->locked_bytes : 0) - bounded;
    ks->budget->overdraft_bytes = values_can_leave(o) ? 0 : others;
    budget_reserve(ks->budget, &ks->budget->request_room, values_can_leave(o) ? wanted_room(o) : 0);
    budget_book(ks->budget, ACCOUNT_BUFFERS, &o->buffer_bytes, damage_search_exempt_bytes(d));
    budget_book(ks->budget, ACCOUNT_QUERIES, &o->request_bytes,
                bounded + ks->budget->overdraft_bytes + o->client_bytes);
}

/* Whether memory is near its limit. Exempt values count here, so that other values make room for them. During
 * a full sync, the primary's buffered writes count too. */
static bool is_near(struct disk_owner *o) {
    int64_t limit = disk_memory_limit(o);
    const struct keyspace *ks = o->parts.keyspace;
    disk_count_memory(o);
    int64_t exempt = (int64_t)o->request_bytes;
    if (ks->shadow)
        exempt =
            MAX(exempt, (int64_t)(ks->budget->booked_bytes - o->buffer_bytes - o->disk->file.buffer_bytes));
    return budget_used(ks->budget) + exempt + (int64_t)(wanted_room(o) - ks->budget->request_room) >
           limit - disk_margin_of(limit);
}

bool disk_must_spill(struct disk_owner *o) {
    return is_near(o) || o->disk->spills_all || o->disk->leaving;
}

/* The measurement visits all clients, so it is repeated only after a tick, or when much has been allocated or
 * freed. */
static size_t measure_clients(struct disk_owner *o) {
    const struct keyspace *ks = o->parts.keyspace;
    int64_t bytes = ks->account->used + (int64_t)disk_saved_bytes(ks);
    if (llabs(bytes - o->measured_at_bytes) > disk_margin_of(ks->budget->spill_limit) / 2) {
        o->measured_at_bytes = bytes;
        o->measured_client_bytes = o->parts.client_memory(o->parts.net);
    }
    return MIN(o->measured_client_bytes, MAX((size_t)ks->budget->spill_limit, CLIENT_BYTES_MIN)) +
           string_orphan_bytes() + busy_bytes(o->disk);
}

/* The measurement visits all locked keys, so it is repeated only when the locks have changed. */
static void measure_locks(struct disk_owner *o) {
    struct keyspace *ks = o->parts.keyspace;
    uint64_t version = (ks->txn.releases << 32) + ks->txn.locked_keys.count;
    if (version == o->measured_locks) return;
    o->measured_locks = version;
    o->locked_bytes = 0;
    LIST_EACH(struct txn_record, lock, &ks->txn.lists[TXN_LOCK], link) {
        for (const struct txn_key *key = lock->keys; key < lock->keys + lock->key_count; key++) {
            struct database *db = keyspace_database(ks, key->db);
            const struct entry *e =
                db ? database_find(db, key->name, hash_slice(&ks->secret, key->name)).entry : NULL;
            if (e) o->locked_bytes += disk_movable_bytes(o->disk, db, e);
        }
    }
}

/* When no value can move to disk, requests may be what fills the memory: the input of waiting writers, unsent
 * replies, and values that are claimed, locked or busy. That memory is then made exempt, because evicting
 * cold keys would free next to nothing. */
void disk_exempt_requests(struct disk_owner *o, enum spill_result result) {
    const struct disk *d = o->disk;
    o->is_stuck = result == SPILL_NOTHING && d->file.limit && is_near(o);
    if (o->is_stuck) measure_locks(o);
    if (o->is_stuck)
        o->client_bytes = measure_clients(o);
    else if (o->client_bytes && d->file.limit && is_near(o))
        o->client_bytes = MIN(o->client_bytes, measure_clients(o));
    else
        o->client_bytes = 0;
    /* With a full disk the policy applies, but not for strings that only replies still keep. */
    if (result == SPILL_FULL || result == SPILL_NO_INDEX)
        o->client_bytes = MAX(o->client_bytes, string_orphan_bytes());
    disk_count_memory(o);
}
