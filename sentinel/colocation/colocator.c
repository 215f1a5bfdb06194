/*      reports ─► update: join sets, drop unused slots ─► a set is apart ─► measure ─► place ─► plan
 *                                    ▲                                                   │
 *                                    └──────────────────── obstacle ─────────────────────┘
 *      INFO ─► a shard is filling ─► measure ─► choose slots ─► plan
 *      INFO ─► a job queue needs its pin, or must lose it ─► change of pins
 *
 * Every sentinel hears the reports and could take each step. They wait in the record's order, so usually the
 * first one does. A sentinel stores nothing of its own: after a restart, all slots count as just used. */
#include "sentinel/colocation/colocator.h"
#include "common/base/mem.h"
#include "common/record/words.h"
#include "sentinel/colocation/queue_keeper.h"
#include "sentinel/colocation/relief.h"
#include "sentinel/record/colocation_changes.h"

#define CHANGE_US       2000000
#define CHANGE_RETRY_US 200000
#define STAGGER_US      1000000
#define PROBE_US        3000000
#define PAUSE_US        30000000 /* a pause ends by itself, in case its tool has died */
#define QUIET_US        2000000  /* after an operator's plan, so that its tool sees the end in the record */
#define SHARDS_US       500000   /* between two looks at what monitoring knows */
#define RELIEF_REST_US  10000000 /* after a relief that failed, or found nothing to move */
#define QUEUES_REST_US  2000000  /* after a change of pins that could not begin */
#define CANCELLED_US    60000000

struct slot_times {
    int64_t used_us;  /* when a proxy last reported it as used; 0: it is in no set */
    int64_t retry_us; /* its set is not moved before this time */
};

static struct controller *controller_of(const struct colocator *c) {
    return c->monitored->controller;
}

static const struct record *record_of(const struct colocator *c) {
    return controller_record(controller_of(c));
}

static int64_t now_of(const struct colocator *c) {
    return watch_now_us(&c->monitored->watch);
}

static uint64_t wall_ms_of(const struct colocator *c) {
    return (uint64_t)io_wall_us(c->monitored->watch.io) / 1000;
}

/* --- reports --- */

static bool is_wanted(const struct colocation *colocation, const struct slot_list *slots) {
    return !colocation_has(colocation, slots) && colocation_can_join(colocation, slots);
}

/* A request that cannot cross shards waits for its set, so that must exist even if only to name its obstacle.
 */
static bool may_join(const struct colocator *c, const struct record *r, const struct colocation_set *set) {
    return is_wanted(&r->colocation, &set->slots) &&
           (set->reason == COLOCATION_TOO_LARGE || placement_allows_join(r, c->shards, &set->slots));
}

static void add_reported(struct colocator *c, const struct colocation_set *set) {
    if (c->reported_count == COLOCATOR_REPORTED_MAX || !may_join(c, record_of(c), set)) return;
    c->reported = mem_realloc(c->reported, (c->reported_count + 1) * sizeof(*set));
    c->reported[c->reported_count++] = *set;
}

static bool take_used(struct colocator *c, struct slice text) {
    struct slot_set used;
    if (!slot_set_parse(&used, text)) return false;
    SLOT_SET_FOR(slot, &used) {
        if (c->times && c->times[slot].used_us) c->times[slot].used_us = now_of(c);
    }
    return true;
}

static void follow_record(struct colocator *c, const struct record *r);

bool colocator_report(struct colocator *c, struct slice text) {
    follow_record(c, record_of(c));
    while (text.len) {
        struct slice word = next_word(&text), slots = next_word(&text);
        if (slice_is(word, "used")) {
            if (!take_used(c, slots)) return false;
            continue;
        }
        struct colocation_set set = {.reason = colocation_take_reason(&word)};
        if (set.reason == COLOCATION_REASONS || !slot_list_parse(&set.slots, slots)) return false;
        add_reported(c, &set);
    }
    return true;
}

/* --- following the record --- */

