/* Streams: adding entries, taking them out, trimming, and what a stream knows of itself.
 *
 * A stream stays when its last entry goes, since groups and the last id live with it. The journal gets the id
 * that an entry was given instead of `*`, and, where trimming with ~ or LIMIT left it to the nodes how much
 * goes, the exact outcome. It never gets the words KEEPREF, DELREF and ACKED (stream_delete.c). */
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "server/commands/support/copied.h"
#include "server/commands/support/journal.h"
#include "server/commands/support/length.h"
#include "server/keyspace/request/call.h"
#include "server/types/stream/commands/stream_delete.h"
#include "server/types/stream/commands/stream_idempotent.h"
#include "server/types/stream/commands/stream_options.h"

/* --- the options of XADD and XTRIM --- */

#define LIMIT_NODES   100
#define LIMIT_DEFAULT 10000
#define LIMIT_MAX     1000000

enum id_kind { ID_GIVEN, ID_AUTO, ID_AUTO_SEQ };

struct add_request {
    struct stream_trim trim;
    bool limited; /* LIMIT was given */
    bool no_mkstream;
    enum stream_refs refs;
    int refs_arg; /* 0: not given */
    struct idempotent_add idempotent;
    int strategy_arg;  /* MAXLEN or MINID */
    int threshold_arg; /* its value */
    int id_arg;        /* of XADD; what comes behind it are fields and values */
    enum id_kind id_kind;
    struct stream_id id;
};

/* MAXLEN or MINID at `*i`, with its threshold; moves on to that. */
static bool parse_strategy(struct call *call, void *request, int *i) {
    struct add_request *r = request;
    bool by_len = slice_is(call->argv[*i], "maxlen");
    if (r->trim.by != STREAM_TRIM_NONE)
        return call_fail(call,
                         "ERR syntax error, MAXLEN and MINID options at the same time are not compatible");
    r->trim.by = by_len ? STREAM_TRIM_MAXLEN : STREAM_TRIM_MINID;
    r->strategy_arg = (*i)++;
    if (*i + 1 < call->argc) {
        struct slice sign = call->argv[*i];
        r->trim.whole_nodes = slice_is(sign, "~");
        if (r->trim.whole_nodes || slice_is(sign, "=")) ++*i;
    }
    r->threshold_arg = *i;
    if (!by_len) return stream_id_arg(call, *i, &r->trim.min_id);
    int64_t max_len;
    if (!call_int64(call, *i, &max_len)) return false;
    r->trim.max_len = (uint64_t)max_len;
    if (max_len < 0) resp_error(call->reply, "ERR The MAXLEN argument must be >= 0.");
    return max_len >= 0;
}

static bool parse_limit(struct call *call, void *request, int *at) {
    struct add_request *r = request;
    int64_t limit;
    if (!call_int64(call, ++*at, &limit)) return false;
    r->trim.limit = (uint64_t)limit;
    r->limited = true;
    if (limit < 0) resp_error(call->reply, "ERR The LIMIT argument must be >= 0.");
    return limit >= 0;
}

/* The id of XADD: "*", "ms-*", or one in full. */
static bool parse_new_id(struct call *call, struct add_request *r, int arg) {
    struct slice text = stream_id_text(call->argv[arg]);
    r->id_arg = arg;
    if (slice_is(text, "*")) {
        r->id_kind = ID_AUTO;
        return true;
    }
    if (text.len > 2 && memcmp(text.ptr + text.len - 2, "-*", 2) == 0) {
        r->id_kind = ID_AUTO_SEQ;
        text.len -= 2;
        if (memchr(text.ptr, '-', text.len) == NULL && stream_id_parse(text, 0, &r->id)) return true;
        return call_fail(call, ERR_STREAM_ID);
    }
    return stream_id_arg(call, arg, &r->id);
}

/* How much an approximate trimming may do where the client does not say: some nodes' worth. */
static uint64_t default_limit(const struct call *call) {
    uint64_t per_node = (uint64_t)call->keyspace->conf.stream_node_max_entries;
    if (per_node == 0) return LIMIT_DEFAULT;
    return per_node < LIMIT_MAX / LIMIT_NODES ? per_node * LIMIT_NODES : LIMIT_MAX;
}

static bool parse_refs(struct call *call, void *request, int *at) {
    struct add_request *r = request;
    r->refs_arg = *at;
    return stream_refs_parse(call->argv[*at], &r->refs);
}

static bool parse_no_mkstream(struct call *call, void *request, int *at) {
    ((struct add_request *)request)->no_mkstream = true;
    return true;
}

static bool parse_producer(struct call *call, void *request, int *at) {
    struct add_request *r = request;
    if (!idempotent_parse(call, *at, &r->idempotent)) return false;
    *at += r->idempotent.arg_count - 1;
    return true;
}

