/* `torc-ctl create`: makes groups of running servers. It contacts all sentinels, unlike most commands. */
#include "ctl/commands/create.h"
#include "common/base/mem.h"
#include "common/health/safeguards.h"
#include "common/metrics/info_text.h"
#include "ctl/commands/commands.h"
#include "ctl/commands/create_layout.h"
#include "ctl/commands/managed.h"
#include "ctl/core/differences.h"
#include "ctl/core/view.h"
#include <stdio.h>

struct plan {
    char name[RECORD_NAME_MAX + 1];
    const char *members; /* "host:port,host:port": the primary first */
    struct buf slots;    /* empty if the deployment has only one group */
};

static bool read_plan(struct plan *p, const char *word) {
    const char *equals = strchr(word, '=');
    if (equals == NULL || equals == word || (size_t)(equals - word) > RECORD_NAME_MAX ||
        !ctl_is_list(equals + 1))
        return false;
    snprintf(p->name, sizeof(p->name), "%.*s", (int)(equals - word), word);
    p->members = equals + 1;
    return true;
}

static void show_plan(const struct ctl *c, struct plan *p) {
    const char *rest = p->members;
    char at[ADDRESS_MAX];
    ctl_say(c, "%s%s%s\n", p->name, p->slots.len ? ": slots " : "", buf_cstr(&p->slots));
    for (bool first = true; ctl_next_item(&rest, at, sizeof(at)); first = false)
        ctl_say(c, "  %s  %s%s\n", first ? "primary" : "replica", at,
                first ? "" : "  its current data will be replaced");
}

static unsigned count_sentinels(const struct ctl *c) {
    const char *rest = c->sentinels;
    char at[ADDRESS_MAX];
    unsigned count = 0;
    while (ctl_next_item(&rest, at, sizeof(at)))
        count++;
    return count;
}

static bool set_if_given(struct ctl *c, const char *group, const char *option, const char *value) {
    return value == NULL ||
           ctl_is_ok(&c->link, ctl_command(&c->link, "SENTINEL", "SET", group, option, value, NULL));
}

/* Sends SENTINEL MONITOR to every sentinel, because they find each other through the primary. */
static bool monitor(struct ctl *c, const struct plan *p) {
    const char *rest = c->sentinels, *members = p->members;
    char at[ADDRESS_MAX], primary[ADDRESS_MAX], quorum[12];
    ctl_next_item(&members, primary, sizeof(primary));
    snprintf(quorum, sizeof(quorum), "%u", count_sentinels(c) / 2 + 1);
    while (ctl_next_item(&rest, at, sizeof(at))) {
        if (!ctl_link_reach(&c->link, at, CTL_GIVE_UP_MS)) return false;
        if (!ctl_send_with_address(c, "MONITOR", p->name, primary, quorum) &&
            !ctl_failed_with(&c->link, ERROR_GROUP_EXISTS))
            return false;
        if (!set_if_given(c, p->name, "auth-user", c->server_login.user) ||
            !set_if_given(c, p->name, "auth-pass", c->server_login.password))
            return false;
        /* An older sentinel rejects the option, and does not need it. */
        if (!ctl_command(&c->link, "SENTINEL", "SET", p->name, "first-start", "yes", NULL)) return false;
    }
    return true;
}

/* Whether the record contains the group and at least as many sentinels as were named. */
static bool is_recorded(struct ctl *c, const char *group) {
    struct view v;
    bool there = view_fetch(&v, &c->link) && record_group(&v.record, slice_of(group)) &&
                 v.record.sentinel_count + v.record.standby_sentinel_count >= count_sentinels(c);
    view_deinit(&v);
    return there;
}

static bool has_standby(struct ctl *c) {
    struct view v;
    bool has = view_fetch(&v, &c->link) && v.record.standby[0];
    view_deinit(&v);
    return has;
}

static bool primary_rejects_login(struct ctl *c, const char *group) {
    if (!ctl_reply_contains(ctl_command(&c->link, "SENTINEL", "MASTER", group, NULL), "login-error"))
        return false;
    snprintf(c->link.why, sizeof(c->link.why), "its primary %s (--server-password, --server-user)",
             c->server_login.password ? "rejects the login: the user or password is wrong"
                                      : "requires a password");
    return true;
}

