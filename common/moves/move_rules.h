/* The safety rules of slot migration. Each is a function so that the tests can replace it at link time, and
 * must then find a violation (tests/sim/sentinel/move_test.c). */
#ifndef TORC_COMMON_MOVES_MOVE_RULES_H
#define TORC_COMMON_MOVES_MOVE_RULES_H

#include "common/record/move_line.h"

/* A primary acts on a state of the move only when the replicas that `acks` requires have stored it. Otherwise
 * a register that is rebuilt without this primary could abort a move whose target has taken writes. */
bool rule_move_is_stored(const struct move *m, uint64_t stored_version);

/* Frozen slots stay frozen until the record ends the copy, however long that takes. Otherwise the source
 * could take writes that the target, which may be the owner by now, never gets. */
bool rule_stays_frozen(const struct move *m, uint64_t frozen_id);

/* A copy is complete when it has the source's journal up to the freeze, and the same digest. */
bool rule_copy_is_complete(uint64_t offset, uint64_t final_offset, bool same_digest);

/* The target reports READY or LIVE only for what its replicas hold. Otherwise its failover could lose slots
 * that the source has dropped. */
bool rule_target_may_report(bool replicated);

/* MOVED is recorded only in the epochs of COPY. A later primary of the source has not frozen the slots. */
bool rule_move_epochs_hold(const struct move *m, uint64_t source_epoch, uint64_t target_epoch);

/* Only a move in COPY can be aborted. After that the target may have taken writes. */
bool rule_may_abort(const struct move *m);

/* A report counts only if it is about this move, and from the group's current primary. An earlier primary may
 * have had data that its successor lacks. */
bool rule_report_counts(const struct move *m, const struct move_report *report, uint64_t epoch);

/* The target serves the slots only from a complete copy of this move. Without one it fetches them again. */
bool rule_may_go_live(const struct move *m, uint64_t copy_id, bool complete);

/* A target whose copy is live never fetches again, because that would undo the writes since. */
bool rule_is_live(const struct move *m, uint64_t live_id);

/* The source drops its keys only after the record says that the target's replicas hold them. */
bool rule_may_drop(const struct move *m);

#endif
