/* Dispatch: from a request to its reply.
 *
 *      net ── exec_batch ──► resolve names, hash keys ─► prefetch, some requests ahead
 *                              │
 *                              └─► for each request: hooks (hook.h), by rank
 *                                    ─► handler ─► epilogue of the write (unit)
 *                                    ─► statistics ─► commit gate
 *
 * A batch is what all connections sent in one turn. Its requests run in order; those of a session that is
 * blocked, paused or closing stay undone and are the owner's to keep (their bytes die with the turn). */
#ifndef TORC_EXEC_EXEC_H
#define TORC_EXEC_EXEC_H

#include "common/commands/names.h"
#include "common/conf/conf_types.h"
#include "common/metrics/info.h"
#include "server/durability/commit_gate.h"
#include "server/durability/durability.h"
#include "server/exec/hook.h"
#include "server/module/module.h"

struct exec;
struct receipt_table;
struct histogram;

struct exec_request {
    struct session *session; /* NULL: skipped (the owner dropped it) */
    const struct slice *argv;
    int argc;
    bool done; /* set by exec_batch; false: the session cannot run it now */
};

/* Options of dispatch, filled by exec_register_options (options.h). */
enum exec_protected { EXEC_PROTECTED_NO, EXEC_PROTECTED_YES, EXEC_PROTECTED_LOCAL };
struct exec_conf {
    bool latency_tracking;
    struct conf_percentiles percentiles; /* latency-tracking-info-percentiles */
    int enable_debug_command, enable_module_command, enable_protected_configs; /* enum exec_protected */
    struct command_names names;                                                /* rename-command */
    struct promises promises;
    int replicas_ack, replicas_ack_timeout_ms;
    /* After CONFIG SET of promises: why they cannot be kept, or NULL. Set at boot. */
    const char *(*promises_changed)(void *owner);
    void *promises_owner;
};

/* Both are borrowed. */
struct exec *exec_create(struct keyspace *ks, const struct exec_conf *conf);
void exec_destroy(struct exec **x);

/* Registers handlers; `module` is what their calls get as call->module. Binding a command twice is a panic.
 */
void exec_bind(struct exec *x, const struct command_binding *bindings, void *module);
/* Panics if a command that its spec calls built has no handler. At the end of boot. */
void exec_check_bound(const struct exec *x);

/* Runs `requests` in order until all are done or refused, or until that moment, in clock_cycles (UINT64_MAX:
 * no limit; at least one runs, in the third call at the latest). Returns how many it got through; those
 * behind it are untouched. */
size_t exec_batch(struct exec *x, struct exec_request *requests, size_t count, uint64_t until);

/* Runs one command for a session without a connection (tests, loaders, scripts). With CALL_REPLAYED in
 * `flags`, it meets only the hooks with `sees_replayed`. */
void exec_one(struct exec *x, struct session *s, const struct slice *argv, int argc, uint32_t flags);

/* For a command that carries another: finds it by the name that clients use, and runs the handler of
 * call->spec without hooks. */
const struct command_spec *exec_find_command(const struct exec *x, struct slice name);
void exec_run_handler(struct exec *x, struct call *call);
/* Runs a command that has passed all hooks, with epilogue and statistics. */
void exec_run(struct exec *x, struct call *call);

/* The session of the request under way, NULL between requests. Messages for it wait until its command has
 * replied. */
const struct session *exec_running_session(const struct exec *x);

/* Lets go of what exec and the keyspace hold for a session that is about to be freed (MULTI queue, watches,
 * its waiting request). */
void exec_session_gone(struct exec *x, struct session *s);
/* Makes it call a module's `session_gone` first. */
void exec_on_session_gone(struct exec *x, void (*gone)(void *owner, struct session *s), void *owner);
/* What RESET and DISCARD do to a transaction. */
void exec_session_discard(struct exec *x, struct session *s);

/* --- sessions that wait --- */

/* Answers a session that waits for a key, as a timeout does or with the error UNBLOCKED. False: it waits for
 * none. */
bool exec_unblock(struct exec *x, struct session *s, bool with_error);
/* The same with this error; `s` waits. */
void exec_refuse(struct exec *x, struct session *s, const char *error);
/* Runs a session's command again that waits for something else than a key. */
void exec_try_again(struct exec *x, struct session *s);
/* CLIENT PAUSE: commands that write, or all of them, wait until then or until exec_unpause. */
void exec_pause(struct exec *x, bool all, int64_t until_ms);
void exec_unpause(struct exec *x);
bool exec_is_paused(const struct exec *x); /* a primary's stream waits, too */
/* How long all commands have been paused; 0: they are not. */
int64_t exec_all_paused_ms(const struct exec *x);
/* The data changes by commands only: nothing expires, nothing is evicted. */
void exec_keep_still(struct exec *x, bool still);
/* A primary without a lease may have been replaced, so it expires and evicts no key, as during a pause. */
void exec_note_lease(struct exec *x, bool lacks_lease);
/* Ends a pause that is over, serves sessions whose keys changed outside of requests (expiry), answers those
 * that have timed out. Once a turn, after keyspace_set_now, and after background work. */
