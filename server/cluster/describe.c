/* The map in Redis's words: CLUSTER INFO, NODES, SLOTS, SHARDS, REPLICAS, and the section of INFO.
 *
 * Ping times and offsets are not known here. Failures are known where sentinels make the map (bus.h); with
 * any other map every member is reported as online. The bus port is 0. That messages were sent tells others,
 * as in Redis, that servers pass on what is published. */
#include "common/base/crc.h"
#include "common/io/io_stream.h"
#include "common/resp/resp_pairs.h"
#include "server/cluster/cluster_int.h"
#include <string.h>

static enum bus_health member_health(const struct cluster *c, unsigned index) {
    if ((int)index == c->self) return c->unavailable ? BUS_UNAVAILABLE : BUS_ONLINE;
    return bus_health_of(&c->bus, &c->map.members[index]);
}

/* Chains each shard's members from its primary on, in the map's order. 0 ends a chain. */
static void chain_members(const struct slot_map *m, uint16_t next[SLOT_MAP_MEMBERS_MAX]) {
    memset(next, 0, m->member_count * sizeof(*next));
    for (unsigned i = m->member_count; i-- > 0;) {
        if (!m->members[i].replica) continue;
        uint16_t primary = m->shards[m->members[i].shard].primary;
        next[i] = next[primary];
        next[primary] = (uint16_t)i;
    }
}

/* --- CLUSTER INFO --- */

#define STATE_BYTES 600 /* about the size of the reply */

static unsigned failed_slots(const struct cluster *c) {
    unsigned count = 0;
    for (unsigned i = 0; i < c->map.shard_count; i++)
        if (c->map.shards[i].slots && member_health(c, c->map.shards[i].primary) != BUS_ONLINE)
            count += c->map.shards[i].slots;
    return count;
}

static unsigned shards_with_slots(const struct slot_map *m) {
    unsigned count = 0;
    for (unsigned i = 0; i < m->shard_count; i++)
        count += m->shards[i].slots > 0;
    return count;
}

static unsigned members_known(const struct cluster *c) {
    return c->map.member_count + (c->self == CLUSTER_NOBODY);
}

static unsigned failed_members(const struct cluster *c) {
    unsigned count = 0;
    for (unsigned i = 0; i < c->map.member_count; i++)
        count += member_health(c, i) != BUS_ONLINE;
    return count;
}

static uint64_t digest_of_pins(const struct pins *pins) {
    uint64_t digest = 0;
    for (const struct pin *pin = pins->all; pin < pins->all + pins->count; pin++)
        digest = crc64(digest, pin->name, strlen(pin->name) + 1);
    return digest;
}

static void write_state(struct buf *out, void *module) {
    const struct cluster *c = module;
    if (!c->started) return;
    unsigned long long epoch = c->map.epoch;
    unsigned members_failed = failed_members(c), failed = members_failed ? failed_slots(c) : 0;
    bool ok = cluster_is_up(c) && !c->unavailable && (failed == 0 || !c->conf.full_coverage);
    buf_printf(out, "cluster_state:%s\r\n", ok ? "ok" : "fail");
    buf_printf(out, "cluster_slots_assigned:%u\r\ncluster_slots_ok:%u\r\n", c->map.assigned,
               c->map.assigned - failed);
    buf_printf(out, "cluster_slots_pfail:0\r\ncluster_slots_fail:%u\r\n", failed);
    buf_printf(out, "cluster_nodes_pfail:0\r\ncluster_nodes_fail:%u\r\n", members_failed);
    buf_printf(out, "cluster_known_nodes:%u\r\ncluster_size:%u\r\n", members_known(c),
               shards_with_slots(&c->map));
    buf_printf(out, "cluster_current_epoch:%llu\r\ncluster_my_epoch:%llu\r\n", epoch, epoch);
    buf_printf(out, "cluster_stats_messages_sent:%llu\r\ncluster_stats_messages_received:%llu\r\n",
               (unsigned long long)c->bus.sent, (unsigned long long)c->bus.received);
    buf_printf(out, "total_cluster_links_buffer_limit_exceeded:%llu\r\n", (unsigned long long)c->bus.dropped);
    buf_printf(out, "cluster_my_slots:%d\r\ncluster_kept_keys:%zu\r\n",
               c->shard == SLOT_MAP_NONE ? 0 : c->map.shards[c->shard].slots,
               keyspace_hidden_count(c->parts.keyspace));
    buf_printf(out, "cluster_shown_slots_digest:%llu\r\n", (unsigned long long)cluster_shown_digest(c));
    buf_printf(out, "cluster_pins_digest:%llu\r\n",
               (unsigned long long)digest_of_pins(&c->parts.keyspace->pins));
}

void cmd_cluster_info(struct call *call) {
    if (!cluster_is_on(call)) return;
    struct buf text = {0};
    buf_reserve(&text, STATE_BYTES);
    write_state(&text, call->module);
    resp_verbatim(call->reply, text.ptr, text.len, "txt");
    buf_deinit(&text);
}

