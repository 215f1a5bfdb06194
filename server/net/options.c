/* The options of net, and what changing them does. */
#include "common/io/io_shm.h"
#include "server/net/net_int.h"
#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

/* --- descriptors --- */

/* The descriptors beside one for each client. */
static rlim_t reserved(const struct net *net, unsigned more_shm_streams) {
    return NET_FDS_RESERVED + io_shm_descriptors(net->io, more_shm_streams);
}

/* Asks for `want`, and when that is refused for all that the hard limit gives; returns what is in force. */
static rlim_t raise_towards(rlim_t want, const struct rlimit *had, int *error) {
    struct rlimit limit = {want, want > had->rlim_max ? want : had->rlim_max};
    *error = 0;
    if (setrlimit(RLIMIT_NOFILE, &limit) == 0) return want;
    *error = errno;
    if (had->rlim_max <= had->rlim_cur) return had->rlim_cur;
    limit = (struct rlimit){had->rlim_max < want ? had->rlim_max : want, had->rlim_max};
    return setrlimit(RLIMIT_NOFILE, &limit) == 0 ? limit.rlim_cur : had->rlim_cur;
}

bool net_raise_descriptor_limit(struct net *net) {
    struct rlimit limit;
    rlim_t want = (rlim_t)net->conf.maxclients + reserved(net, 0);
    if (getrlimit(RLIMIT_NOFILE, &limit) < 0) {
        log_warning(net->log,
                    "Cannot read the limit of open files (%s). maxclients is fitted to a limit of 1024.",
                    strerror(errno));
        net->conf.maxclients = 1024 - NET_FDS_RESERVED;
        return true;
    }
    if (limit.rlim_cur >= want) return true;
    int error;
    rlim_t had = limit.rlim_cur, now = raise_towards(want, &limit, &error);
    if (now >= want) {
        log_notice(net->log,
                   "Increased maximum number of open files to %llu (it was originally set to %llu).",
                   (unsigned long long)now, (unsigned long long)had);
        return true;
    }
    if (now <= reserved(net, 0)) {
        log_warning(net->log,
                    "Cannot start: the process may open %llu files, but needs %llu. Raise 'ulimit -n'.",
                    (unsigned long long)now, (unsigned long long)want);
        return false;
    }
    log_warning(net->log, "maxclients %lld needs %llu open files, which the system refuses: %s.",
                (long long)net->conf.maxclients, (unsigned long long)want, strerror(error));
    net->conf.maxclients = (int64_t)(now - reserved(net, 0));
    log_warning(net->log,
                "The process may open only %llu files, so maxclients has been reduced to %lld. 'ulimit -n' "
                "sets that limit.",
                (unsigned long long)now, (long long)net->conf.maxclients);
    return true;
}

bool net_reserve_shm_descriptors(const struct net *net) {
    struct rlimit limit;
    rlim_t want = (rlim_t)net->conf.maxclients + reserved(net, 1);
    int error;
    if (getrlimit(RLIMIT_NOFILE, &limit) < 0) return false;
    return limit.rlim_cur >= want || raise_towards(want, &limit, &error) >= want;
}

static bool apply_maxclients(void *owner, struct conf_error *err) {
    struct net *net = owner;
    int64_t asked = net->conf.maxclients;
    if (!net->started) return true;
    if (net_raise_descriptor_limit(net) && net->conf.maxclients == asked) return true;
    return conf_fail(
        err, "The operating system is not able to handle the specified number of clients, try with %lld",
        (long long)net->conf.maxclients);
}

/* --- what changes at once --- */

static bool apply_listen(void *owner, struct conf_error *err) {
    return net_relisten(owner, err);
}

static bool few_addresses(void *owner, const void *value, struct conf_error *err) {
    const struct conf_words *words = value;
    return words->count <= NET_BINDS_MAX || conf_fail(err, "Too many bind addresses specified.");
}

