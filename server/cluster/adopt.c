/* From one map to the next.
 *
 *      text ─► slot_map ─► epoch newer? ─► which member am I? ─► file, durable ─► adopted:
 *
 *      slots lost:   who waits for their keys is answered (MOVED), who watches them fails at EXEC,
 *                    subscriptions to their channels end, who caches them is told to forget, their
 *                    keys are kept and not shown
 *      slots gained: what was kept of them is shown again
 *
 * The file is written before the map counts, so that a server never restarts with an older map than one that
 * it has acted upon. That blocks the thread for as long as the disk takes, as CONFIG REWRITE does. */
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/conf/conf_file.h"
#include "common/protocol/own_requests.h"
#include "common/record/record.h"
#include "common/sites/channels.h"
#include "common/slots/slot_digest.h"
#include "server/cluster/cluster_int.h"
#include "server/keyspace/request/watch.h"
#include "server/pubsub/bundle.h"
#include "server/pubsub/ordering.h"

struct cluster *cluster_create(void) {
    struct cluster *c = mem_zalloc(sizeof(*c));
    slot_map_init(&c->map);
    c->self = CLUSTER_NOBODY;
    c->shard = SLOT_MAP_NONE;
    bus_init(&c->bus);
    relay_init(&c->relay);
    return c;
}

bool cluster_enabled(const struct cluster *c) {
    return c->conf.enabled;
}

static const struct slot_map *deployment_map(void *cluster, uint16_t *own_shard) {
    const struct cluster *c = cluster;
    if (!c->recorded || c->shard == SLOT_MAP_NONE) return NULL;
    *own_shard = c->shard;
    return &c->map;
}

/* The sentinels publish their hellos at every primary themselves. */
static uint64_t forward(void *cluster, const struct slice *words, int count) {
    struct cluster *c = cluster;
    return c->recorded && slice_eq(words[0], SLICE(HELLO_CHANNEL)) ? 0 : bus_publish(&c->bus, words, count);
}

static bool awaits(void *cluster, const struct slot_map_member *member, uint64_t number) {
    return bus_awaits(&((struct cluster *)cluster)->bus, member, number);
}

bool cluster_orders_slot(const void *cluster, unsigned slot) {
    const struct cluster *c = cluster;
    const struct keyspace *ks = c->parts.keyspace;
    return cluster_serves(c, slot) && !c->replica && !ks->follows && !ks->frozen &&
           !(c->moving && slot_set_has(&c->moving_slots, slot));
}

static bool needs_relay(void *cluster, unsigned slot) {
    return relay_is_needed(&((struct cluster *)cluster)->relay, slot);
}

static void relay(void *cluster, unsigned slot, const struct relay_entry *e, struct durability_wait *wait) {
    relay_add(&((struct cluster *)cluster)->relay, slot, e, wait);
}

static void hide_others(struct cluster *c) {
    uint64_t hidden[SLOTS_COUNT / 64] = {0};
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++)
        hidden[slot / 64] |= (uint64_t)!cluster_serves(c, slot) << slot % 64;
    for (size_t i = 0; i < SLOTS_COUNT / 64 && c->moving == CLUSTER_ARRIVING; i++)
        hidden[i] |= c->moving_slots.bits[i];
    c->shown_digest = 0;
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++)
        if (!(hidden[slot / 64] >> slot % 64 & 1)) c->shown_digest += slot_digest_of(slot);
    keyspace_hide_slots(c->parts.keyspace, hidden);
}

void cluster_set_moving(struct cluster *c, enum cluster_moving moving, const struct slot_set *slots) {
    bool hides = moving == CLUSTER_ARRIVING || c->moving == CLUSTER_ARRIVING;
    c->moving = moving;
    c->moving_slots = *slots;
    if (hides) hide_others(c);
}

bool cluster_has_local_messages(const struct cluster *c) {
    return pubsub_count(c->parts.pubsub, PUBSUB_SHARD) || pubsub_notifies(c->parts.pubsub);
}

bool cluster_downlinks_follow(const struct cluster *c, uint64_t move_id) {
    return ordering_downlinks_follow(c->parts.pubsub, move_id);
}

