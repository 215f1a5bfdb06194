/* Puts the modules together, and takes them apart: options first, then the configuration, then the modules in
 * the order of their floors. Each gets the parts that it borrows, and callbacks for what lies above it.
 *
 *      server_configure ─► server_start ─► server_turn, repeatedly (turn.c) ─► server_destroy
 *
 * modules.c has the list of modules, through which they add options, commands, INFO and their steps. */
#include "common/base/crc.h"
#include "common/base/version.h"
#include "common/conf/conf_posix.h"
#include "common/io/sim.h"
#include "common/protocol/own_requests.h"
#include "server/cluster/only_shard.h"
#include "server/coordination/fresh/position.h"
#include "server/coordination/guard/safety.h"
#include "server/dismissal.h"
#include "server/exec/cold_values.h"
#include "server/exec/options.h"
#include "server/exec/slices.h"
#include "server/keyspace/lifecycle.h"
#include "server/memory/lending/lending.h"
#include "server/observe/feed_check.h"
#include "server/pubsub/ordering.h"
#include "server/pubsub/tail.h"
#include "server/search/index/index.h"
#include "server/server_int.h"
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

/* --- configuration --- */

struct server *server_configure(const struct server_setup *setup, int argc, char *const argv[],
                                struct buf *message) {
    struct server *s = mem_zalloc(sizeof(*s));
    s->account_outside = mem_account_enter(&s->account);
    s->log = setup->log ? *setup->log : log_default;
    s->files = conf_posix_files;
    s->conf = conf_create("Torc " TORC_VERSION, &s->log);
    s->options.log = &s->log;
    s->compat.files = &s->files;
    s->pubsub = pubsub_create();
    s->acl = acl_create();
    s->tracking = tracking_create();
    s->cluster = cluster_create();
    s->net = net_create(&s->log);
    server_register_options(s);
    struct conf_error err = {0};
    if (conf_load(s->conf, &s->files, argc, argv, message) && disk_check_options(&s->disk, &err)) {
        server_options_apply_log(&s->options);
        version_announce(s->options.redis_version);
        return s;
    }
    if (err.text[0]) buf_printf(message, "%s\n", err.text);
    server_destroy(&s);
    return NULL;
}

void server_print_advice(const struct server *s) {
    const char *advice = disk_advise(&s->disk, &s->keyspace.conf);
    if (advice) fprintf(stderr, "Warning: %s\n", advice);
}

/* A replica evicts nothing. A shared maxdisk, and one that a restart has accepted, are intended. */
bool server_accept_data(struct server *s) {
    return disk_accept_data(&s->disk, s->repl.conf.primary.host || s->may_shrink_at_start ||
                                          server_has_shared(s, SHARED_OPTION, SLICE("maxdisk")));
}

int server_database_count(const struct server *s) {
    int of_cluster = cluster_enabled(s->cluster) ? s->keyspace.conf.cluster_databases : 0;
    return of_cluster ? of_cluster : s->keyspace.conf.databases;
}

struct file_names server_file_names(const struct server *s) {
    return (struct file_names){.io = s->io,
                               .dir = s->compat.dir,
                               .snapshot = s->persist.conf.dbfilename,
                               .aof_folder = s->aof.conf.folder_name,
                               .aof_prefix = s->aof.conf.file_name,
                               .appendonly = s->aof.conf.appendonly};
}

bool server_has_shared(const struct server *s, enum shared_kind kind, struct slice name) {
    const struct shared_value *shared = &s->shared.value;
    for (size_t i = 0; i < shared->count; i++)
        if (shared->entries[i]->kind == kind && slice_eq(shared->entries[i]->name, name))
            return !shared_is_withdrawal(shared->entries[i]);
    return false;
}

/* --- starting --- */

static void client_bytes(void *net, uint64_t *normal, uint64_t *replicas) {
    *normal = net_clients_bytes(net);
    *replicas = net_replicas_bytes(net);
}
static size_t client_count(void *net) {
    return net_client_count(net);
}

/* Where replicas of this server, or clients, find it. */
static int port_of(void *owner) {
    const struct server *s = owner;
    int tls_port = net_tls_port(s->net);
    return tls_port && (s->repl.conf.encrypted || net_port(s->net) == 0) ? tls_port : net_port(s->net);
}

static uint64_t replica_output_max(void *owner) {
    return net_replica_output_max(((struct server *)owner)->net);
}

