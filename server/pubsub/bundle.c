/* A stamp is a time in microseconds, followed by the number of the shard that made it. A server's clock is
 * the greatest stamp that it has seen.
 *
 * A message of a bundle has three more words on the bus: the stamp, its position, and the parts if it is the
 * last message for the owner of its channel. Older servers ignore these words.
 *
 * A server of 0.3.0 has no relay, so its copy on the bus must reach the ordered downlinks. Later servers mark
 * their copies in ways that 0.3.0 accepts: by a third word, or by a position from FIRST_POSITION on. */
#include "server/pubsub/bundle.h"
#include "common/base/num.h"
#include "common/base/panic.h"
#include "common/base/split.h"
#include "common/io/io.h"
#include "common/protocol/own_requests.h"
#include "common/protocol/verbs.h"
#include "common/sites/channels.h"
#include "server/keyspace/request/call.h"
#include "server/pubsub/pubsub_int.h"
#include <inttypes.h>

#define SHARD_BITS 10
static_assert(SLOT_MAP_SHARDS_MAX <= 1 << SHARD_BITS, "a stamp holds the number of any shard");
#define STAMP_MAX ((uint64_t)1 << 62) /* of those that are received, so that the clock cannot overflow */

#define FIRST_POSITION ((uint64_t)1 << 32)

enum bus_word { WORD_CHANNEL, WORD_MESSAGE, WORD_STAMP, WORD_POSITION, WORD_PARTS, BUS_WORDS };

/* In bundle.held, followed by the bytes of the channel and the message. */
struct held {
    uint64_t position, id;
    size_t channel_len, message_len;
    bool sharded, is_journaled;
};

struct message {
    uint64_t position;
    struct publication p;
};

/* --- the cluster --- */

void bundles_start(struct pubsub *ps, const struct bundle_cluster *cluster) {
    ps->cluster = *cluster;
}

struct shards {
    const struct slot_map *map; /* NULL outside a deployment */
    uint16_t own;
};

static struct shards shards_of(const struct pubsub *ps) {
    struct shards s = {0};
    if (ps->cluster.map) s.map = ps->cluster.map(ps->cluster.owner, &s.own);
    return s;
}

/* The shard at which proxies listen to the channel, or SLOT_MAP_NONE if that is this one. */
static uint16_t other_owner(struct shards s, struct slice channel) {
    uint16_t owner = s.map ? s.map->owner[slots_of_key(channel)] : SLOT_MAP_NONE;
    return owner == s.own ? SLOT_MAP_NONE : owner;
}

static unsigned ordering_slot(const struct pubsub *ps, struct slice channel, bool sharded) {
    return sharded ? slots_of_key(channel) : channels_ordering_slot(ps->cluster.channel_homes, channel);
}

bool bundles_can_relay(const struct pubsub *ps) {
    return shards_of(ps).map != NULL;
}

bool bundles_is_foreign(const struct pubsub *ps, struct slice channel, bool sharded) {
    struct shards s = shards_of(ps);
    return s.map && s.map->owner[ordering_slot(ps, channel, sharded)] != s.own;
}

/* --- downlinks --- */

bool bundles_add_downlink(struct pubsub *ps, struct call *call) {
    if (call->reply->proto != 3 || ps->cluster.map == NULL) return false;
    map_put(&ps->downlinks, pubsub_session_key(call->session), call->session);
    resp_simple(call->reply, VERB_UNDERSTOOD);
    return true;
}

void bundles_session_gone(struct pubsub *ps, const struct session *s) {
    if (ps->downlinks.count) map_remove(&ps->downlinks, pubsub_session_key(s));
}

static bool downlinks_have(const struct pubsub *ps, enum pubsub_kind kind) {
    return ps->downlinks.count && pubsub_count(ps, kind);
}

uint64_t bundles_clock(const struct pubsub *ps) {
    bool events =
        ps->observer.wanted && (downlinks_have(ps, PUBSUB_CHANNEL) || downlinks_have(ps, PUBSUB_PATTERN));
    return events || downlinks_have(ps, PUBSUB_SHARD) ? ps->clock + 1 : 0;
}