static void note_obstacle(struct colocator *c, const struct slot_list *slots, enum colocation_obstacle what) {
    int64_t wait_s = what == OBSTACLE_FAILED ? 60 : what == OBSTACLE_OPERATION ? 3 : 10;
    c->obstacle.what = what;
    c->obstacle.slot = slots->slots[0];
    SLOT_LIST_FOR(slot, slots) {
        c->times[*slot].retry_us = now_of(c) + wait_s * 1000000;
    }
}

static void follow_sets(struct colocator *c, const struct colocation *colocation) {
    struct slot_set in_sets = {0};
    COLOCATION_FOR(set, colocation) {
        SLOT_LIST_FOR(slot, &set->slots) {
            slot_set_add(&in_sets, *slot);
        }
    }
    if (c->times == NULL) c->times = mem_zalloc(SLOTS_COUNT * sizeof(*c->times));
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++) {
        if (!slot_set_has(&in_sets, slot))
            c->times[slot] = (struct slot_times){0};
        else if (c->times[slot].used_us == 0)
            c->times[slot].used_us = now_of(c);
    }
}

/* Proxies repeat a report that is dropped here. */
static void follow_shards(struct colocator *c, const struct record *r) {
    c->shards = mem_realloc(c->shards, (r->group_count + 1) * sizeof(*c->shards));
    c->shards_us = now_of(c);
    measurement_read_monitoring(&c->measurement, c->shards);
    unsigned kept = 0;
    for (unsigned i = 0; i < c->reported_count; i++)
        if (may_join(c, r, &c->reported[i])) c->reported[kept++] = c->reported[i];
    c->reported_count = kept;
}

static void follow_plan(struct colocator *c, const struct record *r) {
    const struct move_plan *p = &r->plan;
    struct slot_list slots;
    if (p->state == PLAN_NONE || move_plan_is_active(p) || strcmp(p->id, c->ended_plan) == 0) return;
    memcpy(c->ended_plan, p->id, sizeof(c->ended_plan));
    if (!move_plan_is_automatic(p->id)) {
        c->quiet_until_us = now_of(c) + QUIET_US;
    } else if (p->state != PLAN_DONE && !error_is(slice_of(p->reason), ERROR_PLAN_YIELDED) && p->step_count &&
               slot_list_parse(&slots, slice_of(p->steps[0].slots))) {
        const struct colocation_set *set = colocation_set_of(&r->colocation, slots.slots[0]);
        if (set) note_obstacle(c, &set->slots, OBSTACLE_FAILED);
        c->relief_us = now_of(c) + (p->state == PLAN_CANCELLED ? CANCELLED_US : RELIEF_REST_US);
    }
}

static void follow_record(struct colocator *c, const struct record *r) {
    if (r->version == c->version) return;
    c->version = r->version;
    c->due_us = c->queues_us = 0;
    measurement_end(&c->measurement);
    if (r->colocation.pause_id != c->pause_id)
        c->paused_until_us = r->colocation.pause_id ? now_of(c) + PAUSE_US : 0;
    c->pause_id = r->colocation.pause_id;
    if (colocation_is_on(&r->colocation)) {
        follow_sets(c, &r->colocation);
        follow_shards(c, r);
        follow_plan(c, r);
    } else {
        mem_free(c->times);
        c->times = NULL;
        c->reported_count = 0;
    }
}

/* --- changes of the record --- */

static void on_changed(void *arg, const char *why_not) {
    struct colocator *c = arg;
    c->changing = false;
    if (why_not) c->retry_us = now_of(c) + CHANGE_RETRY_US;
}

static void submit(struct colocator *c, controller_change_fn *change, controller_done_fn *done, void *arg) {
    c->changing = true;
    controller_change(controller_of(c), change, done, arg, CHANGE_US, now_of(c));
}

/* Returns SLOTS_COUNT if no slot has lapsed. */
static unsigned lapsed_slot(const struct colocator *c, const struct colocation *colocation) {
    int64_t since_us = now_of(c) - (int64_t)colocation->lapse_s * 1000000;
    COLOCATION_FOR(set, colocation) {
        SLOT_LIST_FOR(slot, &set->slots) {
            if (c->times[*slot].used_us && c->times[*slot].used_us < since_us) return *slot;
        }
    }
    return SLOTS_COUNT;
}

