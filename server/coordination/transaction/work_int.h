/* What the work_*.c files share. */
#ifndef TORC_TRANSACTION_WORK_INT_H
#define TORC_TRANSACTION_WORK_INT_H

#include "commands/command_ids.h"
#include "common/base/fields.h"
#include "server/commands/support/helpers.h"
#include "server/coordination/transaction/look_ahead.h"
#include "server/coordination/transaction/needs.h"
#include "server/coordination/transaction/questions.h"
#include "server/coordination/transaction/work.h"
#include "server/exec/inner.h"
#include "server/exec/trials.h"
#include "server/keyspace/database.h"
#include "server/keyspace/keyspace.h"
#include "server/keyspace/request/borrowed.h"

#define WORK_TOO_LARGE                                                                                       \
    "ERR values too large to cross shards (transaction-max-bytes). Give the keys a common {tag}, or keep "   \
    "them on one shard with torc-ctl pin"
#define WORK_DAMAGED "ERR a shard sent damaged values for this transaction. Do all run the same release?"

struct work_context {
    struct keyspace *keyspace;
    struct exec *exec;
    const struct acl *acl;
    struct session session; /* runs the commands of all works, one after the other */
    struct call outer;
    struct exec_inner inner; /* between work_unit_begin and _end */
    uint64_t *position;      /* of work_unit_track_position; NULL: it is not needed */
    struct fields positions;
    struct database **borrowed; /* owned, by number, made on first use; empty between executions */
    int64_t many_keys_ms;       /* of the last supply to a request with MANY_KEYS; 0: none */
    struct buf loaded_keys;     /* in this unit, by work_load_values: database and name */
    size_t loaded_bytes;
};

/* A request is the limit in bytes, then for each key: database, name, and the fields of struct needs. The
 * values are, for each of these keys, an enum supply with its fields.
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

enum supply {
    SUPPLY_ABSENT,
    SUPPLY_VALUE, /* its deadline, entry_access, form and a payload (payload.h) */
    SUPPLY_STAYS, /* its size in memory, and whether its type has excerpts */
};

/* As needs.first of a whole value: its owner may keep it, and answer calls. Release 0.3.0 supplies it.
 * needs.last is then the size up to which the whole supply may grow before any value is kept. */
#define NEEDS_ONLY_CALLS INT64_MAX

#define OWN_PART  0
#define MANY_KEYS 1024 /* with so many discovered keys, a run costs far more than a round trip */

struct work_key {
    struct txn_key id;
    size_t part;
    size_t same_name; /* the next key with this name in another database, plus 1; 0: none */
    bool borrowed;    /* its owner supplies it */
    bool used;        /* … for a command that runs at the coordinator */
    bool discovered;  /* a script has used it without declaring it */
    bool must_copy;   /* a command needs the value itself at the coordinator */
    bool needs_value; /* it cannot stay on disk; set only on a server that has one */
    struct needs needs;

    /* Of one attempt (work_rounds.c): */
    bool stays, has_excerpts;
    uint64_t bytes;

    /* Of one run: */
    bool is_remote; /* its calls go to its shard */
    bool is_wanted; /* the next attempt must copy it */
    bool was_named; /* by a call of a script */
    uint64_t version, draws;
    const struct work_answer *excerpt; /* the latest one; NULL: none */
    uint64_t length;                   /* of the value that it stands for; 0: unknown */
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
    size_t part;       /* where it runs */
    bool is_condition; /* the coordinator needs its reply before it goes on */
    bool spans;        /* its keys are on several shards */
    bool rehearsed;    /* it runs at its participant, and before that on the borrowed key */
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
    bool is_negated; /* of a condition. That is an EXISTS, or a GET whose argv[2] has the expected value */
    size_t refusal_at, refusal_len; /* its reply in the coordinator's replies, if the user may not run it */
};

struct work_shard {
    struct work_part part;
    struct buf values, replies;
    struct buf asked; /* the struct work_answer * of each question */
    size_t writes_asked,
        writes_noted;  /* so many of its writes are among the questions, and in the versions */
    size_t writes_max; /* of one attempt, for scripts; 0: no limit */
};

struct work_ahead;

