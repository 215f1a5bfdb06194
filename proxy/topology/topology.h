/* The map: the shards, their servers and the owner of each slot. The router reads it for every command.
 * The servers of a hashing pool are shards without slots.
 *
 * A published map is immutable. Only the first thread derives the next one from it (servers/map/publisher.h),
 * and each thread holds a reference to the map that it uses.
 *
 * State that outlives a map, such as SCAN cursors and the shards that a client wrote to, identifies shards
 * by number. A shard keeps its number as long as it keeps its name, whatever its addresses. A removed
 * shard leaves a gap. */
#ifndef TORC_PROXY_TOPOLOGY_H
#define TORC_PROXY_TOPOLOGY_H

#include "common/base/map.h"
#include "common/base/slice.h"
#include "common/conf/conf.h"
#include "common/record/record.h"
#include "common/sites/confinement.h"
#include "common/slots/slot_set.h"
#include "common/slots/slots.h"
#include <stdint.h>

#define TOPOLOGY_SHARDS_MAX   1024
#define TOPOLOGY_REPLICAS_MAX 8
#define TOPOLOGY_NAME_MAX     63  /* length of a configured shard name */
#define TOPOLOGY_TEXT_MAX     263 /* length of an address or other name; a host name has up to 253 bytes */
#define TOPOLOGY_PASSWORDS    2   /* requirepass and requirepass-next */
#define TOPOLOGY_NONE         UINT16_MAX /* the owner of an unassigned slot */

struct topology_server {
    char *at;        /* owned; "cache-1.example:7001", or "@mymaster" until Sentinel reports it */
    unsigned weight; /* for read-policy weighted, or on a pool's ring */
    char member[RECORD_ID_LEN + 1]; /* its id in the sentinels' record; "": the map is not from a record */
    char site[RECORD_SITE_MAX + 1]; /* from the record; "": not known */
};

struct topology_shard {
    char *name;  /* owned; NULL: a gap */
    char *group; /* owned; its name at Sentinel; NULL: its servers are configured */
    struct topology_server primary;
    struct topology_server replica[TOPOLOGY_REPLICAS_MAX];
    unsigned replica_count;
    uint64_t epoch; /* of its group in the record */
    bool has_acks;
    char run[RECORD_ID_LEN + 1]; /* the primary's run id in the record, or "" */
};

struct topology {
    unsigned holders;              /* atomic reference count; the map may change only while it is 1 */
    uint64_t epoch;                /* grows with every published map */
    uint64_t deployment;           /* the id in the sentinels' record; 0: there is none */
    struct topology_shard *shards; /* owned; indexed by shard number */
    unsigned shard_count;          /* including gaps */
    uint16_t owner[SLOTS_COUNT];   /* number of a shard, or TOPOLOGY_NONE */
    bool can_migrate;              /* it is from a record that gives every slot an owner */
    bool has_migrated;             /* the record has or had a move, so its servers are Torc in cluster mode */
    bool moves_keys;               /* a plan or a change of pins is under way */
    struct slot_set copied;        /* the slots that a move is copying, */
    uint16_t copy_target;          /* and the shard that will own them */
    struct pins pins;              /* from the record, or from `pin` lines */
    struct slot_set redirected;    /* the slots whose owner was learned from a MOVED */
    struct colocation colocation;  /* from the record */
    uint8_t set_of[SLOTS_COUNT];   /* 1 + the index of the slot's set in `colocation`; 0: it is in none */
    bool has_standby;              /* the record names a standby site */
    int64_t round_trip_us;         /* the longest between two sites of the record */
    bool has_replicas;             /* some group of the record has several members */
    bool is_pool;                  /* keys are placed by a hash ring, and no slots are assigned */
    struct map index; /* name or address -> 1 + the shard's number at the time of topology_index */

    uint64_t revoked[TOPOLOGY_PASSWORDS]; /* see proxy/servers/map/revocations.h */
    struct confinement confinement;       /* from the record */
    struct pins channel_homes;            /* from the record; see common/sites/channels.h */
    uint64_t record_version;
    uint64_t copy_id; /* of the move that is copying; 0: none is */
    struct {
        bool are_used;    /* the record has a line of common/record/queue_pins.h */
        bool may_change;  /* the servers may have other ones already */
        uint8_t in_force; /* a bit for each queue; 0 unless they are used */
    } queue_pins;
};

