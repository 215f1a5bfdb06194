/* The arguments of FT.CREATE and FT.ALTER. Errors have RediSearch's texts, which carry no code. Unlike there,
 * a field's options may come in any order. */
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/base/unicode.h"
#include "common/search/expr.h"
#include "server/search/schema/schema.h"
#include "server/search/schema/words.h"
#include "server/search/text/language.h"
#include "server/types/json/path.h"
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#define NARROW_TEXT_FIELDS_MAX 32 /* more imply MAXTEXTFIELDS */
#define SHOWN(s)               (int)((s).len < 256 ? (s).len : 256), (s).ptr
#define NOT_CONVERTED          "Bad arguments for %s: Could not convert argument to expected type"
#define OUT_OF_BOUNDS          "Bad arguments for %s: Value is outside acceptable bounds"

struct parser {
    const struct slice *at, *end;
    struct search_schema *schema;
    struct buf *error;
};

__attribute__((format(printf, 2, 3))) static void report(struct parser *p, const char *format, ...) {
    va_list args;
    va_start(args, format);
    buf_vprintf(p->error, format, args);
    va_end(args);
}
#define FAIL(p, ...) (report(p, __VA_ARGS__), false)

/* --- arguments --- */

static bool accept(struct parser *p, const char *word) {
    if (p->at == p->end || !slice_is(*p->at, word)) return false;
    p->at++;
    return true;
}

static bool take_text(struct parser *p, const char *option, struct slice *out) {
    if (p->at == p->end)
        return FAIL(p, "Bad arguments for %s: Expected an argument, but none provided", option);
    *out = search_arena_copy(&p->schema->arena, *p->at++);
    return true;
}

static bool take_double(struct parser *p, const char *option, double *out) {
    struct slice text;
    if (!take_text(p, option, &text)) return false;
    if (!num_parse_double(text.ptr, text.len, out)) return FAIL(p, NOT_CONVERTED, option);
    return (*out >= 0 && isfinite(*out)) || FAIL(p, OUT_OF_BOUNDS, option);
}

static bool take_integer(struct parser *p, const char *option, uint32_t min, uint32_t max, uint32_t *out) {
    double value;
    if (!take_double(p, option, &value)) return false;
    if (value < min || value > max) return FAIL(p, OUT_OF_BOUNDS " (%u to %u)", option, min, max);
    *out = (uint32_t)value;
    return *out == value || FAIL(p, NOT_CONVERTED, option);
}

static bool take_list(struct parser *p, const char *option, uint32_t max, struct slice **list,
                      uint32_t *count) {
    if (!take_integer(p, option, 0, max, count)) return false;
    *list = search_arena_zalloc(&p->schema->arena, (*count + 1) * sizeof(**list));
    for (uint32_t i = 0; i < *count; i++)
        if (!take_text(p, option, &(*list)[i])) return false;
    return true;
}

static bool check_path(struct parser *p, struct slice path, struct slice attribute, bool *matches_several) {
    if (!p->schema->on_json || path.ptr == NULL) return true;
    struct buf why = {0};
    struct json_path *compiled = json_path_create(path, &why);
    buf_deinit(&why);
    if (compiled == NULL)
        return FAIL(p, "Invalid JSONPath '%.*s' in attribute '%.*s' in index '%.*s'", SHOWN(path),
                    SHOWN(attribute), SHOWN(p->schema->name));
    if (matches_several) *matches_several = !json_path_is_single(compiled);
    json_path_destroy(&compiled);
    return true;
}

/* --- vector fields --- */

enum { HAS_TYPE = 1, HAS_METRIC = 2 };
enum { TRAINING_THRESHOLD_MIN = 1024, TRAINING_THRESHOLD_DEFAULT = 10240 };

/* The member for a parameter of the graph that is a positive integer, or NULL. */
static uint32_t *graph_parameter(struct search_field *f, struct slice name) {
    const struct {
        const char *name;
        bool of_vamana;
        uint32_t *member;
    } parameters[] = {
        {"M", false, &f->m},
        {"EF_CONSTRUCTION", false, &f->ef_construction},
        {"EF_RUNTIME", false, &f->ef_runtime},
        {"GRAPH_MAX_DEGREE", true, &f->max_degree},
        {"CONSTRUCTION_WINDOW_SIZE", true, &f->ef_construction},
        {"SEARCH_WINDOW_SIZE", true, &f->ef_runtime},
        {"TRAINING_THRESHOLD", true, &f->training_threshold},
        {"REDUCE", true, &f->reduced_dimensions},
    };
    for (size_t i = 0; f->is_hnsw && i < sizeof(parameters) / sizeof(*parameters); i++)
        if (parameters[i].of_vamana == f->is_vamana && slice_is(name, parameters[i].name))
            return parameters[i].member;
    return NULL;
}

