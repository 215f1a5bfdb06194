/* The commands of count-min sketches. */
#include "server/types/cms/cms.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "server/commands/support/helpers.h"
#include "server/commands/support/sketches.h"
#include "server/keyspace/request/sliced.h"
#include <math.h>

#define ERR_MISSING    "CMS: key does not exist"
#define ERR_DIMENSIONS "CMS: invalid init arguments"

static bool parse_dimensions(struct call *call, int64_t *width, int64_t *depth) {
    if (call->spec->id == CMD_CMS_INITBYDIM)
        return call_int64_range(call, 2, 1, INT64_MAX, width, "CMS: invalid width") &&
               call_int64_range(call, 3, 1, INT64_MAX, depth, "CMS: invalid depth");
    double error, probability;
    if (!sketch_parse_between(call, 2, 0, 1, &error, "CMS: invalid overestimation value") ||
        !sketch_parse_between(call, 3, 0, 1, &probability, "CMS: invalid prob value"))
        return false;
    /* The depth is computed in single precision, so that the sketch can be merged with one of RedisBloom. */
    double columns = ceil(2 / error), rows = ceilf(log10f((float)probability) / log10f(0.5F));
    if (columns >= 0x1p63 || rows < 1 || isinf(rows)) return call_fail(call, ERR_DIMENSIONS);
    *width = (int64_t)columns;
    *depth = (int64_t)rows;
    return true;
}

static bool create(struct call *call, struct key_ref *ref) {
    int64_t width, depth;
    if (key_entry(ref)) return call_fail(call, "CMS: key already exists");
    if (!parse_dimensions(call, &width, &depth)) return false;
    if (width > INT64_MAX / depth) return call_fail(call, ERR_DIMENSIONS);
    if (depth > CMS_DEPTH_MAX && (uint64_t)(width * depth) <= SKETCH_ARRAY_BYTES_MAX)
        return call_fail(call, "CMS: invalid depth, the limit is 65536");
    struct cms c = {.width = (uint64_t)width, .depth = (uint64_t)depth};
    return sketch_store(call, ref, &cms_format, (struct slice){(const char *)&c, sizeof(c)},
                        "CMS: Insufficient memory to create the key");
}

static void cmd_cms_init(struct call *call) {
    struct key_ref ref;
    key_open(call, 1, &ref);
    if (!create(call, &ref)) return;
    sketch_changed(call, &ref);
    resp_ok(call->reply);
}

static bool parse_amount(struct call *call, int arg, int64_t *amount) {
    return call_int64_msg(call, arg, amount, "CMS: Cannot parse number") &&
           (*amount >= 0 || call_fail(call, "CMS: Number cannot be negative"));
}

static void cmd_cms_incrby(struct call *call) {
    struct key_ref ref;
    int64_t amount;
    if (call->argc % 2) {
        call_error_arity(call);
        return;
    }
    if (!sketch_open(call, VALUE_CMS, ERR_MISSING, &ref)) return;
    for (int i = 3; i < call->argc; i += 2)
        if (!parse_amount(call, i, &amount)) return;

    resp_array(call->reply, (size_t)call->argc / 2 - 1);
    for (int i = 3; i < call->argc; i += 2) {
        parse_amount(call, i, &amount);
        uint32_t count = cms_increment(sketch_of(key_entry(&ref)), call->argv[i - 1], (uint64_t)amount);
        if (count == UINT32_MAX && !(call->flags & CALL_REPLAYED)) /* the write itself has succeeded */
            resp_error(call->reply, "CMS: INCRBY overflow");
        else
            resp_int(call->reply, count);
    }
    sketch_changed(call, &ref);
}

static void cmd_cms_query(struct call *call) {
    const struct sketch *s = sketch_read(call, 1, VALUE_CMS, ERR_MISSING);
    if (s == NULL) return;
    resp_array(call->reply, (size_t)call->argc - 2);
    for (int i = 2; i < call->argc; i++)
        resp_int(call->reply, cms_query(s, call->argv[i]));
}

