/* Begins and ends trials, and runs their undo logs. Undoing opens each key as a command would, so snapshots,
 * the change feed and all counts follow it. */
#include "server/exec/trials.h"
#include "common/base/panic.h"
#include "server/exec/exec_int.h"
#include "server/exec/halt.h"
#include "server/keyspace/big_keys.h"
#include "server/keyspace/request/keys.h"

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
    t->failed = t->stopped = t->undoing = false;
    buf_clear(&t->error);
    map_init(&t->by_key, rng_next(&ks->rng));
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

static void restore_value(struct call *call, struct key_ref *ref, struct undo_step *step) {
    if (step->saved == NULL) {
        if (key_entry(ref)) key_delete(call, ref);
        return;
    }
    uint32_t access = entry_access(step->saved);
    key_store(call, ref, step->saved);
    entry_set_access(key_entry(ref), access);
    step->saved = NULL;
}

static void undo_changes(struct call *call, struct key_ref *ref, const struct undo_step *step) {
    struct value_rules rules = keyspace_value_rules(call->keyspace);
    unsigned traits = value_traits(key_entry(ref));
    key_moved(ref, value_undo_run(&step->changes, key_entry(ref), &rules));
    key_traits_changed(ref, traits);
    key_set_deadline(call, ref, step->deadline_ms);
    big_keys_changed(call->keyspace, ref->db->index, ref->name, ref->hash, key_entry(ref));
}

static void run_step(struct keyspace *ks, struct undo_step *step) {
    struct call call = {.keyspace = ks, .flags = CALL_REPLAYED};
    struct key_ref ref;
    key_open_at(ks, step->db, step->key, hash_slice(&ks->secret, step->key), &ref);
    must(step->kind == UNDO_VALUE || key_entry(&ref));
    switch (step->kind) {
    case UNDO_VALUE: restore_value(&call, &ref, step); break;
    case UNDO_CHANGES: undo_changes(&call, &ref, step); break;
    case UNDO_MOVE:
        step->source->saved = entry_rename(key_take(&call, &ref, step->source->db), step->source->key);
    }
}

/* The change feed sees only the result, because a value may be empty between two steps. */
static void undo(struct exec *x) {
    struct keyspace *ks = x->keyspace;
    bool expires = ks->expire_on_access;
    must(ks->borrowed == NULL);
    ks->trial->undoing = true;
    ks->expire_on_access = false;
    for (struct undo_step *step = ks->trial->latest; step; step = step->earlier)
        run_step(ks, step);
    unit_end(ks, NULL);
    ks->expire_on_access = expires;
    ks->dirty = x->trials.dirty_before;
    x->trials.undone++;
}

static void dispose(void *keyspace, struct entry *e) {
    key_free_detached(keyspace, e);
}

static void drop_steps(struct keyspace *ks, struct trial *t) {
    for (struct undo_step *step; (step = t->latest) != NULL; mem_free(step)) {
        t->latest = step->earlier;
        if (step->saved) key_free_detached(ks, step->saved);
        if (step->kind == UNDO_CHANGES) value_undo_deinit(&step->changes, dispose, ks);
    }
    map_deinit(&t->by_key);
}

bool exec_trial_end(struct exec *x) {
    struct keyspace *ks = x->keyspace;
    struct trial *t = ks->trial;
    must(t->moving == NULL);
    value_undo_detach_all();
    if (t->failed) undo(x);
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
