/* The commands that change an array. Each checks all its arguments first, and is journaled as it is. */
#include "commands/command_ids.h"
#include "server/types/array/commands/shared.h"

/* The opened key's value, or a new one. finish_write follows. */
static struct entry *value_to_write(const struct key_ref *ref) {
    return key_entry(ref) ? key_entry(ref) : array_create(ref->name, ENTRY_NO_DEADLINE);
}

static void finish_write(struct call *call, struct key_ref *ref, struct entry *e, const char *event,
                         int count) {
    if (e != key_entry(ref)) key_store(call, ref, e);
    key_changed_by(call, ref, NOTIFY_ARRAY, event, (size_t)count);
}

static bool has_pairs(struct call *call) {
    if (call->argc % 2) call_error_arity(call);
    return call->argc % 2 == 0;
}

/* --- by index --- */

static void cmd_arset(struct call *call) {
    uint64_t index;
    struct key_ref ref;
    if (!array_arg_index(call, 2, &index)) return;
    if ((uint64_t)call->argc - 3 > UINT64_MAX - index) {
        resp_error(call->reply, "ERR array index overflow");
        return;
    }
    if (!key_open_typed(call, 1, VALUE_ARRAY, &ref)) return;

    struct entry *e = value_to_write(&ref);
    struct array *a = array_of(e);
    uint64_t before = a->count;
    for (int arg = 3; arg < call->argc; arg++)
        array_set(a, index++, word_create(call->argv[arg]));
    finish_write(call, &ref, e, "arset", call->argc - 3);
    resp_int(call->reply, (int64_t)(a->count - before));
}

static void cmd_armset(struct call *call) {
    struct key_ref ref;
    if (!has_pairs(call) || !array_check_indexes(call, 2) || !key_open_typed(call, 1, VALUE_ARRAY, &ref))
        return;

    struct entry *e = value_to_write(&ref);
    struct array *a = array_of(e);
    uint64_t before = a->count;
    for (int arg = 2; arg < call->argc; arg += 2)
        array_set(a, array_checked_index(call, arg), word_create(call->argv[arg + 1]));
    finish_write(call, &ref, e, "armset", call->argc / 2 - 1);
    resp_int(call->reply, (int64_t)(a->count - before));
}

/* A range has one argument or two. */
static void delete_ranges(struct call *call, int range_args, const char *event) {
    struct key_ref ref;
    if (!array_check_indexes(call, 1) || !key_open_typed(call, 1, VALUE_ARRAY, &ref)) return;
    if (key_entry(&ref) == NULL) {
        resp_int(call->reply, 0);
        return;
    }

    struct array *a = array_of(key_entry(&ref));
    uint64_t before = a->count;
    bool takes_all = false; /* then the key is deleted, which frees a large value in the background */
    for (int arg = 2; arg < call->argc && !takes_all; arg += range_args) {
        uint64_t from = array_checked_index(call, arg),
                 to = range_args == 2 ? array_checked_index(call, arg + 1) : from;
        uint64_t low = from < to ? from : to, high = from < to ? to : from;
        takes_all = low == 0 && high + 1 >= a->length;
        if (!takes_all) array_delete(a, low, high);
    }
    uint64_t deleted = takes_all ? before : before - a->count;
    if (deleted) key_lost(call, &ref, NOTIFY_ARRAY, event, deleted, deleted == before);
    resp_int(call->reply, (int64_t)deleted);
}

static void cmd_ardel(struct call *call) {
    delete_ranges(call, 1, "ardel");
}

static void cmd_ardelrange(struct call *call) {
    if (has_pairs(call)) delete_ranges(call, 2, "ardelrange");
}

/* --- at the insert position --- */

static void cmd_arinsert(struct call *call) {
    struct key_ref ref;
    if (!key_open_typed(call, 1, VALUE_ARRAY, &ref)) return;
    if (key_entry(&ref) && (uint64_t)call->argc - 2 > UINT64_MAX - array_of(key_entry(&ref))->next_insert) {
        resp_error(call->reply, "ERR insert index overflow");
        return;
    }

    struct entry *e = value_to_write(&ref);
    struct array *a = array_of(e);
    for (int arg = 2; arg < call->argc; arg++)
        array_set(a, a->next_insert++, word_create(call->argv[arg]));
    finish_write(call, &ref, e, "arinsert", call->argc - 2);
    array_reply_index(call->reply, a->next_insert - 1);
}

/* The number of elements that lie directly below `end` without a gap, up to `limit`. */
static uint64_t unbroken_below(const struct array *a, uint64_t end, uint64_t limit) {
    uint64_t count = 0;
    while (count < limit && count < end && array_get(a, end - 1 - count) != WORD_NONE)
        count++;
    return count;
}

static void insert_range(struct array *to, const struct array *from, uint64_t end, uint64_t count) {
    if (count == 0) return;
    for (struct array_scan s = array_scan(from, end - count, end - 1); array_scan_next(&s);)
        array_set(to, to->next_insert++, word_copy(s.word));
}

/* A ring is two ranges that meet at its insert position: │ newer │ older │. If they do not suit `size`, returns a
 * new value, │ older │ newer │, with as much of their ends as fits and has no gap. Otherwise returns `e`. */
static struct entry *ring_of_size(struct entry *e, struct slice name, uint64_t size) {
    const struct array *a = array_of(e);
    bool has_both = a->next_insert > 0 && a->next_insert < a->length;
    if (has_both ? a->length == size : a->length <= size) return e;
    uint64_t seam = a->next_insert % a->length, capacity = size < a->length ? size : a->length;
    uint64_t newer = unbroken_below(a, seam, capacity);
    uint64_t older = newer == seam ? unbroken_below(a, a->length, capacity - newer) : 0;
    struct entry *swapped = array_create(name, entry_deadline(e));
    insert_range(array_of(swapped), a, a->length, older);
    insert_range(array_of(swapped), a, seam, newer);
    return swapped;
}

static void cmd_arring(struct call *call) {
    int64_t size;
    struct key_ref ref;
    if (!call_int64_msg(call, 2, &size, "ERR invalid size") ||
        !(size > 0 || call_fail(call, "ERR size must be positive")) ||
        !key_open_typed(call, 1, VALUE_ARRAY, &ref))
        return;

    struct entry *e = ring_of_size(value_to_write(&ref), ref.name, (uint64_t)size);
    struct array *a = array_of(e);
    for (int arg = 3; arg < call->argc; arg++) {
        a->next_insert %= (uint64_t)size;
        array_set(a, a->next_insert++, word_create(call->argv[arg]));
    }
    finish_write(call, &ref, e, "arring", call->argc - 3);
    array_reply_index(call->reply, a->next_insert - 1);
}

static void cmd_arseek(struct call *call) {
    uint64_t index;
    struct key_ref ref;
    if (!array_arg_up_to(call, 2, UINT64_MAX, &index) || !key_open_typed(call, 1, VALUE_ARRAY, &ref)) return;
    if (key_entry(&ref)) {
        array_of(key_entry(&ref))->next_insert = index;
        key_changed(call, &ref, NOTIFY_ARRAY, "arseek");
    }
    resp_int(call->reply, key_entry(&ref) != NULL);
}

const struct command_binding array_write_bindings[] = {
    {CMD_ARSET, cmd_arset},           {CMD_ARMSET, cmd_armset},     {CMD_ARDEL, cmd_ardel},
    {CMD_ARDELRANGE, cmd_ardelrange}, {CMD_ARINSERT, cmd_arinsert}, {CMD_ARRING, cmd_arring},
    {CMD_ARSEEK, cmd_arseek},         COMMAND_BINDINGS_END,
};
