/* Builds the snapshot from SENTINEL RECORD, MASTER, REPLICAS and SENTINELS, and prints it as text or JSON.
 * The record says what should exist; the other replies say what the sentinel observes. The problems
 * and notices come from SENTINEL HEALTH. */
#include "ctl/core/view.h"
#include "common/base/json.h"
#include "common/base/mem.h"
#include "common/health/redundancy.h"
#include "common/metrics/info_text.h"
#include "common/moves/colocation_status.h"
#include "common/record/queue_pins.h"
#include "common/sites/standby.h"
#include "common/sites/zones.h"
#include "common/view/overview.h"
#include "ctl/core/advice.h"
#include <stdio.h>

#define RANGES_SHOWN_MAX 8

static int64_t number_field(struct slice reply, const char *name) {
    return info_text_number(resp_field(reply, name).text);
}

static bool has_flag(struct slice reply, const char *flag) {
    struct buf text = {0};
    bool has = strstr(ctl_field(reply, "flags", &text), flag) != NULL;
    buf_deinit(&text);
    return has;
}

/* Finds the entry with this address in an array of servers. Returns an empty slice if there is none. A
 * replica's `ip` may be resolved, but its `name` has the host as the record has it. */
static struct slice find_server(struct slice reply, const char *host, uint16_t port) {
    struct buf name = {0}, text = {0};
    struct slice found = {0};
    buf_printf(&name, "%s:%u", host, port);
    for (struct slice one = {0}; found.ptr == NULL && resp_next_element(reply, &one);) {
        bool has_address =
            strcmp(ctl_field(one, "ip", &text), host) == 0 && number_field(one, "port") == port;
        if (has_address || strcmp(ctl_field(one, "name", &text), buf_cstr(&name)) == 0) found = one;
    }
    buf_deinit(&text);
    buf_deinit(&name);
    return found;
}

/* --- what the sentinel observes --- */

static bool is_down(struct slice server) {
    return has_flag(server, "s_down") || has_flag(server, "disconnected");
}

/* `primary_offset` is -1 if the primary does not work. */
static void read_member(struct member_view *m, struct slice server, int64_t primary_offset) {
    struct buf text = {0};
    const char *condition = "";
    bool linked = strcmp(ctl_field(server, "master-link-status", &text), "ok") == 0;
    int64_t offset = number_field(server, "slave-repl-offset");
    m->known = true;
    m->offset = m->primary ? primary_offset : offset;
    m->may_be_promoted = number_field(server, "slave-priority") > 0;
    snprintf(m->run_id, sizeof(m->run_id), "%s", ctl_field(server, "runid", &text));
    m->syncs = !is_down(server) && number_field(server, "master-sync-in-progress");
    if (ctl_field(server, "condition", &text)[0])
        condition = buf_cstr(&text);
    else if (is_down(server))
        m->down = true;
    else if (m->syncs)
        condition = "full sync in progress";
    else if (m->away && !linked)
        condition = "needs a full sync";
    else if (!m->primary && !linked)
        condition = "not connected to a primary";
    else if (!m->primary && primary_offset >= 0)
        m->lag_bytes = offset < primary_offset ? primary_offset - offset : 0;
    snprintf(m->condition, sizeof(m->condition), "%s", condition);
    buf_deinit(&text);
}

/* A sentinel describes no member of a group that it hides, and no replica with `replica-announced no`. */
static bool fetch_members(struct ctl_link *l, const struct record_group *g, struct member_view *members) {
    struct buf primary = {0};
    const struct buf *reply = ctl_command(l, "SENTINEL", "MASTER", g->name, NULL);
    if (reply == NULL) return false;
    bool hidden = ctl_is_error(reply, ERROR_ERR);
    int64_t offset = is_down(buf_slice(reply)) ? -1 : number_field(buf_slice(reply), "master-repl-offset");
    buf_append_slice(&primary, buf_slice(reply));
    reply = ctl_command(l, "SENTINEL", "REPLICAS", g->name, NULL);
    for (unsigned i = 0; reply && i < g->member_count; i++) {
        const struct record_member *m = &g->members[i];
        members[i] =
            (struct member_view){.primary = m == record_primary(g), .away = m->away, .lag_bytes = -1};
        struct slice one = find_server(buf_slice(reply), m->host, m->port);
        if (one.ptr == NULL && members[i].primary && !hidden) one = buf_slice(&primary);
        if (one.ptr) read_member(&members[i], one, offset);
    }
    buf_deinit(&primary);
    return reply != NULL;
}

