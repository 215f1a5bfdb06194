/* How sentinels find each other, though no file names them: through the primary that they all watch.
 *
 *      a Torc:  GUARD FOUND <our first record> ─► ours: we begin a deployment ─► others join us
 *                                              └► another's: we join that
 *      a Redis keeps nothing for us: all say hello there for a while, then the lowest id begins
 *
 * Hellos go on afterwards, so that those who come later, or moved, are found. */
#ifndef TORC_SENTINEL_BOOTSTRAP_H
#define TORC_SENTINEL_BOOTSTRAP_H

#include "sentinel/members/monitored.h"
#include "sentinel/peers/peers.h"

struct bootstrap {
    struct monitored *monitored;
    struct peers *peers;
    struct controller *controller;
    struct logger *log;
    int64_t hello_us;   /* our last hello */
    int64_t reached_us; /* a Redis that is primary answered then, 0: none yet */
    int64_t warned_us;  /* why we are no member, in the log */
    int64_t missed_us;  /* since when only primaries of later groups answer */
    bool joining;
};

void bootstrap_init(struct bootstrap *b, struct monitored *monitored, struct peers *peers,
                    struct controller *controller, struct logger *log);
void bootstrap_server_up(struct bootstrap *b, struct server *s);
void bootstrap_on_hello(struct bootstrap *b, struct server *s, struct slice hello);
void bootstrap_tick(struct bootstrap *b);

#endif
