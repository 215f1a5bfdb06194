/* The contents of a search index: the keys of one database, as one schema sees them.
 *
 * A query prepares the index at the start of each slice, and then reads documents.h, terms.h and
 * numbers.h. Their pointers and readers are valid while `version` stays the same. */
#ifndef TORC_SEARCH_INDEX_H
#define TORC_SEARCH_INDEX_H

#include "common/base/budget.h"
#include "common/base/buf.h"
#include "common/base/list.h"
#include "server/search/index/documents.h"

struct entry;
struct keyspace;
struct search_schema;

/* Keeps all indexes of a server up to date. It listens to the change feed only while there is an index. */
struct search_indexer;
/* While `*loading` (borrowed) is true, an empty index leaves new keys to its build. */
struct search_indexer *search_indexer_create(struct keyspace *ks, const bool *loading);
void search_indexer_destroy(struct search_indexer **indexer); /* after its indexes */
/* Background work: building, linking vectors, freeing. */
bool search_indexer_has_work(const struct search_indexer *indexer);
/* Whether all of that waits for values on disk, or for room for them. */
bool search_indexer_waits(const struct search_indexer *indexer);
void search_indexer_step(struct search_indexer *indexer, struct budget *budget);
bool search_indexer_is_building(const struct search_indexer *indexer); /* temporary indexes do not count */
/* The number of indexes that still read existing keys or link their vectors, and their mean progress. */
size_t search_indexer_unready(const struct search_indexer *indexer, double *progress);
struct search_stemmers *search_indexer_stemmers(struct search_indexer *indexer);
struct search_skips *search_indexer_skips(struct search_indexer *indexer);

struct search_failures {
    uint64_t count;
    struct buf last_error, last_key;
};

/* Read-only outside this folder. */
struct search_index {
    struct search_indexer *indexer;
    const struct search_schema *schema;
    struct keyspace *keyspace;
    int db;
    uint64_t version; /* grows with each change */
    /* Grows when keys are replaced in bulk or slots change. A query that began before must start again. */
    uint64_t generation;
    /* Likewise, but not for slots without documents. It lags behind while the index is sweeping. */
    uint64_t listing_generation;
    struct search_documents *documents; /* within `contents` */
    struct search_contents *contents;
    struct search_failures failures, *field_failures;
    uint64_t indexing_cycles;
    struct search_upkeep *upkeep;
    struct link link;
};

/* The schema is borrowed until search_index_destroy. Existing keys are indexed in slices. */
struct search_index *search_index_create(struct search_indexer *indexer, const struct search_schema *schema,
                                         int db);
/* Right after that: leaves the existing keys out. */
void search_index_skip_scan(struct search_index *index);
/* The contents are freed in the background. */
void search_index_destroy(struct search_index **index);

/* Continues the build, and hides what is due or in a hidden slot. True: the visible documents and all
 * statistics are exact at the keyspace's time. False: the budget is spent. NULL is an unlimited budget. */
bool search_index_prepare(struct search_index *index, struct budget *budget);
/* The same. Inside EXEC or a script that could not wait for values on disk, they are read at once. */
bool search_index_prepare_for_query(struct search_index *index, struct budget *budget);
/* Makes it also load the dictionary of a query's language, if that has one. */
void search_index_expect_language(struct search_index *index, struct slice language);
bool search_index_awaits_disk(const struct search_index *index); /* for values of its keys */
/* Whether it does, or its build may yet meet such values. False while one of them cannot be read. */
bool search_index_needs_disk(const struct search_index *index);
/* NULL, or the error for its queries while one of those cannot be read. */
const char *search_index_disk_error(const struct search_index *index);
bool search_index_awaits_dictionary(const struct search_index *index);
/* NULL, or the error for its queries if a library is missing. */
const char *search_index_library_error(const struct search_index *index);
bool search_index_is_building(const struct search_index *index);
/* Slots have changed, and search_index_prepare has yet to visit some documents. */
bool search_index_is_sweeping(const struct search_index *index);
double search_index_progress(const struct search_index *index); /* of the build, 0 to 1 */
/* Moves all but the vectors out of slabs that are being evacuated, until the budget (decreased) is spent. The
 * cursor starts as 0. True: it is through. */
bool search_index_compact(struct search_index *index, uint32_t *cursor, size_t *budget);

bool search_index_is_stop_word(const struct search_index *index, struct slice folded);
/* SEARCH_NO_DOCUMENT unless the key is a visible document. */
uint32_t search_index_find(const struct search_index *index, struct slice key);
/* The hash or JSON value of a document. Read a hash with hash_fields.h, which leaves out due fields. */
const struct entry *search_index_entry(const struct search_index *index, uint32_t document);
/* Fields are numbered by their position in the schema. This may hold documents that are not visible. */
struct vector_index *search_index_vectors(const struct search_index *index, uint32_t field);
const struct search_pairs *search_index_shape_order(const struct search_index *index, uint32_t field);
/* The first value of a SORTABLE text or tag field, in lower case unless it is UNF. False: it has none. */
bool search_index_sort_text(const struct search_index *index, uint32_t field, uint32_t document,
                            struct slice *text);

struct search_index_stats {
    uint64_t terms, records, positions, position_bytes, blocks;
    uint64_t unlinked_vectors, restored_vectors; /* not yet in their graph; linked from a saved one */
    /* `total_bytes` is the sum of the others. */
    size_t total_bytes, document_bytes, term_bytes, number_bytes, sortable_bytes, vector_bytes, shape_bytes;
};
struct search_index_stats search_index_stats(const struct search_index *index);

#endif
