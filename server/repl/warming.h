/* Keeps the values that are read at the primary in a replica's memory, so that a failover finds them there.
 *
 *      replica ── REPLCONF hot-keys <idle seconds> <database> <cursor> ──► primary: scans a few thousand keys
 *              ◄─ its reads so far, the next database and cursor, and the keys in its memory that were used lately
 *
 * The replica counts those uses as its own, and fetches the values that are then warm enough. Only a replica
 * with values on disk asks, on a connection of its own. So the stream and its offsets do not change, other
 * replicas get nothing, and the primary keeps no state and does nothing more for a read. */
#ifndef TORC_REPL_WARMING_H
#define TORC_REPL_WARMING_H

#include "server/repl/use_reports.h"

struct warming {
    struct use_reports *uses;   /* borrowed, with its uplink */
    struct resp_pool *pool;     /* borrowed */
    struct resp_client *client; /* owned; NULL while this server does not ask */
    struct link closing;
    struct io_timer timer;
    int64_t link_us;  /* when the link to the primary that is asked came up */
    int64_t retry_us; /* no connection to it before this time */
    int64_t asked_us; /* of the open request or connection; 0: there is none */
    /* A round goes once through the primary's keys. */
    uint64_t db, cursor;
    int64_t round_us, previous_round_us; /* when they began; 0: there was none */
    int64_t round_reads;                 /* the primary's, at that time */
    int64_t due_us;                      /* of the next request */
    struct buf hints;                    /* records as in a use log */
    size_t hints_at;
    struct fetch_claim values;
    uint64_t taken; /* hints */
};

void warming_init(struct warming *w, struct use_reports *uses, struct resp_pool *pool);
void warming_cron(struct warming *w); /* each second */
/* Call until it returns true: its connection may still be closing. */
bool warming_stop(struct warming *w);

/* Replies to REPLCONF hot-keys. */
void warming_reply(const struct warming *w, struct call *call);

#endif
