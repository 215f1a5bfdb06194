/* See redis_format.h. Below, u, d and s are a module's integer, double and string items; z is a string with a
 * closing zero byte, and {…} a count followed by that many.
 *
 *      ft_index0   {z name, u flags, {field}, z HASH or JSON, {z prefix}, four optional z (filter; the fields
 * of language, score and payload), d score, u language, from 24: u INDEXALL, by flags: {s stop word} and {z
 * term, {z group}}, u ms of TEMPORARY, {z alias}} field       z name, optional z path, u type, u flags, u
 * number among the sortable, then text: u number, d weight.   tag: u flags, s separator.   vector: see
 * read_vector scdtype00   {z name, {z word, d score}}
 *
 * A reader that has failed returns zeros, so that its status is checked once, at the end. */
#include "server/search/schema/redis_format.h"
#include "common/base/panic.h"
#include "common/base/unicode.h"
#include "server/rdb/rdb_format.h"
#include "server/search/schema/schema.h"
#include "server/search/text/language.h"
#include <stdlib.h>

#define INDEXES      "ft_index0"
#define DICTIONARIES "scdtype00"

enum {
    VERSION_OLDEST = 21,
    VERSION_WRITTEN = 23,     /* Redis Stack 7.2 and all later releases load it */
    VERSION_COORDINATES = 23, /* before it, all shapes are flat */
    VERSION_INDEX_ALL = 24,
    VERSION_EPSILON = 25, /* and no capacities */
    VERSION_VAMANA = 25,  /* of Redis 8.2; written only if an index needs it */
    VERSION_RERANK = 27,
    VERSION_HNSW_COMPRESSION = 28,
    VERSION_NEWEST = 28,
    VERSION_DICTIONARIES = 1,
};
enum { BEFORE_KEYS = 1, AFTER_KEYS = 2 };
enum {
    INDEX_INVERTED = 0x53, /* set unless the option (NOFREQS, …) is given */
    INDEX_STOP_WORDS = 0x08,
    INDEX_SYNONYMS = 0x100,
    INDEX_TEMPORARY = 0x200,
    INDEX_PHONETIC = 0x400,
    INDEX_FIELD_ALIAS = 0x4000,
    INDEX_VECTORS = 0x8000,
    INDEX_SUFFIX_TRIE = 0x10000,
    INDEX_SHAPES = 0x40000,
    INDEX_NON_EMPTY = 0x80000,
};
enum { FIELD_PHONETIC = 0x08, TAG_CASE_SENSITIVE = 1, TAG_DEFAULTS = 6 };
enum { ALGORITHM_FLAT, ALGORITHM_HNSW, ALGORITHM_TIERED, ALGORITHM_VAMANA };
#define VECTOR_BLOCK 1024
#define NO_TIMEOUT   (-1000)

/* --- writing --- */

static void put_number(struct rdb_out *out, uint64_t value) {
    rdb_put_module_unsigned(out, value);
}

static void put_name(struct rdb_out *out, struct slice name) {
    rdb_put_length(out, RDB_ITEM_STRING);
    rdb_put_length(out, name.len + 1);
    buf_append_slice(&out->bytes, name);
    rdb_put_byte(out, 0);
}

static void put_optional(struct rdb_out *out, struct slice name) {
    put_number(out, name.ptr != NULL);
    if (name.ptr) put_name(out, name);
}

static uint64_t bits_of(const struct search_flag *flag, const void *base) {
    uint64_t bits = 0;
    for (; flag->word; flag++)
        if (search_flag_is_set(flag, base)) bits |= flag->rdb_bit;
    return bits;
}

