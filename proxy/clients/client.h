/* A client of the proxy: its input cut into commands, its queue of requests, its output.
 *
 *      on_recv ─► parse in place ─► dispatch ─► queue ─► (replies, in order) ─► outlet ─► stream
 *                    │ incomplete, or must wait
 *                    ▼
 *                  tail (owned copy; parsed again when the client may go on)
 *
 * A command waits (client_hold) when what is before it must be answered first: it changes the connection's
 * state, the slot map changed meanwhile, or the client has too much under way. Then its bytes stay in the
 * tail, receiving is paused, and the client goes on once its queue is empty. */
#ifndef TORC_PROXY_CLIENT_H
#define TORC_PROXY_CLIENT_H

#include "common/base/list.h"
#include "common/metrics/histogram.h"
#include "common/net/outlet.h"
#include "common/resp/resp_parser.h"
#include "proxy/core/request.h"
#include "proxy/servers/servers.h"

enum client_flags {
    CLIENT_NEEDS_AUTH = 1 << 0, /* unless everybody may come in: client_needs_auth */
    CLIENT_CLOSE_WHEN_SENT = 1 << 1,
    CLIENT_EOF = 1 << 2,      /* sends nothing more; its requests are still answered */
    CLIENT_HELD = 1 << 3,     /* waits for its queue to empty */
    CLIENT_FULL = 1 << 4,     /* has too much under way */
    CLIENT_READONLY = 1 << 5, /* may be served by replicas */
    CLIENT_CLOSED = 1 << 6,
    CLIENT_MID_REPLY = 1 << 7, /* half a reply is in its output: nothing may come between */
    CLIENT_PAUSED = 1 << 8, /* waits for the end of CLIENT PAUSE, or for the first roster (users/access.h) */
    CLIENT_MONITORS = 1 << 9,  /* sees all commands */
    CLIENT_MUTE = 1 << 10,     /* CLIENT REPLY OFF */
    CLIENT_SKIPS = 1 << 11,    /* CLIENT REPLY SKIP: the next command is not replied to */
    CLIENT_SKIPPING = 1 << 12, /* and this is the one */
    CLIENT_NO_EVICT = 1 << 13, /* shown by CLIENT LIST, and no more */
    CLIENT_NO_TOUCH = 1 << 14,
    CLIENT_READWRITE = 1 << 15,       /* is served by primaries */
    CLIENT_WAITS = 1 << 16,           /* for replicas: WAIT, WAITAOF */
    CLIENT_GOT_PUSHES = 1 << 17,      /* was sent messages, which come without being asked for */
    CLIENT_LOST = 1 << 18,            /* the connection went on which it watched keys */
    CLIENT_READS_LARGE_ARG = 1 << 19, /* the latest cargo is being received */
    CLIENT_TARGET = 1 << 20,          /* gets invalidations of others: CLIENT TRACKING … REDIRECT */
    CLIENT_RESTRICTED = 1 << 21,      /* its user may not do everything: each command is judged (access.h) */
    CLIENT_ACL_PENDING = 1 << 22,     /* its user is in question: the next command waits for the answer */
    CLIENT_OWN_CREDENTIALS =
        1 << 23, /* what is under way is judged by servers, too, as its user's (dispatch.c) */
};

struct access;
struct subscriber_counts;
struct backend;
struct acl_poller;
struct client;
struct credentials;
struct user_entry;
struct monitor;
struct subscriber;
struct subscriptions;
struct tracker;
struct tracking;
struct transaction;

/* What the modules above do for a client; the thread's composition names them. */
struct client_hooks {
    void (*comes)(struct client *c); /* it is new */
    /* Begins a command, whose bytes are `text`. False: it must wait, and was not begun. */
    bool (*run)(struct client *c, const struct resp_command *command, struct slice text);
    void (*idle)(struct client *c); /* its queue is empty, and it has a connection of its own */
    /* A request of REQUEST_TELLS or REQUEST_MARKS leaves the queue: all replies up to it are in the output.
     */
    void (*told)(struct client *c, const struct request *r);
    void (*leaves)(struct client *c); /* it closes: what it has elsewhere is let go */
};

/* Of one command. */
struct command_stat {
    uint64_t calls, failed, usec;
    struct histogram took; /* from arrival to the reply's last byte */
};

