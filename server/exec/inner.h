/* Commands that are run by another command, namely by a script.
 *
 *      handler ─► exec_inner_begin ─► (prepare ─► the handler's own checks ─► run)* ─► exec_inner_end
 *
 * Together they form one write unit, like the commands of an EXEC. They run in a session that has no
 * connection. The reply to the outer command waits until everything they wrote or read is as durable as
 * promised. */
#ifndef TORC_EXEC_INNER_H
#define TORC_EXEC_INNER_H

#include "common/base/buf.h"
#include "server/exec/exec.h"

struct exec_inner {
    struct exec *exec;
    struct call *outer;
    struct session *session; /* of the inner commands */
    bool unit;               /* this struct began the write unit and must end it */
    uint64_t journal_before, stream_before;
    uint64_t cycles, cycles_began;
    struct buf written; /* written keys (length, bytes); only collected while a promise is active */
    bool wrote_any;     /* a write command named no keys, so any key may have changed */
};

/* `outer` is the running command. All arguments are borrowed until exec_inner_end. */
void exec_inner_begin(struct exec_inner *in, struct exec *x, struct call *outer, struct session *session);
/* Fills in `call` from argv. Its spec is NULL for an unknown command, and the container's spec for an unknown
 * subcommand. argv and `call` must stay valid until the command has run. */
void exec_inner_prepare(struct exec_inner *in, struct call *call, const struct slice *argv, int argc);
/* Runs the call without any checks. The reply goes to the inner session. */
void exec_inner_run(struct exec_inner *in, struct call *call);
/* Counts a call that was rejected with the error `code` and will not run. */
void exec_inner_refused(struct exec_inner *in, const struct call *call, const char *code);
void exec_inner_end(struct exec_inner *in);

/* The same for the work of a transaction across shards, which no request is waiting for. `waits` collects the
 * positions that its replies would wait for. */
void exec_inner_begin_own(struct exec_inner *in, struct exec *x, struct call *outer, struct session *waits);
/* For a command that is resolved already. It runs in `s` as a part of an EXEC would. */
void exec_prepare_queued(struct exec *x, struct call *call, struct session *s,
                         const struct command_spec *spec, const struct slice *argv, int argc);
/* Notes a key that was written without a command, or by a script. */
void exec_inner_wrote(struct exec_inner *in, struct slice key);
/* Also serves the blocked commands whose keys have become ready. */
void exec_inner_end_own(struct exec_inner *in);
/* Counts the request of such a transaction when it is answered, and offers it to the slow log with all the
 * time that it took. Its commands were counted where they ran, so of the requests that ran, only EXEC adds a
 * call. */
void exec_count_taken_over(struct exec *x, struct call *call, int64_t took_us, bool rejected);
/* Makes the replies of `to` wait for everything that those of `from` would have waited for. */
void exec_transfer_waits(struct session *from, struct session *to);

#endif
