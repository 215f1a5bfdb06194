/* See timelines.h. A primary applies its own messages as a replica would. */
#include "server/history/timelines.h"
#include "common/base/mem.h"
#include "common/base/split.h"
#include "server/keyspace/request/unit.h"
#include "server/keyspace/state/history_clock.h"
#include "server/keyspace/state/txn_records.h"
#include <inttypes.h>
#include <sys/param.h>

/* --- lists --- */

void timeline_list_copy(struct timeline_list *to, const struct timeline_list *from) {
    if (to->count < from->count) to->all = mem_realloc(to->all, from->count * sizeof(*to->all));
    if (from->count) memcpy(to->all, from->all, from->count * sizeof(*to->all));
    to->count = from->count;
}

int64_t timeline_list_shared_end(const struct timeline_list *a, const struct timeline_list *b) {
    for (size_t i = a->count; i-- > 0;)
        for (size_t k = b->count; k-- > 0;)
            if (strcmp(a->all[i].id, b->all[k].id) == 0 && a->all[i].from_s == b->all[k].from_s)
                return MIN(a->all[i].floor_s, b->all[k].floor_s);
    return 0;
}

void timelines_limit(const struct timelines *t, struct moments *m) {
    const struct timeline *all = t->list.all;
    moments_remove(m, 0, t->list.count ? all[0].from_s : MOMENT_LAST);
    for (size_t i = 1; i < t->list.count; i++)
        if (!all[i].continues) moments_remove(m, all[i - 1].floor_s + 1, all[i].from_s);
    moments_remove(m, t->unsure.first, t->unsure.last);
}

bool timelines_are_current(const struct timelines *t) {
    const struct timeline *last = timelines_last(t);
    return last && !last->has_ended && strcmp(last->id, t->stream->id) == 0;
}

int64_t timelines_began_s(const struct timelines *t) {
    size_t first = t->list.count;
    while (first > 1 && !t->list.all[first - 2].has_ended)
        first--;
    return first ? t->list.all[first - 1].from_s : 0;
}

/* --- applying messages --- */

static void clear(void *owner) {
    struct timelines *t = owner;
    t->list.count = 0;
    t->unsure = (struct moment_range){0};
    t->is_own = t->is_live = false;
    t->keyspace->history.latest_s = t->keyspace->history.now_s = 0;
    t->changes++;
}

static void reset(struct timelines *t) {
    t->reset_s = MAX(t->reset_s, t->keyspace->history.latest_s);
    clear(t);
}

void timelines_deinit(struct timelines *t) {
    mem_free(t->list.all);
}

static void add_unsure(struct timelines *t, int64_t first_s, int64_t last_s) {
    if (t->unsure.last == 0 || t->unsure.last < first_s - *t->window_s) t->unsure.first = first_s;
    t->unsure = (struct moment_range){MIN(t->unsure.first, first_s), MAX(t->unsure.last, last_s)};
}

static void apply_stamp(struct timelines *t, const struct history_stamp *stamp) {
    struct timeline *last = timelines_last(t);
    if (last == NULL) return;
    last->floor_s = MAX(last->floor_s, stamp->floor_s);
    t->keyspace->history.latest_s = MAX(t->keyspace->history.latest_s, stamp->at_s);
    history_clock_advance(t->keyspace, stamp->at_s);
    if (stamp->at_s - stamp->wall_s > HISTORY_LEAD_MAX_S) add_unsure(t, stamp->wall_s + 1, stamp->at_s);
}

/* The number of oldest timelines that no kept file can need. One timeline from before the window stays, so
 * that the list covers the whole window. The clock may have jumped, so the window is counted back from a
 * timeline that seems to be before it. */
static size_t count_old(const struct timelines *t, int64_t now_s) {
    const struct timeline_list *list = &t->list;
    size_t count = list->count;
    for (int round = 0; round < 2; round++) {
        while (count > 1 && list->all[count - 1].from_s >= now_s - *t->window_s)
            count--;
        if (count) now_s = list->all[count - 1].from_s;
    }
    return count && *t->window_s ? count - 1 : 0;
}

static void add_timeline(struct timelines *t, struct slice text) {
    struct timeline_list *list = &t->list;
    struct timeline next = {0};
    struct slice id = slice_take_until(&text, ' ');
    if (id.len != STREAM_ID_LEN || !history_take_moment(&text, ' ', &next.from_s) ||
        !history_take_moment(&text, ' ', &next.floor_s))
        return;
    memcpy(next.id, id.ptr, id.len);
    next.continues = slice_eq(text, SLICE("1"));
    size_t old = count_old(t, next.from_s);
    must(old < list->count || list->count == 0);
    list->count -= old;
    if (old) memmove(list->all, list->all + old, list->count * sizeof(*list->all));
    list->all = mem_realloc(list->all, (list->count + 1) * sizeof(*list->all));
    list->all[list->count++] = next;
    *t->comes_into_use = true;
}

static void load(void *owner, struct slice text) {
    struct timelines *t = owner;
    struct history_stamp stamp;
    int64_t first_s, last_s;
    t->changes++;
    if (history_stamp_parse(&stamp, text))
        apply_stamp(t, &stamp);
    else if (slice_take_prefix(&text, "timeline "))
        add_timeline(t, text);
    else if (slice_eq(text, SLICE("end")) && t->list.count)
        timelines_last(t)->has_ended = true;
    else if (slice_eq(text, SLICE("reset")))
        reset(t);
    else if (slice_take_prefix(&text, "unsure ") && history_take_moment(&text, ' ', &first_s) &&
             history_take_moment(&text, ' ', &last_s))
        add_unsure(t, first_s, last_s);
    else if (slice_take_prefix(&text, "sure ") && history_take_moment(&text, ' ', &first_s))
        t->unsure = first_s > t->unsure.first
                        ? (struct moment_range){t->unsure.first, MIN(t->unsure.last, first_s - 1)}
                        : (struct moment_range){0};
}

