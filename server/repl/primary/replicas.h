/* The replicas that are connected to this server, and how much of the stream each has acknowledged. */
#ifndef TORC_REPL_REPLICAS_H
#define TORC_REPL_REPLICAS_H

#include "common/base/log.h"
#include "server/exec/exec.h"
#include "server/repl/core/repl_stream.h"
#include "server/repl/primary/site_link.h"

#define REPLICA_SILENCE_US 1000000 /* after which the answer to a GETACK is overdue */

enum replica_state {
    REPLICA_HANDSHAKE, /* it has sent REPLCONF, but not yet PSYNC */
    REPLICA_DEFERRED,  /* it is far and lacks much, which a member at its site may give it */
    REPLICA_WAITING,   /* it waits for a full sync to start */
    REPLICA_SYNCING,
    REPLICA_LOADING, /* it was sent the whole snapshot, or syncs with a relay; its first ACK ends that */
    REPLICA_ONLINE,
};

/* How far a replica in REPLICA_WAITING has come towards a catch-up (catch_up.c). */
enum catch_up_state { CATCH_UP_NO, CATCH_UP_WANTED, CATCH_UP_COMPARING, CATCH_UP_READY };

struct replica {
    struct link link;
    struct replicas *replicas;       /* borrowed; the list that it is in */
    struct session *session;         /* borrowed; the replica is freed when its session ends */
    struct site_link *far;           /* owned; NULL unless it is at another site */
    struct snapshot_part *part;      /* owned; NULL unless it is a proxy that wants one */
    struct file_queue *stream_queue; /* owned, or NULL; has the stream up to `sent` (overflow.c) */
    enum replica_state state;
    enum catch_up_state catch_up;
    uint64_t sent; /* the offset up to which it was sent the stream; invariant: sent <= the applied offset */
    /* The offsets that it has acknowledged as applied and as synced to its disk. Invariants: both only
     * grow, and durable <= acked <= the applied offset. */
    uint64_t acked, durable;
    int64_t acked_us;   /* time of its last ACK */
    int64_t syncing_us; /* when it last said that it is still syncing */
    int64_t moved_us;   /* when its connection last made progress with the snapshot */
    size_t unsent;      /* its unsent output at the last check, plus the chunks added since */
    uint64_t owed;      /* stream bytes in memory that are not in its connection yet */
    /* Ticks of the second's timer since its last sign of life. A stall of this server is only one tick, so it
     * does not make the replica look silent. */
    unsigned silent_ticks;
    bool has_acked; /* the replica has loaded its snapshot; `acked` may still be 0 */
    int port;
    char *member;                 /* its member id, owned; NULL: it sent none */
    uint64_t epoch;               /* it links only to the primary of this epoch, by its own report */
    uint64_t record_version;      /* the version of the record that it has stored, by its own report */
    uint64_t logged_move;         /* the id in its last move log, by its own report */
    uint64_t asked;               /* offset of the oldest GETACK that it has not answered; 0: none */
    int64_t asked_us, renewed_us; /* when that GETACK was sent, and when the last answered one was */
    bool was_current;             /* it has once had all writes, or has answered a GETACK promptly */
    char *announced_host;         /* owned; NULL: the connection's address is used */
    bool capa_eof, used_psync, capa_psync2, capa_frames; /* used_psync: it sent PSYNC, not SYNC */
    bool sent_version;                                   /* Valkey 8 and later do; Redis does not */
    bool reads_valkey_format;                            /* it has announced Valkey 9 or later */
    bool is_newer_reader;                                /* by its handshake, it needs RDB_FOR_NEWER */
    bool snapshot_only; /* redis-cli --rdb: it is disconnected after the snapshot */
    bool functions_only, capa_catch_up;
    bool capa_site_catch_up; /* between sites, it takes a catch-up of any size */
    bool capa_outlines; /* it completes outlines of receipts, and knows which records stay out of its file */
    bool keeps_transactions; /* it stores the locks and commit records of transactions across shards */
    /* The feature level that it has stated, and the lowest one among it and the replicas behind it. */
    unsigned level, chain_level;
    bool is_redis_with_modules; /* it has its level from redis-replicas-have-modules */
    bool no_delay;              /* its snapshot does not wait for more replicas */
    bool is_tool; /* a backup or an import: it keeps no copy, so it is not listed, counted or promoted */
    bool capa_uses, reports_uses;   /* it can report the keys that it reads; the latest PING asked it to */
    char site[RECORD_SITE_MAX + 1]; /* by its own report; "": it named none */
};

/* Whether it is a server that replicates this one, or has asked to. */
static inline bool replica_is_server(const struct replica *replica) {
    return replica->state != REPLICA_HANDSHAKE && !replica->is_tool;
}
static inline bool replica_is_online_server(const struct replica *replica) {
    return replica->state == REPLICA_ONLINE && !replica->is_tool;
}

