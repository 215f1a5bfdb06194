/* The reply of FT.SPELLCHECK, made from one part for each shard. A single server has one part. */
#ifndef TORC_SEARCH_SPELLING_H
#define TORC_SEARCH_SPELLING_H

#include "common/base/buf.h"

struct resp_writer;

/* The numbers are part of the wire form. */
enum search_spelling_kind {
    SEARCH_SPELLING_DOCUMENTS,  /* their count; the text is empty */
    SEARCH_SPELLING_TERM,       /* of the query; the count is not 0 if it needs no correction */
    SEARCH_SPELLING_SUGGESTION, /* for the term, with the count of documents that have it */
};

/* Appends a record about the query's term with that number. Counts of equal records are added up. */
void search_spelling_add(struct buf *part, enum search_spelling_kind kind, uint32_t term, struct slice text,
                         uint32_t count);
/* False: a part is malformed, and nothing was written. */
bool search_spelling_reply(struct resp_writer *w, const struct slice *parts, size_t count);

#endif