/* Refuses what Redis would not load from a snapshot, and fills in the defaults. */
static bool finish_vamana(struct parser *p, struct search_field *f) {
    bool takes_reduce = f->compression && f->compression->takes_reduce;
    if (f->space.type != VECTOR_FLOAT32 && f->space.type != VECTOR_FLOAT16)
        return FAIL(p, "Not supported data type is given. Expected: FLOAT16, FLOAT32");
    if (f->training_threshold && f->training_threshold < TRAINING_THRESHOLD_MIN)
        return FAIL(p, "Invalid TRAINING_THRESHOLD: cannot be lower than DEFAULT_BLOCK_SIZE (%d)",
                    TRAINING_THRESHOLD_MIN);
    if (f->training_threshold && !f->compression)
        return FAIL(p, "TRAINING_THRESHOLD is irrelevant when compression was not requested");
    if (f->reduced_dimensions && !takes_reduce)
        return FAIL(p, "REDUCE is irrelevant when compression is not of type LeanVec");
    if (f->compression && !f->training_threshold) f->training_threshold = TRAINING_THRESHOLD_DEFAULT;
    if (takes_reduce && !f->reduced_dimensions) f->reduced_dimensions = f->space.dimensions / 2;
    if (!f->max_degree) f->max_degree = 2 * f->m;
    f->m = f->max_degree / 2;
    return true;
}

static bool parse_vector_option(struct parser *p, struct search_field *f, const char *algorithm,
                                unsigned *seen) {
    char option[320];
    uint32_t hint;
    struct slice name = *p->at++;
    snprintf(option, sizeof(option), "vector similarity %s index `%.*s`", algorithm, SHOWN(name));
    if (slice_is(name, "TYPE")) {
        *seen |= HAS_TYPE;
        for (f->space.type = 0; f->space.type <= VECTOR_UINT8; f->space.type++)
            if (accept(p, search_vector_type_name(f->space.type))) return true;
        return FAIL(p, "Bad arguments for %s: Unknown argument", option);
    }
    if (slice_is(name, "DISTANCE_METRIC")) {
        *seen |= HAS_METRIC;
        for (f->space.metric = 0; f->space.metric <= VECTOR_COSINE; f->space.metric++)
            if (accept(p, search_metric_name(f->space.metric))) return true;
        return FAIL(p, "Bad arguments for %s: Unknown argument", option);
    }
    if (slice_is(name, "DIM")) return take_integer(p, option, 1, VECTOR_DIMENSIONS_MAX, &f->space.dimensions);
    /* These two only reserve memory, and Redis 8 no longer acts on them either. */
    if (slice_is(name, "INITIAL_CAP") || slice_is(name, "BLOCK_SIZE"))
        return take_integer(p, option, 0, UINT32_MAX, &hint);
    uint32_t *parameter = graph_parameter(f, name);
    if (parameter) return take_integer(p, option, 1, INT32_MAX, parameter);
    if (f->is_hnsw && slice_is(name, "EPSILON")) return take_double(p, option, &f->epsilon);
    if (slice_is(name, "RERANK")) return FAIL(p, "RERANK is only supported for disk-based vector indexes");
    if (f->is_vamana && slice_is(name, "COMPRESSION")) {
        for (f->compression = search_compressions; f->compression->name; f->compression++)
            if (accept(p, f->compression->name)) return true;
        return FAIL(p, "Bad arguments for %s: Unknown argument", option);
    }
    return FAIL(p, "Bad arguments for algorithm %s: %.*s", algorithm, SHOWN(name));
}

