/* A search stays valid for as long as `wanted` and the data's pins stay the same, because the hold and the
 * gate let no command create a misplaced key meanwhile. So when the record confirms a change that was checked
 * here, the pins are written at once (see pinning.h). */
#include "server/coordination/migration/pinning.h"
#include "commands/command_ids.h"
#include "common/commands/across.h"
#include "common/commands/databases.h"
#include "common/record/words.h"
#include "server/exec/trials.h"
#include "server/keyspace/database.h"
#include "server/keyspace/request/unit.h"
#include "server/keyspace/state/history_clock.h"
#include "server/keyspace/state/txn_records.h"
#include <stdio.h>

#define SEARCH_US     1000
#define REPORT_US     100000
#define KEY_SHOWN_MAX 80

/* --- commands --- */

static bool changes_slot(const struct pinning *p, const struct database *db, struct slice key) {
    if (p->mover.step.hold && pin_covers(&p->mover.change.pin, db->number, key)) return true;
    return p->changing && database_slot(db, key) != pins_slot(&p->wanted, db->number, key);
}

/* These may use keys that they do not name. A script cannot wait once it has begun. */
static bool may_use_any_key(const struct pinning *p, const struct command_spec *spec,
                            const struct slice *argv) {
    return spec->across->writes_all_keys || spec->across->has_patterns || spec->across->database_at ||
           spec->id == CMD_KEYS || spec->route_kind == ROUTE_KIND_CURSOR || spec->id == CMD_CLUSTERSCAN ||
           spec->id == CMD__FT_PARTIAL || spec->route_kind == ROUTE_KIND_SERIES ||
           exec_may_use_undeclared_keys(p->parts->exec, spec, argv);
}

static bool holds_command(void *owner, const struct database *db, const struct command_spec *spec,
                          const struct slice *argv, int argc) {
    const struct pinning *p = owner;
    bool held = false;
    if (p->mover.step.hold && may_use_any_key(p, spec, argv)) return true;
    if (p->changing && spec->across->database_at && pins_may_differ(db->pins, &p->wanted, SLICE("")))
        return true;
    if (spec->id == CMD_SWAPDB) return true;
    if (spec->id == CMD_DEBUG) return slice_is(argv[1], "populate");
    if (!cluster_pins_apply(spec) || (spec->key_spec_count == 0 && !spec->extractor)) return false;
    struct key_refs keys;
    key_refs_init(&keys);
    if (command_keys(spec, argv, argc, &keys) != KEYS_OK)
        held = spec->first_key > 0 && spec->first_key < argc && changes_slot(p, db, argv[spec->first_key]);
    else
        for (int i = 0; i < keys.count && !held; i++)
            held = changes_slot(p, db, argv[keys.refs[i].pos]);
    key_refs_deinit(&keys);
    return held;
}

static const char *check_databases(const struct pinning *p, const struct call *call,
                                   const struct command_spec *spec, const struct slice *argv, int argc) {
    bool is_queued = call->spec->id == CMD_EXEC;
    int db = call->db->number;
    const char *error = command_crossed_pin(&p->parts->keyspace->pins, db, spec, argv, argc, is_queued);
    return error || !p->changing ? error : command_crossed_pin(&p->wanted, db, spec, argv, argc, is_queued);
}

static const char *check_transaction(const struct pinning *p, const struct call *call) {
    const char *error = NULL;
    for (size_t i = 0; i < session_multi_count(call->session) && error == NULL; i++) {
        const struct slice *argv;
        int argc;
        const struct command_spec *spec = session_multi_at(call->session, i, &argv, &argc);
        error = check_databases(p, call, spec, argv, argc);
    }
    return error;
}

static struct exec_verdict check(void *owner, struct call *call) {
    const struct pinning *p = owner;
    if (call->session->flags & (SESSION_PRIMARY | SESSION_REPLICA)) return EXEC_PASS;
    if (call->spec->id == CMD_EXEC) return exec_refusal(check_transaction(p, call));
    /* A script across shards has only declared keys, and the change waits for their locks. */
    if (p->changing && (call->flags & CALL_IN_SCRIPT) && call->keyspace->borrowed == NULL &&
        holds_command(owner, call->db, call->spec, call->argv, call->argc))
        return exec_refusal("TRYAGAIN The script uses undeclared keys whose pin is being changed");
    return exec_refusal(check_databases(p, call, call->spec, call->argv, call->argc));
}