static const struct stream_option add_options[] = {
    {"nomkstream", 0, parse_no_mkstream, false},
    {"idmp", 2, parse_producer, false},
    {"idmpauto", 1, parse_producer, false},
    /* XTRIM has the rest. */
    {"maxlen", 1, parse_strategy, false},
    {"minid", 1, parse_strategy, false},
    {"limit", 1, parse_limit, false},
    {"keepref", 0, parse_refs, true},
    {"delref", 0, parse_refs, true},
    {"acked", 0, parse_refs, true},
    {0},
};
static const struct stream_option *const trim_options = add_options + 3;

static bool options_agree(struct call *call, const struct add_request *r) {
    bool trims = r->trim.by != STREAM_TRIM_NONE, names_id = r->id_arg && r->id_kind != ID_AUTO;
    const struct stream_requirement table[] = {
        {!r->idempotent.arg_count || !names_id || call_is_copied(call),
         "ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs"},
        {trims || !r->trim.limit,
         "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy"},
        {trims || call->spec->id == CMD_XADD,
         "ERR syntax error, XTRIM must be called with a trimming strategy"},
        {!r->limited || r->trim.whole_nodes || call_is_copied(call),
         "ERR syntax error, LIMIT cannot be used without the special ~ option"},
        {0},
    };
    return stream_require(call, table);
}

static bool read_xadd(struct call *call, struct add_request *r) {
    int at = 2;
    if (!stream_options_read(call, add_options, r, &at)) return false;
    if (at < call->argc && !parse_new_id(call, r, at)) return false;
    if (at > 2 && !options_agree(call, r)) return false;
    int after_id = call->argc - at - 1;
    return (after_id > 0 && after_id % 2 == 0) || call_fail_arity(call);
}

static bool read_xtrim(struct call *call, struct add_request *r) {
    int at = 2;
    if (!stream_options_read(call, trim_options, r, &at)) return false;
    return at == call->argc ? options_agree(call, r) : call_fail(call, ERR_SYNTAX);
}

/* --- journal --- */

/* Whether stream_trim_refs journals the trimming, so that the command's own record leaves it out. */
static bool trim_has_own_records(const struct call *call, const struct add_request *r) {
    return r->refs != STREAM_KEEPREF && !(call->flags & CALL_REPLAYED);
}

/* How many arguments from option `i` on are left out of the record. */
static int unjournaled_args(const struct call *call, const struct add_request *r, int i) {
    bool apart = trim_has_own_records(call, r);
    if (i == r->refs_arg) return apart || r->refs == STREAM_KEEPREF;
    if (i == r->strategy_arg) return apart ? r->threshold_arg - i + 1 : 0;
    bool is_value = i > r->idempotent.arg && i < r->idempotent.arg + r->idempotent.arg_count;
    return r->trim.whole_nodes && !is_value && slice_is(call->argv[i], "limit") ? 2 : 0;
}

/* The command with what the server chose put in: the id that the entry got, and how far the stream was
 * trimmed. */
static void journal_outcome(struct call *call, const struct add_request *r, const struct stream *s) {
    bool exact = !r->trim.whole_nodes, named = r->id_arg == 0 || r->id_kind == ID_GIVEN;
    if (!stream_is_journaled(call) || (exact && named && !r->refs_arg)) return;
    struct stream_id_text id, threshold;
    stream_id_format(&id, r->id);
    if (r->trim.by ==
        STREAM_TRIM_MINID) /* an empty stream has no first entry; all were below what was asked */
        stream_id_format(&threshold, s->length ? s->first_id : r->trim.min_id);
    else
        threshold.slice = (struct slice){threshold.text, num_format_uint64(threshold.text, s->length)};
    struct slice *argv = mem_alloc((size_t)call->argc * sizeof(*argv));
    int argc = 0;
    int options_end = r->id_arg ? r->id_arg : call->argc;
    argv[argc++] = journal_name(call);
    for (int i = 1; i < call->argc; i++) {
        int left_out = i > 1 && i < options_end ? unjournaled_args(call, r, i) : 0;
        if (left_out) {
            i += left_out - 1;
            continue;
        }
        struct slice word = call->argv[i];
        if (!exact && i == r->strategy_arg + 1) word = SLICE("=");
        if (!exact && i == r->threshold_arg) word = threshold.slice;
        if (r->id_arg && i == r->id_arg) word = id.slice;
        argv[argc++] = word;
    }
    unit_journal(call, argv, argc);
    mem_free(argv);
}

/* --- adding --- */

