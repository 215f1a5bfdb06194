/* Describes the record's sets of slots to an operator, in `torc-ctl status` and in the live view. */
#ifndef TORC_COMMON_MOVES_COLOCATION_STATUS_H
#define TORC_COMMON_MOVES_COLOCATION_STATUS_H

#include "common/base/json.h"
#include "common/record/record.h"

/* Appends a heading and a line for each set, or nothing if there is no set. */
void colocation_status_print(const struct record *r, struct buf *out);
/* Adds an object for each set to an open array. */
void colocation_status_json(const struct record *r, struct json *j);

#endif
