/* See received_file.h.
 *
 *      data thread:  bytes ─► waiting ─┐ one job at a time
 *      helper:                         └─► writing ─► checksum ─► temporary file
 *
 * The file differs from the primary's bytes in the aux fields that describe a file, and so in its checksum.
 * The last bytes always stay in `waiting`, because they may be the primary's checksum. */
#include "server/persist/snapshot/received_file.h"
#include "common/base/list.h"
#include "common/base/log.h"
#include "common/base/panic.h"
#include "server/rdb/rdb_format.h"
#include "server/rdb/rdb_version.h"
#include <stdio.h>

#define PREFIX            "temp-sync-"
#define WRITE_BYTES_MIN   ((size_t)128 << 10) /* so the first write has the whole head */
#define WAITING_BYTES_MAX ((size_t)768 << 10)

/* --- on a helper thread --- */

static void put_aux(struct rdb_out *out, struct slice name, struct slice value) {
    rdb_put_byte(out, RDB_AUX);
    rdb_put_string(out, name);
    rdb_put_string(out, value);
}

/* Writes the head, which ends with the origin. Returns the bytes that follow it. */
static struct slice write_head(struct received_file *f, struct slice bytes) {
    struct rdb_in in;
    struct rdb_out out = {.unmarked = true};
    struct rdb_text name = {0}, value = {0};
    struct buf origin = {0};
    uint8_t opcode;
    int stated;
    origin_print(&f->file.origin, &origin);
    rdb_in_init(&in, bytes, 0);
    bool has_header = rdb_get_header(&in, &f->version, &stated), has_origin = false;
    if (has_header) buf_append(&out.bytes, bytes.ptr, RDB_HEADER_LEN);
    while (has_header && !has_origin && rdb_get_byte(&in, &opcode) && opcode == RDB_AUX &&
           rdb_get_text(&in, &name) && rdb_get_text(&in, &value)) {
        has_origin = slice_is(name.s, ORIGIN_AUX);
        if (slice_is(name.s, "aof-base"))
            put_aux(&out, name.s, slice_of(f->aof_base ? "1" : "0"));
        else
            put_aux(&out, name.s, has_origin ? buf_slice(&origin) : value.s);
    }
    if (!has_origin) snprintf(f->file.error, sizeof(f->file.error), "the snapshot names no origin");
    snapshot_file_append(&f->file, &out);
    buf_deinit(&origin);
    rdb_text_deinit(&name);
    rdb_text_deinit(&value);
    rdb_out_deinit(&out);
    return (struct slice){(const char *)in.at, rdb_in_left(&in)};
}

static void write_bytes(struct io_job *job) {
    struct received_file *f = LIST_OWNER(job, struct received_file, job);
    struct slice bytes = buf_slice(&f->writing);
    snapshot_file_append_bytes(&f->file, f->file.made ? bytes : write_head(f, bytes));
}

static void remove_file(struct io_job *job) {
    snapshot_file_discard(&LIST_OWNER(job, struct received_file, job)->file);
}

/* --- jobs --- */

static void next_job(struct received_file *f);

static void after_write(struct io_job *job) {
    struct received_file *f = LIST_OWNER(job, struct received_file, job);
    f->is_busy = false;
    if (f->file.error[0]) received_file_discard(f, f->file.error);
    next_job(f);
}

static void after_removal(struct io_job *job) {
    received_file_release(LIST_OWNER(job, struct received_file, job));
}

static void submit(struct received_file *f, void (*work)(struct io_job *), void (*done)(struct io_job *)) {
    f->is_busy = true;
    f->submitted_us = io_now_us(f->file.io);
    io_job_submit(f->file.io, &f->job, IO_LANE_DISK, work, done);
}

static void begin_write(struct received_file *f) {
    struct buf spare = f->writing;
    f->writing = f->waiting;
    f->writing.len -= RDB_CHECKSUM_LEN;
    f->waiting = spare;
    buf_clear(&f->waiting);
    buf_append(&f->waiting, f->writing.ptr + f->writing.len, RDB_CHECKSUM_LEN);
    submit(f, write_bytes, after_write);
}

static void free_buffers(struct received_file *f) {
    buf_deinit(&f->waiting);
    buf_deinit(&f->writing);
}

static void next_job(struct received_file *f) {
    if (f->is_busy) return;
    if (f->state == RECEIVED_DISCARDING) {
        free_buffers(f);
        submit(f, remove_file, after_removal);
    } else if (f->waiting.len > (f->state == RECEIVED_ENDING ? RDB_CHECKSUM_LEN : WRITE_BYTES_MIN)) {
        begin_write(f);
    } else if (f->state == RECEIVED_ENDING) {
        free_buffers(f);
        f->state = RECEIVED_WRITTEN;
    }
}

/* --- the interface --- */

void received_file_begin(struct received_file *f, const struct received_conf *conf) {
    must(f->state == RECEIVED_NONE);
    struct buf name = {0};
    buf_printf(&name, PREFIX "%s", conf->locked_name);
    *f = (struct received_file){.state = RECEIVED_ARRIVING, .aof_base = conf->aof_base};
    snapshot_file_init(&f->file, conf->io, conf->folder, buf_cstr(&name));
    f->file.log = conf->log;
    f->file.origin = conf->origin;
    f->file.checksum = conf->checksum;
    f->file.sync_early = true;
    buf_deinit(&name);
}

void received_file_add(struct received_file *f, struct slice bytes) {
    if (f->state != RECEIVED_ARRIVING) return;
    buf_append_slice(&f->waiting, bytes);
    next_job(f);
}

void received_file_end(struct received_file *f) {
    if (f->state != RECEIVED_ARRIVING) return;
    f->state = RECEIVED_ENDING;
    next_job(f);
}

bool received_file_is_full(const struct received_file *f) {
    return f->state == RECEIVED_ARRIVING && f->waiting.len >= WAITING_BYTES_MAX;
}

int64_t received_file_busy_us(const struct received_file *f) {
    return f->is_busy ? io_now_us(f->file.io) - f->submitted_us : 0;
}

void received_file_discard(struct received_file *f, const char *reason) {
    if (f->state == RECEIVED_NONE || f->state == RECEIVED_ADOPTED || f->state == RECEIVED_DISCARDING) return;
    if (reason)
        log_warning(f->file.log,
                    "The full sync cannot be stored as it arrives (%s). The old files stay until its data "
                    "has been saved from memory",
                    reason);
    f->state = RECEIVED_DISCARDING;
    next_job(f);
}

void received_file_hand_over(struct received_file *f, struct snapshot_file *to) {
    must(f->state == RECEIVED_WRITTEN && f->file.made && !to->made);
    f->state = RECEIVED_ADOPTED;
    mem_free(to->temp);
    to->temp = mem_strdup(f->file.temp);
    to->made = true;
    to->fd = f->file.fd;
    to->written = f->file.written;
    to->pace = f->file.pace;
    to->checksum = f->file.checksum;
    to->crc = f->file.crc;
}

void received_file_release(struct received_file *f) {
    snapshot_file_deinit(&f->file);
    *f = (struct received_file){0};
}

void received_file_remove_stale(struct io *io, const char *folder, const char *locked_name) {
    struct buf path = {0};
    buf_printf(&path, "%s/" PREFIX "%s", folder, locked_name);
    if (io_disk_exists(io, buf_cstr(&path))) io_disk_unlink(io, buf_cstr(&path));
    buf_deinit(&path);
}
