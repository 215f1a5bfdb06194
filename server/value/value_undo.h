/* The undo log of one large value. Just before its type changes a part, it adds a step that puts the part
 * back. These are the places where a walk gets its pre-images, so no command needs code for undoing.
 *
 *      key_open on trial ──► value_undo_attach(body) ──► the type: value_undo_of(body), value_undo_add
 *
 * A value has no room for a pointer to its log. The log is attached to the address of the value's body, until
 * the command ends. Bodies may move between commands, so a step names its part and never points to it. */
#ifndef TORC_VALUE_VALUE_UNDO_H
#define TORC_VALUE_VALUE_UNDO_H

#include "common/base/map.h"
#include "server/value/value.h"

/* What a step has saved. The type decides what the members mean. A NULL slice stays NULL. */
struct undo_part {
    int64_t number;
    struct slice bytes; /* its copy is aligned to 8 bytes */
    struct slice name, inner_name;
    struct entry *kept; /* NULL, or a value that is freed with the log */
};
#define UNDO_BYTES(object) ((struct slice){(const char *)&(object), sizeof(object)})

/* Takes the entry, in which all later steps have been undone, and returns where it is now. */
typedef struct entry *undo_restore(struct entry *e, const struct undo_part *part,
                                   const struct value_rules *rules);

struct value_undo_step {
    struct value_undo_step *earlier;
    undo_restore *restore;
    struct undo_part part; /* the bytes of its slices follow */
};

struct value_undo {
    const struct type_table *type;
    struct value_undo_step *latest; /* owned */
    struct map saved;               /* see value_undo_is_first */
    size_t bytes;                   /* of the steps */
};

static inline bool value_undo_can(const struct entry *e) {
    return type_of(e)->undo.can && type_of(e)->undo.can(e);
}
void value_undo_init(struct value_undo *u, const struct entry *e, uint64_t seed);
/* Whether a copy of the value would take less memory than its log does. */
bool value_undo_has_outgrown(const struct value_undo *u, const struct entry *e);
/* Runs the steps backwards, while no log is attached. Takes the entry, and returns where it is now. */
struct entry *value_undo_run(const struct value_undo *u, struct entry *e, const struct value_rules *rules);
/* `dispose` takes the values that the steps have kept. */
void value_undo_deinit(struct value_undo *u, void (*dispose)(void *owner, struct entry *e), void *owner);

/* --- finding the log --- */

extern thread_local struct map value_undo_attached; /* by the address of a body */

/* A type may also attach the log to a part of the value. It detaches whatever it frees or moves. */
void value_undo_attach(struct value_undo *u, const void *body);
void value_undo_detach(const void *body);
void value_undo_detach_all(void);
struct value_undo *value_undo_find(const void *body) __attribute__((cold));

/* NULL: changes of this body need no steps. */
static inline struct value_undo *value_undo_of(const void *body) {
    return __builtin_expect(value_undo_attached.count != 0, 0) ? value_undo_find(body) : NULL;
}

/* entry_set_pointer for a body that may have moved. */
static inline void value_undo_set_body(struct entry *e, void *body) {
    struct value_undo *u = value_undo_of(entry_pointer(e));
    if (u) {
        value_undo_detach(entry_pointer(e));
        value_undo_attach(u, body);
    }
    entry_set_pointer(e, body);
}

/* --- adding steps --- */

/* Copies the slices, and takes `kept`. */
void value_undo_add(struct value_undo *u, undo_restore *restore, struct undo_part part);
/* True only at the first call with this id: for a part that is saved whole, and so only once. */
bool value_undo_is_first(struct value_undo *u, struct slice id);

/* Adds a step with these members of its part. They are evaluated only if the body has a log. */
#define UNDO_SAVE(body, restore, ...)                                                                        \
    do {                                                                                                     \
        struct value_undo *undo_log = value_undo_of(body);                                                   \
        if (undo_log) value_undo_add(undo_log, restore, (struct undo_part){__VA_ARGS__});                    \
    } while (0)

#endif
