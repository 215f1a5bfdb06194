/* Error replies for local commands, with or without a reply writer (see call.h). */
#include "proxy/commands/core/call.h"

void local_fail(struct local_call *call, const char *text) {
    resp_error(call->reply ? call->reply : client_reply_begin(call->client), text);
    if (call->reply == NULL) client_reply_end(call->client);
}
