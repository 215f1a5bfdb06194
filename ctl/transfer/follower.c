/* Expiry and eviction appear in a stream as deletions, like those of a client. So each check samples the
 * source's offset together with its counts of expired and evicted keys. Deletions between two samples that
 * exceed the growth of these counts are writes.
 *
 * A comparison takes a new snapshot of each side and digests it here, so it needs nothing from a source but
 * PSYNC:
 *
 *      stop applying ─► the sources begin snapshots ─► apply up to their offsets ─► the target begins snapshots ─► go on applying, and read all snapshots
 *
 * The target keeps expired keys until a source deletes them, so the two sides are exactly equal.
 *
 * Redis leaves a VADD of an existing element out of its stream. If only vector sets differ, a second
 * comparison therefore copies them from the sources' snapshots, while the target rests at the offsets of
 * these. */
#include "ctl/transfer/follower.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "ctl/core/progress.h"
#include "ctl/transfer/values.h"
#include <stdio.h>

#define IDLE_US    20000
#define SILENCE_US 10000000
#define NO_LIMIT   UINT64_MAX

/* The snapshots of one side of a comparison. */
struct side {
    struct sync_link *links; /* NULL: not requested yet */
    unsigned count;
    struct summary *summary;
    struct writer *vectors_to; /* borrowed, or NULL */
};

static struct io *io_of(const struct target *t) {
    return t->ctl->link.io;
}

static unsigned link_count(const struct follower *f) {
    return f->source->shards.count;
}

static void set_limits(struct follower *f, uint64_t limit) {
    for (unsigned i = 0; i < link_count(f); i++)
        f->followed[i].limit = limit;
}

static struct stream_sample take_sample(struct follower *f, unsigned i) {
    struct slice info = source_primary_info(f->source, i);
    const char *fields = info_text_has(info, "expired_subkeys") ? "expired_subkeys" : "expired_fields";
    return (struct stream_sample){
        io_now_us(io_of(f->target)), (uint64_t)info_text_int(info, "master_repl_offset"),
        (uint64_t)(info_text_int(info, "expired_keys") + info_text_int(info, "evicted_keys") +
                   info_text_int(info, fields))};
}

static bool step_snapshots(struct follower *f, enum sync_state until) {
    f->source->shards.transient = false;
    if (sync_links_step(f->links, link_count(f), until)) return true;
    f->needs_copy = f->source->shards.transient;
    return false;
}

static void request_snapshots(struct target *t, struct sync_link *links, unsigned count) {
    for (unsigned i = 0; i < count; i++) {
        links[i].rdb.conf.homes = &t->homes;
        links[i].rdb.rules.limits = &t->limits.values;
    }
    sync_links_request(links, count);
}

bool follower_read_snapshots(struct target *t, struct shards *source, const char *label,
                             const struct key_sink *sink, struct key_counts *counts, bool *has_begun) {
    struct sync_link *links;
    struct progress progress;
    uint64_t total = shards_key_count(source);
    bool ok = sync_links_open(&links, source, false, sink);
    if (ok) request_snapshots(t, links, source->count);
    progress_begin(&progress, t->ctl, label, PROGRESS_KEYS, 0, total, io_now_us(io_of(t)));
    while (ok && !sync_links_reached(links, source->count, SYNC_COMPLETE)) {
        io_turn(io_of(t), sync_links_have_input(links, source->count) ? 0 : IDLE_US);
        shards_keep_alive(source);
        shards_keep_alive(&t->shards);
        ok = sync_links_step(links, source->count, SYNC_COMPLETE);
        *counts = sync_links_counts(links, source->count);
        progress_update(&progress, counts->keys, counts->keys > total ? counts->keys : total,
                        io_now_us(io_of(t)));
    }
    progress_end(&progress, io_now_us(io_of(t)));
    *has_begun = false;
    for (unsigned i = 0; i < source->count; i++)
        *has_begun |= links[i].state >= SYNC_BEGUN;
    sync_links_close(&links, source->count);
    return ok;
}