/* The set that lacks the noted obstacle, or NULL. */
static struct colocation_set *unmarked_set(const struct colocator *c, const struct colocation *colocation) {
    struct colocation_set *set = c->obstacle.what ? colocation_set_of(colocation, c->obstacle.slot) : NULL;
    return set && set->obstacle != c->obstacle.what ? set : NULL;
}

static bool needs_update(const struct colocator *c, const struct colocation *colocation) {
    return c->reported_count || unmarked_set(c, colocation) || lapsed_slot(c, colocation) < SLOTS_COUNT ||
           departures_are_due(colocation, wall_ms_of(c));
}

static bool update(void *arg, struct record *r, struct buf *why) {
    const struct colocator *c = arg;
    struct colocation *colocation = &r->colocation;
    if (c->times == NULL || r->version != c->version || !needs_update(c, colocation)) return false;
    struct colocation_set *unmarked = unmarked_set(c, colocation);
    if (unmarked) unmarked->obstacle = c->obstacle.what;
    for (unsigned slot; (slot = lapsed_slot(c, colocation)) < SLOTS_COUNT;)
        colocation_leave(colocation, slot);
    for (unsigned i = 0; i < c->reported_count; i++)
        if (may_join(c, r, &c->reported[i]))
            colocation_join(colocation, &c->reported[i].slots, c->reported[i].reason);
    departures_expire(colocation, wall_ms_of(c));
    r->version++;
    return true;
}

/* --- moving a set --- */

/* When the set may be moved; INT64_MAX if it needs no move, or has a slot without an owner. */
static int64_t moves_at_us(const struct colocator *c, const struct record *r,
                           const struct colocation_set *set) {
    int64_t at_us = INT64_MAX;
    if (colocation_owner(&set->slots, r->owner) != SLOT_MAP_NONE) return INT64_MAX;
    SLOT_LIST_FOR(slot, &set->slots) {
        if (r->owner[*slot] == SLOT_MAP_NONE) return INT64_MAX;
        if (c->times[*slot].retry_us < at_us) at_us = c->times[*slot].retry_us;
    }
    return at_us;
}

static bool may_start_plan(const struct colocator *c, const struct record *r) {
    return r->owner && !r->releaser && !move_plan_is_active(&r->plan) && !move_is_active(&r->move) &&
           !pin_change_is_active(&r->pin_change) && now_of(c) >= c->paused_until_us &&
           now_of(c) >= c->quiet_until_us;
}

/* The set to move now, or NULL. New sets come first, in the order of their urgency. */
static const struct colocation_set *next_set(const struct colocator *c, const struct record *r) {
    const struct colocation_set *next = NULL;
    int64_t next_us = now_of(c);
    if (!may_start_plan(c, r)) return NULL;
    COLOCATION_FOR(set, &r->colocation) {
        int64_t at_us = moves_at_us(c, r, set);
        if (at_us > next_us || (at_us == next_us && next && set->reason <= next->reason)) continue;
        next = set;
        next_us = at_us;
    }
    return next;
}

/* Lives until on_started. */
struct set_move {
    struct colocator *colocator;
    uint64_t version; /* of the record for which the target was chosen */
    struct slot_list slots;
    uint16_t target;
    struct plan_request request;
    bool is_refused;
};

static bool start_plan(void *arg, struct record *r, struct buf *why) {
    struct set_move *m = arg;
    if (r->version != m->version) return false;
    m->is_refused = !controller_plan_start(controller_of(m->colocator), r, &m->request, why);
    if (m->is_refused) return false;
    departures_add(r, &m->slots, m->target, wall_ms_of(m->colocator));
    SLOT_LIST_FOR(slot, &m->slots) {
        struct colocation_set *set = colocation_set_of(&r->colocation, *slot);
        if (set) set->obstacle = OBSTACLE_NONE;
    }
    return true;
}

