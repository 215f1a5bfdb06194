/* The parent and the commands that use it share only files, so any later torc-ctl can start and stop a
 * process:
 *
 *      <folder>/parent.lock           locked by the parent while it runs; the lock tells its process id
 *      <folder>/wanted/server-7001    the parent keeps this process running; SIGUSR1 makes it look at once
 *      <folder>/server-7001.pid       the process; a proxy's successor writes its own id there
 *      <folder>/server-7001.log       its output, unless that goes to the parent's
 *
 * A process id counts only while it belongs to a program of Torc that works in the process's folder. So a
 * stale file does no harm, and a new parent takes over the children of one that was killed. */
#include "ctl/deployment/children.h"
#include "common/base/mem.h"
#include "common/service/shutdown_halt.h"
#include "ctl/deployment/includes.h"
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#define ANY_PROGRAM       "torc-" /* a child is torc-ctl until it has executed its program */
#define DELETED_MARK      " (deleted)"
#define TICK_MS           250
#define RESTART_TICKS     4 /* before a restart; it doubles while the process keeps ending early */
#define RESTART_TICKS_MAX 32
#define EARLY_TICKS       40
#define STOP_POLL_MS      20
#define STOP_NOTICE_MS    5000
#define STOP_MS           300000 /* a server saves its data first */

/* --- files --- */

static const char *path_of(const struct machine *m, const char *name, const char *suffix,
                           char out[PATH_MAX]) {
    snprintf(out, PATH_MAX, "%s/%s%s", m->folder, name, suffix);
    return out;
}

static const char *wanted_path(const struct machine *m, const char *name, char out[PATH_MAX]) {
    return path_of(m, "wanted/", name, out);
}

static void read_start(const char *path, char *out, size_t size) {
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t len = fd < 0 ? 0 : read(fd, out, size - 1);
    out[len < 0 ? 0 : len] = '\0';
    if (fd >= 0) close(fd);
}

bool children_is_program(pid_t pid, const char *name_start) {
    char path[40], name[16];
    snprintf(path, sizeof(path), "/proc/%d/comm", (int)pid);
    read_start(path, name, strlen(name_start) + 1);
    return pid > 1 && pid != getpid() && strcmp(name, name_start) == 0;
}

bool children_read_folder(pid_t pid, char out[PATH_MAX]) {
    char path[40];
    snprintf(path, sizeof(path), "/proc/%d/cwd", (int)pid);
    ssize_t len = readlink(path, out, PATH_MAX - 1), mark = len - (ssize_t)strlen(DELETED_MARK);
    out[len < 0 ? 0 : len] = '\0';
    bool is_deleted = mark > 0 && strcmp(out + mark, DELETED_MARK) == 0;
    if (is_deleted) out[mark] = '\0';
    return is_deleted;
}

static bool is_same_file(const char *one, const char *other) {
    struct stat a, b;
    return stat(one, &a) == 0 && stat(other, &b) == 0 && a.st_dev == b.st_dev && a.st_ino == b.st_ino;
}

/* A deleted folder has only its path, which must have the same names below a folder that still exists. In
 * another container that path means another folder. */
bool children_works_in(pid_t pid, const char *folder) {
    char its[PATH_MAX + 40], ours[PATH_MAX];
    snprintf(its, sizeof(its), "/proc/%d/cwd", (int)pid);
    if (is_same_file(its, folder)) return true;
    if (!children_read_folder(pid, ours)) return false;
    snprintf(its, sizeof(its), "/proc/%d/root%s", (int)pid, ours);
    snprintf(ours, sizeof(ours), "%s", folder);
    while (!is_same_file(its, ours[0] ? ours : "/")) {
        char *its_name = strrchr(its, '/'), *our_name = strrchr(ours, '/');
        if (its_name == NULL || our_name == NULL || strcmp(its_name, our_name) != 0) return false;
        if (access(ours, F_OK) == 0) return false;
        *its_name = *our_name = '\0';
    }
    return true;
}

/* Release 0.3.0 accepted an included `dir`. The first `dir` is the rendered one, which in a copied folder
 * would lead to the original's process. */
