/* A discrete-event simulation of one group and its sentinels (see deployment.h). Every message and timer
 * is an event in a heap ordered by virtual time. An event is dropped if its receiver is down or its link
 * is cut, and is delayed while the receiver is paused. Nodes are numbered with the sentinels first, then
 * the servers. */
#include "tests/sim/sentinel/deployment.h"
#include "common/base/mem.h"
#include "common/failover/lease.h"
#include "sentinel/record/changes.h"
#include <stdio.h>
#include <stdlib.h>

#define GROUP "group"

/* --- events --- */

typedef void run_fn(struct deployment *d, struct event *e);

struct event {
    int64_t at_us;
    uint64_t order;
    run_fn *run;
    unsigned from, to;
    uint64_t n[6];
    char id[RECORD_ID_LEN + 1];
    struct buf bytes;
};

static bool is_before(const struct event *a, const struct event *b) {
    return a->at_us != b->at_us ? a->at_us < b->at_us : a->order < b->order;
}

static void push(struct deployment *d, struct event *e) {
    if (d->event_count == d->event_cap) {
        d->event_cap = d->event_cap ? 2 * d->event_cap : 256;
        d->events = mem_realloc(d->events, d->event_cap * sizeof(struct event *));
    }
    unsigned at = d->event_count++;
    e->order = ++d->order;
    for (; at > 0 && is_before(e, d->events[(at - 1) / 2]); at = (at - 1) / 2)
        d->events[at] = d->events[(at - 1) / 2];
    d->events[at] = e;
}

static struct event *pop(struct deployment *d) {
    struct event *first = d->events[0], *last = d->events[--d->event_count];
    unsigned at = 0;
    for (;;) {
        unsigned child = 2 * at + 1;
        if (child >= d->event_count) break;
        child += child + 1 < d->event_count && is_before(d->events[child + 1], d->events[child]);
        if (!is_before(d->events[child], last)) break;
        d->events[at] = d->events[child];
        at = child;
    }
    if (d->event_count) d->events[at] = last;
    return first;
}

static struct event *post(struct deployment *d, int64_t delay_us, unsigned from, unsigned to, run_fn *run) {
    struct event *e = mem_zalloc(sizeof(*e));
    e->at_us = d->now_us + delay_us;
    e->from = from;
    e->to = to;
    e->run = run;
    push(d, e);
    return e;
}

static const char *site_of(const struct deployment *d, unsigned node) {
    static const char *const names[SENTINELS_MAX] = {"s0", "s1", "s2", "s3", "s4"};
    return names[node < d->sentinel_count ? node : node - d->sentinel_count];
}

static struct event *send(struct deployment *d, unsigned from, unsigned to, run_fn *run) {
    int64_t delay_us = 100 + (int64_t)rng_below(&d->rng, rng_below(&d->rng, 50) ? 500 : 20000);
    if (site_of(d, from) != site_of(d, to)) delay_us += d->round_trip_us / 2;
    return post(d, delay_us, from, to, run);
}

static struct server *server_at(struct deployment *d, unsigned node) {
    return &d->servers[node - d->sentinel_count];
}

static bool is_up(struct deployment *d, unsigned node) {
    return node < d->sentinel_count ? d->sentinels[node].up : server_at(d, node)->up;
}

static int64_t paused_us(struct deployment *d, unsigned node) {
    return node < d->sentinel_count ? d->sentinels[node].paused_us : server_at(d, node)->paused_us;
}

static void report_violation(struct deployment *d, const char *fmt, ...)
    __attribute__((format(printf, 2, 3)));
static void report_violation(struct deployment *d, const char *fmt, ...) {
    va_list args;
    if (d->violation[0]) return;
    va_start(args, fmt);
    vsnprintf(d->violation, sizeof(d->violation), fmt, args);
    va_end(args);
}

static void trace(const struct deployment *d, unsigned node, const char *fmt, ...)
    __attribute__((format(printf, 3, 4)));
static void trace(const struct deployment *d, unsigned node, const char *fmt, ...) {
    va_list args;
    if (getenv("TORC_TEST_LOG") == NULL) return;
    fprintf(stderr, "%9.3f ms  %s %u: ", (double)d->now_us / 1000,
            node < d->sentinel_count ? "sentinel" : "server",
            node < d->sentinel_count ? node : node - d->sentinel_count);
    va_start(args, fmt);
    vfprintf(stderr, fmt, args);
    va_end(args);
    fputc('\n', stderr);
}

/* --- servers: identity and role --- */

static void member_id(unsigned server, char id[RECORD_ID_LEN + 1]) {
    memset(id, 'a' + (int)server, RECORD_ID_LEN);
    id[RECORD_ID_LEN] = '\0';
}

