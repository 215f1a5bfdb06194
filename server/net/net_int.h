/* What the files of net share.
 *
 * A client's way through a turn is told by the lists that it is on:
 *
 *      on_recv ─► input ─► (parse, run) ─► output ─► (send) ─► on_sent ─► output …
 *                   ▲          │                │
 *         resume ───┘          └ blocked        └► gated, until the commit gate opens
 *      close ─► dying ─► (let go of everything) ─► on_closed: freed
 */
#ifndef TORC_NET_NET_INT_H
#define TORC_NET_NET_INT_H

#include "common/conf/conf_types.h"
#include "common/connection/client_filter.h"
#include "common/connection/client_line.h"
#include "common/io/io_lockfile.h"
#include "common/io/io_stream.h"
#include "common/metrics/rate.h"
#include "common/net/listeners.h"
#include "common/resp/resp_parser.h"
#include "server/exec/hold.h"
#include "server/keyspace/keyspace.h"
#include "server/net/client_identity.h"
#include "server/net/net.h"
#include "server/net/proxies.h"

/* A batch with so many requests takes no further client. Its input then stays in the cache until it runs, and
 * little is parsed twice when the turn's time ends. */
#define NET_BATCH_FULL    256
#define NET_RUN_MAX       256 /* requests of one client in a batch: a flood must leave room for others */
#define NET_BATCH_MAX     (NET_BATCH_FULL + NET_RUN_MAX)
#define NET_BINDS_MAX     16            /* addresses of `bind` */
#define NET_LENT_BYTES    (16 * 1024)   /* so much of a client may stay in receive buffers over turns */
#define NET_BLOCKED_BYTES (64 * 1024)   /* a blocked client may send ahead that much, then it is paused */
#define NET_AHEAD_BYTES   (1024 * 1024) /* any client: beyond it nothing more is read before some was run */
#define NET_UNREAD_MAX    (256 * 1024 * 1024) /* replies not taken: beyond it, further commands wait */
#define NET_TICK_US       100000
#define NET_FDS_RESERVED  32 /* descriptors beside those of clients */

struct net_conf {
    int port, tls_port, tcp_backlog, timeout_s, proxy_timeout_s, tcp_keepalive_s, unixsocketperm;
    struct conf_words bind;
    char *unixsocket, *unixsocketgroup;
    int certificate_user; /* tls-auth-clients-user: enum io_tls_name */
    int64_t socket_mark;
    struct conf_secret requirepass;
    int64_t maxclients;
    bool protected_mode;
    int64_t maxmemory_clients; /* bytes; negative: percent of maxmemory; 0: no limit */
    struct conf_output_limits output_limits;
    uint64_t query_limit;
};

struct net_stats {
    uint64_t connections, rejected;
    uint64_t query_limit_closed, output_limit_closed;
    uint64_t evicted;
    uint64_t runs, run_commands,
        turns_with_requests; /* a run: commands of one client that were parsed together */
};

/* --- clients --- */

/* Input that could not be run at once. Exists only while there is some. */
struct query {
    size_t ahead_bytes;        /* counted with the unsent replies, behind which it has waited */
    struct resp_parser parser; /* its place in the incomplete command at `pos` */
    char *bytes;               /* owned; [pos, len) is not consumed */
    size_t pos, len, cap;
    struct large_arg *large; /* arguments of that command, received straight into their final places */
    size_t large_bytes, large_memory;
};

/* Part of the output that the commit gate holds: all from `chunk` on, until the next mark. */
struct gate_mark {
    uint64_t position;
    uint64_t push_position; /* of the pushes that its replies acknowledge; see waits_for_pushes */
    struct resp_chunk *chunk;
    struct durability_wait *durability_wait; /* owned: what else it waits for; NULL: nothing */
    bool withheld;                           /* … for net_withhold to end */
    bool has_spans;                          /* output outside `spans` may overtake it */
    struct buf spans;                        /* see postponed_replies.c */
    int64_t since_ms;
};
struct gate_marks {
    struct link link; /* in net.gated */
    struct client *client;
    uint32_t first, count, cap; /* marks[first .. count) are pending */
    struct gate_mark *marks;    /* `own`, or owned */
    struct gate_mark own[2];    /* who waits for each reply needs no more */
};

