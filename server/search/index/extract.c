/* As in RediSearch, one value of the wrong kind keeps the whole key out of the index. A JSON field has
 * several values if its path has several matches, or one match that is an array. The error texts are
 * RediSearch's. */
#include "server/search/index/extract.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/search/expr.h"
#include "server/ds/geo.h"
#include "server/search/index/hash_fields.h"
#include "server/search/index/shape_column.h"
#include "server/search/shapes/wkt.h"
#include "server/search/text/chinese.h"
#include "server/search/text/language.h"
#include "server/types/json/document.h"
#include "server/types/json/encoding.h"
#include "server/types/json/path.h"
#include "server/types/json/print.h"
#include <float.h>
#include <math.h>

#define POINT_CHARS_MAX   128
#define LONG_VECTOR_BYTES 1024

enum { LOCATOR_LANGUAGE, LOCATOR_SCORE, LOCATOR_FILTER }; /* counted from the last field */

struct search_locator {
    struct slice text;      /* a NULL pointer: not given */
    struct json_path *path; /* NULL for a hash, and if the text is no path */
    bool is_numeric;
};

/* One key while it is read. */
struct reading {
    struct search_extractor *x;
    const struct entry *entry;
    int64_t now_ms;
    struct json_value *matches;
    uint32_t match_count;
};

static void add_locator(struct search_extractor *x, struct slice text, bool is_numeric) {
    struct json_path *path = text.ptr && x->schema->on_json ? json_path_create(text, &x->error) : NULL;
    x->locators[x->locator_count++] = (struct search_locator){text, path, is_numeric};
    buf_clear(&x->error);
}

void search_extractor_init(struct search_extractor *x, const struct search_schema *schema) {
    uint32_t property_count = schema->filter ? schema->filter->property_count : 0;
    *x = (struct search_extractor){.schema = schema,
                                   .default_language = search_language_find(schema->language)};
    must(x->default_language >= 0);
    x->lacks_library = search_schema_load_libraries(schema) != NULL;
    x->locators = mem_alloc((schema->field_count + LOCATOR_FILTER + property_count) * sizeof(*x->locators));
    for (uint32_t i = 0; i < schema->field_count; i++)
        add_locator(x, schema->fields[i].path, false);
    add_locator(x, schema->language_field, false);
    add_locator(x, schema->score_field, true);
    for (uint32_t i = 0; i < property_count; i++) {
        struct slice name = schema->filter->properties[i];
        const struct search_field *field = search_schema_field(schema, name);
        add_locator(x, field ? field->path : name, field && field->type == SEARCH_FIELD_NUMERIC);
    }
}

void search_extractor_deinit(struct search_extractor *x) {
    for (uint32_t i = 0; i < x->locator_count; i++)
        if (x->locators[i].path) json_path_destroy(&x->locators[i].path);
    mem_free(x->locators);
    search_arena_deinit(&x->arena);
    buf_deinit(&x->error);
}

void search_extractor_clear(struct search_extractor *x) {
    search_arena_clear(&x->arena);
    buf_clear(&x->error);
}

bool search_extractor_reads_type(const struct search_extractor *x, const struct entry *e) {
    return x->schema->on_json ? json_is_document(e) : entry_type(e) == VALUE_HASH;
}

const struct json_path *search_extractor_path(const struct search_extractor *x, uint32_t field) {
    return x->locators[field].path;
}

/* --- values that are text --- */

static bool add_value(struct search_extractor *x, const struct search_field *field,
                      struct search_value value) {
    struct search_field_values *values = &x->fields[field->number];
    *SEARCH_APPEND(&x->arena, values->items, values->count) = value;
    return true;
}

static bool add_point(struct search_extractor *x, const struct search_field *field, struct slice text) {
    if (text.len > POINT_CHARS_MAX)
        return search_refuse(&x->error, "Geo string cannot be longer than %d bytes", POINT_CHARS_MAX);
    size_t split = 0;
    while (split < text.len && text.ptr[split] != ',' && text.ptr[split] != ' ')
        split++;
    struct geo_point point;
    bool in_range;
    if (split == text.len || !num_parse_strtod(text.ptr, split, &point.lon, &in_range) ||
        !num_parse_strtod(text.ptr + split + 1, text.len - split - 1, &point.lat, &in_range))
        return search_refuse(&x->error, "Invalid geo string");
    if (!geo_point_valid(point))
        return search_refuse(&x->error, "Invalid geo coordinates: %f, %f", point.lon, point.lat);
    return add_value(x, field, search_value_number((double)geo_encode(point)));
}

