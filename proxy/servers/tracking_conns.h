/* A lane: connections that some clients share, and nobody else. To a server they are one client, for which it
 * remembers what they read (CLIENT TRACKING); what it has to say about that it says to an ear.
 *
 *      clients that cache ─► GET k ─► connections of their lane ─► server: k was read by the lane
 *      somebody ───────────► SET k 2 ────────────────────────────► server ─► the lane's ear there ─► heard
 *
 * A lane that carries nothing has ears alone, which listen for prefixes of keys (BCAST).
 *
 * While an ear is being opened or was lost, or a connection broke that the server remembered reads of, nobody
 * hears of changes: then `deaf` is called, at once or at the next tick, until it is over. */
#ifndef TORC_PROXY_TRACKING_CONNS_H
#define TORC_PROXY_TRACKING_CONNS_H

#include "proxy/servers/backend.h"
#include "proxy/servers/owners.h"
#include "proxy/servers/servers.h"

struct tracking_conns;

struct tracking_conns_ops {
    void (*invalidated)(struct tracking_conns *tc, struct slice push); /* a whole "invalidate" */
    /* What was read there may have changed unheard. NULL: anywhere. */
    void (*invalidations_lost)(struct tracking_conns *tc, const struct upstream *u);
    void (*moved)(struct tracking_conns *tc, const struct slot_set *slots); /* they have other owners */
    void (*settled)(
        struct tracking_conns *tc); /* an ear was opened, or could not be: tracking_conns_is_ready */
};

struct tracking_conns {
    struct link all;
    uint64_t number; /* of its connections (backend.lane), never 0 */
    struct servers *servers;
    const struct tracking_conns_ops *ops; /* NULL: nobody wants it any more, and it ends */
    void *owner;
    bool carries_requests; /* requests of clients */
    bool everywhere;       /* has such a connection to each server, whether somebody asks it or not */
    int db;                /* and this is the one */
    uint8_t proto;         /* likewise */
    struct slice *words;   /* owned; behind CLIENT TRACKING ON */
    int word_count;
    struct link inval_conns;
    unsigned connections; /* that carry */
    bool untracked_reads; /* something was read where no ear is */
    bool redirected;      /* something was read elsewhere than the map says */
    int64_t opened_us, asked_us;
    char refusal[TOPOLOGY_TEXT_MAX + 200]; /* why a server cannot track; "": none said so */
};

/* `ops` is borrowed, `words` are copied. */
struct tracking_conns *tracking_conns_create(struct servers *s, const struct tracking_conns_ops *ops,
                                             void *owner, bool carries_requests, const struct slice *words,
                                             int count);
/* It ends when what is under way on it is answered; nothing more is heard. */
void tracking_conns_release(struct tracking_conns **tc);
/* The ears listen for this prefix, too. `words`: all that is behind CLIENT TRACKING ON from now on. */
void tracking_conns_add_prefix(struct tracking_conns *tc, struct slice prefix, const struct slice *words,
                               int count);

/* Opens what is missing. True: every server that is there is heard, or one said why not (l->refusal). */
bool tracking_conns_is_ready(struct tracking_conns *tc);

/* A shared connection for a client's requests; `lane` 0: that of all clients; `as`: as in backend.h.
 * NULL: as backend_shared. */
struct backend *tracking_conns_backend(struct upstream *u, int db, uint8_t proto, uint64_t conns_id,
                                       struct credentials *as);
static inline struct backend *backend_for_client(struct upstream *u, int db, uint8_t proto, uint64_t conns_id,
                                                 struct credentials *as) {
    return likely(conns_id == 0 && as == NULL) ? backend_shared(u, db, proto)
                                               : tracking_conns_backend(u, db, proto, conns_id, as);
}
/* A request of the lane is answered by another server than the map names. */
void tracking_conns_note_redirect(struct servers *s, uint64_t conns_id);

void tracking_conns_tend(struct servers *s, int64_t now_us); /* now and then */
void tracking_conns_deinit_all(struct servers *s);           /* after all connections have ended */

#endif
