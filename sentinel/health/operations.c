/* Reports the long operations that the primaries show in INFO, and data that one has left incomplete. An
 * operation usually spans all shards, so groups that say the same share one finding. */
#include "common/health/operations.h"
#include "common/metrics/info_text.h"
#include "sentinel/health/health.h"

#define GROUPS_FOR(g, r)                                                                                     \
    for (const struct record_group *g = (r)->groups; g && g < (r)->groups + (r)->group_count; g++)

/* The latest INFO of the group's primary; empty if there is none. */
static struct slice info_of(const struct health *h, const struct record_group *g) {
    const struct server *s = monitored_find(h->monitored, g->primary);
    return s ? buf_slice(&s->info.text) : SLICE("");
}

static bool runs(const struct health *h, const struct record_group *g, enum operation what) {
    return operations_running(info_of(h, g)) >> what & 1;
}

static void add_name(struct buf *names, const struct record_group *g) {
    buf_printf(names, "%s%s", names->len ? ", " : "", g->name);
}

static bool has_mark(const struct health *h, const struct record_group *g,
                     const struct operation_mark *mark) {
    struct operation_mark its;
    return operation_mark_read(info_of(h, g), &its) && its.what == mark->what &&
           slice_eq(its.description, mark->description);
}

/* Says nothing if an earlier group has the same mark. */
static void report_mark(const struct health *h, const struct record_group *first,
                        const struct operation_mark *mark, struct findings *out) {
    const char *noun = operation_kinds[mark->what].noun;
    struct buf names = {0};
    bool is_running = false;
    GROUPS_FOR(g, h->record) {
        if (!has_mark(h, g, mark)) continue;
        if (g < first) return;
        add_name(&names, g);
        is_running |= runs(h, g, mark->what);
    }
    findings_add(out, FINDING_PROBLEM, NULL, "The data of %s is incomplete, because %s %s.", buf_cstr(&names),
                 noun, is_running ? "is running" : "was interrupted");
    bool needs_group = first->slots == 0 && h->record->group_count > 1;
    if (is_running)
        findings_fix(out, "Wait until this command has ended: %.*s", (int)mark->description.len,
                     mark->description.ptr);
    else
        findings_fix(out, "Accept the data as it is with 'torc-ctl abandon%s%s', or finish it: %.*s",
                     needs_group ? " --group " : "", needs_group ? first->name : "",
                     (int)mark->description.len, mark->description.ptr);
    buf_deinit(&names);
}

static void report_running(const struct health *h, enum operation what, struct findings *out) {
    struct buf names = {0};
    GROUPS_FOR(g, h->record) {
        if (runs(h, g, what) &&
            !(operation_kinds[what].marks && info_text_int(info_of(h, g), "data_incomplete")))
            add_name(&names, g);
    }
    if (names.len)
        findings_add(out, FINDING_NOTICE, NULL, "There is %s running on %s.", operation_kinds[what].noun,
                     buf_cstr(&names));
    buf_deinit(&names);
}

void check_operations(const struct health *h, struct findings *out) {
    bool any_runs = false;
    GROUPS_FOR(g, h->record) {
        struct operation_mark mark;
        if (operation_mark_read(info_of(h, g), &mark)) report_mark(h, g, &mark, out);
        any_runs |= info_text_int(info_of(h, g), "operations_running") > 0;
    }
    for (enum operation what = 0; any_runs && what < OPERATION_COUNT; what++)
        report_running(h, what, out);
}
