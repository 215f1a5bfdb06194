/* Connects the coordinator and the participant to the loop, to dispatch and to each other's messages.
 *
 * Both act for one primary in one epoch, and forget everything when that ends: what must outlast it is in the
 * locks and commit records. While the lease is expired, no message is handled or sent. */
#include "server/coordination/transaction/transaction.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/commands/exec_conditions.h"
#include "server/coordination/transaction/admission.h"
#include "server/coordination/transaction/discovery.h"
#include "server/coordination/transaction/lock_queue.h"
#include "server/coordination/transaction/needs.h"
#include "server/coordination/transaction/safe.h"
#include "server/exec/trials.h"
#include "server/loop/loop.h"
#include "server/pubsub/bundle.h"

#define TICK_US    5000
#define ROUNDS_MAX 4 /* of granting locks and ending waits, per turn */

/* --- connections of proxies --- */

struct connection {
    struct buf watchers;
    bool watchers_used; /* a MULTI has followed them */
};

static struct slice key_of(const struct session *s) {
    return (struct slice){(const char *)&s->id, sizeof(s->id)};
}

static void begin_coordinating(struct transactions *t, struct session *s, struct slice watchers) {
    struct connection *c = map_get(&t->connections, key_of(s));
    if (c == NULL) map_put(&t->connections, key_of(s), c = mem_zalloc(sizeof(*c)));
    s->flags |= SESSION_COORDINATES;
    buf_recycle(&c->watchers);
    if (watchers.len) buf_append_slice(&c->watchers, watchers);
    c->watchers_used = false;
}

static void connection_destroy(struct connection *c) {
    buf_deinit(&c->watchers);
    mem_free_sized(c, sizeof(*c));
}

bool transactions_take_verb(struct transactions *t, enum verb verb, struct call *call) {
    if (verb == VERB_BUNDLES) return t->enabled && bundles_add_downlink(t->parts.pubsub, call);
    if (!t->enabled || t->parts.guard->group == NULL) return false;
    if (verb == VERB_COORDINATE) {
        begin_coordinating(t, call->session, call->argv[3]);
        resp_simple(call->reply, VERB_UNDERSTOOD);
        return true;
    }
    if (verb != VERB_WATCHER) return false;
    struct buf token = {0};
    watcher_token_put(&token, t->parts.guard, call->session);
    resp_simple(call->reply, buf_cstr(&token));
    buf_deinit(&token);
    return true;
}

static bool may_use_unnamed_keys(const struct exec *x, const struct command_spec *spec,
                                 const struct slice *argv, int argc) {
    return exec_may_use_undeclared_keys(x, spec, argv) ||
           needs_keys_by_pattern(&(struct command_words){spec, argv, argc, 0});
}

static bool may_miss_keys(const struct exec *x, const struct call *call) {
    if (linked_keys_request_may_leave_slot(call)) return true;
    if (call->spec->id != CMD_EXEC) return may_use_unnamed_keys(x, call->spec, call->argv, call->argc);
    for (size_t i = 0; i < session_multi_count(call->session); i++) {
        const struct slice *argv;
        int argc;
        const struct command_spec *spec = session_multi_at(call->session, i, &argv, &argc);
        if (may_use_unnamed_keys(x, spec, argv, argc)) return true;
    }
    return false;
}

/* EXEC's own handler answers if the transaction is spoilt already. */
static bool needs_coordinator(const struct transactions *t, const struct connection *c,
                              const struct call *call) {
    uint64_t state = call->session->flags & (SESSION_MULTI | SESSION_DIRTY_EXEC | SESSION_DIRTY_CAS);
    bool crosses = cluster_passed_crossing(t->parts.cluster) || may_miss_keys(t->parts.exec, call);
    if (call->spec->id == CMD_EXEC)
        return state == SESSION_MULTI && (crosses || c->watchers.len) &&
               exec_conditions_are_valid(call->argv, call->argc);
    return crosses && !(state & SESSION_MULTI);
}

static struct exec_verdict take_over(void *owner, struct call *call) {
    struct transactions *t = owner;
    struct connection *c = map_get(&t->connections, key_of(call->session));
    if (c == NULL) return EXEC_PASS;
    if (call->spec->id == CMD_MULTI && !(call->session->flags & SESSION_MULTI)) {
        if (c->watchers_used) buf_clear(&c->watchers);
        c->watchers_used = true;
    }
    if (!needs_coordinator(t, c, call)) return EXEC_PASS;
    struct slice watchers = call->spec->id == CMD_EXEC ? buf_slice(&c->watchers) : SLICE("");
    struct txn_request *r = request_create(&t->parts, &t->links, call, watchers, t->bytes_max);
    if (r) coordinator_add(&t->coordinator, r);
    return EXEC_TAKE;
}

