/* See history_reach.h. */
#include "common/backup/history_reach.h"
#include "common/backup/history_messages.h"
#include "common/metrics/info_text.h"
#include "common/record/record.h"
#include <sys/param.h>

#define START_S 2 /* the longest delay until a history's first whole second */

void history_member_moments(struct slice primary, struct slice info, struct moments *out) {
    if (slice_eq(info_text_field(info, "history_timeline"), info_text_field(primary, "history_timeline")))
        moments_parse(out, info_text_field(info, "history_moments"));
}

/* A shard's slots belonged to another group before. If that group is gone, so is the slots' earlier
 * history. */
static void remove_lost_sources(struct moments *m, struct slice sources, const struct record *record) {
    struct slice group;
    for (int64_t stamp_s; history_sources_next(&sources, &stamp_s, &group);)
        if (group.len == 0 || (record && record_group(record, group) == NULL)) moments_remove(m, 0, stamp_s);
}

/* The moment from which the shard has had keys of its own; 0 for a server that is no shard. */
static int64_t owner_since_s(struct slice primary) {
    struct slice sources = info_text_field(primary, "history_sources"), group;
    int64_t first_s = info_text_has(primary, "history_sources") ? MOMENT_LAST : 0;
    for (int64_t stamp_s; history_sources_next(&sources, &stamp_s, &group);)
        first_s = MIN(first_s, stamp_s + 1);
    return first_s;
}

void history_reach_add(struct history_reach *r, struct slice primary, const struct moments *moments,
                       const struct record *record) {
    int64_t window_s = info_text_int(primary, "history_seconds"),
            clock_s = info_text_int(primary, "history_clock"),
            began_s = info_text_int(primary, "history_began"), since_s = moments_unbroken_since(moments);
    int64_t owner_s = owner_since_s(primary);
    bool is_young = began_s > clock_s - window_s, is_whole = since_s <= MAX(owner_s, began_s + START_S);
    bool is_starting = is_young && clock_s <= began_s + START_S;
    struct moments own = {0};
    moments_add_all(&own, moments);
    /* A shard that got its first slots after its history began need not have the earlier moments. */
    if (is_whole && owner_s > began_s && (is_young || since_s > began_s + START_S))
        moments_add(&own, 0, since_s);
    remove_lost_sources(&own, info_text_field(primary, "history_sources"), record);
    if (r->shards++ == 0) moments_add(&r->moments, 0, MOMENT_LAST);
    if (r->began_s == 0 || began_s < r->began_s) r->began_s = began_s;
    moments_intersect(&r->moments, &own);
    moments_deinit(&own);
    r->is_short |= !is_whole && !is_starting && since_s > clock_s - window_s;
    r->window_s = MAX(r->window_s, window_s);
    r->clock_s = MAX(r->clock_s, clock_s);
}

void history_reach_report(struct history_reach *r, const char *subject, const char *group,
                          struct findings *out) {
    int64_t reach_s = r->clock_s - MAX(moments_unbroken_since(&r->moments), r->began_s);
    moments_deinit(&r->moments);
    if (r->window_s == 0) return;
    findings_add(out, r->is_short ? FINDING_CAPACITY : FINDING_NOTICE, group,
                 "The history of %s reaches back %s, and %s are asked for.", subject, span_text(reach_s).text,
                 span_text(r->window_s).text);
    if (r->is_short)
        findings_fix(out, "If 'history' was raised lately, wait. Otherwise free disk space, or lower "
                          "'history'. The servers' logs name any other cause, and 'torc-ctl backup --as-of "
                          "list' shows the moments that are left.");
}

void history_report_damage(struct slice info, const char *subject, const char *group, struct findings *out) {
    struct slice name = info_text_field(info, "history_damaged_file");
    if (name.len == 0) return;
    findings_add(out, FINDING_CAPACITY, group, "The file %.*s in the history of %s is damaged or lost.",
                 (int)name.len, name.ptr, subject);
    findings_fix(out,
                 "Check that disk. 'backup --as-of' takes those moments from another server of the shard, "
                 "if there is one. This report ends when the moments have left the window.");
}

void history_reach_of_server(struct slice info, struct findings *out) {
    struct history_reach reach = {0};
    struct moments moments = {0};
    history_member_moments(info, info, &moments);
    history_reach_add(&reach, info, &moments, NULL);
    history_reach_report(&reach, "this server", NULL, out);
    history_report_damage(info, "this server", NULL, out);
    moments_deinit(&moments);
}