static bool apply_password(void *owner, struct conf_error *err) {
    const struct net *net = owner;
    acl_require(net->parts.acl, net_password(net));
    return true;
}

static const struct conf_choice certificate_names[] = {
    {"CN", IO_TLS_NAME_COMMON}, {"URI", IO_TLS_NAME_URI}, {"off", IO_TLS_NAME_NONE}, {NULL, 0}};

#define FIELD struct net_conf

static const struct conf_option options[] = {
    CONF_OPT_INT("port", FIELD, port, 0, 65535, "6379", .apply = apply_listen),
    CONF_OPT_INT("tls-port", FIELD, tls_port, 0, 65535, "0", .apply = apply_listen),
    CONF_OPT_WORDS("bind", FIELD, bind, "* -::*", .validate = few_addresses, .apply = apply_listen,
                   .flags = CONF_MULTI_ARG),
    CONF_OPT_STRING("unixsocket", FIELD, unixsocket, NULL, .flags = CONF_IMMUTABLE),
    CONF_OPT_OCTAL("unixsocketperm", FIELD, unixsocketperm, 0777, "0", .flags = CONF_IMMUTABLE),
    CONF_OPT_STRING("unixsocketgroup", FIELD, unixsocketgroup, NULL, .apply = conf_only_at_start),
    CONF_OPT_ENUM("tls-auth-clients-user", FIELD, certificate_user, certificate_names, "off"),
    CONF_OPT_INT64("socket-mark-id", FIELD, socket_mark, 0, UINT32_MAX, "0", .flags = CONF_IMMUTABLE),
    CONF_OPT_INT("tcp-backlog", FIELD, tcp_backlog, 0, INT_MAX, "511", .flags = CONF_IMMUTABLE),
    CONF_OPT_INT("tcp-keepalive", FIELD, tcp_keepalive_s, 0, INT_MAX, "300"),
    CONF_OPT_INT("timeout", FIELD, timeout_s, 0, INT_MAX, "0"),
    CONF_OPT_INT("proxy-timeout", FIELD, proxy_timeout_s, 0, INT_MAX, "60"),
    CONF_OPT_INT64("maxclients", FIELD, maxclients, 1, UINT_MAX, "10000", .apply = apply_maxclients),
    CONF_OPT_PERCENT("maxmemory-clients", FIELD, maxmemory_clients, 0, INT64_MAX, "0",
                     .apply = net_memory_limit_changed),
    CONF_OPT_BOOL("protected-mode", FIELD, protected_mode, "yes"),
    CONF_OPT_CUSTOM("requirepass", FIELD, requirepass, &conf_secret_type, NULL, .flags = CONF_SENSITIVE,
                    .apply = apply_password),
    CONF_OPT_CUSTOM("client-output-buffer-limit", FIELD, output_limits, &conf_output_limits_type,
                    "normal 0 0 0 slave 256mb 64mb 60 pubsub 32mb 8mb 60", .flags = CONF_MULTI_ARG),
    CONF_OPT_MEMORY("client-query-buffer-limit", FIELD, query_limit, 1 << 20, INT64_MAX, "1gb"),
};

/* Redis's image is built with protected mode off by default. Ours sets TORC_PROTECTED_MODE=no for the same
 * effect: a configuration can still turn it on, and CONFIG REWRITE then writes that. */
static const struct conf_option *options_with_defaults(void) {
    static struct conf_option unprotected[CONF_COUNT(options)];
    const char *wanted = getenv("TORC_PROTECTED_MODE");
    if (wanted == NULL || strcmp(wanted, "no") != 0) return options;
    memcpy(unprotected, options, sizeof(options));
    for (size_t i = 0; i < CONF_COUNT(options); i++)
        if (strcmp(options[i].name, "protected-mode") == 0) unprotected[i].initial = "no";
    return unprotected;
}

void net_register_options(void *self, struct conf *conf) {
    struct net *net = self;
    conf_register(conf, options_with_defaults(), CONF_COUNT(options), &net->conf, net);
}
