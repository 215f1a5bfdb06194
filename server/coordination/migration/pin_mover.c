/* See pin_mover.h. One survey serves a whole change: it finds the keys to send, and lists those that the
 * switch must put into other tables. It stays valid because the pin's commands are held. */
#include "server/coordination/migration/pin_mover.h"
#include "common/base/panic.h"
#include "server/coordination/guard/safety.h"
#include "server/keyspace/databases.h"
#include "server/keyspace/request/unit.h"
#include "server/keyspace/state/inherited_watches.h"
#include "server/keyspace/state/pin_mark.h"
#include "server/keyspace/state/txn_records.h"
#include <inttypes.h>
#include <stdio.h>

/* All shards stop at once. A transaction that has locks on one and is held on the next would keep both
 * waiting until it times out, so those that are under way get this long to finish. */
#define DRAIN_US 100000
#define RETRY_US 250000 /* between two imports of a change that can no longer be aborted */

static void end_survey(struct pin_mover *m) {
    pin_import_destroy(&m->import);
    pin_exports_clear(&m->exports);
    pin_survey_destroy(&m->survey);
}

/* --- the inputs --- */

static void follow_change(struct pin_mover *m) {
    const struct guard *g = m->parts->guard;
    bool is_same = m->change.id == g->record.pin_change.id && m->epoch == g->epoch + 1;
    uint64_t ended = is_same && m->change.stage == PIN_STAGE_NONE ? m->change.version : g->record.version;
    m->change = g->record.pin_change;
    if (g->group->slots == 0) m->change.stage = PIN_STAGE_NONE;
    if (m->change.stage == PIN_STAGE_NONE) m->change.version = ended;
    if (is_same) return;
    end_survey(m);
    m->epoch = g->epoch + 1;
    m->before = m->after = g->record.pins;
    pins_toggle(m->change.state == PIN_CHANGE_DONE ? &m->before : &m->after, &m->change.pin);
    m->began_us = m->retry_us = io_now_us(m->parts->io);
    m->needs_files = true;
    m->is_asked = false;
    m->marked = safety_present_point(g);
    m->exports.keys = m->leaving_keys = 0;
    m->failure[0] = 0;
}

/* The oldest lock on a key of the pin, or NULL. */
static const struct txn_record *lock_in_the_way(const struct pin_mover *m) {
    TXN_RECORDS_FOR(lock, m->parts->keyspace, TXN_LOCK) {
        for (const struct txn_key *key = lock->keys; key < lock->keys + lock->key_count; key++)
            if (pin_covers(&m->change.pin, key->db, key->name)) return lock;
    }
    return NULL;
}

static bool is_on_disk(const struct pin_mover *m) {
    if (m->change.stage == PIN_STAGE_COPY) return safety_ask(m->parts->guard, m->marked, SAFE_IN_JOURNAL);
    return !m->needs_files || safety_ask(m->parts->guard, m->marked, SAFE_FROM_RESTART);
}

const struct pins *pin_mover_plan(struct pin_mover *m) {
    const struct keyspace *ks = m->parts->keyspace;
    follow_change(m);
    struct pin_input in = {.mark = ks->pin_mark};
    m->is_draining = false;
    if (m->change.stage != PIN_STAGE_NONE) {
        bool has_begun = in.mark.id == m->change.id, is_copying = m->change.stage == PIN_STAGE_COPY;
        m->is_draining = is_copying && !has_begun && io_now_us(m->parts->io) - m->began_us < DRAIN_US;
        in.has_new_pins = pins_equal(&ks->pins, &m->after);
        /* KEYS runs in slices, and must not see the keys change their tables. */
        in.has_locks = !has_begun && (m->is_draining || lock_in_the_way(m) || wait_first(&ks->tasks));
        in.is_safe = has_begun && in.mark.complete && (is_copying || in.has_new_pins) && is_on_disk(m) &&
                     safety_ask(m->parts->guard, m->marked, SAFE_FROM_FAILOVER) &&
                     (is_copying || safety_ask(m->parts->guard, m->marked, SAFE_ON_STANDBY));
    }
    if (in.mark.id) in.stored_version = safety_record_version(m->parts->guard);
    if (m->step.hold) m->last_pause_us = io_now_us(m->parts->io) - m->began_us;
    m->step = pin_primary_step(&m->change, &in);
    return m->step.needs_old_pins ? &m->before : &m->parts->guard->record.pins;
}

/* --- the actions --- */

static void end_unit(struct pin_mover *m) {
    unit_end(m->parts->keyspace, NULL);
    m->marked = safety_present_point(m->parts->guard);
}

static void write_mark(struct pin_mover *m, struct pin_mark mark) {
    pin_mark_write(m->parts->keyspace, &mark);
    end_unit(m);
}

