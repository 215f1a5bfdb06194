/* Where a write has changed a document, and what that means for the matches of a path. */
#ifndef TORC_JSON_DELTA_H
#define TORC_JSON_DELTA_H

#include "server/types/json/path.h"

#define JSON_LONG_ELEMENTS 32 /* an index reads a shorter array whole */

/* A run of an array's elements was replaced by another. Either may be empty. */
struct json_splice {
    size_t depth; /* of the array; the delta's first indexes lead to it */
    size_t start, added_count;
    struct buf removed; /* the former elements, one after the other */
};

/* Nothing has changed outside the value that the indexes lead to, one for each level. */
struct json_delta {
    const uint32_t *indexes;
    size_t depth;
    struct slice member; /* if its pointer is set: the object has only gained or lost this member */
    const struct json_splice *splice; /* the same change as a splice, or NULL */
    const struct json_path *path;     /* of the write, which has changed, added or removed only its matches */
};

enum json_effect { JSON_EFFECT_ANY, JSON_EFFECT_NONE, JSON_EFFECT_SPLICED };

/* An array in whose elements all matches of a path lie. If the path ends there, the elements count as
 * matches. */
struct json_elements {
    struct json_value array;
    bool have_single_matches; /* at most one each */
    const struct json_path *path;
    uint32_t step; /* that selects the elements */
};

/* `root` is the changed document. SPLICED: `out` is the array of the splice. */
enum json_effect json_delta_effect(const struct json_delta *delta, const struct json_path *path,
                                   struct json_value root, struct json_elements *out);
/* As json_path_visit, for the matches within a present or former element. */
bool json_elements_visit(const struct json_elements *elements, struct json_value element,
                         json_match_visit *visit, void *arg);

#endif
