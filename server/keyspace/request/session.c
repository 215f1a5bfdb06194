/* See session.h. */
#include "server/keyspace/request/session.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "server/keyspace/database.h"

void session_init(struct session *s, uint64_t id, struct database *db, struct resp_pool *pool,
                  const struct session_ops *ops, uint64_t flags) {
    memset(s, 0, sizeof(*s));
    s->id = id;
    s->db = db;
    s->db_index = db ? db->index : 0;
    s->ops = ops;
    s->flags = flags;
    resp_writer_init(&s->reply, pool);
    list_init(&s->watches);
    list_init(&s->paused);
}

void session_deinit(struct session *s) {
    must(s->multi == NULL && s->pubsub == NULL && s->blocked == NULL && list_empty(&s->watches) &&
         !list_linked(&s->paused));
    mem_free(s->durability_wait);
    resp_writer_deinit(&s->reply);
}

void session_answered(struct session *s, struct resp_mark before) {
    if (s->flags & (SESSION_REPLY_OFF | SESSION_REPLY_SKIP)) resp_truncate(&s->reply, before);
    s->flags &= ~(uint64_t)(SESSION_BLOCKED | SESSION_REPLY_SKIP);
    session_output_pending(s);
    if (s->ops && s->ops->resume) s->ops->resume(s);
}
