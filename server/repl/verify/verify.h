/* The hash trees with which `torc-ctl verify` compares replicas with their primary. verify.c describes them.
 */
#ifndef TORC_REPL_VERIFY_H
#define TORC_REPL_VERIFY_H

#include "server/persist/persist.h"
#include "server/repl/core/repl_stream.h"

#define VERIFY_MARKER "torc-verify "

struct verify_run;

enum verify_result { VERIFY_NONE, VERIFY_EQUAL, VERIFY_DIFFERS, VERIFY_FAILED, VERIFY_RESULTS };

struct verify {
    struct persist *persist; /* borrowed, as is the stream */
    struct repl_stream *stream;
    struct verify_run *run; /* owned; the latest one, or NULL */
    /* What torc-ctl has recorded about this server's data. */
    enum verify_result result;
    int64_t result_us, differing_keys;
    int64_t valid_s; /* the next verification is due within this time; 0: none is scheduled */
};

/* Whether a run can begin now. */
bool verify_can_begin(const struct verify *v);
/* Begins the run that the argument of a marker describes, at the applied offset. It ends the previous run. */
void verify_begin(struct verify *v, struct slice marker);
/* Makes the marker of a new run, which lists the keys of `leaves`. Returns false if these are no leaves. */
bool verify_make_marker(const struct verify *v, struct slice leaves, struct buf *out);
/* Ends the run, if it is still hashing. */
void verify_abort(struct verify *v, const char *reason);
/* Call each turn while there is a run. It gives way to work that is more urgent. */
void verify_turn(struct verify *v, bool sync_waits);
void verify_deinit(struct verify *v);

/* These reply to VERIFY STATUS, LEAVES, KEYS and RECORD. */
void verify_reply_status(struct verify *v, struct call *call);
void verify_reply_leaves(struct verify *v, struct call *call);
void verify_reply_keys(struct verify *v, struct call *call);
void verify_record(struct verify *v, struct call *call);
/* Appends the fields of INFO replication. */
void verify_write_info(const struct verify *v, struct buf *out);

#endif