static void start_replication(struct server *s) {
    struct repl_parts parts = {.io = s->io,
                               .log = &s->log,
                               .keyspace = &s->keyspace,
                               .exec = s->exec,
                               .persist = &s->persist,
                               .aof = &s->aof,
                               .pool = &s->pool,
                               .clustered = cluster_enabled(s->cluster),
                               .tls = &s->tls,
                               .port = port_of,
                               .output_max = replica_output_max,
                               .net = s,
                               .address = net_session_addr,
                               .unsent = net_session_unsent,
                               .session_memory = net_session_memory,
                               .describe = net_session_describe};
    s->repl.conf.tls = &s->tls;
    if (s->repl.conf.encrypted || s->tls.conf.cluster)
        tls_check_outgoing(&s->tls, s->repl.conf.encrypted ? "tls-replication" : "tls-cluster");
    repl_start(&s->repl, &parts);
    struct shutdown_drain *drain = &s->system.drain;
    drain->io = s->io;
    drain->log = &s->log;
    drain->exec = s->exec;
    drain->keyspace = &s->keyspace;
    drain->replicas = &s->repl.replicas;
    drain->timeout_s = &s->repl.conf.shutdown_timeout_s;
    drain->guard = &s->guard;
}

/* What is promised of keys counts from now on. */
static const char *promises_changed(void *owner) {
    struct server *s = owner;
    struct durability *durability = exec_durability(s->exec);
    bool synced = false;
    for (int i = 0; i < s->exec_conf.promises.count; i++)
        synced |= s->exec_conf.promises.list[i].line == PROMISE_SYNCED;
    if (synced && !s->aof.conf.appendonly)
        return "'promise <pattern> synced' needs the append-only file: set appendonly yes first";
    int acks = guard_acks(&s->guard), own = s->exec_conf.replicas_ack;
    durability_configure(durability, &s->exec_conf.promises, acks > own ? acks : own);
    guard_set_promises(&s->guard, &s->exec_conf.promises, own);
    repl_promises_changed(&s->repl);
    return NULL;
}

static void acks_changed(void *owner) {
    (void)promises_changed(owner); /* what is promised of the disk stays as it is */
}

static void dismiss_clients(void *owner) {
    dismissal_run(&((struct server *)owner)->dismissal);
}

static void dismiss_waiting_clients(void *owner) {
    struct server *s = owner;
    dismissal_of_waiting(&s->dismissal, exec_commit_gate(s->exec));
}

static void mode_changed(void *owner) {
    struct server *s = owner;
    dismissal_after_mode_change(s->net, s->cluster);
}

static uint64_t next_session_id(void *owner) {
    return net_next_session_id(((struct server *)owner)->net);
}

static void withhold_replies(void *owner, bool on, bool fresh) {
    struct server *s = owner;
    net_withhold(s->net, !on ? NET_WITHHELD_NONE : fresh ? NET_WITHHELD_ALL : NET_WITHHELD_OLD);
}

static void withheld_failed(void *owner, const char *error) {
    net_withheld_failed(((struct server *)owner)->net, error);
}

static void publish_hello(void *owner, struct slice text) {
    pubsub_publish(((struct server *)owner)->pubsub, SLICE(HELLO_CHANNEL), text, false);
}

static bool start_guard(struct server *s) {
    struct guard_parts parts = {.io = s->io,
                                .acl = s->acl,
                                .log = &s->log,
                                .exec = s->exec,
                                .keyspace = &s->keyspace,
                                .repl = &s->repl,
                                .cluster = s->cluster,
                                .persist = &s->persist,
                                .aof = &s->aof,
                                .files = &s->files,
                                .dir = (const char *const *)&s->compat.dir,
                                .port = port_of(s),
                                .run_id = s->system.run_id,
                                .acks_changed = acks_changed,
                                .dismiss = dismiss_clients,
                                .dismiss_waiting = dismiss_waiting_clients,
                                .next_session_id = next_session_id,
                                .publish_hello = publish_hello,
                                .give_away = net_give_away,
                                .withhold = withhold_replies,
                                .withheld_failed = withheld_failed,
                                .owner = s};
    dismissal_init(&s->dismissal, &(struct dismissal_parts){s->io, s->net, s->cluster, &s->operation_locks,
                                                            s->pubsub, &s->repl});
    return guard_start(&s->guard, &parts);
}

static bool start_promises(struct server *s) {
    s->exec_conf.promises_changed = promises_changed;
    s->exec_conf.promises_owner = s;
    const char *why = promises_changed(s);
    if (why) log_warning(&s->log, "Fatal error: %s", why);
    return why == NULL;
}

/* The connection to a primary, for CLIENT LIST and KILL. */
static bool uplink_ends(void *owner, char *peer, char *local) {
    const struct repl *r = owner;
    if (r->uplink.connection == NULL) return false;
    uplink_addresses(&r->uplink, peer, local);
    return true;
}

