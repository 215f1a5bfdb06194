/* Finds the texts within a Levenshtein distance of a pattern, among texts in byte order. */
#ifndef TORC_DS_FUZZY_H
#define TORC_DS_FUZZY_H

#include "common/base/buf.h"

#define FUZZY_DISTANCE_MAX 4

struct fuzzy {
    uint32_t *pattern; /* its characters */
    size_t length;
    unsigned distance_max;
    bool is_prefix; /* a text matches if any of its prefixes does */
    bool is_valid_utf8;
    unsigned distance;  /* after FUZZY_MATCH */
    struct buf skip_to; /* after FUZZY_SKIP */
};

enum fuzzy_result {
    FUZZY_MATCH,
    FUZZY_MISS,
    FUZZY_SKIP, /* no later text below `skip_to` matches either */
    FUZZY_END,  /* no later text matches either */
};

void fuzzy_init(struct fuzzy *f, struct slice pattern, unsigned distance_max, bool is_prefix);
void fuzzy_deinit(struct fuzzy *f);
enum fuzzy_result fuzzy_test(struct fuzzy *f, struct slice text);

#endif
