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

#define LINE_MAX_BYTES 256

void transfer_begin(struct transfer *t, const struct rdb_receiver_conf *conf,
                    void (*add_stream)(void *owner, struct slice bytes), void *owner) {
    *t = (struct transfer){.receiver = rdb_receiver_create(conf), .add_stream = add_stream, .owner = owner};
}

void transfer_end(struct transfer *t) {
    if (t->receiver) rdb_receiver_destroy(&t->receiver);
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
    buf_clear(&t->head);
}

/* --- bytes --- */

static void add_snapshot(struct transfer *t, const char *bytes, size_t len) {
    t->bytes += len;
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

/* The mark follows the snapshot, and only the RDB parser knows where the snapshot ends. */
static const char *add_marked(struct transfer *t, const char *at, const char *end) {
    size_t len = (size_t)(end - at);
    if (!t->read) {
        add_snapshot(t, at, len);
        return end;
    }
    if (len > 40 - t->head.len) len = 40 - t->head.len;
    buf_append(&t->head, at, len);
    if (t->head.len < 40) return end;
    if (memcmp(t->head.ptr, t->mark, 40) != 0)
        fail(t, "the mark behind the snapshot is another one than before it");
    t->ended = true;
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
    return rdb_receiver_is_full(t->receiver);
}

/* --- reading --- */

static void snapshot_read(struct transfer *t) {
    t->read = true;
    if (t->form != TRANSFER_MARKED) return;
    struct buf rest = {0};
    buf_append_slice(&rest, rdb_receiver_rest(t->receiver));
    transfer_add(t, rest.ptr, rest.len);
    buf_deinit(&rest);
}

enum transfer_state transfer_step(struct transfer *t, int64_t now_us) {
    if (!t->read && t->error[0] == 0) {
        switch (rdb_receiver_step(t->receiver, now_us)) {
        case RDB_RECEIVER_MORE: return TRANSFER_MORE;
        case RDB_RECEIVER_STARVED:
            if (t->ended) fail(t, "the snapshot is not whole");
            break;
        case RDB_RECEIVER_FAILED: fail(t, rdb_receiver_error(t->receiver)); break;
        case RDB_RECEIVER_DONE: snapshot_read(t); break;
        }
    }
    if (t->error[0]) return TRANSFER_FAILED;
    return t->read && t->ended ? TRANSFER_COMPLETE : TRANSFER_STARVED;
}
