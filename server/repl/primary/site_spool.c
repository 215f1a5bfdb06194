/* A queue of bytes whose older part is in an unlinked file. It lets the snapshot of a sync end at the disk's
 * pace instead of the link's.
 *
 *      input ─► memory ─┬─► file ─────────────────────┬─► the connection's output
 *                       └── while the file is empty ──┘
 *
 * The file is a ring. If it cannot grow to its maximum, it keeps the size that it has reached. A full ring
 * takes bytes at the link's pace, so the sync goes on as it would without a file. Bytes leave memory only
 * after they were written, so a failed write loses nothing.
 *
 * Helper threads make all calls to the disk, one job at a time. */
#include "server/repl/primary/site_spool.h"
#include "common/base/panic.h"
#include "common/io/io_file.h"
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <unistd.h>

#define BLOCK_BYTES ((int64_t)512 << 10)

struct site_spool {
    struct io_job job; /* must be first: callbacks cast the job to the spool */
    struct site_spool_conf conf;
    struct buf path;

    struct resp_writer input; /* follows `taken` */
    struct resp_chunk *taken; /* owned; the oldest bytes in memory */
    size_t taken_at;          /* in the first of these chunks */
    size_t taken_bytes;       /* that are left of all of them */

    int64_t capacity;      /* of the ring */
    int64_t written, sent; /* totals; invariant: sent <= written <= sent + capacity */
    bool is_busy, is_destroyed, has_read, cannot_write;

    /* These belong to the helper thread while `is_busy`. */
    int fd, error;
    struct buf block;
};

static int64_t least(int64_t a, int64_t b) {
    return a < b ? a : b;
}

/* --- on a helper thread --- */

static int prepare_to_grow(struct site_spool *s) {
    struct io *io = s->conf.io;
    if (s->fd < 0) {
        s->fd = io_disk_open(io, s->path.ptr, O_RDWR | O_CREAT | O_EXCL, 0600);
        int error = s->fd < 0 ? s->fd : io_disk_unlink(io, s->path.ptr);
        if (error) return error;
    }
    int64_t free_bytes = io_disk_free_bytes(io, s->fd);
    if (free_bytes < 0) return (int)free_bytes;
    return free_bytes - BLOCK_BYTES < s->conf.leave_free ? -ENOSPC : 0;
}

static void write_block(struct io_job *job) {
    struct site_spool *s = (struct site_spool *)job;
    s->error = s->written < s->capacity ? prepare_to_grow(s) : 0;
    if (s->error) return;
    ssize_t result = io_disk_write(job->io, s->fd, s->block.ptr, s->block.len, s->written % s->capacity);
    if (result < 0) s->error = (int)result;
}

static void read_block(struct io_job *job) {
    struct site_spool *s = (struct site_spool *)job;
    ssize_t result = io_disk_read(job->io, s->fd, s->block.ptr, s->block.len, s->sent % s->capacity);
    s->error = result == (ssize_t)s->block.len ? 0 : -EIO;
}

static void close_file(struct io_job *job) {
    const struct site_spool *s = (struct site_spool *)job;
    if (s->fd >= 0) io_disk_close(job->io, s->fd);
}

/* --- the bytes in memory --- */

static void copy_oldest_to_block(struct site_spool *s, int64_t max) {
    if (s->taken == NULL) {
        s->taken_bytes = resp_writer_bytes(&s->input);
        s->taken = resp_writer_take(&s->input);
    }
    size_t at = s->taken_at;
    s->block.len = 0;
    for (const struct resp_chunk *chunk = s->taken; chunk && max; chunk = chunk->next) {
        int64_t len = least((int64_t)(chunk->len - at), max);
        buf_append(&s->block, resp_chunk_bytes(chunk) + at, (size_t)len);
        max -= len;
        at = 0;
    }
}

static void drop_oldest(struct site_spool *s, size_t len) {
    must(len <= s->taken_bytes);
    s->taken_bytes -= len;
    s->taken_at += len;
    while (s->taken && s->taken_at >= s->taken->len) {
        struct resp_chunk *chunk = s->taken;
        s->taken = chunk->next;
        s->taken_at -= chunk->len;
        chunk->next = NULL;
        resp_chunks_return(s->conf.pool, chunk);
    }
}

