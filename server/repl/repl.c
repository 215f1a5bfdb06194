/* Ties the parts of replication together: changes of role, the gates that reject commands, and the work of
 * each turn and each second.
 *
 *      clients ─► unit of writing ─► stream ─► replicas             a primary
 *      uplink ─► stream ─► apply ─► unit of writing                 a replica
 *                  └─► its own replicas                             a chain
 *
 * Each part is a struct of its own and borrows only the parts that it needs. Only this file knows them
 * all. */
#include "server/repl/repl.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/base/panic.h"
#include "server/loop/loop.h"
#include "server/memory/budget/budget.h"
#include <stdio.h>
#include <string.h>

#define SECOND_US 1000000

/* --- roles --- */

void repl_update_role(struct repl *r) {
    struct keyspace *ks = r->parts.keyspace;
    if (ks == NULL) return; /* the configuration file is being read */
    ks->follows = repl_is_replica(r);
    r->parts.persist->second.has_followed |= ks->follows;
    local_keys_watch(&r->local_keys, ks->follows && !r->conf.read_only);
    log_set_role(r->parts.log, ks->follows ? 'S' : 'M');
    ks->budget->unlimited = ks->follows && r->conf.ignores_maxmemory;
    r->stream.may_differ |= ks->follows && !(r->conf.read_only && r->conf.ignores_maxmemory);
}

bool repl_may_differ(const struct repl *r) {
    return r->stream.may_differ || (repl_is_replica(r) && r->verify.result == VERIFY_DIFFERS);
}

/* A new primary's data is right by definition. If it differed, then the replicas that continue its stream
 * differ now. */
static void pass_on_difference(struct repl *r, bool may_differ) {
    r->stream.may_differ = false;
    if (!may_differ || !r->stream.active) return;
    repl_stream_append_control(&r->stream, (struct slice[]){SLICE("PING"), SLICE(REPAIR_DISTRUST)}, 2);
    aof_note_point(r->parts.aof);
}

static const char unblocked_text[] =
    "UNBLOCKED force unblock from blocking operation, instance state changed (master -> replica?)";
static const char unconfirmed_text[] =
    "UNCONFIRMED this server is no primary any more: the write may be lost, or survive";

/* A blocked write command can no longer run on a replica. Blocked reads may keep waiting. */
static const char *why_unblocked(void *owner, const struct call *call) {
    const char *redirect = redirect_check(&((struct repl *)owner)->redirect, call);
    if (redirect) return redirect;
    return call->command_flags & COMMAND_WRITE ? unblocked_text : NULL;
}

/* On demotion, fails the clients that wait for something that only a primary can provide. Replies fail
 * first, or the errors of blocked commands would become UNCONFIRMED too. */
static void fail_waiting_clients(struct repl *r) {
    durability_fail_replica_waits(exec_durability(r->parts.exec), unconfirmed_text);
    exec_refuse_waiting(r->parts.exec, why_unblocked, r);
    waits_fail_all(&r->waits, unblocked_text);
}

void repl_set_primary(struct repl *r, const char *host, int port, bool by_operator) {
    bool was_replica = repl_is_replica(r);
    conf_string_set(&r->conf.primary.host, host);
    r->conf.primary.port = host ? port : 0;
    if (host) {
        if (!was_replica) repl_stream_become_replica(&r->stream);
        uplink_follow(&r->uplink, host, port, by_operator);
        if (!was_replica) fail_waiting_clients(r);
    } else if (was_replica) {
        bool may_differ = repl_may_differ(r);
        uplink_leave(&r->uplink);
        repl_stream_become_primary(&r->stream);
        pass_on_difference(r, may_differ);
        r->replicas.counted_ack_us = io_now_us(r->parts.io);
        repl_promises_changed(r);
        replicas_disconnect(&r->replicas); /* they reconnect and learn the new id */
    }
    repl_update_role(r);
}

