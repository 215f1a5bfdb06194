/* Puts the modules together: options first, then the configuration, then the modules in the order of their
 * floors, then what each registers with the others. And the loop's turn, which drives them.
 *
 *      io_turn ─► clock ─► net_run (requests) ─► net_flush ─► background (tasks, expiry, freeing)
 */
#include "common/base/clock.h"
#include "common/base/panic.h"
#include "common/base/version.h"
#include "common/conf/conf_posix.h"
#include "common/io/io_file.h"
#include "common/io/io_job.h"
#include "common/io/sim.h"
#include "server/commands/families.h"
#include "server/exec/options.h"
#include "server/keyspace/expire.h"
#include "server/keyspace/options.h"
#include "server/migration/position.h"
#include "server/observe/info_sections.h"
#include "server/server.h"
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#define SAMPLE_US          100000
#define TLS_SAMPLES        10 /* between two looks at certificates */
#define TRIM_SAMPLES       10 /* between two trims of a busy server's reply pool */
#define TRANSACTION_ROUNDS 4
#define LOAD_SLICE_US      2000
#define LISTEN_US          10000 /* how long the loop sleeps while a script waits for its debugger */
#define LOAD_STEPS         4     /* per turn, where time stands still */
#define CHUNKS_FREED       512   /* of abandoned replies, per turn */
#define CLOCK_SET_MS       500   /* what is less comes from reading two clocks, or adds up */

/* --- configuration --- */

struct server *server_configure(const struct server_setup *setup, int argc, char *const argv[],
                                struct buf *message) {
    struct server *s = mem_zalloc(sizeof(*s));
    s->account_outside = mem_account_enter(&s->account);
    s->log = setup->log ? *setup->log : log_default;
    s->files = conf_posix_files;
    s->conf = conf_create("Torc " TORC_VERSION, &s->log);
    server_options_register(&s->options, &s->log, s->conf);
    title_register_options(&s->title, s->conf);
    keyspace_register_options(&s->keyspace, s->conf);
    compression_register_options(&s->compression, s->conf);
    compactor_register_options(&s->compactor, s->conf);
    exec_register_options(&s->exec_conf, s->conf);
    persist_register_options(&s->persist, s->conf);
    aof_register_options(&s->aof, s->conf);
    repl_register_options(&s->repl, s->conf);
    guard_register_options(&s->guard, s->conf);
    transactions_register_options(&s->transactions, s->conf);
    scripts_register_options(&s->scripts, s->conf);
    s->pubsub = pubsub_create(s->conf);
    s->acl = acl_create(s->conf);
    s->tracking = tracking_create(s->conf);
    s->cluster = cluster_create(s->conf);
    s->net = net_create(s->conf, &s->log);
    tls_register_options(&s->tls, s->conf, &s->log);
    tls_register_cluster_option(&s->tls, s->conf);
    observe_init(&s->observe, s->conf);
    oom_register_options(&s->oom, s->conf);
    compat_options_register(&s->compat, s->conf, &s->files);
    if (conf_load(s->conf, &s->files, argc, argv, message)) {
        server_options_apply_log(&s->options);
        version_announce(s->options.redis_version);
        return s;
    }
    server_destroy(&s);
    return NULL;
}

/* --- the life of a started server --- */

/* A busy server trims too, or one long reply would stay in used_memory for as long as any command runs. */
static void trim_reply_pool(struct server *s) {
    uint64_t commands = exec_stats(s->exec)->commands;
    if (commands == s->sampled_commands || s->samples % TRIM_SAMPLES == 0) resp_pool_trim(&s->pool);
    s->sampled_commands = commands;
}

static void on_sample(struct io_timer *timer) {
    struct server *s = LIST_OWNER(timer, struct server, sampling);
    int64_t start_us = clock_monotonic_us(), now_us = io_now_us(s->io);
    const char *refusal = io_disk_refusal(s->io);
    if (unlikely(refusal != NULL)) log_notice(&s->log, "%s", refusal);
    if (!s->system.cron_paused) {
        system_sample(&s->system);
        persist_cron(&s->persist);
        s->keyspace.told_bytes = 0;
        trim_reply_pool(s);
        compactor_tick(&s->compactor);
        loop_sample(&s->loop, now_us);
        if (++s->samples % TLS_SAMPLES == 0) tls_look_at_files(&s->tls);
    }
    /* On the grid of its period, where net's timer is as well: one turn for both. */
    io_timer_set(s->io, timer, now_us - now_us % SAMPLE_US + SAMPLE_US);
    if (s->loop.measured) loop_cron_took(&s->loop, clock_monotonic_us() - start_us);
}