static bool choose_id(struct call *call, struct add_request *r, const struct stream *s) {
    if (r->id_kind == ID_AUTO) return stream_next_id(s, call->now_ms, &r->id);
    if (r->id_kind == ID_AUTO_SEQ && r->id.ms == s->last_id.ms) {
        r->id.seq = s->last_id.seq + 1;
        return r->id.seq != 0;
    }
    return true;
}

/* Opens the stream, or makes it; NULL: something was replied. */
static struct stream *open_for_adding(struct call *call, const struct add_request *r, struct key_ref *ref,
                                      bool *made) {
    if (!key_open_typed(call, 1, VALUE_STREAM, ref)) return NULL;
    *made = key_entry(ref) == NULL;
    if (*made) {
        if (r->no_mkstream) {
            resp_null(call->reply);
            return NULL;
        }
        key_store(call, ref, stream_create(ref->name));
    }
    struct stream *s = stream_of(key_entry(ref));
    if (!stream_id_eq(s->last_id, STREAM_ID_MAX)) return s;
    resp_error(call->reply, "ERR The stream has exhausted the last possible ID, unable to add more items");
    return NULL;
}

static uint64_t trim(struct call *call, const struct key_ref *ref, const struct add_request *r) {
    if (r->trim.by == STREAM_TRIM_NONE) return 0;
    struct stream_trim how = r->trim;
    if (how.whole_nodes && !r->limited) how.limit = default_limit(call);
    if (call_is_copied(call)) how.limit = 0; /* its threshold says how far the other server got */
    if (r->refs != STREAM_KEEPREF) return stream_trim_refs(call, ref, &how, r->refs);
    return stream_trim(stream_of(key_entry(ref)), &how);
}

static void cmd_xadd(struct call *call) {
    struct add_request r = {0};
    if (!read_xadd(call, &r)) return;
    if (r.id_kind == ID_GIVEN && stream_id_is_zero(r.id)) {
        resp_error(call->reply, "ERR The ID specified in XADD must be greater than 0-0");
        return;
    }

    struct key_ref ref;
    bool made;
    struct stream *s = open_for_adding(call, &r, &ref, &made);
    if (s == NULL) return;
    if (unlikely(r.idempotent.arg_count)) {
        idempotent_name_content(call, r.id_arg + 1, &r.idempotent);
        if (!made && r.id_kind == ID_AUTO && idempotent_answer_duplicate(call, &ref, &r.idempotent)) return;
    }

    enum stream_added added = STREAM_ID_TOO_SMALL;
    if (choose_id(call, &r, s)) {
        struct stream_rules rules = stream_rules_of(call);
        size_t count = (size_t)(call->argc - r.id_arg - 1) / 2;
        added = stream_append(s, r.id, call->argv + r.id_arg + 1, count, &rules);
    }
    if (added != STREAM_ADDED) {
        if (made) key_delete(call, &ref);
        resp_error(call->reply,
                   added == STREAM_TOO_LARGE
                       ? "ERR Elements are too large to be stored"
                       : "ERR The ID specified in XADD is equal or smaller than the target stream top item");
        return;
    }

    if (r.idempotent.arg_count) idempotent_record(call, &ref, &r.idempotent, r.id);
    key_changed(call, &ref, NOTIFY_STREAM, "xadd");
    bool apart = trim_has_own_records(call, &r);
    if (apart) journal_outcome(call, &r, s);
    if (trim(call, &ref, &r)) unit_event(call->keyspace, ref.db, ref.name, NOTIFY_STREAM, "xtrim");
    if (!apart) journal_outcome(call, &r, s);
    stream_answer_id(call->reply, r.id);
}

static void cmd_xtrim(struct call *call) {
    struct add_request r = {0};
    if (!read_xtrim(call, &r)) return;
    struct key_ref ref;
    if (!key_open_typed(call, 1, VALUE_STREAM, &ref)) return;
    if (key_entry(&ref) == NULL) {
        resp_int(call->reply, 0);
        return;
    }
    struct stream *s = stream_of(key_entry(&ref));

    uint64_t trimmed = trim(call, &ref, &r);
    if (trimmed) {
        key_changed_by(call, &ref, NOTIFY_STREAM, "xtrim", trimmed);
        if (!trim_has_own_records(call, &r)) journal_outcome(call, &r, s);
    }

    resp_int(call->reply, (int64_t)trimmed);
}

/* --- single entries --- */

