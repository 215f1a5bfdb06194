/* The history of one key: the commands that a pipeline has sent for it, in order, and what came of each.
 * A model of Redis decides whether any choice of the commands that may have run explains the replies.
 *
 * No command runs twice or out of order in the model, and none sees a later one. So a history in which that
 * has happened has no explanation, also where writes may be lost. */
#ifndef TORC_TESTS_SIM_FAILOVER_HISTORY_H
#define TORC_TESTS_SIM_FAILOVER_HISTORY_H

#include "common/base/buf.h"

#define HISTORY_STEPS_MAX 12
#define TOKEN_ANY         (-1) /* equals every token */

/* A list, or a string, which has one item. Also a reply: null has no item, and an integer has one. */
struct items {
    unsigned count; /* may exceed the array */
    int64_t at[HISTORY_STEPS_MAX];
};

enum key_operation {
    OP_RPUSH,
    OP_RPUSHX,
    OP_LPOP,
    OP_LRANGE,
    OP_INCR,
    OP_INCRBY,
    OP_SETNX,
    OP_GETSET,
    OP_GETDEL,
    OP_GET,
    OP_DEL,
};

enum step_outcome {
    STEP_UNKNOWN, /* it has no reply yet, or an error that leaves open whether it has run */
    STEP_REFUSED, /* an error says that it has not run */
    STEP_NULL,    /* an LMOVE has moved nothing to this list */
    STEP_TIMEOUT, /* a BLPOP has timed out, and its element is not lost */
    STEP_DONE,    /* it has run, but has no reply of its own */
    STEP_REPLY,
};

struct history_step {
    enum key_operation operation;
    enum step_outcome outcome;
    bool may_be_put_back; /* the element of a BLPOP that has timed out, at some later time */
    int64_t token;        /* its argument, if it has one */
    struct items reply;
};

struct history {
    unsigned count;
    struct history_step steps[HISTORY_STEPS_MAX];
};

void items_add(struct items *items, int64_t item);
bool items_have(const struct items *items, int64_t item);

const char *key_operation_name(enum key_operation operation);
bool key_operation_takes_token(enum key_operation operation);

/* Whether the replies are possible, and with them the `stored` value unless that is NULL. If writes
 * `may_be_lost`, each reply and the value may lack any of the earlier commands. */
bool history_is_possible(const struct history *h, const struct items *stored, bool may_be_lost);
void history_print(const struct history *h, const struct items *stored, struct buf *out);

#endif
