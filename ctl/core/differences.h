/* Asks servers for their safeguards (common/health/safeguards.h) and compares them as `check` does, before
 * the sentinels know these servers or before they get data. */
#ifndef TORC_CTL_DIFFERENCES_H
#define TORC_CTL_DIFFERENCES_H

#include "common/health/safeguards.h"
#include "ctl/core/ctl.h"

/* All borrowed. The flags are those of struct compared_group. */
struct listed_group {
    const char *name;
    const char *members; /* "host:port,host:port": the primary first */
    bool is_reserved, is_joining;
};

/* Appends the members of a recorded group as such a list. */
void differences_list_members(const struct record_group *g, struct buf *out);
/* Adds the findings about the members of `g`, and about `g` beside the shard `model` unless that is NULL. A
 * member that cannot be compared in full gets a notice. */
void differences_find(const struct ctl *c, const struct listed_group *g, const struct listed_group *model,
                      struct findings *out);
/* Prints the findings, and frees them. */
void differences_report(const struct ctl *c, struct findings *found);

#endif
