/* A downlink is one RESP3 connection to a server; what is subscribed on it, it pushes.
 *
 *      client, client ──► channel "news" ──► downlink of the owner of the channel's place
 *      client         ──► pattern "n*"   ──► downlinks of all servers
 *      client         ──► "__keyevent@0__:del" ──► downlinks of all: a key's events come from the key's owner
 *
 * PUBLISH goes to the owner of the channel's place, hence each message comes over
 * one downlink only; where servers pass messages on to each other, the owner's counts.
 * Downlinks that broke, and channels whose slot has a new owner, are put right
 * by subscriptions_tend.
 *
 * A sharded channel is its slot's: a server refuses it with MOVED, and ends it with `sunsubscribe` when the
 * slot goes. Then redirect_find_owner finds the new owner, and the map that comes of it moves the channel.
 *
 * Around a slot move a channel is on a second downlink too: a sharded one at the target before the move, and
 * an ordinary one at the source after it (channel_moves.h). In a pool with copies, events come over several
 * downlinks (copy_events.h). In a deployment, the messages of a transaction are put into order (merge.h).
 *
 * A deployment's downlinks are *ordered*, unless the server is of 0.3.0 (downlinks.h). Only one server pushes
 * each message on those, so a channel is subscribed in advance wherever it may go next: at the replicas, and
 * at the target of a move. */
#include "proxy/features/pubsub/subscriptions.h"
#include "common/base/fields.h"
#include "common/base/map.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/kernels/glob.h"
#include "common/metrics/info_text.h"
#include "common/protocol/own_requests.h"
#include "common/resp/resp_reply.h"
#include "common/sites/channels.h"
#include "proxy/core/retry.h"
#include "proxy/features/pubsub/subscriber_counts.h"
#include "proxy/features/pubsub/subscriptions_int.h"
#include "proxy/features/tracking/tracking.h"
#include "proxy/ordering/redirect.h"
#include "proxy/servers/backend.h"
#include <errno.h>

#define SETTLE_US    10000   /* by then, what a sharded channel's last server has sent has been read */
#define ASK_AGAIN_US 1000000 /* for what was refused */
#define ROUND_US     50000   /* what one round of PINGs adds to the clock of moves */
#define STALL_MAX_US 2000000 /* how long that clock waits for a downlink */
#define COUNTS_BYTES 32768   /* at which an argument of VERB_SUBSCRIBERS is full */
#define REPLICAS_US  100000  /* between attempts to open the downlinks of replicas */
/* A replica's offset grows this often only if its primary lives. A single advance may come from data that the
 * primary had sent before it failed. */
#define LIVING_ADVANCES 2

static void map_changed(struct map_listener *l, const struct topology *old, const struct topology *now);
static void deliver_withheld(void *owner, struct slice message);
static void report_gap(void *owner, const char *shard);
static void relocate_channels(struct subscriptions *s);

struct subscriptions *subscriptions_create(struct clients *clients) {
    struct subscriptions *s = mem_zalloc(sizeof(*s));
    const struct thread *t = clients->thread;
    s->clients = clients;
    s->servers = clients->servers;
    s->thread = clients->thread;
    s->listener.changed = map_changed;
    list_init(&s->unsettled);
    list_init(&s->closing);
    list_init(&s->partial);
    io_timer_init(&s->turn_end, subscribers_on_turn_end);
    channel_moves_init(&s->moves);
    servers_listen(s->servers, &s->listener);
    map_init(&s->channels, (uint64_t)io_wall_us(t->io) * (t->index + 1u));
    map_init(&s->patterns, s->channels.seed);
    copy_events_init(&s->copy_events, s->servers, s->channels.seed);
    downlinks_init(&s->downlinks, s->servers, s->channels.seed, deliver_withheld, s);
    s->downlinks.report_gap = report_gap;
    return s;
}

void subscriptions_destroy(struct subscriptions **subscriptions) {
    struct subscriptions *s = *subscriptions;
    must(s->channels.count == 0);
    io_timer_cancel(s->thread->io, &s->turn_end);
    map_deinit(&s->channels);
    map_deinit(&s->patterns);
    channel_moves_deinit(&s->moves);
    copy_events_deinit(&s->copy_events);
    downlinks_deinit(&s->downlinks);
    buf_deinit(&s->key);
    buf_deinit(&s->counts);
    list_remove(&s->listener.link);
    mem_free_sized(s, sizeof(*s));
    *subscriptions = NULL;
}

/* --- gaps --- */

static bool pattern_may_begin_with(struct slice pattern, struct slice start) {
    size_t same = 0;
    while (same < pattern.len && same < start.len && pattern.ptr[same] == start.ptr[same])
        same++;
    return same == start.len || (same < pattern.len && strchr("*?[\\", pattern.ptr[same]));
}

static bool orders_matches(const struct topology *map, uint16_t shard, struct slice pattern) {
    for (unsigned i = 0; i < map->channel_homes.count; i++) {
        const struct pin *home = &map->channel_homes.all[i];
        if (map->owner[home->slot] == shard &&
            pattern_may_begin_with(pattern, (struct slice){home->name, home->prefix_len}))
            return true;
    }
    return map->owner[CHANNELS_COMMON_SLOT] == shard;
}

