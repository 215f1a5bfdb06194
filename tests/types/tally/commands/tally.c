/* The commands of the tally type. */
#include "tests/types/tally/tally.h"
#include "commands/command_ids.h"
#include "server/commands/support/helpers.h"
#include "server/commands/support/index_range.h"
#include "server/keyspace/request/keys.h"

static bool read_index(struct call *call, int64_t *index) {
    return call_int64_range(call, 2, 0, TALLY_COUNT_MAX - 1, index, ERR_OUT_RANGE);
}

/* Counters that were never set are zero. */
static int64_t counter_of(const struct entry *e, int64_t index) {
    return e && (size_t)index < tally_of(e)->count ? tally_get(tally_of(e), (size_t)index) : 0;
}

static void cmd_tally_add(struct call *call) {
    int64_t index, delta, sum;
    struct key_ref ref;
    if (!read_index(call, &index) || !call_int64(call, 3, &delta) ||
        !key_open_typed(call, 1, VALUE_TALLY, &ref))
        return;
    if (__builtin_add_overflow(counter_of(key_entry(&ref), index), delta, &sum)) {
        resp_error(call->reply, "ERR increment or decrement would overflow");
        return;
    }

    struct entry *e = key_entry(&ref) ? key_entry(&ref) : tally_create(ref.name, ENTRY_NO_DEADLINE);
    tally_set(tally_of(e), (size_t)index, sum);
    if (key_entry(&ref) == NULL) key_store(call, &ref, e);
    key_changed(call, &ref, NOTIFY_MODULE, "tally.add");
    resp_int(call->reply, sum);
}

static void cmd_tally_get(struct call *call) {
    int64_t index;
    const struct entry *e;
    if (read_index(call, &index) && key_read_typed(call, 1, VALUE_TALLY, &e))
        resp_int(call->reply, counter_of(e, index));
}

static void cmd_tally_len(struct call *call) {
    const struct entry *e;
    if (key_read_typed(call, 1, VALUE_TALLY, &e)) resp_int(call->reply, e ? (int64_t)tally_of(e)->count : 0);
}

static void cmd_tally_range(struct call *call) {
    int64_t start, stop;
    const struct entry *e;
    if (!call_int64(call, 2, &start) || !call_int64(call, 3, &stop) ||
        !key_read_typed(call, 1, VALUE_TALLY, &e))
        return;
    size_t first, count = index_range(e ? tally_of(e)->count : 0, start, stop, &first);
    resp_array(call->reply, count);
    for (size_t i = 0; i < count; i++)
        resp_int(call->reply, tally_get(tally_of(e), first + i));
}

static const struct command_binding tally_bindings[] = {
    {CMD_TALLY_ADD, cmd_tally_add},     {CMD_TALLY_GET, cmd_tally_get}, {CMD_TALLY_LEN, cmd_tally_len},
    {CMD_TALLY_RANGE, cmd_tally_range}, COMMAND_BINDINGS_END,
};

const struct type_commands tally_commands = {
    .bindings = (const struct command_binding *const[]){tally_bindings, NULL}};
