/* How a service is run: under a service manager that waits until it is ready (systemd's Type=notify, or
 * upstart's "expect stop"), or as a daemon, and with or without a pid file. */
#ifndef TORC_SERVICE_SUPERVISOR_H
#define TORC_SERVICE_SUPERVISOR_H

#include "common/base/log.h"
#include "common/conf/conf.h"
#include <sys/types.h>

enum supervisor_kind { SUPERVISOR_NONE, SUPERVISOR_ANY, SUPERVISOR_SYSTEMD, SUPERVISOR_UPSTART };

struct supervisor {
    /* Options. */
    int asked; /* supervised: enum supervisor_kind */
    bool daemonize;
    char *pidfile;

    /* Set by supervisor_start. */
    enum supervisor_kind found; /* never SUPERVISOR_ANY */
    struct logger *log;         /* borrowed */
    const char *pid_path;       /* borrowed; NULL: no pid file */
};

/* Rows for a program's table of options. */
extern const struct conf_choice supervisor_kinds[];
#define SUPERVISOR_OPTIONS(type, member, supervised)                                                         \
    CONF_OPT_ENUM("supervised", type, member.asked, supervisor_kinds, supervised, .flags = CONF_IMMUTABLE),  \
        CONF_OPT_BOOL("daemonize", type, member.daemonize, "no", .flags = CONF_IMMUTABLE),                   \
        CONF_OPT_STRING("pidfile", type, member.pidfile, NULL, .flags = CONF_IMMUTABLE)

/* Looks for the service manager in the environment. Without one, a daemon moves into the background, unless
 * it `is_successor` of a process that did. Call it before starting a thread or a loop. `daemon_pidfile` is a
 * daemon's pid file if none is configured. */
void supervisor_start(struct supervisor *supervisor, struct logger *log, const char *daemon_pidfile,
                      bool is_successor);
void supervisor_write_pidfile(const struct supervisor *supervisor); /* a failure is logged */
void supervisor_remove_pidfile(const struct supervisor *supervisor);
/* As INFO calls the one that was found. */
const char *supervisor_name(const struct supervisor *supervisor);
/* The data is loaded, and commands are served. */
void supervisor_ready(const struct supervisor *supervisor);
/* Replaces the line that `systemctl status` shows. */
void supervisor_status(const struct supervisor *supervisor, const char *text);
/* The exit code for an error in the configuration: 1, or under systemd 78 (EX_CONFIG), for which Torc's units
 * do not restart the program. */
int supervisor_config_exit_code(void);
/* From now on the service is this other process, or the caller after it has taken over. */
void supervisor_hand_over(const struct supervisor *supervisor, pid_t main_process);
/* The service begins to end. */
void supervisor_stopping(const struct supervisor *supervisor);

#endif
