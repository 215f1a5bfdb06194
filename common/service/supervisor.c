/* systemd names a datagram socket in NOTIFY_SOCKET and reads lines there (sd_notify(3) describes them);
 * upstart waits until the process stops itself, and lets it go on. */
#include "common/service/supervisor.h"
#include "common/io/io_stream.h"
#include "common/service/restart.h"
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

#define SYSTEMD_VARIABLE "NOTIFY_SOCKET"
#define UPSTART_VARIABLE "UPSTART_JOB"
#define DAEMON_VARIABLE  "TORC_DAEMON_PID"

const struct conf_choice supervisor_kinds[] = {{"upstart", SUPERVISOR_UPSTART},
                                               {"systemd", SUPERVISOR_SYSTEMD},
                                               {"auto", SUPERVISOR_ANY},
                                               {"no", SUPERVISOR_NONE},
                                               {NULL, 0}};

static bool is_there(const struct supervisor *s, enum supervisor_kind kind, const char *variable) {
    return (s->asked == (int)kind || s->asked == SUPERVISOR_ANY) && getenv(variable);
}

static void find(struct supervisor *s, struct logger *log) {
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

/* After SHUTDOWN RESTART it is a daemon already, and a unit of Type=forking would end with this process. */
static void daemonize(void) {
    const char *daemon = getenv(DAEMON_VARIABLE);
    char pid[16];
    if (daemon && strtol(daemon, NULL, 10) == getpid()) return;
    if (fork() != 0) exit(0);
    setsid();
    snprintf(pid, sizeof(pid), "%d", (int)getpid());
    setenv(DAEMON_VARIABLE, pid, 1);
    int null = open("/dev/null", O_RDWR);
    if (null < 0) return;
    dup2(null, STDIN_FILENO);
    dup2(null, STDOUT_FILENO);
    dup2(null, STDERR_FILENO);
    if (null > STDERR_FILENO) close(null);
}

/* A service manager would take the end of the first process for the end of the service. */
void supervisor_start(struct supervisor *s, struct logger *log, const char *daemon_pidfile,
                      bool is_successor) {
    find(s, log);
    s->pid_path = s->pidfile ? s->pidfile : s->daemonize ? daemon_pidfile : NULL;
    if (s->daemonize && s->found == SUPERVISOR_NONE && !is_successor) daemonize();
}

void supervisor_remove_pidfile(const struct supervisor *s) {
    if (s->pid_path == NULL) return;
    log_notice(s->log, "Removing the pid file.");
    unlink(s->pid_path);
}

void supervisor_write_pidfile(const struct supervisor *s) {
    const char *path = s->pid_path;
    FILE *file = path ? fopen(path, "w") : NULL;
    if (file) {
        fprintf(file, "%d\n", (int)getpid());
        fclose(file);
    } else if (path) {
        log_warning(s->log, "Failed to write PID file: %s", strerror(errno));
    }
}

const char *supervisor_name(const struct supervisor *s) {
    const struct conf_choice *kind = supervisor_kinds;
    while (kind->value != (int)s->found)
        kind++;
    return kind->name;
}

static void tell_systemd(const struct supervisor *s, const char *text) {
    const char *path = getenv(SYSTEMD_VARIABLE);
    int error = path ? io_datagram_send(path, text, strlen(text)) : ENOENT;
    if (error) log_warning(s->log, "Systemd cannot be told of the service's state: %s", strerror(error));
}

void supervisor_ready(const struct supervisor *s) {
    if (s->found == SUPERVISOR_SYSTEMD) tell_systemd(s, "STATUS=Ready to accept connections\nREADY=1\n");
    if (s->found == SUPERVISOR_UPSTART) raise(SIGSTOP);
}

void supervisor_status(const struct supervisor *s, const char *text) {
    char line[512];
    snprintf(line, sizeof(line), "STATUS=%s\n", text);
    if (s->found == SUPERVISOR_SYSTEMD) tell_systemd(s, line);
}

int supervisor_config_exit_code(void) {
    return getenv(SYSTEMD_VARIABLE) ? EX_CONFIG : 1;
}

void supervisor_hand_over(const struct supervisor *s, pid_t main_process) {
    char text[32];
    snprintf(text, sizeof(text), "MAINPID=%d\n", (int)main_process);
    if (s->found == SUPERVISOR_SYSTEMD) tell_systemd(s, text);
}

/* After STOPPING, systemd would wait for the end of the process, and then kill it. */
void supervisor_stopping(const struct supervisor *s) {
    if (s->found != SUPERVISOR_SYSTEMD) return;
    tell_systemd(s, restart_is_requested() ? "STATUS=Restarting\n" : "STATUS=Shutting down\nSTOPPING=1\n");
}
