/* The snapshot is loaded into a shadow keyspace, and stream bytes that arrive with it are passed on.
 *
 *      bytes ─► header ─┬─ $FRAMES      ─► S: snapshot, L: stream, E ─┐
 *                       ├─ $EOF:<mark>  ─► snapshot, mark ────────────┼─► complete; the stream follows
 *                       └─ $<length>    ─► that many bytes ───────────┘
 *
 * Malformed input fails the transfer, and leaves the data that is being served untouched. */
#include "server/repl/replica/transfer.h"
#include "common/base/num.h"
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#define LINE_MAX_BYTES         256
#define MARK_BYTES             40
#define SPOOL_MEMORY_BYTES_MAX ((size_t)1 << 20)

void transfer_begin(struct transfer *t, const struct rdb_receiver_conf *conf,
                    void (*add_stream)(void *owner, struct slice bytes), void *owner) {
    *t = (struct transfer){.receiver = rdb_receiver_create(conf), .add_stream = add_stream, .owner = owner};
}

void transfer_end(struct transfer *t) {
    if (t->receiver) rdb_receiver_destroy(&t->receiver);
    if (t->spool) file_queue_destroy(&t->spool);
    if (t->file) received_file_discard(t->file, NULL);
    t->file = NULL;
    buf_deinit(&t->head);
    buf_deinit(&t->selection);
}

static void fail(struct transfer *t, const char *what) {
    if (t->error[0] == 0) snprintf(t->error, sizeof(t->error), "%s", what);
}

/* --- lines --- */

/* Consumes bytes up to the end of a line. Returns true once t->head holds the whole line, without its
 * terminator. */
static bool take_line(struct transfer *t, const char **at, const char *end) {
    while (*at < end) {
        char c = *(*at)++;
        if (c == '\n') {
            if (t->head.len && t->head.ptr[t->head.len - 1] == '\r') t->head.len--;
            return true;
        }
        buf_append_char(&t->head, c);
        if (t->head.len <= LINE_MAX_BYTES) continue;
        fail(t, "the primary sent something else than the begin of a snapshot");
        return false;
    }
    return false;
}

static void read_header(struct transfer *t) {
    struct slice line = buf_slice(&t->head);
    if (line.len == 0) return; /* a keepalive: the snapshot has not started yet */
    if (slice_eq(line, SLICE("$FRAMES"))) {
        t->form = TRANSFER_FRAMED;
    } else if (line.len == 45 && memcmp(line.ptr, "$EOF:", 5) == 0) {
        t->form = TRANSFER_MARKED;
        memcpy(t->mark, line.ptr + 5, 40);
    } else if (line.ptr[0] == '$' && num_parse_int64(line.ptr + 1, line.len - 1, &t->left) && t->left > 0) {
        t->form = TRANSFER_COUNTED;
    } else {
        snprintf(t->error, sizeof(t->error), "the primary aborted the sync: %.*s", (int)line.len, line.ptr);
    }
    buf_clear(&t->head);
}

static void read_frame_head(struct transfer *t) {
    struct slice line = buf_slice(&t->head);
    t->frame = line.len ? line.ptr[0] : 0;
    bool counted = line.len && num_parse_int64(line.ptr + 1, line.len - 1, &t->left) && t->left > 0;
    bool selects = t->frame == 'D' && counted && (uint64_t)t->left <= t->selection_max - t->selection.len;
    if (t->frame == 'E')
        t->ended = true;
    else if ((t->frame != 'S' && t->frame != 'L' && !selects) || !counted)
        fail(t, "the primary sent a frame that is none");
    if (t->ended && t->file) received_file_end(t->file);
    buf_clear(&t->head);
}

/* --- bytes --- */

static void add_snapshot(struct transfer *t, const char *bytes, size_t len) {
    t->bytes += len;
    if (t->file && t->form == TRANSFER_FRAMED) received_file_add(t->file, (struct slice){bytes, len});
    if (t->spool)
        resp_raw(file_queue_input(t->spool), bytes, len);
    else
        rdb_receiver_add(t->receiver, bytes, len);
}

static const char *add_frame(struct transfer *t, const char *at, const char *end) {
    if (t->frame == 0) {
        if (take_line(t, &at, end)) read_frame_head(t);
        return at;
    }
    size_t len = (size_t)(end - at);
    if ((int64_t)len > t->left) len = (size_t)t->left;
    if (t->frame == 'S')
        add_snapshot(t, at, len);
    else if (t->frame == 'D')
        buf_append(&t->selection, at, len);
    else
        t->add_stream(t->owner, (struct slice){at, len});
    t->left -= (int64_t)len;
    if (t->left == 0) t->frame = 0;
    return at + len;
}

