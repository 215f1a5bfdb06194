/* What decides the encoding of a new value. Each type derives its own rules from these. */
#ifndef TORC_VALUE_RULES_H
#define TORC_VALUE_RULES_H

#include "common/base/hash.h"
#include <stdint.h>

#define FILTER_ERROR_MAX     0.25 /* a higher rate is lowered to this */
#define FILTER_CAPACITY_MAX  (1 << 30)
#define FILTER_EXPANSION_MAX 32768

/* The options of Bloom and cuckoo filters. */
struct filter_defaults {
    double bf_error_rate;
    int bf_initial_size, bf_expansion_factor;
    int cf_initial_size, cf_expansion_factor, cf_bucket_size, cf_max_iterations, cf_max_expansions;
};

#define TYPE_OPTIONS_BYTES 48 /* see type_table.register_options */

/* The server's options of the same names. */
struct value_limits {
    int64_t hash_max_listpack_entries;
    uint64_t hash_max_listpack_value;
    int64_t set_max_intset_entries, set_max_listpack_entries;
    uint64_t set_max_listpack_value;
    int64_t list_max_listpack_size, list_compress_depth;
    uint64_t list_plain_min; /* set by DEBUG: an element of this length is alone in its node; 0: no limit */
    int64_t zset_max_listpack_entries;
    uint64_t zset_max_listpack_value;
    struct filter_defaults filters;
    int rdb_version_check; /* 1: a newer version is refused for its number */
};

struct value_rules {
    const struct value_limits *limits; /* borrowed */
    const struct hash_secret *secret;  /* borrowed; outlives every value made with it */
    int64_t now_ms;
    bool large; /* collections take their large encoding, whatever their size */
    bool mends; /* defects that Redis tolerates in a file are repaired instead of refused */
    struct hash_templates *hash_templates; /* borrowed, for the data thread; NULL: hashes share no names */
};

/* For tools, which read files without a server's options. */
static inline struct value_rules value_rules_for_tools(const struct hash_secret *secret, int64_t now_ms) {
    static const struct value_limits limits = {.hash_max_listpack_entries = 512,
                                               .hash_max_listpack_value = 64,
                                               .set_max_intset_entries = 512,
                                               .set_max_listpack_entries = 128,
                                               .set_max_listpack_value = 64,
                                               .list_max_listpack_size = -2,
                                               .zset_max_listpack_entries = 128,
                                               .zset_max_listpack_value = 64};
    return (struct value_rules){.limits = &limits, .secret = secret, .now_ms = now_ms, .mends = true};
}

#endif
