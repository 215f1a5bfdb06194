/* These are estimates for the plan. The server decides when it gets the new maxdisk. */
#include "ctl/apply/disk.h"
#include "common/metrics/data_size.h"
#include "common/metrics/disk_capacity.h"
#include <stdlib.h>

/* The value that an option is to have. INFO has a field of the same name with the present one. */
static double next_limit(const struct wanted *w, struct slice info, const char *name) {
    const struct text *found = texts_find(&w->names, slice_of(name));
    return found ? strtod(w->values.items[found - w->names.items].bytes, NULL)
                 : (double)info_text_int(info, name);
}

static bool will_evict(const struct wanted *w, struct slice info) {
    const struct text *found = texts_find(&w->names, SLICE("maxmemory-policy"));
    return found ? strcmp(w->values.items[found - w->names.items].bytes, "noeviction") != 0
                 : !info_text_is(info, "maxmemory_policy", "noeviction");
}

/* The memory that no disk can free. */
static double resident_bytes(struct slice info) {
    int64_t keys = 0, data = info_text_int(info, "used_memory_dataset") + info_cold_bytes(info);
    struct slice rest = info, counts;
    for (int db; info_text_next_database(&rest, &db, &counts);)
        keys += info_text_number(info_text_item(counts, "keys"));
    return (double)info_text_int(info, "used_memory_startup") +
           (double)data_resident_bytes((uint64_t)keys, (uint64_t)data);
}

static bool gains_shards(const struct layout *l) {
    for (unsigned group = 0; group < l->group_count; group++)
        if (l->groups[group].state == LAYOUT_JOINS) return true;
    return false;
}

enum disk_verdict disk_judge(struct apply *a, const struct layout_process *p, const struct wanted *w) {
    if (p->kind != PROCESS_SERVER) return DISK_IRRELEVANT;
    struct slice info = ctl_reply_bytes(ctl_command(&a->link, "INFO", "memory", "keyspace", NULL));
    double maxdisk = next_limit(w, info, "maxdisk"), maxmemory = next_limit(w, info, "maxmemory");
    double hot =
        (double)(info_text_int(info, "used_memory") - info_text_int(info, "mem_not_counted_for_evict"));
    double cold = (double)info_cold_bytes(info);
    double stored = (double)info_text_int(info, "disk_used_bytes");
    double capacity = (double)maxdisk_capacity((uint64_t)maxdisk);
    double lacking = hot + cold - maxmemory - capacity * (cold > 0 && stored > 0 ? cold / stored : 1);
    if (maxmemory == 0) return DISK_IRRELEVANT;
    if (lacking <= 0) {
        if (maxdisk == 0 || resident_bytes(info) > maxmemory) return DISK_IRRELEVANT;
        return will_evict(w, info) ? DISK_MAY_EVICT : DISK_ABSORBS;
    }
    if (maxdisk < (double)info_text_int(info, "maxdisk") && cold > 0 && stored > capacity &&
        p->state == LAYOUT_STAYS && !gains_shards(&a->layout))
        plan_note(
            &a->obstacles,
            "The values of %s would fit neither into its new maxdisk nor into its memory. Raise 'maxdisk' "
            "or the memory in the file, add shards, or delete keys.",
            a->layout.groups[p->group].name);
    return DISK_IRRELEVANT;
}
