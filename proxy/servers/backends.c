/* The connections of one server: which of them a request gets, and what is done to all of them at once.
 *
 * A connection is opened only if none fits in database, protocol and user. A private connection that is given
 * back becomes a spare. The most recently used spare is taken first, so that surplus ones age and are closed.
 */
#include "common/base/panic.h"
#include "proxy/servers/backend_int.h"

#define SPARE_MAX 256 /* per server; each busy worker leaves one */
#define BUSY_USES 100 /* after these, shared memory is likely to repay its setup */

/* --- finding or opening one --- */

struct backend *backend_shared(struct upstream *u, int db, uint8_t proto) {
    return likely(!u->ejected && !u->busy_conn) ? backend_shared_anyway(u, db, proto) : NULL;
}

struct backend *backend_find(struct upstream *u, int db, uint8_t proto, uint64_t conns_id,
                             const struct credentials *as) {
    LIST_EACH(struct backend, b, &u->backends, all) {
        if (b->db == db && b->proto == proto && b->conns_id == conns_id && !backend_is_private(b) &&
            b->state != BACKEND_CLOSING && credentials_same(b->credentials, as))
            return b;
    }
    return NULL;
}

struct backend *backend_find_or_open_anyway(struct upstream *u, int db, uint8_t proto, uint64_t conns_id,
                                            struct credentials *as) {
    struct backend *b = backend_find(u, db, proto, conns_id, as);
    if (b || u->down_until_us > io_now_us(u->thread->io) || u->at[0] == '@') return b;
    b = backend_open(u, conns_are_side(conns_id) ? BACKEND_SIDE : BACKEND_SHARED, db, proto, as);
    b->conns_id = conns_id;
    /* Redis before 7.2 refuses it, and the requests run all the same. */
    if (conns_without_side(conns_id) == CONNS_NO_TOUCH)
        backend_send_own(b, (struct slice[]){SLICE("CLIENT"), SLICE("NO-TOUCH"), SLICE("ON")}, 3,
                         request_ignore);
    return b;
}

struct backend *backend_shared_anyway(struct upstream *u, int db, uint8_t proto) {
    struct backend *b = u->usual;
    if (likely(b != NULL && b->db == db && b->proto == proto)) return b;
    b = backend_find_or_open_anyway(u, db, proto, 0, NULL);
    if (db == 0 && proto == 2) u->usual = b;
    return b;
}

struct backend *backend_find_or_open(struct upstream *u, int db, uint8_t proto, uint64_t conns_id,
                                     struct credentials *as) {
    return u->ejected || u->busy_conn ? NULL : backend_find_or_open_anyway(u, db, proto, conns_id, as);
}

static struct backend *take_private(struct upstream *u, enum backend_kind kind, int db, uint8_t proto,
                                    struct credentials *as) {
    LIST_EACH(struct backend, b, &u->spares, spare) {
        if (b->kind != kind || b->db != db || b->proto != proto || !credentials_same(b->credentials, as))
            continue;
        must(b->first == NULL && b->holder == NULL); /* or the client would get another's reply */
        list_remove(&b->spare);
        u->spare_count--;
        return b;
    }
    return upstream_is_down(u) ? NULL : backend_open(u, kind, db, proto, as);
}

struct backend *backend_private(struct upstream *u, int db, uint8_t proto, struct credentials *as,
                                struct client *holder, void (*broken)(struct backend *b)) {
    struct backend *b = take_private(u, holder ? BACKEND_CLIENT : BACKEND_INTERNAL, db, proto, as);
    if (b == NULL) return NULL;
    b->holder = holder;
    b->broken = broken;
    return b;
}

struct backend *backend_coordinating(struct upstream *u, int db, uint8_t proto, struct credentials *as,
                                     void (*broken)(struct backend *b)) {
    struct backend *b = take_private(u, BACKEND_COORDINATING, db, proto, as);
    if (b) b->broken = broken;
    return b;
}

