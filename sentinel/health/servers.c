/* Checks that a group's primary serves clients, and that enough replicas could take over. A server about
 * which nothing is known counts as failed. */
#include "common/base/num.h"
#include "common/health/disk.h"
#include "common/health/refusals.h"
#include "common/resp/resp_reply.h"
#include "common/sites/zones.h"
#include "sentinel/health/health.h"
#include "sentinel/members/first_start.h"
#include "sentinel/members/recovery.h"
#include <stdio.h>

#define LONG_TURN_MS  1000
#define HELD_PING_MS  2000
#define FAILOVER_MS   5000 /* after the primary counts as down; a longer failover needs the operator */
#define SILENT_LINK_S 3    /* a replica acknowledges every second */
#define SILENT_MS     900  /* less than the time for which SENTINEL HEALTH waits for a server */

/* A server, and how findings name it. */
struct subject {
    const struct server *s; /* may be NULL */
    const char *group;
    char at[LOOKUP_HOST_MAX + 8];
    char title[LOOKUP_HOST_MAX + GROUP_NAME_MAX + 40]; /* starts a sentence */
};

static struct subject subject_of(const struct server *s, const char *group, const char *host, uint16_t port,
                                 bool primary) {
    struct subject x = {.s = s, .group = group};
    snprintf(x.at, sizeof(x.at), "%s:%u", host, port);
    if (primary)
        snprintf(x.title, sizeof(x.title), "The primary of %s, %s,", group, x.at);
    else
        snprintf(x.title, sizeof(x.title), "The replica %s of %s", x.at, group);
    return x;
}

static const char *plural(unsigned count) {
    return count == 1 ? "" : "s";
}

/* Another process than the recorded one runs at the primary's address, and it has no record. */
static bool is_wiped_primary(const struct server *s, const struct record *r) {
    const struct record_group *g = record_group(r, slice_of(s->group->name));
    return g && strcmp(g->primary, s->id) == 0 && g->run[0] && s->beat_us && s->beat.version == 0 &&
           strcmp(g->run, s->beat.run) != 0;
}

static int64_t disk_wait_ms(const struct server *s) {
    return s && s->beat_us ? s->beat.disk_wait_ms : 0;
}

const char *health_member_condition(const struct server *s, const struct record *r) {
    if (server_rejects_login(s)) return "rejects the sentinel's login";
    if (!server_is_up(s) || s->id[0] == '\0') return NULL;
    if (server_is_foreign(s, r->deployment)) return "belongs to another deployment";
    if (!server_is_member(s) || is_wiped_primary(s, r)) return "is running, but has lost its data";
    if (disk_wait_ms(s) >= DISK_HANGS_MS) return "has a disk that hangs";
    return s->disk_fails ? "cannot save its data" : NULL;
}

/* Ends a sentence about a member for which `answers` is false. */
static const char *absence(const struct health *h, const struct server *s) {
    const char *condition = s ? health_member_condition(s, h->record) : NULL;
    return condition ? condition : "does not answer";
}

/* --- any member. Each function returns true if it has found a problem --- */

static bool report_login(const struct subject *x, enum finding_kind kind, struct findings *out) {
    if (x->s == NULL || !server_rejects_login(x->s)) return false;
    findings_add(out, kind, x->group, "%s %s", x->title,
                 x->s->group->login.password ? "rejects the sentinel's login: the user or password is wrong."
                                             : "requires a password, and the sentinel has none.");
    findings_fix(out,
                 "Run 'SENTINEL SET %s auth-pass PASSWORD' on each sentinel, and set auth-user if needed.",
                 x->group);
    return true;
}

static bool report_rights(const struct subject *x, enum finding_kind kind, struct findings *out) {
    const struct server *s = x->s;
    if (s == NULL) return false;
    const char *errors[] = {s->ping_error, s->info_error, s->guard_error};
    for (size_t i = 0; i < sizeof(errors) / sizeof(errors[0]); i++) {
        if (!error_is(slice_of(errors[i]), ERROR_NOPERM)) continue;
        findings_add(out, kind, x->group, "%s denies the sentinel a command that a failover needs: %s.",
                     x->title, errors[i]);
        findings_fix(out, "Run 'ACL SETUSER %s +guard +ping +info' on it.",
                     s->group->login.user ? s->group->login.user : "default");
        return true;
    }
    return false;
}

