/* The keyspace: all databases, what observes their changes, and the write unit that records them.
 *
 *   handler ── key_open, key_store, key_changed ──► unit (dirty count, records)
 *                                                     │  unit_end, by dispatch after each command
 *                       WATCH ◄── observers ◄─────────┤
 *            keyspace events ◄── (registered at boot) │
 *        AOF and replication ◄── journal sink ◄───────┘
 *
 * Nothing above is known here: whoever wants to hear of changes registers at boot. One keyspace belongs to
 * one thread. */
#ifndef TORC_KEYSPACE_KEYSPACE_H
#define TORC_KEYSPACE_KEYSPACE_H

#include "common/base/buf.h"
#include "common/base/hash.h"
#include "common/base/list.h"
#include "common/base/map.h"
#include "common/base/mem.h"
#include "common/base/rng.h"
#include "common/base/slice.h"
#include "common/base/working_memory.h"
#include "common/commands/feature_level.h"
#include "common/slots/pins.h"
#include "server/keyspace/txn_table.h"
#include "server/keyspace/unit_state.h"
#include "server/value/rules.h"
#include "server/value/type_list.h"
#include <stdint.h>

struct candidates;
struct database;
struct big_keys;
struct borrowed_keys;
struct call;
struct disk;
struct entry;
struct feed_listener;
struct io;
struct latency_sink;
struct memory_budget;
struct reaper;
struct receipt_table;
struct session;
struct state_entry;
struct table_pos;
struct trial;
struct use_log;
struct walk;

/* What goes when memory is short. The bits let a test ask one question instead of naming policies. */
enum eviction_policy {
    EVICT_VOLATILE = 1 << 8, /* only keys with a deadline */
    EVICT_LRU = 1 << 9,
    EVICT_LFU = 1 << 10,
    EVICT_MRU = 1 << 11,
    EVICT_LRM = 1 << 12, /* with EVICT_LRU: only a change counts as use */
    EVICT_NONE = 0,
    EVICT_VOLATILE_LRU = 1 | EVICT_VOLATILE | EVICT_LRU,
    EVICT_VOLATILE_LFU = 2 | EVICT_VOLATILE | EVICT_LFU,
    EVICT_VOLATILE_TTL = 3 | EVICT_VOLATILE,
    EVICT_VOLATILE_RANDOM = 4 | EVICT_VOLATILE,
    EVICT_ALLKEYS_LRU = 5 | EVICT_LRU,
    EVICT_ALLKEYS_LFU = 6 | EVICT_LFU,
    EVICT_ALLKEYS_RANDOM = 7,
    EVICT_ALLKEYS_MRU = 8 | EVICT_MRU,
    EVICT_VOLATILE_MRU = 9 | EVICT_VOLATILE | EVICT_MRU,
    EVICT_ALLKEYS_LRM = 10 | EVICT_LRU | EVICT_LRM,
    EVICT_VOLATILE_LRM = 11 | EVICT_VOLATILE | EVICT_LRU | EVICT_LRM,
};

/* The index of a database that holds borrowed keys (request/borrowed.h). */
#define DATABASE_BORROWED (-1)

struct keyspace_conf {
    int databases;
    int cluster_databases; /* replaces `databases` with slots; 0: it does not */
    char *hash_seed;       /* NULL: the order of keys differs with each start */
    bool slotted;          /* one table per hash slot (cluster-enabled) */
    bool import_mode;      /* see keyspace_imports */
    struct value_limits limits;
    uint64_t hll_sparse_max_bytes;
    uint64_t stream_node_max_bytes;
    int64_t stream_node_max_entries;
    int stream_idmp_duration_s, stream_idmp_maxsize;
    uint64_t proto_max_bulk_len;
    uint64_t maxmemory;
    uint64_t working_memory; /* 0: it follows maxmemory */
    int maxmemory_policy;    /* enum eviction_policy */
    int maxmemory_samples, maxmemory_eviction_tenacity;
    int lfu_log_factor, lfu_decay_time;
    bool lazyfree_lazy_eviction, lazyfree_lazy_expire,
        lazyfree_lazy_server_del; /* DEL or UNLINK in the journal */
    _Alignas(8) char type_options[VALUE_TYPES][TYPE_OPTIONS_BYTES];
};

