/* What the files of exec share. */
#ifndef TORC_EXEC_EXEC_INT_H
#define TORC_EXEC_EXEC_INT_H

#include "commands/command_ids.h"
#include "common/base/clock.h"
#include "common/base/map.h"
#include "common/metrics/histogram.h"
#include "server/exec/exec.h"
#include "server/exec/prefetcher.h"

#define EXEC_GATES_MAX     16
#define EXEC_OBSERVERS_MAX 16
#define GROUP              32 /* requests that are prepared together */

struct command_stats {
    uint64_t calls, rejected, failed;
    uint64_t cycles;
    uint64_t below_us; /* calls of less than a microsecond, to be added to `latency` when it is read */
    struct histogram latency;
};

/* pause.c's. */
struct pause {
    bool active, all; /* all: commands that write nothing are held, too */
    bool untried;     /* a key became ready for a session whose command would be held */
    int64_t until_ms, all_since_ms;
    struct link sessions; /* held, in the order in which they came */
};

/* yield.c's. */
struct fiber;
struct yield_state {
    bool allowed;             /* the event loop calls exec_resume_yielded */
    bool suspended;           /* a request has yielded */
    struct fiber *fiber;      /* owned; made with the first script */
    struct call call;         /* the request's */
    struct session no_client; /* the session of `call` during exec_run_yielding */
    struct slice *words;      /* owned: its arguments, while it is suspended */
    bool listens;             /* it waits for the next request of its session, which is: */
    const struct slice *heard;
    int heard_count;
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
    bool plain[CMD_COUNT];        /* dispatch has no rule of its own for the command */
    struct command_stats stats[CMD_COUNT];
    struct exec_stats totals;
    struct map errors;     /* error code → counter (uint64_t, owned) */
    struct map proxy_pins; /* see proxy_pins.c */
    struct commit_gate gate;
    struct durability durability;
    uint64_t (*script_flags)(void *owner, const struct call *call); /* NULL: there are no scripts */
    void *script_flags_owner;
    bool (*take_over)(void *owner, struct call *call);
    void *take_over_owner;

    const struct exec_rights *rights; /* borrowed; NULL: everybody may do everything */
    const struct exec_gate *gates[EXEC_GATES_MAX];
    const struct exec_observer *observers[EXEC_OBSERVERS_MAX];
    unsigned gate_count, observer_count;
    struct pause pause;
    bool still;              /* exec_keep_still */
    struct exec_hold *holds; /* a list; borrowed */
    struct yield_state yield;
    bool gates_closed; /* some gate is active: looked up once per batch and after commands that configure */
    bool holding;      /* of those: some hold is */
    uint32_t active_gates;              /* and which gates are, a bit each */
    bool observed_before;               /* some observer wants to hear before commands run */
    const struct exec_sampler *sampler; /* borrowed; NULL: none */
    uint32_t sample_in;                 /* commands until the next one that is sampled */
    uint64_t observed_cycles; /* commands that took this long are told to observers; UINT64_MAX: none is */
    const struct exec_size_observer *size_observer; /* borrowed; NULL: none */
    uint64_t request_limit, reply_limit;            /* its limits; a negative one is beyond any size */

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
};

/* What every call begins with; spec, command_flags and hashes are the caller's to fill in. */
void exec_begin_call(struct exec *x, struct call *call, struct session *s, const struct slice *argv,
                     int argc);
/* Runs a command that has passed all gates, with epilogue and statistics. */
void exec_run(struct exec *x, struct call *call);
/* Asks the gates of a resolved command first. */
void exec_pass_and_run(struct exec *x, struct call *call);
/* For the commit gate: the journal position behind what this call wrote is known only now. */
void exec_note_written(struct exec *x, struct call *call);
void exec_note_written_any(struct exec *x, struct call *call); /* to keys that nobody named */
/* Counts a command that was answered, and tells observers. `took` is in cycles. */
void exec_count(struct exec *x, struct call *call, uint64_t took, bool failed);
/* Looks up which gates and observers are active. */
void exec_look_at_switches(struct exec *x);

/* Takes the first gate out of a copy of `active_gates` that is not empty. It may have opened meanwhile. */
static inline const struct exec_gate *exec_next_gate(const struct exec *x, uint32_t *gates) {
    const struct exec_gate *gate = x->gates[__builtin_ctz(*gates)];
    *gates &= *gates - 1;
    return gate;
}

/* --- blocking.c --- */
/* Runs again what waits for keys that became ready. */
void blocking_serve(struct exec *x);

/* Whether a resolved call reads or writes data, perhaps by a script. Messages are none. */
static inline bool call_touches_data(const struct call *call) {
    if (call->command_flags & (COMMAND_WRITE | COMMAND_READONLY)) return true;
    return (call->command_flags & COMMAND_MAY_REPLICATE) && !(call->spec->flags & COMMAND_PUBSUB);
}

/* --- pause.c --- */
void pause_init(struct pause *p);
/* Must this resolved call wait? */
bool pause_holds(const struct exec *x, const struct call *call);
void pause_hold(struct exec *x, struct call *call);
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
bool hold_active(const struct exec *x);
/* Whose is it to let this resolved call wait? NULL: it runs. */
struct exec_hold *hold_of(const struct exec *x, const struct call *call);
/* Whether this blocked call must not be tried again now. It then is when the hold ends. */
bool hold_skips_blocked(struct exec *x, const struct call *call);
void hold_session(struct exec_hold *hold, struct session *s);
void hold_end_if_over(struct exec *x);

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
/* Copies the command behind those queued, unless the transaction is spoilt. */
void multi_queue(struct call *call);
/* The transaction is over; forgets queue and watches. */
void multi_discard(struct keyspace *ks, struct session *s);
/* The flags of an EXEC, by its own and those of what is queued. */
uint64_t multi_exec_flags(const struct session *s, uint64_t exec_flags);
bool multi_runs_scripts(const struct session *s);

/* --- stats.c --- */
void stats_deinit(struct exec *x);

#endif