void exec_run_due(struct exec *x);
/* The clock was set, forwards by so much: who waits for some time, and CLIENT PAUSE, take no notice. */
void exec_clock_was_set(struct exec *x, int64_t by_ms);
/* When it will next have something to do by itself, in ms since 1970; INT64_MAX: never. */
int64_t exec_next_due_ms(const struct exec *x);

/* Answers with an error the sessions that wait for keys and for which `why` gives one; it is asked with their
 * commands as a gate is. */
void exec_refuse_waiting(struct exec *x, const char *(*why)(void *owner, const struct call *call),
                         void *owner);

/* --- requests that take long: scripts --- */

/* Enables yielding. The event loop must then call exec_resume_yielded while a request is suspended. */
void exec_allow_yield(struct exec *x);
/* Calls `run`, which may run scripts, between two requests and while none is suspended. If a script yields,
 * this returns false, and `run` goes on in later turns. */
bool exec_run_yielding(struct exec *x, void (*run)(void *arg), void *arg);
/* For a slow script: whether it may yield, and the yield itself, which returns when it is resumed. */
bool exec_may_yield(const struct exec *x);
void exec_yield(struct exec *x);
/* For the script debugger: yields until the session sends a request, whose arguments stay valid until the
 * next call. Returns false if the session will send no more, or exec_stop_listening was called. */
bool exec_listen(struct exec *x, const struct slice **argv, int *argc);
void exec_stop_listening(struct exec *x);
/* For the event loop: whether a request is suspended. exec_resume_yielded runs it until it ends or yields
 * again. Meanwhile nothing else may change data, and no snapshot may begin. */
bool exec_has_yielded(const struct exec *x);
/* The suspended request is in exec_listen, so it need not be resumed. */
bool exec_is_listening(const struct exec *x);
/* The request listens to a session that has closed. It should be resumed before other clients get BUSY. */
bool exec_listener_is_orphaned(const struct exec *x);
void exec_resume_yielded(struct exec *x);
/* Whether the suspended request is this session's. The session must then not be freed. */
bool exec_session_has_yielded(const struct exec *x, const struct session *s);

/* Commands queued by MULTI, and the memory they take. */
size_t session_multi_count(const struct session *s);
/* The selected database; in a transaction, the one that the queued SELECTs will leave selected. */
int session_multi_database(const struct session *s);
size_t session_multi_bytes(const struct session *s);
bool multi_runs_scripts(const struct session *s);
/* The queued command number `at`; its words are borrowed until the transaction is over. */
const struct command_spec *session_multi_at(const struct session *s, size_t at, const struct slice **argv,
                                            int *argc);

/* --- hooks (hook.h) --- */

/* Copies the hook. Its rank must be free. */
void exec_add_hook(struct exec *x, const struct exec_hook *hook);
/* The sessions that it holds resume. */
void exec_remove_hook(struct exec *x, enum hook_rank rank);
bool exec_hook_is_active(const struct exec *x, enum hook_rank rank);

/* For commands that do not pass through dispatch, as those of scripts: the error of the first gate, other
 * than `except`, that refuses the call, and that gate's rank. NULL if all pass it. */
const char *exec_ask_gates(const struct exec *x, struct call *call, enum hook_rank except,
                           enum hook_rank *refuser);
/* The same of one hook, which may only pass or refuse. */
const char *exec_ask_hook(const struct exec *x, struct call *call, enum hook_rank rank);
/* Why the session's user may not run this command, or NULL. The denial is logged. */
const char *exec_refused_right(const struct exec *x, struct call *call);
/* The same as a question, which logs nothing. */
bool exec_has_right(const struct exec *x, const struct call *call);

/* --- holds --- */

/* Each of these two can be a hook's `admit`. The first holds all commands that read or write data, the second
 * all writes that name a key. */
