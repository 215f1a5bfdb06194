/* Deletes the files that the manifest has marked for it, outside a rewrite: those that aof-disable-auto-gc
 * had left, and those that `history` has given up.
 *
 * While a rewrite runs, or the files do not make up the data, it only deletes. Otherwise it also stores the
 * manifest, and no rewrite begins meanwhile. */
#include "common/base/mem.h"
#include "server/persist/aof/aof_int.h"

struct aof_obsolete {
    struct io_job job;
    struct aof *aof;
    struct aof_manifest next;
    bool may_store, must_store;
    int error;
};

static void work(struct io_job *job) {
    struct aof_obsolete *h = LIST_OWNER(job, struct aof_obsolete, job);
    aof_obsolete_delete(&h->aof->place, &h->next);
    h->must_store |= h->next.obsolete_count > 0;
    aof_manifest_forget_obsolete(&h->next);
    if (h->may_store && h->must_store) h->error = aof_manifest_store(&h->aof->place, &h->next);
}

static void done(struct io_job *job) {
    struct aof_obsolete *h = LIST_OWNER(job, struct aof_obsolete, job);
    struct aof *a = h->aof;
    a->deletion = NULL;
    a->deletions++;
    if (h->error < 0)
        log_warning(a->parts.log, "Error forgetting old append only files: %s", strerror(-h->error));
    if (h->error == 0 && h->may_store) {
        aof_manifest_take(a, &h->next);
        a->manifest_differs = false;
    }
    aof_manifest_deinit(&h->next);
    if (a->state == AOF_OFF && !a->on_wanted && !a->rewrite) aof_let_go(a);
    mem_free_sized(h, sizeof(*h));
}

bool aof_manifest_may_change(const struct aof *a) {
    return !a->deletion && !aof_rewrite_stores_manifest(a) && (a->state == AOF_ON || a->state == AOF_OFF);
}

void aof_manifest_changed(struct aof *a) {
    a->gc_wanted = a->manifest_differs = a->deletes_at_once = true;
}

void aof_obsolete_turn(struct aof *a) {
    bool may_store = !a->rewrite && (a->state == AOF_OFF || (a->state == AOF_ON && a->published));
    if (a->deletion || !(may_store || a->deletes_at_once)) return;
    a->gc_wanted = !may_store;
    a->deletes_at_once = false;
    struct buf why = {0};
    bool has_work = a->manifest.obsolete_count || a->manifest_differs;
    bool ours = has_work && aof_lock(a, &why);
    buf_deinit(&why);
    if (!ours) return;
    struct aof_obsolete *h = a->deletion = mem_zalloc(sizeof(*h));
    h->aof = a;
    h->may_store = may_store;
    h->must_store = a->manifest_differs;
    aof_manifest_copy(&h->next, &a->manifest);
    io_job_submit(a->parts.io, &h->job, IO_LANE_DISK, work, done);
}
