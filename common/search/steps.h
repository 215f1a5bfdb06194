/* The steps of a request as they were written: with names, which plan.c turns into columns. */
#ifndef TORC_SEARCH_STEPS_H
#define TORC_SEARCH_STEPS_H

#include "common/search/args.h"
#include "common/search/reducers.h"

#define SEARCH_SORT_KEYS_MAX 8
#define SEARCH_UNLIMITED     ((uint64_t)INT64_MAX)

struct search_step_field {
    struct slice path, name; /* equal, unless AS renames it */
    bool descending;
};

struct search_step {
    enum search_step_kind {
        SEARCH_STEP_LOAD,
        SEARCH_STEP_APPLY,
        SEARCH_STEP_FILTER,
        SEARCH_STEP_GROUP,
        SEARCH_STEP_ARRANGE, /* SORTBY, LIMIT or both */
    } kind;
    struct search_step_field *fields; /* to load, to group by or to sort by */
    size_t field_count;
    bool loads_all;
    struct search_expr *expr;
    struct slice alias; /* of APPLY */
    struct search_reducer *reducers;
    size_t reducer_count;
    bool has_limit;
    uint64_t offset, limit;
};

/* Each parses what follows its keyword into `step`. */
bool search_step_parse_load(struct search_args *args, struct search_step *step);
bool search_step_parse_return(struct search_args *args, struct search_step *step);
bool search_step_parse_expression(struct search_args *args, struct search_step *step);
bool search_step_parse_group(struct search_args *args, struct search_step *step);
bool search_step_parse_sort(struct search_args *args, struct search_step *step);
bool search_step_parse_single_sort(struct search_args *args, struct search_step *step); /* of FT.SEARCH */
bool search_step_parse_limit(struct search_args *args, struct search_step *step);

#endif
