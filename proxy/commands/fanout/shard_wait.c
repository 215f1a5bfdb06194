/* A part is resent only while its request runs alone, so its client's database and protocol still apply. */
#include "proxy/commands/fanout/shard_wait.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "proxy/clients/private.h"
#include "proxy/core/credentials.h"
#include "proxy/ordering/detour.h"
#include "proxy/ordering/outage.h"
#include "proxy/ordering/recovery.h"
#include "proxy/ordering/redirect.h"
#include "proxy/servers/tracking/tracking_conns.h"

struct shard_wait {
    struct retry retry;
    struct request *part;   /* keeps REQUEST_SENT, so that it is not freed */
    struct credentials *as; /* refcounted */
    struct buf text;
    unsigned tries;
    bool is_private;
    char shard[TOPOLOGY_TEXT_MAX + 1];
};

/* Any shard can list the functions. */
static bool only_asks(const struct request *part, const struct topology *map) {
    unsigned id = part->spec->id;
    return part->spec->parent == CMD_PUBSUB ||
           ((id == CMD_FUNCTION_LIST || id == CMD_FUNCTION_DUMP) && topology_shards(map) == 1);
}

bool shard_wait_applies(const struct request *part) {
    const struct client *c = part->place == REQUEST_NO_PLACE && part->ops ? part->whole->client : NULL;
    if (c == NULL) return false;
    if (only_asks(part, c->servers->map)) return topology_has_groups(c->servers->map);
    bool is_about_scripts = part->spec->parent == CMD_SCRIPT && part->spec->id != CMD_SCRIPT_KILL;
    return topology_is_deployment(c->servers->map) && (part->spec->flags & COMMAND_WRITE || is_about_scripts);
}

static struct shard_wait *create(const struct upstream *u, struct request *part, bool is_private,
                                 struct credentials *as) {
    struct shard_wait *w = mem_alloc(sizeof(*w));
    *w = (struct shard_wait){.part = part, .as = credentials_hold(as), .is_private = is_private};
    memcpy(w->shard, u->shard, sizeof(w->shard));
    part->flags |= REQUEST_SENT;
    if (part->moved_us == 0) part->moved_us = io_now_us(u->thread->io);
    outage_begin_wait(part, u);
    if (!(part->whole->flags & REQUEST_RUNS_ALONE)) detour_begin(part->whole);
    return w;
}

static void destroy(struct shard_wait *w) {
    credentials_return(&w->as);
    buf_deinit(&w->text);
    mem_free_sized(w, sizeof(*w));
}

static void resend(struct thread *t, struct retry *retry) {
    struct shard_wait *w = LIST_OWNER(retry, struct shard_wait, retry);
    struct servers *s = t->members[CREW_SERVERS];
    struct request *r = w->part;
    if (r->whole->client && !(r->whole->flags & REQUEST_RUNS_ALONE) && !t->closing) {
        detour_wait(r->whole, retry, resend);
        return;
    }
    uint16_t shard = t->closing ? TOPOLOGY_NONE : topology_shard_named(s->map, slice_of(w->shard));
    struct upstream *u = shard == TOPOLOGY_NONE ? NULL : servers_upstream(s, shard);
    struct outage_case k = {.whole = r->whole, buf_slice(&w->text), u, &r->moved_us};
    bool goes_on = u && outage_judge(t, &k) != OUTAGE_FAILS;
    struct client *c = goes_on ? r->whole->client : NULL;
    struct backend *b = c == NULL ? NULL
                        : w->is_private
                            ? private_open_as(c, u, w->as)
                            : backend_for_client(u, c->db, c->out.writer.proto, c->conns_id, w->as);
    if (b) {
        backend_send(b, r, w->text.ptr, w->text.len);
    } else if (c && !u->busy_conn) {
        retry_after(t, retry, w->tries++, resend);
        return;
    } else {
        request_copy_name(r->whole, r);
        redirect_refuse(t, r, u);
    }
    destroy(w);
}

bool shard_wait_unsent(const struct upstream *u, struct request *part, struct slice text, bool is_private,
                       struct credentials *as) {
    if (!shard_wait_applies(part) || u->busy_conn || u->thread->closing) return false;
    struct shard_wait *w = create(u, part, is_private, as);
    buf_append_slice(&w->text, text);
    retry_after(u->thread, &w->retry, 0, resend);
    return true;
}

static void on_recovered(struct thread *t, struct request *part, bool may_resend, void *wait) {
    struct shard_wait *w = wait;
    if (may_resend) {
        part->moved_us = io_now_us(t->io);
        resend(t, &w->retry);
        return;
    }
    request_answer(t, part);
    request_let_go(t, part);
    destroy(w);
}

bool shard_wait_lost(struct backend *b, struct request *part) {
    struct outage_case k = {b, part, .is_repeatable = only_asks(part, *b->upstream->traffic->map)};
    enum outage_verdict verdict = outage_judge(b->upstream->thread, &k);
    if (verdict == OUTAGE_FAILS) return false;
    struct shard_wait *w = create(b->upstream, part, backend_is_private(b), b->credentials);
    backend_read_back(b, part, &w->text);
    if (verdict == OUTAGE_INQUIRES) {
        recovery_begin(b, &(struct recovery){part, part->whole, buf_slice(&w->text), 0, on_recovered, w});
        return true;
    }
    buf_clear(&part->reply);
    retry_after(b->upstream->thread, &w->retry, UINT8_MAX, resend);
    return true;
}

bool shard_wait_refused(struct backend *b, struct request *part) {
    outage_excuse_hold(b->upstream->thread, part, &part->moved_us);
    return (request_has_error(part, ERROR_UNCONFIRMED) || backend_refused_as_replica(b, part)) &&
           shard_wait_lost(b, part);
}
