/* An option is shared unless its flags or the list below say otherwise. */
#include "server/shared/options.h"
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
};

enum option_scope option_scope_of(const struct conf_option *option) {
    const char *name = option->name;
    if (option->flags & (CONF_IMMUTABLE | CONF_PROTECTED) || option->kind == CONF_LINE)
        return OPTION_OF_PROCESS;
    for (size_t i = 0; i < CONF_COUNT(of_process); i++)
        if (glob_match(of_process[i], strlen(of_process[i]), name, strlen(name), false))
            return OPTION_OF_PROCESS;
    return option->flags & CONF_SENSITIVE || strcmp(name, "sentinel-user") == 0 ? OPTION_LOGIN
                                                                                : OPTION_SHARED;
}
