/* Approximate order by sampling, with a memory.
 *
 *      sample ──► samples keys drawn ──► candidates, the best of all that were drawn ──► the best of them
 * goes
 *
 * Each eviction draws about `maxmemory-samples` keys from every database that has candidates. Those that
 * are better than the worst candidate take its place, so that a good one which loses against a better one is
 * not forgotten: what goes is the best of hundreds of keys and not of five. A policy's score says how good:
 * longest unused (LRU) or unchanged (LRM), latest used (MRU), least frequently used (LFU; of equals, longest
 * unused), next to die (TTL). Scores do not change while time passes, only when a key is used. A candidate is
 * kept by the hash of its name: when its turn comes it is looked up, and passed over if it was used
 * meanwhile, or is gone. Random policies need none of this.
 *
 * The policy alone chooses, whatever the size of a value and wherever it is stored.
 *
 * Blessed keys are no candidates. Where a few draws find only those, evictable.h leads to the others. */
#include "server/keyspace/background/evict.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/base/prefetch.h"
#include "server/keyspace/access.h"
#include "server/keyspace/database.h"
#include "server/keyspace/disk/room.h"
#include "server/keyspace/evictable.h"
#include "server/keyspace/request/keys.h"
#include "server/memory/budget/rules.h"
#include "server/value/in_use.h"
#include "server/value/type.h"
#include <sys/param.h>

#define SLICE_KEYS     1
#define DRAWS_MAX      8  /* per sample, to find a key with a deadline among those without */
#define BUCKETS_MAX    64 /* that the index of deadlines names, to find one in where few keys have one */
#define CANDIDATES_MAX 32
#define SAMPLE_GROUP   32  /* keys that are fetched together */
#define SAMPLES_MAX    64  /* the limit of Redis 8; Redis 7 accepts more, so the option does too */
#define TRIES_MAX      8   /* rounds of drawing until one is as good as it looked */
#define RECENT_VICTIMS 256 /* whose mean size is kept */
#define KEY_BYTES_MIN  32
#define GROWTH_SHARE   128 /* of maxmemory: by so much the excess may grow before eviction loses ground */

static bool may_evict(const struct keyspace *ks) {
    return ks->conf.maxmemory_policy != EVICT_NONE && !keyspace_imports(ks) &&
           ks->budget->offers[ROOM_DISK] != OFFER_FAILING;
}

/* How readily an entry goes; the greatest score loses. */
static uint64_t score_of(const struct keyspace *ks, const struct entry *e) {
    int policy = ks->conf.maxmemory_policy;
    if (policy & EVICT_LFU)
        return (uint64_t)(255 - access_frequency(ks, e)) << 32 | (UINT32_MAX - access_lfu_minute(ks, e));
    uint64_t used_s = (uint64_t)((ks->now_ms - access_idle_ms(ks, e)) / 1000);
    if (policy & EVICT_LRU) return UINT64_MAX - used_s;
    if (policy & EVICT_MRU) return used_s;
    return UINT64_MAX - (uint64_t)entry_deadline(e); /* volatile-ttl */
}

static bool is_random(int policy) {
    return policy == EVICT_ALLKEYS_RANDOM || policy == EVICT_VOLATILE_RANDOM;
}

static bool is_candidate(const struct keyspace *ks, const struct entry *e) {
    return entry_is_evictable(e, ks->conf.maxmemory_policy & EVICT_VOLATILE);
}

static size_t candidate_count(const struct keyspace *ks, const struct database *db) {
    return key_counts_evictable(database_counts(db), database_count(db),
                                ks->conf.maxmemory_policy & EVICT_VOLATILE);
}

/* Whether the policy would find more keys if none were blessed. */
static bool is_hindered(const struct keyspace *ks, const struct database *db) {
    return ks->conf.maxmemory_policy & EVICT_VOLATILE ? database_counts(db)->expiring_blessed
                                                      : database_blessed(db);
}

/* --- drawing --- */

/* The next place from `from` on, and from the beginning after the last, where something has a deadline; there
 * is one. */
static size_t next_with_deadline(const struct deadlines *d, size_t from) {
    size_t at = deadlines_due_from(d, UINT32_MAX - 1, from);
    if (at == SIZE_MAX) at = deadlines_first_due(d, UINT32_MAX - 1);
    must(at != SIZE_MAX);
    return at;
}

struct expiring {
    struct rng *rng;
    struct entry *drawn;
    unsigned count;
    bool time_matters; /* to something there, if only to a field */
};

