/* Runs one query, and pushes its matches into a pipeline. */
#ifndef TORC_SEARCH_RUN_SCAN_H
#define TORC_SEARCH_RUN_SCAN_H

#include "common/search/pipeline.h"
#include "server/search/run/source.h"
#include "server/vector/candidates.h"

struct search_scan {
    struct search_query query;
    struct search_scorer scorer;
    /* Set by the caller, and borrowed: */
    struct search_index_source *source;
    struct search_pipeline *pipeline;
    const struct query_rights *user; /* for this slice; NULL: may read all keys */
    enum search_leg leg;
    bool may_wait; /* the caller polls and clears the query's `awaited` before the next step */

    enum { SCAN_RANGES, SCAN_DOCUMENTS, SCAN_OFFERS, SCAN_NEIGHBOURS, SCAN_DONE } phase;
    uint64_t planned_version, seen_version; /* of the index */
    uint64_t next_check;                    /* of the budget, as the query's work */
    size_t ranges_done;
    uint32_t next_document;
    struct buf candidates; /* the documents that pass a KNN filter */
    size_t candidates_max;
    size_t spare_neighbours; /* that were added to the k of KNN */
    /* Of the candidates of a large filter, in their order. Testing each hit again would cost k times its
     * size. */
    struct buf scores;
    struct number_set probed, passed; /* by a KNN filter, which is asked for each vector of a JSON document */
    bool has_offered;                 /* KNN considers only those */
    uint64_t matches;
    double score; /* of the match that is being pushed */
};

void search_scan_deinit(struct search_scan *scan);
/* After the expansion. */
void search_scan_plan(struct search_scan *scan);
/* Makes it push all matches again. */
void search_scan_restart(struct search_scan *scan);
/* True: it is done, or the query or the pipeline has failed. The index may change between calls. */
bool search_scan_step(struct search_scan *scan, struct budget *budget);
/* In place of the steps: pushes a visible document that matched at this version of the index, if it still
 * does, with the `score` that the caller has set. False: the query or the pipeline has failed. */
bool search_scan_push_again(struct search_scan *scan, uint32_t document, uint64_t matched_version);
size_t search_scan_memory(const struct search_scan *scan);

#endif
