/* See layout_log.h. */
#include "server/coordination/migration/layout_log.h"
#include "common/backup/history_messages.h"
#include "server/keyspace/request/unit.h"
#include "server/keyspace/state/history_clock.h"
#include "server/persist/persist.h"
#include <inttypes.h>

/* A new primary must assume that its predecessor has reported a clock to the sentinels (history_clock_offer),
 * with any value. */
#define UNKNOWN_OFFER_S 1

/* --- as state --- */

static void clear(void *owner) {
    struct layout_log *log = owner;
    buf_deinit(&log->text);
    log->noted_version = 0;
}

static void load(void *owner, struct slice text) {
    struct history_layout layout;
    if (text.len && !history_layout_parse(&layout, text)) return;
    clear(owner);
    if (text.len) buf_append_slice(&((struct layout_log *)owner)->text, text);
}

static void replay(void *owner, struct slice text, bool from_primary) {
    load(owner, text);
    state_journal(((struct layout_log *)owner)->parts->keyspace, &layout_log_state, text);
}

static void each(void *owner, state_visitor *visit, void *arg) {
    const struct layout_log *log = owner;
    if (log->text.len) visit(arg, &layout_log_state, buf_slice(&log->text));
}

const struct state_kind layout_log_state = {
    .name = HISTORY_LAYOUT_NAME, .each = each, .load = load, .clear = clear, .replay = replay};

/* --- following the record --- */

static void journal(struct layout_log *log, struct slice text) {
    replay(log, text, false);
    unit_end(log->parts->keyspace, NULL);
}

/* A server that has lost its copy in a crash fetches it again. Until then it keeps its old layout. */
static bool lacks_copy(const struct migration_parts *parts) {
    const struct record *r = &parts->guard->record;
    const struct keyspace *ks = parts->keyspace;
    if (r->pin_change.stage == PIN_STAGE_SWITCH && parts->guard->group->slots)
        return ks->pin_mark.id != r->pin_change.id || !ks->pin_mark.complete;
    return r->move.state == MOVE_MOVED && strcmp(r->move.target, parts->guard->group->name) == 0 &&
           ks->move_mark.live_id != r->move.id &&
           !(ks->move_mark.copy_id == r->move.id && ks->move_mark.complete);
}

/* The group from which slots have come, "" if not all came by the move, or NULL if none has. */
static const char *source_of(const struct move *move, const struct slot_set *old,
                             const struct slot_set *now) {
    const char *source = NULL;
    SLOT_SET_FOR(slot, now) {
        if (slot_set_has(old, slot)) continue;
        if (move->state == MOVE_NONE || move->state == MOVE_ABORTED || !slot_set_has(&move->slots, slot))
            return "";
        source = move->source;
    }
    return source;
}

static void print_sources(struct slice old, const char *latest, int64_t latest_s, struct buf *out) {
    struct slice group;
    for (int64_t stamp_s; history_sources_next(&old, &stamp_s, &group);)
        if (latest == NULL || !slice_eq(group, slice_of(latest)))
            buf_printf(out, "%s%" PRId64 ":%.*s", out->len ? " " : "", stamp_s, (int)group.len, group.ptr);
    if (latest) buf_printf(out, "%s%" PRId64 ":%s", out->len ? " " : "", latest_s, latest);
}

static void note_layout(struct layout_log *log) {
    struct keyspace *ks = log->parts->keyspace;
    const struct record *r = &log->parts->guard->record;
    struct history_layout old, now = {0};
    struct buf pins = {0}, sources = {0}, text = {0};
    bool has_old = history_layout_parse(&old, buf_slice(&log->text));
    for (unsigned slot = 0; r->owner && slot < SLOTS_COUNT; slot++)
        if (r->owner[slot] == log->parts->guard->group - r->groups) slot_set_add(&now.slots, slot);
    pins_print(&r->pins, &pins);
    now.pins = slice_of(buf_cstr(&pins));
    if (!has_old || memcmp(&old.slots, &now.slots, sizeof(now.slots)) != 0 || !slice_eq(old.pins, now.pins)) {
        bool is_agreed = has_old && ks->history.offered_s && r->move_stamp_s >= ks->history.offered_s;
        int64_t stamp_s = is_agreed ? r->move_stamp_s : history_clock_read(ks);
        const char *source = source_of(&r->move, &old.slots, &now.slots);
        print_sources(old.sources, source && !has_old ? "" : source, stamp_s, &sources);
        if (source && old.sources.len == 0) /* the shard has got its first slots */
            buf_printf(&sources, " %" PRId64 ":%s", stamp_s, log->parts->guard->group->name);
        now.sources = slice_of(buf_cstr(&sources));
        history_layout_print(&now, &text);
        history_clock_fix(ks, stamp_s);
        journal(log, buf_slice(&text));
        history_clock_fix(ks, 0);
    }
    log->noted_version = r->version;
    buf_deinit(&pins);
    buf_deinit(&sources);
    buf_deinit(&text);
}

static bool is_undecided(const struct record *r, uint64_t id) {
    return (r->move.id == id && r->move.state == MOVE_COPY) ||
           (r->pin_change.id == id && r->pin_change.stage == PIN_STAGE_COPY);
}

void layout_log_update(struct layout_log *log) {
    struct keyspace *ks = log->parts->keyspace;
    const struct guard *g = log->parts->guard;
    bool is_managed = g->state != GUARD_UNMANAGED, is_shard = is_managed && ks->conf.slotted;
    if (ks->follows || log->parts->persist->loading || (is_managed && !guard_is_primary(g))) {
        if (is_shard && ks->history.offered_s == 0) ks->history.offered_s = UNKNOWN_OFFER_S;
        return;
    }
    if (ks->paused) return;
    /* The layout came with the data, from a shard's backup. */
    if (!is_shard && history_is_on(ks) && log->text.len) journal(log, SLICE(""));
    if (is_shard && history_is_on(ks) && ks->history.latest_s && log->noted_version != g->record.version &&
        !lacks_copy(log->parts))
        note_layout(log);
    if (is_shard && is_undecided(&g->record, ks->history.offer_id)) return;
    ks->history.offer_id = 0;
    ks->history.offered_s = 0;
}
