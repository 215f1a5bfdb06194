/* The service manager that started the process and waits until the server is ready: systemd (Type=notify) or
 * upstart (expect stop). */
#ifndef TORC_CONF_SUPERVISOR_H
#define TORC_CONF_SUPERVISOR_H

#include "common/base/log.h"
#include "common/conf/conf.h"

enum supervisor_kind { SUPERVISOR_NONE, SUPERVISOR_ANY, SUPERVISOR_SYSTEMD, SUPERVISOR_UPSTART };

struct supervisor {
    int asked;                  /* supervised, enum supervisor_kind */
    enum supervisor_kind found; /* never SUPERVISOR_ANY */
    struct logger *log;         /* borrowed, from supervisor_find on */
};

/* Before loading. */
void supervisor_register_options(struct supervisor *supervisor, struct conf *conf);
/* Looks for who is asked for in the environment; an absent one is logged. */
void supervisor_find(struct supervisor *supervisor, struct logger *log);
/* Moves the process into the background, unless a supervisor was found: that would take the end of the first
 * process for the end of the service. */
void supervisor_daemonize(const struct supervisor *supervisor);
/* Does nothing if `path` is NULL. A failure is logged. */
void supervisor_write_pidfile(const struct supervisor *supervisor, const char *path);
/* As INFO calls the one that was found. */
const char *supervisor_name(const struct supervisor *supervisor);
/* The data is loaded, and commands are served. */
void supervisor_ready(struct supervisor *supervisor);
/* The server begins to end. */
void supervisor_stopping(struct supervisor *supervisor);

#endif
