/* Moments and spans of time, in whole seconds. A moment counts from 1970. */
#ifndef TORC_BACKUP_MOMENTS_H
#define TORC_BACKUP_MOMENTS_H

#include "common/base/buf.h"

#define MOMENT_LAST (INT64_MAX / 2) /* the end of a range that is still growing */
#define SPAN_MAX_S  ((int64_t)366 * 86400)

/* A set of moments. A zero-initialised set is empty. */
struct moments {
    struct moment_range {
        int64_t first, last;
    } *ranges; /* owned; ascending, with a gap between any two */
    size_t count;
};

void moments_deinit(struct moments *m);
/* Both do nothing if `first` is above `last`. */
void moments_add(struct moments *m, int64_t first, int64_t last);
void moments_remove(struct moments *m, int64_t first, int64_t last);
void moments_add_all(struct moments *m, const struct moments *more);
void moments_intersect(struct moments *m, const struct moments *other);
/* The set's nearest moment at or before `moment`, and at or after it; -1: there is none. */
int64_t moments_before(const struct moments *m, int64_t moment);
int64_t moments_after(const struct moments *m, int64_t moment);
static inline bool moments_have(const struct moments *m, int64_t moment) {
    return moments_after(m, moment) == moment;
}
/* The first moment of the range that is still growing, or MOMENT_LAST. */
int64_t moments_unbroken_since(const struct moments *m);

/* The text is "100-160 200-". Parsing adds to the set, and stops at a malformed range. */
void moments_print(const struct moments *m, struct buf *out);
void moments_parse(struct moments *m, struct slice text);

/* Reads a span such as 90s, 15m, 6h, 1d or 1h30m, of at most SPAN_MAX_S. */
bool span_parse(struct slice text, int64_t *seconds);
/* Returns 0 for NULL, and for text that is not a span. */
int64_t span_seconds(const char *text);
struct span_text {
    char text[32];
};
struct span_text span_text(int64_t seconds); /* in that form; "0s" for less than a second */

#endif