static void on_started(void *arg, const char *why_not) {
    struct set_move *m = arg;
    struct colocator *c = m->colocator;
    if (why_not && m->is_refused && c->times) {
        log_warning(c->monitored->watch.log, "An automatic move of slots cannot start: %s", why_not);
        note_obstacle(c, &m->slots, OBSTACLE_FAILED);
        c->relief_us = now_of(c) + RELIEF_REST_US;
    }
    on_changed(c, why_not);
    plan_request_deinit(&m->request);
    mem_free(m);
}

static void move_slots(struct colocator *c, const struct record *r, const struct slot_list *slots,
                       uint16_t target) {
    struct set_move *m = mem_alloc(sizeof(*m));
    struct slot_list moving = {0};
    struct buf text = {0};
    *m = (struct set_move){.colocator = c, .version = r->version, .slots = *slots, .target = target};
    rng_hex(c->monitored->rng, m->request.id, PLAN_ID_LEN);
    memcpy(m->request.id, PLAN_AUTOMATIC_PREFIX, sizeof(PLAN_AUTOMATIC_PREFIX) - 1);
    SLOT_LIST_FOR(slot, slots) {
        if (r->owner[*slot] != target) slot_list_add(&moving, *slot);
    }
    slot_list_print(&moving, &text);
    plan_request_add(&m->request, slice_of(r->groups[target].name), buf_slice(&text));
    buf_deinit(&text);
    submit(c, start_plan, on_started, m);
}

static void place_measured_set(struct colocator *c, const struct record *r) {
    const struct slot_list slots = c->measurement.slots;
    uint16_t target;
    enum colocation_obstacle obstacle = placement_choose(r, &slots, &c->measurement.facts, &target);
    measurement_end(&c->measurement);
    if (obstacle == OBSTACLE_NONE)
        move_slots(c, r, &slots, target);
    else
        note_obstacle(c, &slots, obstacle);
}

/* --- relieving a shard --- */

/* The group to relieve now, or SLOT_MAP_NONE. */
static uint16_t next_filling(const struct colocator *c, const struct record *r) {
    if (!may_start_plan(c, r) || now_of(c) < c->relief_us) return SLOT_MAP_NONE;
    for (unsigned i = 1; i <= r->group_count; i++) {
        uint16_t group = (uint16_t)((c->relieved + i) % r->group_count);
        if (relief_target(r, c->shards, group) != SLOT_MAP_NONE) return group;
    }
    return SLOT_MAP_NONE;
}

static void relieve_measured_shard(struct colocator *c, const struct record *r) {
    const struct placement_facts *facts = &c->measurement.facts;
    uint16_t source = c->relieved = c->measurement.filling, target = relief_target(r, facts->shards, source);
    struct slot_list slots =
        target == SLOT_MAP_NONE ? (struct slot_list){0} : relief_choose(r, facts, source, target);
    if (slots.count)
        log_notice(c->monitored->watch.log,
                   "Shard '%s' uses %.0f %% of its maxmemory and '%s' only %.0f %%, so %u slots move there",
                   r->groups[source].name, 100 * shard_fill(&facts->shards[source]), r->groups[target].name,
                   100 * shard_fill(&facts->shards[target]), slots.count);
    measurement_end(&c->measurement);
    if (slots.count)
        move_slots(c, r, &slots, target);
    else
        c->relief_us = now_of(c) + (target == SLOT_MAP_NONE ? SHARDS_US : RELIEF_REST_US);
}

/* --- giving up a plan --- */

/* A source puts its copy off for an operation that began a moment before the plan did. That operation may
 * in turn wait for the plan on another shard. Returns the reason to cancel, or NULL. */
static const char *reason_to_cancel(const struct colocator *c, const struct record *r) {
    if (r->plan.state != PLAN_RUNNING || !move_plan_is_automatic(r->plan.id)) return NULL;
    const struct move_report *source = &controller_move_evidence(controller_of(c))->source;
    if (r->move.state == MOVE_COPY && source->phase == PHASE_WAITING &&
        error_is(slice_of(source->reason), ERROR_OPERATION_RUNNING))
        return COLOCATION_YIELDED;
    struct buf why = {0};
    bool is_stuck = controller_plan_is_stuck(controller_of(c), &why);
    buf_deinit(&why);
    return is_stuck ? "the automatic move made no progress" : NULL;
}