static void run_id(uint64_t start, char run[RECORD_ID_LEN + 1]) {
    snprintf(run, RECORD_ID_LEN + 1, "1%039u", (unsigned)start); /* all zeros would mark a rebuilt group */
}

static const struct record_group *group_of(const struct server *s) {
    return record_group(&s->record, SLICE(GROUP));
}

/* Servers are identified by port, because a member's id can change. */
static unsigned server_of(const struct record_member *m) {
    return m->port - 7000u;
}

static unsigned primary_of(const struct record_group *g) {
    return server_of(record_primary(g));
}

/* The member id that a sentinel has for a server, or "" if it has none. */
static const char *id_at(const struct deployment *d, unsigned sentinel, unsigned node) {
    const struct record_group *g =
        record_group(controller_record(d->sentinels[sentinel].controller), SLICE(GROUP));
    const struct record_member *m =
        g ? record_member_at(g, "10.0.0.1", (uint16_t)(7000 + node - d->sentinel_count)) : NULL;
    return m ? m->id : "";
}

static void lead(struct deployment *d, struct server *s, unsigned self, uint64_t epoch) {
    s->state = MEMBER_LEADING;
    s->epoch = epoch;
    s->beat_us = 0; /* request a lease at once */
    s->linked = s->in_full_sync = s->uncertain = false;
    memset(s->had, 0, sizeof(s->had));
    memset(s->acked_us, 0, sizeof(s->acked_us));
    s->stopped = s->fence_epoch > epoch; /* fenced before it learned of its promotion */
    if (s->stopped) return;
    must(s->len < ENTRIES_MAX);
    s->log[s->len++] = (struct entry){(uint32_t)epoch, 0};
    trace(d, d->sentinel_count + self, "leads epoch %llu from %u on", (unsigned long long)epoch, s->len);
}

static void follow(struct deployment *d, struct server *s, unsigned self, uint64_t epoch) {
    if (s->fence_epoch > epoch) return;
    s->fence_epoch = epoch; /* following an epoch fences all lower ones */
    s->state = s->uncertain || s->in_full_sync ? MEMBER_JOINING : MEMBER_FOLLOWING;
    s->epoch = epoch;
    s->linked = true;
    s->waiting_count = 0;
    trace(d, d->sentinel_count + self, "follows in epoch %llu with %u", (unsigned long long)epoch, s->len);
}

/* Takes the role that the record assigns. */
static void apply_record(struct deployment *d, unsigned self, bool managed) {
    struct server *s = &d->servers[self];
    const struct record_group *g = group_of(s);
    char run[RECORD_ID_LEN + 1];
    run_id(s->start, run);
    if (primary_of(g) != self) {
        if (s->epoch != g->epoch || !s->linked) follow(d, s, self, g->epoch);
    } else if (s->state != MEMBER_LEADING || s->epoch != g->epoch) {
        if (record_may_lead(g, run, managed)) {
            lead(d, s, self, g->epoch);
        } else {
            s->state = MEMBER_FENCED;
            s->epoch = g->epoch;
            s->linked = false;
        }
    }
}

/* --- servers: answering clients --- */

static bool has_lease(const struct deployment *d, const struct server *s) {
    const struct record_group *g = group_of(s);
    unsigned sentinels = 0, replicas = 0;
    for (unsigned i = 0; i < d->sentinel_count; i++)
        sentinels += s->renewed_us[i] && d->now_us - s->renewed_us[i] < LEASE_US;
    for (unsigned i = 0; i < d->server_count; i++)
        replicas += s->acked_us[i] && d->now_us - s->acked_us[i] < LEASE_US;
    return sentinels > s->record.sentinel_count / 2 ||
           (g->member_count > 1 && replicas == g->member_count - 1);
}

static bool is_safe(const struct deployment *d, const struct server *s, uint32_t at) {
    const struct record_group *g = group_of(s);
    unsigned have = 0;
    for (unsigned i = 0; i < g->member_count; i++)
        have += record_ack_counts(g, &g->members[i]) && s->had[server_of(&g->members[i])] >= at;
    return have >= record_acks(g) && have >= d->promised;
}

/* The safety check: epochs never reply out of order, and each new epoch has all writes acknowledged before
 * it. */
