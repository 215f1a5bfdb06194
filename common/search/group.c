/* A map leads from the values of the grouped fields to the states of the reducers. Groups leave in no
 * particular order, but with a key that sorts as their values do.
 *
 * A shard sends records of a count and a value: 0 and the values of a group, then for each item of its
 * reducers the reducer's number, from 1, and the item. So even one huge group is sent and merged in short
 * steps. */
#include "common/search/group.h"

#define UPDATES_PER_ROW_MAX 65536 /* its groups times their properties */
#define READ_BYTES_MAX                                                                                       \
    ((size_t)32 << 20) /* for the groups of one row, between which a query cannot yield                      \
                        */
#define LIST_ITEMS_MAX 1000000

struct search_group {
    struct search_group *next;
    struct search_value key; /* an array */
    union search_reducer_state states[];
};

static inline __attribute__((always_inline)) struct search_group *
find_group(struct search_flow *flow, struct search_group_stage *grouping, struct search_value key) {
    uint64_t hash = search_map_hash(key, flow->seed);
    struct search_map **map = &grouping->by_key[hash >> (64 - SEARCH_GROUP_MAP_BITS)];
    struct search_map *entry = search_map_entry(map, &flow->arena, key, hash);
    if (entry->data) return entry->data;
    struct search_group *group = search_arena_zalloc(
        &flow->arena, sizeof(*group) + grouping->step->reducer_count * sizeof(*group->states));
    group->key = entry->key;
    group->next = grouping->groups;
    grouping->count++;
    return entry->data = grouping->groups = group;
}

static inline __attribute__((always_inline)) void reduce_row(struct search_flow *flow,
                                                             struct search_group_stage *grouping,
                                                             struct search_group *group,
                                                             struct search_row *row) {
    for (size_t i = 0; i < grouping->step->reducer_count; i++) {
        const struct search_reducer *reducer = &grouping->step->reducers[i];
        if (reducer->kind <= SEARCH_REDUCE_MAX) { /* these allocate nothing */
            search_reducer_add(reducer, &group->states[i], &grouping->context,
                               search_row_value(flow, row, grouping->reducer_columns[i].value),
                               SEARCH_MISSING, SEARCH_MISSING);
            continue;
        }
        if (!search_flow_has_room(flow, 0)) return;
        struct search_value position = SEARCH_NULL;
        if (reducer->kind == SEARCH_REDUCE_FIRST_VALUE || reducer->kind == SEARCH_REDUCE_COLLECT)
            position = grouping->input_is_sorted ? search_value_number((double)grouping->rows_seen)
                                                 : search_value_string(search_row_key(flow, row));
        search_reducer_add(reducer, &group->states[i], &grouping->context,
                           search_row_value(flow, row, grouping->reducer_columns[i].value),
                           search_row_value(flow, row, grouping->reducer_columns[i].by), position);
    }
}

static size_t reducer_input_bytes(struct search_flow *flow, const struct search_group_stage *grouping,
                                  struct search_row *row) {
    size_t bytes = 0;
    for (size_t i = 0; i < grouping->step->reducer_count && bytes <= READ_BYTES_MAX; i++)
        bytes += search_value_size(search_row_value(flow, row, grouping->reducer_columns[i].value)) +
                 search_value_size(search_row_value(flow, row, grouping->reducer_columns[i].by));
    return bytes;
}

/* A row with arrays belongs to one group for each combination of their items. */
static __attribute__((noinline)) void reduce_combinations(struct search_flow *flow,
                                                          struct search_group_stage *grouping,
                                                          const struct search_value *values,
                                                          struct search_row *row) {
    size_t count = grouping->step->field_count, combinations = 1;
    for (size_t i = 0; i < count; i++) {
        if (values[i].kind == SEARCH_VALUE_ARRAY && values[i].len) combinations *= values[i].len;
        if (combinations * (count + grouping->step->reducer_count) > UPDATES_PER_ROW_MAX) {
            search_refuse(&flow->error, "GROUPBY exceeds the limit of %d properties in the groups of one row",
                          UPDATES_PER_ROW_MAX);
            return;
        }
    }
    size_t read_bytes = combinations * reducer_input_bytes(flow, grouping, row);
    struct search_value *chosen = search_arena_alloc(&flow->scratch, count * sizeof(*chosen));
    for (size_t combination = 0; combination < combinations; combination++) {
        for (size_t i = 0, rest = combination; i < count; i++) {
            chosen[i] = values[i].kind == SEARCH_VALUE_ARRAY ? SEARCH_NULL : values[i];
            if (values[i].kind != SEARCH_VALUE_ARRAY || !values[i].len) continue;
            chosen[i] = values[i].items[rest % values[i].len];
            rest /= values[i].len;
        }
        struct search_value key = search_value_array(chosen, count);
        size_t key_bytes = search_value_size(key);
        read_bytes += key_bytes;
        if (read_bytes > READ_BYTES_MAX)
            search_refuse(&flow->error,
                          "GROUPBY reads more than its limit of %zu MB for the groups of one row",
                          READ_BYTES_MAX >> 20);
        if (!search_flow_has_room(flow, key_bytes)) return;
        reduce_row(flow, grouping, find_group(flow, grouping, key), row);
    }
}

