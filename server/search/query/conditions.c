/* Parses the conditions on fields other than text:
 *
 *      @tag:{a | b c | d*}     @point:[longitude latitude radius unit]
 *      @number:[(1 +inf]       @vector:[VECTOR_RANGE radius $blob]
 *      @number >= 1            =>[KNN k @vector $blob option value ...]
 *      ismissing(@field)       @shape:[WITHIN $text] */
#include "server/search/query/conditions.h"
#include "common/base/num.h"
#include "server/search/shapes/wkt.h"
#include <ctype.h>
#include <math.h>

#define BAD_MIN    "Bad lower range"
#define BAD_MAX    "Bad upper range"
#define BAD_NUMBER "Invalid numeric value"
#define BAD_VECTOR "Error parsing vector similarity query: "

/* Without a field, the node matches nothing. */
static struct search_node *field_node(struct search_parser *p, enum search_node_kind kind,
                                      const struct search_field *field) {
    struct search_node *node =
        search_node_create(p->query, field ? kind : SEARCH_NODE_NONE, SEARCH_ALL_FIELDS);
    node->field = field;
    return node;
}

/* --- tags --- */

static void add_tag(struct search_parser *p, struct search_node *list, struct search_node *tag) {
    if (list->field) search_node_add(p->query, list, tag);
}

/* All from the delimiter before `first` to the current one, without the spaces around it. */
static struct slice written_tag(const struct search_parser *p, const struct search_token *first) {
    const char *start = p->lexer.query.ptr + first->offset,
               *limit = p->lexer.query.ptr + p->lexer.token.offset;
    while (start[-1] != '{' && start[-1] != '|')
        start--;
    while (isspace((uint8_t)*start))
        start++;
    const char *end = start;
    for (const char *c = start; c < limit; c++) {
        if (isspace((uint8_t)*c)) continue;
        c += *c == '\\' && c + 1 < limit;
        end = c + 1;
    }
    return (struct slice){start, (size_t)(end - start)};
}

static bool ends_tag(struct search_parser *p) {
    if (syntax_kind(p) != '|' && syntax_kind(p) != '}') syntax_refuse(p);
    return !search_query_has_failed(p->query);
}

/* The lexer of dialect 1 takes single quotes for punctuation. */
static struct slice unquoted(struct slice text) {
    bool is_quoted = text.len > 2 && text.ptr[0] == '\'' && text.ptr[text.len - 1] == '\'';
    return is_quoted ? (struct slice){text.ptr + 1, text.len - 2} : text;
}

static void parse_tag_pattern(struct search_parser *p, struct search_node *list) {
    struct search_token token = p->lexer.token;
    struct slice text = syntax_take_text(p);
    if (!ends_tag(p)) return;
    bool star_before = token.pattern != SEARCH_PATTERN_PREFIX,
         star_behind = token.pattern != SEARCH_PATTERN_SUFFIX;
    if (token.text.ptr == p->lexer.query.ptr + token.offset + star_before) { /* no quotes, no parameter */
        text = unquoted(written_tag(p, &token));
        if ((star_before && text.ptr[0] != '*') || (star_behind && text.ptr[text.len - 1] != '*'))
            syntax_refuse_at(p, &token, "Syntax error");
        text = (struct slice){text.ptr + star_before, text.len - star_before - star_behind};
    }
    add_tag(p, list, syntax_pattern(p, list->field, token.pattern, text));
}

/* A tag is taken as it is written, with the punctuation that the lexer skips. If it has only spaces between
 * its tokens, or has quotes or parameters, it stands for their values with single spaces. */
static void parse_tag(struct search_parser *p, struct search_node *list) {
    struct search_token first = p->lexer.token;
    bool is_bare = true, is_spaced = true;
    const char *end = NULL;
    buf_clear(&p->scratch);
    do {
        const char *start = p->lexer.query.ptr + p->lexer.token.offset;
        is_bare &= syntax_kind(p) != TOKEN_PARAMETER && (syntax_kind(p) != TOKEN_QUOTED || start == end);
        is_spaced &= start != end;
        for (; end && end < start; end++)
            is_spaced &= isspace((uint8_t)*end) != 0;
        end = p->lexer.query.ptr + p->lexer.at;
        buf_append_slice(&p->scratch, syntax_take_value(p));
        if (syntax_has_value(p)) buf_append_char(&p->scratch, ' ');
    } while (syntax_has_value(p));
    if (!ends_tag(p)) return;
    struct slice spaced = search_arena_copy(&p->query->arena, buf_slice(&p->scratch));
    struct slice tag = is_bare ? unquoted(written_tag(p, &first)) : spaced;
    add_tag(p, list, syntax_term(p, list->field, tag));
    if (is_spaced && tag.ptr == first.text.ptr && tag.ptr + tag.len == end && !slice_eq(tag, spaced))
        add_tag(p, list, syntax_term(p, list->field, spaced));
}

