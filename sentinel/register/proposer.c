/* The Paxos proposer. It runs one change at a time, and every attempt uses a new ballot.
 *
 *      PREPARE ─► a majority promises ─► take the value with the highest accepted ballot
 *         ▲                                ├─ a seal: get it chosen, restart in the next configuration
 *         │                                ├─ contains our change already: get it chosen, report success
 *         │                                └─ otherwise: compute the next value from it
 *         │                                                    ▼
 *      random backoff ◄─ rejection or timeout ◄─────────────ACCEPT ─► a majority accepts ─► chosen
 *
 * Competing proposers can keep pre-empting each other. The random backoff lets one of them finish. With slow
 * disks (pace.h) the timeouts stretch, and a proposer waits for a rival's round instead of outbidding it. */
#include "common/base/panic.h"
#include "sentinel/register/register_int.h"
#include "sentinel/register/rules.h"

#define REPLY_TIMEOUT_US     150000 /* how long an attempt waits for replies; doubles with each attempt */
#define REPLY_TIMEOUT_MAX_US 2400000
#define BACKOFF_US           2000
#define BACKOFF_MAX_US       256000
#define DEADLINE_PHASES      4 /* with slow disks, a change gets extra time for a rival's round and its own */

static int64_t exponential_us(int64_t us, unsigned times, int64_t max_us) {
    return times > 20 || us << times > max_us ? max_us : us << times;
}

static bool is_majority(const struct register_node *r, unsigned bits) {
    return (unsigned)__builtin_popcount(bits) >= members_majority(&r->acceptor.members);
}

/* --- starting and ending attempts --- */

static void reset_attempt(struct proposer *p) {
    value_unref(&p->found);
    value_unref(&p->proposed);
    p->answered = p->rejected = p->ready = p->best_count = 0;
    p->best = (struct ballot){0};
}

static void finish(struct register_node *r, enum register_result result) {
    struct proposer *p = &r->proposer;
    reset_attempt(p);
    p->phase = PROPOSER_IDLE;
    p->due_us = INT64_MAX;
    if (p->change == NULL) return;
    r->done = true;
    r->result = result;
    r->run = p->run;
    p->change = NULL;
}

static void back_off(struct register_node *r, int64_t now_us) {
    struct proposer *p = &r->proposer;
    int64_t longest_us = exponential_us(BACKOFF_US, p->attempts++, BACKOFF_MAX_US);
    reset_attempt(p);
    p->phase = PROPOSER_BACKOFF;
    p->due_us = now_us + 1 + (int64_t)rng_below(&r->rng, (uint64_t)longest_us);
}

int64_t proposer_yields_until(const struct register_node *r) {
    int64_t allowance_us = pace_allowance_us(&r->pace);
    return allowance_us && r->rival.counter ? r->rival_us + allowance_us : 0;
}

void proposer_rival_done(struct register_node *r, int64_t now_us) {
    struct proposer *p = &r->proposer;
    if (p->phase == PROPOSER_BACKOFF && proposer_yields_until(r))
        p->due_us = now_us + 1 + (int64_t)rng_below(&r->rng, BACKOFF_MAX_US / 8);
    r->rival = (struct ballot){0};
}

static void prepare(struct register_node *r, int64_t now_us) {
    struct proposer *p = &r->proposer;
    reset_attempt(p);
    if (now_us < proposer_yields_until(r)) {
        p->phase = PROPOSER_BACKOFF;
        p->due_us = proposer_yields_until(r) + (int64_t)rng_below(&r->rng, BACKOFF_MAX_US);
        return;
    }
    p->phase_began_us = now_us;
    p->phase = PROPOSER_PREPARING;
    p->ballot = rule_next_ballot(r->acceptor.id, r->highest_counter, rng_next(&r->rng));
    must(p->ballot.counter > r->highest_counter);
    r->highest_counter = p->ballot.counter;
    p->due_us = now_us + exponential_us(REPLY_TIMEOUT_US, p->attempts, REPLY_TIMEOUT_MAX_US);
    node_broadcast(r, &r->acceptor.members, &(struct message){.kind = MESSAGE_PREPARE, .ballot = p->ballot});
}

