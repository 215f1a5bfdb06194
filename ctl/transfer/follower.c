/* A comparison takes a new snapshot of each side and digests it here, so it needs nothing from a source but
 * PSYNC:
 *
 *      stop applying ─► the sources begin snapshots ─► apply up to their offsets ─► the target begins snapshots ─► go on applying, and read all snapshots
 *
 * The target keeps expired keys until a source deletes them, so the two sides are exactly equal. */
#include "ctl/transfer/follower.h"
#include "common/base/mem.h"
#include "ctl/core/progress.h"
#include "ctl/transfer/values.h"

#define IDLE_US  20000
#define NO_LIMIT UINT64_MAX

/* The snapshots of one side of a comparison. */
struct side {
    struct sync_link *links; /* NULL: not requested yet */
    unsigned count;
    struct summary *summary;
};

static struct io *io_of(const struct target *t) {
    return t->ctl->link.io;
}

static void set_limits(struct follower *f, uint64_t limit) {
    for (unsigned i = 0; i < f->sources->count; i++)
        f->followed[i].limit = limit;
}

bool follower_open(struct follower *f, struct target *t, struct shards *sources) {
    struct key_sink sink = values_sink(&t->writer);
    unsigned count = sources->count;
    *f = (struct follower){
        .target = t, .sources = sources, .followed = mem_zalloc(count * sizeof(*f->followed))};
    for (unsigned i = 0; i < count; i++)
        f->followed[i].replay = (struct replay){&t->writer, sources->all[i].place, &sources->pins, &f->counts,
                                                .is_only_source = count == 1};
    set_limits(f, NO_LIMIT);
    if (!sync_links_open(&f->links, sources, true, &sink)) return false;
    sync_links_request(f->links, count);
    while (!sync_links_reached(f->links, count, SYNC_BEGUN)) {
        io_turn(io_of(t), IDLE_US);
        shards_keep_alive(sources);
        shards_keep_alive(&t->shards);
        if (!sync_links_step(f->links, count, SYNC_BEGUN)) return false;
    }
    return true;
}

void follower_close(struct follower *f) {
    if (f->sources) sync_links_close(&f->links, f->sources->count);
    mem_free(f->followed);
}

/* --- following --- */

static bool has_work(const struct follower *f) {
    for (unsigned i = 0; i < f->sources->count; i++)
        if (f->links[i].offset < f->followed[i].limit && sync_links_have_input(&f->links[i], 1)) return true;
    return false;
}

static bool turn(struct follower *f, bool is_busy) {
    unsigned count = f->sources->count;
    io_turn(io_of(f->target), is_busy || has_work(f) ? 0 : IDLE_US);
    shards_keep_alive(f->sources);
    shards_keep_alive(&f->target->shards);
    if (!sync_links_step(f->links, count, SYNC_COMPLETE)) return false;
    for (unsigned i = 0; i < count; i++)
        if (f->links[i].state == SYNC_COMPLETE &&
            !sync_link_follow(&f->links[i], f->followed[i].limit, replay_command, &f->followed[i].replay))
            return false;
    if (!writer_drain(&f->target->writer)) return false;
    for (unsigned i = 0; i < count; i++)
        sync_link_acknowledge(&f->links[i]);
    return true;
}

bool follower_turn(struct follower *f) {
    return turn(f, false);
}

bool follower_copy(struct follower *f) {
    struct io *io = io_of(f->target);
    struct progress progress;
    uint64_t total = shards_key_count(f->sources);
    bool ok = true, complete = false;
    progress_begin(&progress, f->target->ctl, "Copying", PROGRESS_KEYS, 0, total, io_now_us(io));
    while (ok && !complete) {
        ok = follower_turn(f);
        complete = sync_links_reached(f->links, f->sources->count, SYNC_COMPLETE);
        uint64_t done = sync_links_counts(f->links, f->sources->count).keys;
        progress_update(&progress, done, complete || done > total ? done : total, io_now_us(io));
    }
    progress_end(&progress, io_now_us(io));
    return ok;
}

static uint64_t missing_bytes(struct follower *f) {
    uint64_t bytes = 0;
    for (unsigned i = 0; i < f->sources->count; i++) {
        uint64_t end = shard_number(&f->sources->all[i], "master_repl_offset");
        if (end > f->links[i].offset) bytes += end - f->links[i].offset;
    }
    return bytes;
}

bool follower_lag(struct follower *f, uint64_t *bytes) {
    if (!shards_refresh(f->sources) || !shards_refresh(&f->target->shards)) return false;
    *bytes = missing_bytes(f);
    return true;
}

