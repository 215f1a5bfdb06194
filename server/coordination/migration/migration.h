/* Live slot migration in the server. The sentinels' record names the move, and the step functions of
 * common/moves/move.h say what a primary must do. This module does it, and reports the progress.
 *
 *      record ─► move_source_step ─► export.c: send the slots ─► freeze ─► drop the keys
 *            └─► move_target_step ─► import.c: fill hidden slots ─► hold commands ─► go live
 *
 * A server that takes part in no move pays a few comparisons per turn. */
#ifndef TORC_MIGRATION_MIGRATION_H
#define TORC_MIGRATION_MIGRATION_H

#include "server/coordination/guard/safety.h"
#include "server/coordination/migration/closing.h"
#include "server/coordination/migration/export.h"
#include "server/coordination/migration/held_slots.h"
#include "server/coordination/migration/import.h"
#include "server/coordination/migration/layout_log.h"
#include "server/coordination/migration/move_replay.h"
#include "server/coordination/migration/pinning.h"
#include "server/keyspace/keyspace.h"
#include "server/module/module.h"

/* The keys that are being deleted. */
enum migration_drop { DROP_NOTHING, DROP_MOVED_KEYS, DROP_UNUSED_COPY };

struct migration {
    struct migration_parts parts;
    bool started;
    bool busy;                   /* it takes part in a move, or cleans up after one */
    uint64_t seen_version;       /* of the record, */
    enum guard_state seen_state; /* and the guard's state, at the last update */
    uint64_t epoch;              /* in which it last acted as the primary, plus one; 0: it does not now */

    struct export *export; /* owned; NULL: the target is not fetching */
    bool may_send;
    uint64_t frozen_id; /* the move for which slots are frozen; 0: none */
    struct closing closing;

    struct import import;
    uint64_t failed_id; /* the move whose import failed last; `failure` says how */
    struct move_report failure;
    int64_t retry_us; /* no import begins before this */

    enum migration_drop dropping;
    uint64_t drop_id;
    struct slot_set drop_slots;
    struct slot_drop drop;
    uint64_t drop_total;

    struct write_point marked; /* behind the last mark that it wrote, or where it became the primary */

    struct move_log log;
    struct move_replay replay;
    uint64_t unlogged_id; /* a committed move for which this server has no log yet, or 0 */
    bool needs_snapshot;  /* for changes that no log has */

    /* What clients see. */
    enum cluster_moving moving;
    uint64_t moving_id;
    struct slot_set moving_slots;
    bool pausing; /* commands for the slots wait */
    int64_t pause_began_us;
    int64_t moving_us;      /* when slots were last changing hands */
    int64_t rests_until_us; /* no copy begins before this, so that interrupted queries can be repeated */

    struct pinning pinning;
    struct held_slots held;
    struct layout_log layout;

    struct journal_sink tap;
    size_t booked_bytes;
    struct io_timer tick, save;
    struct move_report report; /* the current one */
    enum move_phase reported_phase;
    int64_t reported_us;
    struct {
        uint64_t slots_received, slots_sent, failed_imports;
        int64_t last_pause_us; /* how long commands were held in the last move */
    } stats;
};

/* `m` is zero-initialised. */
void migration_start(struct migration *m, const struct migration_parts *parts);
void migration_deinit(struct migration *m);

/* Puts the record's move into effect, between units. */
void migration_update(struct migration *m);

void migration_register_info(void *m, struct info_registry *registry);

/* CLUSTER FETCHSLOTS. Its module is the migration. */
extern const struct command_binding migration_bindings[];

extern const struct module migration_module; /* self: the migration */

#endif
