/* A part is a request without a client whose `done` puts its reply into the gather; the last one merges. When
 * the client goes meanwhile, the whole stays until its parts are in. */
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/base/panic.h"
#include "proxy/clients/deferred.h"
#include "proxy/clients/private.h"
#include "proxy/commands/fanout/copy_request.h"
#include "proxy/commands/fanout/gather_int.h"
#include "proxy/commands/fanout/shard_wait.h"
#include "proxy/ordering/redirect.h"
#include "proxy/ordering/scripts.h"
#include "proxy/servers/tracking/tracking_conns.h"

#define CHARGED_PART_MIN 4096

struct gather *gather_for(struct clients *clients, struct request *whole, unsigned part_count,
                          gather_finisher *finished, void *owner) {
    struct gather *g = mem_zalloc(sizeof(*g) + part_count * sizeof(*g->parts));
    *g = (struct gather){finished, owner, clients, whole, .left = part_count, .part_count = part_count};
    return g;
}

struct request *gather_queue(struct client *c, const struct command_spec *spec, size_t cost) {
    struct request *whole = client_request(c, spec);
    whole->flags |= REQUEST_PARTS;
    client_queue(c, whole, cost);
    return whole;
}

/* RANDOMKEY is not always of the same shard. */
void gather_merge(const struct gather *g, struct buf *out) {
    bool random = g->whole->spec->id == CMD_RANDOMKEY;
    merge_replies(&(struct merge){.spec = g->whole->spec,
                                  .parts = g->parts,
                                  .part_count = g->part_count,
                                  .positions = g->positions,
                                  .begin = random ? thread_random(g->clients->thread) % g->part_count : 0},
                  out);
}

bool gather_digest(struct gather *g) {
    merge_digests(&(struct merge){.parts = g->parts, .part_count = g->part_count}, &g->whole->reply);
    return true;
}

static void finish(struct gather *g) {
    struct request *whole = g->whole;
    bool over = true;
    if (g->finished)
        over = g->finished(g);
    else if (whole->client)
        gather_merge(g, &whole->reply);
    for (unsigned i = 0; i < g->part_count + g->check_count; i++)
        buf_deinit(&g->parts[i].reply);
    mem_free(g->positions);
    struct thread *t = g->clients->thread;
    mem_free(g);
    if (over) deferred_finish(t, whole);
}

/* While other shards lag, the parts of a split read are unread replies too (clients/unread.h). */
static void charge_part(struct request *whole, struct buf *reply) {
    if (whole->client) {
        whole->cost += reply->len;
        whole->client->queued_bytes += reply->len;
    } else {
        buf_deinit(reply);
        buf_append_str(reply, "-ERR the client has left\r\n");
    }
}

static void part_done(struct request *r) {
    struct gather *g = r->owner;
    if (unlikely(r->reply.len >= CHARGED_PART_MIN) && g->positions) charge_part(g->whole, &r->reply);
    if (likely(r->piece == NULL)) {
        g->parts[r->part].reply = r->reply;
        r->reply = (struct buf){0};
    } else if (r->reply.len) { /* an error replaces what has arrived */
        buf_deinit(&g->parts[r->part].reply);
        buf_append_slice(&g->parts[r->part].reply, buf_slice(&r->reply));
    }
    if (--g->left == 0) finish(g);
}

static void part_writes(struct request *r, uint64_t bit) {
    const struct gather *g = r->owner;
    if (g->whole->client) client_note_write(g->whole->client, g->whole, bit);
}

static bool part_refused(struct backend *b, struct request *r) {
    return shard_wait_applies(r) ? shard_wait_refused(b, r) : redirect_refused(b, r);
}

static bool part_lost(struct backend *b, struct request *r) {
    return shard_wait_applies(r) ? shard_wait_lost(b, r) : redirect_lost(b, r);
}

static const struct request_ops part_ops = {part_refused, part_lost, part_writes, redirect_probe_done};

struct request *gather_part(struct gather *g, unsigned index, uint32_t place) {
    struct request *r = request_new(g->clients->thread, g->whole->spec, part_done, g);
    r->ops = &part_ops;
    if (unlikely(r->spec->acl & (ACL_SCRIPTING | ACL_TIMESERIES)) && place != REQUEST_NO_PLACE)
        r->flags |= REQUEST_NEEDS_SHARE | (scripts_runs(r->spec) ? REQUEST_RUNS_SCRIPT : 0);
    r->whole = g->whole;
    if (unlikely(r->spec->id == CMD_SCRIPT_EXISTS) && topology_is_deployment(g->clients->servers->map))
        r->flags |= REQUEST_NEEDS_SHARE; /* so that the server asks the others for what it lacks */
    /* So that no shard takes its search indexes back from another, or refuses a swap by itself. */
    if (unlikely(r->spec->id == CMD_FLUSHALL || r->spec->id == CMD_FLUSHDB || r->spec->id == CMD_SWAPDB) &&
        topology_shards(g->clients->servers->map) > 1)
        r->flags |= REQUEST_NEEDS_SHARE;
    r->part = index;
    r->place = place;
    return r;
}