static bool report_hung_disk(const struct subject *x, enum finding_kind kind, struct findings *out) {
    return x->s &&
           disk_find_hang(disk_wait_ms(x->s), buf_slice(&x->s->info.text), kind, x->title, x->group, out);
}

static bool report_disk(const struct subject *x, enum finding_kind kind, struct findings *out) {
    bool misconf = error_is(slice_of(x->s->ping_error), ERROR_MISCONF);
    if (!misconf && x->s->guard_error[0] == '\0') return false;
    if (misconf)
        findings_add(out, kind, x->group, "%s rejects writes, because it cannot save its data.", x->title);
    else
        findings_add(out, kind == FINDING_PROBLEM ? kind : FINDING_NO_FAILOVER, x->group,
                     "%s cannot write its state file, so it cannot take part in a failover: %s.", x->title,
                     x->s->guard_error);
    struct slice damaged = server_info_field(&x->s->info, "disk_damaged_keys");
    bool folder_fails =
        x->s->guard_error[0] || slice_is(server_info_field(&x->s->info, "aof_last_write_status"), "err");
    if (!folder_fails && damaged.len && !slice_is(damaged, "0")) {
        findings_fix(
            out,
            "Its snapshots fail while it has damaged keys. Deal with those first, and run BGSAVE on it.");
        return true;
    }
    findings_fix(out, "Make its folder writable (chmod, df, mount -o remount,rw), or run 'CONFIG SET dir "
                      "PATH' on it. " FIX_FULL_DISK);
    findings_fix_with_file(out, "Make its folder writable (chmod, df, mount -o remount,rw). " FIX_FULL_DISK);
    return true;
}

static bool answers(const struct health *h, const struct server *s) {
    if (s == NULL || !server_is_up(s) || !server_is_member(s) || s->info.role == ROLE_UNKNOWN) return false;
    if (s->kind == SERVER_TORC && s->beat_us == 0) return false;
    return controller_last_heard_us(h->controller, s->id) && !controller_is_sdown(h->controller, s->id);
}

static void note_unmanaged_boot(const struct subject *x, struct findings *out) {
    if (!slice_is(server_info_field(&x->s->info, "sentinel_managed"), "0")) return;
    findings_add(
        out, FINDING_NOTICE, x->group,
        "%s lacks 'sentinel-managed yes', so it would serve clients if it restarted with an empty folder.",
        x->title);
    findings_fix(out,
                 "Run 'CONFIG SET sentinel-managed yes' and 'CONFIG REWRITE' on it, or add the option to its "
                 "command line.");
}

/* Other findings cover a load, a sync and the link. `primary` may be NULL. */
static void report_takeover(const struct subject *x, const struct server *primary, struct findings *out) {
    const struct takeover *t = &x->s->info.takeover;
    enum takeover_obstacle o = primary ? takeover_from(t, &primary->info.takeover) : t->obstacle;
    if (!takeover_is_only_in_info(o)) return;
    if (o == TAKEOVER_INDEXES)
        findings_add(out, FINDING_INDEXING, x->group, "%s %s.", x->title, t->text);
    else
        findings_add(out, FINDING_PROBLEM, x->group, "%s %s, so it is not ready to take over.", x->title,
                     t->text);
    findings_fix(out, "%s", takeover_fix(o));
    if (o == TAKEOVER_MEMORY)
        findings_fix_with_file(out, "Delete keys, or give all servers the same limit: set the option "
                                    "'maxmemory' in place of 'memory'" FIX_THEN_APPLY);
}

/* --- the primary --- */

/* Whether the group waits for a failover, or for its restarted primary to be confirmed. */
static bool primary_is_lost(const struct health *h, const struct record_group *g) {
    return !answers(h, monitored_find(h->monitored, g->primary)) ||
           controller_observed_state(h->controller, g->primary)->state == MEMBER_FENCED;
}

static bool is_running(const struct health *h, const struct server *s) {
    return s && (answers(h, s) || health_member_condition(s, h->record));
}

static bool primary_may_be_alone(const struct health *h, const struct record_group *g) {
    const struct observed_state *o = controller_observed_state(h->controller, g->primary);
    return (o->guarded || o->run[0] == '\0') && record_primary_may_be_alone(g, o->version);
}