bool cluster_start(struct cluster *c, const struct cluster_parts *parts) {
    c->parts = *parts;
    if (!c->conf.enabled) return true;
    must(parts->keyspace->conf.slotted);
    c->started = true;
    exec_add_hook(parts->exec,
                  &(struct exec_hook){HOOK_CLUSTER, c, .admit = cluster_admit, .verbatim = true});
    c->bus.io = parts->io;
    c->bus.log = parts->log;
    c->bus.tls = parts->tls;
    c->bus.pool = parts->pool;
    c->bus.credentials = parts->credentials;
    c->bus.owner = parts->owner;
    c->relay.parts =
        (struct relay_parts){&c->bus, parts->pubsub, parts->exec, &c->map, &c->self, cluster_orders_slot, c};
    bundles_start(parts->pubsub, &(struct bundle_cluster){c, parts->io, deployment_map, forward, awaits,
                                                          &c->channel_homes, needs_relay, relay});
    return cluster_load(c);
}

static bool cluster_stop(void *self) {
    struct cluster *c = self;
    if (c->started) relay_stop(&c->relay);
    return bus_stop(&c->bus);
}

void cluster_destroy(struct cluster **c) {
    mem_free((*c)->ids);
    mem_free((*c)->ranges);
    relay_deinit(&(*c)->relay);
    bus_deinit(&(*c)->bus);
    slot_map_deinit(&(*c)->map);
    mem_free_sized(*c, sizeof(**c));
    *c = NULL;
}

/* --- adopting --- */

static bool is_channel_lost(void *owner, struct slice name) {
    return !cluster_serves(owner, slots_of_key(name));
}

/* Watchers and caches are asked by name alone, so with a pinned database they may lose more than they must.
 */
struct loss {
    const struct cluster *cluster;
    struct slot_set slots;          /* served until now */
    const struct pins *former_pins; /* NULL: the pins are the same */
};

static bool is_lost(void *owner, struct slice name) {
    const struct loss *loss = owner;
    const struct pins *pins = &loss->cluster->parts.keyspace->pins;
    if (loss->former_pins) return pins_may_differ(loss->former_pins, pins, name);
    if (pins->count) return pins_may_be_in(pins, name, &loss->slots);
    return !cluster_serves(loss->cluster, slots_of_key(name));
}

static bool has_only_moved(const struct cluster *c, const struct loss *loss) {
    for (size_t i = 0; i < SLOTS_COUNT / 64; i++)
        if (loss->slots.bits[i] & ~(c->moving == CLUSTER_LEAVING ? c->moving_slots.bits[i] : 0)) return false;
    return loss->former_pins == NULL;
}

static void fail_watch_if_gone(void *cluster, const struct session *s, int db_index, struct slice name) {
    const struct cluster *c = cluster;
    const struct database *db = c->parts.keyspace->databases[db_index];
    if (!(s->flags & SESSION_DIRTY_CAS) && !cluster_serves(c, database_slot(db, name)))
        watch_key_changed(c->parts.keyspace, db, name);
}

static void lose_keys(struct cluster *c, struct loss *loss) {
    exec_refuse_waiting(c->parts.exec, cluster_check, c);
    if (loss->former_pins)
        watch_each(c->parts.keyspace, fail_watch_if_gone, c);
    else
        watch_keys_lost(c->parts.keyspace, is_lost, loss);
    tracking_keys_lost(c->parts.tracking, is_lost, loss, has_only_moved(c, loss));
}

void cluster_set_pins_salt(struct cluster *c, uint64_t salt) {
    c->pins_salt = salt;
}

uint64_t cluster_shown_digest(const struct cluster *c) {
    return slot_digest_salted(c->shown_digest, cluster_serves(c, 0), c->pins_salt);
}

void cluster_pins_changed(struct cluster *c, const struct pins *before) {
    lose_keys(c, &(struct loss){.cluster = c, .former_pins = before});
}

static void find_ranges(struct cluster *c) {
    struct buf ranges = {0};
    for (unsigned from = 0, first, last; from < SLOTS_COUNT;) {
        uint16_t shard = c->map.owner[from];
        slot_map_next_range(&c->map, shard, &from, &first, &last);
        struct cluster_range range = {(uint16_t)first, (uint16_t)last, shard};
        if (shard != SLOT_MAP_NONE) buf_append(&ranges, &range, sizeof(range));
    }
    mem_free(c->ranges);
    c->ranges = (void *)ranges.ptr;
    c->range_count = ranges.len / sizeof(*c->ranges);
}