static bool fetch_sentinels(struct view *v, struct ctl_link *l) {
    const struct record *r = &v->record;
    const struct buf *reply = NULL;
    for (unsigned i = 0; i < r->group_count && !v->sentinels_known; i++) {
        reply = ctl_command(l, "SENTINEL", "SENTINELS", r->groups[i].name, NULL);
        if (reply == NULL) return false;
        v->sentinels_known = !ctl_is_error(reply, ERROR_ERR);
    }
    for (unsigned i = 0; v->sentinels_known && standby_any_sentinel(r, i); i++) {
        const struct record_sentinel *s = standby_any_sentinel(r, i);
        struct slice one = find_server(buf_slice(reply), s->host, s->port);
        v->sentinel_down[i] = one.ptr && is_down(one); /* a sentinel does not list itself */
    }
    return true;
}

struct member_view *view_members(const struct view *v, const struct record_group *g) {
    struct member_view *members = v->members;
    for (const struct record_group *earlier = v->record.groups; earlier < g; earlier++)
        members += earlier->member_count;
    return members;
}

bool view_observe(struct view *v, struct ctl_link *l) {
    unsigned members = 0, at_member = 0;
    for (unsigned i = 0; i < v->record.group_count; i++)
        members += v->record.groups[i].member_count;
    v->members = mem_zalloc((members + 1) * sizeof(*v->members));
    v->sentinel_down = mem_zalloc((v->record.sentinel_count + v->record.standby_sentinel_count + 1) *
                                  sizeof(*v->sentinel_down));
    for (unsigned i = 0; i < v->record.group_count; i++) {
        if (!fetch_members(l, &v->record.groups[i], v->members + at_member)) return false;
        at_member += v->record.groups[i].member_count;
    }
    /* A sentinel of release 0.1.0 keeps the record's plan, but cannot describe it. */
    if (v->record.plan.state != PLAN_NONE && !plan_status_fetch(&v->plan, l) &&
        !ctl_failed_with(l, ERROR_UNKNOWN_SUBCOMMAND))
        return false;
    if (sites_list(&v->record).count)
        site_statuses_read(&v->sites, ctl_reply_bytes(ctl_command(l, "SENTINEL", "SITES", NULL)));
    return fetch_sentinels(v, l);
}

bool view_list_proxies(struct view *v, struct ctl_link *l) {
    const struct buf *reply = ctl_command(l, "SENTINEL", "PROXIES", NULL);
    proxy_list_deinit(&v->proxies);
    if (!ctl_is_ok(l, reply)) return false;
    proxy_list_read(&v->proxies, resp_first_token(buf_slice(reply)).text);
    return true;
}

/* --- health --- */

/* A sentinel of release 0.1.0 has no SENTINEL HEALTH, so only what its other replies show is reported. */
static void check_without_proof(struct view *v) {
    const struct record *r = &v->record;
    const struct member_view *m = v->members;
    findings_add(&v->findings, r->group_count ? FINDING_NOTICE : FINDING_NO_FAILOVER, NULL, "%s",
                 r->group_count
                     ? "This sentinel runs an older release, which tells only which processes answer."
                     : "This sentinel has no record of any group.");
    findings_fix(&v->findings, "%s", r->group_count ? "Upgrade it." : "Run 'torc-ctl create'.");
    for (unsigned i = 0; i < r->group_count; i++)
        for (unsigned k = 0; k < r->groups[i].member_count; k++, m++) {
            const struct record_member *member = &r->groups[i].members[k];
            if (m->known && !m->down) continue;
            findings_add(&v->findings, m->primary ? FINDING_NOT_SERVING : FINDING_PROBLEM, r->groups[i].name,
                         "The server %s of %s does not answer.", ADDRESS_OF(member).text, r->groups[i].name);
            findings_fix(&v->findings, "Start it.");
        }
    for (unsigned i = 0; i < r->sentinel_count; i++) {
        if (!v->sentinel_down[i]) continue;
        findings_add(&v->findings, FINDING_PROBLEM, NULL, "The sentinel %s does not answer.",
                     ADDRESS_OF(&r->sentinels[i]).text);
        findings_fix(&v->findings, "Start it.");
    }
}

