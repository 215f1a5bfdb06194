/* The safety rules for moving the keys of a pin. Each is a function so that the tests can replace it at link
 * time, and must then find a violation (tests/sim/sentinel/pin_test.c). */
#ifndef TORC_COMMON_MOVES_PIN_RULES_H
#define TORC_COMMON_MOVES_PIN_RULES_H

#include "common/record/pin_change.h"

/* A primary holds the pin's commands until the record aborts the change, or until its own data has the copy
 * and the new pins. Otherwise it could take writes that the keys' next owner never gets. */
bool rule_pin_holds(const struct pin_change *c, bool is_live);

/* Keys are sent only when no transaction across shards can still write them. */
bool rule_pin_may_begin(bool has_locks);

/* A primary takes the new pins only with a complete copy, and never fetches again once it has one. A second
 * copy would undo the writes since the first. */
bool rule_pin_has_copy(const struct pin_change *c, const struct pin_mark *mark);

/* A primary takes the new pins only when the replicas that `acks` requires have stored the decision.
 * Otherwise a rebuilt register could abort a change under which clients have written. */
bool rule_pin_is_stored(const struct pin_change *c, uint64_t stored_version);

/* A primary reports `live` only for what survives its failover and its restart. */
bool rule_pin_may_report(bool is_safe);

/* A report counts only if it is about this change, and from the group's current primary. */
bool rule_pin_report_counts(const struct pin_change *c, const struct pin_report *report, uint64_t epoch);

/* The change is committed only with the slots and epochs with which it began. A copy from a replaced primary
 * may have half of a transaction that its successor aborts. */
bool rule_pin_layout_holds(const struct pin_change *c, uint64_t layout);

/* Only a change that is still copying can be aborted. After that, clients may have written under it. */
bool rule_pin_may_abort(const struct pin_change *c);

/* The change ends only when all shards are live. Until then one of them may have to fetch its keys again. */
bool rule_pin_may_end(unsigned live, unsigned groups);

/* The mark and the hidden keys are deleted only when the change has ended, and the replicas that `acks`
 * requires have stored that. Otherwise a rebuilt register could make a live shard fetch its keys again. */
bool rule_pin_may_drop(const struct pin_change *c, uint64_t stored_version);

#endif
