/* What a member remembers of its files and of an orderly stop, so that the sentinels do not promote it with
 * old or missing data (sentinel/failover/failover_hold.h).
 *
 *      it stops ─► `stopped` and `saved_offset` are stored ─► it starts ─► it catches up or leads ─► cleared
 *
 * A primary that stops without a successor also tells the sentinels where its writes end. */
#include "common/failover/stream_epoch.h"
#include "server/coordination/guard/guard_int.h"
#include <stdio.h>
#include <sys/param.h>

#define ANNOUNCE_US 20000 /* for the last message to leave before its connection is closed */

bool guard_persists(const struct guard *g) {
    return g->parts.aof->conf.appendonly || g->parts.persist->conf.save.count > 0;
}

static bool is_current(const struct guard *g) {
    return guard_is_primary(g) || g->state == GUARD_FOLLOWING;
}

/* A copy of another member's files has another origin, but the same stream. */
static bool has_loaded_other_data(const struct guard *g) {
    const struct durable_state *k = &g->store.next;
    const struct persist *p = g->parts.persist;
    return k->origin[0] && p->origin_is_loaded && strcmp(k->origin, p->origin.id) != 0 &&
           !(k->stream[0] && strcmp(k->stream, p->loaded.id) == 0);
}

void guard_check_files(struct guard *g) {
    struct durable_state *next = &g->store.next;
    struct persist *p = g->parts.persist;
    bool is_missing = !(next->files == FILES_AOF ? g->parts.aof->was_found : p->found.file.number != 0);
    if (g->group && has_loaded_other_data(g)) {
        log_warning(g->parts.log,
                    "The loaded files are not this server's. They do not count as a copy of '%s'",
                    g->group->name);
        p->loaded = (struct stream_point){0}; /* a position in another stream must not win an election */
        is_missing = true;
    }
    /* After a crash the offset is not known, but a file of the other kind is older than the missing one. */
    if (next->has_files && is_missing && next->saved_offset == 0) next->saved_offset = p->loaded.offset + 1;
}

void guard_restore_stream(struct guard *g) {
    const struct durable_state *k = &g->store.now;
    struct repl_stream *s = &g->parts.repl->stream;
    bool is_at_stop = k->clean && s->applied == k->clean_offset && strcmp(s->id, k->stream) == 0;
    s->lineage = k->lineage;
    if (is_at_stop && k->saved_offset && k->saved_offset < s->applied) s->writes_end = k->saved_offset;
}

/* A snapshot that a client has asked for is meant to be loaded, as in Redis. */
static enum current_files current_files(const struct guard *g) {
    enum current_files before = g->store.next.files;
    if (guard_persists(g)) return g->parts.aof->conf.appendonly ? FILES_AOF : FILES_SNAPSHOT;
    if (g->parts.persist->saved > g->last_regular_snapshot) return FILES_NONE;
    return before != FILES_NONE && is_current(g) ? FILES_OUTDATED : before;
}

bool guard_update_past(struct guard *g) {
    struct durable_state *next = &g->store.next;
    const struct persist *p = g->parts.persist;
    if (g->server_stopping) return false;
    if (guard_persists(g)) g->last_regular_snapshot = p->begun;
    bool changed = aof_or_snapshot_exists(g->parts.aof) != next->has_files || current_files(g) != next->files;
    next->has_files = aof_or_snapshot_exists(g->parts.aof);
    next->files = current_files(g);
    if (!is_current(g)) return changed;
    if (!next->stopped && !next->saved_offset && memcmp(next->origin, p->origin.id, ORIGIN_ID_CHARS) == 0)
        return changed;
    memcpy(next->origin, p->origin.id, ORIGIN_ID_CHARS);
    next->stopped = false;
    next->saved_offset = next->confirmed_end = 0;
    next->stream[0] = '\0';
    return true;
}

enum member_past guard_past(const struct guard *g) {
    const struct durable_state *k = &g->store.next;
    uint64_t expected_offset = g->group ? k->saved_offset : GUARD_ANY_DATA;
    if (is_current(g)) return PAST_NONE;
    if (guard_persists(g) && g->parts.repl->stream.applied < expected_offset) return PAST_FILES_LOST;
    return k->stopped ? PAST_STOPPED : PAST_NONE;
}

bool guard_has_lost_files(const struct guard *g) {
    return g->group && !guard_state_is_loading(g->state) && guard_past(g) == PAST_FILES_LOST;
}

