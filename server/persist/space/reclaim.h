/* BGSAVE RECLAIM [FORCE]: makes room on a full disk. The server deletes files that its memory supersedes, and
 * writes them anew. Without FORCE, one complete copy stays on disk all the time. */
#ifndef TORC_PERSIST_RECLAIM_H
#define TORC_PERSIST_RECLAIM_H

#include "common/acl/texts.h"
#include "common/io/io_job.h"
#include "server/module/module.h"

struct aof;

enum reclaim_stage { RECLAIM_IDLE, RECLAIM_WAITS, RECLAIM_DELETES, RECLAIM_REWRITES, RECLAIM_SAVES };

struct reclaim {
    struct aof *aof; /* borrowed */
    enum reclaim_stage stage;
    bool is_forced;
    bool rests_journal; /* the journal retries no failed write, which would take the freed space */
    const char *status; /* of the latest reclaim, for INFO; NULL: there was none */
    uint64_t successes; /* the rewrites or saves before this stage */
    uint64_t failures;  /* likewise */
    struct texts paths; /* the files that the job deletes */
    struct io_job job;
};

void reclaim_init(struct reclaim *r, struct aof *aof);
void reclaim_deinit(struct reclaim *r); /* waits for the job */

extern const struct module reclaim_module;

#endif