/* Without cluster mode, a message stays at the slot of its channel's name. */
static bool may_relay(const struct upstream *u) {
    return u == NULL || !u->identity.answered || u->identity.in_cluster;
}

/* Invalidations come from the proxy itself. In a pool with copies, another copy sends the same events. */
bool channel_needs_shard(struct subscriptions *s, const struct channel *ch, uint16_t shard) {
    struct servers *servers = s->servers;
    const struct topology *map = servers->map;
    if (!ch->everywhere) {
        const struct upstream *source = ch->counted && !may_relay(ch->counted) ? ch->counted : ch->owner;
        return source && strcmp(source->shard, map->shards[shard].name) == 0 &&
               !slice_eq(name_of(ch), SLICE(INVALIDATION_CHANNEL));
    }
    if (map->is_pool) return servers->router.copies == 1 && !servers_left_out(servers, shard);
    const struct upstream *u = shard < servers->count ? servers->of[shard] : NULL;
    if (!ch->gets_events && subscriptions_are_ordered(servers) && may_relay(u))
        return orders_matches(map, shard, name_of(ch));
    return servers_has_slots(servers, shard);
}

static void disconnect_from_shard(struct subscriptions *s, const char *name, bool spares_awaited) {
    uint16_t shard = topology_shard_named(s->servers->map, slice_of(name));
    if (shard == TOPOLOGY_NONE) return;
    VALUES_EACH(struct channel, ch, &s->channels) {
        bool is_spared =
            spares_awaited && ch->kind == KIND_PATTERN && proxy_settings_await(s->thread->conf, name_of(ch));
        if (!is_spared && channel_needs_shard(s, ch, shard))
            subscribers_disconnect(s, ch, servers_upstream(s->servers, shard)->bit);
    }
}

/* The shard's primary may have published while this thread was not listening. */
static void report_gap(void *owner, const char *shard) {
    disconnect_from_shard(owner, shard, false);
}

/* Like report_gap, for a gap that may only be a failure of the shard. A job worker can lose a job when it
 * reconnects, so the subscribers of patterns that match wait-for-keys stay connected. */
static void suspect_gap(struct subscriptions *s, const char *shard) {
    disconnect_from_shard(s, shard, true);
}

/* The rest of a `lost` push (server/pubsub/ordering.h). */
static void report_lost_message(struct subscriptions *s, const char *at, const char *end) {
    struct resp_token is_sharded, name;
    if (!resp_token_next(&at, end, &is_sharded) || !resp_token_next(&at, end, &name)) return;
    struct channel *ch =
        map_get(&s->channels, key_of(s, is_sharded.count ? KIND_SHARDED : KIND_CHANNEL, name.text));
    if (ch) subscribers_disconnect(s, ch, 0);
    VALUES_EACH(struct channel, pattern, &s->patterns) {
        struct slice glob = name_of(pattern);
        if (!is_sharded.count && glob_match(glob.ptr, glob.len, name.text.ptr, name.text.len, false))
            subscribers_disconnect(s, pattern, 0);
    }
}

/* A server knows its role before the map does. */
static bool leads_to_primary(const struct downlink *d) {
    return d->backend->understands[VERB_FEED] ? d->is_primary : d->backend->upstream->primary == NULL;
}

/* --- counts --- */

static void put_count(const struct subscriptions *s, struct buf *counts, const struct channel *ch) {
    if (counts->len == 0) fields_put_number(counts, topology_shards(s->servers->map) > 1);
    if (ch == NULL) return;
    fields_put_number(counts, ch->kind);
    fields_put_bytes(counts, name_of(ch));
    fields_put_number(counts, ch->clients);
}

/* A single shard accepts counts even without cluster mode, which says nothing about a second one. */
static bool have_all_accepted_counts(struct subscriptions *s) {
    LIST_EACH(const struct downlink, d, &s->downlinks.open, link) {
        if (d->counts == COUNTS_UNUSED && !d->must_reopen) return false;
    }
    TOPOLOGY_FOR(i, s->servers->map) {
        const struct downlink *d = downlink_of(servers_upstream(s->servers, i));
        if (d == NULL || d->counts != COUNTS_ACCEPTED) return false;
    }
    return topology_shards(s->servers->map) > 1;
}

/* A server that is down or busy changes nothing, so that an outage does not move every channel. */
static void note_answer_to_offer(struct subscriptions *s, bool is_accepted) {
    bool all_take_counts = is_accepted && (s->all_take_counts || have_all_accepted_counts(s));
    if (all_take_counts == s->all_take_counts) return;
    s->all_take_counts = all_take_counts;
    relocate_channels(s);
}

static void on_counts_answered(struct request *r) {
    struct backend *b = r->owner;
    struct downlink *d = b->owner;
    bool is_accepted = verb_is_answered(VERB_SUBSCRIBERS, buf_slice(&r->reply));
    if (d == NULL) return;
    if (d->counts == COUNTS_OFFERED) {
        d->counts = is_accepted ? COUNTS_ACCEPTED : COUNTS_UNUSED;
        struct subscriptions *s = subscriptions_of(b);
        if (is_accepted) subscriber_counts_note_server(s->clients->subscriber_counts, b->upstream, 1);
        if (!d->must_reopen && !(r->flags & REQUEST_FAILED)) note_answer_to_offer(s, is_accepted);
    }
    d->must_reopen |= is_accepted != (d->counts == COUNTS_ACCEPTED);
}

