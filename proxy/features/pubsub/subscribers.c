/* The clients' side of subscriptions. Between the replies to its SUBSCRIBE and its UNSUBSCRIBE, a client gets
 * every message, or it is disconnected.
 *
 *      command ─► (un)subscriptions and counts ─► barrier: a PING on each downlink ─► all threads count ─► reply
 *
 * A PONG shows that the server has the subscription, and that its earlier messages have arrived. A downlink
 * has one such PING in flight, which serves all commands before it. A command waits for the shards that its
 * channels need. The other shards only count subscribers, and are awaited for LATE_TICKS.
 *
 * A channel that needs several shards is served without those that are down. Such a shard may publish before
 * its downlink is open again, so the subscriber is disconnected when it returns, unless the shard resumes
 * from a position (downlinks.h). */
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "proxy/clients/deferred.h"
#include "proxy/features/pubsub/subscriber_counts.h"
#include "proxy/features/pubsub/subscriptions_int.h"
#include "proxy/features/tracking/tracking.h"
#include "proxy/ordering/outage.h"

#define LATE_TICKS 20

/* A subscriber numbers its commands from 1. */
struct membership {
    struct link link; /* in channel.members */
    struct channel *channel;
    struct subscriber *subscriber;
    uint64_t since, until; /* the commands that begin and end it; 0: none ends it */
    uint64_t replaces; /* the `until` of an earlier one for this channel, which gets the messages so long */
    bool has_begun;    /* it is confirmed or has got a message, so it must miss none */
};

/* A command whose reply is not in the client's output yet. */
struct command {
    struct link link, unsettled; /* in subscriber.commands; in subscriptions.unsettled */
    struct subscriber *subscriber;
    struct request *whole; /* NULL: it is settled */
    uint64_t number, barrier;
    uint64_t arrivals; /* merge.arrivals when it passed its barrier; UINT64_MAX: it has not */
    struct outage_wait wait;
    bool joins, resets;
    struct buf memberships; /* pointers to those that it begins, or ends and then owns */
    struct buf early;       /* messages that follow its reply */
};

struct subscriber {
    struct client *client;
    struct map memberships;     /* key as the channel's; the latest of each channel */
    struct membership *mailbox; /* owned, and in no map or command; see tracking.h. NULL: none */
    unsigned count[KINDS];
    struct link commands;
    uint64_t asked, told;    /* commands that came, and that were replied to */
    uint64_t early_for;      /* the last command that has early messages */
    struct link closing;     /* in subscriptions.closing */
    struct link partial;     /* in subscriptions.partial */
    uint64_t missing_shards; /* upstream.bit of those that were down when it subscribed */
};

/* NULL behind the last one. */
static struct membership *membership_at(const struct command *command, size_t index) {
    struct membership **all = (void *)command->memberships.ptr;
    return index < command->memberships.len / sizeof(struct membership *) ? all[index] : NULL;
}

/* --- messages --- */

/* Redis sends a client its own message after the reply. With several shards, that reply may wait for a shard
 * that is down, and must not hold up the messages of the others. */
static bool may_await_own_message(const struct client *c) {
    const struct command_spec *spec = c->first ? c->first->spec : NULL;
    if (likely(spec == NULL) || c->servers->map->shard_count != 1) return false;
    return spec->route_kind == ROUTE_KIND_CHANNEL || spec->id == CMD_EXEC || spec->acl & ACL_SCRIPTING;
}

/* A message stays between the two replies of its membership, and otherwise behind the earlier messages. */
static void hear(struct membership *m, struct slice message) {
    struct subscriber *subscriber = m->subscriber;
    if (unlikely(list_linked(&subscriber->closing) || m->replaces > subscriber->told)) return;
    uint64_t after = m->since > subscriber->early_for ? m->since : subscriber->early_for;
    if (m->until && after >= m->until) after = m->until - 1;
    m->has_begun = true;
    if (unlikely(m == subscriber->mailbox)) {
        tracking_take_mail(subscriber->client, message);
        return;
    }
    if (likely(after <= subscriber->told)) {
        struct client *c = subscriber->client;
        (may_await_own_message(c) ? client_push_after_reply : client_push)(c, message.ptr, message.len);
        return;
    }
    struct link *at = subscriber->commands.prev;
    while (LIST_OWNER(at, struct command, link)->number != after)
        at = at->prev;
    buf_append_slice(&LIST_OWNER(at, struct command, link)->early, message);
    subscriber->client->early_bytes += message.len;
    if (after > subscriber->early_for) subscriber->early_for = after;
}

