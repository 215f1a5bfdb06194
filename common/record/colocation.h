/* Colocation: sets of slots that requests use together, and that the sentinels keep on one shard.
 * docs/internals/colocation.md explains the whole. The record has these lines while it is on:
 *
 *      colocation <seconds until an unused slot leaves its set> <id of the pause, or 0>
 *      colocation-set <slots> <reason> <obstacle>
 *      colocation-left <group> <wall clock ms> <slots>       an automatic move took them from this group
 *
 * Sentinels of older releases keep the lines unchanged while slots and groups change. So the lines are valid
 * whatever the rest of the record says. */
#ifndef TORC_RECORD_COLOCATION_H
#define TORC_RECORD_COLOCATION_H

#include "common/slots/slot_list.h"
#include "common/slots/slot_map.h"

#define COLOCATION_SLOTS_MAX      500 /* in all sets: 3 % of the slots */
#define COLOCATION_DEPARTURES_MAX 500
#define COLOCATION_LAPSE_S        3600
#define COLOCATION_LAPSE_MAX_S    (30 * 86400)

/* In rising order of urgency. A set shows the most urgent reason that it has had. */
enum colocation_reason {
    COLOCATION_CROSSING,
    COLOCATION_WAITING,
    COLOCATION_BORROWING,
    COLOCATION_TOO_LARGE,
    COLOCATION_REASONS
};

/* Why a set's slots stay on several shards. */
enum colocation_obstacle {
    OBSTACLE_NONE,
    OBSTACLE_OPERATION,
    OBSTACLE_NO_ROOM,
    OBSTACLE_RETURN,
    OBSTACLE_RESERVED,
    OBSTACLE_BUDGET,
    OBSTACLE_FAILED,
    COLOCATION_OBSTACLES
};

struct colocation_set {
    struct slot_list slots; /* at least two, which are in no other set */
    enum colocation_reason reason;
    enum colocation_obstacle obstacle;
};

struct colocation_departure {
    char group[SLOT_MAP_NAME_MAX + 1];
    uint64_t at_ms;
    struct slot_list slots;
};

/* Zero-initialised, it is off. */
struct colocation {
    uint64_t lapse_s;                        /* 0: it is off, and the rest is empty */
    uint64_t pause_id;                       /* of the operator's command for which moves wait; 0: none */
    struct colocation_set *sets;             /* owned */
    struct colocation_departure *departures; /* owned; oldest first */
    unsigned set_count, departure_count;
};

#define COLOCATION_FOR(set, c)                                                                               \
    for (struct colocation_set *set = (c)->sets; set && set < (c)->sets + (c)->set_count; set++)

static inline bool colocation_is_on(const struct colocation *c) {
    return c->lapse_s != 0;
}
void colocation_deinit(struct colocation *c);
/* `to` is overwritten without being freed. */
void colocation_copy(struct colocation *to, const struct colocation *from);

/* NULL if the slot is in no set. */
struct colocation_set *colocation_set_of(const struct colocation *c, unsigned slot);
/* Whether one set has all these slots. */
bool colocation_has(const struct colocation *c, const struct slot_list *slots);
/* Whether the limits allow a set with these slots and all sets that have one of them. */
bool colocation_can_join(const struct colocation *c, const struct slot_list *slots);
/* Makes that set. Returns false if it exists already, or if the limits forbid it. */
bool colocation_join(struct colocation *c, const struct slot_list *slots, enum colocation_reason reason);
/* Takes the slot out of its set, and removes a set that is left with one slot. */
void colocation_leave(struct colocation *c, unsigned slot);

/* The owner of all the slots by this table, or SLOT_MAP_NONE if they have different ones. */
uint16_t colocation_owner(const struct slot_list *slots, const uint16_t *owner);

const char *colocation_reason_name(enum colocation_reason reason);
/* Consumes a word. Returns COLOCATION_REASONS if it names no reason. */
enum colocation_reason colocation_take_reason(struct slice *rest);
/* Parts of sentences for the operator. The text of OBSTACLE_NONE is "". */
const char *colocation_reason_text(enum colocation_reason reason);
const char *colocation_obstacle_text(enum colocation_obstacle obstacle);

/* Whether `word` is the first word of one of the lines above. */
bool colocation_has_line(struct slice word);
/* Parses such a line. `rest` is what follows the first word. */
bool colocation_parse_line(struct colocation *c, struct slice word, struct slice rest);
void colocation_print(const struct colocation *c, struct buf *out);

#endif
