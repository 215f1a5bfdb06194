/* The way of a command:
 *
 *      name, arity, authentication ─► routing word ─┬─ one-slot    ─► the owner's shared connection, or across.h
 *                                                   ├─ split       ─► gather_split, when shards differ
 *                                                   ├─ all-shards  ─► gather_all_shards
 *                                                   ├─ local       ─► local_run
 *                                                   └─ refused     ─► an error that says so
 *
 * Before it is routed, a command may have to wait for earlier ones (ordering/order.h).
 *
 * A multibulk request is forwarded as the bytes that came; an inline one is written anew. The commonest case,
 * one key at a fixed place for a server that is up, allocates nothing. */
#include "proxy/commands/dispatch.h"
#include "commands/command_ids.h"
#include "common/base/log.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/base/panic.h"
#include "common/commands/databases.h"
#include "common/commands/describe.h"
#include "common/commands/surplus.h"
#include "common/connection/fieldsets.h"
#include "proxy/cache/hot_cache.h"
#include "proxy/clients/deferred.h"
#include "proxy/clients/monitor.h"
#include "proxy/clients/private.h"
#include "proxy/clients/routing/reads.h"
#include "proxy/clients/routing/use_reports.h"
#include "proxy/commands/admission/abandoned.h"
#include "proxy/commands/admission/footprint.h"
#include "proxy/commands/core/commands.h"
#include "proxy/commands/core/places.h"
#include "proxy/commands/enqueue.h"
#include "proxy/commands/fanout/all_slots.h"
#include "proxy/commands/fanout/backup.h"
#include "proxy/commands/fanout/copies.h"
#include "proxy/commands/fanout/gather.h"
#include "proxy/commands/fanout/hotkeys.h"
#include "proxy/commands/fanout/logs.h"
#include "proxy/commands/fanout/publish.h"
#include "proxy/commands/fanout/scan.h"
#include "proxy/commands/fanout/series.h"
#include "proxy/commands/fanout/swap.h"
#include "proxy/commands/local/acl_command.h"
#include "proxy/commands/local/config.h"
#include "proxy/commands/local/himport_command.h"
#include "proxy/commands/local/local.h"
#include "proxy/commands/search/route.h"
#include "proxy/commands/stats/heat.h"
#include "proxy/features/blocking/requeue.h"
#include "proxy/features/blocking/waiters.h"
#include "proxy/features/pubsub/subscriptions.h"
#include "proxy/features/tracking/tracking.h"
#include "proxy/features/transactions/across.h"
#include "proxy/features/transactions/batch.h"
#include "proxy/features/transactions/transaction.h"
#include "proxy/ordering/detour.h"
#include "proxy/ordering/first_map.h"
#include "proxy/ordering/fresh_reads.h"
#include "proxy/ordering/overdue.h"
#include "proxy/ordering/probe.h"
#include "proxy/ordering/redirect.h"
#include "proxy/ordering/scripts.h"
#include "proxy/ordering/signal_queue.h"
#include "proxy/ordering/wait_for_keys.h"
#include "proxy/regional/regional.h"
#include "proxy/users/access.h"
#include <stdio.h>

#define QUEUED_KEYS_MAX 64 /* more parts would cost more than a round trip */
#define FEW_KEYS        64 /* the places of so many keys fit on the stack */

struct way {
    struct client *client;
    const struct command_spec *spec;
    const struct slice *argv;
    int argc;
    struct slice text;          /* as received */
    struct places places;       /* set by locate */
    struct footprint footprint; /* set by describe */
    bool awaits_writes;         /* set by keeps_order */
    bool is_plain;              /* it needs no footprint: see continues_plainly */
    unsigned located;           /* valid entries of key_places, for a command that may be split */
    uint32_t key_places[FEW_KEYS];
};

static const struct footprint *footprint_if_queued(const struct way *way) {
    return way->awaits_writes ? &way->footprint : NULL;
}

/* --- forwarding --- */

static void refuse_down(struct client *c, const struct upstream *u) {
    char text[UPSTREAM_REFUSAL_MAX];
    c->thread->stats.refused_down++;
    client_reply_error(c, upstream_refusal(u, text));
}

static bool may_pipeline_span(const struct way *way);

static struct request *request_for(const struct way *way, uint32_t place) {
    struct request *r = client_request(way->client, way->spec);
    r->place = place;
    if (unlikely(way->places.spans)) {
        r->spans = true;
        r->flags |= REQUEST_NEEDS_SHARE | (may_pipeline_span(way) ? 0 : REQUEST_RUNS_ALONE);
    }
    if (unlikely(way->spec->acl & (ACL_SCRIPTING | ACL_TIMESERIES))) {
        r->flags |= REQUEST_NEEDS_SHARE | (scripts_runs(way->spec) ? REQUEST_RUNS_SCRIPT : 0);
        if (scripts_applies(way->spec)) r->ops = &scripts_ops;
    }
    client_queue(way->client, r, way->text.len);
    return r;
}

static struct request *send_request(const struct way *way, struct backend *b, struct request *r) {
    struct client *c = way->client;
    if (likely(way->text.ptr[0] == '*'))
        backend_send(b, r, way->text.ptr, way->text.len);
    else
        backend_send_words(b, r, way->argv, way->argc);
    c->thread->stats.forwarded++;
    return r;
}

static struct request *forward(const struct way *way, struct backend *b, uint32_t place) {
    return send_request(way, b, request_for(way, place));
}

/* The request in multibulk form: as it came, or written anew and valid until the next call. */
static struct slice multibulk(const struct way *way) {
    if (likely(way->text.ptr[0] == '*')) return way->text;
    struct buf *room = &commands_of(way->client)->rewritten;
    buf_clear(room);
    backend_append_words(room, way->argv, way->argc);
    return buf_slice(room);
}