/* A record has its own ids: see take_ids. */
static void derive_ids(struct cluster *c) {
    mem_free(c->ids);
    c->ids = mem_zalloc((c->map.member_count + 1) * sizeof(*c->ids));
    for (unsigned i = 0; i < c->map.member_count && !c->recorded; i++)
        cluster_node_id(c->map.members[i].host, c->map.members[i].port, c->ids[i]);
}

void cluster_adopt(struct cluster *c, struct slot_map *map, int self) {
    struct loss loss = {.cluster = c};
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++)
        if (cluster_serves(c, slot) &&
            (self == CLUSTER_NOBODY || map->owner[slot] != map->members[self].shard))
            slot_set_add(&loss.slots, slot);
    struct slot_map old = c->map;
    c->map = *map;
    slot_map_init(map);
    slot_map_deinit(&old);
    find_ranges(c);
    derive_ids(c);
    c->self = self;
    c->shard = self == CLUSTER_NOBODY ? SLOT_MAP_NONE : c->map.members[self].shard;
    c->replica = self != CLUSTER_NOBODY && c->map.members[self].replica;
    c->is_only_shard = c->recorded && self != CLUSTER_NOBODY && c->map.shards[c->shard].slots == SLOTS_COUNT;
    c->served = (struct slot_set){0};
    for (unsigned slot = 0; slot < SLOTS_COUNT && c->shard != SLOT_MAP_NONE; slot++)
        if (c->map.owner[slot] == c->shard) slot_set_add(&c->served, slot);
    hide_others(c);
    lose_keys(c, &loss);
    pubsub_drop_sharded(c->parts.pubsub, is_channel_lost, c);
    bus_follow(&c->bus, &c->map, self);
    if (self == CLUSTER_NOBODY)
        log_warning(c->parts.log,
                    "Slot map of epoch %llu: this server, port %d, is not in it and serves no slots",
                    (unsigned long long)c->map.epoch, cluster_own_port(c));
    else
        log_notice(c->parts.log,
                   "Slot map of epoch %llu: this server is %s:%d, %s of shard '%s' with %d slots",
                   (unsigned long long)c->map.epoch, c->map.members[self].host, c->map.members[self].port,
                   c->replica ? "a replica" : "the primary", c->map.shards[c->shard].name,
                   c->map.shards[c->shard].slots);
}

bool cluster_find_self_again(struct cluster *c, struct conf_error *err) {
    struct buf error = {0};
    int self;
    if (!c->started || c->map.epoch == 0 || c->recorded) return true; /* a record says who is who */
    bool ok = cluster_find_self(c, &c->map, &self, &error) || conf_fail(err, "%s", buf_cstr(&error));
    buf_deinit(&error);
    if (!ok || self == c->self) return ok;
    struct slot_map same = c->map;
    slot_map_init(&c->map);
    cluster_adopt(c, &same, self);
    return true;
}

/* --- the file --- */

static void map_path(const struct cluster *c, struct buf *out) {
    const char *file = c->conf.map_file, *dir = *c->parts.dir;
    if (file[0] != '/' && dir) buf_printf(out, "%s/", dir);
    buf_append_str(out, file);
}

static bool write_map(const struct cluster *c, const struct slot_map *map, struct buf *error) {
    struct buf path = {0}, text = {0};
    struct conf_error err;
    bool ok = c->conf.map_file != NULL;
    if (!ok) buf_append_str(error, "ERR The slot map cannot be kept: cluster-map names no file");
    if (ok) {
        map_path(c, &path);
        slot_map_print(map, &text);
        ok = conf_file_replace(c->parts.files, buf_cstr(&path), buf_slice(&text), &err);
        if (!ok)
            buf_printf(error, "ERR The slot map could not be written to %s: %s", buf_cstr(&path), err.text);
    }
    buf_deinit(&path);
    buf_deinit(&text);
    return ok;
}

bool cluster_save(struct cluster *c, struct buf *error) {
    return c->map.epoch == 0 || write_map(c, &c->map, error);
}

static bool parse_and_adopt(struct cluster *c, struct slice text, struct buf *error) {
    struct slot_map map;
    int self;
    slot_map_init(&map);
    bool ok = slot_map_parse(&map, text, error) && cluster_find_self(c, &map, &self, error);
    if (ok) cluster_adopt(c, &map, self);
    slot_map_deinit(&map);
    return ok;
}

