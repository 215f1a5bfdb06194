/* The simulated disk of one loop: files in memory that know what of them would survive a power cut.
 *
 *      write ─► data                          names: made by open, rename, unlink
 *          └──► changes ── sync ─► durable          └── sync_dir ─► durable_path
 *
 * `data` is what reads see; `changes` are the writes and cuts since the last sync, in order. A sync applies
 * them to `durable`, one that fails forgets them.
 *
 * A path is one name; folders are prefixes. Each file is an object apart from its names, as with inodes: an
 * open descriptor keeps an unlinked file alive. A scratch file (sim.h) cannot survive, so it has no
 * `changes`. It has holes instead, and faults of its own. */
#include "common/base/buf.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/io/io_file.h"
#include "common/io/sim_int.h"
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

struct disk_change {
    int64_t offset; /* of a write; the new size of a cut */
    size_t len;
    char *bytes; /* owned; NULL: a cut */
};

struct file {
    char *path;         /* owned; NULL: unlinked */
    char *durable_path; /* owned; NULL: its name would not survive */
    struct buf data, durable;
    struct disk_change *changes; /* owned */
    size_t change_count;
    unsigned open_count;
    bool folder, scratch;
    struct buf blocks;   /* of a scratch file: a byte for each, which is 0 for a hole */
    size_t block_count;  /* that are no holes */
    char *target;        /* owned; not NULL: a link */
    uint64_t number;     /* no other file has it */
    int64_t modified_us; /* by the wall's clock */
    int locked_by;       /* a descriptor; -1: none */
};

struct handle {
    struct file *file; /* NULL: free */
    int flags;
    int sync_error; /* of a failed sync through another descriptor; Linux tells it to each one once */
};

struct sim_disk {
    struct file **files;
    size_t file_count;
    uint64_t files_made;
    struct handle *handles;
    int handle_count;
    struct disk_fault {
        int error; /* 0: none */
        unsigned after, count;
    } faults[SIM_DISK_CALLS];
    size_t limit; /* 0: none */
    bool off;
    struct sim_scratch_faults scratch_faults;
    uint64_t bad_blocks_seed;
    int64_t bad_read_us, bad_write_us;
};

/* The contents of files are no memory of the process that writes them. */
static _Thread_local struct mem_account contents_account;

static void free_contents(void *ptr) {
    struct mem_account *outer = mem_account_enter(&contents_account);
    mem_free(ptr);
    mem_account_enter(outer);
}

struct sim_disk *sim_disk_create(void) {
    return mem_zalloc(sizeof(struct sim_disk));
}

static void forget_changes(struct file *f) {
    for (size_t i = 0; i < f->change_count; i++)
        free_contents(f->changes[i].bytes);
    free_contents(f->changes);
    f->changes = NULL;
    f->change_count = 0;
}

static void file_free(struct file *f) {
    forget_changes(f);
    mem_free(f->path);
    mem_free(f->durable_path);
    mem_free(f->target);
    free_contents(f->data.ptr);
    free_contents(f->durable.ptr);
    free_contents(f->blocks.ptr);
    mem_free_sized(f, sizeof *f);
}

void sim_disk_destroy(struct sim_disk **disk) {
    for (size_t i = 0; i < (*disk)->file_count; i++)
        file_free((*disk)->files[i]);
    mem_free((*disk)->files);
    mem_free((*disk)->handles);
    mem_free_sized(*disk, sizeof **disk);
    *disk = NULL;
}

static struct sim_disk *disk_of(struct io *io) {
    return sim_loop_of(io)->disk;
}

/* What has this name, be it a link. */
static struct file *find_name(struct sim_disk *d, const char *path) {
    for (size_t i = 0; i < d->file_count; i++) {
        if (d->files[i]->path && strcmp(d->files[i]->path, path) == 0) return d->files[i];
    }
    return NULL;
}

static struct file *find(struct sim_disk *d, const char *path) {
    struct file *f = find_name(d, path);
    for (int i = 0; f && f->target && i < 40; i++)
        f = find_name(d, f->target);
    return f && f->target ? NULL : f;
}

