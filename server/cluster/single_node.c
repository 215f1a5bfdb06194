/* ADDSLOTS, DELSLOTS and related commands for a cluster of one server, which is the usual way to run cluster
 * clients in development. No other member has to agree, so the server builds the next slot map itself and
 * applies it as if it had come from SETMAP. */
#include "commands/command_ids.h"
#include "common/base/num.h"
#include "server/cluster/cluster_int.h"
#include "server/keyspace/database.h"
#include <stdio.h>

bool cluster_is_single_node(const struct cluster *c) {
    return !c->recorded && (c->map.epoch == 0 || (c->map.member_count == 1 && c->self == 0));
}

static bool read_slot(struct call *call, int arg, int *slot) {
    int64_t value;
    if (num_parse_int64(call->argv[arg].ptr, call->argv[arg].len, &value) && value >= 0 &&
        value < SLOTS_COUNT) {
        *slot = (int)value;
        return true;
    }
    return call_fail(call, "ERR Invalid or out of range slot");
}

/* Sets the slot's owner in `next`. Returns false after replying with an error. */
static bool assign(struct call *call, struct slot_map *next, int slot, uint16_t owner) {
    const struct cluster *c = call->module;
    if (next->owner[slot] != owner) {
        next->owner[slot] = owner;
        return true;
    }
    if (c->map.owner[slot] != owner)
        resp_errorf(call->reply, "ERR Slot %d specified multiple times", slot);
    else
        resp_errorf(call->reply, "ERR Slot %d is already %s", slot,
                    owner == SLOT_MAP_NONE ? "unassigned" : "busy");
    return false;
}

static bool assign_named(struct call *call, struct slot_map *next) {
    unsigned id = call->spec->id;
    bool adds = id == CMD_CLUSTER_ADDSLOTS || id == CMD_CLUSTER_ADDSLOTSRANGE;
    int step = id == CMD_CLUSTER_ADDSLOTSRANGE || id == CMD_CLUSTER_DELSLOTSRANGE ? 2 : 1;
    if (call->argc % step) return call_fail_arity(call);
    for (int i = 2; i < call->argc; i += step) {
        int first, last;
        if (!read_slot(call, i, &first) || !read_slot(call, i + step - 1, &last)) return false;
        if (first > last) {
            resp_errorf(call->reply, "ERR start slot number %d is greater than end slot number %d", first,
                        last);
            return false;
        }
        for (int slot = first; slot <= last; slot++)
            if (!assign(call, next, slot, adds ? 0 : SLOT_MAP_NONE)) return false;
    }
    return true;
}

static bool unassign_all(struct call *call, struct slot_map *next) {
    const struct keyspace *ks = call->keyspace;
    for (int i = 0; i < ks->conf.databases; i++)
        if (ks->databases[i] && database_count(ks->databases[i]))
            return call_fail(call, "ERR DB must be empty to perform CLUSTER FLUSHSLOTS.");
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++)
        next->owner[slot] = SLOT_MAP_NONE;
    return true;
}

bool cluster_edit_single_node(struct call *call, struct buf *text) {
    const struct cluster *c = call->module;
    struct slot_map next = c->map; /* borrows its shard and member */
    struct slot_map_shard shard = {.name = "lone"};
    struct slot_map_member member = {0};
    if (c->map.epoch == 0) {
        cluster_own_address(c, member.host, &member.port);
        if (member.host[0] == '\0') snprintf(member.host, sizeof(member.host), "127.0.0.1");
        next.shards = &shard;
        next.members = &member;
        next.shard_count = next.member_count = 1;
    }
    next.epoch++;
    bool ok =
        call->spec->id == CMD_CLUSTER_FLUSHSLOTS ? unassign_all(call, &next) : assign_named(call, &next);
    if (ok) slot_map_print(&next, text);
    return ok;
}