static void send_fresh(const struct way *way, uint32_t place) {
    struct client *c = way->client;
    struct upstream *u;
    struct request *r = request_for(way, place);
    struct backend *b = fresh_reads_route(r, r, &u);
    if (b)
        send_request(way, b, r);
    else if (u && redirect_may_wait(c->servers, place))
        redirect_park(c, r, u, multibulk(way));
    else
        fresh_reads_refuse(r, u);
}

static bool find_split_keys(const struct way *way, struct split_keys *keys);

static uint32_t place_of_key(const struct way *way, struct slice key) {
    return places_of_key(way->client, way->spec, key);
}

static inline uint32_t place_of_split_key(const struct way *way, struct split_keys keys, unsigned i) {
    return i < way->located ? way->key_places[i] : place_of_key(way, way->argv[keys.first + i * keys.step]);
}

static __attribute__((noinline)) void add_to_signal_queue(const struct way *way, uint32_t place) {
    struct request *r = request_for(way, place);
    struct split_keys keys;
    bool spans = way->places.spans && find_split_keys(way, &keys);
    for (unsigned i = 1; spans && i < keys.count; i++)
        signal_queue_add_place(r, &way->footprint, place_of_split_key(way, keys, i));
    signal_queue_add(r, &way->footprint, way->argv, way->argc, multibulk(way));
}

static inline void send_to(const struct way *way, uint32_t place) {
    struct client *c = way->client;
    struct upstream *u;
    if (unlikely(c->servers->router.copies > 1) && copies_take(c, way->spec, way->argv, way->argc, place))
        return;
    if (unlikely(way->awaits_writes)) {
        add_to_signal_queue(way, place);
        return;
    }
    if (fresh_reads_apply(c)) {
        send_fresh(way, place);
        return;
    }
    struct backend *b = reads_backend(c, way->spec, place, &u);
    if (likely(b != NULL))
        forward(way, b, place);
    else if (u && redirect_may_wait(c->servers, place))
        redirect_park(c, request_for(way, place), u, multibulk(way));
    else
        refuse_down(c, u);
}

/* --- keys and their places --- */

static void refuse_apart(struct client *c) {
    client_reply_error(c, c->servers->router.kind->apart);
}

static bool same_group(const struct way *way, uint32_t place, uint32_t other) {
    const struct router *r = &way->client->servers->router;
    return place == other || router_group(r, place) == router_group(r, other);
}

/* `run` is across_run or waiters_block. */
static void route_across(const struct way *way, void (*run)(struct request *whole, struct slice text)) {
    if (!across_is_possible(way->client)) {
        refuse_apart(way->client);
        return;
    }
    struct request *whole = deferred_create(way->client, way->spec);
    whole->flags |= REQUEST_RUNS_ALONE;
    run(whole, multibulk(way));
}

/* A command that is split is not atomic, and should not fail as a whole. So it must have a single key. */
static bool fits_batch(const struct way *way) {
    int64_t place = way->places.first;
    if (!batch_suits(way->spec)) return false;
    size_t added = way->spec->id == CMD_HIMPORT_SET
                       ? fieldsets_resolve(way->client->fieldsets, way->argv[FIELDSET_ARG]).len
                       : 0;
    return place != PLACE_NONE && batch_has_room(way->client, place, way->text.len + added);
}

static void route_to_batch(const struct way *way) {
    batch_run(deferred_create(way->client, way->spec), multibulk(way), way->places.first == PLACE_CROSS);
}

static void route_by_keys(const struct way *way) {
    int64_t place = way->places.first;
    if (unlikely(place == PLACE_CROSS)) {
        if (fits_batch(way))
            route_to_batch(way);
        else
            route_across(way, across_run);
        return;
    }
    if (unlikely(way->spec->route_kind == ROUTE_KIND_CHANNEL) &&
        publish_take(way->client, way->spec, (uint32_t)place, way->argv, way->argc))
        return;
    if (unlikely(place < 0) && scripts_runs(way->spec))
        place = places_of_pinned_argument(way->client, way->spec, way->argv, way->argc);
    send_to(way, (uint32_t)(place < 0 ? 0 : place));
}

/* The keys of MSETEX. False: it cannot be split, because NX and XX are about all keys at once, or because its
 * count is wrong, which a server will say. */
static bool counted_keys(const struct way *way, struct split_keys *keys) {
    int64_t count;
    if (!num_parse_int64(way->argv[1].ptr, way->argv[1].len, &count) || count < 1 ||
        count > (way->argc - 2) / 2)
        return false;
    *keys = (struct split_keys){.first = 2, .step = 2, .count = (unsigned)count, .counted = true};
    for (int i = 2 + 2 * (int)count; i < way->argc; i++)
        if (slice_is(way->argv[i], "nx") || slice_is(way->argv[i], "xx")) return false;
    return true;
}

static void split(const struct way *way, struct split_keys keys) {
    unsigned count = keys.count;
    must(count > 0);
    uint32_t few[FEW_KEYS], *places = count <= FEW_KEYS ? few : mem_alloc(count * sizeof(*places));
    bool same = true;
    for (unsigned i = 0; i < count; i++) {
        places[i] = place_of_split_key(way, keys, i);
        if (way->spec->flags & COMMAND_WRITE) abandoned_note_place(way->client, places[i]);
        same = same && same_group(way, places[i], places[0]);
    }
    bool odd = !keys.counted && ((unsigned)way->argc - keys.first) % keys.step;
    if (unlikely(odd)) { /* a server would complain about the slots first */
        char text[96];
        snprintf(text, sizeof(text), "ERR wrong number of arguments for '%s' command", way->spec->name);
        client_reply_error(way->client, text);
    } else if (same) {
        send_to(way, places[0]);
    } else {
        struct slice *timed = NULL;
        if (series_needs_one_time(way->spec, way->argv, way->argc))
            timed = series_set_time(way->argv, way->argc, io_wall_us(way->client->thread->io) / 1000);
        gather_split(way->client, way->spec, timed ? timed : way->argv, way->argc, places, keys,
                     way->text.len, footprint_if_queued(way));
        mem_free(timed);
    }
    if (places != few) mem_free(places);
}

