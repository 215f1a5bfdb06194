/* Numbers near the end of their range are left to the owner, so that nothing overflows here. So is an EXPIRE
 * that shortens a key's life: what is settled only ever extends it, and is harmless however late it comes. */
#include "proxy/regional/operations.h"
#include "commands/command_ids.h"
#include "common/base/num.h"
#include <float.h>
#include <math.h>

static_assert(LDBL_MANT_DIG >= 64, "a long double holds every 64-bit integer");

#define AMOUNT_MAX      0x1p53L
#define VALUE_MAX       0x1p61L /* leaves room for a transaction of the largest amounts */
#define TIME_MAX        INT64_C(100000000000000)
#define EXPIRE_SLACK_MS 50      /* the clocks of threads and proxies differ, so this much is no shortening */
#define REACTION_US     5000000 /* an EXPIRE within this time of a reply may depend on it */
#define SPAN_MIN_MS     1000    /* a shorter limit would be over before the other proxies knew of it */

/* The time in which a limit admits its whole count. */
static int64_t span_ms(const struct rate_limit *l) {
    const struct limiter_request *r = &l->request;
    return rate_is_bucket(l->algorithm) ? (r->limit * (r->interval_ns + 1)) / NS_PER_MS : r->period_ms;
}

/* --- parsing --- */

static bool parse_add(struct operation *op, struct slice amount, int sign) {
    int64_t integer = 0;
    op->type = OPERATION_ADD;
    if (op->is_float ? !num_parse_long_double(amount.ptr, amount.len, &op->amount)
                     : !num_parse_int64(amount.ptr, amount.len, &integer))
        return false;
    if (!op->is_float) op->amount = (long double)integer * sign;
    return fabsl(op->amount) <= AMOUNT_MAX;
}

static bool parse_expire(struct operation *op, const struct command_words *command) {
    const struct slice *argv = command->argv;
    unsigned id = command->spec->id;
    int64_t time;
    if (command->argc > 4 || !num_parse_int64(argv[2].ptr, argv[2].len, &time) || time <= 0 ||
        time > TIME_MAX)
        return false;
    op->type = OPERATION_EXPIRE;
    op->targets[0].kind = SETTLE_KEY;
    op->time_ms = id == CMD_EXPIRE || id == CMD_EXPIREAT ? time * 1000 : time;
    op->unit_ms = id == CMD_EXPIRE ? 1000 : 1;
    op->is_absolute = id == CMD_EXPIREAT || id == CMD_PEXPIREAT;
    op->if_none = command->argc == 4 && slice_is(argv[3], "nx");
    op->if_later = command->argc == 4 && slice_is(argv[3], "gt");
    op->if_any = command->argc == 4 && slice_is(argv[3], "xx");
    return command->argc == 3 || op->if_none || op->if_later || op->if_any;
}

static bool parse_limits(struct operation *op, const struct command_words *command) {
    if (rate_limits_parse(&op->limits, command->spec->id == CMD_CL_THROTTLE, command->argv, command->argc))
        return false;
    op->type = OPERATION_LIMIT;
    op->target_count = op->limits.count;
    for (int i = 0; i < op->limits.count; i++) {
        struct rate_limit *l = &op->limits.of[i];
        if (span_ms(l) < SPAN_MIN_MS) return false;
        l->request.allows_debt = true;
        op->targets[i] =
            (struct operation_target){.name = command->argv[l->key_arg], .kind = SETTLE_LIMIT + l->algorithm};
    }
    return true;
}

static bool parse_field(struct operation *op, struct slice field) {
    op->targets[0].kind = SETTLE_FIELD;
    op->field = field;
    return field.len <= REGIONAL_NAME_MAX;
}