void repl_promote(struct repl *r, uint64_t epoch) {
    struct repl_stream *stream = &r->stream;
    bool may_differ = repl_may_differ(r);
    must(epoch > 0 && epoch == r->membership.epoch); /* the record's epoch, and not a fenced one */
    stream->epoch = epoch;
    if (repl_is_replica(r)) {
        conf_string_set(&r->conf.primary.host, NULL);
        r->conf.primary.port = 0;
        uplink_leave(&r->uplink);
        repl_stream_become_primary(stream);
    } else if (stream->active) {
        repl_stream_shift_id(stream);
    } else {
        repl_stream_start(stream);
    }
    /* The first entry of the epoch. A replica that has it also has all earlier entries, and takes the new
     * id there (apply.c). */
    const struct slice words[] = {SLICE("PING"), slice_of(stream->id)};
    repl_stream_append_control(stream, words, 2);
    pass_on_difference(r, may_differ);
    aof_note_point(r->parts.aof);
    replicas_disconnect(&r->replicas);
    replica_levels_promoted(&r->levels);
    repl_update_role(r);
}

void repl_wait_for_primary(struct repl *r) {
    bool was_replica = repl_is_replica(r);
    if (!was_replica) repl_stream_become_replica(&r->stream);
    uplink_suspend(&r->uplink);
    if (!was_replica) fail_waiting_clients(r);
    repl_update_role(r);
}

void repl_clear_membership(struct repl *r) {
    r->membership.member[0] = 0;
    r->membership.epoch = r->membership.acks = 0;
    r->stream.epoch = r->uplink.epoch = r->uplink.newer_epoch = 0; /* epochs belong to a group */
    r->uplink.sent_member_id = false;
}

static void follow(void *owner, const char *host, int port) {
    repl_set_primary(owner, host, port, true);
}

/* The handshake decides whether a link crosses sites, so a new site needs new links. */
static void relink_if_site_changed(struct repl *r) {
    const char *site = r->conf.site ? r->conf.site : "";
    if (r->parts.io == NULL || strcmp(site, r->linked_site) == 0) return;
    snprintf(r->linked_site, sizeof(r->linked_site), "%s", site);
    uplink_drop(&r->uplink, NULL);
    LIST_EACH(const struct replica, replica, &r->replicas.all, link) {
        if (replica_is_server(replica)) session_close(replica->session, false);
    }
}

/* Backups are exempt, and so are the followers of a relay, which the primary has accepted. */
const char *repl_home_excluding(const struct repl *r, const struct replica *replica) {
    const struct repl_membership *membership = &r->membership;
    const struct record_group *g = membership->group_of ? membership->group_of(membership->owner) : NULL;
    if (g == NULL || !g->home.only) return NULL;
    if ((replica->is_tool || replica->snapshot_only) && replica->part == NULL) return NULL;
    return strcmp(replica->site, g->home.site) == 0 ? NULL : g->home.site;
}

void repl_enforce_home(struct repl *r) {
    LIST_EACH(const struct replica, replica, &r->replicas.all, link) {
        if (replica_is_server(replica) && repl_home_excluding(r, replica))
            session_close(replica->session, false);
    }
}

static void options_changed(void *owner) {
    struct repl *r = owner;
    relink_if_site_changed(r);
    r->backlog_kept = repl_backlog_kept(&r->conf);
    repl_stream_set_backlog_size(&r->stream, r->conf.backlog_size);
    repl_update_role(r);
}

/* --- REPLICAOF --- */

/* A slot map fixes a primary's role. Before it has a map, a server may follow a shard of another cluster, and
 * a replica may always take over. */
static bool may_change_role_in_cluster(const struct repl *r) {
    return repl_is_replica(r) || !keyspace_has_slot_map(r->parts.keyspace);
}

