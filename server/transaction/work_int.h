/* What the work_*.c files share. */
#ifndef TORC_TRANSACTION_WORK_INT_H
#define TORC_TRANSACTION_WORK_INT_H

#include "common/base/fields.h"
#include "server/commands/support/helpers.h"
#include "server/exec/inner.h"
#include "server/exec/trials.h"
#include "server/keyspace/database.h"
#include "server/keyspace/request/borrowed.h"
#include "server/transaction/needs.h"
#include "server/transaction/work.h"

#define WORK_TOO_LARGE                                                                                       \
    "ERR values too large to cross shards (transaction-max-bytes). Give the keys a common {tag}, or keep "   \
    "them on one shard with torc-ctl pin"
#define WORK_DAMAGED "ERR a shard sent damaged values for this transaction. Do all run the same release?"

struct work_context {
    struct keyspace *keyspace;
    struct exec *exec;
    struct session session; /* runs the commands of all works, one after the other */
    struct call outer;
    struct exec_inner inner; /* between work_unit_begin and _end */
    uint64_t *position;      /* of work_unit_track_position; NULL: it is not needed */
    struct fields positions;
    struct database **borrowed; /* owned, by number, made on first use; empty between executions */
};

/* A request is the limit in bytes, then for each key: database, name, and the fields of struct needs. The
 * values are, for each of these keys: 0 if it is absent, or 1, its deadline, entry_access, form and a payload
 * (payload.h).
 *
 * Writes are a sequence of these operations, each with the listed fields. Commit records store them, so the
 * numbers are fixed. */
enum write_op {
    WRITE_TIME = 1,   /* the transaction's time, which applies to all that follows */
    WRITE_RUN = 2,    /* RESP version, no-touch, database, full command name, count, arguments; it replies */
    WRITE_REPLAY = 3, /* database, full command name, count, arguments: a journal record, without events */
    WRITE_PUT = 4,    /* database, key, deadline, entry_access, form, payload */
    WRITE_EVENT = 5,  /* database, key, class, changed, name with its terminator or nothing, subkeys */
};

#define OWN_PART 0

struct work_key {
    struct txn_key id;
    size_t part;
    size_t same_name; /* the next key with this name in another database, plus 1; 0: none */
    bool borrowed;    /* its owner lends it */
    bool used;        /* … for a command that runs at the coordinator */
    bool discovered;  /* a script has used it without declaring it */
    struct needs needs;
    /* From loading to execution: */
    struct entry *entry;                 /* owned; NULL: absent */
    struct slice payload;                /* of its current value, if that is known; otherwise empty */
    struct buf encoded;                  /* holds the payload of one of the coordinator's own keys */
    bool written;                        /* an earlier step may change it */
    bool changed;                        /* the running command has changed it */
    const struct work_step *declared_by; /* the latest step with this key that ran at the coordinator */
};

struct work_use {
    struct key_use use;
    size_t key;
};

/* A command, or the share of one key in a command that is split. */
struct work_step {
    struct command_words words;
    size_t first_use, use_count;
    size_t part;    /* where it runs */
    bool spans;     /* its keys are on several shards */
    bool rehearsed; /* it runs at its participant, and before that on the borrowed key */
    /* Of one attempt: */
    bool skipped;
    bool has_result; /* computed ahead */
    struct entry *result;
    struct buf result_payload;
    size_t reply_at, reply_len; /* in its part's replies */
};

struct work_command {
    struct command_words words; /* owns argv */
    enum split_kind split;      /* SPLIT_NONE: it is one step */
    struct slice *split_argv;   /* owned: that of all its steps */
    size_t first_step, step_count;
    bool cancelled;
    size_t refusal_at, refusal_len; /* its reply in the coordinator's replies, if the user may not run it */
};

struct work_shard {
    struct work_part part;
    struct buf values, replies;
    size_t writes_max; /* of one attempt, for scripts; 0: no limit */
};

struct work_ahead;

