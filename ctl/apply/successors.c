/* Waits until the members that stay are ready to take over (common/health/takeover.h). */
#include "ctl/apply/plan.h"
#include "ctl/core/takeover_wait.h"
#include <stdio.h>

/* Why a member is not ready, or NULL. Waiting does not help against a lack of memory. */
static const char *why_unfit(const struct member_view *m) {
    if (m->down) return "it does not answer";
    if (m->condition[0]) return m->condition;
    if (m->away) return "it lacks the data";
    bool is_ready = m->takeover.obstacle == TAKEOVER_READY || m->takeover.obstacle == TAKEOVER_MEMORY;
    return is_ready || !m->known ? NULL : m->takeover.text;
}

/* The state of a member of the group (NULL: of any) that stays. NULL for any other process. */
static const struct member_view *staying_member(const struct apply *a, const struct view *v,
                                                const char *group, const struct layout_process *p) {
    const char *id;
    if (p->kind != PROCESS_SERVER || p->state == LAYOUT_LEAVES || !process_is_recorded(a, &v->record, p, &id))
        return NULL;
    const struct record_group *g = record_group_of(&v->record, slice_of(id));
    if (group && strcmp(group, g->name) != 0) return NULL;
    return view_members(v, g) + (record_member(g, slice_of(id)) - g->members);
}

static bool observe(struct ctl *c, struct view *v, const char *group) {
    return takeover_observe(v, &c->link, group) ||
           ctl_error(c, "the deployment's state cannot be read: %s", c->link.why);
}

bool members_await(struct apply *a, const char *group) {
    struct ctl *c = a->c;
    struct takeover_seen seen = {0};
    bool ok = true;
    CTL_WAIT(w, &c->link, TAKEOVER_STALL_MS) {
        struct view v;
        bool waits = false;
        ok = observe(c, &v, group);
        bool is_under_way = ok && takeover_wait_look(c, &w, &v, group, &seen);
        bool is_last = is_under_way ? ctl_wait_is_last(&w) : w.stalled_ms >= CTL_WAIT_MS;
        LAYOUT_FOR(p, &a->layout) {
            const struct member_view *m = ok ? staying_member(a, &v, group, p) : NULL;
            const char *why = m ? why_unfit(m) : NULL;
            waits |= why != NULL;
            if (why && is_last)
                ok = ctl_error(c, "%s does not work (%s); see 'torc-ctl status'", ADDRESS_OF(p).text, why);
        }
        view_deinit(&v);
        if (!ok || !waits) break;
    }
    return ok;
}

/* The highest maxmemory of the members that stay, if none of them holds the data. Otherwise 0. */
static int64_t insufficient_limit(const struct apply *a, const struct view *v, const char *group) {
    int64_t bytes = 0;
    LAYOUT_FOR(p, &a->layout) {
        const struct member_view *m = staying_member(a, v, group, p);
        if (m && m->takeover.obstacle != TAKEOVER_MEMORY) return 0;
        if (m && m->takeover.maxmemory > bytes) bytes = m->takeover.maxmemory;
    }
    return bytes;
}

bool successors_fit(struct apply *a, const struct layout_process *primary) {
    const char *group = a->layout.groups[primary->group].name;
    struct view v;
    char digits[24];
    bool ok = observe(a->c, &v, group);
    int64_t bytes = ok ? insufficient_limit(a, &v, group) : 0;
    view_deinit(&v);
    if (bytes == 0) return ok;
    if (!a->options.shrink && !a->options.revert)
        return ctl_error(a->c,
                         "no server that stays in %s has the memory for its data. Raise the limit or delete "
                         "keys, or add --shrink to accept evictions or refused writes",
                         group);
    snprintf(digits, sizeof(digits), "%lld", (long long)bytes);
    return (apply_reach(a, primary) &&
            ctl_is_ok(&a->link, ctl_command(&a->link, "CONFIG", "SET", "maxmemory", digits, NULL))) ||
           ctl_error(a->c, "%s does not take its successor's maxmemory: %s", ADDRESS_OF(primary).text,
                     a->link.why);
}
