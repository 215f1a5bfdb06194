/* See direct_clients.h. */
#include "server/coordination/migration/direct_clients.h"
#include "commands/command_ids.h"
#include "common/commands/across.h"
#include "server/cluster/only_shard.h"
#include "server/cluster/pin_wait.h"
#include "server/coordination/migration/parts.h"
#include "server/keyspace/database.h"
#include "server/keyspace/request/proxy_session.h"
#include "server/keyspace/request/watch.h"

#define WAIT_MS 10000

/* What the commands of one request have shown so far. */
struct pin_use {
    const struct migration_parts *parts;
    const struct pin *pin;
    bool has_pinned_key;
    bool is_apart; /* the pin's slot is on another shard, or the request has a second slot */
};

/* A script or a pattern may use any key with the hash tag of a declared one. */
static bool notices_pin(void *arg, const struct database *db, const struct command_spec *spec,
                        const struct slice *argv, int argc) {
    struct pin_use *use = arg;
    struct key_refs keys;
    if (spec->id == CMD_CLUSTER_KEYSLOT) return pin_covers(use->pin, db->number, argv[2]);
    /* Its client would next use the keys, and the removal would make it miss some. torc-ctl scans under a
     * lock. */
    if (spec->id == CMD_SCAN || spec->id == CMD_CLUSTERSCAN)
        return use->parts->obstacle(use->parts->owner, OPERATION_PIN) == NULL;
    if (!cluster_pins_apply(spec) || (spec->key_spec_count == 0 && !spec->extractor) ||
        pins_has_database(db->pins, db->number))
        return false;
    key_refs_init(&keys);
    int count = command_keys(spec, argv, argc, &keys) == KEYS_OK ? keys.count : 0;
    for (int i = 0; i < count; i++) {
        struct slice key = argv[keys.refs[i].pos];
        if (pin_covers(use->pin, db->number, key))
            use->has_pinned_key = true;
        else
            use->is_apart |= database_slot(db, key) != use->pin->slot;
    }
    key_refs_deinit(&keys);
    for (int i = 2; spec->across->has_patterns && i < argc; i++)
        if (pin_covers(use->pin, db->number, argv[i])) return true;
    return (use->has_pinned_key && use->is_apart) || (count && (spec->acl & ACL_SCRIPTING));
}

static bool is_direct(const struct session *s) {
    return !proxy_session_is(s) && s->ops && !(s->flags & SESSION_INTERNAL);
}

/* Returns a bit for each queue. */
static unsigned noticed_by(const struct direct_clients *d, const struct call *call) {
    if (!is_direct(call->session) || (call->flags & (CALL_IN_SCRIPT | CALL_IN_EXEC)) ||
        !direct_clients_may_wait(d))
        return 0;
    uint16_t own_shard;
    const struct slot_map *map = cluster_map(d->parts->cluster, &own_shard);
    unsigned noticed = 0;
    for (unsigned queue = 0; queue < QUEUE_PINS; queue++) {
        struct pin_use use = {d->parts, &d->pins[queue],
                              .is_apart = map->owner[d->pins[queue].slot] != own_shard};
        if ((d->hidden >> queue & 1) &&
            exec_hold_commands(call, notices_pin, &use).action == EXEC_ACTION_HOLD)
            noticed |= 1u << queue;
    }
    return noticed;
}

static void tell_sentinels(const struct direct_clients *d) {
    (void)heartbeat_broadcast(&d->parts->guard->heartbeat, "PINS", QUEUE_PIN_ALERT);
}

static void alert(struct direct_clients *d, unsigned noticed) {
    if ((noticed & ~d->noticed) == 0) return;
    d->noticed |= noticed;
    d->until_ms = d->parts->keyspace->now_ms + WAIT_MS;
    tell_sentinels(d);
}

/* A pin cannot be removed while a server is down, so it goes before such a client needs its keys. */
static void on_map_read(void *owner, const struct call *call) {
    struct direct_clients *d = owner;
    if (d->has_map_reader || !is_direct(call->session)) return;
    d->has_map_reader = true;
    if (d->hidden) tell_sentinels(d);
}

bool direct_clients_forbid_pin(const struct direct_clients *d, unsigned queue) {
    return d->has_map_reader || (d->noticed >> queue & 1);
}

bool direct_clients_may_wait(const struct direct_clients *d) {
    return d->hidden && (d->noticed == 0 || d->parts->keyspace->now_ms < d->until_ms);
}

bool direct_clients_hold(struct direct_clients *d, const struct call *call) {
    unsigned noticed = noticed_by(d, call);
    if (!(call->flags & CALL_PROBE)) alert(d, noticed);
    return noticed != 0;
}

/* A queued command meets the gate again at EXEC. */
static bool waits(void *owner, const struct call *call) {
    const struct direct_clients *d = owner;
    bool is_queued =
        (call->session->flags & SESSION_MULTI) && call->spec->id != CMD_EXEC && call->spec->id != CMD_WATCH;
    return noticed_by(d, call) && (is_queued || exec_will_hold(d->parts->exec, call));
}

/* A blocked command cannot be held, so it must prevent the pin. */
static const char *check_blocked(void *owner, const struct call *call) {
    alert(owner, noticed_by(owner, call));
    return NULL;
}

/* So must a watch, which only a proxy can renew. */
static void check_watch(void *owner, const struct session *s, int db_index, struct slice name) {
    struct direct_clients *d = owner;
    for (unsigned queue = 0; is_direct(s) && queue < QUEUE_PINS; queue++)
        if (pin_covers(&d->pins[queue], db_index, name)) alert(d, d->hidden & 1u << queue);
}

/* A replica's data may have the pin for longer than the record. */
static bool must_hide(const struct direct_clients *d, unsigned queue) {
    const struct record *r = &d->parts->guard->record;
    struct queue_pin line = queue_pin_read(r, queue);
    if (line.state == QUEUE_PIN_UNUSED || line.state == QUEUE_PIN_MANUAL ||
        *cluster_only_shard_flag(d->parts->cluster))
        return false;
    return pins_has(&d->parts->keyspace->pins, &d->pins[queue]) || pins_has(&r->pins, &d->pins[queue]) ||
           (line.state == QUEUE_PIN_ADDING && pin_change_is_active(&r->pin_change));
}

bool direct_clients_update(struct direct_clients *d) {
    unsigned before = d->hidden;
    bool is_on = colocation_is_on(&d->parts->guard->record.colocation);
    bool forgets_reader = d->has_map_reader && d->colocation_is_on && !is_on;
    d->has_map_reader &= !forgets_reader;
    d->colocation_is_on = is_on;
    d->hidden = 0;
    for (unsigned queue = 0; queue < QUEUE_PINS; queue++)
        d->hidden |= (unsigned)must_hide(d, queue) << queue;
    /* Otherwise the sentinels would hold their old INFO against the next pin. */
    if ((d->noticed & ~d->hidden) || forgets_reader) tell_sentinels(d);
    d->noticed &= d->hidden;
    if (d->hidden & ~before) {
        exec_refuse_waiting(d->parts->exec, check_blocked, d);
        watch_each(d->parts->keyspace, check_watch, d);
    }
    return d->hidden != before;
}

void direct_clients_init(struct direct_clients *d, const struct migration_parts *parts) {
    *d = (struct direct_clients){.parts = parts};
    for (unsigned queue = 0; queue < QUEUE_PINS; queue++)
        d->pins[queue] = queue_pin_of(queue);
    cluster_set_pin_wait(parts->cluster, (struct cluster_pin_wait){waits, on_map_read, d});
}
