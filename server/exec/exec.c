/* The way of a request, from name to epilogue.
 *
 * Every request goes through `dispatch`: it is resolved, admitted by its hooks, and run. There is no
 * shortcut, and every check of a resolved command is a hook. */
#include "commands/command_ids.h"
#include "common/base/clock.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/commands/across.h"
#include "common/commands/describe.h"
#include "common/commands/keys.h"
#include "common/metrics/hot_keys.h"
#include "server/exec/connection_halt.h"
#include "server/exec/exec_int.h"
#include "server/exec/linked_keys.h"
#include "server/exec/order.h"
#include "server/exec/reply_forecast.h"
#include "server/keyspace/database.h"
#include "server/keyspace/request/replies.h"
#include "server/keyspace/request/unit.h"
#include "server/keyspace/request/waiting.h"
#include "server/keyspace/request/watch.h"
#include "server/keyspace/state/inherited_watches.h"
#include <stdio.h>

/* --- life --- */

/* Readers of a key wait for its write, also if no argument has named it. */
static void note_unnamed(void *exec, struct slice key) {
    struct exec *x = exec;
    if (x->keyspace->follows) return;
    uint64_t hash = hash_slice(&x->keyspace->secret, key);
    if (x->gate.promised) commit_gate_wrote(&x->gate, hash, x->keyspace->unit.journal_position);
    if (x->durability.active) durability_note_write(&x->durability, key, hash);
}

struct exec *exec_create(struct keyspace *ks, const struct exec_conf *conf) {
    struct exec *x = mem_zalloc(sizeof(*x));
    x->keyspace = ks;
    x->conf = conf;
    x->names = command_names_changed(&conf->names) ? &conf->names : NULL;
    x->us_per_cycle = 1 / clock_cycles_per_us();
    x->cycles_per_us = (uint64_t)clock_cycles_per_us();
    x->request_limit = x->reply_limit = UINT64_MAX;
    map_init(&x->errors, rng_next(&ks->rng));
    map_init(&x->proxy_pins, 0);
    commit_gate_init(&x->gate);
    durability_init(&x->durability, ks);
    ks->unit.report_unnamed = note_unnamed;
    ks->unit.reach = linked_keys_reach;
    ks->unit.report_owner = x;
    ks->tables_freed = prefetcher_forget_tables;
    ks->tables_freed_owner = &x->prefetcher;
    yield_init(&x->yield);
    members_init(x);
    checks_add_hooks(x);
    pause_add_hook(x);
    order_start(x);
    for (unsigned id = 0; id < CMD_COUNT; id++)
        x->may_script[id] = id == CMD_EXEC || (command_by_id(id)->acl & ACL_SCRIPTING);
    return x;
}

void exec_destroy(struct exec **x) {
    yield_deinit(&(*x)->yield);
    stats_deinit(*x);
    order_stop(*x);
    (*x)->keyspace->unit.report_unnamed = NULL;
    (*x)->keyspace->unit.reach = NULL;
    (*x)->keyspace->tables_freed = NULL;
    trials_deinit(&(*x)->trials);
    reply_forecasts_clear(&(*x)->forecasts);
    mem_free((*x)->gone_listeners);
    buf_deinit(&(*x)->command_replies[0]);
    buf_deinit(&(*x)->command_replies[1]);
    map_deinit(&(*x)->proxy_pins);
    commit_gate_deinit(&(*x)->gate);
    durability_deinit(&(*x)->durability);
    mem_free_sized(*x, sizeof(**x));
    *x = NULL;
}

void exec_bind(struct exec *x, const struct command_binding *bindings, void *module) {
    for (; bindings->handler; bindings++) {
        must(bindings->id < CMD_COUNT);
        if (x->handlers[bindings->id].run) panic("'%s' is bound twice", command_by_id(bindings->id)->name);
        x->handlers[bindings->id].run = bindings->handler;
        x->handlers[bindings->id].module = module;
    }
}

void exec_check_bound(const struct exec *x) {
    for (unsigned id = 0; id < CMD_COUNT; id++) {
        const struct command_spec *spec = command_by_id(id);
        bool built = spec->todo == 0 && !command_is_container(spec);
        if (built && !x->handlers[id].run) panic("'%s' is declared as built and has no handler", spec->name);
        if (!built && x->handlers[id].run)
            panic("'%s' has a handler and is not declared as built", spec->name);
    }
}