static void check_epoch(struct deployment *d, const struct server *s) {
    if (s->epoch < d->answered_epoch)
        report_violation(d, "epoch %llu answers after epoch %llu", (unsigned long long)s->epoch,
                         (unsigned long long)d->answered_epoch);
    if (s->epoch <= d->answered_epoch) return;
    d->answered_epoch = s->epoch;
    if (d->acks == 0 && d->promised == 0 && !d->expects_no_loss) return;
    bool *has = mem_zalloc(ENTRIES_MAX);
    for (uint32_t i = 0; i < s->len; i++)
        has[s->log[i].value] = true;
    bool admitted = record_setting(group_of(s), RECORD_POSSIBLE_LOSS) != NULL;
    for (uint32_t i = 1; i < d->next_value; i++)
        if (d->answered[i] && !has[i] && !(admitted && d->destroyed[i]))
            report_violation(d, "write %u was acknowledged, and epoch %llu does not have it", i,
                             (unsigned long long)s->epoch);
    mem_free(has);
}

static void answer_clients(struct deployment *d, struct server *s) {
    if (s->state != MEMBER_LEADING || s->stopped || s->hung || !has_lease(d, s)) return;
    unsigned kept = 0;
    for (unsigned i = 0; i < s->waiting_count; i++) {
        if (!is_safe(d, s, s->waiting[i].at)) {
            s->waiting[kept++] = s->waiting[i];
            continue;
        }
        check_epoch(d, s);
        d->answered[s->waiting[i].value] = true;
        d->answers++;
        if (d->now_us - d->answered_us > d->longest_gap_us) d->longest_gap_us = d->now_us - d->answered_us;
        d->answered_us = d->now_us;
    }
    s->waiting_count = kept;
}

static void take_write(struct deployment *d, struct event *e) {
    struct server *s = server_at(d, e->to);
    if (s->state != MEMBER_LEADING || s->stopped || s->waiting_count == 64 || s->len == ENTRIES_MAX) return;
    s->log[s->len++] = (struct entry){(uint32_t)s->epoch, (uint32_t)e->n[0]};
    s->waiting[s->waiting_count].value = (uint32_t)e->n[0];
    s->waiting[s->waiting_count++].at = s->len;
    answer_clients(d, s);
}

static void client_turn(struct deployment *d, struct event *e) {
    post(d, 3000, 0, 0, client_turn);
    if (d->quiet || d->next_value == ENTRIES_MAX) return;
    for (unsigned i = 0; i < d->server_count; i++) /* write to every server that believes it is primary */
        if (d->servers[i].up && d->servers[i].state == MEMBER_LEADING)
            send(d, d->sentinel_count + i, d->sentinel_count + i, take_write)->n[0] = d->next_value++;
}

/* --- servers: replication. A replica pulls what follows its last entry, which acknowledges it --- */

static void take_pull(struct deployment *d, struct event *e);

static void pull(struct deployment *d, unsigned self) {
    struct server *s = &d->servers[self];
    unsigned primary = primary_of(group_of(s));
    if (!s->linked || primary == self) return;
    struct event *e = send(d, d->sentinel_count + self, d->sentinel_count + primary, take_pull);
    bool renews = s->fence_epoch <= s->epoch;
    e->n[0] = s->epoch;
    e->n[1] = s->in_full_sync ? 0 : s->len;
    if (e->n[1]) memcpy(&e->n[2], &s->log[s->len - 1], sizeof(struct entry));
    e->n[3] = renews ? (uint64_t)s->lease_request_us : 0;
}

static void take_entries(struct deployment *d, struct event *e) {
    struct server *s = server_at(d, e->to);
    uint32_t from = (uint32_t)e->n[1], count = (uint32_t)(e->bytes.len / sizeof(struct entry));
    if (!s->linked || s->epoch != e->n[0]) return;
    s->lease_request_us = (int64_t)e->n[3];
    if (s->fence_epoch <= s->epoch) s->renewed_primary_us = d->now_us;
    if (e->n[2]) { /* the histories diverge, so start a full sync */
        s->in_full_sync = true;
        s->state = MEMBER_JOINING;
    } else if (from == (s->in_full_sync ? 0 : s->len)) {
        s->in_full_sync = false;
        if (count) memcpy(s->log + from, e->bytes.ptr, e->bytes.len);
        s->len = from + count;
        if (s->uncertain && s->needs == 0) s->needs = (uint32_t)e->n[4];
        if (s->uncertain && s->len >= s->needs) s->uncertain = false;
        if (!s->uncertain) s->state = MEMBER_FOLLOWING;
    }
    if (count || e->n[2]) pull(d, e->to - d->sentinel_count);
}

