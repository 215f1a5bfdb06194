/* See proxies.h.
 *
 * A missing health check proves nothing, because its interval is the proxy's option. So the server asks the
 * proxy for a PING, and only a missing answer counts. The time for the answer is counted in runs of a timer
 * (`looks`), so a stall of this server does not use it up. */
#include "server/net/proxies.h"
#include "common/base/mem.h"
#include "common/protocol/verbs.h"
#include "server/keyspace/request/waiting.h"
#include "server/net/net_int.h"
#include "server/pubsub/pubsub.h"

#define OVERDUE_US     1500000 /* health checks come once a second by default */
#define LOOK_US        250000
#define LOOK_THAT_ASKS 1
#define LOOK_THAT_ENDS 4
#define ID_BYTES_MAX   32

struct proxy {
    struct net *net;
    struct link members; /* of struct client_identity */
    struct io_timer timer;
    unsigned looks;       /* runs of `timer` since the health check became overdue */
    size_t transit_bytes; /* at the latest run of `timer` */
    bool has_id, is_silent;
    size_t name_len;
    char name[1 + ID_BYTES_MAX];
};

#define MEMBER_EACH(m, p) LIST_EACH(struct client_identity, m, &(p)->members, in_proxy)

static struct proxy *proxy_of(const struct client *c) {
    return c->identity ? c->identity->proxy : NULL;
}

static void look_in(struct proxy *p, int64_t delay_us) {
    io_timer_set(p->net->io, &p->timer, io_now_us(p->net->io) + delay_us);
}

static const char *address_of(const struct proxy *p, char *out) {
    return client_addr(LIST_OWNER(p->members.next, struct client_identity, in_proxy)->client, true, out);
}

/* --- silent, and heard again --- */

static void set_silent(struct proxy *p, bool is_silent) {
    p->is_silent = is_silent;
    p->net->proxies.silent_count += is_silent ? 1 : (size_t)-1;
    MEMBER_EACH(m, p) pubsub_set_silent(p->net->parts.pubsub, &m->client->session, is_silent);
}

static void fall_silent(struct proxy *p) {
    char address[IO_ADDR_TEXT_MAX];
    set_silent(p, true);
    log_warning(p->net->log,
                "The proxy at %s does not answer. Until it does, its blocked clients get no elements and its "
                "subscribers are not counted",
                address_of(p, address));
    if (p->net->conf.proxy_timeout_s) look_in(p, (int64_t)p->net->conf.proxy_timeout_s * 1000000);
}

static void hear(struct proxy *p) {
    char address[IO_ADDR_TEXT_MAX];
    look_in(p, OVERDUE_US);
    if (p->looks == 0) return;
    p->looks = 0;
    MEMBER_EACH(m, p) m->client->state &= ~(uint32_t)CLIENT_IS_OVERDUE;
    if (!p->is_silent) return;
    MEMBER_EACH(m, p) m->has_health_checks &= p->has_id;
    set_silent(p, false);
    waiting_retry_skipped(p->net->keyspace);
    log_notice(p->net->log, "The proxy at %s answers again", address_of(p, address));
}

/* The proxy may have abandoned these connections unnoticed, and each blocked pop would take an element once
 * the proxy is heard again. A proxy that still needs the commands repeats them, so no client notices. */
static void close_blocked(struct proxy *p) {
    MEMBER_EACH(m, p) {
        const struct session *s = &m->client->session;
        if (s->flags & SESSION_NUMBERED && s->wait && s->wait->kind == WAIT_FOR_KEY)
            client_close_soon(m->client, "Closing a blocked connection of a silent proxy");
    }
}

/* --- asking for a PING --- */

static void ask(struct client *c) {
    if (c->session.flags & SESSION_HALTED) return; /* the proxy owes VERB_RESUME */
    resp_raw(&c->session.reply, PUSH_PING, strlen(PUSH_PING));
    client_output_ready(c);
}