static struct file *file_new(struct sim_disk *d, const char *path) {
    struct file *f = mem_zalloc(sizeof *f);
    f->path = mem_strdup(path);
    f->number = ++d->files_made;
    f->locked_by = -1;
    d->files = mem_realloc(d->files, (d->file_count + 1) * sizeof *d->files);
    d->files[d->file_count++] = f;
    return f;
}

/* Files that nothing names and nobody has open are gone. */
static void sweep(struct sim_disk *d) {
    size_t kept = 0;
    for (size_t i = 0; i < d->file_count; i++) {
        struct file *f = d->files[i];
        if (f->path || f->durable_path || f->open_count)
            d->files[kept++] = f;
        else
            file_free(f);
    }
    d->file_count = kept;
}

/* --- faults --- */

void sim_disk_fail(struct io *io, enum sim_disk_call call, int error, unsigned after, unsigned count) {
    sim_loop_of(io)->disk->faults[call] = (struct disk_fault){count ? error : 0, after, count};
}

void sim_disk_limit(struct io *io, size_t bytes) {
    sim_loop_of(io)->disk->limit = bytes;
}

void sim_disk_switch(struct io *io, bool on) {
    sim_loop_of(io)->disk->off = !on;
}

/* 0, or the negative errno that this call ends with. */
static int fault(struct io *io, enum sim_disk_call call) {
    struct disk_fault *f = &disk_of(io)->faults[call];
    if (f->error == 0) return 0;
    if (f->after) {
        f->after--;
        return 0;
    }
    int error = f->error;
    if (--f->count == 0) f->error = 0;
    return -error;
}

/* --- contents --- */

static void resize(struct buf *data, size_t size) {
    if (size > data->len) {
        size_t more = size - data->len;
        struct mem_account *outer = mem_account_enter(&contents_account);
        buf_reserve(data, more);
        mem_account_enter(outer);
        memset(data->ptr + data->len, 0, more);
    }
    data->len = size;
}

static void apply(struct buf *data, const struct disk_change *c) {
    if (c->bytes == NULL) {
        resize(data, (size_t)c->offset);
        return;
    }
    if ((size_t)c->offset + c->len > data->len) resize(data, (size_t)c->offset + c->len);
    memcpy(data->ptr + c->offset, c->bytes, c->len);
}

/* Changes what reads see, and remembers it for the next sync. */
static void change(struct io *io, struct file *f, int64_t offset, const void *bytes, size_t len) {
    int64_t now_us = io_wall_us(io);
    struct disk_change c = {offset, len, NULL};
    if (bytes && len == 0) return;
    struct mem_account *outer = mem_account_enter(&contents_account);
    if (bytes) {
        c.bytes = mem_alloc(len);
        memcpy(c.bytes, bytes, len);
    }
    apply(&f->data, &c);
    f->modified_us = now_us;
    f->changes = mem_realloc(f->changes, (f->change_count + 1) * sizeof(*f->changes));
    f->changes[f->change_count++] = c;
    mem_account_enter(outer);
}

/* --- scratch files --- */

void sim_scratch_set_faults(struct io *io, struct sim_scratch_faults faults) {
    disk_of(io)->scratch_faults = faults;
    disk_of(io)->bad_blocks_seed = rng_next(&sim_world_of(io)->rng);
}

struct sim_scratch_usage sim_scratch_usage(struct io *io) {
    const struct sim_disk *d = disk_of(io);
    struct sim_scratch_usage usage = {.bad_read_us = d->bad_read_us, .bad_write_us = d->bad_write_us};
    for (size_t i = 0; i < d->file_count; i++) {
        if (d->files[i]->scratch) usage.size += d->files[i]->data.len;
        usage.bytes += d->files[i]->block_count * IO_DIRECT_BLOCK;
    }
    return usage;
}

int64_t sim_disk_job_delay_us(struct io *io, const struct io_job *job) {
    uint32_t max_us = job->lane == IO_LANE_VALUES ? disk_of(io)->scratch_faults.delay_max_us : 0;
    return max_us ? sim_draw(sim_world_of(io), max_us) : 0;
}

