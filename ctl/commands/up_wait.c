/* See up_wait.h. */
#include "ctl/commands/up_wait.h"
#include "common/base/num.h"
#include "common/metrics/info_text.h"
#include "ctl/commands/up_report.h"
#include "ctl/core/wait.h"

#define REACH_MS       1000
#define POLL_MS_MAX    2000
#define OTHERS_WAIT_MS 10000 /* for other machines, unless the command stays in the foreground */
#define SERVE_WAIT_MS  60000 /* for a deployment whose processes all answer */
#define SETTLE_MS      5000  /* for problems to pass that do not keep clients out */

static int64_t now_ms(const struct up *u) {
    return io_now_us(u->c->link.io) / 1000;
}

enum step up_waits(struct up *u, enum step step, const char *format, ...) {
    struct buf text = {0};
    va_list args;
    va_start(args, format);
    buf_vprintf(&text, format, args);
    va_end(args);
    if (!slice_eq(buf_slice(&text), buf_slice(&u->waits_for))) ctl_say(u->c, "%s\n", buf_cstr(&text));
    buf_deinit(&u->waits_for);
    u->waits_for = text;
    return step;
}

enum step up_wait_for_missing(struct up *u) {
    return up_waits(u, STEP_WAITS_FOR_OTHERS, "Waiting for %s.", buf_cstr(&u->found.missing));
}

static const struct layout_process *own_proxy(const struct up *u) {
    LAYOUT_FOR(p, &u->layout) {
        if (p->kind == PROCESS_PROXY && !p->is_by_hand && machine_has(&u->machine, p)) return p;
    }
    return NULL;
}

/* A proxy that rejects the file's password has been running since before that was changed. */
static bool proxy_serves(struct up *u) {
    struct ctl_link link;
    if (own_proxy(u) == NULL) return true;
    ctl_link_init_like(&link, &u->c->link);
    link.login = (struct resp_credentials){.password = deployment_password(u->c->deployment, PROCESS_PROXY)};
    bool serves =
        ctl_link_reach(&link, machine_address(&u->machine, own_proxy(u)).text, REACH_MS)
            ? info_text_is(ctl_reply_bytes(ctl_command(&link, "INFO", "shards", NULL)), "proxy_state", "ok")
            : link.login_rejected;
    ctl_link_deinit(&link);
    return serves;
}

/* Some findings need the operator, also while other machines are missing. */
static enum step wait_for_shards(struct up *u) {
    const struct findings *found = &u->found.view.findings;
    struct buf text = {0};
    if (!u->is_last_step && now_ms(u) < u->began_ms + SETTLE_MS)
        return u->found.missing.len ? up_wait_for_missing(u) : STEP_WAITS;
    if (u->found.missing.len) buf_printf(&text, "Waiting for %s.", buf_cstr(&u->found.missing));
    for (const struct finding *f = found->all; f < found->all + found->count; f++)
        if (f->kind == FINDING_NOT_SERVING)
            buf_printf(&text, "%sWaiting: %s\n  %s", text.len ? "\n" : "", f->text, f->fix);
    enum step step =
        up_waits(u, u->found.missing.len ? STEP_WAITS_FOR_OTHERS : STEP_WAITS, "%s", buf_cstr(&text));
    buf_deinit(&text);
    return step;
}

enum step up_await_service(struct up *u) {
    struct view *v = &u->found.view;
    if (!ctl_link_reach(&u->c->link, u->found.sentinel.text, REACH_MS) || !view_check(v, &u->c->link))
        return up_waits(u, STEP_WAITS, "Waiting for the sentinel at %s: %s", u->found.sentinel.text,
                        u->c->link.why);
    if (findings_first(&v->findings, FINDING_NOT_SERVING)) return wait_for_shards(u);
    if (!proxy_serves(u))
        return now_ms(u) < u->began_ms + SETTLE_MS
                   ? STEP_WAITS
                   : up_waits(u, STEP_WAITS, "Waiting for the proxy to reach all shards.");
    if (u->serving_since_us == 0) u->serving_since_us = io_now_us(u->c->link.io);
    bool may_wait = !u->is_last_step && now_ms(u) < u->serving_since_us / 1000 + SETTLE_MS;
    if (may_wait && u->c->deployment->replicas && findings_are_acute(&v->findings) &&
        u->found.missing.len == 0)
        return STEP_WAITS;
    struct up_report report = {.machine = &u->machine,
                               .view = v,
                               .proxy = own_proxy(u),
                               .is_all_cores = u->is_all_cores,
                               .is_first_start = u->note.len == 0,
                               .may_wait = may_wait,
                               .deadline_us = u->deadline_us};
    return up_report(&report) ? STEP_DONE : STEP_WAITS;
}

int up_step_until_done(struct up *u, enum step (*take_step)(struct up *), int64_t timeout_ms, bool stays) {
    struct ctl *c = u->c;
    u->began_ms = now_ms(u);
    u->deadline_us = timeout_ms ? (u->began_ms + timeout_ms) * 1000 : 0;
    CTL_WAIT(w, &c->link, CTL_WAIT_FOREVER) {
        u->is_last_step = timeout_ms ? w.waited_ms >= timeout_ms : !stays && w.waited_ms >= SERVE_WAIT_MS;
        enum step step = take_step(u);
        if (step == STEP_DONE) break;
        if (step == STEP_FAILED) return ctl_fail("up", c->error);
        if (step != STEP_WAITS_FOR_OTHERS) ctl_wait_progress(&w);
        bool leaves = timeout_ms == 0 && !stays;
        if (leaves && w.stalled_ms >= OTHERS_WAIT_MS) {
            if (u->is_lost) return ctl_fail("up", "the deployment is not created a second time");
            return ctl_done(
                c, "This machine's processes run. Clients are served once 'torc-ctl up' has run on the "
                   "other machines too.");
        }
        if (u->is_last_step && (!leaves || step == STEP_WAITS))
            return ctl_fail(
                "up", stays
                          ? "clients are not served in time"
                          : "clients are not served yet. The processes keep running; see 'torc-ctl status'");
        /* Machines that have met at the lock must not meet there again. */
        ctl_sleep(&c->link,
                  (int64_t)(u->machine.index + 1) % 8 * 10 + num_clamp(w.waited_ms / 20, 0, POLL_MS_MAX));
    }
    return 0;
}