struct work {
    struct work_context *context;
    uint64_t bytes_max;
    bool is_exec, no_touch, read_only, borrows, scripts;
    bool participant_is_full;
    uint8_t proto;
    int last_db;
    struct work_command *commands;
    struct work_step *steps;
    struct work_use *uses;
    struct work_key *keys;
    struct work_shard *shards;
    size_t command_count, step_count, use_count, key_count, shard_count;
    struct map by_name;          /* to the index of a key, plus 1; filled only if there are many */
    struct txn_key *lock_ids;    /* the keys of all parts */
    struct rng draws;            /* the same for each attempt, so that SPOP leads to the same keys */
    bool needs_trial;            /* a script may use undeclared keys */
    bool has_unknown_script;     /* a script has not declared whether it needs memory */
    uint64_t script_flags;       /* the command flags of all scripts */
    struct map missed;           /* the keys that the last execution lacked, as fields */
    struct buf discovered_names; /* pointers, owned */
    /* Of one attempt: */
    bool undone;
    uint64_t value_bytes;
    struct work_ahead *ahead; /* owned; NULL before the first work_step and after the last */
    bool ready;
    const char
        *lowest_shard; /* the participant of the lowest feature level; NULL: none is below this server */
    unsigned lowest_level;
    int64_t now_ms; /* at which results were computed ahead; 0: none was */
    const char *error;
    struct session waits; /* only its positions in the commit gates are used */
};

/* --- work_plan.c --- */
/* NULL: the transaction does not name it. */
struct work_key *work_find_key(const struct work *w, int db, struct slice name);

static inline struct work_key *work_key_of(const struct work *w, const struct work_step *step, size_t index) {
    return &w->keys[w->uses[step->first_use + index].key];
}

/* Whether the command is split, and none of its steps may run unless all will succeed. */
static inline bool work_is_checked(const struct work_command *c) {
    return c->split != SPLIT_NONE && c->words.spec->across->checked_token;
}

/* Makes them keys of the last script, and plans again. The names are borrowed. Returns NULL, or an error. */
const char *work_plan_discovered(struct work *w, const struct work_map *map, const struct txn_key *keys,
                                 size_t count);

/* --- work_discovery.c --- */
/* Fails the trial. */
void work_miss_key(struct work *w, int db, struct slice name);
/* Deletes what the scripts have written to the missed keys of other shards. */
void work_drop_stand_ins(struct work *w);
void work_forget_discovered(struct work *w);

/* --- work_context.c --- */
/* Fills in a call in the context's session. */
void work_prepare_call(struct work_context *context, struct call *call, const struct command_words *words);
/* Gives the positions that the session's replies would wait for to `to`, or forgets them if that is NULL. */
void work_hand_over_waits(struct session *from, struct session *to);
/* Gives the next position to the command or event that is being appended to the part's writes. */
void work_put_position(struct work *w, size_t part);
/* Journals a key's new value. */
void work_journal_payload(struct keyspace *ks, struct txn_key key, int64_t deadline_ms, struct slice payload);

/* Due or not, and without touching it. NULL: absent. */
static inline const struct entry *work_peek(struct keyspace *ks, struct txn_key key) {
    return database_find(keyspace_database(ks, key.db), key.name, hash_slice(&ks->secret, key.name)).entry;
}

/* --- work_effects.c --- */
struct work_effects {
    struct work *work;
    struct borrowed_keys hooks;
    const struct work_step *step; /* the one that is running */
    bool splitting;               /* the records that come are its own */
    struct buf refusal;
};

/* Between these two, commands find the work's borrowed keys. `effects` must not move. */
void work_effects_begin(struct work_effects *effects, struct work *w);
void work_effects_end(struct work_effects *effects);

/* The key's present value, due or not. NULL: absent, or borrowed and not in its database yet. */
const struct entry *work_value_of(const struct work *w, const struct work_key *key);

/* Appends the fields that WRITE_RUN and WRITE_REPLAY have in common. */
void work_put_command(struct buf *writes, const struct command_words *command);

/* --- work_writes.c --- */
/* Reports the events that work_effects has collected in the coordinator's own writes, and empties these. */
void work_report_own_events(struct work *w);

/* --- work_sizes.c --- */
/* Whether a script's command keeps within the limits of work_limit_writes. */
bool work_has_room_for(const struct work *w, const struct command_words *words);

/* --- work_ahead.c --- */
/* Frees what was loaded and computed. */
void work_drop_values(struct work *w);

#endif
