/* Starts and joins a service's threads, each of which runs one worker. Stop, retire and reload may be
 * requested from any thread: they set an atomic flag and wake all threads, which act on it in their own
 * loops. */
#include "proxy/service.h"
#include "common/base/mem.h"
#include "common/base/rng.h"
#include "common/base/version.h"
#include "proxy/clients/unread.h"
#include "proxy/core/resources.h"
#include <string.h>

/* --- signalling all threads --- */

static bool is_set(const bool *flag) {
    return __atomic_load_n(flag, __ATOMIC_SEQ_CST);
}

static void on_flags_changed(struct io_waker *waker) {
    struct service_thread *st = LIST_OWNER(waker, struct service_thread, flags_changed);
    struct service *s = st->service;
    if (st->worker.thread.closing) return;
    if (is_set(&s->aborting))
        worker_close(&st->worker);
    else if (is_set(&s->stopping))
        worker_stop(&st->worker);
    else if (is_set(&s->retiring))
        worker_retire(&st->worker);
    else if (st->index == 0 && __atomic_exchange_n(&s->reloading, false, __ATOMIC_SEQ_CST))
        config_reload(&st->worker.commands);
}

/* A thread that is still starting checks the flags once it has started. */
static void set_flag(struct service *s, bool *flag) {
    __atomic_store_n(flag, true, __ATOMIC_SEQ_CST);
    for (int i = 0; s->service_threads && i < s->options.threads; i++)
        if (is_set(&s->service_threads[i].started)) io_waker_fire(&s->service_threads[i].flags_changed);
}

void service_abort(struct service *s) {
    set_flag(s, &s->aborting);
}
void service_stop(struct service *s) {
    set_flag(s, &s->stopping);
}
void service_retire(struct service *s) {
    set_flag(s, &s->retiring);
}
void service_reload(struct service *s) {
    set_flag(s, &s->reloading);
}

/* --- one thread --- */

static void work(struct service_thread *st) {
    struct service *s = st->service;
    struct worker *w = &st->worker;
    st->failed = !worker_init(w, st->index, &s->crew, s->settings, s->log, &s->config_ctx, NULL);
    struct io *io = w->thread.io;
    if (io) {
        resources_measure_memory(io);
        io_waker_init(io, &st->flags_changed, on_flags_changed);
        __atomic_store_n(&st->started, true, __ATOMIC_SEQ_CST);
        if (st->index == 0) s->owner->has_loop(s, io);
    }
    if (!st->failed) st->failed = !worker_take_over(w);
    if (st->failed) s->owner->ends(s);
    if (io == NULL) return;
    if (!st->failed && __atomic_add_fetch(&s->listening, 1, __ATOMIC_SEQ_CST) == s->options.threads)
        s->owner->listens(s);
    on_flags_changed(&st->flags_changed);
    struct unread_watch unread = {0};
    while (worker_turn(w))
        if (w->complete) unread_check(&unread, &w->clients);
    if (!w->retiring) s->owner->ends(s);
}

/* Runs one thread's whole life in its own memory account. */
static void thread_main(void *owner) {
    struct mem_account account = {0}, *before = mem_account_enter(&account);
    struct service_thread *st = owner;
    work(st);
    __atomic_sub_fetch(&st->service->running, 1, __ATOMIC_SEQ_CST);
    mem_account_enter(before);
}

/* --- startup --- */

bool service_load(struct service *s, struct logger *log, const struct conf_files *files, int argc,
                  char **argv, struct buf *message) {
    struct conf_error err;
    *s = (struct service){.log = log, .files = files};
    s->conf = conf_create("Torc " TORC_VERSION, log);
    s->config_ctx = (struct config_context){
        .conf = s->conf, .options = &s->options, .files = files, .log = log, .argc = argc, .argv = argv};
    proxy_options_register(&s->options, s->conf);
    if (!conf_load(s->conf, files, argc, argv, message)) return false;
    s->options.tls.log = log;
    if (proxy_options_check(&s->options, &err) && proxy_options_encrypt(&s->options, &err)) return true;
    buf_printf(message, "Invalid configuration: %s\n", err.text);
    return false;
}

void service_deinit(struct service *s) {
    proxy_settings_return(&s->settings);
    mem_free(s->threads);
    mem_free(s->service_threads);
    proxy_options_deinit(&s->options);
    conf_destroy(&s->conf);
}

/* Lowers maxclients so that file descriptors remain for connections to servers. */
static void limit_clients(struct service *s) {
    int64_t wanted = s->options.maxclients;
    s->options.maxclients = proxy_options_clients(wanted);
    if (s->options.maxclients != wanted)
        log_warning(s->log,
                    "maxclients has been reduced from %lld to %lld: the process may not open more files "
                    "(ulimit -n)",
                    (long long)wanted, (long long)s->options.maxclients);
}

