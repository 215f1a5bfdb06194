/* See history.h. */
#include "server/history/history.h"
#include "common/base/printable.h"
#include "common/conf/conf.h"
#include "server/keyspace/state/history_clock.h"
#include "server/persist/persist.h"
#include <inttypes.h>
#include <sys/param.h>

static struct keyspace *keyspace_of(const struct history_window *h) {
    return h->aof->parts.keyspace;
}

static int64_t wall_s(const struct history_window *h) {
    return io_wall_us(h->aof->parts.io) / 1000000;
}

/* Whether the append-only file holds the data that is in memory. */
static bool has_files(const struct history_window *h) {
    return h->aof->state == AOF_ON && h->aof->published && !h->aof->parts.persist->loading &&
           !h->aof->parts.persist->data_dropped;
}

/* --- stamps --- */

/* CLIENT PAUSE, a fence and a shutdown promise that the replication stream stands still. */
static bool may_write(const struct history_window *h) {
    const struct keyspace *ks = keyspace_of(h);
    return !ks->follows && !ks->paused && !ks->frozen && !h->aof->parts.persist->loading &&
           (h->guard->state == GUARD_UNMANAGED || guard_is_primary(h->guard));
}

static void end_if_it_was_off(struct history_window *h) {
    if (h->was_off) timelines_end(&h->timelines);
    h->was_off = h->seconds == 0;
}

static void stamp(struct history_window *h, bool raises_floor) {
    if (unlikely(h->was_off)) end_if_it_was_off(h);
    const struct timeline *last = timelines_last(&h->timelines);
    if ((last && !last->has_ended) || has_files(h)) timelines_stamp(&h->timelines, raises_floor);
}

/* A paused or fenced primary journals only notes for its own file. */
static void before_record(void *owner) {
    struct history_window *h = owner;
    const struct keyspace *ks = keyspace_of(h);
    must(history_is_on(ks) && !h->aof->journal.in_exec);
    if (ks->follows)
        h->timelines.is_own = false;
    else if (!(ks->unit.not_to_stream && (ks->paused || ks->frozen)))
        stamp(h, false);
}

void history_window_raise_floor(struct history_window *h) {
    if (h->seconds && may_write(h)) stamp(h, true);
}

/* While the wall clock was behind, the stamps have marked all moments from its time on as unsure. If the
 * clock then jumps forward to the right time, it has skipped most of those moments, and they are sure
 * again. */
static void notice_correction(struct history_window *h) {
    const struct moment_range *unsure = &h->timelines.unsure;
    int64_t lead_s = wall_s(h) - io_now_us(h->aof->parts.io) / 1000000, jump_s = lead_s - h->wall_lead_s;
    h->wall_lead_s = lead_s;
    if (likely(jump_s <= HISTORY_LEAD_MAX_S) || !may_write(h) || h->seconds == 0) return;
    int64_t skipped_s = wall_s(h) - jump_s + 2; /* each clock is rounded */
    if (skipped_s <= unsure->last && unsure->last <= wall_s(h) + HISTORY_LEAD_MAX_S)
        timelines_make_sure(&h->timelines, skipped_s);
}

/* A new primary says at once that it stamps its writes, so that its successor can trust them. */
static void follow_role(void *self, struct loop *loop) {
    struct history_window *h = self;
    if (may_write(h)) end_if_it_was_off(h);
    h->was_off = h->seconds == 0;
    if (may_write(h) && h->seconds && !(timelines_are_current(&h->timelines) && h->aof->journaling))
        stamp(h, false);
    notice_correction(h);
    layout_log_update(h->layout);
}

/* --- what the files hold --- */

static void note_written(struct history_window *h) {
    const struct journal *j = &h->aof->journal;
    const struct timeline *last = timelines_last(&h->timelines);
    if (h->filed_changes != h->timelines.changes) timeline_list_copy(&h->filed, &h->timelines.list);
    h->filed_changes = h->timelines.changes;
    if (j->written < h->next_position) return;
    int64_t floor_s = last ? last->floor_s : 0;
    must(j->written <= j->appended);
    h->written_floor_s = MIN(h->next_floor_s, floor_s); /* a full sync may have lowered it */
    h->next_floor_s = floor_s;
    h->next_position = j->appended;
    if (j->written == j->appended) h->written_floor_s = h->next_floor_s;
}

/* Returns the last moment that the replaced files can rebuild. The files of a former primary can end with
 * writes that its shard has dropped, so only the shared timelines count. If none is shared, a server without
 * sentinels keeps its history, as after a restore. A member does not, because its data from before it joined
 * is not its shard's. */