static void send_counts(struct downlink *d, const struct buf *counts) {
    struct backend *b = d->backend;
    if (d->counts == COUNTS_UNUSED || counts->len == 0) return;
    backend_send_words(b, request_new(b->upstream->thread, NULL, on_counts_answered, b),
                       VERB_ARGV(VERB_SUBSCRIBERS, buf_slice(counts)), VERB_ARGC);
}

void channels_send_counts(struct subscriptions *s) {
    LIST_EACH(struct downlink, d, &s->downlinks.open, link) {
        send_counts(d, &s->counts);
    }
    buf_recycle(&s->counts);
}

/* The verb must precede the downlink's first subscription. */
static void offer_counts(struct subscriptions *s, struct downlink *d) {
    struct buf counts = {0};
    d->counts = COUNTS_OFFERED;
    put_count(s, &counts, NULL);
    send_counts(d, &counts);
    buf_deinit(&counts);
}

static void send_all_counts(struct subscriptions *s, struct downlink *d) {
    struct buf counts = {0};
    if (d->counts == COUNTS_UNUSED) return;
    VALUES_EACH(struct channel, ch, &s->channels) {
        put_count(s, &counts, ch);
        if (counts.len <= COUNTS_BYTES) continue;
        send_counts(d, &counts);
        buf_clear(&counts);
    }
    send_counts(d, &counts);
    buf_deinit(&counts);
}

/* --- downlinks --- */

static void downlink_pushed(struct backend *b, struct slice message);

/* Only ordered downlinks are open in advance at the next primary, so without them a failover is a gap too. If
 * the shard has a position, its next primary says whether there is a gap. */
static void downlink_lost(struct backend *b) {
    struct subscriptions *s = subscriptions_of(b);
    struct downlink *d = b->owner;
    if (d && !s->thread->closing) {
        bool was_heard = d->is_established && leads_to_primary(d);
        if (was_heard && b->understands[VERB_TAIL] && d->position->number)
            d->position->is_interrupted = true;
        else if (was_heard || !subscriptions_are_ordered(s->servers))
            suspect_gap(s, b->upstream->shard);
        if (d->counts == COUNTS_ACCEPTED)
            subscriber_counts_note_server(s->clients->subscriber_counts, b->upstream, -1);
    }
    if (d) downlinks_remove(d);
    b->owner = NULL;
    if (b->upstream->push_conn != b) return;
    b->upstream->push_conn = NULL;
    s->broken |= b->upstream->primary == NULL;
    channel_moves_hurry(&s->moves, b->upstream);
}

/* A confirmation leaves no reply. */
static void sharded_answered(struct request *r) {
    struct subscriptions *s = r->owner;
    if (r->reply.len == 0) return;
    s->refused = true;
    s->moved |= request_has_error(r, ERROR_MOVED);
}

/* The reply is the confirmation, which is a push, or an error. */
static void ask_for_sharded(struct subscriptions *s, struct backend *downlink, struct channel *ch) {
    if (downlink->upstream == ch->owner) ch->confirmed = false;
    backend_send_words(downlink, request_new(s->thread, NULL, sharded_answered, s),
                       (struct slice[]){SLICE("SSUBSCRIBE"), name_of(ch)}, 2);
}

/* SUNSUBSCRIBE is answered by a push or by MOVED. In the first case it has received the reply to the PING
 * behind it. */
static void sharded_left(struct request *r) {
    if (r->reply.len && r->reply.ptr[0] != '-') backend_confirm(r->owner);
}

static void downlink_say(struct subscriptions *s, struct backend *downlink, struct channel *ch, bool joins) {
    if (joins && ch->kind == KIND_SHARDED) {
        ask_for_sharded(s, downlink, ch);
        return;
    }
    const char *command = joins ? kinds[ch->kind].subscribe : kinds[ch->kind].unsubscribe;
    struct slice words[] = {slice_of(command), name_of(ch)};
    if (ch->kind == KIND_SHARDED)
        backend_send_words(downlink, request_new(s->thread, NULL, sharded_left, downlink), words, 2);
    else
        backend_write_words(downlink, words, 2);
    downlink_ping(downlink, request_ignore, NULL);
}

static void gossip_known(struct request *r) {
    struct upstream *u = r->owner;
    u->gossips = info_text_int(buf_slice(&r->reply), "cluster_stats_messages_sent") > 0;
}

static bool has_unordered_downlink(const struct upstream *u) {
    return u->push_conn && !u->push_conn->understands[VERB_FEED];
}

static const struct upstream *primary_of(const struct upstream *u) {
    return u->primary ? u->primary : u;
}

static bool names_server(const struct channel *ch, const struct upstream *u) {
    return ch->owner == u || ch->second == u || ch->counted == u;
}

/* A channel belongs on all downlinks of a shard. Just after a failover, it still names the former primary. */
static bool belongs(const struct channel *ch, const struct upstream *u) {
    if (ch->clients == 0) return false;
    u = primary_of(u);
    for (unsigned i = 0; i < u->replica_count; i++)
        if (names_server(ch, u->replicas[i])) return true;
    return ch->everywhere || names_server(ch, u);
}

