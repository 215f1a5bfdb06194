/* The listening sockets of one owner: the addresses of `bind` on one or two ports, and perhaps a Unix socket.
 *
 * A word of `bind` is an IP address, "*", "::*" or a host name. With a leading "-" it is optional: the
 * machine need not have that address. A port that is in use is always an error. */
#ifndef TORC_NET_LISTENERS_H
#define TORC_NET_LISTENERS_H

#include "common/base/log.h"
#include "common/conf/conf.h"
#include "common/io/io_stream.h"

struct listener {
    struct io_listener socket;
    struct link link;
    struct listeners *set;
    bool is_tls, is_unix;
    bool is_loopback; /* only this machine can connect */
};

struct listeners {
    struct io *io;
    struct logger *log;
    /* The callback takes the socket, and passes it to io_stream_open or io_socket_refuse. */
    void (*on_accept)(void *owner, const struct listener *l, int socket);
    /* Optional. A socket that the previous process listened on at this address, or -1. */
    int (*inherit)(void *owner, const struct io_addr *addr);
    void *owner;
    bool logs_as_redis; /* a failure is logged in the words of redis-server */
    struct link open;   /* of struct listener */
    unsigned closing;
};

#define LISTENERS_FOR(l, set)                                                                                \
    for (struct listener *l = LIST_OWNER((set)->open.next, struct listener, link); &l->link != &(set)->open; \
         l = LIST_OWNER(l->link.next, struct listener, link))

void listeners_init(struct listeners *set, struct io *io, struct logger *log,
                    void (*on_accept)(void *owner, const struct listener *l, int socket), void *owner);

/* Listens on every word of `bind`, or on none if `port` is 0. `options` has everything but the address.
 * Returns false after logging the reason; what was opened before stays open. A host name blocks. */
bool listeners_open(struct listeners *set, const struct conf_words *bind, int port, bool is_tls,
                    const struct io_listen_options *options);
/* Listens on the Unix socket at options->addr. Returns 0 or an errno. */
int listeners_open_unix(struct listeners *set, const struct io_listen_options *options);
/* The same for the socket at `path`, which it inherits or makes. It replaces a socket that no process listens
 * on, and no other file. Returns false after logging the reason. */
bool listeners_open_path(struct listeners *set, const char *path, struct io_listen_options options);
/* For sockets that will share a port (reuse_port), and so would not notice another process on it. Returns
 * false, after logging, if there is one. */
bool listeners_port_is_free(struct logger *log, const struct conf_words *bind, int port);

enum listeners_end {
    LISTENERS_CLOSE,     /* all */
    LISTENERS_CLOSE_TCP, /* all but the Unix socket */
    LISTENERS_REFUSE,    /* all, and connections are refused from this moment; not for shared sockets */
    LISTENERS_HAND_OVER, /* all; another process has the sockets too, and no connection is lost */
};
void listeners_close(struct listeners *set, enum listeners_end how);

static inline bool listeners_any(const struct listeners *set) {
    return !list_empty(&set->open);
}
/* Nothing is open or closing. */
static inline bool listeners_drained(const struct listeners *set) {
    return !listeners_any(set) && set->closing == 0;
}

#endif
