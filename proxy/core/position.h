/* How far a server's data has come (server/coordination/fresh/position.h). */
#ifndef TORC_PROXY_POSITION_H
#define TORC_PROXY_POSITION_H

#include <stdint.h>

struct position {
    uint64_t stream; /* a hash of the replication id; 0: the position is not known */
    uint64_t offset;
    uint64_t map_epoch; /* of the server's slot map, which does not travel in the replication stream */
    bool is_primary;
};

/* Whether a server at `at` has all that one at `need` had. Different streams cannot be compared. */
static inline bool position_covers(const struct position *at, const struct position *need) {
    return at->stream && at->stream == need->stream && at->offset >= need->offset &&
           at->map_epoch >= need->map_epoch;
}

#endif
