/* The table of replication options, with the names, aliases and defaults that they have in Redis. Most are
 * read where they are used; those with `.apply` also take effect at once through repl_conf.changed. */
#include "server/repl/core/options.h"
#include "common/conf/common_options.h"
#include "common/net/tls.h"
#include <limits.h>

#define FIELD       struct repl_conf
#define ALIAS(name) .alias = (name)

static const struct conf_choice load_modes[] = {
    {"disabled", REPL_LOAD_DISABLED}, {"on-empty-db", REPL_LOAD_ON_EMPTY},    {"swapdb", REPL_LOAD_SWAPDB},
    {"flushdb", REPL_LOAD_FLUSH},     {"flush-before-load", REPL_LOAD_FLUSH}, {NULL, 0}};
static const struct conf_choice error_behaviors[] = {{"ignore", REPL_ERRORS_IGNORE},
                                                     {"panic", REPL_ERRORS_PANIC},
                                                     {"panic-on-replicas", REPL_ERRORS_PANIC_ON_REPLICAS},
                                                     {NULL, 0}};

static void raise_backlog(void *owner, void *value) {
    uint64_t *bytes = value;
    if (*bytes < 16384) *bytes = 16384;
}

static bool notify_changed(void *owner, struct conf_error *err) {
    const struct repl_conf *options = owner;
    if (options->changed) options->changed(options->owner);
    return true;
}

static bool check_tls(void *owner, struct conf_error *err) {
    const struct repl_conf *options = owner;
    return !options->encrypted || options->tls == NULL || tls_to_connect(options->tls, err);
}

static const struct conf_option options[] = {
    CONF_OPT_CUSTOM("replicaof", FIELD, primary, &conf_primary_type, NULL,
                    .flags = CONF_IMMUTABLE | CONF_MULTI_ARG, ALIAS("slaveof")),
    CONF_OPT_CUSTOM("masterauth", FIELD, auth_password, &conf_secret_type, NULL, .flags = CONF_SENSITIVE,
                    ALIAS("primaryauth")),
    CONF_OPT_STRING("masteruser", FIELD, auth_user, NULL, .flags = CONF_SENSITIVE, ALIAS("primaryuser")),
    CONF_OPT_STRING("site", FIELD, site, NULL, .validate = conf_is_site, .apply = notify_changed),
    CONF_OPT_STRING("bind-source-addr", FIELD, source_address, NULL),
    CONF_OPT_BOOL("replica-serve-stale-data", FIELD, serves_stale, "yes", ALIAS("slave-serve-stale-data")),
    CONF_OPT_BOOL("replica-read-only", FIELD, read_only, "yes", ALIAS("slave-read-only"),
                  .apply = notify_changed),
    CONF_OPT_BOOL("replica-follows-empty-primary", FIELD, empties_with_primary, "no"),
    CONF_OPT_INT("discarded-data-files", FIELD, discarded_files_max, 0, 1000, "3"),
    CONF_OPT_BOOL("repl-diskless-sync", FIELD, diskless, "yes"),
    CONF_OPT_INT("repl-diskless-sync-delay", FIELD, sync_delay_s, 0, INT_MAX, "5"),
    CONF_OPT_INT("repl-diskless-sync-max-replicas", FIELD, sync_replicas_max, 0, INT_MAX, "0"),
    CONF_OPT_ENUM("repl-diskless-load", FIELD, load_mode, load_modes, "disabled", .flags = CONF_DENY_LOADING),
    CONF_OPT_MEMORY("replica-full-sync-buffer-limit", FIELD, sync_buffer_max, 0, INT64_MAX, "0"),
    CONF_OPT_INT("repl-ping-replica-period", FIELD, ping_period_s, 1, INT_MAX, "10",
                 ALIAS("repl-ping-slave-period")),
    CONF_OPT_BOOL("tls-replication", FIELD, encrypted, "no", .apply = check_tls),
    CONF_OPT_BOOL("redis-replicas-have-modules", FIELD, redis_replicas_have_modules, "no"),
    CONF_OPT_INT("repl-timeout", FIELD, timeout_s, 1, INT_MAX, "60"),
    CONF_OPT_MEMORY("repl-backlog-size", FIELD, backlog_size, 1, INT64_MAX, "1mb", .adjust = raise_backlog,
                    .apply = notify_changed),
    CONF_OPT_MEMORY("repl-site-backlog-size", FIELD, site_backlog_size, 0, INT64_MAX, "16mb",
                    .apply = notify_changed),
    CONF_OPT_INT64("repl-backlog-ttl", FIELD, backlog_ttl_s, 0, INT64_MAX, "3600"),
    CONF_OPT_INT64("repl-catch-up-min-keys", FIELD, catch_up_keys_min, 0, INT64_MAX, "100000"),
    CONF_OPT_INT("replica-priority", FIELD, priority, 0, INT_MAX, "100", ALIAS("slave-priority")),
    CONF_OPT_BOOL("replica-announced", FIELD, announced, "yes"),
    CONF_OPT_STRING("replica-announce-ip", FIELD, announce_host, NULL, ALIAS("slave-announce-ip")),
    CONF_OPT_INT("replica-announce-port", FIELD, announce_port, 0, 65535, "0", ALIAS("slave-announce-port")),
    CONF_OPT_BOOL("replica-ignore-maxmemory", FIELD, ignores_maxmemory, "yes",
                  ALIAS("slave-ignore-maxmemory"), .apply = notify_changed),
    CONF_OPT_INT("min-replicas-to-write", FIELD, min_to_write, 0, INT_MAX, "0", ALIAS("min-slaves-to-write")),
    CONF_OPT_INT("min-replicas-max-lag", FIELD, max_lag_s, 0, INT_MAX, "10", ALIAS("min-slaves-max-lag")),
    CONF_OPT_INT("shutdown-timeout", FIELD, shutdown_timeout_s, 0, INT_MAX, "10"),
    CONF_OPT_ENUM("propagation-error-behavior", FIELD, error_behavior, error_behaviors, "ignore"),
};

void repl_options_register(struct repl_conf *values, struct conf *conf) {
    conf_register(conf, options, CONF_COUNT(options), values, values);
}