/* Protocols differ in the first byte. */
void subscribers_deliver(const struct channel *ch, struct slice message) {
    struct buf array = {0};
    LIST_EACH(struct membership, m, &ch->members, link) {
        bool pushes = m->subscriber->client->out.writer.proto == 3;
        if (!pushes && array.len == 0) {
            buf_append_slice(&array, message);
            array.ptr[0] = '*';
        }
        hear(m, pushes ? message : buf_slice(&array));
    }
    buf_deinit(&array);
}

static void disconnect(struct subscriptions *s, struct subscriber *subscriber) {
    if (list_linked(&subscriber->closing)) return;
    list_append(&s->closing, &subscriber->closing);
    s->unlogged++;
    client_close(subscriber->client, true);
}

void subscribers_disconnect(struct subscriptions *s, const struct channel *ch, uint64_t shard_bit) {
    LIST_EACH(const struct membership, m, &ch->members, link) {
        if (m->has_begun && !(m->subscriber->missing_shards & shard_bit)) disconnect(s, m->subscriber);
    }
}

/* --- shards that are down --- */

static bool has_reachable_shard(struct subscriptions *s, const struct channel *ch) {
    TOPOLOGY_FOR(shard, s->servers->map) {
        if (!is_unreachable(servers_upstream(s->servers, shard)) && channel_needs_shard(s, ch, shard))
            return true;
    }
    return false;
}

/* Returns false if one of the command's channels would have no shard left. */
static bool go_without_shard(struct subscriptions *s, const struct command *command, uint16_t shard) {
    struct subscriber *subscriber = command->subscriber;
    const struct membership *m;
    for (size_t i = 0; (m = membership_at(command, i)) != NULL; i++)
        if (channel_needs_shard(s, m->channel, shard) && !has_reachable_shard(s, m->channel)) return false;
    const struct upstream *u = servers_upstream(s->servers, shard);
    if (downlinks_position(&s->downlinks, u->shard)) return true;
    subscriber->missing_shards |= u->bit;
    if (!list_linked(&subscriber->partial)) list_append(&s->partial, &subscriber->partial);
    return true;
}

static void check_missing_shards(struct subscriptions *s) {
    uint64_t missing = 0;
    if (list_empty(&s->partial)) return;
    TOPOLOGY_FOR(shard, s->servers->map) {
        const struct upstream *u = servers_upstream(s->servers, shard);
        if (downlink_of(u) == NULL || !downlink_of(u)->is_established) missing |= u->bit;
    }
    LIST_EACH(struct subscriber, subscriber, &s->partial, partial) {
        if (subscriber->client->listens == 0 && list_empty(&subscriber->commands)) {
            subscriber->missing_shards = 0;
            list_remove(&subscriber->partial);
        }
        if (subscriber->missing_shards & ~missing) disconnect(s, subscriber);
    }
}

/* --- barriers --- */

static void on_barrier_passed(struct request *r) {
    struct backend *b = r->owner;
    struct downlink *d = b->owner;
    if (d == NULL) return;
    d->passed_barrier = d->pinged_barrier;
    d->silent_ticks = 0;
    subscribers_settle(subscriptions_of(b));
}

static void ping_downlinks(struct subscriptions *s) {
    channels_send_counts(s);
    LIST_EACH(struct downlink, d, &s->downlinks.open, link) {
        struct backend *b = d->backend;
        if (b->upstream->primary || d->pinged_barrier != d->passed_barrier || d->pinged_barrier == s->barrier)
            continue;
        d->pinged_barrier = s->barrier;
        downlink_ping(b, on_barrier_passed, b);
    }
}

