/* Learns the positions of servers on shared connections, and holds replies back until theirs is known.
 *
 *      sent:      [position?]  GET a  GET b  position?        once for each batch
 *      received:   before       reply  reply  after ─► settle(before, after) of both
 *
 * `before` is a lower bound of the data that the commands saw, and `after` an upper bound. */
#ifndef TORC_PROXY_POSITIONS_H
#define TORC_PROXY_POSITIONS_H

#include "proxy/servers/backend.h"

/* The start of an allocation that a request owns (request.position_wait). It has no effect on private
 * connections. */
struct position_wait {
    /* Must answer and let go of the request, or send it again. Its bytes are still in the outlet of `b`.
     * Positions that the server did not tell have no stream. */
    void (*settle)(struct backend *b, struct request *r, const struct position *before,
                   const struct position *after);
    bool at_replica; /* errors and lost connections are settled too, so that resends keep their order */
    bool is_asked;   /* a question for the position follows the request */
};

/* Asks for the position. With `unless_asked`, does nothing if the next batch has a question already. */
void positions_ask(struct backend *b, bool unless_asked);
/* False for a while after the server has shown that it does not know the question. */
bool positions_are_told(const struct upstream *u);

/* --- called by backend.c, for requests with a position_wait --- */

void positions_on_send(struct backend *b, struct request *r);
/* Takes `r`, which has left the queue of `b` with its whole reply. */
void positions_on_reply(struct backend *b, struct request *r);
/* Settles all unsettled replies, because no position will come. */
void positions_on_close(struct backend *b);
/* The same for a request that has left the queue without a reply. */
void positions_on_lost(struct backend *b, struct request *r);

#endif
