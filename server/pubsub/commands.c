/* The commands of publish and subscribe.
 *
 * Subscribing and unsubscribing answer once per name: kind, name, and how many subscriptions are left. The
 * count of channels and patterns is common, that of sharded channels stands alone. */
#include "commands/command_ids.h"
#include "common/kernels/glob.h"
#include "common/protocol/own_requests.h"
#include "common/sites/channels.h"
#include "server/commands/support/help.h"
#include "server/keyspace/database.h"
#include "server/keyspace/request/call.h"
#include "server/keyspace/request/trial.h"
#include "server/pubsub/pubsub_int.h"

static size_t shown_count(const struct session *s, enum pubsub_kind kind) {
    if (kind == PUBSUB_SHARD) return pubsub_session_count(s, PUBSUB_SHARD);
    return pubsub_session_count(s, PUBSUB_CHANNEL) + pubsub_session_count(s, PUBSUB_PATTERN);
}

static const char *const subscribe_words[] = {"subscribe", "psubscribe", "ssubscribe"};
static const char *const unsubscribe_words[] = {"unsubscribe", "punsubscribe", "sunsubscribe"};

static void subscribe(struct call *call, enum pubsub_kind kind) {
    for (int i = 1; i < call->argc; i++) {
        pubsub_subscribe(call->module, call->session, kind, call->argv[i]);
        struct resp_writer *w = pubsub_confirmations(call->module, call->session);
        resp_push(w, 3);
        resp_bulk_cstr(w, subscribe_words[kind]);
        resp_bulk_slice(w, call->argv[i]);
        resp_int(w, (int64_t)shown_count(call->session, kind));
    }
}

static void reply_unsubscribed(struct call *call, enum pubsub_kind kind, const struct slice *name,
                               size_t left) {
    struct resp_writer *w = pubsub_confirmations(call->module, call->session);
    resp_push(w, 3);
    resp_bulk_cstr(w, unsubscribe_words[kind]);
    if (name)
        resp_bulk_slice(w, *name);
    else
        resp_null(w);
    resp_int(w, (int64_t)left);
}

static void unsubscribe_all(struct call *call, enum pubsub_kind kind) {
    struct session *s = call->session;
    if (pubsub_session_count(s, kind) == 0) {
        reply_unsubscribed(call, kind, NULL, shown_count(s, kind));
        return;
    }
    while (pubsub_session_count(s, kind)) {
        struct subscription *sub = LIST_OWNER(s->pubsub->order[kind].next, struct subscription, in_member);
        struct slice name = channel_name(sub->channel);
        reply_unsubscribed(call, kind, &name, shown_count(s, kind) - 1);
        pubsub_unsubscribe(call->module, s, kind, name);
    }
}

static void unsubscribe(struct call *call, enum pubsub_kind kind) {
    if (call->argc == 1) {
        unsubscribe_all(call, kind);
        return;
    }
    for (int i = 1; i < call->argc; i++) {
        pubsub_unsubscribe(call->module, call->session, kind, call->argv[i]);
        reply_unsubscribed(call, kind, &call->argv[i], shown_count(call->session, kind));
    }
}

static void cmd_subscribe(struct call *call) {
    subscribe(call, PUBSUB_CHANNEL);
}
static void cmd_psubscribe(struct call *call) {
    subscribe(call, PUBSUB_PATTERN);
}
/* Whoever runs it in EXEC expects one reply. Redis lets the older two through, which clients rely on. */
static void cmd_ssubscribe(struct call *call) {
    if (call->flags & CALL_IN_EXEC) {
        resp_error(call->reply, "ERR SSUBSCRIBE isn't allowed for a DENY BLOCKING client");
        return;
    }
    subscribe(call, PUBSUB_SHARD);
}
static void cmd_unsubscribe(struct call *call) {
    unsubscribe(call, PUBSUB_CHANNEL);
}
static void cmd_punsubscribe(struct call *call) {
    unsubscribe(call, PUBSUB_PATTERN);
}
static void cmd_sunsubscribe(struct call *call) {
    unsubscribe(call, PUBSUB_SHARD);
}

