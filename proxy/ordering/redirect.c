/* Handles MOVED, ASK, READONLY and lost connections for clients' requests. The probe (probe.h) is resent
 * at once for the first few redirects, then with backoff (retry.c). A request that has to wait is parked
 * with a copy of its bytes. Requests on private connections take no part in probing: their client has
 * nothing queued behind them, and they may block forever. */
#include "proxy/ordering/redirect.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/commands/across.h"
#include "proxy/clients/private.h"
#include "proxy/clients/routing/reads.h"
#include "proxy/ordering/blocked.h"
#include "proxy/ordering/detour.h"
#include "proxy/ordering/outage.h"
#include "proxy/ordering/probe.h"
#include "proxy/ordering/recovery.h"
#include "proxy/servers/cursors.h"
#include "proxy/servers/tracking/tracking_conns.h"
#include <stdio.h>
#include <sys/param.h>

#define HOPS_MAX    5        /* redirects that are followed without a pause */
#define REPLACED_US 3000000  /* how much later than the proxy a server may learn of a failover */
#define SETTLED_US  10000000 /* a resent command that blocks this long has outlasted the failover */
#define BLOCKED_US  100000   /* a blocking command that took this long has waited at its rightful server */

/* A request that waits to be resent. It is in no backend's queue, but keeps REQUEST_SENT so that it is not
 * freed. */
struct parked {
    struct retry retry;
    struct request *request;
    uint16_t slot;
    int db;
    uint64_t conns_id;
    unsigned tries; /* attempts to reach a primary */
    uint8_t proto;
    bool is_private, is_locked;
    bool waits;                     /* waits for a failover, not for the slot's new owner */
    int64_t timeout_at_us;          /* see blocked_timeout_at_us; 0: the command does not block */
    struct credentials *as;         /* refcounted; the user that its connection logs in as */
    char at[TOPOLOGY_TEXT_MAX + 1]; /* its destination; "": the slot's owner */
    struct buf text;
};

static struct clients *clients_of(const struct thread *t) {
    return t->members[CREW_CLIENTS];
}

/* --- parsing redirects --- */

/* Extracts the slot and the address from "-MOVED 3999 127.0.0.1:6381\r\n". */
static bool parse(struct slice line, uint16_t *slot, struct slice *address) {
    const char *space = memchr(line.ptr, ' ', line.len);
    if (space == NULL || line.len < 4) return false;
    const char *end = line.ptr + line.len - 2, *second = memchr(space + 1, ' ', (size_t)(end - space - 1));
    int64_t number;
    if (second == NULL || !num_parse_int64(space + 1, (size_t)(second - space - 1), &number)) return false;
    if (number < 0 || number >= SLOTS_COUNT) return false;
    *slot = (uint16_t)number;
    *address = (struct slice){second + 1, (size_t)(end - second - 1)};
    return true;
}

/* A server that has yet to learn of a failover still names the former primary, which may be silent. */
static void skip_replaced_primary(struct thread *t, char at[TOPOLOGY_TEXT_MAX + 1]) {
    const struct upstream *u = t->conf->sentinels ? servers_at(t->members[CREW_SERVERS], at) : NULL;
    if (u && u->primary && u->demoted_us && !u->identity.stepped_down &&
        io_now_us(t->io) - u->demoted_us < REPLACED_US)
        memcpy(at, u->primary->at, TOPOLOGY_TEXT_MAX + 1);
}

/* Writes "host:port" to `at`. A missing or unknown ("?") host means the host of the server that replied. */
bool redirect_read(const struct backend *b, const struct buf *reply, uint16_t *slot,
                   char at[TOPOLOGY_TEXT_MAX + 1]) {
    struct slice address;
    if (!resp_is_error(buf_slice(reply), ERROR_MOVED) && !resp_is_error(buf_slice(reply), ERROR_ASK))
        return false;
    if (!parse(buf_slice(reply), slot, &address) || address.len == 0 || address.len > TOPOLOGY_TEXT_MAX)
        return false;
    bool unknown = address.ptr[0] == '?';
    if (!unknown && address.ptr[0] != ':') {
        snprintf(at, TOPOLOGY_TEXT_MAX + 1, "%.*s", (int)address.len, address.ptr);
        skip_replaced_primary(b->upstream->thread, at);
        return true;
    }
    const char *port = strrchr(b->upstream->at, ':');
    int host = port ? (int)(port - b->upstream->at) : 0;
    return snprintf(at, TOPOLOGY_TEXT_MAX + 1, "%.*s%.*s", host, b->upstream->at,
                    (int)(address.len - unknown), address.ptr + unknown) <= TOPOLOGY_TEXT_MAX;
}

