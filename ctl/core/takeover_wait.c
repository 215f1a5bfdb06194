/* A check makes the sentinel fetch each server's INFO, which SENTINEL INFO-CACHE then returns. That needs no
 * login at the servers, and works with the sentinels of every release. */
#include "ctl/core/takeover_wait.h"
#include "common/metrics/info_text.h"

/* The reply is [group, [[age, text], …]]. Returns an empty slice for a server that does not answer. */
static struct slice find_info(struct slice reply, const struct member_view *m) {
    struct slice servers = {0};
    if (m->down || m->run_id[0] == '\0' || !resp_next_element(reply, &servers)) return SLICE("");
    if (!resp_next_element(reply, &servers)) return SLICE("");
    for (struct slice one = {0}; resp_next_element(servers, &one);)
        if (info_text_is(one, "run_id", m->run_id)) return one;
    return SLICE("");
}

static bool lists_replica(struct slice info, const struct record_member *m) {
    for (struct slice name, value; info_text_next(&info, &name, &value);)
        if (info_text_index(name, "slave") >= 0 && slice_eq(info_text_item(value, "ip"), slice_of(m->host)) &&
            info_text_number(info_text_item(value, "port")) == m->port)
            return true;
    return false;
}

static bool observe_group(struct ctl_link *l, const struct record_group *g, struct member_view *members) {
    const struct buf *reply = ctl_command(l, "SENTINEL", "INFO-CACHE", g->name, NULL);
    if (!ctl_is_ok(l, reply)) return false;
    struct slice primary_info = find_info(buf_slice(reply), &members[record_primary(g) - g->members]);
    struct takeover primary = takeover_read(primary_info);
    for (unsigned i = 0; i < g->member_count; i++) {
        struct member_view *m = &members[i];
        m->takeover = takeover_read(find_info(buf_slice(reply), m));
        m->takeover.obstacle = takeover_from(&m->takeover, &primary);
        m->is_connected = lists_replica(primary_info, &g->members[i]);
    }
    return true;
}

static bool is_meant(const struct record_group *g, const char *group) {
    return group == NULL || strcmp(group, g->name) == 0;
}

static bool observe(struct view *v, struct ctl_link *l, const char *group) {
    if (!view_fetch(v, l) || !view_check(v, l)) return false;
    for (const struct record_group *g = v->record.groups; g < v->record.groups + v->record.group_count; g++)
        if (is_meant(g, group) && !observe_group(l, g, view_members(v, g))) return false;
    return true;
}

static bool has_new_epoch(const struct record *r, struct ctl_link *l) {
    struct view now;
    bool is_known = view_fetch(&now, l), has = false;
    for (unsigned i = 0; is_known && i < r->group_count; i++) {
        const struct record_group *g = record_group(&now.record, slice_of(r->groups[i].name));
        has |= g && g->epoch != r->groups[i].epoch;
    }
    view_deinit(&now);
    return has;
}

/* After a promotion between two requests, the states would not match the record's roles. */
bool takeover_observe(struct view *v, struct ctl_link *l, const char *group) {
    *v = (struct view){0};
    CTL_WAIT(w, l, CTL_WAIT_BRIEF_MS) {
        view_deinit(v);
        if (!observe(v, l, group)) return false;
        if (!has_new_epoch(&v->record, l)) break;
    }
    return true;
}

bool takeover_wait_look(struct ctl *c, struct ctl_wait *w, const struct view *v, const char *group,
                        struct takeover_seen *seen) {
    const struct member_view *m = v->members;
    uint64_t progress = 0;
    unsigned servers = 0;
    for (const struct record_group *g = v->record.groups; m && g < v->record.groups + v->record.group_count;
         g++)
        for (unsigned i = 0; i < g->member_count; i++, m++) {
            if (!is_meant(g, group) || !takeover_is_under_way(m->takeover.obstacle)) continue;
            progress += m->takeover.progress;
            servers++;
            if (ctl_wait_tells(w) || ctl_wait_every(w, TAKEOVER_SAY_MS))
                ctl_say(c, "Waiting for %s of %s, which %s.\n", ADDRESS_OF(&g->members[i]).text, g->name,
                        m->takeover.text);
        }
    if (takeover_has_advanced(seen, progress, servers)) ctl_wait_progress(w);
    return servers > 0;
}

bool takeover_wait_ask(struct ctl *c, struct ctl_wait *w, const char *group, struct takeover_seen *seen) {
    struct view v;
    bool is_under_way = takeover_observe(&v, &c->link, group) && takeover_wait_look(c, w, &v, group, seen);
    view_deinit(&v);
    return is_under_way;
}

void takeover_wait(struct ctl *c, const char *group) {
    struct takeover_seen seen = {0};
    CTL_WAIT(w, &c->link, TAKEOVER_STALL_MS) {
        if (!takeover_wait_ask(c, &w, group, &seen)) break;
    }
}