void subscribers_on_turn_end(struct io_timer *timer) {
    ping_downlinks(LIST_OWNER(timer, struct subscriptions, turn_end));
}

void subscribers_renew_barriers(struct subscriptions *s) {
    s->barrier++;
    LIST_EACH(struct command, command, &s->unsettled, unsettled) {
        command->barrier = s->barrier;
        command->arrivals = UINT64_MAX;
    }
}

static bool needs_shard(struct subscriptions *s, const struct command *command, uint16_t shard) {
    const struct membership *m;
    for (size_t i = 0; (m = membership_at(command, i)) != NULL; i++)
        if (channel_needs_shard(s, m->channel, shard)) return true;
    return false;
}

static bool is_refused(const struct command *command) {
    const struct membership *m;
    for (size_t i = 0; command->joins && (m = membership_at(command, i)) != NULL; i++)
        if (m->channel->kind == KIND_SHARDED && m->channel->clients && !m->channel->confirmed) return true;
    return false;
}

static bool answers_soon(const struct downlink *d) {
    const struct upstream *u = d->backend->upstream;
    return d->silent_ticks < LATE_TICKS && !u->ejected && u->failures == 0 && u->round_trip_us == 0;
}

enum progress { PASSED, WAITING, UNREACHABLE };

/* Sets *down if it returns UNREACHABLE because of that shard. */
static enum progress check_barrier(struct subscriptions *s, struct command *command,
                                   const struct upstream **down) {
    enum progress progress = PASSED;
    TOPOLOGY_FOR(shard, s->servers->map) {
        const struct upstream *u = servers_upstream(s->servers, shard);
        const struct downlink *d = downlink_of(u);
        bool has_passed = d && d->passed_barrier >= command->barrier;
        if (has_passed && d->is_established) continue;
        bool is_needed = needs_shard(s, command, shard);
        if (is_unreachable(u)) {
            if (!is_needed || go_without_shard(s, command, shard)) continue;
            *down = u;
            return UNREACHABLE;
        }
        if (is_needed || (!has_passed && answers_soon(d))) progress = WAITING;
    }
    return progress == PASSED && is_refused(command) ? UNREACHABLE : progress;
}

/* These commands have no error reply, so one that fails closes its client. */
static void wait_for_shard(struct thread *t, struct outage_wait *wait) {
    struct command *command = LIST_OWNER(wait, struct command, wait);
    struct subscriptions *s = command->subscriber->client->clients->subscriptions;
    const struct upstream *down = NULL;
    const struct membership *m;
    struct buf text = {0};
    if (check_barrier(s, command, &down) != UNREACHABLE) return;
    for (size_t i = 0; (m = membership_at(command, i)) != NULL; i++)
        backend_append_words(&text, (struct slice[]){SLICE("SUBSCRIBE"), name_of(m->channel)}, 2);
    if (!outage_repeats(t, wait, buf_slice(&text), down)) disconnect(s, command->subscriber);
    buf_deinit(&text);
}

/* Messages that arrived before the PONGs may still wait for their order. */
static bool has_earlier_messages(struct subscriptions *s, struct command *command) {
    const struct membership *m;
    for (size_t i = 0; (m = membership_at(command, i)) != NULL; i++)
        if (m->channel->waiting.len) return true;
    if (!list_empty(&s->downlinks.takeovers)) return true;
    if (command->arrivals == UINT64_MAX) command->arrivals = s->downlinks.merge.arrivals;
    bool waits = !merge_has_delivered(&s->downlinks.merge, command->arrivals);
    s->awaits_merge |= waits;
    return waits;
}

static void on_counted(struct thread *t, void *whole) {
    deferred_finish(t, whole);
}

/* May free the command. */
static void answer(struct subscriptions *s, struct command *command) {
    struct request *whole = command->whole;
    struct membership *m;
    for (size_t i = 0; (m = membership_at(command, i)) != NULL; i++)
        m->has_begun = true;
    list_remove(&command->unsettled);
    list_remove(&command->wait.retry.link);
    command->whole = NULL;
    subscriber_counts_publish(s->clients->subscriber_counts, on_counted, whole);
}

