/* The only writer of the map. Changes are proposed to it by a configuration reload, CONFIG SET, a reply
 * after a MOVED, or Sentinel.
 *
 *      proposal from any thread ─► first thread changes a copy ─► all threads take it ─► `known` on the proposer
 *
 * All proposals that arrive between two turns of the first thread go into one map. */
#ifndef TORC_PROXY_PUBLISHER_H
#define TORC_PROXY_PUBLISHER_H

#include "proxy/servers/servers.h"

struct proposal {
    struct crew_call call;
    struct link link; /* in the publisher's lists */
    /* Runs on the first thread, and changes or replaces *next. Returns false if nothing changed. */
    bool (*apply)(struct proposal *p, struct topology **next);
    /* Runs when every thread has the resulting map, or at shutdown (t->closing). Frees the proposal. */
    void (*known)(struct proposal *p);
};

/* First thread only. */
struct publisher *publisher_create(struct servers *s);
/* After all threads have stopped, before their structs are freed. */
void publisher_destroy(struct publisher **p);

/* May be called on any thread. `apply` and `known` must be set. `known` never runs before this returns. */
void publisher_propose(struct servers *s, struct proposal *p);

#endif