/* Returns whether the survey is done. One that has cleared has a list too. */
static bool survey(struct pin_mover *m, enum survey_kind kind) {
    const struct keyspace *ks = m->parts->keyspace;
    bool serves = m->survey && m->surveyed_id == ks->pin_mark.id &&
                  (m->survey->kind == kind || (m->survey->kind == SURVEY_CLEAR && kind == SURVEY_LIST));
    if (!serves) {
        struct pins other = ks->pins;
        end_survey(m);
        pins_toggle(&other, &ks->pin_mark.pin);
        m->survey = kind == SURVEY_CLEAN ? pin_survey_create(m->parts, kind, &ks->pins, &other)
                                         : pin_survey_create(m->parts, kind, &m->before, &m->after);
        m->surveyed_id = ks->pin_mark.id;
    }
    if (kind != SURVEY_CLEAN) m->leaving_keys = m->survey->leaving_keys;
    return pin_survey_is_done(m->survey);
}

static bool clean(struct pin_mover *m) {
    if (!survey(m, SURVEY_CLEAN)) return false;
    if (m->survey->dropped)
        log_notice(m->parts->log, "Pin %s: deleted %" PRIu64 " keys that belong to other shards",
                   m->parts->keyspace->pin_mark.pin.name, m->survey->dropped);
    end_survey(m);
    write_mark(m, (struct pin_mark){0});
    return true;
}

/* Lets a proxy renew the watches that stay here, after it has closed a connection for those that leave. */
static void keep_watches(const struct pin_mover *m) {
    inherited_watches_export(m->parts->keyspace, &m->after, &(struct slot_set){0}, NULL, NULL);
}

/* With the mark, hidden keys of the pin count as copies and are deleted. Those that `torc-ctl slots --force`
 * has hidden may be the only ones. */
static bool begin(struct pin_mover *m) {
    if (m->failure[0]) return false;
    if (m->change.stage == PIN_STAGE_COPY && keyspace_hidden_count(m->parts->keyspace)) {
        if (!survey(m, SURVEY_LIST)) return false;
        if (m->survey->listed_hidden)
            snprintf(m->failure, sizeof(m->failure),
                     "holds such keys in slots that it does not own. Run 'torc-ctl check'");
    }
    end_survey(m);
    if (m->failure[0]) return false;
    if (m->change.stage == PIN_STAGE_COPY) senders_note_export(m->parts->senders, m->change.version);
    keep_watches(m);
    write_mark(m, (struct pin_mark){.id = m->change.id, .pin = m->change.pin});
    return true;
}

/* The survey of the next attempt deletes what this one has copied. */
static void end_failed_import(struct pin_mover *m) {
    snprintf(m->failure, sizeof(m->failure), "%s", pin_import_failure(m->import));
    log_warning(m->parts->log, "Pin %s: this server %s", m->change.pin.name, m->failure);
    end_survey(m);
    m->retry_us = io_now_us(m->parts->io) + RETRY_US;
}

static bool fetch(struct pin_mover *m) {
    bool awaits_abort = m->failure[0] && m->change.stage == PIN_STAGE_COPY;
    if (awaits_abort || !survey(m, SURVEY_CLEAR) || io_now_us(m->parts->io) < m->retry_us) return false;
    if (m->import == NULL) m->import = pin_import_create(m->survey, &m->closing);
    if (pin_import_failure(m->import)) end_failed_import(m);
    if (m->import == NULL || !pin_import_is_complete(m->import)) return false;
    m->needs_files = pin_import_expected_bytes(m->import) > 0;
    m->failure[0] = 0;
    pin_import_destroy(&m->import);
    write_mark(m, (struct pin_mark){.id = m->change.id, .complete = true, .pin = m->change.pin});
    return true;
}

/* The keys change their tables, so streams that are under way must begin again. */
static bool switch_pins(struct pin_mover *m) {
    if (!survey(m, SURVEY_LIST)) return false;
    pin_exports_clear(&m->exports);
    data_pins_write_listed(m->parts->keyspace, &m->after, buf_slice(&m->survey->listed));
    buf_deinit(&m->survey->listed);
    end_unit(m);
    keep_watches(m);
    inherited_watches_end_import(m->parts->keyspace);
    return true;
}

/* While the record has the change, no further operation that excludes it can lock this server. */
static void check_obstacles(struct pin_mover *m) {
    const struct keyspace *ks = m->parts->keyspace;
    const char *running = m->parts->obstacle(m->parts->owner, OPERATION_PIN);
    const struct txn_record *lock = lock_in_the_way(m);
    if (!m->change.removes && m->change.pin.db >= ks->conf.databases)
        snprintf(m->failure, sizeof(m->failure), "has only the databases 0 to %d", ks->conf.databases - 1);
    else if (running)
        snprintf(m->failure, sizeof(m->failure), "is busy, because %s is running", running);
    else if (lock && txn_record_is_stuck(ks, lock))
        snprintf(m->failure, sizeof(m->failure), "%s", PIN_LOCKED_REASON);
}

