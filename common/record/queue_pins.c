/* The table of queues, and their lines in the record (see queue_pins.h). */
#include "common/record/queue_pins.h"
#include "common/base/panic.h"
#include "common/base/split.h"
#include "common/commands/key_search.h"
#include "common/record/words.h"
#include <inttypes.h>

/* These libraries give each job a key of its own, so moves of slots cannot bring a queue together. The
 * numbers are part of SCAN's cursors. */
static const struct {
    const char *item, *pin;
} queues[QUEUE_PINS] = {{"bull", "bull:*"}, {"rq", "rq:*"}};

static const char *const state_names[QUEUE_PIN_STATES] = {"unused",  "adding", "kept",   "off",    "failed",
                                                          "filling", "large",  "tagged", "direct", "manual"};

struct pin queue_pin_of(unsigned queue) {
    struct pin pin;
    must(queue < QUEUE_PINS);
    must(pin_parse(&pin, slice_of(queues[queue].pin), &(struct buf){0}));
    return pin;
}

const char *queue_pin_item(unsigned queue) {
    return queues[queue].item;
}

unsigned queue_pin_overlapping(const struct pin *pin) {
    for (unsigned queue = 0; pin->db == PIN_NO_DB && queue < QUEUE_PINS; queue++) {
        size_t len = strlen(queues[queue].pin) - 1;
        if (memcmp(pin->name, queues[queue].pin, len < pin->prefix_len ? len : pin->prefix_len) == 0)
            return queue;
    }
    return QUEUE_PINS;
}

unsigned queue_pin_find(const struct pin *pin) {
    unsigned queue = 0;
    while (queue < QUEUE_PINS && strcmp(pin->name, queues[queue].pin) != 0)
        queue++;
    return queue;
}

/* --- lines --- */

static bool take_head(struct slice *line, unsigned queue) {
    return slice_eq(next_word(line), SLICE("queue-pin")) &&
           slice_eq(next_word(line), slice_of(queues[queue].pin));
}

struct queue_pin queue_pin_read(const struct record *r, unsigned queue) {
    for (struct slice rest = buf_slice(&r->others); rest.len;) {
        struct slice line = slice_take_until(&rest, '\n');
        uint64_t is_automatic, at_ms, rest_ms;
        if (!take_head(&line, queue)) continue;
        unsigned state = take_choice(&line, state_names, QUEUE_PIN_STATES);
        if (state == QUEUE_PIN_STATES || !take_number(&line, &is_automatic) || !take_number(&line, &at_ms) ||
            !take_number(&line, &rest_ms))
            return (struct queue_pin){.state = QUEUE_PIN_MANUAL};
        /* A sentinel of release 0.5.0 also removes a pin for its size. */
        if (is_automatic && (state == QUEUE_PIN_FILLING || state == QUEUE_PIN_LARGE)) state = QUEUE_PIN_KEPT;
        return (struct queue_pin){(enum queue_pin_state)state, is_automatic != 0, at_ms, rest_ms};
    }
    return (struct queue_pin){0};
}

void queue_pin_write(struct record *r, unsigned queue, struct queue_pin line) {
    struct buf others = {0};
    for (struct slice rest = buf_slice(&r->others); rest.len;) {
        struct slice other = slice_take_until(&rest, '\n'), words = other;
        if (take_head(&words, queue)) continue;
        buf_append_slice(&others, other);
        buf_append_char(&others, '\n');
    }
    buf_printf(&others, "queue-pin %s %s %d %" PRIu64 " %" PRIu64 "\n", queues[queue].pin,
               state_names[line.state], line.is_automatic, line.at_ms, line.rest_ms);
    buf_deinit(&r->others);
    r->others = others;
}

bool queue_pin_is_automatic(const struct record *r, const struct pin *pin) {
    unsigned queue = queue_pin_find(pin);
    return queue < QUEUE_PINS && pins_has(&r->pins, pin) && queue_pin_read(r, queue).is_automatic;
}

/* --- cursors --- */

#define CURSOR_UNIT (SLOT_CURSOR_FLAG >> QUEUE_PINS)
#define CURSOR_MASK (SLOT_CURSOR_FLAG - CURSOR_UNIT)

uint8_t queue_pins_in_force(const struct pins *pins) {
    unsigned bits = 0;
    for (unsigned i = 0; i < pins->count; i++)
        bits |= 1u << queue_pin_find(&pins->all[i]);
    return (uint8_t)(bits % (1u << QUEUE_PINS));
}

uint64_t queue_pins_mark_cursor(uint64_t cursor, uint8_t in_force) {
    return slot_cursor_is(cursor) ? (cursor & ~CURSOR_MASK) | in_force * CURSOR_UNIT : cursor;
}

uint64_t queue_pins_resume_cursor(uint64_t cursor, uint8_t in_force) {
    return slot_cursor_is(cursor) && (cursor & CURSOR_MASK) == in_force * CURSOR_UNIT ? cursor & ~CURSOR_MASK
                                                                                      : 0;
}

/* --- words --- */

const char *queue_pin_state_name(enum queue_pin_state state) {
    return state_names[state];
}

const char *queue_pin_reason(enum queue_pin_state state) {
    static const char crossing[] = "a job queue is slow across shards";
    static const char *const texts[QUEUE_PIN_STATES] = {
        [QUEUE_PIN_UNUSED] = "",
        [QUEUE_PIN_ADDING] = crossing,
        [QUEUE_PIN_KEPT] = crossing,
        [QUEUE_PIN_OFF] = "automatic moves were turned off",
        [QUEUE_PIN_FAILED] = "the last attempt failed",
        [QUEUE_PIN_FILLING] = "its shard had too little free memory for a backlog",
        [QUEUE_PIN_LARGE] = "its keys are too many or too large to move quickly",
        [QUEUE_PIN_TAGGED] = "some of its keys have hash tags",
        [QUEUE_PIN_DIRECT] = "a client without a proxy would notice the pin",
        [QUEUE_PIN_MANUAL] = "an operator has decided so"};
    return texts[state];
}
