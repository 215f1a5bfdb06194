/* See connections.h. A file of its own, because the server's `struct client` is not that of client.h. */
#include "tests/sim/failover/connections.h"
#include "server/net/net_int.h"

void connections_break(struct world *w, int server, enum breakage how) {
    static const char *const verbs[] = {
        [BREAK_RESET] = "are reset", [BREAK_CLOSE] = "are closed", [BREAK_BLACK_HOLE] = "go silent"};
    struct server *s = w->servers[server].server;
    if (s == NULL) return;
    world_log(w, "the proxy's connections to server %d %s", w->servers[server].port, verbs[how]);
    struct mem_account *outside = mem_account_enter(s->keyspace.account);
    LIST_FOR(at, next, &s->net->clients) {
        struct client *c = LIST_OWNER(at, struct client, all);
        if (c->peer.ip[3] != HOST_PROXY || c->state & CLIENT_CLOSED) continue;
        if (how == BREAK_RESET) sim_reset_peer(&c->stream);
        if (how == BREAK_CLOSE) session_close(&c->session, false);
        if (how == BREAK_BLACK_HOLE) sim_cut(&c->stream);
    }
    mem_account_enter(outside);
}
