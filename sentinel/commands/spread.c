/* The sentinel's part of `torc-ctl spread`.
 *
 *      SENTINEL SPREAD               what prevents a better plan, or ""; then the ids to promote
 *      SENTINEL SPREAD <member id>   begins the handover to that member
 */
#include "sentinel/commands/commands.h"
#include "sentinel/health/health.h"
#include "sentinel/health/spread_plan.h"

static void reply_plan(struct call *call) {
    const struct command_context *ctx = call->owner;
    struct health h = health_of(ctx->monitored, ctx->peers);
    struct spread_plan p;
    struct buf obstacle = {0};
    size_t count = 1;
    health_plan_spread(&h, &p, &obstacle);
    for (unsigned i = 0; i < p.group_count; i++)
        count += p.groups[i].chosen != p.groups[i].primary;
    resp_array(call->reply, count);
    resp_bulk_cstr(call->reply, buf_cstr(&obstacle));
    for (unsigned i = 0; i < p.group_count; i++)
        if (p.groups[i].chosen != p.groups[i].primary)
            resp_bulk_cstr(call->reply, h.record->groups[i].members[p.groups[i].chosen].id);
    buf_deinit(&obstacle);
    spread_plan_deinit(&p);
}

static void hand_over(struct call *call) {
    struct command_context *ctx = call->owner;
    const struct record_group *g = record_group_of(controller_record(ctx->controller), call->argv[2]);
    if (g == NULL) {
        resp_error(call->reply, "ERR No such member");
        return;
    }
    const char *id = record_member(g, call->argv[2])->id;
    struct buf why = {0};
    if (controller_may_hand_over(ctx->controller, id, &why) &&
        controller_hand_over(ctx->controller, g->name, HANDOVER_OPTIONAL, id,
                             watch_now_us(&ctx->monitored->watch), &why))
        resp_ok(call->reply);
    else
        resp_errorf(call->reply, "ERR %s", buf_cstr(&why));
    buf_deinit(&why);
}

void spread_run(struct call *call) {
    if (call->argc == 2)
        reply_plan(call);
    else if (call->argc == 3)
        hand_over(call);
    else
        resp_error(call->reply, "ERR syntax error. Try SENTINEL HELP.");
}
