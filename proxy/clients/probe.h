/* Who finds the new owner of a slot, for all others that want it.
 *
 *      1, 2, 3 ─► old owner ─► MOVED, MOVED, MOVED ─► 1 ─► new owner ─► its reply ─► the map is changed (publisher.h)
 *                                                     2, 3 wait ─────────────────────────────┴─► 2, 3 ─► new owner
 *
 * Servers learn of a new map one after the other, so the one that MOVED names may not know yet that it owns
 * the slot, and learn it between two requests. Were they sent together, the first would be refused and the
 * second done. So one request leads, and the slot is unsettled until it is answered and all threads know the
 * owner; who has sent something and goes on with a key of that slot waits for its replies (dispatch.c). The
 * address that MOVED names is believed for the request that leads, and for nobody else before it was answered
 * there.
 *
 * The oldest leads. A slot may go on while those who followed are on their way: then the old server's last
 * refusal, that of 4, makes 4 lead before the new one has refused 2 and 3. These take over, and 4 follows.
 * `serial` is that of the request (request.h). */
#ifndef TORC_PROXY_PROBE_H
#define TORC_PROXY_PROBE_H

#include "proxy/clients/client.h"
#include "proxy/core/retry.h"

void probe_init(struct clients *c);
void probe_deinit(struct clients *c);

/* Somebody is on the way to the place's owner, whoever that is. */
bool probe_pending(const struct clients *c, uint32_t place);
bool probe_is(const struct clients *c, uint32_t place, uint64_t serial); /* this one */
/* An older one, so this one waits. */
bool probe_is_older(const struct clients *c, uint32_t place, uint64_t serial);
/* The caller, for whom nobody leads before, does until probe_end, and is sent to `at` now: once more with
 * each MOVED. "": to the owner that the map names. */
void probe_begin(struct clients *c, uint32_t place, uint64_t serial, const char *at);
/* `wait`, whose serial is set, runs when who leads is through. */
void probe_wait(struct clients *c, uint32_t place, struct retry *wait,
                void (*run)(struct thread *t, struct retry *wait));
/* It is answered, by the place's owner or with an error. Nothing happens if it leads no more. */
void probe_end(struct clients *c, uint32_t place, uint64_t serial, bool found);
/* The server at `at` has answered for the place, to somebody for whom nobody waited. */
void probe_report_owner(struct clients *c, uint32_t place, const char *at);

#endif
