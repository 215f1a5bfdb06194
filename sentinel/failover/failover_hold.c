/* Two sources know of an orderly stop. The record has the primary's last position, if the sentinels had a
 * majority then, or else its position before they lost that. And each member remembers its own stop, which
 * needs no sentinel. */
#include "sentinel/failover/failover_hold.h"
#include "sentinel/failover/rules.h"
#include "sentinel/record/defaults.h"
#include <stdlib.h>

struct member_position failover_hold_stop_position(const struct record_group *g, const char *name) {
    struct member_position end = {0};
    const char *note = record_setting(g, name);
    char *rest;
    if (note == NULL || g->run[0] == '\0' || strncmp(note, g->run, RECORD_ID_LEN) != 0) return end;
    end.epoch = strtoull(note + RECORD_ID_LEN, &rest, 10);
    end.offset = strtoull(rest, NULL, 10);
    return end;
}

static bool is_back(const struct failover_member *m) {
    return m->state != MEMBER_SILENT && m->reported && m->data.completeness != DATA_NONE;
}

static bool all_are_back(const struct failover *f) {
    for (const struct failover_member *m = f->members; m < f->members + f->member_count; m++)
        if (!m->away && !m->standby && !is_back(m)) return false;
    return true;
}

static bool has_witness(const struct failover *f) {
    for (unsigned i = 0; i < f->member_count; i++) {
        const struct failover_member *m = &f->members[i];
        if (!m->standby && is_back(m) && rule_is_witness(&m->data, i == f->primary, f->promotion.epoch))
            return true;
    }
    return false;
}

enum failover_hold failover_hold_reason(const struct failover *f, const struct member_position *data,
                                        bool is_proven) {
    const struct failover_member *p = &f->members[f->primary];
    if (!f->has_led || f->ends_takeover) return HOLD_NONE;
    /* A quorum will do, unless the primary is back and shows that all folders are old copies. */
    if (is_proven && !(is_back(p) && p->data.completeness == DATA_COMPLETE)) return HOLD_NONE;
    /* After a rollback, 0.3.0 may load all writes of an append-only file and yet report an earlier position.
     */
    if (is_back(p) && p->data.lacks_past) return HOLD_NONE;
    if (f->stopped_at.offset) {
        if (rule_reaches_stop(data, &f->stopped_at)) return HOLD_NONE;
        return is_back(p) ? HOLD_FILES_LOST : HOLD_OUTLIVED;
    }
    if (f->reached.offset && !is_back(p) && !rule_reaches_stop(data, &f->reached)) return HOLD_OUTLIVED;
    if (has_witness(f)) return HOLD_NONE;
    if (is_back(p) && rule_needs_lost_files(&p->data, data)) return HOLD_FILES_LOST;
    return rule_may_be_outlived(data) && !all_are_back(f) ? HOLD_OUTLIVED : HOLD_NONE;
}

bool failover_hold_awaits_dropped(const struct failover *f, const struct member_position *data) {
    for (const struct failover_member *m = f->members; m < f->members + f->member_count; m++) {
        if (m->standby || !is_back(m) || m->data.past != PAST_DROPPED) continue;
        if (m->data.epoch > f->promotion.epoch) continue; /* written in a group that it was in before */
        if (data == NULL || rule_compare(&m->data, data) > 0) return true;
    }
    return false;
}

bool failover_hold_may_lack_writes(const struct failover *f, const struct member_position *data) {
    bool has_restarted = data->completeness == DATA_UNCERTAIN || data->past != PAST_NONE;
    return has_restarted && f->fence_quorum == 0 && !f->awaits_all && !f->stopped_at.offset &&
           !has_witness(f);
}

/* --- the bounded wait for newer files --- */

/* Whether the candidate did not follow the stream to its end: it has crashed, or was cut off well before. */
static bool has_left_stream(const struct failover *f, const struct failover_member *m,
                            const struct member_position *data) {
    const struct member_position persisted = {.epoch = f->last.persisted_epoch, .offset = f->last.persisted};
    unsigned index = (unsigned)(m - f->members);
    /* A restarted member stays fenced until it has caught up with a primary. */
    if (m->state == MEMBER_FENCED && failover_hold_may_lack_writes(f, data)) return true;
    if (f->fence_quorum || f->stopped_at.offset || index == f->primary) return false;
    return persisted.offset && !(f->last.linked >> index & 1) && rule_compare(data, &persisted) < 0;
}

int64_t failover_hold_boot_wait_us(const struct record_group *g) {
    int64_t ms = record_setting_number(g, "failover-timeout", FAILOVER_TIMEOUT_MS);
    return ms < INT64_MAX / 2000 ? ms * 1000 : INT64_MAX / 2;
}

/* A sentinel that has kept running knows how far a replica had come that left before the primary. */
static bool may_have_newer_files(const struct failover *f, unsigned index,
                                 const struct member_position *data) {
    const struct failover_member *m = &f->members[index];
    if (m->away || m->standby || is_back(m) || (m->run[0] && !m->guarded)) return false;
    if (index == f->primary) return true;
    bool left_earlier =
        m->state == MEMBER_SILENT && f->last.epoch == f->promotion.epoch && !(f->last.linked >> index & 1);
    return m->priority && !(left_earlier && m->offset <= data->offset);
}

int64_t failover_hold_boot_deadline_us(const struct failover *f, const struct failover_member *chosen,
                                       const struct member_position *data) {
    bool is_missing = false, is_loading = false;
    if (!f->has_led || !has_left_stream(f, chosen, data)) return 0;
    for (unsigned i = 0; i < f->member_count; i++) {
        if (!may_have_newer_files(f, i, data)) continue;
        is_missing = true;
        is_loading |= f->members[i].state == MEMBER_FENCED && f->members[i].reported;
    }
    return is_missing ? rule_awaits_files_until_us(is_loading, f->phase_us + f->boot_wait_us) : 0;
}
