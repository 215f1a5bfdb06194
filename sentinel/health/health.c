/* The lists of checks, and the check that there is anything to monitor. */
#include "sentinel/health/health.h"
#include "common/record/applied.h"

#define PROOF_US 3000000 /* how long a probe round counts */

static void check_record(const struct health *h, struct findings *out) {
    if (h->record->group_count || h->monitored->settings->count) return;
    findings_add(out, FINDING_NO_FAILOVER, NULL, "This sentinel monitors no group.");
    findings_fix(out, "With a deployment file, run 'torc-ctl up' on every machine. Under Helm, see the log "
                      "of the chart's job. Otherwise run 'torc-ctl create'. "
                      "If the sentinels have lost their state, run 'torc-ctl recover'.");
}

static void check_withdrawal(const struct health *h, const struct record_group *g, struct findings *out) {
    const struct record_member *primary = record_primary(g);
    if (settings_find_visible(h->monitored->settings, slice_of(g->name))) return;
    findings_add(out, FINDING_PROBLEM, g->name,
                 "This sentinel hides %s from its clients, because of SENTINEL REMOVE.", g->name);
    findings_fix(out, "Send it 'SENTINEL MONITOR %s %s %u %lld', or run 'torc-ctl remove %s'.", g->name,
                 primary->host, primary->port, (long long)record_setting_number(g, "quorum", 1), g->name);
    findings_fix_with_file(out, "Send it 'SENTINEL MONITOR %s %s %u %lld'.", g->name, primary->host,
                           primary->port, (long long)record_setting_number(g, "quorum", 1));
}

static health_deployment_check *const deployment_checks[] = {
    check_record,  check_slot_owners,     check_plan,          check_operations,       check_voters,
    check_standby, check_sentinel_logins, check_shard_backups, check_shard_safeguards, check_losses,
    check_sites,   check_pin_homes,       check_spread,        check_machines,         check_shard_history,
};

static health_group_check *const group_checks[] = {
    check_withdrawal,   check_primary,    check_replicas,      check_group_slots,
    check_quorum,       check_elections,  check_shared,        check_member_logins,
    check_transactions, check_copies,     check_group_backups, check_member_safeguards,
    check_wanted_pin,   check_other_zone, check_home,          check_group_history,
};

struct health health_of(const struct monitored *monitored, const struct peers *peers) {
    return (struct health){.controller = monitored->controller,
                           .record = controller_record(monitored->controller),
                           .monitored = monitored,
                           .peers = peers,
                           .now_us = watch_now_us(&monitored->watch),
                           .since_us = watch_now_us(&monitored->watch) - PROOF_US};
}

void health_check_deployment(const struct health *h, struct findings *out) {
    out->has_file = applied_text(h->record).len > 0;
    for (size_t i = 0; i < sizeof(deployment_checks) / sizeof(deployment_checks[0]); i++)
        deployment_checks[i](h, out);
}

void health_check_group(const struct health *h, const struct group_settings *g, struct findings *out) {
    const struct record_group *recorded = record_group(h->record, slice_of(g->name));
    out->has_file = applied_text(h->record).len > 0;
    if (recorded == NULL) {
        check_unrecorded(h, g, out);
        return;
    }
    for (size_t i = 0; i < sizeof(group_checks) / sizeof(group_checks[0]); i++)
        group_checks[i](h, recorded, out);
}

void health_check_all(const struct health *h, struct findings *out) {
    LIST_FOR(at, next, &h->monitored->settings->groups)
    health_check_group(h, LIST_OWNER(at, struct group_settings, link), out);
    health_check_deployment(h, out);
}