static void put_vector(struct rdb_out *out, const struct search_field *f, unsigned version) {
    put_number(out, vector_bytes(&f->space));
    put_number(out, f->is_hnsw ? ALGORITHM_TIERED : ALGORITHM_FLAT);
    if (f->is_hnsw) {
        put_number(out, f->is_vamana ? ALGORITHM_VAMANA : ALGORITHM_HNSW);
        put_number(out, f->training_threshold);
    }
    put_number(out, f->space.type);
    put_number(out, f->space.dimensions);
    put_number(out, f->space.metric);
    put_number(out, f->may_match_several);
    if (version < VERSION_EPSILON) put_number(out, VECTOR_BLOCK);
    if (version < VERSION_EPSILON && !f->is_hnsw) put_number(out, VECTOR_BLOCK);
    if (!f->is_hnsw) return;
    if (f->is_vamana) put_number(out, f->compression ? f->compression->rdb_code : 0);
    put_number(out, f->is_vamana ? f->max_degree : f->m);
    put_number(out, f->ef_construction);
    if (f->is_vamana) put_number(out, f->reduced_dimensions);
    put_number(out, f->ef_runtime);
    if (version >= VERSION_EPSILON) rdb_put_module_double(out, f->epsilon);
}

static void put_field(struct rdb_out *out, const struct search_field *f, unsigned version,
                      uint64_t *sortable_count) {
    put_name(out, f->name);
    put_optional(out, slice_eq(f->name, f->path) ? (struct slice){0} : f->path);
    put_number(out, 1u << f->type);
    put_number(out, bits_of(search_field_flags, f) | (f->is_phonetic ? FIELD_PHONETIC : 0));
    put_number(out, f->sortable ? (*sortable_count)++ : UINT64_MAX);
    if (f->type == SEARCH_FIELD_TEXT) {
        put_number(out, f->text_number);
        rdb_put_module_double(out, f->weight);
    } else if (f->type == SEARCH_FIELD_GEOSHAPE) {
        put_number(out, !f->is_flat);
    } else if (f->type == SEARCH_FIELD_TAG) {
        put_number(out, TAG_DEFAULTS | (f->case_sensitive ? TAG_CASE_SENSITIVE : 0));
        rdb_put_module_string(out, (struct slice){&f->separator, 1});
    } else if (f->type == SEARCH_FIELD_VECTOR) {
        put_vector(out, f, version);
    }
}

static uint64_t index_bits(const struct search_schema *s) {
    uint64_t bits = bits_of(search_schema_flags, s) ^ INDEX_INVERTED;
    if (s->has_stop_words) bits |= INDEX_STOP_WORDS;
    if (s->temporary_ms) bits |= INDEX_TEMPORARY;
    for (const struct search_field *f = s->fields; f < s->fields + s->field_count; f++) {
        if (!slice_eq(f->name, f->path)) bits |= INDEX_FIELD_ALIAS;
        if (f->type == SEARCH_FIELD_VECTOR) bits |= INDEX_VECTORS;
        if (f->type == SEARCH_FIELD_GEOSHAPE) bits |= INDEX_SHAPES;
        if (f->is_phonetic) bits |= INDEX_PHONETIC;
        if (f->type == SEARCH_FIELD_TEXT && f->suffix_trie) bits |= INDEX_SUFFIX_TRIE;
        if ((f->type == SEARCH_FIELD_TEXT || f->type == SEARCH_FIELD_TAG) && !f->index_empty)
            bits |= INDEX_NON_EMPTY;
    }
    return bits;
}

static void put_synonyms(struct rdb_out *out, struct search_item_range synonyms) {
    put_number(out, search_item_range_groups(synonyms, true));
    while (synonyms.count) {
        struct search_item_range groups = search_item_range_take(&synonyms, true);
        put_name(out, groups.list[0]->term);
        put_number(out, groups.count);
        for (size_t i = 0; i < groups.count; i++)
            put_name(out, groups.list[i]->group);
    }
}

static int by_index(const void *left, const void *right) {
    const struct search_item *a = *(struct search_item *const *)left,
                             *b = *(struct search_item *const *)right;
    int order = slice_cmp(a->value, b->value);
    return order ? order : slice_cmp(a->name, b->name);
}

/* Takes those of the index off `aliases`, which are sorted by_index. */
static void put_aliases(struct rdb_out *out, struct search_item_range *aliases, struct slice index) {
    size_t count = 0;
    while (count < aliases->count && slice_eq(aliases->list[count]->value, index))
        count++;
    put_number(out, count);
    for (; count; count--, aliases->count--)
        put_name(out, (*aliases->list++)->name);
}

