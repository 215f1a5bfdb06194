/* A writer taps the journal, so it needs no walk, and works beside a snapshot and on replicas. It has one job
 * out at a time, which owns the file and `writing`. */
#include "server/coordination/migration/move_log.h"
#include "common/base/crc.h"
#include "common/base/split_number.h"
#include "common/failover/stream_epoch.h"
#include "common/io/io_job.h"
#include "server/coordination/migration/copy_stream.h"
#include "server/coordination/migration/move_log_file.h"
#include "server/keyspace/request/unit.h"
#include "server/memory/budget/budget.h"
#include "server/persist/files/aof_format.h"
#include "server/persist/snapshot/snapshot_file.h"
#include <inttypes.h>

#define WRITE_BYTES ((size_t)128 << 10)
#define LAG_BYTES   ((size_t)2 << 20)
#define REPLICAS_US 5000000 /* for their logs, after the primary's own */

enum writer_goal { GOAL_APPEND, GOAL_COMMIT, GOAL_DISCARD };

struct move_log_writer {
    struct io_job job;
    struct move_log *log;
    struct move_log_head head;
    struct journal_sink tap;
    struct snapshot_file file;
    struct buf waiting;
    struct rdb_out writing;
    int db; /* selected at the end of `waiting` */
    enum writer_goal goal, job_goal;
    bool is_job_out;
};

static uint64_t stream_epoch(const struct migration_parts *parts) {
    return stream_epoch_of(slice_of(parts->repl->stream.id));
}

/* --- the list in torc.guard --- */

/* No start loads outdated files, and no snapshot would end their list. */
static struct slice wanted_list(const struct move_log *log) {
    const struct guard *g = log->parts->guard;
    bool are_files_used = guard_persists(g) || g->store.next.files != FILES_OUTDATED;
    return g->group && are_files_used ? buf_slice(&log->listed) : SLICE("");
}

void move_log_list(struct move_log *log, uint64_t version) {
    buf_printf(&log->listed, "%" PRIu64 ",", version);
}

void move_log_unlist(struct move_log *log, uint64_t version) {
    struct buf former = log->listed;
    struct slice rest = buf_slice(&former);
    log->listed = (struct buf){0};
    for (uint64_t listed; slice_take_number(&rest, ',', &listed);)
        if (listed != version) move_log_list(log, listed);
    buf_deinit(&former);
}

void move_log_store_list(struct move_log *log) {
    struct guard *g = log->parts->guard;
    struct buf *stored = &g->store.next.move_logs;
    if (guard_state_is_loading(g->state) || slice_eq(buf_slice(stored), wanted_list(log))) return;
    buf_clear(stored);
    buf_append_slice(stored, wanted_list(log));
    if (!g->server_stopping) guard_store_write(&g->store); /* a stop ends with a write of its own */
}

void move_log_confirm(struct move_log *log) {
    const struct migration_parts *parts = log->parts;
    if (log->written_id == log->committed_id ||
        !slice_eq(buf_slice(&parts->guard->store.now.move_logs), wanted_list(log)))
        return;
    log->written_id = parts->repl->membership.logged_move = log->committed_id;
    log->written_us = io_now_us(parts->io);
    uplink_record_stored(&parts->repl->uplink);
}

/* --- writing --- */

static void write_file(struct io_job *job) {
    struct move_log_writer *w = LIST_OWNER(job, struct move_log_writer, job);
    if (w->job_goal != GOAL_DISCARD && w->writing.bytes.len) snapshot_file_append(&w->file, &w->writing);
    if (w->job_goal == GOAL_COMMIT) snapshot_file_commit(&w->file);
    if (w->job_goal == GOAL_DISCARD || w->file.error[0]) snapshot_file_discard(&w->file);
}

static void end_writer(struct move_log_writer *w) {
    struct move_log *log = w->log;
    const struct migration_parts *parts = log->parts;
    if (w->file.error[0]) {
        log_warning(parts->log,
                    "Slot move %" PRIu64 " needs a snapshot, because its log cannot be written: %s",
                    w->head.move_id, w->file.error);
    } else if (w->job_goal == GOAL_COMMIT) {
        log->committed_id = w->head.move_id;
        if (w->head.arrived) move_log_list(log, w->head.version);
        move_log_store_list(log);
    }
    unit_attach(parts->keyspace, SINK_TAP, &w->tap, false);
    budget_book(parts->keyspace->budget, ACCOUNT_BUFFERS, &log->booked_bytes, 0);
    snapshot_file_deinit(&w->file);
    buf_deinit(&w->waiting);
    mem_free(w);
    log->writer = NULL;
}

static void submit(struct move_log_writer *w);

static void on_written(struct io_job *job) {
    struct move_log_writer *w = LIST_OWNER(job, struct move_log_writer, job);
    w->is_job_out = false;
    buf_deinit(&w->writing.bytes);
    if (w->job_goal == GOAL_APPEND && !w->file.error[0])
        submit(w);
    else
        end_writer(w);
}

