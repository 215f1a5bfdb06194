/* See planted.h. */
#include "tests/sim/failover/planted.h"
#include "common/moves/move_rules.h"
#include "server/coordination/guard/guard_int.h"
#include "server/coordination/guard/lease.h"
#include "server/net/net_int.h"
#include "server/server.h"
#include "tests/sim/failover/planted_receipts.h"

enum plant planted;
const struct sim_world *planted_world;
void (*planted_after_lease_check)(struct guard *g);

bool __real_record_may_lead(const struct record_group *g, const char *run, bool managed);
bool __wrap_record_may_lead(const struct record_group *g, const char *run, bool managed);
bool __wrap_record_may_lead(const struct record_group *g, const char *run, bool managed) {
    return planted == PLANT_ANY_RUN || __real_record_may_lead(g, run, managed);
}

/* --- leases --- */

int64_t __real_lease_of_majority(const int64_t *asked_us, unsigned count);
int64_t __wrap_lease_of_majority(const int64_t *asked_us, unsigned count);
int64_t __wrap_lease_of_majority(const int64_t *asked_us, unsigned count) {
    int64_t until_us = __real_lease_of_majority(asked_us, count);
    if (planted == PLANT_NO_LEASE) return INT64_MAX;
    if (planted == PLANT_LATE_RENEWAL && until_us) return sim_now_us(planted_world) + LEASE_US;
    for (unsigned i = 0; i < count && planted == PLANT_ONE_SENTINEL; i++)
        if (asked_us[i] + LEASE_US > until_us) until_us = asked_us[i] + LEASE_US;
    return until_us;
}

int64_t __real_lease_of_all(const int64_t *asked_us, unsigned count);
int64_t __wrap_lease_of_all(const int64_t *asked_us, unsigned count);
int64_t __wrap_lease_of_all(const int64_t *asked_us, unsigned count) {
    int64_t linked_us[RECORD_MEMBERS_MAX];
    unsigned linked = 0;
    if (planted != PLANT_LINKED_REPLICAS) return __real_lease_of_all(asked_us, count);
    for (unsigned i = 0; i < count; i++)
        if (asked_us[i]) linked_us[linked++] = asked_us[i];
    return __real_lease_of_all(linked_us, linked);
}

bool __real_lease_counts(uint64_t renewed_under, uint64_t known);
bool __wrap_lease_counts(uint64_t renewed_under, uint64_t known);
bool __wrap_lease_counts(uint64_t renewed_under, uint64_t known) {
    return planted == PLANT_ANY_CONFIGURATION || __real_lease_counts(renewed_under, known);
}

void __real_guard_poll(struct guard *g);
void __wrap_guard_poll(struct guard *g);
void __wrap_guard_poll(struct guard *g) {
    __real_guard_poll(g);
    const struct server *s = LIST_OWNER(g, struct server, guard);
    if (planted_after_lease_check && !list_empty(&s->net->input)) planted_after_lease_check(g);
}

void __real_guard_check_lease(struct guard *g, bool ran);
void __wrap_guard_check_lease(struct guard *g, bool ran);
void __wrap_guard_check_lease(struct guard *g, bool ran) {
    if (planted != PLANT_LONG_TURN || !ran) __real_guard_check_lease(g, ran);
}

/* --- fencing --- */

bool __real_guard_store_open(struct guard_store *k, const char *dir, struct buf *error);
bool __wrap_guard_store_open(struct guard_store *k, const char *dir, struct buf *error);
bool __wrap_guard_store_open(struct guard_store *k, const char *dir, struct buf *error) {
    bool ok = __real_guard_store_open(k, dir, error);
    if (planted == PLANT_FORGOTTEN_FENCE) k->now.fence_epoch = k->next.fence_epoch = 0;
    return ok;
}

uint64_t __real_guard_min_epoch(const struct guard *g);
uint64_t __wrap_guard_min_epoch(const struct guard *g);
uint64_t __wrap_guard_min_epoch(const struct guard *g) {
    if (planted == PLANT_FENCED_LINK) return g->group ? g->group->epoch : 0;
    return __real_guard_min_epoch(g);
}

/* --- replication and records --- */