static void begin(struct register_node *r, int64_t now_us) {
    r->proposer.attempts = 0;
    if (acceptor_is_member(&r->acceptor))
        prepare(r, now_us);
    else
        finish(r, REGISTER_NO_MEMBER);
}

/* --- phase 2 --- */

static void accept(struct register_node *r) {
    struct proposer *p = &r->proposer;
    /* A ballot carries one value: phase 2 starts only once, after a majority has promised. */
    must(p->phase == PROPOSER_PREPARING || p->phase == PROPOSER_PROBING);
    must(is_majority(r, p->answered) && p->proposed != NULL);
    p->phase = PROPOSER_ACCEPTING;
    p->phase_began_us = r->now_us;
    p->answered = p->rejected = 0;
    struct message m = {.kind = MESSAGE_ACCEPT, .ballot = p->ballot, .value = p->proposed};
    node_broadcast(r, &r->acceptor.members, &m);
}

/* Completes a round that changes nothing. The value found is written back unless it is known to be chosen. */
static void write_back(struct register_node *r, enum register_result result, int64_t now_us) {
    struct proposer *p = &r->proposer;
    p->result = result;
    value_set(&p->proposed, p->found);
    if (rule_writes_back(p->best_count, &r->acceptor.members, p->in_doubt)) {
        accept(r);
        return;
    }
    learner_learn(r, r->acceptor.configuration, &p->best, p->found, now_us);
    finish(r, result);
}

/* Before a seal is proposed, asks which members of the next configuration are reachable. */
static void probe(struct register_node *r) {
    struct proposer *p = &r->proposer;
    p->phase = PROPOSER_PROBING;
    const struct register_members *next = &p->proposed->members;
    for (unsigned i = 0; i < next->count; i++) {
        int old = members_find(&r->acceptor.members, next->id[i]);
        if (old >= 0 && p->answered & 1u << old)
            p->ready |= 1u << i; /* its promise shows that it is up */
        else
            node_send(r, next->id[i], 0, &(struct message){.kind = MESSAGE_PROBE, .ballot = p->ballot});
    }
}

static void accept_when_ready(struct register_node *r) {
    struct proposer *p = &r->proposer;
    const struct register_members *current = &r->acceptor.members, *next = &p->proposed->members;
    if (!rule_may_seal(p->ready, next) || !rule_newcomers_answered(p->ready, current, next) ||
        !rule_may_grow(p->ready, current, next))
        return;
    p->in_doubt = true;
    accept(r);
}

/* Whether `v` already contains the current change. If so, sets `run` to the call that produced it. */
static bool contains_own_change(struct register_node *r, const struct register_value *v) {
    struct proposer *p = &r->proposer;
    uint64_t change_id = value_change_id_of(v, r->acceptor.id);
    if (change_id / REGISTER_RUNS_MAX != p->change_id / REGISTER_RUNS_MAX) return false;
    p->run = (unsigned)(change_id % REGISTER_RUNS_MAX);
    return true;
}

/* Decides what to propose once a majority has promised. `found` includes every change chosen so far. */
static void decide(struct register_node *r, int64_t now_us) {
    struct proposer *p = &r->proposer;
    const struct register_value *found = p->found;
    must(p->phase == PROPOSER_PREPARING && is_majority(r, p->answered));
    must(found != NULL);
    if (rule_ends_configuration(found)) {
        p->result = contains_own_change(r, found) ? REGISTER_CHANGED : REGISTER_UNKNOWN;
        value_set(&p->proposed, p->found);
        accept(r);
        return;
    }
    if (p->change == NULL || contains_own_change(r, found)) {
        write_back(r, REGISTER_CHANGED, now_us);
        return;
    }
    if (p->change_id % REGISTER_RUNS_MAX == REGISTER_RUNS_MAX - 1) {
        finish(r, REGISTER_UNKNOWN);
        return;
    }
    struct buf bytes = {0};
    struct register_members members = found->members;
    if (p->change(p->owner, (struct slice){found->bytes, found->len}, &bytes, &members)) {
        must(members.count > 0 && members.count <= REGISTER_MEMBERS_MAX && bytes.len <= REGISTER_VALUE_MAX);
        bool seals = !members_same(&members, &found->members);
        p->proposed = value_derive(found, buf_slice(&bytes), &members, seals);
        int own = members_find(&members, r->acceptor.id);
        if (own >= 0) p->proposed->change_ids[own] = p->change_id;
        p->run = (unsigned)(p->change_id++ % REGISTER_RUNS_MAX);
        p->result = REGISTER_CHANGED;
        if (seals) {
            probe(r);
            accept_when_ready(r);
        } else {
            p->in_doubt = true;
            accept(r);
        }
    } else {
        write_back(r, REGISTER_UNCHANGED, now_us);
    }
    buf_deinit(&bytes);
}

