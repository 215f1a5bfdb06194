/* The cursors of FT.AGGREGATE. A cursor holds the finished rows of its result, so it depends on no index and
 * no shard. Only the user that opened it can use it, from any connection. A store has no lock of its own. */
#ifndef TORC_SEARCH_CURSORS_H
#define TORC_SEARCH_CURSORS_H

#include "common/resp/resp_writer.h"
#include "common/search/request.h"

#define SEARCH_CURSORS_MAX       1024
#define SEARCH_CURSORS_BYTES_MAX ((size_t)1 << 30)

/* Zero-initialised is empty and valid. */
struct search_cursors {
    struct search_cursor *first;
    size_t count, bytes;
};

/* The caller of a command that opens or uses a cursor. */
struct search_cursor_client {
    struct search_cursors *cursors;
    struct slice user;
    int64_t now_ms;
    uint64_t random; /* for the id of a new cursor */
    int64_t idle_ms_max;
    int64_t per_index_max; /* open cursors of this user */
};

void search_cursors_deinit(struct search_cursors *cursors);
/* Frees the cursors that have been idle for too long. Call it about once a second.
 */
void search_cursors_expire(struct search_cursors *cursors, int64_t now_ms);

struct search_cursor_row {
    struct search_cursor_row *next;
    size_t len;
    char bytes[]; /* the array of its fields, in the wire form */
};

/* Replies with the first rows, and keeps the others. Takes the memory of `arena`, in which the rows lie. */
void search_cursors_open(const struct search_cursor_client *client, const struct search_request *request,
                         struct search_arena *arena, struct search_cursor_row *rows, uint64_t total,
                         struct resp_writer *out);

/* The proxy has no store. It writes the rows as one bulk string, from which a shard opens the cursor. */
void search_cursors_export(const struct search_cursor_row *rows, uint64_t total, struct resp_writer *out);
void search_cursors_import(const struct search_cursor_client *client, const struct search_request *request,
                           struct slice exported, struct resp_writer *out);

/* FT.CURSOR READ or DEL. `argv` begins with that word. */
void search_cursors_command(const struct search_cursor_client *client, const struct slice *argv, size_t argc,
                            struct resp_writer *out);

#endif
