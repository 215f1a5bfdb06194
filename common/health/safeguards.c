/* Reads the safeguards from INFO, and turns their differences into findings (see safeguards.h). */
#include "common/health/safeguards.h"
#include "common/metrics/info_text.h"
#include <stdio.h>

const struct safeguard_spec safeguard_specs[SAFEGUARD_COUNT] = {
    [SAFEGUARD_APPENDONLY] = {"appendonly", "aof_enabled", false},
    [SAFEGUARD_MAXMEMORY] = {"maxmemory", "maxmemory", false},
    [SAFEGUARD_POLICY] = {"maxmemory-policy", "maxmemory_policy", false},
    [SAFEGUARD_LIBRARY_COUNT] = {NULL, "number_of_libraries", false},
    [SAFEGUARD_MAXDISK] = {"maxdisk", "maxdisk", false},
    [SAFEGUARD_HISTORY] = {NULL, "history_seconds", false},
    [SAFEGUARD_LIBRARIES] = {NULL, "libraries_digest", true},
    [SAFEGUARD_USERS] = {NULL, NULL, true},
    [SAFEGUARD_SAVE] = {"save", "config_save", false},
    [SAFEGUARD_STOP_WRITES] = {"stop-writes-on-bgsave-error", "config_stop_writes_on_bgsave_error", false},
    [SAFEGUARD_APPENDFSYNC] = {"appendfsync", "config_appendfsync", false},
    [SAFEGUARD_NO_FSYNC_ON_REWRITE] = {"no-appendfsync-on-rewrite", "config_no_appendfsync_on_rewrite",
                                       false},
    [SAFEGUARD_REPLICAS_ACK] = {"min-replicas-ack", "config_min_replicas_ack", false},
    [SAFEGUARD_REPLICAS_TO_WRITE] = {"min-replicas-to-write", "config_min_replicas_to_write", false},
    [SAFEGUARD_PROMISE] = {"promise", "config_promise_digest", true}, /* it names keys */
    [SAFEGUARD_LEASE] = {"primary-needs-lease", "config_primary_needs_lease", false},
    [SAFEGUARD_IGNORE_MAXMEMORY] = {"replica-ignore-maxmemory", "config_replica_ignore_maxmemory", false},
    [SAFEGUARD_FOLLOWS_EMPTY] = {"replica-follows-empty-primary", "config_replica_follows_empty_primary",
                                 false},
};

/* --- reading --- */

static bool has_value(const struct safeguards *s, enum safeguard which, const char *value) {
    return s->known[which] && strcmp(s->values[which], value) == 0;
}

void safeguards_set(struct safeguards *s, enum safeguard which, struct slice value) {
    if (which == SAFEGUARD_APPENDONLY) value = slice_of(slice_is(value, "0") ? "no" : "yes");
    s->known[which] = true;
    snprintf(s->values[which], SAFEGUARD_TEXT_MAX, "%.*s", slice_shown(value), value.len ? value.ptr : "");
}

/* A rewrite that was aborted for another one, as by a full sync, also leaves the status `err`. */
static bool rewrite_fails(struct slice info) {
    if (!info_text_is(info, "aof_last_bgrewrite_status", "err")) return false;
    return info_text_int(info, "aof_rewrites_consecutive_failures") > 1 ||
           !(info_text_int(info, "aof_rewrite_in_progress") || info_text_int(info, "aof_rewrite_scheduled"));
}

void safeguards_read(struct safeguards *s, struct slice info) {
    *s = (struct safeguards){0};
    for (struct slice rest = info, name, value; info_text_next(&rest, &name, &value);) {
        s->snapshot_fails |= slice_is(name, "rdb_last_bgsave_status") && slice_is(value, "err");
        s->append_fails |= slice_is(name, "aof_last_write_status") && slice_is(value, "err");
        for (enum safeguard i = 0; i < SAFEGUARD_COUNT; i++)
            if (safeguard_specs[i].field && slice_eq(name, slice_of(safeguard_specs[i].field)))
                safeguards_set(s, i, value);
    }
    for (enum safeguard i = SAFEGUARD_MAXDISK; i <= SAFEGUARD_HISTORY; i++)
        if (s->known[SAFEGUARD_MAXMEMORY] && !s->known[i]) safeguards_set(s, i, SLICE("0"));
    s->rewrite_fails = has_value(s, SAFEGUARD_APPENDONLY, "yes") && rewrite_fails(info);
}

/* --- one server --- */

