/* The per-thread base of all proxy modules: event loop, reply buffers and settings. Also the calls by
 * which threads talk to each other; the "crew" is the set of all threads of a service.
 *
 *      thread 1: CLIENT LIST ─► call ─► thread 0: visit ─► thread 1: visit ─► thread 2: visit ─► thread 1: done
 *
 * No thread reads data that another thread writes. A call moves from thread to thread and has one owner at
 * a time, so it needs no lock. On each thread it visits one module (a "member"), and it ends on the thread
 * that started it. */
#ifndef TORC_PROXY_THREAD_H
#define TORC_PROXY_THREAD_H

#include "common/base/list.h"
#include "common/base/log.h"
#include "common/base/panic.h"
#include "common/base/working_memory.h"
#include "common/io/io.h"
#include "common/resp/resp_parser.h"
#include "common/resp/resp_writer.h"
#include "proxy/core/options.h"

#define PROXY_MEMORY_ERROR                                                                                   \
    "OOM the request needs more working memory than is free. Ask for less at once, or raise "                \
    "'proxy-working-memory'"

struct hints;
struct large_arg;
struct regional_table;
struct request;
struct reservations;
struct thread;
struct watermarks;

/* --- all threads --- */

struct crew {
    struct thread *const *threads;
    unsigned count;
    unsigned occupied;               /* atomic: threads that have clients or still accept them */
    unsigned clients;                /* atomic: clients of all threads, for maxclients */
    struct watermarks *watermarks;   /* atomic, owned: of fresh-reads-scope proxy; NULL: not used yet */
    struct hints *hints;             /* atomic: the stale copies of a pool (servers/hints.h), or NULL */
    struct regional_table *regional; /* atomic: regional/table.h; NULL: not used yet */
    /* atomic: commands/admission/abandoned.c */
    struct reservations *reservations;
    unsigned reservation_count;
    int64_t slow_until_us;

    char sender_id[25];                /* names its connections; a secret, because a name yields replies */
    char run_id[41];                   /* shown by INFO, like the next two fields */
    const char *program, *config_file; /* borrowed; NULL: unknown */
};

/* The modules that a call can visit. Each thread has one of each. */
enum crew_member { CREW_SERVERS, CREW_CLIENTS, CREW_COMMANDS, CREW_MEMBERS };

struct crew_call;
typedef bool crew_visitor(void *member, struct crew_call *call);

struct crew_call {
    struct crew_call *next; /* in an inbox */
    struct thread *origin;  /* runs `done` */
    unsigned at, end;       /* the range of threads still to visit */
    enum crew_member to;
    /* Runs on each thread, with the struct that the module registered there. Returns false to suspend the
     * call until crew_go_on is called on that thread. */
    crew_visitor *visit;
    /* Runs at the end and frees the call. At shutdown it may run before all threads were visited. */
    void (*done)(struct crew_call *call);
};

struct crew_inbox {
    struct io_waker waker;
    struct crew_call *newest; /* atomic: a stack that any thread pushes to */
    bool open;                /* atomic: the waker can be fired */
};

/* --- one thread --- */

/* Counters of the thread, in addition to those of its modules. */
struct thread_stats {
    uint64_t connections, rejected, commands, protocol_errors;
    uint64_t unread;    /* clients closed for exceeding the output buffer limit */
    uint64_t oversized; /* and for exceeding the query buffer limit */
    uint64_t forwarded, split, everywhere, local;
    uint64_t moved, detours, timeouts, refused_down;
    uint64_t across, across_retries; /* requests across shards, and their repeated attempts (across.h) */
    uint64_t across_waits;           /* blocking commands across shards that had to wait (waiters.h) */
    uint64_t copies_missed;          /* writes that failed on a server with a copy */
    uint64_t fresh_replica, fresh_primary, fresh_diverted, fresh_unplaced; /* commands/stats/figures.c */
    uint64_t lagging_skipped, uses_sent, uses_dropped;
    uint64_t given_back; /* pops that were undone for disconnected clients (requeue.h) */
    uint64_t replies_recovered, writes_resent;     /* after inquiries (recovery.h) */
    uint64_t bytes_in, bytes_out;                  /* client traffic */
    uint64_t cache_hits, cache_fills, cache_joins; /* reads of hot keys (cache/hot_cache.h) */
    uint64_t cache_invalidations, cache_evictions, cache_flushes, cache_declined;
    /* commands/stats/figures.c says what these count. */
    uint64_t regional_answers, regional_offline_answers, regional_waits, regional_passed, regional_no_room;
    uint64_t regional_batches, regional_retries, regional_expired, regional_lost;
    uint64_t denied_auth, denied_command, denied_key, denied_channel,
        denied_database; /* ACL denials (access.h) */
};

