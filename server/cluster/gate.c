/* The gate: every command with keys, before it runs or is queued.
 *
 *      keys ─► slots: several ──────────────────────────► CROSSSLOT
 *                └ one: nobody's ───────────────────────► CLUSTERDOWN Hash slot not served
 *                       the map has holes ──────────────► CLUSTERDOWN The cluster is down (unless allowed)
 *                       another shard's ────────────────► MOVED
 *                       ours, and we are its replica ───► MOVED, but for subscriptions, and reads after READONLY
 *                       ours ───────────────────────────► it runs
 *
 * EXEC is asked once more, with all that is queued: the map may be another by then, and a transaction lies in
 * one slot. The order of the checks is Redis's. A deployment's only shard allows more (only_shard.h).
 *
 * A proxy's request may have several slots if one shard owns them all. One of them then stands for the rest.
 * Its transactions are checked only at EXEC, so that they get one answer under one map. On a connection that
 * asks this server to coordinate, keys of other shards pass too, and server/coordination/transaction takes
 * the request. */
#include "commands/command_ids.h"
#include "common/base/panic.h"
#include "common/commands/across.h"
#include "server/cluster/cluster_int.h"
#include "server/exec/silent_close.h"
#include "server/keyspace/database.h"
#include "server/keyspace/request/proxy_session.h"
#include <stdio.h>

static const char crossslot[] = "CROSSSLOT Keys in request don't hash to the same slot";
static const char parted[] = CLUSTER_PARTED_ERROR;
static const char not_served[] = "CLUSTERDOWN Hash slot not served";

bool cluster_is_up(const struct cluster *c) {
    return c->map.epoch && (c->map.assigned == SLOTS_COUNT || !c->conf.full_coverage);
}

static bool is_arriving(const struct cluster *c, int slot) {
    return c->moving == CLUSTER_ARRIVING && slot_set_has(&c->moving_slots, (unsigned)slot);
}

/* The slots of a request, as far as they were read. */
struct request_slots {
    int slot;      /* the one that stands for all; CLUSTER_NO_SLOT: none yet */
    bool may_span; /* the request is a proxy's */
};

/* A primary counts arriving slots as its own, because it holds their commands until the move is decided. */
static uint16_t shard_of(const struct cluster *c, int slot) {
    return is_arriving(c, slot) && !c->replica ? c->shard : c->map.owner[slot];
}

static const char *take_further_slot(const struct cluster *c, int its, struct request_slots *slots) {
    if (!slots->may_span && !c->is_only_shard) return crossslot;
    if (c->map.owner[its] == SLOT_MAP_NONE) return not_served;
    if (shard_of(c, its) != shard_of(c, slots->slot)) return parted;
    if (is_arriving(c, its)) slots->slot = its; /* a replica must redirect the request */
    return NULL;
}

/* Adds a key's slot to those before it. NULL, or why not. */
static const char *take_slot(const struct cluster *c, unsigned its, struct request_slots *slots) {
    if (slots->slot != CLUSTER_NO_SLOT)
        return slots->slot == (int)its ? NULL : take_further_slot(c, (int)its, slots);
    slots->slot = (int)its;
    return likely(cluster_serves(c, its)) || c->map.owner[its] != SLOT_MAP_NONE ? NULL : not_served;
}

static bool is_about_channels(unsigned id) {
    return id == CMD_SSUBSCRIBE || id == CMD_SUNSUBSCRIBE || id == CMD_SPUBLISH;
}

bool cluster_pins_apply(const struct command_spec *spec) {
    return !command_has_slot_without_key(spec);
}

static unsigned slot_of(const struct database *db, const struct command_spec *spec, struct slice key) {
    return likely(db->pins->count == 0) || !cluster_pins_apply(spec) ? slots_of_key(key)
                                                                     : database_slot(db, key);
}

static bool may_have_keys(const struct command_spec *spec) {
    return spec->key_spec_count || spec->extractor;
}

static const char *take_command(const struct cluster *c, const struct database *db,
                                const struct command_spec *spec, const struct slice *argv, int argc,
                                struct request_slots *slots) {
    int at = command_key_single(spec);
    if (unlikely(spec->id == CMD_CLUSTERSCAN) && cluster_scan_starts(argv)) return NULL;
    if (likely(at > 0)) return take_slot(c, slot_of(db, spec, argv[at]), slots);
    if (!may_have_keys(spec)) return NULL;
    const char *error = NULL;
    struct key_refs keys;
    key_refs_init(&keys);
    if (command_keys_options(spec, argv, argc, KEYS_WITH_NOT_KEYS, &keys) == KEYS_OK) {
        for (int i = 0; i < keys.count && error == NULL; i++)
            error = take_slot(c, slot_of(db, spec, argv[keys.refs[i].pos]), slots);
    } else if (spec->first_key > 0 && spec->first_key < argc) {
        /* A malformed command still runs, and its handler may open the first key. */
        error = take_slot(c, slot_of(db, spec, argv[spec->first_key]), slots);
    }
    key_refs_deinit(&keys);
    return error;
}