static bool coordinate(void *owner, struct call *call) {
    struct transactions *t = owner;
    if (!t->enabled || !t->leads) return false;
    struct txn_request *r = request_create(&t->parts, &t->links, call, SLICE(""), t->bytes_max);
    if (r) coordinator_add(&t->coordinator, r);
    return true;
}

static void session_gone(void *owner, struct session *s) {
    struct transactions *t = owner;
    struct connection *c = map_remove(&t->connections, key_of(s));
    if (c) connection_destroy(c);
    peers_session_gone(&t->peers, s);
    lock_queue_forget_session(t->parts.lock_queue, s);
}

/* --- messages --- */

static void cmd_cluster_transaction(struct call *call) {
    peers_take_command(&((struct transactions *)call->module)->peers, call);
}

const struct command_binding transaction_bindings[] = {
    {CMD_CLUSTER_TRANSACTION, cmd_cluster_transaction},
    COMMAND_BINDINGS_END,
};

static void take_commit(struct transactions *t, struct shard_peer *peer, const struct message *m) {
    if (stuck_note_outcome(&t->stuck, m->id, OUTCOME_COMMITTED))
        peer_close(peer); /* it is sent again */
    else
        participant_commit(&t->participant, peer, m);
}

static void take_abort(struct transactions *t, struct slice id) {
    stuck_note_outcome(&t->stuck, id, OUTCOME_ABORTED);
    participant_abort(&t->participant, id);
}

static void on_peer_message(void *owner, struct shard_peer *peer, const struct message *m) {
    struct transactions *t = owner;
    switch (m->type) {
    case MESSAGE_PREPARE: participant_prepare(&t->participant, peer, m); break;
    case MESSAGE_QUESTIONS: participant_answer(&t->participant, peer, m); break;
    case MESSAGE_BUNDLE: participant_note_bundle(peer, m); break;
    case MESSAGE_COMMIT: take_commit(t, peer, m); break;
    case MESSAGE_ABORT:
        if (m->body.len) reservation_note_abort(t->parts.reservation, m->id, io_now_us(t->parts.io));
        take_abort(t, m->id);
        break;
    case MESSAGE_INQUIRE: coordinator_take_inquiry(&t->coordinator, peer, m->id); break;
    case MESSAGE_AUDIT: audit_take_question(&t->audit, peer); break;
    case MESSAGE_FIND_SCRIPTS: script_search_answer(&t->script_search, peer, m); break;
    default: peer_close(peer); break;
    }
}

static void on_peer_loss(void *owner, struct shard_peer *peer) {
    struct transactions *t = owner;
    participant_lost_peer(&t->participant, peer);
    coordinator_lost_peer(&t->coordinator, peer);
}

static void on_link_message(void *owner, struct shard_link *link, const struct message *m) {
    struct transactions *t = owner;
    if (m->type == MESSAGE_ABORT)
        take_abort(t, m->id);
    else if (m->type == MESSAGE_WORKING)
        txn_lock_note_work(t->parts.keyspace, m->id);
    else if (m->type == MESSAGE_TALLIES)
        audit_take_answer(&t->audit, link, m->body);
    else
        coordinator_take_answer(&t->coordinator, link, m);
}

static void on_link_loss(void *owner, struct shard_link *link) {
    coordinator_lost_link(&((struct transactions *)owner)->coordinator, link);
}

/* --- turns --- */

static void abandon(struct transactions *t) {
    coordinator_abandon(&t->coordinator);
    participant_abandon(&t->participant);
    audit_abandon(&t->audit);
    peers_close(&t->peers);
    links_close(&t->links);
    handover_reset(&t->handover);
    t->leads = false;
}

static void follow_role(struct transactions *t) {
    const struct guard *g = t->parts.guard;
    bool leads = guard_is_primary(g);
    if (likely(leads == t->leads && (!leads || g->epoch == t->epoch))) return;
    if (t->leads) abandon(t);
    t->leads = leads;
    t->epoch = g->epoch;
    if (leads) coordinator_recover(&t->coordinator);
}