struct thread {
    unsigned index;
    struct crew *crew; /* borrowed */
    struct io *io;
    int64_t started_us;               /* on the clock of io_now_us */
    struct logger *log;               /* borrowed */
    struct proxy_settings *settings;  /* refcounted */
    const struct proxy_options *conf; /* the options in `settings` */
    struct crew_inbox inbox;
    void *members[CREW_MEMBERS];

    struct resp_pool pool;
    struct resp_arena arena;
    struct large_arg *large_arg;         /* large arguments of the command being dispatched, or NULL */
    struct resp_writer own_reply;        /* scratch writer for a local reply that must be queued */
    struct request *spare_requests;      /* request.c */
    unsigned spare_count, spare_replies; /* all of them, and those with a reply buffer */
    uint64_t requests_made;
    uint64_t senders;    /* how many connections it has named */
    struct link retries; /* retry.c */
    struct io_timer retry_timer;
    struct thread_stats stats;
    struct working_memory working; /* for the results that it merges */
    uint64_t random_state;         /* state of thread_random */
    bool closing;                  /* the process is shutting down */
    bool ended;                    /* all threads have stopped; calls are no longer passed on */
};

/* Must run on the thread itself. `crew` and `log` are borrowed, and `settings` is held. `world` is NULL
 * outside simulations. On failure it logs the reason and returns false; only thread_deinit may follow. */
bool thread_init(struct thread *t, unsigned index, struct crew *crew, struct proxy_settings *settings,
                 struct logger *log, struct sim_world *world);
void thread_deinit(struct thread *t);
/* Switches to changed options. `fresh` is held. */
void thread_set(struct thread *t, struct proxy_settings *fresh);
/* Returns a pseudo-random number. Not for secrets. */
uint32_t thread_random(struct thread *t);

/* --- calls (crew.c) --- */

/* Starts accepting calls. All members must be registered. */
void crew_open(struct thread *t);
/* Finishes the calls left in the inboxes, after all threads have stopped. */
void crew_end(struct crew *crew);

/* Sends the call through `count` threads, starting at `first`. `to`, `visit` and `done` must be set.
 * `done` may run before this returns. */
void crew_start(struct thread *t, struct crew_call *call, unsigned first, unsigned count);
/* Like crew_start, for all threads and for one. If `done` is NULL, the call is freed afterwards, so it must
 * be at the start of its allocation. */
void crew_visit_all(struct thread *t, struct crew_call *call, enum crew_member to, crew_visitor *visit,
                    void (*done)(struct crew_call *call));
void crew_visit(struct thread *t, unsigned thread, struct crew_call *call, enum crew_member to,
                crew_visitor *visit, void (*done)(struct crew_call *call));
/* Continues a call that `visit` suspended on `t`. */
void crew_go_on(struct thread *t, struct crew_call *call);

/* --- lists of waiting work --- */

static inline void *list_take_first(struct link *head, size_t offset) {
    struct link *first = head->next;
    if (first == head) return NULL;
    list_remove(first);
    return (char *)first - offset;
}
/* Takes the owners off the list until it is empty. The loop's body may add and remove any. */
#define LIST_DRAIN(type, it, head, member)                                                                   \
    for (type * it; (it = list_take_first(head, offsetof(type, member))) != NULL;)

/* A number as the key of a map. */
static inline struct slice number_key(const uint64_t *number) {
    return (struct slice){(const char *)number, sizeof(*number)};
}

#endif
