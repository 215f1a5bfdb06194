/* The reply is a list of names and values, in which the values `move` and `recent` are nested. */
#include "ctl/core/plan_status.h"
#include "ctl/core/progress.h"
#include <stdio.h>
#include <time.h>

/* The whole value of `name`, or an empty slice. */
static struct slice value_of(struct slice pairs, const char *name) {
    const char *at = pairs.ptr, *end = pairs.ptr + pairs.len;
    struct resp_token head, key;
    if (pairs.len == 0 || !resp_token_next(&at, end, &head)) return SLICE("");
    for (int64_t i = 0; i < head.count && resp_token_next(&at, end, &key); i += 2) {
        const char *from = at;
        if (!resp_value_skip(&at, end)) break;
        if (slice_eq(key.text, slice_of(name))) return (struct slice){from, (size_t)(at - from)};
    }
    return SLICE("");
}

static struct resp_token token_of(struct slice pairs, const char *name) {
    struct slice value = value_of(pairs, name);
    struct resp_token token;
    const char *at = value.ptr;
    if (resp_token_next(&at, value.ptr + value.len, &token) && !token.null) return token;
    return (struct resp_token){.null = true, .text = SLICE("")};
}

static uint64_t number_of(struct slice pairs, const char *name) {
    return (uint64_t)token_of(pairs, name).count;
}

static void copy_text(struct slice pairs, const char *name, char *out, size_t size) {
    struct slice text = token_of(pairs, name).text;
    snprintf(out, size, "%.*s", (int)text.len, text.ptr);
}

static void read_move(struct plan_status *p, struct slice move) {
    struct slot_set slots;
    p->move.active = true;
    p->move.copying = slice_eq(token_of(move, "state").text, slice_of(move_state_name(MOVE_COPY)));
    copy_text(move, "source", p->move.source, sizeof(p->move.source));
    copy_text(move, "target", p->move.target, sizeof(p->move.target));
    copy_text(move, "reason", p->move.reason, sizeof(p->move.reason));
    if (slot_set_parse(&slots, token_of(move, "slots").text)) p->move.slots = slot_set_count(&slots);
    p->move.bytes_done = number_of(move, "bytes-done");
    p->move.bytes_total = number_of(move, "bytes-total");
}

static void read_retry_reason(struct plan_status *p, struct slice recent) {
    const char *at = recent.ptr, *end = recent.ptr + recent.len;
    struct resp_token head;
    if (!resp_token_next(&at, end, &head)) return;
    for (const char *from = at; p->retry_reason[0] == '\0' && at < end && resp_value_skip(&at, end);
         from = at)
        copy_text((struct slice){from, (size_t)(at - from)}, "reason", p->retry_reason,
                  sizeof(p->retry_reason));
}

bool plan_status_fetch(struct plan_status *p, struct ctl_link *l) {
    const struct buf *reply = ctl_command(l, "SENTINEL", "MIGRATE", "STATUS", NULL);
    *p = (struct plan_status){0};
    if (!ctl_is_ok(l, reply)) return false;
    struct slice plan = buf_slice(reply);
    for (enum move_plan_state state = PLAN_NONE; state <= PLAN_FAILED; state++)
        if (slice_eq(token_of(plan, "state").text, slice_of(move_plan_state_name(state)))) p->state = state;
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
    if (!token_of(plan, "move").null) read_move(p, value_of(plan, "move"));
    read_retry_reason(p, value_of(plan, "recent"));
    return true;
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

static void print_time(const char *label, uint64_t unix_ms, struct buf *out) {
    time_t seconds = (time_t)(unix_ms / 1000);
    struct tm parts;
    char text[40] = "";
    if (localtime_r(&seconds, &parts)) strftime(text, sizeof(text), "%F %T %Z", &parts);
    buf_printf(out, ", %s %s", label, text);
}

void plan_status_print(const struct plan_status *p, struct buf *out) {
    char keys[PROGRESS_TEXT_MAX], bytes[PROGRESS_TEXT_MAX];
    bool active = plan_status_is_active(p);
    if (p->state == PLAN_NONE) return;
    buf_printf(out, "%smigration: %s", active ? "" : "last ", move_plan_state_name(p->state));
    print_time(active ? "since" : "at", active ? p->started_ms : p->ended_ms, out);
    buf_printf(out, "\n  moved %llu of %llu slots, %s, %s\n", (unsigned long long)p->slots_done,
               (unsigned long long)p->slots_total, progress_amount(PROGRESS_KEYS, p->keys_done, keys),
               progress_amount(PROGRESS_BYTES, p->bytes_done, bytes));
    if (p->move.active)
        buf_printf(out, "  now %s from %s to %s%s%s\n", progress_amount(PROGRESS_SLOTS, p->move.slots, keys),
                   p->move.source, p->move.target, p->move.reason[0] ? ": " : "", p->move.reason);
    if (active && p->bandwidth)
        buf_printf(out, "  limited to %s/s\n", progress_amount(PROGRESS_BYTES, p->bandwidth, bytes));
    if (active && p->remove[0]) buf_printf(out, "  %s is removed at the end\n", p->remove);
    if (p->reason[0]) buf_printf(out, "  reason: %s\n", p->reason);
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