static bool downlinks_subscribe(const struct pubsub *ps) {
    return downlinks_have(ps, PUBSUB_CHANNEL) || downlinks_have(ps, PUBSUB_PATTERN) ||
           downlinks_have(ps, PUBSUB_SHARD);
}

static void begin_mark(struct pubsub *ps, const struct bundle *b, const char *name, int elements) {
    buf_clear(&ps->mark);
    buf_printf(&ps->mark, ">%d\r\n+%s\r\n:%" PRIu64 "\r\n:%d\r\n", elements, name, b->stamp, b->is_relayed);
}

const struct buf *bundle_mark_for(struct pubsub *ps, const struct session *s) {
    if (!ps->bundle->has_part || map_get(&ps->downlinks, pubsub_session_key(s)) == NULL) return NULL;
    begin_mark(ps, ps->bundle, "bundle-next", 4);
    buf_printf(&ps->mark, ":%" PRIu64 "\r\n", ps->bundle->position);
    return &ps->mark;
}

static void push_mark_to_downlinks(struct pubsub *ps, enum receivers to) {
    const struct session *running = ps->exec ? exec_running_session(ps->exec) : NULL;
    struct slice key;
    void *downlink;
    for (size_t cursor = 0; map_next(&ps->downlinks, &cursor, &key, &downlink);)
        if (downlink != running &&
            to & (pubsub_is_ordered_downlink(ps, downlink) ? TO_ORDERED_DOWNLINKS : TO_OTHERS))
            pubsub_push(downlink, running, &ps->mark);
}

static void end_part(struct pubsub *ps, struct bundle *b, struct slice parts, enum receivers to) {
    begin_mark(ps, b, "bundle-end", 4);
    buf_printf(&ps->mark, "$%zu\r\n", parts.len);
    buf_append_slice(&ps->mark, parts);
    buf_append_str(&ps->mark, "\r\n");
    push_mark_to_downlinks(ps, to);
    b->has_part = false;
}

/* --- beginning --- */

static void see_stamp(struct pubsub *ps, uint64_t stamp) {
    if (stamp > ps->clock && stamp < STAMP_MAX) ps->clock = stamp;
}

/* The turn's time can be older than a request that the turn has read from shared memory. */
uint64_t bundles_next_stamp(struct pubsub *ps) {
    io_now_refresh(ps->cluster.io);
    uint64_t now_us = (uint64_t)io_wall_us(ps->cluster.io), next_us = (ps->clock >> SHARD_BITS) + 1;
    return ps->clock = (now_us > next_us ? now_us : next_us) << SHARD_BITS | shards_of(ps).own;
}

static void make_current(struct pubsub *ps, struct bundle *b) {
    bundles_end_turn(ps);
    must(ps->bundle == NULL && b->stamp == 0);
    ps->bundle = b;
}

void bundle_begin(struct pubsub *ps, struct bundle *b, uint64_t clock) {
    make_current(ps, b);
    see_stamp(ps, clock);
    b->stamp = bundles_next_stamp(ps);
    b->has_part = bundles_clock(ps) != 0;
    b->position = FIRST_POSITION;
    b->holds = true;
}

void bundle_join(struct pubsub *ps, struct bundle *b, uint64_t stamp, struct slice parts) {
    make_current(ps, b);
    if (stamp == 0 && bundles_clock(ps) == 0) return;
    see_stamp(ps, stamp);
    b->stamp = stamp ? stamp : bundles_next_stamp(ps);
    b->has_part = true;
    if (parts.len) buf_append_slice(&b->parts, parts);
}

void bundles_pause(struct pubsub *ps) {
    if (ps->bundle == NULL || ps->bundle == &ps->turn_bundle) return;
    ps->bundle->is_named = false;
    ps->bundle = NULL;
}

/* --- publishing --- */

static void hold(struct bundle *b, const struct publication *p) {
    struct held head = {b->position + 1, p->id, p->channel.len, p->text.len, p->sharded, p->is_journaled};
    b->position += 2;
    buf_append(&b->held, &head, sizeof(head));
    buf_append_slice(&b->held, p->channel);
    buf_append_slice(&b->held, p->text);
}