struct search_node *search_parse_tags(struct search_parser *p, const struct search_token *name) {
    struct search_node *node = field_node(p, SEARCH_NODE_OR, syntax_field(p, name, SEARCH_FIELD_TAG));
    do {
        (syntax_kind(p) == TOKEN_PATTERN ? parse_tag_pattern : parse_tag)(p, node);
    } while (syntax_take(p, '|'));
    syntax_expect(p, '}');
    return node;
}

struct search_node *search_parse_missing(struct search_parser *p) {
    struct search_token name = syntax_expect(p, TOKEN_FIELD);
    struct search_node *node = field_node(p, SEARCH_NODE_TERM, syntax_any_field(p, &name));
    syntax_expect(p, ')');
    if (!node->field) return node;
    if (!node->field->index_missing)
        syntax_refuse_at(p, &name, "'ismissing' requires defining the field with 'INDEXMISSING'");
    node->dictionary = SEARCH_MISSING_FIELDS;
    node->text = node->field->name;
    return node;
}

/* --- numbers and points --- */

static struct search_node *range_node(struct search_parser *p, const struct search_token *name,
                                      struct search_bound min, struct search_bound max) {
    const struct search_field *field = syntax_field(p, name, SEARCH_FIELD_NUMERIC);
    bool skips_min = min.is_excluded && !min.is_long, skips_max = max.is_excluded && !max.is_long;
    struct search_range range = {skips_min ? nextafter(min.value, INFINITY) : min.value,
                                 skips_max ? nextafter(max.value, -INFINITY) : max.value};
    bool is_empty = range.min > range.max || (min.value == max.value && (skips_min || skips_max));
    struct search_node *node = field_node(p, SEARCH_NODE_RANGE, is_empty ? NULL : field);
    node->set.range = range;
    node->set.written = (struct search_range){min.value, max.value};
    node->set.excludes_min = min.is_excluded;
    node->set.excludes_max = max.is_excluded;
    const struct search_bound bounds[] = {min, max};
    if (min.is_long || max.is_long)
        node->set.long_bounds =
            memcpy(search_arena_alloc(&p->query->arena, sizeof(bounds)), bounds, sizeof(bounds));
    return node;
}

/* `numbers` are the longitude, the latitude and the radius. */
static struct search_node *circle_node(struct search_parser *p, const struct search_token *name,
                                       const double numbers[3], struct slice unit) {
    static const struct {
        const char *name;
        double meters;
    } units[] = {{"m", 1}, {"km", 1000}, {"mi", 1609.34}, {"ft", 0.3048}};
    struct search_node *node = field_node(p, SEARCH_NODE_CIRCLE, syntax_field(p, name, SEARCH_FIELD_GEO));
    node->set.radius = numbers[2];
    for (size_t i = 0; i < sizeof(units) / sizeof(*units); i++) {
        if (!slice_is(unit, units[i].name)) continue;
        node->set.unit = units[i].name;
        node->set.circle = (struct search_circle){numbers[0], numbers[1], numbers[2] * units[i].meters};
    }
    if (!node->set.unit) search_refuse(p->query->error, "Invalid GeoFilter unit");
    if (fabs(numbers[0]) > 180 || fabs(numbers[1]) > 90)
        search_refuse(p->query->error, "Invalid GeoFilter lat/lon");
    if (numbers[2] <= 0) search_refuse(p->query->error, "Invalid GeoFilter radius");
    return node;
}

