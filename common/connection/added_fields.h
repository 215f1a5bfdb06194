/* Fields that were added to released replies. A client whose library misreads one of them gets the reply
 * without that field. */
#ifndef TORC_CONNECTION_ADDED_FIELDS_H
#define TORC_CONNECTION_ADDED_FIELDS_H

#include "common/base/buf.h"
#include "common/protocol/libraries.h"

/* A set of added fields is a bit mask. Each field's bit is the quirk of misreading it, and these quirks are
 * the lowest bits of enum library_quirk. */
#define ADDED_FIELD_BITS 3
#define ADDED_FIELDS     ((1u << ADDED_FIELD_BITS) - 1)

/* The fields that were added to this command's reply. */
unsigned added_fields_of(unsigned command_id);
/* For the proxy: appends a server's whole reply without `fields`, which are among those of its command. */
void added_fields_remove(struct buf *out, struct slice reply, unsigned fields);

#endif
