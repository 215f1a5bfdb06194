/* A ring in memory. Every sentinel sees the same records, so each has the list, whichever led the failover.
 */
#include "sentinel/events/failovers.h"
#include <stdio.h>

void failovers_note(struct failovers *f, const struct record_group *before, const struct record_group *now,
                    int64_t now_ms) {
    const struct record_member *from = record_primary(before), *to = record_primary(now);
    if (from == NULL || to == NULL || strcmp(from->id, to->id) == 0) return;
    struct past_failover *entry = &f->ring[f->count++ % FAILOVERS_MAX];
    *entry = (struct past_failover){.at_ms = now_ms, .epoch = now->epoch};
    snprintf(entry->group, sizeof(entry->group), "%s", now->name);
    snprintf(entry->from, sizeof(entry->from), "%s:%u", from->host, from->port);
    snprintf(entry->to, sizeof(entry->to), "%s:%u", to->host, to->port);
}

void failovers_write(const struct failovers *f, struct resp_writer *reply) {
    size_t count = f->count < FAILOVERS_MAX ? f->count : FAILOVERS_MAX;
    resp_array(reply, count);
    for (size_t i = 1; i <= count; i++) {
        const struct past_failover *entry = &f->ring[(f->count - i) % FAILOVERS_MAX];
        resp_map(reply, 5);
        resp_bulk_cstr(reply, "time-ms");
        resp_int(reply, entry->at_ms);
        resp_bulk_cstr(reply, "group");
        resp_bulk_cstr(reply, entry->group);
        resp_bulk_cstr(reply, "from");
        resp_bulk_cstr(reply, entry->from);
        resp_bulk_cstr(reply, "to");
        resp_bulk_cstr(reply, entry->to);
        resp_bulk_cstr(reply, "epoch");
        resp_int(reply, (int64_t)entry->epoch);
    }
}