static bool is_whole_blocks(const void *bytes, size_t len, int64_t offset) {
    return ((uintptr_t)bytes | len | (uint64_t)offset) % IO_DIRECT_BLOCK == 0;
}

static void punch_scratch(struct file *f, size_t from, size_t to) {
    to = MIN(to, f->data.len);
    if (from < to) memset(f->data.ptr + from, 0, to - from);
    for (size_t i = howmany(from, IO_DIRECT_BLOCK); i < to / IO_DIRECT_BLOCK; i++) {
        f->block_count -= (size_t)f->blocks.ptr[i];
        f->blocks.ptr[i] = 0;
    }
}

static void resize_scratch(struct file *f, size_t size) {
    punch_scratch(f, size, SIZE_MAX);
    resize(&f->data, size);
    resize(&f->blocks, howmany(size, IO_DIRECT_BLOCK));
}

static ssize_t write_scratch(struct io *io, struct file *f, const char *bytes, size_t len, int64_t offset) {
    struct sim_world *w = sim_world_of(io);
    struct sim_disk *d = disk_of(io);
    const struct sim_scratch_faults *faults = &d->scratch_faults;
    if (!is_whole_blocks(bytes, len, offset)) return -EINVAL;
    bool fails = faults->failing_writes && sim_draw(w, 999) < faults->failing_writes;
    size_t end = fails ? (size_t)sim_draw(w, (uint32_t)(len / IO_DIRECT_BLOCK)) * IO_DIRECT_BLOCK : len;
    int error = fails ? EIO : 0;
    for (size_t done = 0; done < end; done += IO_DIRECT_BLOCK) {
        size_t at = (size_t)offset + done;
        bool is_new = at >= f->data.len || !f->blocks.ptr[at / IO_DIRECT_BLOCK];
        if (is_new && faults->bytes_max && sim_scratch_usage(io).bytes >= faults->bytes_max) {
            error = ENOSPC;
            break;
        }
        if (at >= f->data.len) resize_scratch(f, at + IO_DIRECT_BLOCK);
        memcpy(f->data.ptr + at, bytes + done, IO_DIRECT_BLOCK);
        f->blocks.ptr[at / IO_DIRECT_BLOCK] = 1;
        f->block_count += is_new;
    }
    if (error) d->bad_write_us = w->now_us;
    return error ? -error : (ssize_t)len;
}

#define GARBLED_BITS 4 /* of a block */

/* Does to the bytes that were read what their bad blocks do. */
static ssize_t spoil_read(struct io *io, const struct file *f, char *out, size_t len, int64_t offset) {
    struct sim_disk *d = disk_of(io);
    const struct sim_scratch_faults *faults = &d->scratch_faults;
    if (!is_whole_blocks(out, len, offset)) return -EINVAL;
    for (size_t at = 0; at < len; at += IO_DIRECT_BLOCK) {
        struct rng rng;
        rng_seed(&rng, d->bad_blocks_seed + (uint64_t)offset + at);
        uint64_t lot = rng_below(&rng, 1000);
        if (lot >= faults->unreadable + faults->garbled + faults->misplaced) continue;
        d->bad_read_us = sim_world_of(io)->now_us;
        if (lot < faults->unreadable) return -EIO;
        if (lot < faults->unreadable + faults->garbled) {
            for (int i = 0; i < GARBLED_BITS; i++)
                out[at + rng_below(&rng, IO_DIRECT_BLOCK)] ^= (char)(1 << i);
        } else {
            size_t other = rng_below(&rng, f->data.len / IO_DIRECT_BLOCK);
            memcpy(out + at, f->data.ptr + other * IO_DIRECT_BLOCK, IO_DIRECT_BLOCK);
        }
    }
    return (ssize_t)len;
}

/* --- the calls --- */

static struct handle *handle_at(struct io *io, int fd) {
    struct sim_disk *d = disk_of(io);
    return !d->off && fd >= 0 && fd < d->handle_count && d->handles[fd].file ? &d->handles[fd] : NULL;
}

