/* The queries that are due go out as one pipeline, and the next one waits for its end:
 *
 *      AUTH ─► INFO ─► LATENCY HISTOGRAM ─► …
 *
 * Every pipeline logs in anew, and its replies count only if that login succeeds. So a removed password takes
 * effect at once, and the rights of the default user or of a client certificate never stand in for the login.
 */
#include "common/view/poller.h"
#include <stdio.h>

#define TIMEOUT_US 3000000
#define REFUSED_US 30000000 /* a refused login or query is repeated rarely, because each fills ACL LOG */
#define SLOW_ROWS  "50"     /* more than are shown, because most housekeeping is left out */
#define WORDS_MAX  11
#define TEXT_OF(n) #n
#define ROWS(n)    TEXT_OF(n)

static const struct {
    unsigned intervals; /* between two of them */
    const char *words[WORDS_MAX];
} queries[QUERIES] = {
    [QUERY_INFO] = {1,
                    {"INFO", "clients", "memory", "persistence", "stats", "replication", "commandstats",
                     "keyspace", "tls", "search"}},
    [QUERY_LATENCY] = {1, {"LATENCY", "HISTOGRAM"}},
    [QUERY_SLOW] = {1, {"SLOWLOG", "GET", SLOW_ROWS, "READABLE"}},
    [QUERY_HOT] = {2, {"MEMORY", "HOTKEYS", "COUNT", ROWS(QUERY_ROWS_MAX), "READABLE"}},
    [QUERY_BIG] = {5, {"MEMORY", "BIGKEYS", "COUNT", ROWS(QUERY_ROWS_MAX), "READABLE"}},
    [QUERY_RECORD] = {1, {"SENTINEL", "RECORD"}},
    [QUERY_PLAN] = {1, {"SENTINEL", "MIGRATE", "STATUS"}},
    [QUERY_FAILOVERS] = {1, {"SENTINEL", "FAILOVERS"}},
    [QUERY_SENTINELS] = {1, {"SENTINEL", "SENTINELS"}},
    [QUERY_SITES] = {1, {"SENTINEL", "SITES"}},
    [QUERY_PROXIES] = {2, {"SENTINEL", "PROXIES"}},
    [QUERY_HEALTH] = {2, {"SENTINEL", "HEALTH"}}, /* it makes every process write to its disk */
};

static int64_t now_of(const struct poller *p) {
    return io_now_us(p->conn.io);
}

static void give_up(struct poller *p, enum poller_state state, struct slice why) {
    snprintf(p->why, sizeof(p->why), "%.*s", slice_shown(why), why.ptr);
    p->state = state;
    p->failures++;
    p->anonymous = false;
    p->retry_us = now_of(p) + (state == POLLER_REJECTED ? REFUSED_US : p->interval_us / 2);
    poller_close(p);
}

static void on_reply(void *owner, struct slice reply) {
    struct poller *p = owner;
    if (reply.ptr == NULL || p->outstanding == 0) return;
    enum query query = (enum query)__builtin_ctz(p->outstanding);
    p->outstanding &= ~QUERY_BIT(query);
    buf_clear(&p->answers[query].reply);
    buf_append_slice(&p->answers[query].reply, reply);
    p->answered(p, query);
}

static void on_login(void *owner, struct slice reply) {
    struct poller *p = owner;
    if (reply.ptr == NULL) return;
    if (reply.ptr[0] != '-') {
        p->state = POLLER_UP;
    } else if (!resp_is_error(reply, ERROR_WRONGPASS)) {
        give_up(p, POLLER_DOWN, resp_first_token(reply).text);
    } else if (p->may_be_anonymous && !p->anonymous) {
        p->anonymous = true;
        p->state = POLLER_NEW;
        poller_close(p);
    } else {
        give_up(p, POLLER_REJECTED, SLICE("the user or password is wrong"));
    }
}

static bool is_due(const struct poller *p, enum query query) {
    struct slice reply = buf_slice(&p->answers[query].reply);
    int64_t period_us =
        resp_is_error(reply, ERROR_NOPERM) ? REFUSED_US : queries[query].intervals * p->interval_us;
    return reply.len == 0 || now_of(p) - p->answers[query].asked_us >= period_us - p->interval_us / 10;
}

static void send_query(struct poller *p, enum query query) {
    struct slice argv[WORDS_MAX + 1];
    unsigned count = 0;
    for (; queries[query].words[count]; count++)
        argv[count] = slice_of(queries[query].words[count]);
    if (query == QUERY_SENTINELS) argv[count++] = slice_of(p->group);
    p->answers[query].asked_us = now_of(p);
    resp_client_send_argv(&p->conn, argv, count, on_reply, p);
}

static void send_due(struct poller *p) {
    for (enum query query = 0; query < QUERIES; query++)
        if (!(p->wanted & QUERY_BIT(query)))
            buf_deinit(&p->answers[query].reply);
        else if (is_due(p, query))
            p->outstanding |= QUERY_BIT(query);
    if (p->outstanding == 0 && now_of(p) - p->sent_us < p->interval_us) return;
    const char *user = p->anonymous ? NULL : p->login->user,
               *password = p->anonymous ? NULL : p->login->password;
    p->sent_us = now_of(p);
    resp_client_send(&p->conn, on_login, p, "AUTH", user ? user : "default", password ? password : "", NULL);
    for (enum query query = 0; query < QUERIES; query++)
        if (p->outstanding & QUERY_BIT(query)) send_query(p, query);
}

static void on_up(void *owner) {
    send_due(owner);
}

static void on_down(void *owner, const char *why, int error) {
    give_up(owner, POLLER_DOWN, slice_of(why));
}

void poller_init(struct poller *p, struct io *io, struct resp_pool *pool) {
    static const struct resp_client_ops ops = {.up = on_up, .down = on_down};
    resp_client_init(&p->conn, io, pool, &ops, p);
}

void poller_poll(struct poller *p) {
    if (resp_client_is_idle(&p->conn)) {
        if (now_of(p) < p->retry_us) return;
        p->sent_us = now_of(p);
        resp_client_open(&p->conn, p->address.host, p->address.port, true, NULL, p->address.tls);
    } else if (resp_client_is_up(&p->conn) && p->conn.count == 0) {
        send_due(p);
    } else if (p->conn.state != RESP_CLIENT_CLOSING && now_of(p) - p->sent_us > TIMEOUT_US) {
        give_up(p, POLLER_DOWN, SLICE("no reply within three seconds"));
    }
}

void poller_close(struct poller *p) {
    resp_client_close(&p->conn);
    p->outstanding = 0;
    for (enum query query = 0; query < QUERIES; query++)
        buf_deinit(&p->answers[query].reply);
}

void poller_deinit(struct poller *p) {
    resp_client_deinit(&p->conn);
}

bool poller_is_settled(const struct poller *p) {
    if (p->state != POLLER_UP) return p->state != POLLER_NEW;
    for (enum query query = 0; query < QUERIES; query++)
        if (p->wanted & QUERY_BIT(query) && p->answers[query].reply.len == 0) return false;
    return true;
}

struct slice poller_reply(const struct poller *p, enum query query) {
    struct slice reply = buf_slice(&p->answers[query].reply);
    return reply.len && reply.ptr[0] != '-' ? reply : SLICE("");
}

struct slice poller_error(const struct poller *p, enum query query) {
    struct slice reply = buf_slice(&p->answers[query].reply);
    return reply.len && reply.ptr[0] == '-' ? resp_first_token(reply).text : SLICE("");
}
