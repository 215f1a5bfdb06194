/* Keys that were read in one place, while another server decides which keys to evict.
 *
 *      a replica's reads ───────────────────┐            ┌─► its primary (server/repl/use_reports.h)
 *      reads of a pool's first copy ────────┼─► use log ─┤
 *      reads that the hot-key cache serves ─┘            └─► TOUCH (proxy/clients/routing/use_reports.h)
 *
 * The log has one record for each key, with the number of its reads. Its owner sends and clears it
 * periodically. A full log takes no further keys, which bounds both its memory and the receiver's work.
 *
 *      │ database (4) │ reads (4) │ length (4) │ key │ …         little-endian; replicas send these bytes */
#ifndef TORC_METRICS_USE_LOG_H
#define TORC_METRICS_USE_LOG_H

#include "common/base/buf.h"

#define USE_LOG_KEYS_MAX  4096
#define USE_LOG_BYTES_MAX ((size_t)256 << 10)
#define USE_LOG_PERIOD_US 100000

struct use {
    struct slice key; /* borrowed */
    uint32_t db, reads;
};

/* Zero-initialised is valid. */
struct use_log {
    struct buf records;
    uint32_t *index; /* owned; open addressing: a record's offset plus 1, or 0. NULL while the log is empty */
    unsigned count;  /* of records */
    uint64_t dropped; /* reads that found the log full; use_log_clear keeps this */
};

/* `hash` is any seeded hash of the key. Returns true if the use has got a new record. */
bool use_log_add(struct use_log *log, struct use use, uint64_t hash);
/* Empties the log, and frees its memory. */
void use_log_clear(struct use_log *log);
/* Takes the first record off *records, which may come from the network. False: no whole one is left. */
bool use_log_next(struct slice *records, struct use *use);

#endif
