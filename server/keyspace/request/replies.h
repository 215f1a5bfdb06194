/* The memory of unsent replies, and of the requests that wait behind them. It is exempt from maxmemory up to
 * the headroom, and the rest counts, as in Redis. It takes nothing from the budget of queries (working.h). */
#ifndef TORC_KEYSPACE_REPLIES_H
#define TORC_KEYSPACE_REPLIES_H

#include "server/keyspace/keyspace.h"
#include "server/keyspace/request/session.h"

#define REPLY_MEMORY_ERROR                                                                                   \
    "REPLYOOM the reply does not fit into the memory of the server's machine or container. Ask for less at " \
    "once"

#define REPLIES_UNNOTED_BYTES 4096 /* of a session; so little counts towards maxmemory, like the session */
#define SHORT_REPLIES_BYTES   ((size_t)64 << 10) /* a session may always have this much unsent */
#define LONG_REPLY_BYTES      ((size_t)1 << 20) /* and this much, unless the replies of all clients pile up */

/* Whether a client's unsent replies, which take `bytes`, can grow by `more`. */
bool replies_may_grow(const struct keyspace *ks, size_t bytes, size_t more);
/* Like replies_may_grow, before each step of a task. A task can also pause until there is room. */
enum reply_room replies_find_room(const struct keyspace *ks, const struct session *s, size_t bytes);
/* Records that some of that memory has changed its size. */
void replies_resize(struct keyspace *ks, size_t before, size_t after);

/* Streams of messages and of replication have output limits instead. */
static inline bool session_uses_headroom(const struct session *s) {
    return !(s->flags &
             (SESSION_INTERNAL | SESSION_REPLICA | SESSION_PRIMARY | SESSION_SUBSCRIBED | SESSION_MONITOR));
}
/* What its unsent replies take, without the values that they only refer to. */
static inline size_t session_reply_memory(const struct session *s) {
    return s->unsent_memory + resp_writer_memory(&s->reply);
}
void session_set_reply_bytes(struct keyspace *ks, struct session *s, size_t bytes);
/* Call it after a long reply was written or sent, before other requests run. */
static inline void session_note_replies(struct keyspace *ks, struct session *s) {
    size_t bytes = session_reply_memory(s);
    if (unlikely(bytes > REPLIES_UNNOTED_BYTES || s->reply_kb)) session_set_reply_bytes(ks, s, bytes);
}
/* Replies with an error and ends the session, whose next request might delete what it could not read. */
void session_refuse_reply(struct keyspace *ks, struct session *s);

#endif
