/* Forwards PUBLISH to the other cluster members (see bus.h). Each member has one outgoing link, opened when
 * the member appears in a small slot map, or else by the first message. After a failure the next message
 * reopens it. When tls-cluster changes, a link is replaced as soon as all its messages are answered, so that
 * none is lost. */
#include "server/cluster/bus.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/base/split.h"
#include "common/failover/failure_report.h"
#include <string.h>

#define WAITING_MAX    ((size_t)16 << 20) /* bytes queued for a slow peer; further messages are dropped */
#define RETRY_US       100000
#define PROBE_US       1000000
#define DEPARTED_US    2000000
#define IDLE_US        60000000 /* without a message, after which a large cluster's links are closed */
#define UNREPORTED_MAX 10       /* probe periods that a large cluster waits for a sentinel's first report */
#define ADDRESS_MAX    (SLOT_MAP_HOST_MAX + 1 + NUM_INT64_CHARS_MAX)
#define UNANSWERED_MAX 3 /* probes in a row, after which a peer counts as disconnected */

struct peer {
    struct link at;           /* in bus.peers */
    struct bus *bus;          /* borrowed */
    struct resp_client *link; /* owned; NULL: none */
    char host[SLOT_MAP_HOST_MAX + 1];
    uint16_t port;
    bool known;             /* mark used by bus_follow: the new map lists it */
    bool is_next;           /* it follows this server in the map */
    bool up;                /* it has replied on this link */
    int64_t failed_us;      /* when the last connection attempt failed; 0: it did not */
    int64_t message_us;     /* when a message for it was last published; 0: never */
    int64_t departed_us;    /* since when the map does not list it; 0: it does */
    unsigned silent_probes; /* probe periods since its last reply */
    enum bus_health health;
    struct resp_writer waiting;       /* commands queued while the link is still sending */
    size_t waiting_count, unanswered; /* commands in `waiting`; commands that were given to the link */
};

/* --- the link --- */

static void send_more(struct peer *p);

static void on_reply(void *owner, struct slice reply) {
    struct peer *p = owner;
    struct bus *b = p->bus;
    struct slice text = slice_take_until(&reply, '\r');
    p->up = true;
    if (p->unanswered && --p->unanswered == 0) send_more(p);
    bool unavailable =
        slice_eq(text, SLICE(":-1")) || resp_is_error(text, ERROR_BUSY) || resp_is_error(text, ERROR_LOADING);
    p->silent_probes = 0;
    p->health = unavailable ? BUS_UNAVAILABLE : BUS_ONLINE;
    if (unavailable || text.len == 0 || text.ptr[0] != '-' || b->logged_error) return;
    b->logged_error = true; /* every message would get the same error */
    log_warning(b->log,
                "Cluster member %s:%d rejects pub/sub messages from this server: %.*s. Members log in to "
                "each other with masterauth",
                p->host, p->port, slice_shown(text), text.ptr);
}

static void open_link(struct peer *p);

static void send_more(struct peer *p) {
    if (p->link && (p->link->tls != NULL) != p->bus->tls->conf.cluster) {
        if (p->unanswered) return;
        resp_client_destroy(&p->link, &p->bus->closing);
        open_link(p);
    }
    if (p->link == NULL || p->waiting_count == 0 || resp_client_is_sending(p->link)) return;
    p->unanswered += p->waiting_count;
    p->waiting_count = 0;
    resp_client_send_written(p->link, &p->waiting);
}

static void on_progress(void *owner) {
    send_more(owner);
}

static void lose_link(struct peer *p) {
    resp_client_destroy(&p->link, &p->bus->closing);
    p->failed_us = p->up ? 0 : io_now_us(p->bus->io);
    p->up = false;
    if (p->failed_us) p->health = BUS_DISCONNECTED;
    p->waiting_count = 0;
    resp_writer_deinit(&p->waiting);
}

static void on_down(void *owner, const char *why, int error) {
    lose_link(owner);
}