enum client_state {
    CLIENT_EOF = 1 << 0,       /* the peer sends nothing more: served, then closed */
    CLIENT_PUSHED = 1 << 1,    /* got output from others in this turn, which may depend on the latest write */
    CLIENT_CLOSED = 1 << 2,    /* let go of; waits for on_closed */
    CLIENT_HAS_SEG = 1 << 3,   /* `seg` is borrowed */
    CLIENT_FILLING = 1 << 4,   /* the stream receives into an argument */
    CLIENT_BROKEN = 1 << 5,    /* protocol error: nothing more is parsed */
    CLIENT_DELAYED = 1 << 6,   /* waits on net.pushes */
    CLIENT_LEAVES = 1 << 7,    /* to its heir */
    CLIENT_LOST = 1 << 8,      /* see client_failed */
    CLIENT_CLOGGED = 1 << 9,   /* its commands wait until its output has shrunk */
    CLIENT_HAS_HEIR = 1 << 10, /* in net.heirs */
    CLIENT_IS_OVERDUE = 1 << 11,           /* its proxy has missed a health check (proxies.h) */
    CLIENT_PUBLISHED = 1 << 12,            /* its requests of this turn have pushed to a downlink */
    CLIENT_NAMED_BY_CERTIFICATE = 1 << 15, /* its certificate is yet to be looked at for a user */
    CLIENT_UNLIMITED = 1 << 16,            /* see net_session_lift_limits */
    CLIENT_LOGGED_OUT = 1 << 17, /* it was logged in before a RESET, and may have replies from then */
};

#define CLIENT_MAGIC 0x434c4e54u

struct client {
    uint32_t magic;
    uint32_t state; /* enum client_state */
    struct net *net;
    struct io_stream stream;
    struct session session;
    struct link all, input, output, dying;
    /* input: a segment as received, not copied, or a query */
    struct io_buf seg;
    uint32_t seg_pos;
    uint32_t run_bytes; /* input looked at in this batch, for CLIENT LIST */
    struct query *query;
    /* output: chunks given to the stream or waiting for it */
    struct resp_chunk *out_first, *out_last;
    struct resp_chunk *out_unsent; /* first chunk behind those that the send under way covers, NULL: none */
    struct gate_marks *marks;
    struct postponed *postponed;      /* owned; only of a shared connection whose replies may wait */
    struct client_identity *identity; /* owned; NULL: it has said nothing about itself */
    struct io_addr_short peer, local; /* asked once: lists of thousands would ask the kernel for each */
    int64_t created_ms, active_ms, soft_since_ms; /* soft_since_ms 0: below the soft limit */
    struct client_traffic traffic; /* an argument that is received in place counts when it begins */
    /* its memory as the net's sums know it */
    struct link by_memory; /* in net.memory.buckets, while it may be evicted for it */
    size_t memory : 44;
    size_t kind : 3;          /* enum client_kind, as `memory` was counted */
    size_t is_kept_alive : 1; /* by net_session_keepalive: `timeout` does not close it */
    size_t argv_bytes : 16;   /* arguments of its command under way, while that one describes clients */
};
_Static_assert(sizeof(struct client) <= 768, "an idle client costs less than 1 KiB, its names included");

/* Whether the limits of common/connection/login.h apply to its replies. */
static inline bool client_never_logged_in(const struct client *c) {
    return c->session.flags & SESSION_NEEDS_AUTH && !(c->state & CLIENT_LOGGED_OUT);
}

/* What its output keeps from being freed, also values that it only refers to. */
static inline size_t client_output_memory(const struct client *c) {
    return c->session.unsent_memory > c->session.unsent_bytes ? c->session.unsent_memory
                                                              : c->session.unsent_bytes;
}

struct clients_by_id {
    struct client **clients; /* owned; `cap` places, a power of two */
    size_t count, cap;
};

/* The memory of all clients, and those that may be evicted, by the power of two of theirs (memory.c). */
#define NET_MEMORY_BUCKETS 20
struct net_memory {
    size_t leaving_bytes;   /* clients that are being closed, whose memory is about to be freed */
    size_t abandoned_bytes; /* abandoned output, while the pool frees it in slices */
    size_t received_bytes;  /* of the receive buffers that a burst of requests has added */
    bool limited;    /* maxmemory-clients is set: sums are exact after every batch; otherwise once a second */
    bool unfinished; /* more is to be evicted in the next turn */
    size_t sums[CLIENT_KINDS];
    size_t fresh;          /* of that, output written in this turn */
    bool is_short;         /* keys were evicted, or writes refused, within the last second */
    uint64_t evicted_keys; /* a second ago */
    int64_t told_ms;       /* when the log last named a client that takes their room */
    struct link buckets[NET_MEMORY_BUCKETS];
};

struct net_run {
    struct client *client;
    uint32_t first, count;
    size_t base; /* where its first request began: in the segment, or in the query */
    bool from_query;
};

struct net {
    struct net_parts parts;
    struct io *io;
    struct exec *exec;
    struct keyspace *keyspace;
    struct commit_gate *gate;
    struct durability *durability;
    struct logger *log;
    struct net_conf conf;
    struct net_stats stats;
    bool started, closing;
    enum net_withheld withheld;
    struct link postponing; /* connections with postponed replies */
    uint64_t late_position; /* the disk counts as stalled until the journal is safe up to here */

