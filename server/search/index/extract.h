/* Reads what a schema indexes from a hash or a JSON document, and checks it. */
#ifndef TORC_SEARCH_EXTRACT_H
#define TORC_SEARCH_EXTRACT_H

#include "common/search/value.h"
#include "server/search/schema/schema.h"
#include "server/value/entry.h"

/* Strings for TEXT and TAG, numbers for NUMERIC, codes of points as numbers for GEO. VECTOR has one string
 * with all of its vectors. */
struct search_field_values {
    struct search_value *items;
    uint32_t count;
    bool is_present; /* a JSON null or empty array is present, but has no values */
};

struct search_extractor {
    const struct search_schema *schema;
    int default_language;
    struct search_locator *locators; /* of the fields, the language, the score and the filter's properties */
    uint32_t locator_count;
    struct search_arena arena;

    /* The result, which borrows from the entry until search_extractor_clear. */
    struct search_field_values *fields;
    int language;
    float score;
    int64_t valid_until_ms; /* the first deadline of a hash field that was read; INT64_MAX: none */
    uint32_t failed_field;
    struct buf error;
};

enum search_extraction { SEARCH_EXTRACTED, SEARCH_FILTERED_OUT, SEARCH_EXTRACTION_FAILED };

void search_extractor_init(struct search_extractor *x, const struct search_schema *schema);
void search_extractor_deinit(struct search_extractor *x);
bool search_extractor_reads_type(const struct search_extractor *x, const struct entry *e);
enum search_extraction search_extract(struct search_extractor *x, const struct entry *e, int64_t now_ms);
void search_extractor_clear(struct search_extractor *x);

/* As `read` of struct vector_index_conf. It leaves the result of search_extract alone. */
const void *search_extract_vector(const struct search_extractor *x, const struct entry *e, uint32_t field,
                                  uint32_t position, void *buffer);

#endif
