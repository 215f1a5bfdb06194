/* See scratch.h. */
#include "ctl/transfer/scratch.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/metrics/disk_capacity.h"
#include "common/service/limits.h"
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <inttypes.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#define OPEN_FOLDERS_MAX 4
#define MACHINE_SHARE    4
#define LOW_PRIORITY     10
#define DATABASES_MIN    1024
#define WATCH_US         1000 /* a server gains a few MB at most in that time */
#define WRITE_BYTES      ((size_t)256 << 10)

const char *scratch_path(struct scratch *s, const char *subfolder, const char *name) {
    buf_clear(&s->path);
    buf_printf(&s->path, "%s/%s%s", buf_cstr(&s->folder), subfolder, name);
    return buf_cstr(&s->path);
}

void scratch_read(struct scratch *s, const char *name, struct buf *out) {
    FILE *file = fopen(scratch_path(s, "", name), "re");
    char piece[4096];
    for (size_t len; file && (len = fread(piece, 1, sizeof(piece), file)) > 0;)
        buf_append(out, piece, len);
    if (file) fclose(file);
}

uint64_t scratch_memory_share(struct io *io) {
    return limits_memory_bytes(io) / MACHINE_SHARE;
}

int scratch_databases_of(struct ctl_link *server) {
    struct texts words = {0};
    int64_t most = DATABASES_MIN, count;
    const struct buf *reply = ctl_command(server, "CONFIG", "GET", "*databases", NULL);
    if (ctl_is_ok(server, reply)) ctl_read_strings(reply, &words);
    for (size_t i = 1; i < words.count; i += 2)
        if (num_parse_int64(words.items[i].bytes, words.items[i].len, &count)) most = MAX(most, count);
    texts_clear(&words);
    return (int)MIN(most, INT_MAX);
}

/* --- its files --- */

