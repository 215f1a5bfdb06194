/* SENTINEL PIN ADD|REMOVE <pin> [<max-wait-ms>], with which torc-ctl begins a pin change. It replies with the
 * change's id when the record has it. sentinel/control/pins.c decides the change, and SENTINEL RECORD shows
 * the outcome. SENTINEL PIN STATUS shows the progress. SENTINEL PIN MANUAL <pin> leaves a queue pin
 * (common/record/queue_pins.h) to the operator for good, whether it is set or not, and replies 0. SENTINEL
 * PIN EARLY <pin> offers a queue pin to the sentinels before a deployment first grows. It replies 0, or an
 * error if they leave the queue unpinned. */
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/record/queue_pins.h"
#include "sentinel/clients/proxies.h"
#include "sentinel/colocation/queue_keeper.h"
#include "sentinel/commands/commands.h"

#define CHANGE_US 10000000

/* Lives until on_done. It may outlive its client, so it holds the client's id. */
struct pin_order {
    struct command_context *context;
    uint64_t client;
    struct pin_change change;
    bool already_applied; /* by an earlier attempt that timed out */
};

static bool apply_order(void *arg, struct record *r, struct buf *why) {
    struct pin_order *order = arg;
    order->already_applied = r->pin_change.id == order->change.id;
    return !order->already_applied &&
           controller_pins_begin(order->context->controller, r, &order->change, why);
}

static bool make_manual(void *arg, struct record *r, struct buf *why) {
    struct pin_order *order = arg;
    unsigned queue = queue_pin_find(&order->change.pin);
    order->already_applied = queue == QUEUE_PINS || queue_pin_read(r, queue).state == QUEUE_PIN_MANUAL;
    if (order->already_applied) return false;
    if (pin_change_is_active(&r->pin_change) && queue_pin_find(&r->pin_change.pin) == queue) {
        buf_append_str(why, "the pin is being changed; wait for that");
        return false;
    }
    queue_pin_write(r, queue, (struct queue_pin){.state = QUEUE_PIN_MANUAL});
    r->version++;
    return true;
}

static bool pin_early(void *arg, struct record *r, struct buf *why) {
    const struct pin_order *order = arg;
    const struct command_context *ctx = order->context;
    unsigned queue = queue_pin_find(&order->change.pin);
    if (queue < QUEUE_PINS && r->version == controller_record(ctx->controller)->version &&
        queue_keeper_pin_early(&(struct measurement){.monitored = ctx->monitored}, ctx->clients, queue, r,
                               why))
        return true;
    if (why->len == 0) buf_append_str(why, "the conditions for an automatic pin are not met");
    return false;
}

static void on_done(void *arg, const char *why_not) {
    struct pin_order *order = arg;
    struct client *c = clients_find(order->context->clients, order->client);
    if (c) {
        if (why_not && !order->already_applied)
            resp_errorf(&c->out.writer, "ERR %s", why_not);
        else
            resp_int(&c->out.writer, (int64_t)order->change.id);
        client_unblock(c);
    }
    mem_free(order);
}

void pin_run(struct call *call) {
    struct command_context *ctx = call->owner;
    bool adds = slice_is(call->argv[2], "add"),
         is_manual = call->argc == 4 && slice_is(call->argv[2], "manual"),
         is_early = call->argc == 4 && slice_is(call->argv[2], "early");
    struct pin_change change = {.id = is_manual || is_early ? 0 : rng_next(ctx->monitored->rng) >> 1 | 1,
                                .removes = slice_is(call->argv[2], "remove")};
    struct buf why = {0};
    if (call->argc == 3 && slice_is(call->argv[2], "status")) {
        controller_pins_progress(ctx->controller, &why);
        resp_bulk_slice(call->reply, buf_slice(&why));
    } else if (call->argc < 4 || call->argc > 5 || (!change.removes && !adds && !is_manual && !is_early)) {
        resp_error(call->reply, "ERR syntax error. Try SENTINEL HELP.");
    } else if (call->argc == 5 && (!num_parse_uint64(call->argv[4].ptr, call->argv[4].len, &change.wait_ms) ||
                                   change.wait_ms == 0 || change.wait_ms > PIN_WAIT_MS_MAX)) {
        resp_errorf(call->reply, "ERR the longest wait must be 1 to %d milliseconds", PIN_WAIT_MS_MAX);
    } else if (!pin_parse(&change.pin, call->argv[3], &why)) {
        resp_errorf(call->reply, "ERR %s", buf_cstr(&why));
    } else if (adds && clients_proxy_without_pins(ctx->clients)) {
        resp_errorf(call->reply,
                    "ERR a proxy runs a release without pins; upgrade it first. It is client %llu in CLIENT "
                    "LIST of this sentinel",
                    (unsigned long long)clients_proxy_without_pins(ctx->clients)->id);
    } else {
        struct pin_order *order = mem_alloc(sizeof(*order));
        *order = (struct pin_order){.context = ctx, .client = call->client->id, .change = change};
        client_block(call->client);
        controller_change(ctx->controller,
                          is_manual  ? make_manual
                          : is_early ? pin_early
                                     : apply_order,
                          on_done, order, CHANGE_US, watch_now_us(&ctx->monitored->watch));
    }
    buf_deinit(&why);
}
