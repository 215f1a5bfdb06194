/* torc-proxy [config-file] [--option value …]
 *
 * A process has one service, or one for each pool of a nutcracker.yml. The first thread of the first one
 * takes signals for all. */
#include "common/base/arguments.h"
#include "common/base/mem.h"
#include "common/base/version.h"
#include "common/conf/conf_describe.h"
#include "common/conf/conf_posix.h"
#include "common/service/log_writer.h"
#include "common/service/process.h"
#include "common/service/restart.h"
#include "common/service/restart_check.h"
#include "common/service/shutdown_halt.h"
#include "proxy/forecast.h"
#include "proxy/handover.h"
#include "proxy/nutcracker.h"
#include "proxy/servers/map/sentinels.h"
#include "proxy/service.h"
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

static const char usage[] =
    "Usage: torc-proxy [/path/to/proxy.conf] [options] [-]\n"
    "       torc-proxy - (takes the configuration from standard input)\n"
    "       torc-proxy /path/to/nutcracker.yml [options]\n"
    "       torc-proxy /path/to/proxy.conf --plan /path/to/new.conf\n"
    "       torc-proxy /path/to/proxy.conf --check (report errors in the file, and exit)\n"
    "       torc-proxy -v or --version\n"
    "       torc-proxy -h or --help\n"
    "\n"
    "Options are those of the configuration file, with two dashes before their names; "
    "proxy.conf, which\n"
    "comes with Torc, describes each. A nutcracker.yml is twemproxy's: each of its pools is served.\n"
    "\n"
    "Examples:\n"
    "       torc-proxy --port 6379 --sentinels 10.0.0.1:26379,10.0.0.2:26379\n"
    "       torc-proxy --port 6379 --shard one 127.0.0.1:7001 0-8191 "
    "--shard two 127.0.0.1:7002 8192-16383\n"
    "       torc-proxy /etc/torc/proxy.conf --threads 4\n";

#define SERVICES_MAX 64
#define HALT_POLL_US 200000

struct proxy {
    struct service_owner owner;
    struct logger log;
    struct service services[SERVICES_MAX];
    struct nutcracker readers[SERVICES_MAX]; /* of a nutcracker.yml: one for each pool */
    struct buf pools;                        /* and their names */
    char **words[SERVICES_MAX];              /* owned: the command line of each, if it is not ours */
    unsigned count;
    struct inheritance inherited;
    struct io *io;          /* that takes signals */
    pid_t successor;        /* started by SIGUSR2; 0: none */
    char program[PATH_MAX]; /* where it was at the start */
    struct io_timer halt_poll;
    char **argv;
    unsigned listening; /* atomic: services all of whose threads accept clients */
    bool retiring;      /* atomic */
};

static struct proxy *proxy_of(const struct service *s) {
    return LIST_OWNER((void *)(uintptr_t)s->owner, struct proxy, owner);
}

static struct supervisor *supervisor_of(struct proxy *p) {
    return &p->services[0].options.supervisor;
}

static void for_all(struct proxy *p, void (*tell)(struct service *s)) {
    for (unsigned i = 0; i < p->count; i++)
        tell(&p->services[i]);
}

static bool all_listen(const struct proxy *p) {
    return __atomic_load_n(&p->listening, __ATOMIC_SEQ_CST) == p->count;
}

static bool is_retiring(const struct proxy *p) {
    return __atomic_load_n(&p->retiring, __ATOMIC_SEQ_CST);
}

/* --- signals --- */

/* Process 1 is who a container's owner talks to, whoever serves. */
static bool passed_on(const struct proxy *p, int signo) {
    return getpid() == 1 && p->successor && is_retiring(p) && kill(p->successor, signo) == 0;
}

static void on_hangup(void *owner, int signo) {
    struct proxy *p = owner;
    if (!passed_on(p, signo)) for_all(p, service_reload);
}

/* Further services are pools, which have no such file. */
static void lend_map_file(struct proxy *p, bool is_lent) {
    sentinels_lend_file(p->services[0].service_threads[0].worker.servers.sentinels, is_lent);
}

static pid_t start_again(struct proxy *p) {
    const struct io_listener **listeners = NULL;
    unsigned count = 0;
    for (unsigned i = 0; i < p->count; i++)
        service_listeners(&p->services[i], &listeners, &count);
    char program[PATH_MAX];
    lend_map_file(p, true);
    pid_t child = handover_start(p->io, &p->log, restart_program(program), p->argv, listeners, count);
    if (child == 0) lend_map_file(p, false);
    mem_free(listeners);
    return child;
}