/* For ROUTE_SPLIT. False: the command cannot be split, or must not. */
static bool find_split_keys(const struct way *way, struct split_keys *keys) {
    if (way->argc == 2 || unlikely(way->client->thread->conf->atomic_multikey)) return false;
    if (unlikely(way->spec->id == CMD_MSETEX)) return counted_keys(way, keys);
    *keys =
        (struct split_keys){.first = (unsigned)way->spec->first_key, .step = (unsigned)way->spec->key_step};
    keys->count = ((unsigned)(way->argc + way->spec->last_key + 1) - keys->first) / keys->step;
    return true;
}

/* Leaves the way without places unless one server of a deployment can run the whole command. */
static void locate_on_one_shard(struct way *way, struct split_keys keys) {
    struct servers *s = way->client->servers;
    struct places p = {PLACE_NONE, false};
    if (!topology_is_deployment(s->map)) return;
    for (unsigned i = 0; i < keys.count && p.first != PLACE_CROSS; i++) {
        uint32_t place = place_of_split_key(way, keys, i);
        if (i < FEW_KEYS) way->key_places[way->located++] = place;
        router_add_place(&s->router, &p, place);
    }
    const struct upstream *u = p.first < 0 ? NULL : servers_owner(s, (uint32_t)p.first);
    if (u && !u->declines_halts) way->places = p;
}

static bool is_split(const struct way *way, struct split_keys *keys) {
    return way->spec->route == ROUTE_SPLIT && way->places.first == PLACE_NONE && find_split_keys(way, keys);
}

static void route_split(const struct way *way) {
    struct split_keys keys;
    if (is_split(way, &keys))
        split(way, keys);
    else
        route_by_keys(way);
}

/* What DEBUG asks of one key is the business of the key's owner. False: it goes to all. */
static bool route_debug(const struct way *way) {
    static const char *const of_keys[] = {"object",      "digest-value", "listpack",   "quicklist",
                                          "htstats-key", "sdslen",       "mallctl-key"};
    if (slice_is(way->argv[1], "populate")) {
        client_reply_error(way->client,
                           "ERR DEBUG POPULATE makes keys that are not where the proxy looks for them: ask "
                           "the server itself");
        return true;
    }
    if (slice_is(way->argv[1], "digest")) {
        gather_all_shards(way->client, way->spec, multibulk(way), gather_digest, NULL);
        return true;
    }
    for (size_t i = 0; i < sizeof(of_keys) / sizeof(of_keys[0]); i++) {
        if (way->argc < 3 || !slice_is(way->argv[1], of_keys[i])) continue;
        if (slice_is(way->argv[1], "digest-value"))
            split(way, (struct split_keys){.first = 2, .step = 1, .count = (unsigned)way->argc - 2});
        else
            send_to(way, place_of_key(way, way->argv[2]));
        return true;
    }
    return false;
}

/* Before the sentinels have named a shard, such a command would have no part, and so no reply. */
static bool refuse_without_shards(const struct way *way) {
    if (likely(topology_shards(way->client->servers->map) > 0)) return false;
    refuse_down(way->client, NULL);
    return true;
}

static void route_all(const struct way *way) {
    if (search_route_applies(way->spec)) {
        search_route(way->client, way->spec, way->argv, way->argc);
        return;
    }
    if (unlikely(way->client->servers->router.copies > 1) &&
        copies_take_global(way->client, way->spec, way->argv, way->argc))
        return;
    if (way->spec->parent == CMD_CONFIG) {
        config_run(way->client, way->spec, way->argv, way->argc);
        return;
    }
    if (refuse_without_shards(way)) return;
    if (way->spec->parent == CMD_ACL) {
        acl_command_change(way->client, way->spec, way->argv, way->argc, multibulk(way));
        return;
    }
    if (way->spec->route_kind == ROUTE_KIND_CURSOR) {
        scan_run(way->client, way->spec, way->argv, way->argc);
        return;
    }
    if (way->spec->route_kind == ROUTE_KIND_SERIES) {
        series_run(NULL, deferred_create(way->client, way->spec), way->argv, way->argc);
        return;
    }
    if (all_slots_applies(way->client, way->spec)) {
        all_slots_run(deferred_create(way->client, way->spec), NULL, multibulk(way), NULL);
        return;
    }
    if (way->spec->id == CMD_DEBUG && route_debug(way)) return;
    if (backup_take(way->client, way->spec) || swap_take(way->client, way->spec, way->argv)) return;
    if (logs_take(way->client, way->spec, way->argv, way->argc)) return;
    if (way->spec->parent == CMD_PUBSUB) {
        publish_query(NULL, deferred_create(way->client, way->spec), way->argv, way->argc);
        return;
    }
    bool (*merge)(struct gather *g) = way->spec->id == CMD_HOTKEYS_GET ? hotkeys_merge : NULL;
    gather_all_shards(way->client, way->spec, multibulk(way), merge, NULL);
}

/* To clients the proxy is one server, without cluster mode: libraries find out by this error. */
static void refuse(const struct way *way) {
    char text[128];
    unsigned id = way->spec->id;
    bool ends_proxy = id == CMD_SHUTDOWN && way->argc > 1 &&
                      (slice_is(way->argv[1], "restart") || slice_is(way->argv[1], "halt"));
    if (ends_proxy || id == CMD_SYNC || id == CMD_REPLCONF) {
        local_run(way->client, way->spec, way->argv, way->argc);
        return;
    }
    if (way->spec->parent == CMD_CLUSTER || id == CMD_ASKING || id == CMD_CLUSTERSCAN ||
        id == CMD_TRIMSLOTS) {
        client_reply_error(way->client, "ERR This instance has cluster support disabled");
        return;
    }
    snprintf(text, sizeof(text), "ERR the proxy does not pass on '%s': ask the server itself",
             way->spec->name);
    client_reply_error(way->client, text);
}

