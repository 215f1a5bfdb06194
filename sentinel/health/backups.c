/* The age of scheduled backups, and their failures, from the members' INFO. The shards are saved together,
 * and each other group by itself. A member that does not answer counts with its last reply. */
#include "common/backup/report.h"
#include "sentinel/health/health.h"

static void merge_members(const struct health *h, const struct record_group *g, struct backup_report *sum) {
    for (const struct record_member *m = g->members; m < g->members + g->member_count; m++) {
        const struct server *s = monitored_find(h->monitored, m->id);
        struct backup_report report;
        if (s == NULL || s->info.text.len == 0) continue;
        backup_report_parse(&report, buf_slice(&s->info.text), s->info.parsed_us);
        backup_report_merge(sum, &report);
    }
}

void check_shard_backups(const struct health *h, struct findings *out) {
    struct backup_report report = {0};
    for (unsigned i = 0; i < h->record->group_count; i++)
        if (h->record->groups[i].slots) merge_members(h, &h->record->groups[i], &report);
    backup_report_findings(&report, h->now_us, "the shards", NULL, out);
}

void check_group_backups(const struct health *h, const struct record_group *g, struct findings *out) {
    struct backup_report report = {0};
    if (g->slots == 0) merge_members(h, g, &report);
    backup_report_findings(&report, h->now_us, g->name, g->name, out);
}
