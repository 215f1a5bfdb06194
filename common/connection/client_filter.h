/* The filters of CLIENT LIST and CLIENT KILL. A client must pass all of them. */
#ifndef TORC_CONNECTION_CLIENT_FILTER_H
#define TORC_CONNECTION_CLIENT_FILTER_H

#include "common/connection/client_names.h"

/* What the commands call a client's type. */
enum client_kind { KIND_NORMAL, KIND_REPLICA, KIND_PUBSUB, KIND_PRIMARY, CLIENT_KINDS };

/* One client, as the filters see it. All is borrowed. */
struct client_facts {
    uint64_t id;
    enum client_kind kind;
    int db;
    int64_t age_s, idle_s;
    const char *user;
    const struct client_names *names;
    bool redirects; /* has sent CLIENT CAPA redirect */
    /* As CLIENT LIST prints them. They are needed only if the filter's `needs_text` is set. */
    const char *addr, *laddr, *flags;
};

enum client_field {
    FILTER_ID,
    FILTER_TYPE,
    FILTER_USER,
    FILTER_ADDR,
    FILTER_LADDR,
    FILTER_IP,
    FILTER_NAME,
    FILTER_LIB_NAME,
    FILTER_LIB_VER,
    FILTER_DB,
    FILTER_FLAGS,
    FILTER_CAPA,
    FILTER_MAXAGE, /* the last two have no NOT- form */
    FILTER_IDLE,
    FILTER_FIELDS
};

struct client_condition {
    bool given;
    struct slice text; /* the argument, borrowed from the command */
    int64_t number;    /* of TYPE, DB, MAXAGE and IDLE */
    int64_t *ids;      /* of ID; owned, sorted */
    size_t id_count;
};

struct client_filter {
    struct client_condition is[FILTER_FIELDS], is_not[FILTER_FIELDS];
    uint64_t skipped_id; /* the caller's id with SKIPME YES, else 0 */
    bool needs_text;     /* see struct client_facts */
    bool old_form;       /* CLIENT KILL ip:port */
    bool only_ids;       /* CLIENT LIST ID id [id …] */
};

/* What the parser must know about the program. */
struct client_filter_context {
    uint64_t caller_id;
    int databases;
    /* NULL: the caller checks the user names itself, with client_filter_unknown_user. */
    bool (*has_user)(void *owner, struct slice name);
    void *owner;
};

/* Parses CLIENT LIST or CLIENT KILL. The filter points into argv. After a failure it needs no deinit. */
bool client_filter_parse(struct client_filter *f, const struct client_filter_context *context,
                         const struct slice *argv, int argc, struct resp_writer *w);
void client_filter_deinit(struct client_filter *f);

/* The name after USER or NOT-USER that `has_user` does not know, or NULL. */
const struct slice *client_filter_unknown_user(const struct client_filter *f,
                                               bool (*has_user)(void *owner, struct slice name), void *owner);
void client_filter_reply_no_user(struct slice name, struct resp_writer *w);

bool client_filter_matches(const struct client_filter *f, const struct client_facts *client);

/* The reply to CLIENT KILL. */
void client_filter_reply_killed(const struct client_filter *f, int64_t count, struct resp_writer *w);

#endif