/* --- commands that own a connection --- */

static void park_blocking(const struct way *way, uint32_t place) {
    struct request *r = request_for(way, place);
    r->piece = NULL;
    redirect_park_blocking(way->client, r, multibulk(way));
}

static void route_blocking(const struct way *way) {
    struct client *c = way->client;
    int64_t place = way->places.first;
    if (place == PLACE_CROSS) {
        route_across(way, waiters_block);
        return;
    }
    if (unlikely(c->servers->router.copies > 1) && copies_refuse(c, way->spec, way->argv, way->argc)) return;
    struct upstream *u = servers_owner(c->servers, (uint32_t)(place < 0 ? 0 : place));
    if (unlikely(c->servers->router.copies > 1) && place >= 0)
        u = copies_current_server(c, way->spec, way->argv, way->argc, (uint32_t)place);
    transaction_check_watch(c);
    if (u && c->own && c->own->upstream != u) {
        if (across_is_possible(c) && way->spec->id != CMD_TS_READ)
            route_across(way, waiters_block);
        else
            client_reply_error(
                c, "CROSSSLOT a command cannot block on another shard than that of the watched keys. "
                   "Send UNWATCH first");
        return;
    }
    struct backend *b = u ? private_take(c, u) : NULL;
    if (b == NULL && u && place >= 0 && redirect_may_wait(c->servers, (uint32_t)place)) {
        park_blocking(way, (uint32_t)place);
        return;
    }
    if (b == NULL) {
        refuse_down(c, u);
        return;
    }
    struct request *r = forward(way, b, (uint32_t)(place < 0 ? 0 : place));
    if (blocked_pops(way->spec)) r->piece = NULL; /* all of the reply, or it could not be given back */
}

static void route_transaction(const struct way *way) {
    if (way->places.first == PLACE_CROSS && !across_is_possible(way->client))
        refuse_apart(way->client);
    else if (likely(way->client->servers->router.copies == 1) ||
             !copies_refuse(way->client, way->spec, way->argv, way->argc))
        transaction_run(way->client, way->spec, way->argv, way->argc, way->places, footprint_if_queued(way));
}

static bool needs_own(const struct way *way) {
    return way->spec->route == ROUTE_PRIVATE &&
           (way->spec->route_kind == ROUTE_KIND_BLOCKING || way->spec->route_kind == ROUTE_KIND_WAIT ||
            (way->spec->route_kind == ROUTE_KIND_BLOCK_OPTION &&
             command_block_option_at(way->spec, way->argv, way->argc)));
}

static void route_private(const struct way *way) {
    switch (way->spec->route_kind) {
    case ROUTE_KIND_WAIT:
        if (refuse_without_shards(way)) break;
        gather_wait(way->client, way->spec, multibulk(way));
        break;
    case ROUTE_KIND_TRANSACTION: route_transaction(way); break;
    case ROUTE_KIND_SUBSCRIPTION: subscriptions_run(way->client, way->spec, way->argv, way->argc); break;
    case ROUTE_KIND_MONITOR:
        monitor_join(way->client);
        client_reply_ok(way->client);
        break;
    default:
        if (needs_own(way))
            route_blocking(way);
        else
            route_by_keys(way);
    }
}

/* --- the checks that every command passes --- */

/* The spec of the command; NULL: it cannot run, which was replied. */
static const struct command_spec *resolve(struct client *c, const struct slice *argv, int argc) {
    const struct command_spec *spec = command_lookup(argv[0].ptr, argv[0].len);
    struct buf text = {0};
    if (unlikely(spec == NULL)) {
        describe_unknown(&text, argv, argc);
    } else if (spec->sub_count && argc > 1) {
        const struct command_spec *sub = command_lookup_sub(spec, argv[1].ptr, argv[1].len);
        if (sub == NULL) describe_unknown_sub(&text, argv);
        spec = sub;
    }
    if (likely(text.len == 0) && likely(!command_has_surplus(spec, argv, argc)) &&
        (likely(command_arity_ok(spec, argc)) || config_is_for_shards(spec, argv, argc)))
        return spec;
    if (text.len == 0) buf_printf(&text, "ERR wrong number of arguments for '%s' command", spec->name);
    c->last_command = spec;
    client_reply_error(c, buf_cstr(&text));
    buf_deinit(&text);
    return NULL;
}

static inline bool is_queued(const struct way *way) {
    if (likely(way->client->transaction == NULL) || !transaction_queues(way->client)) return false;
    unsigned id = way->spec->id;
    return id != CMD_EXEC && id != CMD_DISCARD && id != CMD_MULTI && id != CMD_WATCH && id != CMD_QUIT &&
           id != CMD_RESET;
}

/* Whether the command goes to one server as it is, by its keys. */
static bool goes_whole(const struct way *way) {
    struct split_keys keys;
    switch (way->spec->route) {
    case ROUTE_ONE_SLOT: return true;
    case ROUTE_PRIVATE: return way->spec->route_kind != ROUTE_KIND_SUBSCRIPTION;
    case ROUTE_SPLIT: return is_queued(way) || !is_split(way, &keys);
    default: return false;
    }
}

