/* The commands that take a vector: VADD and VSIM. Redis's options CAS and NOTHREAD only choose a thread, and
 * change no result. */
#include "commands/command_ids.h"
#include "common/base/num.h"
#include "server/keyspace/request/keys.h"
#include "server/types/vectorset/commands/bindings.h"
#include "server/types/vectorset/similar.h"
#include "server/vector/space.h"
#include <math.h>

#define ERR_VECTOR           "ERR invalid vector specification"
#define ADD_EFFORT           200
#define SEARCH_EFFORT        100
#define EFFORT_MAX           1000000
#define SEARCH_COUNT         10
#define FILTER_EFFORT_FACTOR 100
#define PROJECTION_MB_MAX    64
#define SHOWN_BYTES_MAX      256

/* Reads arguments from left to right. A function that returns false has replied an error. */
struct arguments {
    struct call *call;
    int next;
    float *values; /* owned */
    size_t count;
};

static bool refuse(const struct arguments *args, const char *error) {
    return call_fail(args->call, error);
}

/* Takes the word if it comes next and has so many arguments behind it. It replies nothing. */
static bool take_word(struct arguments *args, const char *word, int operands) {
    if (args->next + operands >= args->call->argc || !slice_is(args->call->argv[args->next], word))
        return false;
    args->next++;
    return true;
}

static bool read_count(struct arguments *args, int64_t min, int64_t max, size_t *out, const char *error) {
    struct slice text = args->call->argv[args->next++];
    int64_t number;
    if (!num_parse_int64(text.ptr, text.len, &number) || number < min || number > max)
        return refuse(args, error);
    *out = (size_t)number;
    return true;
}

static bool read_double(struct arguments *args, double *out, const char *error) {
    struct slice text = args->call->argv[args->next++];
    return num_parse_double(text.ptr, text.len, out) || refuse(args, error);
}

/* Both notations give the size in their first operand. What no blob supplies is read from further arguments.
 */
static bool read_vector(struct arguments *args) {
    bool is_blob = take_word(args, "fp32", 1);
    struct slice blob = is_blob ? args->call->argv[args->next++] : SLICE("");
    size_t filled = args->count = blob.len / sizeof(float);
    if (!is_blob && take_word(args, "values", 1) &&
        !read_count(args, 1, args->call->argc - args->next - 1, &args->count, ERR_VECTOR))
        return false;
    if (args->count == 0 || args->count > VECTOR_DIMENSIONS_MAX || blob.len % sizeof(float))
        return refuse(args, ERR_VECTOR);
    args->values = memcpy(mem_alloc(args->count * sizeof(float)), blob.ptr, blob.len);
    for (double value; filled < args->count && read_double(args, &value, ERR_VECTOR);)
        args->values[filled++] = (float)value;
    return filled == args->count;
}

static bool refuse_dimensions(const struct arguments *args, const struct vectorset *set) {
    resp_errorf(args->call->reply, "ERR Vector dimension mismatch - got %zu but set has %u", args->count,
                set->shape.dimensions);
    return false;
}

static bool fits_projection(const struct arguments *args, const struct vectorset *set) {
    if (args->count == set->shape.input_dimensions) return true;
    resp_errorf(args->call->reply,
                "ERR Input dimension mismatch for projection - got %zu but projection expects %u",
                args->count, set->shape.input_dimensions);
    return false;
}

/* --- VADD --- */

struct addition {
    struct slice name;
    const struct slice *attributes; /* NULL: they stay */
    enum vectorset_quantization quantization;
    size_t reduced, m, effort;
};

static bool read_add_option(struct arguments *args, struct addition *add) {
    if (take_word(args, "ef", 1)) return read_count(args, 1, EFFORT_MAX, &add->effort, "ERR invalid EF");
    if (take_word(args, "m", 1))
        return read_count(args, VECTORSET_M_MIN, VECTORSET_M_MAX, &add->m, "ERR invalid M");
    if (take_word(args, "setattr", 1))
        add->attributes = &args->call->argv[args->next++];
    else if (take_word(args, "noquant", 0))
        add->quantization = VECTORSET_FLOATS;
    else if (take_word(args, "q8", 0))
        add->quantization = VECTORSET_BYTES;
    else if (take_word(args, "bin", 0))
        add->quantization = VECTORSET_BITS;
    else if (!take_word(args, "cas", 0))
        return refuse(args, "ERR invalid option after element");
    return true;
}

