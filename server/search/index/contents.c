/* An update compares the key's values with what the index holds, and changes only the difference. It never
 * needs the old value, so it is right whatever has happened to the key, and may be repeated. Only a delta
 * and an update of the deadline rely on the index having seen all earlier changes of the key.
 *
 * The columns of the document table are: one for each field, those of the term store, and the deadline. */
#include "server/search/index/contents.h"
#include "common/base/unicode.h"
#include "server/search/index/hash_fields.h"
#include "server/search/index/number_column.h"
#include "server/search/index/shape_column.h"
#include "server/search/shapes/relation.h"
#include "server/vector/vector_index.h"
#include <sys/param.h>

#define FREES_PER_STEP 64

/* What the cell of a VECTOR field points to; see SEARCH_WALKED_VECTORS_MAX. */
struct vector_copies {
    uint32_t cell_header, count; /* see documents.h */
    char bytes[];
};

/* Memory is attributed to a part by the difference of two readings. */
static int64_t read_meter(const struct search_contents *c) {
    return mem_account_current()->used - (int64_t)c->documents.column_bytes;
}

const struct entry *search_contents_entry(const struct search_contents *c, uint32_t document) {
    struct slice key = search_document_key(&c->documents, document);
    const struct entry *e = database_find(c->db, key, hash_slice(c->documents.secret, key)).entry;
    return e && !entry_is_cold(e) && search_extractor_reads_type(&c->extractor, e) ? e : NULL;
}

static const void *read_vector(void *owner, uint32_t document, uint32_t position, void *buffer) {
    const struct search_field_contents *field = owner;
    const struct search_contents *c = field->contents;
    bool exists = search_documents_next_used(&c->documents, document) == document;
    const struct entry *e = exists ? search_contents_entry(c, document) : NULL;
    if (e == NULL) return NULL;
    uint32_t number = (uint32_t)(field - c->fields);
    const struct vector_copies *copies = search_document_cell(&c->documents, document, number).pointer;
    if (copies == NULL) return search_extract_vector(&c->extractor, e, number, position, buffer);
    must(position < copies->count);
    return copies->bytes + position * vector_bytes(&c->schema->fields[number].space);
}

static size_t common_prefix_len(const struct search_schema *schema) {
    struct slice common = schema->prefixes[0];
    for (uint32_t i = 1; i < schema->prefix_count; i++) {
        size_t len = 0, end = MIN(common.len, schema->prefixes[i].len);
        while (len < end && common.ptr[len] == schema->prefixes[i].ptr[len])
            len++;
        common.len = len;
    }
    return common.len;
}

struct search_contents *search_contents_create(const struct search_schema *schema, const struct database *db,
                                               struct search_stemmers *stemmers) {
    int64_t before = mem_account_current()->used;
    struct search_contents *c = mem_zalloc(sizeof(*c) + schema->field_count * sizeof(c->fields[0]));
    c->schema = search_schema_retain(schema);
    c->db = db;
    c->prefix_len = common_prefix_len(schema);
    list_init(&c->link);
    search_extractor_init(&c->extractor, schema);
    c->needs_chinese = c->extractor.default_language == SEARCH_LANGUAGE_CHINESE;
    search_documents_init(&c->documents, &db->keyspace->secret,
                          schema->field_count + SEARCH_TERM_COLUMNS + 1);
    search_term_store_init(&c->terms, schema, &c->documents, stemmers);
    c->document_bytes = read_meter(c) - before;
    for (uint32_t i = 0; i < schema->field_count; i++) {
        const struct search_field *field = &schema->fields[i];
        if (field->type != SEARCH_FIELD_VECTOR) continue;
        struct vector_index_conf conf = {.space = field->space,
                                         .is_hnsw = field->is_hnsw,
                                         .m = field->m,
                                         .ef_construction = field->ef_construction,
                                         .read = read_vector,
                                         .owner = &c->fields[i],
                                         .prefers_nibbles =
                                             field->compression && field->compression->has_nibbles};
        c->fields[i].contents = c;
        c->fields[i].vectors = vector_index_create(&conf);
        vector_index_defer(c->fields[i].vectors);
    }
    return c;
}

