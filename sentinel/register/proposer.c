/* One change after the other, in attempts that each have a ballot of their own.
 *
 *      PREPARE ─► a majority promises, and tells what it accepted ─► the newest of that is the value
 *           │                                                        │ a seal: finish it, begin anew behind it
 *           │                                                        │ the own change is in it: done
 *           │                                                        ▼ otherwise: compute the next value from it
 *           └─ refused, no answer ─► rest, a random time ◄─ ACCEPT ─► accepted by a majority ─► chosen
 *
 * Rivals that keep each other from a majority rest for different times, so that one gets through. */
#include "common/base/panic.h"
#include "sentinel/register/register_int.h"
#include "sentinel/register/rules.h"

#define ANSWER_US     150000 /* for so long answers are waited for, twice as long with each attempt */
#define ANSWER_MAX_US 2400000
#define REST_US       2000
#define REST_MAX_US   256000

static int64_t doubled(int64_t us, unsigned times, int64_t max_us) {
    return times > 20 || us << times > max_us ? max_us : us << times;
}

static bool is_majority(const struct register_node *r, unsigned bits) {
    return (unsigned)__builtin_popcount(bits) >= members_majority(&r->acceptor.members);
}

/* --- the ends of an attempt and of a change --- */

static void forget_attempt(struct proposer *p) {
    value_drop(&p->found);
    value_drop(&p->proposed);
    p->answered = p->refused = p->ready = p->same = 0;
    p->best = (struct ballot){0};
}

static void finish(struct register_node *r, enum register_result result) {
    struct proposer *p = &r->proposer;
    forget_attempt(p);
    p->phase = PROPOSER_IDLE;
    p->due_us = INT64_MAX;
    if (p->change == NULL) return;
    r->done = true;
    r->result = result;
    r->run = p->run;
    p->change = NULL;
}

static void rest(struct register_node *r, int64_t now_us) {
    struct proposer *p = &r->proposer;
    int64_t longest_us = doubled(REST_US, p->attempts++, REST_MAX_US);
    forget_attempt(p);
    p->phase = PROPOSER_RESTING;
    p->due_us = now_us + 1 + (int64_t)rng_below(&r->rng, (uint64_t)longest_us);
}

static void prepare(struct register_node *r, int64_t now_us) {
    struct proposer *p = &r->proposer;
    forget_attempt(p);
    p->phase = PROPOSER_PREPARING;
    p->ballot = rule_next_ballot(r->acceptor.id, r->seen, rng_next(&r->rng));
    r->seen = p->ballot.counter;
    p->due_us = now_us + doubled(ANSWER_US, p->attempts, ANSWER_MAX_US);
    part_send_members(r, &r->acceptor.members,
                      &(struct message){.kind = MESSAGE_PREPARE, .ballot = p->ballot});
}

static void begin(struct register_node *r, int64_t now_us) {
    r->proposer.attempts = 0;
    if (acceptor_is_member(&r->acceptor))
        prepare(r, now_us);
    else
        finish(r, REGISTER_NO_MEMBER);
}

/* --- the second half --- */

static void accept(struct register_node *r) {
    struct proposer *p = &r->proposer;
    p->phase = PROPOSER_ACCEPTING;
    p->answered = p->refused = 0;
    struct message m = {.kind = MESSAGE_ACCEPT, .ballot = p->ballot, .value = p->proposed};
    part_send_members(r, &r->acceptor.members, &m);
}

/* Writes the value as it was found, unless that is known to be chosen. */
static void keep(struct register_node *r, enum register_result result, int64_t now_us) {
    struct proposer *p = &r->proposer;
    p->result = result;
    value_set(&p->proposed, p->found);
    if (rule_writes_back(p->same, &r->acceptor.members, p->open)) {
        accept(r);
        return;
    }
    part_learn(r, r->acceptor.configuration, &p->best, p->found, now_us);
    finish(r, result);
}