/* A server that is down or loading may have data. */
static bool main_site_is_empty(const struct health *h, const struct record_group *g) {
    for (const struct record_member *m = g->members; m < g->members + g->member_count; m++) {
        const struct server *s = monitored_find(h->monitored, m->id);
        if (m->standby) continue;
        if (!is_running(h, s) || !slice_is(server_info_field(&s->info, "loading"), "0")) return false;
    }
    return health_only_standby_has_data(h, g);
}

/* The primary has only just failed or restarted, all replicas answer, and one of them can take over. */
static bool failover_is_expected(const struct health *h, const struct record_group *g) {
    const struct server *primary = monitored_find(h->monitored, g->primary);
    bool has_candidate = false;
    if (primary == NULL || primary_may_be_alone(h, g)) return false;
    for (const struct record_member *m = g->members; m < g->members + g->member_count; m++) {
        if (m == record_primary(g) || m->standby) continue;
        if (!answers(h, monitored_find(h->monitored, m->id))) return false;
        const struct observed_state *o = controller_observed_state(h->controller, m->id);
        has_candidate |= o->priority && (!o->guarded || o->state == MEMBER_FOLLOWING);
    }
    int64_t lost_us =
        is_running(h, primary) ? primary->connect_us : controller_last_heard_us(h->controller, g->primary);
    return has_candidate &&
           (h->now_us - lost_us) / 1000 < settings_down_after_ms(primary->group) + FAILOVER_MS;
}

/* If all members are missing, returns a primary that has no record and runs under a host name from the
 * configuration. Otherwise returns NULL. */
static const struct server *named_newcomer(const struct health *h, const struct record_group *g) {
    const struct group_settings *settings = settings_find(h->monitored->settings, slice_of(g->name));
    const struct server *found = NULL;
    LIST_EACH(const struct server, s, &settings->servers, group_link) {
        if (s->id[0] && !server_is_missing(s)) return NULL;
        if (s->id[0] == '\0' && server_is_up(s) && lookup_is_name(s->host) && s->kind == SERVER_TORC &&
            s->info.role == ROLE_PRIMARY && server_info_field(&s->info, "guard_group").len == 0)
            found = s;
    }
    return found;
}

/* A forced failover needs a member, and an empty server at a new address is not a member. */
static bool advise_on_newcomer(const struct health *h, const struct record_group *g, struct findings *out) {
    const struct server *s = g->slots || out->has_file ? NULL : named_newcomer(h, g);
    if (s == NULL) return false;
    findings_fix(out,
                 "%s:%u runs without the files of a member. Start the group's servers with their files. To "
                 "give up their data instead, run 'torc-ctl remove %s' and then 'torc-ctl create %s=%s:%u'.",
                 s->host, s->port, g->name, g->name, s->host, s->port);
    return true;
}

/* The harmless fix comes first. No other finding offers one that can lose writes while the group waits. */
static void advise_on_lost_primary(const struct health *h, const struct record_group *g,
                                   struct findings *out) {
    if (main_site_is_empty(h, g)) {
        findings_fix(
            out,
            "Its servers at the main site are empty, so waiting does not help. Run 'torc-ctl failover %s "
            "--force' to continue with the standby's copy, which may lack the latest writes.",
            g->name);
        return;
    }
    if (advise_on_newcomer(h, g, out)) return;
    if (failover_is_expected(h, g)) {
        findings_fix(out, "A replica should take over by itself. Run 'torc-ctl check' again in a moment.");
        return;
    }
    struct buf fix = {0};
    for (unsigned i = 0; i < g->member_count; i++) {
        const struct record_member *m = &g->members[i];
        if (is_running(h, monitored_find(h->monitored, m->id))) continue;
        const char *start = out->has_file ? "Run 'torc-ctl up' on the machines of the missing servers: "
                                          : "Start the missing servers with their files: ";
        buf_printf(&fix, "%s%s:%u", fix.len ? ", " : start, m->host, m->port);
    }
    buf_append_str(&fix, fix.len ? ". " : "All its servers are running, so wait a moment. ");
    if (primary_may_be_alone(h, g))
        buf_append_str(&fix,
                       "The primary has not learned of its first replica, so it may still serve clients "
                       "without a lease. Make sure that it is stopped.");
    else if (record_fence_quorum(g))
        buf_printf(
            &fix,
            "A failover needs complete data on %u of the replicas, or all members back with their files.",
            record_fence_quorum(g));
    else
        buf_append_str(&fix,
                       "A server that has lost its data is promoted only when all the others are back.");
    findings_fix(out, "%s As a last resort, run 'torc-ctl failover %s --force', which may lose writes.",
                 buf_cstr(&fix), g->name);
    buf_deinit(&fix);
}

