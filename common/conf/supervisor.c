/* systemd names a datagram socket in NOTIFY_SOCKET and reads lines there (sd_notify(3) describes them);
 * upstart waits until the process stops itself, and lets it go on. */
#include "common/conf/supervisor.h"
#include "common/io/io_stream.h"
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define SYSTEMD_VARIABLE "NOTIFY_SOCKET"
#define UPSTART_VARIABLE "UPSTART_JOB"

static const struct conf_choice kinds[] = {{"upstart", SUPERVISOR_UPSTART},
                                           {"systemd", SUPERVISOR_SYSTEMD},
                                           {"auto", SUPERVISOR_ANY},
                                           {"no", SUPERVISOR_NONE},
                                           {NULL, 0}};

static const struct conf_option options[] = {
    CONF_OPT_ENUM("supervised", struct supervisor, asked, kinds, "no", .flags = CONF_IMMUTABLE)};

void supervisor_register_options(struct supervisor *supervisor, struct conf *conf) {
    conf_register(conf, options, CONF_COUNT(options), supervisor, supervisor);
}

static bool is_there(const struct supervisor *s, enum supervisor_kind kind, const char *variable) {
    return (s->asked == (int)kind || s->asked == SUPERVISOR_ANY) && getenv(variable);
}

void supervisor_find(struct supervisor *s, struct logger *log) {
    s->log = log;
    if (is_there(s, SUPERVISOR_UPSTART, UPSTART_VARIABLE))
        s->found = SUPERVISOR_UPSTART;
    else if (is_there(s, SUPERVISOR_SYSTEMD, SYSTEMD_VARIABLE))
        s->found = SUPERVISOR_SYSTEMD;
    else if (s->asked == SUPERVISOR_UPSTART)
        log_warning(log, "Upstart supervision requested, but " UPSTART_VARIABLE " is not set");
    else if (s->asked == SUPERVISOR_SYSTEMD)
        log_warning(log, "Systemd supervision requested, but " SYSTEMD_VARIABLE " is not set");
}

void supervisor_daemonize(const struct supervisor *s) {
    if (s->found != SUPERVISOR_NONE) return;
    if (fork() != 0) exit(0);
    setsid();
    int null = open("/dev/null", O_RDWR);
    if (null < 0) return;
    dup2(null, STDIN_FILENO);
    dup2(null, STDOUT_FILENO);
    dup2(null, STDERR_FILENO);
    if (null > STDERR_FILENO) close(null);
}

void supervisor_write_pidfile(const struct supervisor *s, const char *path) {
    FILE *file = path ? fopen(path, "w") : NULL;
    if (file) {
        fprintf(file, "%d\n", (int)getpid());
        fclose(file);
    } else if (path) {
        log_warning(s->log, "Failed to write PID file: %s", strerror(errno));
    }
}

const char *supervisor_name(const struct supervisor *s) {
    const struct conf_choice *kind = kinds;
    while (kind->value != (int)s->found)
        kind++;
    return kind->name;
}

static void tell_systemd(struct supervisor *s, const char *text) {
    const char *path = getenv(SYSTEMD_VARIABLE);
    int error = path ? io_datagram_send(path, text, strlen(text)) : ENOENT;
    if (error) log_warning(s->log, "Systemd cannot be told of the server's state: %s", strerror(error));
}

void supervisor_ready(struct supervisor *s) {
    if (s->found == SUPERVISOR_SYSTEMD) tell_systemd(s, "STATUS=Ready to accept connections\nREADY=1\n");
    if (s->found == SUPERVISOR_UPSTART) raise(SIGSTOP);
}

void supervisor_stopping(struct supervisor *s) {
    if (s->found == SUPERVISOR_SYSTEMD) tell_systemd(s, "STATUS=Shutting down\nSTOPPING=1\n");
}
