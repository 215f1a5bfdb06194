/* What the controller orders, in the words of Torc and of Redis, and the answers that it waits for. */
#include "common/base/num.h"
#include "sentinel/members/roster_int.h"
#include <stdio.h>

static void say_refused(void *owner, struct slice reply) {
    const struct server *s = owner;
    if (reply.ptr && reply.ptr[0] == '-')
        log_warning(s->watch->log, "%s:%u refuses an order: %.*s", s->host, s->port, slice_shown(reply) - 2,
                    reply.ptr);
}

/* NULL: it cannot be told anything now. */
static struct server *reach(const struct roster *r, const struct record_member *m) {
    struct server *s = roster_find(r, m->id);
    return s && server_is_up(s) && server_is_member(s) ? s : NULL;
}

static void on_claimed(void *owner, struct slice reply) {
    if (reply.ptr && reply.ptr[0] == '+')
        server_reconnect(owner); /* it has another id now */
    else
        say_refused(owner, reply);
}

/* Hands it the record as it concerns its group. */
static void hand_record(const struct roster *r, struct server *s, caller_answer answer) {
    const struct record *record = controller_record(r->controller);
    struct buf text = {0};
    record_print_for(record, record_group(record, slice_of(s->group->name)), &text);
    const struct slice words[] = {SLICE("GUARD"), SLICE("ADOPT"), slice_of(s->id), buf_slice(&text)};
    caller_ask(&s->commands, words, 4, answer, s);
    buf_deinit(&text);
}

void orders_claim(const struct roster *r, struct server *s) {
    hand_record(r, s, on_claimed);
}

bool orders_release(const struct roster *r, struct server *s) {
    if (s->kind != SERVER_TORC || !server_is_up(s) || !server_is_member(s) ||
        record_group_of(controller_record(r->controller), slice_of(s->id)))
        return false;
    hand_record(r, s, say_refused);
    return true;
}

void roster_adopt(struct roster *r, const struct record_member *m, struct slice text) {
    struct server *s = reach(r, m);
    if (s == NULL || s->kind != SERVER_TORC) return;
    const struct slice words[] = {SLICE("GUARD"), SLICE("ADOPT"), slice_of(m->id), text};
    caller_ask(&s->commands, words, 4, say_refused, s);
}

/* An array of numbers, and perhaps a text behind them. */
static bool numbers_of(struct slice reply, uint64_t *out, unsigned count, struct slice *behind) {
    struct resp_token token;
    const char *at = reply.ptr, *end = reply.ptr + reply.len;
    if (at == NULL || !resp_token_next(&at, end, &token) || token.type != '*' || token.count < count)
        return false;
    for (unsigned i = 0; i < count; i++) {
        if (!resp_token_next(&at, end, &token)) return false;
        if (token.type == ':')
            out[i] = (uint64_t)token.count;
        else if (!num_parse_uint64(token.text.ptr, token.text.len, &out[i]))
            return false;
    }
    if (resp_token_next(&at, end, &token) && behind) *behind = token.text;
    return true;
}

static void on_refused(void *owner, struct slice reply) {
    struct server *s = owner;
    struct roster *r = s->watch->owner;
    uint64_t told[2];
    if (numbers_of(reply, told, 2, NULL))
        controller_member_fenced(r->controller, s->id, told[0], (int64_t)told[1] * 1000,
                                 watch_now_us(&r->watch));
    else
        say_refused(s, reply);
}

static void on_detached(void *owner, struct slice reply) {
    struct server *s = owner;
    struct roster *r = s->watch->owner;
    struct slice run = {0};
    uint64_t told[3];
    if (!numbers_of(reply, told, 3, &run)) {
        say_refused(s, reply);
        return;
    }
    struct member_position data = {
        .epoch = told[0], .offset = told[1], .completeness = told[2] < 3 ? (int)told[2] : DATA_NONE};
    if (run.len == RECORD_ID_LEN) memcpy(data.run, run.ptr, run.len);
    controller_member_detached(r->controller, s->id, &data, watch_now_us(&r->watch));
}

static void order(struct roster *r, const char *word, const struct record_group *g,
                  const struct record_member *m, uint64_t epoch, caller_answer answer) {
    struct server *s = reach(r, m);
    char digits[24];
    if (s == NULL) return;
    snprintf(digits, sizeof(digits), "%llu", (unsigned long long)epoch);
    caller_say(&s->commands, answer, s, "GUARD", word, g->name, digits, NULL);
}

void roster_refuse(struct roster *r, const struct record_group *g, const struct record_member *m,
                   uint64_t epoch) {
    order(r, "REFUSE", g, m, epoch, on_refused);
}

void roster_detach(struct roster *r, const struct record_group *g, const struct record_member *m,
                   uint64_t epoch) {
    order(r, "DETACH", g, m, epoch, on_detached);
}

/* A real Redis: in one step, and its clients ask anew who is primary. Its file remembers the order. */
void roster_follow(struct roster *r, const struct record_member *m, const char *host, uint16_t port) {
    struct server *s = reach(r, m);
    char digits[8];
    if (s == NULL) return;
    const struct group_settings *g = s->group;
    const char *slaveof = settings_command(g, "SLAVEOF"), *config = settings_command(g, "CONFIG");
    const char *client = settings_command(g, "CLIENT"), *multi = settings_command(g, "MULTI");
    const char *exec = settings_command(g, "EXEC");
    snprintf(digits, sizeof(digits), "%u", port);
    if (slaveof == NULL || multi == NULL || exec == NULL) return;
    caller_say(&s->commands, NULL, NULL, multi, NULL);
    caller_say(&s->commands, NULL, NULL, slaveof, host ? host : "NO", host ? digits : "ONE", NULL);
    if (config) caller_say(&s->commands, NULL, NULL, config, "REWRITE", NULL);
    if (client) caller_say(&s->commands, NULL, NULL, client, "KILL", "TYPE", "normal", NULL);
    if (client) caller_say(&s->commands, NULL, NULL, client, "KILL", "TYPE", "pubsub", NULL);
    caller_say(&s->commands, say_refused, s, exec, NULL);
    server_ask_often(s);
}