static void submit(struct move_log_writer *w) {
    budget_book(w->log->parts->keyspace->budget, ACCOUNT_BUFFERS, &w->log->booked_bytes,
                w->waiting.cap + w->writing.bytes.cap);
    if (w->is_job_out || (w->goal == GOAL_APPEND && w->waiting.len < WRITE_BYTES)) return;
    w->writing.bytes = w->waiting;
    w->waiting = (struct buf){0};
    w->job_goal = w->goal;
    w->is_job_out = true;
    io_job_submit(w->log->parts->io, &w->job, IO_LANE_DISK, write_file, on_written);
}

static void discard(void *move_log) {
    struct move_log_writer *w = ((struct move_log *)move_log)->writer;
    if (w == NULL || w->goal != GOAL_APPEND) return;
    w->goal = GOAL_DISCARD;
    submit(w);
}

/* Ends the log when the mark no longer has its copy. After a failover, the head would have the wrong epoch.
 */
static void follow_mark(struct move_log_writer *w) {
    struct keyspace *ks = w->log->parts->keyspace;
    if (w->goal != GOAL_APPEND || ks->move_mark.copy_id == w->head.move_id) return;
    bool has_moved = (w->head.arrived ? ks->move_mark.live_id : ks->move_mark.dropped_id) == w->head.move_id;
    w->goal = has_moved && stream_epoch(w->log->parts) == w->head.epoch ? GOAL_COMMIT : GOAL_DISCARD;
    if (w->goal == GOAL_COMMIT) move_log_keep(w->log, w->head.version);
    submit(w);
}

/* State that the source sends ahead of the keys reaches the journal as messages. */
static void keep_early_state(struct move_log_writer *w, struct slice message) {
    const char *space = message.len ? memchr(message.ptr, ' ', message.len) : NULL;
    if (space == NULL) return;
    struct slice name = {message.ptr, (size_t)(space - message.ptr)};
    const struct state_entry *entry = state_of_aux(w->log->parts->keyspace, name);
    if (entry == NULL || !entry->kind->is_copied_early) return;
    struct slice record[] = {slice_of(entry->kind->copy_record), {space + 1, message.len - name.len - 1}};
    aof_put_command(&w->waiting, record, 2);
    submit(w);
}

/* Each change of the mark is a record too. */
static uint64_t on_record(void *writer, int db_index, const struct slice *argv, int argc) {
    struct move_log_writer *w = writer;
    const struct migration_parts *parts = w->log->parts;
    follow_mark(w);
    if (w->goal != GOAL_APPEND) return 0;
    if (argc == 2 && slice_is(argv[0], "ping")) keep_early_state(w, argv[1]);
    const struct command_spec *spec = copy_stream_command(argv, argc);
    if (spec == NULL || !copy_stream_carries(spec)) return 0;
    int slot =
        cluster_slot_of(keyspace_database(parts->keyspace, db_index < 0 ? 0 : db_index), spec, argv, argc);
    if (slot == CLUSTER_ALL_SLOTS || (int64_t)w->waiting.len > persist_buffer_max(parts->persist)) {
        discard(w->log);
    } else if (slot >= 0 && slot_set_has(&w->head.slots, (unsigned)slot)) {
        if (db_index != w->db) aof_put_select(&w->waiting, db_index);
        w->db = db_index;
        aof_put_command(&w->waiting, argv, argc);
        submit(w);
    }
    return 0;
}

/* A start could not tell a snapshot without an origin, such as one of Redis, from a replaced one.
 * In a shared folder, the logs belong to the server that has torc.guard. */
static bool can_continue_files(const struct migration_parts *parts) {
    const struct persist *p = parts->persist;
    const struct guard_store *store = &parts->guard->store;
    bool has_manual_snapshot = p->known.number && store->next.files != FILES_OUTDATED;
    return parts->aof->state == AOF_OFF && (p->conf.save.count > 0 || has_manual_snapshot) &&
           store->chosen[0] == GUARD_FILE_PLAIN && store->chosen[1] != GUARD_FILE_NUMBERED &&
           (p->known.number == 0 || p->origin_is_loaded || p->saved);
}

static void begin_writer(void *move_log, struct slice text, bool from_primary) {
    struct move_log *log = move_log;
    const struct migration_parts *parts = log->parts;
    struct move_log_head head;
    struct buf name = {0};
    if (!from_primary || log->writer || !parts->keyspace->conf.slotted || parts->guard->group == NULL ||
        !can_continue_files(parts) || !move_log_head_parse(&head, text))
        return;
    struct move_log_writer *w = log->writer = mem_alloc(sizeof(*w));
    *w = (struct move_log_writer){.log = log, .head = head, .tap = {w, on_record}};
    move_log_file_name(head.version, &name);
    snapshot_file_init(&w->file, parts->io, *parts->persist->folder, buf_cstr(&name));
    buf_deinit(&name);
    w->file.checksum = w->file.sync_early = true;
    move_log_head_print(&head, &w->waiting);
    buf_append_char(&w->waiting, '\n');
    unit_attach(parts->keyspace, SINK_TAP, &w->tap, true);
    follow_mark(w);
}