/* Once: two new processes would share the clients, and one that accepts no more has no sockets to give. */
static void on_restart(void *owner, int signo) {
    struct proxy *p = owner;
    if (passed_on(p, signo)) return;
    if (all_listen(p) && p->successor == 0 && !is_retiring(p))
        p->successor = start_again(p);
    else
        log_warning(&p->log, "Received SIGUSR2 while starting or being replaced: nothing is done");
}

/* Systemd and a container engine notice the crash of a successor only when its parent has ended. */
static void on_child(void *owner, int signo) {
    struct proxy *p = owner;
    if (p->successor == 0) return;
    bool is_supervised = supervisor_of(p)->found == SUPERVISOR_SYSTEMD || getpid() == 1;
    if (!is_retiring(p) && handover_failed(&p->log, p->successor)) {
        p->successor = 0;
        lend_map_file(p, false);
    } else if (is_retiring(p) && is_supervised && handover_has_crashed(&p->successor)) {
        log_warning(&p->log, "Process %d has crashed. Shutting down, so that the proxy is started again",
                    (int)p->successor);
        for_all(p, service_stop);
    }
}

/* A replaced process serves its last clients, but a halt reaches only the one that listens. */
static void poll_halt(struct io_timer *timer) {
    struct proxy *p = LIST_OWNER(timer, struct proxy, halt_poll);
    if (shutdown_halt_is_marked())
        for_all(p, service_stop);
    else
        io_timer_set(p->io, timer, io_now_us(p->io) + HALT_POLL_US);
}

static void on_quit(void *owner, int signo) {
    struct proxy *p = owner;
    log_warning(&p->log, "Received SIGQUIT: no more clients are accepted, the last one ends the process");
    if (p->successor) supervisor_hand_over(supervisor_of(p), p->successor);
    __atomic_store_n(&p->retiring, true, __ATOMIC_SEQ_CST);
    for (unsigned i = 0; p->successor && i < p->count; i++)
        __atomic_store_n(&p->services[i].config_ctx.is_replaced, true, __ATOMIC_RELAXED);
    for_all(p, service_retire);
    poll_halt(&p->halt_poll);
}

static void on_late_signal(int signo) {}

static void on_signal(void *owner, int signo) {
    struct proxy *p = owner;
    signal(SIGTERM, on_late_signal); /* a repeated one must not kill the process after its loop has ended */
    log_warning(&p->log, "Received %s, shutting down", signo == SIGINT ? "SIGINT" : "SIGTERM");
    passed_on(p, signo);
    if (p->successor == 0) supervisor_stopping(supervisor_of(p));
    for_all(p, service_stop);
}

/* --- what services tell --- */

static void has_loop(struct service *s, struct io *io) {
    struct proxy *p = proxy_of(s);
    if (s != &p->services[0]) return;
    p->io = io;
    io_timer_init(&p->halt_poll, poll_halt);
    io_signal_watch(io, SIGTERM, on_signal, p);
    io_signal_watch(io, SIGINT, on_signal, p);
    io_signal_watch(io, SIGHUP, on_hangup, p);
    io_signal_watch(io, SIGUSR2, on_restart, p);
    io_signal_watch(io, SIGQUIT, on_quit, p);
    io_signal_watch(io, SIGCHLD, on_child, p);
    signal(SIGHUP, SIG_DFL); /* blocked by now, and an ignored one would not be seen */
    signal(SIGUSR2, SIG_DFL);
    log_notice(&p->log, "Using the %s engine: %s", io_engine_name(io), io_engine_reason(io));
}

static void listens(struct service *s) {
    struct proxy *p = proxy_of(s);
    if (__atomic_add_fetch(&p->listening, 1, __ATOMIC_SEQ_CST) < p->count) return;
    log_notice(&p->log, "Ready to accept connections");
    supervisor_write_pidfile(supervisor_of(p));
    supervisor_hand_over(supervisor_of(p), getpid());
    supervisor_ready(supervisor_of(p));
    handover_done(&p->inherited, &p->log);
}

static void ends(struct service *s) {
    for_all(proxy_of(s), service_abort);
}

