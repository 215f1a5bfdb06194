/* The checks that health.c lists. */
#ifndef TORC_SENTINEL_HEALTH_CHECKS_H
#define TORC_SENTINEL_HEALTH_CHECKS_H

#include "sentinel/health/health.h"

/* --- voters.c --- */
health_deployment_check check_voters;
health_group_check check_quorum;

/* --- servers.c --- */
health_group_check check_primary, check_replicas;
/* For a monitored group that the record lacks. */
void check_unrecorded(const struct health *h, const struct group_settings *g, struct findings *out);

/* --- shared.c --- */
health_group_check check_shared;

/* --- slots.c --- */
health_deployment_check check_slot_owners;
health_group_check check_group_slots;

/* --- elections.c --- */
health_group_check check_elections;

#endif