static void take_pull(struct deployment *d, struct event *e) {
    struct server *s = server_at(d, e->to);
    unsigned replica = e->from - d->sentinel_count;
    uint32_t from = (uint32_t)e->n[1];
    if (s->state != MEMBER_LEADING || s->epoch != e->n[0]) return;
    struct event *reply = send(d, e->to, e->from, take_entries);
    bool shared =
        from == 0 || (from <= s->len && memcmp(&s->log[from - 1], &e->n[2], sizeof(struct entry)) == 0);
    reply->n[0] = s->epoch;
    reply->n[1] = from;
    reply->n[2] = !shared;
    reply->n[3] = (uint64_t)d->now_us;
    reply->n[4] = s->len;
    if (!shared) return;
    buf_append(&reply->bytes, s->log + from, (s->len - from) * sizeof(struct entry));
    s->had[replica] = from;
    s->acked_us[replica] = (int64_t)e->n[3];
    answer_clients(d, s);
}

/* --- servers: GUARD --- */

static void take_refused(struct deployment *d, struct event *e) {
    controller_member_fenced(d->sentinels[e->to].controller, id_at(d, e->to, e->from), e->n[0],
                             (int64_t)e->n[1], d->now_us);
}

static void take_detached(struct deployment *d, struct event *e) {
    struct member_position data = {.epoch = e->n[0], .offset = e->n[1]};
    run_id(e->n[3], data.run);
    data.completeness = e->n[2] == 0 ? DATA_NONE : e->n[2] == 1 ? DATA_COMPLETE : DATA_UNCERTAIN;
    controller_member_detached(d->sentinels[e->to].controller, id_at(d, e->to, e->from), &data, d->now_us);
}

/* Advances the version that the server reports, once all of its acknowledged writes satisfy the record. */
static void satisfy(const struct deployment *d, struct server *s) {
    if (s->satisfied == s->record.version) return;
    if (s->state != MEMBER_LEADING || is_safe(d, s, s->satisfy_len)) s->satisfied = s->record.version;
}

static void guard_adopt(struct deployment *d, struct event *e) {
    unsigned self = e->to - d->sentinel_count;
    struct server *s = &d->servers[self];
    struct buf error = {0};
    bool was_managed = s->record.version > 0;
    if (record_version(buf_slice(&e->bytes)) <= s->record.version) return;
    must(record_parse(&s->record, buf_slice(&e->bytes), &error));
    if (!was_managed) s->uncertain = true; /* its data predates the record */
    apply_record(d, self, was_managed);
    s->satisfy_len = s->len; /* covers every write acknowledged so far */
    satisfy(d, s);
}

static void guard_refuse(struct deployment *d, struct event *e) {
    struct server *s = server_at(d, e->to);
    if (e->n[0] > s->fence_epoch) s->fence_epoch = e->n[0];
    if (s->state == MEMBER_LEADING && s->epoch < s->fence_epoch) s->stopped = true;
    struct event *reply = send(d, e->to, e->from, take_refused);
    reply->n[0] = s->fence_epoch;
    reply->n[1] = (uint64_t)(d->now_us - s->renewed_primary_us);
}

static void guard_detach(struct deployment *d, struct event *e) {
    struct server *s = server_at(d, e->to);
    if (s->fence_epoch < e->n[0] || s->epoch >= e->n[0]) return;
    if (s->state != MEMBER_LEADING) s->linked = false;
    struct event *reply = send(d, e->to, e->from, take_detached);
    reply->n[0] = s->len ? s->log[s->len - 1].epoch : 0;
    reply->n[1] = s->len;
    reply->n[2] = s->in_full_sync ? 0 : s->uncertain || s->record.version == 0 ? 2 : 1;
    reply->n[3] = s->start;
    trace(d, e->to, "detached for epoch %llu: %llu %llu %llu", (unsigned long long)e->n[0],
          (unsigned long long)reply->n[0], (unsigned long long)reply->n[1], (unsigned long long)reply->n[2]);
}

/* --- heartbeats --- */

enum { SEEN, RENEWED };

static void take_answer(struct deployment *d, struct event *e) {
    unsigned self = e->to - d->sentinel_count;
    struct server *s = &d->servers[self];
    if (e->n[0] == RENEWED && e->n[1] == s->record.configuration) s->renewed_us[e->from] = (int64_t)e->n[2];
    s->confirmed |= 1u << e->from;
    if (s->state == MEMBER_FENCED && s->record.version && primary_of(group_of(s)) != self &&
        (unsigned)__builtin_popcount(s->confirmed) > s->record.sentinel_count / 2)
        follow(d, s, self, group_of(s)->epoch);
    answer_clients(d, s);
}

