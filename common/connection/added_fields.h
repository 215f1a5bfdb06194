/* Fields that were added to released replies, and the client libraries that misread them. A client that names
 * such a library with CLIENT SETINFO gets the reply without these fields. */
#ifndef TORC_CONNECTION_ADDED_FIELDS_H
#define TORC_CONNECTION_ADDED_FIELDS_H

#include "common/base/buf.h"

enum added_field {
    ADDED_STREAM_IDMP = 1 << 0,   /* XINFO STREAM: from idmp-duration to iids-duplicates */
    ADDED_STREAM_NACKED = 1 << 1, /* XINFO STREAM FULL: a group's nacked-count */
    ADDED_SLOWLOG_ARGC = 1 << 2,  /* SLOWLOG GET: an entry's seventh element */
};
#define ADDED_FIELD_BITS 3

/* The fields that this library misreads. Either argument may be NULL. */
unsigned added_fields_misread_by(const char *lib_name, const char *lib_ver);
/* The fields that were added to this command's reply. */
unsigned added_fields_of(unsigned command_id);
/* For the proxy: appends a server's whole reply without `fields`, which are among those of its command. */
void added_fields_remove(struct buf *out, struct slice reply, unsigned fields);

#endif