struct keyspace_stats {
    uint64_t hits, misses;
    uint64_t own_requests; /* see common/protocol/own_requests.h */
    uint64_t expired_keys, expired_subkeys, evicted_keys;
    uint64_t expired_keys_active, expired_subkeys_active; /* of those, found without an access */
    uint64_t expire_cycle_us;                             /* time spent on active expiry */
    uint64_t expire_capped;                               /* turns that left due keys to the next one */
    int64_t exceeded_since_ms, exceeded_ms; /* evict.c's: memory is over the limit since then (0: it is not),
                                               and was before for so long */
};

/* Waiting requests (request/wait.h) in order of arrival. A zeroed queue is empty. */
struct wait_queue {
    struct link waits;
};

/* Sessions that wait for keys: waiting.h. */
struct waiting {
    struct wait_queue for_keys;
    size_t key_count, when_gone_count; /* keys waited for; of them, by those who want to know them gone */
    struct link ready;                 /* keys that changed and were not looked at since */
    struct waited_key *serving;        /* the one that is being looked at, NULL: none */
    struct wait **timeouts;            /* owned; a heap */
    uint32_t timeout_count, timeout_cap;
};

/* What the data knows about slot moves (move_mark.h). Ids are those of moves; 0 means none. */
struct move_mark {
    uint64_t copy_id; /* the move whose hidden copy is in `slots` */
    bool complete;
    uint64_t live_id;    /* the last move whose copy became live */
    uint64_t dropped_id; /* the last move whose keys were all dropped here, at its source */
    /* The version of the record under which it last began to drop moved keys. A replica with an older one
     * still takes their slots for its own. */
    uint64_t record_version;
    struct slot_set slots;
};

/* See state/history_clock.h. */
struct history_clock {
    const struct io *io; /* borrowed; NULL: history is off */
    int64_t now_s;
    int64_t latest_s; /* the highest stamp in the data's journal; 0: there is none */
    int64_t fixed_s, offered_s;
    uint64_t offer_id;
};

/* What server/memory/compression is told. */
struct keyspace_compressor {
    void *owner;
    void (*flushed)(void *owner, const struct database *db);
    void (*limit_changed)(void *owner); /* maxmemory */
    /* A key has arrived in bulk. Any string may move during the call. */
    void (*loaded)(void *owner, const struct table_pos *pos);
    /* A command has stored a value while more than `compress_above` is in use. If this accepts it, `arrived`
     * follows when the command has ended, and may move the key's entry. */
    bool (*accepts)(void *owner, const struct entry *entry);
    void (*arrived)(void *owner, const struct table_pos *pos);
    /* How much more it could save, if another server saved `known_bytes` on the same strings. */
    int64_t (*could_save)(void *owner, int64_t known_bytes);
    /* What MEMORY USAGE adds to the size of a compressed string, to hide how well it compresses. */
    size_t (*hidden_savings)(void *owner, const struct entry *entry);
};

/* See feed.h. */
struct feed {
    struct feed_listener *listeners; /* borrowed; NULL: the feed is off */
    struct map open;                 /* keys between `before` and `after` */
    struct buf name;
};

/* See request/replies.h. */
enum reply_room { REPLY_HAS_ROOM, REPLY_AWAITS_ROOM, REPLY_LACKS_ROOM };
struct unsent_replies {
    size_t bytes, booked_bytes;
    /* Judges by resident memory whether a task's reply of `bytes` can grow. Set at boot, and may be NULL. */
    enum reply_room (*find_room)(void *owner, const struct session *s, size_t bytes);
    void *room_owner;
};