static void each(void *owner, state_visitor *visit, void *arg) {}

static void load(void *owner, struct slice text) {}

const struct state_kind move_log_state = {
    .name = "torc-move-log",
    .each = each,
    .load = load,
    .clear = discard,
    .is_never_saved = true,
    .replay = begin_writer,
};

/* --- the primary --- */

uint64_t move_log_shard(const struct guard *g) {
    return crc64(g->record.deployment, g->group->name, strlen(g->group->name));
}

void move_log_announce(struct move_log *log, bool arrives) {
    const struct record *r = &log->parts->guard->record;
    struct buf text = {0};
    move_log_head_print(&(struct move_log_head){arrives, r->version, stream_epoch(log->parts), r->move.id,
                                                move_log_shard(log->parts->guard),
                                                (uint64_t)log->parts->keyspace->conf.databases,
                                                r->move.slots},
                        &text);
    state_journal(log->parts->keyspace, &move_log_state, buf_slice(&text));
    unit_end(log->parts->keyspace, NULL);
    begin_writer(log, buf_slice(&text), true);
    buf_deinit(&text);
}

bool move_log_lags(const struct move_log *log) {
    return log->writer && log->writer->waiting.len > LAG_BYTES;
}

static bool has_confirmed(const struct move_log *log, const struct record_member *member) {
    LIST_FOR(at, next, &log->parts->repl->replicas.all) {
        const struct replica *replica = LIST_OWNER(at, struct replica, link);
        if (replica->member && strcmp(replica->member, member->id) == 0 &&
            replica->logged_move == log->written_id)
            return true;
    }
    return false;
}

enum move_log_status move_log_status(const struct move_log *log, uint64_t move_id) {
    const struct record_group *g = log->parts->guard->group;
    if (log->writer && log->writer->head.move_id == move_id) return MOVE_LOG_PENDING;
    if (log->written_id != move_id) return log->committed_id == move_id ? MOVE_LOG_PENDING : MOVE_LOG_MISSING;
    for (const struct record_member *m = g->members; m < g->members + g->member_count; m++)
        if (!m->leaving && !m->standby && strcmp(m->id, g->primary) != 0 && !has_confirmed(log, m))
            return io_now_us(log->parts->io) - log->written_us < REPLICAS_US ? MOVE_LOG_PENDING
                                                                             : MOVE_LOG_MISSING;
    return MOVE_LOG_DURABLE;
}

/* --- deleting --- */

struct deletion {
    struct io_job job;
    struct move_log *log;
    char *folder; /* owned */
    uint64_t version;
};

static void delete_files(struct io_job *job) {
    const struct deletion *d = LIST_OWNER(job, struct deletion, job);
    move_log_files_delete(job->io, d->folder, d->version);
}

static void on_deleted(struct io_job *job) {
    struct deletion *d = LIST_OWNER(job, struct deletion, job);
    d->log->is_deleting = false;
    mem_free(d->folder);
    mem_free(d);
}

static uint64_t members_digest(const struct move_log *log) {
    const struct record_group *g = log->parts->guard->group;
    uint64_t digest = 0;
    for (unsigned i = 0; g && i < g->member_count; i++)
        digest ^= crc64(0, g->members[i].id, RECORD_ID_LEN);
    return digest;
}

void move_log_keep(struct move_log *log, uint64_t version) {
    if (log->kept_version == 0) log->kept_members = members_digest(log);
    if (version > log->kept_version) log->kept_version = version;
    log->kept_until = safety_present_point(log->parts->guard);
}

static bool are_superseded(const struct move_log *log) {
    if (log->parts->aof->state == AOF_ON)
        return safety_is_reached(log->parts->guard, log->kept_until, SAFE_FROM_RESTART);
    return log->parts->persist->saved > log->kept_until.snapshots;
}

void move_log_delete_unneeded(struct move_log *log) {
    if (likely(log->kept_version == 0) || log->writer || log->is_deleting) return;
    if (!are_superseded(log)) {
        if (log->kept_members != members_digest(log))
            (void)safety_ask(log->parts->guard, log->kept_until, SAFE_FROM_RESTART);
        return;
    }
    struct deletion *d = mem_alloc(sizeof(*d));
    *d = (struct deletion){
        .log = log, .folder = mem_strdup(*log->parts->persist->folder), .version = log->kept_version};
    log->kept_version = 0;
    buf_clear(&log->listed);
    log->is_deleting = true;
    io_job_submit(log->parts->io, &d->job, IO_LANE_DISK, delete_files, on_deleted);
}

bool move_log_stop(struct move_log *log) {
    discard(log);
    return log->writer == NULL && !log->is_deleting;
}
