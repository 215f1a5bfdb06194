/* The commands that read. A path that begins with $ is answered for all its matches, and a legacy path for
 * the first one. A command that reaches a limit takes back what it has replied, and fails.
 *
 * A long text goes into the reply piece by piece, so it takes its memory only once, and waits for that memory
 * like any other reply. The limit here ends the work on a reply that can never fit, also in a script. */
#include "server/commands/support/copied.h"
#include "server/commands/support/help.h"
#include "server/keyspace/request/replies.h"
#include "server/types/json/commands/bindings.h"
#include "server/types/json/commands/support.h"
#include "server/types/json/document.h"
#include <sys/param.h>

#define MATCH_WORK      4
#define PATHS_MAX       4096
#define REPLY_BYTES_MAX ((size_t)512 << 20)
#define ERR_REPLY       "ERR the reply would be larger than 512 MiB"

struct reading {
    struct call *call;
    struct resp_mark start;
    const char *error;
    struct buf path_error; /* may hold that text */
    struct json_printer printer;
    enum json_format format;
    size_t read_bytes; /* of the matches whose contents were needed */
    size_t room;       /* see json_has_room */
    /* Of the current text, once a part of it is in the reply: */
    size_t drained_bytes;
    struct resp_deferred header;
    /* Of the current path: */
    void (*on_match)(struct reading *r, struct json_value v);
    bool legacy;
    size_t matches;
    const void *arg;
    /* These are large, and are not zeroed. */
    struct json_search search;
    struct json_scratch scratch;
};

static bool may_reply(struct reading *r, size_t more) {
    size_t bytes = resp_writer_bytes(r->call->reply) - r->start.sealed_bytes - r->start.offset + more;
    if (r->error == NULL && bytes > REPLY_BYTES_MAX) r->error = ERR_REPLY;
    if (r->error == NULL && !json_has_room(r->call, bytes, &r->room)) r->error = WORKING_MEMORY_ERROR;
    return r->error == NULL;
}

static bool drain_text(struct json_printer *p) {
    struct reading *r = (struct reading *)(void *)((char *)p - offsetof(struct reading, printer));
    if (!may_reply(r, p->text.len)) return false;
    if (r->drained_bytes == 0) r->header = resp_deferred(r->call->reply);
    resp_raw(r->call->reply, p->text.ptr, p->text.len);
    r->drained_bytes += p->text.len;
    p->text.len = 0;
    return true;
}

/* Completes the string of all that was printed. Its header differs from an array's only in the first byte. */
static void reply_text(struct reading *r) {
    struct resp_writer *reply = r->call->reply;
    if (r->drained_bytes == 0) {
        resp_bulk_slice(reply, buf_slice(&r->printer.text));
    } else if (drain_text(&r->printer)) {
        resp_raw(reply, "\r\n", 2);
        resp_deferred_fill(reply, r->header, RESP_ARRAY, r->drained_bytes);
        r->header.chunk->bytes[r->header.offset] = '$';
    }
    r->printer.text.len = r->drained_bytes = 0;
}

/* The memory is freed at once, because the next command of a pipeline may take as much again. */
static void take_back_reply(struct reading *r) {
    struct resp_pool *pool = r->call->reply->pool;
    size_t bytes = r->call->reply->chunk_bytes - r->start.chunk_bytes;
    resp_truncate(r->call->reply, r->start);
    if (bytes <= WORKING_SMALL_BYTES) return;
    resp_pool_step(pool, UINT32_MAX);
    pool->fresh_bytes -= bytes < pool->fresh_bytes ? bytes : pool->fresh_bytes;
}

/* Dispatch sees the growth of the reply, but not that of a path's buffers. */
static bool has_room(void *reading, size_t bytes) {
    struct reading *r = reading;
    if (!replies_may_grow(r->call->keyspace, 0, bytes)) r->error = WORKING_MEMORY_ERROR;
    return may_reply(r, bytes);
}

static void reading_begin(struct reading *r, struct call *call) {
    memset(r, 0, offsetof(struct reading, search));
    r->call = call;
    r->printer.drain = drain_text;
    r->start = resp_mark(call->reply);
    r->search.work_left = JSON_PATH_WORK_MAX;
    r->search.has_room = has_room;
}