static void take_beat(struct deployment *d, struct event *e) {
    struct observed_state observed = {.state = (enum member_state)e->n[0],
                                      .guarded = true,
                                      .is_replica = e->n[0] != MEMBER_LEADING,
                                      .epoch = e->n[1],
                                      .version = e->n[2],
                                      .offset = e->n[3],
                                      .promised = d->promised,
                                      .priority = 100};
    run_id(e->n[5], observed.run);
    struct controller_answer a = controller_member_observed(d->sentinels[e->to].controller,
                                                            id_at(d, e->to, e->from), &observed, d->now_us);
    struct event *reply = send(d, e->to, e->from, take_answer);
    reply->n[0] = a.kind == ANSWER_RENEWED ? RENEWED : SEEN;
    reply->n[1] = a.number;
    reply->n[2] = e->n[4] + (uint64_t)a.extension_us;
    if (d->round_trip_us)
        controller_member_location(d->sentinels[e->to].controller, id_at(d, e->to, e->from), SLICE(""),
                                   slice_of(site_of(d, e->from)));
}

static void server_turn(struct deployment *d, struct event *e) {
    unsigned self = e->to - d->sentinel_count;
    struct server *s = &d->servers[self];
    if (e->n[0] != s->start) return;
    post(d, 10000, e->to, e->to, server_turn)->n[0] = s->start;
    answer_clients(d, s);
    if (s->record.version) satisfy(d, s);
    if (s->record.version) pull(d, self);
    if (d->now_us < s->beat_us + 100000) return;
    s->beat_us = d->now_us;
    for (unsigned i = 0; i < d->sentinel_count; i++) {
        struct event *beat = send(d, e->to, i, take_beat);
        beat->n[0] = s->state;
        beat->n[1] = s->epoch;
        beat->n[2] = s->satisfied;
        beat->n[3] = s->len;
        beat->n[4] = (uint64_t)d->now_us;
        beat->n[5] = s->start;
    }
}

/* --- sentinels --- */

static void take_stored(struct deployment *d, struct event *e) {
    struct sentinel *s = &d->sentinels[e->to];
    if (e->n[0] != s->start) return;
    buf_clear(&s->disk);
    buf_append_slice(&s->disk, buf_slice(&e->bytes));
    controller_stored(s->controller, true, d->now_us);
}

static void on_store(void *owner, struct slice state) {
    struct sentinel *s = owner;
    struct deployment *d = s->deployment;
    struct event *e =
        post(d, s->sync_us + 300 + (int64_t)rng_below(&d->rng, 2000), s->node, s->node, take_stored);
    e->n[0] = s->start;
    buf_append_slice(&e->bytes, state);
}

static void take_message(struct deployment *d, struct event *e) {
    controller_receive(d->sentinels[e->to].controller, e->id, buf_slice(&e->bytes), d->now_us);
}

static void on_tell(void *owner, const char *id, const char *host, uint16_t port, struct slice message) {
    struct sentinel *s = owner;
    struct deployment *d = s->deployment;
    for (unsigned i = 0; i < d->sentinel_count; i++) {
        const struct sentinel *to = &d->sentinels[i];
        if (!to->up || (id[0] ? strcmp(id, controller_id(to->controller)) != 0 : port != 26000 + i)) continue;
        struct event *e = send(d, s->node, i, take_message);
        memcpy(e->id, controller_id(s->controller), sizeof(e->id));
        buf_append_slice(&e->bytes, message);
    }
}

static void on_record(void *owner, const struct record *before, const struct record *now) {}

static struct event *to_member(void *owner, const struct record_member *m, run_fn *run) {
    struct sentinel *s = owner;
    return send(s->deployment, s->node, s->deployment->sentinel_count + server_of(m), run);
}

static void on_adopt(void *owner, const struct record_group *g, const struct record_member *m,
                     struct slice text) {
    buf_append_slice(&to_member(owner, m, guard_adopt)->bytes, text);
}

static void on_refuse(void *owner, const struct record_group *g, const struct record_member *m,
                      uint64_t epoch) {
    to_member(owner, m, guard_refuse)->n[0] = epoch;
}

static void on_detach(void *owner, const struct record_group *g, const struct record_member *m,
                      uint64_t epoch) {
    to_member(owner, m, guard_detach)->n[0] = epoch;
}

static void on_follow(void *owner, const struct record_group *g, const struct record_member *m,
                      const char *host, uint16_t port) {}

static void on_event(void *owner, const char *name, const struct record_group *g,
                     const struct record_member *m, const char *more) {
    const struct sentinel *s = owner;
    trace(s->deployment, s->node, "%s %u %s", name, m ? m->port : 0, more);
}

static const struct controller_ops ops = {.store = on_store,
                                          .send = on_tell,
                                          .record = on_record,
                                          .adopt = on_adopt,
                                          .fence = on_refuse,
                                          .detach = on_detach,
                                          .replicaof = on_follow,
                                          .event = on_event};