/* The value is the bytes of a struct search_shape. */
static bool add_shape(struct search_extractor *x, const struct search_field *field, struct slice text) {
    if (field->no_index) return true;
    const struct search_shape *shape = NULL;
    if (x->documents) {
        uint64_t hash = x->fields[field->number].text_hash = hash_slice(x->documents->secret, text);
        shape = search_shape_column_find(x->documents, field->number, x->document, hash);
    }
    const char *error = shape ? NULL : search_shape_parse(&x->arena, text, !field->is_flat, &shape);
    if (error) return search_refuse(&x->error, SEARCH_BAD_SHAPE, error);
    return add_value(x, field,
                     search_value_string((struct slice){(const char *)shape, search_shape_bytes(shape)}));
}

static bool add_text(struct search_extractor *x, const struct search_field *field, struct slice text) {
    if (field->type == SEARCH_FIELD_GEO) return add_point(x, field, text);
    if (field->type == SEARCH_FIELD_GEOSHAPE) return add_shape(x, field, text);
    if (field->type == SEARCH_FIELD_NUMERIC) {
        double number;
        if (num_parse_double(text.ptr, text.len, &number))
            return add_value(x, field, search_value_number(number));
        return search_refuse(&x->error, "Invalid numeric value: '%.*s'", SEARCH_QUOTED(text));
    }
    if (field->type == SEARCH_FIELD_VECTOR && text.len != vector_bytes(&field->space))
        return search_refuse(&x->error, "Could not add vector with blob size %zu (expected size %zu)",
                             text.len, vector_bytes(&field->space));
    return add_value(x, field, search_value_string(text));
}

/* --- hashes --- */

static bool get_hash_field(struct reading *r, struct slice name, struct slice *text) {
    if (!hash_get(r->entry, name, search_arena_alloc(&r->x->arena, LISTPACK_INT_CHARS), text)) return false;
    int64_t deadline_ms = search_hash_deadline(r->entry, name);
    if (deadline_ms < r->now_ms) return false;
    if (deadline_ms < r->x->valid_until_ms) r->x->valid_until_ms = deadline_ms;
    return true;
}

static bool read_hash_field(struct reading *r, const struct search_field *field) {
    struct slice text;
    if (!get_hash_field(r, field->path, &text)) return true;
    r->x->fields[field->number].is_present = true;
    return add_text(r->x, field, text);
}

/* --- JSON vectors --- */

/* Visits the vectors of a field: its matches, or the elements of those that are arrays of arrays. */
struct vector_walk {
    json_match_visit *visit;
    void *arg;
};

static bool visit_vectors(void *arg, struct json_value match) {
    const struct vector_walk *walk = arg;
    if (json_kind_of(match) != JSON_ARRAY)
        return json_kind_of(match) == JSON_NULL || walk->visit(walk->arg, match);
    struct json_iterator it = json_iterate(match);
    if (!json_next(&it) || json_kind_of(it.value) != JSON_ARRAY) return walk->visit(walk->arg, match);
    do {
        if (json_kind_of(it.value) != JSON_NULL && !walk->visit(walk->arg, it.value)) return false;
    } while (json_next(&it));
    return true;
}

/* Returns how many components were converted. */
static size_t convert_vector(const struct vector_space *space, struct json_value array, void *out) {
    size_t count = 0;
    for (struct json_iterator it = json_iterate(array); count < space->dimensions && json_next(&it); count++)
        if (!json_is_number(it.value) || !vector_put(space->type, out, count, json_as_double(it.value)))
            break;
    return count;
}

struct nth_vector {
    const struct vector_space *space;
    uint32_t skipped;
    void *out;
    bool found;
};

static bool convert_nth(void *arg, struct json_value vector) {
    struct nth_vector *nth = arg;
    if (nth->skipped--) return true;
    nth->found = json_kind_of(vector) == JSON_ARRAY &&
                 convert_vector(nth->space, vector, nth->out) == nth->space->dimensions;
    return false;
}