static void reading_end(struct reading *r) {
    buf_deinit(&r->printer.text);
    if (r->error == NULL) return;
    take_back_reply(r);
    resp_error(r->call->reply, r->error);
    buf_deinit(&r->path_error);
}

static bool visit_match(void *arg, struct json_value v) {
    struct reading *r = arg;
    r->matches++;
    r->search.work_left -= MATCH_WORK;
    r->on_match(r, v);
    return may_reply(r, 0) && !r->legacy;
}

static void each_match(struct reading *r, const struct json_path *path, struct json_value root,
                       void (*on_match)(struct reading *r, struct json_value v)) {
    r->on_match = on_match;
    r->matches = 0;
    r->search.visit = visit_match;
    r->search.arg = r;
    if (r->error == NULL && !json_path_search(path, root, &r->search) && r->error == NULL)
        r->error = json_search_error(&r->search);
}

static void ignore_match(struct reading *r, struct json_value v) {}

/* A path such as $.a~ is a projection only in a document without such a member. `other` starts as zero. */
static const struct json_path *choose_reading(struct reading *r, const struct json_path *path,
                                              struct json_value root, struct json_path *other) {
    if (!path->may_be_projection || !json_takes_projection(r->call->spec)) return path;
    each_match(r, path, root, ignore_match);
    return r->matches == 0 && json_path_init_projection(other, path->text) ? other : path;
}

/* Replies an array, with one element from `on_match` for each match. For a legacy path, only that element. */
static void reply_each(struct reading *r, const struct json_path *path, struct json_value root,
                       void (*on_match)(struct reading *r, struct json_value v)) {
    struct json_path other = {0};
    path = choose_reading(r, path, root, &other);
    r->legacy &= !path->projection;
    struct resp_deferred length = r->legacy ? (struct resp_deferred){0} : resp_deferred(r->call->reply);
    each_match(r, path, root, on_match);
    if (!r->legacy) resp_deferred_fill(r->call->reply, length, RESP_ARRAY, r->matches);
    json_path_deinit(&other);
}

/* Matches may repeat or contain each other, so a small document can give a huge reply. */
static bool may_read(struct reading *r, struct json_value v) {
    r->read_bytes += json_is_large(v.at) ? json_text_length(v.at) : json_size(v.at);
    if (r->read_bytes > REPLY_BYTES_MAX) r->error = ERR_REPLY;
    return r->error == NULL;
}

static bool may_print(struct reading *r, struct json_value v) {
    return may_read(r, v) && (!json_is_large(v.at) || may_reply(r, json_text_length(v.at)));
}

static bool read_document(struct call *call, int arg, const struct entry **e) {
    *e = key_read(call, arg, KEY_TOUCH);
    return *e == NULL || json_is_document(*e) || call_fail(call, JSON_ERR_TYPE);
}

/* --- JSON.GET and JSON.MGET --- */

static void print_match(struct reading *r, struct json_value v) {
    if (!r->legacy) json_print_element(&r->printer);
    if (may_print(r, v)) json_print_value(&r->printer, v);
}

static void reply_match(struct reading *r, struct json_value v) {
    if (!may_print(r, v)) return;
    if (json_is_replied_as_text(v, r->format)) {
        json_print_value(&r->printer, v);
        reply_text(r);
    } else {
        json_reply(r->call->reply, v, r->format, NULL);
    }
}

/* False: a legacy path has no match. */
static bool print_matches(struct reading *r, const struct json_path *path, struct json_value root) {
    struct json_path other = {0};
    bool is_legacy = r->legacy;
    path = choose_reading(r, path, root, &other);
    r->legacy &= !path->projection;
    if (!r->legacy) json_print_open(&r->printer, '[');
    each_match(r, path, root, print_match);
    if (!r->legacy) json_print_close(&r->printer, ']');
    bool has_result = !r->legacy || r->matches > 0;
    r->legacy = is_legacy;
    json_path_deinit(&other);
    return has_result;
}

