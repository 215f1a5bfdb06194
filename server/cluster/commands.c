/* The commands of cluster; those that describe the map or look into slots are in describe.c and keys.c.
 *
 * What would edit a cluster by gossip (MEET, ADDSLOTS, FAILOVER …) is refused: the map has one source, and
 * that is whoever sends SETMAP. Only a server that is alone edits its own slots (single_node.c). */
#include "commands/command_ids.h"
#include "common/acl/rights.h"
#include "common/commands/describe.h"
#include "server/cluster/cluster_int.h"
#include "server/keyspace/request/unit.h"
#include "server/pubsub/bundle.h"

bool cluster_is_on(struct call *call) {
    const struct cluster *c = call->module;
    if (c->conf.enabled) return true;
    return call_fail(call, "ERR This instance has cluster support disabled");
}

/* --- sessions --- */

static void cmd_asking(struct call *call) {
    if (cluster_is_on(call)) resp_ok(call->reply); /* no slot is ever half here: nothing changes */
}

/* Without cluster mode these two matter to the proxy (server/coordination/guard/readiness.c) and after CLIENT
 * CAPA redirect. */
static void cmd_readonly(struct call *call) {
    call->session->flags |= SESSION_READONLY;
    resp_ok(call->reply);
}

static void cmd_readwrite(struct call *call) {
    call->session->flags &= ~(uint64_t)SESSION_READONLY;
    resp_ok(call->reply);
}

/* --- the map --- */

static void reply_outcome(struct call *call, bool ok, struct buf *error) {
    if (ok)
        resp_ok(call->reply);
    else
        resp_error_slice(call->reply, buf_slice(error));
    buf_deinit(error);
}

static void cmd_cluster_setmap(struct call *call) {
    struct buf error = {0};
    if (!cluster_is_on(call)) return;
    bool ok = cluster_set_map(call->module, call->argv[2], &error);
    reply_outcome(call, ok, &error);
}

static void cmd_cluster_saveconfig(struct call *call) {
    struct buf error = {0};
    if (!cluster_is_on(call)) return;
    bool ok = cluster_save(call->module, &error);
    reply_outcome(call, ok, &error);
}

static const char *replacement_of(unsigned command) {
    switch (command) {
    case CMD_CLUSTER_SETSLOT:
        return "'torc-ctl move' or 'torc-ctl rebalance' instead of 'redis-cli --cluster reshard' or "
               "'rebalance'";
    case CMD_CLUSTER_FAILOVER: return "'torc-ctl failover'";
    case CMD_CLUSTER_FORGET:
        return "'torc-ctl remove' or 'torc-ctl remove-shard' instead of 'redis-cli --cluster del-node'";
    default:
        return "'torc-ctl create' instead of 'redis-cli --cluster create', and 'torc-ctl add-shard' or "
               "'torc-ctl add' instead of 'add-node'";
    }
}

static void cmd_cluster_edit(struct call *call) {
    if (!cluster_is_on(call)) return;
    resp_errorf(
        call->reply,
        "ERR CLUSTER %.*s is for nodes that gossip: here the slot map comes from CLUSTER SETMAP. Use %s",
        (int)(call->argv[1].len < 64 ? call->argv[1].len : 64), call->argv[1].ptr,
        replacement_of(call->spec->id));
}

static void cmd_cluster_edit_slots(struct call *call) {
    struct buf text = {0}, error = {0};
    if (!cluster_is_on(call)) return;
    if (!cluster_is_single_node(call->module))
        cmd_cluster_edit(call);
    else if (cluster_edit_single_node(call, &text))
        reply_outcome(call, cluster_set_map(call->module, buf_slice(&text), &error), &error);
    buf_deinit(&text);
}

/* The other members log in as this server would, and forward the messages of all channels. Any other user is
 * bound by its channel rules, as in PUBLISH. */
static bool may_deliver(const struct cluster *c, const struct session *s, struct slice channel) {
    const char *members_user = NULL;
    struct slice password;
    if (!(s->flags & SESSION_RESTRICTED) || rights_keep_channel(s->user, channel, false)) return true;
    c->parts.credentials(c->parts.owner, &members_user, &password);
    return password.len && strcmp(s->user->name, members_user ? members_user : "default") == 0;
}

/* Subscribers at replicas get sharded messages with the replication stream. */
static void replicate_entry(struct call *call, const struct relay_entry *e) {
    if (e->kind != RELAY_FOREIGN || e->is_resent || call->keyspace->paused) return;
    unit_route(call->keyspace, false, true);
    unit_journal_before(call->keyspace, call->db, (struct slice[]){SLICE("SPUBLISH"), e->channel, e->text},
                        3);
    unit_route(call->keyspace, true, true);
}

/* See relay.h. */
static void take_batch(struct cluster *c, struct call *call) {
    struct fields in = {.rest = call->argv[2]};
    unsigned head = (unsigned)fields_number(&in, RELAY_HAS_IDS + SLOTS_COUNT - 1), slot = head % SLOTS_COUNT;
    bool has_ids = head >= RELAY_HAS_IDS;
    struct fields checked = in;
    struct relay_entry e;
    bool is_allowed = true, accepts = cluster_orders_slot(c, slot);
    while (relay_entry_next(&checked, &e, has_ids))
        is_allowed &= may_deliver(c, call->session, e.channel);
    if (checked.damaged || in.rest.len == 0) {
        call_error_arity(call); /* it is a channel without a message */
        return;
    }
    if (!is_allowed) {
        resp_error(call->reply, "NOPERM No permissions to access a channel");
        return;
    }
    call->session->flags |= SESSION_PEER;
    while (accepts && relay_entry_next(&in, &e, has_ids)) {
        bundle_take_entry(c->parts.pubsub, &e, call->session);
        replicate_entry(call, &e);
    }
    resp_int(call->reply, accepts);
}