/* True: nothing is left. */
static bool free_one(struct search_contents *c) {
    c->freed_documents = search_documents_next_used(&c->documents, c->freed_documents);
    if (c->freed_documents != SEARCH_NO_DOCUMENT) {
        search_documents_remove(&c->documents, c->freed_documents);
        return false;
    }
    for (uint32_t i = 0; i < c->schema->field_count; i++)
        if (search_pairs_drop_leaf(&c->fields[i].order)) return false;
    return !search_pairs_drop_leaf(&c->deadlines) && search_term_store_deinit_step(&c->terms);
}

bool search_contents_destroy(struct search_contents **contents, struct budget *budget) {
    struct search_contents *c = *contents;
    bool has_vectors = false;
    for (uint32_t i = 0; i < c->schema->field_count; i++)
        has_vectors |= c->fields[i].vectors && !vector_index_destroy(&c->fields[i].vectors, budget);
    if (has_vectors) return false;
    for (size_t count = 1; !free_one(c); count++)
        if (count % FREES_PER_STEP == 0 && budget && !budget_allows(budget)) return false;
    search_documents_deinit(&c->documents);
    search_extractor_deinit(&c->extractor);
    search_schema_release(&c->schema);
    list_remove(&c->link);
    mem_free(c);
    *contents = NULL;
    return true;
}

/* --- the parts of a document --- */

static void set_sort_text(struct search_contents *c, uint32_t document, const struct search_field *field,
                          struct search_field_values values) {
    search_document_set_cell(&c->documents, document, field->number, (union search_cell){0});
    if (values.count || values.splice) {
        struct slice text = search_value_slice(values.splice ? *values.splice->first : values.items[0]);
        struct buf folded = {0};
        if (!field->unnormalized && !field->case_sensitive) {
            unicode_append_lower(&folded, text);
            text = buf_slice(&folded);
        }
        struct search_sort_text *stored =
            search_document_grow_cell(&c->documents, document, field->number, sizeof(*stored) + text.len);
        stored->len = (uint32_t)text.len;
        memcpy(stored->bytes, text.ptr, text.len);
        buf_deinit(&folded);
    }
}

static void set_numbers(struct search_contents *c, uint32_t document, const struct search_field *field,
                        struct search_field_values values) {
    struct search_pairs *order = field->no_index ? NULL : &c->fields[field->number].order;
    if (values.splice)
        search_number_column_splice(&c->documents, field->number, order, document, values.splice->start,
                                    values.splice->removed_count, values.items, values.count);
    else
        search_number_column_set(&c->documents, field->number, order, document, values.items, values.count);
}

static void copy_vectors(struct search_contents *c, uint32_t document, const struct search_field *field,
                         struct search_field_values values) {
    size_t each = vector_bytes(&field->space),
           bits = vector_index_component_bits(c->fields[field->number].vectors);
    if (bits * field->space.dimensions == 8 * each) return; /* the graph has the exact vectors */
    const struct vector_copies *old = search_document_cell(&c->documents, document, field->number).pointer;
    if (values.splice && old == NULL) return;
    size_t count = old ? old->count : 0, removed = values.splice ? values.splice->removed_count : count;
    if (count - removed + values.count <= SEARCH_WALKED_VECTORS_MAX) {
        search_document_set_cell(&c->documents, document, field->number, (union search_cell){0});
        return;
    }
    struct search_cell_splice splice = {sizeof(*old), each, values.splice ? values.splice->start : 0, removed,
                                        values.count};
    void *room = search_document_splice_cell(&c->documents, document, field->number, splice);
    if (values.count) memcpy(room, values.items[0].bytes, values.count * each);
}

static void set_field(struct search_contents *c, uint32_t document, const struct search_field *field,
                      struct search_field_values values) {
    if (values.effect == JSON_EFFECT_NONE) return;
    struct search_field_contents *own = &c->fields[field->number];
    int64_t before = read_meter(c);
    switch (field->type) {
    case SEARCH_FIELD_TEXT:
    case SEARCH_FIELD_TAG:
        if (field->sortable) set_sort_text(c, document, field, values);
        c->sortable_bytes += read_meter(c) - before;
        break;
    case SEARCH_FIELD_NUMERIC:
    case SEARCH_FIELD_GEO:
        if (field->no_index && field->type == SEARCH_FIELD_GEO) break;
        set_numbers(c, document, field, values);
        c->number_bytes += read_meter(c) - before;
        break;
    case SEARCH_FIELD_GEOSHAPE:
        search_shape_column_set(&c->documents, field->number, &own->order, document,
                                values.count ? (const void *)values.items[0].bytes : NULL, values.text_hash);
        c->shape_bytes += read_meter(c) - before;
        break;
    case SEARCH_FIELD_VECTOR:
        copy_vectors(c, document, field, values);
        c->vector_copy_bytes += read_meter(c) - before;
        if (values.splice)
            vector_index_splice(own->vectors, document, values.splice->start, values.splice->removed_count,
                                values.count ? values.items[0].bytes : NULL, values.count);
        else if (values.count)
            vector_index_set(own->vectors, document, values.items[0].bytes, values.count);
        else
            vector_index_remove(own->vectors, document);
        break;
    }
}

