/* The record: the deployment's configuration, which sentinels agree on and push to servers and proxies. It
 * lists the sentinels, the groups with their members and primaries, and the owner of each slot. It is a
 * single text with a single version number:
 *
 *      version 12
 *      configuration 3
 *      deployment <16 hex digits>
 *      generation <counter> <random number>       absent until the register is first rebuilt
 *      sentinel <id> <host:port>
 *      sentinel-zone <id> <zone>
 *      sentinel-site <id> <site>
 *      standby <site>                             its replicas are never promoted automatically
 *      standby-sentinel <id> <host:port>          at that site; it does not vote (standby.h)
 *      round-trip <site> <site> <ms>              as the sentinels have measured it
 *      forgotten <id>                             a sentinel that must not join again
 *      group <name> epoch 5 primary <member-id> [run <run-id>] acks 1 changed 12 [coming 2]
 *      member <group> <member-id> <host:port> [away] [leaving]
 *      zone <group> <member-id> <zone>            its availability-zone (zones.h)
 *      site <group> <member-id> <site>            its option `site` (sites.h)
 *      standby-member <group> <member-id> [coming]
 *      home <group> <site> [only]                 the site of its primary, or of all its members
 *      slots <group> 0-5460,9000
 *      releasing <group> <version> 100-199
 *      move …                                     the latest slot migration (move_line.h)
 *      plan …                                     the latest plan of moves (move_plan.h)
 *      pins bull:* db2                            common/slots/pins.h
 *      pin-home <pin> <site> [only]               its slot stays on groups with that home
 *      pin-change …                               the latest change of a pin (pin_change.h)
 *      move-stamp <seconds>                       the stamp of the latest move or change of a pin
 *      colocation …                               slots that are kept on one shard (colocation.h)
 *      setting <group> <name> <value…>
 *
 * Ids are 40 hex digits, and setting values are quoted as in redis.conf. A `group` line precedes all other
 * lines about that group. Lines with an unknown first word are preserved, so that newer sentinels can add
 * their own.
 *
 * A run is one lifetime of a server process, identified by the run_id of INFO. Only the run that the
 * record names may be the primary of an epoch (record_may_lead), because a restarted process may have lost
 * writes.
 *
 * A primary acknowledges a write once record_acks() eligible replicas (record_ack_counts) have it. This
 * satisfies both the current and the pending requirement, so a pending change can be cancelled at any
 * time.
 *
 * A slot changes its owner in two steps. The first record names the new owner, and lists the slot as one that
 * the former owner is `releasing`. Once the former owner's primary acts on that version, a second record
 * drops the line. Only then does the new owner serve the slot (record_slot_map). */
#ifndef TORC_RECORD_H
#define TORC_RECORD_H

#include "common/base/buf.h"
#include "common/base/slice.h"
#include "common/record/colocation.h"
#include "common/record/generation.h"
#include "common/record/move_line.h"
#include "common/record/move_plan.h"
#include "common/record/pin_change.h"
#include "common/slots/slot_map.h"
#include <stdint.h>

#define RECORD_ID_LEN            40
#define RECORD_DEPLOYMENT_LEN    16
#define RECORD_NAME_MAX          SLOT_MAP_NAME_MAX
#define RECORD_HOST_MAX          SLOT_MAP_HOST_MAX
#define RECORD_ZONE_MAX          63
#define RECORD_SITE_MAX          RECORD_ZONE_MAX
#define RECORD_SITES_MAX         16
#define RECORD_ROUND_TRIPS_MAX   (RECORD_SITES_MAX * (RECORD_SITES_MAX - 1) / 2)
#define RECORD_ROUND_TRIP_MS_MAX 2000
#define RECORD_SENTINELS_MAX     15
#define RECORD_FORGOTTEN_MAX     8
#define RECORD_GROUPS_MAX        8192
#define RECORD_MEMBERS_MAX       64 /* per group */
/* The run of a rebuilt group's primary. No process has it, so the group has to fail over before it serves. */
#define RECORD_NO_RUN "0000000000000000000000000000000000000000"

/* Settings that the sentinels maintain themselves. */
#define RECORD_PROMISED "promised-replicas" /* the fewest replicas that the primary promises for a write */
/* "<epoch> <offset> crash|forced|timeout": that epoch began at that offset, without proof that its primary
 * had every acknowledged write. */
#define RECORD_POSSIBLE_LOSS "possible-loss"
/* The version that gave the group its first replica, until the primary is known to have that version. */
#define RECORD_FIRST_REPLICA "first-replica-version"
/* The version that began the latest slot move or change of pins that has taken keys from the group. */
#define RECORD_LAST_EXPORT "last-export-version"
/* The run that was asked to hand over to a member outside the home. While it lasts, the primary stays there.
 */
#define RECORD_HOME_HELD "home-held-by"
/* "other|other-site <zones_proven>". It is parsed into the group's fields, and is not among its `settings`.
 */
