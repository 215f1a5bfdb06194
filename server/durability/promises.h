/* Durability promises for keys that match a pattern, on top of what appendfsync guarantees for all keys:
 *
 *      promise cart:* synced           the write is on this server's disk before the reply is sent
 *      promise order:* replicas 1      the write is on that many replicas before the reply is sent
 *
 * If several patterns match a key, all their promises apply. */
#ifndef TORC_DURABILITY_PROMISES_H
#define TORC_DURABILITY_PROMISES_H

#include "common/base/map.h"
#include "common/conf/conf.h"

#define PROMISE_REPLICAS_MAX 4
/* Each kind of promise is tracked separately, as a "line" of positions (durability.h). */
enum promise_line {
    PROMISE_SYNCED,
    PROMISE_REPLICAS,
    PROMISE_LINES = PROMISE_REPLICAS + PROMISE_REPLICAS_MAX
};
static inline unsigned promise_replicas(int replicas) { /* the line for this number of replicas */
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

/* The promises, indexed for a lookup on every write. Most patterns are a prefix followed by a star. These
 * cost one hash lookup per distinct prefix length, however many there are. */
struct promise_index {
    uint8_t begins[256]; /* nonzero for each first byte that a matching key can have */
    struct map prefixes; /* prefix → lines */
    size_t *lengths;     /* owned: the distinct prefix lengths */
    int length_count;
    const struct promises *promises; /* borrowed */
    int *others;                     /* owned: indexes of the patterns that need glob matching */
    int other_count;
    uint32_t lines; /* bit set of the lines of all patterns */
};

void promise_index_build(struct promise_index *index, const struct promises *promises, uint64_t seed);
void promise_index_deinit(struct promise_index *index);
/* Returns the bit set of the lines that are promised for `key`. */
uint32_t promises_match(const struct promise_index *index, struct slice key);
static inline uint32_t promises_of(const struct promise_index *index, struct slice key) {
    if (__builtin_expect(!index->begins[key.len ? (uint8_t)key.ptr[0] : 0], 1)) return 0;
    return promises_match(index, key);
}

#endif