void exec_use_receipts(struct exec *x, struct receipt_table *table) {
    x->receipts = table;
}

struct commit_gate *exec_commit_gate(struct exec *x) {
    return &x->gate;
}

struct durability *exec_durability(struct exec *x) {
    return &x->durability;
}

/* --- the commit gate's bookkeeping --- */

inline void exec_note_key(struct exec *x, struct session *s, struct slice key, uint64_t hash, bool wrote) {
    if (x->gate.promised) {
        if (wrote) commit_gate_wrote(&x->gate, hash, x->keyspace->unit.journal_position);
        commit_gate_saw(&x->gate, s, hash);
    }
    if (x->durability.active) durability_note_key(&x->durability, s, key, hash, wrote);
}

void exec_note_keys(struct exec *x, struct call *call, bool wrote) {
    int single = command_key_single(call->spec);
    if (likely(single > 0 && single < call->argc)) {
        exec_note_key(x, call->session, call->argv[single], call_hash(call, single), wrote);
        return;
    }
    struct key_refs keys;
    key_refs_init(&keys);
    if (command_keys(call->spec, call->argv, call->argc, &keys) == KEYS_OK)
        for (const struct key_position *k = keys.refs; k < keys.refs + keys.count; k++)
            exec_note_key(x, call->session, call->argv[k->pos], call_hash(call, k->pos), wrote);
    if (wrote && keys.count == 0 && (call->spec->flags & COMMAND_WRITE)) exec_note_written_any(x, call);
    key_refs_deinit(&keys);
}

void exec_note_written_any(struct exec *x, struct call *call) {
    if (x->gate.promised) {
        commit_gate_wrote_all(&x->gate, x->keyspace->unit.journal_position);
        commit_gate_saw_all(&x->gate, call->session);
    }
    if (x->durability.active) durability_note_all(&x->durability, call->session, true);
}

/* Commands that look at data without naming its keys. Those that tell of the server are answered also while
 * the disk stands still: then they are needed most. */
static bool sees_all(const struct command_spec *spec) {
    const struct command_across *across = spec->across;
    if (across->unnamed == UNNAMED_LINKED) return spec->flags & COMMAND_READONLY;
    return across->has_patterns || across->unnamed == UNNAMED_SEARCH || across->unnamed == UNNAMED_SERVER;
}

static void note_positions(struct exec *x, struct call *call, uint64_t journal_before,
                           uint64_t stream_before) {
    uint64_t position = x->keyspace->unit.journal_position;
    bool wrote = position != journal_before, streamed = x->keyspace->unit.stream_position != stream_before;
    if (wrote) x->gate.last = position;
    exec_note_keys(x, call, wrote || streamed);
    bool all = sees_all(call->spec);
    if (x->gate.promised && (wrote || all)) commit_gate_saw_all(&x->gate, call->session);
    if (x->durability.active && all) durability_note_all(&x->durability, call->session, false);
}

/* --- running --- */

static void run_unbuilt(struct call *call) {
    resp_errorf(call->reply, "ERR '%s' is known to Torc but not built yet", call->spec->name);
}

void exec_tell_failed(const struct call *call) {
    const struct session_ops *ops = call->session->ops;
    if (ops && ops->command_failed) ops->command_failed(call);
}

static void after_error(struct exec *x, struct call *call, struct command_stats *stats) {
    stats->failed++;
    exec_tell_failed(call);
    exec_count_error(x, call->reply->error_code);
}

/* Distances are uniform between 1 and twice the mean less one, so that no rhythm of a client meets them. */
static __attribute__((noinline)) void take_sample(struct exec *x, const struct call *call) {
    x->sample_in = UINT32_MAX;
    if (hook_set_is_empty(x->hooks.observers[EXEC_SAMPLED])) return;
    x->sample_in = (uint32_t)rng_below(&x->keyspace->rng, 2 * HOT_KEYS_EVERY - 1);
    hooks_notify(x, EXEC_SAMPLED, call);
}