bool redirect_explain_crossslot(const struct servers *s, struct buf *reply) {
    if (!resp_is_error(buf_slice(reply), ERROR_CROSSSLOT)) return false;
    bool needs_one_slot = resp_is_error(buf_slice(reply), ERROR_SEVERAL_SLOTS);
    buf_clear(reply);
    buf_printf(reply, "-%s\r\n",
               needs_one_slot
                   ? "CROSSSLOT Keys in request don't hash to the same slot, which this shard's server "
                     "requires. Give them a common {tag}, or upgrade it to the proxy's release of Torc"
                   : s->router.kind->apart);
    return true;
}

/* --- resending --- */

static void give_up(struct thread *t, struct request *r, uint16_t slot) {
    request_fail(t, r, "TRYAGAIN slot %d has had no owner for %lld ms: its servers point at each other", slot,
                 (long long)((io_now_us(t->io) - r->moved_us) / 1000));
}

static void fail_down(struct thread *t, struct request *r, uint16_t slot, const struct upstream *to) {
    char text[UPSTREAM_REFUSAL_MAX];
    if (to && !to->busy_conn)
        request_fail(t, r, "CLUSTERDOWN slot %d is at %s, which is down: %s", slot, to->at, to->down_why);
    else
        request_fail(t, r, "%s", upstream_refusal(to, text));
}

/* Whether `r` may be a slow command, and is its client's only request. Such a request is never the probe,
 * because other clients would wait for it. The proxy learns the new owner from the sentinels' record
 * anyway. */
static bool travels_apart(const struct request *r, uint64_t conns_id) {
    const struct client *c = r->client;
    if (c == NULL || c->first != r || r->next || c->overdue || !conns_are_side(conns_id)) return false;
    return (r->flags & (REQUEST_RUNS_ALONE | REQUEST_PROBES | REQUEST_NAMED)) == REQUEST_RUNS_ALONE &&
           r->spec && !(r->spec->flags & COMMAND_FAST) &&
           r->spec->acl & (ACL_SET | ACL_SORTEDSET | ACL_BITMAP | ACL_HYPERLOGLOG) &&
           topology_is_deployment(c->servers->map);
}

/* Returns the connection for the resend, or NULL if the server is down or a private request's client has
 * left. */
static struct backend *next_backend(const struct request *r, struct upstream *to, bool is_private, int db,
                                    uint8_t proto, uint64_t conns_id, struct credentials *as) {
    if (r->redirects && travels_apart(r, conns_id)) conns_id = conns_apart(conns_id, r->place);
    if (!is_private) return backend_for_client(to, db, proto, conns_id, as);
    return r->client ? private_follow(r->client, to) : NULL;
}

static void resend_aside(struct thread *t, struct retry *retry);
static void await_primary(struct thread *t, struct parked *p);

static struct parked *parked_new(struct request *r, int db, uint8_t proto, uint64_t conns_id,
                                 struct credentials *as) {
    struct parked *p = mem_alloc(sizeof(*p));
    *p = (struct parked){{.serial = r->serial}, r, (uint16_t)r->place, db, conns_id, .proto = proto};
    p->as = credentials_hold(as);
    r->flags |= REQUEST_SENT;
    return p;
}

static void parked_free(struct parked *p) {
    buf_deinit(&p->text);
    credentials_return(&p->as);
    mem_free_sized(p, sizeof(*p));
}

/* Closes a client that has disconnected while its blocking command was parked. A parked command does not
 * count as blocked, so the disconnect itself has not closed the client. */
static void close_if_departed(const struct parked *p) {
    struct client *c = p->request->client;
    if (p->is_private && p->waits && c && client_has_left(c)) client_close(c, false);
}

