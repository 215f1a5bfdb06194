/* The copy stream: the bytes that take slots from the source of a move to its target. It is a sequence of
 * records in the form of RESP commands:
 *
 *      #keys <db> <slot> <keys in that table> <RDB records>    keys with small values, in bulk
 *      SELECT, and any write command                           pieces of large values; writes during the copy
 *      #drop <slot>                                            the slot will be sent again
 *      #ttls <item>                                            at the end: the slots' part of ttl_cache.h
 *      #watch <item>                                           at the end: see inherited_watches.h
 *      #library <text>, #script <text> <1 or 0>, …             state that is not keys (copy_state.h)
 *
 * Each record leaves the target's keyspace valid, so the target can journal it and take snapshots at any
 * time.
 *
 * The target fetches the stream with
 *
 *      CLUSTER FETCHSLOTS <move id> [<feature level>]     ─► [keys, bytes of memory, databases]; starts anew
 *      CLUSTER FETCHSLOTS <move id> TTLS                  ─► bytes that cannot go to disk (0.4.0: OK);
 *                                                            only then is #ttls sent
 *      CLUSTER FETCHSLOTS <move id> WATCHES               ─► OK (0.4.0: an error); only then is #watch sent
 *      CLUSTER FETCHSLOTS <move id> <applied> <backlog>   ─► [bytes, more is ready: 0 or 1]
 *                                                            at the end: [bytes, 0, final offset, digest]
 *
 * The level is what the target and its replicas can apply. It is left out if it is the base level, and for a
 * source that does not know the argument.
 *
 * `applied` is the offset that the target has reached, and `backlog` how many bytes its replicas and its disk
 * are behind that. The source slows down by them, and freezes only when both are close to the end. */
#ifndef TORC_MIGRATION_COPY_STREAM_H
#define TORC_MIGRATION_COPY_STREAM_H

#include "common/base/hash.h"
#include "common/commands/command.h"
#include "common/slots/slot_set.h"
#include "server/keyspace/keyspace.h"

#define COPY_KEYS  "#keys"
#define COPY_DROP  "#drop"
#define COPY_TTLS  "#ttls"
#define COPY_WATCH "#watch"

#define COPY_CHUNK_BYTES ((size_t)128 << 10)

/* The command of a record; NULL if it is unknown or has the wrong number of arguments. */
const struct command_spec *copy_stream_command(const struct slice *argv, int argc);
/* Whether this command may change keys by itself, unlike a script or a message. */
bool copy_stream_carries(const struct command_spec *spec);

/* Records that wait at the source. They are kept in chunks, because one buffer would be copied as it grows.
 */
struct copy_chunk;
struct copy_queue {
    struct copy_chunk *first, *last; /* owned */
    size_t chunk_bytes;              /* in the chunks, and not consumed */
    size_t chunk_memory;             /* allocated for the chunks */
    size_t consumed;                 /* of the first chunk */
    size_t longest;                  /* the largest chunk so far */
    struct buf open;                 /* records are appended here */
    int db;                          /* selected at the end; -1: none */
};

void copy_queue_init(struct copy_queue *q);
void copy_queue_deinit(struct copy_queue *q);
static inline size_t copy_queue_bytes(const struct copy_queue *q) {
    return q->chunk_bytes + q->open.len;
}
size_t copy_queue_memory(const struct copy_queue *q);
void copy_queue_select(struct copy_queue *q, int db);
void copy_queue_put(struct copy_queue *q, const struct slice *argv, int argc);
/* Call after appending to `open` directly. */
void copy_queue_cut(struct copy_queue *q);
/* Moves all of `from`, of which nothing was consumed, to the end of `q`. */
void copy_queue_splice(struct copy_queue *q, struct copy_queue *from);
/* The first bytes, at most two chunk sizes; valid until the queue changes. */
struct slice copy_queue_peek(struct copy_queue *q);
void copy_queue_consume(struct copy_queue *q, size_t len);

/* The digest that both sides compare at the end. It covers every byte of the stream, and what the stream has
 * led to: the number of keys, and the number and sum of their deadlines, for each slot and database. */
struct copy_digest {
    XXH3_state_t *state; /* in `room`, aligned */
    char room[sizeof(XXH3_state_t) + 64];
};
void copy_digest_init(struct copy_digest *d); /* `d` must not move afterwards */
void copy_digest_add(struct copy_digest *d, struct slice bytes);
/* Not negative, so that it fits a RESP integer. */
int64_t copy_digest_result(const struct copy_digest *d, const struct keyspace *ks,
                           const struct slot_set *slots);

#endif
