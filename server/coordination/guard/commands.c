/* The GUARD commands, which sentinels send to a server.
 *
 *      ADOPT   store a newer record, sent whole or as a delta, and take the role that it gives
 *      FOUND   store the bootstrap record of a deployment; the first one wins
 *      REFUSE  store a fence: never link to, or serve as, a primary below this epoch
 *      DETACH  drop the link to a fenced primary, and report how much data this server has
 *      WATCH   turn this connection into a heartbeat connection
 *      PROBE   test the disk and the rights that a failover needs; or take a report of other members
 *      STATUS  report the guard's state
 *      BACKUP, REPORT and PROMISE are in backup.c
 *
 * A command that changes the durable state blocks its session, and gets its reply once the change is on
 * the disk. */
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/commands/describe.h"
#include "common/failover/stream_epoch.h"
#include "common/record/delta.h"
#include "common/resp/resp_pairs.h"
#include "server/coordination/guard/guard_int.h"
#include "server/receipts/receipts.h"
#include <stdio.h>

#define ELECTION_WAIT_MS 250

static void free_waiter(struct wait *w) {
    mem_free(w->owner);
}

void guard_wait_for_disk(struct call *call, uint64_t write,
                         void (*answer)(struct guard *, struct session *)) {
    struct guard *g = call->module;
    struct guard_waiter *waiter = mem_alloc(sizeof(*waiter));
    *waiter = (struct guard_waiter){write, answer};
    struct wait how = {WAIT_FOR_DISK, .owner = waiter, .queue = &g->waiters, .ended = free_waiter};
    wait_begin(call->keyspace, call->session, how);
}

void guard_answer_ok(struct guard *g, struct session *s) {
    resp_ok(&s->reply);
}

/* --- the record --- */

static bool parse_id(struct call *call, int arg) {
    struct slice id = call->argv[arg];
    bool ok = id.len == RECORD_ID_LEN;
    for (size_t i = 0; ok && i < id.len; i++)
        ok = strchr("0123456789abcdef", id.ptr[i]) && id.ptr[i];
    if (!ok) resp_error(call->reply, "ERR An id has 40 hexadecimal digits, in lower case");
    return ok;
}

bool guard_read_record(struct call *call, struct slice text, struct record *r) {
    struct buf error = {0};
    bool ok = record_parse(r, text, &error);
    if (!ok) resp_errorf(call->reply, "ERR Invalid record: %s", buf_cstr(&error));
    buf_deinit(&error);
    return ok;
}

/* Whether the command is addressed to this member: its address may have belonged to another server. If
 * not, the error is replied. */
static bool is_addressed_here(struct call *call, const struct durable_state *durable,
                              const struct record *r) {
    const struct guard *g = call->module;
    bool foreign = r->deployment && g->record.deployment && r->deployment != g->record.deployment;
    if (durable->member[0] == 0) return true;
    if (durable->promise.counter && generation_compare(r->generation, durable->promise) == 0)
        foreign = false; /* the rebuild that it promised may give a clone a new id */
    if (!foreign && slice_eq(call->argv[2], slice_of(durable->member))) return true;
    if (record_group_of(r, slice_of(durable->member)) == NULL && record_same_deployment(r, &g->record))
        return true; /* it was removed, and is added again under a new id */
    resp_errorf(call->reply, "OTHER %s", durable->member);
    return false;
}

/* Whether this server was removed from its stored group without ever receiving that record. `group` is the
 * group that it joins now. */
static bool has_left(const struct durable_state *durable, struct slice member,
                     const struct record_group *group) {
    if (durable->member[0] == 0) return false;
    if (!slice_eq(member, slice_of(durable->member))) return true;
    struct record before = {0};
    struct buf error = {0};
    const struct record_group *was =
        record_parse(&before, buf_slice(&durable->record), &error) ? record_group_of(&before, member) : NULL;
    bool left = was && !record_continues(was, group);
    record_deinit(&before);
    buf_deinit(&error);
    return left;
}

/* Epochs belong to a group, so the fence does not carry over to the next one. */
static void forget_group(struct durable_state *durable) {
    durable->member[0] = durable->primary_name[0] = 0;
    durable->fence_epoch = durable->primary_epoch = durable->saved_offset = 0;
    durable->stopped = false;
    buf_clear(&durable->bootstrap);
    buf_clear(&durable->backup);
    durable->backup_digest = 0;
}

