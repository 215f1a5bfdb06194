/* The options of the process itself: engine, log, daemon, what signals do. */
#ifndef TORC_OBSERVE_PROCESS_OPTIONS_H
#define TORC_OBSERVE_PROCESS_OPTIONS_H

#include "common/base/log.h"
#include "common/conf/conf.h"
#include "common/service/monitoring.h"
#include "common/service/supervisor.h"
#include "common/view/live_view.h"
#include "server/module/module.h"

enum shutdown_action {
    SHUTDOWN_DEFAULT = 0,
    SHUTDOWN_SAVE = 1 << 0,
    SHUTDOWN_NOSAVE = 1 << 1,
    SHUTDOWN_NOW = 1 << 2,
    SHUTDOWN_FORCE = 1 << 3,
    SHUTDOWN_SAFE = 1 << 4,     /* refuse while this server is the primary of slots */
    SHUTDOWN_FAILOVER = 1 << 5, /* hand the primary role over first, even with NOW */
};

struct server_options {
    int io_engine; /* enum io_engine */
    struct supervisor supervisor;
    struct monitoring_options monitoring;
    struct live_view_options view;
    char *redis_version, *availability_zone;
    int loglevel;
    char *logfile;
    bool syslog_enabled;
    char *syslog_ident;
    int syslog_facility;
    bool always_show_logo;
    bool crash_log_enabled;
    int watchdog_period_ms;                      /* 0: off */
    int shutdown_on_sigint, shutdown_on_sigterm; /* enum shutdown_action, or-ed */
    struct logger *log;                          /* told of loglevel and logfile */
};

/* After loading: makes the logger follow them. */
void server_options_apply_log(struct server_options *options);

extern const struct module process_module; /* self: the struct server_options, whose `log` is set */

#endif
