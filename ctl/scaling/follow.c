/* Polls SENTINEL MIGRATE STATUS. The plan belongs to the sentinels, so nothing here affects it. A sentinel
 * that has lost its majority keeps answering with an old state, so a standstill also leads to a new
 * connection. */
#include "ctl/scaling/follow.h"
#include "common/base/mem.h"
#include "common/base/terminal.h"
#include "ctl/core/progress.h"
#include "ctl/core/view.h"
#include <stdio.h>

#define REPLY_MS      3000
#define STANDSTILL_US 5000000
#define GIVE_UP_MS    60000 /* without any sentinel */

/* Adds the record's sentinels to those of the command line. `list` holds the text. */
static void learn_sentinels(struct ctl *c, const struct record *r, struct buf *list) {
    buf_append_str(list, c->sentinels);
    for (unsigned i = 0; i < r->sentinel_count; i++) {
        const struct record_sentinel *s = &r->sentinels[i];
        buf_printf(list, ",%s", ADDRESS_OF(s).text);
    }
    buf_cstr(list);
    c->sentinels = list->ptr;
}

/* Entry n is the size of the slots that are left after the first n. The sentinels take the steps in order,
 * and the lowest slots of each first. The caller frees the table. */
static double *bytes_left_table(const struct move_plan *plan, const struct slot_usage *usage) {
    double *left = mem_zalloc((SLOTS_COUNT + 1) * sizeof(*left));
    unsigned count = 0;
    for (unsigned i = 0; i < plan->step_count; i++) {
        struct slot_set slots;
        if (!slot_set_parse(&slots, slice_of(plan->steps[i].slots))) continue;
        SLOT_SET_FOR(slot, &slots) {
            if (count < SLOTS_COUNT) left[count++] = usage->bytes[slot];
        }
    }
    while (count--)
        left[count] += left[count + 1];
    return left;
}

static uint64_t bytes_total(const struct plan_status *p, const double *bytes_left) {
    if (bytes_left == NULL || p->state != PLAN_RUNNING) return plan_status_bytes_total(p);
    uint64_t slots = p->slots_done, bytes = p->bytes_done;
    if (p->move.copying && p->move.bytes_total) {
        slots += p->move.slots;
        if (p->move.bytes_total > p->move.bytes_done) bytes += p->move.bytes_total - p->move.bytes_done;
    }
    return bytes + (slots < SLOTS_COUNT ? (uint64_t)bytes_left[slots] : 0);
}

static void note(const struct ctl *c, const struct progress *bar, const char *text, const char *reason) {
    if (bar->style == PROGRESS_BAR) terminal_control("\r\033[K");
    ctl_say(c, "%s%s.\n", text, reason);
}

static void note_changes(const struct ctl *c, const struct progress *bar, const struct plan_status *before,
                         const struct plan_status *now) {
    if (now->retries > before->retries)
        note(c, bar, "A move was rolled back, and starts again: ", now->retry_reason);
    if (now->move.reason[0] && strcmp(now->move.reason, before->move.reason) != 0)
        note(c, bar, "The move waits: ", now->move.reason);
    if (now->stuck && !before->stuck)
        note(c, bar, "The migration makes no progress; 'torc-ctl status' tells why", "");
}

/* Returns false if the sentinel does not answer, or does not know the plan yet. */
static bool poll_plan(struct ctl *c, const struct plan_status *known, struct plan_status *now) {
    c->link.timeout_ms = REPLY_MS;
    return plan_status_fetch(now, &c->link) &&
           (strcmp(now->id, known->id) == 0 || now->started_ms > known->started_ms);
}

static bool follow_with_bar(struct ctl *c, struct plan_status *p, struct progress *bar,
                            const double *bytes_left) {
    int64_t changed_us = io_now_us(c->link.io);
    if (!plan_status_is_active(p)) return true;
    CTL_WAIT(w, &c->link, GIVE_UP_MS) {
        struct plan_status now;
        bool answered = poll_plan(c, p, &now);
        int64_t now_us = io_now_us(c->link.io);
        if (answered && strcmp(now.id, p->id) != 0)
            return ctl_error(c, "the migration has ended, and another one has begun; see 'torc-ctl status'");
        if (answered) {
            ctl_wait_progress(&w);
            if (now.bytes_done != p->bytes_done || now.slots_done != p->slots_done) changed_us = now_us;
            note_changes(c, bar, p, &now);
            bool waits =
                now.move.reason[0] && now.bytes_done == p->bytes_done; /* its reason stays the last line */
            *p = now;
            if (!waits) progress_update(bar, p->bytes_done, bytes_total(p, bytes_left), now_us);
            if (!plan_status_is_active(p)) return true;
        }
        if (!answered || now_us - changed_us > STANDSTILL_US) {
            ctl_connect_sentinel(c);
            changed_us = now_us;
        }
    }
    return ctl_error(c, "no sentinel answers. The migration goes on when they return; see 'torc-ctl watch'");
}

bool follow_plan(struct ctl *c, struct plan_status *p, const struct slot_usage *usage) {
    if (!plan_status_is_active(p)) return true;
    char *given = c->sentinels;
    struct buf sentinels = {0};
    struct progress bar;
    struct view v;
    bool sizes_known = view_fetch(&v, &c->link) && usage && strcmp(v.record.plan.id, p->id) == 0;
    double *bytes_left = sizes_known ? bytes_left_table(&v.record.plan, usage) : NULL;
    learn_sentinels(c, &v.record, &sentinels);
    view_deinit(&v);
    progress_begin(&bar, c, "Moving", PROGRESS_BYTES, p->bytes_done, bytes_total(p, bytes_left),
                   io_now_us(c->link.io));
    bool ended = follow_with_bar(c, p, &bar, bytes_left);
    mem_free(bytes_left);
    if (p->state != PLAN_DONE) bar.total = 0;
    progress_end(&bar, io_now_us(c->link.io));
    c->sentinels = given;
    buf_deinit(&sentinels);
    return ended;
}

void follow_report(const struct ctl *c, const struct plan_status *p) {
    char slots[PROGRESS_TEXT_MAX], keys[PROGRESS_TEXT_MAX];
    progress_amount(PROGRESS_SLOTS, p->slots_done, slots);
    progress_amount(PROGRESS_KEYS, p->keys_done, keys);
    if (c->json) {
        struct json j = {0};
        json_open(&j, NULL, '{');
        json_string(&j, "event", "migration");
        plan_status_json(p, &j);
        json_close(&j, '}');
        json_print(&j);
    } else if (p->state == PLAN_DONE) {
        printf("Done. Moved %s with %s in %.1f s.\n", slots, keys,
               (double)(p->ended_ms - p->started_ms) / 1000);
        if (p->remove[0]) printf("%s was removed, and its servers can be stopped.\n", p->remove);
    } else if (!plan_status_is_active(p)) {
        printf("The migration %s after %llu of %llu slots. Those stay where they are now.\n",
               p->state == PLAN_FAILED ? "failed" : "was cancelled", (unsigned long long)p->slots_done,
               (unsigned long long)p->slots_total);
    }
}

bool follow_to_the_end(struct ctl *c, struct plan_status *p, const struct slot_usage *usage) {
    if (!follow_plan(c, p, usage)) return false;
    follow_report(c, p);
    return p->state == PLAN_DONE || ctl_error(c, "%s", p->reason);
}