void view_complete_fixes(struct findings *found) {
    for (unsigned i = 0; i < found->count; i++) {
        struct buf fix = {0};
        buf_append_str(&fix, found->all[i].fix);
        const char *text = advice_complete(&fix);
        mem_free(found->all[i].fix);
        found->all[i].fix = mem_strndup(text, fix.len);
        buf_deinit(&fix);
    }
}

/* SENTINEL HEALTH comes first, because it refreshes what the sentinel knows about the servers. */
bool view_check(struct view *v, struct ctl_link *l) {
    const struct buf *reply = ctl_command(l, "SENTINEL", "HEALTH", NULL);
    if (reply == NULL) return false;
    if (ctl_is_error(reply, ERROR_UNKNOWN_SUBCOMMAND)) {
        if (!view_observe(v, l)) return false;
        check_without_proof(v);
        return true;
    }
    if (findings_read(&v->findings, buf_slice(reply))) {
        redundancy_accept(redundancy_applied(&v->record), &v->record, &v->findings);
        view_complete_fixes(&v->findings);
        return view_observe(v, l);
    }
    snprintf(l->why, sizeof(l->why), "SENTINEL HEALTH was answered with: %.*s",
             slice_shown(buf_slice(reply)) - 2, reply->ptr);
    return false;
}

static void add_to_roll_call(struct roll_call *roll, const struct record *r) {
    for (unsigned i = 0; i < r->sentinel_count; i++)
        roll_call_add(roll, ADDRESS_OF(&r->sentinels[i]));
    for (unsigned i = 0; i < r->standby_sentinel_count; i++)
        roll_call_add(roll, ADDRESS_OF(&r->standby_sentinels[i]));
    for (const struct record_group *g = r->groups; g < r->groups + r->group_count; g++)
        for (unsigned i = 0; i < g->member_count; i++)
            roll_call_add(roll, ADDRESS_OF(&g->members[i]));
}

bool view_fetch(struct view *v, struct ctl_link *l) {
    struct resp_token text;
    *v = (struct view){0};
    const struct buf *reply = ctl_command(l, "SENTINEL", "RECORD", NULL);
    if (reply == NULL) return false;
    const char *at = reply->ptr;
    if (!resp_token_next(&at, reply->ptr + reply->len, &text) || text.type != '$') {
        v->is_no_sentinel = !ctl_is_error(reply, ERROR_NOAUTH) && !ctl_is_error(reply, ERROR_NOPERM);
        snprintf(l->why, sizeof(l->why), "%s: %.*s",
                 v->is_no_sentinel ? "this is not a Torc sentinel"
                                   : "the sentinel requires a login (-a, --user)",
                 (int)(reply->len < 120 ? reply->len : 120), reply->ptr);
        return false;
    }
    buf_append_slice(&v->text, text.text);
    struct buf error = {0};
    bool parsed = v->text.len == 0 || record_parse(&v->record, buf_slice(&v->text), &error);
    if (!parsed) snprintf(l->why, sizeof(l->why), "its record is invalid: %s", buf_cstr(&error));
    add_to_roll_call(l->roll_call, &v->record);
    buf_deinit(&error);
    return parsed;
}

void view_deinit(struct view *v) {
    record_deinit(&v->record);
    buf_deinit(&v->text);
    findings_deinit(&v->findings);
    proxy_list_deinit(&v->proxies);
    mem_free(v->members);
    mem_free(v->sentinel_down);
}

/* --- output --- */

