/* SENTINEL MIGRATE, with which torc-ctl starts, shows and cancels a plan of slot moves.
 *
 *      START [BANDWIDTH <bytes per second>] [MOVE <group> <slots>]… [REMOVE <group>]
 *      STATUS
 *      CANCEL [FORCE]
 *
 * START and CANCEL reply when the record has the change. sentinel/control/migration.c carries the plan out.
 */
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/resp/resp_pairs.h"
#include "sentinel/commands/commands.h"

#define CHANGE_US 10000000

/* --- START and CANCEL --- */

/* Lives until on_done. It may outlive its client, so it holds the client's id. */
struct plan_order {
    struct command_context *context;
    uint64_t client;
    bool starts, force;
    struct plan_request request;
    /* What the last attempt found. An earlier attempt that timed out may have taken effect. */
    bool already_applied, no_plan;
};

static bool apply_order(void *arg, struct record *r, struct buf *why) {
    struct plan_order *order = arg;
    const struct controller *c = order->context->controller;
    if (order->starts) {
        order->already_applied = strcmp(r->plan.id, order->request.id) == 0;
        return !order->already_applied && controller_plan_start(c, r, &order->request, why);
    }
    order->no_plan = !move_plan_is_active(&r->plan);
    order->already_applied = order->no_plan || (r->plan.state == PLAN_CANCELLING && !order->force);
    return !order->already_applied && controller_plan_cancel(c, r, order->force, why);
}

static void order_destroy(struct plan_order *order) {
    plan_request_deinit(&order->request);
    mem_free(order);
}

static void on_done(void *arg, const char *why_not) {
    struct plan_order *order = arg;
    struct client *c = clients_find(order->context->clients, order->client);
    if (c) {
        if (why_not && !order->already_applied)
            resp_errorf(&c->out.writer, "ERR %s", why_not);
        else if (order->starts)
            resp_bulk_cstr(&c->out.writer, order->request.id);
        else
            resp_int(&c->out.writer, why_not == NULL || !order->no_plan);
        client_unblock(c);
    }
    order_destroy(order);
}

static void submit(struct call *call, struct plan_order *order) {
    struct command_context *ctx = order->context = call->owner;
    order->client = call->client->id;
    client_block(call->client);
    controller_change(ctx->controller, apply_order, on_done, order, CHANGE_US,
                      watch_now_us(&ctx->monitored->watch));
}

/* Returns the error, or NULL. */
static const char *read_request(const struct call *call, struct plan_request *request) {
    for (int i = 3; i < call->argc; i += 2) {
        struct slice word = call->argv[i];
        if (i + 1 == call->argc) return "ERR syntax error";
        struct slice value = call->argv[i + 1];
        bool moves = slice_is(word, "move") && i + 2 < call->argc;
        if (slice_is(word, "bandwidth")) {
            if (!num_parse_uint64(value.ptr, value.len, &request->bytes_per_second) ||
                request->bytes_per_second > INT64_MAX)
                return "ERR BANDWIDTH must be a number of bytes per second, or 0 for no limit";
        } else if (!moves && (!slice_is(word, "remove") || request->remove[0])) {
            return "ERR syntax error";
        } else if (!record_is_name(value)) {
            return "ERR No such master with that name";
        } else if (!moves) {
            memcpy(request->remove, value.ptr, value.len);
        } else if (request->count == PLAN_STEPS_MAX) {
            return "ERR The plan has too many moves";
        } else {
            plan_request_add(request, value, call->argv[++i + 1]);
        }
    }
    return NULL;
}

static void cmd_start(struct call *call) {
    const struct command_context *ctx = call->owner;
    struct plan_order *order = mem_zalloc(sizeof(*order));
    const char *error = read_request(call, &order->request);
    if (error) {
        resp_error(call->reply, error);
        order_destroy(order);
        return;
    }
    order->starts = true;
    rng_hex(ctx->monitored->rng, order->request.id, PLAN_ID_LEN);
    submit(call, order);
}

static void cmd_cancel(struct call *call) {
    struct plan_order *order = mem_zalloc(sizeof(*order));
    order->force = call->argc == 4;
    submit(call, order);
}

/* --- STATUS --- */

static void put_number(struct resp_writer *w, const char *name, uint64_t value) {
    resp_pair_int(w, name, (int64_t)(value & INT64_MAX));
}

/* Writes three pairs. */
static void put_slots(struct resp_writer *w, const char *source, const char *target,
                      const struct slot_set *slots) {
    struct buf text = {0};
    slot_set_print(slots, ',', &text);
    resp_pair_cstr(w, "source", source);
    resp_pair_cstr(w, "target", target);
    resp_pair_cstr(w, "slots", buf_cstr(&text));
    buf_deinit(&text);
}