static void adopt(struct call *call, const struct record *r, struct slice text) {
    struct guard *g = call->module;
    struct durable_state *next = &g->store.next;
    bool comparable =
        /* Versions of different deployments cannot be compared. */
        next->member[0] || record_same_deployment(r, &g->record);
    uint64_t version = comparable && next->record.len ? record_version(buf_slice(&next->record)) : 0;
    if (!is_addressed_here(call, next, r)) return;
    if (version && !guard_obeys(call, r->generation)) return;
    if (version && generation_compare(r->generation, record_generation(buf_slice(&next->record))) > 0)
        version = 0;
    if (r->version < version) {
        resp_errorf(call->reply, "STALE %llu", (unsigned long long)version);
        return;
    }
    /* The text may be a different excerpt of the same version. Every excerpt has all that concerns this
     * server. */
    bool same = r->version == version && slice_eq(call->argv[2], slice_of(next->member));
    if (same && g->store.wanted == g->store.written) {
        resp_ok(call->reply);
        return;
    }
    if (!same) {
        const struct record_group *group = record_group_of(r, call->argv[2]);
        if (group == NULL || has_left(next, call->argv[2], group)) forget_group(next);
        next->promise = (struct generation){0};
        buf_clear(&next->record);
        buf_append_slice(&next->record, text);
        bool named_primary = group && slice_eq(call->argv[2], slice_of(group->primary));
        if (named_primary && record_may_lead(group, g->parts.run_id, next->member[0] != 0))
            next->primary_epoch = group->epoch;
        else if (group && next->member[0] == 0) /* it is new, or has lost its folder */
            next->saved_offset = GUARD_ANY_DATA;
        if (group) memcpy(next->member, call->argv[2].ptr, RECORD_ID_LEN);
    }
    guard_wait_for_disk(call, same ? g->store.wanted : guard_store_write(&g->store), guard_answer_ok);
}

/* Several sentinels send the same text, and a large one takes long to parse. */
static bool is_repeat(const struct call *call, const struct durable_state *next, struct slice text) {
    return next->promise.counter == 0 && slice_eq(call->argv[2], slice_of(next->member)) &&
           slice_eq(text, buf_slice(&next->record));
}

static void adopt_text(struct call *call, struct slice text) {
    struct guard *g = call->module;
    struct record r = {0};
    if (!is_repeat(call, &g->store.next, text)) {
        if (guard_read_record(call, text, &r)) adopt(call, &r, text);
    } else if (g->store.wanted == g->store.written) {
        resp_ok(call->reply);
    } else {
        guard_wait_for_disk(call, g->store.wanted, guard_answer_ok);
    }
    record_deinit(&r);
}

/* A delta only restores the sender's text, which is then judged as if it had been sent whole. */
static void cmd_guard_adopt(struct call *call) {
    const struct guard *g = call->module;
    struct slice stored = buf_slice(&g->store.next.record);
    uint64_t delta_version = record_delta_version(call->argv[3]);
    struct buf text = {0};
    if (!parse_id(call, 2)) return;
    if (delta_version == 0)
        adopt_text(call, call->argv[3]);
    else if (delta_version < record_version(stored))
        resp_errorf(call->reply, "STALE %llu", (unsigned long long)record_version(stored));
    else if (record_delta_apply(stored, call->argv[3], &text))
        adopt_text(call, buf_slice(&text));
    else
        resp_error(call->reply, RECORD_DELTA_MISFIT);
    buf_deinit(&text);
}

/* The reply to GUARD FOUND. A managed server without a bootstrap record already belongs to a deployment,
 * and a sentinel that comes late joins it through the current record. */
static const struct buf *bootstrap_of(const struct durable_state *k) {
    return k->bootstrap.len || k->member[0] == 0 ? &k->bootstrap : &k->record;
}

static void answer_bootstrap(struct guard *g, struct session *s) {
    resp_bulk_slice(&s->reply, buf_slice(bootstrap_of(&g->store.now)));
}