/* `values` is NULL for none. */
static void set_fields(struct search_contents *c, uint32_t document, const struct search_extractor *values) {
    int64_t before = read_meter(c);
    search_term_store_set(&c->terms, document, values);
    c->term_bytes += read_meter(c) - before;
    for (uint32_t i = 0; i < c->schema->field_count; i++)
        set_field(c, document, &c->schema->fields[i],
                  values ? values->fields[i] : (struct search_field_values){0});
}

static void set_deadline(struct search_contents *c, uint32_t document, int64_t deadline_ms) {
    int64_t before = read_meter(c);
    struct search_value value = search_value_number((double)deadline_ms);
    search_number_column_set(&c->documents, c->documents.column_count - 1, &c->deadlines, document, &value,
                             deadline_ms != INT64_MAX);
    c->document_bytes += read_meter(c) - before;
}

uint32_t search_contents_first_due(const struct search_contents *c) {
    const struct search_pair *first = search_pairs_get(&c->deadlines, (struct search_pairs_at){0});
    return first && search_key_number(first->key) < (double)c->db->keyspace->now_ms ? first->id
                                                                                    : SEARCH_NO_DOCUMENT;
}

void search_contents_update_visibility(struct search_contents *c, uint32_t document) {
    const struct search_record *record = search_document(&c->documents, document)->record;
    search_term_store_set_visible(&c->terms, document,
                                  !record->is_absent && !database_hides(c->db, record->slot));
}

void search_contents_set_absent(struct search_contents *c, uint32_t document) {
    search_document(&c->documents, document)->record->is_absent = true;
    search_contents_update_visibility(c, document);
    set_deadline(c, document, INT64_MAX);
}

/* --- whole documents --- */

static uint32_t add_document(struct search_contents *c, struct slice key, uint64_t version) {
    int64_t before = read_meter(c);
    uint32_t number = search_documents_add(&c->documents, key);
    struct search_document *document = search_document(&c->documents, number);
    document->record->created = version;
    document->key_order =
        search_pairs_text_key((struct slice){key.ptr + c->prefix_len, key.len - c->prefix_len});
    c->document_bytes += read_meter(c) - before;
    return number;
}

void search_contents_remove(struct search_contents *c, uint32_t document) {
    set_fields(c, document, NULL);
    set_deadline(c, document, INT64_MAX);
    int64_t before = read_meter(c);
    search_documents_remove(&c->documents, document);
    c->document_bytes += read_meter(c) - before;
}

/* Only those that have changed. */
static bool check_shapes(struct search_contents *c, uint32_t document) {
    struct search_extractor *x = &c->extractor;
    for (uint32_t i = 0; i < c->schema->field_count; i++) {
        if (c->schema->fields[i].type != SEARCH_FIELD_GEOSHAPE || x->fields[i].count == 0) continue;
        const struct search_shape *shape = (const void *)x->fields[i].items[0].bytes;
        const char *error = search_shape_column_find(&c->documents, i, document, x->fields[i].text_hash)
                                ? NULL
                                : search_shape_check(shape, &(uint64_t){0});
        x->failed_field = i;
        if (error) return search_refuse(&x->error, SEARCH_BAD_SHAPE, error);
    }
    return true;
}

static enum search_extraction extract(struct search_contents *c, uint32_t document, const struct entry *e,
                                      const struct json_delta *delta) {
    const struct search_outline *outline =
        delta && document != SEARCH_NO_DOCUMENT ? search_term_store_outline(&c->terms, document) : NULL;
    c->extractor.documents = &c->documents;
    c->extractor.document = document;
    enum search_extraction result = search_extract(&c->extractor, e, c->db->keyspace->now_ms, outline, delta);
    c->extractor.documents = NULL;
    if (result == SEARCH_EXTRACTED && !check_shapes(c, document)) return SEARCH_EXTRACTION_FAILED;
    if (result != SEARCH_EXTRACTED || outline == NULL) return result;
    return search_term_store_complete(&c->terms, document, &c->extractor) ? result : SEARCH_EXTRACTION_FAILED;
}

