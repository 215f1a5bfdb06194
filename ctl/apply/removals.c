/* Whether fewer shards or machines put data at risk: it would not fit, or its copies would be in fewer
 * places. The sizes are estimates. A slot move and a handover each check the real size before they act. */
#include "common/base/mem.h"
#include "common/metrics/data_size.h"
#include "common/metrics/info_text.h"
#include "ctl/apply/plan.h"
#include "ctl/core/data_risk.h"
#include "ctl/scaling/usage.h"

#define USABLE_PERCENT 75 /* of the free memory, for keys that move */

/* --- places --- */

enum level { LEVEL_MACHINE, LEVEL_ZONE, LEVEL_SITE, LEVELS };

static void note_place(struct texts *places, enum level level, const char *host, const char *zone,
                       const char *site) {
    const char *name = level == LEVEL_MACHINE ? host : level == LEVEL_ZONE && zone && zone[0] ? zone : site;
    plan_note(places, "at %s", name ? name : "");
}

/* Whether the servers of `heir` will be in fewer places than those of `g` are. With NULL, the sentinels. */
static bool loses_places(const struct apply *a, const struct record_group *g, unsigned heir) {
    const struct record *r = &a->view.record;
    bool loses = false;
    for (enum level level = 0; level < LEVELS; level++) {
        struct texts before = {0}, after = {0};
        unsigned processes = 0;
        for (unsigned i = 0; g && i < g->member_count; i++)
            note_place(&before, level, g->members[i].host, g->members[i].zone, g->members[i].site);
        for (unsigned i = 0; g == NULL && i < r->sentinel_count + r->standby_sentinel_count; i++) {
            const struct record_sentinel *s =
                i < r->sentinel_count ? &r->sentinels[i] : &r->standby_sentinels[i - r->sentinel_count];
            note_place(&before, level, s->host, s->zone, s->site);
        }
        LAYOUT_FOR(p, &a->layout) {
            bool is_meant = g ? p->kind == PROCESS_SERVER && p->group == heir : p->kind == PROCESS_SENTINEL;
            if (!is_meant || p->state == LAYOUT_LEAVES) continue;
            const struct deployment_machine *m = &a->d->machines[p->machine];
            note_place(&after, level, m->host, m->zone, m->site);
            processes++;
        }
        /* A successor may have joined already. members.c judges a lower number of processes. */
        loses |= after.count < before.count && after.count < processes;
        texts_clear(&before);
        texts_clear(&after);
    }
    return loses;
}

/* --- sizes --- */

struct shard_size {
    int64_t used_bytes, data_bytes; /* of its fullest server, with the values on disk; 0: none answers */
    int64_t capacity_bytes;         /* of its smallest server, once the file is applied */
    int64_t former_bytes;           /* the capacity of its largest present server */
};

static void raise_to(int64_t *highest, int64_t value) {
    if (value > *highest) *highest = value;
}

static struct shard_size measure(struct apply *a, unsigned group) {
    struct shard_size size = {0};
    LAYOUT_FOR(p, &a->layout) {
        const struct observed *o = observed_of(a, p);
        if (p->kind != PROCESS_SERVER || p->group != group || !o->answers || !apply_reach(a, p)) continue;
        struct slice info = ctl_reply_bytes(ctl_command(&a->link, "INFO", "memory", NULL));
        int64_t cold = info_cold_bytes(info), limit = info_text_int(info, "maxmemory");
        int64_t machine = info_text_int(info, "total_system_memory");
        raise_to(&size.used_bytes, data_risk_used_bytes(info) + cold);
        raise_to(&size.data_bytes, info_text_int(info, "used_memory_dataset") + cold);
        raise_to(&size.former_bytes, (limit ? limit : machine) + cold + info_disk_room(info, limit));
        if (p->state == LAYOUT_LEAVES) continue;
        if (o->has_wanted_limit) limit = o->wanted_limit_bytes;
        if (limit == 0) limit = (int64_t)render_share(&a->layout, p->machine, (uint64_t)machine);
        int64_t capacity = limit + cold + info_disk_room(info, limit);
        if (size.capacity_bytes == 0 || capacity < size.capacity_bytes) size.capacity_bytes = capacity;
    }
    return size;
}