static void locate(struct way *way) {
    if (unlikely(way->spec->route != ROUTE_ONE_SLOT)) {
        struct split_keys keys;
        bool may_split = !is_queued(way) && is_split(way, &keys);
        if (may_split) locate_on_one_shard(way, keys);
        if (may_split || !goes_whole(way)) return;
    }
    int single =
        unlikely(way->spec->route == ROUTE_SPLIT) && way->argc == 2 ? 1 : command_key_single(way->spec);
    if (likely(single && single < way->argc) && likely(way->spec->id != CMD_SORT_RO))
        way->places.first = place_of_key(way, way->argv[single]);
    else if (way->spec->id != CMD_EXEC)
        way->places = places_of(way->client, way->spec, way->argv, way->argc);
    else if (way->argc > 1)
        transaction_set_conditions(way->client, way->argv, way->argc,
                                   places_of(way->client, way->spec, way->argv, way->argc));
}

static bool goes_as_itself(const struct way *way);

/* A server does not take the patterns of SORT for keys, so it would not halt for them. */
static bool may_pipeline_span(const struct way *way) {
    const struct client *c = way->client;
    unsigned id = way->spec->id;
    if (id == CMD_SORT || id == CMD_SORT_RO || id == CMD_WATCH || needs_own(way)) return false;
    bool as_itself = unlikely(c->flags & CLIENT_RESTRICTED) && goes_as_itself(way);
    return detour_is_possible(c, way->places.first, as_itself ? c->credentials : NULL);
}

/* Only a TS.MADD that is split gets its time here. */
static bool takes_proxy_time(const struct way *way) {
    if (way->places.first >= 0 || !series_needs_one_time(way->spec, way->argv, way->argc)) return false;
    uint32_t first = place_of_key(way, way->argv[1]);
    for (int i = 4; i < way->argc; i += 3)
        if (!same_group(way, first, place_of_key(way, way->argv[i]))) return true;
    return false;
}

static bool runs_alone(const struct way *way) {
    if (unlikely(way->spec->id == CMD_EXEC)) return transaction_runs_alone(way->client);
    return unlikely(way->places.spans) && !is_queued(way) && !may_pipeline_span(way);
}

/* CLIENT PAUSE. A transaction waits as a whole, at its EXEC. */
static bool is_paused(const struct way *way) {
    if (way->client->clients->pauses_all) return true;
    if (way->spec->id == CMD_EXEC) return transaction_writes(way->client);
    return way->spec->flags & (COMMAND_WRITE | COMMAND_MAY_REPLICATE) && !is_queued(way);
}

/* The command has a key whose slot is being looked for, or cannot tell. */
static bool is_unsettled(const struct way *way) {
    if (way->spec->route == ROUTE_LOCAL) return false;
    int64_t place = way->spec->route == ROUTE_ONE_SLOT ? way->places.first : PLACE_NONE;
    return place < 0 || way->places.spans || probe_pending(way->client->clients, (uint32_t)place);
}

/* Whether a server leaves out of the reply what the user may not see. */
static bool is_filtered_by_rights(const struct way *way) {
    unsigned id = way->spec->id;
    for (int i = 2; (id == CMD_SLOWLOG_GET || id == CMD_MEMORY_BIGKEYS) && i < way->argc; i++)
        if (slice_is(way->argv[i], "readable")) return true;
    return id == CMD_INFO && way->argc > 1 && slice_is(way->argv[1], "shard");
}

/* What of a restricted client a server has to judge as well, so that it goes over connections of the client's
 * user: what the command does shows while it runs, or later, or only the server finds its keys. */
static bool goes_as_itself(const struct way *way) {
    if (scripts_runs(way->spec) || way->spec->id == CMD_EXEC || way->spec->id == CMD_WATCH) return true;
    if (search_route_applies(way->spec) || way->spec->route_kind == ROUTE_KIND_SERIES) return true;
    if (is_filtered_by_rights(way)) return true;
    int keys = command_keys(way->spec, way->argv, way->argc, &commands_of(way->client)->keys);
    return needs_own(way) || keys == KEYS_INVALID || keys == KEYS_ARITY;
}

/* Until its EXEC, a transaction only collects commands. */
static bool only_collects(const struct way *way) {
    return is_queued(way) || way->spec->id == CMD_MULTI || way->spec->id == CMD_DISCARD;
}

static bool may_follow_batch(const struct way *way) {
    if (only_collects(way)) return true;
    return way->spec->id == CMD_EXEC ? transaction_fits_batch(way->client) : fits_batch(way);
}

static int64_t destination(const struct way *way) {
    return way->spec->id == CMD_EXEC ? transaction_place(way->client) : way->places.first;
}

/* A script may use keys of any shard. */
static bool overtakes_overdue(const struct way *way) {
    struct client *c = way->client;
    bool is_script = scripts_runs(way->spec);
    bool uses_data = way->spec->flags & (COMMAND_WRITE | COMMAND_READONLY) || way->spec->id == CMD_EXEC;
    if (!(uses_data || is_script) || is_queued(way)) return false;
    int64_t place = destination(way);
    struct overdue_route route = {.place = is_script ? PLACE_NONE : place,
                                  .is_shared = place != PLACE_CROSS && c->own == NULL && !needs_own(way),
                                  .as = c->flags & CLIENT_RESTRICTED && goes_as_itself(way) ? c->credentials
                                                                                            : NULL};
    return overdue_would_be_overtaken(c, route);
}

/* How the command would travel, behind requests that are in flight. */
static enum via via_of(const struct way *way) {
    const struct client *c = way->client;
    if (unlikely(c->batch != NULL) && may_follow_batch(way)) return VIA_BATCH;
    if (runs_alone(way) || (unlikely(c->clients->probes->count != 0) && is_unsettled(way)))
        return VIA_REPEATED;
    if (unlikely(c->flags & CLIENT_RESTRICTED) &&
        goes_as_itself(way) != !!(c->flags & CLIENT_OWN_CREDENTIALS))
        return VIA_OTHER;
    if (likely(way->spec->route == ROUTE_ONE_SLOT)) return VIA_SHARED;
    switch (way->spec->route) {
    case ROUTE_SPLIT: return takes_proxy_time(way) ? VIA_ALL : VIA_SHARED;
    case ROUTE_ALL_SHARDS: return VIA_ALL;
    case ROUTE_PRIVATE: return way->spec->id == CMD_WATCH || needs_own(way) ? VIA_PRIVATE : VIA_SHARED;
    default: return local_waits(c, way->spec) ? VIA_OTHER : VIA_SHARED;
    }
}