static bool read_addition(struct arguments *args, struct addition *add) {
    if (take_word(args, "reduce", 2) && !read_count(args, 1, INT64_MAX, &add->reduced, ERR_VECTOR))
        return false;
    if (!read_vector(args)) return false;
    if (add->reduced > args->count) return refuse(args, ERR_VECTOR);
    if (args->next == args->call->argc) return call_fail_arity(args->call);
    add->name = args->call->argv[args->next++];
    while (args->next < args->call->argc)
        if (!read_add_option(args, add)) return false;
    return true;
}

static struct vectorset_shape shape_for(const struct arguments *args, const struct addition *add) {
    return (struct vectorset_shape){.quantization = add->quantization,
                                    .dimensions = (uint32_t)(add->reduced ? add->reduced : args->count),
                                    .input_dimensions = add->reduced ? (uint32_t)args->count : 0,
                                    .m = (uint32_t)add->m};
}

/* An addition fits if it would create a set of the same shape. The rest only chooses the error. */
static bool fits_set(const struct arguments *args, const struct addition *add, const struct vectorset *set) {
    struct vectorset_shape asked = shape_for(args, add), own = set->shape;
    if (memcmp(&asked, &own, sizeof(own)) == 0) return true;
    if (asked.quantization != own.quantization || asked.m != own.m) {
        resp_errorf(args->call->reply, "ERR asked %s mismatch with existing vector set",
                    asked.quantization == own.quantization ? "M value" : "quantization");
        return false;
    }
    if (own.dimensions != (set->projection ? add->reduced : args->count)) return refuse_dimensions(args, set);
    return set->projection ? fits_projection(args, set)
                           : refuse(args, "ERR cannot add projection to existing set without projection");
}

static struct entry *create_for(const struct arguments *args, const struct addition *add) {
    struct vectorset_shape shape = shape_for(args, add);
    if (vectorset_projection_bytes(&shape) <= (size_t)PROJECTION_MB_MAX << 20)
        return vectorset_create(args->call->argv[1], &shape, NULL, &args->call->keyspace->secret);
    resp_errorf(args->call->reply, "ERR the matrix of this projection would exceed %d MB", PROJECTION_MB_MAX);
    return NULL;
}

static void add_element(const struct arguments *args, const struct addition *add) {
    struct call *call = args->call;
    struct key_ref ref;
    if (!key_open_typed(call, 1, VALUE_VECTORSET, &ref)) return;
    if (key_entry(&ref) && !fits_set(args, add, vectorset_of(key_entry(&ref)))) return;
    struct entry *e = key_entry(&ref) ? key_entry(&ref) : create_for(args, add);
    if (!e) return;

    struct vectorset *set = vectorset_of(e);
    if (set->projection) vectorset_project(&set->shape, set->projection, args->values);
    struct vectorset_element *vector = vectorset_encode(&set->shape, args->values);
    uint32_t count = set->graph.count, id = vectorset_put(set, add->name, vector, add->effort);
    mem_free(vector);
    if (add->attributes) vectorset_set_attributes(set, id, *add->attributes);
    if (!key_entry(&ref)) key_store(call, &ref, e);
    key_changed(call, &ref, NOTIFY_MODULE, "vadd");
    resp_bool(call->reply, set->graph.count > count);
}

static void cmd_vadd(struct call *call) {
    struct arguments args = {.call = call, .next = 2};
    struct addition add = {.quantization = VECTORSET_BYTES, .m = VECTORSET_M_DEFAULT, .effort = ADD_EFFORT};
    if (read_addition(&args, &add)) add_element(&args, &add);
    mem_free(args.values);
}

/* --- VSIM --- */

struct request {
    struct vectorset_query query;
    bool with_scores, with_attributes;
};

/* A vector may have the dimensions of before or after the projection. */
static bool read_query_vector(struct arguments *args, const struct vectorset *set) {
    if (take_word(args, "ele", 1)) {
        uint32_t id = vectorset_find(set, args->call->argv[args->next++]);
        if (id == GRAPH_NONE) return refuse(args, "ERR element not found in set");
        args->values = mem_alloc(set->shape.dimensions * sizeof(float));
        for (size_t i = 0; i < set->shape.dimensions; i++)
            args->values[i] = vectorset_component(&set->shape, vectorset_at(set, id), i);
        return true;
    }
    if (!read_vector(args)) return false;
    if (args->count == set->shape.dimensions && args->count != set->shape.input_dimensions) return true;
    if (!set->projection) return refuse_dimensions(args, set);
    if (!fits_projection(args, set)) return false;
    vectorset_project(&set->shape, set->projection, args->values);
    return true;
}

