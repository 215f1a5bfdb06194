/* The runner for a machine without systemd, such as a container: one process of torc-ctl, the parent, has the
 * others as its children. */
#ifndef TORC_CTL_DEPLOYMENT_CHILDREN_H
#define TORC_CTL_DEPLOYMENT_CHILDREN_H

#include "ctl/deployment/machine.h"

/* Its `start` detaches a parent if the machine's folder has none. */
extern const struct runner children_runner;

/* Whether a parent runs for the machine's folder. */
bool children_have_parent(const struct machine *m);

/* Makes this process the parent, until SIGTERM or SIGINT has stopped all children, and then exits. The
 * caller's work goes on in a new process, where this returns true; if that process fails, the parent stops
 * everything and exits with its code. No link but the ctl's own may exist. */
bool children_stay_in_foreground(struct machine *m);

/* Signals the proxy and its predecessors, whatever has started them. */
void children_signal_proxies(const struct local_process *p, int signo);
/* Whether this is another process, whose program's name has that start. */
bool children_is_program(pid_t pid, const char *name_start);
/* Reads the path of a process's working directory, or "". Returns whether that was deleted. */
bool children_read_folder(pid_t pid, char out[PATH_MAX]);
/* Also true if the folder was deleted under the process. */
bool children_works_in(pid_t pid, const char *folder);

#endif
