/* Adjusts the servers' replies by the proxy's subscriber counts. A PUBLISH count of 0 is left alone: the
 * server delivered nothing (our subscriptions may be reconnecting), so none of our clients got the message
 * either. */
#include "proxy/commands/fanout/publish.h"
#include "commands/command_ids.h"
#include "common/base/map.h"
#include "common/base/num.h"
#include "common/protocol/own_requests.h"
#include "common/resp/resp_reply.h"
#include "common/sites/channels.h"
#include "proxy/clients/deferred.h"
#include "proxy/features/pubsub/subscriber_counts.h"
#include "proxy/features/pubsub/subscriptions.h"
#include "proxy/features/tracking/tracking.h"
#include "proxy/servers/backend.h"

static bool read_int(const struct buf *reply, int64_t *out) {
    return reply->len > 3 && reply->ptr[0] == ':' && num_parse_int64(reply->ptr + 1, reply->len - 3, out);
}

static bool published(struct gather *g) {
    const struct buf *reply = &g->parts[0].reply;
    int64_t count;
    if (read_int(reply, &count))
        buf_printf(&g->whole->reply, ":%lld\r\n",
                   (long long)(count ? count + (int64_t)(intptr_t)g->owner : 0));
    else
        buf_append_slice(&g->whole->reply, buf_slice(reply));
    return true;
}

int64_t publish_uncounted(const struct client *c, const struct command_spec *spec, uint32_t place,
                          struct slice channel) {
    struct subscriber_counts *counts = c->clients->subscriber_counts;
    if (subscriber_counts_are_at(counts, servers_owner(c->servers, place))) return 0;
    return subscriber_counts_hidden(counts, spec->id == CMD_SPUBLISH, channel);
}

bool publish_take(struct client *c, const struct command_spec *spec, uint32_t place, const struct slice *argv,
                  int argc) {
    int64_t more = publish_uncounted(c, spec, place, argv[1]);
    if (more == 0) return false;
    gather_place_more(deferred_create(c, spec), place, argv, argc, published, (void *)(intptr_t)more);
    return true;
}

/* --- PUBSUB --- */

/* Removes duplicate names: a keyspace notification channel is subscribed on every server. */
static void merge_names(const struct gather *g, struct buf *out) {
    struct map seen;
    struct buf names = {0};
    size_t count = 0;
    map_init(&seen, (uint64_t)(uintptr_t)g);
    for (unsigned i = 0; i < g->part_count; i++) {
        for (struct slice element = {0}; resp_next_element(buf_slice(&g->parts[i].reply), &element);) {
            struct slice name = resp_first_token(element).text;
            if (tracking_is_mailbox(name) || slice_eq(name, SLICE(HELLO_CHANNEL)) ||
                map_put(&seen, name, &seen))
                continue;
            buf_append_slice(&names, element);
            count++;
        }
    }
    buf_printf(out, "*%zu\r\n", count);
    buf_append_slice(out, buf_slice(&names));
    buf_deinit(&names);
    map_deinit(&seen);
}

/* Servers count patterns but do not list them, so no union can be formed. The largest count is exact as
 * long as all pattern subscribers subscribe on every server. */
static void merge_patterns(const struct gather *g, struct buf *out) {
    int64_t most = (int64_t)subscriber_counts_names(g->clients->subscriber_counts, 'p'), count;
    for (unsigned i = 0; i < g->part_count; i++)
        if (read_int(&g->parts[i].reply, &count) && count > most) most = count;
    buf_printf(out, ":%lld\r\n", (long long)most);
}

/* A channel is also subscribed at the slot of its name. Only a server with a relay leaves that out. */
static bool is_counted_twice(struct clients *c, struct slice channel) {
    struct servers *s = c->servers;
    if (!subscriptions_are_ordered(s)) return false;
    struct upstream *u = servers_owner(s, pins_slot(&s->map->channel_homes, PIN_NO_DB, channel));
    if (u == NULL || subscriber_counts_are_at(c->subscriber_counts, u) ||
        u == servers_owner(s, channels_ordering_slot(&s->map->channel_homes, channel)))
        return false;
    LIST_FOR(at, next, &u->backends) {
        if (LIST_OWNER(at, struct backend, all)->understands[VERB_ORDER]) return !u->identity.in_cluster;
    }
    return true;
}