static void drop_uplink(void *owner) {
    uplink_drop(&((struct repl *)owner)->uplink, NULL);
}

static bool take_verb(void *owner, enum verb verb, struct call *call) {
    struct server *s = owner;
    if (verb == VERB_WATCHER && inherited_watches_is_unchanged(&s->inherited_watches, call->argv[3])) {
        resp_simple(call->reply, VERB_UNDERSTOOD);
        return true;
    }
    switch (verb) {
    case VERB_POSITION: position_tell(&s->migration, call); return true;
    case VERB_WRITES: write_digests_tell(&s->scripts.runner.digests, call); return true;
    case VERB_OUTCOME: return inquiries_answer(&s->inquiries, call, s->guard.state == GUARD_PRIMARY);
    case VERB_RECEIPT: return receipts_take_inquiry(s->receipts, call, s->guard.state == GUARD_PRIMARY);
    /* What is slow depends on the real clock, which must not change the course of a simulation. */
    case VERB_CALLER: return s->loop.measured && slowlog_take_caller(&s->observe.slowlog, call);
    case VERB_ORDER: return ordering_add_publisher(s->pubsub, call);
    case VERB_FEED: return ordering_add_downlink(s->pubsub, call);
    case VERB_TAIL: return tail_take_position(s->pubsub, call);
    case VERB_SUBSCRIBERS: return pubsub_take_counts(s->pubsub, call);
    default: return transactions_take_verb(&s->transactions, verb, call);
    }
}

static bool is_managed_primary(void *guard) {
    return guard_state_is_primary(((const struct guard *)guard)->state);
}

static uint64_t stream_offset(void *guard) {
    return safety_present_point(guard).stream_offset;
}

static uint64_t replicated_offset(void *guard, uint64_t wanted) {
    return safety_ask_answering_replicas(guard, wanted);
}

static enum receipt_followers receipt_followers(const void *replicas) {
    enum receipt_followers found = FOLLOWERS_NONE;
    LIST_EACH(const struct replica, replica, &((const struct replicas *)replicas)->all, link) {
        if (replica->member == NULL || !replica_is_server(replica)) continue;
        if (!replica->capa_outlines) return FOLLOWERS_OLDER;
        found = FOLLOWERS_CURRENT;
    }
    return found;
}

static const char *role_of(void *owner) {
    return repl_is_replica(owner) ? "replica" : "master";
}

static void credentials(void *owner, const char **user, struct slice *password) {
    const struct server *s = owner;
    const struct repl_conf *conf = &s->repl.conf;
    const struct conf_secret *secret = &conf->auth_password;
    *user = secret->bytes ? conf->auth_user : NULL;
    *password = secret->bytes ? (struct slice){secret->bytes, secret->len} : net_password(s->net);
}

static void start_scripts(struct server *s, bool measured) {
    struct run_parts parts = {.log = &s->log,
                              .exec = s->exec,
                              .keyspace = &s->keyspace,
                              .pool = &s->pool,
                              .is_only_shard = cluster_only_shard_flag(s->cluster),
                              .measured = measured};
    scripts_start(&s->scripts, &parts, &s->persist.functions);
    s->scripts.eval.replicates = repl_replicates_scripts;
    s->scripts.eval.replicates_owner = &s->repl;
    s->system.scripts = &s->scripts;
}

static bool start_cluster(struct server *s) {
    struct cluster_parts parts = {.keyspace = &s->keyspace,
                                  .exec = s->exec,
                                  .pubsub = s->pubsub,
                                  .tracking = s->tracking,
                                  .log = &s->log,
                                  .files = &s->files,
                                  .dir = (const char *const *)&s->compat.dir,
                                  .io = s->io,
                                  .tls = &s->tls,
                                  .pool = &s->pool,
                                  .credentials = credentials,
                                  .owner = s,
                                  .port = s->tls.conf.cluster && net_tls_port(s->net) ? net_tls_port(s->net)
                                                                                      : port_of(s)};
    cluster_set_clients(s->cluster, (struct cluster_clients){net_session_library, mode_changed, s});
    return cluster_start(s->cluster, &parts);
}

static const char *operation_obstacle(void *owner, enum operation wanted) {
    return operation_locks_obstacle(&((const struct server *)owner)->operation_locks, wanted);
}

static const char *unfinished_operation(void *owner) {
    return operation_locks_unfinished(&((const struct server *)owner)->operation_locks);
}

static void report_finding(void *owner, const char *subject, const char *finding) {
    struct server *s = owner;
    resolutions_report(&s->transactions.stuck.resolutions, subject, finding);
}

