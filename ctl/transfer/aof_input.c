/* Only a server can run the file's commands, and a server also repairs and appends to what it loads. So:
 *
 *      copy the files into a private folder ─► torc-server loads them ─► SAVE ─► open the snapshot ─► delete the folder
 *
 * That server listens only on a Unix socket in the folder, and ends with torc-ctl. A further process deletes
 * the folder, so that no copy of the data stays if torc-ctl is killed. */
#include "ctl/transfer/aof_input.h"
#include "common/base/printable.h"
#include "common/io/io_file.h"
#include "common/metrics/disk_capacity.h"
#include "common/service/limits.h"
#include "server/persist/aof/aof_manifest.h"
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <ftw.h>
#include <limits.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#define PIECE_BYTES      ((size_t)16 << 20)
#define OPEN_FOLDERS_MAX 4
#define MACHINE_SHARE    4

struct conversion {
    struct ctl *ctl;
    struct shards *target;
    const char *path;
    struct buf folder, scratch;
    pid_t server; /* 0: none is running */
    pid_t cleaner;
    int cleaner_pipe;
};

static bool ends_in(const char *text, const char *end) {
    const char *dot = strrchr(text, '.');
    return dot && strcmp(dot, end) == 0;
}

static bool is_folder(const char *path) {
    struct stat file;
    return stat(path, &file) == 0 && S_ISDIR(file.st_mode);
}

/* Whether its folder has a file that matches `pattern` and is not empty. */
static bool has_beside(const char *path, const char *pattern) {
    const char *slash = strrchr(path, '/');
    char parent[PATH_MAX];
    struct stat file;
    bool found = false;
    snprintf(parent, sizeof(parent), "%.*s.", slash ? (int)(slash + 1 - path) : 0, path);
    DIR *folder = opendir(parent);
    for (const struct dirent *entry; folder && (entry = readdir(folder));)
        found |= fnmatch(pattern, entry->d_name, 0) == 0 &&
                 fstatat(dirfd(folder), entry->d_name, &file, 0) == 0 && file.st_size > 0;
    if (folder) closedir(folder);
    return found;
}

/* Whether it is the base of an append-only file that has later writes. */
static bool has_increments(const char *path) {
    return fnmatch("*.base.rdb", path, 0) == 0 && has_beside(path, "*.incr.aof");
}

bool aof_input_check_snapshot(struct ctl *c, const char *path) {
    const char *slash = strrchr(path, '/');
    bool is_discarded = fnmatch("discarded-*.rdb", slash ? slash + 1 : path, 0) == 0;
    if (is_discarded || !has_beside(path, "torc-move-*.keys")) return true;
    return ctl_error(
        c,
        "%s lacks the slot moves in the torc-move files beside it. Run SAVE on its server first. "
        "To use it as it is, copy it to another folder",
        path);
}

bool aof_input_is_at(const char *path) {
    return is_folder(path) || ends_in(path, ".manifest") || ends_in(path, ".aof") || has_increments(path);
}

/* The result is valid until the next call. */
static const char *in_folder(struct conversion *x, const char *subfolder, const char *name) {
    buf_clear(&x->scratch);
    buf_printf(&x->scratch, "%s/%s%s", buf_cstr(&x->folder), subfolder, name);
    return buf_cstr(&x->scratch);
}

static void read_text(const char *path, struct buf *out) {
    FILE *file = fopen(path, "re");
    char piece[4096];
    for (size_t len; file && (len = fread(piece, 1, sizeof(piece), file)) > 0;)
        buf_append(out, piece, len);
    if (file) fclose(file);
}

/* --- the copy --- */