bool cluster_load(struct cluster *c) {
    struct buf path = {0}, text = {0}, error = {0};
    struct conf_error err;
    bool absent = false, ok = true;
    if (c->conf.map_file == NULL) return true;
    map_path(c, &path);
    if (!conf_file_read(c->parts.files, buf_cstr(&path), &text, &absent, &err)) {
        ok = absent;
        if (absent)
            log_notice(c->parts.log, "There is no slot map yet at %s: CLUSTER SETMAP hands one over",
                       buf_cstr(&path));
        else
            log_warning(c->parts.log, "The slot map %s cannot be read: %s", buf_cstr(&path), err.text);
    } else if (!parse_and_adopt(c, buf_slice(&text), &error)) {
        ok = false;
        log_warning(c->parts.log, "The slot map %s is wrong: %s", buf_cstr(&path), buf_cstr(&error));
    }
    buf_deinit(&path);
    buf_deinit(&text);
    buf_deinit(&error);
    return ok;
}

/* --- from a record --- */

/* For maps from records, whose members are in order, this is same_maps without the epoch. */
static bool same_layout(const struct slot_map *a, const struct slot_map *b) {
    if (a->shard_count != b->shard_count || a->member_count != b->member_count) return false;
    for (unsigned i = 0; i < a->shard_count; i++)
        if (strcmp(a->shards[i].name, b->shards[i].name) != 0) return false;
    for (unsigned i = 0; i < a->member_count; i++) {
        const struct slot_map_member *x = &a->members[i], *y = &b->members[i];
        if (x->port != y->port || x->shard != y->shard || strcmp(x->host, y->host) != 0) return false;
    }
    return memcmp(a->owner, b->owner, sizeof(a->owner)) == 0;
}

static bool same_maps(const struct slot_map *a, const struct slot_map *b) {
    struct buf text_a = {0}, text_b = {0};
    slot_map_print(a, &text_a);
    slot_map_print(b, &text_b);
    bool same = slice_eq(buf_slice(&text_a), buf_slice(&text_b));
    buf_deinit(&text_a);
    buf_deinit(&text_b);
    return same;
}

bool cluster_is_recorded(const struct cluster *c) {
    return c->recorded;
}

void cluster_set_unavailable(struct cluster *c, bool unavailable) {
    c->unavailable = unavailable;
}

void cluster_take_failures(struct cluster *c, struct slice down, struct slice unavailable) {
    bus_take_report(&c->bus, down, unavailable);
}

static int find_member(const struct slot_map *map, const struct record_member *m) {
    for (unsigned i = 0; m && i < map->member_count; i++)
        if (map->members[i].port == m->port && strcasecmp(map->members[i].host, m->host) == 0) return (int)i;
    return CLUSTER_NOBODY;
}

/* Of the members of the map that it has, which came from this record and has its groups in the same order. */
static void take_ids(struct cluster *c, const struct record *r) {
    const struct record_group *g = r->groups;
    for (unsigned i = 0; i < c->map.member_count; i++) {
        const struct slot_map_member *at = &c->map.members[i];
        while (strcmp(g->name, c->map.shards[at->shard].name) != 0) {
            g++;
            must(g < r->groups + r->group_count);
        }
        const struct record_member *m = record_member_at(g, at->host, at->port);
        if (m)
            memcpy(c->ids[i], m->id, sizeof(*c->ids));
        else
            cluster_node_id(at->host, at->port, c->ids[i]);
    }
}

static void take_homes(struct cluster_homes *homes, const struct record *r,
                       const struct record_group *group) {
    confinement_read(&homes->confinement, r);
    const char *site = confinement_is_used(&homes->confinement) ? confinement_site_of_group(group) : "";
    memcpy(homes->site, site, strlen(site) + 1);
}

const struct cluster_homes *cluster_homes(const struct cluster *c) {
    return &c->homes;
}

static void announce_role(struct cluster *c, uint64_t version, const struct record_group *group,
                          const char *member) {
    bool is_primary = strcmp(group->primary, member) == 0;
    if (is_primary != c->is_named_primary)
        ordering_announce(c->parts.pubsub, version, is_primary ? group->name : "");
    c->is_named_primary = is_primary;
}

