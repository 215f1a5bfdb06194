/* The program is found by the name that started it, because a link on its path, or another folder of PATH,
 * may lead to a new file by now. */
#include "common/service/restart.h"
#include "common/base/buf.h"
#include "common/base/mem.h"
#include "common/service/log_writer.h"
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define OWN_FILE "/proc/self/exe"

static struct {
    char **argv;            /* borrowed; NULL: restart_init was not called */
    char folder[PATH_MAX];  /* in which the process started */
    char program[PATH_MAX]; /* where the program was then */
    bool searches_path, reads_stdin, is_requested;
} process;

bool restart_is_running_file(const char *path) {
    struct stat own, other;
    return stat(OWN_FILE, &own) == 0 && stat(path, &other) == 0 && own.st_dev == other.st_dev &&
           own.st_ino == other.st_ino;
}

/* Whether this is a file that can be executed. A relative folder starts where the process started. */
static bool find_in(struct slice folder, const char *name, char out[PATH_MAX]) {
    bool is_absolute = (folder.len ? folder.ptr[0] : name[0]) == '/';
    int len = snprintf(out, PATH_MAX, "%s%s%.*s%s%s", is_absolute ? "" : process.folder,
                       is_absolute ? "" : "/", (int)folder.len, folder.ptr, folder.len ? "/" : "", name);
    return len < PATH_MAX && access(out, X_OK) == 0;
}

static bool find_on_path(const char *name, char out[PATH_MAX]) {
    for (const char *at = getenv("PATH"); at && *at;) {
        size_t len = strcspn(at, ":");
        if (find_in((struct slice){at, len}, name, out)) return true;
        at += len + (at[len] == ':');
    }
    return false;
}

/* The name is that of another program if that one has executed this one, as `torc-server --sentinel` does. */
void restart_init(char **argv) {
    process.argv = argv;
    if (getcwd(process.folder, sizeof(process.folder)) == NULL) strcpy(process.folder, "/");
    for (int i = 1; argv[i]; i++)
        process.reads_stdin |= strcmp(argv[i], "-") == 0 && (i == 1 || argv[i + 1] == NULL);
    bool has_folder = strchr(argv[0], '/') != NULL;
    bool found =
        has_folder ? find_in(SLICE(""), argv[0], process.program) : find_on_path(argv[0], process.program);
    if (found && (restart_is_running_file(process.program) || access(OWN_FILE, F_OK) != 0)) {
        process.searches_path = !has_folder;
        return;
    }
    ssize_t len = readlink(OWN_FILE, process.program, sizeof(process.program) - 1);
    process.program[len > 0 ? len : 0] = '\0';
}

const char *restart_program(char out[PATH_MAX]) {
    if (!process.searches_path || !find_on_path(process.argv[0], out)) strcpy(out, process.program);
    return out;
}

/* Replies with an error, and returns true, if the process would not come back. */
static bool refuse(const char *program, const char *config_file, struct resp_writer *reply) {
    if (process.reads_stdin)
        resp_error(reply, "ERR This process cannot restart itself: it read its options from standard input");
    else if (getenv("UPSTART_JOB"))
        resp_error(reply, "ERR This process cannot restart itself under Upstart");
    else if (access(program, X_OK) != 0)
        resp_errorf(reply, "ERR This process cannot restart itself: its program %.300s: %s", program,
                    strerror(errno));
    else if (config_file && access(config_file, R_OK) != 0)
        resp_errorf(reply, "ERR This process cannot restart itself: its configuration file %.300s: %s",
                    config_file, strerror(errno));
    else
        return false;
    return true;
}

enum restart_command restart_take_command(const struct slice *argv, int argc, const char *config_file,
                                          struct resp_writer *reply) {
    char program[PATH_MAX];
    if (argc < 2 || !slice_is(argv[1], "restart")) return RESTART_ABSENT;
    bool only_checks = argc == 3 && slice_is(argv[2], "check");
    if (argc > 2 && !only_checks) {
        resp_error(reply, "ERR syntax error");
        return RESTART_ANSWERED;
    }
    if (refuse(restart_program(program), config_file, reply)) return RESTART_ANSWERED;
    return only_checks ? RESTART_CHECK : RESTART_ACCEPTED;
}

void restart_request(bool wanted) {
    process.is_requested = wanted;
}

bool restart_is_requested(void) {
    return process.is_requested;
}

/* Returns a copy of the arguments, with two more words. The second may be NULL. */
static char **extend_arguments(const char *first, const char *second) {
    size_t count = 0;
    while (process.argv[count])
        count++;
    char **argv = memcpy(mem_zalloc((count + 3) * sizeof(char *)), process.argv, count * sizeof(char *));
    argv[count] = (char *)(uintptr_t)first;
    argv[count + 1] = (char *)(uintptr_t)second;
    return argv;
}

int restart_spawn(const char *program, const char *flag, int input_fd, int output_fd, pid_t *pid) {
    char **argv = extend_arguments(flag, NULL);
    posix_spawn_file_actions_t actions;
    posix_spawn_file_actions_init(&actions);
    posix_spawn_file_actions_adddup2(&actions, input_fd, STDIN_FILENO);
    posix_spawn_file_actions_adddup2(&actions, output_fd, STDOUT_FILENO);
    posix_spawn_file_actions_adddup2(&actions, output_fd, STDERR_FILENO);
    if (access(process.folder, X_OK) == 0) posix_spawn_file_actions_addchdir_np(&actions, process.folder);
    int error = posix_spawn(pid, program, &actions, NULL, argv, environ);
    posix_spawn_file_actions_destroy(&actions);
    mem_free(argv);
    return error;
}

/* The memory is never freed, since the process is about to be replaced. */
void restart_add_option(const char *name, const char *value) {
    struct buf flag = {0};
    buf_printf(&flag, "--%s", name);
    process.argv = extend_arguments(mem_strdup(buf_cstr(&flag)), mem_strdup(value));
    buf_deinit(&flag);
}

/* A SIGTERM that has come since the last turn of the loop ends the process when it is unblocked. */
void restart_run(struct logger *log) {
    char program[PATH_MAX];
    sigset_t none;
    log_warning(log, "Restarting as %s", restart_program(program));
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, NULL);
    int folder = open(".", O_PATH | O_CLOEXEC); /* the log's path may be relative */
    if (chdir(process.folder) != 0)
        log_notice(log, "The folder %s cannot be entered again: %s", process.folder, strerror(errno));
    log_writer_flush();
    execv(program, process.argv);
    int error = errno;
    if (fchdir(folder) == 0) log_warning(log, "The restart failed: %s", strerror(error));
    close(folder);
}
