/* A sentinel takes a new id when a newer generation replaces its register. That id begins with a checksum of
 * the former one, so a sentinel that was removed while it was away cannot return under its new id. */
#ifndef TORC_RECORD_SUCCESSOR_H
#define TORC_RECORD_SUCCESSOR_H

#include "common/base/crc.h"
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define SUCCESSOR_PREFIX_LEN 16

struct successor_prefix {
    char text[SUCCESSOR_PREFIX_LEN + 1];
};

static inline struct successor_prefix successor_prefix_of(const char *id) {
    struct successor_prefix prefix;
    snprintf(prefix.text, sizeof(prefix.text), "%016" PRIx64, crc64(0, id, strlen(id)));
    return prefix;
}

#endif