/* A replica that has just restarted may be the next primary, so the caller decides how often to try it. */
struct backend *backend_for_pushes(struct upstream *u,
                                   void (*pushed)(struct backend *b, struct slice message),
                                   void (*broken)(struct backend *b)) {
    if (upstream_is_down(u) && !u->primary) return NULL;
    struct backend *b = backend_open(u, BACKEND_INTERNAL, 0, 3, NULL);
    b->pushed = pushed;
    b->broken = broken;
    return b;
}

/* --- giving one back --- */

static void keep_spare(struct backend *b) {
    struct upstream *u = b->upstream;
    b->used_us = io_now_us(u->thread->io);
    list_prepend(&u->spares, &b->spare);
    struct backend *oldest = LIST_OWNER(u->spares.prev, struct backend, spare);
    if (++u->spare_count > SPARE_MAX && !backend_confirm_when_idle(oldest))
        backend_close(oldest, "it is not needed any more");
}

void backend_give_back(struct backend *b) {
    must(backend_is_private(b) && !list_linked(&b->spare));
    b->holder = NULL;
    b->broken = NULL;
    if (b->kind == BACKEND_QUERY) b->kind = BACKEND_CLIENT;
    if (b->state != BACKEND_UP || b->first || b->upstream->closing)
        backend_close(b, "it is not needed any more");
    else if (++b->uses != BUSY_USES || !backend_offer_memory_when_idle(b))
        keep_spare(b);
}

/* --- all connections of a server --- */

bool backends_answered(const struct upstream *u) {
    for (unsigned i = 0; i < u->replica_count; i++)
        if (!backends_answered(u->replicas[i])) return false;
    return u->outstanding == 0;
}

bool backends_drained(const struct upstream *u) {
    for (unsigned i = 0; i < u->replica_count; i++)
        if (!backends_drained(u->replicas[i])) return false;
    return list_empty(&u->backends) && !u->lookup.busy;
}

void backends_probe(struct upstream *u) {
    struct backend *b = upstream_is_down(u) ? NULL : backend_shared(u, 0, 2);
    if (b == NULL || b->first) return;
    backend_ask(b, request_ignore, NULL, 0, &SLICE("PING"), 1);
}

void backends_close(struct upstream *u) {
    u->closing = true;
    for (unsigned i = 0; i < u->replica_count; i++)
        backends_close(u->replicas[i]);
    backends_end_all(u, "the proxy closed the connection");
}

/* An owner may open a new connection meanwhile, which stays. */
void backends_end_all(struct upstream *u, const char *why) {
    const struct link *last = u->backends.prev;
    LIST_FOR(at, next, &u->backends) {
        backend_close(LIST_OWNER(at, struct backend, all), why);
        if (at == last) break;
    }
}

void backends_end_private(struct upstream *u, const char *why) {
    LIST_EACH(struct backend, b, &u->backends, all) {
        if (backend_is_private(b)) backend_close(b, why);
    }
}

void backends_send_to_shared(struct upstream *u, struct slice command) {
    LIST_EACH(struct backend, b, &u->backends, all) {
        if (b->state != BACKEND_CLOSING && !backend_is_private(b))
            backend_send_own(b, &command, 1, request_ignore);
    }
}

void backends_demote(struct upstream *u, bool has_stepped_down) {
    LIST_EACH(struct backend, b, &u->backends, all) {
        bool may_write = b->kind == BACKEND_COORDINATING || (b->kind == BACKEND_CLIENT && b->holder);
        b->retired = may_write && b->first && b->state == BACKEND_UP && b->greetings == 0;
        if (backend_is_private(b) && !b->retired && !b->understands[VERB_FEED])
            backend_close(b, "it is a replica now");
    }
    u->identity.stepped_down = has_stepped_down;
    /* The open connections may be held behind a request. The handshake of a new one shows whether the server
     * is alive and knows of its replacement. */
    if (u->outstanding && u->identity.has_guard)
        backend_open(u, BACKEND_INTERNAL, 0, 2, NULL)->retired = true;
    backends_send_to_shared(u, SLICE("READONLY"));
}

void backends_promote(struct upstream *u) {
    if (u->identity.has_guard) backends_send_to_shared(u, SLICE("READWRITE"));
}
