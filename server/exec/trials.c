/* Which requests run on trial, and what their clients are told. The keyspace does the undoing. */
#include "server/exec/trials.h"
#include "server/exec/connection_halt.h"
#include "server/exec/exec_int.h"
#include "server/exec/order.h"
#include "server/keyspace/disk/disk.h"
#include "server/keyspace/request/undo.h"
#include "server/keyspace/request/unit.h"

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

/* --- a repeated request is counted once --- */

struct saved_count {
    uint64_t *count, value;
};

void trials_save_count(struct exec *x, uint64_t *count) {
    const struct trial *t = x->keyspace->trial;
    if (t && t->may_repeat)
        buf_append(&x->trials.counts, &(struct saved_count){count, *count}, sizeof(struct saved_count));
}

static void save_totals(struct exec *x) {
    trials_save_count(x, &x->totals.commands);
    trials_save_count(x, &x->totals.error_replies);
    trials_save_count(x, &x->keyspace->stats.hits);
    trials_save_count(x, &x->keyspace->stats.misses);
}

/* Its time stays counted, because that was spent. */
static void save_command_counts(struct exec *x, struct command_stats *stats) {
    if (stats->saved_in_trial == x->trials.begun) return;
    stats->saved_in_trial = x->trials.begun;
    trials_save_count(x, &stats->calls);
    trials_save_count(x, &stats->failed);
    trials_save_count(x, &stats->rejected);
}

static void restore_counts(struct buf *counts) {
    for (struct saved_count saved; counts->len; *saved.count = saved.value) {
        counts->len -= sizeof(saved);
        memcpy(&saved, counts->ptr + counts->len, sizeof(saved));
    }
}

/* --- beginning and ending --- */

void exec_trial_begin(struct exec *x) {
    undo_begin(x->keyspace, &x->trials.current);
    buf_recycle(&x->trials.counts);
    x->trials.begun++;
    x->trials.awaits_turn = false;
}

static void begin(struct exec *x, bool is_needed, bool may_repeat) {
    exec_trial_begin(x);
    x->trials.current.may_repeat = may_repeat;
    x->trials.current.is_optional = !is_needed;
    x->trials.current.stops_at_damage = true;
    if (may_repeat) save_totals(x);
}

bool exec_may_repeat_scripts(const struct exec *x) {
    return unlikely(x->keyspace->disk != NULL || !order_is_empty(x));
}

bool exec_trial_may_hold(const struct exec *x, const struct call *request) {
    return x->keyspace->trial == NULL && x->keyspace->borrowed == NULL && x->running == request->session &&
           !call_is_never_held(request) && !(request->session->flags & SESSION_INTERNAL);
}

static bool begin_for(struct exec *x, const struct call *call, bool is_needed, bool may_repeat) {
    bool meets_disk = unlikely(x->keyspace->disk != NULL) && x->loader->wants_trial(x, call);
    may_repeat &= unlikely(keyspace_has_cold_values(x->keyspace))
                      ? x->loader->may_repeat(x, call)
                      : !order_is_empty(x) && exec_trial_may_hold(x, call);
    if (!is_needed && !meets_disk && !may_repeat) return false;
    begin(x, is_needed, may_repeat);
    return true;
}

bool exec_trial_begin_for(struct exec *x, const struct call *call, bool may_repeat) {
    return begin_for(x, call, exec_wants_trial(call), may_repeat);
}

bool exec_trial_begin_for_values(struct exec *x, const struct call *call) {
    return begin_for(x, call, false, true);
}

void exec_trial_run_for_values(struct exec *x, struct call *call, command_handler *handler) {
    struct resp_mark mark = resp_mark(call->reply);
    unit_exec_begin(x->keyspace);
    begin(x, false, true);
    handler(call);
    unit_end(x->keyspace, call);
    bool stands = exec_trial_end(x);
    unit_exec_end(x->keyspace);
    if (!stands) exec_trial_refuse(x, call, mark);
}

void exec_trial_forgo_repeat(struct exec *x) {
    struct trial *t = x->keyspace->trial;
    if (likely(t == NULL)) return;
    t->may_repeat = false;
    t->stopped |= t->must_repeat;
}

void exec_trial_forgo_undo(struct exec *x) {
    struct trial *t = x->keyspace->trial;
    if (likely(t == NULL)) return;
    exec_trial_forgo_repeat(x);
    t->stops_at_damage = false;
    if (t->is_optional && !t->failed) exec_trial_end(x);
}

static bool uses_cursor(const struct call *call) {
    for (int i = 3; i < call->argc; i++)
        if (slice_is(call->argv[i], "withcursor")) return true;
    return call->spec->parent == CMD_FT_CURSOR || call->spec->id == CMD__FT_PARTIAL;
}

/* Those of other kinds are refused on a trial that is needed. */
static bool can_be_undone(const struct call *call) {
    switch (call->spec->id) {
    case CMD_SELECT: return call->flags & CALL_IN_SCRIPT;
    case CMD_MIGRATE: return false;
    case CMD_PING:
    case CMD_ECHO:
    case CMD_TIME:
    case CMD_INFO:
    case CMD_PUBLISH: return true;
    default:
        if (call->spec->acl & ACL_SEARCH) return call->spec->flags & COMMAND_READONLY && !uses_cursor(call);
        return call->spec->key_spec_count || call->spec->flags & COMMAND_READONLY;
    }
}

void exec_trial_before_command(struct exec *x, const struct call *call) {
    struct trial *t = x->keyspace->trial;
    if (t == NULL || !(t->may_repeat || t->is_optional)) return;
    if (t->may_repeat && !t->failed && call->flags & CALL_IN_SCRIPT && order_stops_script(x, call))
        t->failed = t->stopped = t->must_repeat = x->trials.awaits_turn = true;
    save_command_counts(x, &x->stats[call->spec->id]);
    if (!can_be_undone(call)) exec_trial_forgo_undo(x);
}

void exec_trial_stop(struct exec *x, const char *error) {
    trial_stop(x->keyspace->trial, error);
}

bool exec_trial_end(struct exec *x) {
    if (x->keyspace->trial == NULL) return true;
    bool stands = undo_end(x->keyspace);
    x->trials.undone += !stands;
    return stands;
}

/* --- what clients and operators are told --- */

struct slice exec_trial_error(const struct exec *x) {
    return buf_slice(&x->trials.current.error);
}

void exec_trial_refuse(struct exec *x, struct call *call, struct resp_mark mark) {
    const char *error = buf_cstr(&x->trials.current.error);
    bool is_final = strncmp(error, TRIAL_NOT_LOCAL, strlen(TRIAL_NOT_LOCAL)) != 0;
    resp_truncate(call->reply, mark);
    if (x->trials.current.must_repeat) {
        restore_counts(&x->trials.counts);
        x->stats[call->spec->id].calls--; /* this run is about to be counted */
        x->totals.commands--;
        if (x->trials.awaits_turn)
            order_hold_script(x, call);
        else
            x->loader->repeat(x, call);
        return;
    }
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
    buf_deinit(&t->counts);
    buf_deinit(&t->current.awaited);
    buf_deinit(&t->current.error);
    buf_deinit(&t->current.deferred);
    buf_deinit(&t->current.scratch);
}
