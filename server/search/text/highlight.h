/* HIGHLIGHT and SUMMARIZE. The text is split into words again, so the index needs no byte offsets. */
#ifndef TORC_SEARCH_HIGHLIGHT_H
#define TORC_SEARCH_HIGHLIGHT_H

#include "common/base/buf.h"

#define SEARCH_WORD_OTHER (-1)
#define SEARCH_WORD_STOP  (-2)

struct search_highlighter {
    /* The number of the query's term that a folded word matches, or one of the two values above. */
    int (*classify)(void *arg, struct slice word);
    void *arg;
    struct slice open_tag, close_tag; /* empty without HIGHLIGHT */
    bool summarizes;
    uint32_t fragment_count, fragment_words; /* FRAGS and LEN */
    struct slice separator;
    bool is_chinese;
    bool (*has_room)(void *arg, size_t bytes); /* for all its buffers together; may be NULL */
};

/* Appends the result. False: it would be more than 16 MiB longer than the text or has no room, and `out` has
 * only a part. */
bool search_highlight(const struct search_highlighter *h, struct slice text, struct buf *out);

#endif