bool follower_open(struct follower *f, struct target *t, struct source *source) {
    struct key_sink sink = values_sink(&t->writer);
    struct shards *shards = &source->shards;
    unsigned count = shards->count;
    *f = (struct follower){
        .target = t, .source = source, .followed = mem_zalloc(count * sizeof(*f->followed))};
    for (unsigned i = 0; i < count; i++) {
        f->followed[i].replay =
            (struct replay){&t->writer, shards->all[i].place,        &shards->pins, &f->counts,
                            &t->homes,  .is_only_source = count == 1};
        f->followed[i].reached = take_sample(f, i);
    }
    set_limits(f, NO_LIMIT);
    if (!sync_links_open(&f->links, shards, true, &sink)) {
        f->needs_copy = shards->transient;
        return false;
    }
    request_snapshots(t, f->links, count);
    while (!sync_links_reached(f->links, count, SYNC_BEGUN)) {
        io_turn(io_of(t), IDLE_US);
        shards_keep_alive(shards);
        shards_keep_alive(&t->shards);
        if (!step_snapshots(f, SYNC_BEGUN)) return false;
    }
    must(sync_links_counts(f->links, count).keys == 0); /* the target is not emptied yet */
    f->written_us = io_now_us(io_of(t));
    return true;
}

void follower_close(struct follower *f) {
    if (f->source) sync_links_close(&f->links, link_count(f));
    mem_free(f->followed);
    *f = (struct follower){0};
}

/* --- keeping the streams alive --- */

static bool resume(struct follower *f, struct sync_link *l) {
    struct ctl *c = f->target->ctl;
    const char *address = l->shard->place->address;
    char why[sizeof(l->link.why)];
    memcpy(why, l->link.why, sizeof(why));
    switch (sync_link_resume(l)) {
    case SYNC_RESUMED:
        ctl_say(c, "The replication stream of %s broke (%s). It was resumed without loss.\n", address, why);
        return true;
    case SYNC_NOT_NOW:
        source_doubt(f->source, "the replication stream of %s is broken (%s)", address, l->link.why);
        return true;
    case SYNC_REFUSED: return ctl_error(c, "%s now refuses PSYNC: %s", address, l->link.why);
    case SYNC_NO_COMMON_STREAM: break;
    }
    f->needs_copy = true;
    return ctl_error(
        c,
        "the replication stream of %s broke (%s) and cannot be continued. If the source is busy, "
        "raise its client-output-buffer-limit for replicas and its repl-backlog-size",
        address, why);
}

/* Whether the source has had more to send for a while, and nothing has arrived. */
static bool is_silent(const struct follower *f, unsigned i) {
    const struct sync_link *l = &f->links[i];
    const struct followed *followed = &f->followed[i];
    int64_t since_us = io_now_us(io_of(f->target)) - SILENCE_US;
    return followed->next.taken_us && followed->next.taken_us < since_us && l->heard_us < since_us &&
           !sync_links_have_input(l, 1) && followed->limit > l->offset &&
           shard_number(l->shard, "master_repl_offset") > l->offset;
}

/* For a shard that has just answered a check. */
static bool check_stream(struct follower *f, unsigned i) {
    struct sync_link *l = &f->links[i];
    struct followed *followed = &f->followed[i];
    struct slice info = buf_slice(&l->shard->info);
    /* Redis would wait for an acknowledgement, and hold its clients' writes meanwhile. */
    if (info_text_has(info, "shutdown_in_milliseconds")) {
        if (l->offset >= shard_number(l->shard, "master_repl_offset")) sync_link_drop(l, "it has shut down");
        return true;
    }
    if (!l->is_lost && !info_text_is(info, "master_replid", l->id))
        sync_link_drop(l, "it has a new replication id");
    if (!l->is_lost && is_silent(f, i)) sync_link_drop(l, "nothing arrived for 10 s");
    if (l->is_lost) {
        followed->next.taken_us = 0;
        if (info_text_is(info, "master_link_status", "down")) return true; /* a doubt already */
        if (!resume(f, l)) return false;
    }
    if (!l->is_lost && !followed->next.taken_us) followed->next = take_sample(f, i);
    return true;
}

