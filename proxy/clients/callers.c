/* See callers.h. */
#include "proxy/clients/callers.h"
#include "proxy/clients/client.h"

#define NAME_BYTES_MAX 256

/* A new client may have got the memory of one that has left. */
static bool caller_exists(const struct backend *b) {
    const struct clients *clients = b->upstream->thread->members[CREW_CLIENTS];
    if (likely(b->is_caller_current)) return true;
    LIST_EACH(const struct client, c, &clients->all, all) {
        if (c == b->caller) return c->created_us <= b->used_us;
    }
    return false;
}

/* The answer takes the shared connection, because `b` may block, or belong to a user without the right. */
void callers_name(struct backend *b, int64_t token) {
    struct upstream *u = b->upstream;
    if (!caller_exists(b) || b->caller->flags & CLIENT_CLOSED) return;
    struct backend *shared = backend_shared(u, b->db, b->proto);
    if (shared == NULL) return;
    char address[IO_ADDR_TEXT_MAX];
    struct buf text = {0};
    buf_printf(&text, "%lld %s %.*s", (long long)token, client_addr(b->caller, true, address), NAME_BYTES_MAX,
               client_name_text(b->caller->names.name));
    backend_ask(shared, request_ignore, NULL, 0, VERB_ARGV(VERB_CALLER, buf_slice(&text)), VERB_ARGC);
    buf_deinit(&text);
}
