/* A session: who is talking, to which database, in which protocol, and where the replies go.
 *
 * A connection embeds one; a script, a replica's stream or a test has one without a connection. Everything
 * above the keyspace is handed a session, never a socket. Hooks of dispatch select sessions by their
 * `flags`. */
#ifndef TORC_KEYSPACE_SESSION_H
#define TORC_KEYSPACE_SESSION_H

#include "common/base/list.h"
#include "common/resp/resp_writer.h"
#include <stdint.h>

struct call;
struct database;
struct exec_request;
struct session;

/* There is room for 64, so keep them in a uint64_t, and clear one with `&= ~(uint64_t)FLAG`. */
enum session_flags {
    SESSION_NEEDS_AUTH = 1u << 0, /* nothing but AUTH, HELLO, QUIT, RESET until it has authenticated */
    SESSION_MULTI = 1u << 1,      /* commands are queued */
    SESSION_DIRTY_EXEC = 1u << 2, /* a queued command was refused: EXEC aborts */
    SESSION_DIRTY_CAS = 1u << 3,  /* a watched key changed: EXEC answers null */
    SESSION_BLOCKED = 1u << 4,    /* a request of it waits (wait.h), and the later ones behind it */
    SESSION_SUBSCRIBED = 1u << 5, /* has subscriptions (RESP2: only the pub/sub commands) */
    SESSION_CLOSE_AFTER_REPLY = 1u << 6,
    SESSION_CLOSE_NOW = 1u << 7,       /* nothing more is run or sent */
    SESSION_REPLY_OFF = 1u << 8,       /* CLIENT REPLY OFF */
    SESSION_REPLY_SKIP_NEXT = 1u << 9, /* CLIENT REPLY SKIP: the command after this one is silent */
    SESSION_REPLY_SKIP = 1u << 10,     /* … which is this one */
    SESSION_MONITOR = 1u << 11,
    SESSION_REPLICA = 1u << 12,
    SESSION_PRIMARY = 1u << 13,  /* the stream of our primary: no replies, no gates */
    SESSION_INTERNAL = 1u << 14, /* script, loader, test: no connection behind it */
    SESSION_NO_EVICT = 1u << 15,
    SESSION_NO_TOUCH = 1u << 16,
    SESSION_UNIX = 1u << 17,
    SESSION_READONLY = 1u << 18, /* READONLY: a replica serves its reads instead of redirecting them */
    SESSION_QUEUED = 1u << 19,   /* it is in the queue of server/exec/order.h */
    SESSION_GATED = 1u << 20,    /* replies are held back by the commit gate */
    SESSION_HELD =
        1u
        << 21, /* a request of it stayed undone: those behind it wait too, until its owner feeds it again */
    SESSION_LOCAL = 1u << 22, /* from this machine: may use what `local` allows */
    SESSION_PUSHES_WAIT =
        1u << 23,            /* messages came for it while its own command ran: output_pending appends them */
    SESSION_PEER = 1u << 24, /* a sentinel or another server, which has asked for no data */
    SESSION_RESTRICTED = 1u << 25,    /* its user may not do everything */
    SESSION_TRACKS = 1u << 26,        /* it is told when what it read changes */
    SESSION_WANTS_DRY_RUN = 1u << 27, /* sent SCRIPT DEBUG YES: its EVAL commands are rejected */
    SESSION_REDIRECTS = 1u << 28,     /* sent CLIENT CAPA redirect: a replica names its primary to it */
    SESSION_PROXY = 1u << 29,         /* a connection of torc-proxy, which follows failovers by itself */
    SESSION_IMPORTS = 1u << 30, /* sent CLIENT IMPORT-SOURCE ON: in import mode, no key is expired for it */
    SESSION_COORDINATES = 1u << 31,     /* sent CLIENT CAPA torc-coordinate: may use keys of other shards */
    SESSION_MAY_HALT = 1ull << 32,      /* sent CLIENT CAPA torc-halt: see server/exec/connection_halt.h */
    SESSION_HALTED = 1ull << 33,        /* its requests are skipped until it resumes */
    SESSION_NAMES_NEXT = 1ull << 34,    /* sent CLIENT CAPA torc-name: see server/receipts/receipts.h */
    SESSION_NAMED = 1ull << 35,         /* its current request has that name */
    SESSION_HALTS_WAITS = 1ull << 36,   /* sent torc-halt with VERB_HALT_WAITS */
    SESSION_REPLY_REFUSED = 1ull << 37, /* see session_refuse_reply */
    SESSION_LEFT_IN_HOLD =
        1ull << 38,                /* its connection has ended in a brief hold, and its requests still run */
    SESSION_NUMBERED = 1ull << 39, /* sent CLIENT CAPA torc-sender: see server/receipts/core/numbered.h */
    SESSION_REPEATS = 1ull << 40,  /* has sent CLIENT CAPA torc-repeat */
    SESSION_GOT_REPLY_ROOM =
        1ull << 41,              /* resumed by server/exec/reply_backpressure.h, and not dispatched yet */
    SESSION_SILENT = 1ull << 42, /* its proxy does not answer: see server/net/proxies.h */
};