const void *search_extract_vector(const struct search_extractor *x, const struct entry *e, uint32_t field,
                                  uint32_t position, void *buffer) {
    const struct vector_space *space = &x->schema->fields[field].space;
    if (x->schema->on_json) {
        struct json_scratch scratch;
        struct nth_vector nth = {space, position, buffer, false};
        json_path_visit(x->locators[field].path, json_root(e, &scratch), visit_vectors,
                        &(struct vector_walk){convert_nth, &nth});
        return nth.found ? buffer : NULL;
    }
    char digits[LISTPACK_INT_CHARS];
    struct slice bytes;
    if (position || !hash_get(e, x->locators[field].text, digits, &bytes) || bytes.len != vector_bytes(space))
        return NULL;
    return bytes.len > sizeof(digits) ? bytes.ptr : memcpy(buffer, bytes.ptr, bytes.len);
}

/* --- JSON fields --- */

static bool collect_match(void *arg, struct json_value match) {
    struct reading *r = arg;
    *SEARCH_APPEND(&r->x->arena, r->matches, r->match_count) = match;
    return true;
}

static bool find_matches(struct reading *r, const struct search_locator *locator) {
    r->matches = NULL;
    r->match_count = 0;
    return locator->path == NULL || json_path_visit(locator->path, r->x->root, collect_match, r);
}

static bool refuse_kind(struct search_extractor *x, enum json_kind kind) {
    static const char *const reasons[] = {
        [JSON_BOOLEAN] = "Boolean type can be represent only TAG field",
        [JSON_INTEGER] = "Numeric type can represent only NUMERIC field",
        [JSON_FLOAT] = "Numeric type can represent only NUMERIC field",
        [JSON_STRING] = "String type can represent only TEXT, TAG, GEO or GEOMETRY field",
        [JSON_OBJECT] = "Object type can represent only GEOMETRY fields",
    };
    must(reasons[kind] != NULL);
    return search_refuse(&x->error, "Invalid JSON type: %s", reasons[kind]);
}

/* Each match is one vector. */
static bool add_vectors(const struct reading *r, const struct search_field *field) {
    struct search_extractor *x = r->x;
    for (uint32_t i = 0; i < r->match_count; i++) {
        enum json_kind kind = json_kind_of(r->matches[i]);
        if (kind != JSON_ARRAY) return refuse_kind(x, kind);
        size_t count = json_count(r->matches[i]);
        if (count == 0) return search_refuse(&x->error, "Empty array for vector field on JSON document");
        if (count != field->space.dimensions)
            return search_refuse(&x->error, "Invalid vector length. Expected %u, got %zu",
                                 field->space.dimensions, count);
    }
    size_t size = vector_bytes(&field->space), total = size * r->match_count;
    if (total > UINT32_MAX) return search_refuse(&x->error, "The vectors of a field exceed 4 GiB");
    if (total == 0) return true;
    x->fields[field->number].is_long = total >= LONG_VECTOR_BYTES;
    char *bytes = search_arena_alloc(&x->arena, total);
    for (uint32_t i = 0; i < r->match_count; i++) {
        size_t count = convert_vector(&field->space, r->matches[i], bytes + i * size);
        if (count < field->space.dimensions)
            return search_refuse(&x->error, "Invalid vector element at index %zu", count);
        add_value(x, field, search_value_string((struct slice){bytes + i * size, size}));
    }
    return true;
}

static bool add_json_vectors(struct reading *r, const struct search_field *field) {
    struct reading vectors = {.x = r->x};
    for (uint32_t i = 0; i < r->match_count; i++)
        visit_vectors(&(struct vector_walk){collect_match, &vectors}, r->matches[i]);
    return add_vectors(&vectors, field);
}

