/* Runs the commands that a script calls (see inner.h).
 *
 * The final journal and stream positions of the script's writes are only known when its write unit ends. If
 * any durability promise is active, the written keys are therefore collected while the script runs and are
 * entered into the commit gates by exec_inner_end. */
#include "server/exec/inner.h"
#include "commands/command_ids.h"
#include "common/base/clock.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/commands/keys.h"
#include "common/connection/fieldsets.h"
#include "server/exec/exec_int.h"
#include "server/keyspace/request/unit.h"
#include "server/keyspace/request/waiting.h"

#define INHERITED_KEYS_MAX 4 /* comparing with more of them would cost more than hashing */

void exec_inner_begin(struct exec_inner *in, struct exec *x, struct call *outer, struct session *session) {
    const struct unit *unit = &x->keyspace->unit;
    *in = (struct exec_inner){.exec = x,
                              .outer = outer,
                              .session = session,
                              .unit = !unit->in_exec,
                              .journal_before = unit->journal_position,
                              .stream_before = unit->stream_position,
                              .cycles_began = x->cycles};
    session->gate_position = 0;
    if (in->unit) unit_exec_begin(x->keyspace);
    unit_hold(x->keyspace);
}

/* A script mostly uses the keys that it declared, whose hashes and slots are known. */
static void inherit_hash(struct call *call, const struct call *outer) {
    const struct key_hashes *known = &outer->hashes;
    int at = command_key_single(call->spec);
    if (at == 0 || at >= call->argc) return;
    for (unsigned i = 0; i < known->count && i < INHERITED_KEYS_MAX; i++) {
        if (!slice_eq_short(outer->argv[known->first + i * known->step], call->argv[at])) continue;
        call->hashes = (struct key_hashes){.hash = known->hash + i,
                                           .first = (uint16_t)at,
                                           .step = 1,
                                           .count = 1,
                                           .all = true,
                                           .slot = known->slot ? known->slot + i : NULL};
        return;
    }
}

void exec_inner_prepare(struct exec_inner *in, struct call *call, const struct slice *argv, int argc) {
    exec_begin_call(in->exec, call, in->session, argv, argc);
    call->flags = CALL_IN_EXEC | CALL_IN_SCRIPT | (in->outer->flags & CALL_REPLAYED);
    call->now_ms = in->outer->now_ms;
    call->hashes = KEY_HASHES_NONE;
    call->spec = exec_lookup(in->exec, argv[0], call->flags);
    if (call->spec && call->spec->sub_count && argc > 1) {
        const struct command_spec *sub = command_lookup_sub(call->spec, argv[1].ptr, argv[1].len);
        if (sub) call->spec = sub;
    }
    if (call->spec == NULL) return;
    call->command_flags = call->spec->flags;
    inherit_hash(call, in->outer);
}

/* --- written keys --- */

static bool is_promised(const struct exec *x) {
    return x->gate.promised || x->durability.active;
}

void exec_inner_wrote(struct exec_inner *in, struct slice key) {
    if (!is_promised(in->exec)) return;
    buf_append(&in->written, &key.len, sizeof(key.len));
    buf_append_slice(&in->written, key);
}

/* Collects the keys of a write command. Its position is not known yet, because the unit holds its first
 * record back until it knows whether a second one follows. */
static void collect_written_keys(struct exec_inner *in, const struct call *call) {
    struct key_refs keys;
    key_refs_init(&keys);
    if (command_keys(call->spec, call->argv, call->argc, &keys) == KEYS_OK)
        for (int i = 0; i < keys.count; i++)
            exec_inner_wrote(in, call->argv[keys.refs[i].pos]);
    if (keys.count == 0) in->wrote_any = true;
    key_refs_deinit(&keys);
}

static void note_written(struct exec_inner *in) {
    struct exec *x = in->exec;
    const char *at = in->written.ptr, *end = at + in->written.len;
    x->gate.last = x->keyspace->unit.journal_position;
    while (at != end) {
        must((size_t)(end - at) >= sizeof(size_t));
        struct slice key;
        memcpy(&key.len, at, sizeof(key.len));
        key.ptr = at + sizeof(key.len);
        at = key.ptr + key.len;
        exec_note_key(x, in->outer->session, key, hash_slice(&x->keyspace->secret, key), true);
    }
    if (in->wrote_any) exec_note_written_any(x, in->outer);
}

