/* What a blocking command waits for, as far as the proxy must know to let it wait without asking a server. */
#ifndef TORC_PROXY_BLOCKING_COMMAND_H
#define TORC_PROXY_BLOCKING_COMMAND_H

#include "common/base/slice.h"
#include "common/commands/command.h"

#define BLOCKING_TAKES_ALL UINT32_MAX

enum blocking_kind {
    BLOCKING_LIST,
    BLOCKING_ZSET,
    BLOCKING_STREAM, /* XREAD: it takes nothing away */
    BLOCKING_GROUP,  /* XREADGROUP */
};

/* Positions are indexes of the command's words; 0: it has no such word. */
struct blocking_command {
    enum blocking_kind kind;
    int first_key, key_count; /* the keys that it waits for; a stream's id is `key_count` words further */
    int key_count_at;
    bool has_destination; /* a move, whose destination follows its source */
    int group;            /* the consumer follows it */
    int claim_idle;       /* the value of CLAIM */
    uint32_t takes;       /* at most so many elements of a key */
    uint32_t needs;       /* and at least so many */
    bool is_ordinary;     /* false: a server may refuse it, or answer at once although the keys are empty */
};

struct entry_id {
    uint64_t ms, seq;
};

/* The arity must be right. The timeout is not looked at (blocked_take_timeout). */
struct blocking_command blocking_command_parse(const struct command_spec *spec, const struct slice *argv,
                                               int argc);
/* How many keys it has from `first_key` on, including a destination. */
static inline int blocking_command_all_keys(const struct blocking_command *c) {
    return c->key_count + c->has_destination;
}

/* Whether it can be served from some of its keys, while the shard of the others is lost. */
static inline bool blocking_command_may_omit_keys(const struct blocking_command *c) {
    return c->is_ordinary && c->key_count > 1;
}

/* Accepts "5" and "5-1". Anything else gives 0-0 and false. */
bool entry_id_parse(struct slice text, struct entry_id *id);

static inline bool entry_id_is_after(struct entry_id a, struct entry_id b) {
    return a.ms != b.ms ? a.ms > b.ms : a.seq > b.seq;
}

#endif
