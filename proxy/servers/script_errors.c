/* See script_errors.h. */
#include "proxy/servers/script_errors.h"
#include "common/resp/resp_reply.h"

/* "-MOVED <slot> <host>:<port>", or the same with ASK. */
static bool is_redirect(struct buf *error) {
    struct slice text = buf_slice(error);
    if (!resp_is_error(text, ERROR_MOVED) && !resp_is_error(text, ERROR_ASK)) return false;
    if (strchr(buf_cstr(error), ' ') == NULL) return false;
    const char *slot = strchr(buf_cstr(error), ' ') + 1, *address = slot + strspn(slot, "0123456789");
    const char *colon = strrchr(address, ':');
    if (address == slot || *address != ' ' || colon == NULL || strchr(address + 1, ' ')) return false;
    size_t digits = strspn(colon + 1, "0123456789");
    return digits > 0 && colon[1 + digits] == '\r';
}

bool script_errors_take_mark(struct buf *error, bool server_marks) {
    if (!server_marks) return !resp_is_error(buf_slice(error), ERROR_SCRIPT_NOT_RUN) && !is_redirect(error);
    if (error->ptr[1] != '-') return false;
    memmove(error->ptr, error->ptr + 1, --error->len);
    return true;
}
