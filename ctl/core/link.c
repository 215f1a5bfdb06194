/* Makes the asynchronous RESP client blocking: each call runs a private event loop until the result
 * arrives or the timeout has passed. */
#include "ctl/core/link.h"
#include "common/base/mem.h"
#include "common/metrics/info_text.h"
#include "common/slots/slot_map.h"
#include <stdarg.h>
#include <stdio.h>

#define TIMEOUT_MS         15000
#define ROLL_CALL_AFTER_US 500000

static void up(void *owner) {
    ((struct ctl_link *)owner)->up = true;
}
static void down(void *owner, const char *why, int error) {
    struct ctl_link *l = owner;
    snprintf(l->why, sizeof(l->why), "%s", why);
    l->up = false;
    l->failed = true;
}
static void push(void *owner, struct slice bytes) {
    struct ctl_link *l = owner;
    l->on_bytes(l, bytes);
}
static const struct resp_client_ops ops = {.up = up, .down = down, .push = push};

bool ctl_link_init(struct ctl_link *l) {
    char error[160];
    if (!l->borrows_io) l->io = io_create(NULL, error);
    if (l->io == NULL) {
        snprintf(l->why, sizeof(l->why), "%s", error);
        return false;
    }
    if (!l->borrows_io) l->roll_call = roll_call_create(l->io);
    l->timeout_ms = TIMEOUT_MS;
    resp_pool_init(&l->pool);
    resp_client_init(&l->conn, l->io, &l->pool, &ops, l);
    return true;
}

void ctl_link_init_like(struct ctl_link *l, const struct ctl_link *model) {
    *l = (struct ctl_link){.io = model->io,
                           .roll_call = model->roll_call,
                           .borrows_io = true,
                           .login = model->login,
                           .renames = model->renames,
                           .tls.conf = model->tls.conf,
                           .use_tls = model->use_tls};
    ctl_link_init(l);
}

/* The loop's clock stands still between turns, such as while the operator reads a question. */
static int64_t deadline_us(struct ctl_link *l) {
    io_turn(l->io, 0);
    l->limit_ms = roll_call_limit_ms(l->roll_call, l->timeout_ms);
    return io_now_us(l->io) + l->limit_ms * 1000;
}

static void disconnect(struct ctl_link *l) {
    resp_client_close(&l->conn);
    while (!resp_client_is_drained(&l->conn))
        io_turn(l->io, 100000);
    l->up = l->failed = false;
}

void ctl_link_deinit(struct ctl_link *l) {
    disconnect(l);
    resp_client_deinit(&l->conn);
    buf_deinit(&l->reply);
    resp_pool_deinit(&l->pool);
    tls_deinit(&l->tls);
    if (l->borrows_io) return;
    roll_call_destroy(&l->roll_call);
    io_destroy(&l->io);
}

/* Runs the event loop once, unless the time is up. */
static bool keep_waiting(struct ctl_link *l, int64_t until_us) {
    int64_t left_us = until_us - io_now_us(l->io);
    if (left_us <= 0) return false;
    if (l->reaching && roll_call_silence_ms(l->roll_call, l->reaching, l->use_tls) >= l->limit_ms)
        return false;
    if (l->reaching && l->limit_ms * 1000 - left_us >= ROLL_CALL_AFTER_US)
        roll_call_begin(l->roll_call, l->use_tls ? &l->tls.conf : NULL);
    roll_call_turn(l->roll_call);
    return true;
}

/* Otherwise each further command would wait again, or take the late reply for its own. */
static void give_up(struct ctl_link *l) {
    disconnect(l);
    snprintf(l->why, sizeof(l->why), "no reply within %lld ms", (long long)l->limit_ms);
    l->timed_out = true;
}

bool ctl_link_open(struct ctl_link *l, const char *address) {
    struct address parsed;
    if (address_is_socket(address)) { /* the client knows a path by its slash and the port 0 */
        snprintf(parsed.host, sizeof(parsed.host), "%s%s", strchr(address, '/') ? "" : "./", address);
        parsed.port = 0;
    } else if (!address_parse(&parsed, address)) {
        snprintf(l->why, sizeof(l->why), "'%.100s' is not host:port", address);
        return false;
    }
    disconnect(l);
    int64_t until_us = deadline_us(l);
    resp_client_open(&l->conn, parsed.host, parsed.port, true, &l->login, l->use_tls ? &l->tls : NULL);
    while (!l->up && !l->failed && keep_waiting(l, until_us))
        continue;
    if (!l->up && !l->failed) give_up(l);
    return l->up;
}