static inline bool replica_has_relay(const struct replica *replica) {
    return replica->far && replica->far->relay[0];
}
/* Whether the plain stream is sent to it. That includes a far replica whose snapshot is still in a spool. */
static inline bool replica_takes_stream(const struct replica *replica) {
    return replica->state == REPLICA_ONLINE || (replica->state == REPLICA_LOADING && replica->capa_frames);
}
/* Its last sign of life. Long after the replica is ONLINE, its snapshot may still cross a slow link, or its
 * catch-up still check the other keys. */
static inline int64_t replica_heard_us(const struct replica *replica) {
    return replica->syncing_us > replica->acked_us ? replica->syncing_us : replica->acked_us;
}
/* Whether it is far, or has this server as its relay, and so gets a catch-up however many keys differ. */
static inline bool replica_prefers_catch_up(const struct replica *replica) {
    return replica->capa_site_catch_up && (replica->far || replica->is_tool);
}
/* Where its snapshot and its stream are written. */
static inline struct resp_writer *replica_output(const struct replica *replica) {
    return replica->far ? &replica->far->queue : &replica->session->reply;
}

struct replicas_parts {
    struct io *io;
    struct logger *log;
    struct exec *exec;
    struct repl_stream *stream;
    /* For a session's connection: its address, the number of unsent bytes, and its line in CLIENT LIST. */
    char *(*address)(const struct session *s, char *out);
    size_t (*unsent)(const struct session *s);
    void (*describe)(const struct session *s, struct buf *out);
};

struct replicas {
    struct replicas_parts parts; /* all borrowed */
    struct link all;
    unsigned count;          /* replicas past REPLICA_HANDSHAKE */
    unsigned far_count;      /* those of them at other sites */
    int64_t alone_since_us;  /* when the last replica disconnected */
    uint64_t counted_offset; /* the highest that a replica of the quorum has ever acknowledged */
    int64_t counted_ack_us;  /* time of the last progress in the quorum, or of the promotion */
    uint64_t getack_offset;  /* offset after the latest GETACK */
    uint64_t bytes_out;
    bool silent; /* no GETACK is appended: the stream of a fenced primary is frozen */
    /* Whether a replica's acknowledgements count towards the quorum. If NULL, all do. */
    bool (*counts)(void *owner, const struct replica *replica);
    void *counts_owner;
    /* Set at boot. Called when a replica comes, goes or acknowledges. */
    void (*changed)(void *owner);
    void *owner;
};

void replicas_init(struct replicas *r, const struct replicas_parts *parts);
void replicas_session_gone(void *owner, struct session *s);
/* The session's replica struct, which is created on first use. */
struct replica *replicas_of(struct replicas *r, struct session *s);
/* Ends the handshake: the session is a replica from now on. */
void replicas_add(struct replicas *r, struct replica *replica, enum replica_state state, uint64_t sent);
void replicas_ack(struct replicas *r, struct replica *replica, uint64_t offset, bool has_durable,
                  uint64_t durable);

/* Adds these bytes of the stream to its output, in a frame if its snapshot is still being sent. */
void replica_lend_stream(struct replica *replica, struct backlog *backlog, uint64_t from, uint64_t to);
/* Adds the new part of the stream to the replica's output, if its state allows. Returns the bytes added. */
uint64_t replica_queue_stream(struct replicas *r, struct replica *replica);
/* Call at the end of a turn. Sends the new part of the stream to the replicas that are not far. */
void replicas_send_stream(struct replicas *r);
/* Appends REPLCONF GETACK, unless the stream has not grown since the last one. */
void replicas_request_acks(struct replicas *r);
/* Appends REPLCONF GETACK even then, because the replies renew the primary's lease. */
void replicas_force_acks(struct replicas *r);
/* Disconnects all replicas. They reconnect, and so learn of a new replication id. */
void replicas_disconnect(struct replicas *r);

/* How many replicas are connected, without tools. */
unsigned replicas_count_servers(const struct replicas *r);
/* How many online replicas have acknowledged `offset`; if `durable`, as synced to their disks. */
unsigned replicas_count_acked(const struct replicas *r, uint64_t offset, bool durable);
/* Whether the replica is online, and its acknowledgements count towards the quorum. */
bool replica_counts_in_quorum(const struct replicas *r, const struct replica *replica);
/* The highest offset that at least `count` online replicas of the quorum have acknowledged; 0 if there are
 * fewer. */
uint64_t replicas_quorum_offset(const struct replicas *r, unsigned count);
/* How many online replicas have sent an ACK within `max_lag_s`. */
unsigned replicas_good(const struct replicas *r, int max_lag_s);
/* The lowest offset that a replica may still have to be sent from the backlog. */
uint64_t replicas_oldest_needed(const struct replicas *r);
const char *replica_state_name(enum replica_state state);
/* The address at which the replica listens, such as "127.0.0.1:6380". */
char *replica_name(const struct replicas *r, const struct replica *replica, char *out);
char *replica_host(const struct replicas *r, const struct replica *replica, char *out);

#endif