/* --- the process --- */

/* The first service has ended with its last client, and others may have some yet. */
static void wait_for_others(struct proxy *p) {
    static const struct timespec pause = {.tv_nsec = 50000000};
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, SIGTERM);
    sigaddset(&set, SIGINT);
    for (unsigned i = 1; i < p->count; i++)
        while (!service_is_over(&p->services[i]))
            if (sigtimedwait(&set, NULL, &pause) > 0) for_all(p, service_stop);
}

static int run(struct proxy *p) {
    bool ok = true;
    if (!shutdown_halt_allows_start(conf_file(p->services[0].conf))) return HALT_EXIT_CODE;
    handover_take(&p->inherited);
    supervisor_start(supervisor_of(p), &p->log, "/var/run/torc-proxy.pid", p->inherited.count > 0);
    log_writer_start(&p->log);
    for (unsigned i = 1; i < p->count; i++)
        p->services[i].options.supervisor.found = supervisor_of(p)->found; /* for INFO */
    log_notice(&p->log, "oO0OoO0OoO0Oo Torc is starting oO0OoO0OoO0Oo");
    log_notice(&p->log, "Torc proxy version=%s, pid=%d, just started", TORC_VERSION, (int)getpid());
    mem_purge_in_background(); /* else what was freed goes back with the next traffic only */
    for (unsigned i = 0; i < p->count && ok; i++)
        ok = service_start(&p->services[i], &p->owner, &p->inherited);
    if (!ok) for_all(p, service_abort);
    for (unsigned i = 1; i < p->count && ok; i++)
        service_run_in_thread(&p->services[i]);
    if (ok) service_run(&p->services[0]);
    if (ok) wait_for_others(p);
    for (unsigned i = 0; i < p->count; i++)
        ok &= service_join(&p->services[i]);
    handover_deinit(&p->inherited);
    if (all_listen(p) && !(p->successor && is_retiring(p))) supervisor_remove_pidfile(supervisor_of(p));
    if (getpid() == 1 && p->successor) return handover_stay(p->successor, &p->log);
    if (!ok && !all_listen(p)) return process_start_failed(p->services[0].conf, &p->log);
    log_warning(&p->log, "Torc is now ready to exit, bye bye...");
    return shutdown_halt_finish(ok ? 0 : 1);
}

/* Takes "--plan file" out of the words; NULL: it is not there. */
static char *take_plan(int *argc, char **argv) {
    for (int i = 1; i + 1 < *argc; i++) {
        if (strcmp(argv[i], "--plan") != 0) continue;
        char *path = argv[i + 1];
        memmove(argv + i, argv + i + 2, (size_t)(*argc - i - 1) * sizeof(*argv));
        *argc -= 2;
        return path;
    }
    return NULL;
}

/* Each pool has a page for metrics: the words for the one that is loaded next. NULL: there are no pages. */
static char **next_metrics_port(struct proxy *p, int argc, char **argv) {
    int first = p->services[0].options.monitoring.port;
    if (first == 0) return NULL;
    size_t room = ((size_t)argc + 2) * sizeof(char *);
    char **words = mem_alloc(room + 16), *port = (char *)words + room;
    snprintf(port, 16, "%d", first + (int)p->count);
    memcpy(words, argv, (size_t)argc * sizeof(char *));
    words[argc] = (char *)(uintptr_t)"--metrics-port";
    words[argc + 1] = port;
    p->words[p->count] = words;
    return words;
}

static bool load_pools(struct proxy *p, int argc, char **argv, struct buf *message) {
    struct conf_error err;
    struct buf yaml = {0};
    bool absent;
    bool ok = conf_posix_files.read(conf_posix_files.owner, argv[0], &yaml, &absent, &err) &&
              nutcracker_pools(buf_slice(&yaml), &p->pools, &err);
    if (!ok) buf_printf(message, "%s: %s\n", argv[0], err.text);
    buf_deinit(&yaml);
    for (const char *name = p->pools.ptr; ok && name < p->pools.ptr + p->pools.len;
         name += strlen(name) + 1) {
        if (p->count == SERVICES_MAX) {
            buf_printf(message, "%s: more than %d pools\n", argv[0], SERVICES_MAX);
            return false;
        }
        struct service *s = &p->services[p->count];
        nutcracker_init(&p->readers[p->count], name);
        char **words = p->count ? next_metrics_port(p, argc, argv) : NULL;
        ok = service_load(s, &p->log, &p->readers[p->count].files, words ? argc + 2 : argc,
                          words ? words : argv, message);
        p->count++;
    }
    return ok;
}