/* Call before `map` is adopted. */
static void announce_slots(struct cluster *c, const struct slot_map *map, int self) {
    bool is_announced[SLOT_MAP_SHARDS_MAX] = {false};
    if (self == CLUSTER_NOBODY || !c->is_named_primary) return;
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++) {
        uint16_t former = c->map.owner[slot];
        bool owns = map->owner[slot] == map->members[self].shard;
        if (owns == cluster_serves(c, slot) || former == SLOT_MAP_NONE || is_announced[former]) continue;
        is_announced[former] = true;
        ordering_announce(c->parts.pubsub, map->epoch, owns ? c->map.shards[former].name : "");
    }
}

void cluster_take_record(struct cluster *c, const struct record *r, const struct record_group *group,
                         const char *member) {
    struct slot_map map;
    struct buf error = {0};
    announce_role(c, r->version, group, member);
    /* A record without slots leaves the server's own map alone, but it does replace that of an earlier
     * record. */
    if (!c->started || (r->owner == NULL && r->releaser == NULL && !c->recorded)) return;
    slot_map_init(&map);
    if (record_slot_map(r, group, &map, &error)) {
        int self = find_member(&map, record_member(group, slice_of(member)));
        bool same = c->recorded && self == c->self && same_layout(&map, &c->map);
        c->map.epoch = map.epoch;
        c->recorded = true;
        bool imports = r->move.state == MOVE_COPY && group && strcmp(r->move.target, group->name) == 0;
        c->incoming_slots = imports ? r->move.slots : (struct slot_set){.bits = {0}};
        if (!same) {
            announce_slots(c, &map, self);
            cluster_adopt(c, &map, self);
        }
        channels_read_homes(&c->channel_homes, r);
        take_ids(c, r);
        take_homes(&c->homes, r, group);
        bus_start_probing(&c->bus);
    } else {
        log_warning(c->parts.log, "The record of the sentinels makes no slot map: %s", buf_cstr(&error));
    }
    slot_map_deinit(&map);
    buf_deinit(&error);
}

/* --- SETMAP --- */

static bool is_new(const struct cluster *c, const struct slot_map *map, bool *same, struct buf *error) {
    unsigned long long theirs = map->epoch, ours = c->map.epoch;
    *same = theirs == ours && same_maps(map, &c->map);
    if (theirs > ours || *same) return true;
    if (theirs == ours)
        buf_printf(error, "ERR This server has another slot map of the same epoch %llu", ours);
    else
        buf_printf(error, "ERR The epoch %llu of the slot map is older than %llu, which this server has",
                   theirs, ours);
    return false;
}

bool cluster_set_map(struct cluster *c, struct slice text, struct buf *error) {
    struct slot_map map;
    struct buf why = {0};
    bool same = false;
    int self;
    if (c->recorded) {
        buf_append_str(error, "ERR The slot map comes from the sentinels of this server");
        return false;
    }
    slot_map_init(&map);
    bool ok = slot_map_parse(&map, text, &why);
    if (ok && (ok = is_new(c, &map, &same, error)) && !same) {
        ok = cluster_find_self(c, &map, &self, &why) && write_map(c, &map, error);
        if (ok) cluster_adopt(c, &map, self);
    }
    if (why.len) buf_printf(error, "ERR Invalid slot map: %s", buf_cstr(&why));
    slot_map_deinit(&map);
    buf_deinit(&why);
    return ok;
}

/* --- the module --- */

static void bind_commands(void *self, struct exec *exec) {
    exec_bind(exec, cluster_bindings, self);
}

static bool is_enabled(void *self) {
    return cluster_enabled(self);
}

static void send_messages(void *self, struct loop *loop) {
    struct cluster *c = self;
    if (c->started) bundles_end_turn(c->parts.pubsub);
    if (!list_empty(&c->relay.queues)) relay_run(&c->relay);
}

const struct module cluster_module = {
    .options = cluster_register_options,
    .bind = bind_commands,
    .info = cluster_register_info,
    .in_use = is_enabled,
    .step = {[STAGE_PREPARE] = send_messages, [STAGE_BEFORE_REPLIES] = send_messages},
    .stop = cluster_stop,
    .stop_phase = STOP_CONNECTIONS,
};
