/* The commands of top-k sketches. */
#include "server/types/topk/topk.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "server/commands/support/helpers.h"
#include "server/commands/support/sketches.h"
#include <float.h>

#define INSERTION_SORT_MAX 128
#define INCREMENT_MAX      100000
#define ERR_MISSING        "TopK: key does not exist"
#define ERR_MEMORY         "ERR Insufficient memory to create topk data structure"
#define ERR_INCREMENT      /* with RedisBloom's spaces */                                                    \
    "TopK: increment must be an integer greater or equal to 0                            "                   \
    "and smaller or equal to 100,000"

static bool create(struct call *call, struct key_ref *ref) {
    int64_t k, width = 8, depth = 7;
    double decay = 0.9;
    if (key_entry(ref)) return call_fail(call, "TopK: key already exists");
    if (!call_int64_range(call, 2, 1, TOPK_K_MAX, &k, "TopK: invalid k")) return false;
    if (call->argc > 3 && !(call_int64_range(call, 3, 1, UINT32_MAX, &width, "TopK: invalid width") &&
                            call_int64_range(call, 4, 1, UINT32_MAX, &depth, "TopK: invalid depth") &&
                            sketch_parse_between(call, 5, 0, 1 + DBL_EPSILON, &decay,
                                                 "TopK: invalid decay value. must be '<= 1' & '> 0'")))
        return false;
    if (depth > TOPK_DEPTH_MAX && (uint64_t)width * (uint64_t)depth <= SKETCH_ARRAY_BYTES_MAX)
        return call_fail(call, "TopK: invalid depth, the limit is 65536");
    struct topk t = {.k = (uint32_t)k, .width = (uint32_t)width, .depth = (uint32_t)depth, .decay = decay};
    char *head = memcpy(mem_zalloc(topk_names_offset(&t)), &t, sizeof(t));
    bool stored =
        sketch_store(call, ref, &topk_format, (struct slice){head, topk_names_offset(&t)}, ERR_MEMORY);
    mem_free(head);
    return stored;
}

static void cmd_topk_reserve(struct call *call) {
    struct key_ref ref;
    if (call->argc != 3 && call->argc != 6) {
        call_error_arity(call);
        return;
    }
    key_open(call, 1, &ref);
    if (!create(call, &ref)) return;
    sketch_changed(call, &ref);
    resp_ok(call->reply);
}

/* As in RedisBloom, the items before a bad one count. That one and all later ones get its error. */
static void cmd_topk_add(struct call *call) {
    int step = call->spec->id == CMD_TOPK_INCRBY ? 2 : 1, changed_until = 0;
    struct key_ref ref;
    if (call->argc % step) {
        call_error_arity(call);
        return;
    }
    if (!sketch_open(call, VALUE_TOPK, ERR_MISSING, &ref)) return;

    const char *error = NULL;
    resp_array(call->reply, (size_t)((call->argc - 2) / step));
    for (int i = 2; i < call->argc; i += step) {
        const struct topk *t = sketch_head(sketch_of(key_entry(&ref)));
        uint64_t amount = 1;
        if (step == 2 && (!num_parse_uint64(call->argv[i + 1].ptr, call->argv[i + 1].len, &amount) ||
                          amount > INCREMENT_MAX))
            error = ERR_INCREMENT;
        if (t->names_bytes + call->argv[i].len > TOPK_NAMES_BYTES_MAX)
            error = "TopK: the listed items would exceed 128 MB";
        if (error) {
            resp_error(call->reply, error);
            continue;
        }
        struct slice displaced = topk_add(key_entry(&ref), call->argv[i], (uint32_t)amount);
        changed_until = i + step;
        if (displaced.ptr)
            resp_bulk_slice(call->reply, displaced);
        else
            resp_null(call->reply);
    }
    if (changed_until && error) unit_journal(call, call->argv, changed_until);
    if (changed_until) sketch_changed(call, &ref);
}