/* What a proxy has said, by CLIENT CAPA, about this server's share of the keys. Any value but the first also
 * lets the session's requests span the slots of one shard. */
enum key_share {
    KEY_SHARE_UNKNOWN, /* a direct client */
    KEY_SHARE_ALL,     /* this is the only shard */
    KEY_SHARE_BY_TAG,  /* there are others, and keys with the same {tag} are on the same one */
    KEY_SHARE_BY_NAME, /* there are others, in a pool that has other tags or none */
};

/* What the owner of a session does for those who write to it or end it. All optional for internal sessions.
 */
struct session_ops {
    /* Output was written outside of a command of this session: send it at the end of the turn. Also called by
     * dispatch after a command that left SESSION_PUSHES_WAIT. */
    void (*output_pending)(struct session *s);
    /* The session shall be closed (CLIENT KILL, output limits): now, or once its replies are sent. */
    void (*close)(struct session *s, bool after_reply);
    /* The session is no longer blocked: what it sent meanwhile can run. */
    void (*resume)(struct session *s);
    /* Called while a long reply is written: closes the session if its output exceeds its limit. */
    void (*check_output_limit)(struct session *s);
    /* The bytes that have been received behind this request of the running batch. */
    struct slice (*input_behind)(struct session *s, const struct exec_request *r);
    /* The first of the chunks that the connection has taken from `reply`. They have `unsent_bytes` in all. */
    const struct resp_chunk *(*unsent_output)(struct session *s);
    /* Visits the postponed replies of reads that no earlier call has visited, with their requests' numbers.
     */
    void (*visit_postponed_reads)(struct session *s,
                                  void (*visit)(struct session *s, uint64_t number, struct slice reply));
    /* A replayed command, also one inside EXEC, has just replied with an error. */
    void (*command_failed)(const struct call *call);
};

/* An argument that was received into memory of its own, ready to be a string's, too. */
struct large_arg {
    struct large_arg *next;
    struct heap_string *heap; /* server/types/string/string.h; held until the command is over */
};

struct fieldsets;       /* common/connection/fieldsets.h */
struct multi_state;     /* server/exec/multi.c */
struct numbering;       /* server/receipts/core/numbered.h */
struct pubsub_member;   /* server/pubsub */
struct wait;            /* server/keyspace/request/wait.h */
struct acl_user;        /* server/acl */
struct replica;         /* server/repl */
struct durability_wait; /* server/durability/durability.h */

struct session {
    uint64_t flags; /* enum session_flags */
    int32_t db_index;
    uint32_t reply_kb;        /* its part of the unsent replies (replies.h) */
    struct database *db;      /* selected; borrowed from the keyspace */
    struct resp_writer reply; /* RESP version and all that is not sent yet */
    size_t unsent_memory;     /* of the chunks that its owner has taken from `reply`, without lent bytes */
    size_t unsent_bytes;      /* in those chunks, with lent ones */
    uint64_t id;
    const struct session_ops *ops;
    struct large_arg *large;                 /* of the command under way; owned by the session's owner */
    const struct command_spec *last_command; /* for CLIENT LIST: as it was sent, run or not; NULL: unknown */
    uint64_t wait_position;    /* of the journal, behind the last command of this session; 0: none yet */
    uint64_t stream_position;  /* the same of the stream that replicas follow */
    uint64_t gate_position;    /* replies wait until the journal is safe up to here; 0: nothing to wait for */
    struct multi_state *multi; /* owned by exec; NULL outside MULTI */
    struct link watches;       /* keys watched, owned by keyspace/watch */
    size_t watch_bytes : 58;   /* memory that they take */
    size_t misread_fields : 3; /* by its library: see common/connection/added_fields.h */
    size_t marks_errors : 1;   /* of scripts that have run: sent CLIENT CAPA torc-script-errors */
    size_t key_share : 2;      /* enum key_share */
    struct pubsub_member *pubsub;            /* owned by pubsub; NULL without subscriptions */
    struct wait *wait;                       /* its request that waits, or NULL */
    const struct acl_user *user;             /* borrowed; NULL: no rights are checked */
    struct durability_wait *durability_wait; /* owned: what its replies wait for besides; NULL: nothing */
    struct replica *replica;                 /* owned by repl; NULL: it never said that it replicates */
    struct numbering *numbering;             /* owned by exec; NULL without SESSION_NUMBERED */
    struct fieldsets *fieldsets;             /* owned; NULL until it uses HIMPORT */
};

/* pool is borrowed. The session starts in `db`, RESP2, with `flags`. */
void session_init(struct session *s, uint64_t id, struct database *db, struct resp_pool *pool,
                  const struct session_ops *ops, uint64_t flags);
/* End the session's MULTI, watches, subscriptions and wait first. */
void session_deinit(struct session *s);

static inline void session_output_pending(struct session *s) {
    if (s->ops && s->ops->output_pending) s->ops->output_pending(s);
}
static inline void session_close(struct session *s, bool after_reply) {
    if (s->ops && s->ops->close)
        s->ops->close(s, after_reply);
    else
        s->flags |= after_reply ? SESSION_CLOSE_AFTER_REPLY : SESSION_CLOSE_NOW;
}

#endif