struct slice ctl_link_name_of(const struct ctl_link *l, struct slice command) {
    for (size_t i = 0; l->renames && i < l->renames->count; i += 2)
        if (slice_is(command, l->renames->items[i].bytes)) return text_slice(&l->renames->items[i + 1]);
    return command;
}

static void on_answer(void *owner, struct slice reply) {
    struct ctl_link *l = owner;
    buf_clear(&l->reply);
    if (reply.ptr) buf_append_slice(&l->reply, reply);
    l->answered = true;
}

const struct buf *ctl_command_argv(struct ctl_link *l, const struct slice *words, unsigned count) {
    int64_t until_us = deadline_us(l);
    if (!l->up) return NULL;
    l->answered = false;
    struct slice *argv = memcpy(mem_alloc(count * sizeof(*argv)), words, count * sizeof(*argv));
    argv[0] = ctl_link_name_of(l, words[0]);
    resp_client_send_argv(&l->conn, argv, count, on_answer, l);
    mem_free(argv);
    while (!l->answered && keep_waiting(l, until_us))
        continue;
    if (l->answered && l->reply.len) return &l->reply;
    if (!l->answered) give_up(l);
    return NULL;
}

const struct buf *ctl_command_texts(struct ctl_link *link, const struct texts *words, size_t from) {
    struct slice *argv = mem_alloc(words->count * sizeof(*argv));
    for (size_t i = 0; i < words->count; i++)
        argv[i] = text_slice(&words->items[i]);
    const struct buf *reply = ctl_command_argv(link, argv + from, (unsigned)(words->count - from));
    mem_free(argv);
    return reply;
}

void ctl_read_strings(const struct buf *reply, struct texts *out) {
    struct resp_token token;
    for (const char *at = reply->ptr; resp_token_next(&at, reply->ptr + reply->len, &token);)
        if (token.type == '$') texts_add(out, token.text, 0);
}

const struct buf *ctl_command(struct ctl_link *l, ...) {
    struct slice words[16];
    unsigned count = 0;
    va_list args;
    va_start(args, l);
    for (const char *word; (word = va_arg(args, const char *)) && count < 16;)
        words[count++] = slice_of(word);
    va_end(args);
    return ctl_command_argv(l, words, count);
}

bool ctl_link_reach(struct ctl_link *l, const char *address, int64_t timeout_ms) {
    l->timed_out = false;
    l->timeout_ms = timeout_ms;
    l->reaching = address;
    const struct buf *reply = ctl_link_open(l, address) ? ctl_command(l, "PING", NULL) : NULL;
    l->reaching = NULL;
    l->timeout_ms = TIMEOUT_MS;
    l->login_rejected = ctl_is_error(reply, ERROR_NOAUTH);
    if (l->login_rejected)
        snprintf(l->why, sizeof(l->why), "%.100s %s", address,
                 l->login.password ? "rejects the login: the user or password is wrong"
                                   : "requires a password");
    return reply && !l->login_rejected;
}

bool ctl_is_ok(struct ctl_link *l, const struct buf *reply) {
    if (reply && reply->ptr[0] == '-')
        snprintf(l->why, sizeof(l->why), "%.*s", (int)(reply->len < 190 ? reply->len - 3 : 190),
                 reply->ptr + 1);
    return reply && reply->ptr[0] != '-';
}

bool ctl_reply_contains(const struct buf *reply, const char *text) {
    return reply && memmem(reply->ptr, reply->len, text, strlen(text));
}

const char *ctl_field(struct slice reply, const char *name, struct buf *out) {
    struct resp_token head, key, value;
    const char *at = reply.ptr, *end = reply.ptr + reply.len;
    buf_clear(out);
    if (!resp_token_next(&at, end, &head)) return "";
    while (resp_token_next(&at, end, &key) && resp_token_next(&at, end, &value))
        if (slice_eq(key.text, slice_of(name))) buf_append_slice(out, value.text);
    return buf_cstr(out);
}

const char *ctl_info_field(struct slice info, const char *name, char *out, size_t size) {
    struct slice value = info_text_field(info, name);
    snprintf(out, size, "%.*s", slice_shown(value), value.ptr);
    return out;
}
