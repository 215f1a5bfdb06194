/* See write_needs.h. */
#include "common/health/write_needs.h"
#include "common/metrics/info_text.h"
#include "common/sites/zones.h"

static const char *const names[WRITE_NEEDS] = {[NEED_ACKS] = "acks",
                                               [NEED_REPLICAS_ACK] = "min-replicas-ack",
                                               [NEED_PROMISE] = "promise",
                                               [NEED_REPLICAS_TO_WRITE] = "min-replicas-to-write"};

struct write_needs write_needs_read(struct slice info) {
    struct write_needs needs = {0};
    needs.replicas[NEED_REPLICAS_ACK] = (unsigned)info_text_int(info, "config_min_replicas_ack");
    needs.replicas[NEED_PROMISE] = (unsigned)info_text_int(info, "promise_replicas_max");
    if (info_text_has(info, "min_slaves_good_slaves")) /* min-replicas-max-lag 0 turns the option off */
        needs.replicas[NEED_REPLICAS_TO_WRITE] =
            (unsigned)info_text_int(info, "config_min_replicas_to_write");
    return needs;
}

static unsigned count_replicas(const struct write_prospect *p, enum write_need need) {
    struct record_group after = *p->group;
    unsigned count = 0;
    memcpy(after.primary, p->primary->id, sizeof(after.primary));
    for (unsigned i = 0; i < after.member_count; i++) {
        struct record_member m = after.members[i];
        if (!(p->working >> i & 1) || &after.members[i] == p->primary) continue;
        m.away = false; /* that ends when it has caught up */
        if (p->primary->standby) m.standby = strcmp(m.site, p->primary->site) != 0;
        count += need == NEED_REPLICAS_TO_WRITE || record_ack_counts(&after, &m);
    }
    return count;
}

/* `apply` needs all machines, so even a deployment with a file gets a command that works without them. */
static void advise(const struct write_prospect *p, enum write_need need, unsigned count,
                   struct findings *out) {
    struct buf command = {0};
    if (need == NEED_ACKS)
        buf_printf(&command, "acks %s %u", p->group->name, count);
    else if (need == NEED_PROMISE)
        buf_append_str(&command, "config set promise \"\"");
    else
        buf_printf(&command, "config set %s %u", names[need], count);
    findings_fix(out,
                 "Bring back or add such a replica. As a last resort, run 'torc-ctl %s', which protects "
                 "writes less%s.",
                 buf_cstr(&command),
                 out->has_file ? ", and make the same change in the deployment file" : "");
    buf_deinit(&command);
}

bool write_needs_find(const struct write_prospect *p, enum write_need need, struct findings *out) {
    const struct record_group *g = p->group;
    unsigned needed = need == NEED_ACKS ? record_acks(g) : p->needs.replicas[need];
    unsigned count = needed ? count_replicas(p, need) : 0;
    if (count >= needed) return false;
    bool is_apart = need != NEED_REPLICAS_TO_WRITE && record_demands_other_zone(g);
    findings_add(out, FINDING_NOT_SERVING, g->name,
                 "With %s:%u as the primary of %s, %s fail: %s demands %u replica%s%s%s, and it has %u.",
                 p->primary->host, p->primary->port, g->name,
                 need == NEED_PROMISE ? "promised writes" : "writes", names[need], needed,
                 needed == 1 ? "" : "s", is_apart ? " in another " : "",
                 is_apart ? zones_noun(record_acks_from(g)) : "", count);
    advise(p, need, count, out);
    return true;
}

bool write_needs_find_all(const struct write_prospect *p, struct findings *out) {
    bool any = false;
    for (enum write_need need = 0; need < WRITE_NEEDS; need++)
        any |= write_needs_find(p, need, out);
    return any;
}