void gather_send_part(const struct client *c, struct request *part, struct backend *b,
                      const struct upstream *u, const struct slice *words, int count) {
    if (b) {
        backend_send_words(b, part, words, count);
        return;
    }
    struct buf text = {0};
    backend_append_words(&text, words, count);
    redirect_park(c, part, u, buf_slice(&text));
    buf_deinit(&text);
}

static bool kills(const struct command_spec *spec) {
    return spec->id == CMD_SCRIPT_KILL || spec->id == CMD_FUNCTION_KILL;
}

/* A slow script blocks its connection, and may have its server ejected. So a kill has a side connection of
 * its own, in database 0, because a busy server refuses SELECT. */
static struct backend *backend_for_kill(const struct client *c, struct upstream *u) {
    return backend_find_or_open_anyway(u, 0, 2, CONNS_URGENT, client_credentials(c));
}

/* The server of the part; NULL: it is down, and the part was answered with that. */
static struct backend *part_backend(const struct client *c, struct request *part, struct upstream *u) {
    struct backend *b = NULL;
    if (u)
        b = kills(part->spec)
                ? backend_for_kill(c, u)
                : backend_for_client(u, c->db, c->out.writer.proto, c->conns_id, client_credentials(c));
    if (b == NULL) redirect_refuse(c->thread, part, u);
    return b;
}

/* --- copies --- */

static bool copies_done(struct gather *g) {
    buf_append_slice(&g->whole->reply, buf_slice(&g->parts[0].reply));
    return true;
}

void gather_copies(struct client *c, const struct command_spec *spec, const struct slice *words, int count,
                   uint32_t place) {
    size_t cost = 0;
    for (int i = 0; i < count; i++)
        cost += words[i].len;
    struct gather *g = gather_for(c->clients, gather_queue(c, spec, cost), 1, copies_done, NULL);
    copy_request_run(c, gather_part(g, 0, place), words, count);
}

/* --- to all --- */

/* `whole` is NULL if the request is not queued yet. */
static void ask_all(struct client *c, const struct command_spec *spec, struct request *whole,
                    struct slice text, gather_finisher *finished, void *owner) {
    struct thread *t = c->thread;
    struct servers *s = c->servers;
    /* What was not flushed, say, comes back with its server. */
    bool all = spec->flags & COMMAND_WRITE || kills(spec) || spec->parent == CMD_BACKUP;
    unsigned count = 0, part = 0;
    TOPOLOGY_FOR(shard, s->map) count += all || !servers_left_out(s, shard);
    if (count == 0) { /* each says why it is left out */
        all = true;
        count = topology_shards(s->map);
    }
    unsigned parts = count ? count : 1; /* without shards, one part holds the error */
    if (whole == NULL) whole = gather_queue(c, spec, text.len * parts);
    struct gather *g = gather_for(c->clients, whole, parts, finished, owner);
    /* After a halt, nothing else would keep the later requests of a closed client behind it. */
    if (spec->flags & COMMAND_WRITE) g->whole->flags |= REQUEST_RUNS_ALONE;
    if (count == 0) redirect_refuse(t, gather_part(g, 0, REQUEST_NO_PLACE), NULL);
    TOPOLOGY_FOR(shard, s->map) {
        if (!all && servers_left_out(s, shard)) continue;
        struct request *r = gather_part(g, part++, REQUEST_NO_PLACE);
        struct upstream *u = servers_upstream(s, shard);
        if (!(spec->flags & COMMAND_WRITE))
            r->spec = spec; /* in a transaction, so that it waits as outside */
        if (upstream_is_down(u) && shard_wait_unsent(u, r, text, false, client_credentials(c))) continue;
        struct backend *b = part_backend(c, r, u);
        if (b) backend_send(b, r, text.ptr, text.len);
    }
    t->stats.everywhere++;
}

void gather_all_shards(struct client *c, const struct command_spec *spec, struct slice text,
                       gather_finisher *finished, void *owner) {
    ask_all(c, spec, NULL, text, finished, owner);
}

