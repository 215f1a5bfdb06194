/* The order in which the blocked clients of all threads (waiters.h) are woken. Each has a ticket, which
 * stands in the queue of each of its keys. The queues are on the first thread, and decide by the checks of
 * awaited_keys.h:
 *
 *      waiter                               first thread
 *      wait_queues_enter ─────────────────► a check finds the keys empty
 *                        ◄─── WAIT_BLOCKS ─┘
 *                        ◄─── WAIT_TRY ──── a check finds elements that are not reserved for older tickets
 *      wait_queues_found_nothing ─────────► the ticket sleeps again, in its old place
 *      wait_queues_leave ─────────────────► what was reserved for it goes to the next
 */
#ifndef TORC_PROXY_WAIT_QUEUES_H
#define TORC_PROXY_WAIT_QUEUES_H

#include "proxy/clients/client.h"
#include "proxy/features/blocking/blocking_command.h"

struct ticket;

enum wait_event {
    WAIT_BLOCKS,   /* nothing that was there when it entered is left for it; not sent after a WAIT_TRY */
    WAIT_TRY,      /* it must try, and then leave or report that it has found nothing */
    WAIT_STALLS,   /* like WAIT_TRY with all keys, because one of their shards does not serve the ticket */
    WAIT_GATHERED, /* all its keys are on one shard; repeated each second while it sleeps */
};

/* `lost_shards` has the upstream.bit of the shards that a WAIT_TRY must leave out. The first thread decides
 * that, because the waiter's thread may notice their failure later. */
typedef void wait_event_handler(struct waiter *w, enum wait_event event, uint64_t lost_shards);

/* Each thread has one, whose `handler` gets the events of its own waiters. */
struct wait_queues *wait_queues_create(struct clients *clients, wait_event_handler *handler);
void wait_queues_close(struct wait_queues *q);
void wait_queues_destroy(struct wait_queues **q);
void wait_queues_tend(struct wait_queues *q, int64_t now_us); /* called from the thread's timer */
size_t wait_queues_key_count(const struct wait_queues *q);

/* Sets *ticket, and may then call the handler with WAIT_TRY. `argv` has no `$`, and is copied. */
void wait_queues_enter(struct wait_queues *q, struct ticket **ticket, struct waiter *w, int db,
                       const struct blocking_command *command, const struct slice *argv, int argc);
/* May call the handler. */
void wait_queues_found_nothing(struct ticket *ticket);
/* The waiter gets no further events. */
void wait_queues_leave(struct ticket **ticket, bool was_served);

#endif