static bool report_busy(const struct subject *x, enum finding_kind kind, struct findings *out) {
    const struct server *s = x->s;
    if (error_is(slice_of(s->ping_error), ERROR_BUSY)) {
        findings_add(out, kind, x->group,
                     "%s runs a script that does not end, and answers clients with BUSY.", x->title);
        findings_fix(out,
                     "Run 'SCRIPT KILL' or 'FUNCTION KILL' on it. If the script has written, run 'SHUTDOWN "
                     "NOSAVE' on it and start it again.");
        return true;
    }
    if (s->beat_us == 0 || s->beat.turn_ms < LONG_TURN_MS) return false;
    findings_add(out, kind, x->group, "%s has been busy with one command for %lld ms.", x->title,
                 (long long)s->beat.turn_ms);
    findings_fix(out, "Wait, and see 'SLOWLOG GET' on it. If the command does not end, kill the process.");
    return true;
}

static bool is_in_role(const struct record_group *g, const struct observed_state *o) {
    return o->guarded ? o->state == MEMBER_LEADING && o->epoch == g->epoch : !o->is_replica;
}

/* A check asks for a new INFO, so that shows another sentinel's fence before the next heartbeat does. */
static bool knows_later_epoch(const struct record_group *g, const struct server *s) {
    struct slice text = server_info_field(&s->info, "guard_epoch");
    uint64_t epoch;
    return text.len && num_parse_uint64(text.ptr, text.len, &epoch) && epoch > g->epoch;
}

static void report_service(const struct health *h, const struct record_group *g, const struct subject *x,
                           struct findings *out) {
    const struct observed_state *o = controller_observed_state(h->controller, g->primary);
    int64_t silent_ms = (h->now_us - controller_last_heard_us(h->controller, g->primary)) / 1000;
    int64_t held_ms = x->s->asked_us ? (h->now_us - x->s->asked_us) / 1000 : 0;
    if (o->state == MEMBER_FENCED) {
        findings_add(out, FINDING_NOT_SERVING, g->name, "%s has restarted, and is not confirmed yet.",
                     x->title);
        advise_on_lost_primary(h, g, out);
    } else if (report_busy(x, FINDING_NOT_SERVING, out) || report_disk(x, FINDING_NOT_SERVING, out)) {
        return;
    } else if (!is_in_role(g, o) || knows_later_epoch(g, x->s) ||
               controller_in_failover(h->controller, g->name)) {
        findings_add(out, FINDING_NOT_SERVING, g->name,
                     "%s is changing its primary, or has not started it yet.", g->name);
        findings_fix(out, "Run 'torc-ctl check' again in a moment. If this lasts, see the log of %s.", x->at);
    } else if (o->guarded && silent_ms >= SILENT_MS) { /* not down yet, by a long down-after-milliseconds */
        findings_add(out, FINDING_NOT_SERVING, g->name, "%s has sent no heartbeat for %lld ms.", x->title,
                     (long long)silent_ms);
        findings_fix(out, "Run 'torc-ctl check' again in a moment. If this lasts, see the log of %s.", x->at);
    } else if (x->s->ping_error[0]) {
        findings_add(out, FINDING_NOT_SERVING, g->name, "%s answers PING with: %s.", x->title,
                     x->s->ping_error);
        findings_fix(out, "See its log. 'torc-ctl failover %s' moves its role to a replica.", g->name);
    } else if (x->s->info.parsed_us >= h->since_us &&
               slice_is(server_info_field(&x->s->info, "guard_lease"), "expired")) {
        findings_add(out, FINDING_NOT_SERVING, g->name, "%s holds all commands: its lease has expired.",
                     x->title);
        findings_fix(out, "Run 'torc-ctl check' again in a moment. If this lasts, see the log of %s.", x->at);
    } else if (held_ms >= HELD_PING_MS) { /* its heartbeats go on, so no failover follows */
        findings_add(out, FINDING_NOT_SERVING, g->name,
                     "%s holds all commands: it has not answered PING for %lld ms.", x->title,
                     (long long)held_ms);
        findings_fix(out,
                     "Wait if CLIENT PAUSE holds it. Otherwise see its log, or kill it to cause a failover.");
    } else {
        refusals_find(buf_slice(&x->s->info.text), x->title, g->name, out);
    }
}

