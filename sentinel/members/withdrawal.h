/* SENTINEL REMOVE, which concerns only the sentinel that receives it.
 *
 *      GROUP_WATCHED ─ REMOVE ─► GROUP_WITHDRAWN ─ MONITOR ─► GROUP_RESUMED ─► GROUP_WATCHED
 *
 * A sentinel that has withdrawn from a group hides it from its clients and its configuration file. It stays a
 * voter and keeps renewing the primary's lease, so the other sentinels lose nothing. It also adds its id to
 * the group's `removed-by` setting in the record, and the last sentinel to do so removes the group.
 *
 * Kubernetes operators send REMOVE, MONITOR and SET to each sentinel in turn. If MONITOR names a server of
 * the group, the group carries on undisturbed. If it names another primary, the sentinel stays in
 * `removed-by`. The group is thus removed when all sentinels have been told, and is then discovered at the
 * new address. */
#ifndef TORC_SENTINEL_WITHDRAWAL_H
#define TORC_SENTINEL_WITHDRAWAL_H

#include "sentinel/members/monitored.h"

/* SENTINEL REMOVE for a group that is in the record. */
void withdrawal_begin(struct monitored *mon, struct group_settings *g);
/* SENTINEL MONITOR for a group from which this sentinel has withdrawn. */
void withdrawal_end(struct monitored *mon, struct group_settings *g, struct slice host, uint16_t port);
/* Brings `removed-by` up to date. Call it every second. */
void withdrawal_tick(struct monitored *mon);

#endif