static bool add_json_value(struct search_extractor *x, const struct search_field *field,
                           struct json_value value, bool is_alone) {
    enum json_kind kind = json_kind_of(value);
    bool is_numeric = field->type == SEARCH_FIELD_NUMERIC;
    if (kind == JSON_NULL) return true;
    if (is_numeric && json_is_number(value))
        return add_value(x, field, search_value_number(json_as_double(value)));
    if (!is_numeric && kind == JSON_STRING) return add_text(x, field, json_as_string(value));
    if (kind == JSON_BOOLEAN && field->type == SEARCH_FIELD_TAG)
        return add_text(x, field, json_as_boolean(value) ? SLICE("true") : SLICE("false"));
    if (is_alone) return refuse_kind(x, kind);
    return search_refuse(&x->error, "%s",
                         is_numeric ? "NUMERIC fields can only contain numeric or nulls"
                                    : "TEXT/TAG fields can only contain strings or nulls");
}

static bool read_json_field(struct reading *r, const struct search_field *field) {
    struct search_extractor *x = r->x;
    if (!find_matches(r, &x->locators[field->number]))
        return search_refuse(&x->error, "The path takes too much work on this document");
    struct search_field_values *values = &x->fields[field->number];
    *values = (struct search_field_values){.is_present = r->match_count > 0, .is_edited = values->is_edited};
    if (field->type == SEARCH_FIELD_VECTOR) return add_json_vectors(r, field);
    if (field->type == SEARCH_FIELD_GEOSHAPE && r->match_count) {
        enum json_kind kind = json_kind_of(r->matches[0]);
        if (r->match_count > 1 || (kind != JSON_STRING && kind != JSON_NULL))
            return search_refuse(&x->error, SEARCH_BAD_SHAPE, "Expected one string");
    }
    if (r->match_count == 1 && json_kind_of(r->matches[0]) == JSON_ARRAY) {
        for (struct json_iterator it = json_iterate(r->matches[0]); json_next(&it);)
            if (!add_json_value(x, field, it.value, false)) return false;
        /* A second match would not extend these values, but make them invalid. */
        values->is_long = values->count >= JSON_LONG_ELEMENTS && !field->may_match_several;
        return true;
    }
    for (uint32_t i = 0; i < r->match_count; i++)
        if (!add_json_value(x, field, r->matches[i], r->match_count == 1)) return false;
    values->is_long = values->count >= JSON_LONG_ELEMENTS;
    return true;
}

/* --- changes of JSON fields --- */

struct splicing {
    struct search_extractor *x;
    const struct search_field *field;
    struct json_elements elements;
    bool has_failed;
};

/* Visits the values of an element, and perhaps nulls. */
static bool visit_element(const struct splicing *s, struct json_value element, json_match_visit *visit,
                          void *arg) {
    if (s->field->type != SEARCH_FIELD_VECTOR) return json_elements_visit(&s->elements, element, visit, arg);
    if (s->elements.step == 0) return json_kind_of(element) == JSON_NULL || visit(arg, element);
    return json_elements_visit(&s->elements, element, visit_vectors, &(struct vector_walk){visit, arg});
}

static bool add_match(void *splicing, struct json_value match) {
    struct splicing *s = splicing;
    s->has_failed |= !add_json_value(s->x, s->field, match, false);
    return !s->has_failed;
}

static void add_element(struct splicing *s, struct json_value element) {
    if (!s->has_failed && !json_elements_visit(&s->elements, element, add_match, s)) s->has_failed = true;
}

static struct search_field_values take_values(const struct splicing *s) {
    struct search_field_values *own = &s->x->fields[s->field->number], taken = *own;
    *own = (struct search_field_values){0};
    return taken;
}

/* Of the elements from `start` on and before `end`, until there are enough values. */
static struct search_field_values read_elements(struct splicing *s, size_t start, size_t end,
                                                uint32_t enough) {
    for (struct json_iterator it = json_iterate_from(s->elements.array, start);
         s->x->fields[s->field->number].count < enough && json_next(&it) && it.index < end;)
        add_element(s, it.value);
    return take_values(s);
}

static bool count_match(void *count, struct json_value match) {
    *(uint32_t *)count += json_kind_of(match) != JSON_NULL;
    return true;
}

/* Unless each of the other elements has one value, those on the shorter side are counted. */
static uint32_t count_values_before(const struct splicing *s, const struct json_splice *splice,
                                    uint32_t others) {
    size_t behind = splice->start + splice->added_count, later = json_count(s->elements.array) - behind;
    if (s->elements.have_single_matches && others == splice->start + later) return (uint32_t)splice->start;
    bool counts_later = later < splice->start;
    uint32_t count = 0;
    for (struct json_iterator it = json_iterate_from(s->elements.array, counts_later ? behind : 0);
         json_next(&it) && (counts_later || it.index < splice->start);)
        visit_element(s, it.value, count_match, &count);
    return counts_later ? others - count : count;
}