/* The databases' pins come first in a set. */
static bool needs_gate(void *owner) {
    const struct pinning *p = owner;
    const struct pins *pins = &p->parts->keyspace->pins;
    return p->changing || (pins->count && pins->all[0].db != PIN_NO_DB);
}

static struct exec_verdict hold_commands(void *owner, struct call *call) {
    struct pinning *p = owner;
    if (direct_clients_hold(&p->direct, call)) return EXEC_HOLD;
    if (!call->keyspace->pins_changing) return EXEC_PASS;
    bool is_for_lock = (call->flags & CALL_PROBE) && call->session->ops == NULL; /* exec_holds_key */
    if (is_for_lock && p->mover.is_draining && !p->changing) return EXEC_PASS;
    return exec_hold_commands(call, holds_command, owner);
}

static bool may_hold(void *owner) {
    const struct pinning *p = owner;
    return p->parts->keyspace->pins_changing || direct_clients_may_wait(&p->direct);
}

/* The held commands come again, and meet any hold that remains. */
static void renew_hold(struct pinning *p) {
    bool is_changing = p->parts->keyspace->pins_changing = p->changing || p->mover.step.hold;
    if (p->has_hook) exec_remove_hook(p->parts->exec, HOOK_CHANGING_PINS);
    p->has_hook = is_changing || p->direct.hidden;
    if (p->has_hook)
        exec_add_hook(p->parts->exec,
                      &(struct exec_hook){HOOK_CHANGING_PINS, p, may_hold, .admit = hold_commands,
                                          .holds_blocked = is_changing});
}

static void update_hold(struct pinning *p) {
    if ((p->changing || p->mover.step.hold) != p->parts->keyspace->pins_changing) renew_hold(p);
}

/* --- the search --- */

static void stop(struct pinning *p) {
    if (p->changing) {
        p->changing = false;
        renew_hold(p);
    }
    update_hold(p);
}

static void begin(struct pinning *p, const struct pins *wanted) {
    stop(p);
    p->wanted = *wanted;
    p->search = (struct pins_search){0};
    p->report = (struct pin_report){.verdict = PIN_SEARCHING};
    p->changing = true;
    p->reported_us = 0;
    update_hold(p);
}

static void note_found_key(void *pinning, struct database *db, unsigned slot, struct entry *e) {
    struct pinning *p = pinning;
    struct slice name = entry_key(e);
    struct buf text = {0};
    if (name.len > KEY_SHOWN_MAX) name.len = KEY_SHOWN_MAX;
    name = log_user_data(p->parts->log, name);
    buf_printf(&text,
               "has keys that would change their slot, such as '%.*s' in database %d. Delete them first",
               (int)name.len, name.ptr, db->number);
    copy_reason(p->report.reason, sizeof(p->report.reason), buf_slice(&text));
    p->report.verdict = PIN_REFUSED;
    buf_deinit(&text);
}

static bool is_searching(const struct pinning *p) {
    return p->changing && p->report.verdict == PIN_SEARCHING && !p->awaits_locks;
}

bool pinning_has_work(const struct pinning *p) {
    return is_searching(p) || pin_mover_has_work(&p->mover);
}

void pinning_work(struct pinning *p) {
    struct budget budget = budget_of(p->parts, SEARCH_US);
    while (is_searching(p) && budget_allows(&budget))
        if (!pins_search_step(&p->search, p->parts->keyspace, &p->wanted, note_found_key, p))
            p->report.verdict = PIN_READY;
    pin_mover_work(&p->mover);
}

