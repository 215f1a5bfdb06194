/* See journal.h.
 *
 *                    ┌────── written (and synced) ──────┐
 *                    ▼                                  │
 *      CLOSED ──► IDLE ──(end of a turn, landing)──► FLYING ──(write failed)──► CUTTING ──► WAITING
 *                                                     ▲ └──(sync failed)──► BROKEN             │
 *                                                     └──────(same bytes, same place)──────────┘
 *
 * BROKEN lasts until another file is opened.
 *
 * A group keeps its line and its offset over all tries, so a retry overwrites what an earlier one left. With
 * `always` one operation writes and syncs. With `everysec` a second operation syncs beside the writes; it
 * covers what was written when it began, no more. */
#include "server/persist/aof/journal.h"
#include "common/base/fields.h"
#include "common/base/num.h"
#include "common/base/panic.h"
#include "common/io/io.h"
#include <errno.h>

#define SECOND_US 1000000
#define RETRY_US  500000
#define UNSYNCED_MAX_US                                                                                      \
    1900000                 /* acknowledged under everysec and not synced: two seconds, and time to tell */
#define KEPT_BYTES_MIN 4096 /* of an empty buffer, after a group */
#define KEPT_BYTES_MAX (4 << 20)

static void on_timer(struct io_timer *timer);
static void on_second(struct io_timer *timer);
static void on_room(struct aof_room *room);

void journal_init(struct journal *j, struct io *io, const struct journal_events *events, uint64_t position) {
    *j = (struct journal){.io = io, .events = events, .fd = -1, .db = -1, .open_db = -1, .told = {.db = -1}};
    j->appended = j->flight_end = j->written = j->synced = j->sync_end = j->safe = position;
    io_timer_init(&j->timer, on_timer);
    io_timer_init(&j->second, on_second);
    aof_room_init(&j->room, io, on_room);
}

void journal_deinit(struct journal *j) {
    must(!journal_busy(j));
    io_timer_cancel(j->io, &j->timer);
    io_timer_cancel(j->io, &j->second);
    aof_room_close(&j->room);
    buf_deinit(&j->open);
    buf_deinit(&j->flight);
}

/* --- appending --- */

uint64_t journal_append(struct journal *j, int db_index, const struct slice *argv, int argc, int64_t time_s) {
    size_t before = j->open.len, annotated = 0;
    if (unlikely(time_s) && time_s != j->time_s && !j->in_exec) {
        j->time_s = time_s;
        if (before == 0)
            j->open_time_s = time_s; /* in front of the group's line */
        else
            aof_put_time(&j->open, time_s);
        annotated = j->open.len - before;
    }
    if (unlikely(j->open_db < 0)) j->open_db = j->db < 0 ? 0 : j->db; /* a point may stand before it */
    if (unlikely(db_index >= 0 && db_index != j->db)) {
        aof_put_select(&j->open, db_index);
        j->db = db_index;
    }
    aof_put_command(&j->open, argv, argc);
    j->open_units++;
    j->back_units++;
    if (unlikely(db_index < 0)) j->in_exec = slice_is(argv[0], "MULTI");
    return j->appended += j->open.len - before - annotated;
}

/* --- the buffers' memory --- */

static void keep_room_for(struct journal *j, size_t group_bytes) {
    size_t bytes = (size_t)num_clamp(4 * (int64_t)group_bytes, KEPT_BYTES_MIN, KEPT_BYTES_MAX);
    if (bytes > j->kept_bytes) j->kept_bytes = bytes;
}

static void free_if_spare(const struct journal *j, struct buf *buffer) {
    if (buffer->len == 0 && buffer->cap > j->kept_bytes) buf_deinit(buffer);
}

void journal_trim(struct journal *j) {
    j->kept_bytes /= 2;
    free_if_spare(j, &j->open);
    if (j->state == JOURNAL_FLYING) return;
    free_if_spare(j, &j->flight);
    aof_room_trim(&j->room, j->kept_bytes);
}

size_t journal_memory(const struct journal *j) {
    return buf_memory(&j->open) + buf_memory(&j->flight) + aof_room_memory(&j->room);
}

/* --- what is safe --- */