static void stop_probing(struct thread *t, struct request *r) {
    if (r->flags & REQUEST_PROBES) probe_end(clients_of(t), r->place, r->serial, false);
    r->flags &= (uint16_t)~(REQUEST_PROBES | REQUEST_LEARNS_OWNER);
}

/* Resends a parked request, or fails it. A probe whose client has left is failed too, which resumes the
 * requests that wait for it. */
static void resend(struct thread *t, struct retry *retry) {
    struct parked *p = LIST_OWNER(retry, struct parked, retry);
    struct servers *s = t->members[CREW_SERVERS];
    struct request *r = p->request;
    must(r->flags & REQUEST_SENT);
    if (!p->is_private && detour_applies(request_whole(r), p->conns_id)) {
        detour_wait(r, retry, resend_aside);
        if (p->waits) stop_probing(t, r);
        return;
    }
    close_if_departed(p);
    uint32_t place = s->map->is_pool ? r->place : p->slot; /* a position on a ring is wider than a slot */
    struct upstream *owner = servers_owner(s, place), *to = NULL;
    struct request *whole = r->whole ? r->whole : r;
    enum outage_cause cause = p->waits && r->done ? OUTAGE_UNAVAILABLE : OUTAGE_REDIRECTED;
    enum outage_verdict verdict = outage_judge(t, &(struct outage_case){.whole = whole,
                                                                        buf_slice(&p->text),
                                                                        owner,
                                                                        &r->moved_us,
                                                                        cause,
                                                                        .blocks = p->timeout_at_us != 0});
    if (verdict == OUTAGE_EXTENDS || verdict == OUTAGE_DEFERS) stop_probing(t, r);
    if (verdict == OUTAGE_DEFERS) {
        detour_wait(whole, retry, resend_aside);
        return;
    }
    bool late = verdict == OUTAGE_FAILS;
    if (r->done && !late) to = p->at[0] ? servers_at(s, p->at) : owner;
    bool times_out = r->client && p->timeout_at_us && io_now_us(t->io) >= p->timeout_at_us &&
                     (upstream_is_unavailable(to) || p->is_locked);
    struct backend *b =
        to && !times_out ? next_backend(r, to, p->is_private, p->db, p->proto, p->conns_id, p->as) : NULL;
    bool is_wanted = !p->is_private || r->client;
    if (b == NULL && to && !times_out && is_wanted && !to->busy_conn &&
        (p->waits || upstream_awaits_role(to))) {
        p->tries++;
        if (p->is_private || p->at[0] || probe_is(clients_of(t), r->place, r->serial))
            retry_after(t, retry, p->tries - 1, resend);
        else
            await_primary(t, p); /* its probe has given up, and without one a later request could pass it */
        return;
    }
    if (b) {
        request_set_state(r, REQUEST_AWAITS_REPLY);
        if (p->timeout_at_us) blocked_limit_text(t, r->spec, &p->text, p->timeout_at_us);
        backend_send(b, r, p->text.ptr, p->text.len);
    } else {
        if (times_out)
            blocked_time_out(t, r);
        else if (late && !p->waits && !t->closing)
            give_up(t, r, p->slot);
        else
            fail_down(t, r, p->slot, late && !t->closing ? owner : to);
        request_let_go(t, r);
    }
    parked_free(p);
}

/* The bytes to resend. A blocking command goes on waiting where it stopped. */
static void read_for_resend(struct backend *b, const struct request *r, struct buf *text) {
    if (backend_blocks(b, r))
        blocked_resume_text(b, r, text);
    else
        backend_read_back(b, r, text);
}

/* Takes a request off `b` for a later resend. If `at` is NULL it will go to the slot's owner at that time. */
static struct retry *park(struct backend *b, struct request *r, uint16_t slot, const char *at) {
    struct parked *p = parked_new(r, b->db, b->proto, b->conns_id, b->credentials);
    p->slot = slot;
    p->is_private = backend_is_private(b);
    p->is_locked = request_has_error(r, ERROR_LOCKED);
    if (at) memcpy(p->at, at, strlen(at));
    read_for_resend(b, r, &p->text);
    if (backend_blocks(b, r))
        p->timeout_at_us = blocked_timeout_at_us(b->upstream->thread, r->spec, buf_slice(&p->text));
    buf_clear(&r->reply);
    detour_begin_if_spanning(request_whole(r));
    return &p->retry;
}