void gather_all_more(struct request *whole, struct slice text, gather_finisher *finished, void *owner) {
    ask_all(whole->client, whole->spec, whole, text, finished, owner);
}

void gather_all_as(struct request *whole, const struct command_spec *spec, const struct slice *words,
                   int count, gather_finisher *finished, void *owner) {
    struct buf text = {0};
    backend_append_words(&text, words, count);
    ask_all(whole->client, spec, whole, buf_slice(&text), finished, owner);
    buf_deinit(&text);
}

/* --- rounds --- */

/* A reserved round may have grown a little, and is not dropped again for that. */
bool gather_budget_take(struct thread *t, struct gather_budget *b, size_t more) {
    b->wanted_bytes += more;
    if (b->verdict != WORKING_GO) return false;
    if (b->wanted_bytes <= WORKING_SMALL_BYTES || b->wanted_bytes <= b->share.bytes) return true;
    more = b->wanted_bytes - b->share.bytes;
    if (!b->is_reserved || more > working_free_bytes(&t->working))
        b->verdict = working_admit(&t->working, &b->share, more, true);
    working_hold(&t->working, &b->share, b->verdict == WORKING_GO ? b->wanted_bytes : 0);
    if (b->verdict == WORKING_REFUSE) working_release(&t->working, &b->share);
    return b->verdict == WORKING_GO;
}

enum working_verdict gather_budget_renew(struct thread *t, struct gather_budget *b) {
    b->is_reserved = b->verdict == WORKING_WAIT;
    if (b->is_reserved)
        b->verdict = working_admit(&t->working, &b->share, b->wanted_bytes, true);
    else
        working_release(&t->working, &b->share);
    if (b->verdict != WORKING_GO) return b->verdict;
    if (b->is_reserved) working_hold(&t->working, &b->share, b->wanted_bytes);
    b->wanted_bytes = 0;
    return WORKING_GO;
}

/* The size of a reply that begins so, or 0 if its first line does not tell. */
static size_t announced_bytes(const char *bytes, size_t len) {
    const char *end = len && bytes[0] == '$' ? memchr(bytes, '\r', len) : NULL;
    uint64_t size;
    if (end == NULL || !num_parse_uint64(bytes + 1, (size_t)(end - bytes - 1), &size) || size > UINT32_MAX)
        return 0;
    return (size_t)(end - bytes) + size + 4;
}

static void take_paid_piece(struct request *r, const char *bytes, size_t len) {
    struct gather *g = r->owner;
    if (g->budget->verdict == WORKING_GO) buf_append(&g->parts[r->part].reply, bytes, len);
}

static bool pay(struct gather *g, size_t bytes) {
    if (gather_budget_take(g->clients->thread, g->budget, bytes)) return true;
    for (unsigned i = 0; i < g->part_count; i++)
        buf_deinit(&g->parts[i].reply);
    return false;
}

static void take_piece(struct request *r, const char *bytes, size_t len) {
    if (pay(r->owner, 2 * len)) take_paid_piece(r, bytes, len); /* a buffer grows by doubling */
}

static void take_first_piece(struct request *r, const char *bytes, size_t len) {
    struct gather *g = r->owner;
    size_t size = announced_bytes(bytes, len);
    if (size && pay(g, size)) buf_reserve(&g->parts[r->part].reply, size);
    r->piece = size ? take_paid_piece : take_piece;
    r->piece(r, bytes, len);
}

static bool is_in_round(struct servers *s, const struct gather_round *round, uint16_t shard) {
    if (round->to_one) return shard == round->shard;
    if (round->skips_ejected && servers_left_out(s, shard)) return servers_next(s, 0) == s->map->shard_count;
    return !s->map->can_migrate || servers_has_slots(s, shard);
}

static struct backend *backend_of_round(struct client *c, const struct gather_round *round,
                                        struct upstream *u) {
    struct credentials *as = round->as_proxy ? NULL : client_credentials(c);
    return round->is_private ? private_open_as(c, u, as)
                             : backend_for_client(u, c->db, c->out.writer.proto, c->conns_id, as);
}

static void send_no_touch(struct backend *b, struct slice state) {
    backend_send_words(b, request_new(b->upstream->thread, NULL, request_ignore, NULL),
                       (struct slice[]){SLICE("CLIENT"), SLICE("NO-TOUCH"), state}, 3);
}

static void send_next_apart(struct request *r);