static void cmd_xdel(struct call *call) {
    struct key_ref ref;
    if (!key_open_typed(call, 1, VALUE_STREAM, &ref)) return;
    if (key_entry(&ref) == NULL) {
        resp_int(call->reply, 0);
        return;
    }
    if (!stream_ids_valid(call, 2, call->argc - 2)) return;

    struct stream_id id;
    struct stream *s = stream_of(key_entry(&ref));
    uint64_t deleted = 0;
    for (int i = 2; i < call->argc; i++) {
        stream_id_parse(call->argv[i], 0, &id);
        deleted += stream_delete(s, id);
    }
    if (deleted) key_changed_by(call, &ref, NOTIFY_STREAM, "xdel", deleted);

    resp_int(call->reply, (int64_t)deleted);
}

static void cmd_xlen(struct call *call) {
    reply_length(call, VALUE_STREAM);
}

/* --- what a stream knows of itself --- */

struct setid_request {
    struct stream_id last_id, max_deleted_id;
    int64_t entries_added; /* -1: not given */
};

#define ERR_SETID_BELOW "ERR The ID specified in XSETID is smaller than "

static bool parse_entries_added(struct call *call, void *request, int *at) {
    struct setid_request *r = request;
    return call_int64(call, ++*at, &r->entries_added) &&
           (r->entries_added >= 0 || call_fail(call, "ERR entries_added must be positive"));
}

static bool parse_max_deleted(struct call *call, void *request, int *at) {
    struct setid_request *r = request;
    return stream_id_arg(call, ++*at, &r->max_deleted_id) &&
           (!stream_id_less(r->last_id, r->max_deleted_id) ||
            call_fail(call, ERR_SETID_BELOW "the provided max_deleted_entry_id"));
}

static const struct stream_option setid_options[] = {
    {"entriesadded", 1, parse_entries_added, false},
    {"maxdeletedid", 1, parse_max_deleted, false},
    {0},
};

static bool has_entry_after(const struct stream *s, struct stream_id id) {
    struct stream_range later;
    if (!stream_id_less(id, s->last_id) || !stream_id_step_up(&id)) return false;
    stream_range_begin(&later, s, id, STREAM_ID_MAX, false);
    return stream_range_next(&later);
}

/* The new numbers must cover all entries that the stream knows of. */
static bool setid_covers(struct call *call, const struct setid_request *r, const struct entry *e) {
    if (e == NULL) return call_fail(call, ERR_NO_KEY);
    const struct stream *s = stream_of(e);
    const struct stream_requirement table[] = {
        {!stream_id_less(r->last_id, s->max_deleted_id), ERR_SETID_BELOW "current max_deleted_entry_id"},
        {!has_entry_after(s, r->last_id), ERR_SETID_BELOW "the target stream top item"},
        {r->entries_added < 0 || (uint64_t)r->entries_added >= s->length,
         "ERR The entries_added specified in XSETID is smaller than the target stream length"},
        {0},
    };
    return stream_require(call, table);
}

/* The journal gets the new positions, so that replicas without this cap agree. */
static void cap_groups(struct call *call, const struct stream *s) {
    struct name_cursor groups;
    bool is_journaled = false;
    name_cursor_begin(&groups, &s->groups);
    for (struct stream_group *g; (g = name_cursor_next(&groups)) != NULL;) {
        if (!stream_group_needs_cap(s, g)) continue;
        if (!is_journaled) unit_journal(call, call->argv, call->argc);
        is_journaled = true;
        stream_group_opened(s, g);
        g->entries_read = (int64_t)s->entries_added;
        stream_journal_position(call, call->argv[1], g);
    }
}

static void cmd_xsetid(struct call *call) {
    struct setid_request r = {.entries_added = -1};
    int at = 3;
    if (!stream_id_arg(call, 2, &r.last_id) || !stream_options_read(call, setid_options, &r, &at)) return;
    if (at < call->argc) {
        resp_error(call->reply, ERR_SYNTAX);
        return;
    }
    struct key_ref ref;
    if (!key_open_typed(call, 1, VALUE_STREAM, &ref) || !setid_covers(call, &r, key_entry(&ref))) return;

    struct stream *s = stream_of(key_entry(&ref));
    stream_set_last_id(s, r.last_id);
    if (r.entries_added != -1) s->entries_added = (uint64_t)r.entries_added;
    if (!stream_id_is_zero(r.max_deleted_id)) s->max_deleted_id = r.max_deleted_id;
    if (r.entries_added != -1 && !(call->flags & CALL_REPLAYED)) cap_groups(call, s);
    key_changed(call, &ref, NOTIFY_STREAM, "xsetid");

    resp_ok(call->reply);
}

const struct command_binding stream_bindings[] = {
    {CMD_XADD, cmd_xadd}, {CMD_XTRIM, cmd_xtrim},   {CMD_XDEL, cmd_xdel},
    {CMD_XLEN, cmd_xlen}, {CMD_XSETID, cmd_xsetid}, COMMAND_BINDINGS_END,
};