static bool has_lease(const struct transactions *t) {
    return t->leads && t->parts.guard->state == GUARD_PRIMARY;
}

static void on_tick(struct io_timer *timer) {
    LIST_OWNER(timer, struct transactions, tick)->tick_due = true;
}

static void receive_messages(struct transactions *t) {
    follow_role(t);
    if (!has_lease(t)) return;
    handover_update(&t->handover);
    peers_receive(&t->peers);
    links_receive(&t->links);
    if (t->participant.slicing) participant_work(&t->participant);
    if (t->coordinator.slicing) coordinator_work(&t->coordinator);
    if (t->coordinator.relaying) coordinator_check_relays(&t->coordinator);
    if (!t->tick_due) return;
    t->tick_due = false;
    coordinator_tick(&t->coordinator);
    participant_tick(&t->participant);
}

static void send_messages(struct transactions *t) {
    if (!has_lease(t)) return;
    coordinator_flush(&t->coordinator);
    if (t->audit.is_running) audit_continue(&t->audit);
    peers_flush(&t->peers);
    if (list_empty(&t->participant.jobs)) peers_acknowledge(&t->peers);
    t->handover.owes_replies =
        coordinator_owes_replies(&t->coordinator) || participant_owes_replies(&t->participant);
    bool waits = links_flush(&t->links) || t->parts.service != SERVICE_NORMAL ||
                 coordinator_is_busy(&t->coordinator) || txn_record_count(t->parts.keyspace, TXN_LOCK) ||
                 !list_empty(&t->participant.jobs);
    if (waits && !io_timer_is_set(&t->tick))
        io_timer_set(t->parts.io, &t->tick, io_now_us(t->parts.io) + TICK_US);
}

static void before_requests(void *self, struct loop *loop) {
    struct transactions *t = self;
    follow_role(t);
    lock_queue_turn_begin(t->parts.lock_queue);
    if (t->parts.keyspace->conf.maxmemory) peers_exempt_buffers(&t->peers);
}

static bool waits_can_end(const struct transactions *t) {
    return lock_queue_has_work(t->parts.lock_queue) || safe_waits_have_work(t->parts.safe_waits);
}

/* The end of one wait often begins the next: a lock is granted, and is safe at once. */
static void after_requests(void *self, struct loop *loop) {
    struct transactions *t = self;
    if (t->tick_due || !has_lease(t)) peers_acknowledge(&t->peers);
    receive_messages(t);
    for (int round = 0; round < ROUNDS_MAX && waits_can_end(t); round++) {
        lock_queue_update(t->parts.lock_queue);
        if (exec_has_yielded(t->parts.exec)) return;
        safe_waits_update(t->parts.safe_waits);
        if (!lock_queue_has_work(t->parts.lock_queue)) break;
    }
    safe_waits_ask(t->parts.safe_waits);
    send_messages(t);
}

static void beside_script(void *self, struct loop *loop) {
    peers_acknowledge(&((struct transactions *)self)->peers);
}

static void tick(void *self, struct loop *loop) {
    kept_replies_tick(&((struct transactions *)self)->participant.replies);
}

static int64_t next_due_us(void *self, const struct loop *loop) {
    const struct transactions *t = self;
    bool has_work = has_lease(t) &&
                    (t->links.has_input || t->tick_due || t->participant.slicing || t->coordinator.slicing);
    return !*loop->saving && (has_work || waits_can_end(t)) ? 0 : MODULE_IDLE;
}

/* --- start and stop --- */

static void transactions_register_options(void *t, struct conf *conf) {
    static const struct conf_option options[] = {
        CONF_OPT_MEMORY("transaction-max-bytes", struct transactions, bytes_max, 1024, 256 << 20, "64mb"),
    };
    conf_register(conf, options, CONF_COUNT(options), t, t);
}

