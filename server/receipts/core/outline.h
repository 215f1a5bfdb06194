/* An outline is a reply without the data that its command has taken. The journal has it in front of that
 * command, so a server that replays the command meets the data, and completes the reply.
 *
 *      reply       *2  $4 jobs  $5000 <the job>
 *      journal     the outline: "*2 $4 jobs", and a hole of 5009 bytes      RPOP jobs
 *
 * An outline is a checksum of the reply, and then the fields (common/base/fields.h) { text, hole's length }.
 * The last hole has the length 0. Because of the checksum, a replay that takes other data gives no reply. */
#ifndef TORC_RECEIPTS_OUTLINE_H
#define TORC_RECEIPTS_OUTLINE_H

#include "common/base/fields.h"

struct outline_hole {
    size_t start, len; /* in the reply */
};

/* Appends the outline. The holes are in order, and none is empty. */
void outline_put(struct buf *out, struct slice reply, const struct outline_hole *holes, size_t count);

/* An outline that is being filled. A zero-initialised one has no hole. */
struct outline {
    struct buf text;
    struct fields rest; /* of the text */
    uint64_t checksum;
    size_t hole_bytes; /* that the current hole still lacks */
    struct buf reply;  /* so far */
};

void outline_open(struct outline *o, struct slice text); /* copied */
void outline_deinit(struct outline *o);
void outline_fill(struct outline *o, struct slice bytes);

static inline bool outline_has_hole(const struct outline *o) {
    return o->hole_bytes != 0;
}
/* Whether `reply` is the one from which the outline was made. */
bool outline_is_complete(const struct outline *o);

#endif
