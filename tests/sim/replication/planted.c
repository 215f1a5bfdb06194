/* The wrappers that plant the bugs of planted.h. Each behaves as the real function unless its bug is
 * selected. */
#include "tests/sim/replication/planted.h"
#include "server/repl/primary/replicas.h"
#include "server/repl/replica/apply.h"
#include <string.h>

enum plant planted;
int planted_middle;

void __real_repl_stream_restore(struct repl_stream *s, const struct stream_point *point);
void __wrap_repl_stream_restore(struct repl_stream *s, const struct stream_point *point);
void __wrap_repl_stream_restore(struct repl_stream *s, const struct stream_point *point) {
    __real_repl_stream_restore(s, point);
    if (planted == PLANT_REUSED_OFFSET) memcpy(s->id, point->id, sizeof(s->id));
}

void __real_apply_end(struct apply *a);
void __wrap_apply_end(struct apply *a);
void __wrap_apply_end(struct apply *a) {
    if (planted == PLANT_HALF_TRANSACTION) a->parts.stream->applied = a->taken - (a->input.len - a->at);
    __real_apply_end(a);
}

void __real_apply_begin(struct apply *a);
void __wrap_apply_begin(struct apply *a);
void __wrap_apply_begin(struct apply *a) {
    __real_apply_begin(a);
    if (planted != PLANT_LOST_SELECT) return;
    a->session.db = keyspace_database(a->parts.keyspace, 0);
    a->session.db_index = 0;
}

/* Counts the replicas that have `offset`, and wrongly includes the sub-replica. */
static unsigned count_all(const struct replicas *r, uint64_t offset) {
    unsigned count = 0;
    LIST_FOR(at, next, &r->all) {
        const struct replica *replica = LIST_OWNER(at, struct replica, link);
        if (replica->state == REPLICA_ONLINE && replica->acked >= offset)
            count += replica->port == planted_middle ? 2 : 1;
    }
    return count;
}

static uint64_t safe_with_all(const struct replicas *r, unsigned count) {
    uint64_t best = 0;
    LIST_FOR(at, next, &r->all) {
        const struct replica *replica = LIST_OWNER(at, struct replica, link);
        if (replica->acked > best && count_all(r, replica->acked) >= count) best = replica->acked;
    }
    return best;
}

uint64_t __real_replicas_quorum_offset(const struct replicas *r, unsigned count);
uint64_t __wrap_replicas_quorum_offset(const struct replicas *r, unsigned count);
uint64_t __wrap_replicas_quorum_offset(const struct replicas *r, unsigned count) {
    if (planted == PLANT_SUB_REPLICA) return safe_with_all(r, count);
    return planted == PLANT_EARLY_ACK ? r->parts.stream->applied : __real_replicas_quorum_offset(r, count);
}
