/* Random requests for keys of all common types. Their replies depend on nothing but the data and the time. */
#ifndef TORC_TESTS_SIM_DISK_WORKLOAD_H
#define TORC_TESTS_SIM_DISK_WORKLOAD_H

#include "common/base/buf.h"
#include "common/base/rng.h"

#define WORKLOAD_DATABASES 3
#define SHORT_TTL_MS_MAX   2000 /* all other deadlines lie beyond the end of a world */

struct workload {
    bool reads_fail;  /* so no request asks for an encoding, which a repair may change */
    bool writes_fail; /* so a transaction has no scripts, which could fail alone */
    /* Includes the requests that cannot wait for their values: SORT by patterns in a transaction or script,
     * and a script with undeclared keys in a transaction that cannot be repeated. */
    bool may_block;
};

/* Appends a pipeline: a line for each request, with one space between words. */
void workload_write_batch(struct buf *out, struct rng *rng, struct workload workload);
/* Appends a pipeline that creates the keys of this number, in this database. False: there are none. */
bool workload_write_keys(struct buf *out, struct rng *rng, unsigned number, unsigned db);

#define WORDS_MAX 16
/* Returns the number of a line's words. */
int workload_split(struct slice line, struct slice argv[WORDS_MAX]);

#endif