/* The first record that arrives bootstraps the deployment. Later callers get that record as their reply. */
static void cmd_guard_found(struct call *call) {
    struct guard *g = call->module;
    struct durable_state *next = &g->store.next;
    struct record r = {0};
    if (!guard_read_record(call, call->argv[2], &r)) return;
    record_deinit(&r);
    if (bootstrap_of(&g->store.now)->len) {
        answer_bootstrap(g, call->session);
        return;
    }
    bool first = bootstrap_of(next)->len == 0;
    if (first) buf_append_slice(&next->bootstrap, call->argv[2]);
    guard_wait_for_disk(call, first ? guard_store_write(&g->store) : g->store.wanted, answer_bootstrap);
}

/* --- failover --- */

/* Parses <group> <epoch>. If this server has a group, it must be that one. On failure the error is
 * replied. */
static bool parse_epoch(struct call *call, uint64_t *epoch) {
    const struct guard *g = call->module;
    int64_t number;
    if (g->group && !slice_eq(call->argv[2], slice_of(g->group->name))) {
        resp_errorf(call->reply, "ERR This server is no member of '%.*s'", slice_shown(call->argv[2]),
                    call->argv[2].ptr);
        return false;
    }
    if (!call_int64_range(call, 3, 1, (int64_t)STREAM_EPOCH_MAX, &number, "ERR Invalid epoch")) return false;
    *epoch = (uint64_t)number;
    return guard_obeys_failover(call, *epoch);
}

/* Replies with the stored fence and the age in milliseconds of the last lease request that this server may
 * have granted. The sentinel computes the end of the old primary's lease from that age. */
static void answer_fence(struct guard *g, struct session *s) {
    const struct repl *r = g->parts.repl;
    int64_t age_us = repl_is_replica(r) ? io_now_us(g->parts.io) - r->uplink.asked_us : 0;
    resp_array(&s->reply, 2);
    resp_int(&s->reply, (int64_t)g->store.now.fence_epoch);
    resp_int(&s->reply, age_us / 1000);
}

static void cmd_guard_refuse(struct call *call) {
    struct guard *g = call->module;
    uint64_t epoch;
    if (!parse_epoch(call, &epoch)) return;
    if (epoch <= g->store.now.fence_epoch) {
        answer_fence(g, call->session);
        return;
    }
    bool already_pending = epoch <= g->store.next.fence_epoch;
    guard_wait_for_disk(call, already_pending ? g->store.wanted : guard_store_raise_fence(&g->store, epoch),
                        answer_fence);
}

/* How complete the data is, for GUARD DETACH. 0: there is no consistent data set. 1: it has every write
 * that it ever acknowledged. 2: it is consistent, but may be older than that, or has been dropped. */
static int completeness(const struct guard *g) {
    if (g->parts.persist->data_dropped) return 2;
    if (g->parts.persist->loading) return 0;
    return g->data_complete && g->group ? 1 : 2; /* without a record it may have lost its disk */
}

static void cmd_guard_detach(struct call *call) {
    struct guard *g = call->module;
    const struct repl_stream *stream = &g->parts.repl->stream;
    uint64_t epoch;
    if (!parse_epoch(call, &epoch)) return;
    if (epoch > g->store.now.fence_epoch) {
        resp_error(call->reply, "ERR GUARD REFUSE comes first");
        return;
    }
    if (exec_has_yielded(g->parts.exec) && !repl_is_replica(g->parts.repl)) {
        resp_error(call->reply,
                   "BUSY a script is running: how far the data goes is not known before it ends");
        return;
    }
    if (g->group &&
        guard_epoch(g) >= epoch) { /* a late request: that epoch has its primary, which may be this server */
        resp_errorf(call->reply, "STALE This server is in epoch %llu", (unsigned long long)guard_epoch(g));
        return;
    }
    guard_detach(g, epoch);
    bool is_in_files = uplink_has_data_only_in_files(&g->parts.repl->uplink);
    bool is_empty = g->parts.persist->data_dropped && !is_in_files;
    resp_array(call->reply, 6);
    resp_int(call->reply, is_empty ? 0 : (int64_t)stream_epoch_of(slice_of(stream->id)));
    resp_int(call->reply, is_empty ? 0 : (int64_t)stream->applied);
    resp_int(call->reply, completeness(g));
    resp_bulk_cstr(call->reply, g->parts.run_id);
    resp_int(call->reply, is_empty ? 0 : (int64_t)(stream->applied - repl_stream_writes_end(stream)));
    resp_int(call->reply, is_in_files ? PAST_DROPPED : guard_past(g));
}

