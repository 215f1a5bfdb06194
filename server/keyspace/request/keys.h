/* Keys, as handlers see them: read one, or open one for change.
 *
 * Reading hands out a const entry; only opening hands out one that may be changed, and it is opening that
 * saves the pre-image for a snapshot under way. A due key is absent for both, and is deleted on the way (with
 * its event and its DEL in the journal). After the change the handler says so with key_changed.
 *
 *      struct key_ref ref;
 *      if (!key_open_typed(call, 1, VALUE_HASH, &ref)) return;   // WRONGTYPE was replied
 *      ...
 *      key_changed(call, &ref, NOTIFY_HASH, "hset");
 *
 * An argument's value is in memory, unless command_needs_values (server/keyspace/disk/fetch.h) denies that
 * the command needs it. Any other key may have a cold entry.
 *
 * References die when another key is inserted or deleted. */
#ifndef TORC_KEYSPACE_KEYS_H
#define TORC_KEYSPACE_KEYS_H

#include "server/keyspace/arrival.h"
#include "server/keyspace/request/call.h"
#include "server/keyspace/request/unit.h"

enum key_access {
    KEY_TOUCH = 0,         /* counts as a use: access time, hits and misses, keymiss event */
    KEY_NO_TOUCH = 1 << 0, /* leaves the access time alone (OBJECT, TYPE, TTL, EXISTS) */
    KEY_NO_STATS = 1 << 1, /* counts neither hit nor miss, no keymiss event */
};

struct key_ref {
    struct slice name; /* borrowed from argv or the caller */
    uint64_t hash;
    struct database *db;
    struct entry_at at;
};
static inline struct entry *key_entry(const struct key_ref *ref) {
    return ref->at.entry;
}

/* The entry of argv[arg], or NULL. Valid until any key is inserted, deleted or changed. */
const struct entry *key_read(struct call *call, int arg, unsigned access);
/* As above for a key of a certain type; false: it has another, and WRONGTYPE was replied. */
bool key_read_typed(struct call *call, int arg, enum value_type type, const struct entry **out);
/* For keys that are not arguments. */
const struct entry *key_read_name(struct call *call, struct database *db, struct slice name, unsigned access);

/* Whether an entry that was met among others has expired. If its own deadline has passed it is deleted, if
 * this server is the one to do so. */
bool key_met_due(struct call *call, const struct entry *entry);

/* Opens argv[arg] for change. Touches it; counts neither hit nor miss. The typed form returns false, with
 * WRONGTYPE replied, for a key of another type; an absent key is fine. */
void key_open(struct call *call, int arg, struct key_ref *ref);
bool key_open_typed(struct call *call, int arg, enum value_type type, struct key_ref *ref);
void key_open_name(struct call *call, struct database *db, struct slice name, struct key_ref *ref);
/* For a key that no argument names, as the spec's `unnamed` declares. The write unit reports it. */
void key_open_unnamed(struct call *call, struct slice name, struct key_ref *ref);

/* Puts `entry` (taken; its key must be ref->name) in the place of whatever was there, freeing that. Events
 * are the caller's business, but for "new" when the key was absent. */
void key_store_as(struct call *call, struct key_ref *ref, struct entry *entry, enum arrival how);
static inline void key_store(struct call *call, struct key_ref *ref, struct entry *entry) {
    key_store_as(call, ref, entry, call->flags & CALL_REPLAYED ? ARRIVAL_COPIED : ARRIVAL_WRITTEN);
}
/* The events "overwritten" and "type_changed": a value of type `before` is replaced as a whole. */
static inline void key_overwritten(struct call *call, const struct key_ref *ref, enum value_type before,
                                   enum value_type after) {
    if (__builtin_expect(!(call->keyspace->unit.wanted & (NOTIFY_OVERWRITTEN | NOTIFY_TYPE_CHANGED)), 1))
        return;
    unit_event(call->keyspace, ref->db, ref->name, NOTIFY_OVERWRITTEN, "overwritten");
    if (before != after) unit_event(call->keyspace, ref->db, ref->name, NOTIFY_TYPE_CHANGED, "type_changed");
}
/* The entry was reshaped and may have moved: puts it back at its place. */
void key_moved(struct key_ref *ref, struct entry *entry);
/* Deletes it: large values go to the reaper. No event of its own (callers send "del" or another). */
void key_delete(struct call *call, struct key_ref *ref);
/* Frees an entry that is in no table, or leaves it to a snapshot or to the reaper. */
void key_free_detached(struct keyspace *ks, struct entry *e);
/* Takes the entry out, for a key of `to` (RENAME, MOVE). On trial, trial_note_stored must follow. */
struct entry *key_take(struct call *call, struct key_ref *ref, const struct database *to);