static void put_move(struct resp_writer *w, const struct move *m, const struct move_evidence *e) {
    resp_bulk_cstr(w, "move");
    if (!move_is_active(m)) {
        resp_null(w);
        return;
    }
    resp_map(w, 12);
    put_number(w, "id", m->id);
    resp_pair_cstr(w, "state", move_state_name(m->state));
    put_slots(w, m->source, m->target, &m->slots);
    resp_pair_cstr(w, "source-phase", move_phase_name(e->source.phase));
    resp_pair_cstr(w, "target-phase", move_phase_name(e->target.phase));
    resp_pair_cstr(w, "reason", e->source.reason[0] ? e->source.reason : e->target.reason);
    put_number(w, "keys-done", e->source.keys_done);
    put_number(w, "keys-total", e->source.keys_total);
    put_number(w, "bytes-done", e->source.bytes_done);
    put_number(w, "bytes-total", e->source.bytes_total);
}

/* The slots that no move has reached yet. */
static void put_pending(struct resp_writer *w, const struct record *r) {
    resp_bulk_cstr(w, "pending");
    struct resp_deferred head = resp_deferred(w);
    size_t count = 0;
    for (unsigned i = 0; r->plan.state == PLAN_RUNNING && i < r->plan.step_count; i++) {
        const struct move_plan_step *step = &r->plan.steps[i];
        struct slot_set left;
        record_step_remainder(r, step, &left);
        if (r->move.state == MOVE_COPY) {
            SLOT_SET_FOR(slot, &r->move.slots) slot_set_remove(&left, slot);
        }
        if (slot_set_count(&left) == 0) continue;
        resp_map(w, 3);
        put_slots(w, step->source, step->target, &left);
        count++;
    }
    resp_deferred_fill(w, head, RESP_ARRAY, count);
}

static void put_recent(struct resp_writer *w, const struct move_plan *p) {
    resp_bulk_cstr(w, "recent");
    resp_array(w, p->outcome_count);
    for (unsigned i = p->outcome_count; i-- > 0;) {
        const struct move_plan_outcome *o = &p->outcomes[i];
        resp_map(w, 7);
        resp_pair_cstr(w, "source", o->step.source);
        resp_pair_cstr(w, "target", o->step.target);
        resp_pair_cstr(w, "slots", o->step.slots);
        resp_pair_cstr(w, "outcome", o->moved ? "done" : "aborted");
        put_number(w, "keys", o->keys);
        put_number(w, "bytes", o->bytes);
        resp_pair_cstr(w, "reason", o->reason);
    }
}

static void cmd_status(struct call *call) {
    const struct controller *c = ((const struct command_context *)call->owner)->controller;
    const struct record *r = controller_record(c);
    const struct move_plan *p = &r->plan;
    const struct move_evidence *e = controller_move_evidence(c);
    bool copying = r->move.state == MOVE_COPY;
    struct resp_writer *w = call->reply;
    struct buf stuck = {0};
    resp_map(w, 16);
    resp_pair_cstr(w, "id", p->id);
    resp_pair_cstr(w, "state", move_plan_state_name(p->state));
    resp_pair_cstr(w, "reason", p->reason);
    put_number(w, "started-ms", p->started_ms);
    put_number(w, "ended-ms", p->ended_ms);
    put_number(w, "bandwidth", p->bytes_per_second);
    resp_pair_cstr(w, "remove", p->remove);
    put_number(w, "slots-total", move_plan_slot_count(p));
    put_number(w, "slots-done", p->slots_done);
    put_number(w, "keys-done", p->keys_done + (copying ? e->source.keys_done : 0));
    put_number(w, "bytes-done", p->bytes_done + (copying ? e->source.bytes_done : 0));
    put_number(w, "retries", p->retries);
    put_number(w, "stuck", controller_plan_is_stuck(c, &stuck));
    put_move(w, &r->move, e);
    put_pending(w, r);
    put_recent(w, p);
    buf_deinit(&stuck);
}

void migrate_run(struct call *call) {
    struct slice step = call->argv[2];
    if (slice_is(step, "start"))
        cmd_start(call);
    else if (slice_is(step, "status") && call->argc == 3)
        cmd_status(call);
    else if (slice_is(step, "cancel") &&
             (call->argc == 3 || (call->argc == 4 && slice_is(call->argv[3], "force"))))
        cmd_cancel(call);
    else
        resp_error(call->reply, "ERR syntax error. Try SENTINEL HELP.");
}