/* False: the field must be read whole, which also finds the reason of a failure. */
static bool read_splice(struct splicing *s, const struct json_splice *elements, uint32_t count_before) {
    for (size_t at = 0; at < elements->removed.len; at += json_size(json_bytes(&elements->removed) + at))
        add_element(s, (struct json_value){json_bytes(&elements->removed) + at});
    struct search_field_values removed = take_values(s);
    struct search_field_values added =
        read_elements(s, elements->start, elements->start + elements->added_count, UINT32_MAX);
    must(removed.count <= count_before);
    buf_clear(&s->x->error);
    if (s->has_failed || count_before - removed.count + added.count < JSON_LONG_ELEMENTS) return false;

    struct search_splice *splice = search_arena_alloc(&s->x->arena, sizeof(*splice));
    *splice = (struct search_splice){.removed_count = removed.count, .removed = removed.items};
    if (s->field->type != SEARCH_FIELD_TAG)
        splice->start = count_values_before(s, elements, count_before - removed.count);
    if (s->field->sortable) splice->first = read_elements(s, 0, SIZE_MAX, 1).items;
    added.is_present = added.is_long = added.is_edited = true;
    added.effect = JSON_EFFECT_SPLICED;
    added.splice = splice;
    s->x->fields[s->field->number] = added;
    return true;
}

static bool read_vector_splice(struct splicing *s, const struct json_splice *elements,
                               uint32_t count_before) {
    struct search_extractor *x = s->x;
    struct json_iterator it = json_iterate(s->elements.array);
    if (s->elements.step)
        s->elements.have_single_matches = false; /* a match may have several vectors */
    else if (count_before < 2 || !json_next(&it) || json_kind_of(it.value) != JSON_ARRAY)
        return false; /* the array may itself be a vector, or have been one */

    struct search_splice *splice = search_arena_zalloc(&x->arena, sizeof(*splice));
    for (size_t at = 0; at < elements->removed.len; at += json_size(json_bytes(&elements->removed) + at))
        s->has_failed |= !visit_element(s, (struct json_value){json_bytes(&elements->removed) + at},
                                        count_match, &splice->removed_count);
    struct reading added = {.x = x};
    for (it = json_iterate_from(s->elements.array, elements->start);
         json_next(&it) && it.index < elements->start + elements->added_count;)
        s->has_failed |= !visit_element(s, it.value, collect_match, &added);
    must(splice->removed_count <= count_before);
    if (count_before <= SEARCH_WALKED_VECTORS_MAX &&
        count_before - splice->removed_count + added.match_count > SEARCH_WALKED_VECTORS_MAX)
        return false;
    if (s->has_failed || splice->removed_count == count_before || !add_vectors(&added, s->field)) {
        buf_clear(&x->error);
        return false;
    }
    splice->start = count_values_before(s, elements, count_before - splice->removed_count);
    struct search_field_values *own = &x->fields[s->field->number];
    own->is_present = own->is_long = true;
    own->effect = JSON_EFFECT_SPLICED;
    own->splice = splice;
    return true;
}

static bool read_json_change(struct reading *r, const struct search_field *field,
                             const struct search_field_outline *before, const struct json_delta *delta) {
    struct search_extractor *x = r->x;
    struct splicing s = {x, .field = field};
    enum json_effect effect = json_delta_effect(delta, x->locators[field->number].path, x->root, &s.elements);
    if (effect == JSON_EFFECT_NONE) {
        x->fields[field->number] = (struct search_field_values){
            .is_present = before->is_present, .is_long = before->is_long, .effect = effect};
        return true;
    }
    bool is_spliced = effect == JSON_EFFECT_SPLICED && before->is_long &&
                      (field->type == SEARCH_FIELD_VECTOR ? read_vector_splice
                                                          : read_splice)(&s, delta->splice, before->count);
    return is_spliced || read_json_field(r, field);
}