static bool check(struct follower *f, bool is_thorough) {
    if (!source_check(f->source, is_thorough) || !shards_refresh(&f->target->shards)) return false;
    for (unsigned i = 0; i < link_count(f); i++)
        if (f->links[i].state == SYNC_COMPLETE && f->source->all[i].is_usable && !check_stream(f, i))
            return false;
    return true;
}

/* --- following --- */

static bool has_work(const struct follower *f) {
    for (unsigned i = 0; i < link_count(f); i++)
        if (!f->links[i].is_lost && f->links[i].offset < f->followed[i].limit &&
            sync_links_have_input(&f->links[i], 1))
            return true;
    return false;
}

static void reach_sample(struct follower *f, struct followed *followed) {
    const struct stream_sample *from = &followed->reached, *to = &followed->next;
    uint64_t removals = to->removals > from->removals ? to->removals - from->removals : 0;
    if (followed->replay.deletions > removals) {
        f->counts.writes += followed->replay.deletions - removals;
        snprintf(f->counts.last_write, sizeof(f->counts.last_write), "a deletion");
    }
    followed->replay.deletions = 0;
    followed->reached = *to;
    followed->next.taken_us = 0;
}

static bool apply(struct follower *f, unsigned i) {
    struct sync_link *l = &f->links[i];
    struct followed *followed = &f->followed[i];
    if (followed->next.taken_us && followed->next.offset <= followed->limit) {
        if (!sync_link_follow(l, followed->next.offset, replay_command, &followed->replay)) return false;
        if (l->offset < followed->next.offset) return true;
        reach_sample(f, followed);
    }
    return sync_link_follow(l, followed->limit, replay_command, &followed->replay);
}

static void note_writes(struct follower *f, uint64_t writes_before) {
    int64_t now_us = io_now_us(io_of(f->target));
    if (f->counts.writes == writes_before) return;
    if (writes_before && now_us - f->written_us > f->longest_pause_us)
        f->longest_pause_us = now_us - f->written_us;
    f->written_us = now_us;
}

static bool turn(struct follower *f, bool is_busy) {
    uint64_t writes = f->counts.writes;
    must(f->target->state != TARGET_UNCHANGED);
    io_turn(io_of(f->target), is_busy || has_work(f) ? 0 : IDLE_US);
    shards_keep_alive(&f->source->shards);
    shards_keep_alive(&f->target->shards);
    if (!step_snapshots(f, SYNC_COMPLETE)) return false;
    for (unsigned i = 0; i < link_count(f); i++) {
        if (f->links[i].state == SYNC_COMPLETE && !apply(f, i)) return false;
        sync_link_keep_alive(&f->links[i]);
    }
    note_writes(f, writes);
    return writer_drain(&f->target->writer) && (!source_is_due(f->source) || check(f, false));
}

bool follower_turn(struct follower *f) {
    return turn(f, false);
}

bool follower_copy(struct follower *f) {
    struct io *io = io_of(f->target);
    struct progress progress;
    uint64_t total = shards_key_count(&f->source->shards);
    bool ok = true, complete = false;
    progress_begin(&progress, f->target->ctl, "Copying", PROGRESS_KEYS, 0, total, io_now_us(io));
    while (ok && !complete) {
        ok = follower_turn(f);
        complete = sync_links_reached(f->links, link_count(f), SYNC_COMPLETE);
        uint64_t done = sync_links_counts(f->links, link_count(f)).keys;
        progress_update(&progress, done, complete || done > total ? done : total, io_now_us(io));
    }
    progress_end(&progress, io_now_us(io));
    return ok && check(f, false);
}

uint64_t follower_lag(struct follower *f) {
    uint64_t bytes = 0;
    for (unsigned i = 0; i < link_count(f); i++) {
        uint64_t end = take_sample(f, i).offset;
        if (end > f->links[i].offset) bytes += end - f->links[i].offset;
    }
    return bytes;
}

bool follower_catch_up(struct follower *f) {
    int64_t began_us = io_now_refresh(io_of(f->target));
    for (unsigned i = 0; i < link_count(f); i++)
        f->followed[i].next.taken_us = 0;
    if (!check(f, true)) return false;
    for (unsigned i = 0; i < link_count(f); i++)
        while (!f->source->doubt[0] && f->followed[i].reached.taken_us < began_us)
            if (!follower_turn(f)) return false;
    return f->source->doubt[0] == '\0';
}

