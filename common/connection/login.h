/* The arguments and replies of AUTH and HELLO. The caller checks the password. */
#ifndef TORC_CONNECTION_LOGIN_H
#define TORC_CONNECTION_LOGIN_H

#include "common/resp/resp_writer.h"

#define ERR_WRONG_PASSWORD "WRONGPASS invalid username-password pair or user is disabled."
#define ERR_HELLO_NEEDS_AUTH                                                                                 \
    "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH "   \
    "<user> <pass> option can be used to authenticate the client and select the RESP protocol version at "   \
    "the same time"

/* A client that has not logged in is neither read nor served while LOGIN_UNSENT_MAX bytes of its replies are
 * unsent. It is closed once its connection has taken none of those bytes for LOGIN_STALL_US. */
#define LOGIN_UNSENT_MAX ((size_t)64 << 10)
#define LOGIN_STALL_US   1000000

/* The slices point into the command. */
struct login_args {
    bool has_login, has_name;
    struct slice user, password;
    struct slice name; /* HELLO's SETNAME; it is a valid client name */
    uint8_t proto;     /* what HELLO asks for; without an argument, the writer's current protocol */
};

/* `no_password`: the default user has none, so that AUTH without a user name is a mistake. */
bool auth_parse(struct login_args *out, const struct slice *argv, int argc, bool no_password,
                struct resp_writer *w);
bool hello_parse(struct login_args *out, const struct slice *argv, int argc, struct resp_writer *w);

/* Writes the reply to HELLO, in the protocol that the writer has by now. `zone` may be NULL. */
void hello_reply(struct resp_writer *w, uint64_t client_id, const char *mode, const char *role,
                 const char *zone);

#endif