/* Tracking and fresh reads choose the command's connections here. */
static bool changes_connections(const struct way *way) {
    struct client *c = way->client;
    if (unlikely(c->tracker != NULL) && tracking_waits(c)) return true;
    return (fresh_reads_apply(c) || unlikely(c->fresh != NULL)) &&
           fresh_reads_wait(c, way->spec, way->places.first);
}

static void begin_flight(struct client *c) {
    c->order.flight.effects = 0;
    c->order.is_repeated = false;
    if (unlikely(c->order.written.len != 0) && !transaction_queues(c)) buf_clear(&c->order.written);
}

static void describe(struct way *way) {
    struct client *c = way->client;
    struct footprint *f = &way->footprint;
    f->via = changes_connections(way) ? VIA_OTHER : c->first ? via_of(way) : VIA_SHARED;
    bool queues = is_queued(way);
    f->slot = unlikely(c->servers->router.is_pool || queues) ? PLACE_NONE : (int32_t)destination(way);
    footprint_describe(f, c, way->spec, way->argv, way->argc);
    if (unlikely(queues)) footprint_queue(f, c);
}

/* Whether it could be sent later just as now. */
static bool may_be_queued(const struct way *way) {
    const struct client *c = way->client;
    if (c->servers->router.is_pool || (way->places.spans && way->spec->route != ROUTE_SPLIT)) return false;
    if (way->footprint.effects & (EFFECT(UNNAMED_KEYS) | EFFECTS_LINKED)) return false;
    if (way->spec->route == ROUTE_PRIVATE && !(way->spec->id == CMD_EXEC && transaction_may_be_queued(c)))
        return false;
    if (way->spec->route_kind == ROUTE_KIND_CHANNEL &&
        publish_uncounted(c, way->spec, (uint32_t)way->places.first, way->argv[1]))
        return false;
    return !c->fresh && !c->clients->regional_is_on && !c->large_arg;
}

/* Sets awaits_writes if the command must stay behind a request in the signal queue. Returns false if it has
 * to wait in the input, because its slots are unknown, may move to different shards, or are too many. */
static bool joins_signal_queue(struct way *way) {
    const struct client *c = way->client;
    const struct footprint *f = &way->footprint;
    struct split_keys keys;
    if (f->slot >= 0 && !way->places.spans) {
        way->awaits_writes |= signal_queue_precedes(c, f, (uint32_t)f->slot);
        return true;
    }
    if (way->spec->route != ROUTE_SPLIT || !find_split_keys(way, &keys)) return false;
    for (unsigned i = 0; i < keys.count; i++) {
        uint32_t place = place_of_split_key(way, keys, i);
        way->awaits_writes |= signal_queue_precedes(c, f, place);
        if (router_may_part(&c->servers->router, place) ||
            (way->awaits_writes && keys.count > QUEUED_KEYS_MAX))
            return false;
    }
    return true;
}

/* Whether the command can join a queue that is not empty. It joins the signal queue if only writes are in its
 * way. */
static bool keeps_order(struct way *way) {
    const struct client *c = way->client;
    bool is_allowed = order_allows(&c->order.flight, order_via(c), c->servers->map, &way->footprint);
    if (likely(is_allowed && c->signal_queue == NULL)) return true;
    if (only_collects(way) || (way->spec->route == ROUTE_LOCAL && way->spec->flags & COMMAND_FAST))
        return is_allowed;
    struct footprint rest = way->footprint;
    rest.overlaps &= ~signal_queue_awaits(&way->footprint);
    way->awaits_writes = !is_allowed;
    return rest.via == VIA_SHARED && order_allows(&c->order.flight, order_via(c), c->servers->map, &rest) &&
           may_be_queued(way) && joins_signal_queue(way);
}

/* Only a run of simple commands in one database is taken for bulk work, whose signals may change places. */
static bool ends_alternation(const struct way *way) {
    const struct footprint *f = &way->footprint;
    if (way->spec->route == ROUTE_LOCAL) return f->effects & EFFECT(SELECT);
    return f->slot < 0 || f->overlaps & way->client->order.flight.effects & EFFECT(PROGRAM);
}

/* A request shows only one slot. A command that is split notes its own. */
static void note_footprint(const struct way *way) {
    struct client *c = way->client;
    const struct footprint *f = &way->footprint;
    if (unlikely(c->signal_queue != NULL) && ends_alternation(way)) signal_queue_end_alternation(c);
    if (f->effects) flight_add(&c->order.flight, c->servers->map, f->effects, f->slot);
    if (unlikely(f->effects & EFFECT(SELECT))) signal_queue_add_select(c);
    if (likely(f->slot >= 0 && !way->places.spans && f->via == VIA_SHARED) || c->servers->router.is_pool ||
        !order_write_effect(way->spec))
        return;
    if (way->places.first >= 0 && !way->places.spans)
        abandoned_note_place(c, (uint32_t)way->places.first);
    else if (way->spec->route != ROUTE_SPLIT || goes_whole(way))
        abandoned_note_keys(c, way->spec, way->argv, way->argc);
}