static void draw_if_expiring(void *arg, void *item) {
    struct expiring *x = arg;
    x->time_matters |= entry_time_matters(item);
    if (entry_expires(item) && rng_below(x->rng, ++x->count) == 0) x->drawn = item;
}

/* Led by the index of deadlines, which is told of buckets that have none any more. */
static struct entry *draw_expiring(struct keyspace *ks, struct keytable *kt) {
    size_t from = rng_below(&ks->rng, kt->table.buckets.count);
    for (int i = 0; i < BUCKETS_MAX && kt->sums.expiring; i++) {
        struct expiring x = {.rng = &ks->rng};
        size_t bucket = next_with_deadline(kt->table.deadlines, from);
        table_each_in_bucket(&kt->table, bucket, draw_if_expiring, &x);
        if (x.drawn) return x.drawn;
        if (!x.time_matters) deadlines_set(kt->table.deadlines, bucket, UINT32_MAX);
        from = bucket + 1;
    }
    return NULL;
}

/* Where no blessed key is in the way. With a policy for all keys, it does not read the entry. */
static struct entry *draw_candidate(struct keyspace *ks, struct keytable *kt) {
    for (int i = 0; i < DRAWS_MAX; i++) {
        struct entry *e = table_random(&kt->table, &ks->rng);
        if (e == NULL || !(ks->conf.maxmemory_policy & EVICT_VOLATILE) || entry_expires(e)) return e;
    }
    return draw_expiring(ks, kt);
}

/* The source of a long command goes last, because that command would have to finish first. */
static struct entry *unless_locked(const struct database *db, struct entry *e) {
    if (entry_is_in_use(e) && candidate_count(db->keyspace, db) > entries_in_use.count) return NULL;
    return e && keyspace_key_is_locked(db->keyspace, db->number, entry_key(e)) ? NULL : e;
}

/* A table to draw from: with slots, one that has candidates, as far as a few looks find one. The index over
 * slots is told of those where nothing has a deadline any more. */
static struct keytable *draw_table(struct keyspace *ks, struct database *db) {
    struct keytable *kt = database_draw_table(db);
    if (!(ks->conf.maxmemory_policy & EVICT_VOLATILE)) return kt;
    for (int i = 0; i < BUCKETS_MAX && kt->sums.expiring == 0; i++) {
        if (!key_counts_have_deadlines(&kt->sums)) deadlines_set(&db->slots->due, kt->position, UINT32_MAX);
        kt = db->slots->tables[next_with_deadline(&db->slots->due, (size_t)kt->position + 1)];
    }
    return kt;
}

static struct entry *draw_among_blessed(struct keyspace *ks, struct database *db, struct keytable **from) {
    if (candidate_count(ks, db) * DRAWS_MAX < database_count(db))
        return evictable_draw(db, ks->conf.maxmemory_policy & EVICT_VOLATILE, from);
    for (int i = 0; i < DRAWS_MAX * DRAWS_MAX; i++) {
        *from = database_draw_table(db);
        struct entry *e = table_random(&(*from)->table, &ks->rng);
        if (is_candidate(ks, e)) return e;
    }
    return NULL;
}

/* The entry may be locked. */
static struct entry *draw(struct keyspace *ks, struct database *db, struct keytable **from) {
    struct entry *e = unlikely(is_hindered(ks, db)) ? draw_among_blessed(ks, db, from)
                                                    : draw_candidate(ks, *from = draw_table(ks, db));
    return keyspace_slot_is_moving(ks, (*from)->slot) ? NULL : e;
}

/* Whether the policy finds keys in a database. */
static bool has_candidates(const struct keyspace *ks, const struct database *db) {
    return db && candidate_count(ks, db) > 0;
}

static bool all_candidates_move(const struct keyspace *ks, const struct database *db) {
    bool expiring = ks->conf.maxmemory_policy & EVICT_VOLATILE;
    if (ks->slots_moving == NULL) return false;
    for (uint32_t i = 0; i < database_open_count(db); i++) {
        const struct keytable *kt = database_open_table(db, i);
        if (!slot_set_has(ks->slots_moving, kt->slot) &&
            key_counts_evictable(&kt->sums, kt->table.count, expiring))
            return false;
    }
    return true;
}

static bool all_candidates_are_locked(const struct keyspace *ks, struct database *db) {
    size_t count = candidate_count(ks, db);
    if (count > ks->txn.locked_keys.count) return false;
    size_t cursor = 0;
    struct slice name;
    void *locks;
    while (count && map_next(&ks->txn.locked_keys, &cursor, &name, &locks)) {
        const struct entry *e = database_find(db, name, hash_slice(&ks->secret, name)).entry;
        count -= e && is_candidate(ks, e) && keyspace_key_is_locked(ks, db->number, name);
    }
    return count == 0;
}

