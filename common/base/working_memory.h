/* One budget for the memory that queries and cursors need besides the data.
 *
 * A request asks before each step that allocates (working_admit), and reports what it holds afterwards
 * (working_hold). The oldest running request may use all the room. The others wait once they hold a quarter
 * of it together, so that they cannot starve each other. Small requests do not wait. One thread owns a
 * budget. */
#ifndef TORC_BASE_WORKING_MEMORY_H
#define TORC_BASE_WORKING_MEMORY_H

#include "common/base/list.h"
#include <stdint.h>

#define WORKING_MEMORY_ERROR                                                                                 \
    "OOM the request needs more working memory than is free. Ask for less at once, or raise "                \
    "'working-memory'"

#define WORKING_SMALL_BYTES ((size_t)128 << 10)

struct working_memory {
    size_t (*room)(const struct working_memory *memory); /* for all holders together; it may vary */
    size_t bytes;                                        /* of all holders */
    size_t growth_bytes; /* the owner may be able to add so much room while a request waits for it */
    size_t running_bytes;
    size_t draining_bytes; /* the part of `bytes` that returns soon, as replies are read */
    size_t peak_bytes;
    uint64_t refusals;
    struct link running; /* the oldest first */
};

/* What one request or cursor holds. It starts zeroed, and must not move while it runs. */
struct working_share {
    size_t bytes;
    size_t wanted_bytes; /* besides those, for its next step */
    size_t wanted_room;  /* see working_wanted_room */
    struct link link;
    bool runs, waits;
};

enum working_verdict {
    WORKING_GO,
    WORKING_WAIT,   /* keep the state, and ask again in a later turn of the loop */
    WORKING_REFUSE, /* release the share, and reply with WORKING_MEMORY_ERROR */
};

void working_memory_init(struct working_memory *memory, size_t (*room)(const struct working_memory *memory));

/* Whether a request may now allocate `more` bytes. It counts as running from its first call. A request that
 * may not wait, as in MULTI, gets whatever is free. */
enum working_verdict working_admit(struct working_memory *memory, struct working_share *share, size_t more,
                                   bool may_wait);
/* The same as a question, which changes nothing. */
enum working_verdict working_judge(const struct working_memory *memory, const struct working_share *share,
                                   size_t more, bool may_wait);
/* Whether the oldest request waits for replies to be read, or for more room. */
bool working_is_awaited(const struct working_memory *memory);
/* The room that the oldest request has had to wait for, plus a quarter of that; 0: it has had enough. */
size_t working_wanted_room(struct working_memory *memory);
/* The bytes that no share holds. For a step that is bounded by a number, and for work within one command. */
size_t working_free_bytes(const struct working_memory *memory);
/* Records all that the share has allocated. Call it before other requests run. */
void working_hold(struct working_memory *memory, struct working_share *share, size_t bytes);
/* The share keeps its bytes, but no request waits for it: an idle cursor, or a query that waits for
 * something else. working_admit makes it run again, as the youngest. */
void working_park(struct working_memory *memory, struct working_share *share);
void working_release(struct working_memory *memory, struct working_share *share);

#endif
