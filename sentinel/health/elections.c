/* Reports a possible loss of writes, data that members have kept aside, and extra time after needless
 * failovers. */
#include "sentinel/health/health.h"
#include <stdlib.h>

static const char *explain_loss(const struct record_group *g, const char *cause) {
    if (strcmp(cause, " forced") == 0)
        return "That failover was forced while members or their files were missing.";
    if (strcmp(cause, " timeout") == 0)
        return "Its servers had crashed or were cut off, and not all were back in time. A late server may "
               "have more writes "
               "in its files, and sets them aside when it returns.";
    if (g->member_count == 1)
        return "Its only server had ended without an orderly stop. With an append-only file, the crash of "
               "the process alone loses no write.";
    if (record_active_replicas(g) + 1 < g->member_count)
        return "Several servers had crashed, and the main site's best copy was promoted. No standby server "
               "had reported more.";
    return "Several servers had crashed or dropped their data, and the best available copy was promoted.";
}

static void check_possible_loss(const struct record_group *g, struct findings *out) {
    const char *note = record_setting(g, RECORD_POSSIBLE_LOSS);
    char *rest;
    if (note == NULL) return;
    unsigned long long epoch = strtoull(note, &rest, 10), offset = strtoull(rest, &rest, 10);
    findings_add(out, FINDING_NOTICE, g->name,
                 "%s may have lost acknowledged writes: those after offset %llu, where epoch %llu began. %s",
                 g->name, offset, epoch, explain_loss(g, rest));
}

static void check_extra_time(const struct health *h, const struct record_group *g, struct findings *out) {
    int64_t extra_us = controller_extra_down_after_us(h->controller, g->name);
    if (extra_us == 0) return;
    findings_add(out, FINDING_NOTICE, g->name,
                 "%s is more patient after a needless failover: its primary may be silent for %lld ms longer "
                 "than down-after-milliseconds. That time halves with each minute without a stall.",
                 g->name, (long long)extra_us / 1000);
}

static void check_discarded(const struct record_group *g, const struct server *s, struct findings *out) {
    struct slice path = server_info_field(&s->info, "discarded_last_file");
    struct slice count = server_info_field(&s->info, "discarded_files");
    if (path.len) {
        findings_add(out, FINDING_NOTICE, g->name,
                     "%s:%u has kept data aside that lost a failover, in %.*s (files of this kind: %.*s).",
                     s->host, s->port, (int)path.len, path.ptr, (int)count.len, count.ptr);
        findings_fix(out,
                     "On that machine, 'torc-ctl compare %.*s' lists the keys that differ, and restore takes "
                     "chosen ones back. Then delete the file.",
                     (int)path.len, path.ptr);
    }
    if (!slice_is(server_info_field(&s->info, "discarded_save_status"), "err")) return;
    findings_add(out, FINDING_PROBLEM, g->name,
                 "%s:%u does not sync, because it cannot save data that the primary lacks.", s->host,
                 s->port);
    findings_fix(out,
                 "Make room in its folder, or give the data up with 'CONFIG SET discarded-data-files 0'.");
}

void check_elections(const struct health *h, const struct record_group *g, struct findings *out) {
    check_possible_loss(g, out);
    check_extra_time(h, g, out);
    for (unsigned i = 0; i < g->member_count; i++) {
        const struct server *s = monitored_find(h->monitored, g->members[i].id);
        if (s) check_discarded(g, s, out);
    }
}
