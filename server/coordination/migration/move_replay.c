/* A log begins by emptying its slots, so an interrupted one is simply applied again. That would also delete
 * newer writes, so a log is never applied to data that clients have used in a later epoch. */
#include "server/coordination/migration/move_replay.h"
#include "common/failover/stream_epoch.h"
#include "common/io/io_file.h"
#include "common/moves/move.h"
#include "server/coordination/migration/decoder.h"
#include "server/coordination/migration/move_log_file.h"
#include "server/keyspace/databases.h"
#include "server/keyspace/request/unit.h"
#include "server/keyspace/state/move_mark.h"
#include <fcntl.h>
#include <inttypes.h>

#define WORK_US 1000

struct move_log_reader {
    struct io_job job;
    struct move_replay *replay;
    const struct move_log_file *file;
    struct slot_drop drop;
    struct decoder decoder;
    bool is_emptied, is_job_out;
    /* The job owns the rest while it is out. */
    bool has_failed;
    int64_t at;
    size_t len;
    char block[MOVE_LOG_BLOCK_BYTES];
};

/* --- as state --- */

static void load(void *move_replay, struct slice text) {
    ((struct move_replay *)move_replay)->is_under_way = slice_is(text, "1");
}

static void clear(void *move_replay) {
    load(move_replay, SLICE("0"));
}

static void replay(void *move_replay, struct slice text, bool from_primary) {
    load(move_replay, text);
    state_journal(((struct move_replay *)move_replay)->parts->keyspace, &move_replay_state, text);
}

static void each(void *move_replay, state_visitor *visit, void *arg) {
    if (((const struct move_replay *)move_replay)->is_under_way) visit(arg, &move_replay_state, SLICE("1"));
}

const struct state_kind move_replay_state = {
    .name = "torc-move-replay",
    .each = each,
    .load = load,
    .clear = clear,
    .replay = replay,
};

static void write_under_way(struct move_replay *r, bool is_under_way) {
    if (is_under_way == r->is_under_way) return;
    replay(r, slice_of(is_under_way ? "1" : "0"), false);
    unit_end(r->parts->keyspace, NULL);
}

/* --- one log --- */

static void read_block(struct io_job *job) {
    struct move_log_reader *x = LIST_OWNER(job, struct move_log_reader, job);
    size_t left = (size_t)(x->file->end - x->at);
    int fd = io_disk_open(job->io, x->file->path, O_RDONLY | O_CLOEXEC, 0);
    x->len = left < sizeof(x->block) ? left : sizeof(x->block);
    x->has_failed = fd < 0 || io_disk_read(job->io, fd, x->block, x->len, x->at) != (ssize_t)x->len;
    x->at += (int64_t)x->len;
    if (fd >= 0) io_disk_close(job->io, fd);
}

static void on_block(struct io_job *job) {
    struct move_log_reader *x = LIST_OWNER(job, struct move_log_reader, job);
    x->is_job_out = false;
    x->replay->jobs--;
    if (x != x->replay->reader)
        mem_free(x);
    else if (!x->has_failed)
        decoder_add(&x->decoder, (struct slice){x->block, x->len});
}

/* The data may have older pins than the log, and so other slots for its keys. */
static bool takes_any_key(void *owner, const struct database *db, struct slice key) {
    return true;
}

static void open_reader(struct move_replay *r) {
    struct move_log_reader *x = r->reader = mem_zalloc(sizeof(*x));
    x->replay = r;
    x->file = &r->files[r->next];
    x->at = x->file->begin;
    x->drop.includes_served = x->file->head.arrived;
    decoder_init(&x->decoder, r->parts, NULL, false);
    decoder_select(&x->decoder, takes_any_key, NULL);
    keyspace_set_leaving(r->parts->keyspace, &x->file->head.slots); /* no expiry, eviction or events */
}

static void close_reader(struct move_replay *r) {
    if (r->reader == NULL) return;
    keyspace_set_leaving(r->parts->keyspace, NULL);
    decoder_deinit(&r->reader->decoder);
    if (!r->reader->is_job_out) mem_free(r->reader);
    r->reader = NULL;
}

/* `failure` NULL: the data has the move. */
static void end_log(struct move_replay *r, const char *failure) {
    const struct move_log_file *file = &r->files[r->next++];
    if (failure) move_log_file_set_aside(r->parts->io, r->parts->log, file->path, failure);
    move_log_keep(r->log, file->head.version);
    close_reader(r);
}