static void probe(struct register_node *r) {
    struct proposer *p = &r->proposer;
    p->phase = PROPOSER_PROBING;
    const struct register_members *next = &p->proposed->members;
    for (unsigned i = 0; i < next->count; i++) {
        int old = members_find(&r->acceptor.members, next->id[i]);
        if (old >= 0 && p->answered & 1u << old)
            p->ready |= 1u << i; /* it has just answered */
        else
            part_send(r, next->id[i], 0, &(struct message){.kind = MESSAGE_PROBE, .ballot = p->ballot});
    }
}

static void accept_when_ready(struct register_node *r) {
    struct proposer *p = &r->proposer;
    if (!rule_may_seal((unsigned)__builtin_popcount(p->ready), &p->proposed->members)) return;
    p->open = true;
    accept(r);
}

/* Whether this change is in a value, by which of its runs. */
static bool has_own(struct register_node *r, const struct register_value *v) {
    struct proposer *p = &r->proposer;
    uint64_t mark = value_mark_of(v, r->acceptor.id);
    if (mark / REGISTER_RUNS_MAX != p->mark / REGISTER_RUNS_MAX) return false;
    p->run = (unsigned)(mark % REGISTER_RUNS_MAX);
    return true;
}

/* A majority has promised: `found` is the value, as far as anything was chosen. */
static void decide(struct register_node *r, int64_t now_us) {
    struct proposer *p = &r->proposer;
    const struct register_value *found = p->found;
    if (rule_ends_configuration(found)) {
        p->result = has_own(r, found) ? REGISTER_CHANGED : REGISTER_UNKNOWN;
        value_set(&p->proposed, p->found);
        accept(r);
        return;
    }
    if (p->change == NULL || has_own(r, found)) {
        keep(r, REGISTER_CHANGED, now_us);
        return;
    }
    if (p->mark % REGISTER_RUNS_MAX == REGISTER_RUNS_MAX - 1) {
        finish(r, REGISTER_UNKNOWN);
        return;
    }
    struct buf bytes = {0};
    struct register_members members = found->members;
    if (p->change(p->owner, (struct slice){found->bytes, found->len}, &bytes, &members)) {
        must(members.count > 0 && members.count <= REGISTER_MEMBERS_MAX && bytes.len <= REGISTER_VALUE_MAX);
        bool seals = !members_same(&members, &found->members);
        p->proposed = value_follow(found, buf_slice(&bytes), &members, seals);
        int own = members_find(&members, r->acceptor.id);
        if (own >= 0) p->proposed->marks[own] = p->mark;
        p->run = (unsigned)(p->mark++ % REGISTER_RUNS_MAX);
        p->result = REGISTER_CHANGED;
        if (seals) {
            probe(r);
            accept_when_ready(r);
        } else {
            p->open = true;
            accept(r);
        }
    } else {
        keep(r, REGISTER_UNCHANGED, now_us);
    }
    buf_deinit(&bytes);
}

/* The seal is chosen: only now does the next configuration begin, with the seal's value and members. */
static void open_next(struct register_node *r, const struct register_value *seal, int64_t now_us) {
    struct register_members before = r->acceptor.members, after = seal->members;
    struct register_value *first = value_follow(seal, (struct slice){seal->bytes, seal->len}, &after, false);
    part_learn(r, r->acceptor.configuration + 1, &(struct ballot){0}, first, now_us);
    value_drop(&first);
    for (unsigned i = 0; i < before.count; i++)
        members_add(&after, before.id[i]); /* who is out is told, too, as far as there is room */
    for (unsigned i = 0; i < after.count; i++)
        if (strcmp(after.id[i], r->acceptor.id) != 0) part_tell_known(r, after.id[i]);
}

static void chosen(struct register_node *r, int64_t now_us) {
    struct proposer *p = &r->proposer;
    struct register_value *value = value_keep(p->proposed);
    p->open = false;
    if (!value->seal) {
        part_learn(r, r->acceptor.configuration, &p->ballot, value, now_us);
        finish(r, p->result);
        for (unsigned i = 0; i < r->acceptor.members.count; i++)
            if (strcmp(r->acceptor.members.id[i], r->acceptor.id) != 0)
                part_tell_known(r, r->acceptor.members.id[i]);
    } else {
        if (p->result == REGISTER_CHANGED) finish(r, REGISTER_CHANGED);
        open_next(r, value, now_us);
    }
    value_drop(&value);
}

