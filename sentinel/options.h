/* The options of torc-sentinel: the `sentinel …` lines, and the general options (port, TLS, log, users)
 * that a sentinel.conf shares with a redis.conf. */
#ifndef TORC_SENTINEL_OPTIONS_H
#define TORC_SENTINEL_OPTIONS_H

#include "common/service/monitoring.h"
#include "common/service/supervisor.h"
#include "common/view/live_view.h"
#include "sentinel/clients/client.h"
#include "sentinel/watch/settings.h"

struct options {
    struct clients_conf clients;
    struct settings settings;
    struct tls_options tls;
    struct acl_registry users;
    struct supervisor supervisor;
    struct monitoring_options monitoring;
    struct live_view_options view;
    bool use_tls; /* tls-replication: use TLS towards servers and other sentinels */
    char *dir, *logfile;
    char *zone; /* availability-zone */
    char *site;
    bool syslog;
    char *syslog_ident;
    int syslog_facility, loglevel, io_engine;
    struct log_style log_style;
    char *redis_version;
};

/* Declares all options to `conf`. `o` must be zero-initialised. */
void options_register(struct options *o, struct conf *conf);
void options_register_ignored(struct conf *conf); /* server options that are accepted and ignored */
/* The port that other sentinels connect to: announce-port if set, else tls-port if sentinels use TLS among
 * themselves, else options_port. */
int options_announced_port(const struct options *o);
/* `port`, or `tls-port` if `port` is 0. It is also part of the state files' names. */
int options_port(const struct options *o);
void options_deinit(struct options *o);

#endif
