/* The module that owns a server's values on disk (server/keyspace/disk): its options, its share of each turn,
 * and its fields of INFO. */
#ifndef TORC_DISK_OWNER_H
#define TORC_DISK_OWNER_H

#include "common/conf/conf.h"
#include "server/keyspace/keyspace.h"
#include "server/memory/disk/watch.h"
#include "server/module/module.h"

struct disk_conf {
    uint64_t maxdisk;
    char *dir; /* NULL: that of the data files */
    uint64_t segment_bytes;
    bool spills_all;
};

/* All borrowed. */
struct disk_parts {
    struct io *io;
    struct logger *log;
    struct keyspace *keyspace;
    struct exec *exec;
    const char *const *dir;
    const bool *loading;
    bool (*is_incomplete)(void *server); /* during a load or a full sync */
    void *server;
    size_t (*client_memory)(void *net);
    void *net;
    bool *comes_into_use; /* see `in_use` of struct module */
    bool measured;
};

struct disk_owner {
    struct disk_conf conf;
    struct disk_parts parts;
    struct disk
        *disk;    /* owned; NULL until maxdisk is first set. The keyspace has it while its file is open */
    char *folder; /* owned: the disk-dir of that file */
    uint32_t used_limit; /* the segments of maxdisk in the latest turn; a failed CONFIG SET returns to it */
    bool is_in_memory;   /* that file is on a tmpfs or ramfs */
    bool has_work, has_requests;
    bool lacks_index;      /* the cleaner was woken because no segment index was free */
    uint64_t made_at_wake; /* file.made at that time; a later segment may have taken the freed index */
    bool awaits_flushed;   /* a walk was ended for the space of flushed keys, which are not freed yet */
    bool has_warned;       /* full memory was logged during the current failure of the disk */
    bool has_outgrown; /* a load or a primary's stream has taken memory beyond the limit, which is logged once
                        */
    bool halts_loading; /* the load or stream waits, because it nears the machine's memory */
    bool has_halted;    /* halts_loading was logged since has_outgrown was set */
    bool is_stuck;      /* memory is nearly full, and no value can leave */
    uint64_t measured_locks;
    size_t locked_bytes, client_bytes; /* exempt while no value can leave; see memory.c */
    size_t measured_client_bytes;
    int64_t measured_at_bytes; /* memory plus cold values at the last measure_clients; 0: measure again */
    size_t working_bytes;      /* kept free for working memory, beyond its assured room */
    uint64_t marked_maxdisk;   /* the maxdisk recorded in the loaded data or the AOF; see mark.c */
    bool has_accepted_data;
    const char *advice; /* the latest result of disk_advise */
    struct disk_watch watch;
    /* The part of maxdisk that the file system has no room for. server/persist/space sets it. */
    uint64_t shortfall_bytes;
    bool is_all_cold;     /* TORC_TEST_ALL_COLD */
    size_t buffer_bytes;  /* booked to ACCOUNT_BUFFERS: the list of damaged keys */
    size_t request_bytes; /* booked to ACCOUNT_QUERIES: values and buffers that requests hold */
};

/* Checks the options against each other. It needs no disk_start, so that --check can call it. */
bool disk_check_options(const struct disk_owner *o, struct conf_error *err);
/* Returns a warning about options that are valid but probably a mistake, or NULL. It can be called before
 * disk_start. */
const char *disk_advise(const struct disk_owner *o, const struct keyspace_conf *limits);
/* Returns false, and has logged why, if the file cannot be made. */
bool disk_start(struct disk_owner *o, const struct disk_parts *parts);
/* Call it after the data is loaded at startup. Returns false, and has logged why, if keys would be evicted
 * because maxdisk is lower than when the data was written. `may_shrink` skips that check. */
bool disk_accept_data(struct disk_owner *o, bool may_shrink);
/* Call the first of these two functions before keyspace_deinit, and the second after it. */
void disk_drain(struct disk_owner *o);
void disk_deinit(struct disk_owner *o);

extern const struct state_kind disk_mark_state;
extern const struct module disk_module;

#endif
