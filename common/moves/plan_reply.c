/* The reply is a list of names and values, in which the values `move` and `recent` are nested. */
#include "common/moves/plan_reply.h"
#include "common/resp/resp_reply.h"
#include <stdio.h>

static uint64_t number_of(struct slice pairs, const char *name) {
    return (uint64_t)resp_field(pairs, name).count;
}

static void copy_text(struct slice pairs, const char *name, char *out, size_t size) {
    struct slice text = resp_field(pairs, name).text;
    snprintf(out, size, "%.*s", (int)text.len, text.ptr);
}

static void read_move(struct plan_status *p, struct slice move) {
    struct slot_set slots;
    p->move.active = true;
    p->move.copying = slice_eq(resp_field(move, "state").text, slice_of(move_state_name(MOVE_COPY)));
    copy_text(move, "source", p->move.source, sizeof(p->move.source));
    copy_text(move, "target", p->move.target, sizeof(p->move.target));
    copy_text(move, "reason", p->move.reason, sizeof(p->move.reason));
    if (slot_set_parse(&slots, resp_field(move, "slots").text)) p->move.slots = slot_set_count(&slots);
    p->move.bytes_done = number_of(move, "bytes-done");
    p->move.bytes_total = number_of(move, "bytes-total");
}

static void read_retry_reason(struct plan_status *p, struct slice recent) {
    for (struct slice move = {0}; p->retry_reason[0] == '\0' && resp_next_element(recent, &move);)
        copy_text(move, "reason", p->retry_reason, sizeof(p->retry_reason));
}

void plan_status_read(struct plan_status *p, struct slice plan) {
    *p = (struct plan_status){0};
    for (enum move_plan_state state = PLAN_NONE; state <= PLAN_FAILED; state++)
        if (slice_eq(resp_field(plan, "state").text, slice_of(move_plan_state_name(state)))) p->state = state;
    copy_text(plan, "id", p->id, sizeof(p->id));
    copy_text(plan, "reason", p->reason, sizeof(p->reason));
    copy_text(plan, "remove", p->remove, sizeof(p->remove));
    p->started_ms = number_of(plan, "started-ms");
    p->ended_ms = number_of(plan, "ended-ms");
    p->bandwidth = number_of(plan, "bandwidth");
    p->slots_done = number_of(plan, "slots-done");
    p->slots_total = number_of(plan, "slots-total");
    p->keys_done = number_of(plan, "keys-done");
    p->bytes_done = number_of(plan, "bytes-done");
    p->retries = number_of(plan, "retries");
    p->stuck = number_of(plan, "stuck");
    if (!resp_field(plan, "move").null) read_move(p, resp_field_value(plan, "move"));
    read_retry_reason(p, resp_field_value(plan, "recent"));
}

/* The slots that no move has reached are assumed to be as large as those so far. */
uint64_t plan_status_bytes_total(const struct plan_status *p) {
    uint64_t slots = p->slots_done, bytes = p->bytes_done;
    if (p->state != PLAN_RUNNING) return bytes;
    if (p->move.copying && p->move.bytes_total) {
        slots += p->move.slots;
        if (p->move.bytes_total > p->move.bytes_done) bytes += p->move.bytes_total - p->move.bytes_done;
    }
    return slots ? (uint64_t)((double)bytes * (double)p->slots_total / (double)slots + 0.5) : 0;
}

static void text_or_null(struct json *j, const char *name, const char *text) {
    if (text[0])
        json_string(j, name, text);
    else
        json_null(j, name);
}

static void number_or_null(struct json *j, const char *name, uint64_t number) {
    if (number)
        json_int(j, name, (int64_t)number);
    else
        json_null(j, name);
}

void plan_status_json(const struct plan_status *p, struct json *j) {
    json_string(j, "id", p->id);
    json_string(j, "state", move_plan_state_name(p->state));
    text_or_null(j, "reason", p->reason);
    json_int(j, "started_ms", (int64_t)p->started_ms);
    number_or_null(j, "ended_ms", p->ended_ms);
    number_or_null(j, "bandwidth", p->bandwidth);
    text_or_null(j, "remove", p->remove);
    json_int(j, "slots_done", (int64_t)p->slots_done);
    json_int(j, "slots_total", (int64_t)p->slots_total);
    json_int(j, "keys_done", (int64_t)p->keys_done);
    json_int(j, "bytes_done", (int64_t)p->bytes_done);
    json_int(j, "retries", (int64_t)p->retries);
    json_bool(j, "stuck", p->stuck);
    if (!p->move.active) {
        json_null(j, "move");
        return;
    }
    json_open(j, "move", '{');
    json_string(j, "source", p->move.source);
    json_string(j, "target", p->move.target);
    json_int(j, "slots", (int64_t)p->move.slots);
    text_or_null(j, "reason", p->move.reason);
    json_close(j, '}');
}
