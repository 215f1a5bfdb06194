/* One thread of the proxy, put together: the only place, with main.c, that knows all of it.
 *
 *      listeners ─► clients ─► commands ─► servers    each has its own struct, and the thread's */
#ifndef TORC_PROXY_WORKER_H
#define TORC_PROXY_WORKER_H

#include "common/net/listeners.h"
#include "proxy/clients/client.h"
#include "proxy/commands/core/commands.h"
#include "proxy/core/retry.h"
#include "proxy/core/thread.h"
#include "proxy/exporter.h"
#include "proxy/servers/servers.h"

struct inheritance;

struct worker {
    struct thread thread;
    struct servers servers;
    struct clients clients;
    struct commands commands;
    struct listeners listeners;
    struct inheritance *inherits;        /* borrowed, and set before worker_init; NULL: nothing */
    struct exporter exporter;            /* used by the first thread only */
    struct function_sync *function_sync; /* of the first thread; NULL: there is none */
    struct repair *repair;               /* first thread of a pool only */
    struct io_timer cron;
    int64_t ticked_us;
    struct retry drain;   /* the next drain_step */
    unsigned drain_steps; /* 0 until worker_stop */
    int64_t stopped_us;
    int64_t requeues_awaited_us;      /* since when popped elements keep it from closing; 0: not yet */
    bool retiring, vacated, complete; /* complete: worker_init got to its end */
    bool settling;                    /* it closes once regional keys and popped elements are settled */
};

/* By the thread that will run it. crew, log and config_ctx are borrowed, settings are held. `world`: of a
 * simulation, else NULL. False: the log says why, and worker_deinit is the only call left. */
bool worker_init(struct worker *w, unsigned index, struct crew *crew, struct proxy_settings *settings,
                 struct logger *log, struct config_context *config_ctx, struct sim_world *world);
/* After worker_init. A process that has inherited sockets listens only now, and first runs turns until it
 * knows the shards. False: it does not listen. */
bool worker_take_over(struct worker *w);
void worker_deinit(struct worker *w); /* the first thread's first */

/* Another process listens in our place: no more clients are accepted, and the worker closes when the last has
 * gone. */
void worker_retire(struct worker *w);
/* An orderly stop: it retires, and ends the connections of its clients (drain.h). */
void worker_stop(struct worker *w);

/* Runs one turn. False once it was closed and has drained. */
bool worker_turn(struct worker *w);
/* Stops listening and lets go of all connections. Turns go on until they have drained. */
void worker_close(struct worker *w);

#endif
