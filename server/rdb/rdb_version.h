/* The version of the RDB format, as the header of a file and the footer of a DUMP payload state it.
 *
 *      "REDIS" 4 digits      versions 1 to RDB_VERSION_MAX
 *      "VALKEY" 3 digits     RDB_VERSION_VALKEY: version 11, plus Valkey's own type for hashes with field
 * TTLs */
#ifndef TORC_PERSIST_RDB_VERSION_H
#define TORC_PERSIST_RDB_VERSION_H

#include "common/base/buf.h"
#include "server/rdb/rdb_in.h"

/* Whether a file that begins with these bytes, at least RDB_MAGIC_LEN of them, is an RDB file. */
bool rdb_has_magic(struct slice bytes);
/* Reads the header. A version that is newer than those known here is refused with RDB_TOO_NEW. */
bool rdb_get_header(struct rdb_in *in, int *version);
void rdb_put_header(struct buf *out, int version);
/* Whether a payload with this version in its footer can be read. */
bool rdb_version_is_known(int version);

#endif