static int sim_open(struct io *io, const char *path, int flags, mode_t mode) {
    struct sim_disk *d = disk_of(io);
    struct file *f = find(d, path);
    if (d->off) return -EIO;
    if (!f && !(flags & O_CREAT)) return -ENOENT;
    if (f && flags & O_CREAT && flags & O_EXCL) return -EEXIST;
    if (f && f->folder && (flags & O_ACCMODE) != O_RDONLY) return -EISDIR;
    int error = f ? 0 : fault(io, SIM_DISK_OPEN);
    if (error) return error;
    if (!f) f = file_new(d, path);
    if (flags & O_TRUNC && f->data.len) change(io, f, 0, NULL, 0);
    int fd = 0;
    while (fd < d->handle_count && d->handles[fd].file)
        fd++;
    if (fd == d->handle_count) {
        d->handles = mem_realloc(d->handles, ((size_t)d->handle_count + 1) * sizeof *d->handles);
        d->handle_count++;
    }
    d->handles[fd] = (struct handle){.file = f, .flags = flags};
    f->open_count++;
    return fd;
}

static int sim_close(struct io *io, int fd) {
    struct handle *h = handle_at(io, fd);
    if (!h) return -EBADF;
    if (h->file->locked_by == fd) h->file->locked_by = -1;
    h->file->open_count--;
    h->file = NULL;
    sweep(disk_of(io));
    return 0;
}

static ssize_t sim_read(struct io *io, int fd, void *out, size_t len, int64_t offset) {
    struct handle *h = handle_at(io, fd);
    if (!h) return -EBADF;
    if (offset < 0) return -EINVAL;
    size_t size = h->file->data.len;
    if ((size_t)offset >= size) return 0;
    if (len > size - (size_t)offset) len = size - (size_t)offset;
    if (len) memcpy(out, h->file->data.ptr + offset, len);
    return h->file->scratch ? spoil_read(io, h->file, out, len, offset) : (ssize_t)len;
}

static size_t used_bytes(const struct sim_disk *d) {
    size_t used = 0;
    for (size_t i = 0; i < d->file_count; i++)
        used += d->files[i]->data.len;
    return used;
}

static int64_t sim_free_bytes(struct io *io, int fd) {
    const struct sim_disk *d = disk_of(io);
    if (d->limit == 0) return INT64_MAX;
    return d->limit > used_bytes(d) ? (int64_t)(d->limit - used_bytes(d)) : 0;
}

/* Whether this write finds no room; files that are open count, too. */
static bool is_full(const struct sim_disk *d, const struct file *f, int64_t end) {
    if (d->limit == 0 || (size_t)end <= f->data.len) return false;
    return used_bytes(d) + (size_t)end - f->data.len > d->limit;
}

static ssize_t sim_write(struct io *io, int fd, const void *bytes, size_t len, int64_t offset) {
    struct handle *h = handle_at(io, fd);
    if (!h || (h->flags & O_ACCMODE) == O_RDONLY) return -EBADF;
    if (offset < 0) return -EINVAL;
    if (h->file->scratch) return write_scratch(io, h->file, bytes, len, offset);
    if (h->flags & O_DIRECT && (len % IO_DIRECT_BLOCK || offset % IO_DIRECT_BLOCK)) return -EINVAL;
    int error = fault(io, SIM_DISK_WRITE);
    if (is_full(disk_of(io), h->file, offset + (int64_t)len)) return -ENOSPC;
    if (error && len) len = (size_t)sim_draw(sim_world_of(io), (uint32_t)len - 1);
    change(io, h->file, offset, bytes, len);
    return error ? error : (ssize_t)len;
}

/* One part at a time: a call that takes several may be short anywhere, and the caller goes on. */
static ssize_t sim_write_parts(struct io *io, int fd, const struct iovec *parts, unsigned count,
                               int64_t offset) {
    return sim_write(io, fd, parts->iov_base, parts->iov_len, offset);
}

