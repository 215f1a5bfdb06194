/* The payload of FUNCTION DUMP and FUNCTION RESTORE: libraries as in an RDB file, a version and a
 * checksum. */
#ifndef TORC_SCRIPT_FUNCTION_DUMP_H
#define TORC_SCRIPT_FUNCTION_DUMP_H

#include "server/persist/files/libraries.h"

void function_dump_write(const struct libraries *libraries, struct buf *out);
/* Adds the payload's libraries. On failure appends the reason to *error and returns false. */
bool function_dump_read(struct slice payload, struct libraries *libraries, struct buf *error);

#endif