static void write_info(struct buf *out, void *module) {
    const struct cluster *c = module;
    buf_printf(out, "cluster_enabled:%d\r\n", c->conf.enabled);
    if (!c->started) return;
    buf_printf(out, "cluster_slots_assigned:%u\r\ncluster_kept_keys:%zu\r\n", c->map.assigned,
               keyspace_hidden_count(c->parts.keyspace));
    buf_append_str(out, "cluster_pins:");
    pins_print(&c->parts.keyspace->pins, out);
    buf_append_str(out, "\r\n");
}

static const struct info_section section = {"cluster", "Cluster", INFO_DEFAULT, INFO_RANK_CLUSTER,
                                            write_info};

void cluster_register_info(void *self, struct info_registry *registry) {
    struct cluster *c = self;
    static const struct info_section state = {"cluster_info", "Cluster Info", INFO_EVERYTHING,
                                              INFO_RANK_CLUSTER + 50, write_state};
    info_register(registry, &section, c);
    if (c->conf.enabled) info_register(registry, &state, c);
}

size_t cluster_link_count(const struct cluster *c) {
    return bus_link_count(&c->bus);
}

size_t cluster_links_bytes(const struct cluster *c) {
    return bus_bytes(&c->bus);
}

/* --- CLUSTER NODES, REPLICAS --- */

static void put_slots(const struct cluster *c, uint16_t shard, struct buf *out) {
    for (size_t n = 0; n < c->range_count; n++) {
        const struct cluster_range *r = &c->ranges[n];
        if (r->shard == shard) buf_printf(out, r->first == r->last ? " %d" : " %d-%d", r->first, r->last);
    }
}

/* Without the line's end. */
static void put_member(const struct cluster *c, unsigned index, struct buf *out) {
    const struct slot_map_member *m = &c->map.members[index];
    char id[CLUSTER_ID_CHARS + 1], primary[CLUSTER_ID_CHARS + 1] = "-";
    if (m->replica) cluster_member_id(c, c->map.shards[m->shard].primary, primary);
    enum bus_health health = member_health(c, index);
    buf_printf(out, "%s %s:%d@0 %s%s%s %s 0 0 %llu %s", cluster_member_id(c, index, id), m->host, m->port,
               (int)index == c->self ? "myself," : "", m->replica ? "slave" : "master",
               health == BUS_ONLINE ? "" : ",fail", primary, (unsigned long long)c->map.epoch,
               health == BUS_DISCONNECTED ? "disconnected" : "connected");
    if (!m->replica) put_slots(c, m->shard, out);
}

/* This server when no line of the map is it. */
static void put_self(const struct cluster *c, struct buf *out) {
    char id[CLUSTER_ID_CHARS + 1], host[SLOT_MAP_HOST_MAX + 1];
    uint16_t port;
    cluster_own_address(c, host, &port);
    buf_printf(out, "%s %s:%d@0 myself,master - 0 0 0 connected", cluster_own_id(c, id), host, port);
}

void cmd_cluster_nodes(struct call *call) {
    const struct cluster *c = call->module;
    if (!cluster_is_on(call)) return;
    struct buf text = {0};
    for (unsigned i = 0; i < c->map.member_count; i++) {
        put_member(c, i, &text);
        buf_append_char(&text, '\n');
    }
    if (c->self == CLUSTER_NOBODY) {
        put_self(c, &text);
        buf_append_char(&text, '\n');
    }
    resp_verbatim(call->reply, text.ptr, text.len, "txt");
    buf_deinit(&text);
}

int cluster_member_of_id(const struct cluster *c, struct slice id) {
    char its[CLUSTER_ID_CHARS + 1];
    for (unsigned i = 0; i < c->map.member_count; i++)
        if (slice_is(id, cluster_member_id(c, i, its))) return (int)i;
    return CLUSTER_NOBODY;
}

void cmd_cluster_replicas(struct call *call) {
    const struct cluster *c = call->module;
    if (!cluster_is_on(call)) return;
    int primary = cluster_member_of_id(c, call->argv[2]);
    if (primary == CLUSTER_NOBODY) {
        resp_errorf(call->reply, "ERR Unknown node %.*s", slice_shown(call->argv[2]), call->argv[2].ptr);
        return;
    }
    if (c->map.members[primary].replica) {
        resp_error(call->reply, "ERR The specified node is not a master");
        return;
    }
    struct resp_deferred header = resp_deferred(call->reply);
    struct buf line = {0};
    size_t count = 0;
    for (unsigned i = 0; i < c->map.member_count; i++) {
        const struct slot_map_member *m = &c->map.members[i];
        if (!m->replica || m->shard != c->map.members[primary].shard) continue;
        buf_clear(&line);
        put_member(c, i, &line);
        resp_bulk_slice(call->reply, buf_slice(&line));
        count++;
    }
    resp_deferred_fill(call->reply, header, RESP_ARRAY, count);
    buf_deinit(&line);
}

/* --- CLUSTER SLOTS --- */