static bool has_many_keys(void *owner) {
    return transactions_have_many_keys(&((struct server *)owner)->transactions);
}

static void start_migration(struct server *s) {
    struct migration_parts parts = {.io = s->io,
                                    .log = &s->log,
                                    .keyspace = &s->keyspace,
                                    .exec = s->exec,
                                    .persist = &s->persist,
                                    .aof = &s->aof,
                                    .repl = &s->repl,
                                    .cluster = s->cluster,
                                    .guard = &s->guard,
                                    .pool = &s->pool,
                                    .tls = &s->tls,
                                    .senders = &s->settlement.senders,
                                    .queries = &s->search.runner.runs,
                                    .credentials = credentials,
                                    .obstacle = operation_obstacle,
                                    .unfinished = unfinished_operation,
                                    .report_finding = report_finding,
                                    .has_many_keys = has_many_keys,
                                    .owner = s,
                                    .measured = s->loop.measured};
    migration_start(&s->migration, &parts);
    if (!s->keyspace.conf.slotted) return;
    s->lock_queue =
        lock_queue_create(&(struct lock_queue_parts){s->io, &s->keyspace, s->exec, &s->persist, &s->guard});
    s->safe_waits = safe_waits_create(s->io, &s->guard);
    lock_queue_set_commit_hold(s->lock_queue, data_transfer_holds_commits, &s->transfer);
}

static void start_transactions(struct server *s) {
    struct transaction_parts parts = {.io = s->io,
                                      .log = &s->log,
                                      .keyspace = &s->keyspace,
                                      .exec = s->exec,
                                      .repl = &s->repl,
                                      .cluster = s->cluster,
                                      .pubsub = s->pubsub,
                                      .guard = &s->guard,
                                      .lock_queue = s->lock_queue,
                                      .safe_waits = s->safe_waits,
                                      .receipts = s->receipts,
                                      .pool = &s->pool,
                                      .tls = &s->tls,
                                      .credentials = credentials,
                                      .owner = s,
                                      .net = s->net,
                                      .session_by_id = net_session_by_id,
                                      .acl = s->acl,
                                      .lift_limits = net_session_lift_limits,
                                      .session_memory = net_session_memory,
                                      .measured = s->loop.measured};
    transactions_start(&s->transactions, &parts);
    stuck_start(&s->transactions.stuck, &s->transactions.parts, &s->transactions.coordinator,
                &s->transactions.participant);
    audit_start(&s->transactions.audit, &s->transactions.parts, &s->transactions.links,
                &s->transactions.stuck.resolutions);
    script_search_start(&s->transactions.script_search, &s->transactions.parts, &s->scripts.eval);
}

/* Nothing is said of who is no client. */
static void describe_session(const struct session *session, struct buf *out) {
    if (net_session_is_client(session)) net_session_describe(session, out);
}

static bool start_acl(struct server *s) {
    struct acl_parts parts = {.exec = s->exec,
                              .log = &s->log,
                              .files = &s->files,
                              .dir = (const char *const *)&s->compat.dir,
                              .net = s->net,
                              .each_session = net_each_session,
                              .describe = describe_session};
    return acl_start(s->acl, &parts);
}

static bool data_is_incomplete(void *server) {
    const struct server *s = server;
    return s->persist.loading || uplink_awaits_sync_data(&s->repl.uplink);
}

static bool open_shared(struct server *s) {
    struct shared_parts parts = {.io = s->io,
                                 .log = &s->log,
                                 .conf = s->conf,
                                 .pool = &s->pool,
                                 .acl = s->acl,
                                 .guard = &s->guard,
                                 .names = &s->exec_conf.names,
                                 .dir = (const char *const *)&s->compat.dir,
                                 .loading = &s->persist.loading,
                                 .is_incomplete = data_is_incomplete,
                                 .server = s};
    struct state_file_owner server = {.io = s->io, .files = &s->files, .port = port_of(s)};
    buf_append_str(&server.dbfilename, s->persist.conf.dbfilename);
    bool ok = shared_open(&s->shared, &parts, &server);
    buf_deinit(&server.dbfilename);
    if (ok && s->shared.value.count) server_options_apply_log(&s->options);
    return ok;
}

static void start_tracking(struct server *s) {
    struct tracking_parts parts = {
        .exec = s->exec, .keyspace = &s->keyspace, .net = s->net, .session_by_id = net_session_by_id};
    tracking_start(s->tracking, &parts);
}

