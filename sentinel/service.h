/* One sentinel process. This is the only struct that holds all modules.
 *
 *      clients, peers ──► commands ─┐
 *      servers ──► monitored ───────┼─► controller ─► commands to servers, messages to peers, events
 *      timers ──────────────────────┘       └─► store
 *
 * The controller makes every decision: the agreed record, which servers are down, which replica is
 * promoted. */
#ifndef TORC_SENTINEL_SERVICE_H
#define TORC_SENTINEL_SERVICE_H

#include "common/base/rng.h"
#include "sentinel/commands/commands.h"
#include "sentinel/health/outage_log.h"
#include "sentinel/members/bootstrap.h"
#include "sentinel/members/record_backup.h"
#include "sentinel/monitoring.h"
#include "sentinel/options.h"
#include "sentinel/store.h"

struct service {
    const struct conf_files *files; /* borrowed */
    struct sim_world *world;        /* borrowed; the simulated world, or NULL for real io */
    struct io *io;
    struct logger log;
    struct conf *conf;
    struct options options;
    struct clients clients;
    struct events events;
    struct monitored monitored;
    struct peers peers;
    struct bootstrap bootstrap;
    struct recovery recovery;
    struct colocator colocator;
    struct record_backup backup;
    struct outage_log outage_log;
    struct command_context context;
    struct sentinel_monitoring metrics;
    struct live_view *view; /* owned; NULL without view-port */
    struct controller *controller;
    struct store store;
    struct rng rng;
    struct io_timer tick, decision;
    char run_id[41];
    int64_t started_us, ticked_us;
    int64_t tick_period_us; /* from ticked_us to the next tick, if it is neither early nor late */
    bool address_known;     /* own_address_find succeeded on the last attempt */
    bool stopping;          /* never reset; timers and store completions no longer reach the controller */
    bool file_lacks_record; /* the configuration file is to be rewritten after a change of the record */
};

/* Starts the sentinel. The caller has loaded the configuration into `s->conf` and `s->options` and has set
 * `files` and `rng`. Returns false after logging the reason. */
bool service_start(struct service *s);
bool service_turn(struct service *s); /* one turn of the event loop; false once shutdown is complete */
void service_stop(struct service *s);
void service_deinit(struct service *s);

#endif
