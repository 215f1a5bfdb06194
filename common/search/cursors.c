/* A store is a short list. Each cursor lies in the arena of its rows, and is freed with it after its last
 * row. */
#include "common/search/cursors.h"
#include "common/base/num.h"
#include "common/base/panic.h"
#include "common/search/reply.h"
#include "common/search/wire.h"
#include <inttypes.h>

#define READ_ROWS_DEFAULT 1000
#define READ_BYTES_MAX    ((size_t)1 << 20) /* a read ends with the row that passes this, to stay short */
#define MALFORMED         "ERR the rows of the cursor are malformed"

struct search_cursor {
    struct search_cursor *next;
    int64_t id, read_rows, idle_ms, used_ms;
    struct slice user, index;
    uint64_t total;
    struct search_cursor_row *rows;
    struct search_arena arena;
};

/* The link that points to the cursor, or the NULL at the list's end. */
static struct search_cursor **find(struct search_cursors *cursors, int64_t id) {
    struct search_cursor **link = &cursors->first;
    while (*link && (*link)->id != id)
        link = &(*link)->next;
    return link;
}

static void close_cursor(struct search_cursors *cursors, struct search_cursor **link) {
    struct search_cursor *cursor = *link;
    *link = cursor->next;
    cursors->count--;
    cursors->bytes -= cursor->arena.bytes;
    search_arena_deinit(&cursor->arena);
}

void search_cursors_deinit(struct search_cursors *cursors) {
    while (cursors->first)
        close_cursor(cursors, &cursors->first);
}

void search_cursors_expire(struct search_cursors *cursors, int64_t now_ms) {
    for (struct search_cursor **link = &cursors->first; *link;) {
        if (now_ms - (*link)->used_ms > (*link)->idle_ms)
            close_cursor(cursors, link);
        else
            link = &(*link)->next;
    }
}

/* Counts the rows of the next read, and returns whether others are left after it. */
static bool measure_read(const struct search_cursor *cursor, size_t *count) {
    const struct search_cursor_row *row = cursor->rows;
    *count = 0;
    for (size_t bytes = 0; row && *count < (size_t)cursor->read_rows && bytes < READ_BYTES_MAX;
         row = row->next) {
        bytes += sizeof(*row) + row->len;
        ++*count;
    }
    return row != NULL;
}

static void read_rows(const struct search_cursor_client *client, struct search_cursor **link,
                      struct resp_writer *out) {
    struct search_cursor *cursor = *link;
    size_t count;
    bool stays_open = measure_read(cursor, &count);
    resp_array(out, 2);
    search_reply_begin(out, cursor->total, count, 1);
    struct search_arena scratch = {0};
    for (; count; count--, cursor->rows = cursor->rows->next) {
        struct fields in = {.rest = {cursor->rows->bytes, cursor->rows->len}};
        struct search_value fields = search_wire_value(&in, &scratch);
        if (fields.kind == SEARCH_VALUE_ARRAY && fields.len % 2 == 0)
            search_reply_aggregate_row(out, fields);
        else
            resp_error(out, MALFORMED); /* imported rows are first decoded here */
        search_arena_clear(&scratch);
    }
    search_arena_deinit(&scratch);
    search_reply_end(out, cursor->total);
    resp_int(out, stays_open ? cursor->id : 0);
    cursor->used_ms = client->now_ms;
    if (!stays_open) close_cursor(client->cursors, link);
}

/* Replies with an error if the store is over a limit with its newest cursor. */
static bool refuse_newest(const struct search_cursor_client *client, struct resp_writer *out) {
    const struct search_cursors *cursors = client->cursors;
    int64_t alike = 0;
    for (const struct search_cursor *other = cursors->first; other; other = other->next)
        alike += slice_eq(other->user, cursors->first->user) && slice_eq(other->index, cursors->first->index);
    if (alike > client->per_index_max)
        resp_errorf(out, "INDEX_CURSOR_LIMIT of %" PRId64 " has been reached for an index",
                    client->per_index_max);
    else if (cursors->count > SEARCH_CURSORS_MAX || cursors->bytes > SEARCH_CURSORS_BYTES_MAX)
        resp_errorf(out, "ERR the limit of %d open cursors or %zu MB in them has been reached",
                    SEARCH_CURSORS_MAX, SEARCH_CURSORS_BYTES_MAX >> 20);
    else
        return false;
    return true;
}

