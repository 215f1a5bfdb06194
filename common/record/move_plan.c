/* The plan's lines in the record (move_plan.h). sentinel/record/moves.c changes a plan. */
#include "common/record/move_plan.h"
#include "common/base/mem.h"
#include "common/record/words.h"
#include <stdio.h>

#define STATES (PLAN_FAILED + 1)

static const char *const state_names[STATES] = {"none", "running",   "cancelling",
                                                "done", "cancelled", "failed"};
static const char *const outcome_names[] = {"aborted", "moved"};
static const char *const line_names[] = {"plan", "plan-step", "plan-remove", "plan-outcome"};
enum line { LINE_PLAN, LINE_STEP, LINE_REMOVE, LINE_OUTCOME, LINES };

void move_plan_deinit(struct move_plan *p) {
    for (unsigned i = 0; i < p->step_count; i++)
        mem_free(p->steps[i].slots);
    for (unsigned i = 0; i < p->outcome_count; i++)
        mem_free(p->outcomes[i].step.slots);
    mem_free(p->steps);
    mem_free(p->outcomes);
    *p = (struct move_plan){0};
}

const char *move_plan_state_name(enum move_plan_state state) {
    return state_names[state];
}

bool move_plan_names(const struct move_plan *p, const char *group) {
    for (unsigned i = 0; i < p->step_count; i++)
        if (strcmp(p->steps[i].source, group) == 0 || strcmp(p->steps[i].target, group) == 0) return true;
    return strcmp(p->remove, group) == 0;
}

unsigned move_plan_slot_count(const struct move_plan *p) {
    unsigned count = 0, first, last;
    for (unsigned i = 0; i < p->step_count; i++)
        for (struct slice rest = slice_of(p->steps[i].slots);
             rest.len && slots_next_range(&rest, &first, &last);)
            count += last - first + 1;
    return count;
}

/* --- building --- */

static struct move_plan_step step_of(const char *source, const char *target, const struct slot_set *slots) {
    struct move_plan_step step = {0};
    struct buf text = {0};
    slot_set_print(slots, ',', &text);
    snprintf(step.source, sizeof(step.source), "%s", source);
    snprintf(step.target, sizeof(step.target), "%s", target);
    step.slots = mem_strdup(buf_cstr(&text));
    buf_deinit(&text);
    return step;
}

void move_plan_add_step(struct move_plan *p, const char *source, const char *target,
                        const struct slot_set *slots) {
    p->steps = mem_realloc(p->steps, (p->step_count + 1) * sizeof(*p->steps));
    p->steps[p->step_count++] = step_of(source, target, slots);
}

static void append_outcome(struct move_plan *p, struct move_plan_outcome outcome, struct slice reason) {
    if (p->outcome_count == PLAN_OUTCOMES_MAX) {
        mem_free(p->outcomes[0].step.slots);
        memmove(p->outcomes, p->outcomes + 1, --p->outcome_count * sizeof(outcome));
    }
    copy_reason(outcome.reason, sizeof(outcome.reason), reason);
    p->outcomes = mem_realloc(p->outcomes, (p->outcome_count + 1) * sizeof(outcome));
    p->outcomes[p->outcome_count++] = outcome;
}

void move_plan_add_outcome(struct move_plan *p, const struct move *m, uint64_t keys, uint64_t bytes,
                           const char *reason) {
    struct move_plan_outcome outcome = {.step = step_of(m->source, m->target, &m->slots),
                                        .moved = m->state != MOVE_ABORTED,
                                        .keys = keys,
                                        .bytes = bytes};
    append_outcome(p, outcome, slice_of(reason));
}

void move_plan_set_reason(struct move_plan *p, const char *reason) {
    copy_reason(p->reason, sizeof(p->reason), slice_of(reason));
}

/* --- text --- */

bool move_plan_has_line(struct slice word) {
    return take_choice(&word, line_names, LINES) != LINES;
}