/* Subscribers of replicas hear of it, too. */
static void tell_replicas(struct call *call) {
    if (call->keyspace->frozen || (call->flags & CALL_REPLAYED)) return;
    unit_route(call->keyspace, false, true);
    unit_journal_before(call->keyspace, call->db, call->argv, call->argc);
    unit_route(call->keyspace, true, true);
}

static void deliver_deferred(void *pubsub, int64_t sharded, const struct slice *words, int count) {
    bundle_publish(pubsub, words[0], words[1], sharded, true);
}

/* A bundle that holds its messages is cancelled if its trial fails. */
static size_t deliver_or_defer(const struct call *call, bool sharded) {
    struct trial *trial = call->keyspace->trial;
    call->keyspace->unit.effects += !call->keyspace->frozen && !call->keyspace->follows; /* for its receipt */
    if (likely(trial == NULL) || bundle_holds(call->module))
        return bundle_publish(call->module, call->argv[1], call->argv[2], sharded,
                              call->flags & CALL_IN_EXEC);
    trial_defer(trial, deliver_deferred, call->module, sharded, call->argv + 1, 2);
    return pubsub_count_receivers(call->module, call->argv[1], sharded);
}

/* The proxy takes the message to the next primary, in its order with the writes that a replica refuses. A
 * fenced primary keeps the message in its relay, if it has one. */
static bool refuse_unless_primary(struct call *call) {
    const struct pubsub *ps = call->module;
    bool refuses = call->keyspace->follows || (call->keyspace->frozen && !bundles_can_relay(ps));
    if (likely(!refuses) || call->flags & CALL_IN_EXEC ||
        !map_get(&ps->ordered_publishers, pubsub_session_key(call->session)))
        return false;
    resp_error(call->reply, "READONLY this server is not the primary");
    return true;
}

static void cmd_publish(struct call *call) {
    if (refuse_unless_primary(call)) return;
    call->keyspace->stats.own_requests += slice_eq(call->argv[1], SLICE(HELLO_CHANNEL));
    size_t receivers = deliver_or_defer(call, false);
    if (!call->keyspace->conf.slotted) tell_replicas(call); /* a cluster's servers tell each other */
    resp_int(call->reply, (int64_t)receivers);
}

static void cmd_spublish(struct call *call) {
    if (refuse_unless_primary(call)) return;
    size_t receivers = deliver_or_defer(call, true);
    if (!bundles_is_foreign(call->module, call->argv[1], true)) tell_replicas(call);
    resp_int(call->reply, (int64_t)receivers);
}

/* --- PUBSUB --- */

static void reply_names(struct call *call, enum pubsub_kind kind) {
    const struct pubsub *ps = call->module;
    size_t count = 0;
    if (call->argc > 3) {
        call_error_subcommand(call);
        return;
    }
    struct resp_deferred header = resp_deferred(call->reply);
    LIST_FOR(it, tmp, &ps->kinds[kind].all) {
        const struct channel *ch = LIST_OWNER(it, struct channel, link);
        struct slice name = channel_name(ch);
        if (ch->silent == ch->count) continue;
        if (call->argc == 3 && !glob_match(call->argv[2].ptr, call->argv[2].len, name.ptr, name.len, false))
            continue;
        resp_bulk_slice(call->reply, name);
        count++;
    }
    resp_deferred_fill(call->reply, header, RESP_ARRAY, count);
}