static void print_slots(const struct record *r, unsigned group, unsigned ranges_max, struct buf *out) {
    unsigned count = 0;
    for (unsigned slot = 0, last; r->owner && slot < SLOTS_COUNT; slot = last + 1) {
        last = slot;
        if (r->owner[slot] != group) continue;
        while (last + 1 < SLOTS_COUNT && r->owner[last + 1] == group)
            last++;
        if (++count > ranges_max) continue;
        buf_printf(out, count > 1 ? ",%u" : "%u", slot);
        if (last > slot) buf_printf(out, "-%u", last);
    }
    if (count > ranges_max)
        buf_printf(out, ",... (%u slots in %u ranges; --json lists all)", r->groups[group].slots, count);
}

static void print_location(const char *site, const char *zone, struct buf *out) {
    if (site[0]) buf_printf(out, "  site %s", site);
    if (zone[0] && strcmp(zone, site) != 0) buf_printf(out, "  zone %s", zone);
}

static void print_home(const struct record_home *home, struct buf *out) {
    if (home->site[0]) buf_printf(out, home->only ? ", only in %s" : ", home %s", home->site);
}

static void print_member(const struct record_member *member, const struct member_view *m, struct buf *out) {
    const char *state = !m->known ? "state unknown to this sentinel"
                        : m->down ? "does not answer"
                                  : m->condition;
    buf_printf(out, "  %s  %s", m->primary ? "primary" : "replica", ADDRESS_OF(member).text);
    print_location(member->site, member->zone, out);
    if (m->lag_bytes >= 0) buf_printf(out, "  lag %lld bytes", (long long)m->lag_bytes);
    buf_printf(out, "%s%s\n", state[0] ? "  " : "", state);
}

static void print_findings(const struct findings *found, bool notices, struct buf *out) {
    for (unsigned i = 0; i < found->count; i++) {
        const struct finding *f = &found->all[i];
        if ((f->kind == FINDING_NOTICE) != notices) continue;
        buf_printf(out, "%s%s\n", notices ? "Notice: " : "", f->text);
        if (f->fix[0]) buf_printf(out, "  %s\n", f->fix);
    }
}

void view_print_findings(const struct findings *found, struct buf *out) {
    print_findings(found, true, out);
    print_findings(found, false, out);
    if (found->problem_count == 0) buf_append_str(out, "Nothing is wrong.\n");
}

static const char *owner_name(const struct record *r, unsigned slot) {
    return r->owner && r->owner[slot] != SLOT_MAP_NONE ? r->groups[r->owner[slot]].name : "";
}

static void print_queue_pins(const struct record *r, struct buf *out) {
    const char *heading = "job queues:\n";
    for (unsigned queue = 0; queue < QUEUE_PINS; queue++) {
        struct pin pin = queue_pin_of(queue);
        enum queue_pin_state state = queue_pin_read(r, queue).state;
        bool is_pinned = pins_has(&r->pins, &pin);
        if (state == QUEUE_PIN_UNUSED || (state == QUEUE_PIN_MANUAL && is_pinned)) continue;
        const char *what = is_pinned ? "is about to be unpinned" : "is not pinned";
        if (state <= QUEUE_PIN_KEPT) what = is_pinned ? "is pinned automatically" : "is about to be pinned";
        buf_printf(out, "%s  %s  %s, because %s", heading, pin.name, what, queue_pin_reason(state));
        if (state == QUEUE_PIN_KEPT) buf_append_str(out, "; 'torc-ctl unpin' ends that for good");
        if (state == QUEUE_PIN_DIRECT)
            buf_append_str(out, "; if it has gone, turn 'torc-ctl colocate' off and on");
        if (state == QUEUE_PIN_FAILED && queue_pin_find(&r->pin_change.pin) == queue)
            buf_printf(out, ": %s", r->pin_change.reason);
        buf_append_char(out, '\n');
        heading = "";
    }
}