static void cmd_replicaof(struct call *call) {
    struct repl *r = call->module;
    const struct slice *host = &call->argv[1];
    struct buf client = {0};
    int64_t port;
    if (repl_is_managed(&r->membership)) {
        resp_error(call->reply,
                   "ERR REPLICAOF not allowed: the sentinels of this server say whom it follows. "
                   "SENTINEL FAILOVER changes the primary.");
        return;
    }
    if (r->parts.clustered && !may_change_role_in_cluster(r)) {
        resp_error(call->reply, "ERR REPLICAOF not allowed in cluster mode.");
        return;
    }
    if (r->failover.state != FAILOVER_NONE) {
        resp_error(call->reply, "ERR REPLICAOF not allowed while failing over.");
        return;
    }
    bool promotes = slice_is(*host, "no") && slice_is(call->argv[2], "one");
    if (promotes && uplink_has_data_only_in_files(&r->uplink)) {
        resp_error(call->reply, uplink_will_have_data(&r->uplink) ? PERSIST_LOADING_ERROR
                                                                  : "LOADING " UPLINK_DROPPED_ADVICE);
        return;
    }
    r->parts.describe(call->session, &client);
    if (promotes) {
        if (repl_is_replica(r)) {
            repl_set_primary(r, NULL, 0, true);
            log_notice(r->parts.log, "MASTER MODE enabled (user request from '%s')", buf_cstr(&client));
        }
        resp_ok(call->reply);
    } else if (call->session->flags & SESSION_REPLICA) {
        resp_error(call->reply, "ERR Command is not valid when client is a replica.");
    } else if (memchr(host->ptr, '@', host->len)) {
        resp_error(call->reply, "ERR " CONF_HOST_WITH_LOGIN);
    } else if (call_int64_range(call, 2, 0, 65535, &port, "ERR Invalid master port")) {
        char *name = mem_strndup(host->ptr, host->len);
        bool same = repl_is_replica(r) && strcasecmp(r->uplink.host, name) == 0 && r->uplink.port == port;
        if (same && !uplink_waits_for_operator(&r->uplink)) {
            log_notice(r->parts.log, "REPLICAOF names the current primary, so nothing changes.");
            resp_simple(call->reply, "OK Already connected to specified master");
        } else {
            repl_set_primary(r, name, (int)port, true);
            log_notice(r->parts.log, "REPLICAOF %s:%d enabled (user request from '%s')", name, (int)port,
                       buf_cstr(&client));
            resp_ok(call->reply);
        }
        mem_free(name);
    }
    buf_deinit(&client);
}

/* --- gates --- */

static bool any_replica(void *owner) {
    return ((const struct repl *)owner)->replicas.count > 0;
}

/* A replica may not read or write keys on its replication connection. */
static struct exec_verdict check_replica(void *owner, struct call *call) {
    struct repl *r = owner;
    struct session *s = call->session;
    if (!(call->command_flags & (COMMAND_WRITE | COMMAND_READONLY))) return EXEC_PASS;
    struct buf line = {0};
    r->parts.describe(s, &line);
    log_warning(r->parts.log, "Replica generated a reply to command '%s', disconnecting it: %s",
                call->spec->name, buf_cstr(&line));
    log_warning(
        r->parts.log,
        "== CRITICAL == This master is sending an error to its replica: 'Replica can't interact with the "
        "keyspace' after processing the command '%s'",
        call->spec->name);
    buf_deinit(&line);
    session_close(s, false);
    return exec_refusal("ERR Replica can't interact with the keyspace");
}

static bool is_read_only(void *owner) {
    const struct repl *r = owner;
    return repl_is_replica(r) && r->conf.read_only;
}

static struct exec_verdict check_read_only(void *owner, struct call *call) {
    if (!(call->command_flags & COMMAND_WRITE)) return EXEC_PASS;
    return exec_refusal("READONLY You can't write against a read only replica.");
}

static bool is_stale(void *owner) {
    const struct repl *r = owner;
    return repl_is_replica(r) && !r->conf.serves_stale && !uplink_is_in_sync(&r->uplink);
}

static struct exec_verdict check_stale(void *owner, struct call *call) {
    if (call->command_flags & COMMAND_STALE) return EXEC_PASS;
    return exec_refusal("MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.");
}

static bool lacks_replicas(void *owner) {
    const struct repl *r = owner;
    if (repl_is_replica(r) || r->conf.min_to_write == 0 || r->conf.max_lag_s == 0) return false;
    return replicas_good(&r->replicas, r->conf.max_lag_s) < (unsigned)r->conf.min_to_write;
}

static struct exec_verdict check_min_replicas(void *owner, struct call *call) {
    if (!(call->command_flags & COMMAND_WRITE)) return EXEC_PASS;
    return exec_refusal("NOREPLICAS Not enough good replicas to write.");
}

static void add_gates(struct repl *r) {
    struct exec *x = r->parts.exec;
    exec_add_hook(x, &(struct exec_hook){HOOK_REPLICA_CONNECTION, r, any_replica, check_replica,
                                         .sessions = SESSION_REPLICA});
    exec_add_hook(x, &(struct exec_hook){HOOK_STALE_REPLICA, r, is_stale, .admit = check_stale});
    exec_add_hook(x, &(struct exec_hook){HOOK_MIN_REPLICAS, r, lacks_replicas, .admit = check_min_replicas});
    exec_add_hook(x, &(struct exec_hook){HOOK_READ_ONLY_REPLICA, r, is_read_only, .admit = check_read_only});
    redirect_start(&r->redirect, x, r->parts.keyspace, &r->uplink);
}

