/* The process as a whole: who it is, since when it runs, how it ends. Commands INFO, TIME, LOLWUT and
 * SHUTDOWN. */
#ifndef TORC_OBSERVE_SYSTEM_H
#define TORC_OBSERVE_SYSTEM_H

#include "common/base/log.h"
#include "common/base/mem.h"
#include "common/base/run_samples.h"
#include "common/conf/conf.h"
#include "common/io/io.h"
#include "common/metrics/info.h"
#include "common/metrics/rate.h"
#include "server/exec/exec.h"
#include "server/keyspace/request/call.h"
#include "server/observe/process/memory_watch.h"
#include "server/observe/process/shutdown_drain.h"
#include "server/persist/aof/aof.h"
#include "server/persist/persist.h"
#include "server/repl/repl.h"

struct cluster;
struct compression;
struct hot_keys;
struct server_options;

struct scripts;

/* What only the kernel and the allocator know about memory, as they last told it. */
struct memory_sample {
    int64_t valid_until_us;
    int64_t used; /* used_memory at that time */
    uint64_t rss, machine;
    struct mem_allocator_stats heap;
};

/* What a walk over the tables of all databases has found. */
struct tables_sample {
    int64_t valid_until_us;
    int64_t keys, expiring; /* at that time */
    uint64_t bytes;
    uint32_t chain_max;
};

struct system {
    /* borrowed */
    const struct server_options *options;
    struct scripts *scripts;
    struct logger *log;
    struct conf *conf;
    const struct conf_files *files;
    struct info_registry *info;
    struct net *net;
    struct io *io;
    struct exec *exec;
    struct keyspace *keyspace;
    struct compactor *compactor;
    struct persist *persist;
    struct hot_keys *hot_keys;
    struct compression *compression;
    struct aof *aof;
    const struct repl *repl;
    const struct cluster *cluster;
    const struct tls_options *tls;
    const size_t *move_bytes; /* the buffers of a slot move */

    struct feed_check *feed_check; /* owned; NULL except in tests */
    char run_id[41];
    const char *executable;          /* owned: absolute path */
    int64_t started_us;              /* on the clock that nobody sets */
    struct run_samples turn_samples; /* DEBUG TURN-SAMPLES: the loop takes them */
    bool cron_paused;                /* DEBUG PAUSE-CRON: the ticks do nothing */
    bool stopping;                   /* SHUTDOWN was accepted: the loop ends after this turn */
    bool saving;                     /* it was, and the last snapshot is being made: no requests are run */
    bool forced;                     /* even if that fails */
    bool needs_snapshot;             /* SHUTDOWN SAVE: the AOF cannot stand in for it */
    const char *asked_by;            /* the signal that waits for paused timers or damaged keys; NULL: none */
    const char *signal;              /* that has begun the latest shutdown; NULL: a command has */
    unsigned asked_actions;
    struct shutdown_drain drain; /* to replicas */
    struct memory_watch memory_watch;
    struct memory_sample memory_sample;
    struct tables_sample tables_sample;
    struct rate ops_rate, repl_input_rate, repl_output_rate;
    int64_t peak_bytes, peak_time_s; /* the peak of used_memory, and when it was first seen */
    uint64_t startup_bytes;          /* used_memory of the empty server */
    uint64_t freed_at_reset, repl_errors_at_reset;
    /* Memory of all clients, and their number; registered by boot. */
    void (*client_bytes)(void *owner, uint64_t *normal, uint64_t *replicas);
    size_t (*client_count)(void *owner);
    void *client_owner;
    /* Blocks the session, and answers its SHUTDOWN RESTART CHECK. Set wherever restart_init was called. */
    void (*check_restart)(void *owner, struct session *session);
    void (*prepare_stop)(
        void *owner); /* optional; called with `restart_owner` when a shutdown is requested */
    void *restart_owner;
    uint64_t
        warned_client; /* the id of the latest client that a check has told of a lower maxdisk; 0: none */
    bool accepts_shrinking; /* that client has sent the latest SHUTDOWN */
};

/* The borrowed members have been set by the caller. */
void system_init(struct system *sys, const char *program, struct rng *rng);
/* Warns if snapshots are configured and cannot be written. Call it once the data is loaded. */
void system_check_dir(const struct system *sys);
void system_deinit(struct system *sys);
void system_note_peak(struct system *sys); /* of used_memory */

/* Ends the server as SHUTDOWN with these options (enum shutdown_action) does, perhaps after a snapshot. NULL,
 * or why it cannot. `call`: whose error it is if the snapshot fails; NULL: nobody's. */
const char *system_shutdown(struct system *sys, struct call *call, unsigned actions);
/* The same, asked for by a signal of this name. */
void system_shutdown_by_signal(struct system *sys, const char *signal, unsigned actions);
/* That snapshot is done. False: the files lack data, and no other snapshot follows. */
bool system_shutdown_saved(struct system *sys, const char *error);

/* INFO TIME LOLWUT SHUTDOWN; module: the system. */
extern const struct command_binding system_bindings[];
/* DEBUG; module: the system. */
extern const struct command_binding debug_bindings[];
/* MEMORY; module: the system. */
extern const struct command_binding memory_bindings[];

extern const struct module system_module; /* self: the system */

#endif
