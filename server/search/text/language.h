/* Languages and their Snowball stemmers. A language has its number in RediSearch's files. */
#ifndef TORC_SEARCH_LANGUAGE_H
#define TORC_SEARCH_LANGUAGE_H

#include "common/base/slice.h"

#define SEARCH_LANGUAGE_ENGLISH 0
#define SEARCH_LANGUAGE_CHINESE 4 /* has no stemmer, and its texts are not split into words */
#define SEARCH_LANGUAGE_COUNT   29
#define SEARCH_STEM_BYTES_MIN   4 /* shorter words of a document are not stemmed */

int search_language_find(struct slice name); /* in any case; -1: unknown */
const char *search_language_name(int language);

/* Zero-initialised is valid. Each stemmer is made at its first use. */
struct search_stemmers {
    struct sb_stemmer *by_language[SEARCH_LANGUAGE_COUNT];
};
void search_stemmers_deinit(struct search_stemmers *stemmers);
/* The stem of a folded word, which may be the word itself. Valid until the next call. */
struct slice search_stem(struct search_stemmers *stemmers, int language, struct slice word);

#endif