/* Starts the next configuration with the seal's bytes and members. The seal must have been chosen. */
static void start_next_configuration(struct register_node *r, const struct register_value *seal,
                                     int64_t now_us) {
    must(seal->seal);
    struct register_members before = r->acceptor.members, after = seal->members;
    struct register_value *first = value_derive(seal, (struct slice){seal->bytes, seal->len}, &after, false);
    learner_learn(r, r->acceptor.configuration + 1, &(struct ballot){0}, first, now_us);
    value_unref(&first);
    for (unsigned i = 0; i < before.count; i++)
        members_add(&after, before.id[i]); /* also notify removed members, as many as fit in the set */
    for (unsigned i = 0; i < after.count; i++)
        if (strcmp(after.id[i], r->acceptor.id) != 0) learner_send_chosen(r, after.id[i]);
}

static void on_chosen(struct register_node *r, int64_t now_us) {
    struct proposer *p = &r->proposer;
    must(p->phase == PROPOSER_ACCEPTING && is_majority(r, p->answered));
    struct register_value *value = value_ref(p->proposed);
    p->in_doubt = false;
    if (!value->seal) {
        learner_learn(r, r->acceptor.configuration, &p->ballot, value, now_us);
        finish(r, p->result);
        for (unsigned i = 0; i < r->acceptor.members.count; i++)
            if (strcmp(r->acceptor.members.id[i], r->acceptor.id) != 0)
                learner_send_chosen(r, r->acceptor.members.id[i]);
    } else {
        if (p->result == REGISTER_CHANGED) finish(r, REGISTER_CHANGED);
        start_next_configuration(r, value, now_us);
    }
    value_unref(&value);
}

/* --- replies --- */

static void on_promise(struct register_node *r, unsigned bit, const struct message *m) {
    struct proposer *p = &r->proposer;
    p->answered |= bit;
    if (p->found == NULL || rule_is_newer(&m->other, &p->best)) {
        p->best = m->other;
        p->best_count = 0;
        value_set(&p->found, m->value);
    }
    p->best_count += ballot_cmp(&m->other, &p->best) == 0;
}

static void on_rejection(struct register_node *r, unsigned bit, int64_t now_us) {
    struct proposer *p = &r->proposer;
    unsigned all = (1u << r->acceptor.members.count) - 1;
    p->rejected |= bit;
    if (!is_majority(r, all & ~p->rejected)) back_off(r, now_us);
}

