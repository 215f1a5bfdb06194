/* XINFO: what is known of a stream, its groups and their consumers.
 *
 * radix-tree-keys and radix-tree-nodes tell of Redis's tree: the listpacks that hold the entries, and the
 * nodes that find them there.
 *
 * Fields that the announced version lacks appear only where the stream uses the feature that they describe.
 * Those that the client's library misreads never appear.
 */
#include "commands/command_ids.h"
#include "common/base/version.h"
#include "common/connection/added_fields.h"
#include "common/resp/resp_pairs.h"
#include "server/commands/support/help.h"
#include "server/types/stream/commands/stream_common.h"
#include "server/types/stream/commands/stream_idempotent.h"
#include "server/types/stream/stream_radix.h"

#define FULL_COUNT 10

/* --- pieces --- */

static void answer_field_id(struct resp_writer *w, const char *name, struct stream_id id) {
    resp_bulk_cstr(w, name);
    stream_answer_id(w, id);
}

static void answer_field_name(struct resp_writer *w, struct slice name) {
    resp_bulk_cstr(w, "name");
    resp_bulk_slice(w, name);
}

/* entries-read and lag, which may be unknown. */
static void answer_progress(struct resp_writer *w, const struct stream *s, const struct stream_group *g) {
    resp_bulk_cstr(w, "entries-read");
    if (g->entries_read == STREAM_READ_UNKNOWN)
        resp_null(w);
    else
        resp_int(w, g->entries_read);
    int64_t lag;
    resp_bulk_cstr(w, "lag");
    if (stream_group_lag(s, g, &lag))
        resp_int(w, lag);
    else
        resp_null(w);
}

/* --- GROUPS and CONSUMERS --- */

static const struct stream *read_stream(struct call *call) {
    const struct stream *s;
    if (!stream_read_arg(call, 2, &s)) return NULL;
    if (s == NULL) resp_error(call->reply, ERR_NO_KEY);
    return s;
}

static void cmd_xinfo_groups(struct call *call) {
    const struct stream *s = read_stream(call);
    if (s == NULL) return;
    struct resp_writer *w = call->reply;
    resp_array(w, s->groups.count);
    struct name_cursor groups;
    name_cursor_begin(&groups, &s->groups);
    const struct stream_group *g;
    while ((g = name_cursor_next(&groups))) {
        resp_map(w, 6);
        answer_field_name(w, stream_group_name(g));
        resp_pair_int(w, "consumers", (int64_t)g->consumers.count);
        resp_pair_int(w, "pending", (int64_t)g->pending.count);
        answer_field_id(w, "last-delivered-id", g->last_id);
        answer_progress(w, s, g);
    }
}

static void cmd_xinfo_consumers(struct call *call) {
    const struct stream *s = read_stream(call);
    if (s == NULL) return;
    struct resp_writer *w = call->reply;
    const struct stream_group *g = stream_group_find(s, call->argv[3]);
    if (g == NULL) {
        resp_errorf(w, "NOGROUP No such consumer group '%.*s' for key name '%.*s'",
                    slice_shown(call->argv[3]), call->argv[3].ptr, slice_shown(call->argv[2]),
                    call->argv[2].ptr);
        return;
    }
    resp_array(w, g->consumers.count);
    struct name_cursor consumers;
    name_cursor_begin(&consumers, &g->consumers);
    const struct stream_consumer *c;
    while ((c = name_cursor_next(&consumers))) {
        resp_map(w, 4);
        answer_field_name(w, stream_consumer_name(c));
        resp_pair_int(w, "pending", (int64_t)c->pending.count);
        resp_pair_int(w, "idle", stream_idle_ms(call, c->seen_ms));
        resp_pair_int(w, "inactive", c->active_ms == -1 ? -1 : stream_idle_ms(call, c->active_ms));
    }
}

/* --- STREAM --- */

static void answer_first_or_last(struct resp_writer *w, const char *name, const struct stream *s, bool last) {
    struct stream_range r;
    resp_bulk_cstr(w, name);
    stream_range_begin(&r, s, STREAM_ID_MIN, STREAM_ID_MAX, last);
    if (stream_range_next(&r))
        stream_answer_entry(w, &r);
    else
        resp_null(w);
}

static void answer_idmp(struct call *call, const struct stream *s) {
    struct resp_writer *w = call->reply;
    const struct stream_idmp unused = {.summary.settings = idempotent_settings(call, s)};
    const struct stream_idmp *idmp = s->idmp ? s->idmp : &unused;
    resp_pair_int(w, "idmp-duration", idmp->summary.settings.duration_s);
    resp_pair_int(w, "idmp-maxsize", idmp->summary.settings.size_max);
    resp_pair_int(w, "pids-tracked", (int64_t)idmp->producers.count);
    resp_pair_int(w, "iids-tracked", (int64_t)idmp->deadlines.count);
    resp_pair_int(w, "iids-added", (int64_t)idmp->summary.added);
    resp_pair_int(w, "iids-duplicates", (int64_t)idmp->summary.duplicates);
}

