/* A running server deletes a file as soon as it is due. So a file that is long overdue shows that the wall
 * clock has jumped, or that the server was down, and the server cannot tell which. Such files stay until a
 * whole window has passed by the monotonic clock. That rule needs no stored state, and so also holds across a
 * restart. */
#include "server/history/retention.h"
#include "server/history/timelines.h"
#include <inttypes.h>

#define READ_PAUSE_US ((int64_t)600 * 1000000) /* that a rebuild may make between two reads */

void history_note_shorter_window(struct history_retention *r) {
    r->trusts_clock_us = 1;
}

void history_note_read(struct history_retention *r, const struct aof_file *file) {
    if (file->since_s) r->read_since_s = file->since_s;
    r->read_us = io_now_us(r->aof->parts.io);
}

/* A rebuild reads its files several times, and the backup that it writes meanwhile may fill the disk. */
static bool is_being_read(const struct history_retention *r, int base) {
    const struct aof_manifest *m = &r->aof->manifest;
    must(base < m->kept_count && m->kept[base].since_s > 0);
    return m->kept[base].since_s == r->read_since_s &&
           io_now_us(r->aof->parts.io) - r->read_us < READ_PAUSE_US;
}

/* A server that restarts more often than once per window would never finish that wait. But if a due file is a
 * whole window newer than the oldest file, no single jump of the clock explains the oldest file's age. */
static bool is_surely_old(const struct aof_manifest *m, int64_t window_s, int64_t due_s) {
    int64_t later_s = aof_manifest_kept_end(m, 0) + window_s;
    for (int base = 0; base < m->kept_count; base = aof_manifest_next_kept(m, base))
        if (aof_manifest_kept_end(m, base) > later_s) return aof_manifest_kept_end(m, base) < due_s;
    return false;
}

void history_release_old(struct history_retention *r, int64_t window_s) {
    struct aof_manifest *m = &r->aof->manifest;
    struct io *io = r->aof->parts.io;
    int64_t due_s = io_wall_us(io) / 1000000 - window_s;
    while (m->kept_count && aof_manifest_kept_end(m, 0) < due_s) {
        int64_t overdue_s = due_s - aof_manifest_kept_end(m, 0);
        bool is_doubtful = overdue_s > HISTORY_LEAD_MAX_S && !is_surely_old(m, window_s, due_s);
        if (is_doubtful && r->trusts_clock_us == 0) {
            r->trusts_clock_us = io_now_us(io) + window_s * 1000000;
            log_notice(r->aof->parts.log,
                       "The oldest file of the history is overdue by %s. The clock may have jumped, so the "
                       "file stays for another %s",
                       span_text(overdue_s).text, span_text(window_s).text);
        }
        if ((is_doubtful && io_now_us(io) < r->trusts_clock_us) || is_being_read(r, 0)) return;
        aof_manifest_release_kept(m, 0);
    }
    r->trusts_clock_us = 0;
}

void history_release_bytes(struct history_retention *r, uint64_t bytes) {
    struct aof_manifest *m = &r->aof->manifest;
    uint64_t before = aof_manifest_kept_bytes(m);
    while (m->kept_count && before - aof_manifest_kept_bytes(m) < bytes) {
        int second = aof_manifest_next_kept(m, 0);
        aof_manifest_release_kept(m, is_being_read(r, 0) && second < m->kept_count ? second : 0);
    }
    log_warning(r->aof->parts.log,
                "The disk is short of space, so the oldest %" PRIu64 " MB of the history are deleted",
                (before - aof_manifest_kept_bytes(m)) >> 20);
}
