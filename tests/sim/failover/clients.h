/* Clients that count, each on keys of its own, and know what they must hear.
 *
 *      writer n ─► INCRBY <key> <step> ─► whoever answers as a primary
 *      guest n  ─► the same, several at once ─► the proxy
 *      reader n ─► GETEX <key of writer 0> PERSIST ─► server n, where only a primary answers
 *
 * Each counts in steps of another size, so nobody's number passes for somebody else's. Who hears of an
 * increment that may have happened takes another key: so it is always known what the next number has to be,
 * and what the old key holds in the end. A refusal means that nothing has happened. */
#ifndef TORC_TESTS_SIM_FAILOVER_CLIENTS_H
#define TORC_TESTS_SIM_FAILOVER_CLIENTS_H

#include "common/base/buf.h"
#include "common/io/io_stream.h"

#define WRITERS 3
#define GUESTS  3
#define READERS 3 /* one for each server */
#define CLIENTS (WRITERS + GUESTS + READERS)

struct world;

enum client_kind { CLIENT_WRITES, CLIENT_IS_GUEST, CLIENT_READS };

struct tally {
    int64_t heard;   /* increments that it was told of */
    int64_t highest; /* ever: without acks a former primary may come back with what its successor lacked */
    int64_t open;    /* that may have happened besides */
};

struct client {
    struct world *world;
    struct io_stream stream;
    int port; /* that it connected to */
    struct buf in, out;
    enum client_kind kind;
    int number, server;            /* that it talks to */
    struct tally *keys;            /* owned; the last one is in use */
    unsigned key_count, key_first; /* key_first: of the ones that still count */
    unsigned asked;                /* questions without an answer */
    int64_t said_us, next_us;      /* when it asked last, and may ask again */
    int64_t least;                 /* a reader must hear that, or more */
    uint64_t least_epoch;          /* nobody of an earlier one may answer */
    uint64_t answers;
    bool open, up;
};

void clients_init(struct world *w);
/* One more turn of their loop. */
void clients_turn(struct world *w);
/* What was written so far may be gone: an operator said so. */
void clients_forgive(struct world *w);
/* All have been answered `more` times since `before` (of CLIENTS) was noted; readers do not count. */
void clients_note(const struct world *w, uint64_t before[CLIENTS]);
bool clients_are_answered(const struct world *w, const uint64_t before[CLIENTS], uint64_t more);
/* What the primary holds is what they were told. */
void clients_check(struct world *w);
void clients_close(struct world *w);

#endif
