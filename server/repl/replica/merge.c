/*      HASHING ─► (the snapshot arrives in a shadow) ─► CHECKING ─► DELETING ─► INSERTING
 *      └──────── the data is unchanged, and is served ─────────┘    └── clients get LOADING ──┘
 *
 * CHECKING hashes the data again. It proves that the keys outside the selected leaves equal the primary's,
 * and lists the keys inside them. Only then are those replaced by the shadow's.
 *
 * The last two steps need nothing from outside, so they cannot fail. They run in slices, but the uplink
 * finishes them at once before the server's role changes. They journal nothing, and no snapshot or rewrite
 * begins meanwhile. So the files keep the old data with its old offset, as during a full sync, and half
 * merged data is never served, promoted or stored. */
#include "server/repl/replica/merge.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/io/io.h"
#include "common/protocol/hash_tree.h"
#include "server/keyspace/request/keys.h"
#include "server/repl/verify/digester.h"

#define LEAVES_AT_ONCE 16384
#define DELETE_STEP    16

enum step { UNHASHED, HASHING, RECEIVED, CHECKING, DELETING, INSERTING, MERGED };

struct merge {
    struct persist *persist; /* borrowed */
    enum step step;
    const char *error; /* a constant */
    struct digester digester;
    uint32_t leaf_count, leaves_sent;
    uint32_t *leaves;      /* owned */
    struct shadow *shadow; /* owned */
    struct buf selected;   /* a set of leaves */
    uint64_t unexplained; /* the primary's sum of the keys that it left out, minus those that are kept here */
    size_t keys_checked;
    uint64_t work_done;
    struct buf replaced; /* for each key in a selected leaf: a struct hash_tree_key and the name */
    size_t deleted_bytes;
    int64_t changed_us; /* of the latest step, for key-load-delay */
};

static void on_key(void *owner, const struct digested_key *key) {
    struct merge *m = owner;
    uint32_t leaf = digester_leaf(key->place, m->leaf_count);
    m->work_done++;
    if (m->step == HASHING) {
        m->leaves[leaf] += (uint32_t)key->digest;
        return;
    }
    m->keys_checked++;
    if (leaf_set_has(m->selected.ptr, leaf)) {
        struct hash_tree_key head = {key->digest, (uint32_t)key->db_index, (uint32_t)key->name.len};
        buf_append(&m->replaced, &head, sizeof(head));
        buf_append_slice(&m->replaced, key->name);
    } else {
        m->unexplained -= key->digest;
    }
}

static void on_end(void *owner, const char *aborted) {
    if (aborted) ((struct merge *)owner)->error = "the hashing was interrupted";
}

struct merge *merge_create(struct persist *persist, uint64_t seed, uint32_t leaf_count) {
    struct merge *m = mem_zalloc(sizeof(*m));
    m->persist = persist;
    m->leaf_count = leaf_count;
    m->leaves = mem_zalloc(leaf_count * sizeof(*m->leaves));
    m->digester =
        (struct digester){.seed = seed, .owner = m, .key = on_key, .end = on_end, .takes_unreadable = true};
    return m;
}

void merge_abort_walk(struct merge *m, const char *reason) {
    digester_abort(&m->digester, m->persist->keyspace, reason);
}

void merge_destroy(struct merge **merge) {
    struct merge *m = *merge;
    must(!merge_is_changing(m));
    merge_abort_walk(m, "the catch-up has ended");
    if (m->shadow) shadow_discard(&m->shadow);
    mem_free(m->leaves);
    buf_deinit(&m->selected);
    buf_deinit(&m->replaced);
    mem_free(m);
    *merge = NULL;
}

/* --- hashing --- */

static bool is_free(const struct merge *m) {
    return persist_is_idle(m->persist) && !m->persist->loading;
}

bool merge_has_leaves(const struct merge *m) {
    if (m->step == UNHASHED) return is_free(m);
    return m->step == HASHING && !m->digester.walking && m->leaves_sent < m->leaf_count;
}

