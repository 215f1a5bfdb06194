/* Lets torc-ctl wait for silent processes side by side, although its commands ask one process at a time.
 *
 * When one process is slow to answer, a roll call pings all known ones at once. The time for which such a
 * ping has gone unanswered counts towards the timeout of each later attempt to reach that process. So a lost
 * site costs one timeout, however many servers it has. */
#ifndef TORC_CTL_ROLL_CALL_H
#define TORC_CTL_ROLL_CALL_H

#include "common/net/tls.h"
#include "ctl/core/address.h"

struct roll_call;

struct roll_call *roll_call_create(struct io *io);
void roll_call_destroy(struct roll_call **roll);
/* Makes a process known. A repetition has no effect. */
void roll_call_add(struct roll_call *roll, struct address address);
/* Pings the known processes, unless a roll call is running. `tls` is NULL for plain connections; its strings
 * are borrowed. */
void roll_call_begin(struct roll_call *roll, const struct tls_conf *tls);
/* Runs the event loop once. Only this time counts as silence, because the loop stands still in between. */
void roll_call_turn(struct roll_call *roll);
/* For how long the process has not answered its ping, or 0. Silence with TLS says nothing about plain
 * connections. */
int64_t roll_call_silence_ms(struct roll_call *roll, const char *address, bool uses_tls);
/* From this time on the loop's clock, no wait for a process is long. 0: no deadline. */
void roll_call_set_deadline(struct roll_call *roll, int64_t deadline_us);
/* Shortens a timeout that begins now, so that it ends at the deadline, or soon if that has passed. */
int64_t roll_call_limit_ms(const struct roll_call *roll, int64_t timeout_ms);

#endif
