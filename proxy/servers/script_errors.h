/* A script can write and then return any error, even MOVED or READONLY. The proxy must not take that for a
 * refusal and send the script again.
 *
 * So it sends CLIENT CAPA torc-script-errors, and the server then puts a second dash before the error of each
 * script that has run. A script cannot leave the dash out, and no error of the server begins with one:
 *
 *      -MOVED 12 10.0.0.2:6379       the server has refused the request
 *      --MOVED 12 10.0.0.2:6379      the script has returned this; its client gets it with one dash
 *
 * Inside the reply to EXEC nothing is marked, because no element causes a retry. */
#ifndef TORC_PROXY_SCRIPT_ERRORS_H
#define TORC_PROXY_SCRIPT_ERRORS_H

#include "common/base/buf.h"

/* Returns whether the script may have run before this error, and removes the mark. If the server does not
 * mark, any error may be the script's, except those with the very words of a server's refusal. */
bool script_errors_take_mark(struct buf *error, bool server_marks);

#endif
