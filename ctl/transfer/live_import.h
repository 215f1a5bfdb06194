/* The course of an import from running servers:
 *
 *      empty the target ─► copy ─► follow ─► "cutover" ─► catch up ─► compare ─► no writes for a while ─► finish
 *             ▲                     │  ▲──────────────── the source still gets writes ───────┘
 *             └─ a stream cannot be continued
 *
 * All functions that return false have called ctl_error. */
#ifndef TORC_CTL_LIVE_IMPORT_H
#define TORC_CTL_LIVE_IMPORT_H

#include "ctl/transfer/follower.h"
#include "ctl/transfer/requests.h"
#include "ctl/transfer/scanner.h"

#define LIVE_IMPORT_QUIET_AUTO (-1)

/* The owner sets the first four members, and zeroes the rest. */
struct live_import {
    bool scans, no_follow, no_compare;
    int64_t quiet_us; /* the time without writes that a cutover demands; 0: it accepts writes */

    struct target *target; /* borrowed, as is the next */
    struct source *source;
    struct follower follower; /* unless it scans */
    struct scanner scanner;   /* if it scans */
    struct requests requests;
    enum request_kind request; /* that is not carried out yet */
    bool has_finished;         /* the target is saved, and has lost its mark */
    char write_seen[200];      /* during the latest cutover; "": none */
};

/* Checks what can be checked before the operator is asked, and tells the limits of the method. */
bool live_import_prepare(struct live_import *im, struct target *t, struct source *source);
/* Returns when the import is complete and reported. */
bool live_import_run(struct live_import *im);
void live_import_close(struct live_import *im);

#endif
