/* Each tick adds a point to the trend from the replies so far, and lets every poller ask again. No poller
 * waits for another, so a dead server delays nothing but its own figures. */
#include "common/view/collector.h"
#include "common/base/mem.h"
#include "common/metrics/info_text.h"
#include "common/sites/sites.h"
#include <math.h>
#include <stdio.h>

#define SERVERS_PER_SECOND 100 /* that are polled; a larger deployment has a longer interval */
#define WATCH_INTERVALS    5

static int64_t now_of(const struct collector *c) {
    return io_now_us(c->config.io);
}

struct slice collected_info(const struct collected_server *s) {
    return resp_first_token(poller_reply(&s->poller, QUERY_INFO)).text;
}

/* --- servers --- */

static void server_answered(struct poller *p, enum query query) {
    struct collected_server *s = LIST_OWNER(p, struct collected_server, poller);
    int64_t now_us = io_now_us(p->conn.io);
    if (query == QUERY_INFO && collected_info(s).len)
        traffic_take_info(&s->traffic, collected_info(s), now_us);
    else if (query == QUERY_INFO)
        s->traffic = (struct traffic){0};
    else if (query == QUERY_LATENCY)
        traffic_take_histogram(&s->traffic, poller_reply(p, query), now_us);
}

static struct collected_server *server_create(struct collector *c) {
    struct collected_server *s = mem_zalloc(sizeof(*s));
    s->poller.login = c->config.server_login;
    s->poller.answered = server_answered;
    poller_init(&s->poller, c->config.io, &c->pool);
    list_init(&s->link);
    return s;
}

static void retire_servers(struct collector *c) {
    for (unsigned i = 0; i < c->server_count; i++) {
        if (c->servers[i] == NULL) continue;
        poller_close(&c->servers[i]->poller);
        list_append(&c->retired, &c->servers[i]->link);
    }
    mem_free((void *)c->servers);
    c->servers = NULL;
    c->server_count = 0;
}

static void free_retired(struct collector *c) {
    LIST_EACH(struct collected_server, s, &c->retired, link) {
        if (!poller_is_drained(&s->poller)) continue;
        list_remove(&s->link);
        poller_deinit(&s->poller);
        mem_free(s);
    }
}

/* Takes the member's poller out of c->servers, or makes one. The search begins at `hint`, where it usually
 * is. */
static struct collected_server *take_server(struct collector *c, const struct record_member *m,
                                            unsigned hint) {
    for (unsigned i = 0; i < c->server_count; i++) {
        struct collected_server **place = &c->servers[(hint + i) % c->server_count], *s = *place;
        if (s == NULL || s->poller.address.port != m->port || strcmp(s->poller.address.host, m->host) != 0)
            continue;
        *place = NULL;
        return s;
    }
    struct collected_server *s = server_create(c);
    s->poller.address = (struct poller_address){.port = m->port, .tls = c->config.member_tls};
    snprintf(s->poller.address.host, sizeof(s->poller.address.host), "%s", m->host);
    return s;
}

static void follow_record(struct collector *c) {
    const struct record *r = &c->record;
    unsigned count = 0;
    for (unsigned i = 0; i < r->group_count; i++)
        count += r->groups[i].member_count;
    struct collected_server **servers = (struct collected_server **)mem_zalloc((count + 1) * sizeof(void *));
    for (unsigned i = 0, at = 0; i < r->group_count; i++)
        for (unsigned k = 0; k < r->groups[i].member_count; k++, at++)
            servers[at] = take_server(c, &r->groups[i].members[k], at);
    retire_servers(c);
    c->servers = servers;
    c->server_count = count;
    c->interval_us = 1000000 * (int64_t)(1 + count / (SERVERS_PER_SECOND + 1));
    c->sentinel.group = r->group_count ? r->groups[0].name : "";
}

/* A user that may no longer read the record keeps nothing of it. */
static void sentinel_answered(struct poller *p, enum query query) {
    struct collector *c = LIST_OWNER(p, struct collector, sentinel);
    struct slice text = resp_first_token(poller_reply(p, QUERY_RECORD)).text;
    if (query != QUERY_RECORD || slice_eq(text, buf_slice(&c->record_text))) return;
    buf_clear(&c->record_text);
    buf_clear(&c->record_error);
    buf_append_slice(&c->record_text, text);
    record_deinit(&c->record);
    if (text.len) (void)record_parse(&c->record, text, &c->record_error);
    follow_record(c);
}

/* --- polling --- */

static bool is_watched(const struct collector *c) {
    return now_of(c) < c->watched_until_us;
}

static void poll_one(struct collector *c, struct poller *p, bool is_source, unsigned wanted) {
    if (is_source && resp_client_is_idle(&p->conn))
        c->config.locate(c->config.owner, p->failures, &p->address);
    p->wanted = wanted;
    p->interval_us = c->interval_us;
    poller_poll(p);
}

