/* Warnings about a file that gives a machine's servers more memory or disk than the machine has. Such a file
 * is not refused, because it works while the data is small. */
#ifndef TORC_CTL_DEPLOYMENT_CAPACITY_H
#define TORC_CTL_DEPLOYMENT_CAPACITY_H

#include "ctl/deployment/machine.h"

void capacity_warn_here(const struct machine *m, const struct layout *l);
uint64_t capacity_free_bytes(const char *folder); /* of its file system; UINT64_MAX if that is not known */
/* With a percentage as `memory`. It asks one server of each machine. */
void capacity_warn_of_unlike_machines(const struct machine *m, const struct layout *l);
/* Both. Also asks one server of each other machine for its memory. The sentinels report those machines'
 * disks. */
void capacity_warn_everywhere(const struct machine *m, const struct layout *l);

#endif
