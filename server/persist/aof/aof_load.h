/* Reading base and increments back in: in pieces, so that clients are answered meanwhile. */
#ifndef TORC_PERSIST_AOF_LOAD_H
#define TORC_PERSIST_AOF_LOAD_H

#include "server/persist/aof/aof.h"

enum aof_load_state {
    AOF_LOAD_MORE,  /* it can go on at once */
    AOF_LOAD_WAITS, /* for the disk; a callback of io_turn ends that */
    AOF_LOAD_DONE,
    AOF_LOAD_FAILED, /* the reason was logged */
};

/* A snapshot's place in the files (aof_checkpoint.c). */
struct aof_checkpoint {
    int increment;          /* index in the manifest */
    int64_t older_bytes;    /* of the files before it */
    struct aof_group group; /* the last one that the snapshot has */
    uint64_t keys;          /* of the snapshot; a repair may have dropped some */
    unsigned levels;        /* as in struct aof, for the parts that are not read */
};

/* Opens the files of `m`, which is borrowed until the end. NULL: a file is missing; logged. `a` gives the
 * configuration and the modules, and gets the statistics. */
struct aof_load *aof_load_create(struct aof *a, const struct aof_place *place, const struct aof_manifest *m);
/* Before the first step: loads the snapshot in place of all that precedes its checkpoint. If the snapshot
 * turns out to be damaged, the files are loaded from their beginning after all. */
void aof_load_from_snapshot(struct aof_load *l, const struct aof_checkpoint *checkpoint);
/* Empties all databases, before a load. */
void aof_load_drop_data(struct keyspace *ks);
enum aof_load_state aof_load_step(struct aof_load *l);
/* The journal's position behind what was read. */
uint64_t aof_load_position(const struct aof_load *l);
uint64_t aof_load_commands(const struct aof_load *l);
/* Where the data stands in the stream of changes, as far as the files tell. */
void aof_load_point(const struct aof_load *l, struct stream_point *out);
bool aof_load_is_idle(const struct aof_load *l); /* nothing of it is with a helper */
/* When it is idle. */
void aof_load_destroy(struct aof_load **l);

#endif
