/* Removes the temporary files that a crash has left. The functions block, and log each removal.
 *
 * Other servers and an operator may use the same folder and similar names. So a file goes only if Torc has
 * written it, no process has locked it, and it is either unfinished or superseded. */
#ifndef TORC_PERSIST_LEFTOVERS_H
#define TORC_PERSIST_LEFTOVERS_H

#include "common/base/log.h"
#include "server/persist/files/origin.h"

/* Removes the files whose names differ from `name` only in the first number, which is the process id.
 * `saved` is the origin of the file that was just written under `name`, which stays. With NULL, only
 * unfinished files go. */
void leftovers_remove(struct io *io, struct logger *log, const char *folder, const char *name,
                      const struct origin *saved);

#endif
