/* What is promised of the writes to some keys, beyond what the append-only file promises of all:
 *
 *      promise cart:* synced           on this server's disk before the reply leaves
 *      promise order:* replicas 1      on that many replicas
 *
 * Where several patterns match a key, all their promises hold. */
#ifndef TORC_EXEC_PROMISES_H
#define TORC_EXEC_PROMISES_H

#include "common/base/map.h"
#include "common/conf/conf.h"

#define PROMISE_REPLICAS_MAX 4
/* Each kind of promise is a line of positions of its own (durability.h). */
enum promise_line {
    PROMISE_SYNCED,
    PROMISE_REPLICAS,
    PROMISE_LINES = PROMISE_REPLICAS + PROMISE_REPLICAS_MAX
};
static inline unsigned promise_replicas(int replicas) { /* the line of so many */
    return (unsigned)(PROMISE_REPLICAS + replicas - 1);
}

struct promise {
    char *pattern; /* owned */
    size_t len;
    unsigned line;
};

/* The value of the option. */
struct promises {
    struct promise *list; /* owned */
    int count;
};
extern const struct conf_custom promises_type; /* [struct promises], with CONF_MULTI_ARG */

/* The same, to be asked for each write. Most patterns are a beginning and a star: those are found by their
 * length and hash, however many there are. */
struct promise_index {
    uint8_t begins[256]; /* with which first bytes a key may match anything */
    struct map prefixes; /* prefix → lines */
    size_t *lengths;     /* owned: of the prefixes, each once */
    int length_count;
    const struct promises *promises; /* borrowed */
    int *others;                     /* owned: numbers of all other patterns */
    int other_count;
    uint32_t lines; /* of all of them, a bit each */
};

void promise_index_build(struct promise_index *index, const struct promises *promises, uint64_t seed);
void promise_index_deinit(struct promise_index *index);
/* The lines, a bit each, of what is promised of this key. */
uint32_t promises_match(const struct promise_index *index, struct slice key);
static inline uint32_t promises_of(const struct promise_index *index, struct slice key) {
    if (__builtin_expect(!index->begins[key.len ? (uint8_t)key.ptr[0] : 0], 1)) return 0;
    return promises_match(index, key);
}

#endif