struct work {
    struct work_context *context;
    uint64_t bytes_max;
    bool is_exec, no_touch, read_only, borrows, scripts;
    enum memory_use script_use; /* what the participants are asked to allow a script with unknown flags */
    uint8_t proto;
    int last_db;
    struct work_command *commands;
    struct work_step *steps;
    struct work_use *uses;
    struct work_key *keys;
    struct work_shard *shards;
    size_t command_count, step_count, use_count, key_count, shard_count;
    size_t condition_count;   /* the first commands stand for the conditions of EXEC */
    struct map by_name;       /* to the index of a key, plus 1; filled only if there are many */
    struct txn_key *lock_ids; /* the keys of all parts */
    struct rng draws;         /* the same for each attempt, so that SPOP leads to the same keys */
    bool needs_trial;         /* a command may use keys that it does not name */
    bool has_unknown_script;  /* a script has not declared whether it needs memory */
    uint64_t script_flags;    /* the command flags of all scripts */
    struct map missed;        /* the keys that the last execution lacked, as fields, to their order from 1 */
    struct buf discovered_names; /* pointers, owned */
    size_t discovered_count;
    uint64_t missed_bytes, discovered_bytes; /* as they count towards the limit */
    size_t longest_reply;                    /* to a script's call, in any run */
    int64_t spare_bytes;                     /* of the machine's memory, before the latest run */
    size_t booked_bytes;                     /* of the discovered keys */
    bool wants_more, wants_all_shards;       /* it also lacked values, or the shards for a search */
    bool has_wanted;                         /* an earlier attempt has lacked values */
    bool reads_by_pattern;                   /* the running command does */
    bool follows_links;                      /* commands that may use linked keys run at the coordinator */
    const char *older_shard;                 /* see work_limit_links */
    struct site *site;                       /* of the command that runs here in a round; else NULL */
    bool searches, forbids_lookups;
    struct work_map map; /* if it searches */
    struct map found;    /* the struct work_answer of each search, */
    struct map listed;   /* except those of KEYS and SCAN */
    uint64_t runs;
    struct discovery_progress discovery;
    unsigned attempts_with_rounds, outdated_listings;
    /* Of one attempt: */
    bool undone;
    struct buf unmet;           /* the reply to EXEC if a condition is not met */
    struct work_rounds *rounds; /* owned; NULL: all values are here, and it does not search */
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

static inline bool work_is_script(const struct command_spec *spec) {
    return (spec->acl & ACL_SCRIPTING) && spec->key_spec_count;
}
/* Makes them keys of the last command that may find keys, and plans again. The names are borrowed. Returns
 * NULL, or an error. */
const char *work_plan_discovered(struct work *w, const struct work_map *map, const struct txn_key *keys,
                                 size_t count);
enum walked_input work_walked_input(const struct work *w, const struct command_spec *spec);

/* Appends a key to a request, which it begins if that is empty. */
void work_request_key(struct buf *request, uint64_t bytes_max, struct txn_key key, const struct needs *needs);

/* Where the words of each key are in a command that is split:
 *
 *      MSET  a 1  b 2              XREAD STREAMS  a b  0 0
 *      stride 2, distance 1        stride 1, distance 2
 *
 * Each step has the words before `first`, `width` words of its key, and those from `end` on. */
struct work_split {
    int first, end, count;
    int width, stride, distance;
};

/* For `count` keys from argument `first` on. Returns false if the command has no split, or its words do not
 * fit. */
bool work_find_split(const struct command_words *words, int first, int count, struct work_split *split);
static inline int work_split_argc(const struct command_words *words, struct work_split split) {
    return split.first + split.width + words->argc - split.end;
}
void work_split_words(const struct command_words *words, struct work_split split, int index,
                      struct slice *argv);

/* --- work_rounds.c, work_calls.c, work_lookups.c and work_search.c --- */

/* The entry for rounds->identity in one of the work's maps. It is added if it is missing. */
struct work_answer *work_answer_of(struct work *w, struct map *answers);
/* Returns whether the answer is known. If not, the run has failed, and rounds->question will go to the part.
 * `key` is the one that it is about, or NULL. */
bool work_ask(struct work *w, size_t part, enum question_kind kind, struct work_answer *answer,
              const struct work_key *key);
/* Sets rounds->question to the call, and rounds->identity to the same without the seed. */
void work_put_call(struct work *w, const struct call *call, uint64_t seed);
/* Ends a run that cannot go on without answers, and gives the call a reply. */
void work_stop_run(struct work *w, struct call *call);
/* The limit for the answers of an attempt. */
uint64_t work_answers_max(const struct work *w);

/* Does nothing if the attempt has rounds already. */
void work_rounds_begin(struct work *w);
void work_rounds_begin_run(struct work *w);
void work_rounds_end(struct work *w);
void work_forget_answers(struct map *answers);
bool work_has_questions(const struct work *w);
/* Fails the trial, so that the next attempt borrows the value. */
void work_want_value(struct work *w, struct work_key *key);
/* Before the next attempt: decides which values it borrows, however large they are. */
void work_plan_copies(struct work *w);
/* Runs a command of the coordinator that is no script, wherever its values are. */
void work_call(struct work *w, struct exec_inner *inner, struct call *call);
/* These load excerpts of remote keys, and return false if the run has failed for lack of one. */
bool work_borrow_needs(struct work *w, struct work_key *key, const struct needs *needs);
bool work_look_up(struct work *w, enum walked_input rule, const struct work_use *uses, size_t count);
/* In an attempt with rounds: makes it a key of the running command. */
void work_call_reach(struct work *w, struct work_key *key, enum link_need need);
/* In an attempt with rounds: the command has been added to its participant's writes. */
void work_note_sent(struct work *w, const struct command_words *words);
/* Returns false if the call is no search over all shards. */
bool work_search(struct work *w, struct exec_inner *inner, struct call *call);
void work_search_note_command(struct work *w, const struct command_words *words);
/* The part's reply to a search. It is empty if that is not known yet. */
struct slice work_search_at(struct work *w, size_t part, struct exec_inner *inner, struct call *call);
/* At a participant: gives the context's session the user that `rest` names, if any. Returns NULL, or an
 * error. */
const char *work_search_take_user(struct work_context *context, struct fields rest);

/* --- work_scan.c --- */
void work_scan_begin_page(struct work *w, const struct call *call, uint64_t cursor);
/* Follows the search, whose identity must still be in the rounds. `keys` is borrowed for the run. */
void work_scan_end_page(struct work *w, struct slice keys, uint64_t cursor);
void work_scan_note_write(struct work *w, const struct command_words *words);
void work_scan_end(struct work_scan *scan);

/* --- work_query.c --- */
/* For command_queries_index. Its reply is null while answers are missing. */
void work_query(struct work *w, struct exec_inner *inner, struct call *call);

/* --- work_disk.c --- */
/* Whether a script has cold keys here. It then needs a trial, because loading can fail. */
bool work_may_load_values(const struct work *w);
/* These stop the thread for each read, and return NULL or the error. The first is for the next command of a
 * unit; only a trial can be refused for memory. */
const char *work_load_values(struct work_context *context, const struct command_words *words);
const char *work_load_value(struct keyspace *ks, struct txn_key key);

/* --- work_supply.c --- */
/* That of the last key's value, or 0. */
size_t work_supply_length(const struct work_supply *supply);
/* Appends an enum supply at once. `e` may be NULL. */
void work_write_value(const struct entry *e, struct buf *values);

/* --- work_discovery.c --- */
/* Follows each call of a script, and may replace its reply if the run has failed. */
void work_look_ahead(const struct work *w, struct look_ahead *ahead, struct call *call);
bool work_extend_look_ahead(const struct work *w, struct look_ahead *ahead);
/* The limit for what the participants supply. */
uint64_t work_supply_max(const struct work *w);
/* Fails the trial. */
void work_miss_key(struct work *w, int db, struct slice name);
/* Deletes what the scripts have written to the missed keys of other shards. */
void work_drop_stand_ins(struct work *w);
void work_forget_missed(struct work *w);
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
    struct rng seeds; /* of its scripts */
    struct look_ahead look_ahead;
};

