/* Turns the append-only file of a stopped server into a snapshot that an import can read. */
#ifndef TORC_CTL_AOF_INPUT_H
#define TORC_CTL_AOF_INPUT_H

#include "ctl/transfer/target.h"

/* Whether the path is a folder, or a file whose name ends in .manifest or .aof. */
bool aof_input_is_at(const char *path);
/* Refuses, with ctl_error, a snapshot that move logs continue. */
bool aof_input_check_snapshot(struct ctl *c, const char *path);
/* Sets file->bytes and file->snapshot, which the caller closes. The original is only read. Keeps the
 * connections of `target` alive. Returns false after ctl_error. */
bool aof_input_convert(struct shards *target, struct data_file *file);

#endif
