/* Forwards PUBLISH to the other cluster members (see bus.h). Each member has one outgoing link, opened when
 * the member appears in the slot map. After a failure the next message reopens it. When
 * tls-cluster changes, a link is replaced as soon as all its messages are answered, so that none is lost. */
#include "server/cluster/bus.h"
#include "common/base/mem.h"
#include "server/persist/files/aof_format.h"
#include "server/persist/migrate_link.h"
#include <string.h>

#define WAITING_MAX    ((size_t)16 << 20) /* bytes queued for a slow peer; further messages are dropped */
#define RETRY_US       100000
#define PROBE_US       1000000
#define DEPARTED_US    2000000
#define UNANSWERED_MAX 3 /* probes in a row, after which a peer counts as disconnected */

struct peer {
    struct link at; /* in bus.peers */
    struct link_user user;
    struct bus *bus;           /* borrowed */
    struct migrate_link *link; /* NULL: none */
    char host[SLOT_MAP_HOST_MAX + 1];
    uint16_t port;
    bool known;             /* mark used by bus_follow: the new map lists it */
    bool up;                /* it has replied on this link */
    int64_t failed_us;      /* when the last connection attempt failed; 0: it did not */
    int64_t departed_us;    /* since when the map does not list it; 0: it does */
    unsigned silent_probes; /* probe periods since its last reply */
    enum bus_health health;
    struct buf waiting;               /* commands queued while the link is still sending */
    size_t waiting_count, unanswered; /* commands in `waiting`; commands that were given to the link */
};

static struct peer *peer_of(struct link_user *user) {
    return LIST_OWNER(user, struct peer, user);
}

/* --- the link --- */

static void send_more(struct peer *p);

static bool begins(struct slice text, const char *prefix) {
    return text.len >= strlen(prefix) && memcmp(text.ptr, prefix, strlen(prefix)) == 0;
}

static void on_reply(struct link_user *user, struct slice text) {
    struct bus *b = peer_of(user)->bus;
    peer_of(user)->up = true;
    if (peer_of(user)->unanswered && --peer_of(user)->unanswered == 0) send_more(peer_of(user));
    bool unavailable = begins(text, ":-1") || begins(text, "-BUSY") || begins(text, "-LOADING");
    peer_of(user)->silent_probes = 0;
    peer_of(user)->health = unavailable ? BUS_UNAVAILABLE : BUS_ONLINE;
    if (unavailable || !begins(text, "-") || b->logged_error) return;
    b->logged_error = true; /* every message would get the same error */
    log_warning(b->log,
                "Cluster member %s:%d rejects pub/sub messages from this server: %.*s. Members log in to "
                "each other with masterauth",
                peer_of(user)->host, peer_of(user)->port, (int)text.len, text.ptr);
}

static void open_link(struct peer *p);

static void send_more(struct peer *p) {
    if (p->link == NULL) return;
    if (!p->link->refused && (p->link->context != NULL) != p->bus->tls->conf.cluster) {
        if (p->unanswered) return;
        link_close(p->link);
        open_link(p);
    }
    if (p->waiting.len == 0 || link_is_sending(p->link)) return;
    p->unanswered += p->waiting_count;
    p->waiting_count = 0;
    link_send(p->link, &p->waiting);
}

static void on_progress(struct link_user *user) {
    send_more(peer_of(user));
}

static void on_failed(struct link_user *user, const char *doing) {
    struct peer *p = peer_of(user);
    p->link = NULL;
    p->failed_us = p->up ? 0 : io_now_us(p->bus->io);
    p->up = false;
    if (p->failed_us) p->health = BUS_DISCONNECTED;
    p->waiting_count = 0;
    buf_deinit(&p->waiting);
}

static void send_handshake(struct peer *p) {
    const char *user = NULL;
    struct slice password = {0}, words[3] = {SLICE("AUTH")};
    struct buf handshake = {0};
    int count = 1;
    p->bus->credentials(p->bus->owner, &user, &password);
    if (user) words[count++] = slice_of(user);
    words[count++] = password;
    if (password.len) aof_put_command(&handshake, words, count);
    aof_put_command(&handshake, (struct slice[]){SLICE("CLUSTER"), SLICE("DELIVER")}, 2);
    p->unanswered = password.len ? 2 : 1;
    link_send(p->link, &handshake);
    p->bus->sent++;
}

static void open_link(struct peer *p) {
    struct bus *b = p->bus;
    p->up = false;
    p->link = link_open(b->io, b->tls, &b->links, slice_of(p->host), p->port, &p->user);
    send_handshake(p);
}

static void ensure_link(struct peer *p) {
    if (p->link == NULL && !(p->failed_us && io_now_us(p->bus->io) - p->failed_us < RETRY_US)) open_link(p);
}

static void on_tls_changed(void *owner) {
    struct bus *b = owner;
    LIST_FOR(at, next, &b->peers) {
        send_more(LIST_OWNER(at, struct peer, at));
    }
}

/* --- the peers --- */

