/* The address announcer. A managed server that most sentinels do not watch may have come back at an address
 * that the record does not know. After a second without a majority of heartbeat replies, it tells
 * <group> <member> <host> <port> in two ways:
 *
 *      to the record's sentinels in turn       SENTINEL ANNOUNCE …
 *      to the server in its `replicaof` line   REPLCONF announce … ─► that one's hello channel ─► sentinels
 *
 * The second way works when the sentinels have moved too, because their configuration names the same server.
 * Neither server's role matters, and no data is exchanged.
 *
 * An announcement is only a hint. The sentinel connects to the address, checks which member is there, and
 * only then changes the record. */
#include "server/coordination/guard/announcer.h"
#include "common/base/mem.h"
#include <stdio.h>

#define SECOND_US     1000000
#define CHECK_US      250000  /* while it is not watched */
#define UNWATCHED_US  1000000 /* silence of most sentinels after which it announces */
#define TIMEOUT_US    1000000 /* for one announcement */
#define WARN_AGAIN_US 60000000

static bool is_recent(const struct announcer *b, int64_t heard_us) {
    return heard_us && io_elapsed_us(b->caller.io) - heard_us < UNWATCHED_US;
}

/* The address at which others reach this server. */
struct own_address {
    const char *host;
    char local[IO_ADDR_TEXT_MAX], port[16];
};

/* Returns false if the connection is gone already. */
static bool find_own_address(const struct announcer *b, const struct resp_client *c,
                             struct own_address *own) {
    const struct uplink_parts *link = b->parts.link;
    const struct repl_conf *conf = link->conf;
    struct io_addr addr;
    own->host = conf->announce_host ? conf->announce_host : conf->source_address;
    if (own->host == NULL && resp_client_local_addr(c, &addr)) own->host = io_addr_host(&addr, own->local);
    snprintf(own->port, sizeof(own->port), "%d",
             conf->announce_port ? conf->announce_port : link->port(link->port_owner));
    return own->host != NULL;
}

/* --- to a sentinel --- */

static void on_answer(void *owner, struct slice reply) {
    struct announcer *b = owner;
    int64_t now_us = io_now_us(b->caller.io);
    resp_client_close(&b->caller);
    if (reply.ptr == NULL || reply.ptr[0] != '-' ||
        is_recent(b, BOARD_GET(b->parts.heartbeat->board.heard_us)))
        return;
    if (b->warned_us && now_us - b->warned_us < WARN_AGAIN_US) return;
    char at[IO_ADDR_TEXT_MAX];
    bool wants_login = resp_is_error(reply, ERROR_NOAUTH) || resp_is_error(reply, ERROR_NOPERM);
    b->warned_us = now_us;
    log_warning(
        b->parts.link->log, "No sentinel watches this server, and the one at %s answers: %.*s%s",
        io_addr_text(&b->caller.addr, at), (int)(reply.len < 300 ? reply.len : 300) - 3, reply.ptr + 1,
        wants_login ? " ('sentinel-user' and 'sentinel-password' say how this server logs in there)" : "");
}

static void on_up(void *owner) {
    struct announcer *b = owner;
    const struct repl_membership *membership = b->parts.link->membership;
    struct own_address own;
    if (find_own_address(b, &b->caller, &own))
        resp_client_send(&b->caller, on_answer, b, "SENTINEL", "ANNOUNCE", membership->group,
                         membership->member, own.host, own.port, NULL);
}

static void on_down(void *owner, const char *why, int error) {
    const struct announcer *b = owner;
    log_verbose(b->parts.link->log, "A sentinel cannot be told where this server is: %s", why);
}

static const struct resp_client_ops resp_client_ops = {.up = on_up, .down = on_down};

/* --- through the configured primary --- */

static void replication_login(void *owner, const char **user, struct slice *password) {
    const struct repl_conf *conf = ((const struct announcer *)owner)->parts.link->conf;
    *user = conf->auth_user && conf->auth_user[0] ? conf->auth_user : NULL;
    *password = (struct slice){conf->auth_password.bytes, conf->auth_password.len};
}

static void on_passed_on(void *owner, struct slice reply) {
    struct announcer *b = owner;
    if (reply.ptr && reply.ptr[0] == '-')
        log_verbose(b->parts.link->log, "%s:%d does not tell the sentinels where this server is: %.*s",
                    b->primary_host, b->primary_port, slice_shown(reply) - 3, reply.ptr + 1);
    resp_client_close(&b->primary);
}

