/* Reads what a schema indexes from a hash or a JSON document, and checks it. */
#ifndef TORC_SEARCH_EXTRACT_H
#define TORC_SEARCH_EXTRACT_H

#include "common/search/value.h"
#include "server/search/schema/schema.h"
#include "server/types/json/delta.h"
#include "server/value/entry.h"

/* search_extract_vector walks to a vector, so the index copies a field that has more. No splice takes a field
 * past this count. */
#define SEARCH_WALKED_VECTORS_MAX 128

/* Some values of a long field were replaced. */
struct search_splice {
    uint32_t start; /* among the field's values; 0 for tags, whose order does not matter */
    uint32_t removed_count;
    struct search_value *removed; /* not of VECTOR */
    struct search_value *first;   /* of a SORTABLE field, its first value now */
};

/* Strings for TEXT and TAG, numbers for NUMERIC, codes of points as numbers for GEO. The strings of VECTOR
 * are adjacent. */
struct search_field_values {
    struct search_value *items;
    uint32_t count;
    bool is_present;         /* a JSON null or empty array is present, but has no values */
    bool is_long;            /* a JSON field with so many values that its document gets an outline */
    bool is_edited;          /* it was spliced, even if it had to be read whole */
    enum json_effect effect; /* ANY: `items` has all values. NONE: none. SPLICED: the new ones */
    const struct search_splice *splice; /* only with SPLICED */
    uint64_t text_hash;                 /* of GEOSHAPE, if the extractor has `documents` */
};

#define SEARCH_TERM_PARTS 3 /* see term_store.c */

/* What the index remembers of a document with a long field, so that a write need not read that field. */
struct search_outline {
    uint32_t cell_header; /* see documents.h */
    int language;
    struct search_field_outline {
        uint32_t count; /* of its values */
        bool is_present, is_long;
    } fields[];
};

struct search_extractor {
    const struct search_schema *schema;
    int default_language;
    struct search_locator *locators; /* of the fields, the language, the score and the filter's properties */
    uint32_t locator_count;
    struct search_arena arena;
    bool lacks_library; /* keys may have failed for that reason */
    /* Optional: the key's document, or SEARCH_NO_DOCUMENT. The result borrows its unchanged shapes. */
    const struct search_documents *documents;
    uint32_t document;

    /* The result, which borrows from the entry until search_extractor_clear. */
    struct search_field_values *fields;
    struct json_value root;
    int language;
    float score;
    int64_t valid_until_ms; /* the first deadline of a hash field that was read; INT64_MAX: none */
    uint32_t failed_field;
    struct buf error;
};

enum search_extraction {
    SEARCH_EXTRACTED,
    SEARCH_FILTERED_OUT,
    SEARCH_EXTRACTION_FAILED,
    SEARCH_POSTPONED, /* until the Chinese dictionary is loaded */
};

#define SEARCH_BAD_SHAPE "Error indexing geoshape: %s"

void search_extractor_init(struct search_extractor *x, const struct search_schema *schema);
void search_extractor_deinit(struct search_extractor *x);
bool search_extractor_reads_type(const struct search_extractor *x, const struct entry *e);
const struct json_path *search_extractor_path(const struct search_extractor *x, uint32_t field);
/* With an outline of the document before a delta, fields are read only as far as they have changed. */
enum search_extraction search_extract(struct search_extractor *x, const struct entry *e, int64_t now_ms,
                                      const struct search_outline *outline, const struct json_delta *delta);
/* Reads all values of such a field after all. False: the extraction has failed. */
bool search_extract_whole(struct search_extractor *x, const struct search_field *field);
void search_extractor_clear(struct search_extractor *x);

/* As `read` of struct vector_index_conf. It leaves the result of search_extract alone. */
const void *search_extract_vector(const struct search_extractor *x, const struct entry *e, uint32_t field,
                                  uint32_t position, void *buffer);

#endif