void exec_transfer_waits(struct session *from, struct session *to) {
    if (from->gate_position > to->gate_position) to->gate_position = from->gate_position;
    if (from->durability_wait == NULL) return;
    if (to->durability_wait == NULL) to->durability_wait = mem_zalloc(sizeof(*to->durability_wait));
    for (unsigned line = 0; line < WAIT_LINES; line++)
        if (from->durability_wait->positions[line] > to->durability_wait->positions[line])
            to->durability_wait->positions[line] = from->durability_wait->positions[line];
    mem_free(from->durability_wait);
    from->durability_wait = NULL;
}

/* --- running --- */

void exec_inner_run(struct exec_inner *in, struct call *call) {
    struct exec *x = in->exec;
    const struct call *outer = x->current;
    if (unlikely(is_promised(x)) && (call->spec->flags & COMMAND_WRITE)) collect_written_keys(in, call);
    uint64_t began = x->cycles = clock_cycles(); /* time spent in Lua is not charged to the command */
    uint64_t dirty = x->keyspace->dirty;
    exec_run(x, call);
    struct numbering *n = in->outer->session->numbering;
    if (n && n->runs_commands) numbered_note_command(n, call, x->keyspace->dirty != dirty);
    in->cycles += x->cycles - began;
    x->current = outer;
}

void exec_inner_refused(struct exec_inner *in, const struct call *call, const char *code) {
    if (call->spec) {
        trials_save_count(in->exec, &in->exec->stats[call->spec->id].rejected);
        in->exec->stats[call->spec->id].rejected++;
    }
    exec_count_error(in->exec, code);
}

void exec_inner_end(struct exec_inner *in) {
    struct exec *x = in->exec;
    const struct unit *unit = &x->keyspace->unit;
    if (in->unit) unit_exec_end(x->keyspace);
    bool wrote = unit->journal_position != in->journal_before || unit->stream_position != in->stream_before;
    if (unlikely(is_promised(x)) && wrote) note_written(in);
    if (in->session != in->outer->session) exec_transfer_waits(in->session, in->outer->session);
    if (unlikely(in->session->fieldsets != NULL)) fieldsets_destroy(&in->session->fieldsets);
    buf_deinit(&in->written);
    x->nested_cycles += in->cycles;
    x->cycles = in->cycles_began; /* the script's own duration includes its commands */
}

/* --- without a request --- */

void exec_inner_begin_own(struct exec_inner *in, struct exec *x, struct call *outer, struct session *waits) {
    exec_look_at_switches(x);
    exec_begin_call(x, outer, waits, NULL, 0);
    outer->hashes = KEY_HASHES_NONE;
    exec_inner_begin(in, x, outer, waits);
}

void exec_prepare_queued(struct exec *x, struct call *call, struct session *s,
                         const struct command_spec *spec, const struct slice *argv, int argc) {
    exec_begin_call(x, call, s, argv, argc);
    call->flags = CALL_IN_EXEC;
    call->hashes = KEY_HASHES_NONE;
    call->spec = spec;
    call->command_flags = spec->flags;
}

void exec_inner_end_own(struct exec_inner *in) {
    struct exec *x = in->exec;
    in->cycles = 0; /* no outer command counts them again */
    exec_inner_end(in);
    x->cycles = clock_cycles();
    x->keyspace->history.fixed_s = 0; /* the clients that the unit wakes do not share its stamp */
    if (waiting_ready(x->keyspace) && !x->yield.suspended) blocking_serve(x);
}

void exec_count_taken_over(struct exec *x, struct call *call, int64_t took_us, bool rejected) {
    struct command_stats *stats = &x->stats[call->spec->id];
    stats->rejected += rejected;
    if (!rejected && call->spec->id == CMD_EXEC) {
        stats->calls++;
        stats->cycles += (uint64_t)took_us * x->cycles_per_us;
        if (x->conf->latency_tracking) histogram_record(&stats->latency, (uint64_t)took_us);
        x->totals.commands++;
    }
    call->flags = CALL_BLOCKED; /* most of that time did not delay other clients */
    call->command_flags = call->spec->flags & ~(uint64_t)COMMAND_SKIP_SLOWLOG;
    call->took_ns = (uint64_t)took_us * 1000;
    hooks_notify(x, EXEC_SLOW, call);
}
