/* What a deployment looks like: the record, what a sentinel sees of its servers, and what is wrong with it.
 */
#ifndef TORC_CTL_VIEW_H
#define TORC_CTL_VIEW_H

#include "common/record/record.h"
#include "utils/ctl_link.h"

struct member_view {
    bool primary, down, away;
    int64_t lag_bytes; /* of a replica that answers, by what it and its primary said last */
};

struct view {
    struct record record;
    struct buf text;             /* of the record */
    struct member_view *members; /* owned; of all groups, in the record's order */
    bool *sentinel_down;         /* owned; in the record's order */
    struct buf problems;         /* lines */
    unsigned problem_count;
};

/* Asks the sentinel that `l` is connected to. False: l->why. */
bool view_fetch(struct view *v, struct ctl_link *l);
void view_deinit(struct view *v);
void view_print(const struct view *v, struct buf *out);
void view_print_json(const struct view *v, struct buf *out);

#endif
