/* CLUSTER FLUSHSLOT and TRIMSLOTS delete all keys of some slots, in every database. As in FLUSHALL, the
 * tables are detached at once and freed in the background, and no keyspace events are sent.
 *
 * TRIMSLOTS deletes only slots that this server does not serve. Redis sends it to replicas after a migration,
 * and it is propagated as it is. FLUSHSLOT deletes keys that clients can see, so it is propagated as UNLINK,
 * which every replica understands. */
#include "common/slots/slot_set.h"
#include "server/cluster/cluster_int.h"
#include "server/keyspace/request/keys.h"
#include "server/keyspace/state/history_clock.h"
#include "server/keyspace/walk.h"

#define UNLINK_KEYS_MAX 128 /* in one record */

/* False, with the error replied, if a move is receiving, handing over or just now copying the slot. Otherwise
 * a source forwards the UNLINK records like any write. During the copy they could overtake their keys. */
static bool may_flush(struct call *call, unsigned slot) {
    const struct keyspace *ks = call->keyspace;
    if (call->flags & CALL_REPLAYED || !(keyspace_slot_is_moving(ks, slot) || walk_is_of_slot(ks, slot)))
        return true;
    resp_errorf(call->reply, "ERR the slot %u is being moved: wait for the move, or cancel it", slot);
    return false;
}

static void flush_slots(struct call *call, const struct slot_set *slots) {
    key_changed_more(call, key_flush_slots(call->keyspace, slots));
    resp_ok(call->reply);
}

/* --- CLUSTER FLUSHSLOT --- */

struct unlink_record {
    struct database *db;
    struct slice argv[1 + UNLINK_KEYS_MAX];
    int argc;
};

static void journal_record(struct unlink_record *r) {
    if (r->argc > 1) unit_journal_before(r->db->keyspace, r->db, r->argv, r->argc);
    r->argc = 1;
}

static void add_key(void *arg, void *item) {
    struct unlink_record *r = arg;
    r->argv[r->argc++] = entry_key(item);
    if (r->argc > UNLINK_KEYS_MAX) journal_record(r);
}

static void journal_slot(struct keyspace *ks, unsigned slot) {
    for (int i = 0; i < ks->databases_end; i++) {
        if (ks->databases[i] == NULL) continue;
        struct unlink_record r = {.db = ks->databases[i], .argv = {SLICE("UNLINK")}, .argc = 1};
        table_each(&database_table_at(r.db, slot)->table, add_key, &r);
        journal_record(&r);
    }
}

void cmd_cluster_flushslot(struct call *call) {
    struct slot_set slots = {0};
    int64_t slot;
    if (!cluster_is_on(call)) return;
    if (call->argc > 4) {
        call_error_subcommand(call);
        return;
    }
    if (!cluster_slot_argument(call, 2, &slot)) return;
    if (call->argc == 4 && !slice_is(call->argv[3], "sync") && !slice_is(call->argv[3], "async")) {
        resp_error(call->reply, ERR_SYNTAX);
        return;
    }
    if (!may_flush(call, (unsigned)slot)) return;
    if (call->keyspace->unit.journaled) journal_slot(call->keyspace, (unsigned)slot);
    unit_journal_none(call);
    slot_set_add(&slots, (unsigned)slot);
    flush_slots(call, &slots);
}

/* --- TRIMSLOTS --- */

static bool add_range(struct call *call, int arg, struct slot_set *slots) {
    int64_t first, last;
    if (!cluster_slot_argument(call, arg, &first) || !cluster_slot_argument(call, arg + 1, &last))
        return false;
    if (first > last) {
        resp_errorf(call->reply, "ERR start slot number %d is greater than end slot number %d", (int)first,
                    (int)last);
        return false;
    }
    for (unsigned slot = (unsigned)first; slot <= last; slot++) {
        if (slot_set_has(slots, slot)) {
            resp_errorf(call->reply, "ERR Slot %u specified multiple times", slot);
            return false;
        }
        slot_set_add(slots, slot);
    }
    return true;
}

static bool parse_ranges(struct call *call, struct slot_set *slots) {
    int64_t count;
    if (!slice_is(call->argv[1], "ranges")) return call_fail(call, "ERR missing ranges argument");
    if (!call_int64(call, 2, &count)) return false;
    if (count < 1 || count > SLOTS_COUNT || call->argc != 3 + 2 * count)
        return call_fail(call, "ERR invalid number of ranges");
    for (int arg = 3; arg < call->argc; arg += 2)
        if (!add_range(call, arg, slots)) return false;
    return true;
}

/* A replica obeys its primary, whose slot map may be newer than its own. */
void cmd_trimslots(struct call *call) {
    struct slot_set slots = {0};
    if (!cluster_is_on(call) || !parse_ranges(call, &slots)) return;
    SLOT_SET_FOR(slot, &slots) {
        if (!may_flush(call, slot)) return;
        bool served = cluster_serves(call->module, slot);
        if (call->flags & CALL_REPLAYED || !(served || keyspace_slot_is_moving(call->keyspace, slot)))
            continue;
        resp_errorf(call->reply, "ERR the slot %u is %s", slot,
                    served ? "served by this node" : "being moved");
        return;
    }
    if (history_is_on(call->keyspace)) { /* the server that rebuilds a history has no slots */
        SLOT_SET_FOR(slot, &slots) journal_slot(call->keyspace, slot);
        unit_journal_none(call);
    }
    flush_slots(call, &slots);
}