/* A message that was published at another server: for the subscribers of this one. Without one it only says
 * who is there. Further words belong to a bundle. A server that serves no clients replies -1. */
static void cmd_cluster_deliver(struct call *call) {
    struct cluster *c = call->module;
    if (!cluster_is_on(call)) return;
    if (call->argc == 3) {
        take_batch(c, call);
        return;
    }
    if (call->argc > 2 && !may_deliver(c, call->session, call->argv[2])) {
        resp_error(call->reply, "NOPERM No permissions to access a channel");
        return;
    }
    c->bus.received++;
    call->session->flags |= SESSION_PEER;
    size_t receivers = call->argc == 2 ? 0 : bundle_deliver(c->parts.pubsub, call->argv + 2, call->argc - 2);
    resp_int(call->reply, c->unavailable ? -1 : (int64_t)receivers);
}

/* --- about itself and others --- */

static void cmd_cluster_myid(struct call *call) {
    char id[CLUSTER_ID_CHARS + 1];
    if (cluster_is_on(call)) resp_bulk_cstr(call->reply, cluster_own_id(call->module, id));
}

static void cmd_cluster_myshardid(struct call *call) {
    const struct cluster *c = call->module;
    char id[CLUSTER_ID_CHARS + 1];
    if (!cluster_is_on(call)) return;
    /* Who is in no shard yet is one by itself, named by its own id. */
    if (c->shard == SLOT_MAP_NONE)
        cluster_own_id(c, id);
    else
        cluster_shard_id(c->map.shards[c->shard].name, id);
    resp_bulk_cstr(call->reply, id);
}

static void cmd_cluster_links(struct call *call) {
    if (cluster_is_on(call)) resp_array(call->reply, 0); /* servers keep no connections among them */
}

static void cmd_cluster_count_failure_reports(struct call *call) {
    if (!cluster_is_on(call)) return;
    if (cluster_member_of_id(call->module, call->argv[2]) == CLUSTER_NOBODY)
        resp_errorf(call->reply, "ERR Unknown node %.*s", slice_shown(call->argv[2]), call->argv[2].ptr);
    else
        resp_int(call->reply, 0); /* nobody reports */
}

static void cmd_cluster_help(struct call *call) {
    if (cluster_is_on(call)) describe_help(call->reply, call->argv[0], command_by_id(call->spec->parent));
}

const struct command_binding cluster_bindings[] = {
    {CMD_ASKING, cmd_asking},
    {CMD_READONLY, cmd_readonly},
    {CMD_READWRITE, cmd_readwrite},
    {CMD_CLUSTER_SETMAP, cmd_cluster_setmap},
    {CMD_CLUSTER_SAVECONFIG, cmd_cluster_saveconfig},
    {CMD_CLUSTER_DELIVER, cmd_cluster_deliver},
    {CMD_CLUSTER_INFO, cmd_cluster_info},
    {CMD_CLUSTER_NODES, cmd_cluster_nodes},
    {CMD_CLUSTER_SLOTS, cmd_cluster_slots},
    {CMD_CLUSTER_SHARDS, cmd_cluster_shards},
    {CMD_CLUSTER_REPLICAS, cmd_cluster_replicas},
    {CMD_CLUSTER_SLAVES, cmd_cluster_replicas},
    {CMD_CLUSTER_MYID, cmd_cluster_myid},
    {CMD_CLUSTER_MYSHARDID, cmd_cluster_myshardid},
    {CMD_CLUSTER_LINKS, cmd_cluster_links},
    {CMD_CLUSTER_COUNT_FAILURE_REPORTS, cmd_cluster_count_failure_reports},
    {CMD_CLUSTER_KEYSLOT, cmd_cluster_keyslot},
    {CMD_CLUSTER_COUNTKEYSINSLOT, cmd_cluster_countkeysinslot},
    {CMD_CLUSTER_GETKEYSINSLOT, cmd_cluster_getkeysinslot},
    {CMD_CLUSTERSCAN, cmd_clusterscan},
    {CMD_CLUSTER_FLUSHSLOT, cmd_cluster_flushslot},
    {CMD_TRIMSLOTS, cmd_trimslots},
    {CMD_CLUSTER_SLOT_STATS, cmd_cluster_slot_stats},
    {CMD_CLUSTER_HELP, cmd_cluster_help},
    {CMD_CLUSTER_ADDSLOTS, cmd_cluster_edit_slots},
    {CMD_CLUSTER_ADDSLOTSRANGE, cmd_cluster_edit_slots},
    {CMD_CLUSTER_BUMPEPOCH, cmd_cluster_edit},
    {CMD_CLUSTER_DELSLOTS, cmd_cluster_edit_slots},
    {CMD_CLUSTER_DELSLOTSRANGE, cmd_cluster_edit_slots},
    {CMD_CLUSTER_FAILOVER, cmd_cluster_edit},
    {CMD_CLUSTER_FLUSHSLOTS, cmd_cluster_edit_slots},
    {CMD_CLUSTER_FORGET, cmd_cluster_edit},
    {CMD_CLUSTER_MEET, cmd_cluster_edit},
    {CMD_CLUSTER_REPLICATE, cmd_cluster_edit},
    {CMD_CLUSTER_RESET, cmd_cluster_edit},
    {CMD_CLUSTER_SET_CONFIG_EPOCH, cmd_cluster_edit},
    {CMD_CLUSTER_SETSLOT, cmd_cluster_edit},
    COMMAND_BINDINGS_END,
};
