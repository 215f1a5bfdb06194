/* The proxy in a simulated world, put together as main.c does it. TORC_SIM_LOG=1 shows its log. */
#ifndef TORC_TEST_PROXY_PROGRAM_H
#define TORC_TEST_PROXY_PROGRAM_H

#include "common/base/mem.h"
#include "common/io/sim.h"
#include "proxy/commands/config.h"
#include "proxy/worker.h"

#define PROGRAM_THREADS_MAX 4

struct program {
    struct sim_world *sim; /* borrowed */
    struct logger log;
    struct conf *conf;
    struct proxy_options options;
    struct proxy_settings *settings;
    struct crew crew;
    struct config_context config_ctx;
    struct worker *workers[PROGRAM_THREADS_MAX];
    struct thread *threads[PROGRAM_THREADS_MAX];
    struct mem_account account; /* all that the proxy has allocated */
    unsigned ended;             /* threads */
};

/* The words of its command line are borrowed. */
void program_start(struct program *p, struct sim_world *sim, int argc, char **argv);
/* SIGTERM: runs the world until nothing of it is open. */
void program_close(struct program *p);
/* After that. Complains if it has not given all memory back. */
void program_deinit(struct program *p);

#endif