void subscribers_settle(struct subscriptions *s) {
    struct link ready;
    list_init(&ready);
    s->awaits_merge = false;
    LIST_EACH(struct command, command, &s->unsettled, unsettled) {
        const struct upstream *down;
        enum progress progress = check_barrier(s, command, &down);
        if (progress == UNREACHABLE && !list_linked(&command->wait.retry.link))
            wait_for_shard(s->thread, &command->wait);
        if (progress != PASSED || list_linked(&command->subscriber->closing) ||
            (!command->joins && has_earlier_messages(s, command)))
            continue;
        list_remove(&command->unsettled);
        list_append(&ready, &command->unsettled);
    }
    while (!list_empty(&ready))
        answer(s, LIST_OWNER(ready.next, struct command, unsettled));
    if (!list_empty(&s->unsettled)) ping_downlinks(s);
}

void subscribers_tend(struct subscriptions *s) {
    LIST_EACH(struct downlink, d, &s->downlinks.open, link) {
        d->silent_ticks += d->pinged_barrier != d->passed_barrier;
    }
    subscribers_settle(s);
    check_missing_shards(s);
    subscriber_counts_publish(s->clients->subscriber_counts, NULL, NULL);
    LIST_EACH(struct subscriber, subscriber, &s->closing, closing) {
        struct client *c = subscriber->client;
        if (!list_empty(&subscriber->commands) || client_blocks(c)) client_close(c, false);
    }
    if (s->unlogged)
        log_warning(s->thread->log,
                    "Closing %zu subscribers, because their messages may be lost or their shard takes no "
                    "subscription",
                    s->unlogged);
    s->unlogged = 0;
}

/* --- joining and leaving --- */

static struct subscriber *subscriber_of(struct client *c) {
    if (c->subscriber == NULL) {
        c->subscriber = mem_zalloc(sizeof(*c->subscriber));
        c->subscriber->client = c;
        map_init(&c->subscriber->memberships, c->id);
        list_init(&c->subscriber->commands);
        list_init(&c->subscriber->closing);
        list_init(&c->subscriber->partial);
    }
    return c->subscriber;
}

/* It begins with its first message, so a gap closes the client only if another proxy redirects to it. */
static void open_mailbox(struct subscriptions *s, struct subscriber *subscriber) {
    struct buf name = {0};
    if (subscriber->mailbox || !topology_is_deployment(s->servers->map)) return;
    tracking_name_mailbox(subscriber->client->id, &name);
    struct membership *m = subscriber->mailbox = mem_alloc(sizeof(*m));
    *m = (struct membership){.channel = channel_add_client(s, KIND_SHARDED, buf_slice(&name)),
                             .subscriber = subscriber};
    list_append(&m->channel->members, &m->link);
    buf_deinit(&name);
}

static void join(struct subscriptions *s, struct command *command, enum kind kind, struct slice name) {
    struct subscriber *subscriber = command->subscriber;
    const struct membership *earlier = map_get(&subscriber->memberships, key_of(s, kind, name));
    if (earlier && earlier->until == 0) return;
    struct membership *m = mem_alloc(sizeof(*m));
    *m = (struct membership){.channel = channel_add_client(s, kind, name),
                             .subscriber = subscriber,
                             .since = command->number,
                             .replaces = earlier ? earlier->until : 0};
    list_append(&m->channel->members, &m->link);
    map_put(&subscriber->memberships, buf_slice(&m->channel->key), m);
    buf_append(&command->memberships, &m, sizeof(struct membership *));
    subscriber->count[kind]++;
    subscriber->client->listens++;
    if (slice_eq(name, SLICE(INVALIDATION_CHANNEL))) open_mailbox(s, subscriber);
}

static void leave(struct subscriptions *s, struct command *command, struct membership *m) {
    m->until = command->number;
    buf_append(&command->memberships, &m, sizeof(struct membership *));
    m->subscriber->count[m->channel->kind]--;
    m->subscriber->client->listens--;
    channel_remove_client(s, m->channel);
}

