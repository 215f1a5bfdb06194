/* The snapshot is saved to a temporary file in `dir`, which a helper thread then reads back in chunks.
 *
 *      snapshot ─► temp-sync-<pid>.rdb ─► length() ─► read ─► take() ─► read … ─► done()
 *
 * One read is in flight at a time, and the next starts only when the replicas are ready for more. */
#include "server/repl/primary/spool.h"
#include "common/base/panic.h"
#include "common/io/io_file.h"
#include "common/io/io_job.h"
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define READ_BYTES ((size_t)512 << 10)

struct spool {
    struct io_job job; /* must be first: callbacks cast the job to the spool */
    struct io *io;
    const struct spool_events *events;
    struct mem_account *account;
    struct snapshot *snapshot; /* while the file is written */
    char *path;                /* owned */
    int fd, error;
    int64_t size, read_to;
    struct buf chunk; /* belongs to the helper thread while `job_out` */
    bool job_out, opened;
    char aborted[160];
};

static void free_chunk(struct spool *s) {
    struct mem_account *outer = mem_account_enter(s->account);
    buf_deinit(&s->chunk);
    mem_account_enter(outer);
}

static void finish(struct spool *s) {
    const struct spool_events *events = s->events;
    char error[sizeof(s->aborted)];
    memcpy(error, s->aborted, sizeof(error));
    if (s->fd >= 0) io_disk_close(s->io, s->fd);
    free_chunk(s);
    mem_free(s->path);
    mem_free_sized(s, sizeof(*s));
    events->done(events->owner, error[0] ? error : NULL);
}

static void fail(struct spool *s, const char *reason) {
    if (s->aborted[0] == 0) snprintf(s->aborted, sizeof(s->aborted), "%s", reason);
}

/* The file is unlinked as soon as it is open: it stays readable, and a crash leaves nothing behind. */
static void open_file(struct spool *s) {
    s->fd = io_disk_open(s->io, s->path, O_RDONLY | O_CLOEXEC, 0);
    s->size = s->fd < 0 ? s->fd : io_disk_size(s->io, s->fd);
    s->error = s->size < 0 ? (int)s->size : 0;
    io_disk_unlink(s->io, s->path);
}

static void work(struct io_job *job) {
    struct spool *s = (struct spool *)job;
    if (s->fd < 0) {
        open_file(s);
        return;
    }
    size_t len = s->size - s->read_to < (int64_t)READ_BYTES ? (size_t)(s->size - s->read_to) : READ_BYTES;
    buf_reserve(&s->chunk, len);
    ssize_t got = io_disk_read(s->io, s->fd, s->chunk.ptr, len, s->read_to);
    s->error = got == (ssize_t)len ? 0 : got < 0 ? (int)got : -EIO;
    s->chunk.len = len;
}

static void done(struct io_job *job) {
    struct spool *s = (struct spool *)job;
    s->job_out = false;
    if (s->error) fail(s, strerror(-s->error));
    if (s->aborted[0]) {
        finish(s);
        return;
    }
    if (!s->opened) {
        s->opened = true;
        s->events->length(s->events->owner, s->size);
    } else {
        s->read_to += (int64_t)s->chunk.len;
        s->events->take(s->events->owner, &s->chunk);
        free_chunk(s);
    }
    if (s->read_to == s->size)
        finish(s);
    else
        spool_turn(s);
}

static void submit(struct spool *s) {
    must(!s->job_out);
    s->job_out = true;
    io_job_submit_charged(s->io, &s->job, s->account, IO_LANE_DISK, work, done);
}

void spool_turn(struct spool *s) {
    if (s->opened && !s->job_out && s->events->ready(s->events->owner)) submit(s);
}

static void saved(void *owner, const char *error) {
    struct spool *s = owner;
    s->snapshot = NULL;
    if (error) fail(s, error);
    if (s->aborted[0])
        finish(s);
    else
        submit(s);
}

struct spool *spool_begin(const struct snapshot_conf *conf, const struct spool_events *events) {
    struct spool *s = mem_zalloc(sizeof(*s));
    s->io = conf->io;
    s->events = events;
    s->account = conf->account;
    s->fd = -1;
    char name[64];
    snprintf(name, sizeof(name), "temp-sync-%d.rdb", (int)getpid());
    struct buf path = {0};
    buf_printf(&path, "%s/%s", conf->folder, name);
    s->path = mem_strdup(buf_cstr(&path));
    buf_deinit(&path);
    struct snapshot_conf file = *conf;
    file.name = name;
    s->snapshot = snapshot_begin(&file, saved, s);
    return s;
}

void spool_abort(struct spool *s, const char *reason) {
    fail(s, reason);
    if (s->snapshot)
        snapshot_abort(s->snapshot, reason);
    else if (!s->job_out)
        finish(s);
}
