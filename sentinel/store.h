/* The sentinel's durable state: its id and the promises that it has made. A sentinel that loses these
 * files must rejoin with a new id.
 *
 *      sentinel-26379.state     "torc-sentinel <number> <bytes> <crc64>" and a newline, then the state
 *      sentinel-26379.state2    the same format
 *
 * Writes alternate between the two files, and the intact file with the higher number is current.
 * Overwriting in place needs one sync and takes a third of the time of an atomic replacement; a failover
 * waits for several such writes. A write torn by a crash is harmless: no reply that depends on it was
 * sent, and the other file still holds the previous state. */
#ifndef TORC_SENTINEL_STORE_H
#define TORC_SENTINEL_STORE_H

#include "common/base/buf.h"
#include "common/base/log.h"
#include "common/io/io_job.h"
#include "common/io/io_lockfile.h"

struct store {
    struct io_job job;
    struct io *io;
    struct logger *log;
    struct buf path[2], text;
    struct io_lockfile lock; /* of both files */
    /* Sequence number of the latest write; it selects the file, path[number % 2]. It advances only after a
     * successful write, so the last durable state is never overwritten. */
    uint64_t number;
    /* A write is in flight; there is at most one. Meanwhile the disk thread reads `path`, `text` and
     * `number` and sets `error`, and the loop must not change them. */
    bool busy;
    int error; /* errno of the latest write; 0 if it succeeded */
    void (*done)(void *owner, bool ok);
    void *owner;
};

/* Loads the current state into *state, which stays empty at the first start. Returns false, after logging
 * the reason, if another sentinel uses the files, if one is unreadable, or if a stored state was lost. */
bool store_open(struct store *s, struct io *io, struct logger *log, const char *dir, int port,
                struct buf *state, void (*done)(void *owner, bool ok), void *owner);
/* Starts writing a copy of `state`; the store must not be busy. `done` is called in a later turn, and
 * reports success only after the data is synced. */
void store_write(struct store *s, struct slice state);
void store_close(struct store *s); /* the store must not be busy */

#endif