static void replay(void *owner, struct slice text, bool from_primary) {
    struct timelines *t = owner;
    load(t, text);
    t->is_own = false;
    t->is_live = from_primary && t->list.count && !timelines_last(t)->has_ended;
    state_journal(t->keyspace, &timelines_state, text);
}

static void print_timeline(const struct timeline *line, struct buf *out) {
    buf_printf(out, "timeline %s %" PRId64 " %" PRId64 " %d", line->id, line->from_s, line->floor_s,
               line->continues);
}

static void each(void *owner, state_visitor *visit, void *arg) {
    const struct timelines *t = owner;
    int64_t latest_s = t->keyspace->history.latest_s;
    struct buf text = {0};
    if (t->list.count == 0) return;
    for (size_t i = 0; i < t->list.count; i++, buf_clear(&text)) {
        print_timeline(&t->list.all[i], &text);
        visit(arg, &timelines_state, buf_slice(&text));
        if (t->list.all[i].has_ended) visit(arg, &timelines_state, SLICE("end"));
    }
    buf_printf(&text, "unsure %" PRId64 " %" PRId64, t->unsure.first, t->unsure.last);
    visit(arg, &timelines_state, buf_slice(&text));
    buf_clear(&text);
    history_stamp_print(&(struct history_stamp){latest_s, timelines_last(t)->floor_s, latest_s, false},
                        &text);
    visit(arg, &timelines_state, buf_slice(&text));
    buf_deinit(&text);
}

const struct state_kind timelines_state = {
    .name = HISTORY_STAMP_NAME, .each = each, .load = load, .clear = clear, .replay = replay};

/* --- writing them --- */

/* `text` is freed. */
static void journal(struct timelines *t, struct buf *text) {
    struct buf message = {0};
    must(!t->keyspace->follows); /* a replica's stream must stay that of its primary */
    load(t, buf_slice(text));
    buf_printf(&message, HISTORY_STAMP_NAME " %s", buf_cstr(text));
    unit_append_ahead(t->keyspace, buf_slice(&message));
    buf_deinit(&message);
    buf_deinit(text);
}

/* Redis and older releases stamp nothing. Without a replication stream, only the manifest shows that they
 * have written (aof_manifest.h). */
static bool has_only_stamped_writes(const struct timelines *t) {
    if (timelines_last(t)->has_ended) return false;
    return t->is_own || !t->stream->active ||
           repl_stream_shared_end(t->stream, slice_of(timelines_last(t)->id)) >=
               repl_stream_writes_end(t->stream);
}

static void journal_word(struct timelines *t, const char *word) {
    struct buf text = {0};
    buf_append_str(&text, word);
    journal(t, &text);
}

static void begin_timeline(struct timelines *t) {
    struct keyspace *ks = t->keyspace;
    bool is_far_ahead = history_clock_read(ks) - io_wall_us(ks->history.io) / 1000000 > HISTORY_LEAD_MAX_S;
    if (is_far_ahead && t->list.count && timelines_last(t)->has_ended) journal_word(t, "reset");
    const struct timeline *last = timelines_last(t);
    struct timeline next = {.from_s = history_clock_read(ks),
                            .continues = last && has_only_stamped_writes(t)};
    struct buf text = {0};
    next.floor_s = last ? last->floor_s : next.from_s;
    memcpy(next.id, t->stream->id, sizeof(next.id));
    print_timeline(&next, &text);
    journal(t, &text);
}

static int64_t next_floor_s(const struct timelines *t, int64_t at_s) {
    const struct keyspace *ks = t->keyspace;
    const struct txn_record *oldest_lock = txn_record_next(ks, TXN_LOCK, NULL);
    if (oldest_lock) at_s = MIN(at_s, oldest_lock->stamp_s);
    if (ks->history.offered_s) at_s = MIN(at_s, ks->history.offered_s);
    return MAX(at_s, timelines_last(t)->floor_s);
}

void timelines_stamp(struct timelines *t, bool raises_floor) {
    struct keyspace *ks = t->keyspace;
    must(history_is_on(ks));
    if (unlikely(!timelines_are_current(t))) {
        begin_timeline(t);
        t->written = (struct history_stamp){0};
    }
    struct history_stamp next = {.at_s = ks->history.fixed_s ? ks->history.fixed_s : history_clock_read(ks),
                                 .wall_s = io_wall_us(ks->history.io) / 1000000,
                                 .tells_causes = true};
    if (likely(t->is_own && next.at_s == t->written.at_s && next.wall_s == t->written.wall_s) &&
        !(raises_floor && next_floor_s(t, next.at_s) > timelines_last(t)->floor_s))
        return;
    next.floor_s = next_floor_s(t, next.at_s);
    t->written = next;
    next.at_s = MAX(next.at_s, next.floor_s);
    struct buf text = {0};
    history_stamp_print(&next, &text);
    journal(t, &text);
    t->is_own = t->is_live = true;
    must_slow(timelines_are_current(t) && timelines_last(t)->floor_s == next.floor_s);
    must_slow(next.at_s <= ks->history.latest_s && ks->history.latest_s <= ks->history.now_s);
}

void timelines_make_sure(struct timelines *t, int64_t first_s) {
    struct buf text = {0};
    buf_printf(&text, "sure %" PRId64, MAX(first_s, 0));
    journal(t, &text);
}

void timelines_end(struct timelines *t) {
    if (t->list.count && !timelines_last(t)->has_ended) journal_word(t, "end");
    t->is_own = t->is_live = false;
}
