/* What the files of exec share. */
#ifndef TORC_EXEC_EXEC_INT_H
#define TORC_EXEC_EXEC_INT_H

#include "commands/command_ids.h"
#include "common/base/clock.h"
#include "common/base/map.h"
#include "common/metrics/histogram.h"
#include "server/exec/exec.h"
#include "server/exec/hold.h"
#include "server/exec/hook_set.h"
#include "server/exec/prefetcher.h"
#include "server/exec/reply_backpressure.h"
#include "server/keyspace/request/trial.h"
#include "server/receipts/core/numbered.h"

#define GROUP 32 /* requests that are prepared together */

/* A session as the key of a map. An address would make the map's growth differ between two runs of a
 * simulation. */
#define SESSION_KEY(s)                                                                                       \
    ((struct slice){(const char *)&(uint64_t){(s)->id ? (s)->id : (uintptr_t)(s)}, sizeof(uint64_t)})

struct command_stats {
    uint64_t calls, rejected, failed;
    uint64_t cycles;
    uint64_t below_us; /* calls of less than a microsecond, to be added to `latency` when it is read */
    struct histogram latency;
    uint64_t saved_in_trial; /* the number of the latest trial that may take its counts back */
    struct slow_totals {
        uint64_t count;
        int64_t sum_us, max_us;
    } slow; /* of the calls that entered the slow log */
};

/* pause.c's. */
struct pause {
    bool active, all; /* all: commands that write nothing are held, too */
    int64_t until_ms, all_since_ms;
};

struct hook_entry {
    struct exec_hook hook; /* its rank is HOOK_NONE while the place is free */
    struct wait_queue held;
    bool skipped_blocked;  /* a blocked command was not tried again because of it */
    int64_t held_since_ms; /* when it first held a session, since its last release; 0: it has not */
};

/* hooks.c's. */
struct hooks {
    struct hook_set for_all; /* those of `unlimited` that were active at the last look */
    uint64_t session_flags;  /* those whose set in `by_flag` is not empty */
    struct hook_set by_flag[64];
    struct hook_set by_command[CMD_COUNT];
    struct hook_set unlimited; /* have an `admit` for all sessions and commands */
    struct hook_set always;    /* have no `active` */
    struct hook_set gates, holds, see_woken, see_replayed, hold_blocked;
    struct hook_set holding; /* may have held sessions or skipped commands */
    struct hook_set observers[EXEC_EVENTS];
    /* The hooks whose `active` is asked at each look. These copies fill a sixth of their entries' cache
     * lines. */
    unsigned switch_count;
    struct hook_switch {
        bool (*active)(void *owner);
        void *owner;
        enum hook_rank rank;
    } switches[HOOK_RANKS];
    struct hook_entry by_rank[HOOK_RANKS];
};

/* yield.c's. */
struct fiber;
struct yield_state {
    bool allowed;        /* the event loop calls exec_resume_yielded */
    bool suspended;      /* a request has yielded */
    struct fiber *fiber; /* owned; made with the first script */
    struct call call;    /* the request's */
    struct slice *words; /* owned: its arguments, while it is suspended */
    bool listens;        /* it waits for the next request of its session, which is: */
    const struct slice *heard;
    int heard_count;
};

/* trials.c's. */
struct trials {
    struct trial current;
    uint64_t begun, undone;
    bool awaits_turn;  /* the current one has stopped for an earlier request (order.h) */
    struct buf counts; /* statistics as they were before the current one, if its request may be repeated */
    struct pin wanted_pin;
    int64_t wanted_until_ms;
    bool (*test)(void *owner, const struct command_spec *spec, const struct slice *argv);
    void *test_owner;
    bool (*coordinate)(void *owner, struct call *call);
    void *coordinator;
};
void trials_deinit(struct trials *t);
/* Call before a counter grows. It is set back if the running request is repeated. */
void trials_save_count(struct exec *x, uint64_t *count);

/* What dispatch asks about values that are not in memory. cold_values.h registers it. */
struct value_loader {
    void (*read_ahead)(struct exec *x, const struct exec_request *r, const struct command_spec *spec);
    const char *(*load)(struct exec *x, const struct call *call);
    /* Whether it should run on trial even if it cannot be repeated, to be undone at a damaged value. */
    bool (*wants_trial)(const struct exec *x, const struct call *request);
    bool (*may_repeat)(const struct exec *x, const struct call *request);
    void (*repeat)(struct exec *x, struct call *request); /* holds one whose trial has awaited values */
};