/* The offset that the files will have when the server has ended, or 0 if it ends without saving. */
static uint64_t final_offset(const struct guard *g) {
    const struct aof *aof = g->parts.aof;
    if (!guard_persists(g) || g->parts.persist->data_dropped) return 0;
    if (!aof->conf.appendonly) return g->parts.persist->final_offset;
    return aof_shutdown_obstacle(aof) ? 0 : g->parts.repl->stream.applied;
}

/* Keys may expire during the last snapshot, but no client's write runs. */
static uint64_t saved_writes_end(const struct guard *g) {
    uint64_t saved = final_offset(g), written = repl_stream_writes_end(&g->parts.repl->stream);
    return saved < written ? saved : written;
}

/* A promotion may take effect during the last snapshot, which then still has the previous replication id. */
static const char *saved_stream(const struct guard *g) {
    const struct repl_stream *s = &g->parts.repl->stream;
    bool is_previous = s->previous_id[0] && final_offset(g) <= s->previous_end;
    return is_previous ? s->previous_id : s->id;
}

static void on_announced(struct io_timer *timer) {
    LIST_OWNER(timer, struct guard, announced)->is_announcing = false;
}

void guard_begin_stop(void *self) {
    struct guard *g = self;
    char text[RECORD_ID_LEN + 48];
    if (g->server_stopping) return;
    if (guard_state_is_managed(g->state) && !guard_state_is_loading(g->state)) {
        (void)guard_update_past(g);
        g->stop_offset = saved_writes_end(g);
    }
    g->server_stopping = true;
    if (g->stop_offset == 0 || guard_member_state(g) != MEMBER_LEADING) return;
    snprintf(text, sizeof(text), "%s %llu %llu", g->parts.run_id,
             (unsigned long long)stream_epoch_of(slice_of(saved_stream(g))),
             (unsigned long long)g->stop_offset);
    g->is_announcing = heartbeat_broadcast(&g->heartbeat, "STOPPED", text);
    io_timer_init(&g->announced, on_announced);
    if (g->is_announcing) io_timer_set(g->parts.io, &g->announced, io_now_us(g->parts.io) + ANNOUNCE_US);
}

/* An election proves that the new primary has all confirmed writes, unless its voters have old copies of
 * their folders. This offset lets the last primary detect that case, so a standby member need not. The writes
 * that this primary inherited count as confirmed, because its predecessor may have confirmed them. */
static uint64_t confirmed_end(const struct guard *g) {
    const struct repl *r = g->parts.repl;
    if (g->group == NULL || g->group->acks == 0) return 0;
    if (!repl_is_replica(r)) return MAX(r->replicas.counted_offset, g->inherited_end);
    const struct record_member *own = record_member(g->group, slice_of(g->store.now.member));
    return own && own->standby ? GUARD_ANY_DATA : 0;
}

bool guard_is_unconfirmed_after(void *self, uint64_t offset) {
    const struct guard *g = self;
    const struct durable_state *k = &g->store.next;
    if (!k->confirmed_end || !g->group->acks || record_setting(g->group, RECORD_POSSIBLE_LOSS)) return false;
    return offset >= k->confirmed_end && repl_stream_writes_end(&g->parts.repl->stream) <= k->saved_offset;
}

/* A server that is stopped while it loads leaves its files, and what is known of them, as they were. */
void guard_mark_clean_shutdown(struct guard *g) {
    struct durable_state *next = &g->store.next;
    if (!guard_state_is_managed(g->state) || guard_state_is_loading(g->state)) return;
    bool ends_at_snapshot =
        !repl_is_replica(g->parts.repl) && !g->parts.aof->conf.appendonly && final_offset(g);
    if (!next->stopped)
        next->confirmed_end = confirmed_end(g);
    else if (g->stop_offset != next->saved_offset)
        next->confirmed_end = 0;
    next->stopped = true;
    next->lineage = g->parts.repl->stream.lineage;
    if (g->stop_offset && !guard_has_lost_files(g)) {
        next->saved_offset = g->stop_offset;
        memcpy(next->stream, saved_stream(g), STREAM_ID_LEN);
    }
    next->clean = g->data_complete;
    next->clean_offset = ends_at_snapshot ? final_offset(g) : g->parts.repl->stream.applied;
    guard_store_write_now(&g->store);
}