static void on_downlink_established(struct request *r) {
    struct backend *b = r->owner;
    struct downlink *d = b->owner;
    if (d == NULL || d->must_reopen) return;
    struct subscriptions *s = subscriptions_of(b);
    bool resumes = b->understands[VERB_TAIL] && d->continues_position;
    if (subscriptions_are_ordered(s->servers) && leads_to_primary(d) && !resumes)
        suspect_gap(s, b->upstream->shard);
    d->is_established = true;
    subscribers_settle(s);
}

/* Subscribes to all that belongs on the server's downlink. An unordered downlink of a replica would repeat
 * messages.
 */
static void complete_downlink(struct subscriptions *s, struct upstream *u) {
    struct downlink *downlink = u->push_conn ? u->push_conn->owner : NULL;
    if (downlink == NULL || downlink->is_complete || (u->primary && has_unordered_downlink(u))) return;
    downlink->is_complete = true;
    VALUES_EACH(struct channel, ch, &s->channels) {
        if (belongs(ch, u)) downlink_say(s, u->push_conn, ch, true);
    }
    send_all_counts(s, downlink);
    downlink->continues_position = downlink->position->number != 0;
    if (subscriptions_are_ordered(s->servers)) downlinks_tell_position(downlink);
    downlink_ping(u->push_conn, on_downlink_established, u->push_conn);
}

/* A server that has left the map misses new channels, and may return. */
static void complete_downlinks(struct subscriptions *s) {
    LIST_EACH(struct downlink, downlink, &s->downlinks.open, link) {
        if (downlink->backend->upstream->left_us)
            downlink->is_complete = false;
        else
            complete_downlink(s, downlink->backend->upstream);
    }
}

static void on_replica_answered(struct request *r) {
    struct backend *b = r->owner;
    if (b->owner) complete_downlink(subscriptions_of(b), b->upstream);
}

static bool open_downlink(struct subscriptions *s, struct upstream *u) {
    struct backend *b = backend_for_pushes(u, downlink_pushed, downlink_lost);
    if (b == NULL || b->state == BACKEND_CLOSING) return false;
    u->push_conn = b;
    b->owner = downlinks_add(&s->downlinks, b, subscriptions_are_ordered(s->servers));
    if (topology_is_deployment(s->servers->map)) offer_counts(s, b->owner);
    backend_send_words(b, request_new(s->thread, NULL, gossip_known, u),
                       (struct slice[]){SLICE("CLUSTER"), SLICE("INFO")}, 2);
    return true;
}

static void open_replica_downlinks(struct subscriptions *s, const struct upstream *primary) {
    for (unsigned i = 0; subscriptions_are_ordered(s->servers) && i < primary->replica_count; i++) {
        struct upstream *u = primary->replicas[i];
        if (u->push_conn == NULL && !u->closing && open_downlink(s, u))
            downlink_ping(u->push_conn, on_replica_answered, u->push_conn);
    }
}

static void open_all_replica_downlinks(struct subscriptions *s) {
    s->replicas_tried_us = io_now_us(s->thread->io);
    for (unsigned i = 0; i < s->servers->count; i++)
        if (s->servers->of[i] && s->servers->of[i]->push_conn) open_replica_downlinks(s, s->servers->of[i]);
}

/* Opens a primary's downlink with all that belongs there. If the server is down, tend tries again. */
static void ensure_downlink(struct subscriptions *s, struct upstream *u) {
    if (u->push_conn) return;
    if (!open_downlink(s, u)) {
        s->broken = true;
        return;
    }
    copy_events_forget(&s->copy_events, u);
    complete_downlink(s, u);
    open_replica_downlinks(s, u);
}

static void tell(struct subscriptions *s, struct upstream *u, struct channel *ch, bool joins) {
    for (unsigned i = 0; i < u->replica_count; i++) {
        struct backend *b = u->replicas[i]->push_conn;
        if (b && b->understands[VERB_FEED]) downlink_say(s, b, ch, joins);
    }
    if (u->push_conn)
        downlink_say(s, u->push_conn, ch, joins);
    else if (joins)
        ensure_downlink(s, u); /* a fresh one is told all its channels */
}

/* Tells the servers of `of` about `ch`, except those of `unchanged`, which may be NULL. A
 * shard that has left the map keeps its downlink for a moment. */
static void tell_servers(struct subscriptions *s, struct channel *ch, bool joins, const struct channel *of,
                         const struct channel *unchanged) {
    TOPOLOGY_FOR(i, s->servers->map) {
        struct upstream *u = servers_upstream(s->servers, i);
        if (belongs(of, u) && !(unchanged && belongs(unchanged, u))) tell(s, u, ch, joins);
    }
    for (unsigned i = 0; i < s->servers->unmapped_count; i++) {
        struct upstream *u = s->servers->unmapped[i];
        if (u->push_conn && belongs(of, u) && !(unchanged && belongs(unchanged, u))) tell(s, u, ch, joins);
    }
}

static uint32_t place_of(const struct servers *s, enum kind kind, struct slice name) {
    if (kind == KIND_SHARDED || !subscriptions_are_ordered(s)) return router_place(&s->router, name);
    return channels_ordering_slot(&s->map->channel_homes, name);
}

