/* A server that this sentinel watches: is it alive, and what does it say of itself?
 *
 *      commands ── GUARD STATUS, PING, INFO, orders ─────────► answers
 *      beats ───── GUARD WATCH (Torc only) ──────────────────► BEAT, ten times a second, also in a long turn
 *      hellos ──── SUBSCRIBE, on a primary: who else watches it
 *      says ────── PUBLISH, there as well: a primary without a lease lets it wait, and orders must not wait behind it
 *
 * A Torc that beats is alive, however long its data thread is busy. Of any other server, silence is counted
 * from the first PING that it did not answer. A port that refuses the connection belongs to no living server:
 * that counts at once. Time in which this sentinel itself stood still is nobody's silence. */
#ifndef TORC_SENTINEL_SERVER_H
#define TORC_SENTINEL_SERVER_H

#include "common/base/log.h"
#include "common/net/resp_client.h"
#include "sentinel/watch/info.h"
#include "sentinel/watch/settings.h"

#define HELLO_CHANNEL "__torc__:hello" /* where sentinels meet; those of Redis listen elsewhere */

struct server;

enum server_kind { SERVER_UNKNOWN, SERVER_TORC, SERVER_REDIS };

/* One BEAT. */
struct beat {
    uint64_t seq, epoch, version, offset;
    int64_t turn_ms;
    enum server_role role;
    char state[16];
    char run[SENTINEL_ID_LEN + 1]; /* of its process; "": it does not say */
};

struct watch_ops {
    void (*up)(struct server *s);             /* it answers commands, and we know its kind */
    void (*alive)(struct server *s);          /* a sound answer to PING */
    void (*refused)(struct server *s);        /* nobody listens where it was */
    void (*on_info_parsed)(struct server *s); /* INFO has come */
    void (*beats)(struct server *s);          /* `beat` is new, and waits for server_answer_beat */
    void (*on_bye)(struct server *s);         /* BYE: it wants to be replaced */
    void (*on_stay)(struct server *s);        /* STAY: not any more */
    void (*on_hello_message)(struct server *s, struct slice hello); /* what another sentinel said there */
};

/* What all servers share. */
struct watch {
    struct io *io;
    struct logger *log;
    struct resp_pool *pool;
    const struct watch_ops *ops;
    void *owner;
    const struct settings *settings;
    char id[SENTINEL_ID_LEN + 1]; /* ours */
    int64_t stalled_us;           /* this sentinel stood still, in all: see server_tend */
    bool wants_early_tick;        /* a connection was lost: server_tend is wanted soon */
    /* How often it asks; SENTINEL DEBUG changes them. */
    int64_t info_period_ms, ping_period_ms;
};

struct server {
    uint32_t magic;
    struct watch *watch;
    struct link link;       /* of all, or of those that leave */
    struct link group_link; /* of its group */
    struct group_settings *group;
    char host[LOOKUP_HOST_MAX + 1];
    uint16_t port;
    struct resp_client commands, beats, hellos, publisher;
    bool wants_hellos, leaving;
    int64_t primary_us;                  /* since when the record has it as the primary; 0: it does not */
    int64_t handover_until_us;           /* it said BYE, and has no successor yet; 0: it did not */
    char candidate[SENTINEL_ID_LEN + 1]; /* whom it named then; "": anybody */
    enum server_kind kind;
    char id[SENTINEL_ID_LEN + 1];              /* in the record; "": it is not there */
    char reported_id[SENTINEL_ID_LEN + 1];     /* as it says itself, a Torc; "": it does not know one */
    char reported_run_id[SENTINEL_ID_LEN + 1]; /* the process that said so */
    bool dropped;                              /* it says that it was taken out of its group */
    bool identified; /* on the connection that is open now: the address may have been another's before */

    /* Is it alive? Times are of io's clock, less what this sentinel slept; 0: never. */
    int64_t ok_us, reply_us; /* a sound answer; any answer */
    int64_t asked_us;        /* the oldest PING that is not answered; 0: all are */
    int64_t last_ping_us;
    int64_t misconf_us; /* since when it answers MISCONF; 0: it does not */
    int64_t loading_us; /* since when it answers LOADING; 0: it does not */
    int64_t since_us;   /* it is watched since */
    int64_t connect_us; /* when it was connected to last */
    bool disk_fails;    /* it has answered MISCONF for down-after-milliseconds */
    bool refused;       /* nobody listens there */

    int64_t info_us; /* INFO was asked for, or came */
    struct server_info info;
    int64_t fast_info_until_us; /* INFO is asked for each second */

    struct beat beat; /* the last one */
    int64_t beat_us;
};

struct server *server_create(struct watch *w, struct group_settings *group, const char *host, uint16_t port);
/* It closes all connections; `lingers`: that of commands only when they are answered, by server_tend.
 * `server_is_quiet` says when it can be destroyed. */
void server_close(struct server *s, bool drain);
bool server_is_drained(const struct server *s);
void server_destroy(struct server **s);
/* Another address of the same server. */
void server_move(struct server *s, const char *host, uint16_t port);
/* Connects again with the words that the settings have now. */
void server_reconnect(struct server *s);

/* Now and then, ten times a second: connects and asks. */
void server_tick(struct server *s);
static inline bool server_is_up(const struct server *s) {
    return resp_client_is_up(&s->commands) && s->identified;
}
/* Who answers at this address is the member that the record has there, or can become it. */
static inline bool server_is_member(const struct server *s) {
    return s->id[0] && (s->reported_id[0] == '\0' || strcmp(s->reported_id, s->id) == 0);
}
static inline int64_t watch_now_us(const struct watch *w) {
    return io_now_us(w->io) - w->stalled_us;
}

/* Where it is, as clients are told: by its name if it has one and announce-hostnames says so, or else by the
 * address that this means. `out` has IO_ADDR_TEXT_MAX bytes; returns it, or the name. */
const char *server_announced_host(const struct server *s, char *out);
/* Tells other sentinels something, if it is where they listen. */
void server_publish_hello(struct server *s, const char *text);
void server_answer_beat(struct server *s, const char *word, uint64_t number, uint64_t configuration);
/* Asks for INFO now, and every second for a while. */
void server_refresh_info(struct server *s);

#endif
