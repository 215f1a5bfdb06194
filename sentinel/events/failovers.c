/* A ring in memory. Every sentinel sees the same records, so each has the list, whichever led the failover.
 */
#include "sentinel/events/failovers.h"
#include "common/resp/resp_pairs.h"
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
        resp_pair_int(reply, "time-ms", entry->at_ms);
        resp_pair_cstr(reply, "group", entry->group);
        resp_pair_cstr(reply, "from", entry->from);
        resp_pair_cstr(reply, "to", entry->to);
        resp_pair_int(reply, "epoch", (int64_t)entry->epoch);
    }
}
