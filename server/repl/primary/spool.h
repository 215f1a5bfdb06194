/* A snapshot that goes through a file, for replicas that need its length first (Redis before 3, and simple
 * tools). */
#ifndef TORC_REPL_SPOOL_H
#define TORC_REPL_SPOOL_H

#include "common/base/buf.h"
#include "server/persist/snapshot/snapshot.h"

struct spool;

struct spool_events {
    void *owner;
    void (*length)(void *owner, int64_t bytes);
    void (*take)(void *owner, struct buf *chunk);
    bool (*ready)(void *owner);
    /* The last callback. `error` is NULL if the whole file was delivered. */
    void (*done)(void *owner, const char *error);
};

/* `conf` is that of an ordinary snapshot, and the file is created in its folder. `conf` is borrowed during
 * the call, `events` until `done`. */
struct spool *spool_begin(const struct snapshot_conf *conf, const struct spool_events *events);
void spool_abort(struct spool *s, const char *reason);
/* Call each turn. Reads the next chunk once the receiver is ready for it. */
void spool_turn(struct spool *s);

#endif