static void put_index(struct rdb_out *out, const struct search_items *items, const struct search_schema *s,
                      unsigned version) {
    struct search_item_range synonyms =
        search_items_select(items, (struct search_item){.kind = SEARCH_ITEM_SYNONYM, .name = s->name});
    uint64_t sortable_count = 0;
    put_name(out, s->name);
    put_number(out, index_bits(s) | (synonyms.count ? INDEX_SYNONYMS : 0));
    put_number(out, s->field_count);
    for (uint32_t i = 0; i < s->field_count; i++)
        put_field(out, &s->fields[i], version, &sortable_count);
    put_name(out, s->on_json ? SLICE("JSON") : SLICE("HASH"));
    put_number(out, s->prefix_count);
    for (uint32_t i = 0; i < s->prefix_count; i++)
        put_name(out, s->prefixes[i]);
    put_optional(out, s->filter_text);
    put_optional(out, s->language_field);
    put_optional(out, s->score_field);
    put_optional(out, s->payload_field);
    rdb_put_module_double(out, s->score);
    put_number(out, (uint64_t)search_language_find(s->language));
    if (version >= VERSION_INDEX_ALL) put_number(out, 0);
    if (s->has_stop_words) put_number(out, s->stop_word_count);
    for (uint32_t i = 0; i < s->stop_word_count; i++)
        rdb_put_module_string(out, s->stop_words[i]);
    if (synonyms.count) put_synonyms(out, synonyms);
    put_number(out, (uint64_t)(s->temporary_ms ? s->temporary_ms : NO_TIMEOUT));
}

static void begin_record(struct rdb_out *out, const char *module, unsigned version, unsigned when,
                         size_t count) {
    rdb_put_byte(out, RDB_MODULE_AUX);
    rdb_put_module_id(out, module, version);
    put_number(out, when);
    put_number(out, count);
}

static const struct search_schema *schema_of(const struct search_item *index) {
    const struct search_schema *schema = search_schema_restore(index->value, NULL, 0, &(struct buf){0});
    must(schema);
    return schema;
}

static unsigned oldest_version_for(struct search_item_range indexes) {
    unsigned version = VERSION_WRITTEN;
    for (size_t i = 0; i < indexes.count; i++) {
        const struct search_schema *schema = schema_of(indexes.list[i]);
        for (uint32_t field = 0; field < schema->field_count; field++)
            if (schema->fields[field].is_vamana) version = VERSION_VAMANA;
        search_schema_release(&schema);
    }
    return version;
}

static void put_indexes(struct rdb_out *out, const struct search_items *items) {
    struct search_item_range indexes =
        search_items_select(items, (struct search_item){.kind = SEARCH_ITEM_INDEX});
    if (indexes.count == 0) return;
    struct search_item_range aliases =
        search_items_select(items, (struct search_item){.kind = SEARCH_ITEM_ALIAS});
    struct buf sorted = {0};
    if (aliases.count) {
        buf_append(&sorted, aliases.list, aliases.count * sizeof(struct search_item *));
        qsort(sorted.ptr, aliases.count, sizeof(struct search_item *), by_index);
        aliases.list = (void *)sorted.ptr;
    }
    unsigned version = oldest_version_for(indexes);
    begin_record(out, INDEXES, version, BEFORE_KEYS, indexes.count);
    for (size_t i = 0; i < indexes.count; i++) {
        const struct search_schema *schema = schema_of(indexes.list[i]);
        put_index(out, items, schema, version);
        put_aliases(out, &aliases, schema->name);
        search_schema_release(&schema);
    }
    buf_deinit(&sorted);
    rdb_put_length(out, RDB_ITEM_END);
}

/* Redis reads them only from a record that says AFTER_KEYS, wherever that is. */
static void put_dictionaries(struct rdb_out *out, const struct search_items *items) {
    struct search_item_range all = search_items_select(items, (struct search_item){.kind = SEARCH_ITEM_WORD});
    if (all.count == 0) return;
    begin_record(out, DICTIONARIES, VERSION_DICTIONARIES, AFTER_KEYS, search_item_range_groups(all, false));
    while (all.count) {
        struct search_item_range words = search_item_range_take(&all, false);
        put_name(out, words.list[0]->name);
        put_number(out, words.count);
        for (size_t i = 0; i < words.count; i++) {
            put_name(out, words.list[i]->term);
            rdb_put_module_double(out, 1);
        }
    }
    rdb_put_length(out, RDB_ITEM_END);
}

