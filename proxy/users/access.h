/* Authentication and ACL checks of clients, against one thread's view of the servers' users.
 *
 *      new client, RESET ─► the default user           AUTH, HELLO ─► access_login
 *      command of a client with CLIENT_RESTRICTED ─► access_refusal ─► NOPERM, counted and logged
 *      new user table ─► each client gets its user's new rules; clients of deleted users are disconnected
 *
 * Clients that may do everything are never checked. The default user is the proxy's own (requirepass) and
 * may do everything, unless the option default-user selects the servers' rules for it. */
#ifndef TORC_PROXY_ACCESS_H
#define TORC_PROXY_ACCESS_H

#include "common/acl/acl_log.h"
#include "proxy/clients/client.h"

struct user_table;
struct users;

struct access {
    struct clients *clients;
    void (*describe)(const struct client *c, struct buf *out); /* formats a CLIENT LIST line */
    const struct user_table *user_table;                       /* refcounted; NULL: not known yet */
    struct acl_log refusals;                                   /* this thread's part of ACL LOG */
    struct buf text; /* the error that access_refusal returned last */
    struct map_listener listener;
    bool is_retiring; /* the process takes no new clients */
};

void access_create(struct clients *clients, void (*describe)(const struct client *c, struct buf *out));
void access_destroy(struct clients *clients);
/* Applies changed options. */
void access_set(struct clients *clients);
/* Switches to a new user table, which is held. */
void access_take(struct clients *clients, const struct user_table *user_table);

/* Makes a new or RESET client the default user. */
void access_reset_client(struct client *c);
/* Whether `requirepass` or `requirepass-next` is this password. True if the proxy has none. */
bool access_is_own_password(const struct proxy_options *conf, struct slice password);
/* Logs the client in. Returns false if the current user table rejects the name or the password. */
bool access_login(struct client *c, struct slice name, struct slice password);
/* True if the servers define this user, so that a failed login is final only after a refresh of the user
 * table. */
bool access_asks_servers(const struct client *c, struct slice name);
/* True if the servers define the default user and no user table has arrived yet. It is then unknown
 * whether the client must log in, and it waits for the table. */
bool access_awaits_users(const struct client *c);
/* Returns the error for a client that has not logged in. */
const char *access_login_error(const struct client *c);
/* Whether any server has listed its users, or has refused to. */
bool access_knows_users(const struct client *c);
#define ERR_USERS_UNKNOWN "CLUSTERDOWN no server has listed its users yet"
/* True if the default user has no password. */
bool access_needs_no_password(const struct client *c);

/* True if the client is served without having given a password. */
bool access_is_anonymous(const struct client *c);
/* True if the client may see the names of all keys, as MEMORY HOTKEYS shows them. Logs no denial. */
bool access_may_list_keys(const struct client *c);
bool access_may_read_all_keys(const struct client *c); /* in all databases */

/* Returns the error if a restricted client may not run the command, else NULL. The text is valid until the
 * next call. */
const char *access_refusal(struct client *c, const struct command_spec *spec, const struct slice *argv,
                           int argc, bool in_multi);
/* Adds a failed login to the ACL log. */
void access_note_failed_login(struct client *c, struct slice command, struct slice name);

/* Returns the users for ACL LIST, or NULL if the servers do not list them. */
const struct users *access_users(const struct clients *clients);
bool access_has_user(const struct clients *clients, struct slice name);

#endif