static void cmd_topk_query(struct call *call) {
    const struct sketch *s = sketch_read(call, 1, VALUE_TOPK, ERR_MISSING);
    if (s == NULL) return;
    resp_array(call->reply, (size_t)call->argc - 2);
    for (int i = 2; i < call->argc; i++)
        resp_bool(call->reply, topk_contains(s, call->argv[i]));
}

static void cmd_topk_count(struct call *call) {
    const struct sketch *s = sketch_read(call, 1, VALUE_TOPK, ERR_MISSING);
    if (s == NULL) return;
    resp_array(call->reply, (size_t)call->argc - 2);
    for (int i = 2; i < call->argc; i++)
        resp_int(call->reply, topk_count(s, call->argv[i]));
}

static int compare_numbers(const void *a, const void *b) {
    return *(const uint64_t *)a < *(const uint64_t *)b ? -1 : *(const uint64_t *)a > *(const uint64_t *)b;
}

static void sort_numbers(uint64_t *numbers, size_t count) {
    if (count > INSERTION_SORT_MAX) {
        qsort(numbers, count, sizeof(*numbers), compare_numbers);
        return;
    }
    for (size_t i = 1; i < count; i++) {
        uint64_t number = numbers[i];
        size_t at = i;
        for (; at > 0 && numbers[at - 1] > number; at--)
            numbers[at] = numbers[at - 1];
        numbers[at] = number;
    }
}

static void cmd_topk_list(struct call *call) {
    bool with_count = call->argc == 3;
    if (call->argc > 3) {
        call_error_arity(call);
        return;
    }
    if (with_count && !slice_is(call->argv[2], "withcount")) {
        resp_error(call->reply, "WITHCOUNT keyword expected");
        return;
    }
    const struct sketch *s = sketch_read(call, 1, VALUE_TOPK, ERR_MISSING);
    if (s == NULL) return;

    const struct topk *t = sketch_head(s);
    uint64_t *order = mem_alloc(t->k * sizeof(*order)); /* by falling count, then by place in the heap */
    size_t count = 0;
    for (uint32_t i = 0; i < t->k; i++)
        if (t->heap[i].count) order[count++] = (uint64_t)~t->heap[i].count << 32 | i;
    sort_numbers(order, count);
    resp_array(call->reply, with_count ? 2 * count : count);
    for (size_t i = 0; i < count; i++) {
        const struct topk_item *item = &t->heap[(uint32_t)order[i]];
        resp_bulk_slice(call->reply, topk_name(t, item));
        if (with_count) resp_int(call->reply, item->count);
    }
    mem_free(order);
}

static void cmd_topk_info(struct call *call) {
    const struct sketch *s = sketch_read(call, 1, VALUE_TOPK, ERR_MISSING);
    if (s == NULL) return;
    const struct topk *t = sketch_head(s);
    resp_map(call->reply, 4);
    sketch_reply_field(call, "k", t->k);
    sketch_reply_field(call, "width", t->width);
    sketch_reply_field(call, "depth", t->depth);
    resp_simple(call->reply, "decay");
    resp_double(call->reply, t->decay);
}

static void cmd_topk_loadchunk(struct call *call) {
    sketch_load_chunk(call, &topk_format, &usual_chunk_errors);
}

static const struct command_binding bindings[] = {
    {CMD_TOPK_RESERVE, cmd_topk_reserve},
    {CMD_TOPK_ADD, cmd_topk_add},
    {CMD_TOPK_INCRBY, cmd_topk_add},
    {CMD_TOPK_QUERY, cmd_topk_query},
    {CMD_TOPK_COUNT, cmd_topk_count},
    {CMD_TOPK_LIST, cmd_topk_list},
    {CMD_TOPK_INFO, cmd_topk_info},
    {CMD_TOPK_LOADCHUNK, cmd_topk_loadchunk},
    COMMAND_BINDINGS_END,
};

const struct type_commands topk_commands = {
    .bindings = (const struct command_binding *const[]){bindings, NULL},
    .data_errors = DATA_ERRORS("TopK: key ", ERR_INCREMENT /* RedisBloom replicates this failure */),
};
