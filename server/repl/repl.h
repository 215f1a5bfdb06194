/* Replication: this server as a primary, as a replica, and as both in a chain.
 *
 *      clients ─► unit ─► stream ─► replicas                 primary
 *      uplink ─► stream ─► apply ─► unit …                   replica
 *                  └─► replicas of its own                   chain
 *
 * For boot. The modules are structs of their own: feed.h, replicas.h, full_sync.h, uplink.h, apply.h. */
#ifndef TORC_REPL_REPL_H
#define TORC_REPL_REPL_H

#include "common/metrics/info.h"
#include "server/persist/aof.h"
#include "server/repl/failover.h"
#include "server/repl/full_sync.h"
#include "server/repl/local_keys.h"
#include "server/repl/options.h"
#include "server/repl/uplink.h"
#include "server/repl/wait.h"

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
    uint64_t (*output_max)(void *net); /* of a replica's connection; 0: there is no limit */
    void *net;
    char *(*address)(const struct session *s, char *out);
    size_t (*unsent)(const struct session *s);
    void (*describe)(const struct session *s, struct buf *out);
};

struct repl_stats {
    uint64_t full, partial_ok, partial_refused;
};

struct repl {
    struct repl_conf conf;
    struct repl_membership membership; /* set by who manages it, before it leads or follows */
    struct repl_parts parts;
    struct repl_stream stream;
    struct replicas replicas;
    struct full_sync full_sync;
    struct apply apply;
    struct uplink uplink;
    struct waits waits;
    struct local_keys local_keys;
    struct failover failover;
    struct exec_gate guard, read_only, stale, alone; /* who may not run what */
    struct repl_stats stats;
    bool ready; /* the data at the start is there */
    struct io_timer second;
    int64_t pinged_us;
    uint64_t durable_position, durable_offset; /* of the journal, and of the stream then: see repl_durable */
    uint64_t marked_position, marked_offset;
};

void repl_register_options(struct repl *r, struct conf *conf); /* before loading; `r` is zero-initialised */
void repl_start(struct repl *r, const struct repl_parts *parts);
/* The data at the start is there: goes on where it stands, and follows whom the file names. */
void repl_ready(struct repl *r);
/* It is promised that replicas have writes, or no longer. */
void repl_promises_changed(struct repl *r);
/* Each turn, before the requests: runs what the primary sent, for at most so long. */
void repl_run(struct repl *r, int64_t budget_us);
bool repl_has_work(const struct repl *r);
/* Whether a replica follows that takes scripts from the stream (persist/script_store.h). `owner`: the repl.
 */
bool repl_replicates_scripts(const void *owner);
/* Each turn, behind the requests and before replies are sent. */
void repl_propagate(struct repl *r);
bool repl_stop(struct repl *r); /* until it returns true */
void repl_deinit(struct repl *r);

static inline bool repl_is_replica(const struct repl *r) {
    return r->uplink.state != UPLINK_NONE;
}
/* Follows a primary, or nobody (host NULL), as REPLICAOF does. */
void repl_set_primary(struct repl *r, const char *host, int port, bool ordered);

/* The same by the word of sentinels, under whose epoch its stream gets a new name with a first entry. It may
 * lead already. */
void repl_promote(struct repl *r, uint64_t epoch);
/* Is a replica that follows nobody until it is told whom. */
void repl_wait_for_primary(struct repl *r);
/* Gone from the hands of sentinels, it stays what it is. */
void repl_clear_membership(struct repl *r);

/* After an option that goes with it changed. */
void repl_update_role(struct repl *r);
void repl_cmd_role(struct call *call);

void repl_register_info(struct repl *r, struct info_registry *registry);
void repl_reset_stats(void *repl);

/* PSYNC SYNC REPLCONF; REPLICAOF SLAVEOF ROLE; module: the repl. */
extern const struct command_binding repl_bindings[], sync_bindings[];

#endif
