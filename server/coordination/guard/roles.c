/* Derives this server's role from the record. state.c has the drawing of the states.
 *
 *      the record names               the server becomes
 *      it in no group                 unmanaged, in the role that it had; but a primary whose group has
 *                                     another primary now replicates from that one
 *      it as primary of epoch e       the primary, if the record means this run of the process: its stream
 *                                     gets a new replication id and a first entry.
 *                                     Fenced, if it has fenced e meanwhile, or if the record means another
 *                                     run. It then waits for a later epoch
 *      another member as primary      a replica: joining, then following
 *
 * A restarted primary never resumes its epoch, because it may have lost the writes for which it was
 * chosen. */
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/failover/server_rules.h"
#include "server/cluster/only_shard.h"
#include "server/coordination/guard/guard_int.h"
#include "server/exec/silent_close.h"
#include "server/keyspace/state/inherited_watches.h"

#define DISMISSAL_US 50000 /* minimum delay before clients are disconnected; the proxy never is */

static bool is_named_primary(const struct guard *g) {
    return strcmp(g->group->primary, g->store.now.member) == 0;
}

uint64_t guard_min_epoch(const struct guard *g) {
    uint64_t fence_epoch = g->store.now.fence_epoch;
    return g->group && g->group->epoch > fence_epoch ? g->group->epoch : fence_epoch;
}

/* --- fencing --- */

/* A fenced primary freezes its data: no key expires and none is evicted. Its stream ends with a last
 * GETACK, so that replicas acknowledge the writes that still wait for them. Because nothing is appended
 * after that, it can later continue from this offset as a replica. */
static void freeze_data(struct guard *g, bool frozen) {
    struct replicas *replicas = &g->parts.repl->replicas;
    exec_keep_still(g->parts.exec, frozen);
    if (frozen) replicas_force_acks(replicas);
    replicas->silent = frozen;
}

