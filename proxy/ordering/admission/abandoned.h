/* A client gives up, closes its connection, and goes on over another one. Its abandoned writes must not undo
 * the later ones. So a client that ends its input reserves the slots that it has yet to write, for all
 * threads:
 *
 *      old connection   EXEC . . . closes ─► reserves its slots . . . . . answered ─► ends the reservation
 *      new connection                                DEL ─► WAIT_ABANDONED . . . . . . . ─► sent
 *
 * Reservations are numbered. A command waits only for those older than itself, so it neither starves nor
 * deadlocks. A hashing pool has none. */
#ifndef TORC_PROXY_ABANDONED_H
#define TORC_PROXY_ABANDONED_H

#include "proxy/clients/client.h"

static inline bool abandoned_exist(const struct thread *t) {
    return unlikely(__atomic_load_n(&t->crew->reservation_count, __ATOMIC_ACQUIRE) != 0);
}
/* Whether the command must wait. If so, the client's WAIT_ABANDONED ends in a moment, for another try. */
bool abandoned_precede(struct client *c, const struct command_spec *spec, const struct slice *argv, int argc);

/* These note the slots of a write whose request will not show them, because it has several or is in MULTI. */
void abandoned_note_place(struct client *c, uint32_t place);
void abandoned_note_keys(struct client *c, const struct command_spec *spec, const struct slice *argv,
                         int argc);

/* For client_hooks. */
void abandoned_greet(struct client *c);
void abandoned_reserve(struct client *c);
void abandoned_leave(struct client *c);

void abandoned_tend(struct clients *clients, int64_t now_us);
void abandoned_destroy(struct crew *crew); /* after all threads have stopped */

#endif