static bool read_filter(struct arguments *args, struct vectorset_query *query) {
    struct slice text = args->call->argv[args->next++], near = text;
    if (text.len > VECTORSET_FILTER_BYTES_MAX) {
        resp_errorf(args->call->reply, "ERR a FILTER expression may have at most %d bytes",
                    VECTORSET_FILTER_BYTES_MAX);
        return false;
    }
    vectorset_filter_destroy(&query->filter);
    query->filter = vectorset_filter_create(text, &near);
    if (query->filter) return true;
    resp_errorf(args->call->reply, "ERR syntax error in FILTER expression near: %.*s",
                (int)num_clamp((int64_t)near.len, 0, SHOWN_BYTES_MAX), near.ptr);
    return false;
}

static bool read_epsilon(struct arguments *args, struct vectorset_query *query) {
    double epsilon;
    if (!read_double(args, &epsilon, "ERR invalid EPSILON")) return false;
    query->distance_max = 2 * (float)epsilon;
    return epsilon > 0 || refuse(args, "ERR invalid EPSILON");
}

static bool read_search_option(struct arguments *args, struct request *request) {
    struct vectorset_query *query = &request->query;
    if (take_word(args, "count", 1))
        return read_count(args, 1, INT64_MAX, &query->count, "ERR invalid COUNT");
    if (take_word(args, "ef", 1)) return read_count(args, 1, EFFORT_MAX, &query->effort, "ERR invalid EF");
    if (take_word(args, "filter-ef", 1))
        return read_count(args, 1, INT64_MAX, &query->filter_effort, "ERR invalid FILTER-EF");
    if (take_word(args, "filter", 1)) return read_filter(args, query);
    if (take_word(args, "epsilon", 1)) return read_epsilon(args, query);
    if (take_word(args, "withscores", 0))
        request->with_scores = true;
    else if (take_word(args, "withattribs", 0))
        request->with_attributes = true;
    else if (take_word(args, "truth", 0))
        query->is_exact = true;
    else if (!take_word(args, "nothread", 0))
        return refuse(args, "ERR syntax error in VSIM command");
    return true;
}

static void reply_similar(struct resp_writer *reply, struct request *request) {
    struct candidates found = vectorset_similar(&request->query);
    size_t details = (size_t)request->with_scores + request->with_attributes;
    if (details && reply->proto == 3)
        resp_map(reply, found.count);
    else
        resp_array(reply, found.count * (1 + details));
    for (size_t i = 0; i < found.count; i++) {
        resp_bulk_slice(reply, vectorset_name(request->query.set, found.items[i].id));
        if (details == 2 && reply->proto == 3) resp_array(reply, 2);
        if (request->with_scores) resp_double(reply, 1 - found.items[i].distance / 2);
        if (!request->with_attributes) continue;
        struct slice attributes = vectorset_attributes(request->query.set, found.items[i].id);
        if (attributes.len)
            resp_bulk_slice(reply, attributes);
        else
            resp_null(reply);
    }
    candidates_deinit(&found);
}

static void cmd_vsim(struct call *call) {
    const struct entry *e;
    if (!key_read_typed(call, 1, VALUE_VECTORSET, &e)) return;
    if (!e) {
        resp_array(call->reply, 0);
        return;
    }
    struct arguments args = {.call = call, .next = 2};
    struct request request = {.query = {.set = vectorset_of(e),
                                        .count = SEARCH_COUNT,
                                        .effort = SEARCH_EFFORT,
                                        .distance_max = INFINITY}};
    struct vectorset_query *query = &request.query;
    bool is_valid = read_query_vector(&args, query->set);
    while (is_valid && args.next < call->argc)
        is_valid = read_search_option(&args, &request);
    if (is_valid) {
        if (query->count > query->set->graph.count) query->count = query->set->graph.count;
        if (query->filter_effort == 0) query->filter_effort = query->count * FILTER_EFFORT_FACTOR;
        query->vector = vectorset_encode(&query->set->shape, args.values);
        reply_similar(call->reply, &request);
        mem_free(query->vector);
    }
    vectorset_filter_destroy(&query->filter);
    mem_free(args.values);
}

const struct command_binding vectorset_vector_bindings[] = {
    {CMD_VADD, cmd_vadd}, {CMD_VSIM, cmd_vsim}, COMMAND_BINDINGS_END};