static void push_group(struct search_flow *flow, struct search_stage *stage, struct search_row *row) {
    struct search_group_stage *grouping = (struct search_group_stage *)stage;
    size_t count = grouping->step->field_count, bytes = 0;
    struct search_value *values = grouping->key_values;
    bool has_arrays = false;
    for (size_t i = 0; i < count; i++) {
        struct search_value value = search_row_value(flow, row, grouping->key_columns[i]);
        values[i] = value.kind == SEARCH_VALUE_MISSING ? SEARCH_NULL : value;
        has_arrays |= value.kind == SEARCH_VALUE_ARRAY;
        bytes += value.len;
    }
    grouping->rows_seen++;
    if (has_arrays)
        reduce_combinations(flow, grouping, values, row);
    else if (search_flow_has_room(flow, bytes))
        reduce_row(flow, grouping, find_group(flow, grouping, search_value_array(values, count)), row);
}

/* This and the next take one step with a group, and return whether it is finished. */
static bool pass_group_on(struct search_flow *flow, struct search_group_stage *grouping,
                          struct search_group *group) {
    const struct search_step *step = grouping->step;
    for (; grouping->reducer < step->reducer_count; grouping->reducer++) {
        const struct search_reducer *reducer = &step->reducers[grouping->reducer];
        union search_reducer_state *state = &group->states[grouping->reducer];
        if (reducer->kind == SEARCH_REDUCE_TOLIST && state->values.count > LIST_ITEMS_MAX)
            return search_refuse(&flow->error, "TOLIST exceeds the limit of %d values", LIST_ITEMS_MAX);
        if (reducer->kind == SEARCH_REDUCE_COLLECT && state->values.count > LIST_ITEMS_MAX)
            return search_refuse(&flow->error, "COLLECT exceeds the limit of %d rows", LIST_ITEMS_MAX);
        if (search_reducer_prepare(reducer, state)) return false;
    }
    search_value_append_sortable(&flow->record, group->key);
    struct search_row row = {.layout = &grouping->layout,
                             .key = search_arena_copy(&flow->scratch, buf_slice(&flow->record))};
    buf_clear(&flow->record);
    row.values = search_arena_zalloc(&flow->scratch, row.layout->count * sizeof(*row.values));
    memcpy(row.values, group->key.items, step->field_count * sizeof(*row.values));
    for (size_t i = 0; i < step->reducer_count; i++)
        row.values[step->field_count + i] =
            search_reducer_result(&step->reducers[i], &group->states[i], &flow->scratch);
    grouping->stage.next->push(flow, grouping->stage.next, &row);
    return true;
}

static void send_record(struct search_flow *flow, size_t number, struct search_value value) {
    fields_put_number(&flow->record, number);
    search_wire_put_value(&flow->record, value, flow->wire_form);
    search_flow_send(flow);
}

static bool send_group(struct search_flow *flow, struct search_group_stage *grouping,
                       struct search_group *group) {
    if (!grouping->reducer && !grouping->item) send_record(flow, 0, group->key);
    for (; grouping->reducer < grouping->step->reducer_count; grouping->reducer++, grouping->item = 0) {
        size_t index = grouping->reducer;
        struct search_value item;
        if (!search_reducer_export(&grouping->step->reducers[index], &group->states[index], grouping->item++,
                                   &flow->scratch, &item))
            continue;
        send_record(flow, index + 1, item);
        return false;
    }
    return true;
}

static bool drain_groups(struct search_flow *flow, struct search_stage *stage) {
    struct search_group_stage *grouping = (struct search_group_stage *)stage;
    if (!grouping->is_draining) flow->total = grouping->count;
    grouping->is_draining = true;
    struct search_group *group = grouping->groups;
    if (!group) return false;
    for (size_t *i = &grouping->settled; *i < grouping->step->reducer_count; ++*i)
        if (search_reducer_settle(&grouping->step->reducers[*i], &group->states[*i], &grouping->context))
            return true;
    if (stage->next ? pass_group_on(flow, grouping, group) : send_group(flow, grouping, group)) {
        grouping->groups = group->next;
        grouping->settled = grouping->reducer = 0;
    }
    return true;
}

void search_group_stage_receive(struct search_flow *flow, struct search_group_stage *grouping,
                                struct fields *in) {
    const struct search_step *step = grouping->step;
    size_t number = fields_number(in, step->reducer_count);
    struct search_value value = search_wire_value(in, &flow->scratch);
    if (in->damaged) return;
    if (number)
        in->damaged = !grouping->received || !search_reducer_merge(&step->reducers[number - 1],
                                                                   &grouping->received->states[number - 1],
                                                                   &grouping->context, value);
    else if (value.kind == SEARCH_VALUE_ARRAY && value.len == step->field_count)
        grouping->received = find_group(flow, grouping, value);
    else
        in->damaged = true;
}

void search_group_stage_init(struct search_group_stage *grouping, struct search_flow *flow) {
    grouping->stage.push = push_group;
    grouping->stage.drain = drain_groups;
    grouping->context = (struct search_reducer_context){
        .arena = &flow->arena, .seed = flow->seed, .digests = flow->wire_form == SEARCH_WIRE_EXACT};
    rng_seed(&grouping->context.rng, flow->seed);
}