struct exec_verdict exec_hold_data_access(void *owner, struct call *call);
struct exec_verdict exec_hold_writes(void *owner, struct call *call);
/* For an `admit`: holds a write if `holds` selects one of its keys. */
typedef bool exec_key_test(void *owner, const struct database *db, struct slice key);
struct exec_verdict exec_hold_writes_to(const struct call *call, exec_key_test *holds, void *owner);
/* For an `admit`: holds what CLIENT PAUSE WRITE holds. */
struct exec_verdict exec_hold_possible_writes(struct call *call);
/* For an `admit`: holds any command that `holds` selects, and an EXEC for its commands or watched keys. */
typedef bool exec_command_test(void *owner, const struct database *db, const struct command_spec *spec,
                               const struct slice *argv, int argc);
struct exec_verdict exec_hold_commands(const struct call *call, exec_command_test *holds, void *owner);

bool exec_has_held(const struct exec *x, enum hook_rank rank); /* any session */
/* Resumes one session while its hook stays active. Does nothing if the session is not held. */
void exec_resume_held(struct session *s);
/* Makes the blocked commands ready again that were not tried because of this hook. */
void exec_retry_skipped(struct exec *x, enum hook_rank rank);
/* For transactions across shards, which wait for locks by themselves: whether another hold stops all access
 * to data, or a write to this key. */
bool exec_holds_all(struct exec *x);
bool exec_holds_key(struct exec *x, struct database *db, struct slice key);
/* For a gate: whether a hold makes the call wait if all gates pass it. It meets them again afterwards. */
bool exec_will_hold(const struct exec *x, const struct call *call);

/* --- long replies --- */

struct compactor;

/* From now on, the replies of reads that take their chunks from this pool cannot outgrow the machine. */
void exec_limit_replies(struct exec *x, struct resp_pool *pool);
/* Replies are then also judged by resident memory, and wait for room (reply_backpressure.h). It does nothing
 * in a sanitized build, whose resident memory means nothing. */
void exec_hold_long_replies(struct exec *x, struct compactor *compactor);
/* The same for scripts. `find` returns the call of the running script if that could still begin again, and
 * otherwise NULL. A command's reply that overflows for lack of room sets CALL_READS_ONLY in that call. */
void exec_limit_script_replies(struct exec *x, struct call *(*find)(void *owner), void *owner);
/* A script is about to copy a command's reply into Lua. */
void exec_before_script_copies(struct exec *x, size_t reply_bytes);
/* For a script that has been stopped for such a reply, and has replied nothing: holds or refuses it. */
void exec_take_back_script(struct exec *x, struct call *call, size_t reply_bytes);

/* --- statistics --- */
struct exec_stats {
    uint64_t commands;      /* total_commands_processed */
    uint64_t error_replies; /* total_error_replies */
};
const struct exec_stats *exec_stats(const struct exec *x);
void exec_count_error(struct exec *x,
                      const char *code); /* errors that no command replied (protocol, rejected) */
/* A call has entered the slow log. */
void exec_count_slow(struct exec *x, const struct command_spec *spec, int64_t took_us);
void exec_reset_stats(void *self);
/* Time spent in commands since the last reset. */
uint64_t exec_commands_us(const struct exec *x);
/* The part of it in write commands, also within scripts: about what replaying them would take. */
uint64_t exec_writes_us(const struct exec *x);
/* The command that used most of the current turn, for turn_max_command. Reset by exec_turn_begin. */
void exec_turn_begin(struct exec *x);
const char *exec_turn_longest(const struct exec *x, int64_t *took_us);

/* The command under way, for a crash report; NULL between commands. */
const struct call *exec_current_call(const struct exec *x);

/* The gate for replies that wait for the journal. */
void exec_use_receipts(struct exec *x, struct receipt_table *table); /* borrowed */
struct commit_gate *exec_commit_gate(struct exec *x);
/* … and for those that wait for more than that. */
struct durability *exec_durability(struct exec *x);

/* How long a command took since the last reset, in microseconds; borrowed until the next command. */
const struct histogram *exec_latency(struct exec *x, unsigned id);

/* INFO sections commandstats, errorstats, latencystats. */
void exec_register_info(void *x, struct info_registry *registry);

/* MULTI EXEC DISCARD WATCH UNWATCH, and the COMMAND family. Module: the exec. */
extern const struct command_binding multi_bindings[], command_bindings[];

/* The pins that the session's proxy has announced, as pins_print writes them. An empty or invalid text means
 * none, and exec_proxy_pins then returns NULL. */
struct pins;
void exec_set_proxy_pins(struct exec *x, const struct session *s, struct slice text);
const struct pins *exec_proxy_pins(const struct exec *x, const struct session *s);

extern const struct module exec_module; /* self: the exec */

#endif
