/* Compares the hash trees of a primary and its replicas (common/protocol/hash_tree.h). */
#ifndef TORC_CTL_VERIFY_TREES_H
#define TORC_CTL_VERIFY_TREES_H

#include "common/protocol/hash_tree.h"
#include "ctl/core/ctl.h"

enum difference_kind { DIFFERENCE_VALUE, DIFFERENCE_MISSING, DIFFERENCE_EXTRA };

struct difference {
    enum difference_kind kind; /* as seen from the replica */
    uint32_t db;
    size_t name_at, name_len; /* in the copy's `names` */
};

/* A primary or a replica. */
struct copy {
    struct address address;
    struct ctl_link link;
    char error[300]; /* why it cannot be compared; "": it can */
    /* Of the latest run. */
    bool done;
    uint64_t offset, keys, keys_total;
    int64_t moved_us; /* when the offset last grew */
    uint64_t ranges[HASH_TREE_FANOUT], extras[HASH_TREE_EXTRAS];
    /* The result, on a replica. */
    bool keys_differ, extra_differs[HASH_TREE_EXTRAS];
    bool all_named; /* `differences` is complete */
    struct buf differences, names;
    uint64_t keys_repaired;
    bool resynced;
};

struct comparison {
    struct ctl *ctl;
    const char *name; /* of the group; borrowed */
    int64_t timeout_s;
    struct copy *copies; /* owned; the first is the primary */
    unsigned count;
    char run[32];
};

/* Compares all copies that have no error, and sets their results. Returns false if the primary has one. */
bool comparison_run(struct comparison *x);
/* Sets the copy's error, unless it has one. Returns false. */
bool copy_fail(struct copy *copy, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Sends a command to the copy. Returns its reply, or NULL if it has set the copy's error. */
const struct buf *copy_command(struct copy *copy, const struct slice *words, unsigned count);
bool copy_extras_differ(const struct copy *copy);

static inline bool copy_differs(const struct copy *copy) {
    return copy->keys_differ || copy_extras_differ(copy);
}
static inline size_t copy_difference_count(const struct copy *copy) {
    return copy->differences.len / sizeof(struct difference);
}
static inline const struct difference *copy_difference(const struct copy *copy, size_t index) {
    return (const struct difference *)(const void *)copy->differences.ptr + index;
}
static inline struct slice copy_difference_name(const struct copy *copy, const struct difference *d) {
    return d->name_len ? (struct slice){copy->names.ptr + d->name_at, d->name_len} : SLICE("");
}

#endif