bool operation_read(struct operation *op, const struct command_words *command) {
    const struct slice *argv = command->argv;
    unsigned id = command->spec->id;
    if (command->argc < 2) return false;
    op->type = OPERATION_GET;
    op->field = SLICE("");
    op->is_float = id == CMD_INCRBYFLOAT || id == CMD_HINCRBYFLOAT;
    op->target_count = 1;
    op->targets[0] = (struct operation_target){.name = argv[1], .kind = SETTLE_STRING};
    switch (id) {
    case CMD_GET: return true;
    case CMD_INCR: return parse_add(op, SLICE("1"), 1);
    case CMD_DECR: return parse_add(op, SLICE("1"), -1);
    case CMD_INCRBY:
    case CMD_INCRBYFLOAT: return parse_add(op, argv[2], 1);
    case CMD_DECRBY: return parse_add(op, argv[2], -1);
    case CMD_HGET: return parse_field(op, argv[2]);
    case CMD_HINCRBY:
    case CMD_HINCRBYFLOAT: return parse_field(op, argv[2]) && parse_add(op, argv[3], 1);
    case CMD_EXPIRE:
    case CMD_PEXPIRE:
    case CMD_EXPIREAT:
    case CMD_PEXPIREAT: return parse_expire(op, command);
    case CMD_TTL:
    case CMD_PTTL:
        op->type = OPERATION_TTL;
        op->targets[0].kind = SETTLE_KEY;
        op->unit_ms = id == CMD_TTL ? 1000 : 1;
        return true;
    case CMD_RATELIMIT:
    case CMD_CL_THROTTLE: return parse_limits(op, command);
    default: return false;
    }
}

/* --- its keys --- */

/* "EXPIRE if INCR returns 1" and "EXPIRE if TTL returns -1" rely on a reply that the owner might not have
 * given, so they must not replace the owner's TTL. An EXPIRE in the same turn, as in a MULTI, was sent
 * without that reply. */
static bool is_first_ttl(const struct operation *op, const struct regional_table *table,
                         const struct thread *t) {
    const struct regional_key *key = op->targets[0].key;
    if (op->type != OPERATION_EXPIRE || op->if_none || op->if_any || op->if_later) return false;
    int64_t age_us = io_now_us(t->io) - key->told_new.at_us;
    return key->told_new.tick > key->overwritten_tick && key->told_new.tick > table->overwritten_tick &&
           age_us != 0 && age_us < REACTION_US + (int64_t)t->conf->regional_offline_after_ms * 1000;
}

bool operation_open(struct operation *op, struct regional_table *table, struct thread *t, int db) {
    for (struct operation_target *target = op->targets; target < op->targets + op->target_count; target++) {
        if (target->kind == SETTLE_KEY) {
            target->key = regional_find(table, db, target->name);
            if (target->key == NULL || target->key->kind >= SETTLE_LIMIT) return false;
            regional_want_key(table, target->key, REGIONAL_DUE);
        } else {
            target->cell = regional_use(table, t, db, target->name, target->kind, op->field);
            if (target->cell == NULL || target->cell->is_foreign) return false;
            target->key = target->cell->key;
        }
        regional_expire(table, t, target->key);
        if (op->type == OPERATION_LIMIT && target->cell)
            target->changes_plan =
                target->cell->pending.amount != 0 &&
                target->cell->plan.interval_ns != op->limits.of[target - op->targets].request.interval_ns;
    }
    op->is_first_ttl = is_first_ttl(op, table, t);
    return true;
}

static int64_t deadline_of(const struct operation *op, const struct thread *t) {
    return op->time_ms + (op->is_absolute ? 0 : regional_now_ms(t, op->targets[0].key));
}

bool operation_is_local(const struct operation *op, const struct thread *t) {
    const struct operation_target *target = op->targets;
    if (op->type == OPERATION_ADD)
        return fabsl(target->cell->value) <= VALUE_MAX && fabsl(target->cell->pending.amount) <= VALUE_MAX;
    if (op->type != OPERATION_EXPIRE) return true;
    int64_t deadline_ms = deadline_of(op, t);
    if (deadline_ms <= regional_now_ms(t, target->key)) return false;
    /* The whole seconds until a fixed time give deadlines that differ by up to one. */
    return op->if_none || op->if_later || op->is_first_ttl ||
           deadline_ms + op->unit_ms + EXPIRE_SLACK_MS > target->key->deadline_ms;
}

/* --- running; each returns whether it has changed its keys --- */

static bool is_integer(long double value) {
    return fabsl(value) < 0x1p63L && value == (long double)(int64_t)value;
}

/* A fraction is rounded as its text is, like one that a server stores. */
static void reply_value(struct regional_cell *cell, struct resp_writer *reply) {
    char text[NUM_LONG_DOUBLE_CHARS_MAX];
    if (!cell->exists) {
        resp_null(reply);
    } else if (is_integer(cell->value)) {
        resp_bulk_int(reply, (int64_t)cell->value);
    } else {
        size_t len = num_format_long_double(text, cell->value);
        num_parse_long_double(text, len, &cell->value);
        resp_bulk(reply, text, len);
    }
}