/* The sentinels then read INFO at once, so that they hand over only to a server whose indexes are built. */
static void announce_indexes(void *guard) {
    struct guard *g = guard;
    if (!g->server_stopping) heartbeat_broadcast(&g->heartbeat, "OPERATIONS", "-");
}

static void start_search(struct server *s) {
    search_start(&s->search, &s->loop, &s->log, &s->persist.loading);
    s->search.catalog.comes_into_use = &s->modules.more_are_in_use;
    s->search.paused = &s->system.cron_paused;
    s->search.on_readiness = announce_indexes;
    s->search.owner = &s->guard;
}

static bool builds_indexes(const void *catalog) {
    const struct search_indexer *indexer = ((const struct search_catalog *)catalog)->indexer;
    return indexer && search_indexer_is_building(indexer);
}

static void start_compression(struct server *s) {
    struct compression_parts parts = {.io = s->io,
                                      .log = &s->log,
                                      .keyspace = &s->keyspace,
                                      .acl = s->acl,
                                      .commands = &exec_stats(s->exec)->commands,
                                      .loading = &s->persist.loading,
                                      .loading_shadow = &s->persist.loading_shadow,
                                      .builds_indexes = builds_indexes,
                                      .owner = &s->search.catalog,
                                      .measured = s->loop.measured};
    compression_start(&s->compression, &parts);
    s->system.compression = &s->compression;
}

static bool start_disk(struct server *s) {
    return disk_start(&s->disk, &(struct disk_parts){.io = s->io,
                                                     .log = &s->log,
                                                     .keyspace = &s->keyspace,
                                                     .exec = s->exec,
                                                     .loading = &s->persist.loading,
                                                     .is_incomplete = data_is_incomplete,
                                                     .server = s,
                                                     .dir = (const char *const *)&s->compat.dir,
                                                     .client_memory = net_counted_memory,
                                                     .net = s->net,
                                                     .comes_into_use = &s->modules.more_are_in_use,
                                                     .measured = s->loop.measured});
}

static void start_system(struct server *s, const struct server_setup *setup) {
    s->system.options = &s->options;
    s->system.log = &s->log;
    s->system.conf = s->conf;
    s->system.files = &s->files;
    s->system.info = &s->info;
    s->system.net = s->net;
    s->system.io = s->io;
    s->system.exec = s->exec;
    s->system.keyspace = &s->keyspace;
    s->system.compactor = &s->compactor;
    s->system.persist = &s->persist;
    s->system.aof = &s->aof;
    s->system.repl = &s->repl;
    s->system.cluster = s->cluster;
    s->system.move_bytes = &s->migration.booked_bytes;
    s->system.tls = &s->tls;
    s->system.client_bytes = client_bytes;
    s->system.client_count = client_count;
    s->system.client_owner = s->net;
    system_init(&s->system, setup->program, &s->keyspace.rng);
    if (setup->world == NULL) memory_watch_start(&s->system.memory_watch, s->io, &s->log, &s->keyspace);
}

static bool start_metrics(struct server *s) {
    s->metrics = (struct metrics_port){.system = &s->system,
                                       .guard = &s->guard,
                                       .slowlog = &s->observe.slowlog,
                                       .loaded = &s->ready,
                                       .builds_indexes = &s->search.was_building};
    return metrics_port_start(&s->metrics, &s->tls);
}

static bool view_needs_login(void *owner) {
    return !acl_would_accept(((struct server *)owner)->acl, NULL, (struct slice){0});
}

static bool start_view(struct server *s) {
    bool ok;
    s->view = live_view_create(&(struct live_view_parts){.io = s->io,
                                                         .log = &s->log,
                                                         .options = &s->options.view,
                                                         .listeners = net_listeners(s->net),
                                                         .tls = &s->tls,
                                                         .protected_mode = net_protected_mode(s->net),
                                                         .needs_login = view_needs_login,
                                                         .owner = s},
                               &ok);
    return ok;
}

static void log_greeting(struct server *s) {
    const char *mode = cluster_enabled(s->cluster) ? "cluster" : "standalone";
    log_notice(&s->log, "Running mode=%s, port=%d.", mode, net_port(s->net));
    if (s->log.style.format == LOG_FORMAT_LEGACY && (s->options.always_show_logo || isatty(STDOUT_FILENO))) {
        char logo[512];
        int len = snprintf(logo, sizeof(logo),
                           "\n"
                           "     .-~-.  .-~-.       Torc %s (behaves as Redis %s) %zu bit\n"
                           "   .'  .-~''~-.  '.\n"
                           "  /   /        \\   \\    Running in %s mode\n"
                           "  |   |        |   |    Port: %d\n"
                           "  \\   \\        /   /    PID: %d\n"
                           "   '.  '-.__.-'  .'\n"
                           "     '-.______.-'       Engine: %s\n\n",
                           TORC_VERSION, version_announced(), sizeof(void *) * 8, mode, net_port(s->net),
                           (int)getpid(), io_engine_name(s->io));
        log_raw(&s->log, LOG_LEVEL_NOTICE, logo, (size_t)len);
    } else {
        log_notice(&s->log, "Server started, PID: %d", (int)getpid());
    }
    log_notice(&s->log, "Using the %s engine: %s", io_engine_name(s->io), io_engine_reason(s->io));
}

