/* The last words of `torc-ctl up`, once clients are served: "Ready", or what is still due. */
#ifndef TORC_CTL_UP_REPORT_H
#define TORC_CTL_UP_REPORT_H

#include "ctl/core/view.h"
#include "ctl/deployment/machine.h"

struct up_report { /* everything is borrowed */
    struct machine *machine;
    const struct view *view;            /* with its findings */
    const struct layout_process *proxy; /* of this machine, or NULL */
    bool is_all_cores;
    bool is_first_start; /* this machine had not seen the deployment before */
    bool may_wait, is_last_step;
    bool lacks_memory;   /* a primary refuses writes, or a replica here cannot hold its data */
    bool lacks_record;   /* a sentinel of this machine has an outdated record */
    bool awaits_server;  /* one of this machine is not ready to take over for another reason */
    int64_t deadline_us; /* of --timeout, or 0 */
};

/* Returns false, having printed nothing, if it `may_wait` for a difference that may end by itself, or
 * if it `awaits_server`. In that case, the last step still prints what is due. */
bool up_report(const struct up_report *r);

/* --- up_import.c --- */

/* Offers to import the files that a Redis has left in the working directory or the deployment's folder. The
 * deployment must be empty. Returns false if an import has failed. */
bool up_offer_import(struct machine *m, bool may_ask);

#endif