void search_redis_write(const struct search_items *items, struct rdb_out *out) {
    put_indexes(out, items);
    put_dictionaries(out, items);
}

/* --- reading --- */

struct reader {
    struct rdb_in *in;
    bool ok;
    unsigned version;
    struct slice index; /* that is being read */
    struct rdb_text text;
    struct search_arena arena;
    struct search_items batch;
};

static void refuse(struct reader *r, const char *why) {
    r->ok = r->ok && rdb_refuse(r->in, RDB_UNSUPPORTED, "search index '%.60s': %s", r->index.ptr, why);
}

static uint64_t get_number(struct reader *r) {
    uint64_t value = 0;
    r->ok = r->ok && rdb_get_module_unsigned(r->in, &value);
    return r->ok ? value : 0;
}

static uint32_t get_up_to(struct reader *r, uint32_t max, const char *otherwise) {
    uint64_t value = get_number(r);
    if (value > max) refuse(r, otherwise);
    return r->ok ? (uint32_t)value : 0;
}

static double get_double(struct reader *r) {
    double value = 0;
    r->ok = r->ok && rdb_get_module_double(r->in, &value);
    return value;
}

static struct slice get_string(struct reader *r) {
    r->ok = r->ok && rdb_get_module_string(r->in, &r->text);
    return r->ok ? search_arena_copy(&r->arena, r->text.s) : SLICE("");
}

static struct slice get_name(struct reader *r) {
    struct slice name = get_string(r);
    name.len -= name.len && name.ptr[name.len - 1] == 0;
    return name;
}

static struct slice get_optional(struct reader *r) {
    return get_number(r) ? get_name(r) : (struct slice){0};
}

static const struct search_compression *read_compression(struct reader *r) {
    uint64_t code = get_number(r);
    for (const struct search_compression *known = search_compressions; known->name; known++)
        if (known->rdb_code == code) return known;
    if (code) refuse(r, "its compression of vectors is unknown");
    return NULL;
}

static void read_vector(struct reader *r, struct search_field *f) {
    static const char too_large[] = "a parameter of a vector field is too large";
    get_number(r); /* the bytes of a vector */
    uint64_t algorithm = get_number(r), threshold = 0;
    if (algorithm == ALGORITHM_TIERED) {
        algorithm = get_number(r);
        threshold = get_number(r); /* for training, or for the background jobs of HNSW */
    }
    f->is_vamana = algorithm == ALGORITHM_VAMANA && r->version >= VERSION_VAMANA;
    f->is_hnsw = algorithm == ALGORITHM_HNSW || f->is_vamana;
    if (!f->is_hnsw && algorithm != ALGORITHM_FLAT) refuse(r, "its vector algorithm is unknown");
    f->space.type = get_up_to(r, VECTOR_UINT8, "its vector type is not supported");
    f->space.dimensions = get_up_to(r, VECTOR_DIMENSIONS_MAX, too_large);
    f->space.metric = get_up_to(r, VECTOR_COSINE, "its distance metric is not supported");
    get_number(r);                                   /* whether the path may match several vectors */
    if (r->version < VERSION_EPSILON) get_number(r); /* INITIAL_CAP */
    if (r->version < VERSION_EPSILON && !f->is_hnsw) get_number(r); /* BLOCK_SIZE */
    if (!f->is_hnsw) return;
    if (f->is_vamana) f->compression = read_compression(r);
    if (f->compression) f->training_threshold = threshold < INT32_MAX ? (uint32_t)threshold : INT32_MAX;
    *(f->is_vamana ? &f->max_degree : &f->m) = get_up_to(r, INT32_MAX, too_large);
    f->ef_construction = get_up_to(r, INT32_MAX, too_large);
    if (f->is_vamana) f->reduced_dimensions = get_up_to(r, INT32_MAX, too_large);
    if (!f->compression || !f->compression->takes_reduce) f->reduced_dimensions = 0;
    f->ef_runtime = get_up_to(r, INT32_MAX, too_large);
    if (f->ef_runtime == 0) f->ef_runtime = SEARCH_EF_RUNTIME_DEFAULT;
    if (r->version >= VERSION_EPSILON) f->epsilon = get_double(r);
    if (f->epsilon == 0) f->epsilon = SEARCH_EPSILON_DEFAULT;
    if (r->version >= VERSION_HNSW_COMPRESSION && !f->is_vamana) {
        get_number(r); /* COMPRESSION and TRAINING_THRESHOLD, which the index does not need */
        get_number(r);
    }
    if (r->version >= VERSION_RERANK && !f->is_vamana) get_number(r); /* only for indexes on disk */
}

