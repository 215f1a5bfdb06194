/* The live view: a page for the browser, which a sentinel or a server serves on view-port.
 *
 *      GET /, /view.css, /view.js, /icon.svg     the page, which is compiled in and holds no data
 *      GET /data                                 the overview as JSON, or 401
 *      POST /login, /logout                      set and clear the session's cookie */
#ifndef TORC_VIEW_LIVE_VIEW_H
#define TORC_VIEW_LIVE_VIEW_H

#include "common/net/listeners.h"
#include "common/net/tls.h"

struct live_view;

struct live_view_options {
    int port; /* 0: none */
    struct conf_words bind, hosts;
    bool tls, key_names;
};

/* Rows for a program's table of options. `...` says how a change at run time is refused. */
#define LIVE_VIEW_OPTIONS(type, member, ...)                                                                 \
    CONF_OPT_INT("view-port", type, member.port, 0, 65535, "0", __VA_ARGS__),                                \
        CONF_OPT_WORDS("view-bind", type, member.bind, "127.0.0.1", __VA_ARGS__),                            \
        CONF_OPT_WORDS("view-hosts", type, member.hosts, "localhost", __VA_ARGS__),                          \
        CONF_OPT_BOOL("view-key-names", type, member.key_names, "no", __VA_ARGS__),                          \
        CONF_OPT_BOOL("view-tls", type, member.tls, "no", __VA_ARGS__)

/* All pointers are borrowed, and outlive the view. */
struct live_view_parts {
    struct io *io;
    struct logger *log;
    const struct live_view_options *options;
    const struct listeners *listeners; /* the program's own, to which the view connects as a client */
    struct tls_options *tls;
    bool is_sentinel, members_use_tls;
    const bool *protected_mode;
    /* Whether a client without a login is known to be refused. The view then does not try. */
    bool (*needs_login)(void *owner);
    void *owner;
};

/* Returns NULL without view-port. Logs the reason if the port cannot be opened, and sets *ok to false. Either
 * way, the result must be closed and drained before it is destroyed. */
struct live_view *live_view_create(const struct live_view_parts *parts, bool *ok);
/* These three accept NULL. */
void live_view_close(struct live_view *view);
bool live_view_drained(struct live_view *view);
void live_view_destroy(struct live_view **view);

#endif
