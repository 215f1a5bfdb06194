/* The text forms of a move and of a report (move_line.h). */
#include "common/record/move_line.h"
#include "common/record/words.h"

#define STATES (MOVE_ABORTED + 1)
#define PHASES (PHASE_REFUSED + 1)

static const char *const state_names[STATES] = {"none", "copy", "moved", "drop", "done", "aborted"};
static const char *const phase_names[PHASES] = {"none", "waiting",  "copying", "frozen", "ready",
                                                "live", "dropping", "clean",   "failed", "refused"};

const char *move_state_name(enum move_state state) {
    return state_names[state];
}

const char *move_phase_name(enum move_phase phase) {
    return phase_names[phase];
}

bool move_involves(const struct move *m, const char *group) {
    return move_is_active(m) && (strcmp(m->source, group) == 0 || strcmp(m->target, group) == 0);
}

bool move_parse(struct move *m, struct slice words) {
    if (!take_number(&words, &m->id) || m->id == 0) return false;
    unsigned state = take_choice(&words, state_names, STATES);
    if (state == MOVE_NONE || state == STATES) return false;
    m->state = (enum move_state)state;
    return take_number(&words, &m->version) && take_name(&words, m->source) &&
           take_number(&words, &m->source_epoch) && take_name(&words, m->target) &&
           take_number(&words, &m->target_epoch) && take_number(&words, &m->bytes_per_second) &&
           strcmp(m->source, m->target) != 0 && words.len && slot_set_parse(&m->slots, words);
}

void move_print(const struct move *m, struct buf *out) {
    if (m->state == MOVE_NONE) return;
    buf_printf(out, "move %llu %s %llu %s %llu %s %llu %llu ", (unsigned long long)m->id,
               state_names[m->state], (unsigned long long)m->version, m->source,
               (unsigned long long)m->source_epoch, m->target, (unsigned long long)m->target_epoch,
               (unsigned long long)m->bytes_per_second);
    slot_set_print(&m->slots, ',', out);
    buf_append_char(out, '\n');
}

void move_report_print(const struct move_report *report, struct buf *out) {
    buf_printf(out, "%llu %llu %s %llu %llu %llu %llu", (unsigned long long)report->id,
               (unsigned long long)report->epoch, phase_names[report->phase],
               (unsigned long long)report->keys_done, (unsigned long long)report->keys_total,
               (unsigned long long)report->bytes_done, (unsigned long long)report->bytes_total);
    if (report->clock_s) buf_printf(out, " @%lld", (long long)report->clock_s);
    if (report->reason[0]) buf_printf(out, " %s", report->reason);
}

bool move_report_parse(struct move_report *report, struct slice text) {
    if (!take_number(&text, &report->id) || !take_number(&text, &report->epoch)) return false;
    unsigned phase = take_choice(&text, phase_names, PHASES);
    if (phase == PHASES || !take_number(&text, &report->keys_done) ||
        !take_number(&text, &report->keys_total) || !take_number(&text, &report->bytes_done) ||
        !take_number(&text, &report->bytes_total))
        return false;
    report->phase = (enum move_phase)phase;
    report->clock_s = take_clock(&text);
    copy_reason(report->reason, sizeof(report->reason), text);
    return true;
}
