/* The keyspace's own life; what it does is in database.c, keys.c, unit.c, expire.c, watch.c, walk.c. */
#include "server/keyspace/keyspace.h"
#include "common/base/crc.h"
#include "common/base/panic.h"
#include "server/keyspace/background/evict.h"
#include "server/keyspace/big_keys.h"
#include "server/keyspace/database.h"
#include "server/keyspace/feed.h"
#include "server/keyspace/reaper.h"

void keyspace_init(struct keyspace *ks, const struct keyspace_conf *conf, struct mem_account *account,
                   struct io *io, int64_t now_ms, const uint64_t *seed) {
    struct keyspace_conf kept = *conf; /* which may lie in the keyspace itself */
    memset(ks, 0, sizeof(*ks));
    ks->conf = kept;
    ks->account = account;
    ks->compress_above = INT64_MAX;
    if (seed)
        rng_seed(&ks->rng, *seed);
    else
        rng_seed_from_system(&ks->rng);
    struct rng fixed;
    if (kept.hash_seed) rng_seed(&fixed, crc64(0, kept.hash_seed, strlen(kept.hash_seed)));
    hash_secret_draw(&ks->secret, kept.hash_seed ? &fixed : &ks->rng);
    ks->databases = mem_zalloc((size_t)conf->databases * sizeof(*ks->databases));
    ks->reaper = reaper_create(io);
    ks->big_keys = big_keys_create();
    ks->active_expire = ks->expire_on_access = true;
    list_init(&ks->tasks);
    map_init(&ks->watched, rng_next(&ks->rng));
    waiting_init(&ks->waiting);
    txn_table_init(&ks->txn, ks->watched.seed);
    keyspace_set_now(ks, now_ms);
}

void keyspace_deinit(struct keyspace *ks) {
    must(ks->walk == NULL && !feed_is_on(ks));
    buf_deinit(&ks->arrived);
    waiting_deinit(&ks->waiting);
    txn_table_deinit(&ks->txn);
    mem_free(ks->states);
    for (int i = 0; i < ks->conf.databases; i++)
        if (ks->databases[i]) database_destroy(&ks->databases[i]);
    mem_free(ks->databases);
    mem_free(ks->slots_hidden);
    mem_free(ks->slots_moving);
    evict_deinit(ks);
    big_keys_destroy(&ks->big_keys);
    reaper_destroy(&ks->reaper);
    map_deinit(&ks->watched);
    unit_deinit(ks);
}

struct database *keyspace_database(struct keyspace *ks, int64_t index) {
    if (index < 0 || index >= ks->conf.databases) return NULL;
    if (unlikely(ks->databases[index] == NULL)) {
        ks->databases[index] = database_create(ks, (int)index);
        if (index >= ks->databases_end) ks->databases_end = (int)index + 1;
    }
    return ks->databases[index];
}

void keyspace_set_now(struct keyspace *ks, int64_t now_ms) {
    ks->now_ms = now_ms;
    ks->slept_ms = 0;
    ks->access_clock = (uint32_t)(now_ms / 1000) & 0xffffff;
}

size_t keyspace_count(const struct keyspace *ks) {
    size_t count = 0;
    for (int i = 0; i < ks->conf.databases; i++)
        if (ks->databases[i]) count += database_count(ks->databases[i]);
    return count;
}

size_t keyspace_hidden_count(const struct keyspace *ks) {
    size_t count = 0;
    for (int i = 0; i < ks->conf.databases; i++)
        if (ks->databases[i] && ks->databases[i]->slots) count += ks->databases[i]->slots->hidden;
    return count;
}

unsigned keyspace_traits(const struct keyspace *ks) {
    unsigned traits = 0;
    for (int i = 0; i < ks->databases_end; i++)
        if (ks->databases[i]) traits |= key_counts_traits(database_counts(ks->databases[i]));
    return traits;
}

unsigned keyspace_feature_level(const struct keyspace *ks) {
    return traits_feature_level(keyspace_traits(ks));
}

unsigned keyspace_slot_feature_level(const struct keyspace *ks, unsigned slot) {
    unsigned traits = 0;
    must(ks->conf.slotted && slot < SLOTS_COUNT);
    for (int i = 0; i < ks->databases_end; i++)
        if (ks->databases[i]) traits |= key_counts_traits(&ks->databases[i]->tables[slot].sums);
    return traits_feature_level(traits);
}

void keyspace_hide_slots(struct keyspace *ks, const uint64_t *slots) {
    size_t bytes = SLOTS_COUNT / 8;
    must(ks->conf.slotted);
    if (ks->slots_hidden == NULL) ks->slots_hidden = mem_zalloc(bytes);
    struct slot_set changed;
    for (size_t i = 0; i < SLOTS_COUNT / 64; i++)
        changed.bits[i] = ks->slots_hidden[i] ^ slots[i];
    memcpy(ks->slots_hidden, slots, bytes);
    for (int i = 0; i < ks->conf.databases; i++)
        if (ks->databases[i]) slot_index_hide(ks->databases[i]->slots, slots);
    keyspace_update_moving(ks);
    if (slot_set_next(&changed, 0) < SLOTS_COUNT) feed_slots_changed(ks, &changed);
}

void keyspace_set_leaving(struct keyspace *ks, const struct slot_set *slots) {
    ks->slots_leaving = slots ? *slots : (struct slot_set){0};
    keyspace_update_moving(ks);
}

/* Active expiry then looks at the slot, and finds its next deadline. */
static void resume_expiry(struct keyspace *ks, unsigned slot) {
    for (int i = 0; i < ks->databases_end; i++) {
        struct database *db = ks->databases[i];
        if (db && deadlines_bound(&db->slots->due, slot) == SLOT_DUE_POSTPONED)
            deadlines_lower(&db->slots->due, slot, 0);
    }
}

void keyspace_update_moving(struct keyspace *ks) {
    if (!ks->conf.slotted) return;
    struct slot_set moving = ks->slots_leaving, *before = ks->slots_moving;
    for (size_t i = 0; i < SLOTS_COUNT / 64 && ks->move_mark.copy_id; i++)
        moving.bits[i] |=
            ks->move_mark.slots.bits[i] & (keyspace_has_slot_map(ks) ? ks->slots_hidden[i] : UINT64_MAX);
    ks->slots_moving = NULL;
    if (slot_set_next(&moving, 0) < SLOTS_COUNT) {
        ks->slots_moving = mem_alloc(sizeof(moving));
        *ks->slots_moving = moving;
    }
    if (before == NULL) return;
    SLOT_SET_FOR(slot, before) {
        if (!slot_set_has(&moving, slot)) resume_expiry(ks, slot);
    }
    mem_free(before);
}

bool keyspace_serves_slot(const struct keyspace *ks, unsigned slot) {
    return !slot_is_hidden(ks->slots_hidden, slot) && !keyspace_slot_is_moving(ks, slot);
}

bool keyspace_serves_all_slots(const struct keyspace *ks) {
    for (size_t i = 0; ks->slots_hidden && i < SLOTS_COUNT / 64; i++)
        if (ks->slots_hidden[i]) return false;
    return ks->slots_moving == NULL;
}

uint64_t keyspace_count_slots(const struct keyspace *ks, const struct slot_set *slots) {
    uint64_t count = 0;
    for (int i = 0; i < ks->databases_end; i++) {
        if (ks->databases[i] == NULL) continue;
        SLOT_SET_FOR(slot, slots) {
            count += ks->databases[i]->slots->counts[slot];
        }
    }
    return count;
}