static bool next_held(const struct bundle *b, size_t *at, struct message *m) {
    struct held head;
    if (*at == b->held.len) return false;
    memcpy(&head, b->held.ptr + *at, sizeof(head));
    const char *bytes = b->held.ptr + *at + sizeof(head);
    *m = (struct message){head.position,
                          {.channel = {bytes, head.channel_len},
                           .text = {bytes + head.channel_len, head.message_len},
                           .sharded = head.sharded,
                           .is_journaled = head.is_journaled,
                           .id = head.id}};
    *at += sizeof(head) + head.channel_len + head.message_len;
    return true;
}

/* The session whose reply waits for its messages, or NULL. */
static struct session *ordered_publisher(const struct pubsub *ps) {
    const struct session *running = exec_running_session(ps->exec);
    return running ? map_get(&ps->ordered_publishers, pubsub_session_key(running)) : NULL;
}

static struct durability_wait *wait_of_publisher(struct pubsub *ps) {
    if (ps->bundle && ps->bundle != &ps->turn_bundle) return &ps->bundle->relay_wait;
    struct session *s = ordered_publisher(ps);
    return s ? pubsub_wait_of(ps, s) : NULL;
}

static struct relay_entry entry_of(const struct pubsub *ps, const struct publication *p) {
    struct relay_entry e = {
        .channel = p->channel, .text = p->text, .id = p->id, .is_journaled = p->is_journaled};
    if (p->sharded) e.kind = bundles_is_foreign(ps, p->channel, true) ? RELAY_FOREIGN : RELAY_SHARDED;
    return e;
}

/* For a message that is relayed later than its request's writes are journaled. `receivers` is known here,
 * because proxies report their subscriber counts to every server. */
static void journal_unrelayed(struct pubsub *ps, struct publication *p, size_t receivers) {
    p->id = tail_identify(ps, p->channel, p->text);
    p->is_journaled = (receivers || ps->silent_sessions) && ps->ordered_downlinks.count;
    struct relay_entry e = entry_of(ps, p);
    if (p->is_journaled) tail_add_unrelayed(ps, ordering_slot(ps, p->channel, p->sharded), &e);
}

static void note_relayed(struct pubsub *ps, const struct publication *p) {
    tail_note_relayed(ps, &(struct relay_entry){.id = p->id, .is_journaled = p->is_journaled});
}

static void relay(struct pubsub *ps, unsigned slot, struct relay_entry *e) {
    struct bundle *b = bundle_holds(ps) || ps->bundle == &ps->turn_bundle ? ps->bundle : NULL;
    if (b && (!b->has_ordered_part || b->ordered_slot == slot)) {
        b->has_ordered_part = true;
        b->ordered_slot = (uint16_t)slot;
        e->stamp = b->stamp;
        e->position = b->position + !b->holds;
        b->position += 2;
    }
    ps->cluster.relay(ps->cluster.owner, slot, e, wait_of_publisher(ps));
}

/* For a message that reaches every primary, and no relay. */
static enum receivers receivers_of_broadcast(const struct pubsub *ps, struct slice channel) {
    return bundles_is_foreign(ps, channel, false) ? TO_OTHERS : TO_ALL;
}

/* A replica gets sharded messages from its primary. */
static bool needs_relay(const struct pubsub *ps, struct slice channel, bool sharded) {
    return bundles_can_relay(ps) && !(sharded && ps->keyspace->follows) &&
           ps->cluster.needs_relay(ps->cluster.owner, ordering_slot(ps, channel, sharded));
}

