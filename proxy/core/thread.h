/* What every module of a thread stands on: its loop, its memory for replies, the settings; and how threads
 * ask each other, by messages.
 *
 *      thread 1: CLIENT LIST ─► call ─► thread 0: visit ─► thread 1: visit ─► thread 2: visit ─► thread 1: done
 *
 * No thread reads what another one writes. A call goes from thread to thread and is in one hand at a time, so
 * nothing needs a lock. It visits one kind of member, which gets its own struct; the thread that asked ends
 * it. */
#ifndef TORC_PROXY_THREAD_H
#define TORC_PROXY_THREAD_H

#include "common/base/list.h"
#include "common/base/log.h"
#include "common/base/panic.h"
#include "common/io/io.h"
#include "common/resp/resp_parser.h"
#include "common/resp/resp_writer.h"
#include "proxy/core/options.h"

struct large_arg;
struct request;
struct thread;

/* --- all threads --- */

struct crew {
    struct thread *const *threads;
    unsigned count;
    unsigned occupied;                 /* atomic: threads that have clients, or may get some */
    unsigned clients;                  /* atomic: of all threads, for maxclients */
    char run_id[41];                   /* of this and the next two INFO tells */
    const char *program, *config_file; /* borrowed; NULL: unknown */
};

/* Who can be visited: each thread has one of each. */
enum crew_member { CREW_SERVERS, CREW_CLIENTS, CREW_COMMANDS, CREW_MEMBERS };

struct crew_call {
    struct crew_call *next; /* in an inbox */
    struct thread *origin;  /* runs `done` */
    unsigned at, end;       /* threads that it has still to visit */
    enum crew_member to;
    /* `member` is what the visited thread registered. False: not done with yet; crew_go_on will be called
     * there. */
    bool (*visit)(void *member, struct crew_call *call);
    /* The end: the owner frees it. When the process ends it comes early. */
    void (*done)(struct crew_call *call);
};

struct crew_inbox {
    struct io_waker waker;
    struct crew_call *newest; /* atomic: a stack that any thread pushes to */
    bool open;                /* atomic: the waker can be fired */
};

/* --- one of them --- */

/* What it counts, besides what its members do. */
struct thread_stats {
    uint64_t connections, rejected, commands, protocol_errors;
    uint64_t unread; /* clients that were closed because they did not read */
    uint64_t forwarded, split, everywhere, local;
    uint64_t moved, timeouts, refused_down;
    uint64_t copies_missed;       /* writes that a server with a copy did not take */
    uint64_t given_back;          /* elements that were popped for a client that had left */
    uint64_t bytes_in, bytes_out; /* of clients */
    uint64_t denied_auth, denied_command, denied_key, denied_channel; /* to users (access.h) */
};

struct thread {
    unsigned index;
    struct crew *crew; /* borrowed */
    struct io *io;
    int64_t started_us;               /* on the clock of io_now_us */
    struct logger *log;               /* borrowed */
    struct proxy_settings *settings;  /* held */
    const struct proxy_options *conf; /* what is in it */
    struct crew_inbox inbox;
    void *members[CREW_MEMBERS];

    struct resp_pool pool;
    struct resp_arena arena;
    struct large_arg *large_arg;    /* large arguments of the command that is being dispatched; NULL: none */
    struct resp_writer own_reply;   /* a reply of ours that has to wait its turn, while it is written */
    struct request *spare_requests; /* request.c */
    unsigned spare_count;
    uint64_t requests_made;
    struct link retries; /* retry.c */
    struct io_timer retry_timer;
    struct thread_stats stats;
    uint64_t random_state; /* state of thread_random */
    bool closing;          /* the process ends */
    bool ended;            /* and so did all threads: calls end where they are */
};

/* By the thread itself. crew and log are borrowed, settings are held. `world`: of a simulation, else NULL.
 * False: the log says why, and thread_deinit is the only call left. */
bool thread_init(struct thread *t, unsigned index, struct crew *crew, struct proxy_settings *settings,
                 struct logger *log, struct sim_world *world);
void thread_deinit(struct thread *t);
/* The options changed. `fresh` is held. */
void thread_set(struct thread *t, struct proxy_settings *fresh);
/* A number that nobody counts on to be secret. */
uint32_t thread_random(struct thread *t);

/* --- calls (crew.c) --- */

/* All members are there: from now on it takes calls. */
void crew_open(struct thread *t);
/* After all threads have ended: ends what is left in their inboxes. */
void crew_end(struct crew *crew);

/* Sends the call through `count` threads from `first` on; `to`, `visit` and `done` are set. May end before it
 * returns. */
void crew_start(struct thread *t, struct crew_call *call, unsigned first, unsigned count);
/* The visit of `t` is over. */
void crew_go_on(struct thread *t, struct crew_call *call);

#endif
