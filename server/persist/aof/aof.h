/* The append-only file: every change, in a file before its reply leaves.
 *
 *      unit ─► journal sink ─► journal (group commit) ─► appendonlydir/appendonly.aof.N.incr.aof
 *                                   └─ what is safe ─► commit gate ─► replies
 *
 * This is the module that owns manifest, journal, loading and rewriting, and says when clients may rely on
 * it. */
#ifndef TORC_PERSIST_AOF_H
#define TORC_PERSIST_AOF_H

#include "common/base/log.h"
#include "common/conf/conf.h"
#include "common/io/io_lockfile.h"
#include "common/metrics/info.h"
#include "server/exec/exec.h"
#include "server/keyspace/keyspace.h"
#include "server/keyspace/request/task.h"
#include "server/persist/aof/aof_files.h"
#include "server/persist/aof/journal.h"
#include "server/persist/aof/loading.h"

struct persist;
struct aof_load;
struct aof_rewrite;
struct aof_obsolete;
struct aof_adoption;
struct aof_backup;
struct aof_preload;

struct aof_conf {
    bool appendonly;
    char *file_name, *folder_name;
    int fsync; /* enum journal_policy */
    bool no_fsync_on_rewrite;
    int rewrite_percentage;
    uint64_t rewrite_min_size;
    bool load_truncated, load_damaged;
    bool use_rdb_preamble, timestamps, incremental_fsync, disable_auto_gc;
    char *backup_folder_name, *preload_file;
    int backup_sealed_ttl_s;
};

/* All borrowed. */
struct aof_parts {
    struct io *io;
    struct logger *log;
    struct keyspace *keyspace;
    struct exec *exec;
    struct resp_pool *pool;
    struct loading *loading;
    struct persist *persist;
    const char *const *dir;
};

enum aof_state {
    AOF_OFF,
    AOF_LOADING,  /* at the start, or DEBUG LOADAOF */
    AOF_ON,       /* what is journaled is kept */
    AOF_FAILED,   /* it could not be loaded: the server ends */
    AOF_STOPPING, /* the last group is on its way */
};

struct aof_stats {
    uint64_t tail_dropped_bytes; /* at the last load: behind the last verifiable record */
    uint64_t damaged_bytes;      /* passed over by aof-load-damaged */
    uint64_t failed_commands;    /* in loads */
    int64_t base_size, rewrite_base_size;
    uint64_t rewrites, rewrite_failures; /* failures in a row */
    int64_t last_rewrite_s;              /* -1: none yet */
    int64_t last_rewrite_bytes;          /* the peak of the memory that the last rewrite needed */
    bool last_rewrite_ok, last_write_ok;
};

#define AOF_HEAD_BYTES 64

/* The increment that is written, as it was when it was opened. */
struct aof_watch {
    char *path;                /* owned; of the increment, or NULL */
    struct io_file_id file;    /* not plain: nothing is looked at */
    char head[AOF_HEAD_BYTES]; /* its first bytes */
    size_t head_len;
    int64_t least; /* bytes that it had when they were looked at */
    int64_t looked_us;
};

/* A time in which a replica journals nothing, because too much waits for its disk (aof_gap.c). */
struct aof_gap {
    bool is_open;
    struct stream_point point; /* the stream's position at which the gap began */
    int64_t open_us;           /* since when the journal's open group has had records; 0: it has none */
};

/* The hooks with which server/history stamps the journal, and keeps earlier bases with their increments. */
struct aof_keeper {
    void *owner;
    const int64_t *seconds;             /* the option `history`, which may be 0 within a CONFIG SET */
    void (*before_record)(void *owner); /* for each record outside a transaction; it may journal a stamp */
    /* Called when the files are replaced from memory. Returns the last moment that they can rebuild. */
    int64_t (*end_files)(void *owner);
};
#define AOF_KEEPER_ERROR "history needs appendonly yes and aof-disable-auto-gc no"

