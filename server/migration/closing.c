/* Decides from the keyspace's records, and tells the lock queue through the keyspace (see closing.h). */
#include "server/migration/closing.h"
#include <stdio.h>

static bool moves_last_slots(const struct migration_parts *parts) {
    const struct guard *g = parts->guard;
    return g->group->slots <= slot_set_count(&g->record.move.slots);
}

/* The oldest lock or commit record that the move must wait for, or NULL. */
static const struct txn_record *record_in_the_way(const struct migration_parts *parts) {
    const struct keyspace *ks = parts->keyspace;
    if (!moves_last_slots(parts)) return txn_oldest_lock_in(ks, &parts->guard->record.move.slots);
    const struct txn_record *lock = txn_record_next(ks, TXN_LOCK, NULL),
                            *commit = txn_record_next(ks, TXN_COMMIT, NULL);
    return lock && (commit == NULL || lock->since_ms < commit->since_ms) ? lock : commit;
}

/* The slots stay closed if the lag grows again. Behind a stuck transaction they are opened, so that it does
 * not stop all others. */
bool closing_update(struct closing *c, const struct migration_parts *parts, bool sending, bool caught_up) {
    const struct move *move = &parts->guard->record.move;
    bool wanted = sending && (caught_up || c->move_id == move->id);
    const struct txn_record *record = wanted ? record_in_the_way(parts) : NULL;
    c->stuck = record && txn_record_is_stuck(parts->keyspace, record);
    c->move_id = record && !c->stuck ? move->id : 0;
    if (c->move_id) c->slots = move->slots;
    return wanted && record == NULL;
}

void closing_apply(struct closing *c, const struct migration_parts *parts, bool frozen) {
    struct txn_records *txn = &parts->keyspace->txn;
    txn->closed_slots = c->move_id ? &c->slots : NULL;
    txn->commits_closed = (c->move_id || frozen) && moves_last_slots(parts);
}

/* Without transactions, a source does not wait for replicas or a disk that its clients do not wait for. */
bool closing_is_safe(const struct closing *c, const struct migration_parts *parts) {
    if (!parts->keyspace->txn.was_journaled && record_acks(parts->guard->group) == 0) return true;
    uint32_t promised = exec_durability(parts->exec)->active;
    copies_ask_for_safety(parts, c->frozen_at, promised);
    return copies_are_safe(parts, c->frozen_at, promised);
}

void closing_report(const struct closing *c, struct move_report *report) {
    if (!c->stuck) return;
    report->phase = PHASE_WAITING;
    snprintf(report->reason, sizeof(report->reason),
             "the source waits for a transaction across shards that makes no progress");
}