static void membership_free(struct subscriptions *s, struct membership *m) {
    struct slice key = buf_slice(&m->channel->key);
    if (map_get(&m->subscriber->memberships, key) == m) map_remove(&m->subscriber->memberships, key);
    list_remove(&m->link);
    channel_free_if_unused(s, m->channel);
    mem_free_sized(m, sizeof(*m));
}

static struct command *command_new(struct subscriber *subscriber, bool joins) {
    struct command *command = mem_alloc(sizeof(*command));
    *command = (struct command){
        .subscriber = subscriber, .number = ++subscriber->asked, .arrivals = UINT64_MAX, .joins = joins};
    list_init(&command->unsettled);
    list_init(&command->wait.retry.link);
    list_append(&subscriber->commands, &command->link);
    return command;
}

static void command_free(struct subscriptions *s, struct command *command) {
    struct membership *m;
    for (size_t i = 0; !command->joins && (m = membership_at(command, i)) != NULL; i++)
        membership_free(s, m);
    if (command->whole) command->whole->flags &= (uint16_t)~REQUEST_PARTS; /* its client is closing */
    command->subscriber->client->early_bytes -= command->early.len;
    list_remove(&command->link);
    list_remove(&command->unsettled);
    list_remove(&command->wait.retry.link);
    buf_deinit(&command->memberships);
    buf_deinit(&command->early);
    mem_free_sized(command, sizeof(*command));
}

void subscriptions_told(struct client *c) {
    struct command *command = LIST_OWNER(c->subscriber->commands.next, struct command, link);
    c->subscriber->told++;
    must(command->number == c->subscriber->told && command->whole == NULL);
    if (command->early.len) client_push(c, command->early.ptr, command->early.len);
    bool resets = command->resets;
    command_free(c->clients->subscriptions, command);
    if (resets) subscriptions_reset(c);
}

static void leave_everything(struct subscriptions *s, struct command *command) {
    VALUES_EACH(struct membership, m, &command->subscriber->memberships) {
        if (m->until == 0) leave(s, command, m);
    }
}

void subscriptions_drop(struct client *c) {
    struct subscriptions *s = c->clients->subscriptions;
    struct subscriber *subscriber = c->subscriber;
    if (subscriber == NULL) return;
    leave_everything(s, command_new(subscriber, false));
    LIST_EACH(struct command, command, &subscriber->commands, link) {
        command_free(s, command);
    }
    if (subscriber->mailbox) {
        channel_remove_client(s, subscriber->mailbox->channel);
        membership_free(s, subscriber->mailbox);
    }
    list_remove(&subscriber->closing);
    list_remove(&subscriber->partial);
    map_deinit(&subscriber->memberships);
    mem_free_sized(subscriber, sizeof(*subscriber));
    c->subscriber = NULL;
    channels_send_counts(s);
    subscriber_counts_publish(c->clients->subscriber_counts, NULL, NULL);
}

void subscriptions_reset(struct client *c) {
    if (c->subscriber && !list_empty(&c->subscriber->commands)) return;
    subscriptions_drop(c);
    c->out.writer.proto = 2;
}

bool subscriptions_bind(const struct client *c) {
    return c->out.writer.proto == 2 && c->listens;
}

bool subscriptions_all(const struct client *c, bool (*is_so)(void *owner, struct slice name, bool is_pattern),
                       void *owner) {
    if (c->subscriber == NULL) return true;
    VALUES_EACH(const struct membership, m, &c->subscriber->memberships) {
        if (!is_so(owner, name_of(m->channel), m->channel->kind == KIND_PATTERN)) return false;
    }
    return true;
}

unsigned subscriptions_count(const struct client *c, enum subscription_kind kind) {
    static_assert(SUBSCRIPTION_CHANNELS == (int)KIND_CHANNEL && SUBSCRIPTION_SHARDED == (int)KIND_SHARDED,
                  "one order");
    return c->subscriber ? c->subscriber->count[kind] : 0;
}

