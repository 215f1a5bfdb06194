/* The queue of changes to the record. The register runs one change at a time, so changes that arrive in
 * the meantime wait here and are then committed together in one ballot. Hundreds of groups that fail at
 * once therefore need only a few Paxos rounds.
 *
 * Each change in a batch is applied to the record that the round finds, and succeeds or fails on its own. */
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "sentinel/control/controller_int.h"

#define DEPLOYMENT_ID_TIMEOUT_US 1000000

static void finish(struct pending_change *p, const char *why_not) {
    p->done(p->arg, why_not);
    buf_deinit(&p->why);
}

/* Removes the first `count` changes before their callbacks run, because a callback may queue more. */
static struct pending_change *dequeue(struct controller *c, unsigned count) {
    struct pending_change *taken = mem_alloc((count + 1) * sizeof(*taken));
    memcpy(taken, c->pending, count * sizeof(*taken));
    must(count <= c->pending_count);
    c->pending_count -= count;
    memmove(c->pending, c->pending + count, c->pending_count * sizeof(*c->pending));
    return taken;
}

/* If the record's sentinels have changed, makes the register's change a seal with the new member set. */
static void update_members(const struct controller *c, struct record *r, struct register_members *members) {
    struct register_members next = {0};
    for (unsigned i = 0; i < r->sentinel_count; i++)
        members_add(&next, r->sentinels[i].id);
    if (members_same(&next, members)) return;
    *members = next;
    r->configuration = register_configuration(c->reg) + 1;
}

/* The register's callback: applies the batch to the record `found` and prints the result. */
static bool change(void *owner, struct slice found, struct buf *value, struct register_members *members) {
    struct controller *c = owner;
    struct record r = {0};
    struct buf error = {0};
    unsigned applied = 0, run = c->run;
    must(run < REGISTER_RUNS_MAX); /* each run has a bit in pending_change.applied */
    bool valid = record_parse(&r, found, &error);
    for (unsigned i = 0; i < c->in_flight; i++) {
        struct pending_change *p = &c->pending[i];
        buf_clear(&p->why);
        if (!valid)
            buf_append_slice(&p->why, buf_slice(&error));
        else if (p->change(p->arg, &r, &p->why)) {
            p->applied |= (uint64_t)1 << run;
            applied++;
        }
    }
    if (applied) {
        c->run++; /* the register counts only the calls that produce a value */
        if (r.deployment == 0) r.deployment = register_deployment(c->reg);
        update_members(c, &r, members);
        record_print(&r, value);
    }
    record_deinit(&r);
    buf_deinit(&error);
    return applied > 0;
}

static void submit(struct controller *c) {
    if (c->in_flight || c->pending_count == 0) return;
    int64_t deadline_us = 0;
    for (unsigned i = 0; i < c->pending_count; i++)
        if (c->pending[i].deadline_us > deadline_us) deadline_us = c->pending[i].deadline_us;
    c->in_flight = c->pending_count;
    c->run = 0;
    if (!register_change(c->reg, change, c, deadline_us, c->now_us)) c->in_flight = 0;
}

static const char *failure_text(const struct controller *c, enum register_result result) {
    switch (result) {
    case REGISTER_UNKNOWN:
        return "no majority of the sentinels answered in time; the change may still take effect, so check "
               "before retrying";
    case REGISTER_NOT_READY:
        return "a sentinel does not answer, or the new one belongs to another deployment";
    case REGISTER_NO_MEMBER:
        return controller_is_standby(c) ? controller_membership_problem(c)
                                        : "this sentinel belongs to no deployment";
    case REGISTER_CHANGED:
    case REGISTER_UNCHANGED: break;
    }
    return "the request changes nothing";
}

void change_queue_done(struct controller *c, enum register_result result, unsigned run) {
    unsigned count = c->in_flight;
    struct pending_change *taken = dequeue(c, count);
    c->in_flight = 0;
    for (unsigned i = 0; i < count; i++) {
        struct pending_change *p = &taken[i];
        bool decided = result == REGISTER_CHANGED || result == REGISTER_UNCHANGED;
        if (result == REGISTER_CHANGED && p->applied >> run & 1)
            finish(p, NULL);
        else
            finish(p, decided && p->why.len ? buf_cstr(&p->why) : failure_text(c, result));
    }
    mem_free(taken);
    submit(c);
}

/* Every change writes the deployment id into a record that lacks one, so this one only raises the version. */
static bool add_deployment_id(void *arg, struct record *r, struct buf *why) {
    if (r->deployment) return false;
    r->version++;
    return true;
}

static void deployment_id_done(void *arg, const char *why_not) {} /* the next tick tries again */

void change_queue_tick(struct controller *c) {
    bool from_older_release = c->record.group_count && c->record.deployment == 0;
    if (from_older_release && c->pending_count == 0 && register_is_member(c->reg))
        change_queue_add(c, add_deployment_id, deployment_id_done, NULL, DEPLOYMENT_ID_TIMEOUT_US);
    submit(c);
}

void change_queue_add(struct controller *c, controller_change_fn *fn, controller_done_fn *done, void *arg,
                      int64_t timeout_us) {
    c->pending = mem_realloc(c->pending, (c->pending_count + 1) * sizeof(*c->pending));
    c->pending[c->pending_count++] = (struct pending_change){
        .change = fn, .done = done, .arg = arg, .deadline_us = c->now_us + timeout_us};
    controller_disturb(c, c->now_us);
    submit(c);
}

void controller_change(struct controller *c, controller_change_fn *fn, controller_done_fn *done, void *arg,
                       int64_t timeout_us, int64_t now_us) {
    controller_enter(c, now_us);
    change_queue_add(c, fn, done, arg, timeout_us);
    controller_leave(c);
}
