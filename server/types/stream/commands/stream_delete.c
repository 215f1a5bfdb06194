/* XDELEX and XACKDEL, and trimming under DELREF and ACKED.
 *
 * Only Redis 8.2 and later know these commands and options. The journal therefore gets their effect as XACK,
 * XDEL and XTRIM, which every Redis, Valkey and Torc can apply. */
#include "server/types/stream/commands/stream_delete.h"
#include "commands/command_ids.h"
#include "common/base/num.h"
#include "server/types/stream/commands/stream_options.h"

bool stream_refs_parse(struct slice word, enum stream_refs *refs) {
    static const char *const words[] = {
        [STREAM_KEEPREF] = "keepref", [STREAM_DELREF] = "delref", [STREAM_ACKED] = "acked"};
    for (enum stream_refs i = STREAM_KEEPREF; i <= STREAM_ACKED; i++) {
        if (!slice_is(word, words[i])) continue;
        *refs = i;
        return true;
    }
    return false;
}

/* --- what the groups refer to --- */

/* The greatest id that every group has read. */
static struct stream_id read_by_all(const struct stream *s) {
    struct stream_id least = STREAM_ID_MAX;
    struct name_cursor groups;
    const struct stream_group *g;
    name_cursor_begin(&groups, &s->groups);
    while ((g = name_cursor_next(&groups)))
        if (stream_id_less(g->last_id, least)) least = g->last_id;
    return least;
}

static bool is_pending_anywhere(const struct stream *s, struct stream_id id) {
    struct name_cursor groups;
    const struct stream_group *g;
    name_cursor_begin(&groups, &s->groups);
    while ((g = name_cursor_next(&groups)))
        if (stream_nack_find(g, id)) return true;
    return false;
}

/* --- changes, each with its records --- */

#define RECORD_IDS_MAX 128

struct deletion {
    struct call *call;
    const struct key_ref *ref;
    struct stream *stream;
    bool journals;
};

static struct deletion deletion_begin(struct call *call, const struct key_ref *ref) {
    return (struct deletion){call, ref, stream_of(key_entry(ref)), stream_is_journaled(call)};
}

/* XACK of these ids in the group, or XDEL of them if there is no group. */
static void journal_ids(const struct deletion *d, const struct stream_group *g,
                        const struct stream_id_list *ids) {
    if (!d->journals) return;
    struct stream_id_text texts[RECORD_IDS_MAX];
    struct slice argv[3 + RECORD_IDS_MAX];
    for (size_t at = 0; at < ids->count;) {
        int argc = 0;
        argv[argc++] = g ? SLICE("XACK") : SLICE("XDEL");
        argv[argc++] = d->ref->name;
        if (g) argv[argc++] = stream_group_name(g);
        for (size_t i = 0; i < RECORD_IDS_MAX && at < ids->count; i++) {
            stream_id_format(&texts[i], ids->ids[at++]);
            argv[argc++] = texts[i].slice;
        }
        unit_journal(d->call, argv, argc);
    }
}

/* Removes a pending id and notes it in `acked`; false if it was not pending. */
static bool acknowledge(const struct deletion *d, struct stream_group *g, struct stream_id id,
                        struct stream_id_list *acked) {
    if (stream_nack_find(g, id) == NULL) return false;
    stream_group_opened(d->stream, g);
    stream_nack_remove(g, id);
    stream_id_list_add(acked, id);
    return true;
}

/* Counts and journals what `acknowledge` noted, and empties the list. */
static void acknowledge_end(const struct deletion *d, const struct stream_group *g,
                            struct stream_id_list *acked) {
    if (acked->count == 0) return;
    journal_ids(d, g, acked);
    key_changed_more(d->call, acked->count - 1);
    stream_group_changed(d->call, d->ref, NULL);
    stream_id_list_deinit(acked);
}

static void acknowledge_everywhere(const struct deletion *d, const struct stream_id_list *ids) {
    struct name_cursor groups;
    struct stream_group *g;
    name_cursor_begin(&groups, &d->stream->groups);
    while ((g = name_cursor_next(&groups))) {
        struct stream_id_list acked = {0};
        for (size_t i = 0; i < ids->count; i++)
            acknowledge(d, g, ids->ids[i], &acked);
        acknowledge_end(d, g, &acked);
    }
}

/* --- trimming --- */

struct trim_plan {
    uint64_t leading;              /* entries that go from the beginning */
    struct stream_id last_leading; /* the last of them */
    struct stream_id_list inner;   /* entries that go from behind one that stays */
};