/* The finding is part of the data, and a snapshot makes it outlast another crash. */
static void report_loss(const struct migration_parts *parts, const struct move_log_head *head,
                        const char *failure) {
    struct buf subject = {0}, text = {0};
    buf_printf(&subject, "move log %" PRIu64, head->version);
    buf_append_str(&text, slot_set_count(&head->slots) ? "the slots " : "some slots");
    if (slot_set_count(&head->slots)) slot_set_print(&head->slots, ',', &text);
    buf_printf(&text,
               " may have lost their keys, also old ones. The log of their move to %s was not applied: %s",
               parts->guard->group->name, failure);
    parts->report_finding(parts->owner, buf_cstr(&subject), buf_cstr(&text));
    unit_end(parts->keyspace, NULL);
    persist_save_soon(parts->persist);
    buf_deinit(&subject);
    buf_deinit(&text);
}

static void give_up_log(struct move_replay *r, const char *failure) {
    const struct move_log_head *head = &r->files[r->next].head;
    const struct move *move = &r->parts->guard->record.move;
    bool source_has_keys = move->id == head->move_id && move->state == MOVE_MOVED;
    if (head->arrived && !source_has_keys) report_loss(r->parts, head, failure);
    if (!guard_persists(r->parts->guard)) move_log_unlist(r->log, head->version); /* no snapshot follows */
    end_log(r, failure);
}

static void write_move(struct move_replay *r, const struct move_log_head *head) {
    struct keyspace *ks = r->parts->keyspace;
    struct move_mark mark = ks->move_mark;
    if (mark.copy_id == head->move_id) mark = (struct move_mark){.dropped_id = mark.dropped_id};
    if (head->arrived)
        mark.live_id = head->move_id;
    else
        mark.dropped_id = head->move_id;
    mark.record_version = head->version;
    held_slots_note_move(r->held, &head->slots, head->arrived);
    move_mark_write(ks, &mark);
    unit_end(ks, NULL);
    log_notice(r->parts->log, "Slot move %" PRIu64 ": applied its log, which is newer than the snapshot",
               head->move_id);
}

static void step_reader(struct move_replay *r) {
    struct move_log_reader *x = r->reader;
    if (!x->is_emptied) {
        x->is_emptied = !slot_drop_step(&x->drop, r->parts->keyspace, &x->file->head.slots);
    } else if (x->decoder.lacks_value) {
        close_reader(r); /* the log is sound, so it is applied again */
    } else if (x->has_failed || x->decoder.error[0]) {
        give_up_log(r, x->has_failed ? "a part of it is unreadable" : x->decoder.error);
    } else if (!x->decoder.starved) {
        decoder_step(&x->decoder);
    } else if (x->at < x->file->end) {
        x->is_job_out = true;
        r->jobs++;
        io_job_submit(r->parts->io, &x->job, IO_LANE_DISK, read_block, on_block);
    } else {
        write_move(r, &x->file->head);
        end_log(r, NULL);
    }
}

/* --- all logs --- */

/* The promotion has made the stream of the data the previous one. */
static uint64_t data_epoch(const struct move_replay *r) {
    return stream_epoch_of(slice_of(r->parts->repl->stream.previous_id));
}

/* Whether an operator has put another file in place of the snapshot that the logs continue. */
static bool has_other_data(const struct move_replay *r) {
    return !r->is_under_way && data_epoch(r) == 0 && keyspace_count(r->parts->keyspace) && r->origin[0] &&
           strcmp(r->origin, r->parts->persist->origin.id) != 0;
}

static bool is_outdated(const struct move_replay *r, const struct move_log_head *head) {
    return head->version > r->parts->guard->record.version ||
           (!r->is_under_way && data_epoch(r) > head->epoch);
}

/* Gives up logs until the next one can be applied. Returns false if none is left. */
static bool choose_log(struct move_replay *r) {
    while (r->next < r->count) {
        if (r->files[r->next].is_damaged) {
            give_up_log(r, "it is empty or damaged");
        } else if (has_other_data(r)) {
            give_up_log(r, "the snapshot was replaced by one from elsewhere");
        } else if (is_outdated(r, &r->files[r->next].head)) {
            give_up_log(r, "the shard has gone on without it");
        } else {
            write_under_way(r, true);
            return true;
        }
    }
    return false;
}

void move_replay_begin(struct move_replay *r) {
    if (!r->is_under_way) (void)choose_log(r);
}

bool move_replay_waits(const struct move_replay *r) {
    return r->reader && (r->reader->is_job_out || decoder_waits(&r->reader->decoder));
}

static bool has_work(const struct move_replay *r) {
    return r->holds && (r->reader ? !move_replay_waits(r) : r->next < r->count || r->is_under_way);
}

void move_replay_work(struct move_replay *r) {
    struct budget budget = budget_of(r->parts, WORK_US);
    while (has_work(r) && budget_allows(&budget)) {
        if (r->reader)
            step_reader(r);
        else if (choose_log(r))
            open_reader(r);
        else
            write_under_way(r, false);
    }
}

