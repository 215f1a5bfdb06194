/* Fetches the state of a plan, and prints it for an operator. */
#include "ctl/core/plan_status.h"
#include "ctl/core/progress.h"
#include <time.h>

bool plan_status_fetch(struct plan_status *p, struct ctl_link *l) {
    const struct buf *reply = ctl_command(l, "SENTINEL", "MIGRATE", "STATUS", NULL);
    *p = (struct plan_status){0};
    if (!ctl_is_ok(l, reply)) return false;
    plan_status_read(p, buf_slice(reply));
    return true;
}

static void print_time(const char *label, uint64_t unix_ms, struct buf *out) {
    time_t seconds = (time_t)(unix_ms / 1000);
    struct tm parts;
    char text[40] = "";
    if (localtime_r(&seconds, &parts)) strftime(text, sizeof(text), "%F %T %Z", &parts);
    buf_printf(out, ", %s %s", label, text);
}

void plan_status_print(const struct plan_status *p, struct buf *out) {
    char keys[PROGRESS_TEXT_MAX], bytes[PROGRESS_TEXT_MAX];
    bool active = plan_status_is_active(p);
    if (p->state == PLAN_NONE) return;
    buf_printf(out, "%s%smigration: %s", active ? "" : "last ",
               move_plan_is_automatic(p->id) ? "automatic " : "", move_plan_state_name(p->state));
    print_time(active ? "since" : "at", active ? p->started_ms : p->ended_ms, out);
    buf_printf(out, "\n  moved %llu of %llu slots, %s, %s\n", (unsigned long long)p->slots_done,
               (unsigned long long)p->slots_total, progress_amount(PROGRESS_KEYS, p->keys_done, keys),
               progress_amount(PROGRESS_BYTES, p->bytes_done, bytes));
    if (p->move.active)
        buf_printf(out, "  now %s from %s to %s%s%s\n", progress_amount(PROGRESS_SLOTS, p->move.slots, keys),
                   p->move.source, p->move.target, p->move.reason[0] ? ": " : "", p->move.reason);
    if (active && p->bandwidth)
        buf_printf(out, "  limited to %s/s\n", progress_amount(PROGRESS_BYTES, p->bandwidth, bytes));
    if (active && p->remove[0]) buf_printf(out, "  %s is removed at the end\n", p->remove);
    if (p->reason[0]) buf_printf(out, "  reason: %s\n", p->reason);
}