static void look_at_safe(struct journal *j) {
    uint64_t safe = j->written;
    if (j->policy == JOURNAL_SYNC_ALWAYS) {
        safe = j->synced;
    } else if (j->policy == JOURNAL_SYNC_EVERYSEC && j->unsynced_since_us &&
               io_now_us(j->io) - j->unsynced_since_us >= UNSYNCED_MAX_US) {
        j->delayed_syncs += j->safe < safe;
        safe = j->synced;
    }
    if (safe <= j->safe) return;
    j->safe = safe;
    j->events->moved(j->events->owner);
}

/* A disk that works says nothing of a file that somebody moved: what was synced is not where it is looked
 * for. */
static int error_of(const struct journal *j, const struct io_file_op *op) {
    if (op->error || op->kind == IO_FILE_WRITE || j->events->in_place == NULL) return op->error;
    return j->events->in_place(j->events->owner) ? 0 : ESTALE;
}

static void fail(struct journal *j, int error, bool broken) {
    if (error != ESTALE) j->error = error;
    j->failures++;
    j->events->failed(j->events->owner, error, broken);
}

/* Sizes decide, not positions: an empty group has none, and must not be left torn in a file that is not the
 * last. */
static void end_rotation(struct journal *j) {
    if (j->rotation != JOURNAL_ROTATING || j->syncing || j->room.making || j->synced != j->flight_end) return;
    if (j->durable_size != j->size) return;
    j->rotation = JOURNAL_HOLDS;
    j->events->rotated(j->events->owner);
}

/* --- syncing beside the writes --- */

static void sync_rest(struct journal *j);

static bool syncs_each_group(const struct journal *j) {
    return j->policy == JOURNAL_SYNC_ALWAYS || j->rotation == JOURNAL_ROTATING || j->asked > j->synced;
}

static void on_synced(struct io_file_op *op) {
    struct journal *j = LIST_OWNER(op, struct journal, sync_op);
    j->syncing = false;
    if (j->state == JOURNAL_BROKEN || j->state == JOURNAL_CLOSED) return;
    int error = error_of(j, op);
    if (error) {
        if (j->state == JOURNAL_FLYING || j->state == JOURNAL_CUTTING)
            j->syncs_with_write = true; /* told when that operation is over */
        else
            j->state = JOURNAL_BROKEN;
        fail(j, error, true);
        return;
    }
    if (j->sync_end > j->synced) j->synced = j->sync_end;
    if (j->sync_size > j->durable_size) j->durable_size = j->sync_size;
    j->unsynced_since_us = j->unsynced_next_us;
    j->unsynced_next_us = 0;
    bool is_due = j->policy == JOURNAL_SYNC_EVERYSEC && j->unsynced_since_us &&
                  io_now_us(j->io) - j->unsynced_since_us >= SECOND_US;
    /* The two seconds count from a write's reply, and the replies of all unsynced writes have been held. */
    if (j->unsynced_since_us && j->safe <= j->synced) j->unsynced_since_us = io_now_us(j->io);
    look_at_safe(j);
    end_rotation(j);
    if (syncs_each_group(j) || is_due) sync_rest(j); /* of what was written meanwhile */
}

static void start_sync(struct journal *j) {
    j->syncing = true;
    j->syncs++;
    j->sync_end = j->written;
    j->sync_size = j->size;
    j->unsynced_next_us = 0;
    io_file_sync(j->io, &j->sync_op, j->fd, on_synced);
}

static void sync_rest(struct journal *j) {
    if (j->written != j->synced && !j->syncing && j->state == JOURNAL_IDLE) start_sync(j);
}

static void on_second(struct io_timer *timer) {
    struct journal *j = LIST_OWNER(timer, struct journal, second);
    if (j->fd < 0 || j->state == JOURNAL_BROKEN || j->policy != JOURNAL_SYNC_EVERYSEC ||
        j->written == j->synced)
        return;
    if (!j->syncing) start_sync(j);
    io_timer_set(j->io, timer, io_now_us(j->io) + SECOND_US);
}

/* Something was written that only the second's sync will make durable. */
static void note_unsynced(struct journal *j) {
    int64_t now_us = io_now_us(j->io);
    if (j->unsynced_since_us == 0)
        j->unsynced_since_us = now_us;
    else if (j->syncing && j->unsynced_next_us == 0)
        j->unsynced_next_us = now_us;
    if (j->policy == JOURNAL_SYNC_EVERYSEC && !io_timer_is_set(&j->second))
        io_timer_set(j->io, &j->second, now_us + SECOND_US);
}

/* --- the flight --- */