static void bind_commands(struct server *s) {
    static const struct command_binding *const families[] = {COMMAND_FAMILIES};
    for (size_t i = 0; i < sizeof(families) / sizeof(families[0]); i++)
        exec_bind(s->exec, families[i], NULL);
    exec_bind(s->exec, multi_bindings, s->exec);
    exec_bind(s->exec, command_bindings, s->exec);
    exec_bind(s->exec, repl_bindings, &s->repl);
    exec_bind(s->exec, sync_bindings, &s->repl);
    exec_bind(s->exec, verify_bindings, &s->repl);
    exec_bind(s->exec, wait_bindings, &s->repl.waits);
    exec_bind(s->exec, failover_bindings, &s->repl.failover);
    exec_bind(s->exec, guard_bindings, &s->guard);
    exec_bind(s->exec, migration_bindings, &s->migration);
    exec_bind(s->exec, transaction_bindings, &s->transactions);
    exec_bind(s->exec, guard_plan_bindings, &s->guard);
    exec_bind(s->exec, shared_bindings, &s->shared);
    exec_bind(s->exec, dump_bindings, &s->persist);
    exec_bind(s->exec, persist_bindings, &s->persist);
    exec_bind(s->exec, aof_bindings, &s->aof);
    scripts_bind(&s->scripts, s->exec);
    exec_bind(s->exec, pubsub_bindings, s->pubsub);
    exec_bind(s->exec, acl_bindings, s->acl);
    exec_bind(s->exec, tracking_bindings, s->tracking);
    exec_bind(s->exec, cluster_bindings, s->cluster);
    exec_bind(s->exec, net_bindings, s->net);
    exec_bind(s->exec, config_bindings, &s->config);
    exec_bind(s->exec, system_bindings, &s->system);
    exec_bind(s->exec, debug_bindings, &s->system);
    exec_bind(s->exec, memory_bindings, &s->system);
    observe_bind(&s->observe, s->exec);
    data_transfer_init(&s->transfer,
                       &(struct data_transfer_parts){s->io, s->exec, &s->keyspace, s->conf, &s->persist});
    exec_check_bound(s->exec);
}

static void reset_exec(void *exec) {
    exec_reset_stats(exec);
}
static void reset_loop(void *loop) {
    loop_reset_stats(loop);
}
static void reset_net(void *net) {
    net_reset_stats(net);
}
static void reset_acl(void *acl) {
    acl_reset_stats(acl);
}
static void client_bytes(void *net, uint64_t *normal, uint64_t *replicas) {
    *normal = net_clients_bytes(net);
    *replicas = net_replicas_bytes(net);
}
static size_t client_count(void *net) {
    return net_client_count(net);
}

static void start_aof(struct server *s) {
    struct aof_parts parts = {.io = s->io,
                              .log = &s->log,
                              .keyspace = &s->keyspace,
                              .exec = s->exec,
                              .pool = &s->pool,
                              .loading = &s->loading,
                              .persist = &s->persist,
                              .dir = (const char *const *)&s->compat.dir};
    s->loading.flag = &s->persist.loading;
    aof_init(&s->aof, &parts, &s->info);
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
    shutdown_drain_init(drain);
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
    net_dismiss(((struct server *)owner)->net);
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
                                .next_session_id = next_session_id,
                                .give_away = net_give_away,
                                .withhold = withhold_replies,
                                .withheld_failed = withheld_failed,
                                .owner = s};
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

static bool take_capability(void *owner, struct call *call) {
    struct server *s = owner;
    return position_take_capability(&s->migration, call) ||
           transactions_take_capability(&s->transactions, call);
}

static const char *role_of(void *owner) {
    return repl_is_replica(owner) ? "replica" : "master";
}

