/* A handler goes on using the entry that it has stored, so its compression waits for keyspace_settle. Only
 * the key's name is kept until then.
 *
 * What a client writes is compressed at once only if it cannot be evicted. A cache is always short of memory,
 * and would otherwise pay for compressing each value that it is about to overwrite or evict. */
#include "server/keyspace/arrival.h"
#include "common/base/panic.h"
#include "server/keyspace/access.h"
#include "server/keyspace/big_keys.h"
#include "server/keyspace/disk/residents.h"
#include "server/keyspace/evictable.h"
#include "server/keyspace/feed.h"
#include "server/keyspace/hiding.h"
#include "server/value/value_undo.h"

/* In ks->arrived, before the key's name. */
struct arrived {
    struct database *db;
    uint64_t hash;
    size_t key_len;
};

/* The old entry keeps its own flag, because a trial may bring it back. */
static __attribute__((noinline)) void share_blessing(struct database *db, uint64_t hash, struct entry *old,
                                                     struct entry *entry) {
    bool was_blessed = entry_is_blessed(old);
    database_set_blessed(db, hash, old, true);
    entry_set_blessed(old, was_blessed);
    entry_set_blessed(entry, true);
}

static void replace(struct database *db, uint64_t hash, struct entry_at old, struct entry *entry) {
    unsigned old_traits = value_traits(old.entry);
    if (unlikely((old.entry->flags | entry->flags) & ENTRY_BLESSED))
        share_blessing(db, hash, old.entry, entry);
    table_replace(old.pos, entry);
    big_keys_changed(db->keyspace, db->index, entry_key(entry), hash, entry);
    database_deadline_changed(db, hash, entry_deadline(old.entry), entry);
    if (unlikely(old_traits | value_traits(entry))) database_traits_changed(db, hash, old_traits, entry);
}

static bool may_be_evicted(const struct keyspace *ks, const struct entry *e) {
    int policy = ks->conf.maxmemory_policy;
    return ks->conf.maxmemory && policy != EVICT_NONE && !keyspace_imports(ks) &&
           entry_is_evictable(e, policy & EVICT_VOLATILE);
}

static __attribute__((noinline)) void compress_later(struct database *db, uint64_t hash,
                                                     const struct entry *e, enum arrival how) {
    struct keyspace *ks = db->keyspace;
    bool copied = how == ARRIVAL_COPIED || ks->borrowed; /* it may be a value of another shard */
    if (!copied && may_be_evicted(ks, e)) return;
    if (!database_is_served(db) || !ks->compressor->accepts(ks->compressor->owner, e)) return;
    struct arrived arrived = {db, hash, entry_key_len(e)};
    buf_append(&ks->arrived, &arrived, sizeof(arrived));
    buf_append_slice(&ks->arrived, entry_key(e));
    ks->unsettled = true;
}

void keyspace_keep_compressed(struct database *db, uint64_t hash, const struct entry *e) {
    compress_later(db, hash, e, ARRIVAL_WRITTEN);
}

struct table_pos keyspace_arrive(struct database *db, uint64_t hash, struct entry_at old, struct entry *entry,
                                 enum arrival how) {
    struct keyspace *ks = db->keyspace;
    bool by_command = how == ARRIVAL_WRITTEN || how == ARRIVAL_COPIED;
    must(by_command || old.entry == NULL);
    if (feed_is_on(ks)) feed_open(db, entry_key(entry), old.entry);
    if (old.entry && (ks->conf.maxmemory_policy & EVICT_LFU))
        entry_set_access(entry, entry_access(old.entry));
    else if (by_command)
        access_init_entry(ks, entry);

    struct table_pos pos = old.pos;
    if (old.entry)
        replace(db, hash, old, entry);
    else
        pos = database_insert(db, hash, entry);

    if (unlikely(ks->disk != NULL)) disk_note_arrival(db, hash, entry);
    if (by_command) {
        if (unlikely(ks->account->used > ks->compress_above)) compress_later(db, hash, entry, how);
        return pos;
    }
    feed_close(db, entry_key(entry));
    if (how == ARRIVAL_LOADED && ks->compressor) ks->compressor->loaded(ks->compressor->owner, &pos);
    return pos;
}

void keyspace_settle(struct keyspace *ks) {
    struct arrived arrived;
    ks->unsettled = false;
    if (ks->trial) value_undo_detach_all();
    if (hiding_is_on(ks)) hiding_end(ks);
    feed_close_all(ks);
    for (size_t at = 0; at < ks->arrived.len; at += sizeof(arrived) + arrived.key_len) {
        memcpy(&arrived, ks->arrived.ptr + at, sizeof(arrived));
        struct slice key = {ks->arrived.ptr + at + sizeof(arrived), arrived.key_len};
        struct entry_at found = database_find(arrived.db, key, arrived.hash);
        if (found.entry) ks->compressor->arrived(ks->compressor->owner, &found.pos);
    }
    buf_recycle(&ks->arrived);
}