static bool on_saved_for_shutdown(void *owner, const char *error) {
    struct server *s = owner;
    return system_shutdown_saved(&s->system, error);
}

/* A shared `appendonly no` took effect at run time. Without save points, that has ended persistence. */
static bool follow_file_names(struct server *s) {
    struct file_names now = server_file_names(s), former;
    struct conf_line storage;
    struct buf why = {0};
    bool ok = true;
    if (!s->guard.option_managed) return true;
    s->aof.replaces_missing_snapshot = s->persist.conf.save.count > 0 || s->guard.store.now.saved_offset;
    bool is_member = s->guard.store.now.member[0]; /* the note of a folder may be another server's */
    if (is_member && file_names_recall(&now, &former, &storage)) {
        ok = file_names_follow(&former, &now, &s->log, &why);
        s->aof.replaces_missing_snapshot |=
            former.appendonly && !server_has_shared(s, SHARED_OPTION, SLICE("appendonly"));
        conf_line_deinit(&storage);
    }
    int error = ok ? file_names_store(&now) : 0;
    if (error) log_warning(&s->log, "The names of the data's files cannot be noted: %s", strerror(error));
    if (!ok) log_warning(&s->log, "Fatal error: %s.", buf_cstr(&why));
    buf_deinit(&why);
    return ok;
}

static bool dir_changed(void *owner, struct conf_error *err) {
    struct server *s = owner;
    if (!persist_apply_files(&s->persist, err) || !aof_follow_dir(&s->aof, err)) return false;
    guard_follow_dir(&s->guard);
    shared_follow_dir(&s->shared);
    return true;
}

static void init_aof(struct server *s) {
    struct aof_parts parts = {.io = s->io,
                              .log = &s->log,
                              .keyspace = &s->keyspace,
                              .exec = s->exec,
                              .pool = &s->pool,
                              .loading = &s->loading,
                              .persist = &s->persist,
                              .dir = (const char *const *)&s->compat.dir};
    s->loading.flag = &s->persist.loading;
    aof_init(&s->aof, &parts);
}

static bool start_history(struct server *s) {
    struct history_window *h = &s->history;
    h->aof = &s->aof;
    h->guard = &s->guard;
    h->layout = &s->migration.layout;
    h->space = &s->space;
    h->comes_into_use = &s->modules.more_are_in_use;
    return history_window_start(h, &s->repl.stream);
}

static bool start_persistence(struct server *s) {
    struct persist *p = &s->persist;
    p->io = s->io;
    p->tls = &s->tls;
    p->keyspace = &s->keyspace;
    p->log = &s->log;
    p->folder = &s->compat.dir;
    p->shutdown_done = on_saved_for_shutdown;
    p->started = server_on_loaded;
    p->owner = s;
    p->port = port_of(s);
    struct buf socket = {0};
    conf_print(s->conf, "unixsocket", &socket);
    p->socket_hash = (uint32_t)crc64(0, buf_cstr(&socket), socket.len);
    buf_deinit(&socket);
    p->may_be_second = !s->aof.conf.appendonly && !s->guard.option_managed;
    p->points.is_member = s->guard.option_managed;
    s->compat.dir_changed = dir_changed;
    s->compat.dir_owner = s;
    move_replay_find_logs(&s->migration.replay, s->compat.dir);
    if (!persist_start(p, s->exec) || !aof_start(&s->aof)) return false;
    server_begin_loading(s);
    return true;
}

/* The process title names the address. */
static void on_moved(void *owner) {
    struct server *s = owner;
    title_set(&s->title, s->conf, s->title.program);
    if (s->persist.io == NULL) return;
    persist_set_port(&s->persist, port_of(s));
    aof_update_lock_holder(&s->aof);
}

