/* A snapshot of a deployment for `torc-ctl status`: the record, one sentinel's view of the servers, and a
 * list of problems. */
#ifndef TORC_CTL_VIEW_H
#define TORC_CTL_VIEW_H

#include "common/record/record.h"
#include "sentinel/health/findings.h"
#include "utils/ctl_link.h"

struct member_view {
    bool primary, down, away;
    int64_t lag_bytes; /* for a reachable replica: the difference of the last reported offsets */
};

struct view {
    struct record record;
    struct buf text;             /* the record as text */
    struct member_view *members; /* owned; members of all groups, in the record's order */
    bool *sentinel_down;         /* owned; in the record's order */
    struct findings findings;
};

/* Queries the sentinel that `l` is connected to. On failure, returns false and sets l->why. */
bool view_fetch(struct view *v, struct ctl_link *l);
/* Adds the findings to a fetched view. It waits for a probe round, which takes up to a second. */
bool view_check(struct view *v, struct ctl_link *l);
void view_deinit(struct view *v);
void view_print(const struct view *v, struct buf *out);
void view_print_json(const struct view *v, struct buf *out);

#endif