/* Begins the map of either form, in which `more` fields follow. */
static void answer_common(struct call *call, const struct stream *s, size_t more) {
    struct resp_writer *w = call->reply;
    bool shows_idmp =
        (s->idmp || version_announces_at_least(8, 6)) && !(call->session->misread_fields & QUIRK_STREAM_IDMP);
    resp_map(w, 7 + (shows_idmp ? 6 : 0) + more);
    resp_pair_int(w, "length", (int64_t)s->length);
    resp_pair_int(w, "radix-tree-keys", (int64_t)s->nodes.count);
    uint32_t *kept = (uint32_t *)&s->radix_nodes; /* no part of the value */
    resp_pair_int(w, "radix-tree-nodes", stream_radix_nodes(&s->nodes, kept));
    answer_field_id(w, "last-generated-id", s->last_id);
    answer_field_id(w, "max-deleted-entry-id", s->max_deleted_id);
    resp_pair_int(w, "entries-added", (int64_t)s->entries_added);
    answer_field_id(w, "recorded-first-entry-id", s->first_id);
    if (shows_idmp) answer_idmp(call, s);
}

/* The first ids of what is pending with the group, or with the one consumer `of`. */
static void answer_pending(struct resp_writer *w, const struct stream_group *g,
                           const struct stream_consumer *of, uint64_t count, bool shows_nacked) {
    const struct id_tree *ids = of ? &of->pending : &g->pending;
    if (count == 0 || count > ids->count) count = ids->count;
    resp_pair_int(w, "pel-count", (int64_t)ids->count);
    if (shows_nacked) resp_pair_int(w, "nacked-count", (int64_t)stream_group_released(g));
    resp_bulk_cstr(w, "pending");
    resp_array(w, count);
    struct id_cursor at;
    for (bool more = id_cursor_seek(&at, ids, STREAM_ID_MIN); more && count;
         more = id_cursor_next(&at), count--) {
        const struct stream_nack *nack = of ? stream_nack_find(g, at.id) : at.value;
        resp_array(w, of ? 3 : 4);
        stream_answer_id(w, at.id);
        if (!of) resp_bulk_slice(w, stream_nack_owner(nack));
        resp_int(w, nack->delivered_ms);
        resp_int(w, (int64_t)nack->deliveries);
    }
}

static void answer_group(struct call *call, const struct stream *s, const struct stream_group *g,
                         uint64_t count) {
    struct resp_writer *w = call->reply;
    bool shows_nacked = (stream_group_released(g) || version_announces_at_least(8, 8)) &&
                        !(call->session->misread_fields & QUIRK_STREAM_NACKED);
    resp_map(w, shows_nacked ? 8 : 7);
    answer_field_name(w, stream_group_name(g));
    answer_field_id(w, "last-delivered-id", g->last_id);
    answer_progress(w, s, g);
    answer_pending(w, g, NULL, count, shows_nacked);
    resp_bulk_cstr(w, "consumers");
    resp_array(w, g->consumers.count);
    struct name_cursor consumers;
    name_cursor_begin(&consumers, &g->consumers);
    const struct stream_consumer *c;
    while ((c = name_cursor_next(&consumers))) {
        resp_map(w, 5);
        answer_field_name(w, stream_consumer_name(c));
        resp_pair_int(w, "seen-time", c->seen_ms);
        resp_pair_int(w, "active-time", c->active_ms);
        answer_pending(w, g, c, count, false);
    }
}

static void answer_full(struct call *call, const struct stream *s, uint64_t count) {
    struct resp_writer *w = call->reply;
    answer_common(call, s, 2);
    resp_bulk_cstr(w, "entries");
    struct stream_range r;
    stream_range_begin(&r, s, STREAM_ID_MIN, STREAM_ID_MAX, false);
    if (stream_range_next(&r))
        stream_answer_range(w, &r, count);
    else
        resp_array(w, 0);
    resp_bulk_cstr(w, "groups");
    resp_array(w, s->groups.count);
    struct name_cursor groups;
    name_cursor_begin(&groups, &s->groups);
    const struct stream_group *g;
    while ((g = name_cursor_next(&groups)))
        answer_group(call, s, g, count);
}

static void cmd_xinfo_stream(struct call *call) {
    const struct stream *s = read_stream(call);
    if (s == NULL) return;
    bool full = call->argc > 3;
    int64_t count = FULL_COUNT;
    if (full) {
        bool known = slice_is(call->argv[3], "full") &&
                     (call->argc == 4 || (call->argc == 6 && slice_is(call->argv[4], "count")));
        if (!known) {
            call_error_subcommand(call);
            return;
        }
        if (call->argc == 6 && !call_int64(call, 5, &count)) return;
        if (count < 0) count = FULL_COUNT;
    }

    struct resp_writer *w = call->reply;
    if (full) {
        answer_full(call, s, (uint64_t)count);
        return;
    }
    answer_common(call, s, 3);
    resp_pair_int(w, "groups", (int64_t)s->groups.count);
    answer_first_or_last(w, "first-entry", s, false);
    answer_first_or_last(w, "last-entry", s, true);
}

const struct command_binding stream_info_bindings[] = {
    {CMD_XINFO_STREAM, cmd_xinfo_stream},
    {CMD_XINFO_GROUPS, cmd_xinfo_groups},
    {CMD_XINFO_CONSUMERS, cmd_xinfo_consumers},
    {CMD_XINFO_HELP, cmd_help},
    COMMAND_BINDINGS_END,
};