static bool copy_file(struct conversion *x, const char *from, const char *to) {
    int in = open(from, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (in < 0) return ctl_error(x->ctl, "%s cannot be read: %s", from, strerror(errno));
    int out = open(to, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    ssize_t len = -1;
    while (out >= 0 && (len = sendfile(out, in, NULL, PIECE_BYTES)) > 0) {
        io_turn(x->ctl->link.io, 0);
        shards_keep_alive(x->target);
    }
    if (len < 0)
        ctl_error(x->ctl, "%s cannot be copied to %s: %s. TMPDIR chooses another folder", from, to,
                  strerror(errno));
    if (out >= 0) close(out);
    close(in);
    return len == 0;
}

static bool copy_part(struct conversion *x, const char *manifest, const char *name) {
    const char *slash = strrchr(manifest, '/');
    struct buf from = {0};
    if (strpbrk(name, "/\n"))
        return ctl_error(x->ctl, "%s has the invalid name '%s'", manifest, PRINTABLE(slice_of(name)));
    buf_printf(&from, "%.*s%s", slash ? (int)(slash + 1 - manifest) : 0, manifest, name);
    bool ok = copy_file(x, buf_cstr(&from), in_folder(x, "appendonlydir/", name));
    buf_deinit(&from);
    return ok;
}

static bool copy_parts(struct conversion *x, const char *manifest) {
    struct aof_manifest m = {0};
    struct aof_manifest_error err = {0};
    struct buf text = {0};
    mkdir(in_folder(x, "", "appendonlydir"), 0700);
    const char *copy = in_folder(x, "appendonlydir/", "appendonly.aof.manifest");
    if (!copy_file(x, manifest, copy)) return false;
    read_text(copy, &text);
    bool ok = (aof_manifest_parse(&m, buf_slice(&text), &err) ||
               ctl_error(x->ctl, "%s: %s", manifest, err.reason)) &&
              (aof_manifest_last(&m) || ctl_error(x->ctl, "%s lists no file", manifest)) &&
              (m.base.name == NULL || copy_part(x, manifest, m.base.name));
    for (int i = 0; ok && i < m.incr_count; i++)
        ok = copy_part(x, manifest, m.incrs[i].name);
    aof_manifest_deinit(&m);
    buf_deinit(&err.text);
    buf_deinit(&text);
    return ok;
}

static void note_manifest(void *names, const char *name) {
    if (ends_in(name, ".manifest") && strncmp(name, "temp-", strlen("temp-")) != 0)
        texts_add(names, slice_of(name), 0);
}

static bool copy_folder(struct conversion *x) {
    struct texts names = {0};
    struct buf manifest = {0};
    int result = io_disk_list(x->ctl->link.io, x->path, note_manifest, &names);
    if (result < 0)
        ctl_error(x->ctl, "%s cannot be read: %s", x->path, strerror(-result));
    else if (names.count == 1)
        buf_printf(&manifest, "%s/%s", x->path, names.items->bytes);
    else
        ctl_error(x->ctl,
                  "%s has %zu files *.manifest. Name one of them or an RDB file; for a backup, use restore",
                  x->path, names.count);
    bool ok = manifest.len && copy_parts(x, buf_cstr(&manifest));
    buf_deinit(&manifest);
    texts_clear(&names);
    return ok;
}

static bool copy_original(struct conversion *x) {
    if (is_folder(x->path)) return copy_folder(x);
    if (ends_in(x->path, ".manifest")) return copy_parts(x, x->path);
    if (strstr(x->path, ".incr.aof") || strstr(x->path, ".base.aof") || ends_in(x->path, ".rdb"))
        return ctl_error(x->ctl, "%s is only a part of an append-only file; name its folder", x->path);
    return copy_file(x, x->path, in_folder(x, "", "appendonly.aof"));
}

/* --- the server --- */

static unsigned long long target_total(const struct conversion *x, const char *field) {
    uint64_t total = 0;
    for (unsigned i = 0; i < x->target->count; i++)
        total += shard_number(&x->target->all[i], field);
    return total;
}

/* If the target keeps values on disk, this server does too. The target may share its machine. */
static bool start_server(struct conversion *x) {
    char maxdisk[24], maxmemory[24];
    unsigned long long disk = target_total(x, "maxdisk"), memory = target_total(x, "maxmemory"),
                       share = limits_memory_bytes(x->ctl->link.io) / MACHINE_SHARE;
    if (memory == 0 || memory > share) memory = share;
    snprintf(maxdisk, sizeof(maxdisk), "%llu",
             disk ? disk + SEGMENTS_MIN * (uint64_t)SERVER_SEGMENT_BYTES : 0);
    snprintf(maxmemory, sizeof(maxmemory), "%llu", disk ? memory : 0);
    char own[PATH_MAX] = "";
    struct buf program = {0};
    const char *slash = readlink("/proc/self/exe", own, sizeof(own) - 1) > 0 ? strrchr(own, '/') : NULL;
    buf_printf(&program, "%.*storc-server", slash ? (int)(slash + 1 - own) : 0, own);
    const char *path = buf_cstr(&program), *folder = buf_cstr(&x->folder);
    int log = open(in_folder(x, "", "log"), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    pid_t pid = log >= 0 && access(path, X_OK) == 0 ? fork() : -1;
    if (pid == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        if (chdir(folder) == 0 && dup2(log, STDOUT_FILENO) >= 0 && dup2(log, STDERR_FILENO) >= 0)
            execl(path, path, "--port", "0", "--unixsocket", "./socket", "--appendonly", "yes", "--save", "",
                  "--databases", "1024", "--loglevel", "warning", "--maxclients", "16", "--maxdisk", maxdisk,
                  "--maxmemory", maxmemory, NULL);
        _exit(1);
    }
    if (pid < 0)
        ctl_error(x->ctl, "%s, which reads append-only files, cannot be run: %s", path, strerror(errno));
    else
        x->server = pid;
    if (log >= 0) close(log);
    buf_deinit(&program);
    return pid > 0;
}

static void on_reply(void *link, struct slice reply) {
    struct ctl_link *l = link;
    buf_clear(&l->reply);
    if (reply.ptr) buf_append_slice(&l->reply, reply);
    l->answered = true;
}

/* A load would wait without end for room on the disk or in the machine's memory. */
static bool load_is_halted(struct slice info) {
    return info_text_is(info, "disk_status", "failing") || info_text_int(info, "disk_halts_loading");
}

/* Returns false if the server ends or refuses. Loading and saving take as long as the data needs. */
static bool await_snapshot(struct conversion *x, struct ctl_link *l, const struct io_addr *socket) {
    enum { STARTING, LOADING, SAVING, CHECKING } state = STARTING;
    CTL_WAIT(w, l, CTL_WAIT_FOREVER) {
        int pid;
        shards_keep_alive(x->target);
        if (waitpid(x->server, NULL, WNOHANG) != 0) {
            x->server = 0;
            break;
        }
        if (state == STARTING && io_unix_lives(socket, &pid)) {
            resp_client_open(&l->conn, in_folder(x, "", "socket"), 0, false, &l->login, NULL);
            state = LOADING;
        } else if (l->failed) {
            break;
        } else if (state == LOADING && l->up) {
            l->answered = false;
            resp_client_send(&l->conn, on_reply, l, "SAVE", NULL);
            state = SAVING;
        } else if (state == SAVING && l->answered) {
            if (!ctl_is_error(&l->reply, ERROR_LOADING)) return l->reply.len && ctl_is_ok(l, &l->reply);
            l->answered = false;
            resp_client_send(&l->conn, on_reply, l, "INFO", "memory", NULL);
            state = CHECKING;
        } else if (state == CHECKING && l->answered) {
            if (load_is_halted(buf_slice(&l->reply))) break;
            state = LOADING;
        }
    }
    return false;
}

/* The server's warnings tell of damage, and of an incomplete last command that it has dropped. */
static bool run_server(struct conversion *x) {
    struct ctl_link link;
    struct io_addr socket;
    struct buf log = {0};
    if (!io_addr_parse(&socket, in_folder(x, "", "socket"), 0))
        return ctl_error(x->ctl, "TMPDIR is too long for a Unix socket");
    if (!start_server(x)) return false;
    ctl_link_init_like(&link, &(struct ctl_link){.io = x->ctl->link.io});
    bool ok = await_snapshot(x, &link, &socket);
    ctl_link_deinit(&link);
    if (x->server && kill(x->server, SIGKILL) == 0) waitpid(x->server, NULL, 0);
    read_text(in_folder(x, "", "log"), &log);
    if (log.len) fprintf(stderr, "The temporary server has logged:\n%s", buf_cstr(&log));
    buf_deinit(&log);
    return ok || ctl_error(x->ctl,
                           "%s could not be loaded and saved as a snapshot. Check it with torc-check, and "
                           "check the free memory and the room in TMPDIR",
                           x->path);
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

/* The server inherits the pipe, so the cleaner also waits for its end. */
static bool make_folder(struct conversion *x) {
    const char *parent = getenv("TMPDIR");
    int ends[2];
    buf_printf(&x->folder, "%s/torc-import-XXXXXX", parent && parent[0] ? parent : "/var/tmp");
    const char *folder = buf_cstr(&x->folder);
    if (mkdtemp(x->folder.ptr) == NULL)
        return ctl_error(x->ctl, "%s cannot be made: %s. TMPDIR chooses another folder", folder,
                         strerror(errno));
    x->cleaner = pipe(ends) == 0 ? fork() : -1;
    if (x->cleaner == 0) run_cleaner(folder, ends[0]);
    if (x->cleaner < 0) {
        ctl_error(x->ctl, "no process can be started: %s", strerror(errno));
        rmdir(folder);
        return false;
    }
    close(ends[0]);
    x->cleaner_pipe = ends[1];
    return true;
}

static void delete_folder(struct conversion *x) {
    int status = 0;
    close(x->cleaner_pipe);
    waitpid(x->cleaner, &status, 0);
    if (status != 0)
        ctl_say(x->ctl, "Note: %s could not be deleted: %s.\n", buf_cstr(&x->folder),
                strerror(WIFEXITED(status) ? WEXITSTATUS(status) : EINTR));
}

bool aof_input_convert(struct shards *target, struct data_file *file) {
    struct conversion x = {.ctl = target->ctl, .target = target, .path = file->path};
    if (make_folder(&x)) {
        ctl_say(x.ctl, "Loading a copy of %s into a temporary server in %s.\n", x.path, buf_cstr(&x.folder));
        if (copy_original(&x) && run_server(&x)) {
            const char *snapshot = in_folder(&x, "", "dump.rdb");
            file->bytes = data_file_at(snapshot).bytes;
            file->snapshot = fopen(snapshot, "re");
            if (file->snapshot == NULL) ctl_error(x.ctl, "%s cannot be read: %s", snapshot, strerror(errno));
        }
        delete_folder(&x);
    }
    buf_deinit(&x.folder);
    buf_deinit(&x.scratch);
    return file->snapshot != NULL;
}