enum merge_progress merge_next_leaves(struct merge *m, struct slice *leaves) {
    if (m->error) return MERGE_FAILED;
    if (!merge_has_leaves(m)) return MERGE_WAITS;
    if (m->step == UNHASHED) {
        m->step = HASHING;
        digester_begin(&m->digester, m->persist->keyspace);
        return MERGE_WAITS;
    }
    uint32_t left = m->leaf_count - m->leaves_sent, count = left < LEAVES_AT_ONCE ? left : LEAVES_AT_ONCE;
    *leaves = (struct slice){(const char *)&m->leaves[m->leaves_sent], count * sizeof(*m->leaves)};
    m->leaves_sent += count;
    return MERGE_MORE;
}

/* --- checking --- */

size_t merge_selection_bytes(const struct merge *m) {
    return sizeof(m->unexplained) + leaf_set_bytes(m->leaf_count);
}

void merge_receive(struct merge *m, struct shadow *shadow, struct slice selection) {
    const size_t sum_bytes = sizeof(m->unexplained);
    m->shadow = shadow;
    if (m->leaves_sent < m->leaf_count || selection.len != merge_selection_bytes(m)) {
        m->error = "the primary has not said which keys it left out";
        return;
    }
    m->step = RECEIVED;
    log_notice(m->persist->log, "Catch-up: %zu keys have arrived; checking the others.",
               shadow_count(shadow));
    memcpy(&m->unexplained, selection.ptr, sum_bytes);
    buf_append(&m->selected, selection.ptr + sum_bytes, selection.len - sum_bytes);
}

bool merge_has_received(const struct merge *m) {
    return m->shadow != NULL;
}

static enum merge_progress begin_changing(struct merge *m) {
    struct persist *p = m->persist;
    if (m->unexplained || m->keys_checked != keyspace_count(p->keyspace))
        m->error = "keys that the primary left out differ here";
    else if (!pins_equal(shadow_pins(m->shadow), &p->keyspace->pins))
        m->error = "the pins have changed"; /* the kept keys may belong into other tables */
    if (m->error) return MERGE_FAILED;
    m->step = DELETING;
    p->loading = true;
    persist_hold(p, PERSIST_MERGE, true);
    return MERGE_MORE;
}

/* --- merging --- */

static void delete_some(struct merge *m) {
    struct keyspace *ks = m->persist->keyspace;
    for (int i = 0; i < DELETE_STEP && m->deleted_bytes < m->replaced.len; i++) {
        struct hash_tree_key head;
        memcpy(&head, m->replaced.ptr + m->deleted_bytes, sizeof(head));
        struct slice name = {m->replaced.ptr + m->deleted_bytes + sizeof(head), head.name_len};
        struct database *db = keyspace_database(ks, head.db);
        if (database_find(db, name, hash_slice(&ks->secret, name)).entry) key_drop(ks, db, name);
        m->deleted_bytes += sizeof(head) + name.len;
    }
    if (m->deleted_bytes == m->replaced.len) m->step = INSERTING;
}

static enum merge_progress insert_some(struct merge *m) {
    if (shadow_merge_step(&m->shadow)) return MERGE_MORE;
    m->step = MERGED;
    m->persist->loading = false;
    persist_hold(m->persist, PERSIST_MERGE, false);
    return MERGE_DONE;
}

bool merge_is_changing(const struct merge *m) {
    return m->step == DELETING || m->step == INSERTING;
}

bool merge_can_step(const struct merge *m) {
    const struct persist *p = m->persist;
    if (merge_is_changing(m)) return io_now_us(p->io) - m->changed_us >= p->conf.key_load_delay_us;
    return m->error || is_free(m);
}

void merge_finish(struct merge *m) {
    while (m->step == DELETING)
        delete_some(m);
    while (m->step == INSERTING)
        insert_some(m);
}

enum merge_progress merge_step(struct merge *m) {
    if (m->error) return MERGE_FAILED;
    if (!merge_can_step(m)) return MERGE_WAITS;
    if (merge_is_changing(m)) m->changed_us = io_now_us(m->persist->io);
    m->work_done++;
    switch (m->step) {
    case RECEIVED:
        m->step = CHECKING;
        digester_begin(&m->digester, m->persist->keyspace);
        return MERGE_WAITS;
    case CHECKING: return begin_changing(m);
    case DELETING: delete_some(m); return MERGE_MORE;
    case INSERTING: return insert_some(m);
    default: panic("a merge has nothing to do in step %d", (int)m->step);
    }
}

uint64_t merge_work_done(const struct merge *m) {
    return m->work_done;
}

const char *merge_error(const struct merge *m) {
    return m->error;
}