struct exec {
    struct keyspace *keyspace;
    const struct exec_conf *conf;      /* borrowed */
    const struct command_names *names; /* the conf's; NULL while all commands are called as declared */
    struct {
        command_handler *run;
        void *module;
    } handlers[CMD_COUNT];
    uint8_t member_at[CMD_COUNT]; /* where a command names a member or field of its first key; 0: nowhere */
    bool may_script[CMD_COUNT];   /* the command runs a script, or is EXEC */
    struct command_stats stats[CMD_COUNT];
    struct exec_stats totals;
    struct slow_totals slow;
    struct map errors;     /* error code → counter (uint64_t, owned) */
    struct map proxy_pins; /* see proxy_pins.c */
    struct commit_gate gate;
    struct durability durability;
    struct pause pause;
    bool still, lacks_lease; /* exec_keep_still, exec_note_lease */
    struct yield_state yield;
    struct session no_client; /* for calls that no client has sent */
    char error[256];          /* the text of a refusal of checks.c */
    struct gone_listener {
        void (*gone)(void *owner, struct session *s);
        void *owner;
    } *gone_listeners; /* owned */
    size_t gone_count;

    /* What the active observers want, as of the last look. */
    bool observed_before;                /* EXEC_STARTS */
    uint64_t observed_cycles;            /* commands that took this long; UINT64_MAX: none */
    uint64_t request_limit, reply_limit; /* EXEC_LARGE; UINT64_MAX: none */
    uint32_t sample_in;                  /* commands until the next one that is sampled */
    struct hooks hooks;
    struct trials trials;
    struct reply_backpressure replies;
    struct map forecasts;                                /* see reply_forecast.h */
    struct call *(*find_repeatable_script)(void *owner); /* see exec_limit_script_replies; may be NULL */
    void *script_owner;
    uint64_t exec_flags;                /* of the commands that the running EXEC has begun */
    struct order *order;                /* owned */
    struct cold_requests *cold;         /* owned; NULL until the server has a disk */
    const struct value_loader *loader;  /* set with `cold` */
    const struct cold_indexes *indexes; /* borrowed; may be NULL */
    struct slices *slices;              /* owned; NULL: every command runs at once */

    struct receipt_table *receipts;       /* borrowed; set before any session is numbered */
    const struct exec_request *batch_end; /* behind the requests of the running batch */

    const struct session *running; /* whose request it is, NULL between requests */
    const struct call *current;    /* the command under way; of an EXEC, the one that it runs */
    double us_per_cycle;
    uint64_t cycles_per_us;
    uint64_t cycles;        /* when the command before this one ended */
    bool put_off;           /* the last batch ended with fetching */
    uint64_t nested_cycles; /* since the last reset, of commands that EXEC ran: its own time has them, too */
    const struct command_spec *turn_longest;
    uint64_t turn_longest_cycles;
    struct prefetcher prefetcher;
    struct buf command_replies[2]; /* of COMMAND in RESP2 and RESP3; empty until first asked for */
};

/* What every call begins with; spec, command_flags and hashes are the caller's to fill in. */
void exec_begin_call(struct exec *x, struct call *call, struct session *s, const struct slice *argv,
                     int argc);
/* For a proxy's request that has begun to wait: lets a read from `$` continue if this server fails. */
void blocking_tell_position(const struct exec_request *r);
/* Runs a blocked command again, unless a hook refuses it by now. */
void exec_run_again(struct exec *x, struct call *call);
/* Makes the session's replies wait until these keys are safe. A write counts at the present position. */
void exec_note_key(struct exec *x, struct session *s, struct slice key, uint64_t hash, bool wrote);
void exec_note_keys(struct exec *x, struct call *call, bool wrote);
void exec_note_written_any(struct exec *x, struct call *call); /* to keys that nobody named */
/* Counts a command that was answered, and tells observers. `took` is in cycles. */
void exec_count(struct exec *x, struct call *call, uint64_t took, bool failed);

/* Ends the run of a numbered session, if there is one and no script has yielded in it. */
static inline void exec_end_run(struct exec *x) {
    if (x->receipts && (x->keyspace->unit.encloses || x->receipts->writing) && !x->yield.suspended)
        numbered_end_run(x->receipts);
}

/* --- hooks.c --- */
/* Looks up which hooks are active. */
void exec_look_at_switches(struct exec *x);
void hooks_notify(const struct exec *x, enum exec_event event, const struct call *call);

static inline const struct exec_hook *hook_at(const struct exec *x, enum hook_rank rank) {
    return &x->hooks.by_rank[rank].hook;
}

static inline bool hook_is_active(const struct exec_hook *hook) {
    return hook->active == NULL || hook->active(hook->owner);
}

static inline bool hook_holds(const struct exec *x, enum hook_rank rank, const struct session *s) {
    return s->wait && s->wait->queue == &x->hooks.by_rank[rank].held;
}

/* The hooks whose `admit` may concern this command of this session. */
static inline __attribute__((always_inline)) struct hook_set
hooks_of(const struct exec *x, const struct session *s, const struct command_spec *spec) {
    const struct hooks *h = &x->hooks;
    struct hook_set hooks = hook_set_union(h->for_all, h->by_command[spec->id]);
    for (uint64_t flags = s->flags & h->session_flags; unlikely(flags != 0); flags &= flags - 1)
        hooks = hook_set_union(hooks, h->by_flag[__builtin_ctzll(flags)]);
    return hooks;
}