/* --- probing --- */

void redirect_probe_done(struct thread *t, struct request *r) {
    struct clients *c = clients_of(t);
    bool is_error = r->reply.len && r->reply.ptr[0] == '-';
    if (r->flags & REQUEST_PROBES)
        probe_end(c, r->place, r->serial, !is_error);
    else if (!is_error && r->client && r->client->own && !t->closing)
        probe_report_owner(c, r->place, r->client->own->upstream->at);
}

/* Returns true if `r` was parked behind an older probe. Otherwise a MOVED makes `r` the probe. */
static bool wait_for_probe(struct backend *b, struct request *r, uint16_t slot, const char *at, bool moved) {
    struct clients *c = clients_of(b->upstream->thread);
    if (r->place == REQUEST_NO_PLACE || travels_apart(r, b->conns_id)) return false;
    bool is_about_place = slot == r->place; /* otherwise the server has other pins than the proxy */
    if (backend_is_private(b)) {
        if (moved)
            r->flags = is_about_place ? r->flags | REQUEST_LEARNS_OWNER : r->flags & ~REQUEST_LEARNS_OWNER;
        return false;
    }
    if (probe_is_older(c, r->place, r->serial)) {
        probe_wait(c, r->place, park(b, r, slot, NULL), resend);
        return true;
    }
    if (!moved) return false; /* ASK redirects one request; the slot keeps its owner */
    r->flags |= REQUEST_PROBES;
    probe_begin(c, r->place, r->serial, is_about_place ? at : "");
    return false;
}

/* --- requests whose keys were parted by a move or a pin --- */

/* A primary coordinates a command whose linked key is elsewhere, but tries only briefly. */
static bool lacks_linked_key(const struct request *r) {
    return r->spec && command_follows_links(r->spec) && request_whole(r)->flags & REQUEST_RUNS_ALONE &&
           request_has_error(r, ERROR_CLUSTERDOWN);
}

/* NOTLOCAL is about a key that the request does not name. If the proxy saw one slot and the server sees
 * several, the server has other pins. */
static bool has_parted(const struct request *r) {
    const struct client *c = request_whole(r)->client;
    return c && topology_is_deployment(c->servers->map) &&
           (request_has_error(r, ERROR_SEVERAL_SHARDS) || request_has_error(r, ERROR_NOTLOCAL) ||
            lacks_linked_key(r) ||
            (!r->spans && r->place != REQUEST_NO_PLACE && request_has_error(r, ERROR_SEVERAL_SLOTS)));
}

/* `r` is its client's only request in flight, so another route cannot change the order. */
static void go_across(struct backend *b, struct request *r) {
    struct client *c = request_whole(r)->client;
    struct buf text = {0};
    bool blocks = backend_blocks(b, r);
    read_for_resend(b, r, &text);
    stop_probing(c->thread, r);
    r->flags &= (uint16_t)~REQUEST_SENT;
    r->flags |= REQUEST_PARTS;
    buf_clear(&r->reply);
    if (blocks) private_idle(c);
    (blocks ? c->clients->hooks->block_across : c->clients->hooks->run_across)(r, buf_slice(&text));
    buf_deinit(&text);
}

/* --- redirects --- */

static bool waits_for_primary(struct backend *b, struct request *r);
static bool take_failed(struct backend *b, struct request *r, bool is_repeatable);

/* Returns true if `r`, which was refused without a halt, was parked because its order needs a detour. */
static bool joins_detour(struct backend *b, struct request *r) {
    detour_begin_if_spanning(request_whole(r));
    if (r->place == REQUEST_NO_PLACE || !detour_applies(request_whole(r), b->conns_id)) return false;
    redirect_detour(b, r);
    return true;
}

/* Whether the record that gives every slot an owner has reached the proxy before the server that replied. */
static bool lacks_record(const struct servers *s, const struct buf *reply) {
    return (resp_is_error(buf_slice(reply), ERROR_SLOT_UNSERVED) ||
            resp_is_error(buf_slice(reply), ERROR_SLOTS_UNCOVERED)) &&
           topology_slots_owned(s->map) == SLOTS_COUNT;
}

