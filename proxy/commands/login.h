/* AUTH and HELLO. An unknown user or password may have been created a moment ago, so the user table is
 * refreshed (acl_poller.h) before a login is rejected. The client's later commands wait meanwhile. */
#ifndef TORC_PROXY_LOGIN_H
#define TORC_PROXY_LOGIN_H

#include "proxy/commands/call.h"

void login_auth(struct local_call *call);
void login_hello(struct local_call *call);

#define LOGIN_NAME_ERROR "ERR Client names cannot contain spaces, newlines or special characters."
/* True if `name` has only characters that CLIENT LIST can show. */
bool login_name_ok(struct slice name);
/* Replaces an owned string of the client with a copy of `value`, or with NULL if that is empty. */
void login_set_word(char **word, struct slice value);

#endif
