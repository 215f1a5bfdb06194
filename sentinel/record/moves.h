/* The operations that change the record's plan and its move (common/record/move_plan.h, move.h). They follow
 * the conventions of changes.h. */
#ifndef TORC_SENTINEL_RECORD_MOVES_H
#define TORC_SENTINEL_RECORD_MOVES_H

#include "common/moves/move.h"

/* A plan fails after this many moves in a row that were aborted without a failover. */
#define PLAN_FAILURES_MAX 5

/* What an operator asks for. The sources follow from the record. A zero-initialised request is empty. */
struct plan_request {
    char id[PLAN_ID_LEN + 1];
    uint64_t bytes_per_second;
    char remove[RECORD_NAME_MAX + 1];
    struct plan_destination {
        char group[RECORD_NAME_MAX + 1];
        char *slots; /* owned */
    } *destinations; /* owned */
    unsigned count;
};

void plan_request_add(struct plan_request *request, struct slice group, struct slice slots);
void plan_request_deinit(struct plan_request *request);

/* Checks the request and builds its plan in the empty *plan, without changing the record. */
bool record_draft_plan(const struct record *r, const struct plan_request *request, struct move_plan *plan,
                       struct buf *why);
/* Replaces the plan, which must have ended. Takes the contents of *plan. */
void record_start_plan(struct record *r, struct move_plan *plan, uint64_t wall_ms);
/* Ends the plan. A move in COPY is aborted. A later one must finish, so the plan is PLAN_CANCELLING until
 * then. */
bool record_cancel_plan(struct record *r, const char *reason, uint64_t wall_ms, struct buf *why);
/* Ends a plan that is between two moves as PLAN_FAILED. */
bool record_fail_plan(struct record *r, const char *reason, uint64_t wall_ms, struct buf *why);
/* Cancels the plan although its move is past COPY, because one of the groups is gone for good. If that is the
 * target, and the source still has the keys, the source gets the slots back as with record_assign_slots. */
bool record_abandon_move(struct record *r, bool target_is_gone, uint64_t wall_ms, struct buf *why);

/* The slots of a step that its source still owns. */
void record_step_remainder(const struct record *r, const struct move_plan_step *step, struct slot_set *out);
/* The first step that has slots left, or NULL. */
const struct move_plan_step *record_next_step(const struct record *r);
/* Continues a plan that is between two moves. Starts the next move under `move_id`, or ends the plan. */
bool record_continue_plan(struct record *r, uint64_t move_id, uint64_t wall_ms, struct buf *why);

/* What a sentinel knows about a move. */
struct move_evidence {
    uint64_t id;
    struct move_report source, target;
    const char *timeout; /* the reason to give up on a copy that stands still, or NULL */
};
/* Takes the move to the state that move_sentinel_step gives, and updates the plan. */
bool record_step_move(struct record *r, const struct move_evidence *evidence, uint64_t wall_ms,
                      struct buf *why);

/* For a rebuilt record, whose version is already set. Aborts a move in COPY. The plan continues only with
 * `resume`. */
void record_rebuild_plan(struct record *r, bool resume);

#endif