static bool apply_up_to_limits(struct follower *f) {
    for (unsigned i = 0; i < link_count(f); i++)
        while (f->links[i].offset < f->followed[i].limit)
            if (f->source->doubt[0] || !follower_turn(f)) return false;
    return true;
}

/* --- comparing --- */

static bool copy_vectors(void *owner, const struct rdb_key *key) {
    struct key_sink sink = values_sink(owner);
    return entry_type(key->entry) != VALUE_VECTORSET || sink.key(sink.owner, key);
}

static bool side_request(struct side *side, struct shards *shards) {
    side->summary = summary_create();
    if (side->vectors_to) side->summary->next = (struct key_sink){side->vectors_to, .key = copy_vectors};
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
    bool has_stale_vectors;
};

/* A snapshot of the source that breaks off spoils only this comparison. Returns false. */
static bool side_failed(struct comparison *cmp, const struct side *side) {
    struct ctl *c = cmp->target->ctl;
    if (side != &cmp->source || !cmp->follower->source->shards.transient) return false;
    source_doubt(cmp->follower->source, "the comparison was interrupted: %s", c->error);
    c->error[0] = '\0';
    return false;
}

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
            if (!sync_links_step(sides[i]->links, sides[i]->count,
                                 sides[i]->vectors_to ? state : SYNC_COMPLETE))
                return side_failed(cmp, sides[i]);
            done += sync_links_counts(sides[i]->links, sides[i]->count).keys;
        }
        progress_update(&cmp->progress, done, cmp->progress.total, io_now_us(io));
    }
    return true;
}

static bool snapshot_both(struct comparison *cmp) {
    struct follower *f = cmp->follower;
    set_limits(f, 0);
    if (!side_request(&cmp->source, &f->source->shards)) return side_failed(cmp, &cmp->source);
    if (!await_side(cmp, &cmp->source, SYNC_BEGUN)) return false;
    for (unsigned i = 0; i < link_count(f); i++) {
        const struct sync_link *snapshot = &cmp->source.links[i];
        if (snapshot->offset < f->links[i].offset || strcmp(snapshot->id, f->links[i].id) != 0) {
            source_doubt(f->source, "%s sent a snapshot that is older than its stream, or of another one",
                         snapshot->shard->place->address);
            return false;
        }
        f->followed[i].limit = snapshot->offset;
    }
    if (!apply_up_to_limits(f)) return false;
    if (cmp->source.vectors_to &&
        !(await_side(cmp, &cmp->source, SYNC_COMPLETE) && writer_drain(cmp->source.vectors_to)))
        return false;
    if (!side_request(&cmp->copy, &f->target->shards) || !await_side(cmp, &cmp->copy, SYNC_BEGUN))
        return false;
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
    cmp->has_stale_vectors = ok && !of_files && !cmp->source.vectors_to &&
                             summary_differs_only_in_vectors(cmp->source.summary, cmp->copy.summary);
    ok = ok && !cmp->has_stale_vectors &&
         summary_compare(t->ctl, of_files ? of_files : cmp->source.summary, cmp->copy.summary);
    side_close(&cmp->source);
    side_close(&cmp->copy);
    return ok;
}

bool follower_compare(struct follower *f) {
    struct comparison cmp = {.follower = f, .target = f->target};
    bool ok = check(f, true) && !f->source->doubt[0] &&
              compare(&cmp, NULL, 2 * shards_key_count(&f->source->shards));
    if (cmp.has_stale_vectors) {
        ctl_say(
            f->target->ctl,
            "Copying the vector sets again, because Redis does not replicate VADD of an existing element.\n");
        cmp =
            (struct comparison){.follower = f, .target = f->target, .source.vectors_to = &f->target->writer};
        ok = compare(&cmp, NULL, 2 * shards_key_count(&f->source->shards));
    }
    set_limits(f, NO_LIMIT);
    return ok;
}

bool compare_with_summary(struct target *t, const struct summary *source) {
    struct comparison cmp = {.target = t};
    return compare(&cmp, source, source->keys);
}
