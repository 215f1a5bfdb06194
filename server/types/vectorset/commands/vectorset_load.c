/* VLOAD adds an element in its stored form, and links it to those of its neighbours that exist already. The
 * others make the link when they come. So the set is valid after each command. */
#include "commands/command_ids.h"
#include "common/base/num.h"
#include "server/keyspace/request/keys.h"
#include "server/types/vectorset/commands/bindings.h"
#include "server/types/vectorset/vectorset.h"

enum {
    ARG_QUANTIZATION = 2,
    ARG_DIMENSIONS,
    ARG_M,
    ARG_PROJECTION,
    ARG_NAME,
    ARG_ATTRIBUTES,
    ARG_VECTOR,
    ARG_SCALES,
    ARG_LEVEL,
    ARG_LINKS
};

/* UINT32_MAX, which no argument may be, if it is no such number. */
static uint32_t number_at(const struct call *call, int arg) {
    uint64_t number;
    return num_parse_uint64(call->argv[arg].ptr, call->argv[arg].len, &number) && number < UINT32_MAX
               ? (uint32_t)number
               : UINT32_MAX;
}

/* Only the command that creates the set has the projection. */
static bool read_shape(const struct call *call, const struct entry *e, struct vectorset_shape *shape) {
    *shape = (struct vectorset_shape){.quantization = number_at(call, ARG_QUANTIZATION),
                                      .dimensions = number_at(call, ARG_DIMENSIONS),
                                      .m = number_at(call, ARG_M)};
    size_t bytes = call->argv[ARG_PROJECTION].len;
    if (e) {
        shape->input_dimensions = vectorset_of(e)->shape.input_dimensions;
        return bytes == 0 && memcmp(shape, &vectorset_of(e)->shape, sizeof(*shape)) == 0;
    }
    if (shape->dimensions) shape->input_dimensions = (uint32_t)(bytes / sizeof(float) / shape->dimensions);
    return vectorset_shape_is_valid(shape) && vectorset_projection_bytes(shape) == bytes;
}

static bool count_links(const struct call *call, uint32_t *capacity) {
    uint32_t level = number_at(call, ARG_LEVEL), counts[GRAPH_LEVEL_MAX + 1] = {0};
    if (level > GRAPH_LEVEL_MAX || (call->argc - ARG_LINKS) % 2) return false;
    for (int arg = ARG_LINKS; arg < call->argc; arg += 2) {
        uint32_t layer = number_at(call, arg);
        if (layer > level) return false;
        if (++counts[layer] > *capacity) *capacity = counts[layer];
    }
    return *capacity <= VECTORSET_LINKS_MAX;
}

static void link_neighbours(const struct call *call, struct vectorset *set, uint32_t id) {
    struct graph *graph = &set->graph;
    for (int arg = ARG_LINKS; arg < call->argc; arg += 2) {
        uint32_t layer = number_at(call, arg), other = vectorset_find(set, call->argv[arg + 1]);
        if (other != GRAPH_NONE && other != id && graph_node(graph, other)->level >= layer &&
            graph_free_links(graph, other, layer) && !graph_is_connected(graph, id, other, layer))
            graph_connect(graph, id, other, layer, graph_distance(graph, id, other));
    }
}

static void cmd_vload(struct call *call) {
    struct key_ref ref;
    if (!key_open_typed(call, 1, VALUE_VECTORSET, &ref)) return;
    struct entry *e = key_entry(&ref);
    const struct slice *argv = call->argv;

    struct vectorset_shape shape;
    uint32_t capacity = 0;
    int64_t scales;
    bool is_valid = read_shape(call, e, &shape) && count_links(call, &capacity) &&
                    num_parse_int64(argv[ARG_SCALES].ptr, argv[ARG_SCALES].len, &scales) &&
                    (!e || vectorset_find(vectorset_of(e), argv[ARG_NAME]) == GRAPH_NONE);
    struct vectorset_element *vector =
        is_valid ? vectorset_from_stored(&shape, argv[ARG_VECTOR], (uint64_t)scales) : NULL;
    if (!vector) {
        resp_error(call->reply, "ERR the stored element is invalid, or does not fit this vector set");
        return;
    }

    if (!e) e = vectorset_create(ref.name, &shape, argv[ARG_PROJECTION].ptr, &call->keyspace->secret);
    struct vectorset *set = vectorset_of(e);
    uint32_t id = vectorset_add_unlinked(set, argv[ARG_NAME], vector);
    mem_free(vector);
    vectorset_set_attributes(set, id, argv[ARG_ATTRIBUTES]);
    graph_place(&set->graph, id, number_at(call, ARG_LEVEL), capacity);
    link_neighbours(call, set, id);
    if (!key_entry(&ref)) key_store(call, &ref, e);
    key_changed(call, &ref, NOTIFY_MODULE, "vadd");
    resp_simple(call->reply, "OK");
}

const struct command_binding vectorset_load_bindings[] = {{CMD_VLOAD, cmd_vload}, COMMAND_BINDINGS_END};
