/* What an election at the main site needs from the standby site.
 *
 *      the main site's members                         the election waits for the standby's reports
 *      one has kept running, with complete data        not at all
 *      all have restarted, and prove their data        for a bounded time, to hear of a takeover
 *      they may have lost acknowledged writes          until all have come; if one has more, for an operator
 *
 * After a takeover the standby's members do not report. They show their generation instead, and the sentinel
 * then leaves its register (sentinel/members/recovery.h), which ends the election. */
#ifndef TORC_SENTINEL_FAILOVER_STANDBY_WAIT_H
#define TORC_SENTINEL_FAILOVER_STANDBY_WAIT_H

#include "sentinel/failover/observed_state.h"

struct failover;

/* The earliest time at which the candidate with `data` may be proposed. `has_quorum`: enough members have
 * reported complete data. Updates f->standby and f->standby_data. */
int64_t standby_wait_until_us(struct failover *f, const struct member_position *data, bool has_quorum,
                              bool is_empty);
enum standby_data failover_standby_data(const struct failover *f);

#endif
