/* The other sentinels: where they are, and a way to tell them something.
 *
 *      peers_send(id, message) ─► PEER <our id> <our address> <message> ─► received(id, message) over there
 *
 * Messages may be lost: what does not leave at once does not leave. Each side opens a connection of its own.
 * An address is learnt from whoever says where it is, and from the record; who sends comes from where it
 * says. */
#ifndef TORC_SENTINEL_PEERS_H
#define TORC_SENTINEL_PEERS_H

#include "common/base/log.h"
#include "common/net/resp_client.h"
#include "common/record/record.h"
#include "sentinel/watch/settings.h"

struct peers;

struct peer {
    struct link link;
    struct peers *peers;
    char id[SENTINEL_ID_LEN + 1]; /* "": we only know where it is */
    char host[LOOKUP_HOST_MAX + 1];
    uint16_t port;
    struct resp_client conn;
    int64_t since_us, connect_us, heard_us; /* heard_us: its last message; 0: none yet */
    int64_t asked_us;                       /* the oldest message that it has not answered; 0: all are */
    int64_t reached_us;                     /* when it last answered, or was connected and owed no answer */
    bool down;
    bool rejects_us; /* what it answers is an error: it wants a login */
    bool leaving;
};

struct peers_ops {
    void (*added)(void *owner, struct peer *p);        /* a new one */
    void (*down_changed)(void *owner, struct peer *p); /* `down` is another one */
    void (*moved)(void *owner, struct peer *p);        /* its address is */
};

struct peers {
    struct io *io;
    struct logger *log;
    struct resp_pool *pool;
    const struct settings *settings;
    const struct peers_ops *ops;
    void *owner;
    char id[SENTINEL_ID_LEN + 1];      /* ours */
    char address[LOOKUP_HOST_MAX + 1]; /* ours, as others reach it; "": not known yet */
    uint16_t port;
    struct resp_credentials
        default_login; /* our requirepass, which is theirs, too, unless sentinel-pass says otherwise */
    struct link all;
    unsigned count;
};

void peers_init(struct peers *ps, struct io *io, struct logger *log, struct resp_pool *pool,
                const struct settings *settings, const struct peers_ops *ops, void *owner);
void peers_deinit(struct peers *ps);
void peers_close(struct peers *ps);
bool peers_drained(const struct peers *ps);

/* Notes where a sentinel is. Ours is left out. */
struct peer *peers_learn(struct peers *ps, struct slice id, struct slice host, uint16_t port);
struct peer *peers_find(const struct peers *ps, struct slice id); /* NULL: never met */
/* What changed in the record. The rest of it may be older than what a sentinel said of itself. */
void peers_apply_record(struct peers *ps, const struct record *before, const struct record *now);
void peers_send(struct peers *ps, const char *id, struct slice message);
/* To whoever is there. */
void peers_send_to(struct peers *ps, const char *host, uint16_t port, struct slice message);
void peers_reconnect(struct peers *ps); /* the settings have another user or password */
void peers_tick(struct peers *ps);      /* ten times a second */

#endif
