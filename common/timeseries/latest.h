/* LATEST in a query by label, when the source of a compacted series is on another shard. All shards then get
 * the query again, with a list of pairs (labels.h) and a word behind TS_PARTIAL:
 *
 *      query                   ─► its results, or an array of one list: the destinations and sources it lacks
 *      query, those, _OPEN     ─► for the sources that it has: the destination, and the open sample or nothing
 *      query, those, _GIVEN    ─► as at first
 *
 * New series could come forever, so the last round has _ALL_GIVEN, and takes their buckets as not open yet.
 */
#ifndef TORC_TIMESERIES_LATEST_H
#define TORC_TIMESERIES_LATEST_H

#include "common/base/buf.h"

#define TS_OPEN      "_OPEN"
#define TS_GIVEN     "_GIVEN"
#define TS_ALL_GIVEN "_ALL_GIVEN"

/* Zero-initialised before the first round. */
struct ts_latest {
    unsigned round; /* the odd ones ask for open samples */
    bool has_failed;
    struct buf lacking, given;
};

/* Takes one shard's reply of this round. */
void ts_latest_add(struct ts_latest *l, struct slice reply);
/* Returns true, with the two further words, if the shards must be asked again. They are valid until the next
 * ts_latest_add. */
bool ts_latest_next(struct ts_latest *l, struct slice words[2]);
void ts_latest_deinit(struct ts_latest *l);

#endif