/* Servers without cluster mode pass no message on, and older proxies listen only at the name's slot. An
 * ordering shard that has never answered may be down, so it must not become a part of a transaction. */
uint32_t subscriptions_publish_place(struct servers *s, struct slice channel, bool is_queued) {
    uint32_t place = place_of(s, KIND_CHANNEL, channel);
    if (!subscriptions_are_ordered(s) || s->map->shard_count == 1) return place;
    const struct upstream *u = servers_owner(s, place);
    if (likely(u && u->identity.in_cluster)) return place;
    uint32_t named = router_place(&s->router, channel);
    if (u == NULL || u->identity.answered || is_queued) return named;
    u = servers_owner(s, named);
    return u && u->identity.answered && !u->identity.in_cluster ? named : place;
}

static void choose_servers(struct subscriptions *s, struct channel *ch) {
    const struct topology *map = s->servers->map;
    if (ch->everywhere) return;
    bool is_ordered = subscriptions_are_ordered(s->servers);
    uint32_t place = place_of(s->servers, ch->kind, name_of(ch));
    /* If its home has changed, some servers still use the former place. */
    if (place != ch->place && ch->place < SLOTS_COUNT) {
        ch->counted_place = ch->place;
        ch->has_changed_home = true;
    }
    ch->place = place;
    ch->owner = servers_owner(s->servers, place);
    bool needs_counted =
        is_ordered && ch->kind == KIND_CHANNEL && (ch->has_changed_home || !s->all_take_counts);
    ch->counted = needs_counted ? servers_owner(s->servers, ch->counted_place) : NULL;
    ch->second = s->servers->router.copies > 1 ? copy_events_substitute(&s->copy_events, name_of(ch)) : NULL;
    if (!map->has_migrated) return;
    if (ch->kind == KIND_CHANNEL) ch->second = channel_moves_source(&s->moves, place, ch->epoch);
    if (ch->second == NULL && (is_ordered || ch->kind == KIND_SHARDED) && slot_set_has(&map->copied, place))
        ch->second = servers_upstream(s->servers, map->copy_target);
}

/* Whether another shard has taken the channel over before this thread subscribed there. */
static bool has_moved_unprepared(const struct subscriptions *s, const struct channel *ch,
                                 const struct channel *was) {
    return subscriptions_are_ordered(s->servers) && ch->clients && ch->owner && was->owner &&
           !belongs(was, ch->owner) && strcmp(ch->owner->shard, was->owner->shard) != 0 &&
           !slice_eq(name_of(ch), SLICE(INVALIDATION_CHANNEL));
}

static void relocate_channels(struct subscriptions *s) {
    VALUES_EACH(struct channel, ch, &s->channels) {
        struct channel was = *ch;
        choose_servers(s, ch);
        if (has_moved_unprepared(s, ch, &was)) subscribers_disconnect(s, ch, 0);
        if (ch->owner == was.owner && ch->second == was.second && ch->counted == was.counted) continue;
        tell_servers(s, ch, false, &was, ch);
        /* The target may have refused the early subscription, so it is asked again. */
        tell_servers(s, ch, true, ch, ch->kind == KIND_SHARDED ? NULL : &was);
    }
    subscribers_renew_barriers(s);
}

/* Every shard of a deployment needs the counts, because scripts and transactions publish there. */
static void open_downlinks_for(struct subscriptions *s, const struct channel *ch) {
    TOPOLOGY_FOR(i, s->servers->map) {
        struct upstream *u = servers_upstream(s->servers, i);
        if (topology_is_deployment(s->servers->map) || belongs(ch, u)) ensure_downlink(s, u);
    }
}

static void open_downlinks(struct subscriptions *s) {
    s->broken = false;
    VALUES_EACH(struct channel, ch, &s->channels) {
        open_downlinks_for(s, ch);
        if (topology_is_deployment(s->servers->map)) break;
    }
}

static void note_moved_slots(struct subscriptions *s, const struct topology *old,
                             const struct topology *now) {
    uint16_t shard = TOPOLOGY_NONE;
    const struct upstream *from = NULL;
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++) {
        if (old->owner[slot] == now->owner[slot] || old->owner[slot] == TOPOLOGY_NONE) continue;
        if (old->owner[slot] != shard) {
            shard = old->owner[slot];
            from = servers_at(s->servers, old->shards[shard].primary.at);
        }
        if (from && has_unordered_downlink(from))
            channel_moves_begin(&s->moves, slot, from, s->servers->epoch, s->moves_clock_us);
    }
}

/* Owners by another map. What is in both keeps its downlink; one that left has lost it already. */
static void map_changed(struct map_listener *l, const struct topology *old, const struct topology *now) {
    struct subscriptions *s = LIST_OWNER(l, struct subscriptions, listener);
    if (s->channels.count && now->has_migrated && !old->is_pool) note_moved_slots(s, old, now);
    s->asked_again_us = 0;
    relocate_channels(s);
    open_downlinks(s); /* patterns and keyspace events need a new shard's downlink at once */
    complete_downlinks(s);
    if (s->channels.count) open_all_replica_downlinks(s);
    downlinks_confirm_move(&s->downlinks, !s->broken);
}

