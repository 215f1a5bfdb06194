/* The option `history`: stamps the journal, and keeps the earlier files of the append-only file.
 * commands.c gives those files to torc-ctl. */
#ifndef TORC_HISTORY_HISTORY_H
#define TORC_HISTORY_HISTORY_H

#include "common/acl/texts.h"
#include "server/coordination/migration/layout_log.h"
#include "server/history/retention.h"
#include "server/history/timelines.h"
#include "server/history/verifier.h"
#include "server/persist/aof/aof.h"
#include "server/persist/space/space_watch.h"

struct history_window {
    int64_t seconds; /* the option; 0: history is off */

    /* borrowed */
    struct aof *aof;
    struct guard *guard;
    struct layout_log *layout;
    struct space_watch *space;
    bool *comes_into_use;

    struct aof_keeper keeper;
    struct timelines timelines;
    /* The timelines of the data in the files. A full sync does not replace this list. */
    struct timeline_list filed;
    uint64_t filed_changes;
    int64_t seen_reset_s;
    bool owns_files; /* the server has written the append-only file since its start */
    bool was_off;    /* the option was 0 at some point of this turn */
    /* The files have a stamp with the floor `written_floor_s`. They have one with `next_floor_s` once the
     * journal is written up to `next_position`. */
    int64_t written_floor_s, next_floor_s;
    uint64_t next_position;
    int64_t applied_seconds;
    int64_t wall_lead_s; /* the wall clock minus the monotonic clock, in the previous turn */
    struct history_retention retention;
    struct history_verifier verifier;
    int64_t warned_lead_s;

    struct texts homes; /* the arguments of TRANSFER REBUILT */
    unsigned reads;     /* TRANSFER READ jobs that are running on a helper thread */
};

/* Set the borrowed members first. Returns false, and has logged why, if the server cannot start. */
bool history_window_start(struct history_window *h, const struct repl_stream *stream);
void history_window_deinit(struct history_window *h); /* waits for the reads */

/* Lets a primary prove that its files have all records up to now. */
void history_window_raise_floor(struct history_window *h);
void history_window_write_info(struct buf *out, void *window);

extern const struct command_binding history_bindings[]; /* module: the struct history_window */
extern const struct state_kind history_homes_state;     /* owner: the struct history_window */
extern const struct module history_module;

#endif
