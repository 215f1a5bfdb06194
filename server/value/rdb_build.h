/* A value in the making, from elements that come one by one out of a file.
 *
 * Elements are held until a group is full, so that adding them to a large value overlaps its cache misses;
 * the value takes the form that the configuration wants. An element that comes twice is damage, or, where the
 * rules say that such is mended, counts once: the first is what Redis finds. */
#ifndef TORC_PERSIST_RDB_BUILD_H
#define TORC_PERSIST_RDB_BUILD_H

#include "server/rdb/rdb_in.h"
#include "server/value/value.h"

struct rdb_build;

/* The elements of a type that is read this way. */
struct rdb_collection {
    enum value_type type;
    const char *label;         /* in messages, as Redis's logs have it */
    bool has_value, has_score; /* beside its name, an element has one of these or neither */
    bool may_repeat;           /* elements need not differ, and their number is not known ahead */
    /* Adds the held elements to b->entry, which it creates at first. Returns how many were new. */
    size_t (*add)(struct rdb_build *b);
};

#define RDB_GROUP 16

struct rdb_build {
    const struct value_rules *rules; /* borrowed, as is the key */
    const struct rdb_collection *collection;
    struct slice key;
    uint64_t expected, added; /* elements that are to come in all (of a list, unknown); that are in */
    struct entry *entry;      /* owned; NULL until the first group */
    unsigned held;
    struct rdb_text text[2 * RDB_GROUP]; /* members, or fields and values */
    double score[RDB_GROUP];
    int64_t deadline[RDB_GROUP]; /* of fields, if `dated`; ENTRY_NO_DEADLINE: none */
    bool dated;                  /* set after the beginning, as is: */
    const char *dup_of;          /* what it is made of, for the message when an element comes twice */
    bool twice;                  /* set after the beginning: fields do come twice */
    const char *mended;          /* what was put right, for the log; NULL: nothing */
};

/* Zero-initialised before the first use. */
void rdb_build_begin(struct rdb_build *b, const struct value_rules *rules,
                     const struct rdb_collection *collection, struct slice key, uint64_t expected);
/* Where the next element is to be put: the text of a member or field, and the one after it for a value. */
static inline struct rdb_text *rdb_build_slot(struct rdb_build *b) {
    return b->text + (b->collection->has_value ? 2 * b->held : b->held);
}
/* The slot was filled. False, with the reason in `in`: the value is damaged. */
bool rdb_build_added(struct rdb_build *b, struct rdb_in *in);
/* Adds what is held: before the bytes of the texts go. */
bool rdb_build_flush(struct rdb_build *b, struct rdb_in *in);
/* Flushes; the caller takes the entry, which has all that was expected. NULL: damaged. */
struct entry *rdb_build_finish(struct rdb_build *b, struct rdb_in *in);
/* Frees what was made so far; it can begin again. */
void rdb_build_drop(struct rdb_build *b);
void rdb_build_deinit(struct rdb_build *b);

#endif