static bool works_in_included_dir(pid_t pid, const struct local_process *p) {
    struct deployment_options all = {0};
    struct buf dir = {0};
    includes_read_configuration(p->folder, &all);
    unsigned lines = 0;
    for (unsigned i = 0; i < all.count; i++)
        lines += strcmp(all.all[i].name, "dir") == 0;
    const char *last = lines > 1 ? deployment_options_find(&all, "dir") : NULL;
    if (last) buf_printf(&dir, "%s/%s", last[0] == '/' ? "" : p->folder, last);
    bool works = last && children_works_in(pid, buf_cstr(&dir));
    deployment_options_deinit(&all);
    buf_deinit(&dir);
    return works;
}

static bool is_process(pid_t pid, const struct local_process *p) {
    return children_is_program(pid, ANY_PROGRAM) &&
           (children_works_in(pid, p->folder) || works_in_included_dir(pid, p));
}

/* The next process in `all`, which is /proc, that runs the program of `p`; 0: none. */
static pid_t next_of_program(DIR *all, const struct local_process *p) {
    for (const struct dirent *entry; all && (entry = readdir(all));) {
        pid_t pid = (pid_t)strtol(entry->d_name, NULL, 10);
        if (children_is_program(pid, strrchr(p->program, '/') + 1)) return pid;
    }
    return 0;
}

static bool writes_log_of(pid_t pid, const struct machine *m, const struct local_process *p) {
    char output[40], log[PATH_MAX];
    snprintf(output, sizeof(output), "/proc/%d/fd/1", (int)pid);
    return is_same_file(output, path_of(m, p->name, ".log", log));
}

static pid_t read_pid(const char *path) {
    char text[16];
    read_start(path, text, sizeof(text));
    return (pid_t)strtol(text, NULL, 10);
}

/* 0 if it does not run. A full disk leaves the pid file empty. A parent of release 0.3.0 overwrites that of a
 * process in an included `dir`, which it takes for ended. */
static pid_t pid_of(const struct machine *m, const struct local_process *p) {
    char path[PATH_MAX];
    pid_t named = read_pid(path_of(m, p->name, ".pid", path)), pid;
    if (is_process(named, p)) return named;
    DIR *all = access(path, F_OK) == 0 ? opendir("/proc") : NULL;
    while ((pid = next_of_program(all, p)))
        if (children_works_in(pid, p->folder) ? named == 0
                                              : writes_log_of(pid, m, p) && works_in_included_dir(pid, p))
            break;
    if (all) closedir(all);
    return pid;
}

/* A proxy may have predecessors, which serve their last clients in the same folder. `pid` may be 0. */
static void send_signal(pid_t pid, const struct local_process *p, int signo) {
    DIR *all = p->kind == PROCESS_PROXY ? opendir("/proc") : NULL;
    for (pid_t other; (other = next_of_program(all, p));)
        if (other != pid && children_works_in(other, p->folder)) kill(other, signo);
    if (all) closedir(all);
    if (pid) kill(pid, signo);
}

void children_signal_proxies(const struct local_process *p, int signo) {
    send_signal(0, p, signo);
}

/* -1 if there is no parent, and 0 if it is in another container. Not for the parent, which would lose its
 * lock. */
