/*      unused ─► adding ─► kept ─► off or direct, still automatic ─► the pin is removed
 *                   └─ refused ─► a rest ─► adding
 *
 * An operator's change of the pin leads from any state to `manual`, which is final. */
#include "sentinel/colocation/queue_rules.h"
#include "common/memory/fits.h"
#include "common/sites/sites.h"
#include "sentinel/record/colocation_changes.h"
#include <sys/param.h>

#define CROSSINGS_MIN  300
#define FILL_MARGIN    0.1  /* a new pin must have room to grow */
#define REST_MS_MIN    5000 /* after a removal that has failed */
#define REST_MS_MAX    3600000
#define FAILED_REST_MS 600000
#define ROOM_TO_ADD    ((uint64_t)512 << 20) /* free memory for the queue's backlog of jobs */

/* The record's latest change if it is about this pin, or NULL. */
static const struct pin_change *change_of(const struct record *r, const struct pin *pin) {
    return strcmp(r->pin_change.pin.name, pin->name) == 0 ? &r->pin_change : NULL;
}

static enum queue_pin_state state_of_refusal(const struct pin_change *change) {
    for (enum queue_pin_state state = QUEUE_PIN_LARGE; change && state <= QUEUE_PIN_DIRECT; state++)
        if (strstr(change->reason, queue_pin_reason(state))) return state;
    return QUEUE_PIN_FAILED;
}

/* Brings the line into agreement with the pins, which an older release may have changed. */
static struct queue_pin follow_pins(const struct record *r, const struct pin *pin, struct queue_pin line) {
    const struct pin_change *change = change_of(r, pin);
    bool is_pinned = pins_has(&r->pins, pin);
    bool is_manual = (change && change->state == PIN_CHANGE_DONE && !pin_change_is_automatic(change)) ||
                     sites_pin_home(r, pin->name) ||
                     (is_pinned ? !line.is_automatic : line.state == QUEUE_PIN_KEPT);
    if (line.state == QUEUE_PIN_UNUSED) return line;
    if (is_manual) return (struct queue_pin){.state = QUEUE_PIN_MANUAL};
    if (line.state == QUEUE_PIN_ADDING) line.state = is_pinned ? QUEUE_PIN_KEPT : state_of_refusal(change);
    line.is_automatic = is_pinned;
    return line;
}

static bool has_operation(const struct record *r, const struct queue_facts *f) {
    for (unsigned group = 0; group < r->group_count; group++)
        if (r->groups[group].slots && f->shards[group].has_operation) return true;
    return false;
}

static bool has_room(const struct shard_facts *shards, uint16_t group, uint64_t bytes) {
    return group != SLOT_MAP_NONE && fits(&shards[group].memory, memory_need_split(bytes, bytes), FITS_WRITE);
}

/* --- adding --- */

static bool has_rested(struct queue_pin line, uint64_t wall_ms) {
    if (line.state == QUEUE_PIN_UNUSED || line.state == QUEUE_PIN_OFF) return true;
    return line.state < QUEUE_PIN_DIRECT &&
           wall_ms > line.at_ms + (line.state == QUEUE_PIN_FAILED ? FAILED_REST_MS : DEPARTURE_MS);
}

/* The keys come from all shards. */
static bool can_gather(const struct record *r, const struct shard_facts *shards, uint16_t target) {
    if (!has_room(shards, target, ROOM_TO_ADD) || r->groups[target].home.only ||
        shard_is_filling(shard_fill(&shards[target]) + FILL_MARGIN, 0))
        return false;
    for (unsigned group = 0; group < r->group_count; group++)
        if (r->groups[group].slots &&
            (!placement_can_take(r, shards, group) || !placement_is_as_safe(r, shards, group, target)))
            return false;
    return true;
}

static bool should_add(const struct record *r, unsigned queue, const struct queue_facts *f) {
    for (unsigned i = 0; i < r->pins.count; i++)
        if (queue_pin_overlapping(&r->pins.all[i]) == queue) return false;
    uint16_t target = r->owner[queue_pin_of(queue).slot];
    bool is_alone = target != SLOT_MAP_NONE && r->groups[target].slots == SLOTS_COUNT;
    return colocation_is_on(&r->colocation) && (is_alone ? f->is_growing : f->crossings >= CROSSINGS_MIN) &&
           !f->has_older_server && !f->has_older_proxy && f->largest_shard_keys <= QUEUE_PIN_SEARCHED_MAX &&
           r->pins.count < PINS_MAX && can_gather(r, f->shards, target);
}

/* --- removing --- */

static enum queue_pin_state judge(const struct record *r, struct queue_pin line,
                                  const struct queue_facts *f) {
    if (line.state == QUEUE_PIN_UNUSED || line.state == QUEUE_PIN_MANUAL) return line.state;
    if (!colocation_is_on(&r->colocation)) return QUEUE_PIN_OFF;
    return line.is_automatic && f->has_direct_client ? QUEUE_PIN_DIRECT : line.state;
}

/* Clients wait in each attempt, so the attempts become rarer. Returns 0 during the rest between two. */
static uint64_t next_rest_ms(struct queue_pin line, uint64_t wall_ms) {
    if (line.rest_ms == 0) return REST_MS_MIN;
    return wall_ms > line.at_ms + line.rest_ms ? MIN(4 * line.rest_ms, REST_MS_MAX) : 0;
}

bool queue_rules_next(const struct record *r, unsigned queue, const struct queue_facts *facts,
                      struct queue_pin *next) {
    if (r->owner == NULL || pin_change_is_active(&r->pin_change)) return false;
    struct pin pin = queue_pin_of(queue);
    struct queue_pin old = queue_pin_read(r, queue), line = follow_pins(r, &pin, old);
    line.state = judge(r, line, facts);
    *next = (struct queue_pin){line.state, line.is_automatic, facts->wall_ms, 0};
    if (line.state != old.state || line.is_automatic != old.is_automatic) return true;
    if (!facts->may_move || line.state == QUEUE_PIN_KEPT || has_operation(r, facts)) return false;
    if (line.is_automatic) {
        next->rest_ms = next_rest_ms(line, facts->wall_ms);
    } else if (has_rested(line, facts->wall_ms) && should_add(r, queue, facts)) {
        *next = facts->has_direct_client
                    ? (struct queue_pin){QUEUE_PIN_DIRECT, false, facts->wall_ms, 0}
                    : (struct queue_pin){QUEUE_PIN_ADDING, true, facts->wall_ms, REST_MS_MIN};
        return true;
    }
    return next->rest_ms != 0;
}