static void register_everywhere(struct server *s) {
    info_registry_init(&s->info);
    info_sections_register(&s->system);
    exec_register_info(s->exec, &s->info);
    loop_register_info(&s->loop, &s->info);
    slowlog_register_info(&s->observe.slowlog, &s->info);
    net_register_info(s->net, &s->info);
    pubsub_register_info(s->pubsub, &s->info);
    compression_register_info(&s->compression, &s->info);
    acl_register_info(s->acl, &s->info);
    tracking_register_info(s->tracking, &s->info);
    cluster_register_info(s->cluster, &s->info);
    migration_register_info(&s->migration, &s->info);
    transactions_register_info(&s->transactions, &s->info);
    config_commands_init(&s->config, s->conf, &s->files, &s->exec_conf);
    s->config.loading = &s->persist.loading;
    persist_register_info(&s->persist, &s->info);
    config_on_resetstat(&s->config, reset_exec, s->exec);
    config_on_resetstat(&s->config, reset_loop, &s->loop);
    config_on_resetstat(&s->config, compactor_reset_stats, &s->compactor);
    config_on_resetstat(&s->config, reset_net, s->net);
    config_on_resetstat(&s->config, reset_acl, s->acl);
    config_on_resetstat(&s->config, persist_reset_stats, &s->persist);
    config_on_resetstat(&s->config, system_reset_stats, &s->system);
    config_on_resetstat(&s->config, key_sampler_reset, &s->observe.key_sampler);
    config_on_resetstat(&s->config, slowlog_reset_stats, &s->observe.slowlog);
    config_on_resetstat(&s->config, transactions_reset_stats, &s->transactions);
    start_aof(s);
    repl_register_info(&s->repl, &s->info);
    guard_register_info(&s->guard, &s->info);
    config_on_resetstat(&s->config, repl_reset_stats, &s->repl);
    memory_gate_register(&s->memory_gate, s->exec, &s->keyspace, s->loop.measured);
    bind_commands(s);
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
                              .io = s->io,
                              .exec = s->exec,
                              .keyspace = &s->keyspace,
                              .pool = &s->pool,
                              .measured = measured};
    scripts_start(&s->scripts, &parts, &s->persist.functions);
    s->persist.scripts = scripts_store(&s->scripts);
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
                                  .credentials = credentials,
                                  .owner = s,
                                  .port = s->tls.conf.cluster && net_tls_port(s->net) ? net_tls_port(s->net)
                                                                                      : port_of(s)};
    return cluster_start(s->cluster, &parts);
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
                                    .credentials = credentials,
                                    .owner = s,
                                    .measured = s->loop.measured};
    migration_start(&s->migration, &parts);
    if (!s->keyspace.conf.slotted) return;
    s->lock_queue = lock_queue_create(&s->migration.parts);
    s->safe_waits = safe_waits_create(&s->migration.parts);
    lock_queue_set_commit_hold(s->lock_queue, data_transfer_holds_commits, &s->transfer);
    lock_queue_register_info(s->lock_queue, &s->info);
}