void safeguards_check_files(const char *group, const struct compared_server *s, struct findings *out) {
    const struct safeguards *own = s->safeguards;
    if (own->append_fails || own->rewrite_fails) {
        findings_add(out, FINDING_PROBLEM, group, "%s:%u of %s cannot %s its append-only file.", s->host,
                     s->port, group, own->append_fails ? "write to" : "create or rewrite");
        findings_fix(out, "Its log has the reason. Free space in its folder or make that writable, and run "
                          "'BGREWRITEAOF' on it.");
    }
    if (own->snapshot_fails) {
        /* Without save points, it was a snapshot that an operator asked for, and nothing depends on it. */
        findings_add(out, has_value(own, SAFEGUARD_SAVE, "") ? FINDING_NOTICE : FINDING_PROBLEM, group,
                     "The last snapshot of %s:%u of %s has failed.", s->host, s->port, group);
        findings_fix(out, "Its log has the reason. Free space in its folder or make that writable, and run "
                          "'BGSAVE' on it.");
    }
}

/* --- two servers --- */

struct pair {
    const char *group;
    const struct compared_server *server, *model;
    const struct safeguards *own, *other; /* of `server` and of `model` */
    enum finding_kind kind;               /* of a serious difference */
};

static bool differs(const struct pair *p, enum safeguard which) {
    return p->own->known[which] && p->other->known[which] &&
           strcmp(p->own->values[which], p->other->values[which]) != 0;
}

/* The keys that its policy may evict. 0: none; 1: those with an expiry; 2: all. */
static int eviction_reach(const struct safeguards *s) {
    const char *policy = s->values[SAFEGUARD_POLICY];
    return strncmp(policy, "allkeys", 7) == 0 ? 2 : strncmp(policy, "volatile", 8) == 0;
}

static bool evicts_more(const struct safeguards *a, const struct safeguards *b) {
    return eviction_reach(a) > eviction_reach(b) && !has_value(a, SAFEGUARD_MAXMEMORY, "0");
}

/* Returns whether it has reported the policies. */
static bool compare_eviction(const struct pair *p, struct findings *out) {
    if (!differs(p, SAFEGUARD_POLICY) || !(evicts_more(p->own, p->other) || evicts_more(p->other, p->own)))
        return false;
    findings_add(out, p->kind, p->group,
                 "%s:%u of %s has maxmemory-policy %s, and %s:%u has %s, so one evicts keys that the other "
                 "would keep.",
                 p->server->host, p->server->port, p->group, p->own->values[SAFEGUARD_POLICY], p->model->host,
                 p->model->port, p->other->values[SAFEGUARD_POLICY]);
    findings_fix(out, "Run 'torc-ctl config set maxmemory-policy POLICY', or correct its configuration.");
    findings_fix_with_file(out, "Set the option 'maxmemory-policy'" FIX_THEN_APPLY);
    return true;
}

static bool matters(const struct pair *p, enum safeguard which) {
    if (which != SAFEGUARD_APPENDFSYNC && which != SAFEGUARD_NO_FSYNC_ON_REWRITE) return true;
    return has_value(p->own, SAFEGUARD_APPENDONLY, "yes") && has_value(p->other, SAFEGUARD_APPENDONLY, "yes");
}

static void compare_options(const struct pair *p, struct findings *out) {
    struct buf list = {0};
    bool has_named_policy = compare_eviction(p, out);
    for (enum safeguard i = 0; i < SAFEGUARD_COUNT; i++) {
        const struct safeguard_spec *spec = &safeguard_specs[i];
        if (spec->name == NULL || !differs(p, i) || !matters(p, i)) continue;
        if (i == SAFEGUARD_POLICY && has_named_policy) continue;
        if (list.len) buf_append_str(&list, "; ");
        if (spec->is_digest)
            buf_printf(&list, "%s has another value", spec->name);
        else
            buf_printf(&list, "%s is '%s', not '%s'", spec->name, p->own->values[i], p->other->values[i]);
    }
    if (list.len) {
        findings_add(out, FINDING_NOTICE, p->group, "%s:%u of %s differs from %s:%u: %s.", p->server->host,
                     p->server->port, p->group, p->model->host, p->model->port, buf_cstr(&list));
        findings_fix(out, "Unless that is intended, run 'torc-ctl config set OPTION VALUE'.");
        findings_fix_with_file(out, "Unless that is intended, set these options" FIX_THEN_APPLY);
    }
    buf_deinit(&list);
}

static void compare_users(const struct pair *p, struct findings *out) {
    if (!differs(p, SAFEGUARD_USERS)) return;
    findings_add(out, FINDING_PROBLEM, p->group, "The users of %s:%u differ from those of %s:%u.",
                 p->server->host, p->server->port, p->model->host, p->model->port);
    findings_fix(out, "Run 'torc-ctl user sync %s:%u', or correct its configuration.", p->model->host,
                 p->model->port);
    findings_fix_with_file(
        out,
        "Run 'torc-ctl apply' with the current file. If they still differ, run 'torc-ctl user sync %s:%u'.",
        p->model->host, p->model->port);
}

