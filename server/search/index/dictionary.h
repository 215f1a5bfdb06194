/* The terms of an index, by number and in the byte order of each dictionary. */
#ifndef TORC_SEARCH_DICTIONARY_H
#define TORC_SEARCH_DICTIONARY_H

#include "server/search/index/postings.h"

struct search_term {
    struct search_postings postings;
    uint32_t visible_count; /* the document frequency */
    uint32_t len;
    int16_t dictionary;
    char text[];
};

static inline struct slice search_term_text(const struct search_term *term) {
    return (struct slice){term->text, term->len};
}

#endif
