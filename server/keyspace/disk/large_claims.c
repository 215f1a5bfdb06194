/* See large_claims.h. A list of keys counts as one of its claim's reads. */
#include "server/keyspace/disk/large_claims.h"
#include "server/keyspace/background/evict.h"
#include "server/keyspace/disk/room.h"
#include "server/keyspace/request/working.h"
#include <sys/param.h>

#define PORTION_JOBS 8    /* a portion has the size of so many jobs at most, */
#define PORTION_KEYS 1024 /* and so many keys */
#define PATIENCE_MS                                                                                          \
    1000 /* for other requests to give their values back; those may be waiting for this one                  \
          */

struct listed_key {
    int db;
    size_t name_len; /* the name follows */
};

struct large_claim {
    struct link link;
    struct fetch_claim *claim;
    struct buf keys; /* empty while it is ready */
    size_t at;       /* of the next key */
    int64_t waits_since_ms;
};

size_t large_claim_bytes_min(const struct keyspace *ks) {
    return disk_excess_bytes_max(ks) / 2;
}

size_t large_claims_bytes(const struct disk *d) {
    size_t bytes = 0;
    LIST_EACH(struct large_claim, l, &d->large_claims, link) bytes += l->claim->bytes;
    return bytes;
}

size_t large_claims_reply_bytes(const struct disk *d) {
    size_t bytes = 0;
    LIST_EACH(struct large_claim, l, &d->large_claims, link) bytes += l->claim->bytes + l->claim->kept_bytes;
    return bytes ? bytes - MIN(bytes, keyspace_assured_working_room(d->keyspace)) : 0;
}

void large_claim_add(struct fetch_claim *claim, const struct database *db, struct slice name) {
    if (claim->large == NULL) {
        claim->large = mem_alloc(sizeof(*claim->large));
        *claim->large = (struct large_claim){.claim = claim};
        list_append(&claim->disk->large_claims, &claim->large->link);
    }
    struct buf *keys = &claim->large->keys;
    claim->reads += keys->len == 0;
    buf_append(keys, &(struct listed_key){db->number, name.len}, sizeof(struct listed_key));
    if (name.len) buf_append_slice(keys, name);
}

void large_claim_end(struct fetch_claim *claim) {
    list_remove(&claim->large->link);
    buf_deinit(&claim->large->keys);
    mem_free(claim->large);
    claim->large = NULL;
}

/* --- pacing --- */

/* Whether memory is too far over its limit if so many of the exempt values count. */
static bool overfills(const struct disk *d, size_t bytes) {
    const struct keyspace *ks = d->keyspace;
    return d->overdraft_bytes > 0 &&
           evict_lasting_bytes(ks) + (int64_t)bytes - (int64_t)disk_excess_bytes_max(ks) > ks->disk_limit;
}

static bool can_go_on(const struct disk *d, const struct large_claim *l) {
    const struct keyspace *ks = d->keyspace;
    bool awaits_others = l->waits_since_ms && llabs(ks->now_ms - l->waits_since_ms) < PATIENCE_MS &&
                         overfills(d, (size_t)d->overdraft_bytes);
    return l->keys.len && l->claim->reads == 1 && !evict_awaits_disk(ks) && !awaits_others;
}

static void read_portion(struct keyspace *ks, struct large_claim *l) {
    struct fetch_pass pass = {ks, .mode = FETCH_CLAIM, .claim = l->claim, .is_portion = true};
    size_t bytes_max = MIN(PORTION_JOBS * disk_job_bytes_max(ks), large_claim_bytes_min(ks) / 4);
    for (int i = 0; i < PORTION_KEYS && l->at < l->keys.len && pass.bytes < bytes_max; i++) {
        struct listed_key key;
        memcpy(&key, l->keys.ptr + l->at, sizeof(key));
        struct slice name = {l->keys.ptr + l->at + sizeof(key), key.name_len};
        l->at += sizeof(key) + name.len;
        if (ks->databases[key.db]) fetch_key(&pass, ks->databases[key.db], name);
    }
}

/* It is ready once its values have left again, because its work may then read them in turn. */
static void refuse(struct large_claim *l) {
    fetch_unpin(l->claim);
    l->claim->is_refused = true;
    l->at = l->keys.len;
}

static void finish(struct large_claim *l) {
    struct fetch_claim *claim = l->claim;
    buf_clear(&l->keys);
    l->at = claim->reads = 0;
    if (claim->ready) claim->ready(claim);
}

static struct large_claim *next_claim(const struct disk *d) {
    LIST_EACH(struct large_claim, l, &d->large_claims, link) {
        if (can_go_on(d, l)) return l;
    }
    return NULL;
}

bool large_claims_have_work(const struct disk *d) {
    return next_claim(d) != NULL;
}

void large_claims_step(struct disk *d) {
    struct large_claim *l = next_claim(d);
    if (l == NULL) return;
    const struct fetch_claim *claim = l->claim;
    if (l->at == l->keys.len)
        finish(l);
    else if (claim->bytes > disk_excess_bytes_max(d->keyspace) &&
             overfills(d, claim->bytes + claim->kept_bytes))
        refuse(l);
    else if (l->waits_since_ms == 0 && overfills(d, (size_t)d->overdraft_bytes))
        l->waits_since_ms = d->keyspace->now_ms;
    else
        read_portion(d->keyspace, l);
}