struct aof {
    struct aof_conf conf;
    struct aof_parts parts;
    struct aof_place place;
    struct io_lockfile lock; /* of the place, while anything is written there */
    struct aof_manifest manifest;
    struct aof_stats stats;
    struct aof_load *load;
    struct aof_adoption *adoption; /* the snapshot is being copied */
    struct aof_preload *preload;   /* preload-file is being loaded or installed */
    struct aof_backup *backup;     /* from BACKUP START until it is cleaned up */
    struct aof_rewrite *rewrite;
    struct aof_obsolete *deletion;   /* obsolete files are being deleted */
    const struct aof_keeper *keeper; /* borrowed; NULL: no earlier file is kept */
    uint64_t deletions;              /* counts the jobs of `deletion` that have ended */
    struct journal journal;
    struct aof_watch watch;
    struct aof_gap gap;
    struct journal_events events;
    struct journal_sink sink;
    size_t booked_bytes;
    int64_t behind_us; /* since when too much waits for the disk; 0: it does not */
    struct io_timer still;
    enum aof_state state;
    int fd;              /* of the increment, owned; -1: none */
    int64_t older_bytes; /* of base and increments before the one that is written */
    bool strange;        /* the manifest names files that hold more than was loaded, or other data: no rewrite
                            deletes them, */
    bool aside;          /* and a copy of it names them already */
    bool adopted;        /* the base is the snapshot that the start found */
    bool beside;         /* that holds no more than what is loaded, if these are all its keys: */
    uint64_t beside_keys;
    unsigned levels; /* a bit for each feature level in the files, besides keyspace.levels_since_rewrite */
    bool registered, journaling;
    bool published;  /* the manifest on disk, with what the journal says is safe, is all there is in memory */
    bool has_failed; /* a write that clients were promised has failed, and the disk has not recovered */
    bool has_uplink; /* set by replication: the writes come from a primary that is still linked */
    bool walking;    /* the walk under way is the rewrite's */
    bool gc_wanted;  /* obsolete files are to be deleted */
    bool manifest_differs;    /* `keeper` has changed the manifest, which is not stored yet */
    bool deletes_at_once;     /* files that `keeper` has released are deleted even during a rewrite */
    bool on_wanted;           /* appendonly is yes, and waits for what was begun before to end */
    bool rewrite_wanted;      /* as soon as nothing is in its way */
    int64_t rewrite_retry_us; /* not before that */
    int64_t rewrite_failed_us;
    enum { BASE_NOT_OWED, BASE_OWED, BASE_FAILED } new_base; /* for the data that a full sync has brought */
    bool rewrite_limit_told;
    char error[256];                /* what refused writes are told */
    bool was_found;                 /* at the start, whether it was loaded or not */
    bool replaces_missing_snapshot; /* a start loads the files then, even with appendonly no */
    bool reloading, was_on;         /* DEBUG LOADAOF; the state before */
    struct task reload_task;
};

/* Declares the options, before loading. `a` is borrowed, zero-initialised, and outlives the conf. */
void aof_register_options(void *self, struct conf *conf);
/* The modules are there; adds its hooks. */
void aof_init(struct aof *a, const struct aof_parts *parts);
void aof_deinit(struct aof *a);
/* Other servers may write the files from now on: this one ends. */
void aof_let_go(struct aof *a);
void aof_update_lock_holder(struct aof *a); /* after persist_set_port */

void aof_set_keeper(struct aof *a, const struct aof_keeper *keeper);
/* Whether the keeper may release kept files, or set `since_s`, in a->manifest now. */
bool aof_manifest_may_change(const struct aof *a);
void aof_manifest_changed(struct aof *a); /* call it after such a change */

/* CONFIG SET dir: the files are found there from now on. */
bool aof_follow_dir(struct aof *a, struct conf_error *err);

/* Begins to load where appendonly says so. False: logged, the server cannot start. */
bool aof_start(struct aof *a);
/* Has the files rewritten from memory if they were deleted or replaced since the last write. */
void aof_check_files(struct aof *a);
/* Goes on loading for a small piece of work. True: it can go on at once; false: it waits for the disk, or is
 * done (then the state tells). */
bool aof_load_some(struct aof *a);
static inline bool aof_is_loading(const struct aof *a) {
    return a->state == AOF_LOADING;
}

/* Whether the configured persistence has a file: the append-only file, or else that of the save points. */
bool aof_or_snapshot_exists(const struct aof *a);
uint64_t aof_rewrite_work_done(const struct aof_rewrite *w); /* grows while the base is written */
bool aof_has_all_writes(const struct aof *a);                /* once its buffer is written */
/* Begins to replace the data with that of the files. A failure ends the server. */
void aof_load_again(struct aof *a);

/* The stream that replicas follow went on without a change of data: after a crash it goes on behind that,
 * too. */
void aof_note_point(struct aof *a);
/* Whether a replica should apply no more of its stream for the moment, because its disk is behind. */
bool aof_delays_stream(const struct aof *a);
/* At the end of each turn, before replies are sent. */
void aof_turn(struct aof *a);
/* Writes what is left and closes; to be called in each turn until it returns true. What the disk refuses is
 * lost. */
bool aof_stop(void *self);

/* All data was replaced by another's, which no file holds: it begins with a new base. Between two units. */
void aof_begin_anew(struct aof *a);

/* Before SHUTDOWN saves: ends a rewrite. NULL, or why the server cannot end (unless it is forced to). */
const char *aof_before_shutdown(struct aof *a, bool forced);
/* Why the files would lack data if the server ended now, or NULL. */
const char *aof_shutdown_obstacle(const struct aof *a);

/* The feature level that a program needs to load the files. It can be above that of the data. */
unsigned aof_feature_level(const struct aof *a);

/* DEBUG LOADAOF: empties the keyspace and loads again; `session` waits for the reply. */
void aof_reload(struct aof *a, struct call *call);

/* BGREWRITEAOF; module: the aof. */
extern const struct command_binding aof_bindings[];

extern const struct module aof_module; /* self: the aof */

#endif