/* --- callbacks for other modules --- */

static void replicas_changed(void *owner) {
    ((struct repl *)owner)->waits.acks_changed = true;
}

static void replaced(void *owner) {
    struct repl *r = owner;
    verify_deinit(&r->verify);
    r->verify.result = VERIFY_NONE;
    repl_update_role(r);
}

bool repl_sync_is_stored(const struct repl *r) {
    return uplink_sync_is_stored(&r->uplink);
}

/* Finds the stream offset that is on the disk. Journal positions and stream offsets grow together, so one
 * pair of them is marked at a time: once the journal is synced to the marked position, the marked offset
 * is durable. */
static bool durable(void *owner, uint64_t *offset) {
    struct repl *r = owner;
    const struct aof *a = r->parts.aof;
    if (a->state != AOF_ON || !a->published) return false;
    if (a->journal.synced >= r->marked_position) {
        r->durable_offset = r->marked_offset;
        r->marked_position = a->journal.appended;
        r->marked_offset = r->stream.applied;
        if (a->journal.synced >= r->marked_position) r->durable_offset = r->marked_offset;
    }
    *offset = r->durable_offset;
    return true;
}

static void tell_point(void *owner, struct stream_point *point) {
    repl_stream_point(owner, point);
}

/* A key expired while a primary loaded its data. Its replicas still have the key, so they are sent a DEL. */
static void key_expired(void *owner, const struct stream_point *point, int db_index, struct slice key) {
    struct repl *r = LIST_OWNER(owner, struct repl, stream);
    if (point->id[0] == 0 || r->conf.primary.host || repl_is_managed(&r->membership)) return;
    if (!r->stream.active) repl_stream_restore(&r->stream, point);
    const struct slice words[] = {SLICE("DEL"), key};
    r->stream.sink.append(&r->stream, db_index, words, 2);
}

/* --- writes that wait for replicas --- */

static bool promises_replicas(const struct repl *r) {
    return exec_durability(r->parts.exec)->active >> PROMISE_REPLICAS;
}

void repl_promises_changed(struct repl *r) {
    /* Replica acknowledgements need offsets, so start the replication stream now. During loading it is too
     * early: the files say where the stream continues. */
    if (r->ready && promises_replicas(r) && !r->stream.follows) repl_stream_start(&r->stream);
}

/* --- each second --- */

static void ping_replicas(struct repl *r, int64_t now_us) {
    if (r->replicas.count == 0) r->pinged_us = now_us; /* the period starts when the first replica connects */
    if (r->replicas.count == 0 || r->stream.follows || r->failover.state != FAILOVER_NONE) return;
    /* In whole seconds, because the timer is late by another amount each time. */
    bool is_due = now_us / SECOND_US - r->pinged_us / SECOND_US >= r->conf.ping_period_s;
    if (r->parts.keyspace->paused || !(is_due || use_reports_ping_is_due(&r->use_reports))) return;
    r->pinged_us = now_us;
    use_reports_ping(&r->use_reports);
    aof_note_point(r->parts.aof);
}

/* Messages advance the stream, but not the file. After a crash, the position in the file must still be within
 * the primary's backlog. */
static void keep_file_position_recent(struct repl *r) {
    bool is_steady = r->stream.active && (!r->stream.follows || r->uplink.state == UPLINK_UP);
    if (!is_steady || r->stream.applied - r->noted_offset < r->conf.backlog_size / 8) return;
    r->noted_offset = r->stream.applied;
    aof_note_point(r->parts.aof);
}

static void drop_silent(struct repl *r, int64_t now_us) {
    LIST_EACH(struct replica, replica, &r->replicas.all, link) {
        char name[IO_ADDR_TEXT_MAX + 16];
        replica->silent_ticks++;
        if ((!replica_takes_stream(replica) && !replica_has_relay(replica)) || !replica->used_psync) continue;
        if (now_us - replica_heard_us(replica) <= (int64_t)r->conf.timeout_s * SECOND_US) continue;
        log_warning(r->parts.log, "Disconnecting timedout replica (streaming sync): %s",
                    replica_name(&r->replicas, replica, name));
        session_close(replica->session, false);
    }
}

static bool backlog_is_unused(const struct repl *r) {
    return r->stream.active && !r->stream.follows && r->replicas.count == 0 && !promises_replicas(r) &&
           !repl_is_managed(&r->membership);
}

