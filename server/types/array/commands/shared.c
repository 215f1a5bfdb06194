/* See shared.h. */
#include "server/types/array/commands/shared.h"
#include "common/base/buf.h"
#include "common/base/panic.h"
#include <errno.h>
#include <stdlib.h>

/* Redis also accepts what strtoull does, such as "+5" and "007", and sends that to its replicas. */
static bool parse_unusual_index(struct slice text, uint64_t *index) {
    struct buf copy = {0};
    int64_t number;
    char *end;
    buf_append_slice(&copy, text);
    const char *start = buf_cstr(&copy);
    errno = 0;
    *index = strtoull(start, &end, 10);
    bool ok = errno == 0 && end != start && *end == '\0' &&
              !(num_parse_int64(start, strlen(start), &number) && number < 0);
    buf_deinit(&copy);
    return ok;
}

bool array_arg_up_to(struct call *call, int arg, uint64_t max, uint64_t *index) {
    struct slice text = call->argv[arg];
    if ((num_parse_uint64(text.ptr, text.len, index) || parse_unusual_index(text, index)) && *index <= max)
        return true;
    return call_fail(call, "ERR invalid array index");
}

bool array_check_indexes(struct call *call, int step) {
    uint64_t index;
    for (int arg = 2; arg < call->argc; arg += step)
        if (!array_arg_index(call, arg, &index)) return false;
    return true;
}

uint64_t array_checked_index(struct call *call, int arg) {
    uint64_t index;
    bool ok = array_arg_index(call, arg, &index);
    must(ok);
    return index;
}

bool array_arg_limit(struct call *call, int arg, int64_t *limit) {
    if (!call_int64(call, arg, limit)) return false;
    if (*limit <= 0) resp_error(call->reply, "ERR LIMIT must be positive");
    return *limit > 0;
}

bool array_read(struct call *call, const struct array **a) {
    static const struct array empty;
    const struct entry *e;
    if (!key_read_typed(call, 1, VALUE_ARRAY, &e)) return false;
    *a = e ? array_of(e) : &empty;
    return true;
}

void array_reply_index(struct resp_writer *reply, uint64_t index) {
    char digits[NUM_INT64_CHARS_MAX];
    if (index <= INT64_MAX)
        resp_int(reply, (int64_t)index);
    else
        resp_big_number(reply, digits, num_format_uint64(digits, index));
}