static bool cancel_plan(void *arg, struct record *r, struct buf *why) {
    const struct colocator *c = arg;
    const char *reason = r->version == c->version ? reason_to_cancel(c, r) : NULL;
    return reason && record_cancel_automatic_plan(r, reason, wall_ms_of(c));
}

/* --- job queues --- */

static bool queues_are_due(struct colocator *c, const struct record *r) {
    if (r->owner == NULL || now_of(c) < c->queues_us) return false;
    if (queue_keeper_is_due(&c->measurement, c->clients, may_start_plan(c, r))) return true;
    c->queues_us = now_of(c) + SHARDS_US;
    return false;
}

static bool step_queues(void *arg, struct record *r, struct buf *why) {
    struct colocator *c = arg;
    c->queues_us = now_of(c) + QUEUES_REST_US;
    return r->version == c->version && r->version == record_of(c)->version &&
           queue_keeper_step(&c->measurement, c->clients, may_start_plan(c, r), r, why);
}

/* --- lifecycle --- */

/* How long this sentinel lets the working ones before it act first. */
static int64_t stagger_us(const struct colocator *c, const struct record *r) {
    int64_t us = 0;
    for (unsigned i = 0; i < r->sentinel_count; i++) {
        if (strcmp(r->sentinels[i].id, controller_id(controller_of(c))) == 0) break;
        if (controller_voter_state(controller_of(c), r->sentinels[i].id, now_of(c) - PROBE_US) == VOTER_READY)
            us += STAGGER_US;
    }
    return us;
}

/* Call it while there is work to do. */
static bool may_act(struct colocator *c, const struct record *r) {
    if (c->due_us == 0) c->due_us = now_of(c);
    return now_of(c) >= c->due_us + stagger_us(c, r) && now_of(c) >= c->retry_us &&
           controller_has_majority(controller_of(c));
}

void colocator_tick(struct colocator *c) {
    const struct record *r = record_of(c);
    follow_record(c, r);
    if (measurement_tick(&c->measurement) || c->changing) return;
    if (queues_are_due(c, r)) {
        if (may_act(c, r)) submit(c, step_queues, on_changed, c);
        return;
    }
    if (c->times == NULL) return;
    if (c->measurement.version) {
        (c->measurement.filling == SLOT_MAP_NONE ? place_measured_set : relieve_measured_shard)(c, r);
        return;
    }
    if (r->group_count > 1 && now_of(c) - c->shards_us >= SHARDS_US) follow_shards(c, r);
    if (unmarked_set(c, &r->colocation) == NULL) c->obstacle.what = OBSTACLE_NONE;
    bool cancels = reason_to_cancel(c, r) != NULL, updates = needs_update(c, &r->colocation);
    const struct colocation_set *set = next_set(c, r);
    uint16_t filling = next_filling(c, r);
    if (!cancels && !updates && set == NULL && filling == SLOT_MAP_NONE) {
        c->due_us = 0;
        return;
    }
    if (!may_act(c, r)) return;
    if (cancels)
        submit(c, cancel_plan, on_changed, c);
    else if (updates)
        submit(c, update, on_changed, c);
    else if (filling != SLOT_MAP_NONE)
        measurement_begin_relief(&c->measurement, filling, relief_target(r, c->shards, filling));
    else
        measurement_begin(&c->measurement, &set->slots);
}

void colocator_init(struct colocator *c, struct monitored *monitored, const struct clients *clients) {
    *c = (struct colocator){.monitored = monitored, .clients = clients};
    measurement_init(&c->measurement, monitored);
}

void colocator_close(struct colocator *c) {
    measurement_end(&c->measurement);
}

bool colocator_drain(struct colocator *c) {
    measurement_tick(&c->measurement);
    return survey_links_drained(&c->measurement.links);
}

void colocator_deinit(struct colocator *c) {
    measurement_deinit(&c->measurement);
    mem_free(c->reported);
    mem_free(c->shards);
    mem_free(c->times);
}