    struct listeners listeners;
    struct io_lockfile unix_lock; /* of the Unix socket's path */
    struct conf_words bound;      /* what is listened on now: copies, to come back to when new ones fail */
    int bound_port, bound_tls_port;
    int listen_keepalive_s; /* what the listeners give their sockets */

    uint64_t next_id;
    size_t client_count; /* accepted and not yet freed */
    size_t live_count;   /* of them, not being closed */
    struct link clients, input, output, gated, dying;
    struct client_heir *heirs; /* owned; a list */
    struct clients_by_id by_id;
    struct proxies proxies;
    struct link pushes;      /* clients with nothing but messages from others: they may wait a little */
    int64_t pushes_since_us; /* since when the first of them waits */
    bool ran;                /* requests were run in this turn */
    bool in_batch;           /* requests point into segments and queries: they must not move */

    struct resp_parser parser; /* for clients that are between commands */
    struct resp_arena arena;
    struct exec_request *requests; /* NET_BATCH_MAX */
    size_t *ends;                  /* input consumed behind each request */
    struct net_run *runs;
    uint32_t request_count, run_count;

    struct net_memory memory;

    int64_t ticked_us;
    struct rate net_in, net_out;
    uint64_t in_base, out_base, reads_base, writes_base; /* io's counters at the last RESETSTAT */
    size_t recent_max_in[8], recent_max_out[8];          /* per second, the last ones */
    unsigned recent_at;
    int64_t recent_second;
    int64_t http_logged_ms; /* when somebody spoke HTTP and the log said so; 0: never */
};

static inline struct client *client_of(const struct session *s) {
    return LIST_OWNER(s, struct client, session);
}

/* For ages and limits of time: a clock that nobody sets. */
static inline int64_t net_now_ms(const struct net *net) {
    return io_now_us(net->io) / 1000;
}

/* --- listen.c --- */
void net_accept(void *net, const struct listener *l, int socket); /* the listeners' callback */
/* Closes and opens listeners after port or bind changed; on failure the old ones are back. */
bool net_relisten(struct net *net, struct conf_error *err);

/* --- client.c --- */
struct session *client_open(struct net *net, int socket, uint64_t session_flags,
                            struct io_tls_context *tls); /* tls NULL: in clear text */
/* At the next safe moment. `why` goes to the log (verbose), NULL: already said. */
void client_close_soon(struct client *c, const char *why);
/* Receiving or sending has failed. A client with requests left becomes CLIENT_LOST: they still run, as after
 * a FIN, and its output is discarded. Any other is closed. */
void client_failed(struct client *c, const char *why);
/* Lets go of all clients that are to be closed. Not inside a batch. */
void clients_bury_dying(struct net *net);
static inline void clients_bury(struct net *net) {
    if (unlikely(!list_empty(&net->dying))) clients_bury_dying(net);
}
extern const struct session_ops client_session_ops;
struct client_identity *client_identity_of(struct client *c);
struct client_names *client_names_of(struct client *c);                /* made on first use */
const struct client_names *client_names_shown(const struct client *c); /* never NULL */
void client_free_names(struct client *c);
/* It waits for others: nobody hears the end of that once the peer has gone. */
static inline bool client_waits(const struct client *c) {
    return (c->session.wait && !session_is_in_progress(&c->session)) ||
           c->session.flags & (SESSION_SUBSCRIBED | SESSION_MONITOR);
}
/* Its request is in a brief hold or in backpressure, or has just been resumed. A proxy, which marks_errors
 * identifies, closes a connection to give up its held request. */
bool client_is_held_briefly(const struct client *c);
/* Something that it has sent is still to be answered: requests, or a command that takes long by itself (KEYS,
 * SAVE). */
static inline bool client_is_served(const struct client *c) {
    return list_linked(&c->input) || (c->state & CLIENT_CLOGGED && c->query) ||
           session_is_in_progress(&c->session) || client_is_held_briefly(c);
}

/* --- by_id.c --- */
void clients_by_id_add(struct clients_by_id *t, struct client *c);
void clients_by_id_remove(struct clients_by_id *t, const struct client *c);
/* NULL: there is none, or it is being closed. */
struct client *client_by_id(const struct net *net, int64_t id);

/* --- input.c --- */
void client_received(struct client *c, struct io_buf buf);
struct slice client_input_behind(struct session *s, const struct exec_request *r);
void client_input_ended(struct client *c);
void client_filled(struct client *c);
void client_input_free(struct client *c);
/* What is to come of a large argument whose length the client has announced, and for which it gets memory
 * when its batch is over. */