static void plan_trim(const struct stream *s, const struct stream_trim *trim, enum stream_refs refs,
                      struct trim_plan *plan) {
    struct stream_id readable = refs == STREAM_ACKED ? read_by_all(s) : STREAM_ID_MAX;
    const void *node = NULL;
    bool any_stays = false;
    struct stream_range r;
    stream_range_begin(&r, s, STREAM_ID_MIN, readable, false);
    while (stream_range_next(&r)) {
        struct stream_id id = r.entry.id;
        uint64_t gone = plan->leading + plan->inner.count;
        if (trim->by == STREAM_TRIM_MAXLEN ? s->length - gone <= trim->max_len
                                           : !stream_id_less(id, trim->min_id))
            return;
        if (r.node.lp != node && trim->limit && gone + stream_node_live(r.node.lp) > trim->limit) return;
        node = r.node.lp;
        if (refs == STREAM_ACKED && is_pending_anywhere(s, id)) {
            any_stays = true;
        } else if (any_stays) {
            stream_id_list_add(&plan->inner, id);
        } else {
            plan->leading++;
            plan->last_leading = id;
        }
    }
}

/* Ids whose entries were deleted earlier stay pending, as in Redis. */
static void acknowledge_up_to(const struct deletion *d, struct stream_id last) {
    struct name_cursor groups;
    struct stream_group *g;
    name_cursor_begin(&groups, &d->stream->groups);
    while ((g = name_cursor_next(&groups))) {
        struct stream_id_list found = {0}, acked = {0};
        struct id_cursor at;
        bool more = id_cursor_seek(&at, &g->pending, d->stream->first_id);
        for (; more && !stream_id_less(last, at.id); more = id_cursor_next(&at))
            if (stream_has(d->stream, at.id)) stream_id_list_add(&found, at.id);
        for (size_t i = 0; i < found.count; i++)
            acknowledge(d, g, found.ids[i], &acked);
        acknowledge_end(d, g, &acked);
        stream_id_list_deinit(&found);
    }
}

static void trim_leading(const struct deletion *d, uint64_t count) {
    struct stream_trim trim = {.by = STREAM_TRIM_MAXLEN, .max_len = d->stream->length - count};
    stream_trim(d->stream, &trim);
    if (!d->journals) return;
    char length[NUM_INT64_CHARS_MAX];
    struct slice argv[] = {
        SLICE("XTRIM"), d->ref->name, SLICE("MAXLEN"), {length, num_format_uint64(length, trim.max_len)}};
    unit_journal(d->call, argv, sizeof(argv) / sizeof(*argv));
}

/* Trimming leaves max_deleted_id alone, which keeps the groups' lag known. XDEL raises it, so an XSETID in
 * the journal sets it back. XSETID ignores 0-0; then this server takes 0-1 too, to stay equal to its
 * replicas. */
static void trim_inner(const struct deletion *d, const struct stream_id_list *ids) {
    struct stream *s = d->stream;
    struct stream_id max_deleted = s->max_deleted_id;
    for (size_t i = 0; i < ids->count; i++)
        stream_delete(s, ids->ids[i]);
    s->max_deleted_id = max_deleted;
    if (!d->journals) return;
    if (stream_id_is_zero(max_deleted)) stream_id_step_up(&s->max_deleted_id);
    journal_ids(d, NULL, ids);
    struct stream_id_text last, deleted;
    stream_id_format(&last, s->last_id);
    stream_id_format(&deleted, s->max_deleted_id);
    struct slice argv[] = {SLICE("XSETID"), d->ref->name, last.slice, SLICE("MAXDELETEDID"), deleted.slice};
    unit_journal(d->call, argv, sizeof(argv) / sizeof(*argv));
}

uint64_t stream_trim_refs(struct call *call, const struct key_ref *ref, const struct stream_trim *trim,
                          enum stream_refs refs) {
    struct deletion d = deletion_begin(call, ref);
    if (call->flags & CALL_REPLAYED) d.journals = false;
    struct trim_plan plan = {0};
    plan_trim(d.stream, trim, refs, &plan);
    if (plan.leading && refs == STREAM_DELREF) acknowledge_up_to(&d, plan.last_leading);
    if (plan.leading) trim_leading(&d, plan.leading);
    if (plan.inner.count) trim_inner(&d, &plan.inner);
    uint64_t trimmed = plan.leading + plan.inner.count;
    stream_id_list_deinit(&plan.inner);
    return trimmed;
}