/* Of older changes, what these bytes lie over is gone: a later sync must not bring it back. */
static void overwrite(struct file *f, int64_t offset, size_t len) {
    for (size_t i = 0; i < f->change_count; i++) {
        struct disk_change *c = &f->changes[i];
        int64_t from = offset > c->offset ? offset : c->offset,
                to = offset + (int64_t)len < c->offset + (int64_t)c->len ? offset + (int64_t)len
                                                                         : c->offset + (int64_t)c->len;
        if (c->bytes && from < to)
            memcpy(c->bytes + (from - c->offset), f->data.ptr + from, (size_t)(to - from));
    }
}

/* As the kernel does it for a file without buffers: unaligned is an error, and nothing else is synced. */
static ssize_t sim_write_durable(struct io *io, int fd, const struct iovec *parts, unsigned count,
                                 int64_t offset) {
    struct handle *h = handle_at(io, fd);
    if (!h || !(h->flags & O_DIRECT)) return h ? -EINVAL : -EBADF;
    size_t len = parts->iov_len;
    must(count == 1 && offset + (int64_t)len <= (int64_t)h->file->durable.len); /* the blocks are there */
    ssize_t n = sim_write(io, fd, parts->iov_base, len, offset);
    if (n < 0) return n;
    int error = fault(io, SIM_DISK_SYNC);
    if (error) return error;
    overwrite(h->file, offset, len);
    struct disk_change *last = &h->file->changes[--h->file->change_count];
    apply(&h->file->durable, last);
    free_contents(last->bytes);
    return n;
}

static int sim_sync(struct io *io, int fd, bool data_only) {
    struct sim_disk *d = disk_of(io);
    struct handle *h = handle_at(io, fd);
    if (!h) return -EBADF;
    int error = fault(io, SIM_DISK_SYNC);
    for (size_t i = 0; i < h->file->change_count && !error; i++)
        apply(&h->file->durable, &h->file->changes[i]);
    forget_changes(h->file);
    for (int i = 0; error && i < d->handle_count; i++)
        if (d->handles[i].file == h->file) d->handles[i].sync_error = error;
    error = h->sync_error;
    h->sync_error = 0;
    return error;
}

static int sim_truncate(struct io *io, int fd, int64_t size) {
    struct handle *h = handle_at(io, fd);
    if (!h || (h->flags & O_ACCMODE) == O_RDONLY) return -EBADF;
    if (size < 0) return -EINVAL;
    if (h->file->scratch) {
        resize_scratch(h->file, (size_t)size);
        return 0;
    }
    int error = fault(io, SIM_DISK_TRUNCATE);
    if (!error) change(io, h->file, size, NULL, 0);
    return error;
}

static int sim_punch(struct io *io, int fd, int64_t offset, size_t len) {
    struct handle *h = handle_at(io, fd);
    if (!h) return -EBADF;
    if (!h->file->scratch) return -EOPNOTSUPP;
    punch_scratch(h->file, (size_t)offset, (size_t)offset + len);
    return 0;
}

static int64_t sim_size(struct io *io, int fd) {
    struct handle *h = handle_at(io, fd);
    return h ? (int64_t)h->file->data.len : -EBADF;
}

static void take_name(struct file *f) {
    mem_free(f->path);
    f->path = NULL;
}

static int sim_rename(struct io *io, const char *from, const char *to) {
    struct sim_disk *d = disk_of(io);
    struct file *f = find_name(d, from), *before = find_name(d, to);
    if (d->off) return -EIO;
    if (!f) return -ENOENT;
    if (f == before) return 0;
    int error = fault(io, SIM_DISK_RENAME);
    if (error) return error;
    if (before) take_name(before);
    take_name(f);
    f->path = mem_strdup(to);
    sweep(d);
    return 0;
}

static int sim_symlink(struct io *io, const char *target, const char *path) {
    struct sim_disk *d = disk_of(io);
    if (d->off) return -EIO;
    if (find_name(d, path)) return -EEXIST;
    file_new(d, path)->target = mem_strdup(target);
    return 0;
}