static struct slice *spacing_option(struct json_printer *p, struct slice word) {
    if (slice_is(word, "INDENT")) return &p->indent;
    if (slice_is(word, "NEWLINE")) return &p->newline;
    return slice_is(word, "SPACE") ? &p->space : NULL;
}

/* Options may stand anywhere among the paths, whose indexes in argv are returned. */
static bool parse_get(struct reading *r, int paths[PATHS_MAX], size_t *count) {
    struct call *call = r->call;
    for (int i = 2; i < call->argc; i++) {
        struct slice *spacing = spacing_option(&r->printer, call->argv[i]);
        bool format = slice_is(call->argv[i], "FORMAT");
        if (format && call->reply->proto == 2 && *count == 0) return call_fail(call, JSON_ERR_FORMAT_RESP2);
        if ((spacing || format) && ++i == call->argc) return call_fail_arity(call);
        if (spacing) {
            *spacing = call->argv[i];
        } else if (format) {
            if (!json_format_argument(call, i, "STRING", &r->format)) return false;
        } else if (!slice_is(call->argv[i], "NOESCAPE")) {
            if (*count == PATHS_MAX) return call_fail(call, "ERR more than 4096 paths");
            paths[(*count)++] = i;
        }
    }
    if (*count == 0) paths[(*count)++] = call->argc;
    if (call->reply->proto == 2) r->format = JSON_FORMAT_TEXT;
    return true;
}

static bool is_repeated(const struct call *call, const int *paths, size_t i) {
    for (size_t earlier = 0; earlier < i; earlier++)
        if (slice_eq_short(call->argv[paths[earlier]], call->argv[paths[i]])) return true;
    return false;
}

static bool parse_path(struct reading *r, struct slice text, struct json_path *path) {
    if (json_path_init(path, text, !call_is_copied(r->call), &r->path_error)) return true;
    r->error = buf_cstr(&r->path_error);
    return false;
}

/* Several paths give an object with a member for each. They count as legacy paths only if all are. */
static void get_text(struct reading *r, struct json_value root, const int *paths, size_t count) {
    r->legacy = true;
    for (size_t i = 0; i < count; i++)
        r->legacy &= json_path_is_legacy(json_path_text(r->call, paths[i]));
    buf_reserve(&r->printer.text, JSON_FLAT_BYTES_MAX - 1);
    if (count > 1) json_print_open(&r->printer, '{');
    for (size_t i = 0; i < count && r->error == NULL; i++) {
        struct slice text = json_path_text(r->call, paths[i]);
        struct json_path path;
        if (is_repeated(r->call, paths, i)) continue;
        if (!parse_path(r, text, &path)) return;
        if (count > 1) json_print_name(&r->printer, text);
        if (!print_matches(r, &path, root) && r->error == NULL) r->error = JSON_ERR_NO_PATH;
        json_path_deinit(&path);
    }
    if (count > 1) json_print_close(&r->printer, '}');
    if (r->error == NULL) reply_text(r);
}

static void get_expanded(struct reading *r, struct json_value root, const int *paths, size_t count) {
    resp_array(r->call->reply, count);
    for (size_t i = 0; i < count && r->error == NULL; i++) {
        struct json_path path;
        if (!parse_path(r, json_path_text(r->call, paths[i]), &path)) return;
        reply_each(r, &path, root, reply_match);
        json_path_deinit(&path);
    }
}

static void cmd_get(struct call *call) {
    struct reading r;
    int paths[PATHS_MAX];
    size_t count = 0;
    const struct entry *e;
    reading_begin(&r, call);
    if (!parse_get(&r, paths, &count) || !read_document(call, 1, &e)) return;
    if (e == NULL)
        resp_null(call->reply);
    else if (r.format == JSON_FORMAT_TEXT)
        get_text(&r, json_root(e, &r.scratch), paths, count);
    else
        get_expanded(&r, json_root(e, &r.scratch), paths, count);
    reading_end(&r);
}

