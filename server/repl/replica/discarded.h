/* Saves a managed replica's data before a full sync discards writes that its new primary lacks.
 *
 * The data goes into an ordinary snapshot in `dir`, named discarded-<member id>-<Unix time in ms>.rdb,
 * whether or not the server has persistence. Only the newest discarded-data-files of them are kept. */
#ifndef TORC_REPL_DISCARDED_H
#define TORC_REPL_DISCARDED_H

#include "common/io/io_job.h"
#include "server/persist/persist.h"
#include "server/repl/core/membership.h"
#include "server/repl/core/repl_stream.h"

#define DISCARDED_NAME_MAX 48

/* All borrowed. */
struct discarded_parts {
    struct persist *persist;
    const struct repl_stream *stream;
    const struct repl_membership *membership;
    const int *files_max; /* discarded-data-files */
};

struct discarded_scan;

struct discarded {
    struct discarded_parts parts;
    bool wanted;      /* the data must not be replaced before it has been saved */
    bool failing;     /* `wanted`, and the last attempt failed */
    bool cancelled;   /* the request of the latest attempt was withdrawn, so its failure is no error */
    int64_t retry_us; /* no attempt starts before this time */
    struct snapshot *snapshot;     /* under way, or NULL */
    char name[DISCARDED_NAME_MAX]; /* of the latest attempt */
    /* The stream position of the data that is being saved, or else of the data that was last saved. */
    char id[STREAM_ID_LEN + 1];
    uint64_t offset;
    /* The files in the folder, as of the last scan. */
    unsigned file_count;
    struct buf newest_path;
    struct discarded_scan *scan; /* under way, or NULL */
    bool scan_due, prune_due, stopping;
};

void discarded_init(struct discarded *d, const struct discarded_parts *parts);
void discarded_deinit(struct discarded *d);
/* Asks for the present data to be saved, unless it has been or the option is 0. */
void discarded_request(struct discarded *d);
/* Withdraws the request, because the data is not going to be replaced. */
void discarded_cancel(struct discarded *d);
/* Starts a requested snapshot as soon as no other one is running. */
void discarded_turn(struct discarded *d);
void discarded_cron(struct discarded *d); /* each second */
bool discarded_stop(struct discarded *d); /* call until it returns true */
/* Appends the fields of INFO replication. */
void discarded_write_info(const struct discarded *d, struct buf *out);

#endif