/* MOVED comes from a former owner, or from a target that has yet to learn of its move. That target is asked
 * at every tick, because a short move would be over before ASK_AGAIN_US. */
static void follow_moved(struct subscriptions *s) {
    if (!s->moved) return;
    s->moved = false;
    VALUES_EACH(struct channel, ch, &s->channels) {
        if (ch->kind != KIND_SHARDED) continue;
        if (!ch->confirmed) redirect_find_owner(s->clients, name_of(ch));
        if (ch->second) tell_servers(s, ch, true, ch, &(struct channel){.clients = 1, .owner = ch->owner});
    }
}

/* A server has a newer role than the map shows, as when the proxy cannot reach its sentinels. */
static void follow_roles(struct subscriptions *s) {
    if (s->downlinks.version <= s->servers->map->record_version ||
        s->downlinks.version == s->searched_version)
        return;
    struct slot_set asked = {0};
    char tag[SLOTS_TAG_CHARS + 1];
    s->searched_version = s->downlinks.version;
    VALUES_EACH(struct channel, ch, &s->channels) {
        uint32_t slot = ch->everywhere ? CHANNELS_COMMON_SLOT : ch->place;
        if (s->servers->map->is_pool || slot_set_has(&asked, slot) || ch->second) continue;
        slot_set_add(&asked, slot);
        redirect_find_owner(s->clients, slice_of(slots_tag_for(slot, tag)));
    }
}

static void ask_again(struct subscriptions *s) {
    int64_t now_us = io_now_us(s->thread->io);
    if (!s->refused || now_us - s->asked_again_us < ASK_AGAIN_US) return;
    s->refused = false;
    s->asked_again_us = now_us;
    VALUES_EACH(struct channel, ch, &s->channels) {
        if (ch->kind == KIND_SHARDED && (!ch->confirmed || ch->second)) tell_servers(s, ch, true, ch, NULL);
    }
}

static void on_pong(struct request *r) {
    ((struct subscriptions *)r->owner)->pings--;
}

static void ping_downlink(struct subscriptions *s, struct upstream *u) {
    if (u->push_conn == NULL) return;
    s->pings++;
    downlink_ping(u->push_conn, on_pong, s);
}

/* The overlap after a move is measured in rounds of PINGs on all downlinks. So its time stands still while a
 * server or this thread stalls, and a message that is late for that reason is not given up. */
static void advance_moves_clock(struct subscriptions *s) {
    int64_t now_us = io_now_us(s->thread->io);
    if (s->pings && now_us - s->pinged_us < STALL_MAX_US) return;
    s->moves_clock_us += ROUND_US;
    if (s->pings) return;
    s->pinged_us = now_us;
    TOPOLOGY_FOR(i, s->servers->map) ping_downlink(s, servers_upstream(s->servers, i));
    for (unsigned i = 0; i < s->servers->unmapped_count; i++)
        ping_downlink(s, s->servers->unmapped[i]);
}

static void deliver_waiting(struct subscriptions *s);

static void on_replica_offset(struct request *r) {
    struct backend *b = r->owner;
    struct downlink *d = b->owner;
    int64_t offset = info_text_int(buf_slice(&r->reply), "slave_read_repl_offset");
    if (d == NULL || offset == 0 || !is_unreachable(primary_of(b->upstream))) return;
    d->advances = d->replica_offset && offset > d->replica_offset ? d->advances + 1 : d->advances;
    d->replica_offset = offset;
    if (d->advances >= LIVING_ADVANCES) report_gap(subscriptions_of(b), d->shard);
}

/* Only its replicas show whether a primary that cannot be reached is alive. */
static void watch_replicas(struct subscriptions *s, const struct upstream *primary) {
    for (unsigned i = 0; i < primary->replica_count; i++) {
        struct backend *b = primary->replicas[i]->push_conn;
        if (b == NULL) continue;
        struct downlink *d = b->owner;
        if (is_unreachable(primary))
            backend_send_words(b, request_new(s->thread, NULL, on_replica_offset, b),
                               (struct slice[]){SLICE("INFO"), SLICE("replication")}, 2);
        else
            d->replica_offset = d->advances = 0;
    }
}

/* A machine that refuses connections is reachable, and runs no primary. Any other may run one, so subscribers
 * wait for it only as long as requests do, and can then move to another proxy. */
static bool may_be_cut_off(const struct upstream *u, struct shard_position *p) {
    if (!is_unreachable(u) || strcmp(u->down_why, strerror(ECONNREFUSED)) == 0) {
        p->silent_since_us = 0;
        return false;
    }
    if (p->silent_since_us == 0) p->silent_since_us = io_now_us(u->thread->io);
    return retry_is_over(u->thread, upstream_wait_start_us(u, p->silent_since_us));
}

