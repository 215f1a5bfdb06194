/* See reclaim.h.
 *
 *      WAITS       until no snapshot or rewrite runs; new snapshots are held off
 *      DELETES     the snapshot, if the append-only file has all data; with FORCE, every file
 *      REWRITES    with an append-only file
 *      SAVES       without one, or if a failed snapshot still refuses writes
 *
 * FORCE keeps the manifest. So after a crash the server refuses to start, and does not start empty. */
#include "server/persist/space/reclaim.h"
#include "common/base/mem.h"
#include "server/keyspace/disk/damage.h"
#include "server/persist/aof/aof_int.h"
#include "server/persist/persist.h"
#include <errno.h>

/* The open increment frees its space only once a rewrite has replaced it. */
#define FORCED_REWRITES_MAX 3

static void end(struct reclaim *r, const char *status) {
    struct aof *a = r->aof;
    if (r->rests_journal && a->journal.state == JOURNAL_WAITING) journal_unrest(&a->journal);
    r->rests_journal = false;
    r->stage = RECLAIM_IDLE;
    r->status = status;
    persist_hold(a->parts.persist, PERSIST_RECLAIM, false);
    log_warning(a->parts.log, "Reclaiming disk space has ended: %s", status);
}

static void begin_save(struct reclaim *r) {
    struct persist *p = r->aof->parts.persist;
    persist_hold(p, PERSIST_RECLAIM, false);
    r->stage = RECLAIM_SAVES;
    r->successes = p->stats.saves;
    r->failures = p->stats.failures;
    persist_save_soon(p);
}

static void follow_save(struct reclaim *r) {
    struct persist *p = r->aof->parts.persist;
    if (p->stats.saves != r->successes || p->conf.save.count == 0)
        end(r, "ok");
    else if (p->stats.failures != r->failures)
        end(r, r->aof->state == AOF_ON ? "snapshot-failed" : "failed");
    else if (p->snapshot == NULL)
        persist_save_soon(p); /* the save may have been cancelled */
}

static void begin_rewrite(struct reclaim *r) {
    struct aof *a = r->aof;
    r->stage = RECLAIM_REWRITES;
    r->successes = a->stats.rewrites;
    r->failures = a->stats.rewrite_failures;
    a->rewrite_wanted = true;
    a->rewrite_retry_us = 0;
}

static void follow_rewrite(struct reclaim *r) {
    const struct aof *a = r->aof;
    if (a->stats.rewrites != r->successes && !a->parts.persist->stats.last_ok)
        begin_save(r);
    else if (a->stats.rewrites != r->successes)
        end(r, "ok");
    else if (a->state != AOF_ON)
        end(r, "interrupted");
    else if (!a->rewrite_wanted &&
             a->stats.rewrite_failures >= r->failures + (a->published ? 1 : FORCED_REWRITES_MAX))
        end(r, "failed");
}

/* --- deleting --- */

static void delete_files(struct io_job *job) {
    struct reclaim *r = LIST_OWNER(job, struct reclaim, job);
    for (size_t i = 0; i < r->paths.count; i++)
        io_disk_unlink(job->io, r->paths.items[i].bytes);
}

static void on_deleted(struct io_job *job) {
    struct reclaim *r = LIST_OWNER(job, struct reclaim, job);
    texts_clear(&r->paths);
    if (r->aof->state == AOF_ON)
        begin_rewrite(r);
    else
        begin_save(r);
}

/* `path` is taken. */
static void give_up_file(struct reclaim *r, char *path) {
    log_warning(r->aof->parts.log, "Deleting %s to reclaim disk space", path);
    texts_add(&r->paths, slice_of(path), 0);
    mem_free(path);
}

/* Writes are refused from now until the new base is durable. */
static void give_up_append_only_file(struct reclaim *r) {
    struct aof *a = r->aof;
    const struct aof_manifest *m = &a->manifest;
    aof_suspend(a, "replacing", ENOSPC);
    aof_unpublish(a);
    journal_anew(&a->journal);
    a->rewrite_retry_us = INT64_MAX;
    if (m->base.name) give_up_file(r, aof_path(a->place.folder, m->base.name));
    for (int i = 0; i < m->incr_count; i++)
        give_up_file(r, aof_path(a->place.folder, m->incrs[i].name));
}