void proposer_receive(struct register_node *r, const char *from, const struct message *m, int64_t now_us) {
    struct proposer *p = &r->proposer;
    if (m->kind == MESSAGE_REJECTED && m->other.counter > r->highest_counter)
        r->highest_counter = m->other.counter;
    if (p->phase < PROPOSER_PREPARING || ballot_cmp(&m->ballot, &p->ballot) != 0) {
        if (m->kind == MESSAGE_PROMISE || m->kind == MESSAGE_ACCEPTED)
            pace_late_reply(&r->pace, m->ballot.nonce, now_us);
        return;
    }
    if (p->phase == PROPOSER_PROBING && m->kind == MESSAGE_READY) {
        int next = members_find(&p->proposed->members, from);
        if (next >= 0) p->ready |= 1u << next;
        accept_when_ready(r);
        return;
    }
    if (p->phase == PROPOSER_PROBING && m->kind == MESSAGE_FOREIGN) {
        finish(r, REGISTER_NOT_READY);
        return;
    }
    int member = members_find(&r->acceptor.members, from);
    if (member < 0 || m->configuration != r->acceptor.configuration) return;
    unsigned bit = 1u << member;
    if (m->kind == MESSAGE_REJECTED) {
        on_rejection(r, bit, now_us);
    } else if (p->phase == PROPOSER_PREPARING && m->kind == MESSAGE_PROMISE && !(p->answered & bit)) {
        on_promise(r, bit, m);
        if (!is_majority(r, p->answered)) return;
        pace_phase_done(&r->pace, p->phase_began_us, now_us);
        decide(r, now_us);
    } else if (p->phase == PROPOSER_ACCEPTING && m->kind == MESSAGE_ACCEPTED) {
        p->answered |= bit;
        if (!is_majority(r, p->answered)) return;
        pace_phase_done(&r->pace, p->phase_began_us, now_us);
        on_chosen(r, now_us);
    }
}

/* --- timers and entry points --- */

/* Both times are computed on demand, because the first sign of a slow disk may come during the attempt. */
static int64_t change_ends_us(const struct register_node *r) {
    int64_t deadline_us = r->proposer.deadline_us, extra_us = DEADLINE_PHASES * pace_allowance_us(&r->pace);
    return deadline_us > INT64_MAX - extra_us ? INT64_MAX : deadline_us + extra_us;
}

static int64_t phase_ends_us(const struct register_node *r) {
    const struct proposer *p = &r->proposer;
    int64_t allowed_us = p->phase_began_us + pace_allowance_us(&r->pace);
    return p->phase != PROPOSER_BACKOFF && allowed_us > p->due_us ? allowed_us : p->due_us;
}

int64_t proposer_wakes_at(const struct register_node *r) {
    if (r->proposer.phase == PROPOSER_IDLE) return INT64_MAX;
    return phase_ends_us(r) < change_ends_us(r) ? phase_ends_us(r) : change_ends_us(r);
}

void proposer_tick(struct register_node *r, int64_t now_us) {
    struct proposer *p = &r->proposer;
    if (p->phase == PROPOSER_IDLE || now_us < proposer_wakes_at(r)) return;
    if (p->phase != PROPOSER_BACKOFF) pace_phase_expired(&r->pace, p->ballot.nonce, p->phase_began_us);
    if (now_us >= change_ends_us(r)) {
        bool probing = p->phase == PROPOSER_PROBING && !p->in_doubt;
        finish(r, probing ? REGISTER_NOT_READY : REGISTER_UNKNOWN);
        if (p->in_doubt)
            r->recover_us = now_us + BACKOFF_MAX_US + (int64_t)rng_below(&r->rng, BACKOFF_MAX_US);
    } else if (p->phase == PROPOSER_BACKOFF) {
        prepare(r, now_us);
    } else {
        back_off(r, now_us);
    }
}

void proposer_reconfigured(struct register_node *r, int64_t now_us) {
    if (r->proposer.phase != PROPOSER_IDLE) begin(r, now_us);
}

void proposer_recover(struct register_node *r, int64_t now_us) {
    struct proposer *p = &r->proposer;
    if (p->phase != PROPOSER_IDLE) return;
    p->change = NULL;
    p->deadline_us = now_us + 4 * REPLY_TIMEOUT_MAX_US;
    begin(r, now_us);
}

bool register_change(struct register_node *r, register_change_fn *change, void *owner, int64_t deadline_us,
                     int64_t now_us) {
    struct proposer *p = &r->proposer;
    if (p->change || r->done) return false; /* a recovery round, in contrast, is pre-empted */
    r->now_us = now_us;
    p->change = change;
    p->owner = owner;
    p->change_id = (rng_next(&r->rng) | 1) * REGISTER_RUNS_MAX;
    p->deadline_us = deadline_us;
    begin(r, now_us);
    return true;
}