static bool parse_vector(struct parser *p, struct search_field *f) {
    uint32_t count;
    unsigned seen = 0;
    f->is_vamana = accept(p, "SVS-VAMANA");
    f->is_hnsw = f->is_vamana || accept(p, "HNSW");
    if (!f->is_hnsw && !accept(p, "FLAT"))
        return FAIL(p, "Bad arguments for vector similarity algorithm: Unknown argument");
    if (!take_integer(p, "vector similarity number of parameters", 0, INT32_MAX, &count)) return false;
    if (count % 2)
        return FAIL(p,
                    "Bad number of arguments for vector similarity index: each attribute is a name and a "
                    "value, so the count cannot be %u",
                    count);
    f->m = 16;
    f->ef_construction = 200;
    f->ef_runtime = SEARCH_EF_RUNTIME_DEFAULT;
    f->epsilon = SEARCH_EPSILON_DEFAULT;
    const char *algorithm = search_algorithm_name(f);
    for (uint32_t i = 0; i < count; i += 2) {
        if (p->at == p->end) return FAIL(p, "Expected %u parameters but got %u", count, i);
        if (!parse_vector_option(p, f, algorithm, &seen)) return false;
    }
    const char *missing = !(seen & HAS_TYPE)     ? "TYPE"
                          : !f->space.dimensions ? "DIM"
                          : !(seen & HAS_METRIC) ? "DISTANCE_METRIC"
                                                 : NULL;
    if (missing)
        return FAIL(p, "Missing mandatory parameter: cannot create %s index without specifying %s argument",
                    algorithm, missing);
    return !f->is_vamana || finish_vamana(p, f);
}

/* --- fields --- */

static bool find_type(struct slice word, enum search_field_type *type) {
    for (*type = 0; *type <= SEARCH_FIELD_GEOSHAPE; (*type)++)
        if (slice_is(word, search_field_type_name(*type))) return true;
    return false;
}

/* Tells a field that is named like an option (`weight NUMERIC`) from an option before a field that is named
 * like a type (`SORTABLE tag TAG`). Names and types come in pairs, so the number of type words in a row
 * decides. */
static bool at_next_field(const struct parser *p) {
    enum search_field_type type;
    const struct slice *word = p->at + 1;
    while (word < p->end && find_type(*word, &type))
        word++;
    bool has_alias = word + 2 < p->end && slice_is(*word, "AS") && find_type(word[2], &type);
    return (word - p->at + has_alias) % 2 == 0;
}

static bool accept_field_flag(struct parser *p, struct search_field *f) {
    for (const struct search_flag *flag = search_field_flags; flag->word; flag++) {
        if (!(flag->types >> f->type & 1) || !accept(p, flag->word)) continue;
        search_flag_set(flag, f);
        return true;
    }
    return false;
}

static bool parse_matcher(struct parser *p) {
    if (p->at == p->end) return FAIL(p, "PHONETIC requires an argument");
    return accept(p, "dm:en") || accept(p, "dm:fr") || accept(p, "dm:pt") || accept(p, "dm:es") ||
           FAIL(p, "Matcher Format: the matcher of PHONETIC is dm:en, dm:fr, dm:pt or dm:es");
}

static bool parse_field_options(struct parser *p, struct search_field *f) {
    while (p->at < p->end && !at_next_field(p)) {
        struct slice text;
        if (f->type == SEARCH_FIELD_TEXT && accept(p, "WEIGHT")) {
            if (!take_double(p, "weight", &f->weight)) return false;
        } else if (f->type == SEARCH_FIELD_TAG && accept(p, "SEPARATOR")) {
            if (!take_text(p, "SEPARATOR", &text)) return false;
            if (text.len != 1 || (text.ptr[0] == 0 && !p->schema->on_json))
                return FAIL(p, "Tag separator must be a single character. Got `%.*s`", SHOWN(text));
            f->separator = text.ptr[0];
        } else if (f->type == SEARCH_FIELD_TEXT && accept(p, "PHONETIC")) {
            if (!parse_matcher(p)) return false;
            f->is_phonetic = true;
        } else if (f->type == SEARCH_FIELD_GEOSHAPE && (accept(p, "FLAT") || accept(p, "SPHERICAL"))) {
            f->is_flat = slice_is(p->at[-1], "FLAT");
        } else if (!accept_field_flag(p, f)) {
            break;
        }
    }
    if (f->no_index && f->index_missing)
        return FAIL(p, "Field cannot be defined with both `NOINDEX` and `INDEXMISSING` `%.*s`",
                    SHOWN(f->name));
    if (f->unnormalized && !f->sortable)
        return FAIL(p, "UNF needs SORTABLE, in field `%.*s`", SHOWN(f->name));
    f->unnormalized |=
        f->sortable && (f->case_sensitive || f->type == SEARCH_FIELD_NUMERIC || p->schema->on_json);
    return true;
}