/* Returns false while a write is under way. */
static bool rest_journal(struct reclaim *r) {
    struct journal *j = &r->aof->journal;
    if (j->error == 0 || !r->aof->published) return true;
    journal_mark(j);
    return r->rests_journal = journal_rest(j);
}

/* Files that were never loaded here may hold other data, and always stay. */
static void begin_deleting(struct reclaim *r) {
    struct aof *a = r->aof;
    struct persist *p = a->parts.persist;
    bool appends = a->state == AOF_ON;
    if (p->snapshot || a->deletion || a->journal.in_exec || a->state == AOF_STOPPING) return;
    if (appends && r->is_forced && !a->strange) {
        if (journal_busy(&a->journal)) return;
        give_up_append_only_file(r);
    } else if (appends && !rest_journal(r)) {
        return;
    }
    bool is_replaced = appends ? r->is_forced || a->published : r->is_forced && p->conf.save.count;
    if (is_replaced && persist_has_known_file(p)) give_up_file(r, persist_file_path(p));
    r->stage = RECLAIM_DELETES;
    io_job_submit(a->parts.io, &r->job, IO_LANE_DISK, delete_files, on_deleted);
}

/* --- the module --- */

static void step(void *self, struct loop *loop) {
    struct reclaim *r = self;
    if (likely(r->stage == RECLAIM_IDLE) || r->stage == RECLAIM_DELETES || r->aof->rewrite) return;
    const struct persist *p = r->aof->parts.persist;
    if (p->wanted == PERSIST_SHUTDOWN || p->data_dropped || persist_replaces_data(p))
        end(r, "interrupted");
    else if (r->stage == RECLAIM_WAITS)
        begin_deleting(r);
    else if (r->stage == RECLAIM_REWRITES)
        follow_rewrite(r);
    else
        follow_save(r);
}

static void cmd_reclaim(void *self, struct call *call) {
    struct reclaim *r = self;
    bool is_forced = call->argc == 3 && slice_is(call->argv[2], "force");
    if (call->argc > 2 && !is_forced) {
        resp_error(call->reply, ERR_SYNTAX);
        return;
    }
    if (is_forced && damage_exists(call->keyspace)) {
        resp_error(call->reply,
                   "ERR Only the files have the values of the keys of VERIFY DAMAGED, and no new "
                   "file could be written. Repair or delete those keys first");
        return;
    }
    if (r->stage != RECLAIM_IDLE) {
        resp_error(call->reply, "ERR Disk space is being reclaimed already");
        return;
    }
    r->stage = RECLAIM_WAITS;
    r->is_forced = is_forced;
    r->status = "running";
    persist_hold(r->aof->parts.persist, PERSIST_RECLAIM, true);
    resp_simple(call->reply, "Background reclaiming started");
}

void reclaim_init(struct reclaim *r, struct aof *aof) {
    *r = (struct reclaim){.aof = aof};
    aof->parts.persist->reclaim = cmd_reclaim;
    aof->parts.persist->reclaimer = r;
}

static bool has_no_job(void *self) {
    return ((const struct reclaim *)self)->stage != RECLAIM_DELETES;
}

void reclaim_deinit(struct reclaim *r) {
    while (!has_no_job(r))
        io_turn(r->aof->parts.io, -1);
}

static bool is_running(void *self) {
    return ((const struct reclaim *)self)->stage != RECLAIM_IDLE;
}

static void write_info(struct buf *out, void *self) {
    const struct reclaim *r = self;
    if (r->status) buf_printf(out, "reclaim_status:%s\r\n", r->status);
}

static void register_info(void *self, struct info_registry *registry) {
    static const struct info_section section = {"persistence", "Persistence", INFO_DEFAULT,
                                                INFO_RANK_PERSISTENCE + 56, write_info};
    info_register(registry, &section, self);
}

const struct module reclaim_module = {.info = register_info,
                                      .needs_ticks = is_running,
                                      .step[STAGE_TICK] = step,
                                      .stop = has_no_job,
                                      .stop_phase = STOP_WRITERS};