void guard_fence(struct guard *g) {
    if (guard_state_reported(g->state) == MEMBER_FENCED) return;
    if (!guard_is_primary(g)) {
        bool standalone = g->state == GUARD_UNMANAGED && !repl_is_replica(g->parts.repl);
        guard_state_change(&g->state, standalone ? GUARD_FENCED_PRIMARY : GUARD_FENCED_REPLICA);
        readiness_begin_wait(g);
        return;
    }
    if (g->state == GUARD_PRIMARY) inherited_watches_hand_over(g->parts.keyspace, g->epoch + 1);
    guard_state_change(&g->state, g->state == GUARD_PRIMARY ? GUARD_FENCED_PRIMARY : GUARD_FENCED_EXPIRED);
    freeze_data(g, true);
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

static void become_primary(struct guard *g) {
    struct repl *r = g->parts.repl;
    uint64_t epoch = g->group->epoch;
    must(epoch >= g->store.now.fence_epoch);
    must(epoch >= g->epoch);
    if (guard_is_primary(g) && epoch == g->epoch) return;
    if (g->epoch == 0 || repl_is_replica(r)) g->inherited_end = repl_stream_writes_end(&r->stream);
    inherited_watches_begin_epoch(g->parts.keyspace, epoch);
    if (guard_state_is_fenced_primary(g->state)) freeze_data(g, false);
    g->epoch = epoch;
    g->promoted_us = io_now_us(g->parts.io);
    guard_state_change(&g->state,
                       guard_state_withholds_replies(g->state) ? GUARD_PRIMARY_EXPIRED : GUARD_PRIMARY);
    g->data_complete = true; /* a primary's data is complete by definition */
    bool was_replica = repl_is_replica(r);
    if (epoch)
        repl_promote(r, epoch);
    else if (was_replica)
        repl_set_primary(r, NULL, 0, true);
    /* Clients are disconnected at once, so that no write is left in doubt. The exception is a server that has
     * replied PONG while it waited for its sentinels: its clients are waiting for this promotion. */
    if (was_replica && g->first_pong_us == 0) g->parts.dismiss(g->parts.owner);
    log_notice(g->parts.log, "MASTER MODE enabled (sentinels made it the primary of '%s', epoch %llu)",
               g->group->name, (unsigned long long)epoch);
    if (g->on_promotion) g->on_promotion(g->promotion_owner);
}

/* Whether the link already goes to this primary. A fence does not end an existing link; GUARD DETACH does. */
static bool is_linked(const struct guard *g, const struct record_member *primary) {
    const struct uplink *u = &g->parts.repl->uplink;
    if (u->host == NULL || strcasecmp(u->host, primary->host) != 0 || u->port != primary->port) return false;
    /* Starting again would put off a full sync by another repl-diskless-sync-delay, each time. */
    if (u->state == UPLINK_PSYNC) return u->sent_member_id && u->sent_epoch == guard_min_epoch(g);
    return u->state >= UPLINK_LOADING && u->sent_member_id && u->epoch >= g->group->epoch;
}

/* If the server was `replaced`, those clients get no more data meanwhile (stale_data.c). */
static void dismiss_clients_soon(struct guard *g, bool replaced) {
    g->first_replica_session = replaced ? g->parts.next_session_id(g->parts.owner) : 0;
    if (!replaced && cluster_enabled(g->parts.cluster)) return; /* no sentinel has named it to a client */
    io_timer_set(g->parts.io, &g->dismissal, io_now_us(g->parts.io) + DISMISSAL_US);
}

static const char *close_blocked_client(void *owner, const struct call *call) {
    struct session *s = call->session;
    if (!silent_close_applies(s)) return NULL;
    silent_close(s);
    return "UNBLOCKED this server is no longer the primary"; /* ends the wait, but is not sent */
}

/* Workers in Sentinel mode exit at the UNBLOCKED of a demotion, but reconnect after a disconnect. */
static void dismiss_blocked_clients(struct guard *g) {
    if (cluster_serves_sentinel_mode(g->parts.cluster))
        exec_refuse_waiting(g->parts.exec, close_blocked_client, NULL);
}

static void become_replica(struct guard *g, const struct record_member *primary) {
    struct repl *r = g->parts.repl;
    bool was_primary = !repl_is_replica(r), was_fenced_primary = guard_state_is_fenced_primary(g->state);
    bool withheld = guard_state_withholds_replies(g->state);
    if (!was_primary && is_linked(g, primary)) return;
    /* An operator added it, so the group's data may replace its own. */
    bool joins = g->state == GUARD_UNMANAGED;
    if (joins) g->data_complete = false;
    /* A fenced replica stays fenced until it has caught up. */
    if (g->state != GUARD_FENCED_REPLICA) guard_state_change(&g->state, GUARD_JOINING);
    if (was_primary) dismiss_blocked_clients(g);
    repl_set_primary(r, primary->host, primary->port, joins || r->uplink.by_operator);
    if (was_fenced_primary) freeze_data(g, false);
    if (withheld) guard_fail_withheld_replies(g);
    if (was_primary) dismiss_clients_soon(g, !joins);
    if (was_primary && !joins) g->replaced_us = io_now_us(g->parts.io);
    log_notice(g->parts.log, "REPLICAOF %s:%d enabled (sentinels made it the primary of '%s', epoch %llu)",
               primary->host, primary->port, g->group->name, (unsigned long long)g->group->epoch);
}

/* Leaves the group `was`. A removed primary must not take writes beside its successor, so it becomes a
 * replica of that one. */
static void become_unmanaged(struct guard *g, const struct record_group *was) {
    struct repl *r = g->parts.repl;
    if (g->state == GUARD_UNMANAGED) return;
    bool removed_primary = g->group == NULL && g->epoch && !repl_is_replica(r);
    const struct record_group *left = removed_primary ? record_group(&g->record, slice_of(was->name)) : NULL;
    const struct record_member *successor = left ? record_primary(left) : NULL;
    bool was_fenced_primary = guard_state_is_fenced_primary(g->state);
    r->membership.unconfirmed = false;
    g->backup.promised_in = 0;
    repl_clear_membership(r);
    g->replaced_us = 0;
    if (successor) {
        repl_set_primary(r, successor->host, successor->port, false);
        dismiss_clients_soon(g, true);
    }
    if (was_fenced_primary) freeze_data(g, false);
    if (guard_state_withholds_replies(g->state)) guard_fail_withheld_replies(g);
    log_notice(g->parts.log, "No sentinels manage this server any more");
    guard_state_change(&g->state, GUARD_UNMANAGED);
    readiness_update(g);
    g->epoch = g->handover_epoch = g->satisfied_version = 0;
    g->caught_up_epoch = GUARD_NO_EPOCH;
}

static bool may_lead(const struct guard *g) {
    if (uplink_has_data_only_in_files(&g->parts.repl->uplink)) return false; /* older sentinels choose it */
    bool same_epoch = is_or_was_primary(g) && g->epoch == g->group->epoch;
    return same_epoch || record_may_lead(g->group, g->parts.run_id, guard_state_is_managed(g->state));
}

void guard_set_membership(struct guard *g) {
    struct repl_membership *membership = &g->parts.repl->membership;
    memcpy(membership->member, g->store.now.member, sizeof(membership->member));
    memcpy(membership->group, g->group->name, sizeof(membership->group));
    membership->epoch = guard_min_epoch(g);
    membership->generation = g->record.generation;
    membership->record_version = g->record.version;
    announcer_begin(&g->announcer);
}

/* `was` is the server's group before this record. The server may have left that group and joined another
 * in between. */
static void take_role(struct guard *g, const struct record_group *was) {
    struct repl *r = g->parts.repl;
    bool same_id = strcmp(r->membership.member, g->store.now.member) == 0;
    if (g->group == NULL || !same_id || !record_continues(was, g->group)) become_unmanaged(g, was);
    if (g->group == NULL) return;
    failover_abort(&r->failover, "sentinels manage this server now");
    guard_set_membership(g);
    r->membership.acks = record_acks(g->group);
    repl_enforce_home(r);
    uplink_retry_now(&r->uplink);
    if (!is_named_primary(g)) {
        become_replica(g, record_primary(g->group));
        guard_update_replica_state(g);
        return;
    }
    bool entitled = may_lead(g), epoch_fenced = g->group->epoch < g->store.now.fence_epoch;
    if (entitled && !epoch_fenced) {
        become_primary(g);
        return;
    }
    /* Another run was the primary: this server lost its disk. */
    if (g->state == GUARD_UNMANAGED) g->data_complete = false;
    guard_fence(g);
    if (entitled) g->epoch = g->group->epoch;
}

void guard_update_voters(struct guard *g) {
    struct heartbeat_voters voters = {.configuration = g->record.configuration,
                                      .promised = durable_state_promised(&g->store.now)};
    if (rule_obeys(voters.promised, g->record.generation)) voters.count = g->record.sentinel_count;
    for (unsigned i = 0; i < voters.count; i++)
        memcpy(voters.sentinels[i], g->record.sentinels[i].id, sizeof(voters.sentinels[i]));
    heartbeat_set_voters(&g->heartbeat, &voters);
}

/* The role may change only between units of writing, and a yielded script may have one open. */
void guard_apply_record(struct guard *g) {
    struct slice text = buf_slice(&g->store.now.record);
    bool fresh = text.len && (g->group == NULL || record_version(text) != g->record.version ||
                              generation_compare(record_generation(text), g->record.generation) != 0);
    g->deferred_by_script = exec_has_yielded(g->parts.exec);
    if (g->deferred_by_script || guard_state_is_loading(g->state) || g->server_stopping) return;
    struct record_group was = g->group ? *g->group : (struct record_group){0};
    if (fresh) {
        struct buf error = {0};
        struct generation generation = g->record.generation;
        if (!record_parse(&g->record, text, &error)) /* it was validated before it was stored */
            log_warning(g->parts.log, "The record of the sentinels cannot be read: %s", buf_cstr(&error));
        buf_deinit(&error);
        g->owed_offset = g->parts.repl->stream.applied;
        guard_backup_new_record(g, generation_compare(generation, g->record.generation) != 0);
        guard_update_voters(g);
    }
    g->group = record_group_of(&g->record, slice_of(g->store.now.member));
    take_role(g, &was);
    if (fresh && g->record.move.state != MOVE_NONE) uplink_record_stored(&g->parts.repl->uplink);
    int acks = guard_acks(g);
    if (acks != g->acks) g->parts.acks_changed(g->parts.owner);
    g->acks = acks;
    guard_publish(g);
    heartbeat_send_now(&g->heartbeat);
    if (g->group && (fresh || !cluster_is_recorded(g->parts.cluster)))
        cluster_take_record(g->parts.cluster, &g->record, g->group, g->store.now.member);
    if (g->group) cluster_choose_shown_mode(g->parts.cluster, &g->record);
}

void guard_detach(struct guard *g, uint64_t epoch) {
    must(epoch <= g->store.now.fence_epoch); /* else a restart could link to the old primary again */
    struct repl *r = g->parts.repl;
    if (g->group && g->group->epoch >= epoch) return; /* a late request: that epoch already has its primary */
    bool primary = !repl_is_replica(r);
    if (primary && g->group)
        guard_fence(g);
    else if (!primary && (r->uplink.epoch < epoch || r->uplink.state < UPLINK_LOADING))
        repl_wait_for_primary(r);
}

/* --- the quorum of replicas --- */

bool guard_replica_counts(const struct guard *g, const struct replica *replica) {
    if (g->group == NULL) return true;
    if (replica->member == NULL) return false;
    const struct record_member *m = record_member(g->group, slice_of(replica->member));
    return m && record_ack_counts(g->group, m);
}

uint64_t guard_satisfied_version(struct guard *g) {
    struct replicas *replicas = &g->parts.repl->replicas;
    unsigned acks = guard_is_primary(g) ? record_acks(g->group) : 0;
    if (likely(g->satisfied_version == g->record.version) || g->group == NULL) return g->satisfied_version;
    if (acks && replicas_quorum_offset(replicas, acks) < g->owed_offset)
        replicas_request_acks(replicas);
    else
        g->satisfied_version = g->record.version;
    return g->satisfied_version;
}

/* A fenced primary still needs the acknowledgements, for the writes that it has not replied to yet. */
int guard_acks(const struct guard *g) {
    if (!is_or_was_primary(g)) return 0;
    unsigned acks = record_acks(g->group);
    return acks > PROMISE_REPLICAS_MAX ? PROMISE_REPLICAS_MAX : (int)acks;
}
