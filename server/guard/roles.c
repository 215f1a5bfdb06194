/* From the record to what this server is.
 *
 *      the record names ─► it becomes
 *      nobody of it        FREE, and stays what it was; a primary whose group has another one follows that
 *      it as primary of e  LEADING, if its run is meant: a new name for its stream, and a first entry in it.
 *                          If it refused e meanwhile, the same, but stopped: it tells nobody anything
 *                          FENCED, if another run is: it waits for a later epoch
 *      another one         JOINING ─► FOLLOWING
 *
 * Epochs are never resumed: a primary that restarted may have forgotten what made it the one to be chosen. */
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "server/guard/guard_int.h"

#define DISMISSAL_US 50000 /* what was held back is answered first */

static bool is_primary(const struct guard *g) {
    return strcmp(g->group->primary, g->store.now.member) == 0;
}

uint64_t guard_min_epoch(const struct guard *g) {
    uint64_t fence_epoch = g->store.now.fence_epoch;
    return g->group && g->group->epoch > fence_epoch ? g->group->epoch : fence_epoch;
}

/* --- who may hear what --- */

/* A primary whose time is over keeps its data as it is: nothing expires, nothing is evicted, and its stream
 * ends with a last question, which replicas answer for all that is not acknowledged yet. So it can go on from
 * there as a replica. */
static void hold_still(struct guard *g, bool still) {
    struct replicas *replicas = &g->parts.repl->replicas;
    exec_keep_still(g->parts.exec, still);
    if (still) replicas_force_acks(replicas);
    replicas->silent = still;
}

void guard_fence(struct guard *g) {
    if (guard_state_reported(g->state) == MEMBER_FENCED) return;
    if (!guard_is_primary(g)) {
        bool standalone = g->state == GUARD_UNMANAGED && !repl_is_replica(g->parts.repl);
        guard_state_change(&g->state, standalone ? GUARD_FENCED_PRIMARY : GUARD_FENCED_REPLICA);
        return;
    }
    guard_state_change(&g->state, g->state == GUARD_PRIMARY ? GUARD_FENCED_PRIMARY : GUARD_FENCED_EXPIRED);
    hold_still(g, true);
    log_notice(g->parts.log, "Epoch %llu is over for this primary: clients wait for the next one",
               (unsigned long long)g->epoch);
}

/* --- roles --- */

static bool is_or_was_primary(const struct guard *g) {
    return guard_is_primary(g) || guard_state_is_fenced_primary(g->state);
}

void guard_update_replica_state(struct guard *g) {
    if (g->state != GUARD_JOINING && g->state != GUARD_FOLLOWING) return;
    bool caught_up = g->caught_up_epoch >= (int64_t)g->group->epoch;
    guard_state_change(&g->state, caught_up ? GUARD_FOLLOWING : GUARD_JOINING);
}

static void lead(struct guard *g) {
    struct repl *r = g->parts.repl;
    uint64_t epoch = g->group->epoch;
    must(epoch >= g->store.now.fence_epoch);
    must(epoch >= g->epoch);
    if (guard_is_primary(g) && epoch == g->epoch) return;
    if (guard_state_is_fenced_primary(g->state)) hold_still(g, false);
    g->epoch = epoch;
    guard_state_change(&g->state,
                       guard_state_withholds_replies(g->state) ? GUARD_PRIMARY_EXPIRED : GUARD_PRIMARY);
    g->data_complete = true; /* what it has is what there is */
    if (epoch)
        repl_promote(r, epoch);
    else if (repl_is_replica(r))
        repl_set_primary(r, NULL, 0, true);
    log_notice(g->parts.log, "MASTER MODE enabled (sentinels made it the primary of '%s', epoch %llu)",
               g->group->name, (unsigned long long)epoch);
}

/* A link outlives the refusal of its epoch: GUARD DETACH ends it. */
static bool is_linked(const struct guard *g, const struct record_member *primary) {
    const struct uplink *u = &g->parts.repl->uplink;
    if (u->host == NULL || strcasecmp(u->host, primary->host) != 0 || u->port != primary->port) return false;
    return u->state >= UPLINK_LOADING && u->named && u->epoch >= g->group->epoch;
}

static void follow(struct guard *g, const struct record_member *primary) {
    struct repl *r = g->parts.repl;
    bool led = !repl_is_replica(r), held = guard_state_is_fenced_primary(g->state);
    bool withheld = guard_state_withholds_replies(g->state);
    if (!led && is_linked(g, primary)) return;
    bool joins = g->state == GUARD_UNMANAGED; /* somebody wants it to have this group's data */
    if (joins) g->data_complete = false;
    /* A fenced replica stays fenced until it has caught up. */
    if (g->state != GUARD_FENCED_REPLICA) guard_state_change(&g->state, GUARD_JOINING);
    repl_set_primary(r, primary->host, primary->port, joins || r->uplink.ordered);
    if (held) hold_still(g, false);
    if (withheld) guard_fail_withheld_replies(g);
    if (led && !cluster_enabled(g->parts.cluster)) /* else MOVED tells them */
        io_timer_set(g->parts.io, &g->dismissal, io_now_us(g->parts.io) + DISMISSAL_US);
    log_notice(g->parts.log, "REPLICAOF %s:%d enabled (sentinels made it the primary of '%s', epoch %llu)",
               primary->host, primary->port, g->group->name, (unsigned long long)g->group->epoch);
}

