/* The difference between two versions of a record's text, so that a server need not be sent all of it. A
 * delta is a series of steps, and each step rebuilds one version from an earlier one:
 *
 *      delta <from version> <to version> <CRC-64 of the result> <bytes that follow>
 *      copy <offset> <length>       bytes of the earlier text
 *      insert <length>              followed by that many bytes
 *
 * The result is the sender's text to the byte, or the delta is rejected. So whatever holds for a record that
 * was sent whole also holds for one that was sent as a delta. */
#ifndef TORC_RECORD_DELTA_H
#define TORC_RECORD_DELTA_H

#include "common/base/buf.h"
#include "common/base/slice.h"
#include <stdint.h>

#define RECORD_DELTA_MISFIT "MISFIT The delta does not fit this server's record; send the whole record"

/* Appends one step. */
void record_delta_append(struct buf *delta, struct slice before, struct slice after);
/* The version that the last step leads to. Returns 0 if the text is not a delta. */
uint64_t record_delta_version(struct slice delta);
/* Returns the steps from the one that begins at `version` on, or an empty slice if there is no such step. */
struct slice record_delta_from(struct slice delta, uint64_t version);
/* Returns all steps but the first. */
struct slice record_delta_rest(struct slice delta);
/* Replaces the contents of *out with the text that the delta makes of `base`. Steps that `base` already has
 * are skipped. Returns false if the delta is damaged, or was not made for this text. */
bool record_delta_apply(struct slice base, struct slice delta, struct buf *out);

#endif