/* A proxy sends no health check while its last one is unanswered, and the PING that it is asked for would
 * wait too. */
static bool waits_for_server(const struct client *c) {
    return c->session.wait || c->marks || list_linked(&c->input);
}

static void look(struct io_timer *timer) {
    struct proxy *p = LIST_OWNER(timer, struct proxy, timer);
    if (p->is_silent) {
        close_blocked(p);
        return;
    }
    bool is_watched = false, is_excused = false;
    size_t transit_bytes = 0;
    MEMBER_EACH(m, p) {
        if (!m->has_health_checks) continue;
        is_watched = true;
        is_excused |= waits_for_server(m->client);
        transit_bytes += client_output_bytes(m->client) + io_stream_recv_into_left(&m->client->stream);
    }
    is_excused |= p->looks && transit_bytes < p->transit_bytes; /* a large value is on its way */
    p->transit_bytes = transit_bytes;
    if (!is_watched || is_excused) {
        hear(p);
        if (!is_watched) io_timer_cancel(p->net->io, timer);
        return;
    }
    MEMBER_EACH(m, p) {
        m->client->state |= CLIENT_IS_OVERDUE;
        if (p->looks == LOOK_THAT_ASKS && m->has_health_checks && p->has_id) ask(m->client);
    }
    if (p->looks++ == LOOK_THAT_ENDS)
        fall_silent(p);
    else
        look_in(p, LOOK_US);
}

/* --- what connections do --- */

void proxies_note_input(struct client *c) {
    hear(proxy_of(c));
}

/* A proxy of release 0.6.0 cannot be asked. So it is watched only if it has receipts, and only while its
 * health checks have proved to be so frequent that none is overdue. */
void proxies_note_ping(struct client *c) {
    struct client_identity *m = c->identity;
    struct proxy *p = proxy_of(c);
    if (p == NULL) return;
    int64_t now_us = io_now_us(p->net->io);
    bool is_frequent = m->pinged_us && now_us - m->pinged_us < OVERDUE_US;
    m->pinged_us = now_us;
    m->has_health_checks |= p->has_id || (is_frequent && c->session.flags & SESSION_NUMBERED);
    if (m->has_health_checks && !p->is_silent) hear(p);
}

/* A new connection from a silent address may be that of a restarted machine. */
void proxies_join(struct client *c, struct slice id) {
    struct client_identity *m = client_identity_of(c);
    if (m->proxy || id.len > ID_BYTES_MAX) return;
    struct proxy named = {.net = c->net, .has_id = id.len != 0, .name = {id.len != 0}};
    if (!named.has_id) id = (struct slice){(const char *)c->peer.ip, sizeof(c->peer.ip)};
    memcpy(named.name + 1, id.ptr, id.len);
    struct slice name = {named.name, named.name_len = 1 + id.len};
    struct proxy *p = map_get(&c->net->proxies.by_name, name);
    if (p == NULL) {
        *(p = mem_alloc(sizeof(*p))) = named;
        list_init(&p->members);
        io_timer_init(&p->timer, look);
        map_put(&c->net->proxies.by_name, name, p);
    }
    if (p->is_silent && !p->has_id) close_blocked(p);
    if (p->looks) hear(p);
    m->client = c;
    m->proxy = p;
    list_append(&p->members, &m->in_proxy);
}

void proxies_leave(struct client *c) {
    struct proxy *p = proxy_of(c);
    if (p == NULL) return;
    c->state &= ~(uint32_t)CLIENT_IS_OVERDUE;
    pubsub_set_silent(c->net->parts.pubsub, &c->session, false);
    list_remove(&c->identity->in_proxy);
    c->identity->proxy = NULL;
    if (!list_empty(&p->members)) return;
    c->net->proxies.silent_count -= p->is_silent;
    io_timer_cancel(c->net->io, &p->timer);
    map_remove(&c->net->proxies.by_name, (struct slice){p->name, p->name_len});
    mem_free_sized(p, sizeof(*p));
}
