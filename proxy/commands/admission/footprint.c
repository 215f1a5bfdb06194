/*      this request                  must not pass
 *      any                           a script that may use undeclared keys; a change of subscriptions
 *      a write                       a read that the hot-key cache makes, or a pool's next copy may repeat
 *      a signal                      writes, which it may announce, except signals of its own kind
 *      a use of a digest             the EVAL, SCRIPT LOAD or SCRIPT FLUSH of that script
 *      a message                     scripts and transactions
 *      a script that names PUBLISH   messages, scripts and transactions
 *      a possible use of a series    a command that reaches it through a compaction rule
 *      SELECT                        a command with several keys or databases, or without a key
 *      such a command                SELECT
 *      PUBLISH                       messages that were sent from another database
 *
 * A script need not wait for earlier reads, because it goes across shards only after their replies. */
#include "proxy/commands/admission/footprint.h"
#include "commands/command_ids.h"
#include "common/base/num.h"
#include "proxy/commands/fanout/copies.h"
#include "proxy/features/pubsub/subscriptions.h"
#include "proxy/features/transactions/transaction.h"
#include "proxy/ordering/script_traits.h"
#include "proxy/ordering/scripts.h"

static bool reaches_other_shards(const struct client *c) {
    return topology_is_deployment(c->servers->map) && topology_shards(c->servers->map) > 1;
}

/* Whether messages must be kept in order with scripts and transactions. One primary does that by itself,
 * unless it is of release 0.5.0: after a handover it relays a PUBLISH, but redirects the script before it. */
static bool orders_messages(const struct client *c) {
    const struct topology *map = c->servers->map;
    if (!subscriptions_are_ordered(c->servers)) return false;
    return map->shard_count != 1 ||
           (map->shards[0].replica_count && !servers_upstream(c->servers, 0)->identity.numbers_requests);
}

/* --- scripts --- */

static uint64_t item_of_digest(struct slice digest) {
    return digest.len < 2 ? 0 : order_item((digest.ptr[0] & 15u) * 7 + (digest.ptr[1] & 15u));
}

/* The effect bit of the script with this body. For a client that has never used EVALSHA, all bits are
 * returned, which saves computing the SHA-1. */
static uint64_t items_of_text(const struct client *c, struct slice text) {
    char digest[SHA1_HEX_CHARS + 1];
    if (!c->order.names_digests) return EFFECTS_ITEMS;
    sha1_hex(text, digest);
    return item_of_digest((struct slice){digest, SHA1_HEX_CHARS});
}

static void add_digests(struct footprint *f, struct client *c, unsigned id, const struct slice *argv) {
    if (id == CMD_EVAL || id == CMD_EVAL_RO) f->effects |= items_of_text(c, argv[1]);
    if (id == CMD_SCRIPT_LOAD) f->effects |= items_of_text(c, argv[2]);
    if (id == CMD_SCRIPT_FLUSH) f->effects |= EFFECTS_ITEMS;
    if (id == CMD_SCRIPT_EXISTS || id == CMD_SCRIPT_SHOW) f->overlaps |= EFFECTS_ITEMS;
    if (id != CMD_EVALSHA && id != CMD_EVALSHA_RO) return;
    c->order.names_digests = true;
    f->overlaps |= item_of_digest(argv[1]);
}

static bool keeps_to_keys(struct client *c, const struct command_spec *spec, struct slice script) {
    if (spec->id == CMD_EVAL || spec->id == CMD_EVAL_RO)
        return script_traits_of_text(c->clients, script) & SCRIPT_KEEPS_TO_KEYS;
    if (!scripts_applies(spec) || script.len != SHA1_HEX_CHARS) return false;
    unsigned traits = script_traits_cached(c->clients, script.ptr);
    if (traits == 0) memcpy(c->order.unknown_digest, script.ptr, SHA1_HEX_CHARS);
    return traits & SCRIPT_KEEPS_TO_KEYS;
}

/* Whether the script may publish. For FCALL, the code of all function libraries counts as the script's
 * body. */
static bool may_publish(struct client *c, unsigned id, const struct slice *argv, int argc, int32_t slot) {
    for (int i = 3; i < argc; i++)
        if (slice_is(argv[i], "publish") || slice_is(argv[i], "spublish")) return true;
    unsigned traits = 0;
    if (id == CMD_EVAL)
        traits = script_traits_of_text(c->clients, argv[1]);
    else if (id == CMD_FCALL)
        traits = script_traits_of_functions(c->clients, slot);
    else if (argv[1].len == SHA1_HEX_CHARS)
        traits = script_traits_of_digest(c->clients, argv[1].ptr, slot);
    return !(traits & SCRIPT_NAMES_NO_PUBLISH);
}