static void unload(struct proxy *p) {
    for_all(p, service_deinit);
    for (unsigned i = 0; i < SERVICES_MAX; i++)
        mem_free(p->words[i]);
    buf_deinit(&p->pools);
    mem_free(p);
}

static bool load(struct proxy *p, int argc, char **argv, struct buf *message) {
    if (argc > 0 && nutcracker_is(argv[0])) return load_pools(p, argc, argv, message);
    p->count = 1;
    return service_load(&p->services[0], &p->log, &conf_posix_files, argc, argv, message);
}

/* The service of `then` that follows `i` of `now`: the pool of the same name, if there are several. */
static const struct service *successor_of(const struct proxy *now, unsigned i, const struct proxy *then) {
    if (now->count == 1 && then->count == 1) return &then->services[0];
    for (unsigned k = 0; k < then->count; k++)
        if (now->readers[i].pool && then->readers[k].pool &&
            strcmp(now->readers[i].pool, then->readers[k].pool) == 0)
            return &then->services[k];
    return NULL;
}

static bool compare(const struct proxy *now, const struct proxy *then, struct buf *text) {
    for (unsigned i = 0; i < now->count; i++) {
        const struct service *next = successor_of(now, i, then);
        if (now->count > 1) buf_printf(text, "# pool %s\n", now->readers[i].pool);
        if (next == NULL) {
            buf_append_str(text, "# It is no more.\n");
        } else if (now->services[i].options.map->is_pool && next->options.map->is_pool) {
            forecast_write(&now->services[i].options, &next->options, text);
        } else {
            buf_clear(text);
            buf_append_str(text, "A plan compares two hashing pools; slots move one by one.\n");
            return false;
        }
    }
    return true;
}

/* What a change to the configuration of `path` would move. */
static int print_plan(const struct proxy *now, char *path) {
    struct proxy *then = mem_zalloc(sizeof(*then));
    struct buf text = {0};
    then->log = now->log;
    bool ok = load(then, 1, &path, &text) && compare(now, then, &text);
    fputs(buf_cstr(&text), ok ? stdout : stderr);
    buf_deinit(&text);
    unload(then);
    return ok ? 0 : 1;
}

int main(int argc, char **argv) {
    argv = arguments_hide_secrets(argc, argv);
    if (process_answers_flags(argc, argv, "proxy", usage)) return 0;
    process_prepare();
    signal(SIGUSR2, SIG_IGN);                         /* until it is watched, as is SIGHUP */
    setenv("RES_OPTIONS", "timeout:2 attempts:2", 0); /* a dead name server delays the end of the process */
    struct proxy *p = mem_zalloc(sizeof(*p));
    char *plan = take_plan(&argc, argv);
    bool describes = argc > 1 && strcmp(argv[argc - 1], CONF_DESCRIBE_FLAG) == 0;
    bool checks_restart = restart_check_take_arguments(argc, argv);
    bool only_checks = describes || checks_restart || (argc > 1 && strcmp(argv[argc - 1], "--check") == 0);
    argc -= only_checks;
    struct buf message = {0};
    int code = 1;
    p->log = log_default;
    p->log.role = 'P';
    p->argv = argv;
    restart_init(argv);
    restart_program(p->program);
    p->owner = (struct service_owner){listens, ends, has_loop, p->program};
    if (!load(p, argc - 1, argv + 1, &message)) {
        fputs(buf_cstr(&message), stderr);
        code = process_load_failed(p->services[0].conf);
    } else if (describes) {
        conf_describe(p->services[0].conf, NULL);
        code = 0;
    } else if (plan) {
        code = print_plan(p, plan);
    } else {
        proxy_options_apply_log(&p->services[0].options, &p->log);
        p->log.path = p->services[0].options.logfile;
        version_announce(p->services[0].options.redis_version);
        if (process_enter_folder(NULL, &p->log))
            code = checks_restart
                       ? restart_check_answer(p->services[0].conf, NULL, &p->services[0].options.tls)
                   : only_checks ? 0
                                 : run(p);
    }
    buf_deinit(&message);
    unload(p);
    return code;
}
