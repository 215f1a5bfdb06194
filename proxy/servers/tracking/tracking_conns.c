/* Each set has one RESP3 invalidation connection per server. Its other connections send CLIENT TRACKING ON
 * REDIRECT with that connection's id, in line with their requests: reads before that command are not
 * tracked, and reads after it are.
 *
 * Once a second the invalidation connection sends CLUSTER SLOTS, or PING outside cluster mode. This
 * detects a connection that died silently. It also detects a slot that moved without any key, which sends
 * no invalidation although clients may have cached that a key does not exist.
 *
 * In a pool with copies, each copy reports a change to BCAST sets. Only the one that serves the key's reads
 * counts: after an earlier report, a client could still read the old value there. If a write fails on that
 * copy, the others' reports have been dropped already, so the invalidations count as lost. */
#include "proxy/servers/tracking/tracking_conns.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "proxy/servers/hints.h"
#include <stdio.h>

#define POLL_US 1000000
#define OPEN_US 100000 /* between attempts to open invalidation connections */

struct inval_conn {
    struct link in_set; /* in tracking_conns.inval_conns */
    struct tracking_conns *conns;
    struct upstream *upstream;
    struct backend *backend; /* NULL: it broke; the struct lives until `asked` is 0 */
    unsigned asked;
    bool ready, fresh, slotless;
    bool untracked_reads; /* a read was sent before it was ready */
    struct buf slots;     /* the server's last reply to CLUSTER SLOTS */
};

/* --- invalidation connections --- */

static struct inval_conn *inval_conn_at(const struct tracking_conns *tc, const struct upstream *u) {
    LIST_EACH(struct inval_conn, inval_conn, &tc->inval_conns, in_set) {
        if (inval_conn->upstream == u) return inval_conn;
    }
    return NULL;
}

static void inval_conn_free(struct inval_conn *inval_conn) {
    must(inval_conn->asked == 0 && inval_conn->backend == NULL);
    buf_deinit(&inval_conn->slots);
    mem_free_sized(inval_conn, sizeof(*inval_conn));
}

static void report_lost(struct tracking_conns *tc, const struct upstream *u) {
    if (tc->ops) tc->ops->invalidations_lost(tc, u);
}

static bool is_broadcast(const struct tracking_conns *tc) {
    return !tc->carries_requests || tc->everywhere;
}

/* True if a copy ahead of `from` serves the key's reads, and reports its changes. */
static bool is_spare_copy(const struct tracking_conns *tc, const struct upstream *from, struct slice key) {
    struct servers *s = tc->servers;
    uint16_t shards[ROUTER_COPIES_MAX];
    unsigned count = router_owners(&s->router, router_place(&s->router, key), shards);
    for (unsigned i = 0; i < count; i++) {
        const struct upstream *u = servers_upstream(s, shards[i]);
        if (u == from) return false;
        const struct inval_conn *inval_conn = inval_conn_at(tc, u);
        if (inval_conn && inval_conn->ready && !upstream_is_down(u) &&
            !hints_may_be_stale(s->thread, hints_server_id(u->shard), key))
            return true;
    }
    return false;
}

/* `keys` is the content of the push's array. */
static void pass_on_without_spares(struct tracking_conns *tc, const struct upstream *from,
                                   struct slice keys) {
    struct buf kept = {0};
    struct resp_token key;
    for (const char *at = keys.ptr, *start = at; resp_token_next(&at, keys.ptr + keys.len, &key); start = at)
        if (!is_spare_copy(tc, from, key.text)) buf_append(&kept, start, (size_t)(at - start));
    if (kept.len) tc->ops->invalidated(tc, buf_slice(&kept), false);
    buf_deinit(&kept);
}

static void pushed(struct backend *b, struct slice message) {
    const struct inval_conn *inval_conn = b->owner;
    const char *at = message.ptr, *end = message.ptr + message.len;
    struct tracking_conns *tc = inval_conn->conns;
    struct resp_token head, what, keys;
    if (!resp_token_next(&at, end, &head) || !resp_token_next(&at, end, &what)) return;
    if (!slice_eq(what.text, SLICE("invalidate")) || tc->ops == NULL) return;
    if (!resp_token_next(&at, end, &keys)) return;
    struct slice names = {at, (size_t)(end - at)};
    if (unlikely(tc->servers->router.copies > 1) && is_broadcast(tc) && !keys.null)
        pass_on_without_spares(tc, b->upstream, names);
    else
        tc->ops->invalidated(tc, names, keys.null);
}

