/* A server that shuts down hands its role over too, but gives up after a few seconds and tells only its log.
 * So `down` asks for the handovers itself. What it does for a shard depends on the replicas of other
 * machines:
 *
 *      there are none                                  nothing
 *      their machines or most sentinels have stopped   warn: the machines are being stopped one after another
 *      one is ready, and has the recent writes         hand over
 *      all need an operator                            fail
 *      otherwise                                       wait while there is progress, and then fail */
#include "ctl/commands/down_handover.h"
#include "common/base/mem.h"
#include "common/health/operations.h"
#include "ctl/core/takeover_wait.h"
#include <stdio.h>

#define STALL_MS     30000
#define LAG_MS       1000 /* a handover pauses the clients until the successor has caught up */
#define LINK_MS      1000
#define ATTEMPTS_MAX 5

struct handover {
    const struct running_process *primary;
    char group[RECORD_NAME_MAX + 1];
    enum { HANDOVER_DUE, HANDOVER_MADE, HANDOVER_SKIPPED } state;
    int64_t offset; /* of the primary, at most LAG_MS ago */
    int64_t least_lag_bytes;
    struct takeover_seen seen;
    unsigned attempts;
};

struct handovers {
    struct ctl *c;
    struct running *running;
    struct ctl_link *link; /* to a sentinel */
    struct view view;
    struct handover *all; /* owned */
    unsigned count;
    bool is_forced;
};

/* What a shard's replicas on other machines offer. */
struct prospect {
    enum { NONE_RUNS, NEEDS_OPERATOR, NOT_YET, CAN_TAKE_OVER } best;
    bool has_stopped_replica;
    bool may_be_stopping; /* the machine of a stopped replica */
    int64_t lag_bytes;
    char why[ADDRESS_MAX + 300]; /* the role has not moved yet */
    const char *fix;
};

static const struct running_process *find_local(const struct running *r, const struct record_member *m) {
    RUNNING_FOR(p, r) {
        if (strcmp(p->at.text, ADDRESS_OF(m).text) == 0) return p;
    }
    return NULL;
}

static bool is_elsewhere(const struct running *r, const struct record_member *m) {
    return !m->standby && strcmp(m->host, r->own_host) != 0;
}

static bool is_listed(const struct handovers *s, const char *group) {
    for (unsigned i = 0; i < s->count; i++)
        if (strcmp(s->all[i].group, group) == 0) return true;
    return false;
}

/* A role may come here during the wait. Each shard is handed over only once, or machines that stop together
 * would pass it back and forth. A primary that does not answer is the sentinels' to replace. */
static void list_primaries(struct handovers *s) {
    const struct record *r = &s->view.record;
    for (const struct record_group *g = r->groups; g < r->groups + r->group_count; g++) {
        const struct running_process *p = find_local(s->running, record_primary(g));
        bool has_replica = false;
        for (unsigned i = 0; i < g->member_count; i++)
            has_replica |= is_elsewhere(s->running, &g->members[i]);
        if (!has_replica || p == NULL || !resp_client_is_up(&p->conn) || ctl_is_error(&p->reply, ERROR_BUSY))
            continue;
        if (is_listed(s, g->name)) continue;
        s->all = mem_realloc(s->all, (s->count + 1) * sizeof(*s->all));
        struct handover *h = &s->all[s->count++];
        *h = (struct handover){.primary = p, .least_lag_bytes = INT64_MAX};
        memcpy(h->group, g->name, sizeof(h->group));
    }
}

static bool has_majority(const struct view *v) {
    unsigned running = 0;
    for (unsigned i = 0; i < v->record.sentinel_count; i++)
        running += !v->sentinel_down[i];
    return running > v->record.sentinel_count / 2;
}

static bool runs_sentinel(const struct view *v, const char *host) {
    for (unsigned i = 0; i < v->record.sentinel_count; i++)
        if (!v->sentinel_down[i] && strcmp(v->record.sentinels[i].host, host) == 0) return true;
    return false;
}

static bool runs_server(const struct view *v, const char *host) {
    const struct member_view *m = v->members;
    for (const struct record_group *g = v->record.groups; g < v->record.groups + v->record.group_count; g++)
        for (unsigned i = 0; i < g->member_count; i++, m++)
            if (!m->down && strcmp(g->members[i].host, host) == 0) return true;
    return false;
}

static bool has_proxy(const struct deployment *d, const char *host) {
    for (unsigned i = 0; i < d->machine_count; i++)
        if (strcmp(d->machines[i].host, host) == 0) return d->machines[i].runs[PROCESS_PROXY];
    return false;
}