static void send_in_round(struct gather *g, unsigned index, struct upstream *u, struct backend *b,
                          const struct gather_round *round) {
    struct slice text = index < g->part_count ? round->text : round->check;
    struct request *r = gather_part(g, index, REQUEST_NO_PLACE);
    if (round->tells_share) r->flags |= REQUEST_NEEDS_SHARE;
    if (round->budget && index < g->part_count) r->piece = take_first_piece;
    if (round->budget || round->is_long || round->to_every_server)
        r->ops = NULL; /* only a whole round is repeated */
    if (b && round->is_private && round->is_long) b->kind = BACKEND_QUERY;
    r->fails_at_halt = round->fails_at_halt;
    if (g->round && index < 2 * g->part_count) r->done = send_next_apart;
    if (b == NULL) {
        const struct client *c = round->as_proxy ? NULL : g->whole->client;
        if (!u || !shard_wait_unsent(u, r, text, round->is_private, c ? client_credentials(c) : NULL))
            redirect_refuse(g->clients->thread, r, u);
        return;
    }
    bool is_no_use = round->is_private && index < g->part_count && r->spec->route_kind == ROUTE_KIND_SERIES &&
                     (g->whole->client->flags & CLIENT_NO_TOUCH);
    if (is_no_use) send_no_touch(b, SLICE("ON"));
    backend_send(b, r, text.ptr, text.len);
    if (is_no_use) send_no_touch(b, SLICE("OFF")); /* another client may get the connection next */
}

static void send_apart(struct gather *g, unsigned index) {
    const struct gather_round check = {.check = g->round->check, .as_proxy = true};
    const struct gather_round *round = index < g->part_count ? g->round : &check;
    struct servers *s = g->clients->servers;
    struct client *c = g->whole->client;
    uint16_t shard = (uint16_t)g->parts[index % g->part_count].first;
    bool may_send = c && !(c->flags & CLIENT_CLOSED) && topology_has_shard(s->map, shard);
    struct upstream *u = may_send ? servers_upstream(s, shard) : NULL;
    send_in_round(g, index, u, u ? backend_of_round(c, round, u) : NULL, round);
}

static void send_next_apart(struct request *r) {
    struct gather *g = r->owner;
    bool is_check = r->part >= g->part_count;
    if (r->flags & REQUEST_FAILED) { /* the shard's further parts are not sent */
        if (is_check) buf_append_slice(&g->parts[r->part - g->part_count].reply, buf_slice(&r->reply));
        g->left -= 1 + is_check;
    } else {
        send_apart(g, is_check ? r->part - g->part_count : r->part + 2 * g->part_count);
    }
    part_done(r);
}

static void ask_every_server(struct request *whole, const struct gather_round *round,
                             gather_finisher *finished, void *owner) {
    struct client *c = whole->client;
    struct buf list = {0}; /* made first, because the last part may end the request */
    TOPOLOGY_FOR(shard, c->servers->map) {
        struct upstream *primary = servers_upstream(c->servers, shard);
        buf_append(&list, &primary, sizeof(void *));
        buf_append(&list, primary->replicas, primary->replica_count * sizeof(void *));
    }
    struct upstream **servers = (void *)list.ptr;
    unsigned count = (unsigned)(list.len / sizeof(void *));
    struct gather *g = gather_for(c->clients, whole, count, finished, owner);
    for (unsigned i = 0; i < count; i++)
        send_in_round(g, i, servers[i], backend_of_round(c, round, servers[i]), round);
    buf_deinit(&list);
}

void gather_round(struct request *whole, const struct gather_round *round, gather_finisher *finished,
                  void *owner) {
    struct client *c = whole->client;
    const struct topology *map = c->servers->map;
    if (round->to_every_server && topology_shards(map)) {
        ask_every_server(whole, round, finished, owner);
        return;
    }
    uint16_t shards[TOPOLOGY_SHARDS_MAX];
    unsigned count = 0;
    TOPOLOGY_FOR(shard, map) {
        if (is_in_round(c->servers, round, shard)) shards[count++] = shard;
    }
    if (count == 0) shards[count++] = TOPOLOGY_NONE; /* its parts hold the error */
    bool has_checks = round->check.len > 0;          /* the last part may end the round's owner */
    struct gather *g = gather_for(c->clients, whole, has_checks ? 3 * count : count, finished, owner);
    g->check_count = g->part_count - count;
    g->part_count = count;
    g->budget = round->budget;
    if (round->checks_apart) g->round = round;
    must(c->order.is_repeated && (has_checks || !round->checks_apart));
    for (unsigned i = 0; i < count; i++) {
        g->parts[i].first = shards[i];
        if (g->round) {
            send_apart(g, count + i);
            continue;
        }
        struct upstream *u = shards[i] == TOPOLOGY_NONE ? NULL : servers_upstream(c->servers, shards[i]);
        struct backend *b = u ? backend_of_round(c, round, u) : NULL;
        if (has_checks) send_in_round(g, count + i, u, b, round);
        send_in_round(g, i, u, b, round);
        if (has_checks) send_in_round(g, 2 * count + i, u, b, round);
    }
}

