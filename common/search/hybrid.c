/* The syntax of FT.HYBRID's clauses. Releases of Redis 8.4 and their clients differ in whether the vector is
 * a parameter, whether FILTER has a count, and whether a count includes YIELD_SCORE_AS. All forms are
 * accepted. */
#include "common/search/hybrid.h"
#include "common/base/num.h"
#include <ctype.h>
#include <inttypes.h>
#include <math.h>

#define COUNT_MAX 1000000

static bool take_count(struct search_args *args, const char *option, int64_t *count) {
    return search_args_integer(args, option, 1, COUNT_MAX, count);
}

static bool take_number(struct search_args *args, const char *option, double min, double *number) {
    return search_args_number(args, option, number) &&
           ((*number >= min && isfinite(*number)) || search_refuse(args->error, "Invalid %s value", option));
}

/* The last choice in each list of options. */
static bool take_alias_or_refuse(struct search_args *args, const char *clause, struct slice *alias) {
    if (search_args_take(args, "YIELD_SCORE_AS")) return search_args_word(args, "YIELD_SCORE_AS", alias);
    return search_args_finish(args, clause);
}

static bool parse_knn(struct search_args *args, struct search_fusion *fusion) {
    struct search_args list;
    double ratio; /* permits shards to send fewer than K, which they never do */
    fusion->nearest = 0;
    bool ok = search_args_list(args, "KNN", &list);
    while (ok && search_args_left(&list)) {
        if (search_args_take(&list, "K"))
            ok = take_count(&list, "K", &fusion->nearest);
        else if (search_args_take(&list, "EF_RUNTIME"))
            ok = take_count(&list, "EF_RUNTIME", &fusion->ef_runtime);
        else if (search_args_take(&list, "SHARD_K_RATIO"))
            ok = take_number(&list, "SHARD_K_RATIO", 0, &ratio);
        else
            ok = take_alias_or_refuse(&list, "KNN", &fusion->vector_alias);
    }
    return ok && (fusion->nearest || search_refuse(args->error, "Missing required argument K"));
}

static bool parse_range(struct search_args *args, struct search_fusion *fusion) {
    struct search_args list;
    fusion->nearest = 0;
    fusion->radius = -1;
    bool ok = search_args_list(args, "RANGE", &list);
    while (ok && search_args_left(&list)) {
        if (search_args_take(&list, "RADIUS"))
            ok = take_number(&list, "RADIUS", 0, &fusion->radius);
        else if (search_args_take(&list, "EPSILON"))
            ok = take_number(&list, "EPSILON", 0, &fusion->epsilon);
        else
            ok = take_alias_or_refuse(&list, "RANGE", &fusion->vector_alias);
    }
    return ok && (fusion->radius >= 0 || search_refuse(args->error, "Missing required argument RADIUS"));
}

static bool parse_filter_words(struct search_args *args, struct search_fusion *fusion) {
    if (!search_args_word(args, "FILTER", &fusion->filter)) return false;
    for (;;) {
        if (search_args_take(args, "BATCH_SIZE")) {
            if (!take_count(args, "BATCH_SIZE", &fusion->batch_size)) return false;
        } else if (!search_args_take(args, "POLICY")) {
            return true;
        } else if (search_args_take(args, "BATCHES")) {
            fusion->policy = "BATCHES";
        } else if (search_args_take(args, "ADHOC") || search_args_take(args, "ADHOC_BF")) {
            fusion->policy = "ADHOC_BF";
        } else {
            return search_refuse(args->error, "POLICY must be ADHOC or BATCHES");
        }
    }
}

static bool parse_filter(struct search_args *args, struct search_fusion *fusion) {
    uint64_t count;
    if (!search_args_left(args) || !num_parse_uint64(args->next->ptr, args->next->len, &count))
        return parse_filter_words(args, fusion);
    struct search_args list;
    return search_args_list(args, "FILTER", &list) && parse_filter_words(&list, fusion) &&
           search_args_finish(&list, "FILTER");
}

/* A vector's first byte may be a $ by chance, so all of the word is examined. */
static bool names_param(struct slice word) {
    if (word.len < 2 || word.ptr[0] != '$') return false;
    for (size_t i = 1; i < word.len; i++)
        if (!isalnum((uint8_t)word.ptr[i]) && word.ptr[i] != '_') return false;
    return true;
}

static bool parse_vsim(struct search_args *args, struct search_fusion *fusion) {
    if (!search_args_word(args, "VSIM", &fusion->field) || !search_args_word(args, "VSIM", &fusion->vector))
        return false;
    if (fusion->field.ptr[0] != '@')
        return search_refuse(args->error, "Missing @ prefix for vector field name");
    fusion->vector_is_param = names_param(fusion->vector);
    bool ok = true;
    if (search_args_take(args, "KNN"))
        ok = parse_knn(args, fusion);
    else if (search_args_take(args, "RANGE"))
        ok = parse_range(args, fusion);
    if (ok && search_args_take(args, "FILTER")) ok = parse_filter(args, fusion);
    if (ok && search_args_take(args, "YIELD_SCORE_AS"))
        ok = search_args_word(args, "YIELD_SCORE_AS", &fusion->vector_alias);
    if (ok && !fusion->nearest && (fusion->policy || fusion->batch_size))
        return search_refuse(args->error, "POLICY and BATCH_SIZE are not supported with RANGE");
    return ok;
}