static bool proxy_answers(const struct ctl *c, const char *host) {
    struct ctl_link link;
    struct address at = address_make(host, (uint16_t)c->deployment->ports[PROCESS_PROXY]);
    ctl_server_link_init(c, &link);
    link.login = (struct resp_credentials){.password = deployment_password(c->deployment, PROCESS_PROXY)};
    bool answers = ctl_link_reach(&link, at.text, LINK_MS) || link.login_rejected;
    ctl_link_deinit(&link);
    return answers;
}

/* A replica that has stopped on a running machine is awaited: it returns, or the rest of the machine stops
 * too. `down` ends the proxy first, and the servers may then take long to save. */
static void find_crashed_replica(const struct handovers *s, const struct record_group *g,
                                 struct prospect *p) {
    for (unsigned i = 0; i < g->member_count; i++) {
        const struct record_member *m = &g->members[i];
        if (!view_members(&s->view, g)[i].down || !is_elsewhere(s->running, m)) continue;
        bool expects_proxy = has_proxy(s->c->deployment, m->host),
             has_server = runs_server(&s->view, m->host);
        bool runs_proxy = expects_proxy && proxy_answers(s->c, m->host);
        if (!runs_proxy && !has_server && !runs_sentinel(&s->view, m->host)) continue;
        p->best = NOT_YET;
        p->may_be_stopping = expects_proxy && !runs_proxy && has_server;
        p->fix = "Run 'torc-ctl up' there.";
        snprintf(p->why, sizeof(p->why), "%s has stopped, though its machine is running", ADDRESS_OF(m).text);
        if (!p->may_be_stopping) return;
    }
}

static struct prospect find_prospect(const struct handovers *s, const struct handover *h,
                                     const struct record_group *g) {
    struct prospect p = {.lag_bytes = INT64_MAX,
                         .why = "no replica that may be promoted is running",
                         .fix = "See 'torc-ctl status'."};
    for (unsigned i = 0; i < g->member_count; i++) {
        const struct member_view *m = &view_members(&s->view, g)[i];
        enum takeover_obstacle o = m->takeover.obstacle;
        bool has_stopped = m->down && !m->is_connected;
        p.has_stopped_replica |= has_stopped;
        if (has_stopped || !m->may_be_promoted || !is_elsewhere(s->running, &g->members[i])) continue;
        if (m->lag_bytes >= 0 && m->lag_bytes < p.lag_bytes) p.lag_bytes = m->lag_bytes;
        unsigned rank = o == TAKEOVER_MEMORY                            ? NEEDS_OPERATOR
                        : o == TAKEOVER_READY && m->offset >= h->offset ? CAN_TAKE_OVER
                                                                        : NOT_YET;
        if (rank <= p.best) continue;
        p.best = rank;
        p.fix = o == TAKEOVER_READY ? "See 'torc-ctl status'." : takeover_fix(o);
        snprintf(p.why, sizeof(p.why), "%s %s", ADDRESS_OF(&g->members[i]).text,
                 m->down               ? "does not answer"
                 : o == TAKEOVER_READY ? "has not caught up"
                                       : m->takeover.text);
    }
    if (p.best == NONE_RUNS) find_crashed_replica(s, g, &p);
    return p;
}

static bool skip(const struct handovers *s, struct handover *h, const char *why) {
    ctl_say(s->c, "WARNING: %s may serve no clients until this machine is back, because %s.\n", h->group,
            why);
    h->state = HANDOVER_SKIPPED;
    return true;
}

static void request(struct handovers *s, struct handover *h, struct prospect *p) {
    if (h->attempts == ATTEMPTS_MAX) return;
    if (ctl_is_ok(s->link, ctl_command(s->link, "SENTINEL", "FAILOVER", h->group, NULL)))
        h->attempts++;
    else
        snprintf(p->why, sizeof(p->why), "the sentinel answers: %s", s->link->why);
}