void check_primary(const struct health *h, const struct record_group *g, struct findings *out) {
    const struct record_member *m = record_primary(g);
    struct subject x = subject_of(monitored_find(h->monitored, m->id), g->name, m->host, m->port, true);
    if (report_login(&x, FINDING_NO_FAILOVER, out) || report_rights(&x, FINDING_NO_FAILOVER, out)) return;
    if (!main_site_is_empty(h, g) && health_report_hold(h, g, out)) return;
    if (report_hung_disk(&x, FINDING_NOT_SERVING, out)) return;
    if (answers(h, x.s)) {
        report_service(h, g, &x, out);
        report_takeover(&x, NULL, out);
        note_unmanaged_boot(&x, out);
    } else if (x.s == NULL || !server_is_up(x.s) || !report_disk(&x, FINDING_NOT_SERVING, out)) {
        findings_add(out, FINDING_NOT_SERVING, g->name, "%s %s.", x.title, absence(h, x.s));
        advise_on_lost_primary(h, g, out);
    }
}

static bool report_held_start(const struct subject *x, struct findings *out) {
    struct buf why = {0};
    bool held = x->s && server_is_up(x->s) && first_start_is_held(x->s, &why);
    if (held) {
        findings_add(out, FINDING_NOT_SERVING, x->group, "%s is not started as a new group. %s", x->group,
                     buf_cstr(&why));
        findings_fix(out, "If the group has existed, start its other servers and run 'torc-ctl recover "
                          "HOST:PORT' with one of them. If only a standby site has its data, run 'torc-ctl "
                          "takeover SITE'. If it is new, run 'torc-ctl create'.");
    }
    buf_deinit(&why);
    return held;
}

void check_unrecorded(const struct health *h, const struct group_settings *g, struct findings *out) {
    struct subject x = subject_of(monitored_primary(h->monitored, g), g->name, g->host, g->port, true);
    if (report_login(&x, FINDING_NO_FAILOVER, out) || report_rights(&x, FINDING_NO_FAILOVER, out)) return;
    if (report_held_start(&x, out)) return;
    const struct buf *obstacle = &h->monitored->rebuild_obstacle;
    if (obstacle->len && !controller_has_register(h->controller)) {
        findings_add(out, FINDING_NO_FAILOVER, g->name, "This sentinel has no record of %s. %.*s", g->name,
                     (int)obstacle->len, obstacle->ptr);
        findings_fix(out, RECOVERY_ADVICE);
        return;
    }
    if (x.s && server_is_up(x.s)) {
        findings_add(out, FINDING_NO_FAILOVER, g->name, "This sentinel has no record of %s.", g->name);
        findings_fix(
            out,
            "If this lasts, see its log, and run 'torc-ctl recover' if the sentinels have lost their state.");
        return;
    }
    findings_add(out, FINDING_NOT_SERVING, g->name,
                 "%s does not answer, and this sentinel has no record of the group.", x.title);
    findings_fix(out, "Start it. If it is permanently lost, run 'torc-ctl recover HOST:PORT ...' with the "
                      "addresses of the group's other servers.");
}

/* --- the replicas --- */