static void cmd_mget(struct call *call) {
    struct reading r;
    struct json_path path;
    if (!json_path_argument(call, call->argv[call->argc - 1], &path)) return;
    reading_begin(&r, call);
    r.legacy = path.legacy;
    resp_array(call->reply, (size_t)call->argc - 2);
    for (int i = 1; i < call->argc - 1 && r.error == NULL; i++) {
        const struct entry *e = key_read(call, i, KEY_TOUCH);
        if (e && json_is_document(e) && print_matches(&r, &path, json_root(e, &r.scratch)))
            reply_text(&r);
        else
            resp_null(call->reply);
    }
    json_path_deinit(&path);
    reading_end(&r);
}

/* --- commands that tell one thing about each match --- */

struct question {
    void (*answer)(struct reading *r, struct json_value v);
    unsigned kinds; /* a match of another kind gives null */
    bool wrapped;   /* the reply lies in one more array */
    /* Errors; NULL stands for a null reply. */
    const char *no_key;                /* with a path that begins with $ */
    const char *no_match, *wrong_kind; /* with a legacy path */
    /* Of JSON.ARRINDEX: */
    struct json_value wanted;
    int64_t start, stop;
};

static void reply_absence(struct reading *r, const char *error) {
    if (r->error == NULL) r->error = error;
    resp_null(r->call->reply);
}

static void answer_match(struct reading *r, struct json_value v) {
    const struct question *q = r->arg;
    if (q->kinds & JSON_KIND_BIT(json_kind_of(v)))
        q->answer(r, v);
    else
        reply_absence(r, r->legacy ? q->wrong_kind : NULL);
}

static void ask_document(struct call *call, const struct entry *e, struct slice path_text,
                         const struct question *q) {
    struct reading r;
    struct json_path path = {0};
    if (e && !json_path_argument(call, path_text, &path)) return;
    reading_begin(&r, call);
    r.legacy = json_path_is_legacy(path_text);
    r.format = JSON_FORMAT_RESP;
    r.arg = q;
    if (q->wrapped) resp_array(call->reply, 1);
    if (e == NULL) {
        reply_absence(&r, r.legacy ? NULL : q->no_key);
    } else {
        reply_each(&r, &path, json_root(e, &r.scratch), answer_match);
        if (r.legacy && r.matches == 0) reply_absence(&r, q->no_match);
    }
    json_path_deinit(&path);
    reading_end(&r);
}

static void ask(struct call *call, const struct question *q) {
    const struct entry *e;
    if (read_document(call, 1, &e)) ask_document(call, e, json_path_text(call, 2), q);
}

static void answer_type(struct reading *r, struct json_value v) {
    static const char *const names[] = {[JSON_NULL] = "null",       [JSON_BOOLEAN] = "boolean",
                                        [JSON_INTEGER] = "integer", [JSON_FLOAT] = "number",
                                        [JSON_STRING] = "string",   [JSON_ARRAY] = "array",
                                        [JSON_OBJECT] = "object"};
    resp_bulk_cstr(r->call->reply, names[*v.at == TAG_UINT64 ? JSON_INTEGER : json_kind_of(v)]);
}

static void cmd_type(struct call *call) {
    ask(call, &(struct question){answer_type, JSON_ANY_KIND, .wrapped = call->reply->proto == 3});
}

static void cmd_resp(struct call *call) {
    ask(call, &(struct question){reply_match, JSON_ANY_KIND, .no_match = JSON_ERR_NO_PATH});
}

static void answer_length(struct reading *r, struct json_value v) {
    resp_int(r->call->reply, (int64_t)(json_is_container(v) ? json_count(v) : json_as_string(v).len));
}

static void cmd_strlen(struct call *call) {
    ask(call, &(struct question){answer_length, JSON_KIND_BIT(JSON_STRING), .no_key = JSON_ERR_NO_KEY,
                                 .no_match = JSON_ERR_NO_PATH, .wrong_kind = JSON_ERR_EXPECTED("string")});
}

static void cmd_arrlen(struct call *call) {
    ask(call,
        &(struct question){answer_length, JSON_KIND_BIT(JSON_ARRAY), .no_key = JSON_ERR_NO_KEY,
                           .no_match = JSON_ERR_NO_PATH, .wrong_kind = JSON_ERR_NO_PATH_OR("not an array")});
}