static void add_script(struct footprint *f, struct client *c, const struct command_spec *spec,
                       const struct slice *argv, int argc) {
    uint64_t publishers = EFFECT(MESSAGE) | EFFECT(PROGRAM);
    f->effects |= EFFECT(PROGRAM);
    if (reaches_other_shards(c) && !keeps_to_keys(c, spec, argv[1])) f->effects |= EFFECT(UNNAMED_KEYS);
    if (spec->flags & COMMAND_READONLY) return;
    f->overlaps |= EFFECT(CACHE_FILL);
    if (flight_passed(&c->order.flight, c->servers->map, publishers, f->slot) && orders_messages(c) &&
        may_publish(c, spec->id, argv, argc, f->slot))
        f->overlaps |= publishers;
}

void footprint_learn(struct client *c) {
    struct client_order *o = &c->order;
    if (!o->unknown_digest[0] || !(o->flight.effects & EFFECT(UNNAMED_KEYS))) return;
    script_traits_of_digest(c->clients, o->unknown_digest, o->flight.lanes[EFFECT_UNNAMED_KEYS]);
    o->unknown_digest[0] = '\0';
}

/* --- time series --- */

static uint64_t linked_effect(const struct command_spec *spec, const struct slice *argv, int argc) {
    if (spec->flags & COMMAND_WRITE)
        return spec->flags & COMMAND_DENYOOM ? EFFECT(LINKED_ADD) : EFFECT(LINKED_CHANGE);
    for (int i = 2; i < argc; i++)
        if (slice_is(argv[i], "latest")) return EFFECT(LINKED_READ);
    return spec->id == CMD_TS_INFO ? EFFECT(LINKED_READ) : 0;
}

/* A compaction rule lets a command reach a series that it does not name. Commands that add samples do not
 * wait for each other. Nor does a command wait for them if its key is the series that got the latest
 * sample. */
static void add_series(struct footprint *f, struct client *c, const struct command_spec *spec,
                       const struct slice *argv, int argc) {
    if (spec->across->unnamed == UNNAMED_LINKED && reaches_other_shards(c))
        f->effects |= linked_effect(spec, argv, argc);
    f->overlaps |= EFFECT(LINKED_CHANGE) | (spec->flags & COMMAND_READONLY ? 0 : EFFECT(LINKED_READ));
    if (f->effects & EFFECT(LINKED_ADD))
        c->order.series_key = upstream_hash(argv[1]);
    else if (c->order.flight.effects & EFFECT(LINKED_ADD) && spec->id != CMD_TS_CREATE &&
             (command_key_single(spec) != 1 || upstream_hash(argv[1]) != c->order.series_key))
        f->overlaps |= EFFECT(LINKED_ADD);
}

/* --- databases --- */

/* A command with one key is never split or rerouted, so it stays in the database of its first connection. */
static bool uses_one_key(const struct command_spec *spec, int argc) {
    if (spec->across->database_at || spec->across->has_patterns || command_follows_links(spec)) return false;
    if (spec->route == ROUTE_SPLIT) return argc == 2;
    return spec->route == ROUTE_ONE_SLOT && command_key_single(spec) > 0 && !(spec->acl & ACL_PUBSUB);
}

/* Whether requests for several databases may be in flight at once. Not with one shard or strict-order, which
 * keep the exact order, nor with the features that read client.db again later. */
static bool may_mix_databases(const struct client *c) {
    return reaches_other_shards(c) && !c->thread->conf->strict_order && !c->tracker && !c->fresh &&
           !c->clients->regional_is_on && !c->transaction;
}

static void add_database(struct footprint *f, struct client *c, unsigned id, const struct slice *argv) {
    int64_t db;
    if (id == CMD_PING || id == CMD_ECHO) return;
    if (id == CMD_PUBLISH && f->effects & EFFECT(MESSAGE)) {
        if (c->order.flight.effects & EFFECT(MESSAGE) && c->order.message_db != c->db)
            f->overlaps |= EFFECT(SELECT);
        else
            c->order.message_db = c->db;
    } else if (id != CMD_SELECT || transaction_queues(c)) {
        f->effects |= EFFECT(DATABASE);
        f->overlaps |= EFFECT(SELECT);
    } else if (num_parse_int64(argv[1].ptr, argv[1].len, &db) && db != c->db) {
        if (!may_mix_databases(c)) f->via = VIA_OTHER;
        f->effects |= EFFECT(SELECT);
        f->overlaps |= EFFECT(DATABASE);
    }
}