static const char *add_counted(struct transfer *t, const char *at, const char *end) {
    size_t len = (size_t)(end - at);
    if ((int64_t)len > t->left) len = (size_t)t->left;
    add_snapshot(t, at, len);
    t->left -= (int64_t)len;
    t->ended = t->left == 0;
    return at + len;
}

/* Returns how many of these bytes lead up to the end of the mark, or 0 if it does not end in them. */
static size_t find_mark(struct transfer *t, const char *bytes, size_t len) {
    size_t before = t->head.len;
    buf_append(&t->head, bytes, len);
    const char *mark = memmem(t->head.ptr, t->head.len, t->mark, MARK_BYTES);
    if (mark) return (size_t)(mark - t->head.ptr) + MARK_BYTES - before;
    size_t kept = MIN(t->head.len, MARK_BYTES - 1);
    memmove(t->head.ptr, t->head.ptr + t->head.len - kept, kept);
    t->head.len = kept;
    return 0;
}

/* The receiver gets the mark too, and leaves it unread. */
static const char *add_marked(struct transfer *t, const char *at, const char *end) {
    size_t len = find_mark(t, at, (size_t)(end - at));
    t->ended = len > 0;
    if (!t->ended) len = (size_t)(end - at);
    add_snapshot(t, at, len);
    return at + len;
}

void transfer_add(struct transfer *t, const char *bytes, size_t len) {
    const char *at = bytes, *end = bytes + len;
    while (at < end && t->error[0] == 0) {
        if (t->ended) {
            t->add_stream(t->owner, (struct slice){at, (size_t)(end - at)});
            return;
        }
        switch (t->form) {
        case TRANSFER_HEADER:
            if (take_line(t, &at, end)) read_header(t);
            break;
        case TRANSFER_FRAMED: at = add_frame(t, at, end); break;
        case TRANSFER_COUNTED: at = add_counted(t, at, end); break;
        case TRANSFER_MARKED: at = add_marked(t, at, end); break;
        }
    }
}

bool transfer_is_full(const struct transfer *t) {
    if (t->file && received_file_is_full(t->file)) return true;
    if (t->spool) return !t->ended && file_queue_memory_bytes(t->spool) > SPOOL_MEMORY_BYTES_MAX;
    return rdb_receiver_is_full(t->receiver);
}

/* --- the spool --- */

static void take_spooled(void *receiver, struct slice bytes) {
    rdb_receiver_add(receiver, bytes.ptr, bytes.len);
}

void transfer_begin_spool(struct transfer *t, struct file_queue_conf conf, const char *folder) {
    conf.take = take_spooled;
    conf.owner = t->receiver;
    if (t->spool == NULL) t->spool = file_queue_create(&conf, folder);
}

bool transfer_spool_has_work(const struct transfer *t) {
    return t->spool && file_queue_has_work(t->spool, !rdb_receiver_is_full(t->receiver));
}

void transfer_spool_turn(struct transfer *t) {
    if (t->spool && !file_queue_turn(t->spool, !rdb_receiver_is_full(t->receiver)))
        fail(t, "the temporary file with the snapshot cannot be read");
}

/* --- reading --- */

static bool receiver_has_all(const struct transfer *t) {
    return t->ended && (t->spool == NULL || file_queue_bytes(t->spool) == 0);
}

static void check_mark(struct transfer *t) {
    struct slice rest = rdb_receiver_rest(t->receiver);
    if (rest.len < MARK_BYTES ? receiver_has_all(t) : memcmp(rest.ptr, t->mark, MARK_BYTES) != 0)
        fail(t, "the mark behind the snapshot is another one than before it");
}

enum transfer_state transfer_step(struct transfer *t) {
    if (!t->read && t->error[0] == 0) {
        switch (rdb_receiver_step(t->receiver)) {
        case RDB_RECEIVER_MORE: return TRANSFER_MORE;
        case RDB_RECEIVER_STARVED:
            if (receiver_has_all(t)) fail(t, "the snapshot is not whole");
            break;
        case RDB_RECEIVER_FAILED: fail(t, rdb_receiver_error(t->receiver)); break;
        case RDB_RECEIVER_DONE: t->read = true; break;
        }
    }
    if (t->read && t->form == TRANSFER_MARKED) check_mark(t);
    if (t->error[0]) return TRANSFER_FAILED;
    return t->read && receiver_has_all(t) ? TRANSFER_COMPLETE : TRANSFER_STARVED;
}