static void list_logs(struct move_replay *r) {
    for (size_t i = r->next; i < r->count; i++)
        if (r->files[i].is_damaged ? r->files[i].is_required : r->files[i].head.arrived)
            move_log_list(r->log, r->files[i].head.version);
}

/* A primary keeps the data that the logs continue, whereas a replica of another shard replaces it. */
static void join_group(struct move_replay *r) {
    const struct guard *g = r->parts->guard;
    r->awaits_group = false;
    while (r->next < r->count && !guard_is_primary(g) && !r->files[r->next].is_damaged &&
           r->files[r->next].head.shard != move_log_shard(g))
        end_log(r, "this server has joined another shard");
    list_logs(r);
}

void move_replay_check_last_move(struct move_replay *r) {
    const struct migration_parts *parts = r->parts;
    const struct record *record = &parts->guard->record;
    struct move_mark mark = parts->keyspace->move_mark;
    /* A copy first goes live or is discarded. With a standby site, held_slots.h reports it. */
    if (record->move.state != MOVE_DONE || mark.live_id == record->move.id ||
        mark.copy_id == record->move.id || !parts->persist->origin_is_loaded || record->standby[0] ||
        !move_plan_is_automatic(record->plan.id) ||
        strcmp(record->move.target, parts->guard->group->name) != 0)
        return;
    mark.live_id = record->move.id;
    move_mark_write(parts->keyspace, &mark);
    report_loss(parts, &(struct move_log_head){.version = record->version, .slots = record->move.slots},
                "the shard's files are from before the move");
}

bool move_replay_is_needed(struct move_replay *r) {
    if (r->awaits_group && r->parts->guard->group) join_group(r);
    while (r->next < r->count && !r->parts->persist->loading &&
           move_log_is_included(&r->files[r->next], &r->parts->keyspace->move_mark))
        end_log(r, NULL);
    return r->next < r->count || r->is_under_way;
}

void move_replay_set_active(struct move_replay *r, bool active) {
    if (active == r->holds) return;
    r->holds = active;
    close_reader(r);
    if (active)
        exec_add_hook(
            r->parts->exec,
            &(struct exec_hook){HOOK_MOVING_SLOTS, r, .admit = exec_hold_data_access, .holds_blocked = true});
    else
        exec_remove_hook(r->parts->exec, HOOK_MOVING_SLOTS);
}

void move_replay_find_logs(struct move_replay *r, const char *folder) {
    const struct guard_store *store = &r->parts->guard->store;
    const struct durable_state *state = &store->now;
    if (store->chosen[0] == GUARD_FILE_UNCHOSEN ? state_file_will_be_numbered(&store->server, folder)
                                                : store->chosen[0] == GUARD_FILE_NUMBERED)
        return;
    r->awaits_group = r->parts->guard->group == NULL;
    memcpy(r->origin, state->origin, sizeof(r->origin));
    r->files = move_log_files_find(r->parts->io, folder, buf_slice(&state->move_logs), &r->count);
    /* They share the fate of their snapshot (server/own_folder.c). */
    bool are_outdated =
        state->files == FILES_OUTDATED && (state->stopped || !guard_persists(r->parts->guard));
    while (are_outdated && r->next < r->count)
        end_log(r, "it is from before persistence was turned off");
    if (!r->awaits_group) list_logs(r);
}

static bool check_log(const struct move_replay *r, const struct move_log_file *file) {
    if (file->is_damaged && file->is_required) {
        log_warning(
            r->parts->log,
            "Fatal error: %s is missing or damaged, and has keys that the snapshot lacks. Put it back. To "
            "start without it, put an empty file in its place: its keys are then lost, unless another "
            "server of the shard has become the primary",
            file->path);
    } else if (!file->is_damaged && file->head.databases > (uint64_t)r->parts->keyspace->conf.databases) {
        log_warning(r->parts->log,
                    "Fatal error: %s has keys that the snapshot lacks, and needs %" PRIu64
                    " databases. Start once with that many, then lower the number",
                    file->path, file->head.databases);
    } else {
        if (r->awaits_group)
            log_warning(r->parts->log,
                        "%s has keys that the snapshot lacks. They are loaded only if sentinels make this "
                        "server the primary of their shard",
                        file->path);
        return true;
    }
    return false;
}

bool move_replay_check_logs(const struct move_replay *r) {
    bool ok = true;
    for (size_t i = r->next; i < r->count; i++)
        if (r->files[i].head.arrived && !move_log_is_included(&r->files[i], &r->parts->keyspace->move_mark))
            ok &= check_log(r, &r->files[i]);
    return ok;
}

void move_replay_deinit(struct move_replay *r) {
    for (size_t i = 0; i < r->count; i++)
        mem_free(r->files[i].path);
    mem_free(r->files);
}
