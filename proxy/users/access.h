/* Who a client is, and what it may do: one thread's view of the servers' users.
 *
 *      new, RESET ─► the default user           AUTH, HELLO ─► access_login
 *      a command of a client with CLIENT_RESTRICTED ─► access_refusal ─► NOPERM, counted and logged
 *      the next roster ─► each client's user as it is now; who was deleted is disconnected
 *
 * A client that may do everything is never asked about. The default user is the proxy's own (requirepass),
 * and may do everything, unless the option default-user says that the servers' rules hold. */
#ifndef TORC_PROXY_ACCESS_H
#define TORC_PROXY_ACCESS_H

#include "common/acl/acl_log.h"
#include "proxy/clients/client.h"

struct user_table;
struct users;

struct access {
    struct clients *clients;
    void (*describe)(const struct client *c, struct buf *out); /* as CLIENT LIST shows it */
    const struct user_table *user_table;                       /* held; NULL: not known yet */
    struct acl_log refusals;                                   /* of this thread, for ACL LOG */
    struct buf text;                                           /* the latest refusal */
};

void access_create(struct clients *clients, void (*describe)(const struct client *c, struct buf *out));
void access_destroy(struct clients *clients);
/* The options have changed. */
void access_set(struct clients *clients);
/* The next roster. */
void access_take(struct clients *clients, const struct user_table *user_table);

/* The client is new, or as good as new. */
void access_reset_client(struct client *c);
/* Makes the client this user's. False: the name or the password is wrong, as far as is known. */
bool access_login(struct client *c, struct slice name, struct slice password);
/* Only a fresh look at the servers' users can tell that the name or the password is wrong. */
bool access_asks_servers(const struct client *c, struct slice name);
/* The servers rule, and have not been heard yet: whether the client has to log in is not known. It goes on
 * when it is. */
bool access_awaits_users(const struct client *c);
/* Why a client that has to log in is refused. */
const char *access_login_error(const struct client *c);
/* The default user has no password: whoever reaches the proxy may come in. */
bool access_needs_no_password(const struct client *c);

/* Of a restricted client: why it may not run this; NULL: it may. Borrowed until the next one. */
const char *access_refusal(struct client *c, const struct command_spec *spec, const struct slice *argv,
                           int argc, bool in_multi);
/* Notes a login that failed. */
void access_note_failed_login(struct client *c, struct slice command, struct slice name);

/* What ACL LIST shows. NULL: the servers do not tell. */
const struct users *access_users(const struct clients *clients);
bool access_has_user(const struct clients *clients, struct slice name);

#endif
