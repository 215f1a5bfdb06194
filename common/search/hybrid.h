/* The clauses that only FT.HYBRID has: SEARCH, VSIM and COMBINE. */
#ifndef TORC_SEARCH_HYBRID_H
#define TORC_SEARCH_HYBRID_H

#include "common/search/args.h"

/* The parameter that holds a vector which VSIM got directly. */
#define SEARCH_HYBRID_VECTOR_PARAM "__hybrid_vector"

struct search_fusion {
    struct slice text_query, scorer, text_alias;

    struct slice field, vector, filter, vector_alias;
    bool vector_is_param;
    int64_t nearest;                /* K; 0: a range */
    int64_t ef_runtime, batch_size; /* 0: not given */
    const char *policy;
    double radius, epsilon;

    bool linear;
    double constant, alpha, beta;
    int64_t window;
    struct slice alias;
};

/* Parses SEARCH and VSIM, and sets the defaults of COMBINE. */
bool search_hybrid_parse_queries(struct search_args *args, struct search_fusion *fusion);
bool search_hybrid_parse_combine(struct search_args *args, struct search_fusion *fusion);

/* The number of documents that the vector query contributes at most. */
static inline int64_t search_hybrid_vector_window(const struct search_fusion *fusion) {
    return fusion->nearest && fusion->nearest < fusion->window ? fusion->nearest : fusion->window;
}
/* VSIM as a query of dialect 2. */
struct slice search_hybrid_vector_query(const struct search_fusion *fusion, struct search_arena *arena);

#endif