/* Reaches this server's subscribers, and the ordered downlinks wherever they are. */
static size_t publish_or_relay(struct pubsub *ps, struct publication *p) {
    bool is_relayed = needs_relay(ps, p->channel, p->sharded);
    if (likely(!is_relayed) || (!p->sharded && slice_eq(p->channel, SLICE(HELLO_CHANNEL)))) {
        note_relayed(ps, p);
        return pubsub_publish_to(ps, *p, is_relayed ? receivers_of_broadcast(ps, p->channel) : TO_ALL);
    }
    size_t receivers = entry_of(ps, p).kind == RELAY_FOREIGN
                           ? pubsub_proxy_count(ps, PUBSUB_SHARD, p->channel)
                           : pubsub_publish_to(ps, *p, TO_OTHERS);
    if (p->id == 0) journal_unrelayed(ps, p, receivers);
    struct relay_entry e = entry_of(ps, p);
    relay(ps, ordering_slot(ps, p->channel, p->sharded), &e);
    return receivers;
}

static size_t publish_in_cluster(struct pubsub *ps, struct slice channel, struct slice message, bool sharded,
                                 bool in_transaction) {
    struct publication p = {.channel = channel, .text = message, .sharded = sharded};
    if (bundle_holds(ps)) {
        size_t receivers = pubsub_count_receivers(ps, channel, sharded);
        journal_unrelayed(ps, &p, receivers);
        hold(ps->bundle, &p);
        return receivers;
    }
    /* In a bundle, a pipelined command could overtake the one before it, which is still being relayed. */
    if (!in_transaction && ps->bundle && needs_relay(ps, channel, sharded)) bundles_end_turn(ps);
    if (in_transaction && ps->bundle == NULL &&
        (other_owner(shards_of(ps), channel) != SLOT_MAP_NONE || needs_relay(ps, channel, sharded))) {
        ps->bundle = &ps->turn_bundle;
        ps->bundle->stamp = bundles_next_stamp(ps);
        ps->bundle->position = FIRST_POSITION;
        ps->bundle->has_part = downlinks_subscribe(ps);
    }
    size_t receivers = publish_or_relay(ps, &p);
    if (sharded) return receivers;
    if (ps->bundle == &ps->turn_bundle)
        hold(ps->bundle, &p);
    else
        ps->cluster.forward(ps->cluster.owner, (struct slice[]){channel, message, SLICE("")},
                            bundles_can_relay(ps) ? WORD_POSITION : WORD_STAMP);
    return receivers;
}

static __attribute__((noinline)) size_t publish_with_tail(struct pubsub *ps, struct slice channel,
                                                          struct slice message, bool sharded,
                                                          bool in_transaction) {
    tail_follow_role(ps);
    uint64_t journaled = ps->journaled_messages;
    size_t receivers = ps->cluster.forward ? publish_in_cluster(ps, channel, message, sharded, in_transaction)
                                           : pubsub_publish(ps, channel, message, sharded);
    struct session *s =
        ps->journaled_messages != journaled && !bundle_holds(ps) ? ordered_publisher(ps) : NULL;
    if (s) tail_await_replicas(ps, s);
    return receivers;
}

static bool has_subscribers(const struct pubsub *ps, enum pubsub_kind kind) {
    return ps->kinds[kind].names.count || ps->kinds[kind].proxy_counts.count;
}

size_t bundle_publish(struct pubsub *ps, struct slice channel, struct slice message, bool sharded,
                      bool in_transaction) {
    if (ps->cluster.forward || ps->tail.term_start || ps->ordered_downlinks.count)
        return publish_with_tail(ps, channel, message, sharded, in_transaction);
    bool may_be_heard = sharded ? has_subscribers(ps, PUBSUB_SHARD)
                                : has_subscribers(ps, PUBSUB_CHANNEL) || has_subscribers(ps, PUBSUB_PATTERN);
    return may_be_heard ? pubsub_publish(ps, channel, message, sharded) : 0;
}

/* --- receiving --- */

/* `part` is NULL for a message outside a bundle. */
static size_t publish_in(struct pubsub *ps, struct bundle *part, const struct message *m, enum receivers to) {
    bundles_end_turn(ps);
    struct bundle *outer = ps->bundle;
    if (part) see_stamp(ps, part->stamp);
    ps->bundle = part;
    size_t receivers = pubsub_publish_to(ps, m->p, to);
    ps->bundle = outer;
    return receivers;
}

