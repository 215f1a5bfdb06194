/* The table of the sentinel's options. Lines that start with `sentinel` are passed on to
 * sentinel/watch/settings.c; users and TLS register their own options. */
#include "sentinel/options.h"
#include "common/conf/common_options.h"
#include "sentinel/commands/commands.h"

#define UNUSED_BY_SENTINEL "a sentinel does not use it"

static bool take_line(void *owner, const struct slice *words, int count, struct conf_error *err) {
    return settings_line(&((struct options *)owner)->settings, words, count, err);
}

/* Called after the last line, to finish the lines that depend on later ones. */
static bool settled(void *owner, struct conf_error *err) {
    return settings_finish_load(&((struct options *)owner)->settings, err);
}

static bool print_lines(void *owner, struct buf *out) {
    settings_print(&((struct options *)owner)->settings, out);
    return true;
}

#define FIELD     struct options
#define IMMUTABLE .flags = CONF_IMMUTABLE
#define IGNORED(n)                                                                                           \
    {.name = (n), .kind = CONF_STRING, .flags = CONF_KEPT | CONF_MULTI_ARG, .no_effect = UNUSED_BY_SENTINEL}

static const struct conf_option table[] = {
    CONF_OPT_INT("port", FIELD, clients.port, 0, 65535, "26379", IMMUTABLE),
    CONF_OPT_INT("tls-port", FIELD, clients.tls_port, 0, 65535, "0", IMMUTABLE),
    CONF_OPT_BOOL("tls-replication", FIELD, use_tls, "no", IMMUTABLE),
    CONF_OPT_WORDS("bind", FIELD, clients.bind, "* -::*", .flags = CONF_IMMUTABLE | CONF_MULTI_ARG),
    CONF_OPT_BOOL("protected-mode", FIELD, clients.protected_mode, "no"),
    CONF_OPT_INT("tcp-backlog", FIELD, clients.tcp_backlog, 0, 65535, "511", IMMUTABLE),
    CONF_OPT_INT("tcp-keepalive", FIELD, clients.tcp_keepalive_s, 0, 86400, "300", IMMUTABLE),
    CONF_OPT_INT("timeout", FIELD, clients.timeout_s, 0, 86400 * 365, "0"),
    CONF_OPT_INT64("maxclients", FIELD, clients.maxclients, 1, INT32_MAX, "10000"),
    CONF_OPT_STRING("requirepass", FIELD, clients.requirepass, NULL, .flags = CONF_SENSITIVE),
    CONF_OPT_STRING("server-user", FIELD, settings.servers.user, NULL),
    CONF_OPT_STRING("server-password", FIELD, settings.servers.password, NULL, .flags = CONF_SENSITIVE),
    CONF_OPT_STRING("availability-zone", FIELD, zone, NULL),
    CONF_OPT_STRING("site", FIELD, site, NULL, .validate = conf_is_site),
    CONF_OPT_STRING("dir", FIELD, dir, ".", IMMUTABLE),
    CONF_OPT_STRING("logfile", FIELD, logfile, "", .flags = CONF_IMMUTABLE | CONF_KEEP_EMPTY),
    CONF_OPT_ENUM("loglevel", FIELD, loglevel, conf_log_levels, "notice"),
    CONF_OPT_BOOL("syslog-enabled", FIELD, syslog, "no", IMMUTABLE),
    CONF_OPT_STRING("syslog-ident", FIELD, syslog_ident, "torc-sentinel", IMMUTABLE),
    CONF_OPT_ENUM("syslog-facility", FIELD, syslog_facility, conf_log_facilities, "local0", IMMUTABLE),
    SUPERVISOR_OPTIONS(FIELD, supervisor, "no"),
    MONITORING_OPTIONS(FIELD, monitoring, IMMUTABLE),
    LIVE_VIEW_OPTIONS(FIELD, view, IMMUTABLE),
    CONF_OPT_ENUM("io-engine", FIELD, io_engine, conf_io_engines, "auto", IMMUTABLE),
    CONF_OPT_REDIS_VERSION(FIELD, redis_version),
    {.name = "tls-auth-clients-user",
     .kind = CONF_STRING,
     .flags = CONF_KEPT,
     .initial = "off",
     .refused =
         "a sentinel takes no user from a certificate. Leave it out, and let clients log in with AUTH"},
    CONF_OPT_LINE("sentinel", 1, 0, take_line, .line_rewrite = print_lines, .settled = settled),
    IGNORED("latency-tracking"),
    IGNORED("latency-tracking-info-percentiles"),
    IGNORED("always-show-logo"),
    IGNORED("set-proc-title"),
    IGNORED("proc-title-template"),
    IGNORED("hz"),
    IGNORED("crash-log-enabled"),
    IGNORED("crash-memcheck-enabled"),
    IGNORED("client-output-buffer-limit"),
    IGNORED("enable-debug-command"),
    IGNORED("enable-protected-configs"),
    IGNORED("enable-module-command"),
};

void options_register(struct options *o, struct conf *conf) {
    settings_init(&o->settings);
    conf_register(conf, table, CONF_COUNT(table), o, o);
    log_style_register_options(&o->log_style, conf);
    commands_declare();
    acl_registry_register(&o->users, conf);
    tls_register_options(&o->tls, conf, NULL);
    options_register_ignored(conf);
}

int options_port(const struct options *o) {
    return o->clients.port ? o->clients.port : o->clients.tls_port;
}

int options_announced_port(const struct options *o) {
    if (o->settings.announce_port) return o->settings.announce_port;
    return o->use_tls && o->clients.tls_port ? o->clients.tls_port : options_port(o);
}

void options_deinit(struct options *o) {
    settings_deinit(&o->settings);
    acl_registry_deinit(&o->users);
    tls_deinit(&o->tls);
}