/* The oldest lock on a key whose slot would change, or NULL. The hold lets no further one be granted. */
static const struct txn_record *lock_in_the_way(const struct pinning *p) {
    const struct keyspace *ks = p->parts->keyspace;
    TXN_RECORDS_FOR(lock, ks, TXN_LOCK) {
        for (const struct txn_key *key = lock->keys; key < lock->keys + lock->key_count; key++)
            if (pins_slot(&ks->pins, key->db, key->name) != pins_slot(&p->wanted, key->db, key->name))
                return lock;
    }
    return NULL;
}

/* A change that is only proposed gives up behind a stuck transaction. */
static void check_locks(struct pinning *p, bool may_refuse) {
    const struct txn_record *lock =
        p->changing && p->report.verdict == PIN_SEARCHING ? lock_in_the_way(p) : NULL;
    p->awaits_locks = lock != NULL;
    if (lock == NULL || !may_refuse || !txn_record_is_stuck(p->parts->keyspace, lock)) return;
    p->report.verdict = PIN_REFUSED;
    copy_reason(p->report.reason, sizeof(p->report.reason), SLICE(PIN_LOCKED_REASON));
}

/* --- following the record --- */

/* Misplaced keys exist here only if the data is older than the record's pins, or was written without them. */
static void write_pins(struct pinning *p) {
    struct keyspace *ks = p->parts->keyspace;
    size_t hidden = keyspace_hidden_count(ks);
    size_t sorted = data_pins_write(ks, &p->wanted, p->report.verdict == PIN_REFUSED);
    unit_end(ks, NULL);
    if (sorted)
        log_warning(
            p->parts->log,
            "%zu keys were stored under other pins than the record's, and have changed their slot. Keys "
            "in slots of other shards are kept but not served: %zu before, %zu now",
            sorted, hidden, keyspace_hidden_count(ks));
}

static void show_pins(struct pinning *p) {
    const struct keyspace *ks = p->parts->keyspace;
    if (p->shown_serial == ks->pins_serial) return;
    struct buf text = {0};
    pins_print(&ks->pins, &text);
    log_notice(p->parts->log, "Pins: %s", text.len ? buf_cstr(&text) : "none");
    buf_deinit(&text);
    stop(p);
    cluster_pins_changed(p->parts->cluster, &p->shown);
    p->shown = ks->pins;
    p->shown_serial = ks->pins_serial;
}

static void aim_at(struct pinning *p, const struct pins *wanted) {
    if (!p->changing || !pins_equal(&p->wanted, wanted)) begin(p, wanted);
}

/* Returns whether the data has these pins. */
static bool settle(struct pinning *p, const struct pins *pins) {
    struct keyspace *ks = p->parts->keyspace;
    if (pins_equal(&ks->pins, pins)) return true;
    aim_at(p, pins);
    check_locks(p, false);
    if (p->report.verdict == PIN_SEARCHING || ks->paused) return false;
    write_pins(p);
    show_pins(p);
    return true;
}

static void refuse_missing_database(struct pinning *p) {
    p->report.verdict = PIN_REFUSED;
    snprintf(p->report.reason, sizeof(p->report.reason), "has only the databases 0 to %d",
             p->parts->keyspace->conf.databases - 1);
}

/* While the record has the change, no further operation that excludes it can lock this server. */
static void refuse_beside_operation(struct pinning *p) {
    const char *running = p->parts->obstacle(p->parts->owner, OPERATION_PIN);
    if (running == NULL) return;
    p->report.verdict = PIN_REFUSED;
    snprintf(p->report.reason, sizeof(p->report.reason), "is busy, because %s is running", running);
}

/* Keys that refused an earlier attempt may have been deleted since. */
static void check_change(struct pinning *p, const struct record *r) {
    struct pins wanted = r->pins;
    struct buf why = {0};
    if (p->change_id != r->pin_change.id) stop(p);
    p->change_id = r->pin_change.id;
    if (!p->changing && pin_change_apply(&r->pin_change, &wanted, &why)) begin(p, &wanted);
    if (p->changing && !r->pin_change.removes && r->pin_change.pin.db >= p->parts->keyspace->conf.databases)
        refuse_missing_database(p);
    if (p->changing) refuse_beside_operation(p);
    check_locks(p, true);
    buf_deinit(&why);
}