static bool parse_field(struct parser *p) {
    struct search_schema *s = p->schema;
    struct search_field f = {.number = s->field_count, .weight = 1};
    if (s->field_count == SEARCH_FIELDS_MAX)
        return FAIL(p, "Schema is limited to %d fields", SEARCH_FIELDS_MAX);
    f.name = f.path = search_arena_copy(&s->arena, *p->at++);
    if (accept(p, "AS") && !take_text(p, "AS", &f.name)) return false;
    if (slice_is(f.path, "AS") && find_type(f.name, &f.type)) /* its stored form would be ambiguous */
        return FAIL(p, "The field `AS` cannot be named like a type");
    if (search_schema_field(s, f.name)) return FAIL(p, "Duplicate field in schema - %.*s", SHOWN(f.name));
    if (p->at == p->end) return FAIL(p, "Field `%.*s` does not have a type", SHOWN(f.name));
    if (!find_type(*p->at++, &f.type)) return FAIL(p, "Invalid field type for field `%.*s`", SHOWN(f.name));

    if (f.type == SEARCH_FIELD_TEXT) f.text_number = s->text_field_count++;
    if (s->text_field_count > SEARCH_TEXT_FIELDS_MAX)
        return FAIL(p, "Schema is limited to %d TEXT fields", SEARCH_TEXT_FIELDS_MAX);
    if (f.type == SEARCH_FIELD_TAG && !s->on_json) f.separator = ',';
    if (f.type == SEARCH_FIELD_VECTOR && !parse_vector(p, &f)) return false;
    if (!parse_field_options(p, &f) || !check_path(p, f.path, f.name, &f.may_match_several)) return false;
    *SEARCH_APPEND(&s->arena, s->fields, s->field_count) = f;
    return true;
}

static bool parse_fields(struct parser *p) {
    while (p->at < p->end)
        if (!parse_field(p)) return false;
    return true;
}

/* --- options of the index --- */

static int compare_words(const void *a, const void *b) {
    return slice_cmp(*(const struct slice *)a, *(const struct slice *)b);
}

static bool parse_stop_words(struct parser *p) {
    struct search_schema *s = p->schema;
    struct buf lower = {0};
    uint32_t count;
    if (!take_list(p, "STOPWORDS", SEARCH_STOP_WORDS_MAX, &s->stop_words, &count)) return false;
    for (uint32_t i = 0; i < count; i++) {
        buf_clear(&lower);
        unicode_append_lower(&lower, s->stop_words[i]);
        s->stop_words[i] = search_arena_copy(&s->arena, buf_slice(&lower));
    }
    buf_deinit(&lower);
    qsort(s->stop_words, count, sizeof(*s->stop_words), compare_words);
    s->has_stop_words = true;
    s->stop_word_count = 0;
    for (uint32_t i = 0; i < count; i++)
        if (i == 0 || !slice_eq(s->stop_words[i], s->stop_words[i - 1]))
            s->stop_words[s->stop_word_count++] = s->stop_words[i];
    return true;
}

static bool parse_language(struct parser *p) {
    struct slice name;
    if (!take_text(p, "LANGUAGE", &name)) return false;
    int language = search_language_find(name);
    if (language < 0) return FAIL(p, "Invalid language");
    p->schema->language = slice_of(search_language_name(language));
    return true;
}

static bool parse_option(struct parser *p) {
    struct search_schema *s = p->schema;
    if (accept(p, "ON")) {
        struct slice type;
        if (!take_text(p, "ON", &type)) return false;
        s->on_json = slice_is(type, "JSON");
        return s->on_json || slice_is(type, "HASH") || FAIL(p, "Invalid rule type: %.*s", SHOWN(type));
    }
    if (accept(p, "TEMPORARY")) {
        uint32_t seconds;
        if (!take_integer(p, "TEMPORARY", 1, UINT32_MAX, &seconds)) return false;
        s->temporary_ms = (int64_t)seconds * 1000;
        return true;
    }
    if (accept(p, "PREFIX"))
        return take_list(p, "PREFIX", SEARCH_PREFIXES_MAX, &s->prefixes, &s->prefix_count);
    if (accept(p, "FILTER")) return take_text(p, "FILTER", &s->filter_text);
    if (accept(p, "LANGUAGE")) return parse_language(p);
    if (accept(p, "LANGUAGE_FIELD")) return take_text(p, "LANGUAGE_FIELD", &s->language_field);
    if (accept(p, "SCORE"))
        return take_double(p, "SCORE", &s->score) && (s->score <= 1 || FAIL(p, "Invalid score"));
    if (accept(p, "SCORE_FIELD")) return take_text(p, "SCORE_FIELD", &s->score_field);
    if (accept(p, "PAYLOAD_FIELD")) return take_text(p, "PAYLOAD_FIELD", &s->payload_field);
    if (accept(p, "STOPWORDS")) return parse_stop_words(p);
    if (accept(p, "SKIPINITIALSCAN")) return s->skips_initial_scan = true;
    /* An index is always built in the background, and always keeps a list of its keys. */
    if (accept(p, "ASYNC")) return true;
    if (accept(p, "INDEXALL"))
        return accept(p, "ENABLE") || accept(p, "DISABLE") ||
               FAIL(p, "Invalid argument for `INDEXALL`, use ENABLE/DISABLE");
    for (const struct search_flag *flag = search_schema_flags; flag->word; flag++) {
        if (!accept(p, flag->word)) continue;
        search_flag_set(flag, s);
        return true;
    }
    return FAIL(p, "Unknown argument `%.*s`", SHOWN(*p->at));
}

