/* The search of a vector set for the elements that are most similar to a vector. */
#ifndef TORC_TYPES_VECTORSET_SIMILAR_H
#define TORC_TYPES_VECTORSET_SIMILAR_H

#include "server/types/vectorset/filter.h"
#include "server/types/vectorset/vectorset.h"

struct vectorset_query {
    const struct vectorset *set;
    struct vectorset_element *vector;
    size_t count;  /* at least 1 */
    size_t effort; /* the width of the beam, if it is more than `count` */
    double distance_max;
    struct vectorset_filter *filter; /* optional */
    size_t filter_effort;            /* with a filter: the most elements whose neighbours are visited */
    bool is_exact;
};

/* Returns an array (the caller's) with the nearest first, and ties in the order of their names. */
struct candidates vectorset_similar(struct vectorset_query *query);

#endif