static void tell_after(struct exec *x, struct call *call, uint64_t cycles) {
    call->took_ns = (uint64_t)((double)cycles * x->us_per_cycle * 1000);
    hooks_notify(x, EXEC_SLOW, call);
    hooks_notify(x, EXEC_FINISHED, call);
}

/* What is kept from scripts may be that because it configures; what runs them is not. */
static inline bool may_configure(const struct command_spec *spec) {
    return spec->flags & (COMMAND_ADMIN | COMMAND_NOSCRIPT) && !(spec->acl & ACL_SCRIPTING);
}

/* Judges by an upper bound of call_request_bytes. The early return also keeps the compiler from vectorising
 * the loop, whose setup costs more than the few arguments of most requests. */
static inline bool request_may_exceed(const struct call *call, uint64_t limit) {
    size_t bytes = 16;
    const struct slice *arg = call->argv, *end = arg + call->argc;
    do {
        bytes += 16 + arg->len;
        if (unlikely(bytes > limit)) return true;
    } while (++arg < end);
    return false;
}

static inline void count(struct exec *x, struct call *call, uint64_t took, bool failed) {
    struct command_stats *stats = &x->stats[call->spec->id];
    stats->calls++;
    stats->cycles += took;
    if (took > x->turn_longest_cycles) {
        x->turn_longest_cycles = took;
        x->turn_longest = call->spec;
    }
    if (x->conf->latency_tracking) {
        if (likely(took < x->cycles_per_us))
            stats->below_us++;
        else
            histogram_record(&stats->latency, (uint64_t)((double)took * x->us_per_cycle));
    }
    if (unlikely(failed)) after_error(x, call, stats);
    x->totals.commands++;
    if (unlikely(may_configure(call->spec))) exec_look_at_switches(x);
    if (unlikely(took >= x->observed_cycles)) tell_after(x, call, took);
    if (unlikely(x->sample_in-- == 0)) take_sample(x, call);
    if (unlikely(call->reply_bytes >= x->reply_limit || request_may_exceed(call, x->request_limit)))
        hooks_notify(x, EXEC_LARGE, call);
}

void exec_count(struct exec *x, struct call *call, uint64_t took, bool failed) {
    count(x, call, took, failed);
}

static inline __attribute__((always_inline)) void run(struct exec *x, struct call *call) {
    unsigned id = call->spec->id;
    struct keyspace *ks = x->keyspace;
    uint32_t errors_before = call->reply->error_count;
    uint64_t counted_before = x->totals.error_replies;
    uint64_t journal_before = ks->unit.journal_position, stream_before = ks->unit.stream_position;
    size_t output_before = resp_writer_bytes(call->reply);
    command_handler *handler = x->handlers[id].run;

    if (unlikely(x->observed_before) && !(call->flags & CALL_AGAIN)) hooks_notify(x, EXEC_STARTS, call);
    call->module = x->handlers[id].module;
    x->current = call;
    if (likely(handler != NULL))
        handler(call);
    else
        run_unbuilt(call);
    x->current = NULL;
    unit_end(ks, call);
    if (unlikely(x->gate.promised || x->durability.active) && !(call->session->flags & SESSION_PRIMARY))
        note_positions(x, call, journal_before, stream_before);

    uint64_t now = clock_cycles(), took = now - x->cycles;
    x->cycles = now;
    if (unlikely(call->reply->chunk_bytes > SHORT_REPLIES_BYTES || call->reply->discards) &&
        !long_replies_settle(x, call, output_before))
        return;
    if (unlikely(call->flags &
                 (CALL_BLOCKED | CALL_AGAIN | CALL_HAS_TASK))) { /* counted once, when it is answered */
        if (call->flags & CALL_HAS_TASK) {
            stats_follow_task(x, call, took);
            return;
        }
        took = call->session->wait->blocked->cycles += took;
        if (call->flags & CALL_BLOCKED) {
            if (!(call->flags & CALL_AGAIN)) hooks_notify(x, EXEC_BLOCKS, call);
            return;
        }
    }
    call->session->wait_position = ks->unit.journal_position;
    call->session->stream_position = ks->unit.stream_position;
    /* Errors of commands inside EXEC were counted there. */
    bool failed = call->reply->error_count != errors_before;
    if (unlikely(failed) && x->totals.error_replies != counted_before) {
        x->stats[call->spec->id].failed += call->flags & CALL_COUNTED ? 1 : 0;
        if (call->flags & CALL_COUNTED) exec_tell_failed(call);
        failed = false;
    }
    size_t output = resp_writer_bytes(call->reply); /* less than before if some was sent while it yielded */
    call->reply_bytes = output > output_before ? output - output_before : 0;
    count(x, call, took, failed);
}