void gather_first_shard(struct request *whole, struct slice text, gather_finisher *finished, void *owner) {
    struct client *c = whole->client;
    struct gather *g = gather_for(c->clients, whole, 1, finished, owner);
    struct request *r = gather_part(g, 0, REQUEST_NO_PLACE);
    struct upstream *u = NULL;
    c->flags |= CLIENT_WAITS;
    TOPOLOGY_FOR(shard, c->servers->map) {
        u = servers_upstream(c->servers, shard);
        struct backend *b = private_open(c, u);
        if (b == NULL) continue;
        backend_send(b, r, text.ptr, text.len);
        return;
    }
    redirect_refuse(c->thread, r, u);
}

/* --- WAIT --- */

void gather_end_wait(struct client *c) {
    c->flags &= ~(uint32_t)CLIENT_WAITS;
    private_end_wait(c, false);
}

/* The connections go back; those of a client that went away were closed with it. */
static bool waited(struct gather *g) {
    struct client *c = g->whole->client;
    if (c == NULL) return true;
    gather_end_wait(c);
    struct buf *reply = &g->whole->reply;
    const char *none = g->whole->spec->id == CMD_WAIT ? ":0\r\n" : "*2\r\n:0\r\n:0\r\n";
    gather_merge(g, reply);
    if (reply->ptr[0] == '-') return true;
    if (c->may_have_lost_write || !slice_eq(buf_slice(reply), slice_of(none))) c->unwaited_serial = 0;
    if (c->may_have_lost_write) {
        buf_clear(reply);
        buf_append_str(reply, none);
    }
    c->may_have_lost_write = false;
    return true;
}

/* All that the client wrote is answered by now (dispatch.c), and a server waits for what it had written up to
 * the connection's last command: that is the ECHO. (PING would be refused while the server cannot save, and a
 * refused command marks nothing.) */
static void ask_alone(struct gather *g, struct client *c, unsigned part, uint16_t shard, struct slice text) {
    struct upstream *u = servers_upstream(c->servers, shard);
    struct request *r = gather_part(g, part, REQUEST_NO_PLACE);
    struct backend *b = private_open(c, u);
    if (b == NULL) {
        redirect_refuse(c->thread, r, u);
        return;
    }
    backend_send_words(b, request_new(c->thread, NULL, request_ignore, NULL),
                       (struct slice[]){SLICE("ECHO"), SLICE("")}, 2);
    backend_send(b, r, text.ptr, text.len);
}

void gather_wait(struct client *c, const struct command_spec *spec, struct slice text) {
    struct thread *t = c->thread;
    const struct topology *map = c->servers->map;
    uint64_t wrote = c->wrote;
    unsigned count = 0, part = 0;
    TOPOLOGY_FOR(shard, map) count += (wrote >> shard % 64) & 1;
    if (count == 0) {
        wrote = UINT64_MAX;
        count = topology_shards(map);
    }
    struct gather *g = gather_for(c->clients, gather_queue(c, spec, text.len * count), count, waited, NULL);
    c->flags |= CLIENT_WAITS;
    TOPOLOGY_FOR(shard, map)
    if (wrote >> shard % 64 & 1) ask_alone(g, c, part++, shard, text);
    t->stats.everywhere++;
}

void gather_one_more(struct request *whole, uint16_t shard, const struct slice *words, int count,
                     gather_finisher *finished, void *owner) {
    struct client *c = whole->client;
    struct gather *g = gather_for(c->clients, whole, 1, finished, owner);
    g->parts[0].first = shard;
    struct request *r = gather_part(g, 0, REQUEST_NO_PLACE);
    struct backend *b = part_backend(c, r, servers_upstream(c->servers, shard));
    if (b) backend_send_words(b, r, words, count);
}

void gather_place_more(struct request *whole, uint32_t place, const struct slice *words, int count,
                       gather_finisher *finished, void *owner) {
    struct client *c = whole->client;
    struct gather *g = gather_for(c->clients, whole, 1, finished, owner);
    struct request *r = gather_part(g, 0, place);
    struct upstream *u = servers_owner(c->servers, place);
    struct backend *b =
        u ? backend_for_client(u, c->db, c->out.writer.proto, c->conns_id, client_credentials(c)) : NULL;
    gather_send_part(c, r, b, u, words, count);
}