size_t client_query_announced(const struct client *c);
bool client_has_input(const struct client *c); /* bytes that were not consumed */
/* Puts it on the input list, if it may run something. */
void client_input_ready(struct client *c);
size_t client_query_bytes(const struct client *c);
/* Of them, what is not yet understood as part of a command: qbuf of CLIENT LIST. */
size_t client_query_unparsed(const struct client *c);

/* --- output.c --- */
void client_output_ready(struct client *c);
void client_push_ready(struct client *c); /* has messages from others: no hurry while the loop is busy */
void client_sent(struct client *c, size_t bytes, int error);
void client_output_free(struct client *c);
size_t client_output_bytes(const struct client *c); /* not yet sent */
enum conf_client_class client_class(const struct client *c);
bool client_is_shared(const struct client *c);  /* pacing.c: a proxy's connection for many clients */
bool client_is_clogged(const struct client *c); /* pacing.c: its commands wait for its unsent output */
/* Closes it soon if it is over a limit for its class. */
void client_check_output_limit(struct client *c);
/* Closes a clogged client soon if it has not logged in and does not read. */
void client_check_login_stall(struct client *c);
void net_gate_opened(void *owner);
void net_gate_failed(void *owner, const char *error);
/* The same where replicas are waited for; the second looks for who has waited too long. */
void net_durability_failed(void *owner, const char *error);
void net_durability_check(struct net *net);
/* Takes what `w` holds, and sends it before the output that waits at the gate. */
void client_output_overtake(struct client *c, struct resp_writer *w);

/* --- memory.c --- */
void net_memory_init(struct net *net);
enum client_kind client_kind(const struct client *c);
size_t client_bytes(const struct client *c);    /* what it takes now */
size_t net_memory_limit(const struct net *net); /* maxmemory-clients in bytes; 0: none */
/* Counts what the client takes now. */
void client_memory_note(struct client *c);
/* It is being closed: what it takes counts for no limit any more … */
void client_memory_leaves(struct client *c);
/* … and is free now, or left to net_free_abandoned_output. */
void client_memory_left(struct client *c);
/* Counts all of them. */
void net_memory_note_all(struct net *net);
void net_memory_next_second(struct net *net);
/* Logs one whose waiting replies take the room of keys; for each client, while memory is short. */
void client_tell_of_replies(struct client *c);
void client_set_ahead_bytes(struct client *c, size_t bytes); /* it has a query */
void net_exempt_abandoned_output(struct net *net);
/* After maxmemory-clients changed. */
bool net_memory_limit_changed(void *owner, struct conf_error *err);
/* Closes the largest clients while all together are over the limit; clients_bury lets go of them. */
void net_memory_evict(struct net *net);
static inline void client_memory_changed(struct client *c) {
    if (unlikely(c->net->memory.limited)) client_memory_note(c);
}

/* --- options.c --- */
void net_register_options(void *self, struct conf *conf);
bool net_raise_descriptor_limit(struct net *net);
/* Whether one more client can use shared memory without taking descriptors that maxclients needs. */
bool net_reserve_shm_descriptors(const struct net *net);

/* --- info.c --- */
void net_tick(void *self, struct loop *loop);
bool net_needs_ticks(void *self);
void net_note_peaks(struct net *net, size_t in, size_t out);

/* --- describe.c --- */
char *client_addr(const struct client *c, bool peer, char *out);
void client_describe(const struct client *c, struct buf *out);
bool client_matches(const struct client *c, const struct client_filter *f);
/* Whether this server has a link to a primary, and it passes the filter. */
bool uplink_matches(const struct net *net, const struct client_filter *f);

static inline bool client_is_unlimited(const struct client *c) {
    return unlikely(c->state & CLIENT_UNLIMITED) && (c->session.flags & SESSION_PEER);
}

/* --- postponed_replies.c --- */

void postponed_begin_request(struct session *s);
/* Call before the session's output is collected. Returns whether that needs a mark. */
bool postponed_end_turn(struct client *c);
void postponed_fill_mark(struct postponed *p, struct gate_mark *mark);
bool postponed_wait_is_long(const struct client *c); /* requires a mark */
/* Copies the output from the mark up to `end` to `rest`, but postpones the replies that are not safe. */
void postponed_take(struct client *c, const struct gate_mark *mark, const struct resp_chunk *end,
                    struct resp_writer *rest);
void postponed_visit_reads(struct session *s,
                           void (*visit)(struct session *s, uint64_t number, struct slice reply));
/* Sends the postponed replies that are safe. `error`, if any, replaces those whose wait began by `until_ms`:
 * all of them, or only those that wait for replicas. */
void postponed_settle(struct net *net, const char *error, int64_t until_ms, bool only_replicas);
void postponed_destroy(struct postponed **p);

#endif
