/* Queue pins: the pins that the sentinels add and remove by themselves, for the default prefixes of job
 * queues (docs/internals/colocation.md). They are ordinary pins. The record has one more line for each that
 * has a state to remember:
 *
 *      queue-pin <pin> <state> <is_automatic> <at_ms> <rest_ms>
 *
 * The lines are among the record's `others`. Older sentinels keep them unchanged while pins change, so they
 * are valid whatever the rest of the record says. */
#ifndef TORC_RECORD_QUEUE_PINS_H
#define TORC_RECORD_QUEUE_PINS_H

#include "common/record/record.h"

#define QUEUE_PINS 2
/* Clients wait while a pin is added, so its keys must be few enough to move within seconds. */
#define QUEUE_PIN_KEYS_MAX 100000
/* Scripts wait while a shard searches its keys, so a shard with more keys gets no new pin. */
#define QUEUE_PIN_SEARCHED_MAX 5000000
/* A server sends this instead of a pin report (pin_change.h), so that the sentinels read its INFO at once. */
#define QUEUE_PIN_ALERT "direct"

enum queue_pin_state {
    QUEUE_PIN_UNUSED, /* there is no line */
    QUEUE_PIN_ADDING,
    QUEUE_PIN_KEPT,
    /* The reasons not to keep it: */
    QUEUE_PIN_OFF,
    QUEUE_PIN_FAILED,
    QUEUE_PIN_FILLING,
    QUEUE_PIN_LARGE,
    QUEUE_PIN_TAGGED,
    QUEUE_PIN_DIRECT,
    QUEUE_PIN_MANUAL, /* also stands for the states of later releases */
    QUEUE_PIN_STATES
};

struct queue_pin {
    enum queue_pin_state state;
    bool is_automatic; /* the sentinels have begun to add the pin, and have not seen it gone */
    uint64_t at_ms;    /* of the last step, by the wall clock */
    uint64_t rest_ms;  /* between the change that this step began and a further removal; 0: it began none */
};

/* A queue is a number below QUEUE_PINS. */
struct pin queue_pin_of(unsigned queue);
const char *queue_pin_item(unsigned queue); /* its name in INFO */
/* The queue whose pin equals or overlaps `pin`, or QUEUE_PINS. */
unsigned queue_pin_overlapping(const struct pin *pin);
/* The queue with exactly this pin, or QUEUE_PINS. */
unsigned queue_pin_find(const struct pin *pin);

struct queue_pin queue_pin_read(const struct record *r, unsigned queue);
/* The caller raises the version. */
void queue_pin_write(struct record *r, unsigned queue, struct queue_pin line);
/* Whether the record has this pin because the sentinels have added it. */
bool queue_pin_is_automatic(const struct record *r, const struct pin *pin);

/* A scan by slot (common/commands/key_search.h) begins again when a queue pin changes. So the top bits of its
 * position say which were in force. */
uint8_t queue_pins_in_force(const struct pins *pins); /* a bit for each queue */
uint64_t queue_pins_mark_cursor(uint64_t cursor, uint8_t in_force);
/* Returns 0 if the scan must begin again. */
uint64_t queue_pins_resume_cursor(uint64_t cursor, uint8_t in_force);

const char *queue_pin_state_name(enum queue_pin_state state);
/* Completes "because ...". */
const char *queue_pin_reason(enum queue_pin_state state);

/* The id of an operator's change is odd, in all releases. */
static inline bool pin_change_is_automatic(const struct pin_change *change) {
    return change->id && change->id % 2 == 0;
}

#endif