static void on_written(struct io_file_op *op);

/* One sync at a time: the kernel tells a file's error once, and the other sync would pass for a good one. */
static void take_off(struct journal *j) {
    bool sync = syncs_each_group(j) && !j->syncing;
    j->state = JOURNAL_FLYING;
    j->parts[0] = (struct iovec){j->line, j->flight_bytes - j->flight.len};
    j->parts[1] = (struct iovec){j->flight.ptr, j->flight.len};
    if (j->in_room) {
        j->syncs++;
        aof_room_write(&j->room, &j->write_op, j->size, j->parts, 2, on_written);
    } else if (sync) {
        j->syncs++;
        io_file_write_sync(j->io, &j->write_op, j->fd, j->parts, 2, j->size, on_written);
    } else {
        io_file_write(j->io, &j->write_op, j->fd, j->parts, 2, j->size, on_written);
    }
}

/* Whether the open group may go: not while room is made for it, or where it would go. Then j->in_room says
 * which way, and j->size where it begins. */
static bool find_place(struct journal *j) {
    size_t len = j->open.len + sizeof(j->line);
    bool alone = j->policy == JOURNAL_SYNC_ALWAYS && j->synced == j->written && !j->syncing;
    int64_t size = j->size;
    j->in_room = alone && aof_room_find(&j->room, &j->size, len);
    if (!j->in_room && j->room.making) return false;
    if (!j->in_room) aof_room_leave(&j->room, &j->size);
    /* Room is durable, and all that lies before it: making it ended with a sync of the file. */
    if (j->size != size) j->durable_size = j->size;
    return true;
}

/* A group says where in the stream it ends, unless that is what the last one said. */
void journal_tell_point(struct journal *j) {
    struct stream_point now = {.db = -1};
    if (j->events->point == NULL) return;
    j->events->point(j->events->owner, &now);
    struct aof_point point = {.db = now.db, .may_differ = now.may_differ};
    memcpy(point.id, now.id, sizeof(point.id));
    if (point.id[0]) point.shift = (int64_t)(now.offset - j->appended);
    if (point.shift == j->told.shift && point.db == j->told.db && point.may_differ == j->told.may_differ &&
        strcmp(point.id, j->told.id) == 0)
        return;
    j->told = point;
    aof_put_point(&j->open, &point);
}

/* With find_place. */
static struct aof_group seal(struct journal *j) {
    if (j->open.len) journal_tell_point(j);
    j->marked = j->seal_wanted = false;
    struct buf empty = j->flight;
    buf_clear(&empty);
    j->flight = j->open;
    j->open = empty;
    keep_room_for(j, j->flight.len);
    j->flight_end = j->appended;
    struct buf time = {0};
    if (j->open_time_s) aof_put_time(&time, j->open_time_s);
    size_t time_len = time.len;
    if (time_len) memcpy(j->line, time.ptr, time_len);
    buf_deinit(&time);
    struct aof_group group = {.length = (int64_t)j->flight.len,
                              .db = j->open_db < 0 ? 0 : j->open_db,
                              .position = j->flight_end,
                              .durable = j->durable_size};
    j->told_size = j->durable_size;
    aof_group_place(&group, j->size + (int64_t)time_len);
    j->flight_bytes =
        time_len + aof_group_line(&group, buf_slice(&j->flight), j->line + time_len) + j->flight.len;
    j->open_time_s = 0;
    j->open_db = -1;
    j->flight_units = j->open_units;
    j->open_units = 0;
    j->took_off_us = io_now_us(j->io);
    j->groups++;
    return group;
}

bool journal_seal_with(struct journal *j, struct slice comment, struct aof_group *sealed) {
    must(!j->in_exec);
    j->seal_wanted = true;
    if (j->state != JOURNAL_IDLE || j->rotation != JOURNAL_STAYS) return false;
    size_t len = j->open.len;
    buf_append_slice(&j->open, comment);
    if (!find_place(j)) {
        j->open.len = len;
        return false;
    }
    *sealed = seal(j);
    j->told = (struct aof_point){.db = -1}; /* a reader may begin behind this group */
    take_off(j);
    return true;
}

