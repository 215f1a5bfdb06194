/* See relay_entry.h. */
#include "server/pubsub/relay_entry.h"

void relay_entry_put(struct buf *batch, const struct relay_entry *e) {
    fields_put_number(batch, e->kind);
    fields_put_number(batch, e->stamp);
    fields_put_number(batch, e->position);
    fields_put_bytes(batch, e->channel);
    fields_put_bytes(batch, e->text);
}

bool relay_entry_next(struct fields *batch, struct relay_entry *e) {
    if (batch->rest.len == 0) return false;
    e->kind = (enum relay_kind)fields_number(batch, RELAY_END);
    e->stamp = fields_number(batch, INT64_MAX);
    e->position = fields_number(batch, INT64_MAX);
    e->channel = fields_bytes(batch);
    e->text = fields_bytes(batch);
    return !batch->damaged;
}
