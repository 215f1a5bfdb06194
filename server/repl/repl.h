/* Replication: this server as a primary, as a replica, or as both in a chain. This is the interface for
 * server/boot.c and the guard. repl.c shows how the parts fit together. */
#ifndef TORC_REPL_REPL_H
#define TORC_REPL_REPL_H

#include "common/metrics/info.h"
#include "server/module/module.h"
#include "server/persist/aof/aof.h"
#include "server/repl/core/options.h"
#include "server/repl/failover.h"
#include "server/repl/primary/far_replicas.h"
#include "server/repl/primary/full_sync.h"
#include "server/repl/primary/replica_levels.h"
#include "server/repl/primary/wait.h"
#include "server/repl/replica/local_keys.h"
#include "server/repl/replica/redirect.h"
#include "server/repl/replica/uplink.h"
#include "server/repl/use_reports.h"
#include "server/repl/verify/verify.h"
#include "server/repl/warming.h"

/* All borrowed. */
struct repl_parts {
    struct io *io;
    struct logger *log;
    struct keyspace *keyspace;
    struct exec *exec;
    struct persist *persist;
    struct aof *aof;
    struct resp_pool *pool;
    struct tls_options *tls;
    bool clustered; /* cluster-enabled */
    int (*port)(void *net);
    uint64_t (*output_max)(void *net); /* the hard output limit of a replica; 0: none */
    void *net;
    char *(*address)(const struct session *s, char *out);
    size_t (*unsent)(const struct session *s);
    size_t (*session_memory)(const struct session *s);
    void (*describe)(const struct session *s, struct buf *out);
};

struct repl_stats {
    uint64_t full, partial_ok, partial_refused;
};

struct repl {
    struct repl_conf conf;
    struct repl_membership membership; /* set by the guard before it changes the role */
    struct repl_parts parts;
    struct repl_stream stream;
    struct replicas replicas;
    struct far_replicas far;
    struct replica_levels levels;
    struct full_sync full_sync;
    struct catch_up catch_up;
    struct apply apply;
    struct uplink uplink;
    struct use_reports use_reports;
    struct warming warming;
    struct waits waits;
    struct local_keys local_keys;
    struct failover failover;
    struct verify verify;
    struct repair repair;
    struct redirect redirect;
    struct repl_stats stats;
    char linked_site[RECORD_ZONE_MAX + 1]; /* the option `site` that the present links were made with */
    bool ready;                            /* the data has been loaded at startup */
    uint64_t backlog_kept;                 /* repl_backlog_kept of `conf`, for the output limit */
    struct io_timer second;
    int64_t pinged_us;
    uint64_t noted_offset; /* the latest stream offset that the append-only file has recorded */
    uint64_t durable_position, durable_offset; /* pairs of journal position and stream offset */
    uint64_t marked_position, marked_offset;
};

/* Before the options are loaded; `r` is zeroed. */
void repl_register_options(void *self, struct conf *conf);
void repl_start(struct repl *r, const struct repl_parts *parts);
/* Call once the data is loaded. Restores the stream's id and offset, and connects to the configured
 * primary. */
void repl_ready(struct repl *r);
/* Call when the number of replicas that must acknowledge writes has changed. */
void repl_promises_changed(struct repl *r);
/* Whether a connected replica takes scripts from the stream (server/persist/files/script_store.h). `owner` is
 * the struct repl. */
bool repl_replicates_scripts(const void *owner);
/* Call each turn, after the requests and before replies are sent. Sends new writes to the replicas and
 * processes their acknowledgements. */
void repl_propagate(struct repl *r);
void repl_deinit(struct repl *r);

static inline bool repl_is_replica(const struct repl *r) {
    return r->uplink.state != UPLINK_NONE;
}
/* Whether a restart would find the latest full sync or catch-up. Also true without persistence. */
bool repl_sync_is_stored(const struct repl *r);
/* Replicates from host:port, or becomes a primary if `host` is NULL, as REPLICAOF does. */
void repl_set_primary(struct repl *r, const char *host, int port, bool by_operator);

/* Makes this server the primary of `epoch`, by order of the sentinels. The stream gets a new id that
 * encodes the epoch, and a first entry. The server may be a primary already. */
void repl_promote(struct repl *r, uint64_t epoch);
/* Makes this server a replica without a link, until it is given a primary. */
void repl_wait_for_primary(struct repl *r);
/* Call when sentinels no longer manage this server. Its role stays as it is. */
void repl_clear_membership(struct repl *r);

/* Applies the role, and the options that depend on it, to the keyspace and the log. */
void repl_update_role(struct repl *r);
/* Whether this replica's data may not be its primary's at the same offset. */
bool repl_may_differ(const struct repl *r);
/* Lets a replica wait for a catch-up or a full sync. `owner` is the struct repl. */
void repl_begin_sync(void *owner, struct replica *replica);
/* The only site that may store this server's keys, if the replica has not named it; otherwise NULL. */
const char *repl_home_excluding(const struct repl *r, const struct replica *replica);
/* Call when the record has changed. Disconnects such replicas. */
void repl_enforce_home(struct repl *r);
void repl_cmd_role(struct call *call);

void repl_register_info(void *r, struct info_registry *registry);
void repl_reset_stats(void *repl);

/* Their owner is the struct repl. */
extern const struct repair_ops repl_repair_ops;

/* REPLICAOF, SLAVEOF and ROLE; PSYNC, SYNC and REPLCONF; VERIFY. Their module is the struct repl. */
extern const struct command_binding repl_bindings[], sync_bindings[], verify_bindings[];

extern const struct module repl_module; /* self: the struct repl */

#endif
