/* Each look asks for a new round of probes (view_check), so no answer is older than the step before it. The
 * sentinel that is asked may be one that restarts, so a lost link is replaced. */
#include "ctl/upgrade/health_gate.h"
#include "ctl/core/takeover_wait.h"
#include <ctype.h>

/* Enough for what an interrupted run has left behind, unless a server has to load. */
#define FIRST_WAIT_S 10
#define SAY_AFTER_MS 5000

void health_gate_deinit(struct health_gate *g) {
    view_deinit(&g->view);
    findings_deinit(&g->accepted);
}

static bool fetch(struct health_gate *g, struct ctl *c) {
    view_deinit(&g->view);
    if (view_fetch(&g->view, &c->link)) return true;
    view_deinit(&g->view);
    g->view = (struct view){0};
    return ctl_connect_sentinel(c) && view_fetch(&g->view, &c->link);
}

static bool observe(struct health_gate *g, struct ctl *c) {
    view_deinit(&g->view);
    if (takeover_observe(&g->view, &c->link, NULL)) return true;
    view_deinit(&g->view);
    g->view = (struct view){0};
    return ctl_connect_sentinel(c) && takeover_observe(&g->view, &c->link, NULL);
}

bool health_gate_fetch_record(struct health_gate *g, struct ctl *c) {
    return fetch(g, c) || ctl_error(c, "no sentinel answers: %s", c->link.why);
}

/* A problem's text may hold an age or a count, which changes while it lasts. */
static bool is_same_but_for_numbers(const char *a, const char *b) {
    for (;; a++, b++) {
        while (isdigit((unsigned char)*a))
            a++;
        while (isdigit((unsigned char)*b))
            b++;
        if (*a != *b || *a == '\0') return *a == *b;
    }
}

/* rolling.c judges a replica's lack of memory. That finding may appear halfway, because the sentinels of
 * 0.4.0 lack it. */
static bool is_in_the_way(const struct finding *f) {
    struct takeover full = takeover_read(SLICE("takeover_obstacle:memory\r\n"));
    return finding_is_acute(f) && !strstr(f->text, full.text);
}

static bool is_accepted(const struct health_gate *g, const struct finding *f) {
    for (unsigned i = 0; i < g->accepted.count; i++) {
        const struct finding *old = &g->accepted.all[i];
        if (old->kind == f->kind && strcmp(old->group, f->group) == 0 &&
            is_same_but_for_numbers(old->text, f->text))
            return true;
    }
    return false;
}

static bool describe_idle_process(const struct view *v, struct buf *out) {
    const struct record *r = &v->record;
    const struct member_view *m = v->members;
    if (r->group_count == 0) buf_append_str(out, "The sentinel has no record of any group.");
    for (unsigned i = 0; i < r->sentinel_count && out->len == 0; i++)
        if (v->sentinel_down[i])
            buf_printf(out, "The sentinel %s does not answer. Start it.", ADDRESS_OF(&r->sentinels[i]).text);
    for (const struct record_group *g = r->groups; g < r->groups + r->group_count; g++)
        for (const struct record_member *s = g->members; s < g->members + g->member_count; s++, m++) {
            if (out->len) return true;
            if (m->down)
                buf_printf(out, "The server %s does not answer. Start it.", ADDRESS_OF(s).text);
            else if (takeover_is_under_way(m->takeover.obstacle) || m->takeover.obstacle == TAKEOVER_FILES)
                buf_printf(out, "The server %s %s. %s", ADDRESS_OF(s).text, m->takeover.text,
                           takeover_fix(m->takeover.obstacle));
            else if (m->condition[0] || m->away)
                buf_printf(out, "The server %s is not ready: %s.", ADDRESS_OF(s).text,
                           m->condition[0] ? m->condition : "it has not caught up");
        }
    return out->len > 0;
}

enum verdict { HEALTHY, HAS_PROBLEM, NOT_ALL_WORK };

/* Unless the deployment is healthy, `why` gets sentences that say what to do. */
static enum verdict look(struct health_gate *g, struct ctl *c, struct buf *why) {
    buf_clear(why);
    if (!observe(g, c)) {
        buf_printf(why, "No sentinel answers: %s.", c->link.why);
        return NOT_ALL_WORK;
    }
    if (describe_idle_process(&g->view, why)) return NOT_ALL_WORK;
    for (unsigned i = 0; i < g->view.findings.count; i++) {
        const struct finding *f = &g->view.findings.all[i];
        if (!is_in_the_way(f) || is_accepted(g, f)) continue;
        buf_printf(why, "%s %s", f->text, f->fix);
        return HAS_PROBLEM;
    }
    return HEALTHY;
}

/* Waits for a verdict that is at least as good as `enough`. */
static enum verdict await(struct health_gate *g, struct ctl *c, enum verdict enough, int64_t timeout_s,
                          struct buf *why) {
    enum verdict verdict = enough;
    struct takeover_seen seen = {0};
    CTL_WAIT(w, &c->link, timeout_s * 1000) {
        verdict = look(g, c, why);
        if (verdict <= enough) break;
        if (takeover_wait_look(c, &w, &g->view, NULL, &seen)) continue;
        if (w.waited_ms >= SAY_AFTER_MS && ctl_wait_tells(&w))
            ctl_say(c, "Waiting, because: %s\n", buf_cstr(why));
    }
    return verdict;
}

static bool refuse(struct ctl *c, const char *what, struct buf *why) {
    if (why->len && why->ptr[why->len - 1] == '.') why->len--;
    return ctl_error(c, "%s. %s", what, buf_cstr(why));
}

bool health_gate_open(struct health_gate *g, struct ctl *c, bool accepts_problems, int64_t timeout_s) {
    struct buf why = {0};
    enum verdict enough = accepts_problems ? HAS_PROBLEM : HEALTHY;
    enum verdict verdict = await(g, c, enough, timeout_s < FIRST_WAIT_S ? timeout_s : FIRST_WAIT_S, &why);
    if (verdict > enough)
        refuse(c,
               verdict == HAS_PROBLEM ? "the deployment has a problem, which only --force accepts"
                                      : "all processes must work before one is restarted",
               &why);
    for (unsigned i = 0; verdict <= enough && i < g->view.findings.count; i++) {
        const struct finding *f = &g->view.findings.all[i];
        if (!is_in_the_way(f)) continue;
        findings_add(&g->accepted, f->kind, f->group, "%s", f->text);
        ctl_say(c, "This problem is accepted: %s\n", f->text);
    }
    buf_deinit(&why);
    return verdict <= enough;
}

bool health_gate_wait(struct health_gate *g, struct ctl *c, int64_t timeout_s) {
    struct buf why = {0};
    bool is_healthy = await(g, c, HEALTHY, timeout_s, &why) == HEALTHY ||
                      refuse(c, "the deployment has not become healthy again", &why);
    buf_deinit(&why);
    return is_healthy;
}