/* A proxy adds up the counts of all shards, so proxies count only at the channel's ordering shard. */
static size_t count_own_share(const struct pubsub *ps, enum pubsub_kind kind, struct slice name) {
    size_t count = pubsub_subscribers(ps, kind, name);
    bool sharded = kind == PUBSUB_SHARD;
    if (count == 0 || !bundles_is_foreign(ps, name, sharded)) return count;
    count -= pubsub_proxy_count(ps, kind, name);
    if (count == 0 || ps->ordered_downlinks.count == 0 || (!sharded && channels_is_event(name))) return count;
    const struct channel *ch = map_get(&ps->kinds[kind].names, name);
    LIST_EACH(const struct subscription, sub, &ch->subscriptions, in_channel) {
        count -=
            sub->downlink && !pubsub_reports_counts(sub->session) && !(sub->session->flags & SESSION_SILENT);
    }
    return count;
}

/* Only in a deployment do proxies report their counts to every shard. */
static bool lacks_counts_for_script(const struct pubsub *ps) {
    const struct session *caller = exec_running_session(ps->exec);
    return caller && caller->key_share != KEY_SHARE_UNKNOWN && ps->keyspace->conf.slotted &&
           !bundles_can_relay(ps) && !keyspace_serves_all_slots(ps->keyspace);
}

static void reply_numsub(struct call *call, enum pubsub_kind kind) {
    const struct pubsub *ps = call->module;
    bool in_script = call->flags & CALL_IN_SCRIPT;
    if (in_script && lacks_counts_for_script(ps)) {
        resp_error(call->reply, "ERR Script attempted to count subscribers, which would cover only one of "
                                "several shards. Send that command outside the script");
        return;
    }
    resp_array(call->reply, (size_t)(call->argc - 2) * 2);
    for (int i = 2; i < call->argc; i++) {
        struct slice name = call->argv[i];
        resp_bulk_slice(call->reply, name);
        resp_int(call->reply,
                 (int64_t)(in_script ? pubsub_subscribers(ps, kind, name) : count_own_share(ps, kind, name)));
    }
}

static void cmd_pubsub_channels(struct call *call) {
    reply_names(call, PUBSUB_CHANNEL);
}
static void cmd_pubsub_shardchannels(struct call *call) {
    reply_names(call, PUBSUB_SHARD);
}
static void cmd_pubsub_numsub(struct call *call) {
    reply_numsub(call, PUBSUB_CHANNEL);
}
static void cmd_pubsub_shardnumsub(struct call *call) {
    reply_numsub(call, PUBSUB_SHARD);
}
static void cmd_pubsub_numpat(struct call *call) {
    const struct pubsub *ps = call->module;
    size_t count = pubsub_count(ps, PUBSUB_PATTERN);
    if (ps->silent_sessions) {
        LIST_EACH(const struct channel, ch, &ps->kinds[PUBSUB_PATTERN].all, link)
        count -= ch->silent == ch->count;
    }
    resp_int(call->reply, (int64_t)count);
}
const struct command_binding pubsub_bindings[] = {
    {CMD_SUBSCRIBE, cmd_subscribe},
    {CMD_UNSUBSCRIBE, cmd_unsubscribe},
    {CMD_PSUBSCRIBE, cmd_psubscribe},
    {CMD_PUNSUBSCRIBE, cmd_punsubscribe},
    {CMD_SSUBSCRIBE, cmd_ssubscribe},
    {CMD_SUNSUBSCRIBE, cmd_sunsubscribe},
    {CMD_PUBLISH, cmd_publish},
    {CMD_SPUBLISH, cmd_spublish},
    {CMD_PUBSUB_CHANNELS, cmd_pubsub_channels},
    {CMD_PUBSUB_SHARDCHANNELS, cmd_pubsub_shardchannels},
    {CMD_PUBSUB_NUMSUB, cmd_pubsub_numsub},
    {CMD_PUBSUB_SHARDNUMSUB, cmd_pubsub_shardnumsub},
    {CMD_PUBSUB_NUMPAT, cmd_pubsub_numpat},
    {CMD_PUBSUB_HELP, cmd_help},
    COMMAND_BINDINGS_END,
};
