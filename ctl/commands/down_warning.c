/* See down_warning.h. */
#include "ctl/commands/down_warning.h"
#include "common/health/write_needs.h"
#include "ctl/core/view.h"

static void warn_of_sentinels(const struct running *r, const struct view *v) {
    unsigned left = 0, all = v->record.sentinel_count;
    for (unsigned i = 0; i < all; i++)
        left += !v->sentinel_down[i] && strcmp(v->record.sentinels[i].host, r->own_host) != 0;
    if (left > all / 2) return;
    ctl_say(r->machine->ctl,
            "WARNING: this stop leaves %u of %u sentinels. Shards may serve no clients until a majority runs "
            "again.\n",
            left, all);
}

static void warn_of_acks(const struct running *r, const struct view *v, const struct record_group *g) {
    struct write_prospect p = {.group = g, .primary = record_primary(g)};
    struct findings found = {0};
    for (unsigned i = 0; i < g->member_count; i++)
        if (!view_members(v, g)[i].down && strcmp(g->members[i].host, r->own_host) != 0)
            p.working |= 1ull << i;
    if ((p.working >> (p.primary - g->members) & 1) && write_needs_find(&p, NEED_ACKS, &found))
        ctl_say(r->machine->ctl,
                "WARNING: this stop leaves %s too few replicas for 'acks'. Its writes fail until they are "
                "back.\n",
                g->name);
    findings_deinit(&found);
}

void down_warn(struct running *r) {
    struct ctl *c = r->machine->ctl;
    struct ctl_link own;
    struct view v = {0};
    if (r->first == NULL || r->machine->index < 0 || r->machine->deployment->machine_count == 1) return;
    struct ctl_link *link = running_open_sentinel(r, &own) ? &own : ctl_connect_sentinel(c) ? &c->link : NULL;
    if (link && view_fetch(&v, link) && v.record.group_count && view_check(&v, link)) {
        warn_of_sentinels(r, &v);
        for (unsigned i = 0; i < v.record.group_count; i++)
            warn_of_acks(r, &v, &v.record.groups[i]);
    }
    view_deinit(&v);
    ctl_link_deinit(&own);
}