static int sim_readlink(struct io *io, const char *path, struct buf *target) {
    const struct file *f = find_name(disk_of(io), path);
    if (!f || !f->target) return f ? -EINVAL : -ENOENT;
    buf_append_str(target, f->target);
    return 0;
}

static bool is_open_for_blocks(const struct sim_disk *d, const struct file *f) {
    for (int i = 0; i < d->handle_count; i++)
        if (d->handles[i].file == f) return d->handles[i].flags & O_DIRECT;
    return false;
}

static int sim_unlink(struct io *io, const char *path) {
    struct file *f = find_name(disk_of(io), path);
    if (disk_of(io)->off) return -EIO;
    if (!f) return -ENOENT;
    if (f->folder) return -EISDIR;
    f->scratch = f->modified_us == 0 && f->open_count == 1 && is_open_for_blocks(disk_of(io), f);
    take_name(f);
    sweep(disk_of(io));
    return 0;
}

static int sim_mkdir(struct io *io, const char *path, mode_t mode) {
    struct file *f = find(disk_of(io), path);
    if (disk_of(io)->off) return -EIO;
    if (f) return f->folder ? 0 : -EEXIST;
    file_new(disk_of(io), path)->folder = true;
    return 0;
}

/* The name within folder `path`, or NULL if it lies elsewhere. "." holds the names without a folder. */
static const char *name_in(const char *path, const char *file) {
    size_t len = strlen(path);
    if (strcmp(path, ".") == 0) return strchr(file, '/') ? NULL : file;
    while (len > 1 && path[len - 1] == '/')
        len--;
    if (strncmp(file, path, len) || file[len] != '/' || strchr(file + len + 1, '/')) return NULL;
    return file + len + 1;
}

static int sim_sync_dir(struct io *io, const char *path) {
    struct sim_disk *d = disk_of(io);
    int error = d->off ? -EIO : fault(io, SIM_DISK_SYNC_DIR);
    if (error) return error;
    for (size_t i = 0; i < d->file_count; i++) {
        struct file *f = d->files[i];
        if (!(f->path && name_in(path, f->path)) && !(f->durable_path && name_in(path, f->durable_path)))
            continue;
        mem_free(f->durable_path);
        f->durable_path = f->path ? mem_strdup(f->path) : NULL;
    }
    sweep(d);
    return 0;
}

static bool sim_exists(struct io *io, const char *path) {
    return find(disk_of(io), path);
}

static int sim_lock(struct io *io, int fd) {
    struct handle *h = handle_at(io, fd);
    if (!h) return -EBADF;
    if (h->file->locked_by >= 0 && h->file->locked_by != fd) return -EWOULDBLOCK;
    h->file->locked_by = fd;
    return 0;
}

static bool sim_is_remote(struct io *io, const char *path) {
    return false;
}

static int sim_identify(struct io *io, int fd, const char *path, struct io_file_id *out) {
    const struct handle *h = fd < 0 ? NULL : handle_at(io, fd);
    const struct file *f = fd < 0 ? find(disk_of(io), path) : h ? h->file : NULL;
    if (disk_of(io)->off) return -EIO;
    if (!f) return fd < 0 ? -ENOENT : -EBADF;
    *out = (struct io_file_id){.number = f->number,
                               .size = (int64_t)f->data.len,
                               .modified_us = f->modified_us,
                               .plain = !f->folder};
    return 0;
}