/* One look at one shard. Returns false after ctl_error. */
static bool advance(struct handovers *s, struct handover *h, struct ctl_wait *w) {
    const struct record_group *g = record_group(&s->view.record, slice_of(h->group));
    if (g == NULL || find_local(s->running, record_primary(g)) != h->primary) {
        if (g) ctl_say(s->c, "%s has taken over %s.\n", ADDRESS_OF(record_primary(g)).text, g->name);
        h->state = HANDOVER_MADE;
        return true;
    }
    const struct member_view *primary = view_members(&s->view, g) + (record_primary(g) - g->members);
    if (h->offset == 0 || ctl_wait_every(w, LAG_MS)) h->offset = primary->offset;
    struct prospect p = find_prospect(s, h, g);
    if (p.best == NONE_RUNS) return skip(s, h, p.why);
    if (!has_majority(&s->view)) return skip(s, h, "too few sentinels are running for a failover");
    bool serves =
        primary->takeover.obstacle == TAKEOVER_READY || takeover_is_only_in_info(primary->takeover.obstacle);
    if (!serves && w->looks == 1) return skip(s, h, "it has no working primary");
    /* The operator has accepted an operation's end, which the sentinels allow only to a primary that stops.
     */
    if (p.best == CAN_TAKE_OVER && (s->is_forced || operations_ended_by_handover(h->primary->operations))) {
        h->state = HANDOVER_SKIPPED;
        return true;
    }
    if (s->is_forced) return skip(s, h, p.why);
    if (p.best == CAN_TAKE_OVER) request(s, h, &p);
    if (p.lag_bytes < h->least_lag_bytes) {
        h->least_lag_bytes = p.lag_bytes;
        ctl_wait_progress(w);
    }
    bool has_told = takeover_wait_look(s->c, w, &s->view, h->group, &h->seen);
    /* With `acks`, a failover can need the replicas of machines that were stopped before this one. */
    if (p.best == CAN_TAKE_OVER && p.has_stopped_replica && record_election_acks(g) &&
        w->stalled_ms >= CTL_WAIT_BRIEF_MS)
        return skip(s, h, p.why);
    if (p.may_be_stopping && ctl_wait_is_last(w)) return skip(s, h, p.why);
    if (p.best == NEEDS_OPERATOR || ctl_wait_is_last(w))
        return ctl_error(s->c,
                         "nothing was stopped, because no replica can take over %s: %s. %s 'torc-ctl down "
                         "--force' stops this machine anyway%s",
                         h->group, p.why, p.fix,
                         p.best == NEEDS_OPERATOR
                             ? "; the replica then takes over, and evicts keys or refuses writes"
                             : "");
    if (!has_told && (ctl_wait_tells(w) || ctl_wait_every(w, TAKEOVER_SAY_MS)))
        ctl_say(s->c, "Waiting for a replica to take over %s: %s.\n", h->group, p.why);
    return true;
}

static bool advance_all(struct handovers *s) {
    CTL_WAIT(w, s->link, STALL_MS) {
        bool is_due = false;
        view_deinit(&s->view);
        bool is_known = takeover_observe(&s->view, s->link, NULL);
        if (is_known) list_primaries(s);
        for (struct handover *h = s->all; h < s->all + s->count; h++) {
            if (h->state != HANDOVER_DUE) continue;
            if (!(is_known ? advance(s, h, &w) : skip(s, h, "the sentinel does not answer"))) return false;
            is_due |= h->state == HANDOVER_DUE;
        }
        if (!is_due) break;
    }
    return true;
}

/* A former primary redirects the requests that it has held once it follows its successor. */
static void await_links(struct handovers *s) {
    CTL_WAIT(w, s->link, LINK_MS) {
        bool are_linked = true;
        running_ask_roles(s->running);
        for (const struct handover *h = s->all; h < s->all + s->count; h++)
            are_linked &= h->state != HANDOVER_MADE || h->primary->is_linked;
        if (are_linked) break;
    }
}

/* A server of release 0.3.0 has not told its role. */
static bool may_have_primary(const struct running *r) {
    RUNNING_FOR(p, r) {
        if (p->is_primary || (p->kind == PROCESS_SERVER && p->state == RUNNING_REFUSES)) return true;
    }
    return false;
}

bool down_hand_over(struct running *r, bool is_forced) {
    if (!may_have_primary(r)) return true;
    const struct deployment *d = r->machine->deployment;
    struct ctl_link own;
    struct handovers s = {.c = r->machine->ctl, .running = r, .link = &own, .is_forced = is_forced};
    bool may_fail_over = d->replicas && d->machine_count > 1;
    if (!running_open_sentinel(r, &own))
        s.link = may_fail_over && ctl_connect_sentinel(s.c) ? &s.c->link : NULL;
    if (s.link && view_fetch(&s.view, s.link))
        list_primaries(&s);
    else if (may_fail_over)
        ctl_say(s.c, "WARNING: no sentinel answers, so the shards of this machine's primaries may serve no "
                     "clients until it is back.\n");
    bool ok = s.count == 0 || advance_all(&s);
    if (ok && s.count) await_links(&s);
    mem_free(s.all);
    view_deinit(&s.view);
    ctl_link_deinit(&own);
    return ok;
}
