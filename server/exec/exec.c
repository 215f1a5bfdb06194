/* The way of a request, from name to epilogue.
 *
 * A session without attention flags, while no gate is active, goes straight to its handler. */
#include "commands/command_ids.h"
#include "common/base/clock.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/commands/describe.h"
#include "common/commands/keys.h"
#include "server/exec/exec_int.h"
#include "server/exec/options.h"
#include "server/keyspace/database.h"
#include "server/keyspace/request/task.h"
#include "server/keyspace/request/waiting.h"
#include "server/keyspace/request/watch.h"
#include <stdio.h>

/* --- life --- */

static bool is_protected(unsigned id) {
    return id == CMD_DEBUG || id == CMD_MODULE_LOAD || id == CMD_MODULE_LOADEX || id == CMD_MODULE_UNLOAD;
}

static void find_plain_commands(struct exec *x) {
    for (unsigned id = 0; id < CMD_COUNT; id++) {
        const struct command_spec *spec = command_by_id(id);
        x->plain[id] =
            spec->sub_count == 0 && !(spec->acl & ACL_SCRIPTING) && id != CMD_EXEC && !is_protected(id);
    }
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
    pause_init(&x->pause);
    yield_init(&x->yield);
    members_init(x);
    find_plain_commands(x);
    return x;
}