/* Those of one thread. */
struct clients {
    struct thread *thread;
    struct servers *servers;
    const struct client_hooks *hooks;
    const struct request_ops *ops; /* of their requests: redirect.h */
    struct link all;
    size_t count;
    uint64_t next_id;
    int64_t tended_us;             /* when they were looked at last */
    struct link ready;             /* with input that may go on */
    struct link dirty;             /* with something to send */
    struct command_stat *commands; /* owned; by command id */
    struct io_timer pause_end;
    int64_t paused_until_us; /* CLIENT PAUSE; 0: clients are served */
    bool pauses_all;         /* and not writes alone */
    struct link orphans;     /* requeue.c: connections whose clients have left */
    struct map *probes;      /* probe.c: slots whose owner is in question */
    struct subscriptions *subscriptions;
    struct subscriber_counts *subscriber_counts;
    struct monitor *monitor;
    struct tracking *tracking;
    struct access *access;         /* users/access.h */
    struct acl_poller *acl_poller; /* of the first thread */
    bool is_open;                  /* whoever comes is the default user, without a password */
    void *above;                   /* what the hooks' owner needs: the commands' struct */
};

struct client {
    uint32_t magic;
    uint32_t flags; /* enum client_flags */
    struct io_stream stream;
    struct thread *thread;
    struct servers *servers;
    struct clients *clients;
    struct link all, ready, dirty;
    uint64_t id;
    uint64_t address_hash;
    int db;
    uint64_t conns_id; /* whose connections to the servers it shares (tracking_conns.h); 0: with all */
    uint64_t epoch;    /* of the servers' map when its requests under way were routed */
    uint64_t wrote;    /* the `bit` of each shard that it wrote to */
    struct request *first, *last;
    unsigned queued;
    size_t queued_bytes; /* of these requests */
    struct outlet out;
    struct resp_parser parser;
    struct large_arg *large_arg; /* held: large arguments of the command under way, the latest first */
    char *tail;                  /* owned */
    size_t tail_pos, tail_len, tail_cap;
    int64_t created_us, active_us;
    int64_t unread_us; /* since when more waits for it than the soft limit; 0: less does */
    const struct command_spec *last_command;
    const struct user_entry *user;   /* of the thread's roster; NULL: the proxy's default user */
    const char *user_name;           /* borrowed */
    struct credentials *credentials; /* held; NULL: of that one, who has none */
    char *name, *lib_name, *lib_ver; /* owned; NULL: none */
    struct backend *own;             /* a connection of its own, while it blocks or watches; owned */
    struct transaction *transaction; /* owned; NULL: outside MULTI and without watched keys */
    struct subscriber *subscriber;   /* owned by subscriptions.c; NULL: none */
    struct tracker *tracker;         /* owned by tracking.c; NULL: it does not cache */
    unsigned listens;                /* how many subscriptions it has */
    size_t early_bytes;              /* of messages that wait for the reply to their SUBSCRIBE */
    struct buf pushes;               /* messages that wait for the end of a reply */
};

void client_open(struct clients *clients, int socket, bool encrypted);
/* Once its replies are sent, or at once. */
void client_close(struct client *c, bool after_replies);

/* A request whose reply is the client's, as it comes. */
struct request *client_request(struct client *c, const struct command_spec *spec);
/* Appends a request of this client; it is answered in the order in which it was appended. `cost` bytes count
 * towards what the client may have under way. */
void client_queue(struct client *c, struct request *r, size_t cost);
/* Moves what is answered from the queue's front into the output. */
void client_advance(struct client *c);
/* The command that is being dispatched must wait until the queue is empty. */
void client_hold(struct client *c);
/* Where a reply of the proxy's own goes: to the output if nothing is under way, else into a request that
 * waits its turn. client_reply_end ends what client_reply_begin began. */
struct resp_writer *client_reply_begin(struct client *c);
void client_reply_end(struct client *c);

/* Writes a message that answers no request, between two replies. */
void client_push(struct client *c, const char *bytes, size_t len);
/* Once a second: closes it if it is idle, or does not read. */
void client_tend(struct client *c, int64_t now_us);

/* What was held back by CLIENT_PAUSED goes on. */
void client_unpause(struct client *c);

/* "127.0.0.1:50000", the peer's address or our own; `out` has IO_ADDR_TEXT_MAX bytes. Returns `out`. */
char *client_addr(const struct client *c, bool peer, char *out);
/* It has to log in first. */
bool client_needs_auth(const struct client *c);
/* How the connection logs in over which the command goes that is being dispatched. NULL: as the proxy. */
static inline struct credentials *client_credentials(const struct client *c) {
    return unlikely(c->flags & CLIENT_OWN_CREDENTIALS) ? c->credentials : NULL;
}
/* It waits for a server to answer a command that blocks. */
bool client_blocks(const struct client *c);
size_t client_bytes(const struct client *c); /* memory that it takes */

void client_touch_output(struct client *c); /* there is something to send at the end of the turn */
void client_flush(struct client *c);
/* Parses what it kept back. */
void client_go_on(struct client *c);

#endif