static void poll_all(struct collector *c) {
    unsigned of_sentinel = QUERY_BIT(QUERY_RECORD),
             of_servers = QUERY_BIT(QUERY_INFO) | QUERY_BIT(QUERY_LATENCY);
    if (is_watched(c)) {
        of_sentinel |= QUERY_BIT(QUERY_PLAN) | QUERY_BIT(QUERY_FAILOVERS) | QUERY_BIT(QUERY_PROXIES) |
                       QUERY_BIT(QUERY_HEALTH);
        if (c->record.group_count) of_sentinel |= QUERY_BIT(QUERY_SENTINELS);
        if (sites_list(&c->record).count) of_sentinel |= QUERY_BIT(QUERY_SITES);
        of_servers |= QUERY_BIT(QUERY_SLOW) | QUERY_BIT(QUERY_HOT) | QUERY_BIT(QUERY_BIG);
    }
    if (c->config.is_sentinel) poll_one(c, &c->sentinel, true, of_sentinel);
    for (unsigned i = 0; i < c->server_count; i++) {
        struct collected_server *s = c->servers[i];
        if (s->poller.state != POLLER_UP) s->traffic = (struct traffic){0};
        poll_one(c, &s->poller, !c->config.is_sentinel, of_servers);
    }
}

static void count_primary(const struct collected_server *s, struct traffic_rates *sum, double *memory_bytes) {
    if (collected_info(s).len == 0) return;
    traffic_add(sum, &s->traffic.rates);
    if (isnan(*memory_bytes)) *memory_bytes = 0;
    *memory_bytes += (double)info_text_int(collected_info(s), "used_memory");
}

static void add_point(struct collector *c) {
    struct traffic_rates sum = {0};
    double memory_bytes = NAN;
    if (!c->config.is_sentinel) count_primary(c->servers[0], &sum, &memory_bytes);
    for (unsigned i = 0, first = 0; i < c->record.group_count; first += c->record.groups[i++].member_count) {
        const struct record_group *g = &c->record.groups[i];
        count_primary(c->servers[first + (record_primary(g) - g->members)], &sum, &memory_bytes);
    }
    if (c->points == 0 && isnan(memory_bytes)) return;
    c->trend[c->points++ % TREND_POINTS] =
        (struct trend_point){io_wall_us(c->config.io) / 1000, traffic_requests(&sum), traffic_mean_us(&sum),
                             traffic_p99_us(&sum), memory_bytes};
}

static void on_tick(struct io_timer *timer) {
    struct collector *c = LIST_OWNER(timer, struct collector, tick);
    io_timer_set(c->config.io, timer, now_of(c) + c->interval_us);
    add_point(c);
    free_retired(c);
    poll_all(c);
}

void collector_watch(struct collector *c) {
    bool was_ready = is_watched(c) && collector_is_ready(c);
    c->watched_until_us = now_of(c) + WATCH_INTERVALS * c->interval_us;
    if (!was_ready) poll_all(c);
}

bool collector_is_ready(const struct collector *c) {
    for (unsigned i = 0; i < c->server_count; i++)
        if (!poller_is_settled(&c->servers[i]->poller)) return false;
    return !c->config.is_sentinel || poller_is_settled(&c->sentinel);
}

enum collector_login collector_login(const struct collector *c) {
    unsigned counts[POLLER_REJECTED + 1] = {0};
    for (unsigned i = 0; i < c->server_count; i++)
        counts[c->servers[i]->poller.state]++;
    if (c->sentinel.state == POLLER_REJECTED) return LOGIN_REJECTED_BY_SENTINEL;
    if (counts[POLLER_UP]) return LOGIN_ACCEPTED;
    if (counts[POLLER_NEW]) return LOGIN_PENDING;
    if (counts[POLLER_REJECTED]) return LOGIN_REJECTED_BY_SERVERS;
    /* All servers are down, if there are any. What the sentinel tells this user is all there is to see. */
    return c->sentinel.answers[QUERY_RECORD].reply.len ? LOGIN_ACCEPTED : LOGIN_PENDING;
}

/* --- life --- */

struct collector *collector_create(const struct collector_config *config) {
    struct collector *c = mem_zalloc(sizeof(*c));
    c->config = *config;
    c->interval_us = 1000000;
    resp_pool_init(&c->pool);
    list_init(&c->retired);
    c->sentinel.login = config->sentinel_login ? config->sentinel_login : config->server_login;
    c->sentinel.may_be_anonymous = config->sentinel_login == NULL && config->server_login->password;
    c->sentinel.answered = sentinel_answered;
    poller_init(&c->sentinel, config->io, &c->pool);
    if (!config->is_sentinel) {
        c->servers = (struct collected_server **)mem_alloc(sizeof(void *));
        c->servers[c->server_count++] = server_create(c);
    }
    io_timer_init(&c->tick, on_tick);
    io_timer_set(config->io, &c->tick, now_of(c));
    return c;
}

void collector_close(struct collector *c) {
    io_timer_cancel(c->config.io, &c->tick);
    poller_close(&c->sentinel);
    retire_servers(c);
}

bool collector_is_drained(const struct collector *c) {
    for (const struct link *at = c->retired.next; at != &c->retired; at = at->next)
        if (!poller_is_drained(&LIST_OWNER(at, struct collected_server, link)->poller)) return false;
    return poller_is_drained(&c->sentinel);
}

void collector_destroy(struct collector **collector) {
    struct collector *c = *collector;
    free_retired(c);
    poller_deinit(&c->sentinel);
    record_deinit(&c->record);
    buf_deinit(&c->record_text);
    buf_deinit(&c->record_error);
    resp_pool_deinit(&c->pool);
    mem_free(c);
    *collector = NULL;
}