/* --- XDELEX and XACKDEL --- */

enum outcome { NOT_FOUND = -1, DELETED = 1, STILL_REFERRED_TO = 2 }; /* the reply for one id */

struct delete_request {
    enum stream_refs refs;
    struct stream_id_block ids;
};

static bool parse_refs(struct call *call, void *request, int *at) {
    return stream_refs_parse(call->argv[*at], &((struct delete_request *)request)->refs);
}

static bool parse_ids(struct call *call, void *request, int *at) {
    return stream_id_block_read(call, at, &((struct delete_request *)request)->ids, INT64_MAX,
                                "ERR Number of IDs must be a positive integer",
                                "ERR The `numids` parameter must match the number of arguments");
}

static bool parse_delete(struct call *call, int arg, struct delete_request *r) {
    static const struct stream_option options[] = {{"ids", 1, parse_ids, false},
                                                   {"acked", 0, parse_refs, true},
                                                   {"delref", 0, parse_refs, true},
                                                   {"keepref", 0, parse_refs, true},
                                                   {0}};
    *r = (struct delete_request){.refs = STREAM_KEEPREF};
    if (!stream_options_read(call, options, r, &arg)) return false;
    return arg == call->argc || call_fail(call, ERR_SYNTAX); /* the arity leaves no way around IDS */
}

static void answer_none_found(struct call *call, const struct delete_request *r) {
    resp_array(call->reply, (size_t)r->ids.count);
    for (int i = 0; i < r->ids.count; i++)
        resp_int(call->reply, NOT_FOUND);
}

/* With a group (XACKDEL), only ids that are pending in it are considered, and these are acknowledged. */
static void delete_ids(struct call *call, struct key_ref *ref, struct stream_group *g,
                       const struct delete_request *r) {
    if (!stream_ids_valid(call, r->ids.first, r->ids.count)) return;
    struct deletion d = deletion_begin(call, ref);
    struct stream_id id, readable = r->refs == STREAM_ACKED ? read_by_all(d.stream) : STREAM_ID_MAX;
    struct stream_id_list acked = {0}, unreferred = {0}, deleted = {0};
    resp_array(call->reply, (size_t)r->ids.count);
    for (int i = 0; i < r->ids.count; i++) {
        stream_id_parse(call->argv[r->ids.first + i], 0, &id);
        if (g && !acknowledge(&d, g, id, &acked)) {
            resp_int(call->reply, NOT_FOUND);
        } else if (r->refs == STREAM_ACKED &&
                   (stream_id_less(readable, id) || is_pending_anywhere(d.stream, id))) {
            resp_int(call->reply, STILL_REFERRED_TO);
        } else {
            bool found = stream_delete(d.stream, id);
            if (found) stream_id_list_add(&deleted, id);
            if (r->refs == STREAM_DELREF) stream_id_list_add(&unreferred, id);
            resp_int(call->reply, found || g ? DELETED : NOT_FOUND);
        }
    }

    acknowledge_end(&d, g, &acked);
    if (unreferred.count) acknowledge_everywhere(&d, &unreferred);
    journal_ids(&d, NULL, &deleted);
    if (deleted.count) key_changed_by(call, ref, NOTIFY_STREAM, "xdel", deleted.count);
    stream_id_list_deinit(&unreferred);
    stream_id_list_deinit(&deleted);
}

static void cmd_xdelex(struct call *call) {
    struct key_ref ref;
    struct delete_request r;
    if (!key_open_typed(call, 1, VALUE_STREAM, &ref) || !parse_delete(call, 2, &r)) return;
    if (key_entry(&ref))
        delete_ids(call, &ref, NULL, &r);
    else
        answer_none_found(call, &r);
}

static void cmd_xackdel(struct call *call) {
    struct key_ref ref;
    struct delete_request r;
    if (!stream_open_read(call, &ref) || !parse_delete(call, 3, &r)) return;
    struct stream_group *g =
        key_entry(&ref) ? stream_group_find(stream_of(key_entry(&ref)), call->argv[2]) : NULL;
    if (g)
        delete_ids(call, &ref, g, &r);
    else
        answer_none_found(call, &r);
}

const struct command_binding stream_delete_bindings[] = {
    {CMD_XDELEX, cmd_xdelex},
    {CMD_XACKDEL, cmd_xackdel},
    COMMAND_BINDINGS_END,
};
