/* Trials (server/keyspace/request/trial.h) of requests that run scripts on one of several shards, or beside
 * values on disk. One trial covers a whole request: a script, an EXEC, or the execution of a transaction
 * across shards. */
#ifndef TORC_EXEC_TRIALS_H
#define TORC_EXEC_TRIALS_H

#include "server/exec/exec.h"
#include "server/keyspace/request/trial.h"

/* The first word of the error for a request that a coordinator may be able to run. */
#define TRIAL_NOT_LOCAL "NOTLOCAL "

struct trial_stats {
    uint64_t begun, undone, large_copies;
    const char *wanted_pin; /* the latest that was proposed, while it is missing; "": none */
};

/* Set at boot. `test` tells whether a command runs a script that may use keys beyond its declared ones. */
void exec_set_script_test(struct exec *x,
                          bool (*test)(void *owner, const struct command_spec *spec,
                                       const struct slice *argv),
                          void *owner);
bool exec_may_use_undeclared_keys(const struct exec *x, const struct command_spec *spec,
                                  const struct slice *argv);
/* Whether the call comes from a proxy, some keys are not here, and no trial has begun yet. */
bool exec_wants_trial(const struct call *call);

/* Both are called inside the request's write unit, between commands. The end returns false if it has undone
 * the trial, and exec_trial_error is then valid until the next one begins. */
void exec_trial_begin(struct exec *x);
bool exec_trial_end(struct exec *x);
struct slice exec_trial_error(const struct exec *x);
/* Begins one for a request whose scripts may use undeclared keys, if exec_wants_trial says so, or if it may
 * meet values on disk and `may_repeat`. Returns whether it has. */
bool exec_trial_begin_for(struct exec *x, const struct call *call, bool may_repeat);
/* Begins one only for values on disk, if the request may be repeated for them. */
bool exec_trial_begin_for_values(struct exec *x, const struct call *call);
/* Runs a request of one command on such a trial. cold_values_may_repeat must allow that. */
void exec_trial_run_for_values(struct exec *x, struct call *call, command_handler *handler);
/* From here on the request cannot be repeated for values on disk. If it awaits some, its trial stops. */
void exec_trial_forgo_repeat(struct exec *x);
/* Nor is it undone for a damaged value. An optional trial that has not failed ends, and exec_trial_end then
 * does nothing. */
void exec_trial_forgo_undo(struct exec *x);
/* The same if this command of a script or of EXEC cannot be undone. */
void exec_trial_before_command(struct exec *x, const struct call *call);
/* Replaces the call's reply since `mark` with that error, or holds a request that awaits values. */
void exec_trial_refuse(struct exec *x, struct call *call, struct resp_mark mark);

/* No further command may run. The error is dropped if the trial has failed before, because the script has
 * been reading stand-ins for the missing keys since then. */
void exec_trial_stop(struct exec *x, const char *error);
void exec_note_wanted_pin(struct exec *x, const struct pin *pin);
struct trial_stats exec_trial_stats(const struct exec *x);

/* Whether a script with undeclared keys may have to be undone and held, for the disk or an earlier request.
 */
bool exec_may_repeat_scripts(const struct exec *x);
/* Whether a trial that begins now could end with a hold of this request. */
bool exec_trial_may_hold(const struct exec *x, const struct call *request);

#endif
