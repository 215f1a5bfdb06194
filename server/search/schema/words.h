/* A list of byte strings in one text: `<length>:<bytes>` for each. */
#ifndef TORC_SEARCH_SCHEMA_WORDS_H
#define TORC_SEARCH_SCHEMA_WORDS_H

#include "common/base/buf.h"

void search_words_put(struct buf *list, struct slice word);
/* Both take something off the front of `list`, and return false if it is not there. */
bool search_words_take(struct slice *list, struct slice *word);
bool search_words_take_number(struct slice *list, uint64_t *number); /* bare digits */
/* Appends a struct slice for each word. False: the list is malformed. */
bool search_words_split(struct slice list, struct buf *slices);

#endif
