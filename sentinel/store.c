/* Reads and writes the two state files; store.h has their format. Reading happens once, at start, and
 * blocks. Each write runs as a job on the disk thread. */
#include "sentinel/store.h"
#include "common/base/crc.h"
#include "common/base/panic.h"
#include "common/conf/conf_posix.h"
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

/* --- reading --- */

/* Checks a file's header and checksum. If the file is intact, appends its state and returns its sequence
 * number; otherwise returns 0. */
static uint64_t parse_state_file(struct slice text, struct buf *state) {
    unsigned long long number, len, crc;
    int head = 0;
    const char *end = text.len ? memchr(text.ptr, '\n', text.len) : NULL;
    if (end == NULL || sscanf(text.ptr, "torc-sentinel %llu %llu %llx%n", &number, &len, &crc, &head) != 3)
        return 0;
    if (text.ptr + head != end || (size_t)(text.ptr + text.len - end - 1) < len) return 0;
    if (crc64(0, end + 1, len) != crc) return 0;
    buf_append(state, end + 1, len);
    return number;
}

static bool lock_files(struct store *s, int port) {
    struct buf self = {0}, other = {0};
    io_lockfile_describe_self(&self, port);
    bool busy = io_lockfile_acquire(&s->lock, s->io, buf_cstr(&s->path[0]), buf_cstr(&self), &other) ==
                IO_LOCKFILE_BUSY;
    if (busy)
        log_warning(s->log, "%s belongs to another sentinel (%s). Give this one a `dir` of its own",
                    s->path[0].ptr, buf_cstr(&other));
    buf_deinit(&self);
    buf_deinit(&other);
    return !busy;
}

bool store_open(struct store *s, struct io *io, struct logger *log, const char *dir, int port,
                struct buf *state, void (*done)(void *owner, bool ok), void *owner) {
    bool exists[2];
    *s = (struct store){.io = io, .log = log, .done = done, .owner = owner};
    for (int i = 0; i < 2; i++)
        buf_printf(&s->path[i], "%s/sentinel-%d.state%s", dir, port, i ? "2" : "");
    if (!lock_files(s, port)) return false;
    for (int i = 0; i < 2; i++) {
        struct buf text = {0}, parsed = {0};
        struct conf_error error;
        bool absent = false;
        if (!conf_posix_files.read(NULL, buf_cstr(&s->path[i]), &text, &absent, &error) && !absent) {
            log_warning(log, "%s cannot be read: %s", s->path[i].ptr, error.text);
            return false;
        }
        exists[i] = !absent;
        buf_cstr(&text);
        uint64_t number = parse_state_file(buf_slice(&text), &parsed);
        if (number > s->number) {
            s->number = number;
            buf_clear(state);
            buf_append_slice(state, buf_slice(&parsed));
        }
        buf_deinit(&text);
        buf_deinit(&parsed);
    }
    /* The first write goes to path[1], and path[0] is created only after that has succeeded. */
    if (s->number == 0 && exists[1] && !exists[0])
        log_notice(log, "The first write of %s was interrupted, so this sentinel starts with a new id",
                   s->path[1].ptr);
    if (exists[0] && s->number == 0)
        log_warning(log,
                    "%s and its .state2 file are damaged, so this sentinel's promises are lost. Remove "
                    "both files; it then joins the other sentinels with a new id",
                    s->path[0].ptr);
    return !exists[0] || s->number;
}

/* --- writing --- */

static bool write_all(int fd, struct slice text) {
    for (size_t at = 0; at < text.len;) {
        ssize_t n = pwrite(fd, text.ptr + at, text.len - at, (off_t)at);
        if (n < 0 && errno == EINTR) continue;
        if (n < 0) return false;
        at += (size_t)n;
    }
    return fdatasync(fd) == 0;
}

/* The first two writes create the files, so their directory entries must be synced too. */
static bool sync_folder(const char *path) {
    char folder[4096];
    snprintf(folder, sizeof(folder), "%.*s", (int)(strrchr(path, '/') - path), path);
    int fd = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    bool ok = fd >= 0 && fsync(fd) == 0;
    if (fd >= 0) close(fd);
    return ok;
}

static void write_job(struct io_job *job) {
    struct store *s = LIST_OWNER(job, struct store, job);
    const char *path = s->path[s->number % 2].ptr;
    int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    bool ok = fd >= 0 && write_all(fd, buf_slice(&s->text)) && (s->number > 2 || sync_folder(path));
    s->error = ok ? 0 : errno;
    if (fd >= 0) close(fd);
}

static void write_job_done(struct io_job *job) {
    struct store *s = LIST_OWNER(job, struct store, job);
    must(s->busy);
    s->busy = false;
    if (s->error)
        log_warning(
            s->log,
            "%s cannot be written: %s. This sentinel cannot vote or fence a primary until the write succeeds",
            s->path[s->number % 2].ptr, strerror(s->error));
    s->done(s->owner, s->error == 0);
}

/* A failed write is retried on the same file, because the other one holds the last durable state. */
void store_write(struct store *s, struct slice state) {
    must(!s->busy);
    s->busy = true;
    if (s->error == 0) s->number++;
    buf_clear(&s->text);
    buf_printf(&s->text, "torc-sentinel %llu %zu %llx\n", (unsigned long long)s->number, state.len,
               (unsigned long long)crc64(0, state.ptr, state.len));
    buf_append_slice(&s->text, state);
    must(s->number > 0); /* the reader takes 0 for a damaged file */
    io_job_submit(s->io, &s->job, IO_LANE_DISK, write_job, write_job_done);
}

void store_close(struct store *s) {
    must(!s->busy);
    io_lockfile_release(&s->lock);
    buf_deinit(&s->path[0]);
    buf_deinit(&s->path[1]);
    buf_deinit(&s->text);
}
