/* The watchers: sentinels that ask whether this server lives, on a thread and a loop of their own, so that a
 * long command is no death.
 *
 *      data thread                                    watchers' thread
 *      GUARD WATCH ─► socket, terms ─ heartbeat_message ─►   BEAT each 100 ms ─► sentinel
 *      the board: epoch, offset, turn   ─ atomic ─►     └─ RENEWED ◄───────┘
 *      replies leave until  ◄─ atomic ─ the lease ◄───────┘
 *
 * What the sentinel says counts for the lease if it is one of the record, and knows the same set of
 * sentinels. A simulated server has no threads: there the watchers live in its own loop. */
#ifndef TORC_GUARD_HEARTBEAT_H
#define TORC_GUARD_HEARTBEAT_H

#include "common/base/log.h"
#include "common/base/mem.h"
#include "common/io/io_stream.h"
#include "common/io/io_thread.h"
#include "common/record/record.h"

/* Who counts, from the record. */
struct heartbeat_voters {
    uint64_t configuration;
    unsigned count;
    char sentinels[RECORD_SENTINELS_MAX][RECORD_ID_LEN + 1];
};

/* What each thread shows the other: every number by itself, without locks. */
struct heartbeat_board {
    /* the data thread's */
    uint64_t epoch, version, offset;
    uint32_t state;        /* enum member_state */
    bool leads;            /* it writes the stream */
    int64_t turn_since_us; /* when the turn under way began; 0: it sleeps */
    bool waits;            /* replies wait for the lease */
    /* the watchers' */
    int64_t lease_until_us;
    int64_t heard_us; /* of any sentinel; 0: never */
    unsigned watchers;
};
#define BOARD_PUT(field, value) __atomic_store_n(&(field), (value), __ATOMIC_RELAXED)
#define BOARD_GET(field)        __atomic_load_n(&(field), __ATOMIC_RELAXED)

enum heartbeat_kind {
    HEARTBEAT_SOCKET,
    HEARTBEAT_VOTERS,
    HEARTBEAT_BEAT,
    HEARTBEAT_BROADCAST,
    HEARTBEAT_STOP
};

/* In one hand at a time: made by the data thread, done by the watchers', given back and freed. */
struct heartbeat_message {
    struct heartbeat_message *next;
    enum heartbeat_kind what;
    struct io_socket socket;
    char id[RECORD_ID_LEN + 1]; /* of the sentinel; of a member, or "-" */
    const char *word;           /* BYE, STAY */
    struct heartbeat_voters voters;
};

struct heartbeat_stack {
    struct heartbeat_message *top; /* atomic */
    struct io_waker waker;
    bool open; /* atomic: the waker can be fired */
};

struct heartbeat {
    struct io *data_io; /* borrowed, as is the log */
    struct logger *log;
    const char *run_id;           /* borrowed */
    void (*renewed)(void *owner); /* on the data thread: replies waited for the lease, and it is there */
    void *owner;
    struct heartbeat_board board;
    struct heartbeat_stack in, out;
    struct io_waker lease_waker;
    struct io_thread thread;
    bool started, threaded, leaving, joined;
    bool ended; /* atomic */
    /* the watchers' own */
    bool stopping;
    struct io *io;
    struct mem_account account;
    struct io_timer beat;
    struct link sentinels;
    struct heartbeat_voters voters;
};

void heartbeat_init(struct heartbeat *w, struct io *io, struct logger *log);
/* All by the data thread. A socket of a sentinel: it is watched by it from now on. */
void heartbeat_add(struct heartbeat *w, struct io_socket socket, const char *id);
void heartbeat_set_voters(struct heartbeat *w, const struct heartbeat_voters *voters);
/* Something has changed that sentinels want to know at once. */
void heartbeat_send_now(struct heartbeat *w);
/* Says a word to all of them, with a member's id; false: nobody listens. */
bool heartbeat_broadcast(struct heartbeat *w, const char *word, const char *id);
/* True when nothing is left of it. */
bool heartbeat_stop(struct heartbeat *w);

#endif