/* Gives it a deadline in ms since 1970, or ENTRY_NO_DEADLINE. Events are the caller's business. */
void key_set_deadline(struct call *call, struct key_ref *ref, int64_t deadline_ms);
/* The same, for a command that changes nothing else. It also reports the change. */
void key_change_deadline(struct call *call, struct key_ref *ref, int64_t deadline_ms);
/* A key stays blessed when its value is replaced, until this clears it. */
static inline void key_set_blessed(const struct key_ref *ref, bool blessed) {
    database_set_blessed(ref->db, ref->hash, ref->at.entry, blessed);
}

/* The opened value's traits (type_table.traits), or deadlines inside it, may have changed. `before` is what
 * the traits were. */
void key_traits_changed(const struct key_ref *ref, unsigned before);

/* The change is done: counts it, tells WATCH, queues the event (class 0, event NULL: no event). */
void key_changed(struct call *call, struct key_ref *ref, uint32_t class, const char *event);
/* Counts further changes of the same command towards rdb_changes_since_last_save. */
void key_changed_more(struct call *call, uint64_t more);
/* The same where `count` elements changed, at least one. */
void key_changed_by(struct call *call, struct key_ref *ref, uint32_t class, const char *event, size_t count);
/* The same where they were taken out; a key that is `emptied` goes with them, and that is told, too. */
void key_lost(struct call *call, struct key_ref *ref, uint32_t class, const char *event, size_t count,
              bool emptied);

/* Puts the result of a command (taken) in the place of argv[arg], as `count` changes; NULL, a result that is
 * empty, deletes what is there. */
void key_store_result(struct call *call, int arg, struct entry *result, uint32_t class, const char *event,
                      size_t count);

/* The argv-less form of key_open: for the server's own work. */
void key_open_at(struct keyspace *ks, struct database *db, struct slice name, uint64_t hash,
                 struct key_ref *ref);

/* Empties a database for a client: tells WATCH, hands the tables to the reaper, or to a snapshot that has not
 * been there. Returns how many keys it held. */
size_t key_flush_database(struct keyspace *ks, struct database *db);
/* The same for all; a snapshot that is only for a file is aborted. */
size_t key_flush_all(struct keyspace *ks);
/* The same for these slots of all databases, in a time that does not depend on the number of keys. */
size_t key_flush_slots(struct keyspace *ks, const struct slot_set *slots);
/* Exchanges the contents of two databases; tells WATCH. */
void key_swap_databases(struct keyspace *ks, struct database *a, struct database *b);

/* Deletes what an opened reference holds because memory is short: event "evicted", DEL or UNLINK in the
 * journal. */
void key_evict(struct keyspace *ks, struct key_ref *ref);

/* Deletes an existing key of a hidden slot, due or not, without an event. The caller journals it. */
void key_drop(struct keyspace *ks, struct database *db, struct slice name);

/* Deletes a due entry as the server does by itself: event "expired", DEL or UNLINK in the journal. */
void key_expire(struct keyspace *ks, struct database *db, struct entry_at at, uint64_t hash);

/* Deletes what is due inside a value, as the server does by itself (`exact` and `effort` as in struct
 * expiring). Elements get their type's event and journal record, and the key goes with the last one.
 * at->entry is where the value is afterwards, or NULL. */
void key_expire_inside(struct keyspace *ks, struct database *db, struct entry_at *at, uint64_t hash,
                       bool exact, size_t effort);

#endif