bool search_hybrid_parse_queries(struct search_args *args, struct search_fusion *fusion) {
    *fusion = (struct search_fusion){.nearest = 10, .constant = 60, .window = 20, .alpha = 0.3, .beta = 0.7};
    search_args_take(args, "2"); /* the number of queries, since Redis 8.6 */
    if (!search_args_take(args, "SEARCH")) return search_refuse(args->error, "SEARCH keyword is required");
    bool ok = search_args_word(args, "SEARCH", &fusion->text_query);
    while (ok && !search_args_take(args, "VSIM")) {
        if (!search_args_left(args))
            ok = search_refuse(args->error, "VSIM argument is required");
        else if (search_args_take(args, "SCORER"))
            ok = search_args_word(args, "SCORER", &fusion->scorer);
        else
            ok = take_alias_or_refuse(args, "SEARCH", &fusion->text_alias);
    }
    return ok && parse_vsim(args, fusion);
}

bool search_hybrid_parse_combine(struct search_args *args, struct search_fusion *fusion) {
    struct slice method;
    if (!search_args_word(args, "COMBINE", &method)) return false;
    bool linear = fusion->linear = slice_is(method, "LINEAR");
    if (!linear && !slice_is(method, "RRF"))
        return search_refuse(args->error, "Unknown COMBINE method `%.*s`", SEARCH_QUOTED(method));
    struct search_args list;
    bool has_alpha = false, has_beta = false, ok = search_args_list(args, method.ptr, &list);
    while (ok && search_args_left(&list)) {
        if (search_args_take(&list, "WINDOW"))
            ok = take_count(&list, "WINDOW", &fusion->window);
        else if (!linear && search_args_take(&list, "CONSTANT"))
            ok = take_number(&list, "CONSTANT", 0, &fusion->constant);
        else if (linear && search_args_take(&list, "ALPHA"))
            ok = has_alpha = take_number(&list, "ALPHA", -INFINITY, &fusion->alpha);
        else if (linear && search_args_take(&list, "BETA"))
            ok = has_beta = take_number(&list, "BETA", -INFINITY, &fusion->beta);
        else
            ok = take_alias_or_refuse(&list, method.ptr, &fusion->alias);
    }
    if (!ok) return false;
    if (has_alpha != has_beta)
        return search_refuse(args->error, "Missing value for %s", has_alpha ? "BETA" : "ALPHA");
    return !search_args_take(args, "YIELD_SCORE_AS") ||
           search_args_word(args, "YIELD_SCORE_AS", &fusion->alias);
}

static void append_field(struct buf *text, struct slice field) {
    for (size_t i = 0; i < field.len; i++) {
        uint8_t byte = (uint8_t)field.ptr[i];
        if (i && byte != '_' && (ispunct(byte) || isspace(byte))) buf_append_char(text, '\\');
        buf_append_char(text, field.ptr[i]);
    }
}

struct slice search_hybrid_vector_query(const struct search_fusion *fusion, struct search_arena *arena) {
    struct buf text = {0};
    const char *vector = fusion->vector_is_param ? fusion->vector.ptr : "$" SEARCH_HYBRID_VECTOR_PARAM;
    bool has_filter = fusion->filter.ptr && !slice_is(fusion->filter, "*");
    if (has_filter) {
        buf_append_char(&text, '(');
        buf_append_slice(&text, fusion->filter);
        buf_append_str(&text, ") ");
    }
    if (fusion->nearest) {
        buf_printf(&text, "%s=>[KNN %" PRId64 " ", has_filter ? "" : "*",
                   search_hybrid_vector_window(fusion));
        append_field(&text, fusion->field);
        buf_printf(&text, " %s", vector);
        if (fusion->ef_runtime) buf_printf(&text, " EF_RUNTIME %" PRId64, fusion->ef_runtime);
        if (has_filter && fusion->policy) buf_printf(&text, " HYBRID_POLICY %s", fusion->policy);
        if (has_filter && fusion->batch_size) buf_printf(&text, " BATCH_SIZE %" PRId64, fusion->batch_size);
        buf_append_char(&text, ']');
    } else {
        append_field(&text, fusion->field);
        buf_printf(&text, ":[VECTOR_RANGE %.17g %s]=>{$YIELD_DISTANCE_AS: __hybrid_distance", fusion->radius,
                   vector);
        if (fusion->epsilon > 0) buf_printf(&text, "; $EPSILON: %.17g", fusion->epsilon);
        buf_append_char(&text, '}');
    }
    struct slice query = search_arena_copy(arena, buf_slice(&text));
    buf_deinit(&text);
    return query;
}