/* --- what comes in --- */

static void take_promise(struct register_node *r, unsigned bit, const struct message *m) {
    struct proposer *p = &r->proposer;
    p->answered |= bit;
    if (p->found == NULL || rule_is_newer(&m->other, &p->best)) {
        p->best = m->other;
        p->same = 0;
        value_set(&p->found, m->value);
    }
    p->same += ballot_cmp(&m->other, &p->best) == 0;
}

static void take_refusal(struct register_node *r, unsigned bit, int64_t now_us) {
    struct proposer *p = &r->proposer;
    unsigned all = (1u << r->acceptor.members.count) - 1;
    p->refused |= bit;
    if (!is_majority(r, all & ~p->refused)) rest(r, now_us);
}

void proposer_take(struct register_node *r, const char *from, const struct message *m, int64_t now_us) {
    struct proposer *p = &r->proposer;
    if (m->kind == MESSAGE_REFUSED && m->other.counter > r->seen) r->seen = m->other.counter;
    if (p->phase < PROPOSER_PREPARING || ballot_cmp(&m->ballot, &p->ballot) != 0) return;
    if (p->phase == PROPOSER_PROBING && m->kind == MESSAGE_READY) {
        int next = members_find(&p->proposed->members, from);
        if (next >= 0) p->ready |= 1u << next;
        accept_when_ready(r);
        return;
    }
    if (p->phase == PROPOSER_PROBING && m->kind == MESSAGE_TAKEN) {
        finish(r, REGISTER_NOT_READY);
        return;
    }
    int member = members_find(&r->acceptor.members, from);
    if (member < 0 || m->configuration != r->acceptor.configuration) return;
    unsigned bit = 1u << member;
    if (m->kind == MESSAGE_REFUSED) {
        take_refusal(r, bit, now_us);
    } else if (p->phase == PROPOSER_PREPARING && m->kind == MESSAGE_PROMISE && !(p->answered & bit)) {
        take_promise(r, bit, m);
        if (is_majority(r, p->answered)) decide(r, now_us);
    } else if (p->phase == PROPOSER_ACCEPTING && m->kind == MESSAGE_ACCEPTED) {
        p->answered |= bit;
        if (is_majority(r, p->answered)) chosen(r, now_us);
    }
}

/* --- time, and orders --- */

void proposer_tick(struct register_node *r, int64_t now_us) {
    struct proposer *p = &r->proposer;
    if (p->phase == PROPOSER_IDLE) return;
    if (now_us >= p->deadline_us) {
        bool waits = p->phase == PROPOSER_PROBING && !p->open;
        finish(r, waits ? REGISTER_NOT_READY : REGISTER_UNKNOWN);
        if (p->open) r->settle_us = now_us + REST_MAX_US + (int64_t)rng_below(&r->rng, REST_MAX_US);
    } else if (now_us >= p->due_us) {
        if (p->phase == PROPOSER_RESTING)
            prepare(r, now_us);
        else
            rest(r, now_us);
    }
}

void proposer_moved(struct register_node *r, int64_t now_us) {
    if (r->proposer.phase != PROPOSER_IDLE) begin(r, now_us);
}

void proposer_settle(struct register_node *r, int64_t now_us) {
    struct proposer *p = &r->proposer;
    if (p->phase != PROPOSER_IDLE) return;
    p->change = NULL;
    p->deadline_us = now_us + 4 * ANSWER_MAX_US;
    begin(r, now_us);
}

bool register_change(struct register_node *r, register_change_fn *change, void *owner, int64_t deadline_us,
                     int64_t now_us) {
    struct proposer *p = &r->proposer;
    if (p->change || r->done) return false; /* one that only settles makes room */
    r->now_us = now_us;
    p->change = change;
    p->owner = owner;
    p->mark = (rng_next(&r->rng) | 1) * REGISTER_RUNS_MAX;
    p->deadline_us = deadline_us;
    begin(r, now_us);
    return true;
}