#define RECORD_ACKS_ZONE "acks-zone"

struct record_sentinel {
    char id[RECORD_ID_LEN + 1];
    char host[RECORD_HOST_MAX + 1]; /* a host name or an IP address (IPv6 without brackets) */
    uint16_t port;
    char zone[RECORD_ZONE_MAX + 1], site[RECORD_SITE_MAX + 1]; /* "": not known */
};

struct record_member {
    char id[RECORD_ID_LEN + 1];
    char *host; /* owned */
    uint16_t port;
    bool away;           /* returned without its data; counts in no quorum until it has resynced */
    bool leaving;        /* will be removed once no acknowledged write depends on it */
    bool standby;        /* counts in no quorum, and is never promoted */
    bool standby_coming; /* will be `standby` once no acknowledged write depends on it */
    char zone[RECORD_ZONE_MAX + 1], site[RECORD_SITE_MAX + 1]; /* "": not known */
};

struct record_home {
    char site[RECORD_SITE_MAX + 1]; /* "": there is no home */
    bool only;                      /* no copy may be in another site */
};

struct record_pin_home {
    struct pin pin;
    struct record_home home;
};

struct record_round_trip {
    char from[RECORD_SITE_MAX + 1], to[RECORD_SITE_MAX + 1]; /* the order has no meaning */
    unsigned ms;
};

/* Where the replicas must be that acknowledge a write, seen from the primary. */
enum acks_from { ACKS_ANYWHERE, ACKS_OTHER_ZONE, ACKS_OTHER_SITE };

struct record_setting {
    char *name;  /* owned */
    char *value; /* owned; the rest of the line, in redis.conf syntax */
};

struct record_group {
    char name[RECORD_NAME_MAX + 1];
    uint64_t epoch;                  /* raised by every failover; 0 if the primary was never confirmed */
    uint64_t changed;                /* record version of the last change to epoch, run, acks or members */
    char primary[RECORD_ID_LEN + 1]; /* invariant: the id of one of `members` */
    char run[RECORD_ID_LEN + 1];     /* the primary's run id; "" allows any run that was not managed before */
    unsigned acks;                   /* replicas that must have a write before it is acknowledged */
    unsigned coming;                 /* a pending higher value of `acks`, or 0 */
    bool other_zone;                 /* only replicas outside the primary's zone count for `acks` */
    bool other_site;                 /* with `other_zone`: they must be outside its site */
    uint64_t zones_proven; /* the value of `changed` for which the primary has confirmed that; 0: none */
    struct record_home home;
    struct record_member *members;   /* owned */
    struct record_setting *settings; /* owned */
    unsigned member_count, setting_count;
    unsigned slots;           /* number of slots that the group owns */
    uint64_t release_version; /* the version in which it last lost a slot; 0: it is releasing none */
};

struct record {
    uint64_t version;       /* raised by every change; 0 means that there is no record */
    uint64_t configuration; /* the register's configuration number (its member set) */
    struct generation generation;
    uint64_t deployment; /* never changes once set; 0 in a record that only older releases have written */
    struct record_sentinel sentinels[RECORD_SENTINELS_MAX];
    unsigned sentinel_count;
    struct record_sentinel
        standby_sentinels[RECORD_SENTINELS_MAX]; /* they follow the record, and do not vote */
    unsigned standby_sentinel_count;
    char forgotten[RECORD_FORGOTTEN_MAX][RECORD_ID_LEN + 1]; /* the latest SENTINEL FORGETs, oldest first */
    unsigned forgotten_count;
    struct record_group *groups; /* owned */
    unsigned group_count;
    /* Owned; maps each slot to a group index or SLOT_MAP_NONE; may be NULL if no slot is assigned. */
    uint16_t *owner;
    uint16_t *releaser; /* owned, like `owner`: the former owner that may still serve the slot */
    struct move move;
    struct move_plan plan;
    struct pins pins;
    struct pin_change pin_change;
    int64_t move_stamp_s; /* 0: none */
    struct colocation colocation;
    char standby[RECORD_SITE_MAX + 1];     /* "": no site is a standby */
    struct record_round_trip *round_trips; /* owned */
    struct record_pin_home *pin_homes;     /* owned */
    unsigned round_trip_count, pin_home_count;
    struct buf others; /* unknown lines, preserved verbatim */
};

/* Frees the contents and leaves an empty record. A zero-initialised record is empty too. */
void record_deinit(struct record *r);
void record_group_deinit(struct record_group *g);
/* Allocates a table for `owner` or `releaser` in which every slot has SLOT_MAP_NONE. */
uint16_t *record_slot_table(void);
/* Parses `text` into the initialised record `r`, replacing its contents. On failure, appends the reason
 * and line number to *error, leaves `r` empty and returns false. */