/* --- heartbeat connections --- */

struct watch_request {
    struct guard *guard;
    char id[RECORD_ID_LEN + 1];
};

static void begin_watching(void *arg, struct io_socket socket) {
    struct watch_request *request = arg;
    if (socket.fd >= 0) heartbeat_add(&request->guard->heartbeat, socket, request->id);
    mem_free_sized(request, sizeof(*request));
}

static void cmd_guard_watch(struct call *call) {
    struct guard *g = call->module;
    if (!parse_id(call, 2)) return;
    readiness_note_sentinel(g);
    struct watch_request *request = mem_zalloc(sizeof(*request));
    request->guard = g;
    memcpy(request->id, call->argv[2].ptr, RECORD_ID_LEN);
    g->parts.give_away(call->session, begin_watching, request);
}

/* --- status --- */

static const char *missing_right(const struct call *call) {
    static const unsigned needed[] = {CMD_GUARD_ADOPT, CMD_GUARD_REFUSE, CMD_GUARD_DETACH, CMD_GUARD_WATCH};
    const struct guard *g = call->module;
    struct call other = *call;
    for (size_t i = 0; i < sizeof(needed) / sizeof(needed[0]); i++) {
        other.spec = command_by_id(needed[i]);
        if (!exec_has_right(g->parts.exec, &other)) return other.spec->name;
    }
    return NULL;
}

static void take_report(struct call *call) {
    struct guard *g = call->module;
    if (call->argc == 4) {
        cluster_take_failures(g->parts.cluster, call->argv[2], call->argv[3]);
    } else if (call->argc == 3 && slice_is(call->argv[2], "loading")) {
        readiness_extend_wait(g);
    } else {
        resp_error(call->reply, ERR_SYNTAX);
        return;
    }
    resp_ok(call->reply);
}

/* A write that is in progress serves as the test. An unmanaged server has no state file. */
static void cmd_guard_probe(struct call *call) {
    struct guard *g = call->module;
    const char *missing = missing_right(call);
    if (call->argc > 2)
        take_report(call);
    else if (missing)
        resp_errorf(call->reply, "NOPERM this user may not run '%s'", missing);
    else if (g->group == NULL || g->server_stopping || guard_state_is_loading(g->state))
        resp_ok(call->reply);
    else
        guard_wait_for_disk(
            call, g->store.wanted > g->store.written ? g->store.wanted : guard_store_write(&g->store),
            guard_answer_ok);
}

void guard_put_number(struct resp_writer *w, const char *name, uint64_t value) {
    resp_bulk_cstr(w, name);
    resp_bulk_int(w, (int64_t)value);
}

static void write_status(const struct guard *g, struct resp_writer *w) {
    const struct repl *r = g->parts.repl;
    bool is_loading = guard_state_is_loading(g->state);
    resp_map(w, 21 + is_loading);
    resp_pair_cstr(w, "member-id", g->store.now.member);
    resp_pair_cstr(w, "group", g->group ? g->group->name : "");
    guard_put_number(w, "dropped",
                     g->group == NULL && g->record.group_count); /* it was removed from its group */
    guard_put_number(w, "version", g->record.version);
    guard_put_number(w, "epoch", guard_epoch(g));
    guard_put_number(w, "refused", g->store.now.fence_epoch);
    resp_pair_cstr(w, "role", guard_reports_primary(g) ? "primary" : "replica");
    resp_pair_cstr(w, "state", member_state_name(guard_member_state(g)));
    guard_put_number(w, "last-epoch", stream_epoch_of(slice_of(r->stream.id)));
    guard_put_number(w, "offset", r->stream.applied);
    guard_put_number(w, "lease-ms", (uint64_t)guard_lease_ms(g));
    resp_pair_cstr(w, "run-id", g->parts.run_id);
    char deployment[RECORD_DEPLOYMENT_LEN + 1] = "";
    if (g->group && g->record.deployment)
        snprintf(deployment, sizeof(deployment), "%016llx", (unsigned long long)g->record.deployment);
    resp_pair_cstr(w, "deployment", deployment);
    guard_put_number(w, "cluster", cluster_enabled(g->parts.cluster));
    char promised[GENERATION_TEXT_MAX];
    resp_pair_cstr(w, "generation", generation_text(durable_state_promised(&g->store.now), promised));
    guard_put_number(w, "backup", g->store.now.backup_digest);
    guard_put_number(w, "turn-ms", 0); /* this command would not run during a long turn; BEAT reports those */
    guard_put_number(w, "finds-scripts", cluster_enabled(g->parts.cluster)); /* at the other shards */
    guard_put_number(w, "receipts", receipts_are_possible(g->parts.exec));
    if (is_loading) guard_put_number(w, "loading", 1);
    guard_put_number(w, "deltas", 1);
    guard_put_number(w, "failure-reports", 1);
}

