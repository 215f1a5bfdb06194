/* The registry of state that is not keys: function libraries, scripts, pins, the move mark, the records of
 * transactions. The state of each kind is a collection of items, and an item is a text.
 *
 *                   ┌─► aux fields of a snapshot, a full sync ──► load (staged in the shadow until the end)
 *      each item ───┼─► commands of an AOF base ───────────────► the command's handler, or replay
 *                   ├─► records of a slot move ────────────────► the same, at the target
 *                   └─► the digests of torc-ctl verify
 *
 * A change is journaled by the command that makes it, or as a message: `PING "<name> <text>"`, which other
 * servers ignore. Every path loops over the registry, so a new kind is one struct state_kind and one call of
 * state_register. */
#ifndef TORC_KEYSPACE_STATE_REGISTRY_H
#define TORC_KEYSPACE_STATE_REGISTRY_H

#include "server/keyspace/keyspace.h"

#define STATE_WORDS_MAX 4 /* of a command, with its item */

/* The two kinds whose messages are not writes, so that losing them loses no data. */
#define STATE_RECEIPTS "torc-run"
#define STATE_MESSAGES "torc-message"

#define STATE_ALL_DATABASES (-1)

struct entry;
struct rdb_out;
struct shadow;
struct state_kind;

/* `text` is borrowed during the call. */
typedef void state_visitor(void *arg, const struct state_kind *kind, struct slice text);

typedef void state_command_visitor(void *arg, int db, const struct slice *argv, int argc);

/* A position in the state of a kind. It starts as zero, and only the kind interprets it. */
struct state_cursor {
    uint64_t item, item_id;
    uint32_t part, offset;
};

/* Every callback gets the owner that was registered with the kind. */
struct state_kind {
    const char *name;                     /* of its aux fields, and the first word of its messages */
    unsigned feature_level;               /* that a peer needs, while there is any item */
    unsigned (*items_level)(void *owner); /* for a kind whose items may need a higher one; else NULL */
    /* Whether a peer of a lower level may go without the present items; NULL: never. */
    bool (*is_dispensable)(void *owner);
    void (*each)(void *owner, state_visitor *visit, void *arg);
    void (*flush)(void *owner, int db, bool is_local); /* see state_flush; NULL: the items stay */
    /* For state in slabs: as `compact` of struct value_ops. May be NULL. */
    bool (*compact)(void *owner, struct state_cursor *cursor, size_t *budget);

    /* --- snapshots and full syncs --- */
    bool is_rdb_function; /* its items are saved under the FUNCTION opcode, not as aux fields */
    /* Adds an item, and journals nothing. An invalid text changes nothing. */
    void (*load)(void *owner, struct slice text);
    /* Removes all items when the data is replaced, and journals nothing. NULL: the kind is a cache, to which
     * new data only adds. */
    void (*clear)(void *owner);
    /* Also writes the items as a module of Redis does (struct rdb_translator reads that). May be NULL. */
    void (*put_module_records)(void *owner, struct rdb_out *out);
    bool is_never_saved; /* `each` shows none of its items, so `clear` is called whatever the new data has */
    bool is_always_cleared; /* `clear` is always called, to tell the kind that the data was replaced */
    /* For a kind on which the shadow's keys depend: sees each item as it arrives. False drops the item. */
    bool (*stage)(struct shadow *shadow, struct slice text);
    /* For large state that can be derived from the keys: a snapshot calls it in slices after its last key,
     * until it returns false. What a call appends to `text` becomes an aux field. May be NULL. */
    bool (*next_hint)(void *owner, struct state_cursor *cursor, struct buf *text);
    const char
        *digest_name; /* in common/protocol/hash_tree.h; NULL: replicas may differ from their primary */

    /* --- the journal, and an AOF base of commands --- */
    /* Applies a message without its name, and journals it again. NULL: the kind has no messages. */
    void (*replay)(void *owner, struct slice text, bool from_primary);
    /* An item is rebuilt by these words followed by its text. Without any, it is rebuilt by a message, which
     * has `message_head` (may be NULL) before the text. */
    const char *command[STATE_WORDS_MAX - 1];
    const char *message_head;
    /* If set, an AOF base has these commands for the whole kind instead. */
    void (*rebuild)(void *owner, state_command_visitor *visit, void *arg);

    /* --- slot moves --- */
    /* Each item goes to the target as the record `<copy_record> <text> [<copy_suffix>]`, and is rebuilt
     * there. NULL: the kind belongs to one shard. */
    const char *copy_record, *copy_suffix;
    bool is_copied_early; /* before the keys, not after them */
    /* Visits the items that describe a key. They follow its copy. May be NULL. */
    void (*each_of_key)(void *owner, int db, const struct entry *entry, state_visitor *visit, void *arg);
    /* Whether the target takes an item; NULL: always. A new shard has had no slots, and so has missed the
     * changes that the others got. */
    bool (*accepts)(void *owner, struct slice text, bool is_new_shard);
    /* The command that removes all items, from a shard that has no slots. None: they stay. */
    const char *removal[STATE_WORDS_MAX];
};

struct state_entry {
    const struct state_kind *kind;
    void *owner;
};

/* At boot. Both are borrowed. Items are written in the order in which their kinds were registered. */
void state_register(struct keyspace *ks, const struct state_kind *kind, void *owner);
#define STATE_FOR(entry, ks)                                                                                 \
    for (const struct state_entry *entry = (ks)->states; entry && entry < (ks)->states + (ks)->state_count;  \
         entry++)

/* These return NULL if no such kind is registered. */
const struct state_entry *state_of_aux(const struct keyspace *ks, struct slice name);
const struct state_entry *state_of_rdb_function(const struct keyspace *ks);

/* Visits all items of all kinds. */
void state_each(const struct keyspace *ks, state_visitor *visit, void *arg);
/* Does nothing if `entry` is NULL. */
void state_load(const struct state_entry *entry, struct slice text);
/* For data that is about to be replaced. */
void state_clear(struct keyspace *ks);
/* For a command that empties a database, or STATE_ALL_DATABASES. `is_local`: a client has sent it to this
 * server directly, so other shards may not get it. */
void state_flush(struct keyspace *ks, int db, bool is_local);
/* The highest level among the kinds that have items. */
unsigned state_feature_level(const struct keyspace *ks);

/* Journals a message. The caller ends the unit. */
void state_journal(struct keyspace *ks, const struct state_kind *kind, struct slice text);
/* Takes the argument of a replayed PING, which may be any text. */
void state_replay(struct keyspace *ks, struct slice message, bool from_primary);
/* Fills `argv` with the command that rebuilds an item, and returns the number of words: 0 if the kind has
 * neither a command nor messages. The words point into `text` and `room`, which is overwritten. */
int state_command(const struct state_kind *kind, struct slice text, struct slice argv[STATE_WORDS_MAX],
                  struct buf *room);
/* Removes what a shard without slots does not keep, and journals that. The caller ends the unit. */
void state_leave_deployment(struct keyspace *ks);

#endif
