/* Makes this server's batches for a cursor (common/search/stream.h), as the sink of a pipeline.
 *
 *      without a listing:   scan ─► pipeline ─► positions ─► listing
 *      then:                listing ─► pipeline ─► rows ─► batch */
#ifndef TORC_SEARCH_RUN_BATCH_H
#define TORC_SEARCH_RUN_BATCH_H

#include "common/search/stream.h"
#include "server/search/run/listing.h"
#include "server/search/run/scan.h"

struct search_batch {
    struct search_sink sink; /* wants fields once the listing is complete */
    struct search_listings *listings;
    struct search_scan *scan;
    struct search_listing *listing; /* owned */
    struct slice position;          /* of the document that is being pushed */
    size_t bytes_max;
    struct buf bytes;
};

/* Both are borrowed. */
struct search_batch *search_batch_create(struct search_listings *listings, struct search_scan *scan);
/* A complete listing is kept until its cursor has not been read for `idle_ms`. */
void search_batch_destroy(struct search_batch **batch, int64_t now_ms, int64_t idle_ms);

/* After the scan's plan. False: there is no usable listing, so the scan must run to its end first. */
bool search_batch_find_listing(struct search_batch *batch, uint64_t name,
                               struct search_batch_request request);
void search_batch_start(struct search_batch *batch, struct search_batch_request request, uint64_t digest);
/* True: `bytes` is complete, or the query or the pipeline has failed. The index may change between calls. */
bool search_batch_step(struct search_batch *batch, struct budget *budget);

#endif
