/* The safeguards of a server are the options and the state that protect its data: persistence, limits,
 * eviction, acknowledgements, users and functions. They are read from INFO, so CONFIG may be disabled.
 * The sentinels and torc-ctl compare them by the same rules:
 *
 *      replica ─► its primary ─► the primary of a model shard
 *
 * A difference is a problem if the fate of a key then depends on its slot or on a failover, and otherwise a
 * notice. What one of two servers does not report is not compared. */
#ifndef TORC_COMMON_HEALTH_SAFEGUARDS_H
#define TORC_COMMON_HEALTH_SAFEGUARDS_H

#include "common/health/findings.h"
#include "common/record/record.h"

#define SAFEGUARD_TEXT_MAX 64

enum safeguard {
    /* Redis and all releases report these. */
    SAFEGUARD_APPENDONLY,
    SAFEGUARD_MAXMEMORY,
    SAFEGUARD_POLICY,
    SAFEGUARD_LIBRARY_COUNT,

    SAFEGUARD_MAXDISK, /* 0 where INFO lacks it */
    SAFEGUARD_HISTORY, /* the same */
    SAFEGUARD_LIBRARIES,
    SAFEGUARD_USERS, /* not in INFO: the caller may set it, with safeguards_set */

    /* INFO has these options only for this comparison. */
    SAFEGUARD_SAVE,
    SAFEGUARD_STOP_WRITES,
    SAFEGUARD_APPENDFSYNC,
    SAFEGUARD_NO_FSYNC_ON_REWRITE,
    SAFEGUARD_REPLICAS_ACK,
    SAFEGUARD_REPLICAS_TO_WRITE,
    SAFEGUARD_PROMISE,
    SAFEGUARD_LEASE,
    SAFEGUARD_IGNORE_MAXMEMORY,
    SAFEGUARD_FOLLOWS_EMPTY,
    SAFEGUARD_COUNT,
    SAFEGUARD_FIRST_OPTION = SAFEGUARD_SAVE,
};

struct safeguard_spec {
    const char *name;  /* of the option */
    const char *field; /* of INFO */
    bool is_digest;    /* the field has a checksum instead of the value */
};
extern const struct safeguard_spec safeguard_specs[SAFEGUARD_COUNT];

struct safeguards { /* zero-initialised, nothing is known */
    bool known[SAFEGUARD_COUNT];
    char values[SAFEGUARD_COUNT][SAFEGUARD_TEXT_MAX];
    bool snapshot_fails, rewrite_fails, append_fails;
};

/* Replaces `s` by what the text of INFO says. */
void safeguards_read(struct safeguards *s, struct slice info);
void safeguards_set(struct safeguards *s, enum safeguard which, struct slice value);

/* All pointers are borrowed. */
struct compared_server {
    const char *host;
    uint16_t port;
    const struct safeguards *safeguards;
};

struct compared_group {
    const char *name;
    bool is_reserved; /* for a single slot, whose keys may need other safeguards than the rest */
    bool is_joining;  /* it has yet to get slots, and the functions come with them */
    unsigned count;
    struct compared_server servers[RECORD_MEMBERS_MAX]; /* the primary first */
};

/* Reports a server that cannot write its snapshot or its append-only file. */
void safeguards_check_files(const char *group, const struct compared_server *s, struct findings *out);
/* Compares each replica with its primary. */
void safeguards_compare_members(const struct compared_group *g, struct findings *out);
/* Compares a shard with another one. */
void safeguards_compare_shards(const struct compared_group *g, const struct compared_group *model,
                               struct findings *out);

#endif
