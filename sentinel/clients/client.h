/* Who connects to this sentinel: client libraries that ask for a primary, redis-cli, other sentinels.
 *
 *      bytes ─► commands ─► clients->run(call) ─► reply
 *      event ─► clients_publish ─► whoever subscribed
 *
 * They are few and small: each has a buffer for what it sent and one for what it gets. */
#ifndef TORC_SENTINEL_CLIENT_H
#define TORC_SENTINEL_CLIENT_H

#include "common/acl/registry.h"
#include "common/base/list.h"
#include "common/base/log.h"
#include "common/conf/conf.h"
#include "common/net/outlet.h"
#include "common/net/tls.h"
#include "common/resp/resp_parser.h"

struct clients;

enum client_flag {
    CLIENT_AUTHENTICATED = 1 << 0,     /* it need not log in, or has done so */
    CLIENT_CLOSE_AFTER_REPLY = 1 << 1, /* as soon as it has what it is owed */
    CLIENT_CLOSED = 1 << 2,
    CLIENT_REPLY_OFF = 1 << 4,  /* CLIENT REPLY OFF */
    CLIENT_REPLY_SKIP = 1 << 5, /* CLIENT REPLY SKIP: the next reply */
    CLIENT_IS_PEER = 1 << 6,    /* another sentinel */
    CLIENT_BLOCKED = 1 << 7,    /* for the reply to its last command */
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
    uint64_t id;
    const struct acl_user *user;
    char *name, *lib_name, *lib_version; /* owned; NULL: none */
    struct buf channels, patterns;       /* what it subscribed to: words, each ended by a zero byte */
    unsigned channel_count, pattern_count;
    int64_t since_us, active_us;
    char last[40]; /* its last command */
};

struct call {
    struct client *client;
    const struct slice *argv;
    int argc;
    struct resp_writer *reply;
    void *owner; /* clients->owner */
};

struct listener_slot {
    struct io_listener listener;
    struct clients *clients;
    bool encrypted;
};
#define LISTENERS_MAX 32

struct clients_conf {
    int port, tls_port; /* 0: none */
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
    struct buf acl_error; /* the latest, in words */
    void (*run)(struct call *call);
    void *owner;
    struct resp_pool pool;
    struct resp_arena arena;
    struct link all, dirty;
    struct listener_slot listeners[LISTENERS_MAX];
    unsigned listener_count, listeners_open;
    unsigned count;
    uint64_t next_id;
    uint64_t connections, refused, commands, bytes_in, bytes_out; /* so far */
    bool closing;
};

void clients_init(struct clients *cs, struct io *io, struct logger *log, const struct clients_conf *conf,
                  struct tls_options *tls, struct acl_registry *users, void (*run)(struct call *call),
                  void *owner);
/* False: a port cannot be had; the log says why. */
bool clients_listen(struct clients *cs);
void clients_close(struct clients *cs); /* all of them, and the listeners; until clients_drained */
bool clients_drained(const struct clients *cs);
void clients_deinit(struct clients *cs);

/* At the end of a turn: sends what was written. */
void clients_flush(struct clients *cs);
/* Each second: who is silent for longer than `timeout` goes. */
void clients_tick(struct clients *cs);

/* Takes the socket. `tls` NULL: in clear text. */
struct client *client_open(struct clients *cs, int socket, struct io_tls_context *tls);
void client_close(struct client *c, bool when_sent);
/* Whose command is under way hears the reply first. */
void client_kill(struct client *c, const struct client *running);
/* The reply comes later: what the client sent behind the command waits. Who answers finds it by its id,
 * writes the reply, and lets it go on. */
void client_block(struct client *c);
struct client *clients_find(const struct clients *cs, uint64_t id); /* NULL: it is gone */
void client_unblock(struct client *c);
void client_mark_dirty(struct client *c); /* something was written to it */
void client_flush(struct client *c);

/* --- who it is, and what it may do (access.c) ---
 *
 *      new, RESET ─► the default user, who may have to log in        AUTH, HELLO ─► client_log_in
 *      a command of somebody who may not do everything ─► client_refusal ─► NOPERM, counted and logged */

/* What becomes of clients when users change; the owner is the struct clients. */
extern const struct acl_registry_ops clients_users_ops;
/* The client is new, or as good as new. */
void client_reset_user(struct client *c);
/* Makes the client this user's. False: the name or the password is wrong, which is noted. */
bool client_authenticate(struct client *c, struct slice command, struct slice name, struct slice password);
/* Why it may not run this; NULL: it may. Borrowed until the next one. */
const char *client_check_acl(struct client *c, const struct command_spec *spec, const struct slice *argv,
                             int argc);

/* --- subscriptions --- */

/* How many heard it. */
unsigned clients_publish(struct clients *cs, struct slice channel, struct slice message);
void client_subscribe(struct client *c, struct slice name, bool pattern);
void client_unsubscribe(struct client *c, struct slice name, bool pattern);
void client_unsubscribe_all(struct client *c, bool pattern);
static inline bool client_is_subscribed(const struct client *c) {
    return c->channel_count + c->pattern_count > 0;
}

/* "id=3 addr=127.0.0.1:52555 …", a line of CLIENT LIST, without its end. */
void client_describe(const struct client *c, struct buf *out);

#endif