static void reply_slots_member(struct call *call, unsigned index) {
    const struct cluster *c = call->module;
    const struct slot_map_member *m = &c->map.members[index];
    char id[CLUSTER_ID_CHARS + 1];
    resp_array(call->reply, 4);
    resp_bulk_cstr(call->reply, m->host);
    resp_int(call->reply, m->port);
    resp_bulk_cstr(call->reply, cluster_member_id(c, index, id));
    resp_map(call->reply, 0); /* other ways to name it: none */
}

void cmd_cluster_slots(struct call *call) {
    const struct cluster *c = call->module;
    if (!cluster_is_on(call)) return;
    if (c->on_map_read) c->on_map_read(c->pin_wait_owner, call);
    uint16_t next[SLOT_MAP_MEMBERS_MAX];
    chain_members(&c->map, next);
    resp_array(call->reply, c->range_count);
    for (size_t n = 0; n < c->range_count; n++) {
        const struct cluster_range *r = &c->ranges[n];
        unsigned primary = c->map.shards[r->shard].primary, replicas = 0;
        for (unsigned i = next[primary]; i; i = next[i])
            replicas++;
        resp_array(call->reply, 3 + replicas);
        resp_int(call->reply, r->first);
        resp_int(call->reply, r->last);
        reply_slots_member(call, primary);
        for (unsigned i = next[primary]; i; i = next[i])
            reply_slots_member(call, i);
    }
}

/* --- CLUSTER SHARDS --- */

static void reply_node(struct resp_writer *w, const char *id, const char *host, uint16_t port, bool replica,
                       enum bus_health health) {
    static const char *const health_names[] = {
        [BUS_ONLINE] = "online", [BUS_UNAVAILABLE] = "loading", [BUS_DISCONNECTED] = "fail"};
    struct io_addr addr;
    bool is_ip = host[0] == '\0' || io_addr_parse(&addr, host, port);
    resp_map(w, is_ip ? 7 : 8);
    resp_pair_cstr(w, "id", id);
    resp_pair_int(w, "port", port);
    resp_pair_cstr(w, "ip", is_ip ? host : "");
    resp_pair_cstr(w, "endpoint", host);
    if (!is_ip) resp_pair_cstr(w, "hostname", host);
    resp_pair_cstr(w, "role", replica ? "replica" : "master");
    resp_pair_int(w, "replication-offset", 0);
    resp_pair_cstr(w, "health", health_names[health]);
}

static void reply_shard_slots(struct resp_writer *w, const struct cluster *c, uint16_t shard) {
    size_t count = 0;
    struct resp_deferred header = resp_deferred(w);
    for (size_t n = 0; n < c->range_count; n++) {
        const struct cluster_range *r = &c->ranges[n];
        if (r->shard != shard) continue;
        resp_int(w, r->first);
        resp_int(w, r->last);
        count += 2;
    }
    resp_deferred_fill(w, header, RESP_ARRAY, count);
}

static void reply_shard(struct call *call, uint16_t shard, const uint16_t *next) {
    const struct cluster *c = call->module;
    char id[CLUSTER_ID_CHARS + 1];
    size_t count = 0;
    resp_map(call->reply, 2);
    resp_bulk_cstr(call->reply, "slots");
    reply_shard_slots(call->reply, c, shard);
    resp_bulk_cstr(call->reply, "nodes");
    struct resp_deferred header = resp_deferred(call->reply);
    for (unsigned i = c->map.shards[shard].primary; i || count == 0; i = next[i]) {
        const struct slot_map_member *m = &c->map.members[i];
        reply_node(call->reply, cluster_member_id(c, i, id), m->host, m->port, m->replica,
                   member_health(c, i));
        count++;
    }
    resp_deferred_fill(call->reply, header, RESP_ARRAY, count);
}

/* This server as a shard without slots. */
static void reply_single_node_shard(struct call *call) {
    const struct cluster *c = call->module;
    char id[CLUSTER_ID_CHARS + 1], host[SLOT_MAP_HOST_MAX + 1];
    uint16_t port;
    cluster_own_address(c, host, &port);
    resp_map(call->reply, 2);
    resp_bulk_cstr(call->reply, "slots");
    resp_array(call->reply, 0);
    resp_bulk_cstr(call->reply, "nodes");
    resp_array(call->reply, 1);
    reply_node(call->reply, cluster_own_id(c, id), host, port, false, BUS_ONLINE);
}

void cmd_cluster_shards(struct call *call) {
    const struct cluster *c = call->module;
    if (!cluster_is_on(call)) return;
    if (c->on_map_read) c->on_map_read(c->pin_wait_owner, call);
    bool alone = c->self == CLUSTER_NOBODY;
    uint16_t next[SLOT_MAP_MEMBERS_MAX];
    chain_members(&c->map, next);
    resp_array(call->reply, c->map.shard_count + alone);
    for (unsigned i = 0; i < c->map.shard_count; i++)
        reply_shard(call, (uint16_t)i, next);
    if (alone) reply_single_node_shard(call);
}