void exec_run(struct exec *x, struct call *call) {
    run(x, call);
}

const struct command_spec *exec_find_command(const struct exec *x, struct slice name) {
    return exec_lookup(x, name, 0);
}

void exec_run_handler(struct exec *x, struct call *call) {
    call->module = x->handlers[call->spec->id].module;
    x->handlers[call->spec->id].run(call);
}

/* --- refusing --- */

/* `redis-cli --ldb` sends its script whatever the reply to SCRIPT DEBUG YES is, so the request also counts if
 * it is refused, and so does SCRIPT DEBUG NO. The command has no spec if rename-command has removed it. */
static void note_refused_dry_run(const struct call *call) {
    if (call->argc != 3 || !slice_is(call->argv[1], "debug")) return;
    if (call->spec ? call->spec->id != CMD_SCRIPT_DEBUG : !slice_is(call->argv[0], "script")) return;
    if (slice_is(call->argv[2], "yes")) call->session->flags |= SESSION_WANTS_DRY_RUN;
    if (slice_is(call->argv[2], "no")) call->session->flags &= ~(uint64_t)SESSION_WANTS_DRY_RUN;
}

/* The error is written, counted, and spoils a transaction under way. EXEC itself reports it as the reason of
 * its abort. */
static void refuse_as(struct exec *x, struct call *call, const char *error, bool verbatim) {
    struct session *s = call->session;
    if (exec_halt_instead_of(call, error)) return;
    struct resp_mark mark = resp_mark(call->reply);
    note_refused_dry_run(call);
    if (call->spec) {
        x->stats[call->spec->id].rejected++;
        x->keyspace->unit.dirty = 0;
    }
    if (call->spec && call->spec->id == CMD_EXEC) {
        inherited_watches_keep(x->keyspace, s);
        multi_discard(x->keyspace, s);
        bool plain = strncmp(error, "ERR ", 4) == 0; /* only other codes are worth telling */
        if (verbatim)
            resp_error(call->reply, error);
        else
            resp_errorf(call->reply, "EXECABORT Transaction discarded because of: %s",
                        error + (plain ? 4 : 0));
        call->reply_bytes = 0;
        tell_after(x, call, 0); /* who saw its MULTI sees that it is over */
    } else {
        if (s->flags & SESSION_MULTI) s->flags |= SESSION_DIRTY_EXEC;
        resp_error(call->reply, error);
    }
    hooks_notify(x, EXEC_REFUSED, call);
    exec_tell_failed(call);
    exec_count_error(x, call->reply->error_code);
    /* The hook has closed the connection in place of its error. */
    if (s->flags & SESSION_CLOSE_AFTER_REPLY && s->flags & SESSION_REPLY_OFF &&
        !(call->flags & CALL_IN_SCRIPT))
        resp_truncate(call->reply, mark);
}

static void refuse(struct exec *x, struct call *call, const char *error) {
    refuse_as(x, call, error, false);
}

static void refuse_unknown(struct exec *x, struct call *call) {
    struct buf text = {0};
    describe_unknown(&text, call->argv, call->argc);
    refuse(x, call, buf_cstr(&text));
    buf_deinit(&text);
}

static void refuse_unknown_sub(struct exec *x, struct call *call) {
    struct buf text = {0};
    describe_unknown_sub(&text, call->argv);
    refuse(x, call, buf_cstr(&text));
    buf_deinit(&text);
}

static __attribute__((noinline)) void refuse_arity(struct exec *x, struct call *call) {
    char text[128];
    snprintf(text, sizeof(text), "ERR wrong number of arguments for '%s' command", call->spec->name);
    refuse(x, call, text);
}

/* --- dispatch --- */