/* --- the steps --- */

static const struct record_group *recorded(const struct apply *a, unsigned group) {
    return record_group(&a->view.record, slice_of(a->layout.groups[group].name));
}

/* The keys of a slot move together, so one shard must have the room for them. */
static bool has_oversized_slot(struct apply *a, int64_t room_bytes) {
    const struct record *r = &a->view.record;
    struct slot_usage *usage = mem_zalloc(sizeof(*usage));
    bool *leaves = mem_zalloc(r->group_count * sizeof(*leaves));
    for (unsigned i = 0; i < a->layout.group_count; i++) {
        const struct record_group *g = recorded(a, i);
        if (g) leaves[g - r->groups] = a->layout.groups[i].state == LAYOUT_LEAVES;
    }
    if (!usage_read_data(usage, a->c, r, leaves)) a->c->error[0] = '\0'; /* the removal measures again */
    unsigned slot = 0;
    while (slot < SLOTS_COUNT && usage->bytes[slot] <= (double)room_bytes)
        slot++;
    if (slot < SLOTS_COUNT)
        plan_note(&a->notices,
                  "The keys of slot %u may not fit into any remaining shard. Raise the memory first.", slot);
    mem_free(leaves);
    mem_free(usage);
    return slot < SLOTS_COUNT;
}

static bool are_fewer_shards_risky(struct apply *a) {
    const struct layout *l = &a->layout;
    int64_t room_bytes = 0, largest_room_bytes = 0, moved_bytes = 0;
    for (unsigned i = 0; i < l->group_count; i++) {
        bool leaves = l->groups[i].state == LAYOUT_LEAVES;
        if (leaves && recorded(a, i) == NULL) continue;
        struct shard_size size = measure(a, i);
        if (size.used_bytes == 0) return true;
        moved_bytes += leaves ? size.data_bytes : 0;
        room_bytes += leaves ? 0 : size.capacity_bytes - size.used_bytes;
        if (!leaves)
            raise_to(&largest_room_bytes, (size.capacity_bytes - size.used_bytes) / 100 * USABLE_PERCENT);
        for (unsigned heir = 0; leaves && heir < l->group_count; heir++)
            if (l->groups[heir].state != LAYOUT_LEAVES && loses_places(a, recorded(a, i), heir)) return true;
    }
    if (moved_bytes <= room_bytes / 100 * USABLE_PERCENT)
        return moved_bytes > largest_room_bytes && has_oversized_slot(a, largest_room_bytes);
    plan_note(&a->notices, "The remaining shards may not have the memory for all keys.");
    return true;
}

/* A process that only moves to even out the machines takes nothing away. */
static bool is_departure_risky(struct apply *a, const struct layout_process *p) {
    if (a->is_repeated || (p->machine >= 0 && a->d->machines[p->machine].runs[p->kind])) return false;
    if (p->kind == PROCESS_SENTINEL) return loses_places(a, NULL, 0);
    if (a->layout.groups[p->group].state == LAYOUT_LEAVES) return false;
    if (loses_places(a, recorded(a, p->group), p->group)) return true;
    if (a->adds_shards) return false; /* successors_fit decides once the keys have moved */
    struct shard_size size = measure(a, p->group);
    return size.capacity_bytes && size.capacity_bytes < size.former_bytes &&
           size.capacity_bytes < size.used_bytes;
}

void removals_judge(struct apply *a) {
    const struct step *first_shard = NULL;
    for (unsigned i = 0; i < a->step_count; i++) {
        struct step *step = &a->steps[i];
        if (!step->removes) continue;
        if (step->process) {
            step->shrinks = step->shrinks || is_departure_risky(a, step->process);
        } else if (first_shard) {
            step->shrinks = first_shard->shrinks;
        } else {
            step->shrinks = are_fewer_shards_risky(a);
            first_shard = step;
        }
    }
}