static void broken(struct backend *b) {
    struct inval_conn *inval_conn = b->owner;
    struct tracking_conns *tc = inval_conn->conns;
    inval_conn->backend = NULL;
    list_remove(&inval_conn->in_set);
    for (unsigned i = 0; i < tc->connections; i++)
        if (tc->backends[i]->upstream == inval_conn->upstream) tc->backends[i]->tracks = false;
    if (inval_conn->ready) report_lost(tc, inval_conn->upstream);
    if (inval_conn->asked == 0) inval_conn_free(inval_conn);
}

/* Records an error which means that the server cannot track. Other errors may be temporary and are
 * ignored. */
static void note_refusal(struct tracking_conns *tc, const struct inval_conn *inval_conn,
                         const struct request *r) {
    const char *at = inval_conn->upstream->at, *says = r->reply.ptr;
    if (request_has_error(r, ERROR_NOPROTO))
        snprintf(tc->refusal, sizeof(tc->refusal), "it needs Redis 6 or later, and the server at %s is older",
                 at);
    else if (!(r->flags & REQUEST_FAILED) &&
             (request_has_error(r, ERROR_ERR) || request_has_error(r, ERROR_NOPERM)))
        snprintf(tc->refusal, sizeof(tc->refusal), "the server at %s says %.*s", at,
                 (int)(r->reply.len < 160 ? r->reply.len - 3 : 157), says + 1);
}

static void answered(struct request *r) {
    struct inval_conn *inval_conn = r->owner;
    struct tracking_conns *tc = inval_conn->conns;
    bool is_error = r->reply.len && r->reply.ptr[0] == '-';
    must(inval_conn->asked > 0);
    inval_conn->asked--;
    if (is_error) note_refusal(tc, inval_conn, r);
    if (inval_conn->backend == NULL) {
        if (inval_conn->asked == 0) inval_conn_free(inval_conn);
    } else if (is_error) {
        backend_close(inval_conn->backend, "it rejected client tracking");
    } else if (inval_conn->asked == 0 && !inval_conn->ready) {
        inval_conn->ready = true;
        if (inval_conn->fresh) report_lost(tc, inval_conn->upstream); /* earlier reads were not tracked */
        inval_conn->fresh = false;
    }
    if (tc->ops) tc->ops->settled(tc);
}

static void ask(struct inval_conn *inval_conn, const struct slice *words, int count,
                void (*done)(struct request *r)) {
    inval_conn->asked++;
    backend_send_words(inval_conn->backend, request_new(inval_conn->upstream->thread, NULL, done, inval_conn),
                       words, count);
}

/* Returns CLIENT TRACKING ON and the set's arguments, with capacity for two more words. The caller frees
 * it. */
static struct slice *tracking_on(const struct tracking_conns *tc, int *count) {
    struct slice *words = mem_alloc(((size_t)tc->word_count + 5) * sizeof(*words));
    words[0] = SLICE("CLIENT");
    words[1] = SLICE("TRACKING");
    words[2] = SLICE("ON");
    for (int i = 0; i < tc->word_count; i++)
        words[3 + i] = tc->words[i];
    *count = 3 + tc->word_count;
    return words;
}

static struct inval_conn *inval_conn_open(struct tracking_conns *tc, struct upstream *u) {
    struct inval_conn *inval_conn = mem_zalloc(sizeof(*inval_conn));
    inval_conn->conns = tc;
    inval_conn->upstream = u;
    inval_conn->backend = backend_for_pushes(u, pushed, broken);
    if (inval_conn->backend == NULL) {
        inval_conn_free(inval_conn);
        return NULL;
    }
    inval_conn->backend->owner = inval_conn;
    inval_conn->fresh = true;
    list_append(&tc->inval_conns, &inval_conn->in_set);
    if (tc->carries_requests) { /* the reply shows whether the server supports tracking */
        ask(inval_conn, (struct slice[]){SLICE("CLIENT"), SLICE("TRACKING"), SLICE("OFF")}, 3, answered);
        return inval_conn;
    }
    int count;
    struct slice *words = tracking_on(tc, &count);
    ask(inval_conn, words, count, answered);
    mem_free(words);
    return inval_conn;
}