/* Asks those of `hooks` that are active, by rank, until one does not pass the call. *rank is then that one's.
 */
static inline __attribute__((always_inline)) struct exec_verdict
hooks_ask(const struct exec *x, struct call *call, struct hook_set hooks, enum hook_rank *rank) {
    while (!hook_set_is_empty(hooks)) {
        const struct exec_hook *hook = hook_at(x, hook_set_take(&hooks));
        if (!hook_is_active(hook)) continue;
        struct exec_verdict verdict = hook->admit(hook->owner, call);
        if (likely(verdict.action == EXEC_ACTION_PASS)) continue;
        *rank = hook->rank;
        return verdict;
    }
    return EXEC_PASS;
}

/* --- checks.c --- */
void checks_add_hooks(struct exec *x);

/* --- blocking.c --- */
/* Runs again what waits for keys that became ready. */
void blocking_serve(struct exec *x);

/* Whether a resolved call reads or writes data, perhaps by a script. Messages are none. */
static inline bool call_touches_data(const struct call *call) {
    if (call->command_flags & (COMMAND_WRITE | COMMAND_READONLY)) return true;
    return (call->command_flags & COMMAND_MAY_REPLICATE) && !(call->spec->flags & COMMAND_PUBSUB);
}

/* --- pause.c --- */
void pause_add_hook(struct exec *x);
void pause_end_if_over(struct exec *x);

/* --- yield.c --- */
void yield_init(struct yield_state *a);
void yield_deinit(struct yield_state *a);
/* Dispatches a request that may run a script. */
void yield_run(struct exec *x, struct call *call);
/* What the session of the request that listens sends. */
void yield_deliver_request(struct exec *x, const struct slice *argv, int argc);
/* What a request of a client goes through. */
void exec_dispatch(struct exec *x, struct call *call);

/* --- hold.c --- */
/* Whether this blocked call must not be tried again now. It then is when the hold ends. */
bool hold_skips_blocked(struct exec *x, const struct call *call);
void hold_session(struct exec *x, enum hook_rank rank, struct call *call);
/* Resumes the sessions of this hook, and retries the blocked commands that it skipped. */
void hold_release(struct exec *x, enum hook_rank rank);
void hold_end_if_over(struct exec *x);

/* --- long_replies.c --- */
/* After a handler whose writer is long or has overflowed. False: the request is held, and will run again. */
bool long_replies_settle(struct exec *x, struct call *call, size_t output_before);

/* --- rename.c --- */
/* Takes a line of rename-command; owner is the exec_conf. */
bool exec_rename_command(void *owner, const struct slice *words, int count, struct conf_error *err);
/* The command that a client calls by this name; NULL: none. flags are the call's. */
const struct command_spec *exec_lookup_renamed(const struct exec *x, struct slice name, uint32_t flags);
static inline const struct command_spec *exec_lookup(const struct exec *x, struct slice name,
                                                     uint32_t flags) {
    if (unlikely(x->names != NULL)) return exec_lookup_renamed(x, name, flags);
    return command_lookup(name.ptr, name.len);
}

/* What is known of a request before it runs. */
struct prepared {
    const struct command_spec *spec; /* NULL: unknown, or nothing to run */
    struct key_hashes hashes;
    unsigned keys_end; /* the prefetcher's number for the first key of the next request */
};
void exec_run_request(struct exec *x, struct exec_request *r, const struct prepared *p);

/* --- members.c --- */
void members_init(struct exec *x);
/* Prefetches what finding the members of `count` requests will touch. Gives up beyond `until`, in cycles. */
void members_prefetch(struct exec *x, const struct exec_request *requests, const struct prepared *prepared,
                      size_t count, uint64_t until);

/* --- multi.c --- */
/* Whether the command is to be queued, not run. */
static inline bool multi_queues(const struct call *call) {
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
/* Copies the command behind those queued, unless the transaction is spoilt. */
void multi_queue(struct call *call);
/* The transaction is over; forgets queue and watches. */
void multi_discard(struct keyspace *ks, struct session *s);
size_t multi_script_count(const struct session *s);
/* The flags of an EXEC, by its own and those of what is queued. */
uint64_t multi_exec_flags(const struct session *s, uint64_t exec_flags);

/* --- stats.c --- */
void stats_deinit(struct exec *x);
/* The handler has started a task, after `took` cycles. The command is counted when that ends. */
void stats_follow_task(struct exec *x, const struct call *call, uint64_t took);

/* Without cluster mode: whether the session's proxy, if any, sends both keys to one server under every map.
 */
bool exec_proxy_keeps_together(const struct exec *x, const struct session *s, int db, struct slice a,
                               struct slice b);
bool exec_proxy_has_copies(const struct exec *x, const struct session *s);
/* Tells a session that replays commands of the error that the call has just replied. */
void exec_tell_failed(const struct call *call);

#endif
