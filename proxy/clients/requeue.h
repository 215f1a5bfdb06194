/* What a client that left was to get goes back.
 *
 *      BLPOP jobs 0 ─► server: waits        the client leaves: CLIENT UNBLOCK ─► server ─┬─ nothing came: all is well
 *                                                                                        └─ "jobs", "x" ─► LPUSH jobs x
 *
 * A server learns from the end of a connection that nobody waits there any more, and may give it an element
 * just before. So the connection stays until the server has said which of both it was. Elements that a
 * command moves (BLMOVE), and entries of a group (XREADGROUP) are not lost: they are where the client would
 * have had them. */
#ifndef TORC_PROXY_REQUEUE_H
#define TORC_PROXY_REQUEUE_H

#include "proxy/clients/client.h"

/* The command pops something, so its reply must not leave in pieces. */
bool requeue_applies(const struct command_spec *spec);
/* The client leaves. True: it blocked on such a command, and its connection is not the client's any more. */
bool requeue_take_over(struct client *c);

#endif
