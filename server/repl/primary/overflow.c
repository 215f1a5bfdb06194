/* Writers add to a full sync faster than a slow reader takes it: old values to the snapshot, and commands to
 * the stream. Each gets a queue once too much of it is unread, so a sync without such writes uses no disk.
 *
 *      snapshot ─► one queue (full_sync.c) ──┬─► the connections
 *      backlog ──► a queue for each replica ─┘
 *
 * A stream's queue outlasts the snapshot, until the replica has caught up. What no file takes stays in the
 * queue's memory, where backpressure bounds it. None of that memory counts towards maxmemory. */
#include "server/repl/primary/overflow.h"
#include "common/base/num.h"
#include "server/memory/budget/budget.h"
#include <sys/param.h>

#define DISK_MARGIN     ((int64_t)64 << 20)
#define FILE_EXTRA      ((int64_t)1 << 30) /* a file may be this much larger than the data */
#define ABOVE_BYTES_MIN ((int64_t)2 << 20)
#define LOAN_BYTES_MIN  ((uint64_t)256 << 10) /* each loan to a queue takes a chunk of output */

/* The disk keeps room for values, a save and a rewrite. The data's size in memory is the estimate for the
 * last two. */
struct file_queue *overflow_create_queue(struct overflow *o, void (*take)(void *owner, struct slice bytes),
                                         void *owner) {
    struct persist *p = o->persist;
    struct memory_facts facts = budget_facts(p->keyspace->budget);
    int64_t data_bytes = (int64_t)(facts.used + facts.cold);
    int copies = (p->conf.save.count > 0) + *o->appendonly;
    struct file_queue_conf conf = {.io = p->io,
                                   .log = p->log,
                                   .pool = o->pool,
                                   .account = &p->buffers,
                                   .name = "unread",
                                   .without_file =
                                       "What the slow reader of a snapshot has not read waits in memory",
                                   .id = o->queues_created++,
                                   .file_max = o->was_unreadable ? 0 : data_bytes + FILE_EXTRA,
                                   .memory_file_max = persist_spare_bytes(p) / 2,
                                   .leave_free = copies * data_bytes + (int64_t)facts.disk_room + DISK_MARGIN,
                                   .reads_first = true,
                                   .take = take,
                                   .owner = owner};
    return file_queue_create(&conf, *p->folder);
}

bool overflow_step(struct overflow *o, struct file_queue *queue, bool wants_more) {
    if (file_queue_turn(queue, wants_more)) return true;
    log_warning(o->persist->log,
                "Cannot read the temporary file of a full sync. Check the disk of '%s'. Syncs use no such "
                "file until the server restarts.",
                *o->persist->folder);
    o->was_unreadable = true;
    return false;
}

/* --- the stream --- */

/* The copy is made in blocks of a backlog, so that it counts like all other unsent bytes of the stream. */
static void send_stream(void *owner, struct slice bytes) {
    struct replica *replica = owner;
    struct backlog copy;
    backlog_init(&copy, 0, &replica->replicas->parts.stream->memory);
    backlog_append(&copy, bytes.ptr, bytes.len);
    replica_lend_stream(replica, &copy, 0, bytes.len);
    backlog_clear(&copy);
    replica->unsent += bytes.len;
    replica->replicas->bytes_out += bytes.len;
}

static size_t unsent_stream(const struct replica *replica, size_t snapshot_bytes) {
    size_t unsent = replica->replicas->parts.unsent(replica->session);
    return unsent - MIN(unsent, snapshot_bytes);
}

uint64_t overflow_stream_memory(const struct replica *replica) {
    return replica->replicas->parts.stream->applied - replica->sent +
           (replica->stream_queue ? file_queue_memory_bytes(replica->stream_queue) : 0);
}

void overflow_stream_turn(struct overflow *o, struct replica *replica, int64_t memory_max,
                          size_t snapshot_bytes) {
    struct repl_stream *stream = replica->replicas->parts.stream;
    uint64_t above = (uint64_t)num_clamp(memory_max / 4, ABOVE_BYTES_MIN, OVERFLOW_ABOVE_BYTES);
    uint64_t fresh = stream->applied - replica->sent;
    if (replica->stream_queue == NULL) {
        if ((replica->capa_frames ? unsent_stream(replica, snapshot_bytes) : fresh) <= above) return;
        replica->stream_queue = overflow_create_queue(o, send_stream, replica);
    }
    struct file_queue *queue = replica->stream_queue;
    if (fresh >= LOAN_BYTES_MIN) {
        backlog_lend(&stream->backlog, replica->sent, stream->applied, file_queue_input(queue));
        replica->sent = stream->applied;
    }
    bool wants_more;
    for (;;) {
        wants_more = (replica->capa_frames || replica_takes_stream(replica)) &&
                     unsent_stream(replica, snapshot_bytes) <= above / 4;
        if (!file_queue_has_work(queue, wants_more)) break;
        if (overflow_step(o, queue, wants_more)) continue;
        session_close(replica->session, false);
        return;
    }
    replica->owed = overflow_stream_memory(replica);
    if (fresh >= LOAN_BYTES_MIN) session_output_pending(replica->session); /* has its output limit checked */
    if (wants_more && file_queue_bytes(queue) == 0) file_queue_destroy(&replica->stream_queue);
}
