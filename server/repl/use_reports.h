/* Makes reads at replicas count as uses at the primary, which alone evicts.
 *
 *      primary ── PING uses ──► replica: logs the keys that its clients read (common/metrics/use_log.h)
 *              ◄─ REPLCONF ACK … USED <the log> ── ten times a second
 *
 * While eviction depends on reads, the primary's periodic PING has that argument, and a plain PING ends the
 * reports. Every server ignores the argument of a PING and further words of an ACK, so neither needs a
 * feature level. In a chain, a replica adds the reports of its replicas to its own. */
#ifndef TORC_REPL_USE_REPORTS_H
#define TORC_REPL_USE_REPORTS_H

#include "common/metrics/use_log.h"
#include "server/repl/replica/uplink.h"

struct use_reports {
    struct uplink *uplink; /* borrowed, with its parts */
    struct use_log log;
    struct io_timer timer;   /* set while the log has keys */
    uint64_t sent, received; /* records */
};

void use_reports_init(struct use_reports *r, struct uplink *uplink);
void use_reports_stop(struct use_reports *r);

/* --- on a replica --- */

void use_reports_turn(struct use_reports *r);

/* --- on a primary --- */

/* Whether a replica has yet to hear that reports are wanted, or no longer. */
bool use_reports_ping_is_due(const struct use_reports *r);
/* Appends the PING to the stream. */
void use_reports_ping(struct use_reports *r);
/* Counts the uses in a replica's report. */
void use_reports_receive(struct use_reports *r, struct slice records);

#endif
