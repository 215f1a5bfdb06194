/* See record_read.h. Reads beyond the limits wait in a queue, and have no buffer meanwhile. */
#include "server/keyspace/disk/record_read.h"
#include <errno.h>
#include <sys/param.h>

#define READS_MAX      128
#define READ_BYTES_MAX ((size_t)4 << 20)

static void allocate(struct record_read *r, size_t bytes) {
    r->buffer = mem_alloc(bytes);
    r->buffer_bytes = bytes;
    segments_book(r->file, (int64_t)bytes);
}

/* Returns the offset in the file of the blocks that `part` is for. */
static int64_t prepare_blocks(struct record_read *r) {
    const struct segment *s = segment_of(r->place);
    uint32_t block = s->file->sector_bytes, lead = r->place.offset % block;
    size_t bytes = roundup((size_t)lead + r->place.bytes, block);
    allocate(r, bytes + block);
    char *blocks = r->buffer + (-(uintptr_t)r->buffer % block);
    r->part = (struct iovec){blocks, bytes};
    r->record = (struct slice){blocks + lead, r->place.bytes};
    s->file->stats.reads++;
    s->file->stats.bytes_read += bytes;
    return segment_offset(s) + r->place.offset - lead;
}

static void verify(struct record_read *r, int error) {
    if (error)
        r->error = strerror(error);
    else if (!segment_has_written(segment_of(r->place), r->record))
        r->error = RECORD_DAMAGED;
}

static void submit_queued(struct segments *f);

static void on_read(struct io_file_op *op) {
    struct record_read *r = LIST_OWNER(op, struct record_read, op);
    struct segments *f = r->file;
    list_remove(&r->link);
    f->read_count--;
    f->read_bytes -= r->buffer_bytes;
    verify(r, op->error);
    r->done(r);
    submit_queued(f);
}

static void submit_queued(struct segments *f) {
    while (!list_empty(&f->queued_reads) && f->read_count < READS_MAX && f->read_bytes < READ_BYTES_MAX) {
        struct record_read *r = LIST_OWNER(f->queued_reads.next, struct record_read, link);
        list_remove(&r->link);
        list_append(&f->reads, &r->link);
        int64_t offset = prepare_blocks(r);
        r->since_us = io_now_us(f->io);
        f->read_count++;
        f->read_bytes += r->buffer_bytes;
        io_file_read(f->io, &r->op, f->fd, &r->part, offset, on_read);
    }
}

/* Returns true if the record was still in memory. */
static bool prepare(struct record_read *r, struct cold_place place) {
    struct segment *s = segment_of(place);
    *r = (struct record_read){.place = place, .file = s->file, .holds_segment = true};
    list_init(&r->link);
    s->readers++;
    if (s->buffer == NULL) return false;
    allocate(r, place.bytes);
    r->record = (struct slice){memcpy(r->buffer, s->buffer + place.offset, place.bytes), place.bytes};
    return true;
}

void record_read_begin(struct record_read *r, struct cold_place place, void (*done)(struct record_read *r)) {
    struct segments *f = segment_of(place)->file;
    if (prepare(r, place)) {
        done(r);
        return;
    }
    r->done = done;
    list_append(&f->queued_reads, &r->link);
    submit_queued(f);
}

void record_read_blocking(struct record_read *r, struct cold_place place) {
    struct segments *f = segment_of(place)->file;
    if (prepare(r, place)) return;
    int64_t offset = prepare_blocks(r);
    ssize_t got = io_disk_read(f->io, f->fd, r->part.iov_base, r->part.iov_len, offset);
    verify(r, got < 0 ? (int)-got : (size_t)got < r->part.iov_len ? EIO : 0);
}

void record_read_release_segment(struct record_read *r) {
    if (r->holds_segment) segment_of(r->place)->readers--;
    r->holds_segment = false;
}

void record_read_end(struct record_read *r) {
    list_remove(&r->link);
    mem_free_sized(r->buffer, r->buffer_bytes);
    segments_book(r->file, -(int64_t)r->buffer_bytes);
    record_read_release_segment(r);
}

int64_t record_reads_age_us(const struct segments *f) {
    if (list_empty(&f->reads)) return 0;
    return io_now_us(f->io) - LIST_OWNER(f->reads.next, struct record_read, link)->since_us;
}
