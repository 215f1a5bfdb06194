/* Finds the terms of an index. With INDEXEMPTY, an empty text or tag is the empty term. Synonyms are not
 * indexed. */
#ifndef TORC_SEARCH_TERMS_H
#define TORC_SEARCH_TERMS_H

#include "server/search/index/dictionary.h"
#include "server/search/index/index.h"

/* NULL: absent. Texts and patterns must be folded already. */
const struct search_term *search_terms_find(const struct search_index *index, int dictionary,
                                            struct slice text);

enum search_pattern {
    SEARCH_PATTERN_PREFIX,
    SEARCH_PATTERN_SUFFIX,
    SEARCH_PATTERN_INFIX,
    SEARCH_PATTERN_WILDCARD, /* with ?, * and backslash escapes */
    SEARCH_PATTERN_FUZZY,    /* within a Levenshtein distance */
};

/* Set the first four members and zero the rest. It stays valid across writes. */
struct search_expansion {
    int dictionary;
    enum search_pattern kind;
    struct slice pattern; /* borrowed */
    unsigned distance;    /* at most 4 */
    struct buf resume_at;
};
/* False stops the expansion. */
typedef bool search_term_visit(void *arg, const struct search_term *term);
/* Visits the matching terms that have a visible document, in byte order. False: the budget (NULL: unlimited)
 * is spent, and the next call continues. */
bool search_terms_expand(const struct search_index *index, struct search_expansion *expansion,
                         struct budget *budget, search_term_visit *visit, void *arg);
/* Lets an expansion that was stopped at this term continue behind it. */
void search_expansion_resume_after(struct search_expansion *expansion, struct slice term);
void search_expansion_deinit(struct search_expansion *expansion);

#endif