bool scratch_file_open(struct scratch *s, const char *subfolder, const char *name) {
    must(s->fd < 0);
    if (subfolder[0]) mkdir(scratch_path(s, subfolder, ""), 0700);
    s->fd = open(scratch_path(s, subfolder, name), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    s->size = s->error = 0;
    s->pace = (struct sync_pace){0};
    return s->fd >= 0 ||
           ctl_error(s->shards->ctl, "%s cannot be made: %s", buf_cstr(&s->path), strerror(errno));
}

static void sync_file(struct scratch *s) {
    struct io *io = s->shards->ctl->link.io;
    int64_t began_us = io_now_refresh(io);
    if (s->error == 0 && fdatasync(s->fd) < 0) s->error = errno;
    sync_pace_note(&s->pace, s->size, io_now_refresh(io) - began_us);
}

static void write_through(struct scratch *s, struct slice bytes) {
    while (bytes.len && s->error == 0) {
        ssize_t len = write(s->fd, bytes.ptr, MIN(bytes.len, (size_t)(sync_pace_due_at(&s->pace) - s->size)));
        if (len < 0 && errno != EINTR) s->error = errno;
        if (len <= 0) continue;
        bytes = (struct slice){bytes.ptr + len, bytes.len - (size_t)len};
        s->size += len;
        if (s->size >= sync_pace_due_at(&s->pace)) sync_file(s);
    }
}

void scratch_file_write(struct scratch *s, struct slice bytes) {
    if (s->unwritten.len + bytes.len < WRITE_BYTES) {
        buf_append_slice(&s->unwritten, bytes);
        return;
    }
    write_through(s, buf_slice(&s->unwritten));
    buf_clear(&s->unwritten);
    write_through(s, bytes);
}

bool scratch_file_close(struct scratch *s) {
    write_through(s, buf_slice(&s->unwritten));
    buf_deinit(&s->unwritten);
    sync_file(s);
    close(s->fd);
    s->fd = -1;
    return s->error == 0 ||
           ctl_error(s->shards->ctl, "%s cannot be written: %s. TMPDIR chooses another folder",
                     buf_cstr(&s->folder), strerror(s->error));
}

/* --- the server --- */

/* If memory runs out, the kernel is to end this server, and not one that serves clients. */
static void give_way(void) {
    int fd = open("/proc/self/oom_score_adj", O_WRONLY | O_CLOEXEC);
    if (fd >= 0 && write(fd, "1000", 4) < 0) perror("oom_score_adj");
    setpriority(PRIO_PROCESS, 0, LOW_PRIORITY);
}

static bool start_server(struct scratch *s) {
    char maxdisk[24], maxmemory[24], databases[24], own[PATH_MAX] = "";
    snprintf(databases, sizeof(databases), "%d", s->databases);
    snprintf(maxdisk, sizeof(maxdisk), "%" PRIu64,
             s->maxdisk ? s->maxdisk + SEGMENTS_MIN * (uint64_t)SERVER_SEGMENT_BYTES : 0);
    snprintf(maxmemory, sizeof(maxmemory), "%" PRIu64, s->maxdisk ? s->maxmemory : 0);
    struct buf program = {0};
    const char *slash = readlink("/proc/self/exe", own, sizeof(own) - 1) > 0 ? strrchr(own, '/') : NULL;
    buf_printf(&program, "%.*storc-server", slash ? (int)(slash + 1 - own) : 0, own);
    const char *path = buf_cstr(&program), *folder = buf_cstr(&s->folder);
    int log = open(scratch_path(s, "", "log"), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    pid_t pid = log >= 0 && access(path, X_OK) == 0 ? fork() : -1;
    if (pid == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        if (s->command) give_way();
        if (chdir(folder) == 0 && dup2(log, STDOUT_FILENO) >= 0 && dup2(log, STDERR_FILENO) >= 0)
            execl(path, path, "--port", "0", "--unixsocket", "./socket", "--appendonly", "yes", "--save", "",
                  "--auto-aof-rewrite-percentage", "0", "--databases", databases, "--loglevel", "warning",
                  "--maxclients", "16", "--maxdisk", maxdisk, "--maxmemory", maxmemory, "--import-mode",
                  s->command ? "yes" : "no", NULL);
        _exit(1);
    }
    if (pid < 0)
        ctl_error(s->shards->ctl, "%s, which reads append-only files, cannot be run: %s", path,
                  strerror(errno));
    else
        s->server = pid;
    if (log >= 0) close(log);
    buf_deinit(&program);
    return pid > 0;
}

/* SIGKILL comes from watch_memory, or from the kernel if other processes have taken the memory meanwhile. */
static bool is_running(struct scratch *s) {
    int status = 0;
    shards_keep_alive(s->shards);
    if (s->server && waitpid(s->server, &status, WNOHANG) != 0) s->server = 0;
    s->lacks_memory |= WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL;
    return s->server;
}

static uint64_t resident_bytes(pid_t pid) {
    char text[128];
    snprintf(text, sizeof(text), "/proc/%d/statm", (int)pid);
    FILE *statm = fopen(text, "re");
    const char *pages = statm && fgets(text, sizeof(text), statm) ? strchr(text, ' ') : NULL;
    if (statm) fclose(statm);
    return pages ? strtoull(pages, NULL, 10) * (uint64_t)sysconf(_SC_PAGESIZE) : 0;
}

/* The kernel is asked, because a server does not answer while short commands build large values. */
static void watch_memory(struct io_timer *timer) {
    struct scratch *s = LIST_OWNER(timer, struct scratch, memory_watch);
    struct io *io = s->shards->ctl->link.io;
    if (s->server == 0 || s->memory_max == 0) return;
    if (resident_bytes(s->server) > s->memory_max)
        kill(s->server, SIGKILL);
    else
        io_timer_set(io, timer, io_now_us(io) + WATCH_US);
}

/* A server that has dropped its connection is ending already, and its status tells why. */
static void end_server(struct scratch *s, const struct ctl_link *l) {
    CTL_WAIT(w, l, CTL_WAIT_BRIEF_MS) {
        if (!is_running(s) || l->up) break;
    }
    io_timer_cancel(l->io, &s->memory_watch);
    if (s->server && kill(s->server, SIGKILL) == 0) waitpid(s->server, NULL, 0);
    s->server = 0;
}

static void on_reply(void *link, struct slice reply) {
    struct ctl_link *l = link;
    buf_clear(&l->reply);
    if (reply.ptr) buf_append_slice(&l->reply, reply);
    l->answered = true;
}

/* This function and the next two return false if the server ends. Loading and saving have no time limit. */
static bool connect_to(struct scratch *s, struct ctl_link *l, const struct io_addr *socket) {
    bool is_open = false;
    CTL_WAIT(w, l, CTL_WAIT_FOREVER) {
        int pid;
        if (!is_running(s) || l->failed || l->up) break;
        if (is_open || !io_unix_lives(socket, &pid)) continue;
        resp_client_open(&l->conn, scratch_path(s, "", "socket"), 0, false, &l->login, NULL);
        is_open = true;
    }
    return l->up;
}

static bool ask(struct scratch *s, struct ctl_link *l, const struct slice *words, size_t count) {
    if (!l->up) return false;
    l->answered = false;
    resp_client_send_argv(&l->conn, words, (unsigned)count, on_reply, l);
    while (!l->answered && is_running(s))
        io_turn(l->io, 100000);
    return l->answered && l->reply.len;
}

/* A load would wait without end for room on the disk or in the machine's memory. Memory that the server has
 * not touched counts too, because torc-ctl needs it to read the snapshot. */
static bool await_data(struct scratch *s, struct ctl_link *l) {
    const struct slice words[] = {SLICE("INFO"), SLICE("memory"), SLICE("persistence")};
    CTL_WAIT(w, l, CTL_WAIT_FOREVER) {
        if (!ask(s, l, words, 3)) break;
        struct slice info = buf_slice(&l->reply);
        s->lacks_memory |= s->memory_max && (uint64_t)info_text_int(info, "used_memory") > s->memory_max;
        if (s->lacks_memory) break;
        if (info_text_is(info, "loading", "0")) return true;
        if (info_text_is(info, "disk_status", "failing") || info_text_int(info, "disk_halts_loading")) break;
        if (ctl_wait_every(&w, 5000))
            ctl_say(s->shards->ctl, "The temporary server has loaded %" PRId64 " MB.\n",
                    info_text_int(info, "loading_loaded_bytes") >> 20);
    }
    return false;
}

static bool send_command(struct scratch *s, struct ctl_link *l) {
    struct slice *words = mem_alloc(s->command->count * sizeof(*words));
    for (size_t i = 0; i < s->command->count; i++)
        words[i] = text_slice(&s->command->items[i]);
    bool ok = ask(s, l, words, s->command->count) && ctl_is_ok(l, &l->reply);
    if (ok) buf_append_slice(&s->reply, buf_slice(&l->reply));
    mem_free(words);
    return ok;
}

/* The server's warnings tell of damage, and of an incomplete last command that it has dropped. */
bool scratch_save(struct scratch *s, const char *what) {
    struct ctl *c = s->shards->ctl;
    struct ctl_link link;
    struct io_addr socket;
    struct buf log = {0};
    if (!io_addr_parse(&socket, scratch_path(s, "", "socket"), 0))
        return ctl_error(c, "TMPDIR is too long for a Unix socket");
    if (!start_server(s)) return false;
    io_timer_init(&s->memory_watch, watch_memory);
    watch_memory(&s->memory_watch);
    ctl_link_init_like(&link, &(struct ctl_link){.io = c->link.io});
    bool ok = connect_to(s, &link, &socket) && await_data(s, &link) &&
              (!s->command || send_command(s, &link)) && ask(s, &link, &SLICE("SAVE"), 1) &&
              ctl_is_ok(&link, &link.reply);
    end_server(s, &link);
    ctl_link_deinit(&link);
    s->lacks_memory &= !ok;
    scratch_read(s, "log", &log);
    if (log.len) fprintf(stderr, "The temporary server has logged:\n%s", buf_cstr(&log));
    buf_deinit(&log);
    if (s->lacks_memory)
        return ctl_error(c,
                         "the temporary server for %s was killed, probably for lack of memory. Run the "
                         "command on a machine with more free memory",
                         what);
    return ok || ctl_error(c,
                           "%s could not be loaded and saved as a snapshot. Check it with torc-check, and "
                           "check the free memory and the room in TMPDIR",
                           what);
}

/* --- the folder --- */

static int remove_entry(const char *path, const struct stat *file, int type, struct FTW *walk) {
    return remove(path);
}

/* Runs in a child, and deletes the folder when the pipe is closed. Exits with 0 or an errno. */
static void run_cleaner(const char *folder, int pipe_end) {
    char byte;
    setsid(); /* a signal to torc-ctl's process group must not end it */
    signal(SIGTERM, SIG_IGN);
    dup2(pipe_end, STDIN_FILENO);
    closefrom(STDIN_FILENO + 1);
    while (read(STDIN_FILENO, &byte, 1) < 0 && errno == EINTR)
        continue;
    _exit(nftw(folder, remove_entry, OPEN_FOLDERS_MAX, FTW_DEPTH | FTW_PHYS) == 0 ? 0 : errno);
}

const char *scratch_parent(void) {
    const char *parent = getenv("TMPDIR");
    return parent && parent[0] ? parent : "/var/tmp";
}

/* The server inherits the pipe, so the cleaner also waits for its end. */
bool scratch_open(struct scratch *s, struct shards *shards) {
    int ends[2];
    *s = (struct scratch){.shards = shards, .cleaner = -1, .fd = -1};
    buf_printf(&s->folder, "%s/torc-import-XXXXXX", scratch_parent());
    const char *folder = buf_cstr(&s->folder);
    if (mkdtemp(s->folder.ptr) == NULL) {
        ctl_error(shards->ctl, "%s cannot be made: %s. TMPDIR chooses another folder", folder,
                  strerror(errno));
    } else if (pipe(ends) != 0 || (s->cleaner = fork()) < 0) {
        ctl_error(shards->ctl, "no process can be started: %s", strerror(errno));
        rmdir(folder);
    } else {
        if (s->cleaner == 0) run_cleaner(folder, ends[0]);
        close(ends[0]);
        s->cleaner_pipe = ends[1];
        return true;
    }
    buf_deinit(&s->folder);
    return false;
}

void scratch_close(struct scratch *s) {
    int status = 0;
    if (s->fd >= 0) close(s->fd);
    close(s->cleaner_pipe);
    waitpid(s->cleaner, &status, 0);
    if (status != 0)
        ctl_say(s->shards->ctl, "Note: %s could not be deleted: %s.\n", buf_cstr(&s->folder),
                strerror(WIFEXITED(status) ? WEXITSTATUS(status) : EINTR));
    buf_deinit(&s->folder);
    buf_deinit(&s->path);
    buf_deinit(&s->reply);
    buf_deinit(&s->unwritten);
}
