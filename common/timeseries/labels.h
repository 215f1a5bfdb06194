/* A list of texts in one run of bytes, each behind its length of four bytes. Labels are such a list, in
 * which names and values alternate. */
#ifndef TORC_TIMESERIES_LABELS_H
#define TORC_TIMESERIES_LABELS_H

#include "common/base/buf.h"
#include <stdint.h>

static inline void ts_texts_put(struct buf *list, struct slice text) {
    buf_append(list, &(uint32_t){(uint32_t)text.len}, sizeof(uint32_t));
    buf_append_slice(list, text);
}

/* Takes the first text off the list. False at its end, or if it is damaged. */
static inline bool ts_texts_next(struct slice *list, struct slice *text) {
    uint32_t len;
    if (list->len < sizeof(len)) return false;
    memcpy(&len, list->ptr, sizeof(len));
    if (len > list->len - sizeof(len)) return false;
    *text = (struct slice){list->ptr + sizeof(len), len};
    *list = (struct slice){text->ptr + len, list->len - sizeof(len) - len};
    return true;
}

static inline size_t ts_texts_count(struct slice list) {
    size_t count = 0;
    for (struct slice text; ts_texts_next(&list, &text);)
        count++;
    return count;
}

#define TS_LABELS_FOR(name, value, labels)                                                                   \
    for (struct slice name, value, rest_ = (labels);                                                         \
         ts_texts_next(&rest_, &(name)) && ts_texts_next(&rest_, &(value));)

/* Empty if there is no such label. */
static inline struct slice ts_label(struct slice labels, struct slice wanted) {
    TS_LABELS_FOR(name, value, labels) {
        if (slice_eq(name, wanted)) return value;
    }
    return (struct slice){0};
}

#endif