struct keyspace {
    struct hash_secret secret;
    struct rng rng;
    struct keyspace_conf conf;
    struct keyspace_stats stats;
    struct io *io;                /* borrowed; may be NULL in tests */
    struct mem_account *account;  /* borrowed: the server's used_memory */
    struct memory_budget *budget; /* owned */
    struct database **databases;  /* owned; conf.databases of them, made on first use */
    int databases_end;            /* behind the highest one that was made: what a turn looks at */
    uint64_t *slots_hidden; /* owned; a bit for each slot whose keys are kept and not shown; NULL: none */
    /* Owned; NULL: none. Keys of these slots neither expire nor are evicted, and cause no events. They are
     * the `slots_leaving`, the hidden slots of the copy that `move_mark` names, and with a `pin_mark` all
     * hidden slots. */
    struct slot_set *slots_moving;
    struct unit unit;
    struct wait_queue tasks;        /* commands that answer in slices: task.h */
    struct borrowed_keys *borrowed; /* borrowed.h; NULL unless a transaction across shards is executing */
    struct trial *trial;            /* borrowed; NULL unless commands run on trial (trial.h) */
    struct walk *walk;              /* the snapshot under way, or NULL */
    struct receipt_table
        *outlined_receipts; /* borrowed; NULL unless it awaits data from a replayed command */
    struct use_log *uses;   /* borrowed; gets the reads of clients. NULL: no primary wants them */
    struct ttl_cache *ttls; /* borrowed; is told of each EXPIRE. NULL before the first SETTLE */
    struct feed feed;
    struct disk *disk;                  /* borrowed (disk/disk.h); NULL: all values are in memory */
    bool unsettled;                     /* keyspace_settle has work */
    int64_t compress_above;             /* see struct keyspace_compressor */
    const struct latency_sink *latency; /* borrowed; NULL: nobody listens */
    struct candidates *candidates;      /* owned: evict.c's, keys that may go next; NULL before the first */
    struct big_keys *big_keys;          /* owned: the largest keys */
    struct hash_templates *hash_templates; /* owned */
    struct reaper *reaper;                 /* frees what is large, away from the commands */
    int64_t now_ms;                        /* of the turn, or of the command under way */
    unsigned now_extra_us; /* what TIME adds to it, below 1,000 (server/exec/request_clock.h) */
    uint32_t access_clock; /* what a touched entry gets */
    /* FLUSHALL calls this before it deletes. It returns true if it will answer the call later. Set at boot,
     * and may be NULL. */
    bool (*flushed)(void *owner, struct call *call);
    void *flushed_owner;
    /* A flush calls this when it has freed the tables of slots. May be NULL. */
    void (*tables_freed)(void *owner);
    void *tables_freed_owner;
    /* Set while a long command runs, for which time stands still: whether it may need this key. */
    bool (*is_key_needed)(void *owner, struct slice key);
    void *needed_owner;
    bool active_expire;            /* off by DEBUG SET-ACTIVE-EXPIRE 0, and on replicas */
    struct working_memory working; /* see request/working.h */
    struct unsent_replies replies;
    bool evicting;         /* memory is being made: evict_step has work */
    uint64_t least_excess; /* bytes over maxmemory, since eviction fell behind */
    size_t *fresh_bytes;   /* borrowed: of replies of this turn, which are about to leave; NULL: none */
    bool expire_on_access; /* false while replaying a journal, or a primary's stream */
    bool follows;          /* a primary, which alone expires: what is due is hidden here */
    bool has_importer;     /* a connection has sent TRANSFER IMPORT */
    uint64_t dirty;        /* changes since the start; persistence keeps its own mark */
    uint16_t levels_written, levels_since_rewrite; /* see keyspace_note_level */
    bool wrote_beyond_redis; /* the same for a write that even a Redis with its modules cannot apply */
    struct map watched;      /* watch.c's: keys that sessions watch */
    struct waiting waiting;
    int64_t slept_ms; /* by DEBUG SLEEP in this turn: has passed for those that are woken behind it */
    bool frozen;      /* a fenced primary: its replication stream has ended, even for messages and scripts */
    bool paused; /* CLIENT PAUSE: nothing is expired or evicted meanwhile; what is due is absent all the same
                  */
    const struct keyspace_compressor *compressor; /* borrowed; NULL: none */
    struct buf arrived;       /* arrival.c's: keys to compress when the command has ended */
    struct buf hidden_values; /* hiding.c's: values whose due elements the command must not see */
    struct shadow *shadow;    /* borrowed: the one that is being filled or merged; NULL: none */
    struct database *const *shadow_databases; /* borrowed: its databases, by number */
    int shadow_databases_end;                 /* behind the highest one that was made */
    struct slot_set slots_leaving;            /* see keyspace_set_leaving */
    struct move_mark move_mark;
    struct txn_table txn;
    struct state_entry *states; /* owned: the registry of state that is not keys (state/registry.h) */
    size_t state_count;
    bool pins_changing;       /* other shards may have other pins already */
    uint64_t pins_serial;     /* grows when the pins are replaced */
    struct pins pins;         /* see data_pins.h */
    struct pin_mark pin_mark; /* see pin_mark.h */
    struct history_clock history;
};