/* Asks these hooks, and carries out their verdict. Returns whether the handler is to run. */
static inline __attribute__((always_inline)) bool admit(struct exec *x, struct call *call,
                                                        struct hook_set hooks) {
    enum hook_rank rank = HOOK_NONE;
    if (unlikely(call_is_never_held(call))) {
        hooks = hook_set_difference(hooks, x->hooks.holds);
        if (call->flags & CALL_REPLAYED) hooks = hook_set_intersection(hooks, x->hooks.see_replayed);
    }
    struct exec_verdict verdict = hooks_ask(x, call, hooks, &rank);
    switch (verdict.action) {
    case EXEC_ACTION_PASS: return true;
    case EXEC_ACTION_REFUSE: refuse_as(x, call, verdict.error, hook_at(x, rank)->verbatim); break;
    case EXEC_ACTION_HOLD: hold_session(x, rank, call); break;
    case EXEC_ACTION_TAKE: break;
    }
    return false;
}

/* The later hooks could hold or take it, and it is too late for either. */
void exec_run_again(struct exec *x, struct call *call) {
    if (admit(x, call, hook_set_intersection(hooks_of(x, call->session, call->spec), x->hooks.see_woken)))
        exec_run(x, call);
}

/* Replaces a container by its subcommand, or refuses an unknown name and returns NULL. */
static const struct command_spec *resolve(struct exec *x, struct call *call) {
    call->session->last_command = NULL;
    if (call->spec == NULL) {
        refuse_unknown(x, call);
        return NULL;
    }
    if (call->argc < 2) return call->spec; /* fails on its arity */
    call->spec = command_lookup_sub(call->spec, call->argv[1].ptr, call->argv[1].len);
    if (call->spec == NULL) refuse_unknown_sub(x, call);
    return call->spec;
}

static inline __attribute__((always_inline)) void dispatch(struct exec *x, struct call *call) {
    struct session *s = call->session;
    const struct command_spec *spec = call->spec;
    if (unlikely(spec == NULL || spec->sub_count != 0) && (spec = resolve(x, call)) == NULL) return;
    s->last_command = spec;
    call->command_flags = spec->flags;
    if (unlikely(!command_arity_ok(spec, call->argc))) {
        refuse_arity(x, call);
        return;
    }
    struct hook_set hooks = hooks_of(x, s, spec);
    if (likely(hook_set_is_empty(hooks)) || admit(x, call, hooks)) run(x, call);
}

/* The same code, for all callers but the loop over a batch. */
static __attribute__((noinline)) void dispatch_out_of_line(struct exec *x, struct call *call) {
    dispatch(x, call);
}

/* CLIENT REPLY OFF and SKIP: the command runs, and what it replied is forgotten. */
static void dispatch_silenced(struct exec *x, struct call *call) {
    struct session *s = call->session;
    uint64_t skip_next = s->flags & SESSION_REPLY_SKIP_NEXT;
    if (skip_next) s->flags |= SESSION_REPLY_SKIP;
    s->flags &= ~(uint64_t)SESSION_REPLY_SKIP_NEXT;
    struct resp_mark mark = resp_mark(call->reply);
    dispatch_out_of_line(x, call);
    if (session_is_held(s)) s->flags |= skip_next; /* it will come again */
    /* Asked afterwards: CLIENT REPLY ON ends the silence for itself, too. */
    if (s->flags & (SESSION_REPLY_OFF | SESSION_REPLY_SKIP)) resp_truncate(call->reply, mark);
    bool answers_later = s->wait && !session_is_held(s); /* see wait_answered */
    if (!answers_later) s->flags &= ~(uint64_t)SESSION_REPLY_SKIP;
}

void exec_begin_call(struct exec *x, struct call *call, struct session *s, const struct slice *argv,
                     int argc) {
    call->argv = argv;
    call->argc = argc;
    call->flags = 0;
    call->session = s;
    call->reply = &s->reply;
    call->keyspace = x->keyspace;
    call->db = s->db;
    call->now_ms = x->keyspace->now_ms;
    call->module = NULL;
}

static inline bool is_silenced(const struct session *s) {
    return s->flags & (SESSION_REPLY_OFF | SESSION_REPLY_SKIP_NEXT);
}

