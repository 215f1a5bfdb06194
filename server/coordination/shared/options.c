/* An option is shared unless its flags or the list below say otherwise. */
#include "server/coordination/shared/options.h"
#include "common/conf/conf_types.h"
#include "common/kernels/glob.h"

static const char *const of_process[] = {
    "*announce*",
    "availability-zone",
    "cluster-databases",
    "hash-seed",
    "bind*",
    "cluster-port",
    "io-engine",
    "metrics-*",
    "oom-score-adj*",
    "port",
    "protected-mode",
    "proc-title-template",
    "replica-priority",
    "replicaof",
    "sentinel-managed",
    "site",
    "tls-*",
    "unixsocket*",
    "view-*",
    /* Release 0.4.0 could not apply these, which would stop a rollback. */
    "bitmap-default-roaring",
    "cluster-bus-port-protected-mode",
    "history",
    "json-auto-create-deep-paths",
    "json-legacy-rdb-depth-limit",
    "off-cpu-tracking",
    "proxy-timeout",
    "rdb-reader",
    "stream-stats",
};

/* A test compares this list with the options of that release. */
static const char *const recent[] = {
    "backup-sealed-ttl",
    "cluster-replica-priority",
    "disk-*",
    "forkless-*",
    "hash-*template*",
    "hotkeys-*",
    "maxclients-reserved",
    "maxdisk",
    "maxmemory-scripts",
    "priority-*",
    "repl-compression*",
    "repl-throttling-enabled",
    "search-on-timeout",
    "working-memory",
};

static bool is_listed(const char *name, const char *const *patterns, size_t count) {
    for (size_t i = 0; i < count; i++)
        if (glob_match(patterns[i], strlen(patterns[i]), name, strlen(name), false)) return true;
    return false;
}

bool option_is_recent(const char *name) {
    return is_listed(name, recent, CONF_COUNT(recent));
}

enum option_scope option_scope_of(const struct conf_option *option) {
    const char *name = option->name;
    if (option->flags & (CONF_IMMUTABLE | CONF_PROTECTED) || option->kind == CONF_LINE ||
        option->apply == conf_only_at_start)
        return OPTION_OF_PROCESS;
    if (is_listed(name, of_process, CONF_COUNT(of_process))) return OPTION_OF_PROCESS;
    return option->flags & CONF_SENSITIVE || strcmp(name, "sentinel-user") == 0 ? OPTION_LOGIN
                                                                                : OPTION_SHARED;
}
