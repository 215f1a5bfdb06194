/* AUTH and HELLO: a client says who it is. A name or password that is not known may have been made a moment
 * ago, so before it is refused the servers are asked (acl_poller.h); what the client sent behind it waits
 * meanwhile. */
#ifndef TORC_PROXY_LOGIN_H
#define TORC_PROXY_LOGIN_H

#include "proxy/commands/call.h"

void login_auth(struct local_call *call);
void login_hello(struct local_call *call);

#define LOGIN_NAME_ERROR "ERR Client names cannot contain spaces, newlines or special characters."
/* Fit for a name that CLIENT LIST shows. */
bool login_name_ok(struct slice name);
/* Takes the place of a text that the client has; "" is none. */
void login_set_word(char **word, struct slice value);

#endif
