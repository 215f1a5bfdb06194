/* A full sync of values on disk is long, and the writes during it can exceed the memory. So a replica with a
 * disk keeps them in a file, until it has caught up.
 *
 *      LOADING:  stream ─► queue ── only what the file cannot take ──► sync_buffer
 *      UP:       stream ─► queue ── as fast as it is applied ────────► the backlog
 *
 * Queued bytes are not acknowledged, and end with the link like all that was not applied. */
#include "server/exec/cold_values.h"
#include "server/keyspace/disk/disk.h"
#include "server/keyspace/disk/room.h"
#include "server/repl/replica/uplink_int.h"
#include <sys/param.h>

#define MEMORY_BYTES_MAX ((size_t)1 << 20) /* on each side of the file */

static void take(void *uplink, struct slice bytes) {
    struct uplink *u = uplink;
    backlog_append(u->state == UPLINK_UP ? &u->parts.stream->backlog : &u->sync_buffer, bytes.ptr, bytes.len);
}

/* The values that are still to come need room too. If their size is not known yet, the sizing rule gives half
 * of maxdisk. */
static void create_queue(struct uplink *u, const struct segments *values) {
    int64_t maxdisk = (int64_t)values->limit * (int64_t)values->segment_bytes;
    int64_t incoming = (int64_t)MIN(rdb_receiver_used_mem(u->transfer.receiver), (uint64_t)maxdisk);
    struct file_queue_conf conf = {.io = u->parts.io,
                                   .log = u->parts.log,
                                   .pool = u->parts.apply->parts.pool,
                                   .name = "stream",
                                   .without_file = "Further writes during the full sync wait in memory",
                                   .id = u->stats.attempts_total,
                                   .file_max = maxdisk,
                                   .leave_free = MAX(incoming, maxdisk / 2),
                                   .take = take,
                                   .owner = u};
    u->queue = file_queue_create(&conf, *u->parts.persist->folder);
}

void uplink_add_stream(void *uplink, struct slice bytes) {
    struct uplink *u = uplink;
    const struct disk *disk = u->parts.keyspace->disk;
    if (disk && !u->queue && !u->queue_was_unreadable && uplink_sync_buffer_bytes(u) > MEMORY_BYTES_MAX)
        create_queue(u, &disk->file);
    if (u->queue)
        resp_raw(file_queue_input(u->queue), bytes.ptr, bytes.len);
    else
        take(u, bytes);
}

static uint64_t unparsed_bytes(const struct uplink *u) {
    return u->parts.stream->backlog.end - u->parts.apply->taken;
}

static bool queue_is_congested(const struct uplink *u) {
    return u->queue && file_queue_memory_bytes(u->queue) > MEMORY_BYTES_MAX;
}

bool uplink_is_full(const struct uplink *u) {
    if (queue_is_congested(u)) return true;
    if (u->state == UPLINK_UP) return u->queue == NULL && unparsed_bytes(u) > AHEAD_MAX;
    return u->state == UPLINK_LOADING && transfer_is_full(&u->transfer);
}

/* Values make room for the writes that the file cannot take, but only up to maxmemory. */
bool uplink_sync_buffer_is_full(const struct uplink *u) {
    const struct keyspace *ks = u->parts.keyspace;
    uint64_t bytes = uplink_sync_buffer_bytes(u), limit = u->parts.conf->sync_buffer_max;
    if (limit) return bytes > limit;
    return ks->disk && bytes > disk_excess_bytes_max(ks) && cold_values_buffers_fill_machine(ks);
}

/* The rest of the snapshot arrives only if the stream before it is read. */
static bool wants_more(const struct uplink *u) {
    if (u->state == UPLINK_UP) return unparsed_bytes(u) < MEMORY_BYTES_MAX;
    return queue_is_congested(u) && file_queue_is_full(u->queue) &&
           !(u->transfer.ended && uplink_sync_buffer_is_full(u));
}

bool uplink_queue_has_work(const struct uplink *u) {
    return file_queue_has_work(u->queue, wants_more(u)) ||
           (io_stream_recv_paused(&u->connection->stream) && !uplink_is_full(u));
}

void uplink_queue_turn(struct uplink *u) {
    if (!file_queue_turn(u->queue, wants_more(u))) {
        u->queue_was_unreadable = true;
        log_warning(u->parts.log,
                    "Cannot read the file with the writes that arrived during the full sync. "
                    "The primary is asked again, and syncs use no file until the server restarts.");
        uplink_go_down(u);
        return;
    }
    if (file_queue_bytes(u->queue) == 0 && u->state == UPLINK_UP) file_queue_destroy(&u->queue);
    if (!uplink_is_full(u)) io_stream_recv_resume(&u->connection->stream);
}
