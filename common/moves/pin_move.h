/* The step functions of a pin change that moves keys. They do no I/O, so the servers, the sentinels and the
 * exhaustive test run the same ones. docs/internals/migration.md explains the protocol.
 *
 *      stage     each primary                                                      its report
 *      copy      holds the pin's commands, and fetches its future keys.            copied
 *                Under the old pins they lie in slots that are hidden here.
 *      switch    takes the new pins. That shows the copies, and hides the          live
 *                keys that have left.
 *      ended     deletes the pin's hidden keys: the originals, or after an
 *                abort the copies */
#ifndef TORC_COMMON_MOVES_PIN_MOVE_H
#define TORC_COMMON_MOVES_PIN_MOVE_H

#include "common/record/pin_change.h"

struct pin_input {
    struct pin_mark mark;    /* of the data */
    bool has_new_pins;       /* the data has the pins that the change leads to */
    bool has_locks;          /* a transaction across shards may still write a key of the pin */
    bool is_safe;            /* the data up to its latest mark or pins, as far as the stage requires */
    uint64_t stored_version; /* of the record, here and on the replicas that `acks` requires */
};

enum pin_action {
    PIN_ACTION_NONE,
    PIN_ACTION_CLEAN,  /* delete the hidden keys of the mark's pin, and then the mark */
    PIN_ACTION_BEGIN,  /* write the mark */
    PIN_ACTION_FETCH,  /* fetch the keys from the other shards, and then complete the mark */
    PIN_ACTION_SWITCH, /* write the new pins */
};

struct pin_step {
    enum pin_action action;
    bool hold;           /* the pin's commands wait */
    bool needs_old_pins; /* the data must have the pins from before the change, and not the record's */
    bool may_send;
    enum pin_verdict verdict;
};

/* What the primary of a group with slots must do. Without a stage, the change's version is that of any
 * record in which it had ended. */
struct pin_step pin_primary_step(const struct pin_change *c, const struct pin_input *in);

/* What a sentinel knows. Zero-initialised, it has no groups. */
struct pin_evidence {
    unsigned groups, copied, live;
    uint64_t layout; /* of the record */
    bool give_up;    /* a member has refused or is silent, or clients have waited too long */
};
/* Adds a group with slots. `report` is the latest one of its primary. */
void pin_evidence_add(struct pin_evidence *e, const struct pin_change *c, const struct pin_report *report,
                      uint64_t epoch);
/* Advances the change in a record that is going to have this version. Returns false if nothing is due. When
 * the state becomes PIN_CHANGE_DONE, the caller changes the record's pins. */
bool pin_sentinel_step(struct pin_change *c, const struct pin_evidence *e, uint64_t version);

#endif
