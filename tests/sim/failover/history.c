/* See history.h. The search tries first that a command has run, so it rarely needs a second path. */
#include "tests/sim/failover/history.h"
#include <inttypes.h>

void items_add(struct items *items, int64_t item) {
    if (items->count < HISTORY_STEPS_MAX) items->at[items->count] = item;
    items->count++;
}

bool items_have(const struct items *items, int64_t item) {
    for (unsigned i = 0; i < items->count && i < HISTORY_STEPS_MAX; i++)
        if (items->at[i] == item) return true;
    return false;
}

static bool items_match(const struct items *model, const struct items *seen) {
    if (model->count != seen->count) return false;
    for (unsigned i = 0; i < model->count; i++)
        if (model->at[i] != seen->at[i] && model->at[i] != TOKEN_ANY) return false;
    return true;
}

const char *key_operation_name(enum key_operation operation) {
    static const char *const names[] = {
        [OP_RPUSH] = "RPUSH",   [OP_RPUSHX] = "RPUSHX", [OP_LPOP] = "LPOP",   [OP_LRANGE] = "LRANGE",
        [OP_INCR] = "INCR",     [OP_INCRBY] = "INCRBY", [OP_SETNX] = "SETNX", [OP_GETSET] = "GETSET",
        [OP_GETDEL] = "GETDEL", [OP_GET] = "GET",       [OP_DEL] = "DEL"};
    return names[operation];
}

bool key_operation_takes_token(enum key_operation operation) {
    return operation == OP_RPUSH || operation == OP_RPUSHX || operation == OP_INCRBY ||
           operation == OP_SETNX || operation == OP_GETSET;
}

/* --- the model --- */

static struct items one_item(int64_t item) {
    return (struct items){.count = 1, .at = {item}};
}

/* Changes the value, and returns the reply. */
static struct items apply(const struct history_step *step, struct items *value) {
    const struct items before = *value;
    switch (step->operation) {
    case OP_RPUSH:
    case OP_RPUSHX:
        if (before.count || step->operation == OP_RPUSH) items_add(value, step->token);
        return one_item(value->count);
    case OP_LPOP:
        if (before.count == 0) return before;
        memcpy(value->at, before.at + 1, --value->count * sizeof(*value->at));
        return one_item(before.at[0]);
    case OP_INCR:
    case OP_INCRBY:
        *value = one_item((before.count ? before.at[0] : 0) + (step->operation == OP_INCR ? 1 : step->token));
        return *value;
    case OP_SETNX:
        if (before.count == 0) *value = one_item(step->token);
        return one_item(before.count == 0);
    case OP_GETSET: *value = one_item(step->token); return before;
    case OP_GETDEL: value->count = 0; return before;
    case OP_DEL: value->count = 0; return one_item(before.count > 0);
    case OP_LRANGE:
    case OP_GET: break;
    }
    return before;
}

/* --- the search --- */

struct search {
    const struct history_step *end;
    const struct history_step *last; /* runs behind all others, and must get its reply; may be NULL */
    bool may_be_lost;
};

static bool gets_its_reply(const struct history_step *step, struct items *value) {
    struct items reply = apply(step, value);
    return step->outcome != STEP_REPLY || items_match(&reply, &step->reply);
}

/* Where writes may be lost, a pop that has returned null may have an earlier attempt that survives. */
static bool can_go_on(const struct search *s, const struct history_step *step, struct items value) {
    if (step == s->end) return s->last == NULL || gets_its_reply(s->last, &value);
    if (step->may_be_put_back && value.count && step + 1 < s->end) return true;
    bool is_open = s->may_be_lost || step->outcome == STEP_UNKNOWN;
    bool has_run = step->outcome >= STEP_DONE;
    if (step->outcome != STEP_REFUSED && (is_open || has_run)) {
        struct items after = value;
        if ((gets_its_reply(step, &after) || s->may_be_lost) && can_go_on(s, step + 1, after)) return true;
    }
    return (is_open || !has_run) && can_go_on(s, step + 1, value);
}

bool history_is_possible(const struct history *h, const struct items *stored, bool may_be_lost) {
    const struct items empty = {0};
    struct history_step read = {
        .operation = OP_GET, .outcome = STEP_REPLY, .reply = stored ? *stored : empty};
    for (const struct history_step *step = h->steps; may_be_lost && step < h->steps + h->count; step++)
        if (!can_go_on(&(struct search){step, step, true}, h->steps, empty)) return false;
    return can_go_on(&(struct search){h->steps + h->count, stored ? &read : NULL, may_be_lost}, h->steps,
                     empty);
}

/* --- messages --- */

static void print_items(const struct items *items, struct buf *out) {
    for (unsigned i = 0; i < items->count && i < HISTORY_STEPS_MAX; i++)
        buf_printf(out, "%s%" PRId64, i ? "," : "", items->at[i]);
    if (items->count == 0) buf_append_str(out, "nil");
}

void history_print(const struct history *h, const struct items *stored, struct buf *out) {
    static const char *const outcomes[] = {[STEP_UNKNOWN] = "unknown", [STEP_REFUSED] = "refused",
                                           [STEP_NULL] = "null",       [STEP_TIMEOUT] = "timeout",
                                           [STEP_DONE] = "done",       [STEP_REPLY] = ""};
    for (const struct history_step *step = h->steps; step < h->steps + h->count; step++) {
        buf_printf(out, "%s%s", step == h->steps ? "" : "; ", key_operation_name(step->operation));
        if (key_operation_takes_token(step->operation)) buf_printf(out, " %" PRId64, step->token);
        buf_printf(out, ": %s", outcomes[step->outcome]);
        if (step->outcome == STEP_REPLY) print_items(&step->reply, out);
    }
    if (stored == NULL) return;
    buf_append_str(out, "; stored: ");
    print_items(stored, out);
}