/* --- company ---
 *
 * Clients that wait for their replies come back when a group has landed. Those of one group then fill the one
 * after the next, and each flight carries half of them:
 *
 *      at once:    | flight A | flight B | flight A | …      N/2 records in F, or in the time they take to
 * come together:   | flight AB | all come back | flight AB | …      N records in F + P
 *
 * So it pays to wait for them if and only if all come back sooner (P) than a flight lasts (F). Both are
 * measured, as means: F, and how long it took from a landing until as many records came as had landed; where
 * half of all were in the air, P is at most twice that. Clients that keep a pace of their own come too slowly
 * to be waited for. Only `always` does this: without a sync a flight is short. */

#define MEAN_WEIGHT 0.25
#define PATIENCE    1.5 /* times P */

static void learn(double *mean, double value) {
    *mean = *mean == 0 ? value : *mean + (value - *mean) * MEAN_WEIGHT;
}

static void note_return(struct journal *j) {
    j->returning = false;
    learn(&j->return_us, (double)(io_now_us(j->io) - j->landed_us));
}

/* A group has landed: is what is open sent at once, or is there to be company? */
static void note_landing(struct journal *j) {
    if (j->returning) note_return(j);
    j->landed_us = io_now_us(j->io);
    learn(&j->flight_us, (double)(j->landed_us - j->took_off_us));
    j->back_units = 0;
    j->returning = j->flight_units != 0;
    j->gather_units = j->open_units + j->flight_units;
    double all_us = j->open_units < j->flight_units ? j->return_us : 2 * j->return_us;
    j->gather_until_us = all_us < j->flight_us ? j->landed_us + (int64_t)(all_us * PATIENCE) : 0;
}

static bool is_gathering(const struct journal *j) {
    return j->policy == JOURNAL_SYNC_ALWAYS && j->rotation == JOURNAL_STAYS &&
           j->open_units < j->gather_units && io_now_us(j->io) < j->gather_until_us;
}

/* --- batches ---
 *
 * A write costs two wake-ups, a worker's and then the loop's. So while nothing waits for the file, groups are
 * BATCH_US apart. The first turn after that time takes the group along. The timer comes later, because it
 * is a wake-up too, and is needed only when the records stop. */

#define BATCH_US    10000
#define BATCH_BYTES (32 << 10) /* a group this large is written at once; wake-ups cost little beside it */
#define AWAITED_US  100000     /* no batching for this long after a wait, because another wait is expected */

static bool is_batching(const struct journal *j) {
    if (!j->may_batch || syncs_each_group(j) || j->rotation != JOURNAL_STAYS) return false;
    int64_t now_us = io_now_us(j->io);
    return j->open.len < BATCH_BYTES && now_us < j->took_off_us + BATCH_US &&
           now_us >= j->awaited_us + AWAITED_US;
}

/* Setting the timer causes another turn, in case the journal's part of this turn is over. */
void journal_note_wait(struct journal *j) {
    if (!j->may_batch) return;
    j->awaited_us = io_now_us(j->io);
    if (j->state == JOURNAL_IDLE && io_timer_is_set(&j->timer)) io_timer_set(j->io, &j->timer, j->awaited_us);
}

/* --- starting and completing writes --- */

/* What earlier turns left open does not wait for the end of this one, which may have hundreds of requests to
 * run first. (Callbacks come between units.) */
static void fly_on(struct journal *j) {
    if (j->policy != JOURNAL_SYNC_ALWAYS || j->rotation != JOURNAL_STAYS || j->seal_wanted) return;
    if (j->open.len == 0 || j->delay_us || j->syncing || is_gathering(j)) return;
    must(!j->in_exec);
    if (!find_place(j)) return;
    seal(j);
    take_off(j);
}

static void landed(struct journal *j) {
    bool synced = j->write_op.kind != IO_FILE_WRITE;
    j->size += (int64_t)j->flight_bytes;
    if (j->in_room) aof_room_wrote(&j->room, j->size);
    if (j->policy == JOURNAL_SYNC_ALWAYS && j->rotation == JOURNAL_STAYS)
        aof_room_tend(&j->room, j->size, j->flight_bytes);
    if (j->flight.len) j->groups_size = j->size;
    j->written = j->flight_end;
    if (synced) {
        j->synced = j->written;
        j->durable_size = j->size;
        j->unsynced_since_us = j->unsynced_next_us = 0;
    } else if (j->written != j->synced) {
        note_unsynced(j);
    }
    buf_clear(&j->flight);
    free_if_spare(j, &j->flight);
    j->state = JOURNAL_IDLE;
    note_landing(j);
    if (j->error) {
        j->error = 0;
        j->events->recovered(j->events->owner);
    }
    fly_on(j);
    look_at_safe(j);
    end_rotation(j);
    if (syncs_each_group(j)) sync_rest(j);
}

