/* Two edits make up for another one: the append-only file for the save points, and more shards for less
 * memory in each. */
#include "ctl/apply/outcome.h"
#include "common/metrics/info_text.h"

static bool will_append(struct apply *a, const struct wanted *w) {
    const struct text *name = texts_find(&w->names, SLICE("appendonly"));
    if (name) return strcmp(w->values.items[name - w->names.items].bytes, "yes") == 0;
    return info_text_is(ctl_reply_bytes(ctl_command(&a->link, "INFO", "persistence", NULL)), "aof_enabled",
                        "1");
}

/* It assumes that the shard's slots are equally large. */
static bool fits_after_moves(struct apply *a, const struct layout_process *p, int64_t limit_bytes) {
    const struct record_group *g = record_group(&a->view.record, slice_of(a->layout.groups[p->group].name));
    int64_t kept_slots = SLOTS_COUNT / a->d->shards;
    if (!a->adds_shards || g == NULL || g->slots <= kept_slots) return false;
    struct slice info = ctl_reply_bytes(ctl_command(&a->link, "INFO", "memory", NULL));
    int64_t moved_bytes = info_text_int(info, "used_memory_dataset") / g->slots * (g->slots - kept_slots);
    return data_risk_used_bytes(info) - moved_bytes <= limit_bytes;
}

enum data_risk outcome_risk(struct apply *a, const struct layout_process *p, const struct wanted *w,
                            const char *name, const char *value, const char *before) {
    enum data_risk risk = data_risk_of(&a->link, name, value, before);
    if (risk != DATA_RISK_LOSS || p->kind != PROCESS_SERVER) return risk;
    if (strcmp(name, "save") == 0 && will_append(a, w)) return DATA_RISK_LOWER_LIMIT;
    if (strcmp(name, "maxmemory") == 0 && fits_after_moves(a, p, strtoll(value, NULL, 10)))
        return DATA_RISK_UNTIL_MOVED;
    return risk;
}

/* A source frees the moved keys in the background. */
static bool await_fit(struct apply *a, const struct layout_process *p, int64_t limit_bytes) {
    int64_t lowest_bytes = INT64_MAX;
    CTL_WAIT(w, &a->link, CTL_WAIT_BRIEF_MS) {
        const struct buf *reply = apply_reach(a, p) ? ctl_command(&a->link, "INFO", "memory", NULL) : NULL;
        if (!ctl_is_ok(&a->link, reply)) return process_fail(a, p, "does not answer");
        int64_t used_bytes = data_risk_used_bytes(buf_slice(reply));
        if (used_bytes <= limit_bytes) return true;
        if (used_bytes >= lowest_bytes - limit_bytes / 100) continue;
        lowest_bytes = used_bytes;
        ctl_wait_progress(&w);
    }
    return ctl_error(
        a->c,
        "the keys have moved, but %s still uses more than its new maxmemory, so it keeps the former "
        "one. Raise the memory in the file, or accept evictions or refused writes with 'torc-ctl "
        "apply --shrink'",
        ADDRESS_OF(p).text);
}

bool outcome_await_fit(struct apply *a, const struct layout_process *server, const char *maxmemory) {
    if (a->options.shrink || a->options.revert) return true;
    LAYOUT_FOR(p, &a->layout) {
        bool is_meant = server ? p == server : p->kind == PROCESS_SERVER && p->state != LAYOUT_LEAVES;
        if (is_meant && !await_fit(a, p, strtoll(maxmemory, NULL, 10))) return false;
    }
    return true;
}