/* Frees the backlog when there has been no replica for repl-backlog-ttl. */
static void expire_backlog(struct repl *r, int64_t now_us) {
    if (!backlog_is_unused(r) || r->conf.backlog_ttl_s == 0) return;
    if (now_us - r->replicas.alone_since_us <= r->conf.backlog_ttl_s * SECOND_US) return;
    repl_stream_stop(&r->stream);
    log_notice(r->parts.log, "Replication backlog freed after %lld seconds without connected replicas.",
               (long long)r->conf.backlog_ttl_s);
}

static void on_second(struct io_timer *timer) {
    struct repl *r = LIST_OWNER(timer, struct repl, second);
    int64_t now_us = io_now_us(r->parts.io);
    uplink_cron(&r->uplink);
    warming_cron(&r->warming);
    if (!r->parts.keyspace->paused && r->parts.keyspace->active_expire)
        local_keys_expire(&r->local_keys, io_wall_us(r->parts.io) / 1000);
    full_sync_cron(&r->full_sync);
    replica_levels_cron(&r->levels);
    ping_replicas(r, now_us);
    keep_file_position_recent(r);
    drop_silent(r, now_us);
    expire_backlog(r, now_us);
    io_timer_set(r->parts.io, timer, now_us - now_us % SECOND_US + SECOND_US);
}

/* --- turns --- */

bool repl_replicates_scripts(const void *owner) {
    const struct repl *r = owner;
    LIST_FOR(it, tmp, &r->replicas.all) {
        const struct replica *replica = LIST_OWNER(it, const struct replica, link);
        /* A Torc replica leaves out "frames" after its sync buffer has overflowed. */
        if (replica->capa_frames || replica->keeps_transactions) return true;
    }
    return false;
}

static bool has_work(const struct repl *r) {
    return uplink_has_work(&r->uplink) || catch_up_has_work(&r->catch_up);
}

static uint64_t oldest_needed(const struct repl *r) {
    uint64_t needed = replicas_oldest_needed(&r->replicas);
    if (likely(!repl_has_site(&r->conf))) return needed;
    uint64_t start = r->stream.applied > r->backlog_kept ? r->stream.applied - r->backlog_kept : 0;
    return start < needed ? start : needed;
}

void repl_propagate(struct repl *r) {
    waits_turn(&r->waits);
    if (unlikely(r->uplink.discarded.wanted)) discarded_turn(&r->uplink.discarded);
    if (unlikely(r->verify.run != NULL)) verify_turn(&r->verify, r->full_sync.since_us != 0);
    use_reports_turn(&r->use_reports);
    replica_levels_turn(&r->levels);
    catch_up_turn(&r->catch_up);
    if (likely(!r->stream.active)) return;
    if (unlikely(r->failover.state != FAILOVER_NONE)) failover_turn(&r->failover);
    full_sync_turn(&r->full_sync);
    replicas_send_stream(&r->replicas);
    if (unlikely(r->replicas.far_count || r->far.booked_bytes)) far_replicas_turn(&r->far);
    backlog_trim(&r->stream.backlog, oldest_needed(r));
    must_slow(backlog_has(&r->stream.backlog, r->stream.applied));
    /* The backlog would take the place of keys, and the backup of a full server would no longer fit. */
    if (unlikely(r->stream.serves_only_backups) && backlog_is_unused(r) && !full_sync_active(&r->full_sync))
        repl_stream_stop(&r->stream);
}

/* --- start and stop --- */

void repl_register_options(void *self, struct conf *conf) {
    struct repl *r = self;
    r->conf.changed = options_changed;
    r->conf.owner = r;
    repl_options_register(&r->conf, conf);
}