static void sentinel_turn(struct deployment *d, struct event *e) {
    struct sentinel *s = &d->sentinels[e->to];
    if (e->n[0] != s->start) return;
    post(d, 5000, e->to, e->to, sentinel_turn)->n[0] = s->start;
    if (s->joins && d->now_us >= s->join_us) { /* ask a random other sentinel */
        unsigned other = (unsigned)rng_below(&d->rng, d->sentinel_count);
        s->join_us = d->now_us + 500000;
        s->joins = controller_membership_problem(s->controller)[0] != '\0';
        if (s->joins && other != e->to)
            controller_join(s->controller, "10.0.1.0", (uint16_t)(26000 + other), d->now_us);
    }
    controller_tick(s->controller, d->now_us);
    if (d->round_trip_us == 0) return;
    controller_set_location(s->controller, SLICE(""), slice_of(site_of(d, e->to)));
    controller_probe_tick(s->controller, 0, d->now_us);
    controller_zones_tick(s->controller, d->now_us);
    controller_sites_tick(s->controller, d->now_us);
}

/* --- the deployment --- */

void deployment_run(struct deployment *d, int64_t us) {
    int64_t until_us = d->now_us + us;
    while (d->event_count && d->events[0]->at_us <= until_us) {
        struct event *e = pop(d);
        d->now_us = e->at_us;
        bool own = e->run == client_turn;
        if (!own && (!is_up(d, e->to) || (e->from != e->to && d->cut[e->from][e->to]))) {
            /* the event is dropped */
        } else if (!own && e->to >= d->sentinel_count && server_at(d, e->to)->hung && e->run != server_turn) {
            /* the server never reads it */
        } else if (!own && paused_us(d, e->to) > d->now_us) {
            e->at_us = paused_us(d, e->to);
            push(d, e);
            continue;
        } else {
            e->run(d, e);
        }
        buf_deinit(&e->bytes);
        mem_free(e);
    }
    d->now_us = until_us;
}

static void start_sentinel(struct deployment *d, unsigned i) {
    struct sentinel *s = &d->sentinels[i];
    struct buf error = {0};
    char host[16];
    snprintf(host, sizeof(host), "10.0.1.%u", i);
    *s = (struct sentinel){.deployment = d,
                           .node = i,
                           .up = true,
                           .disk = s->disk,
                           .start = s->start + 1,
                           .joins = s->disk.len == 0};
    s->controller = controller_create(&ops, s, buf_slice(&s->disk), host, (uint16_t)(26000 + i),
                                      rng_next(&d->rng), d->now_us, &error);
    must(s->controller != NULL);
    post(d, 0, i, i, sentinel_turn)->n[0] = s->start;
}

static void take_reset(struct deployment *d, struct event *e) {
    controller_member_lost(d->sentinels[e->to].controller, id_at(d, e->to, e->from), d->now_us);
}

void deployment_kill(struct deployment *d, unsigned node) {
    if (!is_up(d, node)) return;
    trace(d, node, "is killed");
    if (node < d->sentinel_count) {
        d->sentinels[node].up = false;
        controller_destroy(&d->sentinels[node].controller);
        return;
    }
    struct server *s = server_at(d, node);
    s->up = false;
    s->waiting_count = 0;
    for (unsigned i = 0; i < d->sentinel_count; i++)
        send(d, node, i, take_reset);
}

/* Notes the acknowledged writes that no server has any more. */
static void note_destroyed(struct deployment *d) {
    bool *exists = mem_zalloc(ENTRIES_MAX);
    for (unsigned i = 0; i < d->server_count; i++)
        for (uint32_t at = 0; at < d->servers[i].len; at++)
            exists[d->servers[i].log[at].value] = true;
    for (uint32_t i = 1; i < d->next_value; i++)
        d->destroyed[i] |= d->answered[i] && !exists[i];
    mem_free(exists);
}