/* A request that waits for a lock is never the probe, because the other keys of its slot are free. */
static bool waits_for_lock(struct backend *b, struct request *r) {
    struct thread *t = b->upstream->thread;
    if (!b->understands[VERB_SENDER]) return false; /* without a halt, later requests may have run */
    if (backend_is_private(b))
        return t->conf->set_timeout_ms == 0 && !t->closing && backend_blocks(b, r) && waits_for_primary(b, r);
    struct buf text = {0};
    backend_read_back(b, r, &text);
    bool waits = r->place != REQUEST_NO_PLACE && outage_waits_for_lock(r, buf_slice(&text));
    buf_deinit(&text);
    if (!waits) return false;
    stop_probing(t, r);
    struct retry *parked = park(b, r, (uint16_t)r->place, NULL);
    LIST_OWNER(parked, struct parked, retry)->waits = true;
    outage_await_lock(r->whole ? r->whole : r, parked, resend_aside);
    return true;
}

bool redirect_refused(struct backend *b, struct request *r) {
    struct thread *t = b->upstream->thread;
    struct servers *s = t->members[CREW_SERVERS];
    char at[TOPOLOGY_TEXT_MAX + 1];
    uint16_t slot;
    outage_excuse_hold(t, r, &r->moved_us);
    if (backend_blocks(b, r) && io_now_us(t->io) - r->sent_us > BLOCKED_US) {
        r->moved_us = 0; /* earlier redirects belong to an earlier change */
        r->redirects = 0;
        /* Resend the command as a new request: the receipts of the slot's next owner may not reach back far
         * enough to prove that the first attempt has not run. */
        if (io_now_us(t->io) - r->sent_us > SETTLED_US && request_has_error(r, ERROR_MOVED))
            request_forget_name(r);
    }
    if (backend_refused_as_replica(b, r) || lacks_record(s, &r->reply) ||
        request_has_error(r, ERROR_UNCONFIRMED))
        return take_failed(b, r, false);
    if (request_has_error(r, ERROR_LOCKED)) return waits_for_lock(b, r);
    if (s->map->is_pool) return false; /* in a pool only the ring places keys */
    if (has_parted(r)) {
        if (backend_blocks(b, r) && r->client && r->client->first == r) r->flags |= REQUEST_RUNS_ALONE;
        if (!(request_whole(r)->flags & REQUEST_RUNS_ALONE)) detour_begin_anew(request_whole(r));
        if (joins_detour(b, r)) return true;
        if (request_whole(r)->flags & REQUEST_RUNS_ALONE) {
            go_across(b, r);
            return true;
        }
    }
    if (redirect_explain_crossslot(s, &r->reply) || !redirect_read(b, &r->reply, &slot, at)) return false;
    bool moved = request_has_error(r, ERROR_MOVED);
    struct upstream *to = servers_at(s, at);
    if (to == NULL) return false;
    /* A replica that has failed its checks was promoted. It gets another chance with the new map. */
    if (moved && to->primary && upstream_is_down(to) && redirect_may_wait(s, r->place))
        return waits_for_primary(b, r);
    /* The former primary has taken its new role sooner than its successor. */
    if (moved && upstream_is_down(to) && upstream_awaits_role(to) && waits_for_primary(b, r)) return true;
    memcpy(at, to->at, sizeof(at)); /* use the map's spelling of the address */
    t->stats.moved++;
    tracking_conns_note_redirect(s, b->conns_id);
    if (r->moved_us == 0) r->moved_us = io_now_us(t->io);
    if (r->redirects < UINT8_MAX) r->redirects++;
    struct outage_case k = {.whole = r, .since_us = &r->moved_us, .cause = OUTAGE_REDIRECTED};
    if (outage_judge(t, &k) == OUTAGE_FAILS) {
        give_up(t, r, slot);
        return false;
    }
    request_set_state(r, REQUEST_AWAITS_OWNER);
    if (joins_detour(b, r) || wait_for_probe(b, r, slot, at, moved)) return true;
    if (r->redirects > HOPS_MAX) {
        retry_after(t, park(b, r, slot, at), r->redirects - HOPS_MAX, resend);
        return true;
    }
    struct buf text = {0};
    read_for_resend(b, r, &text);
    struct backend *next =
        next_backend(r, to, backend_is_private(b), b->db, b->proto, b->conns_id, b->credentials);
    if (next) {
        if (!moved) backend_send_words(next, request_new(t, NULL, request_ignore, NULL), &SLICE("ASKING"), 1);
        buf_clear(&r->reply);
        request_set_state(r, REQUEST_AWAITS_REPLY);
        backend_send(next, r, text.ptr, text.len);
    } else {
        fail_down(t, r, slot, to);
    }
    buf_deinit(&text);
    return next != NULL;
}

