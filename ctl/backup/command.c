/* The command gets a process group of its own, so that a timeout also ends what it has started. Its output
 * goes to standard error, and never into the report, which any client may read. */
#include "ctl/backup/command.h"
#include "common/base/mem.h"
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#define REAP_US 5000000 /* a process that waits for a dead disk does not even die */

static volatile sig_atomic_t running_group;

/* A signal to torc-ctl's process group does not reach the command. */
static void on_signal(int number) {
    if (running_group > 0) kill(-running_group, SIGKILL);
    signal(number, SIG_DFL);
    raise(number);
}

static void forward_signals(void) {
    static const int numbers[] = {SIGTERM, SIGINT, SIGHUP};
    for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++)
        if (signal(numbers[i], on_signal) == SIG_IGN) signal(numbers[i], SIG_IGN); /* as under nohup */
}

static bool is_withheld(const char *variable) {
    static const char *const names[] = {
        "REDISCLI_AUTH=", "TORC_SERVER_PASSWORD=", "TORC_BACKUP=", "TORC_BACKUP_NAME="};
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++)
        if (strncmp(variable, names[i], strlen(names[i])) == 0) return true;
    return false;
}

/* Returns 0 or an errno. */
static int spawn_shell(pid_t *pid, const char *text, char *const *variables) {
    char shell[] = "/bin/sh", flag[] = "-c", *copy = mem_strdup(text);
    posix_spawnattr_t attr;
    posix_spawn_file_actions_t files;
    sigset_t none, all;
    sigemptyset(&none);
    sigfillset(&all);
    posix_spawnattr_init(&attr);
    posix_spawnattr_setsigmask(&attr, &none);
    posix_spawnattr_setsigdefault(&attr, &all);
    posix_spawnattr_setflags(&attr, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF | POSIX_SPAWN_SETPGROUP);
    posix_spawn_file_actions_init(&files);
    posix_spawn_file_actions_addopen(&files, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
    posix_spawn_file_actions_adddup2(&files, STDERR_FILENO, STDOUT_FILENO);
    int code = posix_spawn(pid, shell, &files, &attr, (char *[]){shell, flag, copy, NULL}, variables);
    posix_spawn_file_actions_destroy(&files);
    posix_spawnattr_destroy(&attr);
    mem_free(copy);
    return code;
}

static int start(pid_t *pid, const char *text, const char *path) {
    struct buf folder = {0}, name = {0};
    size_t count = 0, kept = 2;
    while (environ[count])
        count++;
    char **variables = (char **)mem_zalloc((count + 3) * sizeof(*variables));
    buf_printf(&folder, "TORC_BACKUP=%s%c", path, '\0');
    buf_printf(&name, "TORC_BACKUP_NAME=%s%c", strrchr(path, '/') + 1, '\0');
    variables[0] = folder.ptr;
    variables[1] = name.ptr;
    for (size_t i = 0; i < count; i++)
        if (!is_withheld(environ[i])) variables[kept++] = environ[i];
    int code = spawn_shell(pid, text, variables);
    mem_free((void *)variables);
    buf_deinit(&folder);
    buf_deinit(&name);
    return code;
}

static bool await_end(struct ctl *c, pid_t pid, int64_t timeout_us, int *status) {
    CTL_WAIT(w, &c->link, timeout_us / 1000) {
        if (waitpid(pid, status, WNOHANG) == pid) return true;
    }
    return false;
}

bool backup_command_run(struct ctl *c, const char *text, const char *path, int64_t timeout_s) {
    pid_t pid;
    int status;
    forward_signals();
    signal(SIGCHLD, SIG_DFL); /* if it were ignored, the exit status would be lost */
    int code = start(&pid, text, path);
    if (code) return ctl_error(c, "the command cannot be started: %s", strerror(code));
    running_group = pid;
    bool has_ended = await_end(c, pid, timeout_s * 1000000, &status);
    if (!has_ended) kill(-pid, SIGKILL);
    running_group = 0;
    if (!has_ended) {
        (void)await_end(c, pid, REAP_US, &status);
        return ctl_error(c, "the command did not end within %lld s (--timeout), and was killed",
                         (long long)timeout_s);
    }
    if (WIFSIGNALED(status)) return ctl_error(c, "the command was ended by signal %d", WTERMSIG(status));
    return WEXITSTATUS(status) == 0 || ctl_error(c, "the command exited with %d", WEXITSTATUS(status));
}
