/* A server: its modules, put together. Only main.c and the files of server_int.h see this; a module receives
 * its own struct.
 *
 * There is no global server: several can live in one process, each driven by server_turn. */
#ifndef TORC_SERVER_H
#define TORC_SERVER_H

#include "common/base/log.h"
#include "common/base/mem.h"
#include "common/conf/conf.h"
#include "common/io/io.h"
#include "common/metrics/info.h"
#include "common/resp/resp_writer.h"
#include "server/acl/acl.h"
#include "server/ahead.h"
#include "server/cluster/cluster.h"
#include "server/compat_options.h"
#include "server/config_commands.h"
#include "server/coordination/guard/guard.h"
#include "server/coordination/migration/migration.h"
#include "server/coordination/settlement/settle.h"
#include "server/coordination/shared/shared.h"
#include "server/coordination/transaction/lock_queue.h"
#include "server/coordination/transaction/safe.h"
#include "server/coordination/transaction/transaction.h"
#include "server/coordination/transfer/schedule.h"
#include "server/coordination/transfer/transfer.h"
#include "server/dismissal.h"
#include "server/exec/exec.h"
#include "server/exec/memory_gate.h"
#include "server/history/history.h"
#include "server/keyspace/background/compactor.h"
#include "server/keyspace/keyspace.h"
#include "server/keyspace/state/inherited_watches.h"
#include "server/loop/loop.h"
#include "server/memory/compression/compression.h"
#include "server/memory/disk/owner.h"
#include "server/net/net.h"
#include "server/observe/info/metrics_port.h"
#include "server/observe/info/system.h"
#include "server/observe/observe.h"
#include "server/observe/process/oom.h"
#include "server/observe/process/process_options.h"
#include "server/persist/aof/aof.h"
#include "server/persist/aof/loading.h"
#include "server/persist/persist.h"
#include "server/persist/space/reclaim.h"
#include "server/persist/space/space_watch.h"
#include "server/pubsub/pubsub.h"
#include "server/repl/repl.h"
#include "server/script/scripts.h"
#include "server/search/partial/handover.h"
#include "server/search/partial/partial.h"
#include "server/search/search.h"
#include "server/title.h"
#include "server/tracking/tracking.h"

/* modules.c's. All arrays are owned. */
struct modules {
    struct module_entry {
        const struct module *module;
        void *self;
    } *list;
    size_t count;
    bool more_are_in_use; /* than these arrays have */
    /* Of the modules that are in use. Each of these arrays ends with a zeroed element. */
    struct module_step {
        void (*run)(void *self, struct loop *loop);
        void *self;
    } *steps[MODULE_STAGES];
    struct module_deadline {
        int64_t (*next_due_us)(void *self, const struct loop *loop);
        void *self;
    } *deadlines;
    struct module_ticks {
        bool (*needed)(void *self);
        void *self;
    } *ticks;
};

struct server {
    struct mem_account account;          /* used_memory */
    struct mem_account *account_outside; /* the thread's before; borrowed */
    struct logger log;
    struct server_options options;
    struct title_options title;
    struct oom oom;
    struct conf_files files; /* of the configuration: plain calls while booting, then through io */
    struct conf *conf;
    struct compat_options compat;
    struct config_commands config;
    struct info_registry info;
    struct io *io;
    struct ahead ahead;
    struct resp_pool pool;
    struct keyspace keyspace;
    struct compactor compactor;
    struct compression compression;
    struct disk_owner disk;
    struct search search;
    struct search_partial search_partial;
    struct search_handover search_handover;
    struct exec_conf exec_conf;
    struct exec *exec;
    struct memory_gate memory_gate;
    struct persist persist;
    struct loading loading;
    struct aof aof;
    struct space_watch space;
    struct reclaim reclaim;
    struct repl repl;
    struct guard guard;
    struct migration migration;
    struct history_window history;
    struct inquiries inquiries;
    struct receipts *receipts;
    struct inherited_watches inherited_watches;
    struct lending *lending; /* NULL unless `torc-ctl up` runs this server */
    struct settlement settlement;
    struct transactions transactions;
    struct lock_queue *lock_queue; /* these two are NULL without cluster mode */
    struct safe_waits *safe_waits;
    struct shared shared;
    struct data_transfer transfer;
    struct operation_locks operation_locks;
    struct dismissal dismissal;
    struct backup_schedule backups;
    struct scripts scripts;
    struct pubsub *pubsub;
    struct acl *acl;
    struct tracking *tracking;
    struct tls_options tls;
    struct cluster *cluster;
    struct net *net;
    struct observe observe;
    struct system system;
    struct metrics_port metrics;
    struct live_view *view; /* owned; NULL without view-port */
    struct loop loop;
    struct modules modules;
    struct {
        struct io_timer timer;
        int64_t due_us, second_due_us;
        uint64_t commands, dirty; /* the totals at the latest tick */
        bool resting;             /* the timer is set for the second, not for the tick */
    } tick;
    int64_t wall_ahead_ms;          /* of the clock that nobody sets */
    int64_t requests_wait_until_us; /* unless the server is ready earlier */
    bool started, closing;
    bool failed;       /* it ends because it could not start */
    bool ready;        /* what there was is loaded */
    bool load_more;    /* loading can go on at once */
    bool leave_memory; /* the process ends with the server: see struct server_setup */

    /* There was a SHUTDOWN RESTART CHECK since this start, and before it. */
    bool may_shrink_at_start;
};

/* What boot needs besides the configuration. Zero is the ordinary server. */
struct server_setup {
    const char *program;      /* argv[0] */
    struct sim_world *world;  /* borrowed; not NULL: the sim engine */
    struct io *disk_of;       /* sim: whose disk it gets (sim_disk_swap); NULL: an empty one */
    const uint64_t *seed;     /* NULL: drawn from the system */
    const struct logger *log; /* copied; NULL: stdout, or as configured */
    /* The process ends right after the server: what the reaper still has to free, and the data, are the
     * system's to take back, at once. server_destroy is not called then. */
    bool leave_memory;
};

/* Reads the configuration (argv without the program's name) into a server that is not running yet. On failure
 * returns NULL, and *message (appended to) tells why. */
struct server *server_configure(const struct server_setup *setup, int argc, char *const argv[],
                                struct buf *message);
/* Opens the engine and the listeners. False: the reason was logged; only server_destroy is left. */
bool server_start(struct server *s, const struct server_setup *setup);
/* One turn of the loop: waits for events, but not beyond what is due. False once the server has stopped. */
bool server_turn(struct server *s);
/* The files that it wrote are anybody's: nothing is written any more. For a process that ends without
 * server_destroy. */
void server_let_go(struct server *s);
/* As SIGTERM does. */
void server_stop(struct server *s);
/* For --check: warns of options that are valid but hardly meant. */
void server_print_advice(const struct server *s);
void server_destroy(struct server **s);

#endif