/* --- waiting for a failover --- */

bool redirect_may_wait(const struct servers *s, uint32_t place) {
    uint16_t shard = place == REQUEST_NO_PLACE ? TOPOLOGY_NONE : router_owner(&s->router, place);
    return shard != TOPOLOGY_NONE && s->map->shards[shard].group;
}

/* Retries without a probe. */
static void retry_alone(struct thread *t, struct parked *p) {
    struct request *r = p->request;
    if (r->moved_us == 0) r->moved_us = io_now_us(t->io);
    if (r->redirects < UINT8_MAX) r->redirects++;
    p->waits = true;
    outage_name_shard(r, servers_owner(t->members[CREW_SERVERS], r->place));
    retry_after(t, &p->retry, r->redirects - 1u, resend);
}

/* One request retries as the probe, and the others resume when it has been answered. */
static void await_primary(struct thread *t, struct parked *p) {
    struct clients *c = clients_of(t);
    struct request *r = p->request;
    if (travels_apart(r, p->conns_id) || outage_has_extended(r)) {
        retry_alone(t, p);
        return;
    }
    if (r->moved_us == 0) r->moved_us = io_now_us(t->io);
    p->waits = true;
    const struct upstream *owner = servers_owner(c->servers, r->place);
    outage_begin_wait(r, owner);
    if (probe_is_older(c, r->place, r->serial)) {
        probe_wait(c, r->place, &p->retry, resend);
        return;
    }
    r->flags |= REQUEST_PROBES;
    probe_begin(c, r->place, r->serial, "");
    if (r->redirects < UINT8_MAX) r->redirects++;
    outage_retry(t, &p->retry, MAX(r->redirects - 1u, p->tries), owner, resend);
}

static struct parked *park_unsent(const struct client *c, struct request *r, struct slice text) {
    struct parked *p = parked_new(r, c->db, c->out.writer.proto, c->conns_id, client_credentials(c));
    buf_append_slice(&p->text, text);
    detour_begin_if_spanning(request_whole(r));
    return p;
}

void redirect_park(const struct client *c, struct request *r, const struct upstream *u, struct slice text) {
    if (u && redirect_may_wait(c->servers, r->place))
        await_primary(c->thread, park_unsent(c, r, text));
    else
        redirect_refuse(c->thread, r, u);
}

void redirect_refuse(struct thread *t, struct request *r, const struct upstream *u) {
    char text[UPSTREAM_REFUSAL_MAX];
    t->stats.refused_down++;
    request_fail(t, r, "%s", upstream_refusal(u, text));
    request_let_go(t, r);
}

void redirect_park_blocking(const struct client *c, struct request *r, struct slice text) {
    r->flags |= REQUEST_RUNS_ALONE;
    struct parked *p = park_unsent(c, r, text);
    p->is_private = true;
    p->timeout_at_us = blocked_timeout_at_us(c->thread, r->spec, text);
    retry_alone(c->thread, p);
}

/* Retries a blocking command at the shard's next primary. Its private connection has held back the client's
 * later commands, but may be lost now. So REQUEST_RUNS_ALONE holds them back instead. */
static bool block_at_next_primary(struct backend *b, struct request *r) {
    struct thread *t = b->upstream->thread;
    if (!backend_blocks(b, r) || r->client == NULL) return false;
    if (r->client->first == r) r->flags |= REQUEST_RUNS_ALONE;
    retry_alone(t, LIST_OWNER(park(b, r, (uint16_t)r->place, NULL), struct parked, retry));
    return true;
}