/* Between these two, commands find the work's borrowed keys. `effects` must not move. */
void work_effects_begin(struct work_effects *effects, struct work *w);
void work_effects_end(struct work_effects *effects);

/* The key's present value, due or not. NULL: absent, or borrowed and not in its database yet. */
const struct entry *work_value_of(const struct work *w, const struct work_key *key);

struct database *work_borrowed_database(struct work_context *context, int number);
struct database *work_home_of(const struct work *w, const struct work_key *key);
/* These append an operation. `e` is the new value of the record's first key, or NULL. */
void work_put_record(struct buf *writes, const struct command_words *record, struct txn_key key,
                     const struct entry *e);
void work_put_event(struct buf *writes, const struct change *change, bool changed);
/* Appends the fields that WRITE_RUN and WRITE_REPLAY have in common. */
void work_put_command(struct buf *writes, const struct command_words *command);

/* --- work_writes.c --- */
/* Whether writes may hold it. */
bool work_is_data_command(const struct command_words *c);
/* Reads what work_put_command has written. Its argv is in `room`, and its spec may be NULL. */
void work_read_command(const struct work_context *context, struct fields *in, struct buf *room,
                       struct command_words *c);
/* Reports the events that work_effects has collected in the coordinator's own writes, and empties these. */
void work_report_own_events(struct work *w);

/* --- work_sizes.c --- */
/* Whether a script's command keeps within the limits of work_limit_writes. */
bool work_has_room_for(const struct work *w, const struct command_words *words);

/* --- work_ahead.c --- */
/* Loads one small value at once. *out is the caller's, or NULL. Returns false if the bytes are damaged. */
bool work_read_value(const struct keyspace *ks, struct slice name, struct fields *in, struct entry **out);
/* Frees what was loaded and computed. */
void work_unload(struct work *w);
/* … and the bytes that were supplied. */
void work_drop_values(struct work *w);

#endif
