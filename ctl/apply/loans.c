/* A group borrows only while all its servers are on one machine. */
#include "ctl/apply/loans.h"
#include "common/metrics/info_text.h"

/* Whether the group has a server in this state on another machine than this one. */
static bool is_elsewhere(const struct layout *l, unsigned group, int machine, enum layout_state state) {
    LAYOUT_FOR(p, l) {
        if (p->kind == PROCESS_SERVER && p->group == group && p->state == state && p->machine != machine)
            return true;
    }
    return false;
}

static bool will_lend(const struct layout *l, unsigned group, int machine) {
    return l->groups[group].state != LAYOUT_LEAVES && !is_elsewhere(l, group, machine, LAYOUT_STAYS) &&
           !is_elsewhere(l, group, machine, LAYOUT_JOINS);
}

enum loan_verdict loans_judge(struct apply *a, const struct layout_process *p, int64_t share_bytes) {
    const struct layout *l = &a->layout;
    struct slice info = ctl_reply_bytes(ctl_command(&a->link, "INFO", "memory", NULL));
    int64_t used = info_text_int(info, "used_memory") - info_text_int(info, "mem_not_counted_for_evict");
    if (!info_text_has(info, "machine_used_memory") || share_bytes == 0) return LOAN_IRRELEVANT;
    if (used > share_bytes && used > info_text_int(info, "maxmemory") &&
        is_elsewhere(l, p->group, p->machine, LAYOUT_JOINS))
        return LOAN_STRANDED;
    if (!(a->d->memory_bytes || a->d->memory_percent) || !will_lend(l, p->group, p->machine))
        return LOAN_IRRELEVANT;
    int64_t total = 0;
    for (unsigned group = 0; group < l->group_count; group++)
        if (will_lend(l, group, p->machine)) total += share_bytes;
    return info_text_int(info, "machine_used_memory") <= total ? LOAN_COVERED : LOAN_IRRELEVANT;
}