/* --- connections that carry requests --- */

static void left(struct backend *b) {
    struct tracking_conns *tc = b->owner;
    unsigned i = 0;
    while (i < tc->connections && tc->backends[i] != b)
        i++;
    must(i < tc->connections);
    tc->backends[i] = tc->backends[--tc->connections];
    report_lost(tc, b->upstream);
}

static void tracked(struct request *r) {
    struct backend *b = r->owner;
    struct tracking_conns *tc = b->owner;
    if (r->reply.len && r->reply.ptr[0] == '-') { /* the invalidation connection has closed meanwhile */
        b->tracks = false;
        report_lost(tc, b->upstream);
    }
    if (tc->everywhere && tc->ops) tc->ops->settled(tc);
}

static void track(struct tracking_conns *tc, struct backend *b) {
    struct inval_conn *inval_conn = inval_conn_at(tc, b->upstream);
    char id[NUM_INT64_CHARS_MAX];
    int count;
    if (b->left == NULL) {
        b->owner = tc;
        b->left = left;
        tc->backends = mem_realloc(tc->backends, (tc->connections + 1) * sizeof(struct backend *));
        tc->backends[tc->connections++] = b;
    }
    if (inval_conn == NULL || !inval_conn->ready) {
        *(inval_conn ? &inval_conn->untracked_reads : &tc->untracked_reads) = true;
        return;
    }
    struct slice *words = tracking_on(tc, &count);
    words[count++] = SLICE("REDIRECT");
    words[count++] = (struct slice){id, num_format_int64(id, inval_conn->backend->server_id)};
    b->tracks = true;
    backend_send_words(b, request_new(b->upstream->thread, NULL, tracked, b), words, count);
    mem_free(words);
}

static struct tracking_conns *find(struct servers *s, uint64_t number) {
    return map_get(&s->tracking_conns_by_number, number_key(&number));
}

/* A request that has outlived its set falls back to the common connections. So does one for a side connection
 * of a BCAST set, which would report every change once more. */
struct backend *tracking_conns_backend(struct upstream *u, int db, uint8_t proto, uint64_t conns_id,
                                       struct credentials *as) {
    uint64_t number = conns_without_side(conns_id);
    if (number == 0 || number == CONNS_NO_TOUCH) return backend_find_or_open(u, db, proto, conns_id, as);
    struct backend *b = u->ejected ? NULL : backend_find(u, db, proto, conns_id, as);
    if (likely(b != NULL && b->tracks)) return b;
    struct tracking_conns *tc = find(u->thread->members[CREW_SERVERS], number);
    if (tc == NULL || (tc->everywhere && conns_are_side(conns_id)))
        return backend_find_or_open(u, db, proto, conns_id - number, as);
    if (b == NULL) b = backend_find_or_open(u, db, proto, conns_id, as);
    if (b) track(tc, b);
    return b;
}

void tracking_conns_note_redirect(struct servers *s, uint64_t conns_id) {
    struct tracking_conns *tc = conns_id ? find(s, conns_without_side(conns_id)) : NULL;
    if (tc) tc->redirected = true;
}

/* --- sets --- */

struct tracking_conns *tracking_conns_create(struct servers *s, const struct tracking_conns_ops *ops,
                                             void *owner, bool carries_requests, const struct slice *words,
                                             int count) {
    struct tracking_conns *tc = mem_zalloc(sizeof(*tc));
    tc->number = ++s->last_conns_id;
    tc->opened_us = INT64_MIN / 2;
    tc->takeovers = hints_takeovers(s->thread);
    tc->servers = s;
    tc->ops = ops;
    tc->owner = owner;
    tc->carries_requests = carries_requests;
    tc->words = slices_copy(words, count);
    tc->word_count = count;
    tc->proto = 2;
    list_init(&tc->inval_conns);
    list_append(&s->tracking_conns, &tc->all);
    map_put(&s->tracking_conns_by_number, number_key(&tc->number), tc);
    return tc;
}

