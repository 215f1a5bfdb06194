/* Sends the controller's commands to servers, and passes the replies back.
 *
 *      Torc     GUARD ADOPT    gives a member the record
 *               GUARD REFUSE   fences primaries of older epochs
 *               GUARD DETACH   drops the replication link and reports the replica's position
 *      Redis    SLAVEOF        in a transaction, as Redis Sentinel sends it
 *
 * Nothing is queued or retried here: the controller repeats a command until it sees the effect. */
#include "common/base/num.h"
#include "common/base/panic.h"
#include "common/record/delta.h"
#include "sentinel/members/monitored_int.h"
#include <stdio.h>

static void log_if_error(void *owner, struct slice reply) {
    const struct server *s = owner;
    if (reply.ptr && reply.ptr[0] == '-')
        log_warning(s->watch->log, "%s:%u rejected a command from this sentinel: %.*s", s->host, s->port,
                    slice_shown(reply) - 2, reply.ptr);
}

/* Returns the member's server if it is connected and has the expected identity, else NULL. */
static struct server *reachable_member(const struct monitored *mon, const struct record_member *m) {
    struct server *s = monitored_find(mon, m->id);
    return s && server_is_up(s) && server_is_member(s) ? s : NULL;
}

static void on_enlisted(void *owner, struct slice reply) {
    if (reply.ptr && reply.ptr[0] == '+')
        server_reconnect(owner); /* to read its new id */
    else
        log_if_error(owner, reply);
}

/* Sends GUARD ADOPT with the part of the record that concerns the server's group. */
static void send_record(const struct monitored *mon, struct server *s, resp_client_reply_fn answer) {
    must(!s->leaving && s->id[0] && server_is_up(s));
    const struct record *record = controller_record(mon->controller);
    struct buf text = {0};
    record_print_for(record, record_group(record, slice_of(s->group->name)), &text);
    const struct slice words[] = {SLICE("GUARD"), SLICE("ADOPT"), slice_of(s->id), buf_slice(&text)};
    resp_client_send_argv(&s->commands, words, 4, answer, s);
    buf_deinit(&text);
}

void monitored_enlist(const struct monitored *mon, struct server *s) {
    send_record(mon, s, on_enlisted);
}

bool monitored_release(const struct monitored *mon, struct server *s) {
    if (s->kind != SERVER_TORC || !server_is_up(s) || !server_is_member(s) ||
        record_group_of(controller_record(mon->controller), slice_of(s->id)))
        return false;
    send_record(mon, s, log_if_error);
    return true;
}

static void on_adopted(void *owner, struct slice reply) {
    const struct server *s = owner;
    const struct monitored *mon = s->watch->owner;
    if (reply.ptr && resp_is_error(reply, ERROR_MISFIT))
        controller_member_needs_whole(mon->controller, s->id, watch_now_us(&mon->watch));
    else
        log_if_error(owner, reply);
}

void monitored_send_adopt(struct monitored *mon, const struct record_member *m, struct slice text) {
    struct server *s = reachable_member(mon, m);
    if (s == NULL || s->kind != SERVER_TORC) return;
    /* The controller has judged the process of the last heartbeat. Its successor may have lost its disk, and
     * a record would hide that. */
    if (strcmp(s->beat.run, s->reported_run_id) != 0) return;
    if (!s->takes_deltas && record_delta_version(text))
        return; /* an older release has just taken its place */
    const struct slice words[] = {SLICE("GUARD"), SLICE("ADOPT"), slice_of(m->id), text};
    resp_client_send_argv(&s->commands, words, 4, on_adopted, s);
}

/* Parses an array that starts with `count` numbers. Up to three further elements are stored in `rest`. */
static bool numbers_of(struct slice reply, uint64_t *out, unsigned count, struct resp_token *rest) {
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
    for (unsigned i = 0; rest && i < 3 && resp_token_next(&at, end, &token); i++)
        rest[i] = token;
    return true;
}