/* A server in cluster mode serves only the slots that it owns, so the only group needs all of them. */
static bool needs_all_slots(struct ctl *c, const char *group) {
    struct view v;
    bool alone = view_fetch(&v, &c->link) && v.record.group_count == 1 && v.record.owner == NULL;
    view_deinit(&v);
    if (!alone) return false;
    CTL_WAIT(w, &c->link, CTL_WAIT_BRIEF_MS) {
        const struct buf *info = ctl_command(&c->link, "SENTINEL", "INFO-CACHE", group, NULL);
        if (info == NULL || info_text_has(buf_slice(info), "run_id"))
            return info_text_is(ctl_reply_bytes(info), "cluster_enabled", "1");
    }
    return false;
}

static bool make_group(struct ctl *c, struct plan *p) {
    const char *rest = p->members;
    char at[ADDRESS_MAX];
    if (!monitor(c, p)) return false;
    CTL_WAIT(w, &c->link, CTL_WAIT_MS) {
        if (is_recorded(c, p->name)) break;
        if (primary_rejects_login(c, p->name)) return false;
        if (ctl_wait_is_last(&w)) {
            snprintf(c->link.why, sizeof(c->link.why),
                     "the sentinels have not agreed on the group; check their logs, and that they can reach "
                     "its primary");
            return false;
        }
    }
    if (has_standby(c) && !ctl_connect_sentinel(c)) return false; /* the last one may have no vote */
    ctl_next_item(&rest, at, sizeof(at));
    while (ctl_next_item(&rest, at, sizeof(at)))
        if (!ctl_send_with_address(c, "ADD", p->name, at, NULL)) return false;
    const char *slots = p->slots.len == 0 && needs_all_slots(c, p->name) ? "0-16383" : buf_cstr(&p->slots);
    return slots[0] == '\0' ||
           ctl_is_ok(&c->link, ctl_command(&c->link, "SENTINEL", "SLOTS", p->name, slots, NULL));
}

bool ctl_create_group(struct ctl *c, const char *name, const char *members) {
    struct plan p = {.members = members};
    snprintf(p.name, sizeof(p.name), "%s", name);
    return make_group(c, &p);
}

/* Whether the sentinels already have a group that `words` do not name. Its slots must stay where they are. */
static bool has_other_groups(struct ctl *c, int count, char **words) {
    struct view v;
    struct plan p;
    unsigned named = 0;
    if (!ctl_connect_sentinel(c)) return false;
    bool known = view_fetch(&v, &c->link);
    for (int i = 0; known && i < count; i++)
        named += read_plan(&p, words[i]) && record_group(&v.record, slice_of(p.name));
    bool others = known && v.record.group_count > named;
    view_deinit(&v);
    return others;
}

static bool assign_slots(struct ctl *c, struct plan *plans, int count) {
    struct slot_set *slots = mem_zalloc((size_t)count * sizeof(*slots));
    struct texts primaries = {0};
    for (int i = 0; i < count; i++)
        texts_add(&primaries, (struct slice){plans[i].members, strcspn(plans[i].members, ",")}, 0);
    bool ok = create_layout(c, &primaries, slots);
    if (!ok) ctl_fail("create", c->error);
    for (int i = 0; i < count; i++)
        slot_set_print(&slots[i], ',', &plans[i].slots);
    texts_clear(&primaries);
    mem_free(slots);
    return ok;
}

/* Whether the server is a member of the group, perhaps under another address. */
static bool is_member(const struct ctl *c, const struct record_group *g, const char *at) {
    struct address parsed;
    struct ctl_link l;
    struct buf id = {0};
    if (address_parse(&parsed, at) && record_member_at(g, parsed.host, parsed.port)) return true;
    ctl_server_link_init(c, &l);
    const struct buf *reply =
        ctl_link_reach(&l, at, CTL_GIVE_UP_MS) ? ctl_command(&l, "GUARD", "STATUS", NULL) : NULL;
    bool member = record_member(g, slice_of(ctl_field(ctl_reply_bytes(reply), "member-id", &id))) != NULL;
    buf_deinit(&id);
    ctl_link_deinit(&l);
    return member;
}

/* The command may be repeated, but it cannot give an existing group another primary, or take its servers. */
static bool fits_the_record(struct ctl *c, const struct plan *p) {
    struct view v = {0};
    char at[ADDRESS_MAX];
    bool fits = true, is_known = view_fetch(&v, &c->link);
    for (unsigned i = 0; is_known && i < v.record.group_count; i++) {
        const struct record_group *g = &v.record.groups[i];
        const char *rest = p->members;
        bool is_same = strcmp(g->name, p->name) == 0;
        for (bool first = true; fits && ctl_next_item(&rest, at, sizeof(at)); first = false) {
            if (is_same && first && !is_member(c, g, at))
                fits = ctl_error(
                    c, "a group of this name exists, with other servers; add replicas with 'torc-ctl add'");
            else if (!is_same && is_member(c, g, at))
                fits = ctl_error(c, "%s is a member of %s; name servers that are in no group", at, g->name);
        }
    }
    view_deinit(&v);
    return fits;
}