/* --- the whole --- */

static bool parse_head(struct parser *p) {
    struct search_schema *s = p->schema;
    if (!take_text(p, "the index", &s->name)) return false;
    while (!accept(p, "SCHEMA")) {
        if (p->at == p->end) return FAIL(p, "No schema found");
        if (!parse_option(p)) return false;
    }
    if (p->at == p->end) return FAIL(p, "Fields arguments are missing");
    if (s->prefix_count == 0) {
        s->prefixes = search_arena_alloc(&s->arena, sizeof(*s->prefixes));
        s->prefixes[s->prefix_count++] = SLICE("");
    }
    s->no_highlight |= s->no_offsets;
    if (s->filter_text.ptr) s->filter = search_expr_parse(&s->arena, s->filter_text, p->error);
    return (s->filter || !s->filter_text.ptr) &&
           check_path(p, s->language_field, SLICE("LANGUAGE_FIELD"), NULL) &&
           check_path(p, s->score_field, SLICE("SCORE_FIELD"), NULL) &&
           check_path(p, s->payload_field, SLICE("PAYLOAD_FIELD"), NULL);
}

static bool check_size(struct parser *p, size_t bytes) {
    return bytes <= SEARCH_SCHEMA_BYTES_MAX ||
           FAIL(p, "Schema is limited to %d bytes", SEARCH_SCHEMA_BYTES_MAX);
}

static bool begin(struct parser *p, const struct slice *args, size_t count) {
    size_t bytes = count;
    for (size_t i = 0; i < count; i++)
        bytes += args[i].len;
    p->at = args;
    p->end = count ? args + count : args;
    return check_size(p, bytes);
}

static bool finish(struct parser *p, bool is_altered) {
    struct search_schema *s = p->schema;
    struct buf stored = {0};
    s->skips_initial_scan &= !is_altered;
    s->max_text_fields |= s->text_field_count > NARROW_TEXT_FIELDS_MAX && !s->no_fields;
    search_schema_store(s, &stored);
    s->stored = search_arena_copy(&s->arena, buf_slice(&stored));
    buf_deinit(&stored);
    return check_size(p, s->stored.len);
}

static const struct search_schema *parse(const struct slice *args, size_t count, const struct slice *more,
                                         size_t more_count, struct buf *error) {
    struct parser p = {.schema = mem_alloc(sizeof(*p.schema)), .error = error};
    const struct search_schema *schema = p.schema;
    *p.schema = (struct search_schema){.references = 1, .score = 1, .language = SLICE("english")};
    bool ok = begin(&p, args, count) && parse_head(&p) && parse_fields(&p) && begin(&p, more, more_count) &&
              parse_fields(&p) && finish(&p, more_count != 0);
    if (!ok) search_schema_release(&schema);
    return schema;
}

const struct search_schema *search_schema_parse(const struct slice *args, size_t count, struct buf *error) {
    return parse(args, count, NULL, 0, error);
}

const struct search_schema *search_schema_restore(struct slice stored, const struct slice *more, size_t count,
                                                  struct buf *error) {
    struct buf args = {0};
    const struct search_schema *schema = NULL;
    if (stored.len <= SEARCH_SCHEMA_BYTES_MAX && search_words_split(stored, &args))
        schema = parse((const void *)args.ptr, args.len / sizeof(struct slice), more, count, error);
    else
        buf_append_str(error, "a schema is malformed or too long");
    buf_deinit(&args);
    return schema;
}
