/* The commands that the proxy answers from its regional keys.
 *
 *      operation_read ─► operation_open ─► (the values are recent) ─► operation_is_local ─► operation_run
 *
 * A command that fails a step takes its usual route, and so gets its errors from a server. All steps but the
 * first need the table's lock, without a break. */
#ifndef TORC_PROXY_REGIONAL_OPERATIONS_H
#define TORC_PROXY_REGIONAL_OPERATIONS_H

#include "common/commands/across.h"
#include "proxy/regional/table.h"

#define OPERATIONS_MAX 128 /* in one transaction */

enum operation_type { OPERATION_ADD, OPERATION_GET, OPERATION_EXPIRE, OPERATION_TTL, OPERATION_LIMIT };

struct operation_target {
    struct slice name;
    enum settle_kind kind;
    struct regional_key *key;   /* these two are set by operation_open */
    struct regional_cell *cell; /* NULL with SETTLE_KEY */
    bool changes_plan;          /* of a bucket whose pending cost must be settled at its own rate */
};

struct operation {
    enum operation_type type;
    struct slice field;
    long double amount;
    bool is_float;
    int64_t unit_ms, time_ms;
    bool is_absolute, if_none, if_any, if_later; /* EXPIREAT; NX, XX, GT */
    bool is_first_ttl; /* an EXPIRE that relies on the key being new; set by operation_open */
    int target_count;
    struct operation_target targets[RATE_LIMITS_MAX];
    struct rate_limits limits;
};

/* The operation borrows the words. */
bool operation_read(struct operation *op, const struct command_words *command);
bool operation_open(struct operation *op, struct regional_table *table, struct thread *t, int db);
bool operation_is_local(const struct operation *op, const struct thread *t);
void operation_run(struct operation *op, struct regional_table *table, struct thread *t,
                   struct resp_writer *reply);

#endif