void search_cursors_open(const struct search_cursor_client *client, const struct search_request *request,
                         struct search_arena *arena, struct search_cursor_row *rows, uint64_t total,
                         struct resp_writer *out) {
    must(client);
    struct search_cursors *cursors = client->cursors;
    search_cursors_expire(cursors, client->now_ms);
    struct search_cursor *cursor = search_arena_alloc(arena, sizeof(*cursor));
    int64_t idle_ms = request->cursor.idle_ms;
    *cursor = (struct search_cursor){
        .next = cursors->first,
        .id = (int64_t)(client->random % (1ULL << 52)) + 1, /* exact in JavaScript and Lua */
        .read_rows = request->cursor.count ? request->cursor.count : READ_ROWS_DEFAULT,
        .idle_ms = idle_ms && idle_ms < client->idle_ms_max ? idle_ms : client->idle_ms_max,
        .user = search_arena_copy(arena, client->user),
        .index = search_arena_copy(arena, request->index),
        .total = total,
        .rows = rows,
    };
    cursor->arena = *arena;
    *arena = (struct search_arena){0};
    while (*find(cursors, cursor->id))
        cursor->id++;
    cursors->first = cursor;
    cursors->count++;
    cursors->bytes += cursor->arena.bytes;

    size_t count;
    if (measure_read(cursor, &count) && refuse_newest(client, out))
        close_cursor(cursors, &cursors->first);
    else
        read_rows(client, &cursors->first, out);
}

void search_cursors_export(const struct search_cursor_row *rows, uint64_t total, struct resp_writer *out) {
    struct buf bytes = {0};
    fields_put_number(&bytes, total);
    for (; rows; rows = rows->next)
        fields_put_bytes(&bytes, (struct slice){rows->bytes, rows->len});
    resp_bulk_slice(out, buf_slice(&bytes));
    buf_deinit(&bytes);
}

void search_cursors_import(const struct search_cursor_client *client, const struct search_request *request,
                           struct slice exported, struct resp_writer *out) {
    struct fields in = {.rest = exported};
    struct search_arena arena = {0};
    struct search_cursor_row *rows = NULL;
    uint64_t total = fields_number(&in, INT64_MAX);
    for (struct search_cursor_row **end = &rows; in.rest.len && arena.bytes <= SEARCH_CURSORS_BYTES_MAX;
         end = &(*end)->next) {
        struct slice bytes = fields_bytes(&in);
        *end = search_arena_alloc(&arena, sizeof(**end) + bytes.len);
        **end = (struct search_cursor_row){.len = bytes.len};
        memcpy((*end)->bytes, bytes.ptr, bytes.len);
    }
    if (in.damaged || in.rest.len)
        resp_error(out, MALFORMED " or too large");
    else
        search_cursors_open(client, request, &arena, rows, total, out);
    search_arena_deinit(&arena);
}

/* Checks the arguments of FT.CURSOR. `*count` stays 0 without COUNT. */
static bool parse_command(const struct slice *argv, size_t argc, int64_t *id, int64_t *count,
                          struct resp_writer *out) {
    if (argc != 3 && !(argc == 5 && slice_is(argv[0], "READ")))
        resp_error(out, "ERR wrong number of arguments for 'FT.CURSOR' command");
    else if (!num_parse_int64(argv[2].ptr, argv[2].len, id))
        resp_error(out, "Bad cursor ID");
    else if (argc == 5 && !slice_is(argv[3], "COUNT"))
        resp_errorf(out, "Unknown argument `%.*s`", SEARCH_QUOTED(argv[3]));
    else if (argc == 5 && (!num_parse_int64(argv[4].ptr, argv[4].len, count) || *count < 0))
        resp_errorf(out, "Bad value for COUNT: `%.*s`", SEARCH_QUOTED(argv[4]));
    else
        return true;
    return false;
}

void search_cursors_command(const struct search_cursor_client *client, const struct slice *argv, size_t argc,
                            struct resp_writer *out) {
    int64_t id, count = 0;
    if (!parse_command(argv, argc, &id, &count, out)) return;
    search_cursors_expire(client->cursors, client->now_ms);
    struct search_cursor **link = find(client->cursors, id);
    bool found = *link && slice_eq((*link)->user, client->user);
    bool reads = slice_is(argv[0], "READ");
    if (reads && found) {
        if (count) (*link)->read_rows = count;
        read_rows(client, link, out);
    } else if (reads) {
        resp_errorf(out, "Cursor not found, id: %" PRId64, id);
    } else if (found) {
        close_cursor(client->cursors, link);
        resp_ok(out);
    } else {
        resp_error(out, "Cursor does not exist");
    }
}