void exec_dispatch(struct exec *x, struct call *call) {
    if (likely(!is_silenced(call->session)))
        dispatch_out_of_line(x, call);
    else
        dispatch_silenced(x, call);
}

static inline bool may_run_scripts(const struct exec *x, const struct session *s,
                                   const struct command_spec *spec) {
    if (unlikely(spec == NULL) || likely(!x->may_script[spec->id])) return false;
    return spec->id != CMD_EXEC || multi_runs_scripts(s);
}

/* A name lasts for the request behind it, and from MULTI to EXEC (receipts.h). */
static void advance_name(struct session *s) {
    if (s->flags & SESSION_NAMES_NEXT)
        s->flags = (s->flags & ~(uint64_t)SESSION_NAMES_NEXT) | SESSION_NAMED;
    else if (!(s->flags & SESSION_MULTI))
        s->flags &= ~(uint64_t)SESSION_NAMED;
}

/* A named request cannot restart, because it has its receipt already. */
static __attribute__((noinline)) void began_to_wait(struct exec_request *r, struct call *call) {
    struct session *s = r->session;
    if (session_is_held(s)) {
        s->flags |= SESSION_HELD | (s->flags & SESSION_NAMED ? SESSION_NAMES_NEXT : 0);
        r->done = false;
    } else if (s->wait->restartable && !(s->flags & (SESSION_NAMED | SESSION_REPLY_SKIP)) &&
               exec_halt_wait(call)) {
        wait_cancel(s->wait);
    }
}

#define SHARED_UNCHECKED_BYTES (16 * 1024) /* of a shared connection's replies in one turn */

/* Returns false if the request is skipped, or has gone to a script's debugger. */
static inline bool begin_request(struct exec *x, struct exec_request *r) {
    struct session *s = r->session;
    const uint64_t skips = SESSION_CLOSE_NOW | SESSION_CLOSE_AFTER_REPLY | SESSION_HALTED;
    if (unlikely(s->flags & (skips | SESSION_NAMES_NEXT | SESSION_NAMED | SESSION_GOT_REPLY_ROOM))) {
        bool is_skipped = s->flags & skips;
        s->flags &= ~(uint64_t)SESSION_GOT_REPLY_ROOM;
        advance_name(s);
        if (s->flags & SESSION_HALTED) exec_skip_halted(s, r->argv, r->argc);
        if (is_skipped) {
            order_leave(x, s);
            return false;
        }
    }
    if (likely(!x->yield.listens) || x->yield.call.session != s) return true;
    yield_deliver_request(x, r->argv, r->argc);
    return false;
}

static inline __attribute__((always_inline)) void run_request(struct exec *x, struct exec_request *r,
                                                              const struct prepared *p, bool is_numbered) {
    struct session *s = r->session;
    if (!begin_request(x, r) ||
        (is_numbered && !numbered_before(x->receipts, s, p->spec, x->yield.suspended)))
        return;
    struct call call;
    exec_begin_call(x, &call, s, r->argv, r->argc);
    call.spec = p->spec;
    call.hashes = p->hashes;
    if (!is_numbered && unlikely(s->flags & SESSION_PRIMARY)) call.flags = CALL_REPLAYED;
    x->running = s;
    if (unlikely(may_run_scripts(x, s, p->spec)))
        yield_run(x, &call);
    else if (unlikely(is_silenced(s)))
        dispatch_silenced(x, &call);
    else
        dispatch(x, &call);
    x->running = NULL;
    if (unlikely(s->flags & (SESSION_BLOCKED | SESSION_QUEUED))) {
        if (s->flags & SESSION_BLOCKED) began_to_wait(r, &call);
        order_after_request(x, r);
    }
    if (is_numbered && likely(!exec_session_has_yielded(x, s)))
        numbered_after(x->receipts, &call, x->yield.suspended);
    if (unlikely(s->flags & SESSION_PUSHES_WAIT)) session_output_pending(s);
    if (unlikely(waiting_ready(x->keyspace)) && !x->yield.suspended) blocking_serve(x);
}

