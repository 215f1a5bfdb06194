/* The proxy in a simulated world, assembled as in main.c. TORC_SIM_LOG=1 prints its log. */
#ifndef TORC_TEST_PROXY_PROGRAM_H
#define TORC_TEST_PROXY_PROGRAM_H

#include "common/base/mem.h"
#include "common/io/sim.h"
#include "proxy/commands/local/config.h"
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
    unsigned ended;             /* threads that have stopped */
};

/* `argv` is borrowed. */
void program_start(struct program *p, struct sim_world *sim, int argc, char **argv);
/* Like SIGTERM: runs the world until all threads of the proxy have stopped. */
void program_close(struct program *p);
/* Call after program_close. Panics if the proxy has leaked memory. */
void program_deinit(struct program *p);

#endif
