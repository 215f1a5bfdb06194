/* See segment_scan.h. The helper that reads also verifies the checksums. */
#include "server/keyspace/disk/segment_scan.h"
#include "common/io/io_file.h"
#include "server/value/cold_record.h"
#include <sys/param.h>

static void read_on_helper(struct io_job *job) {
    struct segment_scan *scan = LIST_OWNER(job, struct segment_scan, job);
    const struct segment *s = scan->segment;
    ssize_t got = io_disk_read(job->io, s->file->fd, scan->buffer, roundup(s->length, IO_DIRECT_BLOCK),
                               segment_offset(s));
    for (size_t length = got < 0 ? 0 : MIN((size_t)got, s->length); scan->end < length;) {
        struct slice record = cold_record_first((struct slice){scan->buffer + scan->end, length - scan->end});
        if (!segment_has_written(s, record)) return;
        scan->end += (uint32_t)record.len;
    }
}

static void destroy(struct segment_scan *scan) {
    segments_return_buffer(scan->segment->file, scan->buffer);
    scan->segment->readers--;
    mem_free(scan);
}

static void on_read(struct io_job *job) {
    struct segment_scan *scan = LIST_OWNER(job, struct segment_scan, job);
    scan->is_reading = false;
    if (scan->end < scan->segment->length) segment_suspect(scan->segment);
    if (scan->is_abandoned) destroy(scan);
}

struct segment_scan *segment_scan_begin(struct segment *s) {
    struct segment_scan *scan = mem_alloc(sizeof(*scan));
    must(s->state != SEGMENT_OPEN && s->state != SEGMENT_RETURNING);
    *scan = (struct segment_scan){.segment = s, .buffer = segments_take_buffer(s->file)};
    s->readers++;
    if (s->buffer) {
        memcpy(scan->buffer, s->buffer, s->length);
        scan->end = s->length;
        return scan;
    }
    scan->is_reading = true;
    s->file->stats.reads++;
    s->file->stats.bytes_read += s->length;
    io_job_submit(s->file->io, &scan->job, IO_LANE_VALUES, read_on_helper, on_read);
    return scan;
}

void segment_scan_end(struct segment_scan **scan) {
    if (*scan && (*scan)->is_reading)
        (*scan)->is_abandoned = true;
    else if (*scan)
        destroy(*scan);
    *scan = NULL;
}

bool segment_scan_peek(const struct segment_scan *scan, struct slice *record, struct cold_place *place) {
    must(!scan->is_reading);
    *record = cold_record_first((struct slice){scan->buffer + scan->at, scan->end - scan->at});
    *place = (struct cold_place){&scan->segment->use, scan->at, (uint32_t)record->len};
    return record->len != 0;
}