void tracking_conns_release(struct tracking_conns **conns) {
    struct tracking_conns *tc = *conns;
    *conns = NULL;
    if (tc) tc->ops = NULL;
}

void tracking_conns_add_prefix(struct tracking_conns *tc, struct slice prefix, const struct slice *words,
                               int count) {
    mem_free(tc->words);
    tc->words = slices_copy(words, count);
    tc->word_count = count;
    LIST_EACH(struct inval_conn, inval_conn, &tc->inval_conns, in_set) {
        inval_conn->ready = false;
        ask(inval_conn,
            (struct slice[]){SLICE("CLIENT"), SLICE("TRACKING"), SLICE("ON"), SLICE("BCAST"), SLICE("PREFIX"),
                             prefix},
            6, answered);
    }
}

static bool ensure_inval_conn(struct tracking_conns *tc, struct upstream *u, bool now) {
    const struct inval_conn *inval_conn = inval_conn_at(tc, u);
    if (inval_conn == NULL && now) inval_conn = inval_conn_open(tc, u);
    return inval_conn == NULL || inval_conn->ready;
}

/* Opens missing invalidation connections if `now`, and returns true if all are ready. Clients whose
 * requests the set carries read from primaries only. BCAST clients use the common connections and may read
 * from replicas, so those are watched too: a lagging replica invalidates again when it applies the change. */
static bool ensure_inval_conns(struct tracking_conns *tc, bool now) {
    bool ready = true,
         replicas = !tc->carries_requests && tc->servers->thread->conf->read_policy != READ_PRIMARY;
    TOPOLOGY_FOR(shard, tc->servers->map) {
        struct upstream *u = servers_upstream(tc->servers, shard);
        ready &= ensure_inval_conn(tc, u, now);
        for (unsigned i = 0; replicas && i < u->replica_count; i++)
            ready &= ensure_inval_conn(tc, u->replicas[i], now);
        const struct inval_conn *inval_conn = inval_conn_at(tc, u);
        if (!tc->everywhere || inval_conn == NULL || !inval_conn->ready) continue;
        const struct backend *b = tracking_conns_backend(u, tc->db, tc->proto, tc->number, NULL);
        ready &= b == NULL || b->first == NULL;
    }
    return ready;
}

/* A server that cannot be connected to now is treated as down and does not delay readiness. */
bool tracking_conns_is_ready(struct tracking_conns *tc) {
    int64_t now_us = io_now_us(tc->servers->thread->io);
    bool opens = now_us - tc->opened_us > OPEN_US;
    if (tc->refusal[0]) return true;
    if (opens) tc->opened_us = now_us;
    return ensure_inval_conns(tc, opens);
}

bool tracking_conns_follow_moves(const struct tracking_conns *tc) {
    if (!is_broadcast(tc) || !topology_is_deployment(tc->servers->map)) return false;
    TOPOLOGY_FOR(shard, tc->servers->map) {
        struct upstream *u = servers_upstream(tc->servers, shard);
        const struct inval_conn *inval_conn = inval_conn_at(tc, u);
        if (inval_conn == NULL || !inval_conn->ready || u->ejected || !u->identity.in_cluster) return false;
        const struct backend *b = backend_find(u, tc->db, tc->proto, tc->number, NULL);
        if (tc->everywhere && (b == NULL || !b->tracks)) return false;
    }
    return true;
}

unsigned tracking_conns_ping(struct tracking_conns *tc, uint64_t shards, void (*done)(struct request *r),
                             void *owner) {
    unsigned count = 0;
    LIST_EACH(const struct inval_conn, inval_conn, &tc->inval_conns, in_set) {
        const struct upstream *u = inval_conn->upstream;
        if (!(u->bit & shards) || u->primary || u->left_us || u->ejected || inval_conn->fresh) continue;
        backend_send_words(inval_conn->backend, request_new(u->thread, NULL, done, owner), &SLICE("PING"), 1);
        count++;
    }
    return count;
}

/* --- periodic work --- */