/* With several threads the listeners use SO_REUSEPORT, so they would silently share the port with another
 * proxy. The same holds for the metrics port, which a restarted process opens before the old one exits. */
static bool ports_are_free(const struct service *s) {
    const struct proxy_options *o = &s->options;
    if (s->inherited->count) return true;
    if (!listeners_port_is_free(s->log, &o->monitoring.bind, o->monitoring.port)) return false;
    return o->threads == 1 || (listeners_port_is_free(s->log, &o->bind, o->port) &&
                               listeners_port_is_free(s->log, &o->bind, o->tls_port));
}

static void log_summary(const struct service *s) {
    const struct topology *map = s->options.map;
    int threads = s->options.threads, port = s->options.port ? s->options.port : s->options.tls_port;
    if (map->is_pool)
        log_notice(s->log, "A pool of %u servers, %d thread%s, port %d", map->shard_count, threads,
                   threads == 1 ? "" : "s", port);
    else
        log_notice(s->log, "%u shards own %u of %d slots, %d thread%s, port %d", map->shard_count,
                   topology_slots_owned(map), SLOTS_COUNT, threads, threads == 1 ? "" : "s", port);
}

bool service_start(struct service *s, const struct service_owner *owner, struct inheritance *inherited) {
    int threads = s->options.threads, failed = 0;
    s->owner = owner;
    s->inherited = inherited;
    log_summary(s);
    limit_clients(s);
    if (!ports_are_free(s)) return false;
    s->service_threads = mem_zalloc((size_t)threads * sizeof(*s->service_threads));
    s->threads = mem_zalloc((size_t)threads * sizeof(*s->threads));
    s->crew = (struct crew){.threads = s->threads,
                            .count = (unsigned)threads,
                            .occupied = (unsigned)threads,
                            .program = owner->program,
                            .config_file = conf_file(s->conf)};
    struct rng rng;
    rng_seed_from_system(&rng);
    rng_hex(&rng, s->crew.run_id, sizeof(s->crew.run_id) - 1);
    rng_seed_from_system(&rng);
    rng_hex(&rng, s->crew.sender_id, sizeof(s->crew.sender_id) - 1);
    s->settings = proxy_settings_take(&s->options);
    for (int i = 0; i < threads; i++) {
        s->service_threads[i].service = s;
        s->service_threads[i].index = (unsigned)i;
        s->threads[i] = &s->service_threads[i].worker.thread;
        s->service_threads[i].worker.inherits = inherited;
    }
    s->running = 1; /* counts the first thread, which service_run starts later */
    for (s->joinable = 1; s->joinable < threads && !failed; s->joinable++) {
        __atomic_add_fetch(&s->running, 1, __ATOMIC_SEQ_CST);
        failed = io_thread_start(&s->service_threads[s->joinable].thread, thread_main,
                                 &s->service_threads[s->joinable]);
    }
    if (failed) {
        s->joinable--;
        log_warning(s->log, "A thread cannot be started: %s", strerror(failed));
        service_abort(s);
    }
    return failed == 0;
}

void service_run(struct service *s) {
    thread_main(&s->service_threads[0]);
}

void service_run_in_thread(struct service *s) {
    int failed = io_thread_start(&s->service_threads[0].thread, thread_main, &s->service_threads[0]);
    if (failed == 0) return;
    log_warning(s->log, "A thread cannot be started: %s", strerror(failed));
    s->service_threads[0].thread.run = NULL; /* there is nothing to join */
    s->service_threads[0].failed = true;
    __atomic_sub_fetch(&s->running, 1, __ATOMIC_SEQ_CST);
    s->owner->ends(s);
}

/* --- shutdown --- */

bool service_is_over(const struct service *s) {
    return __atomic_load_n(&s->running, __ATOMIC_SEQ_CST) == 0;
}

bool service_join(struct service *s) {
    bool failed = s->service_threads == NULL;
    if (failed) return false;
    for (int i = 0; i < s->joinable; i++)
        if (s->service_threads[i].thread.run) io_thread_join(&s->service_threads[i].thread);
    crew_end(&s->crew);
    for (int i = 0; i < s->options.threads; i++) {
        failed |= s->service_threads[i].failed;
        if (s->service_threads[i].worker.thread.crew) worker_deinit(&s->service_threads[i].worker);
    }
    return !failed;
}

void service_listeners(const struct service *s, const struct io_listener ***all, unsigned *count) {
    for (int i = 0; i < s->options.threads; i++) {
        LISTENERS_FOR(l, &s->service_threads[i].worker.listeners) {
            *all = mem_realloc(*all, (*count + 1) * sizeof(**all));
            (*all)[(*count)++] = &l->socket;
        }
    }
}