static void print_pins(const struct record *r, struct buf *out) {
    bool checking = pin_change_is_active(&r->pin_change);
    if (r->pins.count || checking) buf_append_str(out, "pins:\n");
    for (const struct pin *pin = r->pins.all; pin < r->pins.all + r->pins.count; pin++) {
        const struct record_pin_home *kept = sites_pin_home(r, pin->name);
        buf_printf(out, "  %s  slot %u  %s", pin->name, pin->slot, owner_name(r, pin->slot));
        if (kept) print_home(&kept->home, out);
        buf_append_char(out, '\n');
    }
    if (checking)
        buf_printf(out, "  %s  is being %s; commands with its keys may wait\n", r->pin_change.pin.name,
                   r->pin_change.removes ? "unpinned" : "pinned");
}

void view_print(const struct view *v, struct buf *out) {
    const struct record *r = &v->record;
    const struct member_view *m = v->members;
    for (unsigned i = 0; i < r->group_count; i++) {
        const struct record_group *g = &r->groups[i];
        buf_printf(out, "%s: epoch %llu", g->name, (unsigned long long)g->epoch);
        if (g->slots) buf_append_str(out, ", slots ");
        print_slots(r, i, RANGES_SHOWN_MAX, out);
        if (g->acks) buf_printf(out, ", writes wait for %u of its replicas", g->acks);
        if (g->acks && g->other_zone) buf_printf(out, " in other %ss", zones_noun(record_acks_from(g)));
        print_home(&g->home, out);
        buf_append_char(out, '\n');
        for (unsigned k = 0; k < g->member_count; k++, m++)
            print_member(&g->members[k], m, out);
    }
    print_pins(r, out);
    print_queue_pins(r, out);
    if (r->colocation.set_count == 0 && colocation_is_on(&r->colocation))
        buf_append_str(out, "slots that are used together: none so far\n");
    colocation_status_print(r, out);
    buf_printf(out, "sentinels:\n");
    for (unsigned i = 0; standby_any_sentinel(r, i); i++) {
        const struct record_sentinel *s = standby_any_sentinel(r, i);
        buf_printf(out, "  %s", ADDRESS_OF(s).text);
        print_location(s->site, s->zone, out);
        buf_append_str(out, v->sentinel_down[i] ? "  does not answer\n" : "\n");
    }
    proxy_list_print(&v->proxies, out);
    if (!v->proxies.is_known)
        buf_append_str(
            out,
            "proxies: not known; that needs a sentinel of 0.7.0 or later, and the right +sentinel|proxies\n");
    site_statuses_print(&v->sites, out);
    plan_status_print(&v->plan, out);
    view_print_findings(&v->findings, out);
}

/* --- JSON --- */

static void write_answers(struct json *j, bool known, bool down) {
    if (known)
        json_bool(j, "answers", !down);
    else
        json_null(j, "answers");
}

static void write_member(struct json *j, const struct record_member *member, const struct member_view *m) {
    json_open(j, NULL, '{');
    json_string(j, "id", member->id);
    json_string(j, "host", member->host);
    json_int(j, "port", member->port);
    json_string(j, "zone", member->zone);
    json_string(j, "site", member->site);
    json_string(j, "role", m->primary ? "primary" : "replica");
    write_answers(j, m->known, m->down);
    json_bool(j, "copying", m->away && !m->down);
    if (m->lag_bytes >= 0)
        json_int(j, "lag_bytes", m->lag_bytes);
    else
        json_null(j, "lag_bytes");
    json_close(j, '}');
}

static void write_home(struct json *j, const struct record_home *home) {
    if (home->site[0] == '\0') return;
    json_string(j, "home", home->site);
    json_bool(j, "only_at_home", home->only);
}

static void write_groups(struct json *j, const struct record *r, const struct member_view *m) {
    json_open(j, "groups", '[');
    for (unsigned i = 0; i < r->group_count; i++) {
        const struct record_group *g = &r->groups[i];
        struct buf slots = {0};
        print_slots(r, i, SLOTS_COUNT, &slots);
        json_open(j, NULL, '{');
        json_string(j, "name", g->name);
        json_uint(j, "epoch", g->epoch);
        json_int(j, "acks", g->acks);
        json_string(j, "acks_zone", zones_demand_name(record_acks_from(g)));
        write_home(j, &g->home);
        json_string(j, "slots", buf_cstr(&slots));
        json_open(j, "members", '[');
        for (unsigned k = 0; k < g->member_count; k++, m++)
            write_member(j, &g->members[k], m);
        json_close(j, ']');
        json_close(j, '}');
        buf_deinit(&slots);
    }
    json_close(j, ']');
}