static bool parse_source_count(struct call *call, int64_t *count) {
    if (!call_int64_msg(call, 2, count, "CMS: invalid numkeys")) return false;
    if (*count <= 0) return call_fail(call, "CMS: Number of keys must be positive");
    int rest = call->argc - 3, keys = 0;
    while (keys < rest && !slice_is(call->argv[3 + keys], "weights"))
        keys++;
    if (keys == rest) return *count == keys || call_fail(call, "CMS: wrong number of keys");
    return (*count == keys && rest == 2 * keys + 1) || call_fail(call, "CMS: wrong number of keys/weights");
}

static bool merge_sources(struct call *call, struct sketch *target, struct cms_source *sources, int count) {
    const struct cms *wanted = sketch_head(target);
    for (int i = 0; i < count; i++) {
        sources[i].weight = 1;
        if (call->argc > 3 + count &&
            !call_int64_msg(call, 4 + count + i, &sources[i].weight, "CMS: invalid weight value"))
            return false;
        sources[i].sketch = sketch_read(call, 3 + i, VALUE_CMS, ERR_MISSING);
        if (sources[i].sketch == NULL) return false;
        const struct cms *c = sketch_head(sources[i].sketch);
        if (c->width != wanted->width || c->depth != wanted->depth)
            return call_fail(call, "CMS: width/depth is not equal");
    }
    return cms_merge(target, sources, (size_t)count) || call_fail(call, "CMS: MERGE overflow");
}

static bool merge(struct call *call, struct entry *target) {
    int64_t count;
    if (!parse_source_count(call, &count)) return false;
    struct cms_source *sources = mem_alloc((size_t)count * sizeof(*sources));
    bool is_merged = merge_sources(call, sketch_of(target), sources, (int)count);
    mem_free(sources);
    return is_merged;
}

/* In slices, other clients would see a destination that changes in place. */
static bool merge_into_copy(struct call *call, struct key_ref *ref) {
    const struct entry *old = key_read(call, 1, KEY_NO_TOUCH | KEY_NO_STATS);
    if (old == NULL || entry_type(old) != VALUE_CMS)
        return call_fail(call, old ? ERR_WRONG_TYPE : ERR_MISSING);
    struct entry *copy = value_copy(old, call->argv[1], entry_deadline(old));
    if (!merge(call, copy)) {
        value_free(copy);
        return false;
    }
    if (!sliced_commit(copy)) return false;
    key_open(call, 1, ref);
    key_store(call, ref, copy);
    return true;
}

/* `ref` stays valid: a source that expires when it is read ends the command. */
static void cmd_cms_merge(struct call *call) {
    struct key_ref ref;
    bool is_merged = pace_is_on()
                         ? merge_into_copy(call, &ref)
                         : sketch_open(call, VALUE_CMS, ERR_MISSING, &ref) && merge(call, key_entry(&ref));
    if (!is_merged) return;
    sketch_changed(call, &ref);
    resp_ok(call->reply);
}

static void cmd_cms_info(struct call *call) {
    const struct sketch *s = sketch_read(call, 1, VALUE_CMS, ERR_MISSING);
    if (s == NULL) return;
    const struct cms *c = sketch_head(s);
    resp_map(call->reply, 3);
    sketch_reply_field(call, "width", c->width);
    sketch_reply_field(call, "depth", c->depth);
    sketch_reply_field(call, "count", c->total);
}

static void cmd_cms_loadchunk(struct call *call) {
    sketch_load_chunk(call, &cms_format, &usual_chunk_errors);
}

static const struct command_binding bindings[] = {
    {CMD_CMS_INITBYDIM, cmd_cms_init},      {CMD_CMS_INITBYPROB, cmd_cms_init},
    {CMD_CMS_INCRBY, cmd_cms_incrby},       {CMD_CMS_QUERY, cmd_cms_query},
    {CMD_CMS_MERGE, cmd_cms_merge},         {CMD_CMS_INFO, cmd_cms_info},
    {CMD_CMS_LOADCHUNK, cmd_cms_loadchunk}, COMMAND_BINDINGS_END,
};

const struct type_commands cms_commands = {
    .bindings = (const struct command_binding *const[]){bindings, NULL},
    .data_errors = DATA_ERRORS("CMS: key ", "CMS: width/depth is not equal", "CMS: MERGE overflow"),
};
