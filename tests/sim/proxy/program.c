/* See program.h. Each turn of a worker runs in the proxy's memory account, so tests can bound its memory
 * and check that all is freed at the end. */
#include "tests/sim/proxy/program.h"
#include "common/base/panic.h"
#include "common/conf/conf_posix.h"
#include <stdio.h>
#include <stdlib.h>

#define TURNS_TO_END 2000000

static void show_log(void *owner, enum log_level level, const char *line, size_t len) {
    const struct program *p = owner;
    const char *text = memchr(line, '.', len); /* skips the date, which is not simulated time */
    if (text && getenv("TORC_SIM_LOG"))
        fprintf(stderr, "%lld us%.*s\n", (long long)sim_now_us(p->sim), (int)(line + len - text - 5),
                text + 4);
}

static void worker_body(void *owner) {
    struct worker *w = owner;
    struct program *p = LIST_OWNER(w->thread.crew, struct program, crew);
    struct mem_account *before = mem_account_enter(&p->account);
    bool goes_on = worker_turn(w);
    mem_account_note_peak(&p->account);
    mem_account_enter(before);
    if (goes_on) return;
    p->ended++;
    sim_set_turn(w->thread.io, NULL, NULL);
}

static void start(struct program *p, int argc, char **argv) {
    struct buf message = {0};
    p->log = (struct logger){.level = LOG_LEVEL_VERBOSE, .role = 'P', .sink = show_log, .sink_owner = p};
    p->conf = conf_create("Torc", &p->log);
    proxy_options_register(&p->options, p->conf);
    if (!conf_load(p->conf, &conf_posix_files, argc, argv, &message)) panic("%s", buf_cstr(&message));
    buf_deinit(&message);
    p->settings = proxy_settings_take(&p->options);
    p->config_ctx = (struct config_context){.conf = p->conf,
                                            .options = &p->options,
                                            .files = &conf_posix_files,
                                            .log = &p->log,
                                            .argc = argc,
                                            .argv = argv};
    unsigned threads = (unsigned)p->options.threads;
    must(threads <= PROGRAM_THREADS_MAX);
    p->crew = (struct crew){.threads = p->threads, .count = threads, .occupied = threads};
    for (unsigned i = 0; i < threads; i++) {
        p->workers[i] = mem_zalloc(sizeof(*p->workers[i]));
        p->threads[i] = &p->workers[i]->thread;
    }
    for (unsigned i = 0; i < threads; i++) {
        if (!worker_init(p->workers[i], i, &p->crew, p->settings, &p->log, &p->config_ctx, p->sim))
            panic("the proxy does not start");
        sim_set_turn(p->threads[i]->io, worker_body, p->workers[i]);
    }
}

void program_start(struct program *p, struct sim_world *sim, int argc, char **argv) {
    *p = (struct program){.sim = sim};
    struct mem_account *before = mem_account_enter(&p->account);
    start(p, argc, argv);
    mem_account_enter(before);
}

void program_close(struct program *p) {
    struct mem_account *before = mem_account_enter(&p->account);
    for (unsigned i = 0; i < p->crew.count; i++) {
        if (!p->threads[i]->closing) worker_close(p->workers[i]);
        sim_stop(p->threads[i]->io, false);
    }
    mem_account_enter(before);
    for (int turns = 0; p->ended < p->crew.count; turns++)
        if (turns == TURNS_TO_END || !sim_step(p->sim)) panic("the proxy does not end");
}

void program_deinit(struct program *p) {
    struct mem_account *before = mem_account_enter(&p->account);
    crew_end(&p->crew);
    for (unsigned i = 0; i < p->crew.count; i++) {
        worker_deinit(p->workers[i]);
        mem_free(p->workers[i]);
    }
    proxy_settings_return(&p->settings);
    proxy_options_deinit(&p->options);
    conf_destroy(&p->conf);
    mem_account_enter(before);
    if (p->account.used != 0) panic("the proxy kept %lld bytes", (long long)p->account.used);
}