static int64_t end_files(void *owner) {
    const struct history_window *h = owner;
    int64_t shared_s = timeline_list_shared_end(&h->filed, &h->timelines.list);
    if (shared_s == 0 && h->guard->state == GUARD_UNMANAGED) return h->written_floor_s;
    return MIN(h->written_floor_s, shared_s);
}

static void find_moments(const struct history_window *h, struct moments *out) {
    const struct aof_manifest *m = &h->aof->manifest;
    if (!has_files(h)) return;
    for (int i = 0; i < m->kept_count; i = aof_manifest_next_kept(m, i))
        moments_add(out, m->kept[i].since_s + 1, aof_manifest_kept_end(m, i));
    if (m->since_s)
        moments_add(out, m->since_s + 1,
                    timelines_are_current(&h->timelines) ? MOMENT_LAST : h->written_floor_s);
    timelines_limit(&h->timelines, out);
}

/* --- deleting old files --- */

/* After a reset, the current files have stamps that are ahead of the new ones. Only a new base ends that. */
static void begin_after_reset(struct history_window *h) {
    int64_t latest_s = keyspace_of(h)->history.latest_s;
    aof_manifest_release_all(&h->aof->manifest);
    h->aof->manifest.since_s = MAX(latest_s, h->timelines.reset_s);
    h->aof->rewrite_wanted |= h->timelines.reset_s > latest_s;
    h->seen_reset_s = h->timelines.reset_s;
}

/* Returns whether it has changed the manifest. */
static bool update_manifest(struct history_window *h) {
    struct aof_manifest *m = &h->aof->manifest;
    int kept_count = m->kept_count;
    int64_t since_s = m->since_s;
    bool is_stamped = has_files(h) && h->timelines.is_live;
    if (h->seconds == 0)
        aof_manifest_release_all(m);
    else if (is_stamped && h->timelines.reset_s != h->seen_reset_s)
        begin_after_reset(h);
    else if (is_stamped && m->since_s == 0)
        m->since_s = keyspace_of(h)->history.latest_s;
    history_release_old(&h->retention, h->seconds);
    if (h->space->kept_excess_bytes && m->kept_count) {
        history_release_bytes(&h->retention, h->space->kept_excess_bytes);
        h->space->kept_excess_bytes = 0;
    }
    must(m->kept_count == 0 || (h->seconds && m->kept[0].since_s));
    return m->kept_count != kept_count || m->since_s != since_s;
}

/* A server that has never written the append-only file, as during a look at a backup, leaves it alone. */
static void tend_files(void *self, struct loop *loop) {
    struct history_window *h = self;
    h->owns_files |= has_files(h);
    if (!h->owns_files) return;
    if (has_files(h)) note_written(h);
    if (aof_manifest_may_change(h->aof) && update_manifest(h)) aof_manifest_changed(h->aof);
    if (has_files(h)) history_verifier_turn(&h->verifier);
}

static void warn_of_clocks(void *self, struct loop *loop) {
    struct history_window *h = self;
    int64_t lead_s = h->timelines.unsure.last - wall_s(h);
    if (lead_s > 0 && h->warned_lead_s == 0)
        log_warning(h->aof->parts.log,
                    "A clock of the deployment is or was %" PRId64
                    " seconds ahead of this one, so the history "
                    "lacks these moments. Correct the clocks. To begin anew, set 'history' to 0 and back",
                    lead_s);
    h->warned_lead_s = MAX(lead_s, 0);
}

/* --- INFO --- */

void history_window_write_info(struct buf *out, void *window) {
    const struct history_window *h = window;
    const struct timeline *last = timelines_last(&h->timelines);
    struct history_layout layout;
    struct moments moments = {0};
    if (h->seconds == 0) return;
    int64_t clock_s = MAX(wall_s(h), keyspace_of(h)->history.now_s);
    find_moments(h, &moments);
    buf_printf(out,
               "history_seconds:%" PRId64 "\r\nhistory_reach_seconds:%" PRId64 "\r\nhistory_bytes:%" PRIu64
               "\r\nhistory_clock:%" PRId64 "\r\nhistory_began:%" PRId64 "\r\nhistory_floor:%" PRId64
               "\r\nhistory_timeline:%s\r\nhistory_moments:",
               h->seconds, MAX(clock_s - moments_unbroken_since(&moments), 0),
               aof_manifest_kept_bytes(&h->aof->manifest), clock_s,
               last ? timelines_began_s(&h->timelines) : clock_s, h->written_floor_s, last ? last->id : "");
    moments_print(&moments, out);
    buf_append_str(out, "\r\n");
    if (history_layout_parse(&layout, buf_slice(&h->layout->text)))
        buf_printf(out, "history_sources:%.*s\r\n", (int)layout.sources.len, layout.sources.ptr);
    if (h->verifier.damaged_end_s >= MAX(wall_s(h) - h->seconds, 1))
        buf_printf(out, "history_damaged_file:%s\r\n", PRINTABLE(buf_slice(&h->verifier.damaged)));
    moments_deinit(&moments);
}