/* Return an empty map, or a copy that may be changed, with one reference. */
struct topology *topology_create(void);
struct topology *topology_copy(const struct topology *from);
const struct topology *topology_hold(const struct topology *t); /* returns `t` */
void topology_return(const struct topology **t);

/* True if the map is from the sentinels' record. Only a deployment runs transactions across shards. */
static inline bool topology_is_deployment(const struct topology *t) {
    return t->deployment || t->can_migrate;
}

/* Whether a proxy in this site, which may be NULL, may keep the key beyond a request. */
static inline bool topology_may_keep(const struct topology *t, const char *site, int db, struct slice key) {
    return !confinement_is_used(&t->confinement) || !confinement_excluding(&t->confinement, site, db, key);
}

static inline bool topology_in_one_set(const struct topology *t, unsigned slot, unsigned other) {
    return t->set_of[slot] && t->set_of[slot] == t->set_of[other];
}

/* Returns the first shard from this number on, or shard_count if there is none. */
static inline uint16_t topology_next(const struct topology *t, unsigned shard) {
    while (shard < t->shard_count && t->shards[shard].name == NULL)
        shard++;
    return (uint16_t)(shard < t->shard_count ? shard : t->shard_count);
}
#define TOPOLOGY_FOR(i, t)                                                                                   \
    for (uint16_t i = topology_next(t, 0); i < (t)->shard_count; i = topology_next(t, i + 1u))

static inline bool topology_has_shard(const struct topology *t, uint64_t number) {
    return number < t->shard_count && t->shards[number].name;
}
uint16_t topology_shard_named(const struct topology *t, struct slice name); /* or TOPOLOGY_NONE */
/* Returns the shard that has a primary or replica at this address, or TOPOLOGY_NONE. */
uint16_t topology_shard_at(const struct topology *t, const char *at);
unsigned topology_shards(const struct topology *t); /* the number of shards, without gaps */
/* Returns how many slots have an owner. */
unsigned topology_slots_owned(const struct topology *t);
unsigned topology_slots_of(const struct topology *t, uint16_t shard);
/* True if any shard follows Sentinel. */
bool topology_has_groups(const struct topology *t);

/* Splits "host:port", including an IPv6 address without brackets as in Redis's MOVED. `host` has
 * TOPOLOGY_TEXT_MAX + 1 bytes. Names are not resolved. */
bool topology_split_address(struct slice text, char *host, uint16_t *port);

/* --- building a map before it is published --- */

/* `address` is host:port, or @name for a group that Sentinel monitors. `slots` is like "0-5460,9000", or
 * "" for none. Duplicate names, addresses and slots are rejected. */
bool topology_add_shard(struct topology *t, struct slice name, struct slice address, struct slice slots,
                        struct conf_error *err);
/* Adds a server of a hashing pool. A map has either shards with slots or a pool. */
bool topology_add_node(struct topology *t, struct slice name, struct slice address, int64_t weight,
                       struct conf_error *err);
bool topology_add_replica(struct topology *t, struct slice shard, struct slice address, int64_t weight,
                          struct conf_error *err);

/* Adds a shard without slots for a group of the record, whose names are known to be unique. Returns
 * TOPOLOGY_NONE if the map is full. */
uint16_t topology_add_group(struct topology *t, const char *group);
/* Lets the current names and addresses be found in constant time. They must be unique. */
void topology_index(struct topology *t);

/* Copies the sets into a map that has none. */
void topology_set_colocation(struct topology *t, const struct colocation *colocation);

/* Gives each shard the number that its name has in `old`, and the members that Sentinel reported for its
 * group. */
void topology_follow(struct topology *fresh, const struct topology *old);
/* Records that the server at `at` serves the slot. A configured replica is promoted to primary of its
 * shard, and an unknown server becomes a new shard named by its address. Returns false if nothing changed. */
bool topology_move(struct topology *t, uint16_t slot, const char *at);
/* Sets one shard's members. Returns false if nothing changed. */
bool topology_set_members(struct topology *t, uint16_t shard, const char *primary,
                          const char *const *replicas, unsigned count);
/* Sets a group's members as Sentinel reported them. Returns false if nothing changed. */
bool topology_set_group(struct topology *t, const char *group, const char *primary,
                        const char *const *replicas, unsigned count);

#endif