struct search_node *search_parse_comparison(struct search_parser *p, const struct search_token *name) {
    struct slice sign = syntax_next(p).text;
    struct search_bound min = syntax_take_number(p, BAD_NUMBER, false), max = min;
    min.is_excluded = max.is_excluded = sign.len == 1;
    if (sign.ptr[0] == '<') min = (struct search_bound){.value = -INFINITY};
    if (sign.ptr[0] == '>') max = (struct search_bound){.value = INFINITY};
    struct search_node *node = range_node(p, name, min, max);
    return sign.ptr[0] == '!' ? syntax_wrap(p, SEARCH_NODE_NOT, node) : node;
}

static struct search_node *parse_numbers(struct search_parser *p, const struct search_token *name) {
    struct search_bound min = syntax_take_number(p, BAD_MIN, true);
    if (syntax_kind(p) == ']' && p->query->dialect > 1 && !min.is_excluded)
        return range_node(p, name, min, min);
    struct search_bound max = syntax_take_number(p, BAD_MAX, true);
    if (syntax_kind(p) == ']' || min.is_excluded || max.is_excluded) return range_node(p, name, min, max);
    double numbers[] = {min.value, max.value, syntax_take_number(p, BAD_NUMBER, false).value};
    return circle_node(p, name, numbers, syntax_take_value(p));
}

struct search_node *search_parse_legacy_filter(struct search_parser *p,
                                               const struct search_legacy_filter *filter) {
    struct search_token name = {.text = filter->field};
    if (filter->geo) {
        double numbers[3];
        for (size_t i = 0; i < 3; i++)
            numbers[i] = syntax_number(p, filter->words[i], "Bad arguments for GEOFILTER", false).value;
        return circle_node(p, &name, numbers, filter->words[3]);
    }
    struct search_bound min = syntax_number(p, filter->words[0], BAD_MIN, true);
    struct search_bound max = syntax_number(p, filter->words[1], BAD_MAX, true);
    return range_node(p, &name, min, max);
}

/* --- shapes --- */

#define SHAPES_BYTES_MAX (8 << 20) /* enough for the most points, with all their digits */

static struct slice take_shape_text(struct search_parser *p) {
    if (syntax_kind(p) != TOKEN_PARAMETER || p->query->dialect == 1) syntax_refuse(p);
    struct slice text = syntax_parameter(p, syntax_next(p).text);
    size_t bytes = text.len;
    for (size_t i = 0; i < p->query->shapes.count; i++)
        bytes += p->query->shapes.items[i]->text.len;
    if (bytes > SHAPES_BYTES_MAX)
        search_refuse(p->query->error, "The shapes of the query exceed the limit of %d bytes",
                      SHAPES_BYTES_MAX);
    return text;
}

static bool take_relation(struct search_parser *p, enum search_relation *relation) {
    static const char *const names[] = {[SEARCH_CONTAINS] = "CONTAINS", "WITHIN", "DISJOINT", "INTERSECTS"};
    for (*relation = SEARCH_CONTAINS; *relation <= SEARCH_INTERSECTS; ++*relation)
        if (syntax_take_keyword(p, names[*relation])) return true;
    return false;
}

static struct search_node *parse_shape(struct search_parser *p, const struct search_token *name,
                                       enum search_relation relation) {
    struct search_query *query = p->query;
    struct search_node *node = field_node(p, SEARCH_NODE_SHAPE, syntax_field(p, name, SEARCH_FIELD_GEOSHAPE));
    node->text = take_shape_text(p);
    if (!node->field || search_query_has_failed(query)) return node;
    struct search_shape_clause *clause = &node->set.shape;
    *clause = (struct search_shape_clause){relation, .is_spherical = !node->field->is_flat};
    const char *error = search_shape_parse(&query->arena, node->text, clause->is_spherical, &clause->shape);
    if (!error) error = search_shape_check(clause->shape, &query->shape_edge_pairs);
    if (error)
        search_refuse(query->error, "Error querying geoshape index: %s", error);
    else
        query->shape_points += clause->shape->point_count;
    *SEARCH_APPEND(&query->arena, query->shapes.items, query->shapes.count) = node;
    if (query->shapes.count > SEARCH_QUERY_SHAPES_MAX || query->shape_points > SEARCH_SHAPE_POINTS_MAX)
        search_refuse(query->error, "The query exceeds the limit of %d shapes, or of %d points",
                      SEARCH_QUERY_SHAPES_MAX, SEARCH_SHAPE_POINTS_MAX);
    return node;
}