static void on_fenced(void *owner, struct slice reply) {
    struct server *s = owner;
    struct monitored *mon = s->watch->owner;
    uint64_t numbers[2];
    if (numbers_of(reply, numbers, 2, NULL))
        controller_member_fenced(mon->controller, s->id, numbers[0], (int64_t)numbers[1] * 1000,
                                 watch_now_us(&mon->watch));
    else
        log_if_error(s, reply);
}

static void on_detached(void *owner, struct slice reply) {
    struct server *s = owner;
    struct monitored *mon = s->watch->owner;
    struct resp_token rest[3] = {0}; /* older releases send fewer */
    uint64_t numbers[3];
    if (!numbers_of(reply, numbers, 3, rest)) {
        log_if_error(s, reply);
        return;
    }
    struct member_position data = {.epoch = numbers[0],
                                   .offset = numbers[1],
                                   .completeness = numbers[2] < 3 ? (int)numbers[2] : DATA_NONE,
                                   .control_bytes = (uint64_t)rest[1].count};
    data.lacks_past = rest[2].type == 0;
    if (rest[2].count > 0 && rest[2].count <= PAST_DROPPED) data.past = (int)rest[2].count;
    if (rest[0].text.len == RECORD_ID_LEN) memcpy(data.run, rest[0].text.ptr, RECORD_ID_LEN);
    controller_member_detached(mon->controller, s->id, &data, watch_now_us(&mon->watch));
}

static void send_guard_command(struct monitored *mon, const char *word, const struct record_group *g,
                               const struct record_member *m, uint64_t epoch, resp_client_reply_fn answer) {
    struct server *s = reachable_member(mon, m);
    char digits[24];
    if (s == NULL) return;
    snprintf(digits, sizeof(digits), "%llu", (unsigned long long)epoch);
    char text[GENERATION_TEXT_MAX];
    const char *generation = generation_text(controller_record(mon->controller)->generation, text);
    resp_client_send(&s->commands, answer, s, "GUARD", word, g->name, digits,
                     s->knows_generations ? generation : NULL, NULL);
}

void monitored_send_fence(struct monitored *mon, const struct record_group *g, const struct record_member *m,
                          uint64_t epoch) {
    /* The last INFO may be ten seconds old. This one arrives before the fence is confirmed, so the choice of
     * the new primary sees the current replica-priority. */
    struct server *s = reachable_member(mon, m);
    if (s && m != record_primary(g)) server_refresh_info(s);
    send_guard_command(mon, "REFUSE", g, m, epoch, on_fenced);
}

void monitored_send_detach(struct monitored *mon, const struct record_group *g, const struct record_member *m,
                           uint64_t epoch) {
    send_guard_command(mon, "DETACH", g, m, epoch, on_detached);
}

/* Changes a Redis server's role in one transaction. CONFIG REWRITE makes the role survive a restart, and
 * CLIENT KILL makes its clients ask a sentinel for the primary again. */
void monitored_send_replicaof(struct monitored *mon, const struct record_member *m, const char *host,
                              uint16_t port) {
    struct server *s = reachable_member(mon, m);
    char digits[8];
    if (s == NULL) return;
    const struct group_settings *g = s->group;
    const char *slaveof = settings_command(g, "SLAVEOF"), *config = settings_command(g, "CONFIG");
    const char *client = settings_command(g, "CLIENT"), *multi = settings_command(g, "MULTI");
    const char *exec = settings_command(g, "EXEC");
    snprintf(digits, sizeof(digits), "%u", port);
    if (slaveof == NULL || multi == NULL || exec == NULL) return;
    resp_client_send(&s->commands, NULL, NULL, multi, NULL);
    resp_client_send(&s->commands, NULL, NULL, slaveof, host ? host : "NO", host ? digits : "ONE", NULL);
    if (config) resp_client_send(&s->commands, NULL, NULL, config, "REWRITE", NULL);
    if (client) resp_client_send(&s->commands, NULL, NULL, client, "KILL", "TYPE", "normal", NULL);
    if (client) resp_client_send(&s->commands, NULL, NULL, client, "KILL", "TYPE", "pubsub", NULL);
    resp_client_send(&s->commands, log_if_error, s, exec, NULL);
    server_refresh_info(s);
}