static bool report_link(const struct health *h, const struct record_group *g, const struct record_member *m,
                        const struct subject *x, struct findings *out) {
    const struct observed_state *o = controller_observed_state(h->controller, m->id);
    bool caught_up = o->state == MEMBER_FOLLOWING && !m->away && (!o->guarded || o->epoch == g->epoch);
    if (caught_up && x->s->info.link_up) return false;
    if (slice_is(server_info_field(&x->s->info, "master_link_login"), "rejected")) {
        findings_add(out, FINDING_PROBLEM, g->name,
                     "%s cannot log in to its primary: its masterauth password is wrong or missing.",
                     x->title);
        findings_fix(out, "Run 'CONFIG SET masterauth PASSWORD' on it, and set masteruser if needed.");
    } else if (primary_is_lost(h, g)) {
        return true; /* the primary's finding explains it */
    } else if (slice_is(server_info_field(&x->s->info, "master_refused_empty"), "1")) {
        findings_add(out, FINDING_PROBLEM, g->name,
                     "%s keeps its data and does not follow its primary, which was empty.", x->title);
        findings_fix(out,
                     "Make sure that you have a copy, such as its discarded-*.rdb file. Then run 'torc-ctl "
                     "remove %s %s' and 'torc-ctl add %s %s', which replaces its data with the primary's.",
                     g->name, x->at, g->name, x->at);
    } else if (x->s->info.link_up || x->s->info.syncs) {
        findings_add(out, FINDING_PROBLEM, g->name, "%s has not caught up with its primary yet.", x->title);
        findings_fix(out, "Wait; 'INFO replication' on it shows the progress.");
    } else {
        findings_add(out, FINDING_PROBLEM, g->name, "%s is not connected to its primary.", x->title);
        findings_fix(out, "See its log and 'INFO replication' on it.");
    }
    return true;
}

/* A link that drops packets looks connected on both sides until repl-timeout. */
static bool report_silent_link(const struct health *h, const struct record_group *g,
                               const struct record_member *m, const struct subject *x, struct findings *out) {
    if (primary_is_lost(h, g)) return false;
    const struct server *primary = monitored_find(h->monitored, g->primary);
    int64_t lag_s = server_info_replica_lag_s(&primary->info, m->host, m->port);
    if (lag_s < SILENT_LINK_S) return false;
    findings_add(out, FINDING_PROBLEM, g->name, "%s has acknowledged nothing to its primary for %lld s.",
                 x->title, (long long)lag_s);
    findings_fix(out, "Check the network between the two, for example with 'redis-cli -h HOST PING'.");
    return true;
}

/* Returns whether the replica works. */
static bool check_replica(const struct health *h, const struct record_group *g, const struct record_member *m,
                          struct findings *out) {
    struct subject x = subject_of(monitored_find(h->monitored, m->id), g->name, m->host, m->port, false);
    if (report_login(&x, FINDING_PROBLEM, out) || report_rights(&x, FINDING_PROBLEM, out)) return false;
    if (x.s && server_is_up(x.s) && server_is_foreign(x.s, h->record->deployment)) {
        findings_add(out, FINDING_PROBLEM, g->name, "%s belongs to another deployment.", x.title);
        findings_fix(out,
                     "Run 'torc-ctl remove %s %s', and see 'Two deployments' in docs/operations/failures.md.",
                     g->name, x.at);
        return false;
    }
    if (report_hung_disk(&x, FINDING_PROBLEM, out)) return false;
    if (!answers(h, x.s)) {
        findings_add(out, FINDING_PROBLEM, g->name, "%s %s.", x.title, absence(h, x.s));
        if (is_running(h, x.s))
            findings_fix(out, "If this lasts, see its log and 'INFO replication' on it.");
        else if (out->has_file)
            findings_fix(out, FIX_START_ON_HOST, m->host);
        else if (primary_is_lost(h, g))
            findings_fix(out, "Start it.");
        else
            findings_fix(out, "Start it. If it is permanently lost, run 'torc-ctl remove %s %s'.", g->name,
                         x.at);
        return false;
    }
    note_unmanaged_boot(&x, out);
    report_takeover(&x, monitored_find(h->monitored, g->primary), out);
    return !report_busy(&x, FINDING_PROBLEM, out) && !report_disk(&x, FINDING_PROBLEM, out) &&
           !report_link(h, g, m, &x, out) && !report_silent_link(h, g, m, &x, out);
}

/* A replica acknowledges writes from memory, so it goes on with that while its disk hangs or fails. */
static bool acknowledges_despite_disk(const struct health *h, const struct record_group *g,
                                      const struct record_member *m) {
    const struct server *s = monitored_find(h->monitored, m->id);
    if (s == NULL || !server_is_up(s) || (disk_wait_ms(s) < DISK_HANGS_MS && !s->disk_fails)) return false;
    const struct observed_state *o = controller_observed_state(h->controller, m->id);
    return !primary_is_lost(h, g) && record_ack_counts(g, m) && o->state == MEMBER_FOLLOWING &&
           o->epoch == g->epoch;
}