void guard_answer_status(struct guard *g, struct session *s) {
    write_status(g, &s->reply);
}

/* A proxy can learn of a promotion before this server has received or stored it. One of release 0.3.0 would
 * take the old role for an outage, and fail the requests that the former primary redirects here. So the reply
 * to a new connection waits a moment for the election's result. */
static void cmd_guard_status(struct call *call, bool is_new_peer) {
    struct guard *g = call->module;
    bool may_wait = !(call->flags & CALL_IN_EXEC);
    if (may_wait && guard_stores_promotion(g)) {
        guard_wait_for_disk(call, g->store.wanted, guard_answer_status);
    } else if (may_wait && is_new_peer && guard_is_candidate(g) && cluster_enabled(g->parts.cluster) &&
               !g->server_stopping) {
        guard_wait_for_disk(call, GUARD_ELECTION, guard_answer_status);
        call->session->wait->timed_out = guard_on_election_timeout;
        wait_set_deadline(call->session->wait, call->now_ms + ELECTION_WAIT_MS, 0);
    } else {
        write_status(g, call->reply);
    }
}

/* --- dispatch --- */

static void cmd_guard(struct call *call) {
    bool is_new_peer = !(call->session->flags & SESSION_PEER);
    /* Replies to a peer are never withheld. Do not mark a session as one while earlier replies, which may
     * reveal data, are still in its buffer. */
    if (resp_writer_bytes(call->reply) == 0) call->session->flags |= SESSION_PEER;
    switch (call->spec->id) {
    case CMD_GUARD_ADOPT: cmd_guard_adopt(call); break;
    case CMD_GUARD_BACKUP: guard_cmd_backup(call); break;
    case CMD_GUARD_PROMISE: guard_cmd_promise(call); break;
    case CMD_GUARD_REPORT: guard_cmd_report(call); break;
    case CMD_GUARD_DETACH: cmd_guard_detach(call); break;
    case CMD_GUARD_FOUND: cmd_guard_found(call); break;
    case CMD_GUARD_PROBE: cmd_guard_probe(call); break;
    case CMD_GUARD_REFUSE: cmd_guard_refuse(call); break;
    case CMD_GUARD_STATUS: cmd_guard_status(call, is_new_peer); break;
    case CMD_GUARD_WATCH: cmd_guard_watch(call); break;
    default: describe_help(call->reply, call->argv[0], command_by_id(call->spec->parent));
    }
}

const struct command_binding guard_bindings[] = {
    {CMD_GUARD_ADOPT, cmd_guard},  {CMD_GUARD_DETACH, cmd_guard}, {CMD_GUARD_FOUND, cmd_guard},
    {CMD_GUARD_HELP, cmd_guard},   {CMD_GUARD_REFUSE, cmd_guard}, {CMD_GUARD_STATUS, cmd_guard},
    {CMD_GUARD_WATCH, cmd_guard},  {CMD_GUARD_BACKUP, cmd_guard}, {CMD_GUARD_PROMISE, cmd_guard},
    {CMD_GUARD_REPORT, cmd_guard}, {CMD_GUARD_PROBE, cmd_guard},  COMMAND_BINDINGS_END,
};
