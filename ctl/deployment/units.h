/* The runner for a machine with systemd. Each process is an enabled instance of an installed template
 * (packaging/unit.in), with a drop-in that names its folder:
 *
 *      torc-server@up-7001, torc-sentinel@up-26379, torc-proxy@up, torc-proxy@attach
 *      /etc/systemd/system/<unit>.service.d/deployment.conf */
#ifndef TORC_CTL_DEPLOYMENT_UNITS_H
#define TORC_CTL_DEPLOYMENT_UNITS_H

#include "ctl/deployment/machine.h"

/* The folder in which the unit of a local proxy may make a socket. */
#define UNITS_SOCKETS_NAME   "torc"
#define UNITS_SOCKETS_FOLDER "/run/" UNITS_SOCKETS_NAME

extern const struct runner units_runner;

/* Whether units run the machine's processes already, or could: systemd runs, the caller is root, and this
 * torc-ctl was installed together with the templates. */
bool units_are_available(const struct machine *m);

#endif
