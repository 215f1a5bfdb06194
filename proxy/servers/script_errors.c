/* See script_errors.h. The texts here are those of Redis, Valkey and Torc 0.2.0. Later releases mark, so
 * the list does not grow. */
#include "proxy/servers/script_errors.h"
#include "common/resp/resp_reply.h"

static bool has_end(struct slice error, struct slice end) {
    return error.len >= end.len && memcmp(error.ptr + error.len - end.len, end.ptr, end.len) == 0;
}

/* "-MOVED <slot> <host>:<port>", or the same with ASK. */
static bool is_redirect(struct buf *error) {
    struct slice text = buf_slice(error);
    if (!resp_is_error(text, "MOVED ") && !resp_is_error(text, "ASK ")) return false;
    const char *slot = strchr(buf_cstr(error), ' ') + 1, *address = slot + strspn(slot, "0123456789");
    const char *colon = strrchr(address, ':');
    if (address == slot || *address != ' ' || colon == NULL || strchr(address + 1, ' ')) return false;
    size_t digits = strspn(colon + 1, "0123456789");
    return digits > 0 && colon[1 + digits] == '\r';
}

static bool is_refusal(struct buf *error) {
    static const char *const starts[] = {
        "READONLY You can't write against a read only ", /* also from redis.call: nothing was written there */
        "READONLY Can not run script with write flag on readonly replica\r",
        "READONLY this server is not the primary\r",
        "READONLY this server is no longer the primary, and its data may be out of date\r",
        "NOSCRIPT No matching script. Please use EVAL.\r",
        "NOSCRIPT No matching script.\r",
        "ERR values too large to cross shards (transaction-max-bytes). Give the keys a common {tag}, ",
        "CROSSSLOT Keys in request belong to different shards\r",
        "CROSSSLOT Keys in request don't hash to the same slot\r",
    };
    struct slice text = buf_slice(error);
    for (size_t i = 0; i < sizeof(starts) / sizeof(*starts); i++)
        if (resp_is_error(text, starts[i])) return true;
    return has_end(text, SLICE(". Nothing was executed\r\n")) || is_redirect(error);
}

bool script_errors_take_mark(struct buf *error, bool server_marks) {
    if (!server_marks) return !is_refusal(error);
    if (error->ptr[1] != '-') return false;
    memmove(error->ptr, error->ptr + 1, --error->len);
    return true;
}