/* --- commands --- */

static void write_reply(struct resp_writer *w, const struct subscriber *subscriber, enum kind kind,
                        bool joined, const struct slice *name) {
    resp_push(w, 3);
    resp_bulk_cstr(w, joined ? kinds[kind].subscribe : kinds[kind].unsubscribe);
    if (name)
        resp_bulk_slice(w, *name);
    else
        resp_null(w);
    resp_int(w, kind == KIND_SHARDED ? subscriber->count[kind]
                                     : subscriber->count[KIND_CHANNEL] + subscriber->count[KIND_PATTERN]);
}

static void await_barrier(struct subscriptions *s, struct command *command) {
    command->barrier = ++s->barrier;
    command->wait = outage_wait_of(command->whole, wait_for_shard);
    list_init(&command->wait.retry.link);
    list_append(&s->unsettled, &command->unsettled);
    io_timer_set(s->thread->io, &s->turn_end, io_now_us(s->thread->io));
}

static void queue_reply(struct subscriptions *s, struct command *command, const struct command_spec *spec,
                        struct resp_writer *reply) {
    struct client *c = command->subscriber->client;
    struct request *whole = command->whole = client_request(c, spec);
    resp_writer_move(reply, &whole->reply);
    whole->flags |= REQUEST_PARTS;
    client_queue(c, whole, whole->reply.len);
    whole->flags &= (uint16_t)~REQUEST_MUTE; /* messages and what belongs to them always come */
    whole->flags |= REQUEST_TELLS;
    if (command->memberships.len == 0)
        answer(s, command);
    else
        await_barrier(s, command);
}

void subscriptions_catch_up(struct client *c, bool resets) {
    if (c->listens == 0) return;
    struct command *command = command_new(c->subscriber, false);
    command->resets = resets;
    if (resets) leave_everything(c->clients->subscriptions, command);
    command->whole = deferred_create(c, NULL);
    command->whole->flags |= REQUEST_TELLS;
    await_barrier(c->clients->subscriptions, command);
}

/* UNSUBSCRIBE without names: from all of the kind. */
static void leave_all(struct subscriptions *s, struct command *command, enum kind kind,
                      struct resp_writer *reply) {
    struct subscriber *subscriber = command->subscriber;
    if (subscriber->count[kind] == 0) write_reply(reply, subscriber, kind, false, NULL);
    VALUES_EACH(struct membership, m, &subscriber->memberships) {
        struct slice name = name_of(m->channel);
        if (m->channel->kind != kind || m->until) continue;
        leave(s, command, m);
        write_reply(reply, subscriber, kind, false, &name);
    }
}

void subscriptions_run(struct client *c, const struct command_spec *spec, const struct slice *argv,
                       int argc) {
    struct subscriptions *s = c->clients->subscriptions;
    struct subscriber *subscriber = subscriber_of(c);
    struct resp_writer reply;
    enum kind kind = spec->id == CMD_PSUBSCRIBE || spec->id == CMD_PUNSUBSCRIBE   ? KIND_PATTERN
                     : spec->id == CMD_SSUBSCRIBE || spec->id == CMD_SUNSUBSCRIBE ? KIND_SHARDED
                                                                                  : KIND_CHANNEL;
    bool joins = spec->id == CMD_SUBSCRIBE || spec->id == CMD_PSUBSCRIBE || spec->id == CMD_SSUBSCRIBE;
    struct command *command = command_new(subscriber, joins);
    resp_writer_init(&reply, &c->thread->pool);
    reply.proto = c->out.writer.proto;
    if (argc == 1) leave_all(s, command, kind, &reply);
    for (int i = 1; i < argc; i++) {
        struct membership *m = joins ? NULL : map_get(&subscriber->memberships, key_of(s, kind, argv[i]));
        if (joins) join(s, command, kind, argv[i]);
        if (m && m->until == 0) leave(s, command, m);
        write_reply(&reply, subscriber, kind, joins, &argv[i]);
    }
    queue_reply(s, command, spec, &reply);
    resp_writer_deinit(&reply);
}