static void drop(struct peer *p) {
    if (p->link) link_close(p->link);
    list_remove(&p->at);
    buf_deinit(&p->waiting);
    mem_free_sized(p, sizeof(*p));
}

static struct peer *find_or_add(struct bus *b, const struct slot_map_member *m) {
    LIST_FOR(at, next, &b->peers) {
        struct peer *p = LIST_OWNER(at, struct peer, at);
        if (p->port == m->port && strcmp(p->host, m->host) == 0) return p;
    }
    struct peer *p = mem_zalloc(sizeof(*p));
    p->bus = b;
    p->user = (struct link_user){on_reply, on_progress, on_failed};
    p->port = m->port;
    memcpy(p->host, m->host, sizeof(p->host));
    list_append(&b->peers, &p->at);
    return p;
}

/* --- probing --- */

/* A silent link is replaced, because the peer's host may have dropped it without notice. */
static void probe(struct peer *p) {
    if (++p->silent_probes > UNANSWERED_MAX) p->health = BUS_DISCONNECTED;
    if (p->link && p->silent_probes % (4 * UNANSWERED_MAX) == 0) {
        link_close(p->link);
        on_failed(&p->user, "reading");
    }
    if (p->link == NULL) {
        ensure_link(p); /* its handshake is a probe */
    } else if (p->unanswered == 0) {
        aof_put_command(&p->waiting, (struct slice[]){SLICE("CLUSTER"), SLICE("DELIVER")}, 2);
        p->waiting_count++;
        p->bus->sent++;
        send_more(p);
    }
}

static void on_probe(struct io_timer *timer) {
    struct bus *b = LIST_OWNER(timer, struct bus, probe);
    io_timer_set(b->io, timer, io_now_us(b->io) + PROBE_US);
    LIST_FOR(at, next, &b->peers) {
        struct peer *p = LIST_OWNER(at, struct peer, at);
        if (p->departed_us && io_now_us(b->io) - p->departed_us > DEPARTED_US)
            drop(p);
        else
            probe(p);
    }
}

void bus_start_probing(struct bus *b) {
    if (b->io && !io_timer_is_set(&b->probe)) io_timer_set(b->io, &b->probe, io_now_us(b->io) + PROBE_US);
}

enum bus_health bus_health_of(const struct bus *b, const struct slot_map_member *m) {
    if (!io_timer_is_set(&b->probe)) return BUS_ONLINE;
    for (const struct link *at = b->peers.next; at != &b->peers; at = at->next) {
        const struct peer *p = LIST_OWNER(at, struct peer, at);
        if (p->port == m->port && strcmp(p->host, m->host) == 0) return p->health;
    }
    return BUS_ONLINE;
}

/* --- the bus --- */

void bus_init(struct bus *b) {
    io_timer_init(&b->probe, on_probe);
    list_init(&b->peers);
    list_init(&b->links);
}

void bus_follow(struct bus *b, const struct slot_map *map, int self) {
    if (b->io == NULL) return;
    b->tls->cluster_changed = on_tls_changed;
    b->tls->cluster_owner = b;
    for (unsigned i = 0; i < map->member_count; i++)
        if ((int)i != self) find_or_add(b, &map->members[i])->known = true;
    LIST_FOR(at, next, &b->peers) {
        struct peer *p = LIST_OWNER(at, struct peer, at);
        if (!p->known) {
            /* Proxies still listen for a moment at a group that has just given up its last slot. */
            if (!p->up || !io_timer_is_set(&b->probe))
                drop(p);
            else if (p->departed_us == 0)
                p->departed_us = io_now_us(b->io);
            continue;
        }
        p->known = false;
        p->departed_us = 0;
        ensure_link(p); /* connect now, so that the first message need not wait */
    }
}

void bus_publish(struct bus *b, struct slice channel, struct slice message) {
    const struct slice words[] = {SLICE("CLUSTER"), SLICE("DELIVER"), channel, message};
    LIST_FOR(at, next, &b->peers) {
        struct peer *p = LIST_OWNER(at, struct peer, at);
        ensure_link(p);
        b->dropped += p->waiting.len > WAITING_MAX;
        if (p->link == NULL || p->waiting.len > WAITING_MAX) continue;
        aof_put_command(&p->waiting, words, 4);
        p->waiting_count++;
        b->sent++;
        send_more(p);
    }
}

size_t bus_link_count(const struct bus *b) {
    size_t count = 0;
    for (const struct link *at = b->peers.next; b->io && at != &b->peers; at = at->next)
        count += LIST_OWNER(at, struct peer, at)->up;
    return count;
}

size_t bus_bytes(const struct bus *b) {
    size_t bytes = 0;
    for (const struct link *at = b->peers.next; b->io && at != &b->peers; at = at->next)
        bytes += sizeof(struct peer) + LIST_OWNER(at, struct peer, at)->waiting.cap;
    return bytes;
}

bool bus_stop(struct bus *b) {
    if (b->io) io_timer_cancel(b->io, &b->probe);
    LIST_FOR(at, next, &b->peers) {
        drop(LIST_OWNER(at, struct peer, at));
    }
    return list_empty(&b->links);
}