static bool parse_head(struct move_plan *p, struct slice rest) {
    uint64_t *const numbers[] = {&p->started_ms, &p->ended_ms,   &p->bytes_per_second, &p->slots_done,
                                 &p->keys_done,  &p->bytes_done, &p->retries,          &p->failures};
    struct slice id = next_word(&rest);
    unsigned state = take_choice(&rest, state_names, STATES);
    if (id.len != PLAN_ID_LEN || state == PLAN_NONE || state == STATES) return false;
    memcpy(p->id, id.ptr, id.len);
    p->state = (enum move_plan_state)state;
    for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++)
        if (!take_number(&rest, numbers[i])) return false;
    copy_reason(p->reason, sizeof(p->reason), rest);
    return true;
}

static bool take_groups(struct slice *rest, struct move_plan_step *step) {
    return take_name(rest, step->source) && take_name(rest, step->target) &&
           strcmp(step->source, step->target) != 0;
}

static bool take_slots(struct slice *rest, struct move_plan_step *step) {
    struct slice word = next_word(rest);
    unsigned first, last;
    for (struct slice more = word; more.len;)
        if (!slots_next_range(&more, &first, &last)) return false;
    if (word.len) step->slots = mem_strndup(word.ptr, word.len);
    return word.len > 0;
}

static bool parse_step(struct move_plan *p, struct slice rest) {
    struct move_plan_step step = {0};
    if (p->step_count == PLAN_STEPS_MAX || !take_groups(&rest, &step) || !take_slots(&rest, &step))
        return false;
    p->steps = mem_realloc(p->steps, (p->step_count + 1) * sizeof(step));
    p->steps[p->step_count++] = step;
    return rest.len == 0;
}

static bool parse_outcome(struct move_plan *p, struct slice rest) {
    struct move_plan_outcome outcome = {0};
    if (!take_groups(&rest, &outcome.step)) return false;
    unsigned moved = take_choice(&rest, outcome_names, 2);
    if (moved == 2 || !take_number(&rest, &outcome.keys) || !take_number(&rest, &outcome.bytes) ||
        !take_slots(&rest, &outcome.step))
        return false;
    outcome.moved = moved;
    append_outcome(p, outcome, rest);
    return true;
}

bool move_plan_parse_line(struct move_plan *p, struct slice word, struct slice rest) {
    enum line line = (enum line)take_choice(&word, line_names, LINES);
    if ((line == LINE_PLAN) != (p->state == PLAN_NONE)) return false; /* `plan` comes first, and once */
    switch (line) {
    case LINE_PLAN: return parse_head(p, rest);
    case LINE_STEP: return parse_step(p, rest);
    case LINE_REMOVE: return take_name(&rest, p->remove) && rest.len == 0;
    case LINE_OUTCOME: return parse_outcome(p, rest);
    case LINES: break;
    }
    return false;
}

static void end_line(struct buf *out, const char *reason) {
    buf_printf(out, "%s%s\n", reason[0] ? " " : "", reason);
}

void move_plan_print(const struct move_plan *p, struct buf *out) {
    if (p->state == PLAN_NONE) return;
    const uint64_t numbers[] = {p->started_ms, p->ended_ms,   p->bytes_per_second, p->slots_done,
                                p->keys_done,  p->bytes_done, p->retries,          p->failures};
    buf_printf(out, "plan %s %s", p->id, state_names[p->state]);
    for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++)
        buf_printf(out, " %llu", (unsigned long long)numbers[i]);
    end_line(out, p->reason);
    for (unsigned i = 0; i < p->step_count; i++)
        buf_printf(out, "plan-step %s %s %s\n", p->steps[i].source, p->steps[i].target, p->steps[i].slots);
    if (p->remove[0]) buf_printf(out, "plan-remove %s\n", p->remove);
    for (unsigned i = 0; i < p->outcome_count; i++) {
        const struct move_plan_outcome *o = &p->outcomes[i];
        buf_printf(out, "plan-outcome %s %s %s %llu %llu %s", o->step.source, o->step.target,
                   outcome_names[o->moved], (unsigned long long)o->keys, (unsigned long long)o->bytes,
                   o->step.slots);
        end_line(out, o->reason);
    }
}