static bool any_candidates(const struct keyspace *ks) {
    for (int d = 0; d < ks->conf.databases; d++) {
        struct database *db = ks->databases[d];
        if (has_candidates(ks, db) && !all_candidates_move(ks, db) && !all_candidates_are_locked(ks, db))
            return true;
    }
    return false;
}

/* --- candidates --- */

struct candidate {
    uint64_t score, hash;
    int database;
    uint32_t table;
};

struct candidates {
    int policy; /* that the scores are of */
    unsigned count;
    size_t victim_bytes;                   /* a moving sum over the recent victims */
    struct candidate list[CANDIDATES_MAX]; /* ascending: the best is the last */
};

/* The candidates, forgotten if the policy is another by now. */
static struct candidates *candidates_of(struct keyspace *ks) {
    if (ks->candidates == NULL) ks->candidates = mem_zalloc(sizeof(*ks->candidates));
    if (ks->candidates->policy != ks->conf.maxmemory_policy) ks->candidates->count = 0;
    ks->candidates->policy = ks->conf.maxmemory_policy;
    return ks->candidates;
}

void evict_deinit(struct keyspace *ks) {
    if (ks->candidates) mem_free_sized(ks->candidates, sizeof(*ks->candidates));
    ks->candidates = NULL;
}

/* Whether one of that score would be kept. */
static bool wants(const struct candidates *c, uint64_t score) {
    return c->count < CANDIDATES_MAX || score > c->list[0].score;
}

static void remember(struct candidates *c, const struct candidate *new) {
    for (unsigned i = 0; i < c->count; i++)
        if (c->list[i].hash == new->hash) return; /* if it was used, that shows when its turn comes */
    unsigned at = c->count;
    while (at > 0 && c->list[at - 1].score > new->score)
        at--;
    if (c->count < CANDIDATES_MAX) {
        memmove(c->list + at + 1, c->list + at, (c->count++ - at) * sizeof(*c->list));
    } else {
        at--;
        memmove(c->list, c->list + 1, at * sizeof(*c->list));
    }
    c->list[at] = *new;
}

/* Keys of one database. All their entries are prefetched before the first one is examined. */
struct sample {
    int count;
    struct drawn {
        struct entry *entry;
        uint32_t table;
    } keys[SAMPLE_GROUP];
};

static void add_key(struct sample *s, struct entry *e, uint32_t table) {
    if (e == NULL || s->count == SAMPLE_GROUP) return;
    prefetch(e);
    s->keys[s->count++] = (struct drawn){e, table};
}

static void add_item(void *sample, void *item) {
    add_key(sample, item, 0);
}

/* Returns how many of the keys the policy may evict. The loop begins at a random key, because the order
 * decides among equal scores: a new key takes the first free place of its bucket, and would be the next to be
 * evicted. */
static int consider(struct keyspace *ks, struct candidates *c, struct database *db, const struct sample *s) {
    int count = 0;
    int first = s->count ? (int)rng_below(&ks->rng, (uint64_t)s->count) : 0;
    for (int i = first; i < first + s->count; i++) {
        const struct drawn *key = &s->keys[i < s->count ? i : i - s->count];
        if (!is_candidate(ks, key->entry)) continue;
        count++;
        uint64_t score = score_of(ks, key->entry);
        if (!wants(c, score) || !unless_locked(db, key->entry)) continue;
        remember(c, &(struct candidate){score, hash_slice(&ks->secret, entry_key(key->entry)), db->index,
                                        key->table});
    }
    return count;
}

/* To draw one key fairly takes three to eleven buckets, each a cache miss. Taking all keys of a bucket is as
 * fair, since the hash has put them together by chance. */
static void sample_buckets(struct keyspace *ks, struct candidates *c, struct database *db, int wanted) {
    const struct table *t = &db->single->table;
    while (wanted > 0) {
        struct sample s;
        s.count = 0;
        while (s.count < MIN(wanted, BUCKET_SLOTS))
            table_each_in_bucket(t, rng_below(&ks->rng, t->buckets.count), add_item, &s);
        wanted -= consider(ks, c, db, &s);
    }
}

/* Picks from the keys of `span` buckets of a slot's table, so that each key of the table has the same chance.
 */
struct thinning {
    struct sample *sample;
    const struct table *table;
    uint32_t slot;
    size_t bucket, span; /* more than one bucket only if the table has fewer keys than buckets */
    size_t position;
};