bool search_contents_update(struct search_contents *c, struct slice key, const struct entry *e,
                            const struct json_delta *delta, uint64_t version) {
    struct search_extractor *x = &c->extractor;
    int64_t now_ms = c->db->keyspace->now_ms;
    uint32_t number = search_documents_find(&c->documents, key);
    bool has_type = e && search_extractor_reads_type(x, e);
    enum search_extraction result = has_type ? extract(c, number, e, delta) : SEARCH_FILTERED_OUT;
    bool is_rejected = result != SEARCH_EXTRACTED;
    /* A rejected hash keeps an empty document if the expiry of a field may make it acceptable. */
    if (!has_type || (is_rejected && result != SEARCH_POSTPONED && x->valid_until_ms == INT64_MAX)) {
        if (number != SEARCH_NO_DOCUMENT) search_contents_remove(c, number);
        return result != SEARCH_EXTRACTION_FAILED;
    }

    if (number == SEARCH_NO_DOCUMENT) number = add_document(c, key, version);
    int64_t deadline_ms =
        x->valid_until_ms == INT64_MAX ? search_hash_exists_until(e, now_ms) : x->valid_until_ms;
    if (entry_expires(e)) deadline_ms = MIN(deadline_ms, entry_deadline(e));
    struct search_document *document = search_document(&c->documents, number);
    document->score = x->score;
    document->record->changed = version;
    document->record->slot = c->db->slots ? database_slot(c->db, key) : 0;
    document->record->is_absent = is_rejected || deadline_ms < now_ms;
    search_contents_update_visibility(c, number);
    set_fields(c, number, is_rejected ? NULL : x);
    set_deadline(c, number, deadline_ms < now_ms ? INT64_MAX : deadline_ms);
    if (result == SEARCH_POSTPONED) {
        c->needs_chinese = true;
        set_deadline(c, number, 1); /* long past, so it is read again before the next query */
    }
    return result != SEARCH_EXTRACTION_FAILED;
}

bool search_contents_update_deadline(struct search_contents *c, const struct entry *e, uint64_t version) {
    uint32_t number = search_documents_find(&c->documents, entry_key(e));
    if (number == SEARCH_NO_DOCUMENT || entry_elements_expire(e) || entry_due(e, c->db->keyspace->now_ms))
        return false;
    struct search_record *record = search_document(&c->documents, number)->record;
    if (record->is_absent) return false;
    record->changed = version;
    set_deadline(c, number, entry_expires(e) ? entry_deadline(e) : INT64_MAX);
    return true;
}

/* --- compaction --- */

/* The orders of the fields and of the dictionaries follow these parts. */
enum { COMPACT_START, COMPACT_DOCUMENTS, COMPACT_PAGES, COMPACT_TERMS, COMPACT_DEADLINES, COMPACT_ORDERS };

static bool compact_part(struct search_contents *c, uint32_t part, size_t *budget) {
    struct search_dictionaries *d = &c->terms.dictionaries;
    uint32_t order = part - COMPACT_ORDERS, fields = c->schema->field_count;
    size_t *at = &c->compact_at;
    switch (part) {
    case COMPACT_START: return true;
    case COMPACT_DOCUMENTS: return search_documents_compact(&c->documents, at, budget);
    case COMPACT_PAGES: return search_pages_compact(&c->documents, at, budget);
    case COMPACT_TERMS: return search_terms_compact(d, at, &c->compact_block, budget);
    case COMPACT_DEADLINES: return search_pairs_compact(&c->deadlines, at, budget);
    default:
        return search_pairs_compact(order < fields ? &c->fields[order].order : &d->orders[order - fields], at,
                                    budget);
    }
}

bool search_contents_compact(struct search_contents *c, uint32_t *part, size_t *budget) {
    for (; *part < COMPACT_ORDERS + c->schema->field_count + c->terms.dictionaries.order_count; ++*part) {
        if (*budget == 0 || !compact_part(c, *part, budget)) return false;
        c->compact_at = c->compact_block = 0;
    }
    return true;
}
