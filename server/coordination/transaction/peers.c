/* See peers.h. There is at most one peer for each other shard, apart from connections that are ending, so a
 * list is enough. */
#include "server/coordination/transaction/peers.h"
#include "common/base/mem.h"
#include "server/memory/budget/budget.h"

static struct shard_peer *find(const struct peers *peers, const struct session *s) {
    LIST_EACH(struct shard_peer, peer, &peers->all, in_peers) {
        if (peer->session == s) return peer;
    }
    return NULL;
}

static void exempt_buffers(struct shard_peer *peer) {
    budget_book(peer->parts->keyspace->budget, ACCOUNT_BUFFERS, &peer->booked_bytes,
                buf_memory(&peer->inbox) + buf_memory(&peer->partial) + buf_memory(&peer->outbox) +
                    peer->parts->session_memory(peer->session));
}

void peers_exempt_buffers(struct peers *peers) {
    LIST_FOR(at, next, &peers->all) {
        exempt_buffers(LIST_OWNER(at, struct shard_peer, in_peers));
    }
}

/* An address may have passed to a server of another group or deployment. */
static const char *check_addressee(const struct guard *g, const struct call *call) {
    if (!call->keyspace->conf.slotted || g->group == NULL)
        return "ERR Transactions across shards need a server in cluster mode that sentinels manage";
    if (record_parse_deployment(call->argv[2]) != g->record.deployment ||
        !slice_eq(call->argv[3], slice_of(g->group->name)))
        return "ERR This server belongs to another group or deployment";
    return guard_is_primary(g) ? NULL : "TRYAGAIN This server is not the primary of its group";
}

/* Returns false if a piece is missing, because its command was refused. */
static bool take_piece(struct shard_peer *peer, const struct message *piece) {
    struct message whole;
    if (piece->epoch != peer->pieces) return false;
    peer->pieces++;
    buf_append_slice(&peer->partial, piece->body);
    struct fields in = {.rest = buf_slice(&peer->partial)};
    if (!message_next(&in, &whole)) return true;
    buf_append(&peer->inbox, peer->partial.ptr, peer->partial.len - in.rest.len);
    buf_deinit(&peer->partial);
    return true;
}

static void write_oks(struct shard_peer *peer) {
    for (; peer->owed_oks; peer->owed_oks--)
        resp_ok(&peer->session->reply);
}

void peers_take_command(struct peers *peers, struct call *call) {
    const char *error = check_addressee(peers->parts->guard, call);
    struct fields r = {.rest = call->argv[4]};
    struct message last = {0};
    while (message_next(&r, &last))
        continue;
    if (error == NULL && r.damaged) error = "ERR Invalid transaction message";
    struct shard_peer *peer = find(peers, call->session);
    if (peer && (error || call->argv[4].len == 0)) write_oks(peer);
    if (error) {
        resp_error(call->reply, error);
        return;
    }
    if (peer == NULL) {
        peer = mem_zalloc(sizeof(*peer));
        peer->parts = peers->parts;
        peer->session = call->session;
        list_append(&peers->all, &peer->in_peers);
    }
    call->session->flags |= SESSION_PEER;
    peers->parts->lift_limits(call->session);
    if (last.type != MESSAGE_PIECE)
        buf_append_slice(&peer->inbox, call->argv[4]);
    else if (!take_piece(peer, &last))
        peer_close(peer);
    exempt_buffers(peer);
    if (call->argv[4].len)
        peer->owed_oks++;
    else
        resp_simple(call->reply, MESSAGE_GREETING);
}

void peers_session_gone(struct peers *peers, const struct session *s) {
    struct shard_peer *peer = find(peers, s);
    if (peer == NULL) return;
    peers->on_loss(peers->owner, peer);
    list_remove(&peer->in_peers);
    buf_deinit(&peer->inbox);
    buf_deinit(&peer->partial);
    buf_deinit(&peer->bundle);
    buf_deinit(&peer->outbox);
    budget_book(peers->parts->keyspace->budget, ACCOUNT_BUFFERS, &peer->booked_bytes, 0);
    mem_free(peer);
}

void peer_send(struct shard_peer *peer, const struct message *m) {
    message_put(&peer->outbox, m);
    exempt_buffers(peer);
}

void peer_close(struct shard_peer *peer) {
    session_close(peer->session, false);
}

static bool is_closing(const struct shard_peer *peer) {
    return peer->session->flags & SESSION_CLOSE_NOW;
}

void peers_receive(struct peers *peers) {
    LIST_EACH(struct shard_peer, peer, &peers->all, in_peers) {
        struct fields r = {.rest = buf_slice(&peer->inbox)};
        for (struct message m; !is_closing(peer) && message_next(&r, &m);)
            peers->on_message(peers->owner, peer, &m);
        buf_recycle(&peer->inbox);
        exempt_buffers(peer);
    }
}

/* `resume` sends in this turn. session_output_pending would let the answers wait as published messages do. */
void peers_flush(struct peers *peers) {
    LIST_EACH(struct shard_peer, peer, &peers->all, in_peers) {
        struct session *s = peer->session;
        if (peer->outbox.len == 0 || is_closing(peer)) continue;
        write_oks(peer);
        resp_bulk_slice(&s->reply, buf_slice(&peer->outbox));
        buf_recycle(&peer->outbox);
        exempt_buffers(peer);
        if (s->ops && s->ops->resume) s->ops->resume(s);
    }
}

void peers_acknowledge(struct peers *peers) {
    LIST_EACH(struct shard_peer, peer, &peers->all, in_peers) {
        struct session *s = peer->session;
        if (peer->owed_oks == 0 || is_closing(peer)) continue;
        write_oks(peer);
        if (s->ops && s->ops->resume) s->ops->resume(s);
    }
}

void peers_close(struct peers *peers) {
    LIST_FOR(at, next, &peers->all) {
        peer_close(LIST_OWNER(at, struct shard_peer, in_peers));
    }
}