bool record_parse(struct record *r, struct slice text, struct buf *error);
/* Appends the record as text. Equal records print identically. */
void record_print(const struct record *r, struct buf *out);
/* Appends what a member of `g` needs, as a record of the same version: the sentinels, its own group, the
 * slots, the move, the plan, the pins, and every group that owns, releases or moves slots. `g` is NULL if the
 * member's group was removed. */
void record_print_for(const struct record *r, const struct record_group *g, struct buf *out);
/* Reads just the version from the first line. Returns 0 if the text does not start like a record. */
uint64_t record_version(struct slice text);
/* Reads just the generation from the text of a valid record. */
struct generation record_generation(struct slice text);

/* --- lookups: they return NULL if not found, and results are borrowed until the record changes --- */

struct record_group *record_group(const struct record *r, struct slice name);
struct record_member *record_member(const struct record_group *g, struct slice id);
struct record_member *record_member_at(const struct record_group *g, const char *host, uint16_t port);
struct record_member *record_primary(const struct record_group *g);
const struct record_sentinel *record_sentinel(const struct record *r, struct slice id);
/* The group that contains this member. */
struct record_group *record_group_of(const struct record *r, struct slice member_id);
/* A setting's value in redis.conf syntax, or NULL if it has its default. */
const char *record_setting(const struct record_group *g, const char *name);
int64_t record_setting_number(const struct record_group *g, const char *name, int64_t fallback);

bool record_is_forgotten(const struct record *r, const char *sentinel_id);
bool record_is_id(struct slice text);
/* Parses a deployment id, which is printed with "%016llx". Returns 0 if the text is not one. */
uint64_t record_parse_deployment(struct slice text);
/* A name is printable and has no spaces, commas, quotes or backslashes, so it never needs quoting. */
bool record_is_name(struct slice text);

/* --- derived facts --- */

/* Orders two records of one deployment by generation, then by version. Negative, zero or positive, as `a` is
 * older than, the same as or newer than `b`. */
int record_compare(const struct record *a, const struct record *b);

/* Whether two records belong to the same deployment. If both have a deployment id, the ids decide. Otherwise
 * they must have a sentinel in common. */
bool record_same_deployment(const struct record *a, const struct record *b);

/* Whether `after` is a later state of the group `before`, rather than a different group or one that was
 * re-created under the same name. Reads only names and epochs. */
bool record_continues(const struct record_group *before, const struct record_group *after);

/* Whether this run of the recorded primary may act as primary in the group's epoch. `managed` says that
 * the server had a record before this one. */
bool record_may_lead(const struct record_group *g, const char *run, bool managed);

/* Whether a primary that reported record `version` may still believe that it has no replica. Such a primary
 * needs no lease, so nothing stops it from answering clients after a failover. */
bool record_primary_may_be_alone(const struct record_group *g, uint64_t version);

/* Whether the group takes part in a move or a plan that has not ended. */
bool record_is_moving(const struct record *r, const char *group);

/* Whether the group has not failed over since the register was rebuilt. */
bool record_group_is_rebuilt(const struct record_group *g);

/* How many eligible replicas must have a write before it is acknowledged. */
unsigned record_acks(const struct record_group *g);
/* The member's site if the group demands another site, and otherwise its zone. */
const char *record_acks_domain(const struct record_group *g, const struct record_member *m);
/* Whether that is known for both members, and differs. */
bool record_are_apart(const struct record_group *g, const struct record_member *a,
                      const struct record_member *b);
/* Whether only replicas that are apart from the primary are eligible. */
bool record_demands_other_zone(const struct record_group *g);
enum acks_from record_acks_from(const struct record_group *g);
/* The replicas that take part in failovers and leases: all but those marked `standby`. */
unsigned record_active_replicas(const struct record_group *g);
/* Whether this member is eligible, so that its acknowledgement counts towards record_acks. */
bool record_ack_counts(const struct record_group *g, const struct record_member *m);
/* How many replicas must fence the old primary and report their position before one of them is promoted.
 * Any set of that size includes a replica with every acknowledged write. Returns 0 if
 * record_election_acks is 0, where writes have no such guarantee. */
unsigned record_fence_quorum(const struct record_group *g);
/* The same for writes that are on `acks` replicas. */
unsigned record_fence_quorum_for(const struct record_group *g, unsigned acks);
/* The number of replicas on which a failover expects acknowledged writes: `acks`, or without that what the
 * primary's own configuration promises. */
unsigned record_election_acks(const struct record_group *g);

/* Builds the slot map for a member of `self` (or NULL): the groups that have slots, and `self`, which may
 * have none. A slot of `self` that another group is still releasing is mapped to that group. The map's epoch
 * is the record's version. Returns false, with the reason appended to *error, if the record does not fit into
 * a map. */
bool record_slot_map(const struct record *r, const struct record_group *self, struct slot_map *map,
                     struct buf *error);

#endif
