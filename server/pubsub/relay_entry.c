/* See relay_entry.h. */
#include "server/pubsub/relay_entry.h"

void relay_entry_put(struct buf *batch, const struct relay_entry *e, bool has_id) {
    fields_put_number(batch, e->kind);
    fields_put_number(batch, e->stamp);
    fields_put_number(batch, e->position);
    fields_put_bytes(batch, e->channel);
    fields_put_bytes(batch, e->text);
    if (!has_id) return;
    fields_put_number(batch, e->id);
    fields_put_number(batch, e->is_journaled);
    fields_put_number(batch, e->is_resent);
}

bool relay_entry_next(struct fields *batch, struct relay_entry *e, bool has_id) {
    if (batch->rest.len == 0) return false;
    e->kind = (enum relay_kind)fields_number(batch, RELAY_END);
    e->stamp = fields_number(batch, INT64_MAX);
    e->position = fields_number(batch, INT64_MAX);
    e->channel = fields_bytes(batch);
    e->text = fields_bytes(batch);
    e->id = has_id ? fields_number(batch, UINT64_MAX) : 0;
    e->is_journaled = has_id && fields_number(batch, 1);
    e->is_resent = has_id && fields_number(batch, 1);
    return !batch->damaged;
}