void exec_destroy(struct exec **x) {
    yield_deinit(&(*x)->yield);
    stats_deinit(*x);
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

void exec_add_gate(struct exec *x, const struct exec_gate *gate) {
    must(x->gate_count < EXEC_GATES_MAX);
    x->gates[x->gate_count++] = gate;
}

void exec_add_observer(struct exec *x, const struct exec_observer *observer) {
    must(x->observer_count < EXEC_OBSERVERS_MAX);
    x->observers[x->observer_count++] = observer;
}

void exec_set_size_observer(struct exec *x, const struct exec_size_observer *observer) {
    x->size_observer = observer;
}

struct commit_gate *exec_commit_gate(struct exec *x) {
    return &x->gate;
}

struct durability *exec_durability(struct exec *x) {
    return &x->durability;
}

/* From how many cycles on an observer wants to hear of a command. */
static uint64_t wanted_cycles(const struct exec *x, const struct exec_observer *o) {
    if (o->after == NULL) return UINT64_MAX;
    int64_t us = o->slower_than_us ? o->slower_than_us(o->owner) : 0;
    if (us <= 0) return 0;
    return (uint64_t)us < UINT64_MAX / x->cycles_per_us ? (uint64_t)us * x->cycles_per_us : UINT64_MAX;
}

void exec_look_at_switches(struct exec *x) {
    x->holding = hold_active(x);
    x->active_gates = 0;
    x->observed_before = false;
    x->observed_cycles = UINT64_MAX;
    if (x->size_observer) {
        x->request_limit = (uint64_t)*x->size_observer->request_limit;
        x->reply_limit = (uint64_t)*x->size_observer->reply_limit;
    }
    for (unsigned i = 0; i < x->gate_count; i++)
        x->active_gates |= (uint32_t)x->gates[i]->active(x->gates[i]->owner) << i;
    x->gates_closed = x->pause.active || x->holding || x->active_gates;
    for (unsigned i = 0; i < x->observer_count; i++) {
        const struct exec_observer *o = x->observers[i];
        if (!o->active(o->owner)) continue;
        x->observed_before |= o->before != NULL;
        uint64_t cycles = wanted_cycles(x, o);
        if (cycles < x->observed_cycles) x->observed_cycles = cycles;
    }
}

/* --- the commit gate's bookkeeping --- */

static void note_key(struct exec *x, struct call *call, int arg, bool wrote) {
    uint64_t hash = call_hash(call, arg);
    if (x->gate.promised) {
        if (wrote) commit_gate_wrote(&x->gate, hash, x->keyspace->unit.journal_position);
        commit_gate_saw(&x->gate, call->session, hash);
    }
    if (x->durability.active)
        durability_note_key(&x->durability, call->session, call->argv[arg], hash, wrote);
}

static void note_keys(struct exec *x, struct call *call, bool wrote) {
    struct key_refs keys;
    key_refs_init(&keys);
    if (command_keys(call->spec, call->argv, call->argc, &keys) == KEYS_OK)
        for (int i = 0; i < keys.count; i++)
            note_key(x, call, keys.refs[i].pos, wrote);
    if (wrote && keys.count == 0 && (call->spec->flags & COMMAND_WRITE)) {
        if (x->gate.promised) commit_gate_wrote_all(&x->gate, x->keyspace->unit.journal_position);
        if (x->durability.active) durability_note_all(&x->durability, call->session, true);
    }
    key_refs_deinit(&keys);
}

void exec_note_written(struct exec *x, struct call *call) {
    note_keys(x, call, true);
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
    if (spec->id == CMD_SORT || spec->id == CMD_SORT_RO) return true; /* their patterns name any key */
    if (spec->first_key) return false;
    if (spec->acl & ACL_KEYSPACE || spec->id == CMD_DEBUG) return true;
    return spec->acl & ACL_DANGEROUS && !(spec->acl & ACL_ADMIN) && spec->id != CMD_INFO;
}

static void note_positions(struct exec *x, struct call *call, uint64_t journal_before,
                           uint64_t stream_before) {
    uint64_t position = x->keyspace->unit.journal_position;
    bool wrote = position != journal_before, streamed = x->keyspace->unit.stream_position != stream_before;
    if (wrote) x->gate.last = position;
    note_keys(x, call, wrote || streamed);
    bool all = sees_all(call->spec);
    if (x->gate.promised && (wrote || all)) commit_gate_saw_all(&x->gate, call->session);
    if (x->durability.active && all) durability_note_all(&x->durability, call->session, false);
}

/* --- running --- */

static void run_unbuilt(struct call *call) {
    resp_errorf(call->reply, "ERR '%s' is known to Torc but not built yet", call->spec->name);
}

static void tell_failed(const struct call *call) {
    const struct session_ops *ops = call->session->ops;
    if (ops && ops->command_failed) ops->command_failed(call);
}

static void after_error(struct exec *x, struct call *call, struct command_stats *stats) {
    stats->failed++;
    tell_failed(call);
    exec_count_error(x, call->reply->error_code);
}

void exec_set_sampler(struct exec *x, const struct exec_sampler *sampler) {
    x->sampler = sampler;
    x->sample_in = sampler->every;
}

/* Distances are uniform between 1 and twice the mean less one, so that no rhythm of a client meets them. */
static __attribute__((noinline)) void take_sample(struct exec *x, const struct call *call) {
    x->sample_in = UINT32_MAX;
    if (x->sampler == NULL) return;
    x->sample_in = (uint32_t)rng_below(&x->keyspace->rng, 2 * x->sampler->every - 1);
    x->sampler->sample(x->sampler->owner, call, x->sampler->every);
}

static void tell_before(struct exec *x, const struct call *call) {
    for (unsigned i = 0; i < x->observer_count; i++)
        if (x->observers[i]->active(x->observers[i]->owner) && x->observers[i]->before)
            x->observers[i]->before(x->observers[i]->owner, call);
}

static void tell_after(struct exec *x, struct call *call, uint64_t cycles) {
    call->took_ns = (uint64_t)((double)cycles * x->us_per_cycle * 1000);
    int64_t took_us = (int64_t)(call->took_ns / 1000);
    for (unsigned i = 0; i < x->observer_count; i++) {
        const struct exec_observer *o = x->observers[i];
        if (!o->active(o->owner) || o->after == NULL) continue;
        if (o->slower_than_us == NULL || took_us >= o->slower_than_us(o->owner))
            o->after(o->owner, call, took_us);
    }
}

static void tell_waits(struct exec *x, const struct call *call) {
    for (unsigned i = 0; i < x->observer_count; i++) {
        const struct exec_observer *o = x->observers[i];
        if (o->waits && o->active(o->owner)) o->waits(o->owner, call);
    }
}

/* What is kept from scripts may be that because it configures; what runs them is not. */
static inline bool may_configure(const struct command_spec *spec) {
    return spec->flags & (COMMAND_ADMIN | COMMAND_NOSCRIPT) && !(spec->acl & ACL_SCRIPTING);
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
}

void exec_count(struct exec *x, struct call *call, uint64_t took, bool failed) {
    count(x, call, took, failed);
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

static inline __attribute__((always_inline)) void run(struct exec *x, struct call *call) {
    unsigned id = call->spec->id;
    struct keyspace *ks = x->keyspace;
    uint32_t errors_before = call->reply->error_count;
    uint64_t counted_before = x->totals.error_replies;
    uint64_t journal_before = ks->unit.journal_position, stream_before = ks->unit.stream_position;
    size_t output_before = resp_writer_bytes(call->reply);
    command_handler *handler = x->handlers[id].run;

    if (unlikely(x->observed_before) && !(call->flags & CALL_AGAIN)) tell_before(x, call);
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
    if (unlikely(call->flags & (CALL_BLOCKED | CALL_AGAIN))) { /* counted once, when it is answered */
        took = call->session->blocked->cycles += took;
        if (call->flags & CALL_BLOCKED) {
            if (!(call->flags & CALL_AGAIN)) tell_waits(x, call);
            return;
        }
    }
    call->session->wait_position = ks->unit.journal_position;
    call->session->stream_position = ks->unit.stream_position;
    /* Errors of commands inside EXEC were counted there. */
    bool failed = call->reply->error_count != errors_before;
    if (unlikely(failed) && x->totals.error_replies != counted_before) {
        x->stats[call->spec->id].failed += call->flags & CALL_COUNTED ? 1 : 0;
        if (call->flags & CALL_COUNTED) tell_failed(call);
        failed = false;
    }
    size_t output = resp_writer_bytes(call->reply); /* less than before if some was sent while it yielded */
    call->reply_bytes = output > output_before ? output - output_before : 0;
    count(x, call, took, failed);
    if (unlikely(call->reply_bytes >= x->reply_limit || request_may_exceed(call, x->request_limit)))
        x->size_observer->large(x->size_observer->owner, call);
}

void exec_run(struct exec *x, struct call *call) {
    run(x, call);
}

/* --- refusing --- */

static void tell_refused(struct exec *x, const struct call *call) {
    for (unsigned i = 0; i < x->observer_count; i++) {
        const struct exec_observer *o = x->observers[i];
        if (o->refused && o->active(o->owner)) o->refused(o->owner, call);
    }
}

/* `redis-cli --ldb` sends its script whatever the reply to SCRIPT DEBUG YES is, so the request also counts if
 * it is refused, and so does SCRIPT DEBUG NO. The command has no spec if rename-command has removed it. */
static void note_refused_dry_run(const struct call *call) {
    if (call->argc != 3 || !slice_is(call->argv[1], "debug")) return;
    if (call->spec ? call->spec->id != CMD_SCRIPT_DEBUG : !slice_is(call->argv[0], "script")) return;
    if (slice_is(call->argv[2], "yes")) call->session->flags |= SESSION_WANTS_DRY_RUN;
    if (slice_is(call->argv[2], "no")) call->session->flags &= ~(uint32_t)SESSION_WANTS_DRY_RUN;
}

/* The error is written, counted, and spoils a transaction under way. EXEC itself reports it as the reason of
 * its abort. */
static void refuse_as(struct exec *x, struct call *call, const char *error, bool verbatim) {
    struct session *s = call->session;
    note_refused_dry_run(call);
    if (call->spec) {
        x->stats[call->spec->id].rejected++;
        x->keyspace->unit.dirty = 0;
    }
    if (call->spec && call->spec->id == CMD_EXEC) {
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
        tell_refused(x, call);
    }
    tell_failed(call);
    exec_count_error(x, call->reply->error_code);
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
    call->spec = NULL;
    refuse(x, call, buf_cstr(&text));
    buf_deinit(&text);
}

/* --- what dispatch itself checks --- */

static bool runs_while_subscribed(unsigned id) {
    switch (id) {
    case CMD_SUBSCRIBE:
    case CMD_UNSUBSCRIBE:
    case CMD_PSUBSCRIBE:
    case CMD_PUNSUBSCRIBE:
    case CMD_SSUBSCRIBE:
    case CMD_SUNSUBSCRIBE:
    case CMD_PING:
    case CMD_QUIT:
    case CMD_RESET: return true;
    default: return false;
    }
}

/* NULL, or why this command, which only some may run, is not for this session. */
static const char *protected_from(const struct exec *x, const struct call *call) {
    bool debug = call->spec->id == CMD_DEBUG;
    if (likely(!is_protected(call->spec->id)) || (call->session->flags & SESSION_INTERNAL)) return NULL;
    if (exec_protected_allows(debug ? x->conf->enable_debug_command : x->conf->enable_module_command,
                              call->session))
        return NULL;
    return debug ? "ERR DEBUG command not allowed. If the enable-debug-command option is set to \"local\", "
                   "you can run "
                   "it from a local connection, otherwise you need to set this option in the configuration "
                   "file, and "
                   "then restart the server."
                 : "ERR MODULE command not allowed. If the enable-module-command option is set to \"local\", "
                   "you can "
                   "run it from a local connection, otherwise you need to set this option in the "
                   "configuration file, "
                   "and then restart the server.";
}

/* False: a gate has refused the call. */
static inline bool pass_gates(struct exec *x, struct call *call) {
    for (uint32_t gates = x->active_gates; gates;) {
        const struct exec_gate *gate = exec_next_gate(x, &gates);
        const char *error = gate->active(gate->owner) ? gate->check(gate->owner, call) : NULL;
        if (likely(error == NULL)) continue;
        refuse_as(x, call, error, gate->verbatim);
        return false;
    }
    return true;
}

static bool queued_in_multi(const struct call *call) {
    if (!(call->session->flags & SESSION_MULTI) || (call->flags & CALL_IN_EXEC)) return false;
    switch (call->spec->id) {
    case CMD_EXEC:
    case CMD_DISCARD:
    case CMD_MULTI:
    case CMD_WATCH:
    case CMD_QUIT:
    case CMD_RESET: return false;
    default: return true;
    }
}

void exec_set_rights(struct exec *x, const struct exec_rights *rights) {
    x->rights = rights;
}

const char *exec_refused_right(const struct exec *x, const struct call *call) {
    if (likely(!(call->session->flags & SESSION_RESTRICTED)) || (call->flags & CALL_REPLAYED)) return NULL;
    return x->rights->refusal(x->rights->owner, call);
}

bool exec_has_right(const struct exec *x, const struct call *call) {
    return !(call->session->flags & SESSION_RESTRICTED) || x->rights->allows(x->rights->owner, call);
}

/* The checks of a session with attention flags, or while a gate is active. False: refused. */
static bool pass_checks(struct exec *x, struct call *call) {
    struct session *s = call->session;
    if ((s->flags & SESSION_NEEDS_AUTH) && !(call->spec->flags & COMMAND_NO_AUTH)) {
        refuse(x, call, "NOAUTH Authentication required.");
        return false;
    }
    if ((s->flags & SESSION_MULTI) && (call->spec->flags & COMMAND_NO_MULTI)) {
        refuse(x, call, "ERR Command not allowed inside a transaction");
        return false;
    }
    const char *forbidden = exec_refused_right(x, call);
    if (unlikely(forbidden != NULL)) {
        refuse(x, call, forbidden);
        return false;
    }
    if (x->gates_closed && !(call->flags & CALL_REPLAYED)) {
        if (call->spec->id == CMD_EXEC) call->command_flags = multi_exec_flags(s, call->command_flags);
        if (!pass_gates(x, call)) return false;
    }
    if ((s->flags & SESSION_SUBSCRIBED) && s->reply.proto == 2 && !runs_while_subscribed(call->spec->id)) {
        char text[256];
        snprintf(text, sizeof(text),
                 "ERR Can't execute '%s': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are "
                 "allowed in "
                 "this context",
                 call->spec->name);
        refuse(x, call, text);
        return false;
    }
    if (unlikely(x->pause.active) && pause_holds(x, call)) {
        pause_hold(x, call);
        return false;
    }
    if ((s->flags & SESSION_PEER) && call_touches_data(call)) s->flags &= ~(uint32_t)SESSION_PEER;
    struct exec_hold *hold = likely(!x->holding) || queued_in_multi(call) ? NULL : hold_of(x, call);
    if (unlikely(hold != NULL)) {
        const char *error = hold->enqueue ? hold->enqueue(hold->owner, call) : NULL;
        if (error)
            refuse_as(x, call, error, true);
        else
            hold_session(hold, s);
        return false;
    }
    return true;
}

bool exec_will_hold(const struct exec *x, const struct call *call) {
    return x->holding && !(call->flags & CALL_IN_SCRIPT) && !queued_in_multi(call) &&
           hold_of(x, call) != NULL;
}

/* A container's name becomes its subcommand. False: refused. */
static bool resolve_sub(struct exec *x, struct call *call) {
    if (call->argc < 2) return true; /* fails on its arity */
    const struct command_spec *sub = command_lookup_sub(call->spec, call->argv[1].ptr, call->argv[1].len);
    if (sub) {
        call->spec = sub;
        return true;
    }
    refuse_unknown_sub(x, call);
    return false;
}

void exec_pass_and_run(struct exec *x, struct call *call) {
    bool asks = (call->session->flags & SESSION_ATTENTION) || x->gates_closed;
    if (!asks || pass_checks(x, call)) exec_run(x, call);
}

void exec_set_script_flags(struct exec *x, uint64_t (*flags)(void *owner, const struct call *call),
                           void *owner) {
    x->script_flags = flags;
    x->script_flags_owner = owner;
}

void exec_set_takeover(struct exec *x, bool (*take)(void *owner, struct call *call), void *owner) {
    x->take_over = take;
    x->take_over_owner = owner;
}

static inline bool is_taken_over(const struct exec *x, struct call *call) {
    return unlikely(call->session->flags & SESSION_COORDINATES) && x->take_over(x->take_over_owner, call);
}

/* Whether a script writes, or needs memory, it says itself. */
static void ask_for_flags(const struct exec *x, struct call *call) {
    if (x->script_flags && command_arity_ok(call->spec, call->argc))
        call->command_flags = x->script_flags(x->script_flags_owner, call);
}

/* In import mode, the source decides which keys exist, as a primary does for its replica. */
static __attribute__((noinline)) void run_for_import(struct exec *x, struct call *call) {
    struct keyspace *ks = x->keyspace;
    bool expires = ks->expire_on_access && keyspace_imports(ks);
    if (expires) ks->expire_on_access = false;
    exec_run(x, call);
    if (expires) ks->expire_on_access = true;
}

static void dispatch(struct exec *x, struct call *call) {
    if (unlikely(call->spec == NULL)) {
        call->session->last_command = NULL;
        refuse_unknown(x, call);
        return;
    }
    bool known = call->spec->sub_count == 0 || resolve_sub(x, call);
    call->session->last_command = call->spec;
    if (unlikely(!known)) return;
    call->command_flags = call->spec->flags;
    if (unlikely(call->spec->acl & ACL_SCRIPTING)) ask_for_flags(x, call);
    if (unlikely(!command_arity_ok(call->spec, call->argc))) {
        char text[128];
        snprintf(text, sizeof(text), "ERR wrong number of arguments for '%s' command", call->spec->name);
        refuse(x, call, text);
        return;
    }
    const char *error = protected_from(x, call);
    if (unlikely(error != NULL)) {
        refuse(x, call, error);
        return;
    }
    if (unlikely((call->session->flags & SESSION_ATTENTION) || x->gates_closed)) {
        if (!pass_checks(x, call)) return;
        if (queued_in_multi(call)) {
            multi_queue(call);
            resp_simple(call->reply, "QUEUED");
            return;
        }
        if (is_taken_over(x, call)) return;
        if (unlikely(call->session->flags & SESSION_IMPORTS)) {
            run_for_import(x, call);
            return;
        }
    }
    exec_run(x, call);
}

/* CLIENT REPLY OFF and SKIP: the command runs, and what it replied is forgotten. */
static void dispatch_silenced(struct exec *x, struct call *call) {
    struct session *s = call->session;
    uint32_t skip_next = s->flags & SESSION_REPLY_SKIP_NEXT;
    if (skip_next) s->flags |= SESSION_REPLY_SKIP;
    s->flags &= ~(uint32_t)SESSION_REPLY_SKIP_NEXT;
    struct resp_mark mark = resp_mark(call->reply);
    dispatch(x, call);
    if (s->flags & SESSION_PAUSED) s->flags |= skip_next; /* it will come again */
    /* Asked afterwards: CLIENT REPLY ON ends the silence for itself, too. */
    if (s->flags & (SESSION_REPLY_OFF | SESSION_REPLY_SKIP)) resp_truncate(call->reply, mark);
    bool answers_later = (s->flags & SESSION_BLOCKED) && !s->blocked; /* see session_answered */
    if (!answers_later) s->flags &= ~(uint32_t)SESSION_REPLY_SKIP;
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

void exec_dispatch(struct exec *x, struct call *call) {
    if (likely(!(call->session->flags & (SESSION_REPLY_OFF | SESSION_REPLY_SKIP_NEXT))))
        dispatch(x, call);
    else
        dispatch_silenced(x, call);
}

static inline bool may_run_scripts(const struct session *s, const struct command_spec *spec) {
    if (unlikely(spec == NULL)) return false;
    return unlikely(spec->acl & ACL_SCRIPTING) || (unlikely(spec->id == CMD_EXEC) && multi_runs_scripts(s));
}

/* Whether only the registered gates can keep the call from its handler, as is true for nearly all. */
static inline bool is_plain(const struct exec *x, const struct call *call) {
    const struct command_spec *spec = call->spec;
    return spec && x->plain[spec->id] && !(call->session->flags & SESSION_ATTENTION) && !x->pause.active &&
           !x->holding && command_arity_ok(spec, call->argc);
}

/* What dispatch comes to for such a call. */
static inline __attribute__((always_inline)) void dispatch_plain(struct exec *x, struct call *call) {
    call->session->last_command = call->spec;
    call->command_flags = call->spec->flags;
    if (x->active_gates && (!pass_gates(x, call) || is_taken_over(x, call))) return;
    run(x, call);
}

void exec_run_request(struct exec *x, struct exec_request *r, const struct prepared *p) {
    struct session *s = r->session;
    if (unlikely(s->flags & (SESSION_BLOCKED | SESSION_PAUSED | SESSION_HELD))) {
        s->flags |= SESSION_HELD;
        return;
    }
    r->done = true;
    if (unlikely(s->flags & (SESSION_CLOSE_NOW | SESSION_CLOSE_AFTER_REPLY))) return;
    if (unlikely(x->yield.listens) && x->yield.call.session == s) {
        yield_deliver_request(x, r->argv, r->argc);
        return;
    }
    struct call call;
    exec_begin_call(x, &call, s, r->argv, r->argc);
    call.spec = p->spec;
    call.hashes = p->hashes;
    if (unlikely(s->flags & SESSION_PRIMARY)) call.flags = CALL_REPLAYED;
    x->running = s;
    if (likely(is_plain(x, &call)))
        dispatch_plain(x, &call);
    else if (unlikely(may_run_scripts(s, p->spec)))
        yield_run(x, &call);
    else
        exec_dispatch(x, &call);
    x->running = NULL;
    if (unlikely(s->flags & SESSION_PAUSED)) { /* held just now */
        s->flags |= SESSION_HELD;
        r->done = false;
    }
    if (unlikely(s->flags & SESSION_PUSHES_WAIT)) session_output_pending(s);
    if (unlikely(waiting_ready(x->keyspace)) && !x->yield.suspended) blocking_serve(x);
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
    dispatch(x, &call);
    if (waiting_ready(x->keyspace)) blocking_serve(x);
}

/* --- sessions --- */

void exec_session_discard(struct exec *x, struct session *s) {
    multi_discard(x->keyspace, s);
}

void exec_session_gone(struct exec *x, struct session *s) {
    for (unsigned i = 0; i < x->observer_count; i++)
        if (x->observers[i]->gone) x->observers[i]->gone(x->observers[i]->owner, s);
    multi_discard(x->keyspace, s);
    if (s->key_share != KEY_SHARE_UNKNOWN) exec_set_proxy_pins(x, s, SLICE(""));
    waiting_end(x->keyspace, s);
    list_remove(&s->paused);
    task_cancel_session(x->keyspace, s);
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
