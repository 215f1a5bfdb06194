/* Holds a rolling restart back until the deployment is healthy: every sentinel answers, every server works,
 * and `torc-ctl check` has no problem to show, apart from those that were accepted at the start. Functions
 * that return false have called ctl_error. */
#ifndef TORC_CTL_UPGRADE_HEALTH_GATE_H
#define TORC_CTL_UPGRADE_HEALTH_GATE_H

#include "ctl/core/ctl.h"
#include "ctl/core/view.h"

struct health_gate {          /* zeroed at first */
    struct view view;         /* the latest one */
    struct findings accepted; /* the problems of the start */
};

/* The first wait. If only problems are in the way, `accepts_problems` names and accepts them. */
bool health_gate_open(struct health_gate *g, struct ctl *c, bool accepts_problems, int64_t timeout_s);
bool health_gate_wait(struct health_gate *g, struct ctl *c, int64_t timeout_s);
/* Fetches only the view's record again. */
bool health_gate_fetch_record(struct health_gate *g, struct ctl *c);
void health_gate_deinit(struct health_gate *g);

#endif