bool pin_mover_act(struct pin_mover *m) {
    const struct keyspace *ks = m->parts->keyspace;
    if (m->change.stage == PIN_STAGE_COPY && ks->pin_mark.id != m->change.id) check_obstacles(m);
    if (!m->step.may_send) pin_exports_clear(&m->exports);
    if (m->step.action != PIN_ACTION_FETCH) pin_import_destroy(&m->import);
    if (ks->paused) return false;
    switch (m->step.action) {
    case PIN_ACTION_NONE:
        if (!m->step.may_send) end_survey(m);
        if (m->step.may_send && m->is_asked) survey(m, SURVEY_LIST);
        return false;
    case PIN_ACTION_CLEAN: return clean(m);
    case PIN_ACTION_BEGIN: return begin(m);
    case PIN_ACTION_FETCH: return fetch(m);
    case PIN_ACTION_SWITCH: return switch_pins(m);
    }
    panic("unknown action %d", m->step.action);
}

void pin_mover_wait(struct pin_mover *m) {
    end_survey(m);
}

/* --- reports and requests --- */

static const char *reason_to_wait(const struct pin_mover *m) {
    const struct pin_mark *mark = &m->parts->keyspace->pin_mark;
    if (m->step.verdict != PIN_COPYING) return "";
    if (mark->id && mark->id != m->change.id) return "deletes the keys of an earlier change";
    if (m->survey && !pin_survey_is_done(m->survey)) return "searches for the keys";
    if (mark->id != m->change.id) return "waits for transactions across shards";
    if (!mark->complete) return PIN_FETCHING_REASON;
    if (!safety_ask(m->parts->guard, m->marked, SAFE_FROM_FAILOVER)) return "waits for its replicas";
    return safety_snapshot_fails(m->parts->guard) ? "waits for its files, and " PIN_SNAPSHOT_FAILS
                                                  : "waits for its files";
}

struct pin_report pin_mover_report(const struct pin_mover *m) {
    bool refuses = m->failure[0] && m->change.stage == PIN_STAGE_COPY;
    struct pin_report report = {.verdict = refuses ? PIN_REFUSED : m->step.verdict,
                                .keys_sent = m->exports.keys,
                                .keys_leaving = m->leaving_keys};
    snprintf(report.reason, sizeof(report.reason), "%s",
             m->failure[0]                             ? m->failure
             : pin_exports_await_snapshot(&m->exports) ? "waits for its snapshot, AOF rewrite or full sync"
                                                       : reason_to_wait(m));
    return report;
}

void pin_mover_serve(struct pin_mover *m, struct call *call, const int64_t numbers[2]) {
    if (call->argc == 3) {
        pin_exports_reply(&m->exports, call);
    } else if (call->argc != 5 || numbers[0] >= SLOTS_COUNT) {
        resp_error(call->reply, "ERR syntax error");
    } else if (m->step.may_send && pin_survey_is_done(m->survey)) {
        must(m->survey->kind != SURVEY_CLEAN);
        pin_exports_begin(&m->exports, m->survey, call, (unsigned)numbers[0],
                          feature_level_known((uint64_t)numbers[1]));
    } else {
        m->is_asked = true;
        resp_error(call->reply, "TRYAGAIN This server has not found the keys of the pin yet");
    }
}

/* --- work --- */

static bool may_survey(const struct pin_mover *m) {
    return m->survey && !pin_survey_is_done(m->survey) &&
           (!m->survey->is_searched || m->step.hold || safety_backlog(m->parts->guard) < SAFETY_BACKLOG_MAX);
}

bool pin_mover_has_work(const struct pin_mover *m) {
    return pin_exports_have_work(&m->exports) ||
           (!m->parts->keyspace->paused && (may_survey(m) || (m->import && pin_import_has_work(m->import))));
}

void pin_mover_work(struct pin_mover *m) {
    pin_exports_work(&m->exports);
    if (m->parts->keyspace->paused) return;
    if (may_survey(m)) pin_survey_work(m->survey);
    if (m->import) pin_import_work(m->import);
}

size_t pin_mover_buffer_bytes(const struct pin_mover *m) {
    return (m->survey ? sizeof(*m->survey) + m->survey->listed.cap + m->survey->hidden.cap : 0) +
           (m->import ? pin_import_buffer_bytes(m->import) : 0) + pin_exports_bytes(&m->exports);
}

/* --- start and stop --- */

void pin_mover_init(struct pin_mover *m, const struct migration_parts *parts) {
    m->parts = parts;
    list_init(&m->closing);
    pin_exports_init(&m->exports);
}

bool pin_mover_stop(struct pin_mover *m) {
    end_survey(m);
    m->step = (struct pin_step){0};
    m->change.stage = PIN_STAGE_NONE;
    m->epoch = 0;
    m->is_draining = false;
    return list_empty(&m->closing);
}
