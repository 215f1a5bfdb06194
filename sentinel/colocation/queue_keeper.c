/* See queue_keeper.h. */
#include "sentinel/colocation/queue_keeper.h"
#include "common/base/mem.h"
#include "common/metrics/info_text.h"
#include "sentinel/clients/proxies.h"
#include "sentinel/colocation/queue_rules.h"
#include <sys/param.h>

/* How long clients may wait while a pin's keys are copied. Both limits leave time for the switch within a
 * proxy's timeout. */
#define ADD_WAIT_MS    2000
#define REMOVE_WAIT_MS 3000

static struct slice info_of(const struct measurement *m, const char *id) {
    const struct server *s = monitored_find(m->monitored, id);
    return s ? buf_slice(&s->info.text) : SLICE("");
}

static uint64_t number_of(struct slice info, const char *field, unsigned queue) {
    return (uint64_t)info_text_number(info_text_item(info_text_field(info, field), queue_pin_item(queue)));
}

static void read_group(const struct measurement *m, const struct record_group *g, unsigned queue,
                       struct queue_facts *f) {
    for (unsigned i = 0; i < g->member_count; i++) {
        struct slice info = info_of(m, g->members[i].id);
        f->has_older_server |= !info_text_has(info, "queue_pin_direct");
        f->has_direct_client |= number_of(info, "queue_pin_direct", queue) != 0;
    }
    struct slice info = info_of(m, g->primary);
    f->largest_shard_keys = MAX(f->largest_shard_keys, (uint64_t)info_text_key_count(info));
}

/* The caller has set `may_move` and `is_growing`. */
static bool next_step(const struct measurement *m, const struct clients *clients, struct queue_facts f,
                      unsigned queue, struct queue_pin *next) {
    const struct record *r = controller_record(m->monitored->controller);
    f.wall_ms = (uint64_t)io_wall_us(m->monitored->watch.io) / 1000;
    for (unsigned i = 0; colocation_is_on(&r->colocation) && i < r->group_count; i++)
        f.crossings += number_of(info_of(m, r->groups[i].primary), "queue_pin_crossings", queue);
    enum queue_pin_state state = queue_pin_read(r, queue).state;
    if (state == QUEUE_PIN_MANUAL || (state == QUEUE_PIN_UNUSED && f.crossings == 0 && !f.is_growing))
        return false;

    struct shard_facts *shards = mem_alloc((r->group_count + 1) * sizeof(*shards));
    measurement_read_monitoring(m, shards);
    f.shards = shards;
    f.has_older_proxy = clients_proxy_without_queue_pins(clients) != NULL;
    for (unsigned i = 0; i < r->group_count; i++)
        if (r->groups[i].slots) read_group(m, &r->groups[i], queue, &f);
    bool is_due = queue_rules_next(r, queue, &f, next);
    mem_free(shards);
    return is_due;
}

/* Returns QUEUE_PINS if no step is due. A new change replaces the outcome of the last, so it comes second. */
static unsigned next_queue(const struct measurement *m, const struct clients *clients, bool may_move,
                           struct queue_pin *next) {
    unsigned found = QUEUE_PINS;
    for (unsigned queue = 0; queue < QUEUE_PINS; queue++) {
        struct queue_pin step;
        if (!next_step(m, clients, (struct queue_facts){.may_move = may_move}, queue, &step)) continue;
        *next = step;
        found = queue;
        if (step.rest_ms == 0) break;
    }
    return found;
}

bool queue_keeper_is_due(const struct measurement *m, const struct clients *clients, bool may_move) {
    return next_queue(m, clients, may_move, &(struct queue_pin){0}) < QUEUE_PINS;
}

static bool take_step(const struct measurement *m, unsigned queue, struct queue_pin next, struct record *r,
                      struct buf *why) {
    struct pin_change change = {.id = rng_next(m->monitored->rng) >> 3 << 2 | 2,
                                .removes = next.state != QUEUE_PIN_ADDING,
                                .pin = queue_pin_of(queue),
                                .wait_ms = next.state == QUEUE_PIN_ADDING ? ADD_WAIT_MS : REMOVE_WAIT_MS};
    if (next.rest_ms == 0)
        r->version++;
    else if (!controller_pins_begin(m->monitored->controller, r, &change, why))
        return false;
    else
        log_notice(m->monitored->watch.log, "%s %s, because %s", change.removes ? "Unpinning" : "Pinning",
                   change.pin.name, queue_pin_reason(next.state));
    queue_pin_write(r, queue, next);
    return true;
}

bool queue_keeper_step(const struct measurement *m, const struct clients *clients, bool may_move,
                       struct record *r, struct buf *why) {
    struct queue_pin next = {0};
    unsigned queue = next_queue(m, clients, may_move, &next);
    return queue < QUEUE_PINS && take_step(m, queue, next, r, why);
}

bool queue_keeper_pin_early(const struct measurement *m, const struct clients *clients, unsigned queue,
                            struct record *r, struct buf *why) {
    struct queue_pin next;
    return next_step(m, clients, (struct queue_facts){.may_move = true, .is_growing = true}, queue, &next) &&
           next.state == QUEUE_PIN_ADDING && take_step(m, queue, next, r, why);
}
