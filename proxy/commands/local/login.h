/* AUTH and HELLO. An unknown user or password may have been created a moment ago, so the user table is
 * refreshed (acl_poller.h) before a login is rejected. The client's later commands wait meanwhile. */
#ifndef TORC_PROXY_LOGIN_H
#define TORC_PROXY_LOGIN_H

#include "proxy/commands/core/call.h"

void login_auth(struct local_call *call);
void login_hello(struct local_call *call);

#endif
