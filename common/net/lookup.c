/* A lookup is one io job. It runs in the lane for name resolution, so a slow resolver never delays disk
 * jobs. */
#include "common/net/lookup.h"
#include "common/base/panic.h"

static void work(struct io_job *job) {
    struct lookup *l = LIST_OWNER(job, struct lookup, job);
    l->error = io_addr_resolve(&l->found, l->host, l->port);
}

static void worked(struct io_job *job) {
    struct lookup *l = LIST_OWNER(job, struct lookup, job);
    must(l->busy);
    l->busy = false;
    l->done(l);
}

void lookup_start(struct io *io, struct lookup *l, void (*done)(struct lookup *l)) {
    must(!l->busy);
    l->busy = true;
    l->done = done;
    l->since_us = io_now_us(io);
    io_job_submit(io, &l->job, IO_LANE_NAMES, work, worked);
}
