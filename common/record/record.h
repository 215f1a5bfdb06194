/* The record: what sentinels agree on, and tell servers and proxies. Which groups there are, their members
 * and primaries, who owns which slots, and the sentinels themselves. It is one text with one version number:
 *
 *      version 12
 *      configuration 3
 *      sentinel <id> <host:port>
 *      group <name> epoch 5 primary <member-id> [run <run-id>] acks 1 changed 12 [coming 2]
 *      member <group> <member-id> <host:port> [away] [leaving]
 *      slots <group> 0-5460,9000
 *      setting <group> <name> <value…>
 *
 * Ids are 40 hex digits, words are quoted as in redis.conf. The lines of a group stand behind its first one.
 * Lines that begin with another word are kept and printed again, so that a newer sentinel can add some.
 *
 * A run is a server from its start to its end, by the run_id of INFO. It may lead an epoch only as the run
 * that the record names (record_may_lead): one that started later may lack what this one had.
 *
 * A primary acknowledges a write when record_acks() of the replicas that count (record_ack_counts) have it.
 * So both what is and what is coming are satisfied, and a change can be taken back at any time. */
#ifndef TORC_RECORD_H
#define TORC_RECORD_H

#include "common/base/buf.h"
#include "common/base/slice.h"
#include "common/slots/slot_map.h"
#include <stdbool.h>
#include <stdint.h>

#define RECORD_ID_LEN        40
#define RECORD_NAME_MAX      SLOT_MAP_NAME_MAX
#define RECORD_HOST_MAX      SLOT_MAP_HOST_MAX
#define RECORD_SENTINELS_MAX 15
#define RECORD_GROUPS_MAX    8192
#define RECORD_MEMBERS_MAX   64 /* of a group */

struct record_sentinel {
    char id[RECORD_ID_LEN + 1];
    char host[RECORD_HOST_MAX + 1]; /* an IP address, without the brackets of IPv6, or a name */
    uint16_t port;
};

struct record_member {
    char id[RECORD_ID_LEN + 1];
    char *host; /* owned */
    uint16_t port;
    bool away;    /* it came back without anything: counts for nothing until it is resynced */
    bool leaving; /* is to be removed, once what was acknowledged does not need it */
};

struct record_setting {
    char *name;  /* owned */
    char *value; /* owned: the rest of the line, in the words of redis.conf */
};

struct record_group {
    char name[RECORD_NAME_MAX + 1];
    uint64_t epoch;                  /* of its primary; 0: one that was found, and never confirmed */
    uint64_t changed;                /* the record's version when epoch, acks or members last changed */
    char primary[RECORD_ID_LEN + 1]; /* a member */
    char run[RECORD_ID_LEN + 1];     /* of the primary; "": any, if it was managed by nobody before */
    unsigned acks;                   /* replicas that must have a write before it is acknowledged; 0: none */
    unsigned coming;                 /* acks that are to be; 0: no change is under way */
    struct record_member *members;   /* owned */
    struct record_setting *settings; /* owned */
    unsigned member_count, setting_count;
    unsigned slots; /* how many it owns */
};

struct record {
    uint64_t version;       /* 0: there is no record */
    uint64_t configuration; /* the number of the register's set of members */
    struct record_sentinel sentinels[RECORD_SENTINELS_MAX];
    unsigned sentinel_count;
    struct record_group *groups; /* owned */
    unsigned group_count;
    uint16_t *owner;   /* owned: of each slot the index of a group, or SLOT_MAP_NONE; NULL: no slot has one */
    struct buf others; /* lines that are not known here */
};

/* Zero-initialised is an empty one. */
void record_deinit(struct record *r);
void record_group_deinit(struct record_group *g);
/* Reads a text into `r`, which is initialised; what it held is gone. False: the reason is appended to *error,
 * with the number of the line, and r is empty. */
bool record_parse(struct record *r, struct slice text, struct buf *error);
/* Appends the text; equal records have equal ones. */
void record_print(const struct record *r, struct buf *out);
/* What a member of `g` needs of it, as a record of the same version: the sentinels, its own group and, if
 * that owns slots, all others that do. `g` NULL: its group is gone. */
void record_print_for(const struct record *r, const struct record_group *g, struct buf *out);
/* Only the version that a text begins with; 0: it is none. */
uint64_t record_version(struct slice text);

/* --- looking things up; NULL: not there. Borrowed until the record changes --- */

struct record_group *record_group(const struct record *r, struct slice name);
struct record_member *record_member(const struct record_group *g, struct slice id);
struct record_member *record_member_at(const struct record_group *g, const char *host, uint16_t port);
struct record_member *record_primary(const struct record_group *g);
const struct record_sentinel *record_sentinel(const struct record *r, struct slice id);
/* The group that has this member. */
struct record_group *record_group_of(const struct record *r, struct slice member_id);
/* A setting's value in the words of redis.conf; NULL: it has the default. */
const char *record_setting(const struct record_group *g, const char *name);
int64_t record_setting_number(const struct record_group *g, const char *name, int64_t otherwise);

bool record_is_id(struct slice text);
/* Names are printable, without blanks, commas, quotes and backslashes: they stand in lines of words. */
bool record_is_name(struct slice text);

/* --- what it means --- */

/* Whether both are of one deployment: they have a sentinel in common. */
bool record_same_deployment(const struct record *a, const struct record *b);

/* Whether `now` is the group `was` at a later time, not another one or one that was made anew in its place.
 * Only their names and epochs are read. */
bool record_continues(const struct record_group *was, const struct record_group *now);

/* Whether the primary may lead its epoch. `managed`: it had a record before this one. */
bool record_may_lead(const struct record_group *g, const char *run, bool managed);

/* How many of the replicas that count must have a write before it is acknowledged. */
unsigned record_acks(const struct record_group *g);
/* Whether a replica's acknowledgement counts among those. */
bool record_ack_counts(const struct record_group *g, const struct record_member *m);
/* How many replicas must refuse the old primary, and tell what they have, before one of them takes its place:
 * any so many have, together, everything that was ever acknowledged. 0: acks is 0, and nothing is promised.
 */
unsigned record_fence_quorum(const struct record_group *g);

/* The slot map that follows from it: the groups that own slots, and `self`, which may own none (NULL: nobody
 * more). Its epoch is the record's version. False: it does not fit into one, for the reason appended to
 * *error. */
bool record_slot_map(const struct record *r, const struct record_group *self, struct slot_map *map,
                     struct buf *error);

#endif
