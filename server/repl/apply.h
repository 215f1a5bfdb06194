/* Runs the stream of a primary: commands are cut out of the backlog and run in batches, like those of
 * clients.
 *
 *      backlog ─ taken ─► input ─► requests ─► exec_batch ─► applied: behind the last whole transaction */
#ifndef TORC_REPL_APPLY_H
#define TORC_REPL_APPLY_H

#include "common/base/log.h"
#include "common/resp/resp_parser.h"
#include "server/exec/exec.h"
#include "server/persist/persist.h"
#include "server/repl/repl_stream.h"

struct apply_parts {
    struct logger *log;
    struct exec *exec;
    struct keyspace *keyspace;
    struct persist *persist;
    struct repl_stream *stream;
    struct resp_pool *pool;
    const int *error_behavior; /* enum repl_error_behavior, of a replica that nobody else writes to */
    const bool *read_only;
};

struct apply {
    struct apply_parts parts; /* all borrowed */
    struct session session;
    struct resp_parser parser;
    struct resp_arena arena;
    struct buf input; /* of the backlog, [at, len) not yet run */
    size_t at;
    uint64_t taken;  /* of the stream: where `input` ends */
    bool starved;    /* what is there holds no whole command */
    bool broken;     /* it is no stream of commands */
    bool ack_wanted; /* REPLCONF GETACK came */
    bool renamed;    /* the stream has another name from `applied` on */
    uint64_t errors;
};

void apply_init(struct apply *a, const struct apply_parts *parts);
void apply_deinit(struct apply *a);
/* Begins at feed->applied, with the database that the stream has selected there. */
void apply_begin(struct apply *a);
/* Forgets what is not whole: the connection it came by is gone. */
void apply_end(struct apply *a);
/* Runs what is there, for at most about so long. */
void apply_run(struct apply *a, int64_t budget_us);
static inline bool apply_has_work(const struct apply *a) {
    bool waits = a->broken || exec_is_paused(a->parts.exec);
    return !waits && (!a->starved || a->taken != a->parts.stream->backlog.end);
}

#endif