static bool apply_up_to_limits(struct follower *f) {
    for (unsigned i = 0; i < f->sources->count; i++)
        while (f->links[i].offset < f->followed[i].limit)
            if (!follower_turn(f)) return false;
    return true;
}

bool follower_catch_up(struct follower *f) {
    if (!shards_refresh(f->sources)) return false;
    for (unsigned i = 0; i < f->sources->count; i++)
        f->followed[i].limit = shard_number(&f->sources->all[i], "master_repl_offset");
    bool ok = apply_up_to_limits(f);
    set_limits(f, NO_LIMIT);
    return ok;
}

/* --- comparing --- */

static bool side_request(struct side *side, struct shards *shards) {
    side->summary = summary_create();
    side->count = shards->count;
    struct key_sink sink = summary_sink(side->summary);
    if (!sync_links_open(&side->links, shards, false, &sink)) return false;
    sync_links_request(side->links, side->count);
    return true;
}

static void side_close(struct side *side) {
    sync_links_close(&side->links, side->count);
    summary_destroy(&side->summary);
}

struct comparison {
    struct follower *follower; /* NULL if the source is files */
    struct target *target;
    struct side source, copy;
    struct progress progress;
};

/* Keeps all connections going until the snapshots of `side` have reached `state`. */
static bool await_side(struct comparison *cmp, const struct side *side, enum sync_state state) {
    struct io *io = io_of(cmp->target);
    const struct side *sides[] = {&cmp->source, &cmp->copy};
    while (!sync_links_reached(side->links, side->count, state)) {
        bool is_busy = sync_links_have_input(side->links, side->count) && state == SYNC_COMPLETE;
        uint64_t done = 0;
        shards_keep_alive(&cmp->target->shards);
        if (cmp->follower == NULL)
            io_turn(io, is_busy ? 0 : IDLE_US);
        else if (!turn(cmp->follower, is_busy))
            return false;
        for (size_t i = 0; i < 2; i++) {
            if (!sync_links_step(sides[i]->links, sides[i]->count, SYNC_COMPLETE)) return false;
            done += sync_links_counts(sides[i]->links, sides[i]->count).keys;
        }
        progress_update(&cmp->progress, done, cmp->progress.total, io_now_us(io));
    }
    return true;
}

static bool snapshot_both(struct comparison *cmp) {
    struct follower *f = cmp->follower;
    set_limits(f, 0);
    if (!side_request(&cmp->source, f->sources) || !await_side(cmp, &cmp->source, SYNC_BEGUN)) return false;
    for (unsigned i = 0; i < f->sources->count; i++) {
        const struct sync_link *snapshot = &cmp->source.links[i];
        if (snapshot->offset < f->links[i].offset)
            return ctl_error(f->target->ctl,
                             "%s shared an older snapshot with another replica, so it cannot be compared",
                             snapshot->shard->place->address);
        f->followed[i].limit = snapshot->offset;
    }
    if (!apply_up_to_limits(f) || !side_request(&cmp->copy, &f->target->shards) ||
        !await_side(cmp, &cmp->copy, SYNC_BEGUN))
        return false;
    f->counts.writes = 0;
    set_limits(f, NO_LIMIT);
    return await_side(cmp, &cmp->source, SYNC_COMPLETE);
}

static bool compare(struct comparison *cmp, const struct summary *of_files, uint64_t keys_to_read) {
    struct target *t = cmp->target;
    progress_begin(&cmp->progress, t->ctl, "Comparing", PROGRESS_KEYS, 0, keys_to_read, io_now_us(io_of(t)));
    bool ok = (of_files ? side_request(&cmp->copy, &t->shards) : snapshot_both(cmp)) &&
              await_side(cmp, &cmp->copy, SYNC_COMPLETE);
    if (ok) cmp->progress.total = cmp->progress.done;
    progress_end(&cmp->progress, io_now_us(io_of(t)));
    ok = ok && summary_compare(t->ctl, of_files ? of_files : cmp->source.summary, cmp->copy.summary);
    side_close(&cmp->source);
    side_close(&cmp->copy);
    return ok;
}

bool follower_compare(struct follower *f) {
    struct comparison cmp = {.follower = f, .target = f->target};
    return shards_are_unchanged(f->sources) && compare(&cmp, NULL, 2 * shards_key_count(f->sources));
}

bool compare_with_summary(struct target *t, const struct summary *source) {
    struct comparison cmp = {.target = t};
    return compare(&cmp, source, source->keys);
}
