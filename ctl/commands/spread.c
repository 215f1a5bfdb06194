/* `torc-ctl spread`: evens out the primaries over the machines. A sentinel plans the handovers
 * (sentinel/health/spread.c), and this command requests them one at a time. */
#include "ctl/commands/commands.h"
#include "ctl/core/colocation_pause.h"
#include "ctl/core/view.h"

struct spread {
    struct ctl *c;
    struct texts plan; /* an obstacle or "", and then the ids of the members to promote */
    struct view view;
};

static const char *obstacle_of(const struct spread *s) {
    return s->plan.items[0].bytes;
}

static bool fetch_plan(struct spread *s) {
    struct ctl *c = s->c;
    const struct buf *reply = ctl_command(&c->link, "SENTINEL", "SPREAD", NULL);
    if (ctl_is_error(reply, ERROR_UNKNOWN_SUBCOMMAND))
        return ctl_error(c, "the sentinel runs a release without this command; upgrade it first");
    if (!ctl_is_ok(&c->link, reply)) return ctl_error(c, "%s", c->link.why);
    texts_clear(&s->plan);
    ctl_read_strings(reply, &s->plan);
    return s->plan.count || ctl_error(c, "the sentinel has sent no plan");
}

/* Right after a restart, replicas need a moment until they can take over. */
static bool await_plan(struct spread *s) {
    CTL_WAIT(w, &s->c->link, CTL_WAIT_MS) {
        if (!fetch_plan(s)) return false;
        if (obstacle_of(s)[0] == '\0') break;
        if (ctl_wait_tells(&w)) ctl_say(s->c, "Waiting, because %s.\n", obstacle_of(s));
    }
    return true;
}

static bool refresh_view(struct spread *s) {
    view_deinit(&s->view);
    return view_fetch(&s->view, &s->c->link) || ctl_error(s->c, "%s", s->c->link.why);
}

/* The result is valid until the view is refreshed. */
static const struct record_group *group_of(struct spread *s, const char *id) {
    const struct record_group *g = record_group_of(&s->view.record, slice_of(id));
    if (g == NULL) ctl_error(s->c, "the members have changed meanwhile; repeat this command");
    return g;
}

static bool show_plan(struct spread *s) {
    for (size_t i = 1; i < s->plan.count; i++) {
        const char *id = s->plan.items[i].bytes;
        const struct record_group *g = group_of(s, id);
        if (g == NULL) return false;
        ctl_say(s->c, "%s will replace %s as the primary of %s.\n",
                ADDRESS_OF(record_member(g, slice_of(id))).text, ADDRESS_OF(record_primary(g)).text, g->name);
    }
    return true;
}

/* The request is repeated, because a handover is given up if the successor does not catch up in time. The
 * sentinel refuses it while one is in progress. */
static bool hand_over(struct spread *s, const char *id) {
    struct ctl *c = s->c;
    CTL_WAIT(w, &c->link, CTL_WAIT_MS) {
        ctl_renew_colocation_pause(c);
        const struct record_group *g = refresh_view(s) ? group_of(s, id) : NULL;
        if (g == NULL) return false;
        struct address at = ADDRESS_OF(record_member(g, slice_of(id)));
        if (strcmp(g->primary, id) == 0) {
            ctl_say(c, "%s is the primary of %s now.\n", at.text, g->name);
            return true;
        }
        if (ctl_wait_is_last(&w))
            return ctl_error(c, "%s has not taken over %s. See 'torc-ctl status', and repeat this command",
                             at.text, g->name);
        if (!ctl_is_ok(&c->link, ctl_command(&c->link, "SENTINEL", "SPREAD", id, NULL)) && ctl_wait_tells(&w))
            ctl_say(c, "Waiting for %s (%s).\n", g->name, c->link.why);
    }
    return false;
}

/* The former primaries get a moment to follow, so that a `check` right afterwards passes. */
static bool await_service(struct spread *s) {
    struct ctl *c = s->c;
    CTL_WAIT(w, &c->link, CTL_WAIT_BRIEF_MS) {
        if (!refresh_view(s)) return false;
        if (!view_check(&s->view, &c->link)) return ctl_error(c, "%s", c->link.why);
        if (!findings_are_acute(&s->view.findings)) break;
    }
    const struct finding *outage = findings_first(&s->view.findings, FINDING_NOT_SERVING);
    return outage == NULL || ctl_error(c, "%s See 'torc-ctl status'", outage->text);
}

static bool carry_out(struct spread *s) {
    for (size_t i = 1; i < s->plan.count; i++)
        if (!hand_over(s, s->plan.items[i].bytes)) return false;
    if (!await_service(s) || !fetch_plan(s)) return false;
    if (obstacle_of(s)[0])
        return ctl_error(s->c, "the primaries are still uneven, because %s. Repeat this command later",
                         obstacle_of(s));
    return s->plan.count == 1 || ctl_error(s->c, "the deployment has changed meanwhile; repeat this command");
}

static int run(struct spread *s) {
    struct ctl *c = s->c;
    if (!await_plan(s) || !refresh_view(s) || !show_plan(s)) return ctl_fail("spread", c->error);
    if (s->plan.count > 1 && !ctl_confirm(c)) return ctl_declined(c);
    if (!carry_out(s)) return ctl_fail("spread", c->error);
    return ctl_done(c, "The primaries are spread as evenly as the running servers allow.");
}

int ctl_spread(struct ctl *c, int count, char **words) {
    struct spread s = {.c = c};
    int code = run(&s);
    texts_clear(&s.plan);
    view_deinit(&s.view);
    return code;
}