/* --- all commands --- */

static __attribute__((noinline)) void add_unusual(struct footprint *f, struct client *c,
                                                  const struct command_spec *spec, const struct slice *argv,
                                                  int argc) {
    add_series(f, c, spec, argv, argc);
    if (spec->acl & ACL_SCRIPTING && !c->servers->map->is_pool) add_digests(f, c, spec->id, argv);
    if (scripts_runs(spec)) {
        add_script(f, c, spec, argv, argc);
    } else if (spec->id == CMD_MULTI) {
        f->overlaps = EFFECT(SUBSCRIPTION);
        if (!transaction_queues(c)) c->order.queued_effects = c->order.queued_overlaps = 0;
    } else if (spec->id == CMD_EXEC) {
        f->effects |= (c->order.queued_effects & ~EFFECTS_WRITES) | EFFECT(PROGRAM);
        f->overlaps |= c->order.queued_overlaps & ~EFFECTS_WRITES;
    } else if (spec->route_kind == ROUTE_KIND_SUBSCRIPTION) {
        f->effects |= EFFECT(SUBSCRIPTION);
        f->overlaps &= ~EFFECT(SUBSCRIPTION);
    } else if ((spec->id == CMD_PUBLISH || spec->id == CMD_SPUBLISH) && orders_messages(c)) {
        f->effects |= EFFECT(MESSAGE);
        f->overlaps |= EFFECT(PROGRAM);
    }
}

static bool ends_reading_transaction(const struct client *c, const struct command_spec *spec) {
    return spec->id == CMD_EXEC && !transaction_writes(c) &&
           !(c->order.queued_effects & (EFFECTS_WRITES | EFFECT(PROGRAM) | EFFECT(MESSAGE)));
}

/* Makes a signal wait for earlier writes. Pushes, scripts and transactions do not wait for trims: programs
 * often trim each key that they have pushed to, and the next push does not announce that trim. */
static void add_signal(struct footprint *f, const struct client *c, const struct command_spec *spec) {
    enum command_signal signal = command_signals[spec->id];
    if (ends_reading_transaction(c, spec)) return; /* it announces nothing */
    f->effects = order_write_effect(spec);
    if (signal == SIGNAL_TRIM || c->servers->router.is_pool || c->servers->map->shard_count == 1) return;
    f->overlaps |= EFFECTS_WRITES & ~f->effects & ~(signal <= SIGNAL_PUSH ? EFFECT(TRIM) : 0);
}

inline void footprint_describe(struct footprint *f, struct client *c, const struct command_spec *spec,
                               const struct slice *argv, int argc) {
    bool writes = spec->flags & COMMAND_WRITE;
    f->effects = writes ? EFFECT(WRITE) : 0;
    f->overlaps = EFFECT(UNNAMED_KEYS) | EFFECT(SUBSCRIPTION) | (writes ? EFFECT(CACHE_FILL) : 0);
    if (unlikely(command_signals[spec->id])) add_signal(f, c, spec);
    if (unlikely(spec->acl & FOOTPRINT_UNUSUAL)) add_unusual(f, c, spec, argv, argc);
    if (!uses_one_key(spec, argc)) add_database(f, c, spec->id, argv);
    if (unlikely(c->thread->conf->strict_order) && spec->route != ROUTE_LOCAL && spec->id != CMD_MULTI) {
        f->effects |= EFFECT(STRICT);
        f->overlaps |= EFFECT(STRICT);
    }
    if (unlikely(c->servers->router.copies > 1)) copies_describe(f, c, spec, argv, argc);
}

/* A transaction that follows a compaction rule goes across shards as a whole, like a script. */
void footprint_queue(struct footprint *f, struct client *c) {
    if (f->effects & EFFECTS_LINKED) f->effects = (f->effects & ~EFFECTS_LINKED) | EFFECT(UNNAMED_KEYS);
    c->order.queued_effects |= f->effects;
    c->order.queued_overlaps |= f->overlaps;
    f->effects = f->overlaps = 0;
}
