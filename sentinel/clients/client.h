/* Incoming connections: client libraries that ask for a primary's address, redis-cli, and other sentinels.
 *
 *      bytes ─► parser ─► clients->run(call) ─► reply
 *      event ─► clients_publish ─► subscribers
 *
 * A sentinel has few clients and small requests, so each client simply has one input and one output
 * buffer. */
#ifndef TORC_SENTINEL_CLIENT_H
#define TORC_SENTINEL_CLIENT_H

#include "common/acl/registry.h"
#include "common/base/list.h"
#include "common/base/log.h"
#include "common/conf/conf.h"
#include "common/connection/client_filter.h"
#include "common/net/listeners.h"
#include "common/net/outlet.h"
#include "common/net/tls.h"
#include "common/protocol/introduction.h"
#include "common/resp/resp_parser.h"

struct clients;

enum client_flag {
    CLIENT_AUTHENTICATED = 1 << 0,     /* has logged in, or needs no login */
    CLIENT_CLOSE_AFTER_REPLY = 1 << 1, /* close once all pending output is sent */
    CLIENT_CLOSED = 1 << 2,
    CLIENT_CLOGGED = 1 << 3,       /* has not logged in, and its input waits until its replies are sent */
    CLIENT_REPLY_OFF = 1 << 4,     /* CLIENT REPLY OFF */
    CLIENT_REPLY_SKIP = 1 << 5,    /* CLIENT REPLY SKIP: drop the next reply */
    CLIENT_IS_PEER = 1 << 6,       /* another sentinel; exempt from the idle timeout */
    CLIENT_BLOCKED = 1 << 7,       /* waits for the reply to one command; no further command runs meanwhile */
    CLIENT_RUNNING = 1 << 8,       /* one of its commands is on the call stack */
    CLIENT_REDIRECTS = 1 << 9,     /* has sent CLIENT CAPA redirect; only filters look at it */
    CLIENT_EOF = 1 << 10,          /* has ended its input */
    CLIENT_READS_RECORD = 1 << 11, /* has sent SENTINEL RECORD */
    CLIENT_LISTS_PROXIES = 1 << 12, /* has sent SENTINEL PROXIES, and so is no proxy */
};

struct client {
    uint32_t magic;
    uint32_t flags; /* enum client_flag */
    struct clients *clients;
    struct link all, dirty;
    struct io_stream stream;
    struct outlet out;
    struct buf in;
    struct resp_parser parser;
    uint64_t id; /* never 0 and never reused, so a pending change can refer to a client that may close */
    const struct acl_user *user;
    struct client_names names;
    struct buf channels, patterns; /* subscriptions, each name ended by a zero byte */
    unsigned channel_count, pattern_count;
    int64_t since_us, active_us;
    char last[40]; /* name of the last command */
    /* The mark of the password with which the client has logged in as `default`; "" for another user. */
    char password_mark[PASSWORD_MARK_LEN + 1];
};

struct call {
    struct client *client;
    const struct slice *argv;
    int argc;
    struct resp_writer *reply;
    void *owner; /* clients->owner */
};

struct clients_conf {
    int port, tls_port; /* 0: do not listen */
    struct conf_words bind;
    int tcp_backlog, tcp_keepalive_s, timeout_s;
    int64_t maxclients;
    bool protected_mode;
    char *requirepass;
};

struct clients {
    struct io *io;
    struct logger *log;
    const struct clients_conf *conf;
    struct tls_options *tls;
    struct acl_registry *users;
    struct buf acl_error; /* the text that client_check_acl returned last */
    void (*run)(struct call *call);
    void *owner;
    struct resp_pool pool;
    struct resp_arena arena;
    struct link all, dirty;
    struct listeners listeners;
    unsigned count; /* length of `all`, which includes closed clients until their stream is released */
    uint64_t next_id;
    uint64_t connections, refused, commands, bytes_in, bytes_out; /* totals for INFO */
    bool closing;
};

void clients_init(struct clients *cs, struct io *io, struct logger *log, const struct clients_conf *conf,
                  struct tls_options *tls, struct acl_registry *users, void (*run)(struct call *call),
                  void *owner);
/* Opens the listeners. Returns false after logging the reason. */
bool clients_listen(struct clients *cs);
/* Starts closing all clients and listeners; clients_drained reports when that is done. */
void clients_close(struct clients *cs);
bool clients_drained(const struct clients *cs);
void clients_deinit(struct clients *cs);

/* Sends the output of all dirty clients. Called at the end of each turn. */
void clients_flush(struct clients *cs);
/* Closes clients that were idle for longer than `timeout`. Called every second. */
void clients_tick(struct clients *cs);

/* Takes ownership of the socket. `tls` is NULL for a plain connection. */
struct client *client_open(struct clients *cs, int socket, struct io_tls_context *tls);
void client_close(struct client *c, bool when_sent);
/* Closes `c` at once or, if it is the client that runs the current command, after its reply. */
void client_kill(struct client *c, const struct client *running);
/* Defers the reply to the current command and holds back the client's later commands. The code that has
 * the result looks the client up by id, writes the reply and calls client_unblock. */
void client_block(struct client *c);
struct client *clients_find(const struct clients *cs, uint64_t id); /* NULL if it was closed */
void client_unblock(struct client *c);
void client_mark_dirty(struct client *c); /* schedules its output for clients_flush */
void client_flush(struct client *c);
/* Closes the client if it has not logged in and does not read. */
void client_check_login_stall(struct client *c, int64_t now_us);

/* --- authentication and ACL checks (access.c) ---
 *
 *      connect, RESET ─► default user, login may be required      AUTH, HELLO ─► client_authenticate
 *      command of a restricted user ─► client_check_acl ─► NOPERM, counted and added to ACL LOG */

/* Updates clients when a user is changed or deleted. The owner is the struct clients. */
extern const struct acl_registry_ops clients_users_ops;
/* Gives a new or reset client the default user. */
void client_reset_user(struct client *c);
/* Logs the client in. Returns false, and adds an ACL LOG entry, if the name or password is wrong. */
bool client_authenticate(struct client *c, struct slice command, struct slice name, struct slice password);
/* Returns NULL if the client may run the command, else a NOPERM error that is valid until the next call. */
const char *client_check_acl(struct client *c, const struct command_spec *spec, const struct slice *argv,
                             int argc);

/* --- subscriptions --- */

/* Returns the number of messages delivered. */
unsigned clients_publish(struct clients *cs, struct slice channel, struct slice message);
void client_subscribe(struct client *c, struct slice name, bool pattern);
void client_unsubscribe(struct client *c, struct slice name, bool pattern);
void client_unsubscribe_all(struct client *c, bool pattern);
static inline bool client_is_subscribed(const struct client *c) {
    return c->channel_count + c->pattern_count > 0;
}

/* Appends the client's line of CLIENT LIST ("id=3 addr=127.0.0.1:52555 …"), without a newline. */
void client_describe(const struct client *c, struct buf *out);
/* Whether the client passes the filter of CLIENT LIST or CLIENT KILL. */
bool client_matches(const struct client *c, const struct client_filter *f);

#endif