static pid_t parent_of(const struct machine *m) {
    char path[PATH_MAX];
    struct flock lock = {.l_type = F_WRLCK};
    int fd = open(path_of(m, "parent", ".lock", path), O_RDONLY | O_CLOEXEC);
    bool is_held = fd >= 0 && fcntl(fd, F_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
    if (fd >= 0) close(fd);
    return !is_held ? -1 : lock.l_pid > 0 ? lock.l_pid : 0;
}

bool children_have_parent(const struct machine *m) {
    return parent_of(m) >= 0;
}

/* --- the parent --- */

struct child {
    struct local_process process;
    pid_t pid;                 /* 0: it does not run */
    unsigned ticks;            /* since it has started or ended */
    unsigned restart_ticks;    /* to wait before the next start */
    struct timespec wanted_at; /* the time of its file in wanted/, at the last look */
};

struct parent {
    struct machine *m;
    struct child *children; /* owned; all that were ever wanted */
    unsigned count;
    bool shares_output; /* the children write to the parent's output, not to files */
    pid_t worker;       /* the rest of `up`; 0: none */
    int code;           /* not 0 once the worker has failed */
    int lock_fd;
    sigset_t signals;
};

static void watch_signals(struct parent *parent) {
    static const int signals[] = {SIGCHLD, SIGTERM, SIGINT, SIGUSR1, SIGHUP};
    sigemptyset(&parent->signals);
    for (size_t i = 0; i < sizeof(signals) / sizeof(*signals); i++)
        sigaddset(&parent->signals, signals[i]);
    sigprocmask(SIG_BLOCK, &parent->signals, NULL);
    signal(SIGCHLD, SIG_DFL);
    signal(SIGINT, SIG_DFL); /* a shell ignores it for a command in the background */
}

/* Returns 0 or an errno. What an earlier parent was asked for is forgotten. */
static int become_parent(struct parent *parent) {
    char path[PATH_MAX];
    struct flock lock = {.l_type = F_WRLCK};
    watch_signals(parent);
    int fd = parent->lock_fd =
        open(path_of(parent->m, "parent", ".lock", path), O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0640);
    if (fd < 0 || fcntl(fd, F_SETLK, &lock) != 0) return errno;
    DIR *wanted = opendir(wanted_path(parent->m, "", path));
    for (const struct dirent *entry; wanted && (entry = readdir(wanted));)
        unlinkat(dirfd(wanted), entry->d_name, 0);
    if (wanted) closedir(wanted);
    prctl(PR_SET_CHILD_SUBREAPER, 1);
    return 0;
}

static void redirect_output(const char *path) {
    int fd = open(path, O_WRONLY | O_CREAT | O_APPEND | O_NOFOLLOW, 0640);
    if (fd < 0) return;
    dup2(fd, STDOUT_FILENO);
    dup2(fd, STDERR_FILENO);
    if (fd > STDERR_FILENO) close(fd);
}

static void close_input(void) {
    close(STDIN_FILENO);
    open("/dev/null", O_RDONLY);
}

__attribute__((noreturn)) static void become(const struct parent *parent, const struct local_process *p) {
    char path[PATH_MAX];
    setsid(); /* Ctrl+C reaches only the parent, which stops its children in order */
    close_input();
    if (!parent->shares_output) redirect_output(path_of(parent->m, p->name, ".log", path));
    unsetenv("NOTIFY_SOCKET");
    sigprocmask(SIG_UNBLOCK, &parent->signals, NULL);
    if (p->kind == PROCESS_PROXY)
        execl(p->program, p->program, p->conf, "--pidfile", path_of(parent->m, p->name, ".pid", path), NULL);
    else
        execl(p->program, p->program, p->conf, NULL);
    fprintf(stderr, "torc-ctl: cannot run %s: %s\n", p->program, strerror(errno));
    _exit(1);
}

static bool is_wanted(const struct parent *parent, const struct child *child) {
    char path[PATH_MAX];
    return access(wanted_path(parent->m, child->process.name, path), F_OK) == 0;
}

static bool is_halted(const struct parent *parent, const struct child *child) {
    char path[PATH_MAX];
    return access(path_of(parent->m, child->process.name, "/" MACHINE_CONF_NAME HALT_SUFFIX, path), F_OK) ==
           0;
}

/* The folder is entered before the fork, so that the process id counts from the first moment. */
static void spawn(struct parent *parent, struct child *child) {
    const struct local_process *p = &child->process;
    char path[PATH_MAX];
    pid_t pid = chdir(p->folder) == 0 ? fork() : -1;
    if (pid == 0) become(parent, p);
    if (pid < 0) fprintf(stderr, "torc-ctl: cannot start %s: %s\n", p->name, strerror(errno));
    must(chdir("/") == 0);
    child->ticks = 0;
    child->restart_ticks = child->restart_ticks == 0 ? RESTART_TICKS : child->restart_ticks * 2;
    if (child->restart_ticks > RESTART_TICKS_MAX) child->restart_ticks = RESTART_TICKS_MAX;
    if (pid < 0) return;
    child->pid = pid;
    int fd = open(path_of(parent->m, p->name, ".pid", path), O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW, 0644);
    if (fd < 0 || dprintf(fd, "%d\n", (int)pid) < 0)
        fprintf(stderr, "torc-ctl: cannot write %s: %s\n", path, strerror(errno));
    if (fd >= 0) close(fd);
    if (!is_wanted(parent, child)) kill(pid, SIGTERM); /* a `stop` has come too early to find it */
}

/* Follows a proxy to its successor, also to one that has crashed since the last look. */
static void observe(const struct parent *parent, struct child *child) {
    const struct local_process *p = &child->process;
    char path[PATH_MAX];
    pid_t latest = p->kind == PROCESS_PROXY ? read_pid(path_of(parent->m, p->name, ".pid", path)) : 0;
    if (latest == 0) latest = child->pid;
    pid_t named = pid_of(parent->m, p);
    child->pid = named ? named : latest && is_process(latest, p) ? latest : 0;
}

static void add_wanted(struct parent *parent) {
    char path[PATH_MAX];
    struct local_process p;
    DIR *wanted = opendir(wanted_path(parent->m, "", path));
    for (const struct dirent *entry; wanted && (entry = readdir(wanted));) {
        unsigned i = 0;
        while (i < parent->count && strcmp(parent->children[i].process.name, entry->d_name) != 0)
            i++;
        if (i < parent->count || !machine_process_named(parent->m, entry->d_name, &p)) continue;
        parent->children = mem_realloc(parent->children, (i + 1) * sizeof(*parent->children));
        parent->children[parent->count++] = (struct child){.process = p};
    }
    if (wanted) closedir(wanted);
}

/* A stop and a start can both fall between two looks. */
static bool is_wanted_anew(const struct parent *parent, struct child *child) {
    char path[PATH_MAX];
    struct stat file;
    struct timespec before = child->wanted_at;
    if (stat(wanted_path(parent->m, child->process.name, path), &file) == 0) child->wanted_at = file.st_mtim;
    return child->wanted_at.tv_sec != before.tv_sec || child->wanted_at.tv_nsec != before.tv_nsec;
}

static void keep_alive(struct parent *parent, struct child *child, bool is_tick) {
    bool was_running = child->pid != 0;
    observe(parent, child);
    child->ticks += is_tick;
    bool wanted = is_wanted(parent, child), anew = is_wanted_anew(parent, child);
    if (!wanted) {
        child->restart_ticks = 0;
    } else if (child->pid) {
        if (child->ticks >= EARLY_TICKS) child->restart_ticks = RESTART_TICKS;
    } else if (is_halted(parent, child)) {
        if (was_running) send_signal(0, &child->process, SIGTERM);
        child->restart_ticks = 0;
    } else if (was_running && anew) {
        child->restart_ticks = 0;
    } else if (was_running) {
        fprintf(stderr, "torc-ctl: %s has ended, and will be started again\n", child->process.name);
        child->ticks = 0;
    } else if (child->ticks >= child->restart_ticks) {
        spawn(parent, child);
    }
}

/* Returns the signal that has come, or -1 after the time. It also reaps orphans. */
static int await_signal(struct parent *parent, long ms) {
    int signo = sigtimedwait(&parent->signals, NULL, &(struct timespec){.tv_nsec = ms * 1000000}), status;
    for (pid_t pid; (pid = waitpid(-1, &status, WNOHANG)) > 0;) {
        if (pid != parent->worker) continue;
        parent->worker = 0;
        parent->code = WIFEXITED(status) ? WEXITSTATUS(status) : 1;
    }
    return signo;
}

/* A server that cannot save its data stays. A further signal is passed on, so that it tries again. Returns
 * false if an `up` wants the processes again. */
static bool stop_kind(struct parent *parent, enum process_kind kind) {
    int signo = SIGTERM;
    for (unsigned waited_ms = 0, running = 1; running; waited_ms += STOP_POLL_MS) {
        running = 0;
        for (struct child *child = parent->children; child < parent->children + parent->count; child++) {
            if (child->process.kind != kind) continue;
            observe(parent, child);
            if (child->pid == 0) continue;
            running++;
            if (signo == SIGTERM || signo == SIGINT) send_signal(child->pid, &child->process, signo);
            if (waited_ms == STOP_NOTICE_MS)
                fprintf(stderr, "torc-ctl: waiting for %s to end; its log says why\n", child->process.name);
        }
        if (running) signo = await_signal(parent, STOP_POLL_MS);
        if (running && signo == SIGUSR1 && parent->code == 0) return false;
    }
    return true;
}

static bool stop_children(struct parent *parent) {
    if (parent->worker) {
        kill(parent->worker, SIGKILL);
        waitpid(parent->worker, NULL, 0);
        parent->worker = 0;
    }
    signal(SIGUSR1, SIG_IGN); /* discards a request from before the stop */
    signal(SIGUSR1, SIG_DFL);
    for (int step = 0; step < PROCESS_KINDS; step++)
        if (!stop_kind(parent, machine_stop_order(parent->m, step))) return false;
    return true;
}

/* Returns false once nothing is left to supervise, after `down --all` or in a deleted folder. */
static bool keep_children_alive(struct parent *parent, bool is_tick) {
    struct stat lock;
    bool any_runs = false, any_halted = false;
    add_wanted(parent);
    for (struct child *child = parent->children; child < parent->children + parent->count; child++) {
        keep_alive(parent, child, is_tick);
        any_runs |= child->pid != 0;
        any_halted |= child->pid == 0 && is_halted(parent, child);
    }
    return any_runs || !(any_halted || (fstat(parent->lock_fd, &lock) == 0 && lock.st_nlink == 0));
}

__attribute__((noreturn)) static void supervise(struct parent *parent) {
    do {
        int signo = 0;
        while (signo != SIGTERM && signo != SIGINT && parent->code == 0 &&
               keep_children_alive(parent, signo < 0))
            signo = await_signal(parent, TICK_MS);
    } while (!stop_children(parent));
    await_signal(parent, STOP_POLL_MS); /* leaves no zombie to a first process that reaps none */
    _exit(parent->code);
}

static bool fail_to_supervise(struct machine *m, int error) {
    if (error == EAGAIN || error == EACCES)
        return ctl_error(m->ctl, "another 'torc-ctl %s' has the folder %s, or you may not write there",
                         deployment_command(m->deployment), m->folder);
    return ctl_error(m->ctl, "cannot run processes in %s: %s", m->folder, strerror(error));
}

bool children_stay_in_foreground(struct machine *m) {
    struct parent parent = {.m = m, .shares_output = !isatty(STDOUT_FILENO)};
    if (!machine_make_folder(m, m->folder)) return false;
    ctl_link_deinit(&m->ctl->link); /* an event loop and its threads do not survive a fork */
    fflush(NULL);
    int error = become_parent(&parent);
    parent.worker = error ? -1 : fork();
    if (parent.worker > 0) supervise(&parent);
    if (parent.worker < 0 && error == 0) error = errno;
    signal(SIGINT, error ? SIG_DFL : SIG_IGN); /* the parent ends this process */
    sigprocmask(SIG_UNBLOCK, &parent.signals, NULL);
    m->shares_output = parent.shares_output;
    must(ctl_link_init(&m->ctl->link));
    return error == 0 || fail_to_supervise(m, error);
}

static bool detach_parent(struct machine *m) {
    int ready[2], error = 0;
    if (pipe2(ready, O_CLOEXEC) != 0) return fail_to_supervise(m, errno);
    fflush(NULL);
    pid_t pid = fork();
    if (pid == 0) {
        struct parent parent = {.m = m};
        char path[PATH_MAX];
        int first_free = STDERR_FILENO + 1;
        setsid();
        close_input();
        redirect_output(path_of(m, "parent", ".log", path));
        dup2(ready[1], first_free);
        closefrom(first_free + 1);
        error = become_parent(&parent);
        if (write(first_free, &error, sizeof(error)) < 0 || error) _exit(1);
        close(first_free);
        supervise(&parent);
    }
    if (pid < 0) error = errno;
    close(ready[1]);
    if (pid > 0 && read(ready[0], &error, sizeof(error)) != sizeof(error)) error = EPIPE;
    close(ready[0]);
    return error == 0 || fail_to_supervise(m, error);
}

/* --- the runner --- */

/* The files that root writes for another user's parent must be that user's. */
static bool prepare(struct machine *m) {
    char path[PATH_MAX];
    struct stat lock;
    if (parent_of(m) == 0)
        return ctl_error(m->ctl, "a 'torc-ctl %s' in another container has the folder %s",
                         deployment_command(m->deployment), m->folder);
    if (geteuid() == 0 && children_have_parent(m) && stat(path_of(m, "parent", ".lock", path), &lock) == 0) {
        m->owner = lock.st_uid;
        m->group = lock.st_gid;
    }
    return true;
}

static bool is_running(struct machine *m, const struct local_process *p) {
    return pid_of(m, p) != 0;
}

static bool signal_parent(struct machine *m, int signo) {
    pid_t parent = parent_of(m);
    return parent <= 0 || kill(parent, signo) == 0 || errno == ESRCH ||
           ctl_error(m->ctl, "cannot reach the 'torc-ctl %s' with the process id %d: %s",
                     deployment_command(m->deployment), (int)parent, strerror(errno));
}

static bool start(struct machine *m, const struct local_process *p) {
    char path[PATH_MAX];
    return (children_have_parent(m) || detach_parent(m)) &&
           machine_make_folder(m, path_of(m, "wanted", "", path)) &&
           machine_write(m, path, p->name, SLICE("")) && signal_parent(m, SIGUSR1);
}

static void describe_log(struct machine *m, const struct local_process *p, struct buf *out) {
    char path[PATH_MAX];
    buf_append_str(out, m->shares_output ? "its output above" : path_of(m, p->name, ".log", path));
}

static bool stop(struct machine *m, const struct local_process *p) {
    char path[PATH_MAX];
    if (unlink(wanted_path(m, p->name, path)) != 0 && errno != ENOENT)
        return ctl_error(m->ctl, "cannot remove %s: %s", path, strerror(errno));
    pid_t signalled = 0;
    CTL_WAIT(w, &m->ctl->link, STOP_MS) {
        pid_t pid = pid_of(m, p); /* a parent of release 0.3.0 may have started it twice */
        if (pid == 0) break;
        if (pid != signalled) send_signal(pid, p, SIGTERM);
        signalled = pid;
        if (w.waited_ms >= STOP_NOTICE_MS && ctl_wait_tells(&w))
            ctl_say(m->ctl, "Waiting for %s to end.\n", p->name);
        if (ctl_wait_is_last(&w))
            return ctl_error(m->ctl, "%s does not end; see %s", p->name, path_of(m, p->name, ".log", path));
    }
    unlink(path_of(m, p->name, ".pid", path));
    return true;
}

static bool stop_all(struct machine *m) {
    if (!prepare(m) || !signal_parent(m, SIGTERM)) return false;
    CTL_WAIT(w, &m->ctl->link, STOP_MS) {
        if (!children_have_parent(m)) break;
        if (w.waited_ms >= STOP_NOTICE_MS && ctl_wait_tells(&w))
            ctl_say(m->ctl, "Waiting for the servers to save their data. Their logs are in %s.\n", m->folder);
        if (ctl_wait_is_last(&w))
            return ctl_error(m->ctl, "some processes do not end; see the logs in %s", m->folder);
    }
    return true;
}

const struct runner children_runner = {.prepare = prepare,
                                       .is_running = is_running,
                                       .start = start,
                                       .stop = stop,
                                       .stop_all = stop_all,
                                       .describe_log = describe_log};
