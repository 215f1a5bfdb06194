/* What the files of cluster share. */
#ifndef TORC_CLUSTER_INT_H
#define TORC_CLUSTER_INT_H

#include "common/protocol/libraries.h"
#include "common/slots/slot_map.h"
#include "server/cluster/bus.h"
#include "server/cluster/cluster.h"
#include "server/cluster/homes.h"
#include "server/cluster/relay.h"

#define CLUSTER_ID_CHARS 40
#define CLUSTER_NOBODY   (-1)

struct cluster_conf {
    bool enabled, full_coverage, reads_when_down, pubsub_when_down;
    char *map_file;
    char *announce_ip, *announce_hostname;
    int announce_port, announce_tls_port;
    char *client_ipv4, *client_ipv6; /* cluster-announce-client-…: further addresses that the map may have */
    int client_port, client_tls_port;
};

/* Adjacent slots of one owner. */
struct cluster_range {
    uint16_t first, last, shard;
};

struct cluster {
    struct cluster_conf conf;
    struct cluster_parts parts;
    bool started;
    bool recorded;                     /* the map follows from a record of sentinels */
    char (*ids)[CLUSTER_ID_CHARS + 1]; /* owned; one for each member of the map */
    struct slot_map map;               /* epoch 0: none yet */
    int self;                          /* index of the member that this server is, or CLUSTER_NOBODY */
    uint16_t shard;                    /* its shard, or SLOT_MAP_NONE */
    bool replica;                      /* of that shard */
    bool unavailable;                  /* see cluster_set_unavailable */
    bool is_only_shard, is_readable;   /* see only_shard.h, also for the next five */
    bool hides_mode;
    uint64_t dismissed_below_id;
    const char *(*library_of)(const struct session *s);
    void (*mode_changed)(void *owner);
    void *mode_owner;
    struct slot_set served; /* that shard's slots; unlike map.owner, small enough to stay in the cache */
    enum cluster_moving moving;
    struct slot_set moving_slots;
    struct slot_set incoming_slots; /* those that the record's move is copying to this group */
    uint64_t shown_digest;          /* of the slots that are not hidden (common/slots/slot_digest.h) */
    uint64_t pins_salt;
    bool (*waits_for_pin)(void *owner, const struct call *call); /* see pin_wait.h */
    void (*on_map_read)(void *owner, const struct call *call);
    void *pin_wait_owner;
    struct bus bus;
    struct relay relay;
    struct pins channel_homes;          /* see common/sites/channels.h */
    bool is_named_primary;              /* by the last record, also without cluster mode */
    bool crossing;                      /* see cluster_passed_crossing */
    char error[SLOT_MAP_HOST_MAX + 64]; /* the gate's last */
    struct cluster_homes homes;
    struct cluster_range *ranges; /* owned; the map's assigned slots, in order */
    size_t range_count;
};

/* --- options.c --- */
void cluster_register_options(void *self, struct conf *conf);

/* --- identity.c --- */
/* The member of `map` that this server is, or CLUSTER_NOBODY. False: several may be it; *error says which. */
bool cluster_find_self(const struct cluster *c, const struct slot_map *map, int *self, struct buf *error);
/* Where clients reach this server as far as it knows, also when no map names it. `host` has SLOT_MAP_HOST_MAX
 * + 1 bytes. */
void cluster_own_address(const struct cluster *c, char *host, uint16_t *port);
int cluster_own_port(const struct cluster *c);
/* Names of 40 hexadecimal digits, the same on every server: of an address, of a shard's name. `out` has room
 * for the terminator. */
char *cluster_node_id(const char *host, uint16_t port, char *out);
char *cluster_shard_id(const char *name, char *out);
char *cluster_member_id(const struct cluster *c, unsigned member, char *out);
char *cluster_own_id(const struct cluster *c, char *out);

/* --- adopt.c --- */
/* Takes another map in place of its own (whose contents move), with all that follows from slots that come and
 * go.
 */
void cluster_adopt(struct cluster *c, struct slot_map *map, int self);
/* SETMAP: reads, compares epochs, writes the file, adopts. False: *error says why, as a reply does. */
bool cluster_set_map(struct cluster *c, struct slice text, struct buf *error);
/* Writes the map that it has. */
bool cluster_save(struct cluster *c, struct buf *error);
bool cluster_load(struct cluster *c);
/* Who it is may have changed with its options. */
bool cluster_find_self_again(struct cluster *c, struct conf_error *err);

/* --- single_node.c --- */
/* No sentinels make the map, and it names no other server. */
bool cluster_is_single_node(const struct cluster *c);
/* Appends the text of the map that ADDSLOTS, DELSLOTS, their RANGE forms or FLUSHSLOTS ask for. False: the
 * error was replied. */
bool cluster_edit_single_node(struct call *call, struct buf *text);

/* --- gate.c --- */
const char *cluster_check(void *owner, const struct call *call);
/* The same as a hook. */
struct exec_verdict cluster_admit(void *owner, struct call *call);
/* Whether this server serves the slot, be it as a replica. */
static inline bool cluster_serves(const struct cluster *c, unsigned slot) {
    return slot_set_has(&c->served, slot);
}

/* --- describe.c --- */
void cmd_cluster_info(struct call *call);
void cmd_cluster_nodes(struct call *call);
void cmd_cluster_slots(struct call *call);
void cmd_cluster_shards(struct call *call);
void cmd_cluster_replicas(struct call *call);
/* The member of that id, or CLUSTER_NOBODY. */
int cluster_member_of_id(const struct cluster *c, struct slice id);

/* --- keys.c --- */
void cmd_cluster_keyslot(struct call *call);
void cmd_cluster_countkeysinslot(struct call *call);
void cmd_cluster_getkeysinslot(struct call *call);
void cmd_cluster_slot_stats(struct call *call);
/* False if argv[arg] is no slot: the error was replied. */
bool cluster_slot_argument(struct call *call, int arg, int64_t *slot);

/* --- cluster_scan.c --- */
void cmd_clusterscan(struct call *call);
/* The first cursor of a CLUSTERSCAN belongs to no slot. */
static inline bool cluster_scan_starts(const struct slice *argv) {
    return slice_eq(argv[1], SLICE("0"));
}

/* --- flush_slots.c --- */
void cmd_cluster_flushslot(struct call *call);
void cmd_trimslots(struct call *call);

/* False when slots are off: the error was replied. */
bool cluster_is_on(struct call *call);

/* Whether this server puts the slot's messages into order now. At most one server does. */
bool cluster_orders_slot(const void *cluster, unsigned slot);

static inline bool library_detects_mode(const struct cluster *c, const struct session *s) {
    return library_quirks(c->library_of(s), NULL) & QUIRK_DETECTS_MODE;
}

#endif
