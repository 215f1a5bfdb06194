/* Changes of the record. While one is agreed on others wait, and those that wait are made together, in one
 * ballot: so hundreds of groups that fail at once cost few. Each is computed on the record that is found
 * then, and may be refused there on its own. */
#include "common/base/mem.h"
#include "sentinel/control/controller_int.h"

static void finish(struct pending_change *p, const char *why_not) {
    p->done(p->arg, why_not);
    buf_deinit(&p->why);
}

/* Takes out the first `count`, since those that are told may ask for more. */
static struct pending_change *take(struct controller *c, unsigned count) {
    struct pending_change *taken = mem_alloc((count + 1) * sizeof(*taken));
    memcpy(taken, c->pending, count * sizeof(*taken));
    c->pending_count -= count;
    memmove(c->pending, c->pending + count, c->pending_count * sizeof(*c->pending));
    return taken;
}

static void take_members(const struct controller *c, struct record *r, struct register_members *members) {
    struct register_members next = {0};
    for (unsigned i = 0; i < r->sentinel_count; i++)
        members_add(&next, r->sentinels[i].id);
    if (members_same(&next, members)) return;
    *members = next;
    r->configuration = register_configuration(c->part) + 1;
}

/* What the register asks for: the next text, made of the one that is found. */
static bool change(void *owner, struct slice found, struct buf *value, struct register_members *members) {
    struct controller *c = owner;
    struct record r = {0};
    struct buf error = {0};
    unsigned made = 0, run = c->run++;
    bool sound = record_parse(&r, found, &error);
    for (unsigned i = 0; i < c->begun; i++) {
        struct pending_change *p = &c->pending[i];
        buf_clear(&p->why);
        if (!sound)
            buf_append_slice(&p->why, buf_slice(&error));
        else if (p->change(p->arg, &r, &p->why)) {
            p->made |= (uint64_t)1 << run;
            made++;
        }
    }
    if (made) {
        take_members(c, &r, members);
        record_print(&r, value);
    }
    record_deinit(&r);
    buf_deinit(&error);
    return made > 0;
}

static void begin(struct controller *c) {
    if (c->begun || c->pending_count == 0) return;
    int64_t deadline_us = 0;
    for (unsigned i = 0; i < c->pending_count; i++)
        if (c->pending[i].deadline_us > deadline_us) deadline_us = c->pending[i].deadline_us;
    c->begun = c->pending_count;
    c->run = 0;
    if (!register_change(c->part, change, c, deadline_us, c->now_us)) c->begun = 0;
}

static const char *refusal(enum register_result result) {
    switch (result) {
    case REGISTER_UNKNOWN:
        return "no majority of the sentinels answered in time; it may be made yet, so look before you try "
               "again";
    case REGISTER_NOT_READY: return "a new sentinel does not answer, or belongs to another deployment";
    case REGISTER_NO_MEMBER: return "this sentinel belongs to no deployment";
    case REGISTER_CHANGED:
    case REGISTER_UNCHANGED: break;
    }
    return "it changes nothing";
}

void ledger_done(struct controller *c, enum register_result result, unsigned run) {
    unsigned count = c->begun;
    struct pending_change *taken = take(c, count);
    c->begun = 0;
    for (unsigned i = 0; i < count; i++) {
        struct pending_change *p = &taken[i];
        bool decided = result == REGISTER_CHANGED || result == REGISTER_UNCHANGED;
        if (result == REGISTER_CHANGED && p->made >> run & 1)
            finish(p, NULL);
        else
            finish(p, decided && p->why.len ? buf_cstr(&p->why) : refusal(result));
    }
    mem_free(taken);
    begin(c);
}

void ledger_tick(struct controller *c) {
    begin(c);
}

void ledger_add(struct controller *c, controller_change_fn *fn, controller_done_fn *done, void *arg,
                int64_t timeout_us) {
    c->pending = mem_realloc(c->pending, (c->pending_count + 1) * sizeof(*c->pending));
    c->pending[c->pending_count++] = (struct pending_change){
        .change = fn, .done = done, .arg = arg, .deadline_us = c->now_us + timeout_us};
    begin(c);
}

void controller_change(struct controller *c, controller_change_fn *fn, controller_done_fn *done, void *arg,
                       int64_t timeout_us, int64_t now_us) {
    controller_enter(c, now_us);
    ledger_add(c, fn, done, arg, timeout_us);
    controller_leave(c);
}