static void cut_work(struct io_job *job) {
    struct journal *j = LIST_OWNER(job, struct journal, cut_job);
    io_disk_truncate(job->io, j->fd, j->size); /* if that fails, too, the next try overwrites what is there */
}

static void break_up(struct journal *j) {
    j->syncs_with_write = false;
    j->state = JOURNAL_BROKEN;
}

static void wait_for_retry(struct journal *j) {
    j->state = JOURNAL_WAITING;
    io_timer_set(j->io, &j->timer, io_now_us(j->io) + RETRY_US);
}

static void cut_done(struct io_job *job) {
    struct journal *j = LIST_OWNER(job, struct journal, cut_job);
    if (j->syncs_with_write) {
        break_up(j);
        return;
    }
    wait_for_retry(j);
}

/* More room, or none: what waited for it goes at once, or at the end of this turn. */
static void on_room(struct aof_room *room) {
    struct journal *j = LIST_OWNER(room, struct journal, room);
    if (j->state != JOURNAL_IDLE) return;
    fly_on(j);
    end_rotation(j);
}

static bool is_full(int error) {
    return error == ENOSPC || error == EDQUOT;
}

static void on_written(struct io_file_op *op) {
    struct journal *j = LIST_OWNER(op, struct journal, write_op);
    if (j->syncs_with_write) { /* a sync beside it failed meanwhile: the file is lost */
        break_up(j);
        return;
    }
    int error = error_of(j, op);
    if (error == 0) {
        landed(j);
    } else if (j->in_room && is_full(error)) { /* all of it goes again, and nothing else hangs on it */
        wait_for_retry(j);
        fail(j, error, false);
    } else if (j->in_room || op->written == j->flight_bytes) {
        j->state = JOURNAL_BROKEN;
        fail(j, error, true);
    } else {
        j->state = JOURNAL_CUTTING;
        fail(j, error, false);
        io_job_submit(j->io, &j->cut_job, IO_LANE_DISK, cut_work, cut_done);
    }
}

static void on_timer(struct io_timer *timer) {
    struct journal *j = LIST_OWNER(timer, struct journal, timer);
    /* In other states, the timer ends a wait for more records, and the end of this turn writes them. */
    if (j->state == JOURNAL_WAITING || j->state == JOURNAL_DELAYED) take_off(j);
}

void journal_set_delay(struct journal *j, int64_t delay_us) {
    j->delay_us = delay_us;
    if (delay_us || j->state != JOURNAL_DELAYED) return;
    io_timer_cancel(j->io, &j->timer);
    take_off(j);
}

/* Under everysec, the groups of a second do not tell that they are durable. When no other follows that does,
 * an empty one is written. */
static bool wants_mark(const struct journal *j) {
    return j->told_size < j->groups_size && j->durable_size >= j->groups_size &&
           j->policy == JOURNAL_SYNC_EVERYSEC && !j->syncing;
}

static bool wants_flight(struct journal *j) {
    if (j->state != JOURNAL_IDLE || j->rotation >= JOURNAL_ROTATING) return false;
    return j->open.len || j->rotation == JOURNAL_ROTATE_ASKED || wants_mark(j);
}

void journal_turn(struct journal *j) {
    if (j->returning && j->back_units >= j->flight_units) note_return(j);
    if (likely(!wants_flight(j))) return;
    must(!j->in_exec);
    if (is_gathering(j) || is_batching(j)) {
        int64_t latest_us = is_gathering(j) ? j->gather_until_us : j->took_off_us + 2 * BATCH_US;
        if (!io_timer_is_set(&j->timer)) io_timer_set(j->io, &j->timer, latest_us);
        return;
    }
    io_timer_cancel(j->io, &j->timer);
    bool last = j->rotation == JOURNAL_ROTATE_ASKED;
    if (last && j->syncing) return; /* one sync at a time; the next turn after it */
    bool writes = j->open.len || (!last && wants_mark(j));
    if (writes && !find_place(j)) return;
    if (last) j->rotation = JOURNAL_ROTATING;
    if (writes) {
        seal(j);
        if (j->delay_us) {
            j->state = JOURNAL_DELAYED;
            io_timer_set(j->io, &j->timer, io_now_us(j->io) + j->delay_us);
        } else {
            take_off(j);
        }
    } else if (j->durable_size != j->size) {
        start_sync(j);
    }
    if (!last) return;
    j->db = -1; /* the next file begins with a SELECT */
    j->told = (struct aof_point){.db = -1};
    j->time_s = 0;
    j->events->sealed(j->events->owner);
    if (j->state == JOURNAL_IDLE) end_rotation(j);
}