bool search_extract_whole(struct search_extractor *x, const struct search_field *field) {
    x->failed_field = field->number;
    return x->fields[field->number].effect == JSON_EFFECT_ANY ||
           read_json_field(&(struct reading){.x = x}, field);
}

/* --- the whole key --- */

static struct search_value read_scalar(struct reading *r, const struct search_locator *locator) {
    if (locator->text.ptr == NULL) return SEARCH_MISSING;
    if (slice_eq(locator->text, SLICE("__key"))) return search_value_string(entry_key(r->entry));
    if (!r->x->schema->on_json) {
        struct slice text;
        double number;
        if (!get_hash_field(r, locator->text, &text)) return SEARCH_MISSING;
        return locator->is_numeric && num_parse_double(text.ptr, text.len, &number)
                   ? search_value_number(number)
                   : search_value_string(text);
    }
    if (!find_matches(r, locator) || r->match_count == 0) return SEARCH_MISSING;
    struct json_value value = r->matches[0];
    if (json_is_number(value)) return search_value_number(json_as_double(value));
    if (json_kind_of(value) == JSON_BOOLEAN) return search_value_number(json_as_boolean(value));
    if (json_kind_of(value) == JSON_STRING) return search_value_string(json_as_string(value));
    if (json_kind_of(value) == JSON_NULL) return SEARCH_NULL;
    struct buf text = {0};
    json_append_text(&text, value);
    struct slice copy = search_arena_copy(&r->x->arena, buf_slice(&text));
    buf_deinit(&text);
    return search_value_string(copy);
}

static bool passes_filter(struct reading *r, const struct search_locator *locators) {
    struct search_extractor *x = r->x;
    const struct search_expr *filter = x->schema->filter;
    struct search_value *properties =
        search_arena_alloc(&x->arena, filter->property_count * sizeof(*properties));
    for (uint32_t i = 0; i < filter->property_count; i++)
        properties[i] = read_scalar(r, &locators[i]);
    return search_expr_admits(filter, properties, &x->arena, &x->error);
}

enum search_extraction search_extract(struct search_extractor *x, const struct entry *e, int64_t now_ms,
                                      const struct search_outline *outline, const struct json_delta *delta) {
    const struct search_schema *schema = x->schema;
    const struct search_locator *rules = x->locators + schema->field_count;
    struct reading r = {.x = x, .entry = e, .now_ms = now_ms};
    if (schema->on_json) x->root = json_root(e, search_arena_alloc(&x->arena, sizeof(struct json_scratch)));
    x->valid_until_ms = INT64_MAX;
    if (schema->filter && !passes_filter(&r, &rules[LOCATOR_FILTER])) return SEARCH_FILTERED_OUT;

    struct search_value language = read_scalar(&r, &rules[LOCATOR_LANGUAGE]);
    x->language =
        language.kind == SEARCH_VALUE_STRING ? search_language_find(search_value_slice(language)) : -1;
    if (x->language < 0) x->language = x->default_language;
    if (x->language == SEARCH_LANGUAGE_CHINESE && !search_chinese_is_loaded()) return SEARCH_POSTPONED;
    if (x->language == SEARCH_LANGUAGE_CHINESE && search_chinese_error()) {
        x->failed_field = 0;
        x->lacks_library = true;
        buf_append_str(&x->error, search_chinese_error());
        return SEARCH_EXTRACTION_FAILED;
    }
    struct search_value score = read_scalar(&r, &rules[LOCATOR_SCORE]);
    bool has_score = score.kind == SEARCH_VALUE_NUMBER && fabs(score.number) <= FLT_MAX;
    x->score = (float)(has_score ? score.number : schema->score);

    x->fields = search_arena_zalloc(&x->arena, schema->field_count * sizeof(*x->fields));
    for (x->failed_field = 0; x->failed_field < schema->field_count; x->failed_field++) {
        const struct search_field *field = &schema->fields[x->failed_field];
        bool is_valid = !schema->on_json ? read_hash_field(&r, field)
                        : outline        ? read_json_change(&r, field, &outline->fields[field->number], delta)
                                         : read_json_field(&r, field);
        if (!is_valid) return SEARCH_EXTRACTION_FAILED;
    }
    return SEARCH_EXTRACTED;
}
