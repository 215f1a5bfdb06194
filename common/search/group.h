/* The stage of GROUPBY. */
#ifndef TORC_SEARCH_GROUP_H
#define TORC_SEARCH_GROUP_H

#include "common/search/stages.h"

#define SEARCH_GROUP_MAP_BITS 9

struct search_group_stage {
    struct search_stage stage;
    const struct search_step *step;
    uint32_t *key_columns; /* of the input, for each of the step's fields */
    struct search_reducer_columns {
        uint32_t value, by;
    } *reducer_columns;
    struct search_value *key_values; /* space for those of one row */
    bool input_is_sorted;
    struct search_layout layout; /* of the output; it begins with the fields, then the reducers */

    struct search_reducer_context context;
    struct search_map
        *by_key[1 << SEARCH_GROUP_MAP_BITS]; /* many maps, so that most look-ups take one step */
    struct search_group *groups;             /* a list of those that have not been passed on */
    struct search_group *received;           /* the group that a shard's items belong to */
    uint64_t count, rows_seen;
    bool is_draining;
    size_t settled, reducer, item; /* the progress within the first group of the list */
};

void search_group_stage_init(struct search_group_stage *grouping, struct search_flow *flow);
/* Merges one record that a shard's stage has sent. */
void search_group_stage_receive(struct search_flow *flow, struct search_group_stage *grouping,
                                struct fields *in);

#endif