void transactions_start(struct transactions *t, const struct transaction_parts *parts) {
    t->parts = *parts;
    t->parts.stats = &t->stats;
    t->parts.traces = &t->audit.traces;
    t->parts.bytes_max = &t->bytes_max;
    t->peers = (struct peers){&t->parts, .on_message = on_peer_message, .on_loss = on_peer_loss, .owner = t};
    list_init(&t->peers.all);
    t->enabled = parts->keyspace->conf.slotted;
    if (!t->enabled) return;
    t->parts.work = work_context_create(parts->keyspace, parts->exec, parts->acl, parts->pool);
    t->links = (struct links){&t->parts, .on_message = on_link_message, .on_loss = on_link_loss, .owner = t};
    list_init(&t->links.all);
    coordinator_init(&t->coordinator, &t->parts, &t->links);
    participant_init(&t->participant, &t->parts, &t->links, &t->coordinator.line);
    t->parts.reservation = &t->participant.reservation;
    handover_start(&t->handover, &t->parts);
    map_init(&t->connections, 0);
    io_timer_init(&t->tick, on_tick);
    exec_set_coordinator(parts->exec, coordinate, t);
    exec_add_hook(parts->exec, &(struct exec_hook){HOOK_COORDINATOR, t, .admit = take_over,
                                                   .sessions = SESSION_COORDINATES});
}

static bool transactions_stop(void *self) {
    struct transactions *t = self;
    if (t->parts.work == NULL) return true;
    if (t->leads) abandon(t);
    t->enabled = false;
    io_timer_cancel(t->parts.io, &t->tick);
    return links_close(&t->links);
}

void transactions_deinit(struct transactions *t) {
    if (t->parts.work == NULL) return;
    struct slice key;
    void *c;
    for (size_t cursor = 0; map_next(&t->connections, &cursor, &key, &c);)
        connection_destroy(c);
    map_deinit(&t->connections);
    while (!list_empty(&t->peers.all))
        peers_session_gone(&t->peers, LIST_OWNER(t->peers.all.next, struct shard_peer, in_peers)->session);
    coordinator_deinit(&t->coordinator);
    participant_deinit(&t->participant);
    links_deinit(&t->links);
    io_timer_cancel(t->parts.io, &t->tick);
    work_context_destroy(&t->parts.work);
}

/* --- INFO --- */

#define COUNTER(name, member) INFO_FIELD(name, INFO_U64, struct transaction_stats, member, .resets = true)
static const struct info_field fields[] = {
    COUNTER("transactions_committed", committed),     COUNTER("transactions_failed", failed),
    COUNTER("transactions_unconfirmed", unconfirmed), COUNTER("transaction_retries", retries),
    COUNTER("transaction_batches", batches),          COUNTER("transaction_batches_recovered", recovered),
    COUNTER("transaction_prepares", prepared),        COUNTER("transaction_inquiries", inquiries),
    COUNTER("transaction_call_rounds", rounds),
};

static void write_info(struct buf *out, void *module) {
    struct transactions *t = module;
    if (!t->enabled) return;
    info_write_fields(out, fields, INFO_COUNT(fields), &t->stats);
    discovery_write_info(out, t->parts.exec);
    queue_crossings_write_info(t->coordinator.queue_crossings, out, io_now_us(t->parts.io));
}

static void transactions_register_info(void *self, struct info_registry *registry) {
    struct transactions *t = self;
    static const struct info_section section = {"cluster", "Cluster", INFO_DEFAULT, INFO_RANK_CLUSTER + 2,
                                                write_info};
    info_register(registry, &section, t);
    if (t->parts.lock_queue) lock_queue_register_info(t->parts.lock_queue, registry);
}

static void transactions_reset_stats(void *transactions) {
    info_reset_fields(fields, INFO_COUNT(fields), &((struct transactions *)transactions)->stats);
}

/* --- the module --- */

bool transactions_have_many_keys(struct transactions *t) {
    if (!t->enabled) return false;
    LIST_EACH(const struct txn_request, r, &t->coordinator.line, in_line) {
        if (work_extra_us(r->work)) return true;
    }
    return work_has_supplied_many_keys(t->parts.work);
}

static void bind_commands(void *self, struct exec *exec) {
    exec_bind(exec, transaction_bindings, self);
}

static bool is_enabled(void *self) {
    return ((const struct transactions *)self)->enabled;
}

const struct module transactions_module = {
    .options = transactions_register_options,
    .bind = bind_commands,
    .info = transactions_register_info,
    .reset_stats = transactions_reset_stats,
    .in_use = is_enabled,
    .next_due_us = next_due_us,
    .step = {[STAGE_BEFORE_REQUESTS] = before_requests,
             [STAGE_AFTER_REQUESTS] = after_requests,
             [STAGE_BESIDE_SCRIPT] = beside_script,
             [STAGE_TICK] = tick},
    .session_gone = session_gone,
    .stop = transactions_stop,
    .stop_phase = STOP_WRITERS,
};
