/* See damage_search.h. A damaged segment no longer tells which keys it has, so this goes through the tables.
 */
#include "server/keyspace/disk/damage_search.h"
#include "server/keyspace/databases.h"
#include "server/keyspace/disk/damage.h"
#include "server/keyspace/disk/fetch.h"
#include "server/keyspace/disk/long_strings.h"
#include "server/keyspace/disk/room.h"
#include "server/keyspace/request/keys.h"
#include "server/keyspace/request/unit.h"
#include "server/memory/budget/rules.h"
#include <sys/param.h>

#define RETRY_US         10000000
#define READS_MAX        64
#define LISTED_MIN       4096 /* the search pauses when so many keys are listed, */
#define MEMORY_PER_ENTRY 4096 /* and one for so much of the memory */
#define ENTRY_BYTES      176  /* with a short name, and its share of the map */

struct damage_search {
    struct fetch_claim claim;
    bool reviews, sweeps;
    size_t reviewed; /* a cursor of the list */
    size_t evicted;  /* by this review */
    struct stored_cursor at;
};

/* A server that is full for good may stay a little above its limit, and must still heal. */
bool damage_search_has_room(const struct disk *d) {
    const struct keyspace *ks = d->keyspace;
    return !budget_delays(ks->budget, GROWTH_FETCH) && budget_fits_unspilled(ks->budget, 0, FITS_REPAIR);
}

static bool awaits_reads(const struct disk *d) {
    const struct fetch_claim *claim = &d->search->claim;
    return claim->reads >= READS_MAX || claim->bytes >= disk_job_bytes_max(d->keyspace);
}

static bool may_fetch(const struct disk *d) {
    return !awaits_reads(d) && damage_search_has_room(d);
}

static void fetch(struct disk *d, struct database *db, const struct entry *cold) {
    fetch_key(&(struct fetch_pass){d->keyspace, .mode = FETCH_CLAIM, .claim = &d->search->claim}, db,
              entry_key(cold));
}

/* Only a read that fails after this time evicts. Until then the device may recover, or a replica may answer.
 * A key that was not asked for yet waits as long as the questions go on (damage_postpone). */
static int64_t grace_end_us(const struct disk *d, const struct damage *damage) {
    const struct damage *head = LIST_OWNER(d->damage_queue.next, struct damage, link);
    bool awaits_question = damage->due_us == 0 && d->keyspace->unit.sinks[SINK_STREAM].count;
    return (awaits_question ? head : damage)->first_us + DAMAGE_ASK_AGAIN_US;
}

/* Whether to read a damaged value again. The read that decides on an eviction is always due after the grace.
 * Other retries leave one of READS_MAX reads free, so that they never make the review wait. */
static bool is_retry_due(const struct disk *d, const struct damage *damage, const struct located *key) {
    int64_t now_us = io_now_us(d->file.io);
    if (damage_is_evictable(key->db, key->at.entry)) return now_us > grace_end_us(d, damage);
    return now_us - damage->latest_us > RETRY_US && d->search->claim.reads < READS_MAX - 1;
}

static bool evict(struct disk *d, const struct damage *damage, const struct located *key) {
    struct keyspace *ks = d->keyspace;
    struct key_ref ref;
    if (damage->latest_us <= grace_end_us(d, damage) || !damage_is_evictable(key->db, key->at.entry))
        return false;
    key_open_at(ks, key->db, entry_key(damage->cold), key->hash, &ref);
    if (key_entry(&ref)) { /* or it has just expired */
        key_evict(ks, &ref);
        d->search->evicted++;
    }
    unit_end(ks, NULL);
    return true;
}

static void review_next(struct disk *d) {
    struct located key;
    void *item;
    d->search->reviews = map_next(&d->damaged, &d->search->reviewed, &(struct slice){0}, &item);
    if (!d->search->reviews) {
        if (d->search->evicted)
            log_warning(d->file.log, "Evicted %zu key(s) that could not be read from disk. Check the device",
                        d->search->evicted);
        map_shrink(&d->damaged);
        return;
    }
    struct damage *damage = item;
    if (!damage_find_key(d, damage, &key) || evict(d, damage, &key))
        damage_forget(d, damage);
    else if (is_retry_due(d, damage, &key) && may_fetch(d))
        fetch(d, key.db, key.at.entry);
}

static void visit(void *disk, void *entry) {
    struct disk *d = disk;
    if (entry_is_cold(entry) && place_is_suspect(cold_place_of(entry)) && !damage_of(d, entry))
        fetch(d, stored_database(d->keyspace, d->search->at.position), entry);
}

/* A disk that has failed as a whole must not fill the memory with the list. */
static size_t listed_max(const struct disk *d) {
    return MAX(LISTED_MIN, budget_part(d->keyspace->budget, MEMORY_PER_ENTRY));
}

size_t damage_search_exempt_bytes(const struct disk *d) {
    return MIN(d->damaged.count, listed_max(d)) * ENTRY_BYTES;
}

static bool may_sweep(const struct disk *d) {
    return d->search->sweeps && may_fetch(d) && d->damaged.count < listed_max(d);
}

static struct damage_search *search_of(struct disk *d) {
    if (d->search == NULL) d->search = mem_zalloc(sizeof(*d->search));
    return d->search;
}

void damage_search_end(struct disk *d) {
    if (d->search) fetch_release(&d->search->claim);
    mem_free(d->search);
    d->search = NULL;
}

void damage_search_tick(struct disk *d) {
    if (d->damaged.cap == 0 || (d->search && d->search->reviews)) return;
    search_of(d)->reviews = true;
    d->search->reviewed = d->search->evicted = 0;
}

bool damage_search_step(struct disk *d, struct budget *budget) {
    struct damage_search *s = search_of(d);
    if (s->claim.reads && !list_empty(&d->arrived)) { /* during the final save, no other work takes them */
        fetch_step(d, budget);
        return true;
    }
    if (s->claim.reads == 0) fetch_release(&s->claim);
    if (d->file.has_new_suspect && !s->sweeps) {
        d->file.has_new_suspect = false;
        s->sweeps = true;
    }
    while (s->reviews ? !awaits_reads(d) : may_sweep(d)) {
        if (s->reviews)
            review_next(d);
        else
            s->sweeps = stored_scan(d->keyspace, &s->at, visit, d);
        if (!budget_allows(budget)) return true;
    }
    if (!s->sweeps && s->claim.reads == 0) damage_search_end(d);
    return d->search == NULL && d->file.has_new_suspect;
}