static void register_info(void *self, struct info_registry *registry) {
    static const struct info_section section = {"persistence", "Persistence", INFO_DEFAULT,
                                                INFO_RANK_PERSISTENCE + 56, history_window_write_info};
    info_register(registry, &section, self);
}

/* --- the option --- */

static bool parse_span(void *value, const struct slice *words, int count, bool in_file, bool first,
                       struct conf_error *err) {
    return (count == 1 && span_parse(slice_eq(words[0], SLICE("0")) ? SLICE("0s") : words[0], value)) ||
           conf_fail(err, "give a time such as 30m, 6h or 1d, of at most a year, or 0");
}

static void print_span(const void *value, struct buf *out) {
    int64_t seconds = *(const int64_t *)value;
    buf_append_str(out, seconds ? span_text(seconds).text : "0");
}

/* An older release lacks the option, so CONFIG REWRITE removes its line. */
static void print_line(const void *value, const char *name, struct buf *out) {
    int64_t seconds = *(const int64_t *)value;
    if (seconds) buf_printf(out, "%s %s\n", name, span_text(seconds).text);
}

static bool apply(void *owner, struct conf_error *err) {
    struct history_window *h = owner;
    if (h->aof == NULL) return true;
    if (h->seconds && (!h->aof->conf.appendonly || h->aof->conf.disable_auto_gc))
        return conf_fail(err, AOF_KEEPER_ERROR);
    h->was_off |= h->seconds == 0;
    if (h->seconds == 0) h->verifier.damaged_end_s = 0;
    if (h->seconds < h->applied_seconds) history_note_shorter_window(&h->retention);
    h->applied_seconds = h->seconds;
    aof_set_keeper(h->aof, h->seconds ? &h->keeper : NULL);
    keyspace_of(h)->history.io = h->seconds ? h->aof->parts.io : NULL;
    *h->comes_into_use = true;
    return true;
}

static void register_options(void *self, struct conf *conf) {
    static const struct conf_custom span = {
        .size = sizeof(int64_t), .parse = parse_span, .print = print_span, .lines = print_line};
    static const struct conf_option options[] = {
        CONF_OPT_CUSTOM("history", struct history_window, seconds, &span, "0", .apply = apply)};
    struct history_window *h = self;
    conf_register(conf, options, CONF_COUNT(options), h, h);
}

/* --- the module --- */

bool history_window_start(struct history_window *h, const struct repl_stream *stream) {
    struct conf_error err;
    h->keeper = (struct aof_keeper){h, &h->seconds, before_record, end_files};
    h->timelines = (struct timelines){.keyspace = keyspace_of(h),
                                      .stream = stream,
                                      .window_s = &h->seconds,
                                      .comes_into_use = h->comes_into_use};
    h->retention.aof = h->verifier.aof = h->aof;
    h->wall_lead_s = wall_s(h) - io_now_us(h->aof->parts.io) / 1000000;
    if (apply(h, &err)) return true;
    log_warning(h->aof->parts.log, "Fatal error: %s", err.text);
    return false;
}

void history_window_deinit(struct history_window *h) {
    while (h->reads)
        io_turn(h->aof->parts.io, -1);
    history_verifier_deinit(&h->verifier);
    if (h->aof) aof_set_keeper(h->aof, NULL);
    timelines_deinit(&h->timelines);
    mem_free(h->filed.all);
    texts_clear(&h->homes);
}

static void bind_commands(void *self, struct exec *exec) {
    exec_bind(exec, history_bindings, self);
}

/* With the option off, the module still runs until it has removed what an earlier use has left. */
static bool is_in_use(void *self) {
    const struct history_window *h = self;
    const struct timeline *last = timelines_last(&h->timelines);
    return h->seconds || (last && !last->has_ended) || h->aof->manifest.since_s ||
           h->aof->manifest.kept_count;
}

const struct module history_module = {
    .options = register_options,
    .bind = bind_commands,
    .info = register_info,
    .in_use = is_in_use,
    .step = {[STAGE_BEGIN] = tend_files, [STAGE_PREPARE] = follow_role, [STAGE_SECOND] = warn_of_clocks},
};