static const char *take_transaction(const struct cluster *c, const struct call *call,
                                    struct request_slots *slots) {
    const struct session *s = call->session;
    const char *error =
        call->argc > 1 ? take_command(c, s->db, call->spec, call->argv, call->argc, slots) : NULL;
    for (size_t i = 0; i < session_multi_count(s) && error == NULL; i++) {
        const struct slice *argv;
        int argc;
        const struct command_spec *spec = session_multi_at(s, i, &argv, &argc);
        error = take_command(c, s->db, spec, argv, argc, slots);
    }
    return error;
}

static const char *check_state(const struct cluster *c, const struct call *call) {
    if (likely(cluster_is_up(c))) return NULL;
    if (is_about_channels(call->spec->id))
        return c->conf.pubsub_when_down ? NULL : "CLUSTERDOWN The cluster is down";
    if (!c->conf.reads_when_down) return "CLUSTERDOWN The cluster is down";
    return call->command_flags & (COMMAND_WRITE | COMMAND_MAY_REPLICATE)
               ? "CLUSTERDOWN The cluster is down and only accepts read commands"
               : NULL;
}

static bool reads_from_replica(const struct cluster *c, const struct call *call) {
    const struct session *s = call->session;
    if (call->spec->id == CMD_SSUBSCRIBE || call->spec->id == CMD_SUNSUBSCRIBE) return true;
    if (call->command_flags & (COMMAND_WRITE | COMMAND_MAY_REPLICATE)) return false;
    if (s->flags & SESSION_READONLY) return true;
    return c->is_only_shard && c->is_readable && !proxy_session_is(s);
}

/* Only a proxy repeats a script that has begun. */
static bool follows_redirects(const struct cluster *c, const struct call *call) {
    if (call->flags & CALL_IN_SCRIPT) return proxy_session_is(call->session);
    return !c->hides_mode || !library_detects_mode(c, call->session);
}

static bool is_dismissed(const struct cluster *c, const struct session *s) {
    return s->id < c->dismissed_below_id && silent_close_applies(s);
}

/* --- while slots move --- */

int cluster_slot_of(const struct database *db, const struct command_spec *spec, const struct slice *argv,
                    int argc) {
    int at = command_key_single(spec);
    if (likely(at > 0)) return (int)slot_of(db, spec, argv[at]);
    if (!may_have_keys(spec)) return spec->across->writes_all_keys ? CLUSTER_ALL_SLOTS : CLUSTER_NO_SLOT;
    struct key_refs keys;
    key_refs_init(&keys);
    if (command_keys_options(spec, argv, argc, KEYS_WITH_NOT_KEYS, &keys) != KEYS_OK)
        at = spec->first_key;
    else if (keys.count)
        at = keys.refs[0].pos;
    key_refs_deinit(&keys);
    return at > 0 && at < argc ? (int)slot_of(db, spec, argv[at]) : CLUSTER_NO_SLOT;
}

bool cluster_uses_slots(const struct database *db, const struct command_spec *spec, const struct slice *argv,
                        int argc, const struct slot_set *slots) {
    int first = cluster_slot_of(db, spec, argv, argc);
    if (first < 0) return first == CLUSTER_ALL_SLOTS;
    bool uses = slot_set_has(slots, (unsigned)first);
    if (uses || command_key_single(spec) > 0) return uses;
    struct key_refs keys;
    key_refs_init(&keys);
    command_keys_options(spec, argv, argc, KEYS_WITH_NOT_KEYS, &keys);
    for (int i = 1; i < keys.count && !uses; i++)
        uses = slot_set_has(slots, slot_of(db, spec, argv[keys.refs[i].pos]));
    key_refs_deinit(&keys);
    return uses;
}

bool cluster_is_moving(const struct cluster *c) {
    return c->moving != CLUSTER_NOT_MOVING;
}

bool cluster_slots_have_left(const struct cluster *c) {
    unsigned slot = c->moving == CLUSTER_LEAVING ? slot_set_next(&c->moving_slots, 0) : SLOTS_COUNT;
    return slot < SLOTS_COUNT && !cluster_serves(c, slot);
}

/* A script was held if it declared a key of a moving slot, so this is about keys that it did not declare. */
static const char *check_script(const struct cluster *c, const struct call *call) {
    if (cluster_slots_have_left(c) && !call->spec->across->writes_all_keys) return NULL;
    return cluster_uses_slots(call->db, call->spec, call->argv, call->argc, &c->moving_slots)
               ? "TRYAGAIN The script uses undeclared keys of a slot that is being moved"
               : NULL;
}

/* A proxy subscribes in advance, so that it gets the first message published here: at the target of a move,
 * and at a replica, which has no map while it loads its files. */
static bool is_early_subscription(const struct cluster *c, const struct call *call, int slot) {
    if (!(call->session->flags & SESSION_PROXY)) return false;
    return call->spec->id == CMD_SUNSUBSCRIBE ||
           (call->spec->id == CMD_SSUBSCRIBE && (slot_set_has(&c->incoming_slots, (unsigned)slot) ||
                                                 pubsub_is_ordered_downlink(c->parts.pubsub, call->session)));
}