/* A primary without the option stamps nothing, so the data set has no moments meanwhile. */
static void compare_history(const struct pair *p, struct findings *out) {
    if (!differs(p, SAFEGUARD_HISTORY)) return;
    findings_add(out, FINDING_PROBLEM, p->group,
                 "%s:%u of %s keeps %s seconds of history, and %s:%u keeps %s.", p->server->host,
                 p->server->port, p->group, p->own->values[SAFEGUARD_HISTORY], p->model->host, p->model->port,
                 p->other->values[SAFEGUARD_HISTORY]);
    findings_fix(out, "Give all servers the same option 'history'.");
    findings_fix_with_file(out, "On every machine, put the same 'history'" FIX_THEN_APPLY);
}

static struct pair pair_of(const struct compared_group *g, unsigned member,
                           const struct compared_group *model) {
    bool may_differ = g != model && (g->is_reserved || model->is_reserved);
    return (struct pair){.group = g->name,
                         .server = &g->servers[member],
                         .model = &model->servers[0],
                         .own = g->servers[member].safeguards,
                         .other = model->servers[0].safeguards,
                         .kind = may_differ ? FINDING_NOTICE : FINDING_PROBLEM};
}

/* Replication brings the functions, and `torc-ctl verify` compares them. */
void safeguards_compare_members(const struct compared_group *g, struct findings *out) {
    for (unsigned i = 1; i < g->count; i++) {
        struct pair p = pair_of(g, i, g);
        compare_options(&p, out);
        compare_users(&p, out);
        compare_history(&p, out);
    }
}

/* --- two shards --- */

enum persistence { PERSISTS_NOTHING, PERSISTS_SNAPSHOTS, PERSISTS_WRITES };

/* The best that any member has, because a replica may persist for its primary. With `at_most`, whatever is
 * not known counts as switched on, and otherwise as switched off. */
static enum persistence persistence_of(const struct compared_group *g, bool at_most) {
    enum persistence best = PERSISTS_NOTHING;
    for (unsigned i = 0; i < g->count; i++) {
        const struct safeguards *s = g->servers[i].safeguards;
        if (s->known[SAFEGUARD_APPENDONLY] ? has_value(s, SAFEGUARD_APPENDONLY, "yes") : at_most)
            return PERSISTS_WRITES;
        if (s->known[SAFEGUARD_SAVE] ? !has_value(s, SAFEGUARD_SAVE, "") : at_most) best = PERSISTS_SNAPSHOTS;
    }
    return best;
}

static void report_weaker_persistence(const struct pair *p, const struct compared_group *weak,
                                      const struct compared_group *strong, struct findings *out) {
    enum persistence level = persistence_of(strong, false);
    if (persistence_of(weak, true) >= level) return;
    findings_add(out, p->kind, p->group,
                 "No member of %s %s, unlike %s, so a restart of its servers loses more keys.", weak->name,
                 level == PERSISTS_WRITES ? "has an append-only file" : "saves snapshots", strong->name);
    findings_fix(out, "Run 'torc-ctl config set %s', or give all shards the same configuration.",
                 level == PERSISTS_WRITES ? "appendonly yes" : "save POINTS");
    findings_fix_with_file(out, "Set the option '%s'" FIX_THEN_APPLY,
                           level == PERSISTS_WRITES ? "appendonly: yes" : "save");
}

static void compare_functions(const struct pair *p, bool is_joining, struct findings *out) {
    if (!differs(p, SAFEGUARD_LIBRARY_COUNT) && !differs(p, SAFEGUARD_LIBRARIES)) return;
    if (is_joining && has_value(p->own, SAFEGUARD_LIBRARY_COUNT, "0")) return;
    /* An older release keeps its libraries when it gets its first slots. */
    bool get_replaced = is_joining && p->own->known[SAFEGUARD_LIBRARIES];
    findings_add(out, get_replaced ? FINDING_NOTICE : p->kind, p->group,
                 "The function libraries of %s:%u of %s differ from those of %s:%u.", p->server->host,
                 p->server->port, p->group, p->model->host, p->model->port);
    if (is_joining)
        findings_fix(out, get_replaced ? "The move replaces them." : "Run 'FUNCTION FLUSH' on it.");
    else
        findings_fix(out, "Compare 'FUNCTION LIST WITHCODE' on both, and run 'FUNCTION LOAD REPLACE' or "
                          "'FUNCTION DELETE' on the one that is wrong.");
}

void safeguards_compare_shards(const struct compared_group *g, const struct compared_group *model,
                               struct findings *out) {
    struct pair p = pair_of(g, 0, model);
    report_weaker_persistence(&p, g, model, out);
    report_weaker_persistence(&p, model, g, out);
    compare_options(&p, out);
    compare_users(&p, out);
    compare_history(&p, out);
    compare_functions(&p, g->is_joining, out);
}