static bool waits_for_primary(struct backend *b, struct request *r) {
    struct thread *t = b->upstream->thread;
    if (t->closing || !redirect_may_wait(t->members[CREW_SERVERS], r->place)) return false;
    if (b->state == BACKEND_CLOSING) outage_note(request_whole(r)->client);
    if (backend_is_private(b)) return block_at_next_primary(b, r);
    await_primary(t, LIST_OWNER(park(b, r, (uint16_t)r->place, NULL), struct parked, retry));
    return true;
}

/* Resends a request whose turn in a detour has come. Its timeout starts again, as if it had just been read.
 */
static void resend_aside(struct thread *t, struct retry *retry) {
    struct parked *p = LIST_OWNER(retry, struct parked, retry);
    struct servers *s = t->members[CREW_SERVERS];
    struct request *r = p->request;
    if (request_whole(r)->client == NULL) {
        request_fail(t, r, "ERR the client has disconnected");
        request_let_go(t, r);
        parked_free(p);
        return;
    }
    retry->serial = r->serial;
    p->conns_id = detour_side(request_whole(r), p->conns_id, r->place);
    r->moved_us = io_now_us(t->io);
    const struct upstream *to = p->at[0] ? servers_at(s, p->at) : servers_owner(s, r->place);
    if (to && upstream_is_down(to) && redirect_may_wait(s, r->place)) {
        p->at[0] = '\0';
        await_primary(t, p);
    } else {
        resend(t, retry);
    }
}

/* A probe returns to the server that it was trying. */
void redirect_detour(struct backend *b, struct request *r) {
    struct retry *parked = park(b, r, (uint16_t)r->place, r->flags & REQUEST_PROBES ? b->upstream->at : NULL);
    detour_wait(r, parked, resend_aside);
}

struct retry *redirect_detain(struct backend *b, struct request *r) {
    struct thread *t = b->upstream->thread;
    struct clients *c = clients_of(t);
    if (backend_is_private(b) || probe_pending(c, r->place)) return NULL;
    r->moved_us = io_now_us(t->io);
    r->flags |= REQUEST_PROBES;
    probe_begin(c, r->place, r->serial, "");
    return park(b, r, (uint16_t)r->place, NULL);
}

void redirect_resume(struct thread *t, struct retry *detained) {
    resend(t, detained);
}

/* --- lost replies --- */

static void on_recovered(struct thread *t, struct request *r, bool may_resend, void *parked) {
    struct parked *p = parked;
    close_if_departed(p);
    if (may_resend) {
        r->moved_us = io_now_us(t->io);
        resend(t, &p->retry);
        return;
    }
    if (r->client == NULL && p->is_private)
        clients_of(t)->hooks->requeue(clients_of(t), p->db, r->spec, buf_slice(&p->text),
                                      buf_slice(&r->reply));
    request_answer(t, r);
    request_let_go(t, r);
    parked_free(p);
}

/* Takes over a request whose reply was lost or is UNCONFIRMED. The request stops being a probe, because a
 * recovered reply does not come from the address that the probe was trying. */
static bool recovers(struct backend *b, struct request *r) {
    struct thread *t = b->upstream->thread;
    if (!redirect_may_wait(t->members[CREW_SERVERS], r->place)) return false;
    if (backend_is_private(b) && (!backend_blocks(b, r) || (r->client && r->client->first != r)))
        return false;
    if (r->spec && cursors_apply(r->spec)) return false; /* its cursor would belong to another server */
    if (backend_is_private(b)) r->flags |= REQUEST_RUNS_ALONE;
    if (backend_blocks(b, r) && io_now_us(t->io) - r->sent_us > BLOCKED_US) r->losses = 0;
    struct buf reply = r->reply; /* which parking would clear */
    r->reply = (struct buf){0};
    struct parked *p = LIST_OWNER(park(b, r, (uint16_t)r->place, NULL), struct parked, retry);
    r->reply = reply;
    p->waits = true;
    recovery_begin(b, &(struct recovery){r, r->whole ? r->whole : r, buf_slice(&p->text), p->timeout_at_us,
                                         on_recovered, p});
    stop_probing(t, r);
    return true;
}