/* A shortcut for the commonest case: a plain command, alone or behind others. The rule would allow it. */
static inline bool continues_plainly(const struct way *way) {
    const struct client *c = way->client;
    const struct command_spec *spec = way->spec;
    uintptr_t unusual = (uintptr_t)c->signal_queue | (uintptr_t)c->transaction | (uintptr_t)c->tracker |
                        (uintptr_t)c->fresh | (c->order.flight.effects & ~FOOTPRINT_PLAIN_PASSES) |
                        c->clients->probes->count | (c->flags & (CLIENT_RESTRICTED | CLIENT_MID_REPLY));
    return !unusual && spec->route == ROUTE_ONE_SLOT && way->places.first >= 0 && !way->places.spans &&
           footprint_is_plain(c, spec) && !fresh_reads_apply(c) &&
           (c->first == NULL || order_via(c) == VIA_SHARED);
}

/* A long pipeline may outlast the outage without ever leaving the proxy idle. */
static __attribute__((noinline)) void note_held_up(const struct way *way) {
    struct client *c = way->client;
    wait_for_keys_note_command(c, &(struct command_words){way->spec, way->argv, way->argc, c->db});
    if (servers_unavailable(c->servers) == NULL) client_check_flow(c, CLIENT_HELD_UP_US);
}

static enum client_wait reason_to_wait(struct way *way) {
    struct client *c = way->client;
    if (unlikely(c->flags & CLIENT_HELD_UP)) note_held_up(way);
    if (unlikely(c->clients->paused_until_us != 0) && is_paused(way)) return WAIT_CLIENT_PAUSE;
    if (unlikely(c->flags & CLIENT_NEEDS_AUTH) && access_awaits_users(c)) return WAIT_USERS;
    if (unlikely(c->overdue != NULL) && overtakes_overdue(way) && overdue_pause(c)) return WAIT_OVERDUE;
    if (abandoned_exist(c->thread) && abandoned_precede(c, way->spec, way->argv, way->argc))
        return WAIT_ABANDONED;
    if (c->first == NULL) begin_flight(c);
    way->is_plain = continues_plainly(way);
    if (likely(way->is_plain)) {
        must_slow((describe(way), c->first == NULL || (keeps_order(way) && !way->awaits_writes)));
        return WAIT_NONE;
    }
    /* A client is closed if the rest of a reply is lost, and would then repeat this command. */
    if (unlikely(c->flags & CLIENT_MID_REPLY) && order_has_effect(way->spec) && !is_queued(way))
        return WAIT_ORDER;
    describe(way);
    if (c->first && !keeps_order(way)) return WAIT_ORDER;
    return likely(c->servers->router.copies <= 1) ? WAIT_NONE
                                                  : copies_hold(c, way->spec, way->argv, way->argc);
}

/* Why a restricted client may not run it; NULL: it may. */
static const char *judge(const struct way *way) {
    struct client *c = way->client;
    bool queues = transaction_queues(c);
    const char *error = access_refusal(c, way->spec, way->argv, way->argc, queues);
    if (error && queues) transaction_spoil(c);
    c->flags &= ~(uint32_t)CLIENT_OWN_CREDENTIALS;
    /* Also after a refusal, because requests that are queued or resent take their user from this flag. */
    if (goes_as_itself(way)) c->flags |= CLIENT_OWN_CREDENTIALS;
    return error;
}

/* The servers of a deployment know its pins, and check this themselves. */
static const char *check_own_pins(const struct way *way) {
    struct client *c = way->client;
    const struct topology *map = c->servers->map;
    if (topology_is_deployment(map)) return NULL;
    const char *error = command_crossed_pin(&map->pins, c->db, way->spec, way->argv, way->argc, false);
    if (error && transaction_queues(c)) transaction_spoil(c);
    return error;
}

/* The error for a command that may not run now; NULL: it may. */
static const char *refusal(const struct way *way, char *room, size_t size) {
    const struct client *c = way->client;
    unsigned id = way->spec->id;
    if (unlikely(c->flags & CLIENT_NEEDS_AUTH) && client_needs_auth(c) &&
        !(way->spec->flags & COMMAND_NO_AUTH))
        return access_login_error(c);
    if (unlikely(c->flags & CLIENT_RESTRICTED)) {
        const char *error = judge(way);
        if (error) return error;
    }
    if (unlikely(c->servers->map->pins.count != 0)) {
        const char *error = check_own_pins(way);
        if (error) return error;
    }
    if (unlikely(c->overdue != NULL) && overtakes_overdue(way)) return OVERDUE_ERROR;
    if (unlikely(c->flags & CLIENT_WANTS_DEBUGGER) && scripts_debug_error(way->spec)) {
        if (transaction_queues(c)) transaction_spoil(way->client);
        return scripts_debug_error(way->spec);
    }
    if (unlikely(c->flags & CLIENT_MONITORS) && way->spec->flags & (COMMAND_WRITE | COMMAND_READONLY))
        return "ERR Replica can't interact with the keyspace";
    if (likely(c->subscriber == NULL) || !subscriptions_bind(c)) return NULL;
    if (way->spec->route_kind == ROUTE_KIND_SUBSCRIPTION || id == CMD_PING || id == CMD_QUIT ||
        id == CMD_RESET)
        return NULL;
    snprintf(
        room, size,
        "ERR Can't execute '%s': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in "
        "this context",
        way->spec->name);
    return room;
}

/* An EXEC that may not run ends the transaction, and what it watched. */
static void refuse_now(const struct way *way, const char *error) {
    struct client *c = way->client;
    if (way->spec->id != CMD_EXEC) {
        client_reply_error(c, error);
        return;
    }
    resp_errorf(client_reply_begin(c), "EXECABORT Transaction discarded because of: %s",
                error + (strncmp(error, "ERR ", 4) == 0 ? 4 : 0));
    client_reply_end(c);
    transaction_drop(c);
}

