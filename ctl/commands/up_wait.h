/* The state of `torc-ctl up`, and how it waits until clients are served. */
#ifndef TORC_CTL_UP_WAIT_H
#define TORC_CTL_UP_WAIT_H

#include "ctl/core/takeover_wait.h"
#include "ctl/deployment/applied_files.h"
#include "ctl/deployment/existence.h"

enum step { STEP_FAILED, STEP_DONE, STEP_WAITS_FOR_OTHERS, STEP_WAITS };

struct up {
    struct ctl *c;
    struct machine machine;
    struct layout first;  /* without a record */
    struct layout layout; /* with the last record that is known */
    struct existence found;
    struct applied_files applied; /* of the record that was found */
    uint64_t followed_version;    /* of a majority's record to which the processes were adjusted, or 0 */
    struct buf note;              /* the path of a note that the deployment has existed; empty: none */
    struct buf waits_for;         /* what the last step has waited for, as a sentence */
    bool has_started;             /* the processes of `layout` */
    bool is_last_step;            /* before the timeout */
    bool awaits_servers;          /* the shards serve, but this machine's servers are not ready */
    bool leaves_creation;         /* its last settings have failed, and are left to `apply` */
    bool stays;                   /* `up` stays in the foreground */
    bool is_all_cores, is_lost, resets_passwords;
    int64_t began_ms, serving_since_us;
    /* Of the servers that load, sync or build indexes: */
    struct takeover_seen progress, others_progress; /* on this machine, and on any */
    int64_t progress_ms, told_ms;                   /* when either last changed, and was last shown */
    int64_t deadline_us;                            /* of --timeout, or 0 */
};

/* Says what it waits for, whenever that changes. Returns `step`. */
__attribute__((format(printf, 3, 4))) enum step up_waits(struct up *u, enum step step, const char *format,
                                                         ...);
enum step up_wait_for_missing(struct up *u);
enum step up_wait_for_majority(struct up *u);
/* The step for a deployment whose sentinels have a majority. It is done once it has printed the report. */
enum step up_await_service(struct up *u);
/* Returns the exit code. `timeout_ms` 0: none was given. */
int up_step_until_done(struct up *u, enum step (*take_step)(struct up *), int64_t timeout_ms);

#endif
