/* Begins and ends trials, and runs their undo logs. inverses.c writes these logs. Inverse commands run by
 * their ordinary handlers, so snapshots, the change feed and all counts follow them as they do any change. */
#include "server/exec/trials.h"
#include "common/base/panic.h"
#include "server/exec/exec_int.h"
#include "server/exec/halt.h"
#include "server/keyspace/request/keys.h"
#include "server/types/stream/stream_saved.h"

#define WANTED_PIN_MS 3600000 /* then a proposal lapses */

void exec_set_script_test(struct exec *x,
                          bool (*test)(void *owner, const struct command_spec *spec,
                                       const struct slice *argv),
                          void *owner) {
    x->trials.test = test;
    x->trials.test_owner = owner;
}

bool exec_may_use_undeclared_keys(const struct exec *x, const struct command_spec *spec,
                                  const struct slice *argv) {
    return (spec->acl & ACL_SCRIPTING) && x->trials.test && x->trials.test(x->trials.test_owner, spec, argv);
}

bool exec_wants_trial(const struct call *call) {
    const struct keyspace *ks = call->keyspace;
    return ks->conf.slotted && call->session->key_share != KEY_SHARE_UNKNOWN && ks->trial == NULL &&
           ks->borrowed == NULL && !(call->flags & CALL_REPLAYED) && !keyspace_serves_all_slots(ks);
}

void exec_trial_begin(struct exec *x) {
    struct keyspace *ks = x->keyspace;
    struct trial *t = &x->trials.current;
    must(ks->trial == NULL && ks->unit.in_exec && t->latest == NULL);
    t->failed = t->stopped = t->undoing = t->keeps_deleted = t->notes_popped = false;
    buf_clear(&t->error);
    map_init(&t->saved_whole, rng_next(&ks->rng));
    x->trials.dirty_before = ks->dirty;
    x->trials.begun++;
    ks->trial = t;
}

void exec_trial_stop(struct exec *x, const char *error) {
    struct trial *t = x->keyspace->trial;
    if (!t->failed) buf_append_str(&t->error, error);
    t->failed = t->stopped = true;
}

/* --- undoing --- */

static void restore_value(struct call *call, struct undo_step *step) {
    struct key_ref ref;
    key_open(call, 1, &ref);
    if (key_entry(&ref)) key_delete(call, &ref);
    if (step->saved == NULL) return;
    uint32_t access = entry_access(step->saved);
    key_open(call, 1, &ref);
    key_store(call, &ref, step->saved);
    entry_set_access(key_entry(&ref), access);
    step->saved = NULL;
}

static void run_inverse(struct exec *x, struct call *call) {
    uint32_t errors = call->reply->error_count;
    call->spec = command_lookup(call->argv[0].ptr, call->argv[0].len);
    call->command_flags = call->spec->flags;
    call->module = x->handlers[call->spec->id].module;
    x->handlers[call->spec->id].run(call);
    must(call->reply->error_count == errors);
    resp_writer_deinit(call->reply);
}

static void run_step(struct exec *x, struct session *s, struct undo_step *step) {
    struct call call;
    struct key_ref ref;
    s->db = step->db;
    s->db_index = step->db->number;
    exec_begin_call(x, &call, s, step->argv, step->argc);
    call.flags = CALL_IN_EXEC | CALL_REPLAYED;
    call.hashes = KEY_HASHES_NONE;
    call.spec = command_by_id(CMD_RESTORE);
    if (step->kind == UNDO_VALUE) restore_value(&call, step);
    if (step->kind == UNDO_COMMAND) run_inverse(x, &call);
    key_open(&call, 1, &ref);
    if (step->kind == UNDO_STREAM) stream_saved_restore(step->saved, stream_of(key_entry(&ref)));
    if (step->kind != UNDO_VALUE && key_entry(&ref) && entry_deadline(key_entry(&ref)) != step->deadline_ms)
        key_set_deadline(&call, &ref, step->deadline_ms);
    unit_end(x->keyspace, &call);
}

static void undo(struct exec *x, struct resp_pool *pool) {
    struct keyspace *ks = x->keyspace;
    struct trial *t = ks->trial;
    struct session s;
    bool expires = ks->expire_on_access;
    must(ks->borrowed == NULL);
    session_init(&s, 0, keyspace_database(ks, 0), pool, NULL, SESSION_INTERNAL | SESSION_NO_TOUCH);
    t->undoing = true;
    t->notes_popped = false;
    ks->expire_on_access = false;
    for (struct undo_step *step = t->latest; step; step = step->earlier)
        run_step(x, &s, step);
    ks->expire_on_access = expires;
    ks->dirty = x->trials.dirty_before;
    session_deinit(&s);
    x->trials.undone++;
}

static void drop_steps(struct keyspace *ks, struct trial *t) {
    for (struct undo_step *step; (step = t->latest) != NULL; mem_free(step)) {
        t->latest = step->earlier;
        if (step->kind == UNDO_VALUE && step->saved) key_free_detached(ks, step->saved);
        if (step->kind == UNDO_STREAM) stream_saved_free(step->saved);
    }
    map_deinit(&t->saved_whole);
}

bool exec_trial_end(struct exec *x, struct resp_pool *pool) {
    struct keyspace *ks = x->keyspace;
    struct trial *t = ks->trial;
    if (t->failed) undo(x, pool);
    ks->trial = NULL;
    drop_steps(ks, t);
    trial_run_deferred(t);
    return !t->failed;
}

/* --- what clients and operators are told --- */

struct slice exec_trial_error(const struct exec *x) {
    return buf_slice(&x->trials.current.error);
}

void exec_trial_refuse(struct exec *x, struct call *call, struct resp_mark mark) {
    const char *error = buf_cstr(&x->trials.current.error);
    bool is_final = strncmp(error, TRIAL_NOT_LOCAL, strlen(TRIAL_NOT_LOCAL)) != 0;
    resp_truncate(call->reply, mark);
    if (!is_final && exec_halt(call)) return;
    if (is_final && call->spec->id == CMD_EXEC)
        resp_errorf(call->reply, "EXECABORT Transaction discarded because of: %s",
                    error + (strncmp(error, "ERR ", 4) == 0 ? 4 : 0));
    else
        resp_error(call->reply, error);
    exec_count_error(x, call->reply->error_code);
}

void exec_note_wanted_pin(struct exec *x, const struct pin *pin) {
    x->trials.wanted_pin = *pin;
    x->trials.wanted_until_ms = x->keyspace->now_ms + WANTED_PIN_MS;
}

struct trial_stats exec_trial_stats(const struct exec *x) {
    const struct trials *t = &x->trials;
    bool is_missing =
        x->keyspace->now_ms < t->wanted_until_ms && !pins_has(&x->keyspace->pins, &t->wanted_pin);
    return (struct trial_stats){t->begun, t->undone, t->current.large_copies,
                                is_missing ? t->wanted_pin.name : ""};
}

void trials_deinit(struct trials *t) {
    buf_deinit(&t->current.error);
    buf_deinit(&t->current.deferred);
    buf_deinit(&t->current.scratch);
}
