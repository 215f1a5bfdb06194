/* Calls and errors as one Redis counts them in INFO: what the clients sent, and what they were told. The
 * servers' own counts would not do, because they include redirects, repeated attempts and the proxy's
 * requests. (The metrics count requests instead: struct command_stat.) */
#ifndef TORC_PROXY_CALL_STATS_H
#define TORC_PROXY_CALL_STATS_H

#include "common/base/slice.h"
#include "common/commands/command.h"

#define CALL_STATS_CODES_MAX 128 /* as in Redis; errors with further codes are counted together */

struct call_counts {
    uint64_t calls, rejected, failed;
};

struct error_count {
    char code[16];
    uint64_t count;
};

struct call_stats {
    uint64_t error_replies;
    unsigned code_count;
    struct error_count codes[CALL_STATS_CODES_MAX];
    struct call_counts of[]; /* by command id */
};

struct call_stats *call_stats_create(void); /* mem_free frees it */
void call_stats_reset(struct call_stats *s);
void call_stats_add(struct call_stats *sum, const struct call_stats *s);
uint64_t call_stats_total_calls(const struct call_stats *s);

/* How far a command had come when it got its error. */
enum call_stage {
    CALL_NOT_ADMITTED,
    CALL_ADMITTED, /* it is in `calls`; the error's code tells whether a server has rejected it after all */
    CALL_EXECUTED,
};
/* `message` has no leading dash. `spec` is NULL if there is no such command. */
void call_stats_count_error(struct call_stats *s, const struct command_spec *spec, enum call_stage stage,
                            struct slice message);

/* Counts the commands of a transaction by the reply to its EXEC. `spec_at` returns each in turn. */
void call_stats_count_exec(struct call_stats *s, struct slice reply, unsigned count,
                           const struct command_spec *(*spec_at)(const void *owner, unsigned index),
                           const void *owner);

#endif