static void start_transactions(struct server *s) {
    struct transaction_parts parts = {.io = s->io,
                                      .log = &s->log,
                                      .keyspace = &s->keyspace,
                                      .exec = s->exec,
                                      .repl = &s->repl,
                                      .cluster = s->cluster,
                                      .guard = &s->guard,
                                      .lock_queue = s->lock_queue,
                                      .safe_waits = s->safe_waits,
                                      .pool = &s->pool,
                                      .tls = &s->tls,
                                      .credentials = credentials,
                                      .owner = s,
                                      .net = s->net,
                                      .session_by_id = net_session_by_id,
                                      .measured = s->loop.measured};
    transactions_start(&s->transactions, &parts);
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

static bool open_shared(struct server *s) {
    struct shared_parts parts = {.io = s->io,
                                 .log = &s->log,
                                 .conf = s->conf,
                                 .pool = &s->pool,
                                 .acl = s->acl,
                                 .guard = &s->guard,
                                 .names = &s->exec_conf.names,
                                 .dir = (const char *const *)&s->compat.dir,
                                 .loading = &s->persist.loading};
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

static void start_compression(struct server *s) {
    struct compression_parts parts = {.io = s->io,
                                      .log = &s->log,
                                      .keyspace = &s->keyspace,
                                      .acl = s->acl,
                                      .commands = &exec_stats(s->exec)->commands,
                                      .loading = &s->persist.loading,
                                      .loading_shadow = &s->persist.loading_shadow,
                                      .machine_bytes =
                                          s->loop.measured ? s->system.memory_watch.limit_bytes : INT64_MAX,
                                      .measured = s->loop.measured};
    compression_start(&s->compression, &parts);
    s->system.compression = &s->compression;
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
    s->system.tls = &s->tls;
    s->system.client_bytes = client_bytes;
    s->system.client_count = client_count;
    s->system.client_owner = s->net;
    system_init(&s->system, setup->program, &s->keyspace.rng);
    if (setup->world == NULL)
        memory_watch_start(&s->system.memory_watch, s->io, &s->log, &s->keyspace, s->system.rss_bytes);
}

static bool start_metrics(struct server *s) {
    s->metrics = (struct metrics_port){
        .system = &s->system, .guard = &s->guard, .slowlog = &s->observe.slowlog, .loaded = &s->ready};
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

static void on_started(void *owner) {
    struct server *s = owner;
    s->ready = true;
    repl_ready(&s->repl);
    guard_ready(&s->guard);
    log_notice(&s->log, "Ready to accept connections");
    supervisor_ready(&s->options.supervisor);
    system_check_dir(&s->system);
}

static void on_saved_for_shutdown(void *owner, bool saved) {
    struct server *s = owner;
    system_shutdown_saved(&s->system, saved);
}

static bool dir_changed(void *owner, struct conf_error *err) {
    struct server *s = owner;
    if (!persist_apply_files(&s->persist, err) || !aof_follow_dir(&s->aof, err)) return false;
    guard_follow_dir(&s->guard);
    shared_follow_dir(&s->shared);
    return true;
}

static bool start_persistence(struct server *s) {
    struct persist *p = &s->persist;
    p->io = s->io;
    p->tls = &s->tls;
    p->keyspace = &s->keyspace;
    p->log = &s->log;
    p->folder = &s->compat.dir;
    p->shutdown_done = on_saved_for_shutdown;
    p->started = on_started;
    p->owner = s;
    p->port = net_port(s->net);
    s->compat.dir_changed = dir_changed;
    s->compat.dir_owner = s;
    if (!persist_start(p, s->exec) || !aof_start(&s->aof)) return false;
    s->load_more = aof_is_loading(&s->aof);
    if (!s->load_more) persist_load(p);
    return true;
}

/* The process title names the address. */
static void on_moved(void *owner) {
    struct server *s = owner;
    title_set(&s->title, s->conf, s->title.program);
    if (s->persist.io == NULL) return;
    persist_set_port(&s->persist, net_port(s->net));
    aof_update_lock_holder(&s->aof);
}

static int64_t wall_ahead_ms(const struct server *s) {
    return (io_wall_us(s->io) - io_now_us(s->io)) / 1000;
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
    s->wall_ahead_ms = wall_ahead_ms(s);
    s->files = config_files_of(s->io);
    if (!open_shared(s)) return false;
    resp_pool_init(&s->pool);
    s->keyspace.conf.slotted = cluster_enabled(s->cluster);
    if (s->keyspace.conf.slotted && s->keyspace.conf.cluster_databases)
        s->keyspace.conf.databases = s->keyspace.conf.cluster_databases;
    keyspace_init(&s->keyspace, &s->keyspace.conf, &s->account, s->io, now_ms, setup->seed);
    compactor_start(&s->compactor, &s->keyspace);
    s->keyspace.fresh_bytes = &s->pool.fresh_bytes;
    s->keyspace.stream_bytes = &s->repl.stream.memory;
    s->keyspace.backlog_bytes = &s->repl.stream.backlog.size;
    s->exec = exec_create(&s->keyspace, &s->exec_conf);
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
                              .take_capability = take_capability,
                              .capability_owner = s,
                              .uplink = {&s->repl, uplink_ends, drop_uplink},
                              .replica_count = &s->repl.replicas.count,
                              .ack_timeout_ms = &s->exec_conf.replicas_ack_timeout_ms,
                              .backlog_size = &s->repl.conf.backlog_size,
                              .cron_paused = &s->system.cron_paused};
    s->started = true;
    s->leave_memory = setup->leave_memory;
    start_system(s, setup);
    loop_init(&s->loop, &s->keyspace, s->exec, &s->system.turn_samples, setup->world == NULL);
    s->loop.compactor = &s->compactor;
    pubsub_start(s->pubsub, &s->keyspace, s->exec);
    observe_start(&s->observe, s->conf, s->io, s->exec);
    s->keyspace.latency = observe_latency_sink(&s->observe);
    s->system.hot_keys = &s->observe.key_sampler.keys;
    if (!net_start(s->net, &parts) || !start_acl(s)) return false;
    shared_start(&s->shared, s->exec);
    start_tracking(s);
    start_compression(s);
    if (!start_cluster(s)) return false; /* its gate is the first */
    start_scripts(s, setup->world == NULL);
    register_everywhere(s);
    log_greeting(s);
    if (!net_listen(s->net) || !start_metrics(s) || !start_view(s)) return false;
    title_set(&s->title, s->conf, setup->program ? setup->program : "torc-server");
    oom_start(&s->oom, s->io, &s->log);
    io_timer_init(&s->sampling, on_sample);
    io_timer_set(s->io, &s->sampling, io_now_us(s->io) + SAMPLE_US);
    s->system.startup_bytes = (uint64_t)s->account.used;
    log_notice(&s->log, "Server initialized");
    start_replication(s);
    start_migration(s);
    start_transactions(s);
    return start_guard(s) && start_promises(s) && start_persistence(s);
}

/* --- the loop --- */

static bool transactions_can_advance(const struct server *s) {
    return s->lock_queue && (lock_queue_has_work(s->lock_queue) || safe_waits_have_work(s->safe_waits));
}

/* How long the loop may sleep: not at all while something is left to do, otherwise until the next deadline.
 */
static int64_t patience_us(const struct server *s) {
    bool loads = !compression_delays_loading(&s->compression);
    if (s->load_more && loads) return 0;
    if (s->closing) return -1;
    if (unlikely(exec_has_yielded(s->exec)))
        return exec_is_listening(s->exec) && !net_has_work(s->net) ? LISTEN_US : 0;
    int64_t background_us = loop_patience_us(&s->loop),
            compress_us = compression_patience_us(&s->compression);
    if (compress_us >= 0 && (background_us < 0 || compress_us < background_us)) background_us = compress_us;
    if (s->pool.dying || net_has_work(s->net) || background_us == 0) return 0;
    if ((loads && persist_load_due(&s->persist)) || repl_has_work(&s->repl) || tracking_has_work(s->tracking))
        return 0;
    if (unlikely(s->migration.busy) && !s->system.saving && migration_has_work(&s->migration)) return 0;
    if (!s->system.saving && (transactions_can_advance(s) || transactions_have_work(&s->transactions)))
        return 0;
    int64_t next_ms = expire_next_ms(&s->keyspace), due_ms = exec_next_due_ms(s->exec);
    if (due_ms < next_ms) next_ms = due_ms;
    if (next_ms == INT64_MAX) return background_us;
    int64_t wait_us = next_ms * 1000 - io_wall_us(s->io);
    if (background_us > 0 && background_us < wait_us) wait_us = background_us;
    return wait_us > 0 ? wait_us : 0;
}

/* True when everything has drained. */
static bool wind_down(struct server *s) {
    if (!s->closing) {
        net_stop_listening(s->net); /* before any client hears of the end */
        live_view_close(s->view);
        http_server_close(s->metrics.monitoring.http);
        guard_freeze_role(&s->guard);
        scripts_abandon(&s->scripts);
        ahead_deinit(&s->ahead, &s->account);
        supervisor_stopping(&s->options.supervisor);
        s->closing = true;
        io_timer_cancel(s->io, &s->sampling);
    }
    if (!transactions_stop(&s->transactions)) return false;
    if (!shared_stop(&s->shared) || !migration_stop(&s->migration)) return false;
    if (!repl_stop(&s->repl) || !guard_stop(&s->guard) || !cluster_stop(s->cluster)) return false;
    if (!http_server_drained(s->metrics.monitoring.http) || !live_view_drained(s->view)) return false;
    bool kept = aof_stop(&s->aof), persisted = persist_close(&s->persist);
    bool over = net_close(s->net) && persisted && kept && (s->leave_memory || io_jobs_pending(s->io) == 0);
    if (over) guard_mark_clean_shutdown(&s->guard);
    return over;
}

/* The end of one wait often begins the next: a lock is granted, and is safe at once. */
static void advance_transactions(struct server *s) {
    transactions_receive(&s->transactions);
    for (int round = 0; round < TRANSACTION_ROUNDS && transactions_can_advance(s); round++) {
        lock_queue_update(s->lock_queue);
        if (exec_has_yielded(s->exec)) return;
        safe_waits_update(s->safe_waits);
        if (!lock_queue_has_work(s->lock_queue)) break;
    }
    safe_waits_ask(s->safe_waits);
    transactions_flush(&s->transactions);
}

static void run_requests(struct server *s) {
    if (s->lock_queue) {
        transactions_follow_role(&s->transactions);
        lock_queue_turn_begin(s->lock_queue);
    }
    exec_run_due(s->exec);
    if (unlikely(repl_has_work(&s->repl))) repl_run(&s->repl, loop_request_slice_us(&s->loop));
    net_run(s->net, loop_request_slice_us(&s->loop));
    if (s->lock_queue && !exec_has_yielded(s->exec)) advance_transactions(s);
}

/* Behind the requests, while a script has yielded: others are told so, or may stop it. Nothing else may
 * change data or begin a snapshot; what was written before reaches the disk and the replicas. */
static void end_turn_beside_script(struct server *s) {
    if (!s->aof.journal.in_exec) journal_turn(&s->aof.journal);
    repl_propagate(&s->repl);
    guard_before_replies(&s->guard);
    net_flush(s->net);
    guard_turn_end(&s->guard);
    loop_turn_end(&s->loop);
}

static void load_slice(struct server *s) {
    if (!persist_load_due(&s->persist) || compression_delays_loading(&s->compression)) return;
    int64_t end_us = clock_monotonic_us() + LOAD_SLICE_US;
    do {
        persist_load_step(&s->persist);
    } while (persist_load_due(&s->persist) && clock_monotonic_us() < end_us);
    compression_file_progressed(&s->compression);
}

/* The same of the append-only file. */
static void load_journal(struct server *s) {
    if (compression_delays_loading(&s->compression)) return;
    int64_t until_us = clock_monotonic_us() + LOAD_SLICE_US;
    int steps = 0;
    do {
        s->load_more = aof_load_some(&s->aof);
    } while (s->load_more && (s->loop.measured ? clock_monotonic_us() < until_us : ++steps < LOAD_STEPS));
    compression_file_progressed(&s->compression);
    if (aof_is_loading(&s->aof)) return;
    s->load_more = false;
    if (s->aof.state == AOF_FAILED)
        s->failed = true;
    else if (!s->ready)
        on_started(s);
}

static void move_slots(struct server *s) {
    if (s->system.saving) {
        migration_interrupt(&s->migration);
    } else if (!loop_turn_is_over(&s->loop)) {
        migration_work(&s->migration);
        repl_propagate(&s->repl);
    }
}

/* Deadlines of keys mean the wall's time, those of commands that wait mean a length of time. */
static void tell_time(struct server *s) {
    int64_t ahead_ms = wall_ahead_ms(s), by_ms = ahead_ms - s->wall_ahead_ms;
    if (unlikely(by_ms <= -CLOCK_SET_MS || by_ms >= CLOCK_SET_MS)) {
        s->wall_ahead_ms = ahead_ms;
        exec_clock_was_set(s->exec, by_ms);
        txn_records_clock_was_set(&s->keyspace, by_ms);
    }
    keyspace_set_now(&s->keyspace, io_wall_us(s->io) / 1000);
}

/* The clock is read only while there is an append-only file. */
static void turn_aof(struct server *s) {
    bool timed = s->aof.state != AOF_OFF && s->loop.measured;
    int64_t start_us = timed ? clock_monotonic_us() : 0;
    aof_turn(&s->aof);
    if (timed) s->loop.stats.aof_usec_total += (uint64_t)(clock_monotonic_us() - start_us);
}

bool server_turn(struct server *s) {
    mem_account_enter(&s->account);
    if (s->persist.failed || s->failed) return false;
    if (s->system.stopping && wind_down(s)) return false;
    io_turn(s->io, patience_us(s));
    loop_turn_begin(&s->loop);
    if (loop_turn_is_over(&s->loop) && !s->closing) {
        loop_turn_end(&s->loop);
        return true;
    }
    ahead_turn(&s->ahead);
    compactor_turn(&s->compactor);
    if (unlikely(exec_listener_is_orphaned(s->exec)) && !s->closing) exec_resume_yielded(s->exec);
    if (unlikely(exec_has_yielded(s->exec)) && !s->closing) {
        guard_turn_begin(&s->guard);
        net_run(s->net, loop_request_slice_us(&s->loop));
        if (exec_has_yielded(s->exec) && !exec_is_listening(s->exec)) exec_resume_yielded(s->exec);
        end_turn_beside_script(s);
        return true;
    }
    tell_time(s);
    s->keyspace.unwritten_bytes = journal_unwritten(&s->aof.journal);
    guard_turn_begin(&s->guard);
    if (unlikely(aof_is_loading(&s->aof)) && !s->closing) load_journal(s);
    if (!s->closing) {
        if (!s->system.saving) migration_turn_begin(&s->migration);
        persist_turn(&s->persist);
        /* Nothing may change while the last snapshot is made. */
        if (!s->system.saving && loop_enters(&s->loop, LOOP_REQUESTS)) run_requests(s);
        if (unlikely(exec_has_yielded(s->exec))) {
            end_turn_beside_script(s);
            return true;
        }
        if (unlikely(s->keyspace.follows != s->oom.follows)) oom_take_role(&s->oom, s->keyspace.follows);
        repl_propagate(&s->repl);
        tracking_turn_end(s->tracking);
        guard_before_replies(&s->guard);
        if (loop_enters(&s->loop, LOOP_REPLIES)) net_flush(s->net);
        load_slice(s);
        if (loop_background_due(&s->loop)) {
            if (unlikely(s->keyspace.evicting)) resp_pool_trim(&s->pool);
            loop_background(&s->loop);
            if (!s->system.saving) exec_run_due(s->exec);
        }
        if (unlikely(s->migration.busy)) move_slots(s);
        if (!loop_turn_is_over(&s->loop)) compression_run(&s->compression, io_now_us(s->io));
        turn_aof(s);
        tracking_turn_end(s->tracking); /* keys that expired */
        guard_before_replies(&s->guard);
        if (!loop_turn_is_over(&s->loop)) net_flush(s->net);
        resp_pool_step(&s->pool, CHUNKS_FREED);
    }
    guard_turn_end(&s->guard);
    loop_turn_end(&s->loop);
    return true;
}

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
    ahead_deinit(&s->ahead, &s->account);
    compression_deinit(&s->compression);
    transactions_deinit(&s->transactions);
    live_view_destroy(&s->view);
    http_server_destroy(&s->metrics.monitoring.http);
    migration_deinit(&s->migration);
    if (s->started) repl_deinit(&s->repl);
    guard_deinit(&s->guard);
    shared_deinit(&s->shared);
    data_transfer_deinit(&s->transfer);
    while (s->persist.io && !persist_close(&s->persist))
        io_turn(s->io, -1);
    persist_deinit(&s->persist);
    observe_deinit(&s->observe);
    if (s->started) {
        scripts_deinit(&s->scripts);
        aof_deinit(&s->aof);
        exec_destroy(&s->exec);
        lock_queue_destroy(&s->lock_queue);
        safe_waits_destroy(&s->safe_waits);
        compactor_deinit(&s->compactor);
        keyspace_deinit(&s->keyspace);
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
    if (s->started) resp_pool_deinit(&s->pool);
    if (s->io) io_destroy(&s->io);
    if (s->account.slabs) slab_pool_destroy(&s->account.slabs);
    mem_account_enter(s->account_outside);
    mem_free_sized(s, sizeof(*s));
    *server = NULL;
}