void deployment_start(struct deployment *d, unsigned node) {
    if (is_up(d, node)) return;
    trace(d, node, "starts");
    if (node < d->sentinel_count) {
        /* Only the last sentinel is ever wiped. */
        bool lost = d->wipes && node + 1 == d->sentinel_count && rng_below(&d->rng, 4) == 0;
        if (lost) deployment_wipe(d, node);
        start_sentinel(d, node);
        return;
    }
    struct server *s = server_at(d, node), old = *s;
    *s = (struct server){.up = true,
                         .start = old.start + 1,
                         .record = old.record,
                         .fence_epoch = old.fence_epoch,
                         .log = old.log,
                         .len = old.len};
    if (d->wipes && rng_below(&d->rng, 10) == 0) {
        trace(d, node, "has lost its disk");
        record_deinit(&s->record);
        s->fence_epoch = s->len = 0;
        old.in_full_sync = false;
    }
    s->satisfied = s->record.version;
    s->state = s->record.version ? MEMBER_FENCED : MEMBER_FREE;
    s->epoch = s->record.version ? group_of(s)->epoch : 0;
    s->in_full_sync = old.in_full_sync;
    post(d, (int64_t)rng_below(&d->rng, 100000), node, node, server_turn)->n[0] = s->start;
    s->renewed_primary_us = d->now_us;
    s->uncertain = !d->synced || old.uncertain;
    if (!d->synced) s->len -= (uint32_t)rng_below(&d->rng, s->len < 300 ? s->len + 1 : 300);
    note_destroyed(d);
}

void deployment_wipe(struct deployment *d, unsigned sentinel) {
    must(!d->sentinels[sentinel].up);
    trace(d, sentinel, "has lost its disk");
    buf_clear(&d->sentinels[sentinel].disk);
}

void deployment_pause(struct deployment *d, unsigned node, int64_t us) {
    trace(d, node, "is paused for %lld ms", (long long)us / 1000);
    if (node < d->sentinel_count)
        d->sentinels[node].paused_us = d->now_us + us;
    else
        server_at(d, node)->paused_us = d->now_us + us;
}

void deployment_cut(struct deployment *d, unsigned node, bool cut) {
    trace(d, node, cut ? "is cut off" : "is back");
    for (unsigned i = 0; i < d->sentinel_count + d->server_count; i++)
        d->cut[node][i] = d->cut[i][node] = cut;
}

int deployment_primary(const struct deployment *d) {
    int newest = -1;
    for (unsigned i = 0; i < d->server_count; i++)
        if (d->servers[i].up && d->servers[i].state == MEMBER_LEADING &&
            (newest < 0 || d->servers[i].epoch > d->servers[newest].epoch))
            newest = (int)i;
    return newest;
}

static bool add_group(void *arg, struct record *r, struct buf *why) {
    const struct deployment *d = arg;
    char id[RECORD_ID_LEN + 1];
    for (unsigned i = 0; i < d->server_count; i++) {
        member_id(i, id);
        bool ok = i == 0 ? record_add_group(r, GROUP, id, "10.0.0.1", 7000, why)
                         : record_add_member(r, GROUP, id, "10.0.0.1", (uint16_t)(7000 + i), why);
        must(ok);
    }
    /* Much shorter than a lease, so that only the safety rules keep two primaries from overlapping. */
    must(record_set(r, GROUP, "down-after-milliseconds", "200", why));
    if (d->quorum) must(record_set(r, GROUP, "quorum", "1", why));
    return d->acks == 0 || record_set_acks(r, GROUP, d->acks, why);
}

static void group_added(void *arg, const char *why_not) {
    must(why_not == NULL);
}

struct deployment *deployment_begin(uint64_t seed, unsigned sentinels, unsigned servers, unsigned acks) {
    struct deployment *d = mem_zalloc(sizeof(*d));
    struct buf text = {0};
    rng_seed(&d->rng, seed);
    d->now_us = 1000000;
    d->next_value = 1;
    d->sentinel_count = sentinels;
    d->server_count = servers;
    d->acks = acks;
    d->synced = rng_below(&d->rng, 2);
    d->quorum = rng_below(&d->rng, 2);
    for (unsigned i = 0; i < sentinels; i++)
        start_sentinel(d, i);
    for (unsigned i = 0; i < servers; i++) {
        d->servers[i] = (struct server){.up = true, .state = MEMBER_FREE, .renewed_primary_us = d->now_us};
        d->servers[i].log = mem_zalloc(ENTRIES_MAX * sizeof(struct entry));
        post(d, (int64_t)rng_below(&d->rng, 100000), sentinels + i, sentinels + i, server_turn);
    }
    struct controller *first = d->sentinels[0].controller;
    controller_bootstrap_record(first, &text);
    must(controller_bootstrap(first, buf_slice(&text), d->now_us, &text));
    for (unsigned i = 1; i < sentinels; i++)
        controller_join(d->sentinels[i].controller, "10.0.1.0", 26000, d->now_us);
    deployment_run(d, 6000000);
    controller_change(first, add_group, group_added, d, 5000000, d->now_us);
    post(d, 0, 0, 0, client_turn);
    deployment_run(d, 3000000);
    for (unsigned i = 0; i < sentinels; i++)
        if (controller_membership_problem(d->sentinels[i].controller)[0] ||
            controller_record(first)->sentinel_count != sentinels)
            report_violation(d, "sentinel %u did not join", i);
    if (d->answers == 0) report_violation(d, "no write was acknowledged at the start");
    d->longest_gap_us = 0;
    buf_deinit(&text);
    return d;
}