/* A primary that was taken out while another one has its place must not take writes beside it. */
static void be_free(struct guard *g, const struct record_group *was) {
    struct repl *r = g->parts.repl;
    if (g->state == GUARD_UNMANAGED) return;
    bool leads_alone = g->group == NULL && g->epoch && !repl_is_replica(r);
    const struct record_group *left = leads_alone ? record_group(&g->record, slice_of(was->name)) : NULL;
    const struct record_member *heir = left ? record_primary(left) : NULL;
    bool held = guard_state_is_fenced_primary(g->state);
    repl_clear_membership(r);
    if (heir) repl_set_primary(r, heir->host, heir->port, false);
    if (held) hold_still(g, false);
    if (guard_state_withholds_replies(g->state)) guard_fail_withheld_replies(g);
    log_notice(g->parts.log, "No sentinels manage this server any more");
    guard_state_change(&g->state, GUARD_UNMANAGED);
    g->epoch = g->leaving = g->satisfied = 0;
    g->caught_up_epoch = GUARD_NO_EPOCH;
}

static bool may_lead(const struct guard *g) {
    bool goes_on = is_or_was_primary(g) && g->epoch == g->group->epoch;
    return goes_on || record_may_lead(g->group, g->parts.run_id, guard_state_is_managed(g->state));
}

void guard_set_membership(struct guard *g) {
    struct repl_membership *membership = &g->parts.repl->membership;
    memcpy(membership->member, g->store.now.member, sizeof(membership->member));
    memcpy(membership->group, g->group->name, sizeof(membership->group));
    membership->epoch = guard_min_epoch(g);
    announcer_begin(&g->announcer);
}

/* `was`: name and epoch of its group until now. It may have left that and joined another meanwhile. */
static void take_role(struct guard *g, const struct record_group *was) {
    struct repl *r = g->parts.repl;
    bool same_id = strcmp(r->membership.member, g->store.now.member) == 0;
    if (g->group == NULL || !same_id || !record_continues(was, g->group)) be_free(g, was);
    if (g->group == NULL) return;
    guard_set_membership(g);
    r->membership.acks = record_acks(g->group);
    uplink_retry_now(&r->uplink);
    if (!is_primary(g)) {
        follow(g, record_primary(g->group));
        guard_update_replica_state(g);
        return;
    }
    bool may = may_lead(g), stopped = g->group->epoch < g->store.now.fence_epoch;
    if (may && !stopped) {
        lead(g);
        return;
    }
    if (g->state == GUARD_UNMANAGED) g->data_complete = false; /* another run led: this one lost its disk */
    guard_fence(g);
    if (may) g->epoch = g->group->epoch;
}

static void tell_watchers(struct guard *g) {
    struct heartbeat_voters voters = {.configuration = g->record.configuration,
                                      .count = g->record.sentinel_count};
    for (unsigned i = 0; i < voters.count; i++)
        memcpy(voters.sentinels[i], g->record.sentinels[i].id, sizeof(voters.sentinels[i]));
    heartbeat_set_voters(&g->heartbeat, &voters);
}

/* Between units only: a script may have one open. */
void guard_apply_record(struct guard *g) {
    struct slice text = buf_slice(&g->store.now.record);
    bool fresh = text.len && (g->group == NULL || record_version(text) != g->record.version);
    g->deferred_by_script = exec_has_yielded(g->parts.exec);
    if (g->deferred_by_script || guard_state_is_loading(g->state) || g->server_stopping) return;
    struct record_group was = g->group ? *g->group : (struct record_group){0};
    if (fresh) {
        struct buf error = {0};
        if (!record_parse(&g->record, text, &error)) /* it was read before it was kept */
            log_warning(g->parts.log, "The record of the sentinels cannot be read: %s", buf_cstr(&error));
        buf_deinit(&error);
        g->owed = g->parts.repl->stream.applied;
        tell_watchers(g);
    }
    g->group = record_group_of(&g->record, slice_of(g->store.now.member));
    take_role(g, &was);
    int acks = guard_acks(g);
    if (acks != g->acks) g->parts.acks_changed(g->parts.owner);
    g->acks = acks;
    guard_publish(g);
    heartbeat_send_now(&g->heartbeat);
    if (g->group && (fresh || !cluster_is_recorded(g->parts.cluster)))
        cluster_take_record(g->parts.cluster, &g->record, g->group, g->store.now.member);
}

void guard_detach(struct guard *g, uint64_t epoch) {
    must(epoch <= g->store.now.fence_epoch); /* else a restart could link to the old primary again */
    struct repl *r = g->parts.repl;
    if (g->group && g->group->epoch >= epoch) return; /* who asks comes late: there is that primary already */
    bool leads = !repl_is_replica(r);
    if (leads && g->group)
        guard_fence(g);
    else if (!leads && (r->uplink.epoch < epoch || r->uplink.state < UPLINK_LOADING))
        repl_wait_for_primary(r);
}

/* --- what replicas have --- */

bool guard_replica_counts(const struct guard *g, const struct replica *replica) {
    if (g->group == NULL) return true;
    if (replica->member == NULL) return false;
    const struct record_member *m = record_member(g->group, slice_of(replica->member));
    return m && record_ack_counts(g->group, m);
}

uint64_t guard_satisfied_version(struct guard *g) {
    struct replicas *replicas = &g->parts.repl->replicas;
    unsigned acks = guard_is_primary(g) ? record_acks(g->group) : 0;
    if (likely(g->satisfied == g->record.version) || g->group == NULL) return g->satisfied;
    if (acks && replicas_quorum_offset(replicas, acks) < g->owed)
        replicas_request_acks(replicas);
    else
        g->satisfied = g->record.version;
    return g->satisfied;
}

/* One that was fenced still owes them for what it has not answered. */
int guard_acks(const struct guard *g) {
    if (!is_or_was_primary(g)) return 0;
    unsigned acks = record_acks(g->group);
    return acks > PROMISE_REPLICAS_MAX ? PROMISE_REPLICAS_MAX : (int)acks;
}
