/* A snapshot of a deployment for `torc-ctl status`: the record, one sentinel's view of the servers, and a
 * list of problems. */
#ifndef TORC_CTL_VIEW_H
#define TORC_CTL_VIEW_H

#include "common/base/json.h"
#include "common/health/findings.h"
#include "common/health/proxy_list.h"
#include "common/health/takeover.h"
#include "common/sites/site_status.h"
#include "ctl/core/link.h"
#include "ctl/core/plan_status.h"

struct member_view {
    bool primary, away;
    bool known;         /* the sentinel has described it; otherwise the fields below are unset */
    bool down;          /* it does not answer */
    bool syncs;         /* a full sync is in progress */
    char condition[48]; /* what else keeps it from working, in words; "": nothing */
    int64_t lag_bytes;  /* the difference of the last reported offsets; -1 unless it is a linked replica */
    int64_t offset;
    bool may_be_promoted; /* a replica whose priority is not 0 */
    char run_id[RECORD_ID_LEN + 1];
    /* From takeover_observe: */
    struct takeover takeover;
    bool is_connected; /* its primary lists it, which it also does for one that is too busy to answer */
};

struct view {
    struct record record;
    struct buf text;             /* the record as text */
    struct member_view *members; /* owned; members of all groups, in the record's order */
    bool *sentinel_down;         /* owned; in the order of standby_any_sentinel */
    bool sentinels_known;        /* the sentinel has described the others */
    bool is_no_sentinel;         /* why view_fetch has failed: the process is not a Torc sentinel */
    struct findings findings;
    struct plan_status plan;
    struct site_statuses sites;
    struct proxy_list proxies; /* from view_list_proxies */
};

/* Gets the record from the sentinel that `l` is connected to. On failure, returns false and sets l->why. */
bool view_fetch(struct view *v, struct ctl_link *l);
/* Adds the findings and the observed states to a fetched view. It waits for a probe round, which takes up to
 * a second. */
bool view_check(struct view *v, struct ctl_link *l);
/* Adds only the observed states, without waiting. */
bool view_observe(struct view *v, struct ctl_link *l);
/* Adds the proxies that are connected to the sentinel. On failure, returns false and sets l->why. */
bool view_list_proxies(struct view *v, struct ctl_link *l);
/* The observed states of a group's members, in the record's order. */
struct member_view *view_members(const struct view *v, const struct record_group *g);
void view_deinit(struct view *v);
void view_print(const struct view *v, struct buf *out);
void view_print_json(const struct view *v); /* to standard output */

/* Adds -f to the commands in fixes (advice.h). Call it after adding findings to those of view_check. */
void view_complete_fixes(struct findings *found);
/* The end of each of the two reports. */
void view_print_findings(const struct findings *found, struct buf *out);
void view_write_findings(struct json *j, const struct findings *found);

#endif
