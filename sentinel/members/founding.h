/* How sentinels find each other, though no file names them: through the primary that they all watch.
 *
 *      a Torc:  GUARD FOUND <our first record> ─► ours: we begin a deployment ─► others join us
 *                                              └► another's: we join that
 *      a Redis keeps nothing for us: all say hello there for a while, then the lowest id begins
 *
 * Hellos go on afterwards, so that those who come later, or moved, are found. */
#ifndef TORC_SENTINEL_FOUNDING_H
#define TORC_SENTINEL_FOUNDING_H

#include "sentinel/members/roster.h"
#include "sentinel/peers/peers.h"

struct founding {
    struct roster *roster;
    struct peers *peers;
    struct controller *controller;
    struct logger *log;
    int64_t said_us;    /* our last hello */
    int64_t reached_us; /* a Redis that is primary answered then, 0: none yet */
    int64_t told_us;    /* why we are no member, in the log */
    int64_t missed_us;  /* since when only primaries of later groups answer */
    bool joins;
};

void founding_init(struct founding *f, struct roster *roster, struct peers *peers,
                   struct controller *controller, struct logger *log);
void founding_up(struct founding *f, struct server *s);
void founding_heard(struct founding *f, struct server *s, struct slice hello);
void founding_tend(struct founding *f);

#endif
