/* Feature levels: what a server can apply, as one number. Each command and each type of value has a level,
 * and a server can apply everything up to the level that it states. A peer that states none, such as Redis or
 * an older Torc, has the base level. A server sends a peer nothing above the peer's level.
 *
 * A release that adds a type, or a command that peers must apply, appends one level here. A level that was
 * released never changes. The word after the prefix, in lower case, names it in a command's `level` line. */
#ifndef TORC_COMMANDS_FEATURE_LEVEL_H
#define TORC_COMMANDS_FEATURE_LEVEL_H

#include <stdint.h>

enum feature_level {
    FEATURE_LEVEL_BASE,     /* strings, hashes, lists, sets, sorted sets and streams, with their commands */
    FEATURE_LEVEL_MODULES,  /* what Redis 8 has besides: JSON, search and its other types */
    FEATURE_LEVEL_EXTENDED, /* what Redis 8.10 and Valkey 9.2 have added */
    FEATURE_LEVEL_TEST,     /* the type that only tests use; it stays last, one above the last real level */
};

#define FEATURE_LEVEL_COUNT (FEATURE_LEVEL_TEST + 1)

/* The level of this program. */
#ifdef TORC_DEBUG
#define FEATURE_LEVEL_CURRENT FEATURE_LEVEL_TEST
#else
#define FEATURE_LEVEL_CURRENT (FEATURE_LEVEL_TEST - 1)
#endif

/* Whether a peer of this level lacks something that this program has. */
static inline bool feature_level_is_lower(unsigned level) {
    return FEATURE_LEVEL_CURRENT != FEATURE_LEVEL_BASE && (int)level < FEATURE_LEVEL_CURRENT;
}

/* A level that a peer has stated, as far as this program knows it. */
static inline unsigned feature_level_known(uint64_t stated) {
    return stated > FEATURE_LEVEL_CURRENT ? FEATURE_LEVEL_CURRENT : (unsigned)stated;
}

/* A replica states its own level by REPLCONF CAPA level-<n>. If a replica behind it has a lower one, it also
 * sends CAPA chain-level-<n>, and adds LEVEL <n> to each ACK. Other servers ignore all three. */
#define CAPA_LEVEL       "level-"
#define CAPA_CHAIN_LEVEL "chain-level-"

#endif