static void write_pins(struct json *j, const struct record *r) {
    json_open(j, "pins", '[');
    for (const struct pin *pin = r->pins.all; pin < r->pins.all + r->pins.count; pin++) {
        json_open(j, NULL, '{');
        json_string(j, "pin", pin->name);
        json_int(j, "slot", pin->slot);
        json_string(j, "group", owner_name(r, pin->slot));
        const struct record_pin_home *kept = sites_pin_home(r, pin->name);
        if (kept) write_home(j, &kept->home);
        json_close(j, '}');
    }
    json_close(j, ']');
}

static void write_colocation(struct json *j, const struct record *r) {
    json_open(j, "colocation", '{');
    json_bool(j, "on", colocation_is_on(&r->colocation));
    json_open(j, "sets", '[');
    colocation_status_json(r, j);
    json_close(j, ']');
    json_open(j, "queues", '[');
    for (unsigned queue = 0; queue < QUEUE_PINS; queue++) {
        struct pin pin = queue_pin_of(queue);
        json_open(j, NULL, '{');
        json_string(j, "pin", pin.name);
        json_string(j, "state", queue_pin_state_name(queue_pin_read(r, queue).state));
        json_bool(j, "automatic", queue_pin_is_automatic(r, &pin));
        json_close(j, '}');
    }
    json_close(j, ']');
    json_close(j, '}');
}

static void write_sentinels(struct json *j, const struct view *v) {
    const struct record *r = &v->record;
    json_open(j, "sentinels", '[');
    for (unsigned i = 0; standby_any_sentinel(r, i); i++) {
        const struct record_sentinel *s = standby_any_sentinel(r, i);
        json_open(j, NULL, '{');
        json_string(j, "id", s->id);
        json_string(j, "host", s->host);
        json_int(j, "port", s->port);
        json_string(j, "zone", s->zone);
        json_string(j, "site", s->site);
        write_answers(j, v->sentinels_known, v->sentinel_down[i]);
        json_close(j, '}');
    }
    json_close(j, ']');
}

static void write_plan(struct json *j, const struct plan_status *p) {
    if (p->state == PLAN_NONE) {
        json_null(j, "migration");
        return;
    }
    json_open(j, "migration", '{');
    plan_status_json(p, j);
    json_close(j, '}');
}

/* One string for each notice, or for each problem: its text and its fix. */
static void write_lines(struct json *j, const struct findings *found, bool notices) {
    json_open(j, notices ? "notices" : "problems", '[');
    for (unsigned i = 0; i < found->count; i++) {
        const struct finding *f = &found->all[i];
        struct buf line = {0};
        if ((f->kind == FINDING_NOTICE) != notices) continue;
        buf_printf(&line, "%s%s%s", f->text, f->fix[0] ? " " : "", f->fix);
        json_string(j, NULL, buf_cstr(&line));
        buf_deinit(&line);
    }
    json_close(j, ']');
}

void view_write_findings(struct json *j, const struct findings *found) {
    write_lines(j, found, false);
    write_lines(j, found, true);
    findings_json(j, found);
}

void view_print_json(const struct view *v) {
    struct json j = {0};
    json_open(&j, NULL, '{');
    json_uint(&j, "version", v->record.version);
    write_groups(&j, &v->record, v->members);
    write_pins(&j, &v->record);
    write_colocation(&j, &v->record);
    write_sentinels(&j, v);
    proxy_list_json(&v->proxies, &j);
    site_statuses_json(&v->sites, &j);
    write_plan(&j, &v->plan);
    view_write_findings(&j, &v->findings);
    json_close(&j, '}');
    json_print(&j);
}
