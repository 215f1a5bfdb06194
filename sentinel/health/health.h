/* This sentinel's checks of the deployment, behind SENTINEL HEALTH, CKQUORUM and the status in INFO.
 *
 * A check reads what the sentinel already knows, and does no I/O. To add one, write a function with one of
 * the two signatures below and list it in health.c. */
#ifndef TORC_SENTINEL_HEALTH_H
#define TORC_SENTINEL_HEALTH_H

#include "common/health/findings.h"
#include "sentinel/members/monitored.h"
#include "sentinel/peers/peers.h"

/* What a check may read. All borrowed. */
struct health {
    const struct controller *controller;
    const struct record *record;
    const struct monitored *monitored;
    const struct peers *peers;
    int64_t now_us;   /* on the watch_now_us clock */
    int64_t since_us; /* only probe rounds that began at or after this time count */
};

typedef void health_deployment_check(const struct health *h, struct findings *out);
typedef void health_group_check(const struct health *h, const struct record_group *g, struct findings *out);

struct health health_of(const struct monitored *monitored, const struct peers *peers);
/* The findings that concern all groups, such as those about the sentinels. */
void health_check_deployment(const struct health *h, struct findings *out);
/* The findings about one monitored group, which may be missing from the record. */
void health_check_group(const struct health *h, const struct group_settings *g, struct findings *out);
/* Both of the above, for every group. */
void health_check_all(const struct health *h, struct findings *out);

/* The number of sentinels, counting this one, that have proved that they can vote. */
unsigned health_usable_voters(const struct health *h);
/* Whether a connected sentinel has yet to answer a round since h->since_us. */
bool health_awaits_voters(const struct health *h);

/* Why a member that is running cannot be used, as the rest of a sentence that begins with its name. NULL if
 * it can be used, or does not answer. */
const char *health_member_condition(const struct server *s, const struct record *r);
/* Which of this sentinel's logins are rejected, as a set of bits for controller_probe_tick; 0: none. */
unsigned health_rejected_logins(const struct monitored *monitored, const struct peers *peers);

/* The checks that health.c lists. */

/* --- voters.c --- */
health_deployment_check check_voters;
health_group_check check_quorum;

/* --- servers.c --- */
health_group_check check_primary, check_replicas;
/* For a monitored group that the record lacks. */
void check_unrecorded(const struct health *h, const struct group_settings *g, struct findings *out);

/* --- holds.c --- */
/* Returns whether it has added a finding, which then stands for the primary's. */
bool health_report_hold(const struct health *h, const struct record_group *g, struct findings *out);

/* --- logins.c --- */
health_deployment_check check_sentinel_logins;
health_group_check check_member_logins;

/* --- backups.c --- */
health_deployment_check check_shard_backups;
health_group_check check_group_backups;

/* --- history.c --- */
health_deployment_check check_shard_history;
health_group_check check_group_history;

/* verify_results.c */
health_group_check check_copies;

/* --- machines.c --- */
health_deployment_check check_machines;

/* --- operations.c --- */
health_deployment_check check_operations;

/* --- safeguards.c --- */
health_deployment_check check_shard_safeguards;
health_group_check check_member_safeguards;

/* --- shared.c --- */
health_group_check check_shared;

/* --- sites.c --- */
health_deployment_check check_sites, check_pin_homes;
health_group_check check_home;

/* --- slots.c --- */
health_deployment_check check_slot_owners, check_plan;
health_group_check check_group_slots, check_transactions, check_wanted_pin;

/* --- spread.c --- */
struct spread_plan;
health_deployment_check check_spread;
/* Initialises *p with the best plan whose handovers could begin now, with the groups in the record's order.
 * If it had to do without a member that is not ready, appends a clause about that to *obstacle. */
void health_plan_spread(const struct health *h, struct spread_plan *p, struct buf *obstacle);

/* --- zones.c --- */
health_deployment_check check_losses;
health_group_check check_other_zone;

/* --- elections.c --- */
health_group_check check_elections;

/* --- standby.c --- */
health_deployment_check check_standby;
/* Of the servers that answer. Always false at the standby site, which may be cut off. */
bool health_only_standby_has_data(const struct health *h, const struct record_group *g);

#endif