static bool run_add(const struct operation *op, const struct thread *t, struct resp_writer *reply) {
    struct regional_cell *cell = op->targets[0].cell;
    if (!op->is_float && !is_integer(cell->value)) {
        resp_error(reply, cell->key->kind == SETTLE_FIELD ? "ERR hash value is not an integer"
                                                          : "ERR value is not an integer or out of range");
        return false;
    }
    if (!cell->pending.exists)
        cell->pending.basis =
            (struct settle_basis){cell->key->stamp, cell->value == 0 ? regional_now_ms(t, cell->key) : 0};
    cell->value += op->amount;
    cell->pending.amount += op->amount;
    cell->pending.is_float |= op->is_float;
    cell->pending.exists = cell->exists = cell->key->exists = true;
    if (op->is_float)
        reply_value(cell, reply);
    else
        resp_int(reply, (int64_t)cell->value);
    return true;
}

static bool run_expire(const struct operation *op, const struct thread *t, struct resp_writer *reply) {
    struct regional_key *key = op->targets[0].key;
    int64_t deadline_ms = deadline_of(op, t);
    bool is_later = deadline_ms > key->deadline_ms;
    bool is_barred =
        key->deadline_ms ? op->if_none || (op->if_later && !is_later) : op->if_any || op->if_later;
    resp_int(reply, key->exists && !is_barred);
    if (!key->exists || is_barred) return false;
    key->told_new.tick = 0;
    if (is_later && !(op->is_first_ttl && key->deadline_ms)) key->deadline_ms = deadline_ms;
    key->only_extends = (op->if_any || op->if_later) && !regional_owes_ttl(key);
    if (key->rule != SETTLE_IF_LATER)
        key->rule = op->if_none || op->is_first_ttl ? SETTLE_IF_NONE : SETTLE_IF_LATER;
    return true;
}

static int64_t ttl_of(const struct operation *op, const struct thread *t) {
    const struct regional_key *key = op->targets[0].key;
    if (!key->exists) return -2;
    return key->deadline_ms ? (key->deadline_ms - regional_now_ms(t, key) + op->unit_ms / 2) / op->unit_ms
                            : -1;
}

static bool run_limits(struct operation *op, const struct thread *t, struct resp_writer *reply) {
    for (int i = 0; i < op->target_count; i++) {
        op->limits.of[i].before = op->targets[i].cell->state;
        rate_limit_decide(&op->limits.of[i], regional_now_ms(t, op->targets[i].key));
    }
    bool charges = rate_limits_reply(&op->limits, reply), changes = false;
    for (int i = 0; i < op->target_count; i++) {
        const struct rate_limit *l = &op->limits.of[i];
        struct regional_cell *cell = op->targets[i].cell;
        cell->state = charges ? l->after : l->before;
        if (!charges && !l->was_fitted) continue;
        if (!cell->pending.exists)
            cell->pending.until_ms =
                l->algorithm == RATE_FIXED_WINDOW ? cell->state.deadline_ms : l->request.now_ms + span_ms(l);
        if (charges) cell->pending.amount += (long double)l->request.cost;
        cell->plan = l->request;
        cell->pending.exists = changes = true;
    }
    return changes;
}

/* While the owner is silent, a field that it was never asked for seems new too. */
static bool tells_of_new_key(const struct operation *op) {
    const struct operation_target *target = op->targets;
    if (op->type == OPERATION_TTL) return target->key->exists && target->key->deadline_ms == 0;
    return op->type == OPERATION_ADD && !target->cell->exists &&
           (!target->key->exists || target->cell->asked.tick == 0);
}

void operation_run(struct operation *op, struct regional_table *table, struct thread *t,
                   struct resp_writer *reply) {
    bool has_changed = false;
    if (tells_of_new_key(op)) op->targets[0].key->told_new = regional_moment(table, t);
    switch (op->type) {
    case OPERATION_ADD: has_changed = run_add(op, t, reply); break;
    case OPERATION_GET: reply_value(op->targets[0].cell, reply); break;
    case OPERATION_EXPIRE: has_changed = run_expire(op, t, reply); break;
    case OPERATION_TTL: resp_int(reply, ttl_of(op, t)); break;
    case OPERATION_LIMIT: has_changed = run_limits(op, t, reply); break;
    }
    for (int i = 0; has_changed && i < op->target_count; i++)
        regional_note_change(table, t, op->targets[i].key);
}
