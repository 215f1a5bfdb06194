/* Everything that an index has derived from the keys. A flush replaces it as a whole. Private to this folder.
 */
#ifndef TORC_SEARCH_CONTENTS_H
#define TORC_SEARCH_CONTENTS_H

#include "common/base/budget.h"
#include "server/keyspace/database.h"
#include "server/search/index/term_store.h"

struct search_field_contents {
    struct search_contents *contents;
    struct search_pairs order;    /* of NUMERIC, GEO and GEOSHAPE */
    struct vector_index *vectors; /* of VECTOR */
};

/* What the cell of a SORTABLE text or tag field points to. */
struct search_sort_text {
    uint32_t cell_header; /* see documents.h */
    uint32_t len;
    char bytes[];
};

struct search_contents {
    const struct search_schema *schema; /* one reference */
    const struct database *db;
    size_t prefix_len; /* of the bytes that all keys begin with */
    struct search_extractor extractor;
    struct search_documents documents;
    struct search_term_store terms;
    struct search_pairs deadlines; /* after which a document must be read again */
    int64_t document_bytes, term_bytes, number_bytes, sortable_bytes; /* without documents.column_bytes */
    int64_t shape_bytes, vector_copy_bytes;
    bool needs_chinese; /* its dictionary is loaded before any other work */
    bool has_skipped;   /* skips.h */
    uint32_t freed_documents;
    size_t compact_at, compact_block; /* cursors within the part that is being compacted */
    struct link link;                 /* while it is being freed */
    struct search_field_contents fields[];
};

struct search_contents *search_contents_create(const struct search_schema *schema, const struct database *db,
                                               struct search_stemmers *stemmers);
/* Frees a part, or all if `budget` is NULL. True: nothing is left, and *contents is NULL. */
bool search_contents_destroy(struct search_contents **contents, struct budget *budget);

/* NULL if the key is gone, or has another type. */
const struct entry *search_contents_entry(const struct search_contents *c, uint32_t document);
/* Makes the key's document agree with `e`, which is NULL if the key is gone. False: the key cannot be
 * indexed, and the extractor has the reason. Clear the extractor afterwards. `delta` may be NULL. */
bool search_contents_update(struct search_contents *c, struct slice key, const struct entry *e,
                            const struct json_delta *delta, uint64_t version);
/* For a key whose value is unchanged. False: nothing was done, and it needs search_contents_update. */
bool search_contents_update_deadline(struct search_contents *c, const struct entry *e, uint64_t version);
void search_contents_remove(struct search_contents *c, uint32_t document);
/* Hides a document until its next update. */
void search_contents_set_absent(struct search_contents *c, uint32_t document);
/* Shows or hides a document as its slot requires. */
void search_contents_update_visibility(struct search_contents *c, uint32_t document);
/* A document whose deadline has passed, or SEARCH_NO_DOCUMENT. */
uint32_t search_contents_first_due(const struct search_contents *c);
/* As search_index_compact. */
bool search_contents_compact(struct search_contents *c, uint32_t *part, size_t *budget);

#endif