size_t bundle_deliver(struct pubsub *ps, const struct slice *words, int count) {
    struct bundle part = {.has_part = true, .is_relayed = true};
    struct message m = {.p = {.channel = words[WORD_CHANNEL], .text = words[WORD_MESSAGE]}};
    tail_follow_role(ps);
    bool is_part = count == BUS_WORDS &&
                   num_parse_uint64(words[WORD_STAMP].ptr, words[WORD_STAMP].len, &part.stamp) &&
                   num_parse_uint64(words[WORD_POSITION].ptr, words[WORD_POSITION].len, &part.position) &&
                   part.stamp < STAMP_MAX && part.position <= INT64_MAX;
    bool sender_relays = count == WORD_POSITION || part.position >= FIRST_POSITION;
    enum receivers to = sender_relays ? TO_OTHERS : receivers_of_broadcast(ps, m.p.channel);
    if (!is_part || ps->downlinks.count == 0 || other_owner(shards_of(ps), m.p.channel) != SLOT_MAP_NONE)
        return pubsub_publish_to(ps, m.p, to);
    if (to == TO_ALL) publish_in(ps, NULL, &m, TO_ORDERED_DOWNLINKS);
    size_t receivers = publish_in(ps, &part, &m, TO_OTHERS);
    if (words[WORD_PARTS].len) end_part(ps, &part, words[WORD_PARTS], TO_OTHERS);
    return receivers;
}

void bundle_take_entry(struct pubsub *ps, const struct relay_entry *e, struct session *sender) {
    struct bundle part = {.stamp = e->stamp, .position = e->position, .has_part = true, .is_relayed = true};
    struct message m = {.p = {.channel = e->channel,
                              .text = e->text,
                              .sharded = e->kind != RELAY_PLAIN,
                              .is_resent = e->is_resent,
                              .id = e->id}};
    tail_follow_role(ps);
    uint64_t journaled = ps->journaled_messages;
    if (e->kind == RELAY_END)
        end_part(ps, &part, e->text, TO_ORDERED_DOWNLINKS);
    else
        publish_in(ps, e->stamp ? &part : NULL, &m, TO_ORDERED_DOWNLINKS);
    if (e->kind == RELAY_FOREIGN) publish_in(ps, NULL, &m, TO_OTHERS);
    if (sender && ps->journaled_messages != journaled) tail_await_replicas(ps, sender);
}

/* --- ending --- */

void bundle_add_participant(struct bundle *b, const char *shard) {
    buf_printf(&b->parts, "%s ", shard);
}

static uint16_t relaying_shard(struct shards s, const struct message *m) {
    return m->p.sharded ? SLOT_MAP_NONE : other_owner(s, m->p.channel);
}

/* Adds the relayed parts, and counts the messages of each shard. */
static void add_relayed_parts(struct bundle *b, struct shards s, size_t *counts) {
    struct message m;
    for (size_t at = 0; next_held(b, &at, &m);) {
        uint16_t shard = relaying_shard(s, &m);
        if (shard != SLOT_MAP_NONE && counts[shard]++ == 0)
            buf_printf(&b->parts, "@%s ", s.map->shards[shard].name);
    }
}

static bool has_several_parts(const struct bundle *b) {
    return b->parts.len && memchr(b->parts.ptr, ' ', b->parts.len - 1) != NULL;
}

static void forward(struct pubsub *ps, struct bundle *b, const struct message *m, bool is_part,
                    bool is_last) {
    char stamp[NUM_INT64_CHARS_MAX], position[NUM_INT64_CHARS_MAX];
    const struct slice words[BUS_WORDS] = {m->p.channel,
                                           m->p.text,
                                           {stamp, num_format_uint64(stamp, b->stamp)},
                                           {position, num_format_uint64(position, m->position)},
                                           is_last ? buf_slice(&b->parts) : SLICE("")};
    b->forwarded = ps->cluster.forward(ps->cluster.owner, words, is_part ? BUS_WORDS : WORD_POSITION);
}

