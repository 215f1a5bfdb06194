/* System calls that a sandbox may forbid. Under systemd's SystemCallFilter, as in the unit of Debian's Redis,
 * a forbidden call does not fail: it ends the process. A process cannot read its filter, so calls outside
 * @system-service, or in @privileged or @resources, are left out under any filter. */
#ifndef TORC_BASE_SYSCALL_FILTER_H
#define TORC_BASE_SYSCALL_FILTER_H

#include <sys/stat.h>

bool syscall_filter_is_active(void);
/* Gives a new file the owner and group of the file that it replaces, as far as that is permitted. */
void syscall_filter_copy_owner(const char *path, const struct stat *old);

#endif