/* Finds a new primary that this thread cannot reach. An outdated map may name one that has handed over. */
static void check_primaries(struct subscriptions *s) {
    int64_t now_us = io_now_us(s->thread->io);
    if (now_us - s->checked_us < ASK_AGAIN_US || s->downlinks.version > s->servers->map->record_version)
        return;
    s->checked_us = now_us;
    TOPOLOGY_FOR(i, s->servers->map) {
        const struct upstream *u = servers_upstream(s->servers, i);
        const struct downlink *d = downlink_of(u);
        struct shard_position *p = downlinks_position(&s->downlinks, u->shard);
        if (p == NULL) {
            if (is_unreachable(u)) suspect_gap(s, u->shard);
            continue;
        }
        watch_replicas(s, u);
        if (may_be_cut_off(u, p)) suspect_gap(s, u->shard);
        if (d == NULL || !d->is_established || !leads_to_primary(d)) continue;
        bool is_numbered = d->backend->understands[VERB_TAIL];
        bool was_interrupted = p->is_interrupted;
        p->is_interrupted = false;
        if (!is_numbered) *p = (struct shard_position){0};
        if (was_interrupted && !is_numbered) suspect_gap(s, u->shard);
    }
}

void subscriptions_tend(struct subscriptions *s) {
    const char *late = downlinks_tick(&s->downlinks);
    if (late)
        log_notice(
            s->thread->log,
            "Shard '%s' is late with a transaction's events or messages. Subscribers get the others first",
            late);
    if (s->moves.slots) advance_moves_clock(s);
    if (channel_moves_tend(&s->moves, s->moves_clock_us, deliver_withheld, s)) relocate_channels(s);
    if (copy_events_tend(&s->copy_events)) relocate_channels(s);
    deliver_waiting(s);
    subscribers_tend(s);
    if (s->channels.count == 0) {
        downlinks_forget_positions(&s->downlinks);
        return;
    }
    check_primaries(s);
    follow_roles(s);
    follow_moved(s);
    ask_again(s);
    if (s->broken) open_downlinks(s);
    if (io_now_us(s->thread->io) - s->replicas_tried_us >= REPLICAS_US) open_all_replica_downlinks(s);
    downlinks_confirm_move(&s->downlinks, !s->broken);
}

/* --- messages --- */

/* Nodes of a Redis Cluster tell each other of every message, and each tells those who have a pattern: one is
 * enough. */
static bool is_echo(struct subscriptions *s, const struct upstream *u, const struct channel *ch,
                    struct slice channel, struct slice message) {
    bool migrates = s->servers->map->has_migrated;
    if (unlikely(s->servers->router.copies > 1))
        return copy_events_is_surplus(&s->copy_events, u, channel, message);
    if (ch->kind == KIND_SHARDED || channels_is_event(channel)) return false;
    bool forwards = u->gossips || u->identity.in_cluster;
    if (!migrates && !(forwards && (ch->kind == KIND_PATTERN || ch->counted))) return false;
    uint32_t place = ch->everywhere ? place_of(s->servers, KIND_CHANNEL, channel) : ch->place;
    const struct upstream *owner = servers_owner(s->servers, place);
    bool is_owner = primary_of(u) == owner;
    /* An ordered downlink has the only copy, unless the owner is of 0.3.0 and pushes all. */
    if (!has_unordered_downlink(u) &&
        !(owner && owner->push_conn && ((struct downlink *)owner->push_conn->owner)->has_declined))
        is_owner = true;
    if (likely(s->moves.slots == NULL)) return !is_owner;
    return !channel_moves_admit(&s->moves, place, ch->epoch, u, is_owner, message, s->moves_clock_us);
}

/* Returns the subscription that a push is a message for, or NULL. `*channel` is where it was published. */
static struct channel *subscription_of(struct subscriptions *s, struct slice push, struct slice *channel) {
    const char *at = push.ptr, *end = push.ptr + push.len;
    struct resp_token head, what, name, published;
    enum kind kind;
    if (!resp_token_next(&at, end, &head) || !resp_token_next(&at, end, &what)) return NULL;
    if (slice_eq(what.text, SLICE("message")))
        kind = KIND_CHANNEL;
    else if (slice_eq(what.text, SLICE("pmessage")))
        kind = KIND_PATTERN;
    else if (slice_eq(what.text, SLICE("smessage")))
        kind = KIND_SHARDED;
    else
        return NULL;
    if (!resp_token_next(&at, end, &name)) return NULL;
    if (kind == KIND_PATTERN && !resp_token_next(&at, end, &published)) return NULL;
    if (kind == KIND_PATTERN && slice_eq(published.text, SLICE(HELLO_CHANNEL)))
        return NULL; /* a message between sentinels */
    *channel = kind == KIND_PATTERN ? published.text : name.text;
    return map_get(&s->channels, key_of(s, kind, name.text));
}

static void deliver_withheld(void *owner, struct slice message) {
    struct slice channel;
    const struct channel *ch = subscription_of(owner, message, &channel);
    if (ch) subscribers_deliver(ch, message);
}

/* After a move, the first messages from the target and the last ones from the source may become readable at
 * the same time, and be read in either order. So the target's wait a moment. */
static bool waits_for_last_sender(struct subscriptions *s, struct channel *ch, const struct upstream *u,
                                  struct slice message) {
    if (ch->kind != KIND_SHARDED || !s->servers->map->has_migrated) return false;
    if (ch->sender == u || (!has_unordered_downlink(u) && ch->waiting.len == 0)) return false;
    if (ch->waiting.len == 0) s->waiting_us = io_now_us(s->thread->io);
    buf_append_slice(&ch->waiting, message);
    return true;
}