static void publish_held(struct pubsub *ps, struct bundle *b) {
    struct bundle *outer = ps->bundle;
    struct message m;
    ps->bundle = b;
    for (size_t at = 0; next_held(b, &at, &m);) {
        b->position = m.position;
        publish_or_relay(ps, &m.p);
    }
    ps->bundle = outer;
}

static void forward_held(struct pubsub *ps, struct bundle *b, struct shards s) {
    size_t left[SLOT_MAP_SHARDS_MAX];
    struct message m;
    memset(left, 0, (s.map ? s.map->shard_count : 0) * sizeof(*left));
    add_relayed_parts(b, s, left);
    bool merges = has_several_parts(b);
    for (size_t at = 0; next_held(b, &at, &m);) {
        uint16_t shard = relaying_shard(s, &m);
        bool is_part = merges && shard != SLOT_MAP_NONE;
        if (!m.p.sharded) forward(ps, b, &m, is_part, is_part && --left[shard] == 0);
    }
    buf_deinit(&b->held);
}

/* Only the server that began the bundle knows all its parts. */
void bundle_end(struct pubsub *ps, struct bundle *b) {
    if (likely(!b->has_part && b->held.len == 0 && !b->has_ordered_part)) return;
    bundles_end_turn(ps);
    struct shards s = shards_of(ps);
    if (b->holds) b->has_part |= downlinks_subscribe(ps);
    if (b->has_part && s.map && (b->holds || b == &ps->turn_bundle))
        bundle_add_participant(b, s.map->shards[s.own].name);
    if (b->holds) publish_held(ps, b);
    if (b->has_ordered_part && s.map && s.map->owner[b->ordered_slot] != SLOT_MAP_NONE)
        buf_printf(&b->parts, "#%s ", s.map->shards[s.map->owner[b->ordered_slot]].name);
    if (b->held.len) forward_held(ps, b, s);
    struct slice parts = b->parts.len ? buf_slice(&b->parts) : SLICE("");
    if (b->has_ordered_part)
        ps->cluster.relay(
            ps->cluster.owner, b->ordered_slot,
            &(struct relay_entry){.kind = RELAY_END, .stamp = b->stamp, .channel = SLICE(""), .text = parts},
            NULL);
    b->has_ordered_part = false;
    if (b->has_part) end_part(ps, b, parts, TO_ALL);
}

void bundles_end_turn(struct pubsub *ps) {
    if (likely(ps->bundle != &ps->turn_bundle)) return;
    ps->bundle = NULL;
    bundle_end(ps, &ps->turn_bundle);
    bundle_deinit(ps, &ps->turn_bundle);
}

bool bundle_is_in_transit(const struct pubsub *ps, const struct bundle *b) {
    if (likely(b->forwarded == 0)) return false;
    const struct slot_map *map = shards_of(ps).map;
    for (struct slice parts = buf_slice(&b->parts); map && parts.len;) {
        struct slice part = slice_take_until(&parts, ' ');
        for (unsigned i = 0; part.ptr[0] == '@' && i < map->shard_count; i++)
            if (slice_eq((struct slice){part.ptr + 1, part.len - 1}, slice_of(map->shards[i].name)) &&
                ps->cluster.awaits(ps->cluster.owner, &map->members[map->shards[i].primary], b->forwarded))
                return true;
    }
    return false;
}

bool bundle_awaits_relay(const struct pubsub *ps, const struct bundle *b) {
    return !durability_reached(exec_durability(ps->exec), &b->relay_wait);
}

void bundle_deinit(struct pubsub *ps, struct bundle *b) {
    struct message m;
    if (ps->bundle == b) ps->bundle = NULL;
    for (size_t at = 0; b->holds && next_held(b, &at, &m);)
        note_relayed(ps, &m.p);
    if (b->has_part) {
        begin_mark(ps, b, "bundle-cancel", 3);
        push_mark_to_downlinks(ps, TO_ALL);
    }
    buf_deinit(&b->held);
    buf_deinit(&b->parts);
    *b = (struct bundle){0};
}

void bundles_deinit(struct pubsub *ps) {
    bundle_deinit(ps, &ps->turn_bundle);
    map_deinit(&ps->downlinks);
    buf_deinit(&ps->mark);
}