void journal_ask_sync(struct journal *j, uint64_t position) {
    if (position <= j->asked) return;
    j->asked = position;
    journal_note_wait(j);
    if (j->open.len == 0) sync_rest(j);
}

/* --- another file while this one cannot be written --- */

void journal_mark(struct journal *j) {
    must(j->error && !j->in_exec);
    j->marked = true;
    j->mark_position = j->appended;
    j->mark_len = j->open.len;
    j->mark_db = j->db;
}

bool journal_rest(struct journal *j) {
    if (!journal_is_marked(j) || j->state != JOURNAL_WAITING || journal_busy(j)) return false;
    io_timer_cancel(j->io, &j->timer);
    return true;
}

void journal_unrest(struct journal *j) {
    io_timer_set(j->io, &j->timer, io_now_us(j->io));
}

void journal_switch(struct journal *j, int fd, const char *path) {
    struct buf rest = {0};
    unsigned units = j->open_units;
    uint64_t appended = j->appended;
    int db = j->db;
    must(journal_is_marked(j) && j->state == JOURNAL_WAITING);
    if (j->open.len > j->mark_len) buf_append(&rest, j->open.ptr + j->mark_len, j->open.len - j->mark_len);
    j->appended = j->mark_position;
    journal_anew(j);
    j->appended = appended;
    if (rest.len) {
        buf_append_slice(&j->open, buf_slice(&rest));
        j->open_units = units;
        j->open_db = j->mark_db < 0 ? 0 : j->mark_db;
        j->db = db;
    }
    buf_deinit(&rest);
    journal_open(j, fd, path, 0);
}

/* --- files --- */

void journal_rotate(struct journal *j) {
    must(j->rotation == JOURNAL_STAYS && j->fd >= 0);
    j->rotation = JOURNAL_ROTATE_ASKED;
}

void journal_stay(struct journal *j) {
    must(j->rotation == JOURNAL_ROTATE_ASKED || j->rotation == JOURNAL_ROTATING);
    j->rotation = JOURNAL_STAYS;
}

void journal_anew(struct journal *j) {
    must(!journal_busy(j));
    io_timer_cancel(j->io, &j->timer);
    io_timer_cancel(j->io, &j->second); /* nothing of the old file is synced any more */
    buf_clear(&j->open);
    buf_clear(&j->flight);
    j->db = j->open_db = -1;
    j->time_s = j->open_time_s = 0;
    j->told = (struct aof_point){.db = -1};
    j->in_exec = false;
    j->open_units = j->flight_units = j->gather_units = 0;
    j->flight_end = j->appended;
    j->rotation = JOURNAL_STAYS;
    j->state = JOURNAL_CLOSED;
    j->marked = false;
}

void journal_open(struct journal *j, int fd, const char *path, int64_t size) {
    must(!journal_busy(j));
    j->fd = fd;
    j->size = j->durable_size = j->told_size = j->groups_size = size;
    aof_room_open(&j->room, fd, path);
    journal_reopen(j);
}

void journal_reopen(struct journal *j) {
    must(!journal_busy(j));
    j->written = j->synced = j->flight_end;
    j->rotation = JOURNAL_STAYS;
    j->error = 0;
    j->unsynced_since_us = j->unsynced_next_us = 0;
    j->state = JOURNAL_IDLE;
    look_at_safe(j);
}

void journal_close(struct journal *j) {
    journal_anew(j);
    j->fd = -1;
    aof_room_close(&j->room);
    j->rotation = JOURNAL_STAYS;
    j->error = 0;
    j->written = j->synced = j->safe = j->appended;
}

void journal_set_policy(struct journal *j, enum journal_policy policy) {
    j->policy = policy;
    if (j->fd < 0 || j->state == JOURNAL_BROKEN) return;
    if (policy != JOURNAL_SYNC_NEVER) sync_rest(j);
    look_at_safe(j);
}