static bool take_failed(struct backend *b, struct request *r, bool is_repeatable) {
    enum outage_verdict verdict =
        outage_judge(b->upstream->thread, &(struct outage_case){b, r, .is_repeatable = is_repeatable});
    return verdict == OUTAGE_INQUIRES ? recovers(b, r) : verdict == OUTAGE_RESENDS && waits_for_primary(b, r);
}

/* Whether a request that was sent needs no inquiry. A repeated read must not see a later write of its client.
 * Repeats are limited, because the request or its reply may be what ends each connection. */
static bool is_repeatable(struct backend *b, struct request *r) {
    if (r->name || !r->spec || !(r->spec->flags & COMMAND_READONLY) || r->flags & REQUEST_PASSING)
        return false;
    if (!backend_is_private(b)) return !recovery_may_be_passed(r) && ++r->losses < REQUEST_LOSSES_MAX;
    if (!backend_blocks(b, r) || r->client == NULL || r->client->flags & CLIENT_CLOSED || r->reply.len)
        return false;
    if (!b->retired && blocked_has_lost_position(b, r)) return false;
    return r->moved_us == 0 || io_now_us(b->upstream->thread->io) - r->sent_us > BLOCKED_US;
}

/* Tries to send a read to another server. A read that was sent to a former primary is excluded if its client
 * has writes in flight or is in a detour, because it must keep its order among the requests that are
 * resent. */
static bool may_ask_other(struct backend *b, struct request *r) {
    const struct client *c = request_whole(r)->client;
    bool has_order =
        c && (c->flags & CLIENT_DETOURS || c->order.flight.effects & (EFFECTS_WRITES | EFFECT(PROGRAM)));
    return !backend_blocks(b, r) && !(b->upstream->demoted_us && has_order) && reads_ask_other(b, r);
}

bool redirect_lost(struct backend *b, struct request *r) {
    if (r->name == NULL && may_ask_other(b, r)) return true;
    bool repeats = backend_has_sent(b, r) && is_repeatable(b, r);
    if (repeats && (backend_blocks(b, r) || b->upstream->thread->conf->set_timeout_ms == 0)) r->moved_us = 0;
    return take_failed(b, r, repeats);
}

void redirect_writes(struct request *r, uint64_t bit) {
    if (r->client) client_note_write(r->client, r, bit);
}

const struct request_ops redirect_ops = {redirect_refused, redirect_lost, redirect_writes,
                                         redirect_probe_done};

/* --- finding a slot's owner without a client --- */

void redirect_find_owner(struct clients *c, struct slice name) {
    uint32_t place = router_place(&c->servers->router, name);
    struct upstream *u = servers_owner(c->servers, place);
    struct backend *b = u ? backend_shared(u, 0, 2) : NULL;
    if (b == NULL) return;
    struct request *r = request_new(c->thread, NULL, request_ignore, NULL);
    r->place = place;
    r->ops = &redirect_ops;
    backend_send_words(b, r, (struct slice[]){SLICE("EXISTS"), name}, 2);
}

void redirect_find_key_owner(struct clients *c, int db, struct slice key) {
    redirect_send(c, request_new(c->thread, NULL, request_ignore, NULL), db, 0,
                  (struct slice[]){SLICE("EXISTS"), key}, 2);
}

void redirect_send(struct clients *c, struct request *r, int db, uint64_t conns_id, const struct slice *words,
                   int count) {
    redirect_send_in(c, r, db, 2, conns_id, words, count);
}

void redirect_send_in(struct clients *c, struct request *r, int db, uint8_t proto, uint64_t conns_id,
                      const struct slice *words, int count) {
    if (r->place == REQUEST_NO_PLACE) r->place = router_key_place(&c->servers->router, db, words[1]);
    r->ops = &redirect_ops;
    struct upstream *u = c->thread->closing ? NULL : servers_owner(c->servers, r->place);
    struct backend *b = u ? backend_for_client(u, db, proto, conns_id, NULL) : NULL;
    if (b) {
        backend_send_words(b, r, words, count);
        return;
    }
    struct parked *p = parked_new(r, db, proto, conns_id, NULL);
    backend_append_words(&p->text, words, count);
    await_primary(c->thread, p);
}
