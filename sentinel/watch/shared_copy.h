/* What a sentinel knows of one member's copy of the shared users and options. It is reset with each new
 * connection, and otherwise belongs to sentinel/members/relay.c. */
#ifndef TORC_SENTINEL_SHARED_COPY_H
#define TORC_SENTINEL_SHARED_COPY_H

#include <stdint.h>

enum shared_copy_state {
    SHARED_COPY_UNKNOWN,     /* it has not answered, or with an error that passes */
    SHARED_COPY_KNOWN,       /* the fields of its last reply are valid */
    SHARED_COPY_UNSUPPORTED, /* it runs an older release */
    SHARED_COPY_DENIED,      /* the sentinel's user lacks rights there */
};

struct shared_copy {
    struct relay *relay; /* borrowed; set when a request is sent */
    enum shared_copy_state state;
    bool asking;      /* a GUARD SYNC is outstanding */
    bool changed;     /* the member has sent SHARED since that was sent */
    int64_t asked_us; /* 0: never */
    uint64_t asked_deployment;
    unsigned asked_level; /* the lowest feature level of the members at that time */
    unsigned misses;      /* consecutive exchanges after which the copies still differed */

    /* From its last reply. */
    uint64_t digest, newest;
    uint64_t users_digest; /* of all its users, shared or not */
    unsigned level;        /* its feature level; 0: unknown */
    bool writing, write_failed;
    bool waiting;    /* a client waits there until the value has settled */
    char option[64]; /* a shared option that has another value there; "": none */
};

#endif