/* --- jobs --- */

static void submit(struct site_spool *s, void (*work)(struct io_job *), void (*done)(struct io_job *)) {
    must(!s->is_busy);
    s->is_busy = true;
    io_job_submit(s->conf.io, &s->job, IO_LANE_DISK, work, done);
}

static void after_close(struct io_job *job) {
    struct site_spool *s = (struct site_spool *)job;
    buf_deinit(&s->block);
    buf_deinit(&s->path);
    mem_free(s);
}

static void after_read(struct io_job *job) {
    struct site_spool *s = (struct site_spool *)job;
    s->is_busy = false;
    s->has_read = true;
    if (s->is_destroyed) submit(s, close_file, after_close);
}

static void after_write(struct io_job *job) {
    struct site_spool *s = (struct site_spool *)job;
    s->is_busy = false;
    if (s->is_destroyed) {
        submit(s, close_file, after_close);
    } else if (s->error) {
        log_warning(s->conf.log, "A sync to another site goes on at its link's pace. Cannot write %s: %s",
                    s->path.ptr,
                    s->error == -ENOSPC ? "too little space would be left for saves" : strerror(-s->error));
        s->cannot_write = s->written >= s->capacity;
        s->capacity = least(s->capacity, s->written);
    } else {
        s->written += (int64_t)s->block.len;
        drop_oldest(s, s->block.len);
    }
}

/* How many of `bytes` one job can move at this position of the ring. */
static int64_t block_len(const struct site_spool *s, int64_t position, int64_t bytes) {
    return least(least(bytes, BLOCK_BYTES), s->capacity - position % s->capacity);
}

bool site_spool_turn(struct site_spool *s, struct resp_writer *out, bool wants_more) {
    if (s->is_busy) return true;
    bool had_read = s->has_read;
    if (had_read) {
        if (s->error) return false;
        resp_raw(out, s->block.ptr, s->block.len);
        s->sent += (int64_t)s->block.len;
        s->has_read = false;
    }
    int64_t stored = site_spool_file_bytes(s), waiting = (int64_t)site_spool_memory_bytes(s);
    must(stored >= 0 && stored <= s->capacity);
    bool may_write = waiting >= BLOCK_BYTES && stored < s->capacity && !s->cannot_write;
    if (wants_more && stored == 0 && waiting) {
        copy_oldest_to_block(s, BLOCK_BYTES);
        resp_raw(out, s->block.ptr, s->block.len);
        drop_oldest(s, s->block.len);
    } else if (wants_more && stored && !(may_write && had_read)) { /* reads and writes take turns */
        s->block.len = (size_t)block_len(s, s->sent, stored);
        submit(s, read_block, after_read);
    } else if (may_write) {
        copy_oldest_to_block(s, block_len(s, s->written, s->capacity - stored));
        submit(s, write_block, after_write);
    }
    return true;
}

/* --- setup and queries --- */

struct site_spool *site_spool_create(const struct site_spool_conf *conf, const char *folder) {
    struct site_spool *s = mem_zalloc(sizeof(*s));
    s->conf = *conf;
    s->capacity = conf->file_max;
    s->fd = -1;
    buf_printf(&s->path, "%s/temp-site-%d-%" PRIu64, folder, (int)getpid(), conf->id);
    (void)buf_cstr(&s->path);
    buf_reserve(&s->block, BLOCK_BYTES);
    resp_writer_init(&s->input, conf->pool);
    return s;
}

void site_spool_destroy(struct site_spool **spool) {
    struct site_spool *s = *spool;
    *spool = NULL;
    resp_chunks_return(s->conf.pool, s->taken);
    resp_writer_deinit(&s->input);
    s->is_destroyed = true;
    if (!s->is_busy) submit(s, close_file, after_close);
}

struct resp_writer *site_spool_input(struct site_spool *s) {
    return &s->input;
}

size_t site_spool_memory_bytes(const struct site_spool *s) {
    return s->taken_bytes + resp_writer_bytes(&s->input);
}

int64_t site_spool_file_bytes(const struct site_spool *s) {
    return s->written - s->sent;
}