void check_replicas(const struct health *h, const struct record_group *g, struct findings *out) {
    unsigned working = 0, without_disk = 0, counted = 0, willing = 0, quorum = record_fence_quorum(g);
    for (unsigned i = 0; i < g->member_count; i++) {
        const struct record_member *m = &g->members[i];
        if (m == record_primary(g)) continue;
        bool works = check_replica(h, g, m, out);
        without_disk += !works && acknowledges_despite_disk(h, g, m);
        if (!works || m->standby) continue;
        working++;
        counted += record_ack_counts(g, m);
        willing += monitored_find(h->monitored, m->id)->info.priority != 0;
    }
    /* Without a primary no replica is linked, and fewer acks or another replica would not end the wait. */
    if (primary_is_lost(h, g) && working < record_active_replicas(g)) return;
    if (record_acks(g) > working + without_disk) {
        findings_add(out, FINDING_NOT_SERVING, g->name,
                     "%s takes no writes: each write needs %u replica%s, and it has %u in working order.",
                     g->name, record_acks(g), plural(record_acks(g)), working);
        findings_fix(out,
                     "Bring its replicas back. As a last resort, run 'torc-ctl acks %s %u', which protects "
                     "writes less.",
                     g->name, working);
        findings_fix_with_file(
            out,
            "Run 'torc-ctl up' on the machines of its replicas. As a last resort, 'torc-ctl acks %s %u' "
            "protects writes less, until the deployment file is applied again.",
            g->name, working);
    } else if (working && record_acks(g) == working + without_disk) {
        findings_add(
            out, FINDING_NOTICE, g->name,
            "%s has no spare replica: each write needs %u replica%s, so writes stop if any server fails.",
            g->name, record_acks(g), plural(record_acks(g)));
        if (working == record_active_replicas(g)) {
            findings_fix(out, "Start another server and run 'torc-ctl add %s HOST:PORT'.", g->name);
            findings_fix_with_file(out, "Raise 'replicas'" FIX_THEN_UP_AND_APPLY);
        }
    }
    if (working == 0) {
        findings_add(out, FINDING_NO_FAILOVER, g->name,
                     "%s has no replica%s: if its primary fails, no failover is possible.", g->name,
                     record_active_replicas(g) ? " that works"
                     : g->member_count > 1     ? " at the main site"
                                               : "");
        findings_fix(out, "%s a server and run 'torc-ctl add %s HOST:PORT'.",
                     record_active_replicas(g) ? "Bring its replicas back, or start" : "Start", g->name);
        findings_fix_with_file(out, "%s",
                               record_active_replicas(g) ? "Mend the problems of its replicas."
                                                         : "Raise 'replicas'" FIX_THEN_UP_AND_APPLY);
    } else if (working < quorum && !(zones_are_proven(g) && counted >= zones_fence_quorum(g))) {
        findings_add(out, FINDING_NO_FAILOVER, g->name, "A failover of %s needs %u replicas, and only %u %s.",
                     g->name, quorum, working, working == 1 ? "works" : "work");
        findings_fix(out, "Bring the others back, or drop them with 'torc-ctl remove %s HOST:PORT'.",
                     g->name);
        findings_fix_with_file(out, "Mend the problems of the others.");
    } else if (willing == 0 && quorum == 0) {
        findings_add(out, FINDING_NO_FAILOVER, g->name,
                     "No replica of %s may be promoted: all that work have replica-priority 0.", g->name);
        findings_fix(out, "Run 'CONFIG SET replica-priority 100' on one of them.");
        findings_fix_with_file(out, "Set the option 'replica-priority: 100'" FIX_THEN_APPLY);
    } else if (primary_may_be_alone(h, g)) {
        findings_add(out, FINDING_NO_FAILOVER, g->name,
                     "The primary of %s has not learned of its first replica yet.", g->name);
        findings_fix(out, "Run 'torc-ctl check' again in a moment. If this lasts, see the primary's log.");
    }
}
