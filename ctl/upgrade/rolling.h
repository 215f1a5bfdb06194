/* Restarts processes of a deployment one at a time, so that clients of the proxy get no error. Each process
 * starts the program that is installed at its path, and reads its configuration file again.
 *
 *      rolling_open ─► rolling_prepare ─► ctl_confirm ─► rolling_run ─► rolling_close
 *
 *      the sentinels ─► for each group: replicas, handover, former primary, handover back ─► the proxies
 *
 * The deployment must be healthy before and after each step. Nothing is stored, and every state in between is
 * a working one. Functions that return false have called ctl_error. */
#ifndef TORC_CTL_UPGRADE_ROLLING_H
#define TORC_CTL_UPGRADE_ROLLING_H

#include "ctl/upgrade/health_gate.h"
#include "ctl/upgrade/remote.h"

struct rolling {
    /* Set by the caller, who zeroes the rest. */
    struct ctl *ctl; /* borrowed; its link is connected to a sentinel */
    struct resp_credentials
        proxy_login;          /* borrowed; by default the deployment file's, or else the servers' */
    bool accepts_problems;    /* those that `check` shows at the start, if all processes work */
    bool accepts_downtime;    /* of a group that has no replica to spare */
    bool accepts_risks;       /* those of a server's verdict */
    bool accepts_less_memory; /* a successor that cannot hold the data */
    bool accepts_by_hand;     /* the operator restarts a process that cannot restart itself */
    const char *release;      /* what each process must run afterwards; NULL: any */
    int64_t timeout_s;        /* for a step without progress; 0: ten minutes */

    struct remote *all; /* owned: the record's sentinels, its servers by group, then the proxies */
    unsigned count;
    struct health_gate gate;
};

#define ROLLING_FOR(p, r) for (struct remote *p = (r)->all; p < (r)->all + (r)->count; p++)

/* Waits briefly for a healthy deployment, connects to all its processes, and keeps other long operations
 * away. It selects the processes at these addresses, which are "host:port" as the record has them, or else
 * proxies. Until rolling_prepare, the caller may change each process's `is_selected`. Call rolling_close
 * either way. */
bool rolling_open(struct rolling *r, const struct texts *addresses);
/* Refuses what would lose data or is not accepted, and otherwise describes the steps. Changes nothing. */
bool rolling_prepare(struct rolling *r);
/* Stops at the first problem. */
bool rolling_run(struct rolling *r);
void rolling_close(struct rolling *r);

/* Why a restart of this member interrupts clients, as words that follow the group's name, or NULL. `link` is
 * connected to the member. */
const char *rolling_downtime_reason(struct ctl_link *link, const struct record_group *g,
                                    const struct record_member *m);

#endif
