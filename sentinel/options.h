/* The options of torc-sentinel: those of a sentinel.conf, and those that a redis.conf has for any server. */
#ifndef TORC_SENTINEL_OPTIONS_H
#define TORC_SENTINEL_OPTIONS_H

#include "sentinel/clients/client.h"
#include "sentinel/watch/settings.h"

struct options {
    struct clients_conf clients;
    struct settings settings;
    struct tls_options tls;
    struct acl_registry users;
    bool use_tls; /* tls-replication: what it says to servers and to other sentinels */
    char *dir, *pidfile, *logfile;
    bool daemonize, syslog;
    char *syslog_ident;
    int syslog_facility, loglevel, io_engine, supervised;
};

/* `o` is zero-initialised. */
void options_register(struct options *o, struct conf *conf);
void options_register_ignored(struct conf *conf); /* what redis.conf has besides */
/* Where others find it, and whose files are its own: the port, or the encrypted one. */
int options_announced_port(const struct options *o);
int options_port(const struct options *o);
void options_deinit(struct options *o);

#endif
