/* Reads NUMERIC and GEO fields, by value or by document. Use the first for a selective condition, and the
 * second to test the candidates of another one, or where a single call would take too long. */
#ifndef TORC_SEARCH_NUMBERS_H
#define TORC_SEARCH_NUMBERS_H

#include "server/search/index/index.h"

/* Both bounds are included. */
struct search_range {
    double min, max;
};
struct search_circle {
    double longitude, latitude, radius_m;
};

/* How many values the fill would visit, at about a nanosecond each: at least the number of matches. */
size_t search_range_count(const struct search_index *index, uint32_t field, struct search_range range);
/* Sets the bit of each matching document, visible or not. `bits` has room for the table's `end`. */
void search_range_fill(const struct search_index *index, uint32_t field, struct search_range range,
                       uint64_t *bits);
/* Whether any value of this visible document matches. */
bool search_range_has(const struct search_index *index, uint32_t field, struct search_range range,
                      uint32_t document);

/* The same for points, at about 50 nanoseconds each. */
size_t search_circle_count(const struct search_index *index, uint32_t field,
                           const struct search_circle *circle);
void search_circle_fill(const struct search_index *index, uint32_t field, const struct search_circle *circle,
                        uint64_t *bits);
bool search_circle_has(const struct search_index *index, uint32_t field, const struct search_circle *circle,
                       uint32_t document);

/* The first value of a NUMERIC field that is indexed or SORTABLE. False: the document has none. */
bool search_number_of(const struct search_index *index, uint32_t field, uint32_t document, double *number);

#endif
