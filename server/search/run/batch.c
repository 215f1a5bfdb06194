/* See batch.h. A listing's memory is the query's while it grows, and has its own share afterwards. */
#include "server/search/run/batch.h"
#include "common/base/mem.h"
#include "server/search/catalog/catalog.h"

static void take_row(struct search_sink *sink, struct slice order, struct slice key, struct slice fields) {
    struct search_batch *batch = (struct search_batch *)sink;
    if (sink->wants_fields) {
        /* It keeps its listed position, even if its sort keys have changed since. */
        search_batch_add(&batch->bytes, batch->position, key.len, fields);
        sink->bytes = batch->bytes.cap;
    } else {
        search_listing_add(batch->listing, batch->scan->query.index, order, key, batch->scan->score);
        sink->bytes = batch->listing->bytes;
    }
}

struct search_batch *search_batch_create(struct search_listings *listings, struct search_scan *scan) {
    struct search_batch *batch = mem_alloc(sizeof(*batch));
    *batch = (struct search_batch){.sink.take = take_row, .listings = listings, .scan = scan};
    return batch;
}

void search_batch_destroy(struct search_batch **batch, int64_t now_ms, int64_t idle_ms) {
    struct search_batch *b = *batch;
    if (b->sink.wants_fields) {
        b->listing->idle_ms = idle_ms;
        search_listings_keep(b->listings, &b->listing, now_ms);
    }
    search_listing_destroy(b->listings, &b->listing);
    buf_deinit(&b->bytes);
    mem_free_sized(b, sizeof(*b));
    *batch = NULL;
}

bool search_batch_find_listing(struct search_batch *batch, uint64_t name,
                               struct search_batch_request request) {
    const struct search_query *query = &batch->scan->query;
    struct search_listing *l = batch->listing = search_listings_take(batch->listings, name);
    batch->sink.wants_fields = l && !l->parcels && l->definition_id == query->definition->id &&
                               l->generation == query->index->listing_generation &&
                               slice_cmp(request.after, buf_slice(&l->start)) >= 0;
    if (batch->sink.wants_fields) return true;
    search_listing_destroy(batch->listings, &l);
    l = batch->listing = search_listing_create(request.after);
    l->name = name;
    l->has_scores = query->request->needs_scores;
    l->definition_id = query->definition->id;
    l->generation = query->index->listing_generation;
    l->version = batch->scan->planned_version;
    return false;
}

static void hold_listing(struct search_batch *batch) {
    working_hold(batch->listings->memory, &batch->listing->share, batch->listing->bytes);
}

void search_batch_start(struct search_batch *batch, struct search_batch_request request, uint64_t digest) {
    search_listing_seek(batch->listing, batch->scan->query.index, request.after);
    hold_listing(batch);
    const struct search_vector_clause *knn = batch->scan->query.knn;
    search_batch_begin(&batch->bytes, digest, batch->listing->total, knn ? knn->query.k : UINT64_MAX);
    batch->bytes_max = request.bytes;
    batch->sink.wants_fields = true;
    batch->sink.bytes = batch->bytes.cap;
}

static bool add_rows(struct search_batch *batch, struct budget *budget) {
    struct search_listing *l = batch->listing;
    struct search_scan *scan = batch->scan;
    const struct search_index *index = scan->query.index;
    uint64_t matched_version = search_pipeline_reads_terms(scan->pipeline) ? 0 : l->version;
    while (!search_listing_is_empty(l) && batch->bytes.len < batch->bytes_max) {
        size_t len_before = batch->bytes.len;
        uint32_t document = search_listing_first(l, index, &batch->position, &scan->score);
        if (document != SEARCH_NO_DOCUMENT && !search_scan_push_again(scan, document, matched_version))
            return true;
        search_listing_pass(l, index, batch->bytes.len != len_before);
        if (!budget_allows(budget)) return false;
    }
    search_batch_end(&batch->bytes, search_listing_is_empty(l), l->sums);
    return true;
}

bool search_batch_step(struct search_batch *batch, struct budget *budget) {
    bool is_done = add_rows(batch, budget);
    hold_listing(batch);
    return is_done;
}