void repl_start(struct repl *r, const struct repl_parts *parts) {
    r->parts = *parts;
    repl_stream_init(&r->stream, parts->keyspace, r->conf.backlog_size);
    r->replicas.changed = replicas_changed;
    r->replicas.owner = r;
    replicas_init(&r->replicas, &(struct replicas_parts){.io = parts->io,
                                                         .log = parts->log,
                                                         .exec = parts->exec,
                                                         .stream = &r->stream,
                                                         .address = parts->address,
                                                         .unsent = parts->unsent,
                                                         .describe = parts->describe});
    r->far = (struct far_replicas){.replicas = &r->replicas,
                                   .conf = &r->conf,
                                   .membership = &r->membership,
                                   .persist = parts->persist,
                                   .appendonly = &parts->aof->conf.appendonly,
                                   .session_memory = parts->session_memory,
                                   .begin_sync = repl_begin_sync,
                                   .owner = r};
    r->levels = (struct replica_levels){
        .replicas = &r->replicas, .membership = &r->membership, .timeout_s = &r->conf.timeout_s};
    replica_levels_init(&r->levels);
    r->catch_up = (struct catch_up){
        .persist = parts->persist, .replicas = &r->replicas, .timeout_s = &r->conf.timeout_s};
    catch_up_init(&r->catch_up, parts->keyspace);
    full_sync_init(&r->full_sync,
                   &(struct full_sync_parts){.io = parts->io,
                                             .log = parts->log,
                                             .keyspace = parts->keyspace,
                                             .persist = parts->persist,
                                             .stream = &r->stream,
                                             .replicas = &r->replicas,
                                             .catch_up = &r->catch_up,
                                             .delay_s = &r->conf.sync_delay_s,
                                             .replicas_max = &r->conf.sync_replicas_max,
                                             .delays = &r->conf.diskless,
                                             .timeout_s = &r->conf.timeout_s,
                                             .appendonly = &parts->aof->conf.appendonly,
                                             .pool = parts->pool,
                                             .output_max = parts->output_max,
                                             .net = parts->net},
                   parts->exec);
    r->verify = (struct verify){.persist = parts->persist, .stream = &r->stream};
    r->repair = (struct repair){
        .io = parts->io, .log = parts->log, .stream = &r->stream, .ops = &repl_repair_ops, .owner = r};
    apply_init(&r->apply, &(struct apply_parts){.log = parts->log,
                                                .exec = parts->exec,
                                                .keyspace = parts->keyspace,
                                                .persist = parts->persist,
                                                .stream = &r->stream,
                                                .verify = &r->verify,
                                                .repair = &r->repair,
                                                .pool = parts->pool,
                                                .error_behavior = &r->conf.error_behavior,
                                                .read_only = &r->conf.read_only});
    uplink_init(&r->uplink, &(struct uplink_parts){.io = parts->io,
                                                   .log = parts->log,
                                                   .keyspace = parts->keyspace,
                                                   .persist = parts->persist,
                                                   .stream = &r->stream,
                                                   .replicas = &r->replicas,
                                                   .levels = &r->levels,
                                                   .apply = &r->apply,
                                                   .conf = &r->conf,
                                                   .membership = &r->membership,
                                                   .tls = parts->tls,
                                                   .port = parts->port,
                                                   .port_owner = parts->net,
                                                   .replaced = replaced,
                                                   .aof = parts->aof,
                                                   .durable = durable,
                                                   .owner = r});
    use_reports_init(&r->use_reports, &r->uplink);
    warming_init(&r->warming, &r->use_reports, parts->pool);
    waits_init(&r->waits, &(struct waits_parts){parts->exec, parts->keyspace, parts->aof, &r->replicas});
    r->failover.parts = (struct failover_parts){.log = parts->log,
                                                .exec = parts->exec,
                                                .keyspace = parts->keyspace,
                                                .stream = &r->stream,
                                                .replicas = &r->replicas,
                                                .uplink = &r->uplink,
                                                .membership = &r->membership,
                                                .clustered = parts->clustered,
                                                .follow = follow,
                                                .owner = r};
    local_keys_init(&r->local_keys, parts->keyspace);
    add_gates(r);
    r->backlog_kept = repl_backlog_kept(&r->conf);
    relink_if_site_changed(r);
    parts->persist->tell_point = tell_point;
    parts->persist->key_expired = key_expired;
    parts->persist->stream = &r->stream;
    /* A replica must not expire keys, not even while it loads its files. */
    if (r->conf.primary.host || repl_is_managed(&r->membership)) parts->keyspace->follows = true;
    r->pinged_us = io_now_us(parts->io);
    io_timer_init(&r->second, on_second);
}

void repl_ready(struct repl *r) {
    r->ready = true;
    const struct stream_point *point = &r->parts.persist->loaded;
    bool managed = repl_is_managed(&r->membership);
    char *host = r->conf.primary.host ? mem_strdup(r->conf.primary.host) : NULL;
    if (host || managed) r->stream.follows = true;
    if (point->id[0] && !r->stream.active) repl_stream_restore(&r->stream, point);
    if (managed)
        repl_wait_for_primary(r); /* the sentinels will give it a role */
    else if (host)
        repl_set_primary(r, host, r->conf.primary.port, false);
    else
        pass_on_difference(r, r->stream.may_differ);
    repl_promises_changed(r);
    mem_free(host);
    io_timer_set(r->parts.io, &r->second, io_now_us(r->parts.io) + SECOND_US);
}

