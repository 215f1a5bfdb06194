/* The mark is a hash of the server's address, so it is the same in every proxy. */
#include "proxy/servers/cursors.h"
#include "common/base/num.h"
#include "common/resp/resp_reply.h"

#define POSITION_BITS 40
#define MARK_BITS     12
#define POSITION_MASK ((UINT64_C(1) << POSITION_BITS) - 1)
#define MARK_FLAG     (UINT64_C(1) << MARK_BITS)

/* Reads an array up to its element `index`, which is a number. */
static bool read_cursor(const char **at, const char *end, int index, uint64_t *cursor) {
    struct resp_token token;
    if (!resp_token_next(at, end, &token) || token.type != '*' || token.count <= index) return false;
    for (int i = 0; i <= index; i++)
        if (!resp_token_next(at, end, &token) || token.type != '$' || token.null) return false;
    return num_parse_uint64(token.text.ptr, token.text.len, cursor);
}

static bool is_of_other_server(struct slice request, uint64_t mark) {
    uint64_t cursor;
    if (!read_cursor(&request.ptr, request.ptr + request.len, 2, &cursor)) return false;
    return cursor >> (POSITION_BITS + MARK_BITS) == 1 && cursor >> POSITION_BITS != mark &&
           (cursor & POSITION_MASK) != 0;
}

void cursors_mark_reply(const struct upstream *server, struct slice request, struct buf *reply) {
    if (reply->len == 0) return;
    const char *at = reply->ptr, *end = at + reply->len;
    uint64_t mark = MARK_FLAG | server->name_hash % MARK_FLAG, position;
    if (!read_cursor(&at, end, 0, &position) || position > POSITION_MASK) return;
    if (is_of_other_server(request, mark))
        position = 0;
    else if (position == 0)
        return;

    char digits[NUM_INT64_CHARS_MAX];
    size_t len = num_format_uint64(digits, mark << POSITION_BITS | position);
    struct buf marked = {0};
    buf_printf(&marked, "*2\r\n$%zu\r\n%.*s\r\n", len, (int)len, digits);
    buf_append(&marked, at, (size_t)(end - at));
    buf_deinit(reply);
    *reply = marked;
}
