/* Builds the snapshot from SENTINEL RECORD, MASTER, REPLICAS and SENTINELS, and prints it as text or JSON.
 * The record says what should exist; the other replies say what the sentinel observes. Each mismatch
 * becomes a problem line for the operator. */
#include "utils/ctl_view.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/record/member_state.h"
#include <stdarg.h>
#include <stdio.h>

#define LONG_TURN_MS 1000

static void problem(struct view *v, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
static void problem(struct view *v, const char *fmt, ...) {
    va_list args;
    va_start(args, fmt);
    struct buf text = {0};
    buf_vprintf(&text, fmt, args);
    va_end(args);
    findings_add(&v->findings, FINDING_PROBLEM, NULL, "%s", buf_cstr(&text));
    buf_deinit(&text);
}

static int64_t number_field(struct slice reply, const char *name) {
    struct buf text = {0};
    int64_t value = 0;
    ctl_field(reply, name, &text);
    num_parse_int64(text.ptr, text.len, &value);
    buf_deinit(&text);
    return value;
}

static bool has_flag(struct slice reply, const char *flag) {
    struct buf text = {0};
    bool has = strstr(ctl_field(reply, "flags", &text), flag) != NULL;
    buf_deinit(&text);
    return has;
}

/* Finds the entry with this address in an array of servers. Returns an empty slice if there is none. */
static struct slice find_server(struct slice reply, const char *host, uint16_t port) {
    struct resp_token head;
    struct buf ip = {0};
    const char *at = reply.ptr, *end = reply.ptr + reply.len;
    struct slice found = {0};
    if (!resp_token_next(&at, end, &head)) return found;
    for (int64_t i = 0; i < head.count && found.ptr == NULL; i++) {
        const char *from = at;
        if (!resp_value_skip(&at, end)) break;
        struct slice one = {from, (size_t)(at - from)};
        if (strcmp(ctl_field(one, "ip", &ip), host) == 0 && number_field(one, "port") == port) found = one;
    }
    buf_deinit(&ip);
    return found;
}

/* --- checks --- */

/* `reply` is the reply to SENTINEL MASTER. */
static void check_primary(struct view *v, const struct record_group *g, struct slice reply, bool down) {
    const struct record_member *primary = record_primary(g);
    int64_t turn_ms = number_field(reply, "turn-milliseconds");
    struct buf state = {0};
    bool fenced = member_state_parse(ctl_field(reply, "guard-state", &state)) == MEMBER_FENCED;
    buf_deinit(&state);
    if (down)
        problem(v, "The primary of %s, %s:%u, does not answer.", g->name, primary->host, primary->port);
    else if (fenced)
        problem(v, "The primary of %s, %s:%u, has restarted, and is not confirmed yet.", g->name,
                primary->host, primary->port);
    else if (turn_ms >= LONG_TURN_MS)
        problem(v, "The primary of %s has been busy with one command for %lld ms.", g->name,
                (long long)turn_ms);
    if ((down || fenced) && record_fence_quorum(g))
        problem(v,
                "%s gets a new primary once %u of its replicas are reachable with all their data. If that is "
                "impossible, run "
                "'torc-ctl failover %s --force', which may lose writes.",
                g->name, record_fence_quorum(g), g->name);
    else if (down || fenced)
        problem(
            v,
            "A server of %s that has lost its data is promoted only when all the others are back. If they "
            "are permanently lost, run 'torc-ctl failover %s --force'.",
            g->name, g->name);
}

static bool check_group(struct view *v, struct ctl_link *l, const struct record_group *g,
                        struct member_view *members) {
    const struct buf *reply = ctl_command(l, "SENTINEL", "MASTER", g->name, NULL);
    const struct record_member *primary = record_primary(g);
    unsigned replicas = 0;
    if (reply == NULL) return false;
    bool down = has_flag(buf_slice(reply), "s_down") || has_flag(buf_slice(reply), "disconnected");
    int64_t offset = number_field(buf_slice(reply), "master-repl-offset");
    check_primary(v, g, buf_slice(reply), down);
    reply = ctl_command(l, "SENTINEL", "REPLICAS", g->name, NULL);
    if (reply == NULL) return false;
    for (unsigned i = 0; i < g->member_count; i++) {
        const struct record_member *m = &g->members[i];
        members[i] = (struct member_view){.primary = m == primary, .down = down, .away = m->away};
        if (m == primary) continue;
        struct slice one = find_server(buf_slice(reply), m->host, m->port);
        members[i].down = one.ptr == NULL || has_flag(one, "s_down") || has_flag(one, "disconnected");
        replicas += !members[i].down;
        if (members[i].down) {
            problem(v, "The replica %s:%u of %s does not answer.", m->host, m->port, g->name);
        } else {
            struct buf status = {0};
            int64_t has = number_field(one, "slave-repl-offset");
            members[i].lag_bytes = has < offset ? offset - has : 0;
            if (strcmp(ctl_field(one, "master-link-status", &status), "ok") != 0)
                problem(v, "The replica %s:%u of %s is not connected to its primary.", m->host, m->port,
                        g->name);
            buf_deinit(&status);
        }
    }
    if (replicas == 0 && g->member_count > 1)
        problem(v, "%s has no replica: if its primary fails, no failover is possible.", g->name);
    if (record_acks(g) > replicas)
        problem(v, "%s takes no writes: each write needs %u replicas, and %u are reachable.", g->name,
                record_acks(g), replicas);
    return true;
}

static bool check_sentinels(struct view *v, struct ctl_link *l) {
    const struct record *r = &v->record;
    unsigned up = 0;
    if (r->group_count == 0) return true;
    const struct buf *reply = ctl_command(l, "SENTINEL", "SENTINELS", r->groups[0].name, NULL);
    if (reply == NULL) return false;
    for (unsigned i = 0; i < r->sentinel_count; i++) {
        const struct record_sentinel *s = &r->sentinels[i];
        struct slice one = find_server(buf_slice(reply), s->host, s->port);
        /* A sentinel does not list itself. */
        v->sentinel_down[i] = one.ptr && (has_flag(one, "s_down") || has_flag(one, "disconnected"));
        up += !v->sentinel_down[i];
        if (v->sentinel_down[i])
            problem(v,
                    "The sentinel %s:%u does not answer. If it is permanently lost, run SENTINEL FORGET %s "
                    "and start "
                    "another one.",
                    s->host, s->port, s->id);
    }
    if (up <= r->sentinel_count / 2)
        problem(v, "Only %u of %u sentinels answer: no primary can be replaced.", up, r->sentinel_count);
    else if (r->sentinel_count < 3)
        problem(v, "There are %u sentinels. At least three are needed to tolerate the loss of one.",
                r->sentinel_count);
    return true;
}

static void check_slots(struct view *v) {
    const struct record *r = &v->record;
    unsigned free_slots = 0;
    for (unsigned slot = 0; r->owner && slot < SLOTS_COUNT; slot++)
        free_slots += r->owner[slot] == SLOT_MAP_NONE;
    if (free_slots) problem(v, "%u slots belong to no group: their keys cannot be used.", free_slots);
    for (unsigned i = 0; i < r->group_count; i++)
        if (r->groups[i].release_version)
            problem(v,
                    "%s has not released its former slots, so no other group serves them. If it is gone for "
                    "good, remove it.",
                    r->groups[i].name);
}

bool view_fetch(struct view *v, struct ctl_link *l) {
    struct resp_token text;
    *v = (struct view){0};
    const struct buf *reply = ctl_command(l, "SENTINEL", "RECORD", NULL);
    if (reply == NULL) return false;
    const char *at = reply->ptr;
    if (!resp_token_next(&at, reply->ptr + reply->len, &text) || text.type != '$') {
        snprintf(l->why, sizeof(l->why), "%s: %.*s",
                 resp_is_error(buf_slice(reply), "NO") ? "the sentinel requires a login (-a, --user)"
                                                       : "this is not a Torc sentinel",
                 (int)(reply->len < 120 ? reply->len : 120), reply->ptr);
        return false;
    }
    buf_append_slice(&v->text, text.text);
    struct buf error = {0};
    bool parsed = v->text.len == 0 || record_parse(&v->record, buf_slice(&v->text), &error);
    if (!parsed) snprintf(l->why, sizeof(l->why), "its record is invalid: %s", buf_cstr(&error));
    buf_deinit(&error);
    if (!parsed) return false;
    reply = ctl_command(l, "SENTINEL", "HEALTH", NULL);
    if (reply == NULL) return false;
    findings_read(&v->findings, buf_slice(reply));
    unsigned members = 0, at_member = 0;
    for (unsigned i = 0; i < v->record.group_count; i++)
        members += v->record.groups[i].member_count;
    v->members = mem_zalloc((members + 1) * sizeof(*v->members));
    v->sentinel_down = mem_zalloc((v->record.sentinel_count + 1) * sizeof(*v->sentinel_down));
    for (unsigned i = 0; i < v->record.group_count; i++) {
        if (!check_group(v, l, &v->record.groups[i], v->members + at_member)) return false;
        at_member += v->record.groups[i].member_count;
    }
    check_slots(v);
    return check_sentinels(v, l);
}

void view_deinit(struct view *v) {
    record_deinit(&v->record);
    buf_deinit(&v->text);
    findings_deinit(&v->findings);
    mem_free(v->members);
    mem_free(v->sentinel_down);
}

/* --- output --- */

static void print_slots(const struct record *r, unsigned group, struct buf *out) {
    for (unsigned slot = 0, last, count = 0; r->owner && slot < SLOTS_COUNT; slot = last + 1) {
        last = slot;
        if (r->owner[slot] != group) continue;
        while (last + 1 < SLOTS_COUNT && r->owner[last + 1] == group)
            last++;
        buf_printf(out, count++ ? ",%u" : "%u", slot);
        if (last > slot) buf_printf(out, "-%u", last);
    }
}

static bool has_lag(const struct member_view *m) {
    return !m->primary && !m->down;
}

static void print_member(const struct record_member *member, const struct member_view *m, struct buf *out) {
    buf_printf(out, "  %s  %s:%u", m->primary ? "primary" : "replica", member->host, member->port);
    if (has_lag(m)) buf_printf(out, "  lag %lld bytes", (long long)m->lag_bytes);
    buf_printf(out, "%s%s\n", m->down ? "  does not answer" : "", m->away ? "  full sync in progress" : "");
}

static void print_findings(const struct findings *found, bool notices, struct buf *out) {
    for (unsigned i = 0; i < found->count; i++) {
        const struct finding *f = &found->all[i];
        if ((f->kind == FINDING_NOTICE) != notices) continue;
        buf_printf(out, "%s%s\n", notices ? "Notice: " : "", f->text);
        if (f->fix[0]) buf_printf(out, "  %s\n", f->fix);
    }
}

void view_print(const struct view *v, struct buf *out) {
    const struct record *r = &v->record;
    const struct member_view *m = v->members;
    for (unsigned i = 0; i < r->group_count; i++) {
        const struct record_group *g = &r->groups[i];
        buf_printf(out, "%s: epoch %llu", g->name, (unsigned long long)g->epoch);
        if (g->slots) buf_append_str(out, ", slots ");
        print_slots(r, i, out);
        if (g->acks) buf_printf(out, ", writes wait for %u of its replicas", g->acks);
        buf_append_char(out, '\n');
        for (unsigned k = 0; k < g->member_count; k++, m++)
            print_member(&g->members[k], m, out);
    }
    buf_printf(out, "sentinels:\n");
    for (unsigned i = 0; i < r->sentinel_count; i++)
        buf_printf(out, "  %s:%u%s\n", r->sentinels[i].host, r->sentinels[i].port,
                   v->sentinel_down[i] ? "  does not answer" : "");
    print_findings(&v->findings, true, out);
    print_findings(&v->findings, false, out);
    if (v->findings.problem_count == 0) buf_append_str(out, "Nothing is wrong.\n");
}

static void print_text(struct buf *out, const char *text) {
    buf_append_char(out, '"');
    for (; *text; text++)
        if (*text == '"' || *text == '\\')
            buf_printf(out, "\\%c", *text);
        else if ((unsigned char)*text < ' ')
            buf_printf(out, "\\u%04x", *text);
        else
            buf_append_char(out, *text);
    buf_append_char(out, '"');
}

static void print_members_json(const struct record_group *g, const struct member_view *m, struct buf *out) {
    for (unsigned k = 0; k < g->member_count; k++) {
        buf_printf(out, "%s{\"id\": \"%s\", \"host\": ", k ? ", " : "", g->members[k].id);
        print_text(out, g->members[k].host);
        buf_printf(out, ", \"port\": %u, \"role\": \"%s\", \"answers\": %s, \"copying\": %s, \"lag_bytes\": ",
                   g->members[k].port, m[k].primary ? "primary" : "replica", m[k].down ? "false" : "true",
                   m[k].away ? "true" : "false");
        if (has_lag(&m[k]))
            buf_printf(out, "%lld}", (long long)m[k].lag_bytes);
        else
            buf_append_str(out, "null}");
    }
}

/* One string for each notice, or for each problem: its text and its fix. */
static void print_lines_json(const struct findings *found, bool notices, struct buf *out) {
    const char *separator = "";
    for (unsigned i = 0; i < found->count; i++) {
        const struct finding *f = &found->all[i];
        struct buf line = {0};
        if ((f->kind == FINDING_NOTICE) != notices) continue;
        buf_printf(&line, "%s%s%s", f->text, f->fix[0] ? " " : "", f->fix);
        buf_append_str(out, separator);
        print_text(out, buf_cstr(&line));
        buf_deinit(&line);
        separator = ", ";
    }
}

static void print_findings_json(const struct findings *found, struct buf *out) {
    for (unsigned i = 0; i < found->count; i++) {
        const struct finding *f = &found->all[i];
        buf_printf(out, "%s{\"kind\": \"%s\", \"group\": ", i ? ", " : "", finding_kind_name(f->kind));
        print_text(out, f->group);
        buf_append_str(out, ", \"text\": ");
        print_text(out, f->text);
        buf_append_str(out, ", \"fix\": ");
        print_text(out, f->fix);
        buf_append_char(out, '}');
    }
}

void view_print_json(const struct view *v, struct buf *out) {
    const struct record *r = &v->record;
    const struct member_view *m = v->members;
    buf_printf(out, "{\"version\": %llu, \"groups\": [", (unsigned long long)r->version);
    for (unsigned i = 0; i < r->group_count; i++) {
        const struct record_group *g = &r->groups[i];
        buf_append_str(out, i ? ", {\"name\": " : "{\"name\": ");
        print_text(out, g->name);
        buf_printf(out, ", \"epoch\": %llu, \"acks\": %u, \"slots\": \"", (unsigned long long)g->epoch,
                   g->acks);
        print_slots(r, i, out);
        buf_append_str(out, "\", \"members\": [");
        print_members_json(g, m, out);
        buf_append_str(out, "]}");
        m += g->member_count;
    }
    buf_append_str(out, "], \"sentinels\": [");
    for (unsigned i = 0; i < r->sentinel_count; i++) {
        buf_printf(out, "%s{\"id\": \"%s\", \"host\": ", i ? ", " : "", r->sentinels[i].id);
        print_text(out, r->sentinels[i].host);
        buf_printf(out, ", \"port\": %u, \"answers\": %s}", r->sentinels[i].port,
                   v->sentinel_down[i] ? "false" : "true");
    }
    buf_append_str(out, "], \"problems\": [");
    print_lines_json(&v->findings, false, out);
    buf_append_str(out, "], \"notices\": [");
    print_lines_json(&v->findings, true, out);
    buf_append_str(out, "], \"findings\": [");
    print_findings_json(&v->findings, out);
    buf_append_str(out, "]}\n");
}