/* How many servers count one subscription for each of our threads. */
static unsigned count_uninformed_servers(struct clients *c, bool sharded, struct slice channel) {
    struct servers *s = c->servers;
    unsigned count = 0;
    if (!sharded && channels_is_event(channel)) {
        TOPOLOGY_FOR(i, s->map) {
            count += !servers_left_out(s, i) &&
                     !subscriber_counts_are_at(c->subscriber_counts, servers_upstream(s, i));
        }
        return count;
    }
    uint32_t place =
        sharded ? router_place(&s->router, channel) : subscriptions_publish_place(s, channel, false);
    count = !subscriber_counts_are_at(c->subscriber_counts, servers_owner(s, place));
    return count + (!sharded && is_counted_twice(c, channel));
}

/* Of the servers that have our counts, only the channel's ordering shard shows them. */
static int64_t correct_sum(struct clients *c, bool sharded, struct slice channel, int64_t sum) {
    struct servers *s = c->servers;
    struct subscriber_sum ours = subscriber_counts_get(c->subscriber_counts, sharded ? 's' : 'c', channel);
    uint32_t place =
        sharded ? router_place(&s->router, channel) : channels_ordering_slot(&s->map->channel_homes, channel);
    int64_t threads = ours.threads * count_uninformed_servers(c, sharded, channel);
    sum = sum > threads ? sum - threads : 0;
    return subscriber_counts_are_at(c->subscriber_counts, servers_owner(s, place)) ? sum : sum + ours.clients;
}

static void merge_counts(const struct gather *g, const struct command_spec *spec, struct buf *out) {
    bool sharded = spec->id == CMD_PUBSUB_SHARDNUMSUB;
    struct buf sums = {0};
    merge_replies(&(struct merge){.spec = spec, .parts = g->parts, .part_count = g->part_count}, &sums);
    const char *at = sums.ptr, *end = at + sums.len;
    struct resp_token head, name, count;
    bool ok = resp_token_next(&at, end, &head) && head.type == '*';
    if (ok) buf_append(out, sums.ptr, (size_t)(at - sums.ptr));
    for (int64_t i = 0; ok && i + 1 < head.count; i += 2) {
        const char *start = at;
        ok = resp_token_next(&at, end, &name);
        if (ok) buf_append(out, start, (size_t)(at - start));
        ok = ok && resp_token_next(&at, end, &count);
        if (!ok) break;
        buf_printf(out, ":%lld\r\n", (long long)correct_sum(g->clients, sharded, name.text, count.count));
    }
    if (!ok) {
        buf_clear(out);
        buf_append_slice(out, buf_slice(&sums));
    }
    buf_deinit(&sums);
}

static void merge_as(const struct gather *g, const struct command_spec *spec, struct buf *out) {
    for (unsigned i = 0; i < g->part_count; i++) {
        const struct buf *reply = &g->parts[i].reply;
        if (!merge_is_error(reply)) continue;
        buf_append_slice(out, buf_slice(reply));
        return;
    }
    switch (spec->id) {
    case CMD_PUBSUB_CHANNELS:
    case CMD_PUBSUB_SHARDCHANNELS: merge_names(g, out); break;
    case CMD_PUBSUB_NUMPAT: merge_patterns(g, out); break;
    default: merge_counts(g, spec, out); break;
    }
}

static bool on_replies(struct gather *g) {
    struct amendments *a = g->owner;
    if (g->whole->client) merge_as(g, a ? amendments_spec(a) : g->whole->spec, &g->whole->reply);
    amendments_finish(a, g->clients->thread, g->whole);
    return false;
}

void publish_query(struct amendments *a, struct request *whole, const struct slice *argv, int argc) {
    order_run_alone(whole->client);
    gather_all_as(whole, a ? amendments_spec(a) : whole->spec, argv, argc, on_replies, a);
}
