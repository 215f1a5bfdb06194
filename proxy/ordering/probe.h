/* The redirect probe: after a MOVED, one request finds the slot's new owner while the others wait.
 *
 *      1, 2, 3 ─► old owner ─► MOVED, MOVED, MOVED ─► 1 ─► new owner ─► reply ─► the map changes (publisher.h)
 *                                                     2, 3 wait ───────────────────┴─► 2, 3 ─► new owner
 *
 * Servers learn a new slot map one after another. The server that MOVED names may not know yet that it
 * owns the slot, and may learn it between two pipelined requests: it would reject the first and execute
 * the second, which reorders them. So only one request, the probe, follows the redirect, and the address
 * is trusted for other requests only after it has answered. Until all threads know the owner, a client
 * with requests in flight waits for their replies before it sends another command for that slot
 * (dispatch.c).
 *
 * The oldest request is the probe. This matters when a slot moves again while requests are being resent:
 * the old server's last MOVED, for request 4, can make 4 the probe before the new server has rejected 2
 * and 3. Then 2 takes over, and 4 waits. Age is request.serial.
 *
 * A probe that waits for a primary, and follows no MOVED, gives up its role when it enters a detour. The
 * request before it may wait without a limit, and the probe would hold up other clients for as long.
 *
 * In a deployment with one shard, all slots share one probe. */
#ifndef TORC_PROXY_PROBE_H
#define TORC_PROXY_PROBE_H

#include "proxy/clients/client.h"
#include "proxy/core/retry.h"

void probe_init(struct clients *c);
void probe_deinit(struct clients *c);

/* True while the owner of `place` is being looked for. */
bool probe_pending(const struct clients *c, uint32_t place);
bool probe_is(const struct clients *c, uint32_t place, uint64_t serial); /* this request is the probe */
/* True if the request must wait: an older one is the probe, or the probe's result is being published. */
bool probe_is_older(const struct clients *c, uint32_t place, uint64_t serial);
/* Makes the request the probe until probe_end; there must be no older probe. Called again for each MOVED.
 * `at` is where it is sent now, or "" for the owner in the map. */
void probe_begin(struct clients *c, uint32_t place, uint64_t serial, const char *at);
/* Calls `run` when the probe has ended. wait->serial must be set. */
void probe_wait(struct clients *c, uint32_t place, struct retry *wait,
                void (*run)(struct thread *t, struct retry *wait));
/* The probe was answered, by the owner (`found`) or with an error. Does nothing if another request has
 * taken over. */
void probe_end(struct clients *c, uint32_t place, uint64_t serial, bool found);
/* Proposes `at` as the owner because it answered a request that was not a probe. */
void probe_report_owner(struct clients *c, uint32_t place, const char *at);

#endif
