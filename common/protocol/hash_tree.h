/* The hash tree by which torc-ctl compares a replica with its primary (server/repl/verify/verify.c).
 *
 *      root ─► 128 ranges ─► 128 leaves each ─► keys
 *
 * A key's leaf follows from a hash of its database and name. Each node is the sum of the 64-bit digests of
 * the keys below it. Numbers travel little-endian. */
#ifndef TORC_COMMON_PROTOCOL_HASH_TREE_H
#define TORC_COMMON_PROTOCOL_HASH_TREE_H

#include <stdint.h>

#define HASH_TREE_FANOUT 128
#define HASH_TREE_LEAVES 16384

/* In the reply of VERIFY KEYS, this precedes each name. */
struct hash_tree_key {
    uint64_t digest;
    uint32_t db, name_len;
};

/* What belongs to the data beside the keys. Each has a digest, which VERIFY STATUS shows under this name. */
enum {
    HASH_TREE_FUNCTIONS,
    HASH_TREE_TRANSACTIONS,
    HASH_TREE_PINS,
    HASH_TREE_MOVE_MARK,
    HASH_TREE_SEARCH,
    HASH_TREE_EXTRAS
};
static inline const char *hash_tree_extra_name(int extra) {
    static const char *const names[HASH_TREE_EXTRAS] = {"functions", "transactions", "pins", "move_mark",
                                                        "search"};
    return names[extra];
}

#endif
