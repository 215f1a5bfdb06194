/* Whether a server is ready to take over: it could become the primary now, and then survive its own restart.
 *
 * The server decides that, and reports it in INFO as takeover_ready and takeover_obstacle. Whatever stops,
 * promotes or removes a server on purpose reads it here. */
#ifndef TORC_COMMON_HEALTH_TAKEOVER_H
#define TORC_COMMON_HEALTH_TAKEOVER_H

#include "common/base/slice.h"

/* A server reports the first one that applies. */
enum takeover_obstacle {
    TAKEOVER_READY,
    TAKEOVER_DISK, /* the disk of its folder hangs */
    TAKEOVER_LOADING,
    TAKEOVER_INDEXES,
    TAKEOVER_SYNC,
    TAKEOVER_LINK,    /* it neither follows a primary nor is a confirmed one */
    TAKEOVER_FILES,   /* its files lack the latest full sync */
    TAKEOVER_MEMORY,  /* a replica's data exceeds its limit */
    TAKEOVER_UNKNOWN, /* there is no INFO, or it has the word of a later release */
};

struct takeover {
    enum takeover_obstacle obstacle;
    uint64_t progress; /* changes while a load, a sync or a build advances */
    int64_t maxmemory, maxdisk;
    char text[96]; /* follows the server's name: "is loading its data (40.00 % done)" */
};

/* `info` has the default sections. Redis and releases up to 0.4.0 are judged by their other fields, which say
 * nothing about the files. */
struct takeover takeover_read(struct slice info);
/* A replica does not know its primary's limits. If its own are as high, too much data is no obstacle: a
 * handover makes nothing worse. */
enum takeover_obstacle takeover_from(const struct takeover *replica, const struct takeover *primary);

/* Whether the server is doing the work that ends the obstacle. */
static inline bool takeover_is_under_way(enum takeover_obstacle o) {
    return o == TAKEOVER_LOADING || o == TAKEOVER_INDEXES || o == TAKEOVER_SYNC;
}
/* Whether it takes an operator to end it. */
static inline bool takeover_needs_operator(enum takeover_obstacle o) {
    return o == TAKEOVER_DISK || o == TAKEOVER_FILES || o == TAKEOVER_MEMORY;
}

/* Whether only INFO tells a sentinel of it. Heartbeats bring newer word of a load, a sync and the link. */
static inline bool takeover_is_only_in_info(enum takeover_obstacle o) {
    return o == TAKEOVER_INDEXES || takeover_needs_operator(o);
}

const char *takeover_word(enum takeover_obstacle o); /* in INFO */
const char *takeover_fix(enum takeover_obstacle o);  /* a full sentence */

#endif