static void add_item_by_chance(void *thinning, void *item) {
    struct thinning *t = thinning;
    t->position += t->table->buckets.count;
    if (t->position < t->span * t->table->count) return;
    t->position -= t->span * t->table->count;
    add_key(t->sample, item, t->slot);
}

/* With slots, whole buckets would not be fair: the tables differ in their load, and a hash tag puts keys
 * together that are used together. So a draw gives one key on average. Returns what `consider` does. */
static int sample_slots(struct keyspace *ks, struct candidates *c, struct database *db, size_t draws) {
    struct thinning all[SAMPLE_GROUP];
    struct sample s;
    s.count = 0;
    for (struct thinning *t = all; t < all + draws; t++) {
        const struct keytable *kt = database_draw_table(db);
        *t = (struct thinning){.sample = &s, .table = &kt->table};
        prefetch(&kt->slot);
        prefetch(&t->table->buckets);
        prefetch(&t->table->count);
    }
    for (struct thinning *t = all; t < all + draws; t++) {
        t->slot = LIST_OWNER(t->table, struct keytable, table)->slot;
        t->bucket = rng_below(&ks->rng, t->table->buckets.count);
        t->span = howmany(t->table->buckets.count, t->table->count);
        t->position = rng_below(&ks->rng, t->span * t->table->count);
        prefetch(table_bucket(t->table, t->bucket));
    }
    for (struct thinning *t = all; t < all + draws; t++)
        for (size_t i = 0; i < t->span && !keyspace_slot_is_moving(ks, t->slot); i++)
            table_each_in_bucket(t->table, (t->bucket + i) % t->table->buckets.count, add_item_by_chance, t);
    return consider(ks, c, db, &s);
}

static void sample_keys(struct keyspace *ks, struct candidates *c, struct database *db, int wanted) {
    for (; wanted > 0; wanted -= SAMPLE_GROUP) {
        struct sample s;
        s.count = 0;
        for (int i = 0; i < MIN(wanted, SAMPLE_GROUP); i++) {
            struct keytable *from;
            struct entry *e = draw(ks, db, &from);
            add_key(&s, e, from->slot);
        }
        consider(ks, c, db, &s);
    }
}

/* Whole buckets are sampled where most buckets have a candidate. */
static void sample(struct keyspace *ks, struct candidates *c) {
    int wanted = MIN(ks->conf.maxmemory_samples, SAMPLES_MAX);
    for (int d = 0; d < ks->databases_end; d++) {
        struct database *db = ks->databases[d];
        if (!has_candidates(ks, db)) continue;
        size_t draws = (size_t)wanted * database_count(db) / candidate_count(ks, db);
        if (db->table_count == 1 && candidate_count(ks, db) >= db->single->table.buckets.count)
            sample_buckets(ks, c, db, wanted);
        else if (db->table_count == 1 || draws > SAMPLE_GROUP || sample_slots(ks, c, db, draws) == 0)
            sample_keys(ks, c, db, wanted);
    }
}

/* The entry of a candidate, if it is still there and as good as it was. */
static struct entry *look_up(struct keyspace *ks, const struct candidate *c) {
    struct database *db = ks->databases[c->database];
    if (keyspace_slot_is_moving(ks, c->table)) return NULL;
    struct entry *e = database_find_by_hash(db, c->table, c->hash).entry;
    return e && is_candidate(ks, e) && score_of(ks, e) >= c->score ? unless_locked(db, e) : NULL;
}

/* --- evicting --- */

struct victim {
    struct database *db;
    struct entry *entry;
};

static bool choose_random(struct keyspace *ks, struct victim *victim) {
    uint64_t total = 0;
    victim->entry = NULL;
    for (int d = 0; d < ks->conf.databases; d++) {
        struct database *db = ks->databases[d];
        if (!has_candidates(ks, db)) continue;
        struct keytable *from;
        struct entry *e = unless_locked(db, draw(ks, db, &from));
        if (e == NULL) continue;
        uint64_t count = database_count(db) - database_blessed(db);
        total += count;
        if (rng_below(&ks->rng, total) < count) *victim = (struct victim){db, e};
    }
    return victim->entry != NULL;
}

static bool choose(struct keyspace *ks, struct victim *victim) {
    if (is_random(ks->conf.maxmemory_policy)) return choose_random(ks, victim);
    struct candidates *c = candidates_of(ks);
    for (int tries = 0; tries < TRIES_MAX; tries++) {
        sample(ks, c);
        while (c->count > 0) {
            const struct candidate *best = &c->list[--c->count];
            struct entry *e = look_up(ks, best);
            if (e == NULL) continue;
            *victim = (struct victim){ks->databases[best->database], e};
            return true;
        }
    }
    return false;
}