void __real_repl_promote(struct repl *r, uint64_t epoch);
void __wrap_repl_promote(struct repl *r, uint64_t epoch);
void __wrap_repl_promote(struct repl *r, uint64_t epoch) {
    if (planted == PLANT_NO_FIRST_ENTRY && repl_is_replica(r))
        repl_set_primary(r, NULL, 0, true);
    else
        __real_repl_promote(r, epoch);
}

void __real_guard_ready(struct guard *g);
void __wrap_guard_ready(struct guard *g);
void __wrap_guard_ready(struct guard *g) {
    if (old_release_runs(g->parts.keyspace)) g->store.next.keeps_receipts = false;
    __real_guard_ready(g);
    if (planted == PLANT_CLAIMS_COMPLETE) g->data_complete = true;
    /* A restarted replica's wait for a confirmed record is a second defence, which would hide these bugs. */
    if (planted == PLANT_FORGOTTEN_FENCE || planted == PLANT_FENCED_LINK)
        g->parts.repl->membership.unconfirmed = false;
}

unsigned __real_record_acks(const struct record_group *g);
unsigned __wrap_record_acks(const struct record_group *g);
unsigned __wrap_record_acks(const struct record_group *g) {
    return planted == PLANT_NO_ACKS ? 0 : __real_record_acks(g);
}

bool __real_guard_replica_counts(const struct guard *g, const struct replica *replica);
bool __wrap_guard_replica_counts(const struct guard *g, const struct replica *replica);
bool __wrap_guard_replica_counts(const struct guard *g, const struct replica *replica) {
    return planted == PLANT_ANY_REPLICA || __real_guard_replica_counts(g, replica);
}

uint64_t __real_guard_satisfied_version(struct guard *g);
uint64_t __wrap_guard_satisfied_version(struct guard *g);
uint64_t __wrap_guard_satisfied_version(struct guard *g) {
    return planted == PLANT_EARLY_SATISFIED ? g->record.version : __real_guard_satisfied_version(g);
}

/* Only servers call this wrapper: the Makefile binds sentinels and the proxy to the real function. */
uint64_t __real_record_version(struct slice text);
uint64_t __wrap_record_version(struct slice text);
uint64_t __wrap_record_version(struct slice text) {
    return planted == PLANT_OLD_RECORD ? 0 : __real_record_version(text);
}

/* --- slots --- */

void __real_cluster_take_record(struct cluster *c, const struct record *r, const struct record_group *group,
                                const char *member);
void __wrap_cluster_take_record(struct cluster *c, const struct record *r, const struct record_group *group,
                                const char *member);
void __wrap_cluster_take_record(struct cluster *c, const struct record *r, const struct record_group *group,
                                const char *member) {
    struct record seen = *r; /* a shallow copy, so `group` still points into it */
    if (planted == PLANT_EMPTIED_KEEPS_MAP && group->slots == 0) return;
    if (planted == PLANT_NO_RELEASE_WAIT) seen.releaser = NULL;
    __real_cluster_take_record(c, &seen, group, member);
}

/* --- slot migration, in servers and sentinels alike --- */

bool __real_rule_stays_frozen(const struct move *m, uint64_t frozen_id);
bool __wrap_rule_stays_frozen(const struct move *m, uint64_t frozen_id);
bool __wrap_rule_stays_frozen(const struct move *m, uint64_t frozen_id) {
    return planted != PLANT_THAWS_EARLY && __real_rule_stays_frozen(m, frozen_id);
}

bool __real_rule_move_epochs_hold(const struct move *m, uint64_t source, uint64_t target);
bool __wrap_rule_move_epochs_hold(const struct move *m, uint64_t source, uint64_t target);
bool __wrap_rule_move_epochs_hold(const struct move *m, uint64_t source, uint64_t target) {
    return planted == PLANT_ANY_EPOCHS || __real_rule_move_epochs_hold(m, source, target);
}

bool __real_rule_may_abort(const struct move *m);
bool __wrap_rule_may_abort(const struct move *m);
bool __wrap_rule_may_abort(const struct move *m) {
    return planted == PLANT_LATE_ABORT || __real_rule_may_abort(m);
}

bool __real_rule_may_drop(const struct move *m);
bool __wrap_rule_may_drop(const struct move *m);
bool __wrap_rule_may_drop(const struct move *m) {
    return planted == PLANT_EARLY_DROP || __real_rule_may_drop(m);
}