static void cmd_objlen(struct call *call) {
    ask(call, &(struct question){answer_length, JSON_KIND_BIT(JSON_OBJECT),
                                 .no_key = JSON_ERR_NO_PATH_OR("not an object"),
                                 .wrong_kind = JSON_ERR_EXPECTED("object")});
}

static void answer_names(struct reading *r, struct json_value v) {
    if (!may_read(r, v)) return;
    resp_array(r->call->reply, json_count(v));
    for (struct json_iterator it = json_iterate(v); json_next(&it);)
        resp_bulk_slice(r->call->reply, it.name);
}

static void cmd_objkeys(struct call *call) {
    ask(call, &(struct question){answer_names, JSON_KIND_BIT(JSON_OBJECT), .no_key = JSON_ERR_NO_KEY,
                                 .wrong_kind = JSON_ERR_NO_PATH_OR("not an object")});
}

/* A start behind the end means the last element, and a stop of 0 means the end. */
static void answer_index(struct reading *r, struct json_value v) {
    const struct question *q = r->arg;
    int64_t count = (int64_t)json_count(v), found = -1;
    size_t start = count ? (size_t)num_clamp(q->start < 0 ? q->start + count : q->start, 0, count - 1) : 0;
    size_t stop = (size_t)num_clamp(q->stop <= 0 ? q->stop + count : q->stop, 0, count);
    if (r->matches > 1)
        r->search.work_left -= (int64_t)(json_memory(v.at) / 4); /* one scan is always allowed */
    for (struct json_iterator it = json_iterate_from(v, start);
         found < 0 && json_next(&it) && it.index < stop;)
        if (json_equal(it.value, q->wanted, true)) found = (int64_t)it.index;
    resp_int(r->call->reply, found);
}

static void cmd_arrindex(struct call *call) {
    struct question q = {answer_index, JSON_KIND_BIT(JSON_ARRAY), .no_match = JSON_ERR_NO_PATH,
                         .wrong_kind = JSON_ERR_EXPECTED("array")};
    struct json_arguments a = {0};
    const struct entry *e;
    if (call->argc > 6) {
        call_error_arity(call);
        return;
    }
    if ((call->argc > 4 && !call_int64_msg(call, 4, &q.start, JSON_ERR_INTEGER)) ||
        (call->argc > 5 && !call_int64_msg(call, 5, &q.stop, JSON_ERR_INTEGER)))
        return;
    if (json_value_argument(call, 3, NULL, &a) && read_document(call, 1, &e) &&
        (e || call_fail(call, JSON_ERR_NO_PATH))) {
        q.wanted = json_value_in(&a.values);
        ask_document(call, e, call->argv[2], &q);
    }
    json_arguments_deinit(call, &a);
}

static void answer_memory(struct reading *r, struct json_value v) {
    resp_int(r->call->reply, (int64_t)json_memory(v.at));
}

static void cmd_debug_memory(struct call *call) {
    const struct entry *e;
    struct slice path = json_path_text(call, 3);
    if (!read_document(call, 2, &e)) return;
    if (e)
        ask_document(call, e, path,
                     &(struct question){answer_memory, JSON_ANY_KIND, .no_match = JSON_ERR_NO_PATH});
    else if (json_path_is_legacy(path))
        resp_int(call->reply, 0);
    else
        resp_array(call->reply, 0);
}

const struct command_binding json_read_bindings[] = {
    {CMD_JSON_GET, cmd_get},           {CMD_JSON_MGET, cmd_mget},
    {CMD_JSON_TYPE, cmd_type},         {CMD_JSON_RESP, cmd_resp},
    {CMD_JSON_STRLEN, cmd_strlen},     {CMD_JSON_ARRLEN, cmd_arrlen},
    {CMD_JSON_OBJLEN, cmd_objlen},     {CMD_JSON_OBJKEYS, cmd_objkeys},
    {CMD_JSON_ARRINDEX, cmd_arrindex}, {CMD_JSON_DEBUG_MEMORY, cmd_debug_memory},
    {CMD_JSON_DEBUG_HELP, cmd_help},   COMMAND_BINDINGS_END,
};