static void evict(struct keyspace *ks, const struct victim *victim) {
    struct slice name = entry_key(victim->entry);
    struct key_ref ref;
    uint64_t hash = hash_slice(&ks->secret, name);
    key_open_at(ks, victim->db, name, hash, &ref);
    if (key_entry(&ref) == NULL) return; /* it was due, and went as such */
    bool is_cold = entry_is_cold(key_entry(&ref));
    struct candidates *c = candidates_of(ks);
    c->victim_bytes += value_memory(key_entry(&ref), 1) - c->victim_bytes / RECENT_VICTIMS;
    key_evict(ks, &ref);
    if (unlikely(is_cold)) disk_note_eviction(ks);
}

size_t evict_reclaimable_bytes(const struct keyspace *ks) {
    size_t keys = 0, mean_bytes = ks->candidates ? ks->candidates->victim_bytes / RECENT_VICTIMS : 0;
    if (!may_evict(ks) || ks->budget->unlimited || !budget_limit(ks->budget)) return 0;
    for (int d = 0; d < ks->databases_end; d++)
        if (ks->databases[d]) keys += candidate_count(ks, ks->databases[d]);
    return keys * (mean_bytes > KEY_BYTES_MIN ? mean_bytes : KEY_BYTES_MIN);
}

void evict_note_excess(struct keyspace *ks, bool over) {
    struct keyspace_stats *st = &ks->stats;
    if (likely(over == (st->exceeded_since_ms != 0))) return;
    if (!over) st->exceeded_ms += evict_exceeded_ms(ks);
    st->exceeded_since_ms = over ? ks->now_ms : 0;
}

int64_t evict_exceeded_ms(const struct keyspace *ks) {
    int64_t since_ms = ks->stats.exceeded_since_ms;
    return since_ms && since_ms < ks->now_ms ? ks->now_ms - since_ms : 0;
}

static enum evict_result make_room(struct keyspace *ks, const size_t *leaving_bytes, size_t keys_max) {
    if (budget_excess(ks->budget) <= (leaving_bytes ? *leaving_bytes : 0)) return EVICT_ROOM;
    if (!may_evict(ks)) return EVICT_FAILED;
    struct victim victim = {0};
    while (keys_max--) {
        if (choose(ks, &victim))
            evict(ks, &victim);
        else /* there may be some that are hard to find, among many that lost their deadlines */
            return any_candidates(ks) ? EVICT_GOES_ON : EVICT_FAILED;
        if (budget_excess(ks->budget) <= (leaving_bytes ? *leaving_bytes : 0)) return EVICT_ROOM;
    }
    return EVICT_GOES_ON;
}

enum evict_result evict_make_room(struct keyspace *ks, const size_t *leaving_bytes, size_t keys_max) {
    enum evict_result result = make_room(ks, leaving_bytes, keys_max);
    evict_note_excess(ks, result != EVICT_ROOM);
    return result;
}

/* Servers that lend memory have divided the machine among themselves, so they have none to spare. */
bool evict_tolerates_excess(const struct keyspace *ks) {
    if (!may_evict(ks) || ks->budget->lent || !budget_fits(ks->budget, FITS_BLESSED)) return false;
    for (int d = 0; d < ks->databases_end; d++)
        if (ks->databases[d] && is_hindered(ks, ks->databases[d])) return true;
    return false;
}

void evict_ask(struct keyspace *ks) {
    bool over = budget_excess(ks->budget) > 0;
    evict_note_excess(ks, over);
    ks->evicting = over && may_evict(ks);
}

bool evict_step(struct keyspace *ks) {
    if (ks->paused) return false;
    if (ks->evicting) ks->evicting = make_room(ks, ks->fresh_bytes, SLICE_KEYS) == EVICT_GOES_ON;
    if (!ks->evicting) evict_note_excess(ks, budget_excess(ks->budget) > 0);
    return ks->evicting;
}

bool evict_loses_ground(struct keyspace *ks) {
    if (likely(!ks->evicting) || ks->paused) {
        ks->least_excess = UINT64_MAX;
        return false;
    }
    uint64_t excess = budget_excess(ks->budget);
    if (excess < ks->least_excess) ks->least_excess = excess;
    return excess - ks->least_excess > ks->conf.maxmemory / GROWTH_SHARE;
}