static void read_field(struct reader *r, struct search_field *f) {
    f->name = get_name(r);
    f->path = get_number(r) ? get_name(r) : f->name;
    uint64_t type = get_number(r);
    uint64_t bits = get_number(r);
    get_number(r); /* its number among the sortable */
    while (f->type < SEARCH_FIELD_GEOSHAPE && type != 1u << f->type)
        f->type++;
    if (type != 1u << f->type) refuse(r, "a field has an unknown type");
    for (const struct search_flag *flag = search_field_flags; flag->word; flag++)
        if ((bits & flag->rdb_bit) && (flag->types & type)) search_flag_set(flag, f);
    if (f->type == SEARCH_FIELD_TEXT) {
        get_number(r);
        f->weight = get_double(r);
        f->is_phonetic = bits & FIELD_PHONETIC;
    } else if (f->type == SEARCH_FIELD_GEOSHAPE) {
        f->is_flat = r->version < VERSION_COORDINATES || !get_up_to(r, 1, "its coordinate system is unknown");
    } else if (f->type == SEARCH_FIELD_TAG) {
        f->case_sensitive = get_number(r) & TAG_CASE_SENSITIVE;
        f->separator = get_string(r).ptr[0];
    } else if (f->type == SEARCH_FIELD_VECTOR) {
        read_vector(r, f);
    }
}

static void read_synonyms(struct reader *r) {
    struct buf term = {0};
    for (uint64_t terms = get_number(r); r->ok && terms > 0; terms--) {
        buf_clear(&term);
        unicode_append_lower(&term, get_name(r));
        for (uint64_t groups = get_number(r); r->ok && groups > 0; groups--)
            search_items_append(&r->batch, (struct search_item){0, SEARCH_ITEM_SYNONYM, r->index,
                                                                buf_slice(&term), .group = get_name(r)});
    }
    buf_deinit(&term);
}

/* The draft passes through FT.CREATE's parser, which checks it and makes it canonical. */
static void add_index(struct reader *r, const struct search_schema *draft) {
    struct buf stored = {0}, error = {0};
    search_schema_store(draft, &stored);
    const struct search_schema *s = search_schema_restore(buf_slice(&stored), NULL, 0, &error);
    if (s)
        search_items_append(&r->batch,
                            (struct search_item){0, SEARCH_ITEM_INDEX, s->name, .value = s->stored});
    else
        refuse(r, buf_cstr(&error));
    search_schema_release(&s);
    buf_deinit(&stored);
    buf_deinit(&error);
}

