/* While a client has a connection of its own its commands run one at a time (dispatch.c), so the connection's
 * state never has to be guessed. A client that goes away while it blocks takes the connection with it: that
 * is how the server learns that nobody waits any more. */
#include "proxy/clients/private.h"

/* What was watched there is as good as changed. */
static void broken(struct backend *b) {
    struct client *c = b->holder;
    b->holder = NULL;
    if (c == NULL || c->own != b) return; /* one of WAIT's */
    c->own = NULL;
    c->flags |= CLIENT_LOST;
}

struct backend *private_open_as(struct client *c, struct upstream *u, struct credentials *as) {
    return backend_private(u, c->db, c->out.writer.proto, as, c, broken);
}

struct backend *private_open(struct client *c, struct upstream *u) {
    return private_open_as(c, u, NULL);
}

struct backend *private_take(struct client *c, struct upstream *u) {
    if (c->own == NULL)
        c->own = backend_private(u, c->db, c->out.writer.proto, client_credentials(c), c, broken);
    else
        backend_turn_to(c->own, c->db, c->out.writer.proto);
    return c->own;
}

static void private_return(struct client *c) {
    struct backend *b = c->own;
    c->own = NULL;
    if (b) backend_give_back(b);
}

void private_idle(struct client *c) {
    if (c->transaction == NULL) private_return(c);
}

void private_drop(struct client *c) {
    struct backend *b = c->own;
    c->own = NULL;
    if (b == NULL) return;
    b->holder = NULL;
    backend_close(b, "its client went away");
}

void private_forfeit(struct client *c) {
    if (client_blocks(c)) {
        client_close(c, false);
        return;
    }
    private_drop(c);
    c->flags |= CLIENT_LOST;
}

/* --- WAIT: rare, so its connections are looked for --- */

static void each_of(struct upstream *u, struct client *c, void (*each)(struct backend *b, void *arg),
                    void *arg) {
    for (unsigned i = 0; i < u->replica_count; i++) /* it was a primary when the client came */
        each_of(u->replicas[i], c, each, arg);
    LIST_EACH(struct backend, b, &u->backends, all) {
        if (b->holder == c) each(b, arg);
    }
}

void private_each(struct client *c, void (*each)(struct backend *b, void *arg), void *arg) {
    const struct servers *s = c->servers;
    for (unsigned i = 0; i < s->count; i++)
        if (s->of[i]) each_of(s->of[i], c, each, arg);
    for (unsigned i = 0; i < s->unmapped_count; i++)
        each_of(s->unmapped[i], c, each, arg);
}

static void give_back(struct backend *b, void *arg) {
    if (b != b->holder->own) backend_give_back(b);
}

static void close_it(struct backend *b, void *arg) {
    if (b == b->holder->own) return;
    b->holder = NULL;
    backend_close(b, "its client went away");
}

void private_end_wait(struct client *c, bool closes) {
    private_each(c, closes ? close_it : give_back, NULL);
}

/* --- MOVED --- */

/* The old connection has nothing else under way, since the client's commands run one at a time. Keys that are
 * watched on it are as good as changed. */
struct backend *private_follow(struct client *c, struct upstream *to) {
    c->flags |= CLIENT_LOST;
    if (c->transaction)
        private_drop(c);
    else
        private_return(c);
    return private_take(c, to);
}