/* --- vectors --- */

static void require(struct search_parser *p, bool holds, const char *complaint) {
    if (!holds) search_refuse(p->query->error, "Error parsing vector similarity parameters: %s", complaint);
}

static size_t positive_integer(struct search_parser *p, struct slice text) {
    int64_t number = 0;
    require(p, num_parse_int64(text.ptr, text.len, &number) && number > 0, "Invalid value was given");
    return (size_t)number;
}

static double positive_number(struct search_parser *p, struct slice text, double max) {
    double number = 0;
    require(p, num_parse_double(text.ptr, text.len, &number) && number > 0 && number <= max,
            "Invalid value was given");
    return number;
}

static void set_distance_name(struct search_parser *p, struct search_vector_clause *clause,
                              struct slice name) {
    if (clause->distance_name.ptr)
        search_refuse(p->query->error, "Distance field was specified twice for vector query: %.*s and %.*s",
                      SEARCH_QUOTED(clause->distance_name), SEARCH_QUOTED(name));
    clause->distance_name = syntax_unescape(p, name);
}

bool search_set_vector_option(struct search_parser *p, struct search_vector_clause *clause, struct slice name,
                              struct slice value) {
    static const char needs_filter[] = "hybrid query attributes were sent for a non-hybrid query";
    if (slice_is(name, "YIELD_DISTANCE_AS") || slice_is(name, "AS")) {
        set_distance_name(p, clause, value);
        return true;
    }
    if (slice_is(name, "EF_RUNTIME")) {
        require(p, clause->field->is_hnsw && !clause->query.is_range, "Invalid option EF_RUNTIME");
        clause->query.ef = positive_integer(p, value);
    } else if (clause->field->is_vamana && slice_is(name, "SEARCH_WINDOW_SIZE")) {
        clause->query.ef = positive_integer(p, value);
    } else if (clause->field->is_vamana && slice_is(name, "SEARCH_BUFFER_CAPACITY")) {
        clause->query.candidates_min = positive_integer(p, value);
    } else if (clause->field->is_vamana && slice_is(name, "USE_SEARCH_HISTORY")) {
        /* A walk always remembers the nodes that it has visited. */
        require(p, slice_is(value, "ON") || slice_is(value, "OFF") || slice_is(value, "AUTO"),
                "Invalid value was given");
    } else if (slice_is(name, "EPSILON")) {
        require(p, clause->query.is_range, "range query attributes were sent for a non-range query");
        require(p, clause->field->is_hnsw, "Invalid option EPSILON");
        clause->query.epsilon = positive_number(p, value, INFINITY);
    } else if (slice_is(name, "HYBRID_POLICY")) {
        require(p, clause->has_filter, needs_filter);
        require(p, slice_is(value, "ADHOC_BF") || slice_is(value, "BATCHES"),
                "invalid hybrid policy was given");
        clause->policy = slice_is(value, "BATCHES") ? SEARCH_POLICY_GRAPH : SEARCH_POLICY_SCAN;
    } else if (slice_is(name,
                        "BATCH_SIZE")) { /* the graph is filtered in one walk, which is at least so wide */
        require(p, clause->has_filter, needs_filter);
        size_t width = positive_integer(p, value);
        if (width > clause->query.ef) clause->query.ef = width;
    } else if (slice_is(name,
                        "SHARD_K_RATIO")) { /* permits shards to send fewer than k, which they never do */
        positive_number(p, value, 1);
    } else {
        return false;
    }
    for (size_t i = 0; i < clause->option_words; i += 2)
        require(p, !slice_is(name, clause->options[i].ptr), "Parameter was specified twice");
    struct search_arena *arena = &p->query->arena;
    name = search_arena_copy(arena, name);
    *SEARCH_APPEND(arena, clause->options, clause->option_words) = name;
    *SEARCH_APPEND(arena, clause->options, clause->option_words) = value;
    return true;
}

