/* Limits so low that short inputs meet all encodings. */
#ifndef TORC_TESTS_FUZZ_LOW_LIMITS_H
#define TORC_TESTS_FUZZ_LOW_LIMITS_H

#include "server/value/rules.h"

static const struct value_limits low_limits = {.hash_max_listpack_entries = 6,
                                               .hash_max_listpack_value = 20,
                                               .set_max_intset_entries = 8,
                                               .set_max_listpack_entries = 6,
                                               .set_max_listpack_value = 20,
                                               .list_max_listpack_size = 6,
                                               .list_compress_depth = 1,
                                               .list_plain_min = 40,
                                               .zset_max_listpack_entries = 6,
                                               .zset_max_listpack_value = 20};

#endif