static void read_index(struct reader *r) {
    struct search_schema s = {.name = get_name(r)};
    r->index = s.name;
    uint64_t bits = get_number(r) ^ INDEX_INVERTED;
    for (const struct search_flag *flag = search_schema_flags; flag->word; flag++)
        if (bits & flag->rdb_bit) search_flag_set(flag, &s);
    for (uint32_t n = get_up_to(r, SEARCH_FIELDS_MAX, "it has too many fields"); n > 0; n--)
        read_field(r, SEARCH_APPEND(&r->arena, s.fields, s.field_count));
    s.on_json = slice_is(get_name(r), "JSON");
    for (uint32_t n = get_up_to(r, SEARCH_PREFIXES_MAX, "it has too many prefixes"); n > 0; n--)
        *SEARCH_APPEND(&r->arena, s.prefixes, s.prefix_count) = get_name(r);
    s.filter_text = get_optional(r);
    s.language_field = get_optional(r);
    s.score_field = get_optional(r);
    s.payload_field = get_optional(r);
    s.score = get_double(r);
    uint32_t language = get_up_to(r, SEARCH_LANGUAGE_COUNT - 1, "its language is not supported");
    s.language = slice_of(search_language_name((int)language));
    if (r->version >= VERSION_INDEX_ALL) get_number(r);
    s.has_stop_words = bits & INDEX_STOP_WORDS;
    if (s.has_stop_words)
        for (uint32_t n = get_up_to(r, SEARCH_STOP_WORDS_MAX, "it has too many stop words"); n > 0; n--)
            *SEARCH_APPEND(&r->arena, s.stop_words, s.stop_word_count) = get_string(r);
    if (bits & INDEX_SYNONYMS) read_synonyms(r);
    int64_t timeout_ms = (int64_t)get_number(r);
    if (bits & INDEX_TEMPORARY) s.temporary_ms = timeout_ms;
    for (uint64_t n = get_number(r); r->ok && n > 0; n--)
        search_items_append(&r->batch,
                            (struct search_item){0, SEARCH_ITEM_ALIAS, get_name(r), .value = s.name});
    if (r->ok) add_index(r, &s);
}

static void read_dictionary(struct reader *r) {
    struct slice name = get_name(r);
    for (uint64_t n = get_number(r); r->ok && n > 0; n--) {
        search_items_append(&r->batch, (struct search_item){0, SEARCH_ITEM_WORD, name, .term = get_name(r)});
        get_double(r);
    }
}

static bool knows(const char *module, unsigned version) {
    if (strcmp(module, INDEXES) == 0) return true;
    return strcmp(module, DICTIONARIES) == 0 && version == VERSION_DICTIONARIES;
}

/* A record without any index is skipped in every version. */
static bool read_unknown_version(struct rdb_in *in, unsigned version) {
    if (rdb_read_module_aux(in, INDEXES)) return true;
    if (in->status == RDB_SHORT) return false;
    if (version > VERSION_NEWEST)
        return rdb_refuse(in, RDB_TOO_NEW, "it holds search indexes of a newer version");
    return rdb_refuse(in, RDB_UNSUPPORTED,
                      "it holds search indexes of RediSearch 2.4 or older. Save it with a newer Redis first");
}

/* A new version marks all indexes, although it changes the layout of few. Each item states its kind, and the
 * record its end. So a newer record is read if it fits the newest known layout exactly. */
static bool translate(struct rdb_in *in, const char *module, unsigned version, struct buf *dump) {
    struct reader r = {.in = in, .ok = true, .version = version};
    struct search_items items = {0};
    bool has_indexes = strcmp(module, INDEXES) == 0;
    if (has_indexes && version < VERSION_OLDEST) return read_unknown_version(in, version);
    const struct rdb_in start = *in;
    bool has_count = get_number(&r) == AFTER_KEYS || has_indexes;
    for (uint64_t n = has_count ? get_number(&r) : 0; r.ok && n > 0; n--) {
        (has_indexes ? read_index : read_dictionary)(&r);
        search_arena_clear(&r.arena);
    }
    r.ok = r.ok && rdb_expect_module_item(in, RDB_ITEM_END);
    if (r.ok && search_items_merge(&items, &r.batch)) search_items_dump(&items, 1, dump);
    search_items_deinit(&items);
    search_items_deinit(&r.batch);
    search_arena_deinit(&r.arena);
    rdb_text_deinit(&r.text);
    if (r.ok || version <= VERSION_NEWEST || in->status == RDB_SHORT) return r.ok;
    *in = start;
    return read_unknown_version(in, version);
}

static bool check_dump(struct rdb_in *in, struct slice dump) {
    struct search_items items = {0};
    struct buf error = {0};
    bool ok = search_items_load(&items, dump, NULL, &error) || rdb_fail(in, "%s", buf_cstr(&error));
    search_items_deinit(&items);
    buf_deinit(&error);
    return ok;
}

const struct rdb_translator search_redis_translator = {
    .aux_name = SEARCH_AUX, .knows = knows, .translate = translate, .check_aux = check_dump};