void deployment_end(struct deployment **gone) {
    struct deployment *d = *gone;
    *gone = NULL;
    for (unsigned i = 0; i < d->sentinel_count; i++) {
        if (d->sentinels[i].controller) controller_destroy(&d->sentinels[i].controller);
        buf_deinit(&d->sentinels[i].disk);
    }
    for (unsigned i = 0; i < d->server_count; i++) {
        record_deinit(&d->servers[i].record);
        mem_free(d->servers[i].log);
    }
    while (d->event_count) {
        struct event *e = pop(d);
        buf_deinit(&e->bytes);
        mem_free(e);
    }
    mem_free(d->events);
    mem_free(d);
}

/* --- faults --- */

static bool change_acks(void *arg, struct record *r, struct buf *why) {
    return record_set_acks(r, GROUP, *(const unsigned *)arg, why);
}

static void acks_changed(void *arg, const char *why_not) {
    mem_free(arg);
}

void deployment_set_acks(struct deployment *d, unsigned sentinel, unsigned acks) {
    unsigned *number = mem_alloc(sizeof(*number));
    *number = acks;
    controller_change(d->sentinels[sentinel].controller, change_acks, acks_changed, number, 1000000,
                      d->now_us);
}

/* Changes acks at random, as an operator might. */
static void change(struct deployment *d, unsigned sentinel) {
    if (d->acks && d->server_count > 3 && d->sentinels[sentinel].up)
        deployment_set_acks(d, sentinel, 1 + (unsigned)rng_below(&d->rng, 2));
}

/* Partitions the nodes in two by the bits of `side`, replacing all earlier cuts. */
static void split(struct deployment *d, uint64_t side) {
    trace(d, 0, "the network splits: %llx", (unsigned long long)side);
    for (unsigned i = 0; i < d->sentinel_count + d->server_count; i++)
        for (unsigned j = 0; j < d->sentinel_count + d->server_count; j++)
            d->cut[i][j] = (side >> i & 1) != (side >> j & 1);
}

static void inject_fault(struct deployment *d) {
    unsigned nodes = d->sentinel_count + d->server_count, node = (unsigned)rng_below(&d->rng, nodes);
    unsigned other = (unsigned)rng_below(&d->rng, nodes);
    change(d, (unsigned)rng_below(&d->rng, d->sentinel_count));
    d->quiet = rng_below(&d->rng, 4) == 0;
    switch (rng_below(&d->rng, 7)) {
    case 0:
    case 1: is_up(d, node) ? deployment_kill(d, node) : deployment_start(d, node); break;
    case 2: deployment_pause(d, node, (int64_t)rng_below(&d->rng, 2000000)); break;
    case 3: deployment_cut(d, node, !d->cut[node][(node + 1) % nodes]); break;
    case 4: split(d, rng_below(&d->rng, 2) ? rng_next(&d->rng) : 0); break;
    case 5: d->cut[node][other] = !d->cut[node][other]; break;
    default: /* partial recovery */ deployment_start(d, node); deployment_cut(d, other, false);
    }
}

void deployment_inject_faults(struct deployment *d, unsigned faults) {
    for (; faults && d->violation[0] == 0; faults--) {
        inject_fault(d);
        deployment_run(d, (int64_t)rng_below(&d->rng, rng_below(&d->rng, 3) ? 300000 : 3000000));
    }
    if (d->violation[0]) return;
    trace(d, 0, "faults end");
    d->quiet = false;
    for (unsigned i = 0; i < d->sentinel_count + d->server_count; i++) {
        deployment_start(d, i);
        deployment_cut(d, i, false);
    }
    deployment_run(d, 20000000);
    bool lacks_files = false;
    for (unsigned i = 0; i < d->server_count; i++)
        lacks_files |= d->servers[i].record.version == 0 || d->servers[i].in_full_sync;
    if (d->now_us - d->answered_us > 1000000 && d->acks && lacks_files) {
        /* The missing files may hold the best copy, so only an operator can force a promotion. */
        struct buf why = {0};
        d->acks = 0;
        controller_failover(d->sentinels[0].controller, GROUP, FAILOVER_FORCED, NULL, d->now_us, &why);
        buf_deinit(&why);
        deployment_run(d, 5000000);
    }
    if (d->now_us - d->answered_us > 1000000)
        report_violation(d, "no write is acknowledged although all nodes are back");
}