static bool start_net(struct server *s) {
    struct net_parts parts = {.io = s->io,
                              .exec = s->exec,
                              .keyspace = &s->keyspace,
                              .pubsub = s->pubsub,
                              .acl = s->acl,
                              .tracking = s->tracking,
                              .tls = &s->tls,
                              .resp_pool = &s->pool,
                              .zone = &s->options.availability_zone,
                              .moved = on_moved,
                              .moved_owner = s,
                              .role = role_of,
                              .role_owner = &s->repl,
                              .take_verb = take_verb,
                              .verb_owner = s,
                              .uplink = {&s->repl, uplink_ends, drop_uplink},
                              .replica_count = &s->repl.replicas.count,
                              .ack_timeout_ms = &s->exec_conf.replicas_ack_timeout_ms,
                              .backlog_size = &s->repl.backlog_kept};
    return net_start(s->net, &parts);
}

bool server_start(struct server *s, const struct server_setup *setup) {
    char error[160];
    struct io_config io_config = {
        .engine = setup->world ? IO_ENGINE_SIM : (enum io_engine)s->options.io_engine, .world = setup->world};
    s->io = io_create(&io_config, error);
    if (s->io == NULL) {
        log_warning(&s->log, "The io engine cannot be started: %s", error);
        return false;
    }
    if (setup->disk_of) sim_disk_swap(setup->disk_of, s->io);
    s->account.slabs = slab_pool_create();
    if (setup->world == NULL) {
        if (!ahead_init(&s->ahead, &s->account, s->io))
            log_notice(&s->log,
                       "The allocator's options (MALLOC_CONF) do not let it grow ahead of need: new memory "
                       "comes in small pages, while somebody waits for it");
        mem_purge_in_background();
    }
    int64_t now_ms = io_wall_us(s->io) / 1000;
    s->wall_ahead_ms = server_wall_ahead_ms(s);
    s->files = config_files_of(s->io);
    if (!open_shared(s)) return false;
    resp_pool_init(&s->pool);
    s->keyspace.conf.slotted = cluster_enabled(s->cluster);
    s->keyspace.conf.databases = server_database_count(s);
    keyspace_init(&s->keyspace, &s->keyspace.conf, &s->account, s->io, now_ms, setup->seed);
    compactor_start(&s->compactor, &s->keyspace);
#ifdef TORC_DEBUG
    if (getenv("TORC_CHECK_FEED")) s->system.feed_check = feed_check_create(&s->keyspace);
#endif
    s->keyspace.fresh_bytes = &s->pool.fresh_bytes;
    s->exec = exec_create(&s->keyspace, &s->exec_conf);
    s->started = true;
    s->settlement.log = &s->log;
    s->settlement.ttls.keyspace = &s->keyspace;
    senders_init(&s->settlement.senders, &s->keyspace, &s->guard.record, &s->guard.group);
    s->leave_memory = setup->leave_memory;
    start_system(s, setup);
    loop_init(&s->loop, &s->keyspace, s->exec, &s->system.turn_samples, setup->world == NULL);
    s->loop.compactor = &s->compactor;
    s->loop.saving = &s->system.saving;
    pubsub_start(s->pubsub, &s->keyspace, s->exec);
    tail_start(s->pubsub,
               &(struct tail_parts){&s->guard, is_managed_primary, stream_offset, replicated_offset});
    observe_start(&s->observe, s->conf, s->io, s->exec);
    s->keyspace.latency = observe_latency_sink(&s->observe);
    s->system.hot_keys = &s->observe.key_sampler.keys;
    if (!start_net(s) || !start_acl(s)) return false;
    shared_start(&s->shared, s->exec);
    start_tracking(s);
    start_compression(s);
    start_search(s);
    if (!start_disk(s)) return false;
    if (!start_cluster(s)) return false;
    start_scripts(s, setup->world == NULL);
    config_commands_init(&s->config, s->conf, &s->files, &s->exec_conf);
    s->config.loading = &s->persist.loading;
    init_aof(s);
    space_watch_init(&s->space, &s->aof, &s->disk, &s->compression);
    reclaim_init(&s->reclaim, &s->aof);
    exec_limit_replies(s->exec, &s->pool);
    if (s->loop.measured) exec_hold_long_replies(s->exec, &s->compactor);
    memory_gate_register(&s->memory_gate, s->exec, &s->keyspace, s->loop.measured);
    operation_locks_init(&s->operation_locks,
                         &(struct operation_locks_parts){s->io, &s->log, &s->keyspace, &s->guard});
    data_transfer_init(&s->transfer,
                       &(struct data_transfer_parts){s->io, s->exec, &s->keyspace, s->conf, &s->persist,
                                                     &s->operation_locks, &s->repl.levels});
    log_greeting(s);
    backup_schedule_open(&s->backups, s->io, &s->log, (const char *const *)&s->compat.dir, port_of(s));
    if (!net_listen(s->net) || !start_metrics(s) || !start_view(s)) return false;
    title_set(&s->title, s->conf, setup->program ? setup->program : "torc-server");
    oom_start(&s->oom, s->io, &s->log);
    server_start_ticks(s);
    s->system.startup_bytes = (uint64_t)s->account.used;
    log_notice(&s->log, "Server initialized");
    start_replication(s);
    start_migration(s);
    if (!start_history(s)) return false;
    inquiries_init(&s->inquiries, s->exec, &s->keyspace, s->io, &s->persist.loading, receipt_followers,
                   &s->repl.replicas);
    s->receipts = receipts_create(s->exec, &s->keyspace, s->io, &s->inquiries);
    start_transactions(s);
    s->search_partial = (struct search_partial){s->exec, s->cluster, &s->search.catalog, &s->search.runner,
                                                &s->search_handover};
    s->search.catalog.comparisons.io = s->io;
    search_handover_init(&s->search_handover, &s->migration.parts, &s->search.runner);
    s->system.drain.cursors_are_leaving = search_handover_delays_shutdown;
    s->system.drain.cursors_owner = &s->search_handover;
    if (setup->world == NULL) own_folder_detect(s);
    server_register_modules(s);
    return start_guard(s) && start_promises(s) &&
           (setup->world || (follow_file_names(s) && own_folder_start(s))) && start_persistence(s);
}

