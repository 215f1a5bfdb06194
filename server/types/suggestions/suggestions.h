/* A suggestion dictionary: strings with scores and payloads, found by a prefix in any case. Functions that
 * change it take its entry and return where it is now. What is read is borrowed until the next change. */
#ifndef TORC_TYPES_SUGGESTIONS_H
#define TORC_TYPES_SUGGESTIONS_H

#include "common/base/buf.h"
#include "server/value/value.h"

#define SUGGESTION_CHARS_MAX 255
#define SUGGESTIONS_READ_MAX 200000 /* by one search */

struct suggestion {
    struct slice text;
    struct slice payload; /* empty: none */
    float score;          /* never NaN */
};

/* Whether it has 1 to SUGGESTION_CHARS_MAX characters, and no zero byte. */
bool suggestion_text_is_valid(struct slice text);
/* Of a member of the sorted set in which the dictionary is stored. */
struct suggestion suggestion_of_member(struct slice member);

struct entry *suggestions_create(struct slice key, const struct value_rules *rules);
size_t suggestions_count(const struct entry *e);
bool suggestions_find(const struct entry *e, struct slice text, struct suggestion *found);
/* Adds or replaces it. Its text must be valid, and it may borrow from the dictionary. */
struct entry *suggestions_put(struct entry *e, struct suggestion suggestion, const struct value_rules *rules);
/* The text must be there. */
struct entry *suggestions_remove(struct entry *e, struct slice text);

/* Fills the empty `best` with up to `count` struct suggestion, in descending order of their scores for this
 * prefix. With `is_fuzzy`, the prefix may have one wrong, missing or extra character. False: it would read
 * too many. */
bool suggestions_search(const struct entry *e, struct slice prefix, bool is_fuzzy, size_t count,
                        struct buf *best);

#endif