static bool repl_stop(void *self) {
    struct repl *r = self;
    if (r->parts.io == NULL) return true;
    io_timer_cancel(r->parts.io, &r->second);
    use_reports_stop(&r->use_reports);
    repair_release_stream(&r->repair); /* its reads */
    verify_deinit(&r->verify);
    bool quiet = full_sync_stop(&r->full_sync);
    quiet &= warming_stop(&r->warming);
    return uplink_stop(&r->uplink) && quiet;
}

void repl_deinit(struct repl *r) {
    full_sync_deinit(&r->full_sync);
    if (r->parts.io == NULL) return;
    verify_deinit(&r->verify);
    catch_up_deinit(&r->catch_up);
    replica_levels_deinit(&r->levels);
    apply_deinit(&r->apply);
    repair_deinit(&r->repair);
    use_log_clear(&r->use_reports.log);
    uplink_deinit(&r->uplink);
    local_keys_deinit(&r->local_keys);
    repl_stream_deinit(&r->stream);
    failover_deinit(&r->failover);
}

const struct command_binding repl_bindings[] = {{CMD_REPLICAOF, cmd_replicaof},
                                                {CMD_SLAVEOF, cmd_replicaof},
                                                {CMD_ROLE, repl_cmd_role},
                                                COMMAND_BINDINGS_END};

/* --- the module --- */

static void bind_commands(void *self, struct exec *exec) {
    struct repl *r = self;
    exec_bind(exec, repl_bindings, r);
    exec_bind(exec, sync_bindings, r);
    exec_bind(exec, verify_bindings, r);
    exec_bind(exec, wait_bindings, &r->waits);
    exec_bind(exec, failover_bindings, &r->failover);
}

static int64_t next_due_us(void *self, const struct loop *loop) {
    const struct repl *r = self;
    if (has_work(r) || (repair_is_needed(&r->repair) && repair_has_work(&r->repair))) return 0;
    if (likely(r->replicas.far_count == 0)) return MODULE_IDLE;
    int64_t left_us = r->far.due_us - io_now_us(r->parts.io);
    return left_us > 0 ? left_us : 0;
}

/* Only an established link, or none, has no deadlines that are shorter than a second. */
static bool needs_ticks(void *self) {
    const struct repl *r = self;
    LIST_FOR(it, tmp, &r->replicas.all) {
        if (LIST_OWNER(it, const struct replica, link)->state != REPLICA_ONLINE) return true;
    }
    return r->failover.state != FAILOVER_NONE || r->verify.run ||
           (r->uplink.state != UPLINK_NONE && r->uplink.state != UPLINK_UP);
}

static void apply_stream(void *self, struct loop *loop) {
    struct repl *r = self;
    if (repair_is_needed(&r->repair) && !exec_has_yielded(r->parts.exec)) repair_step(&r->repair);
    if (unlikely(has_work(r))) uplink_turn(&r->uplink, loop_request_slice_us(loop));
}

static void propagate(void *self, struct loop *loop) {
    struct repl *r = self;
    /* A later ACK would look like recent progress, for which the primary's transactions wait. */
    if (unlikely(*loop->saving || r->parts.keyspace->paused)) uplink_ack_progress(&r->uplink);
    if (unlikely(*loop->saving) && r->uplink.merge)
        merge_abort_walk(r->uplink.merge, "the server shuts down");
    repl_propagate(r);
}

static void session_gone(void *self, struct session *s) {
    struct repl *r = self;
    replicas_session_gone(&r->replicas, s);
}

const struct module repl_module = {
    .options = repl_register_options,
    .bind = bind_commands,
    .info = repl_register_info,
    .reset_stats = repl_reset_stats,
    .next_due_us = next_due_us,
    .needs_ticks = needs_ticks,
    .step = {[STAGE_REQUESTS] = apply_stream,
             [STAGE_PROPAGATE] = propagate,
             [STAGE_BESIDE_SCRIPT] = propagate},
    .session_gone = session_gone,
    .stop = repl_stop,
    .stop_phase = STOP_REPLICATION,
};
