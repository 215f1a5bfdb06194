/* Finds the end of a value or record that cannot be read, because it is damaged or not supported, so that
 * torc-check can leave it out. All of the input must be in the window. */
#ifndef TORC_PERSIST_RDB_SKIM_H
#define TORC_PERSIST_RDB_SKIM_H

#include "server/rdb/rdb_in.h"

/* Both return false if the end cannot be found. `version` is the file's. */
bool rdb_skim_value(struct rdb_in *in, uint8_t type, int version);
/* Starts at the opcode of a record that is no key. */
bool rdb_skim_record(struct rdb_in *in, int version);

#endif
