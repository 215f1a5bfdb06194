/* One sentinel, composed: the only struct that knows the whole.
 *
 *      clients, peers ──► commands ─┐
 *      servers ──► roster ──────────┼─► controller (what is agreed, who is down, who takes over) ─► orders, events
 *      time ────────────────────────┘                └─► store */
#ifndef TORC_SENTINEL_SERVICE_H
#define TORC_SENTINEL_SERVICE_H

#include "common/base/rng.h"
#include "sentinel/commands/commands.h"
#include "sentinel/members/bootstrap.h"
#include "sentinel/options.h"
#include "sentinel/store.h"

struct service {
    const struct conf_files *files; /* borrowed */
    struct sim_world *world;        /* borrowed; NULL: the real one */
    struct io *io;
    struct logger log;
    struct conf *conf;
    struct options options;
    struct clients clients;
    struct events events;
    struct monitored monitored;
    struct peers peers;
    struct bootstrap bootstrap;
    struct command_context context;
    struct controller *controller;
    struct store store;
    struct rng rng;
    struct io_timer tick, decision;
    char run_id[41];
    int64_t started_us, ticked_us;
    bool address_known; /* it knows its own address */
    bool stopping;
};

/* After the configuration was loaded into `s->conf` and `s->options`, and `files` and `rng` were set. False:
 * the log says why. */
bool service_start(struct service *s);
bool service_turn(struct service *s); /* false: it has ended */
void service_stop(struct service *s);
void service_deinit(struct service *s);

#endif