static inline struct value_rules keyspace_value_rules(const struct keyspace *ks) {
    return (struct value_rules){.limits = &ks->conf.limits,
                                .secret = &ks->secret,
                                .now_ms = ks->now_ms,
                                .hash_templates = ks->hash_templates};
}
/* The same for values of a file, whose small defects are repaired. */
static inline struct value_rules keyspace_file_rules(const struct keyspace *ks) {
    struct value_rules rules = keyspace_value_rules(ks);
    rules.mends = true;
    return rules;
}

/* A primary in import mode neither expires nor evicts keys: a tool is copying another server's changes. */
static inline bool keyspace_imports(const struct keyspace *ks) {
    return (ks->conf.import_mode || ks->has_importer) && !ks->follows;
}
/* Whether this server deletes expired keys by itself now. Otherwise it only hides them. */
static inline bool keyspace_deletes_expired(const struct keyspace *ks) {
    return !ks->paused && !ks->follows && !keyspace_imports(ks);
}

/* Sets the turn's time (ms since 1970) and what follows from it. */
static inline void keyspace_set_now(struct keyspace *ks, int64_t now_ms) {
    ks->now_ms = now_ms;
    ks->slept_ms = 0;
    ks->access_clock = (uint32_t)(now_ms / 1000) & 0xffffff;
}

/* A value or a command of this level is on its way to the replicas. Above the base level, that sets a bit of
 * `levels_written`, which replication reads and clears each turn, and of `levels_since_rewrite`, which a
 * rewrite of the append-only file clears. */
static inline void keyspace_note_level(struct keyspace *ks, unsigned level) {
    if (level == FEATURE_LEVEL_BASE) return;
    ks->levels_written |= (uint16_t)(1u << level);
    ks->levels_since_rewrite |= (uint16_t)(1u << level);
}

/* Until there is one, this server owns no slot, and hides none. */
static inline bool keyspace_has_slot_map(const struct keyspace *ks) {
    return ks->slots_hidden != NULL;
}
static inline bool keyspace_slot_is_moving(const struct keyspace *ks, size_t slot) {
    return __builtin_expect(ks->slots_moving != NULL, 0) && slot_set_has(ks->slots_moving, (unsigned)slot);
}
static inline bool keyspace_key_is_moving(const struct keyspace *ks, int db, struct slice key) {
    return __builtin_expect(ks->slots_moving != NULL, 0) &&
           slot_set_has(ks->slots_moving, pins_slot(&ks->pins, db, key));
}
/* Whether a transaction across shards holds any key, or this one. */
static inline bool keyspace_has_locks(const struct keyspace *ks) {
    return __builtin_expect(ks->txn.locked_keys.count != 0, 0);
}
static inline bool keyspace_key_is_locked(const struct keyspace *ks, int db, struct slice key) {
    return keyspace_has_locks(ks) && txn_table_lock_of(&ks->txn, db, key) != NULL;
}
/* Whether the key's commands are held because another shard may be copying it, for a pin. */
static inline bool keyspace_key_awaits_pin(const struct keyspace *ks, int db, struct slice key) {
    return __builtin_expect(ks->pins_changing, 0) && ks->pin_mark.id &&
           pin_covers(&ks->pin_mark.pin, db, key);
}
/* Whether the key must stay although it is due. */
static inline bool keyspace_keeps_key(const struct keyspace *ks, int db, struct slice key) {
    return keyspace_key_is_moving(ks, db, key) || keyspace_key_is_locked(ks, db, key) ||
           keyspace_key_awaits_pin(ks, db, key);
}
/* The same for active expiry and for scans. */
static inline bool keyspace_spares_key(const struct keyspace *ks, int db, struct slice key) {
    return keyspace_keeps_key(ks, db, key) || (ks->is_key_needed && ks->is_key_needed(ks->needed_owner, key));
}

#endif