static void on_primary_up(void *owner) {
    struct announcer *b = owner;
    const struct repl_membership *membership = b->parts.link->membership;
    struct own_address own;
    struct buf text = {0};
    if (!find_own_address(b, &b->primary, &own)) return;
    buf_printf(&text, "%s %s %s %s", membership->group, membership->member, own.host, own.port);
    resp_client_log_in_with(&b->primary, replication_login, b);
    resp_client_send(&b->primary, on_passed_on, b, "REPLCONF", "announce", buf_cstr(&text), NULL);
    buf_deinit(&text);
}

static const struct resp_client_ops primary_ops = {.up = on_primary_up, .down = on_down};

/* --- when to announce --- */

/* A minority can neither record a new address nor tell it to the sentinels that rebuild the register. */
static bool is_watched(const struct announcer *b) {
    return is_recent(b, BOARD_GET(b->parts.heartbeat->board.majority_heard_us));
}

static void on_check(struct io_timer *timer) {
    struct announcer *b = LIST_OWNER(timer, struct announcer, timer);
    const struct uplink_parts *link = b->parts.link;
    const struct record *r = b->parts.record;
    bool managed = repl_is_managed(link->membership);
    int64_t now_us = io_now_us(link->io);
    if (!managed || now_us - b->caller.began_us >= TIMEOUT_US) resp_client_close(&b->caller);
    bool primary_is_due = now_us - b->primary.began_us >= TIMEOUT_US;
    if (!managed || primary_is_due) resp_client_close(&b->primary);
    if (!managed) return;
    bool watched = is_watched(b);
    /* The loop turns at each whole second anyway. */
    io_timer_set(link->io, timer, watched ? now_us - now_us % SECOND_US + SECOND_US : now_us + CHECK_US);
    if (watched) return;
    struct tls_options *tls = link->conf->encrypted ? link->tls : NULL;
    if (b->primary_host && primary_is_due && resp_client_is_idle(&b->primary))
        resp_client_open(&b->primary, b->primary_host, (uint16_t)b->primary_port, true, NULL, tls);
    if (!resp_client_is_idle(&b->caller) || r->sentinel_count == 0) return;
    const struct record_sentinel *s = &r->sentinels[b->calls++ % r->sentinel_count];
    resp_client_open(&b->caller, s->host, s->port, true, &b->login, tls);
}

/* --- start and stop --- */

void announcer_register_options(struct announcer *b, struct conf *conf) {
    static const struct conf_option options[] = {
        CONF_OPT_STRING("sentinel-user", struct announcer, login.user, NULL),
        CONF_OPT_STRING("sentinel-password", struct announcer, login.password, NULL, .flags = CONF_SENSITIVE),
    };
    conf_register(conf, options, CONF_COUNT(options), b, b);
}

void announcer_init(struct announcer *b, const struct announcer_parts *parts) {
    b->parts = *parts;
    resp_pool_init(&b->pool);
    resp_client_init(&b->caller, parts->link->io, &b->pool, &resp_client_ops, b);
    resp_client_init(&b->primary, parts->link->io, &b->pool, &primary_ops, b);
    io_timer_init(&b->timer, on_check);
}

void announcer_choose_primary(struct announcer *b, struct durable_state *next) {
    const struct conf_primary *configured = &b->parts.link->conf->primary;
    /* A primary's CONFIG REWRITE removes the `replicaof` line. On another server, only the operator can have
     * done so. */
    if (configured->host == NULL && next->primary_epoch == 0) next->primary_name[0] = '\0';
    if (configured->host == NULL && next->primary_name[0] == '\0') return;
    if (configured->host && lookup_is_name(configured->host)) {
        snprintf(next->primary_name, sizeof(next->primary_name), "%s", configured->host);
        next->primary_name_port = (uint64_t)configured->port;
    }
    b->primary_host = mem_strdup(next->primary_name[0] ? next->primary_name : configured->host);
    b->primary_port = next->primary_name[0] ? (int)next->primary_name_port : configured->port;
}

void announcer_begin(struct announcer *b) {
    struct io *io = b->caller.io;
    if (!b->stopped && !io_timer_is_set(&b->timer)) io_timer_set(io, &b->timer, io_now_us(io) + CHECK_US);
}

bool announcer_stop(struct announcer *b) {
    if (b->parts.link == NULL) return true;
    b->stopped = true;
    io_timer_cancel(b->caller.io, &b->timer);
    resp_client_close(&b->caller);
    resp_client_close(&b->primary);
    return resp_client_is_idle(&b->caller) && resp_client_is_idle(&b->primary);
}

void announcer_deinit(struct announcer *b) {
    if (b->parts.link == NULL) return;
    resp_client_deinit(&b->caller);
    resp_client_deinit(&b->primary);
    mem_free(b->primary_host);
    resp_pool_deinit(&b->pool);
}