/* --- stopping --- */

void server_let_go(struct server *s) {
    net_let_go(s->net);
    persist_let_go(&s->persist);
    aof_let_go(&s->aof);
}

void server_stop(struct server *s) {
    system_shutdown(&s->system, NULL, (unsigned)s->options.shutdown_on_sigterm);
}

void server_destroy(struct server **server) {
    struct server *s = *server;
    mem_account_enter(&s->account);
    if (s->started) slices_stop(s->exec);
    ahead_deinit(&s->ahead);
    compression_deinit(&s->compression);
    audit_deinit(&s->transactions.audit);
    stuck_deinit(&s->transactions.stuck);
    script_search_deinit(&s->transactions.script_search);
    transactions_deinit(&s->transactions);
    live_view_destroy(&s->view);
    http_server_destroy(&s->metrics.monitoring.http);
    history_window_deinit(&s->history);
    migration_deinit(&s->migration);
    if (s->started) repl_deinit(&s->repl);
    guard_deinit(&s->guard);
    dismissal_deinit(&s->dismissal);
    shared_deinit(&s->shared);
    data_transfer_deinit(&s->transfer);
    backup_schedule_deinit(&s->backups);
    space_watch_deinit(&s->space);
    reclaim_deinit(&s->reclaim);
    while (s->persist.io && !persist_close(&s->persist))
        io_turn(s->io, -1);
    persist_deinit(&s->persist);
    observe_deinit(&s->observe);
    if (s->started) {
        scripts_deinit(&s->scripts);
        aof_deinit(&s->aof);
        senders_deinit(&s->settlement.senders);
        ttl_cache_deinit(&s->settlement.ttls);
        tail_deinit(s->pubsub);
        receipts_destroy(&s->receipts);
        inquiries_deinit(&s->inquiries);
        inherited_watches_deinit(&s->inherited_watches);
        s->pool.may_grow = NULL;
        cold_values_stop(s->exec);
        exec_destroy(&s->exec);
        operation_locks_deinit(&s->operation_locks);
        lock_queue_destroy(&s->lock_queue);
        safe_waits_destroy(&s->safe_waits);
        compactor_deinit(&s->compactor);
        search_deinit(&s->search);
        feed_check_destroy(&s->system.feed_check);
        disk_drain(&s->disk);
        keyspace_deinit(&s->keyspace);
        disk_deinit(&s->disk);
        system_deinit(&s->system);
        info_registry_deinit(&s->info);
    }
    exec_conf_deinit(&s->exec_conf);
    conf_destroy(&s->conf); /* before these two: it clears the values that lie in their structs */
    net_destroy(&s->net);
    pubsub_destroy(&s->pubsub);
    acl_destroy(&s->acl);
    tracking_destroy(&s->tracking);
    cluster_destroy(&s->cluster);
    tls_deinit(&s->tls);
    modules_deinit(&s->modules);
    if (s->started) resp_pool_deinit(&s->pool);
    if (s->io) io_destroy(&s->io);
    lending_destroy(&s->lending);
    if (s->account.slabs) slab_pool_destroy(&s->account.slabs);
    mem_account_enter(s->account_outside);
    mem_free_sized(s, sizeof(*s));
    *server = NULL;
}
