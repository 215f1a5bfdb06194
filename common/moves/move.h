/* Live slot migration: the step functions of source, target and sentinel. They do no I/O. move_line.h has the
 * record's `move` line and the servers' reports, and docs/internals/migration.md explains the protocol.
 *
 *      COPY ── target READY ──► MOVED ── target LIVE ──► DROP ── source CLEAN ──► DONE
 *        └──── failover, restart, failure, timeout, cancel ──► ABORTED
 *
 * A deployment runs one move at a time, and the line stays until the next move replaces it. The record that
 * says MOVED also names the target as the owner. It has no `releasing` line for these slots, because the
 * source released them in advance when it froze them.
 *
 * A primary calls its step functions whenever its record or one of the inputs changes. The result describes
 * the state to be in, so repeating a call is harmless. Replicas and fenced primaries do not call them. */
#ifndef TORC_COMMON_MOVES_MOVE_H
#define TORC_COMMON_MOVES_MOVE_H

#include "common/record/move_line.h"
#include "common/record/record.h"

/* --- the source's primary --- */

struct move_source_input {
    uint64_t
        stored_version; /* the newest record version that the replicas that `acks` requires have stored */
    uint64_t frozen_id; /* the move for which this process has frozen slots, or 0 */
    /* The rest is about the record's move. */
    bool sending;    /* the target is fetching the slots */
    bool caught_up;  /* it has the snapshot, and its lag behind the journal is small */
    bool has_keys;   /* keys of the slots are left; read only in MOVE_DROP */
    bool replicated; /* its replicas and files have everything up to the last drop; read only in MOVE_DROP */
};

struct move_source_step {
    /* Serve the target's request for this move's id. Otherwise refuse it, and close the link if there is
     * one. */
    bool may_send;
    /* The new value of `frozen_id`. Freeze between two turns, then send the final offset and the digest.
     * After unfreezing, the slot map decides whether a waiting command runs or gets MOVED. */
    uint64_t frozen_id;
    bool keep; /* the slots belong to the target, but their keys must not expire, be evicted or be deleted */
    bool drop; /* drop the keys of the slots, on the replicas too */
    enum move_phase phase;
};

/* `self` is the caller's group in `r`. It need not take part in the move. */
struct move_source_step move_source_step(const struct record *r, const struct record_group *self,
                                         const struct move_source_input *in);

/* --- the target's primary --- */

/* `copy_id`, `complete` and `live_id` are part of the data. They travel in the journal and in snapshots, so
 * that a promoted replica or a restarted server has the values that belong to its keys. */
struct move_target_input {
    uint64_t stored_version; /* as for the source */
    uint64_t copy_id;        /* the move whose hidden copy it holds, or 0 */
    bool complete;           /* rule_copy_is_complete was true for that copy */
    uint64_t live_id;        /* the last move whose copy became live, or 0 */
    bool fetching;           /* it is connecting to the source or receiving, for the record's move */
    /* The replicas have everything up to the end of the copy, or up to the marker once that is written. These
     * are the replicas that `acks` requires, and with `acks` 0 all members. The marker must also be in the
     * file that a restart loads. */
    bool replicated;
};

enum move_target_action {
    TARGET_WAIT,
    TARGET_FETCH,   /* start an empty hidden copy and fill it from the source's current primary */
    TARGET_DISCARD, /* close the link, and drop the hidden copy, on the replicas too */
    /* Journal the marker: the copy replaces any keys in the slots, `live_id` becomes `copy_id`, and `copy_id`
     * becomes 0. */
    TARGET_GO_LIVE,
};

struct move_target_step {
    enum move_target_action action; /* step again when it is done */
    bool hold; /* commands for the move's slots wait, instead of running or getting MOVED */
    enum move_phase phase;
};

/* In MOVE_COPY a server may report PHASE_FAILED or PHASE_REFUSED in place of the step's phase, and the move
 * is aborted. In MOVE_MOVED nothing can be aborted, so the target keeps trying. */
struct move_target_step move_target_step(const struct record *r, const struct record_group *self,
                                         const struct move_target_input *in);

/* --- a sentinel --- */

/* The state that the record's move should enter, or its current state. The reports are the latest from each
 * group, and may be stale or zeroed. `give_up` asks for ABORTED, after a timeout or for the operator. Call it
 * inside the compare-and-swap, on the record that this finds. */
enum move_state move_sentinel_step(const struct record *r, const struct move_report *source,
                                   const struct move_report *target, bool give_up);

#endif
