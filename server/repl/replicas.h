/* The replicas that follow this server, and what each has.
 *
 *      PSYNC ──┬─ all that it misses is in the backlog ───────────────────────► ONLINE
 *              └─► WAITS ─► SYNCING (full_sync.h) ─┬─ frames ─────────────────► ONLINE
 *                                                  └─► LOADING, until its ACK ─► ONLINE
 *
 * A replica is an ordinary connection whose session has SESSION_REPLICA. What it is sent of the stream is
 * lent to its output from the backlog, once per turn. */
#ifndef TORC_REPL_REPLICAS_H
#define TORC_REPL_REPLICAS_H

#include "common/base/log.h"
#include "server/exec/exec.h"
#include "server/repl/repl_stream.h"

enum replica_state {
    REPLICA_HANDSHAKE, /* it has said something by REPLCONF */
    REPLICA_WAITING,   /* for a full sync */
    REPLICA_SYNCING,
    REPLICA_LOADING, /* it has all of the snapshot: the stream waits for its word */
    REPLICA_ONLINE,
};

struct replica {
    struct link link;
    struct session *session; /* borrowed: it goes first */
    enum replica_state state;
    uint64_t sent;           /* of the stream */
    uint64_t acked, durable; /* what it says that it has, and has on its disk */
    int64_t acked_us;        /* when it said so last */
    int64_t moved_us;        /* when its connection last took something of the snapshot */
    size_t unsent;           /* of its output when it was last looked at, and the pieces since */
    uint64_t owed;           /* of the stream, that has to wait until it has the snapshot */
    int port;
    char *member;                 /* owned: who it is among the members of its group; NULL: it did not say */
    uint64_t epoch;               /* of the only primary that it links to, as it said with that */
    uint64_t asked;               /* of the stream: where it was last asked for its word … */
    int64_t asked_us, renewed_us; /* … and when; when it was asked what it has answered */
    char *announced_host;         /* owned; NULL: its connection tells */
    bool knows_eof, knows_psync, knows_psync2, knows_frames; /* knows_psync: it did not come by SYNC */
    bool snapshot_only;                                      /* redis-cli --rdb: it goes when it has that */
    bool functions_only;
};

struct replicas_parts {
    struct io *io;
    struct logger *log;
    struct exec *exec;
    struct repl_stream *stream;
    /* About the connection of a session: its address, the bytes that wait to be sent, its line in CLIENT
     * LIST. */
    char *(*address)(const struct session *s, char *out);
    size_t (*unsent)(const struct session *s);
    void (*describe)(const struct session *s, struct buf *out);
};

struct replicas {
    struct replicas_parts parts; /* all borrowed */
    struct link all;
    unsigned count; /* beyond GREETING */
    struct exec_observer observer;
    int64_t alone_since_us; /* nobody replicates since then */
    uint64_t told;          /* of the stream, by the latest GETACK */
    uint64_t bytes_out;
    bool silent; /* nothing is added to the stream for their sake */
    /* Whether what this one has counts for what is promised; NULL: it does. */
    bool (*counts)(void *owner, const struct replica *replica);
    void *counts_owner;
    /* Somebody's acks or number changed; set at boot. */
    void (*changed)(void *owner);
    void *owner;
};

void replicas_init(struct replicas *r, const struct replicas_parts *parts);
/* What the session is as a replica, made on first use. */
struct replica *replicas_of(struct replicas *r, struct session *s);
/* From now on it is one. */
void replicas_add(struct replicas *r, struct replica *replica, enum replica_state state, uint64_t sent);
void replicas_ack(struct replicas *r, struct replica *replica, uint64_t offset, bool has_durable,
                  uint64_t durable);

/* At the end of a turn: hands out what is new in the stream. */
void replicas_send_stream(struct replicas *r);
/* Asks all of them how far they are, if one may not have told. */
void replicas_request_acks(struct replicas *r);
/* … in any case: that they answer at all is what matters. */
void replicas_force_acks(struct replicas *r);
/* Closes all connections: they come again and hear what has changed. */
void replicas_disconnect(struct replicas *r);

/* How many online replicas have all up to there; on their disks, too. */
unsigned replicas_count_acked(const struct replicas *r, uint64_t offset, bool durable);
/* Up to where at least `count` online ones have everything; 0: so many are not there. */
uint64_t replicas_quorum_offset(const struct replicas *r, unsigned count);
/* How many online ones have said something within so many seconds. */
unsigned replicas_good(const struct replicas *r, int max_lag_s);
/* The lowest offset that somebody may still have to be sent from the backlog. */
uint64_t replicas_oldest_needed(const struct replicas *r);
const char *replica_state_name(enum replica_state state);
/* "127.0.0.1:6380": where it listens. */
char *replica_name(const struct replicas *r, const struct replica *replica, char *out);
char *replica_host(const struct replicas *r, const struct replica *replica, char *out);

#endif