static int by_name(const void *a, const void *b) {
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

static int sim_list(struct io *io, const char *path, void (*each)(void *owner, const char *name),
                    void *owner) {
    struct sim_disk *d = disk_of(io);
    const char **names = mem_alloc((d->file_count + 1) * sizeof *names);
    size_t count = 0;
    for (size_t i = 0; i < d->file_count; i++) {
        const char *name = d->files[i]->path ? name_in(path, d->files[i]->path) : NULL;
        if (name) names[count++] = name;
    }
    qsort(names, count, sizeof *names, by_name);
    for (size_t i = 0; i < count; i++)
        each(owner, names[i]);
    mem_free(names);
    return 0;
}

const struct io_disk_ops io_disk_sim = {.open = sim_open,
                                        .close = sim_close,
                                        .read = sim_read,
                                        .write = sim_write,
                                        .write_parts = sim_write_parts,
                                        .write_durable = sim_write_durable,
                                        .sync = sim_sync,
                                        .truncate = sim_truncate,
                                        .punch = sim_punch,
                                        .size = sim_size,
                                        .free_bytes = sim_free_bytes,
                                        .rename = sim_rename,
                                        .unlink = sim_unlink,
                                        .symlink = sim_symlink,
                                        .readlink = sim_readlink,
                                        .mkdir = sim_mkdir,
                                        .sync_dir = sim_sync_dir,
                                        .exists = sim_exists,
                                        .lock = sim_lock,
                                        .is_remote = sim_is_remote,
                                        .identify = sim_identify,
                                        .list = sim_list};

/* --- power cuts --- */

#define SECTOR 512

/* Some sectors of what was written reach the disk, each by a throw of the dice. */
static void tear(struct sim_world *w, struct buf *data, const struct disk_change *c) {
    for (size_t at = 0; at < c->len;) {
        size_t end = ((size_t)c->offset + at) / SECTOR * SECTOR + SECTOR - (size_t)c->offset;
        size_t len = (end < c->len ? end : c->len) - at;
        if (sim_draw(w, 1)) apply(data, &(struct disk_change){c->offset + (int64_t)at, len, c->bytes + at});
        at += len;
    }
}

/* What the disk did by itself since the last sync, in no order. Cuts were not done, or all of what came
 * before them. */
static void apply_some(struct sim_world *w, struct file *f) {
    size_t from = 0;
    for (size_t i = 0; i < f->change_count; i++)
        if (f->changes[i].bytes == NULL && sim_draw(w, 1)) {
            for (; from <= i; from++)
                apply(&f->durable, &f->changes[from]);
        }
    bool all = sim_draw(w, 3) == 0;
    while (f->change_count > from) {
        size_t pick = from + (size_t)sim_draw(w, (uint32_t)(f->change_count - from - 1));
        struct disk_change c = f->changes[pick];
        f->changes[pick] = f->changes[--f->change_count];
        if (c.bytes && all)
            apply(&f->durable, &c);
        else if (c.bytes)
            tear(w, &f->durable, &c);
        free_contents(c.bytes);
    }
}

void sim_disk_kill(struct io *io) {
    struct sim_disk *d = disk_of(io);
    for (int i = 0; i < d->handle_count; i++) {
        if (d->handles[i].file == NULL) continue;
        d->handles[i].file->locked_by = -1;
        d->handles[i].file->open_count--;
        d->handles[i].file = NULL;
    }
    memset(d->faults, 0, sizeof(d->faults));
    sweep(d);
}

static void crash(struct io *io, bool torn) {
    struct sim_disk *d = disk_of(io);
    bool names_survive = torn && sim_draw(sim_world_of(io), 1);
    sim_disk_kill(io);
    for (size_t i = 0; i < d->file_count; i++) {
        struct file *f = d->files[i];
        if (torn) apply_some(sim_world_of(io), f);
        forget_changes(f);
        resize(&f->data, f->durable.len);
        if (f->durable.len) memcpy(f->data.ptr, f->durable.ptr, f->durable.len);
        char *name = names_survive ? f->path : f->durable_path;
        name = name ? mem_strdup(name) : NULL;
        mem_free(f->path);
        mem_free(f->durable_path);
        f->path = name;
        f->durable_path = name ? mem_strdup(name) : NULL;
    }
    sweep(d);
}

void sim_disk_swap(struct io *a, struct io *b) {
    struct sim_loop *x = a->engine, *y = b->engine;
    struct sim_disk *disk = x->disk;
    x->disk = y->disk;
    y->disk = disk;
}

void sim_disk_crash(struct io *io) {
    crash(io, false);
}

void sim_disk_crash_torn(struct io *io) {
    crash(io, true);
}