static void open_link(struct peer *p) {
    static const struct resp_client_ops ops = {
        .up = on_progress, .down = on_down, .push = on_reply, .progress = on_progress};
    struct bus *b = p->bus;
    p->up = false;
    p->link = resp_client_create(b->io, b->pool, &ops, p);
    resp_client_open(p->link, p->host, p->port, true, NULL, tls_to_cluster(b->tls));
    if (p->link == NULL) return;
    resp_client_expect_pushes(p->link);
    p->unanswered = resp_client_log_in_with(p->link, b->credentials, b->owner) ? 2 : 1;
    resp_client_send(p->link, NULL, NULL, "CLUSTER", "DELIVER", NULL);
    b->sent++;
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

/* Avoids snprintf, because each CLUSTER INFO looks up every member. */
static struct slice address_of(const char *host, uint16_t port, char out[ADDRESS_MAX]) {
    size_t len = strnlen(host, SLOT_MAP_HOST_MAX);
    memcpy(out, host, len);
    out[len++] = ':';
    return (struct slice){out, len + num_format_uint64(out + len, port)};
}

static void drop(struct peer *p) {
    char address[ADDRESS_MAX];
    map_remove(&p->bus->addresses, address_of(p->host, p->port, address));
    if (p->link) resp_client_destroy(&p->link, &p->bus->closing);
    list_remove(&p->at);
    resp_writer_deinit(&p->waiting);
    mem_free_sized(p, sizeof(*p));
}

static struct peer *find_peer(const struct bus *b, const struct slot_map_member *m) {
    char address[ADDRESS_MAX];
    return map_get(&b->addresses, address_of(m->host, m->port, address));
}

static struct peer *find_or_add(struct bus *b, const struct slot_map_member *m) {
    struct peer *p = find_peer(b, m);
    if (p) return p;
    p = mem_zalloc(sizeof(*p));
    p->bus = b;
    resp_writer_init(&p->waiting, b->pool);
    p->port = m->port;
    memcpy(p->host, m->host, sizeof(p->host));
    list_append(&b->peers, &p->at);
    char address[ADDRESS_MAX];
    map_put(&b->addresses, address_of(p->host, p->port, address), p);
    return p;
}

/* --- probing --- */

static bool probes_all(const struct bus *b) {
    return !b->is_large || (!b->has_report && b->unreported > UNREPORTED_MAX);
}

/* One link always stays: proxies take a server that has sent nothing for one that forwards nothing. */
static bool keeps_link(const struct peer *p) {
    return p->is_next || probes_all(p->bus);
}

/* A silent link is replaced, because the peer's host may have dropped it without notice. */
static void probe(struct peer *p) {
    if (++p->silent_probes > UNANSWERED_MAX) p->health = BUS_DISCONNECTED;
    if (p->link && p->silent_probes % (4 * UNANSWERED_MAX) == 0) lose_link(p);
    if (p->link == NULL) {
        ensure_link(p); /* its handshake is a probe */
    } else if (p->unanswered == 0) {
        resp_bulk_array(&p->waiting, (struct slice[]){SLICE("CLUSTER"), SLICE("DELIVER")}, 2);
        p->waiting_count++;
        p->bus->sent++;
        send_more(p);
    }
}

static void on_probe(struct io_timer *timer) {
    struct bus *b = LIST_OWNER(timer, struct bus, probe);
    /* The loop turns at each whole second anyway. A probe still gets most of a period for its reply. */
    int64_t due_us = io_now_us(b->io) + PROBE_US * 3 / 2;
    io_timer_set(b->io, timer, due_us - due_us % PROBE_US);
    b->unreported += b->is_large && b->unreported <= UNREPORTED_MAX;
    LIST_EACH(struct peer, p, &b->peers, at) {
        bool is_idle = p->message_us == 0 || io_now_us(b->io) - p->message_us > IDLE_US;
        if (p->departed_us && io_now_us(b->io) - p->departed_us > DEPARTED_US)
            drop(p);
        else if (keeps_link(p) || (p->link && p->unanswered && !is_idle))
            probe(p);
        else if (p->link && is_idle)
            lose_link(p);
    }
}

void bus_start_probing(struct bus *b) {
    if (b->io && !io_timer_is_set(&b->probe)) io_timer_set(b->io, &b->probe, io_now_us(b->io) + PROBE_US);
}

static void note_failures(struct bus *b, struct slice list, enum bus_health health) {
    static_assert(BUS_ONLINE == 0, "a member that is not listed is online");
    while (list.len)
        map_put(&b->failures, slice_take_until(&list, ' '), (void *)(uintptr_t)health);
}

void bus_take_report(struct bus *b, struct slice down, struct slice unavailable) {
    b->has_report = true;
    map_deinit(&b->failures);
    map_init(&b->failures, 1);
    note_failures(b, down, BUS_DISCONNECTED);
    note_failures(b, unavailable, BUS_UNAVAILABLE);
}

enum bus_health bus_health_of(const struct bus *b, const struct slot_map_member *m) {
    char address[ADDRESS_MAX];
    if (!probes_all(b))
        return (enum bus_health)(uintptr_t)map_get(&b->failures, address_of(m->host, m->port, address));
    const struct peer *p = io_timer_is_set(&b->probe) ? find_peer(b, m) : NULL;
    return p ? p->health : BUS_ONLINE;
}

/* --- the bus --- */

void bus_init(struct bus *b) {
    io_timer_init(&b->probe, on_probe);
    list_init(&b->peers);
    list_init(&b->closing);
    map_init(&b->addresses, 1); /* a fixed seed is safe: only operators choose addresses */
    map_init(&b->failures, 1);
}

void bus_deinit(struct bus *b) {
    map_deinit(&b->addresses);
    map_deinit(&b->failures);
}

void bus_follow(struct bus *b, const struct slot_map *map, int self) {
    if (b->io == NULL) return;
    b->tls->cluster_changed = on_tls_changed;
    b->tls->cluster_owner = b;
    b->is_large = map->member_count > SMALL_CLUSTER_MEMBERS_MAX;
    for (unsigned i = 0; i < map->member_count; i++) {
        if ((int)i == self) continue;
        struct peer *p = find_or_add(b, &map->members[i]);
        p->known = true;
        p->is_next = i == (unsigned)(self + 1) % map->member_count;
    }
    LIST_FOR(at, next, &b->peers) {
        struct peer *p = LIST_OWNER(at, struct peer, at);
        if (!p->known) {
            /* Proxies still listen for a moment at a group that has just given up its last slot. */
            if ((!p->up && probes_all(b)) || !io_timer_is_set(&b->probe))
                drop(p);
            else if (p->departed_us == 0)
                p->departed_us = io_now_us(b->io);
            continue;
        }
        p->known = false;
        p->departed_us = 0;
        if (keeps_link(p)) ensure_link(p); /* connect now, so that the first message need not wait */
    }
}

uint64_t bus_publish(struct bus *b, const struct slice *words, int count) {
    LIST_EACH(struct peer, p, &b->peers, at) {
        ensure_link(p);
        p->message_us = io_now_us(b->io);
        bool is_full = resp_writer_bytes(&p->waiting) > WAITING_MAX;
        b->dropped += is_full;
        if (p->link == NULL || is_full) continue;
        resp_array(&p->waiting, 2 + (size_t)count);
        resp_bulk_cstr(&p->waiting, "CLUSTER");
        resp_bulk_cstr(&p->waiting, "DELIVER");
        for (int i = 0; i < count; i++)
            resp_bulk_slice(&p->waiting, words[i]);
        p->waiting_count++;
        b->sent++;
        send_more(p);
    }
    return ++b->published;
}

/* Every message goes to every peer, so the unanswered ones are the latest. */
bool bus_awaits(const struct bus *b, const struct slot_map_member *m, uint64_t number) {
    const struct peer *p = find_peer(b, m);
    return p && p->link && p->silent_probes < 2 && p->unanswered + p->waiting_count > b->published - number;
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
        bytes += sizeof(struct peer) + LIST_OWNER(at, struct peer, at)->waiting.chunk_bytes;
    return bytes;
}

bool bus_stop(struct bus *b) {
    if (b->io) io_timer_cancel(b->io, &b->probe);
    LIST_FOR(at, next, &b->peers) {
        drop(LIST_OWNER(at, struct peer, at));
    }
    return list_empty(&b->closing);
}
