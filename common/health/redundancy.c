/* A finding has no id on the wire, so its text identifies it. */
#include "common/health/redundancy.h"
#include "common/metrics/info_text.h"
#include "common/protocol/errors.h"
#include "common/record/applied.h"

struct redundancy redundancy_applied(const struct record *r) {
    return (struct redundancy){(unsigned)info_text_number(applied_field(r, "replicas")),
                               (unsigned)info_text_number(applied_field(r, "sentinels"))};
}

/* The only replica may be at the standby site. A replica that is down is never what the file wants. */
static bool is_wanted(struct redundancy wanted, const struct record *r, const struct finding *f) {
    if (error_is(slice_of(f->text), ERROR_FOUND_FEW_SENTINELS)) return r->sentinel_count >= wanted.sentinels;
    const struct record_group *g = record_group(r, slice_of(f->group));
    return g && error_is(slice_of(f->text), ERROR_FOUND_NO_REPLICA) && record_active_replicas(g) == 0 &&
           g->member_count > wanted.replicas;
}

void redundancy_accept(struct redundancy wanted, const struct record *r, struct findings *found) {
    for (unsigned i = 0; wanted.sentinels && i < found->count; i++) {
        struct finding *f = &found->all[i];
        if (f->kind == FINDING_NOTICE || !is_wanted(wanted, r, f)) continue;
        f->kind = FINDING_NOTICE;
        found->problem_count--;
    }
}
