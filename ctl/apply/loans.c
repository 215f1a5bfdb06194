/* A group borrows only while all its servers are on one machine. */
#include "ctl/apply/loans.h"
#include "common/metrics/info_text.h"

#define BEGIN_MS 15000 /* well above MARK_SECONDS of server/lending */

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

/* Whether all servers of the group can lend on this machine. Sets *is_late if one does not yet. */
static bool can_lend_here(struct apply *a, unsigned group, bool *is_late) {
    if (!will_lend(&a->layout, group, a->machine.index)) return false;
    LAYOUT_FOR(p, &a->layout) {
        if (p->kind != PROCESS_SERVER || p->group != group || p->state == LAYOUT_LEAVES) continue;
        if (p->is_by_hand || !apply_reach(a, p)) return false;
        struct slice info = ctl_reply_bytes(ctl_command(&a->link, "INFO", NULL));
        bool is_old = !info_text_has(info, "promise_replicas_max"); /* release 0.3.0 */
        if (is_old || info_text_int(info, "maxmemory") == 0) return false;
        *is_late |= !info_text_has(info, "machine_maxmemory");
    }
    return true;
}

static bool is_lending_due(struct apply *a) {
    unsigned lenders = 0, late = 0;
    for (unsigned group = 0; group < a->layout.group_count; group++) {
        bool is_late = false;
        if (!can_lend_here(a, group, &is_late)) continue;
        lenders++;
        late += is_late;
    }
    return lenders > 1 && late > 0;
}

void loans_await(struct apply *a, int64_t deadline_us) {
    static const char notice[] = "This machine's servers do not lend each other memory yet, so each is "
                                 "limited to its maxmemory. If that lasts, see their logs.";
    if (!(a->d->memory_bytes || a->d->memory_percent) || a->machine.index < 0 || a->options.no_local) return;
    CTL_WAIT(w, &a->link, BEGIN_MS) {
        if (!is_lending_due(a)) return;
        if (deadline_us && io_now_us(a->link.io) >= deadline_us) break;
    }
    ctl_say(a->c, "Notice: %s\n", notice);
    if (a->c->json) ctl_print_event("notice", notice);
}
