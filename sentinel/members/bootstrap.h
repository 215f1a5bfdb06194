/* Bootstrap: sentinels need no list of each other. They meet through a primary that they all monitor.
 *
 *      Torc primary:   GUARD FOUND <our first record> returns the first record that it was ever offered
 *                          ├─ ours ─────► we start the deployment, and the others join us
 *                          └─ another ──► we join the sentinel named in it
 *      Redis primary:  all publish hellos for two seconds, then the lowest id starts the deployment
 *
 * If the primary is dead, they meet on one of its replicas (dead_primary.h). If a server is managed already,
 * no sentinel starts a deployment: it joins that one, or rebuilds it (recovery.h). Nor does
 * one start on a primary that may have lost its folder (first_start.h).
 *
 * Hellos continue afterwards, so that new sentinels and changed addresses are discovered. */
#ifndef TORC_SENTINEL_BOOTSTRAP_H
#define TORC_SENTINEL_BOOTSTRAP_H

#include "sentinel/members/monitored.h"
#include "sentinel/peers/peers.h"

struct bootstrap {
    struct monitored *monitored;
    struct peers *peers;
    struct controller *controller;
    struct logger *log;
    int64_t hello_us;     /* when we last published a hello */
    int64_t reached_us;   /* when a Redis primary first answered; 0: none has */
    int64_t warned_us;    /* when we last logged why we are not a member */
    int64_t explained_us; /* when we last logged why a group is not recorded; 0: never */
    int64_t proposed_us;  /* when we last looked for groups whose primary is dead */
    int64_t missed_us;    /* when we began to wait for the first group's primary; 0: never */
    int64_t alone_us; /* when we first found a Torc primary with no replica and no other sentinel; 0: never */
    bool has_heard_hello;     /* from another sentinel */
    bool monitors_from_start; /* our groups come from the configuration, not from an operator's command */
    bool joining;             /* we have asked to join; from then on we do not offer to start a deployment */
};

void bootstrap_init(struct bootstrap *b, struct monitored *monitored, struct peers *peers,
                    struct controller *controller, struct logger *log);
void bootstrap_server_up(struct bootstrap *b, struct server *s);
void bootstrap_on_hello(struct bootstrap *b, struct server *s, struct slice hello);
void bootstrap_tick(struct bootstrap *b);

#endif
