/* The texts of a pin change and of the members' reports (see pin_change.h). */
#include "common/record/pin_change.h"
#include "common/record/words.h"
#include <inttypes.h>

static const char *const states[] = {"none", "checking", "done", "refused"};
static const char *const actions[] = {"add", "remove"};
static const char *const verdicts[] = {"searching", "ready", "refused", "copying", "copied", "live"};
static const char *const stages[] = {"none", "copy", "switch"};

const char *pin_stage_name(enum pin_stage stage) {
    return stages[stage];
}

void pin_change_print(const struct pin_change *change, struct buf *out) {
    if (change->state == PIN_CHANGE_NONE) return;
    buf_printf(out, "pin-change %" PRIu64 " %s %s %s%s%s\n", change->id, states[change->state],
               actions[change->removes], change->pin.name, change->reason[0] ? " " : "", change->reason);
    if (change->stage == PIN_STAGE_NONE) return;
    buf_printf(out, "pin-move %" PRIu64 " %s %" PRIu64 " %" PRIu64 " %" PRIu64 "\n", change->id,
               stages[change->stage], change->version, change->layout, change->wait_ms);
}

bool pin_change_parse(struct pin_change *change, struct slice rest) {
    struct buf why = {0};
    if (!take_number(&rest, &change->id) || change->id == 0) return false;
    unsigned state = take_choice(&rest, states, 4), action = take_choice(&rest, actions, 2);
    bool ok = state != PIN_CHANGE_NONE && state < 4 && action < 2 &&
              pin_parse(&change->pin, next_word(&rest), &why);
    buf_deinit(&why);
    if (!ok) return false;
    change->state = (enum pin_change_state)state;
    change->removes = action;
    copy_reason(change->reason, sizeof(change->reason), rest);
    return true;
}

bool pin_change_parse_move(struct pin_change *change, struct slice rest) {
    struct pin_change read = *change;
    if (!take_number(&rest, &read.id)) return false;
    unsigned stage = take_choice(&rest, stages, 3);
    if (stage == PIN_STAGE_NONE || stage == 3 || !take_number(&rest, &read.version) ||
        !take_number(&rest, &read.layout) || !take_number(&rest, &read.wait_ms) ||
        read.wait_ms > PIN_WAIT_MS_MAX)
        return false;
    read.stage = (enum pin_stage)stage;
    if (read.id == change->id &&
        change->state == (stage == PIN_STAGE_COPY ? PIN_CHANGE_CHECKING : PIN_CHANGE_DONE))
        *change = read;
    return true;
}

bool pin_change_apply(const struct pin_change *change, struct pins *pins, struct buf *why) {
    return change->removes ? pins_remove(pins, &change->pin, why) : pins_add(pins, &change->pin, why);
}

void pin_report_print(const struct pin_report *report, struct buf *out) {
    buf_printf(out, "%" PRIu64 " %" PRIu64 " %s ", report->id, report->epoch, verdicts[report->verdict]);
    if (report->verdict >= PIN_COPYING)
        buf_printf(out, "%" PRIu64 " %" PRIu64 " ", report->keys_sent, report->keys_leaving);
    if (report->clock_s) buf_printf(out, "@%" PRId64 " ", report->clock_s);
    buf_append_str(out, report->reason);
}

bool pin_report_parse(struct pin_report *report, struct slice text) {
    if (!take_number(&text, &report->id) || !take_number(&text, &report->epoch)) return false;
    unsigned verdict = take_choice(&text, verdicts, PIN_VERDICTS);
    if (verdict == PIN_VERDICTS) return false;
    report->keys_sent = report->keys_leaving = 0;
    if (verdict >= PIN_COPYING &&
        !(take_number(&text, &report->keys_sent) && take_number(&text, &report->keys_leaving)))
        return false;
    report->verdict = (enum pin_verdict)verdict;
    report->clock_s = take_clock(&text);
    copy_reason(report->reason, sizeof(report->reason), text);
    return true;
}
