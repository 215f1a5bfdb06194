/* Splits texts into words and tags, and folds their case, by RediSearch's rules. */
#ifndef TORC_SEARCH_TOKENIZER_H
#define TORC_SEARCH_TOKENIZER_H

#include "common/base/buf.h"

#define SEARCH_TAG_BYTES_MAX 4096 /* a longer tag of a field with a separator is cut */

bool search_is_separator(char c);

struct search_word {
    struct slice raw;    /* within the text */
    struct slice folded; /* without escapes and control characters; never empty */
};
/* Takes the next word off `text`, stop words included. `folded` is in the text or in `scratch`, which is
 * overwritten. False: no word is left. */
bool search_next_word(struct slice *text, struct buf *scratch, struct search_word *word);

/* Takes the next tag off `text`, without the spaces around it. It may be empty. False: none is left, which a
 * NULL pointer in `text` stands for. */
bool search_next_tag(struct slice *text, char separator, struct slice *tag);

#endif