static bool read_plans(struct ctl *c, struct plan *plans, int count, char **words) {
    bool connected = ctl_connect_sentinel(c);
    for (int i = 0; i < count; i++) {
        const char *why_not = NULL;
        if (!read_plan(&plans[i], words[i]))
            why_not = "a group is name=host:port,host:port, its primary first";
        else if (connected && !fits_the_record(c, &plans[i]))
            why_not = c->error;
        for (int k = 0; k < i; k++)
            if (strcmp(plans[k].name, plans[i].name) == 0) why_not = "this group is named twice";
        if (why_not) return !ctl_fail(words[i], why_not);
    }
    return true;
}

static void show_differences(const struct ctl *c, const struct plan *plans, int count) {
    const struct listed_group first = {.name = plans[0].name, .members = plans[0].members};
    struct findings found = {0};
    for (int i = 0; i < count; i++)
        differences_find(c, &(struct listed_group){.name = plans[i].name, .members = plans[i].members},
                         i > 0 && plans[i].slots.len ? &first : NULL, &found);
    differences_report(c, &found);
}

/* Servers that were started by hand keep their configuration. The others were compared with this one. */
static void warn_of_snapshots_alone(const struct ctl *c, const struct plan *first) {
    const char *rest = first->members;
    char at[ADDRESS_MAX];
    struct ctl_link l;
    ctl_server_link_init(c, &l);
    if (ctl_next_item(&rest, at, sizeof(at)) && ctl_link_reach(&l, at, CTL_GIVE_UP_MS)) {
        struct slice info = ctl_reply_bytes(ctl_command(&l, "INFO", NULL));
        if (info_text_is(info, "aof_enabled", "0") &&
            info_text_field(info, safeguard_specs[SAFEGUARD_SAVE].field).len)
            ctl_say(c, "Note: with snapshots alone, a crash can lose saved data that has moved between "
                       "shards. To prevent that, run 'torc-ctl config set appendonly yes' afterwards.\n");
    }
    ctl_link_deinit(&l);
}

static bool has_no_group(struct ctl *c) {
    struct view v;
    bool empty = view_fetch(&v, &c->link) && v.record.group_count == 0;
    view_deinit(&v);
    return empty;
}

/* A sentinel of an older release has no automatic moves. */
static void turn_colocation_on(struct ctl *c) {
    if (!ctl_is_ok(&c->link, ctl_command(&c->link, "SENTINEL", "COLOCATE", "ON", NULL)) &&
        !ctl_failed_with(&c->link, ERROR_UNKNOWN_SUBCOMMAND))
        ctl_say(c, "Note: automatic moves are off (%s). Run 'torc-ctl colocate on'.\n", c->link.why);
}

static int make_groups(struct ctl *c, struct plan *plans, int count) {
    int made = 0;
    bool is_new = has_no_group(c);
    while (made < count && make_group(c, &plans[made])) {
        ctl_say(c, "Created %s.\n", plans[made++].name);
        if (is_new && made == 1) turn_colocation_on(c);
    }
    int code = made < count ? ctl_fail(plans[made].name, c->link.why) : 0;
    for (int i = 0; i < made; i++)
        ctl_mark_managed(c, plans[i].members);
    for (int i = 0; made == count && i < count; i++)
        code |= !ctl_await_members(c, plans[i].name, plans[i].members, false);
    if (code == 0 && c->json) ctl_print_event("done", NULL);
    return code;
}

int ctl_create(struct ctl *c, int count, char **words) {
    if (count < 1)
        return ctl_fail("create", "give at least one group, such as one=10.0.0.1:6379,10.0.0.2:6379");
    struct plan *plans = mem_zalloc((size_t)count * sizeof(*plans));
    int code = 1;
    if (read_plans(c, plans, count, words) &&
        (count == 1 || has_other_groups(c, count, words) || assign_slots(c, plans, count))) {
        for (int i = 0; i < count; i++)
            show_plan(c, &plans[i]);
        show_differences(c, plans, count);
        if (plans->slots.len) warn_of_snapshots_alone(c, plans);
        code = ctl_confirm(c) ? make_groups(c, plans, count) : ctl_declined(c);
    }
    for (int i = 0; i < count; i++)
        buf_deinit(&plans[i].slots);
    mem_free(plans);
    return code;
}