static __attribute__((noinline)) void run_numbered(struct exec *x, struct exec_request *r,
                                                   const struct prepared *p) {
    struct session *s = r->session;
    s->numbering->number++;
    run_request(x, r, p, true);
    if (unlikely(!r->done))
        s->numbering->number--; /* it comes again */
    else if (unlikely(s->flags & SESSION_BLOCKED))
        blocking_tell_position(r);
    if (unlikely(r + 1 == x->batch_end || r[1].session != s)) exec_end_run(x);
}

void exec_run_request(struct exec *x, struct exec_request *r, const struct prepared *p) {
    struct session *s = r->session;
    if (unlikely(s->reply.chunk_bytes > SHARED_UNCHECKED_BYTES) &&
        resp_writer_bytes(&s->reply) >
            (s->flags & SESSION_MAY_HALT ? SHARED_UNCHECKED_BYTES : SHORT_REPLIES_BYTES) &&
        s->ops && s->ops->check_output_limit)
        s->ops->check_output_limit(s); /* which may hold it */
    if (unlikely(s->flags & (SESSION_BLOCKED | SESSION_HELD))) {
        s->flags |= SESSION_HELD;
        exec_end_run(x);
        if (x->cold) x->loader->read_ahead(x, r, p->spec);
        return;
    }
    r->done = true;
    if (s->flags & (SESSION_HALTS_WAITS | SESSION_NUMBERED)) {
        if (s->flags & SESSION_HALTS_WAITS &&
            (x->gate.promised || x->durability.active || x->durability.awaits_relays) &&
            x->durability.shared_request_begins)
            x->durability.shared_request_begins(s);
        if (s->flags & SESSION_NUMBERED) {
            run_numbered(x, r, p);
            return;
        }
    }
    run_request(x, r, p, false);
}

const struct session *exec_running_session(const struct exec *x) {
    return x->running;
}

void exec_one(struct exec *x, struct session *s, const struct slice *argv, int argc, uint32_t flags) {
    exec_look_at_switches(x);
    x->cycles = clock_cycles();
    struct call call;
    exec_begin_call(x, &call, s, argv, argc);
    call.flags = flags;
    call.spec = exec_lookup(x, argv[0], flags);
    call.hashes = KEY_HASHES_NONE;
    dispatch_out_of_line(x, &call);
    if (waiting_ready(x->keyspace)) blocking_serve(x);
}

/* --- sessions --- */

void exec_session_discard(struct exec *x, struct session *s) {
    multi_discard(x->keyspace, s);
}

void exec_on_session_gone(struct exec *x, void (*gone)(void *owner, struct session *s), void *owner) {
    x->gone_listeners = mem_realloc(x->gone_listeners, (x->gone_count + 1) * sizeof(*x->gone_listeners));
    x->gone_listeners[x->gone_count++] = (struct gone_listener){gone, owner};
}

void exec_session_gone(struct exec *x, struct session *s) {
    wait_cancel(s->wait);
    order_leave(x, s);
    reply_backpressure_done(&x->replies, s);
    numbered_stop(x->receipts, s);
    for (size_t i = 0; i < x->gone_count; i++)
        x->gone_listeners[i].gone(x->gone_listeners[i].owner, s);
    multi_discard(x->keyspace, s);
    if (s->key_share != KEY_SHARE_UNKNOWN) exec_set_proxy_pins(x, s, SLICE(""));
}

const struct call *exec_current_call(const struct exec *x) {
    return x->current;
}

/* --- turns --- */

void exec_turn_begin(struct exec *x) {
    x->turn_longest = NULL;
    x->turn_longest_cycles = 0;
}

const char *exec_turn_longest(const struct exec *x, int64_t *took_us) {
    *took_us = (int64_t)((double)x->turn_longest_cycles * x->us_per_cycle);
    return x->turn_longest ? x->turn_longest->name : "";
}

/* --- the module --- */

static void bind_commands(void *self, struct exec *exec) {
    exec_bind(exec, multi_bindings, self);
    exec_bind(exec, command_bindings, self);
}

/* A hold may end with time alone. */
static bool needs_ticks(void *self) {
    return !hook_set_is_empty(((const struct exec *)self)->hooks.holding);
}

const struct module exec_module = {
    .bind = bind_commands,
    .info = exec_register_info,
    .reset_stats = exec_reset_stats,
    .needs_ticks = needs_ticks,
};
