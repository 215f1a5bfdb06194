/* The moments that the history of a data set can rebuild, from the INFO of its servers. The sentinels, the
 * live view and torc-ctl all decide it here.
 *
 *      a shard has the moments of any member on its primary's timeline
 *      the data set has the moments that all shards have */
#ifndef TORC_BACKUP_HISTORY_REACH_H
#define TORC_BACKUP_HISTORY_REACH_H

#include "common/backup/moments.h"
#include "common/health/findings.h"

#define HISTORY_REMOVAL_TEXT                                                                                 \
    "A removed shard takes its history along, so 'backup --as-of' then has no earlier moment."

struct record;

/* Adds the moments of the member with `info`, unless it may have writes that the shard has dropped. */
void history_member_moments(struct slice primary, struct slice info, struct moments *out);

/* A zero-initialised struct has no shards. */
struct history_reach {
    struct moments moments;
    unsigned shards;
    int64_t window_s, clock_s; /* the largest of any primary; 0: history is off */
    int64_t began_s;           /* the earliest of any primary */
    bool is_short;             /* a shard has kept less than it should have by now */
};

/* `moments` are those of the shard's members. `record` may be NULL. */
void history_reach_add(struct history_reach *r, struct slice primary, const struct moments *moments,
                       const struct record *record);
/* Says how far back the history reaches, unless it is off. `subject` is a phrase such as "the shards", and
 * `group` may be NULL. Frees the moments. */
void history_reach_report(struct history_reach *r, const char *subject, const char *group,
                          struct findings *out);
/* Reports a damaged file of one server. `subject` is its address, or a phrase. */
void history_report_damage(struct slice info, const char *subject, const char *group, struct findings *out);
/* Reports the reach of the history, and damaged files, for a server without sentinels. */
void history_reach_of_server(struct slice info, struct findings *out);

#endif