static void route(const struct way *way) {
    switch (way->spec->route) {
    case ROUTE_ONE_SLOT: route_by_keys(way); break;
    case ROUTE_SPLIT: route_split(way); break;
    case ROUTE_ALL_SHARDS: route_all(way); break;
    case ROUTE_LOCAL: local_run(way->client, way->spec, way->argv, way->argc); break;
    case ROUTE_PRIVATE: route_private(way); break;
    default: refuse(way); break;
    }
}

/* If the proxy answers a command itself, MONITOR shows the command after its reply. */
static void run_routed(const struct way *way, enum regional_verdict regional) {
    struct client *c = way->client;
    if (likely(regional != REGIONAL_ANSWERED)) {
        if (unlikely(c->batch != NULL) && way->spec->route != ROUTE_PRIVATE)
            route_to_batch(way);
        else if (likely(!c->clients->hot_cache_is_on) || regional == REGIONAL_PASSES ||
                 !hot_cache_serve(c, way->spec, way->argv, way->argc))
            route(way);
    }
    if (unlikely(c->servers->router.copies > 1)) use_reports_add_command(c, way->spec, way->argv, way->argc);
    if (unlikely(c->tracker != NULL)) tracking_ran(c, way->spec, way->argv, way->argc);
    if (unlikely(monitor_watched(c->clients->monitor))) monitor_show(c, way->spec, way->argv, way->argc);
}

/* Returns the new words, to be freed. The text keeps only its length, so the command is written anew. */
static struct slice *resolve_fieldset(struct way *way) {
    struct slice *argv = himport_command_resolve(way->client, way->argv, way->argc);
    way->argv = argv;
    way->text = (struct slice){"", way->text.len + argv[FIELDSET_ARG].len};
    return argv;
}

/* Returns true if the command has been answered, or has set c->wait. */
static __attribute__((noinline)) bool awaits_first_map(const struct way *way) {
    struct client *c = way->client;
    enum first_map_verdict verdict =
        first_map_judge(c, &(struct command_words){way->spec, way->argv, way->argc, c->db}, way->text);
    if (verdict == FIRST_MAP_WAITS) {
        c->thread->stats.commands--; /* it comes again */
        c->wait = WAIT_MAP;
    } else if (verdict == FIRST_MAP_TIMES_OUT) {
        resp_null_array(client_reply_begin(c));
        client_reply_end(c);
    }
    return verdict != FIRST_MAP_RUNS;
}

/* A browser that was tricked into sending commands sends these first. */
static bool looks_like_http(struct slice name) {
    return (name.len == 4 && slice_is(name, "post")) || (name.len == 5 && slice_is(name, "host:"));
}

bool dispatch(struct client *c, const struct resp_command *command, struct slice text) {
    struct way way; /* zeroing all of it would be slow */
    way.client = c;
    way.argv = command->argv;
    way.argc = (int)command->argc;
    way.text = text;
    way.places = (struct places){PLACE_NONE, false};
    way.awaits_writes = false;
    way.located = 0;
    if (unlikely(looks_like_http(way.argv[0]))) {
        log_warning(c->thread->log, "Possible SECURITY ATTACK detected. An HTTP request reached the Redis "
                                    "port, so its connection was closed.");
        client_close(c, false);
        return true;
    }
    c->is_admitted = false;
    way.spec = resolve(c, way.argv, way.argc);
    if (unlikely(way.spec == NULL)) {
        if (transaction_queues(c))
            transaction_spoil(c);
        else if (c->tracker)
            tracking_end_caching(c);
        return true;
    }
    locate(&way);
    c->wait = reason_to_wait(&way);
    if (unlikely(c->wait)) {
        footprint_learn(c);
        return false;
    }
    c->last_command = way.spec;
    c->thread->stats.commands++;
    if (unlikely(way.spec->id == CMD_SCRIPT_DEBUG)) scripts_note_debug_mode(c, way.argv[2]);
    char room[192];
    const char *error = refusal(&way, room, sizeof(room));
    if (unlikely(error != NULL)) {
        refuse_now(&way, error);
        if (c->tracker && !transaction_queues(c)) tracking_end_caching(c);
        if (c->regional) regional_end_wait(c);
        return true;
    }
    if (unlikely(c->servers->map->shard_count == 0) && awaits_first_map(&way)) return !c->wait;
    c->is_admitted = !is_queued(&way);
    enum regional_verdict regional = REGIONAL_UNRELATED;
    if (unlikely(c->clients->regional_is_on) && c->is_admitted)
        regional = regional_take(c, way.spec, way.argv, way.argc);
    if (unlikely(regional == REGIONAL_WAITS)) {
        c->thread->stats.commands--; /* it comes again */
        if (!c->wait) c->wait = WAIT_ORDER;
        return false;
    }
    if (unlikely(--commands_of(c)->until_sample == 0))
        heat_sample(commands_of(c), c->db, way.spec, way.argv, way.argc);
    if (unlikely(c->clients->hot_cache_is_on)) hot_cache_observe(c, way.spec, way.argv, way.argc);
    if (unlikely(!way.is_plain))
        note_footprint(&way);
    else if (way.spec->flags & COMMAND_WRITE)
        flight_add(&c->order.flight, c->servers->map, EFFECT(WRITE), (int32_t)way.places.first);
    c->clients->calls->of[way.spec->id].calls += c->is_admitted;
    struct slice *resolved = unlikely(way.spec->id == CMD_HIMPORT_SET) ? resolve_fieldset(&way) : NULL;
    if (likely(c->is_admitted))
        run_routed(&way, regional);
    else
        enqueue(c, way.spec, way.argv, way.argc, multibulk(&way), way.places);
    if (unlikely(way.spec->acl & WAIT_FOR_KEYS_CATEGORIES))
        wait_for_keys_note_use(c, &(struct command_words){way.spec, way.argv, way.argc, c->db});
    if (likely(resolved == NULL)) return true;
    mem_free(resolved);
    buf_deinit(&commands_of(c)->rewritten); /* only this command can make it large */
    return true;
}