/* --- transactions across shards --- */

/* An EXEC without keys here may still watch some, and a script may use undeclared keys that are confined
 * here. */
static bool crosses_shards(const struct cluster *c, const struct call *call, const char *error, int slot) {
    if (c->replica || (call->flags & CALL_IN_SCRIPT) || !cluster_pins_apply(call->spec)) return false;
    if (error) return error == parted && call->spec->id != CMD_WATCH;
    bool may_have_more = call->spec->id == CMD_EXEC || (call->spec->acl & ACL_SCRIPTING && c->homes.site[0]);
    return may_have_more && slot != CLUSTER_NO_SLOT && shard_of(c, slot) != c->shard;
}

bool cluster_passed_crossing(const struct cluster *c) {
    return c->crossing;
}

const struct slot_map *cluster_map(const struct cluster *c, uint16_t *own_shard) {
    *own_shard = c->shard;
    return &c->map;
}

/* --- the gate --- */

/* Whether the slots of all keys were found for the prefetch. */
static inline bool slots_are_known(const struct call *call) {
    return call->hashes.all && call->hashes.slot && call->db->pins->count == 0;
}

/* The proxy may know the new pins first. Refusing one command and running the next would reorder them. */
static bool awaits_pins(const struct cluster *c, const struct call *call) {
    if (call->keyspace->pins_changing && exec_will_hold(c->parts.exec, call)) return true;
    return c->waits_for_pin && (!c->replica || reads_from_replica(c, call)) &&
           c->waits_for_pin(c->pin_wait_owner, call);
}

__attribute__((noinline)) const char *cluster_check(void *owner, const struct call *call) {
    struct cluster *c = owner;
    struct request_slots slots = {CLUSTER_NO_SLOT, call->session->key_share != KEY_SHARE_UNKNOWN};
    const char *error = NULL;
    if (unlikely(call->session->flags & (SESSION_PRIMARY | SESSION_REPLICA))) return NULL;
    if (unlikely(call->session->flags & SESSION_MULTI) && slots.may_span && call->spec->id != CMD_EXEC)
        return NULL;
    if (unlikely(call->flags & CALL_IN_SCRIPT) && call->keyspace->borrowed)
        return NULL; /* the transaction admits only its own keys */
    if (unlikely(call->flags & CALL_IN_SCRIPT) && call->spec->id == CMD_SPUBLISH && slots.may_span &&
        c->recorded && !c->replica)
        return NULL; /* the relay takes it to its shard */
    if (unlikely(c->moving) && (call->flags & CALL_IN_SCRIPT) && (error = check_script(c, call)) != NULL)
        return error;
    if (likely(slots_are_known(call)))
        for (unsigned i = 0; i < call->hashes.count && error == NULL; i++)
            error = take_slot(c, call->hashes.slot[i], &slots);
    else if (unlikely(call->spec->id == CMD_EXEC))
        error = take_transaction(c, call, &slots);
    else
        error = take_command(c, call->db, call->spec, call->argv, call->argc, &slots);
    if (unlikely(call->session->flags & SESSION_COORDINATES)) {
        c->crossing = crosses_shards(c, call, error, slots.slot);
        if (c->crossing) return check_state(c, call);
    }
    if (unlikely(error != NULL)) {
        if (error == not_served && is_early_subscription(c, call, slots.slot)) return NULL;
        return awaits_pins(c, call) ? NULL : error;
    }
    int slot = slots.slot;
    if (slot == CLUSTER_NO_SLOT) return NULL;
    if ((error = check_state(c, call)) != NULL) return error;
    if (unlikely(is_arriving(c, slot))) {
        if (!c->replica) return NULL; /* it is held next, and checked again afterwards */
    } else if (likely(cluster_serves(c, (unsigned)slot)) &&
               likely(!c->replica || reads_from_replica(c, call))) {
        return NULL;
    }
    if (is_early_subscription(c, call, slot)) return NULL;
    if (awaits_pins(c, call)) return NULL;
    if (c->is_only_shard && !follows_redirects(c, call)) return NULL; /* a write then gets READONLY */
    if (c->is_only_shard && is_dismissed(c, call->session)) silent_close(call->session);
    const struct slot_map_member *to = &c->map.members[c->map.shards[c->map.owner[slot]].primary];
    snprintf(c->error, sizeof(c->error), "MOVED %d %s:%d", slot, to->host, to->port);
    return c->error;
}

/* Most requests have one key, in a slot that this primary serves while nothing moves. */
struct exec_verdict cluster_admit(void *owner, struct call *call) {
    struct cluster *c = owner;
    bool plain = slots_are_known(call) && call->hashes.count == 1 &&
                 cluster_serves(c, call->hashes.slot[0]) && !c->moving && !c->replica && cluster_is_up(c);
    if (unlikely(!plain)) return exec_refusal(cluster_check(c, call));
    c->crossing = false;
    return EXEC_PASS;
}
