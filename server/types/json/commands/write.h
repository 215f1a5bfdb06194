/* A write to the matches of a path. It changes all of them, or none.
 *
 *      json_write_open ─► json_write_select ─► json_write_apply ─► reply ─► json_write_deinit
 *
 * Functions that return false have replied an error. */
#ifndef TORC_JSON_COMMANDS_WRITE_H
#define TORC_JSON_COMMANDS_WRITE_H

#include "server/types/json/commands/support.h"
#include "server/types/json/delta.h"

#define JSON_NO_RESULT SIZE_MAX

/* A match. */
struct json_target {
    size_t place;  /* the offset of its indexes in `places` */
    size_t result; /* its offset in `results` */
    uint32_t depth;
    bool is_element;
    bool suitable; /* it has one of the wanted kinds */
};

/* The owner sets the call, and zeroes the rest. */
struct json_write {
    struct call *call;
    struct key_ref ref;
    struct json_path path;
    struct json_arguments arguments;
    struct buf targets, places;
    size_t suitable, depth_max; /* the count of suitable targets, and the depth of the deepest */
    int64_t work;               /* of its paths so far */
    size_t room;                /* see json_has_room */
    enum { SPLICE_UNWANTED, SPLICE_WANTED, SPLICE_NOTED } splice_state;
    struct json_splice splice; /* owns its removed elements */
    /* For operations: */
    const struct json_target *target;
    struct slice name; /* of a member that is added or deleted */
    int64_t start, stop;
    struct buf results; /* owns a value for each target that has a result */
    const char *error;
    size_t changes;
    bool replays_inexactly; /* a replay of the command would round an integer */
    bool emptied;           /* the root is an empty container now */
};

struct json_operation {
    /* Returns whether it has changed the value. It may append one result. If it sets the error, it changes
     * nothing. */
    bool (*apply)(struct json_write *w, struct buf *value);
    bool outermost; /* leaves out matches that repeat another or lie inside it */
    bool on_parent; /* deletes the match: it gets the container, and the match's index in `start` */
    bool has_name;  /* changes only the member `name`, if that is set */
};

static inline struct json_target *json_targets(const struct json_write *w) {
    return (struct json_target *)(void *)w->targets.ptr;
}
static inline size_t json_target_count(const struct json_write *w) {
    return w->targets.len / sizeof(struct json_target);
}

/* The key may be absent. */
bool json_write_open(struct json_write *w, int key_arg);
/* Finds the targets of w->path in an existing document. `kinds` has JSON_KIND_BIT of each suitable kind. */
bool json_write_select(struct json_write *w, unsigned kinds);
/* Both of these, for the first key, which must exist. */
bool json_write_begin(struct json_write *w, struct slice path, unsigned kinds);
/* Checks that the document may grow by the arguments at each suitable target. */
bool json_write_check_size(struct json_write *w);
/* Whether the arguments would lie too deep, if they are put so many levels below the targets. */
static inline bool json_write_is_too_deep(const struct json_write *w, size_t below) {
    return w->suitable && w->depth_max + below + w->arguments.depth > JSON_DEPTH_MAX;
}
/* For an operation whose only change will be this one. */
void json_write_note_splice(struct json_write *w, struct json_value array, size_t start, size_t removed,
                            size_t added);
/* The caller then calls key_changed, if there were changes. */
bool json_write_apply(struct json_write *w, const struct json_operation *op);
/* Appends the path that matches only this suitable target, and returns its value below `root`. */
struct json_value json_write_locate(const struct json_write *w, const struct json_target *t,
                                    struct json_value root, struct buf *path);
void json_write_deinit(struct json_write *w);

#endif
