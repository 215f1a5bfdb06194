/* torc-sentinel [config-file] [--option value …] [-]
 *
 * Process-level concerns: arguments, daemonizing, the pid file and signals. The sentinel itself is in
 * service.c, which the simulation runs without this file. */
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
#include "sentinel/service.h"
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

static const char usage[] =
    "Usage: torc-sentinel [/path/to/sentinel.conf] [options] [-]\n"
    "       torc-sentinel - (takes the configuration from standard input)\n"
    "       torc-sentinel /path/to/sentinel.conf --check (report errors in the file, and exit)\n"
    "       torc-sentinel -v or --version\n"
    "       torc-sentinel -h or --help\n"
    "\n"
    "Monitors groups of servers and, in agreement with other sentinels, promotes a replica when a "
    "primary\n"
    "fails. Redis's sentinel.conf is accepted; the one that comes with Torc describes each line.\n"
    "\n"
    "Examples:\n"
    "       torc-sentinel /etc/torc/sentinel.conf\n"
    "       torc-sentinel --port 26379 --sentinel monitor mymaster 10.0.0.1 6379 2\n";

static void on_signal(void *owner, int signo) {
    struct service *s = owner;
    log_warning(&s->log, "Received %s, shutting down", signo == SIGINT ? "SIGINT" : "SIGTERM");
    restart_request(false);
    s->context.shutdown_requested = true;
}

static void on_child(void *owner, int signo) {
    scripts_tick(&((struct service *)owner)->events.scripts);
}

static bool enter_folder(struct service *s) {
    struct conf_error err;
    if (!process_enter_folder(s->options.dir, &s->log)) return false;
    if (settings_check_scripts(&s->options.settings, &err)) return true;
    fprintf(stderr, "Fatal error: %s\n", err.text);
    return false;
}

static int run(struct service *s) {
    log_writer_start(&s->log);
    log_notice(&s->log, "oO0OoO0OoO0Oo Torc is starting oO0OoO0OoO0Oo");
    log_notice(&s->log, "Torc sentinel version=%s, pid=%d, just started", TORC_VERSION, (int)getpid());
    conf_log_no_effect(s->conf);
    if (s->options.settings.id[0])
        log_notice(
            &s->log,
            "'sentinel myid' has no effect: a sentinel's id is stored with its votes, in its state files");
    if (!service_start(s)) return process_start_failed(s->conf, &s->log);
    supervisor_write_pidfile(&s->options.supervisor);
    io_signal_watch(s->io, SIGTERM, on_signal, s);
    io_signal_watch(s->io, SIGINT, on_signal, s);
    io_signal_watch(s->io, SIGCHLD, on_child, s);
    supervisor_ready(&s->options.supervisor);
    while (service_turn(s)) {
    }
    supervisor_stopping(&s->options.supervisor);
    supervisor_remove_pidfile(&s->options.supervisor);
    if (!restart_is_requested()) log_warning(&s->log, "Torc's sentinel is now ready to exit, bye bye...");
    service_deinit(s);
    if (!restart_is_requested()) return 0;
    restart_run(&s->log);
    return 1;
}

static void set_log(struct service *s) {
    s->log.level = (enum log_level)s->options.loglevel;
    s->log.path = s->options.logfile;
    s->log.style = s->options.log_style;
    if (!s->options.syslog) return;
    s->log.syslog = true;
    log_open_syslog(&s->log, s->options.syslog_ident, (enum log_facility)s->options.syslog_facility);
}

int main(int argc, char **argv) {
    argv = arguments_hide_secrets(argc, argv);
    if (process_answers_flags(argc, argv, "sentinel", usage)) return 0;
    process_prepare();
    restart_init(argv);
    struct service *s = mem_zalloc(sizeof(*s));
    struct buf message = {0};
    int code = 1;
    s->log = log_default;
    s->log.role = 'X';
    s->files = &conf_posix_files;
    rng_seed_from_system(&s->rng);
    s->conf = conf_create("Torc " TORC_VERSION, &s->log);
    options_register(&s->options, s->conf);
    bool describes = argc > 1 && strcmp(argv[argc - 1], CONF_DESCRIBE_FLAG) == 0;
    bool checks_restart = restart_check_take_arguments(argc, argv);
    bool only_checks = describes || checks_restart || (argc > 1 && strcmp(argv[argc - 1], "--check") == 0);
    if (!conf_load(s->conf, &conf_posix_files, argc - 1 - only_checks, argv + 1, &message)) {
        fputs(buf_cstr(&message), stderr);
        code = process_load_failed(NULL);
    } else if (checks_restart) {
        s->log.path = s->options.logfile;
        s->options.tls.log = &s->log;
        if (enter_folder(s)) code = restart_check_answer(s->conf, &s->options.users, &s->options.tls);
    } else if (only_checks) {
        if (describes) conf_describe(s->conf, NULL);
        code = 0;
    } else if (!shutdown_halt_allows_start(conf_file(s->conf))) {
        code = HALT_EXIT_CODE;
    } else {
        set_log(s);
        version_announce(s->options.redis_version);
        if (enter_folder(s)) {
            supervisor_start(&s->options.supervisor, &s->log, "/var/run/redis-sentinel.pid", false);
            code = shutdown_halt_finish(run(s));
        }
    }
    buf_deinit(&message);
    options_deinit(&s->options);
    conf_destroy(&s->conf);
    mem_free_sized(s, sizeof(*s));
    return code;
}