static void on_slots(struct request *r) {
    struct inval_conn *inval_conn = r->owner;
    struct tracking_conns *tc = inval_conn->conns;
    struct slot_set moved;
    bool is_error = r->reply.len && r->reply.ptr[0] == '-';
    must(inval_conn->asked > 0);
    inval_conn->asked--;
    if (inval_conn->backend == NULL) {
        if (inval_conn->asked == 0) inval_conn_free(inval_conn);
        return;
    }
    inval_conn->slotless |= is_error;
    if (inval_conn->slotless) return;
    if (inval_conn->slots.len && owners_differ(buf_slice(&inval_conn->slots), buf_slice(&r->reply), &moved) &&
        tc->ops &&
        !(tracking_conns_follow_moves(tc) && owners_are_in_map(buf_slice(&r->reply), tc->servers->map)))
        tc->ops->moved(tc, &moved);
    buf_clear(&inval_conn->slots);
    buf_append_slice(&inval_conn->slots, buf_slice(&r->reply));
}

/* If a server is up but has no invalidation connection yet, any of its keys may have changed unnoticed. */
static void report_unconnected(struct tracking_conns *tc) {
    TOPOLOGY_FOR(shard, tc->servers->map) {
        const struct upstream *u = servers_upstream(tc->servers, shard);
        const struct inval_conn *inval_conn = inval_conn_at(tc, u);
        if ((inval_conn == NULL || inval_conn->fresh) && !upstream_is_down(u)) report_lost(tc, u);
    }
}

static void poll_inval_conns(struct tracking_conns *tc) {
    if (is_broadcast(tc)) report_unconnected(tc);
    LIST_EACH(struct inval_conn, inval_conn, &tc->inval_conns, in_set) {
        if (!inval_conn->ready || inval_conn->asked) continue;
        if (inval_conn->slotless)
            ask(inval_conn, &SLICE("PING"), 1, on_slots);
        else
            ask(inval_conn, (struct slice[]){SLICE("CLUSTER"), SLICE("SLOTS")}, 2, on_slots);
    }
}

static void destroy(struct tracking_conns *tc) {
    list_remove(&tc->all);
    map_remove(&tc->servers->tracking_conns_by_number, number_key(&tc->number));
    mem_free(tc->backends);
    mem_free(tc->words);
    mem_free_sized(tc, sizeof(*tc));
}

/* Closes only connections without pending requests: a client may have left without waiting for its
 * replies. */
static void end(struct tracking_conns *tc) {
    for (unsigned i = tc->connections; i-- > 0;)
        if (backend_is_answered(tc->backends[i])) backend_close(tc->backends[i], "it is not needed any more");
    LIST_EACH(const struct inval_conn, inval_conn, &tc->inval_conns, in_set) {
        backend_close(inval_conn->backend, "it is not needed any more");
    }
    if (tc->connections == 0) destroy(tc);
}

/* Invalidates reads that were sent while their server had no ready invalidation connection. */
static void report_untracked_reads(struct tracking_conns *tc) {
    LIST_EACH(struct inval_conn, inval_conn, &tc->inval_conns, in_set) {
        if (inval_conn->untracked_reads) report_lost(tc, inval_conn->upstream);
        inval_conn->untracked_reads = false;
    }
    if (tc->untracked_reads) report_lost(tc, NULL);
    tc->untracked_reads = false;
}

static void report_takeovers(struct tracking_conns *tc) {
    uint64_t takeovers = hints_takeovers(tc->servers->thread);
    if (takeovers != tc->takeovers) report_lost(tc, NULL);
    tc->takeovers = takeovers;
}

void tracking_conns_tend(struct servers *s, int64_t now_us) {
    LIST_EACH(struct tracking_conns, tc, &s->tracking_conns, all) {
        if (tc->ops == NULL) {
            end(tc);
            continue;
        }
        bool opens = now_us - tc->opened_us > OPEN_US;
        if (opens) {
            tc->opened_us = now_us;
            tc->refusal[0] = '\0';
        }
        ensure_inval_conns(tc, opens);
        report_untracked_reads(tc);
        report_takeovers(tc);
        if (now_us - tc->asked_us < POLL_US) continue;
        tc->asked_us = now_us;
        poll_inval_conns(tc);
    }
}

void tracking_conns_deinit_all(struct servers *s) {
    LIST_FOR(at, next, &s->tracking_conns) destroy(LIST_OWNER(at, struct tracking_conns, all));
    map_deinit(&s->tracking_conns_by_number);
}
