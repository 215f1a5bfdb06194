/* The lists of what the modules register at boot: options, commands, INFO sections, and the resets of CONFIG
 * RESETSTAT. A new module adds its lines here, and is started in boot.c. */
#include "server/commands/families.h"
#include "server/exec/options.h"
#include "server/keyspace/options.h"
#include "server/keyspace/state/data_pins.h"
#include "server/keyspace/state/move_mark.h"
#include "server/keyspace/state/txn_records.h"
#include "server/observe/info/info_sections.h"
#include "server/server_int.h"

void server_register_options(struct server *s) {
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
}

static void bind_commands(struct server *s) {
    for (size_t i = 0; data_command_family(i); i++)
        exec_bind(s->exec, data_command_family(i), NULL);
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

/* Files hold the kinds in this order. The pins come before the locks, whose slots depend on them. */
static void register_state(struct server *s) {
    struct keyspace *ks = &s->keyspace;
    state_register(ks, &persist_functions_state, &s->persist);
    state_register(ks, &data_pins_state, ks);
    state_register(ks, &move_mark_state, ks);
    state_register(ks, &txn_records_state, ks);
    state_register(ks, &eval_loaded_state, &s->scripts.eval);
    state_register(ks, &eval_cached_state, &s->scripts.eval);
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

void server_register_modules(struct server *s) {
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
    register_state(s);
    bind_commands(s);
}