static void deliver_waiting(struct subscriptions *s) {
    if (s->waiting_us == 0 || io_now_us(s->thread->io) - s->waiting_us < SETTLE_US) return;
    s->waiting_us = 0;
    VALUES_EACH(struct channel, ch, &s->channels) {
        if (ch->waiting.len == 0) continue;
        const char *at = ch->waiting.ptr, *end = at + ch->waiting.len;
        for (const char *start = at; at < end && resp_value_skip(&at, end); start = at)
            subscribers_deliver(ch, (struct slice){start, (size_t)(at - start)});
        buf_deinit(&ch->waiting);
        ch->sender = ch->owner;
    }
}

/* What a server says of sharded channels: that it has one, or lost it. */
static void note_sharded(struct subscriptions *s, struct backend *b, struct slice name, bool has) {
    struct channel *ch = map_get(&s->channels, key_of(s, KIND_SHARDED, name));
    if (has && b->first && b->first->done == sharded_answered) backend_confirm(b);
    if (ch == NULL || !belongs(ch, b->upstream)) return;
    if (!has) {
        ask_for_sharded(s, b, ch);
        return;
    }
    if (ch->owner == b->upstream) ch->confirmed = true;
}

static void downlink_pushed(struct backend *b, struct slice message) {
    struct subscriptions *s = subscriptions_of(b);
    struct slice channel;
    if (b->owner == NULL || downlinks_take_number(b->owner, message)) return;
    struct channel *ch = subscription_of(s, message, &channel);
    if (ch && !is_echo(s, b->upstream, ch, channel, message) &&
        !waits_for_last_sender(s, ch, b->upstream, message)) {
        if (!downlinks_take_message(b->owner, message)) subscribers_deliver(ch, message);
        return;
    }
    downlinks_take_other(b->owner, message);
    if (ch) return;
    const char *at = message.ptr, *end = message.ptr + message.len;
    struct resp_token head, what, name;
    if (!resp_token_next(&at, end, &head) || !resp_token_next(&at, end, &what)) return;
    /* For other confirmations, PING's reply tells the same. */
    bool joined = slice_eq(what.text, SLICE("ssubscribe"));
    if ((joined || slice_eq(what.text, SLICE("sunsubscribe"))) && resp_token_next(&at, end, &name))
        note_sharded(s, b, name.text, joined);
    if (slice_eq(what.text, SLICE("lost"))) report_lost_message(s, at, end);
    if (s->awaits_merge && what.type == '+') subscribers_settle(s);
}

/* --- joining and leaving --- */

static struct channel *channel_new(struct subscriptions *s, enum kind kind, struct slice name) {
    struct channel *ch = mem_zalloc(sizeof(*ch));
    ch->kind = kind;
    ch->everywhere = kind == KIND_PATTERN || (kind == KIND_CHANNEL && channels_is_event(name));
    ch->gets_events = ch->everywhere && (pattern_may_begin_with(name, SLICE("__key")) ||
                                         pattern_may_begin_with(name, SLICE("__subkey")));
    list_init(&ch->members);
    buf_append_slice(&ch->key, key_of(s, kind, name));
    ch->epoch = s->servers->epoch;
    ch->place = place_of(s->servers, kind, name);
    ch->counted_place = pins_slot(&s->servers->map->channel_homes, PIN_NO_DB, name);
    choose_servers(s, ch);
    ch->sender = ch->owner;
    map_put(&s->channels, buf_slice(&ch->key), ch);
    if (kind == KIND_PATTERN) map_put(&s->patterns, name, ch);
    return ch;
}

static void note_count(struct subscriptions *s, const struct channel *ch, int change, bool changes_servers) {
    if (!tracking_is_mailbox(name_of(ch)))
        subscriber_counts_note(s->clients->subscriber_counts, buf_slice(&ch->key), change,
                               changes_servers ? change : 0);
    put_count(s, &s->counts, ch);
    if (s->counts.len > COUNTS_BYTES) channels_send_counts(s);
}

struct channel *channel_add_client(struct subscriptions *s, enum kind kind, struct slice name) {
    struct channel *ch = map_get(&s->channels, key_of(s, kind, name));
    if (ch == NULL) ch = channel_new(s, kind, name);
    if (ch->clients++ == 0) {
        tell_servers(s, ch, true, ch, NULL);
        open_downlinks_for(s, ch);
    }
    note_count(s, ch, 1, ch->clients == 1);
    return ch;
}

void channel_remove_client(struct subscriptions *s, struct channel *ch) {
    must(ch->clients > 0);
    if (ch->clients == 1) tell_servers(s, ch, false, ch, NULL);
    ch->clients--;
    note_count(s, ch, -1, ch->clients == 0);
}

void channel_free_if_unused(struct subscriptions *s, struct channel *ch) {
    if (!list_empty(&ch->members)) return;
    must(ch->clients == 0);
    if (ch->kind == KIND_PATTERN) map_remove(&s->patterns, name_of(ch));
    map_remove(&s->channels, buf_slice(&ch->key));
    buf_deinit(&ch->key);
    buf_deinit(&ch->waiting);
    mem_free_sized(ch, sizeof(*ch));
}
