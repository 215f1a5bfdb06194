/* Reads keys, fields and paths for a pipeline: from the index where it has the value, and otherwise from the
 * key. */
#ifndef TORC_SEARCH_RUN_SOURCE_H
#define TORC_SEARCH_RUN_SOURCE_H

#include "common/search/source.h"
#include "server/search/query/scorer.h"
#include "server/types/json/document.h"

struct search_index_source {
    struct search_source source;
    struct search_query *query;       /* borrowed; of FT.HYBRID, the text query */
    struct search_scorer *scorer;     /* borrowed: that of the query which is pushing */
    struct search_pipeline *pipeline; /* borrowed: the one that reads, and grants memory */
    uint64_t first_version;           /* of the index */
    struct search_source_property *properties;
    uint32_t property_count, payload;
    struct buf text;
    struct search_arena payload_scratch;
    struct search_highlights *highlights;

    /* The document that was last read in this slice. */
    uint32_t document;
    const struct entry *entry;
    struct json_value root;
    struct json_scratch *json_scratch;
};

/* `s` must be zero. Here and later, an error goes to the query. */
void search_source_init(struct search_index_source *s, struct search_scorer *scorer);
void search_source_deinit(struct search_index_source *s);

static inline void search_source_begin_slice(struct search_index_source *s) {
    s->document = SEARCH_NO_DOCUMENT;
}

/* A match's `document`: its number, below the count of changes to the index before its push. */
static inline uint64_t search_source_handle(const struct search_index_source *s, uint32_t document) {
    return (s->query->index->version - s->first_version) << 32 | document;
}

/* Empty if it has none. Valid until the next call. */
struct slice search_source_payload(struct search_index_source *s, uint32_t document);

#endif