/* NULL after an error. */
static struct search_vector_clause *parse_vector(struct search_parser *p, const struct search_token *name) {
    const struct search_field *field = syntax_field(p, name, SEARCH_FIELD_VECTOR);
    if (!field) {
        syntax_refuse_at(p, name, "Expected a VECTOR field");
        return NULL;
    }
    struct slice parameter = syntax_expect(p, TOKEN_PARAMETER).text, blob = syntax_parameter(p, parameter);
    if (blob.len != vector_bytes(&field->space))
        search_refuse(p->query->error,
                      BAD_VECTOR "query vector blob size (%zu) does not match index's expected size (%zu).",
                      blob.len, vector_bytes(&field->space));
    struct search_vector_clause *clause = search_arena_alloc(&p->query->arena, sizeof(*clause));
    *clause = (struct search_vector_clause){
        .field = field,
        .parameter = parameter,
        .query = {.vector = blob.ptr, .ef = field->ef_runtime, .epsilon = field->epsilon}};
    return clause;
}

static struct search_node *parse_vector_range(struct search_parser *p, const struct search_token *name) {
    struct search_query *query = p->query;
    double radius = syntax_take_number(p, BAD_NUMBER, false).value;
    if (radius < 0)
        search_refuse(query->error, BAD_VECTOR "negative radius (%g) given in a range query", radius);
    if (query->range_count == SEARCH_QUERY_VECTORS_MAX)
        search_refuse(query->error, "The query exceeds the limit of %d vector ranges",
                      SEARCH_QUERY_VECTORS_MAX);
    struct search_vector_clause *clause = parse_vector(p, name);
    if (!clause) return syntax_node(p, SEARCH_NODE_NONE);
    clause->query.is_range = true;
    clause->query.radius = radius;
    clause->node = field_node(p, SEARCH_NODE_VECTOR_RANGE, clause->field);
    clause->node->set.vector = clause;
    *SEARCH_APPEND(&query->arena, query->ranges, query->range_count) = clause;
    return clause->node;
}

struct search_node *search_parse_range(struct search_parser *p, const struct search_token *name) {
    enum search_relation relation;
    bool is_vector = p->query->dialect > 1 && syntax_take_keyword(p, "VECTOR_RANGE");
    struct search_node *node = is_vector                     ? parse_vector_range(p, name)
                               : take_relation(p, &relation) ? parse_shape(p, name, relation)
                                                             : parse_numbers(p, name);
    syntax_expect(p, ']');
    return node;
}

static size_t parse_neighbour_count(struct search_parser *p) {
    struct search_token token = p->lexer.token;
    struct slice text = syntax_take_value(p);
    int64_t count;
    if (num_parse_int64(text.ptr, text.len, &count) && count >= 0)
        return count < UINT32_MAX ? (size_t)count : UINT32_MAX;
    if (token.is_parameter)
        search_refuse(p->query->error, BAD_NUMBER " (%.*s) for parameter `%.*s`", SEARCH_QUOTED(text),
                      SEARCH_QUOTED(token.text));
    syntax_refuse_at(p, &token, "Syntax error");
    return 0;
}

static void set_knn_option(struct search_parser *p, struct slice name, struct slice value) {
    if (!search_set_vector_option(p, p->query->knn, name, value))
        search_refuse(p->query->error, "Error parsing vector similarity parameters: Invalid option %.*s",
                      SEARCH_QUOTED(name));
}

void search_parse_knn(struct search_parser *p, bool has_filter) {
    if (!syntax_take_keyword(p, "KNN")) syntax_refuse(p);
    size_t count = parse_neighbour_count(p);
    struct search_token field = syntax_expect(p, TOKEN_FIELD);
    struct search_vector_clause *clause = p->query->knn = parse_vector(p, &field);
    if (!clause) return;
    clause->query.k = count;
    clause->has_filter = has_filter;
    while (syntax_kind(p) == TOKEN_WORD) {
        struct slice name = syntax_next(p).text;
        set_knn_option(p, name, syntax_take_value(p));
    }
    syntax_expect(p, ']');
    if (syntax_take(p, TOKEN_ARROW)) {
        syntax_expect(p, '{');
        for (struct slice name, value; syntax_take_attribute(p, &name, &value);)
            set_knn_option(p, name, value);
    }
    if (clause->distance_name.ptr) return;
    buf_clear(&p->scratch);
    buf_printf(&p->scratch, "__%s_score", clause->field->name.ptr);
    clause->distance_name = search_arena_copy(&p->query->arena, buf_slice(&p->scratch));
}