/* Keys with hash tags are placed as their application wants. The sentinels recognize the reason's text. */
static void check_queue_pin(const struct pinning *p, const struct pin_change *change,
                            struct pin_report *report) {
    if (!pin_change_is_automatic(change) || change->removes || change->state != PIN_CHANGE_CHECKING) return;
    enum queue_pin_state state;
    if (direct_clients_forbid_pin(&p->direct, queue_pin_find(&change->pin)))
        state = QUEUE_PIN_DIRECT;
    else if (p->mover.survey && p->mover.survey->has_tagged_key)
        state = QUEUE_PIN_TAGGED;
    else if (report->keys_leaving * p->parts->guard->record.group_count > QUEUE_PIN_KEYS_MAX)
        state = QUEUE_PIN_LARGE;
    else
        return;
    report->verdict = PIN_REFUSED;
    snprintf(report->reason, sizeof(report->reason), "refuses, because %s", queue_pin_reason(state));
}

static void send_report(struct pinning *p, struct pin_report report) {
    int64_t now_us = io_now_us(p->parts->io);
    bool is_same = report.verdict == p->reported_verdict;
    if (is_same && p->reported_us && now_us - p->reported_us < REPORT_US) return;
    struct buf text = {0};
    report.id = p->parts->guard->record.pin_change.id;
    if (report.verdict == PIN_COPIED) report.clock_s = history_clock_offer(p->parts->keyspace, report.id);
    pin_report_print(&report, &text);
    (void)heartbeat_broadcast(&p->parts->guard->heartbeat, "PINS", buf_cstr(&text));
    buf_deinit(&text);
    p->reported_us = now_us;
    p->reported_verdict = report.verdict;
}

/* Returns whether the data has the pins that it needs now. */
static bool follow_record(struct pinning *p) {
    do {
        const struct pins *needed = pin_mover_plan(&p->mover);
        update_hold(p);
        show_pins(p);
        if (!settle(p, needed)) {
            pin_mover_wait(&p->mover);
            return false;
        }
    } while (pin_mover_act(&p->mover));
    return true;
}

bool pinning_update(struct pinning *p, bool is_primary) {
    const struct guard *g = p->parts->guard;
    const struct record *r = &g->record;
    const struct pin_change *change = &r->pin_change;
    bool is_sharded = g->group && cluster_is_recorded(p->parts->cluster);
    bool reports = is_sharded && pin_change_is_active(change);
    struct pin_report report = {.verdict = is_primary ? PIN_SEARCHING : PIN_READY};
    if (!is_primary || !is_sharded) {
        pin_mover_stop(&p->mover);
        stop(p);
        show_pins(p);
    } else if (follow_record(p)) {
        if (reports && change->stage == PIN_STAGE_NONE)
            check_change(p, r);
        else
            stop(p);
        if (change->stage != PIN_STAGE_NONE)
            report = pin_mover_report(&p->mover);
        else if (p->changing)
            report = p->report;
        report.epoch = g->epoch;
    }
    if (direct_clients_update(&p->direct)) renew_hold(p);
    check_queue_pin(p, change, &report);
    if (reports) send_report(p, report);
    bool has_pins = pins_equal(&p->shown, &r->pins);
    cluster_set_pins_salt(p->parts->cluster, change->stage == PIN_STAGE_SWITCH && has_pins ? change->id : 0);
    bool is_unsettled = /* or loading */
        is_sharded && guard_is_primary(g) && (!has_pins || p->parts->keyspace->pin_mark.id);
    return reports || pinning_is_busy(p) || is_unsettled;
}

void pinning_start(struct pinning *p, const struct migration_parts *parts) {
    p->parts = parts;
    pin_mover_init(&p->mover, parts);
    direct_clients_init(&p->direct, parts);
    if (parts->keyspace->conf.slotted)
        exec_add_hook(parts->exec, &(struct exec_hook){HOOK_PINS, p, needs_gate, .admit = check});
}
