/* Keeps conflicting requests in their order of arrival while one of them waits for slices or for the disk
 * (docs/internals/waiting.md). */
#ifndef TORC_EXEC_ORDER_H
#define TORC_EXEC_ORDER_H

#include "server/exec/exec.h"

/* --- for the owner of a session with SESSION_QUEUED --- */

/* `input` is all that the session has not run yet, and its last `new_bytes` have just arrived. */
void order_input_grew(struct exec *x, struct session *s, struct slice input, size_t new_bytes);
/* For any session whose client has closed the connection. `runnable` is its input if that awaits only its
 * turn, and then joins the queue: the client may already be sending further requests on another connection.
 */
void order_input_ended(struct exec *x, struct session *s, struct slice runnable);
/* Its requests will not run soon, so no other request may wait for them. Does nothing without the flag. */
void order_leave(struct exec *x, struct session *s);

/* --- for this folder --- */

void order_start(struct exec *x);
void order_stop(struct exec *x);
/* After each request of a session that is queued or has begun to wait. */
void order_after_request(struct exec *x, const struct exec_request *r);

bool order_is_empty(const struct exec *x);
/* When the oldest request of the queue arrived. There must be one. */
int64_t order_oldest_ms(const struct exec *x);
bool order_has_key(const struct exec *x, struct slice name);
/* Identifies the place that the session's next request has, or would get now. */
uint64_t order_ticket(const struct exec *x, const struct session *s);

/* For a command of the running script: whether it conflicts with an earlier request. If so, undo the script,
 * and call order_hold_script. */
bool order_stops_script(struct exec *x, const struct call *command);
void order_hold_script(struct exec *x, struct call *request);
/* The running request has just been held, and has turned out to use this key too. */
void order_add_key(struct exec *x, struct slice name);

#endif
