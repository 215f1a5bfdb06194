/* The sets of slots, and their lines in the record (colocation.h). There are few sets, so lookups scan them.
 */
#include "common/record/colocation.h"
#include "common/base/mem.h"
#include "common/record/words.h"
#include <inttypes.h>

static const char *const reason_names[COLOCATION_REASONS] = {"crossing", "waiting", "borrowing", "too-large"};
static const char *const obstacle_names[COLOCATION_OBSTACLES] = {"none",     "operation", "no-room", "return",
                                                                 "reserved", "budget",    "failed"};
static const char *const line_names[] = {"colocation", "colocation-set", "colocation-left"};
enum line { LINE_HEAD, LINE_SET, LINE_DEPARTURE, LINES };

void colocation_deinit(struct colocation *c) {
    mem_free(c->sets);
    mem_free(c->departures);
    *c = (struct colocation){0};
}

static void *copy_of(const void *bytes, size_t len) {
    return len ? memcpy(mem_alloc(len), bytes, len) : NULL;
}

void colocation_copy(struct colocation *to, const struct colocation *from) {
    *to = *from;
    to->sets = copy_of(from->sets, from->set_count * sizeof(*from->sets));
    to->departures = copy_of(from->departures, from->departure_count * sizeof(*from->departures));
}

/* --- sets --- */

struct colocation_set *colocation_set_of(const struct colocation *c, unsigned slot) {
    COLOCATION_FOR(set, c) {
        if (slot_list_has(&set->slots, slot)) return set;
    }
    return NULL;
}

bool colocation_has(const struct colocation *c, const struct slot_list *slots) {
    const struct colocation_set *set = slots->count ? colocation_set_of(c, slots->slots[0]) : NULL;
    SLOT_LIST_FOR(slot, slots) {
        if (set == NULL || !slot_list_has(&set->slots, *slot)) return false;
    }
    return set != NULL;
}

static bool overlaps(const struct slot_list *a, const struct slot_list *b) {
    SLOT_LIST_FOR(slot, a) {
        if (slot_list_has(b, *slot)) return true;
    }
    return false;
}

/* Adds the sets that overlap `slots` to *merged, which has those slots. Returns whether the limits hold. */
static bool merge(const struct colocation *c, const struct slot_list *slots, struct colocation_set *merged) {
    unsigned others = 0;
    COLOCATION_FOR(set, c) {
        if (!overlaps(slots, &set->slots)) {
            others += set->slots.count;
            continue;
        }
        SLOT_LIST_FOR(slot, &set->slots) {
            slot_list_add(&merged->slots, *slot);
        }
        if (set->reason > merged->reason) merged->reason = set->reason;
    }
    return colocation_is_on(c) && slots->count > 1 && !merged->slots.overflows &&
           others + merged->slots.count <= COLOCATION_SLOTS_MAX;
}

bool colocation_can_join(const struct colocation *c, const struct slot_list *slots) {
    return merge(c, slots, &(struct colocation_set){.slots = *slots});
}

static void append_set(struct colocation *c, const struct colocation_set *set) {
    c->sets = mem_realloc(c->sets, (c->set_count + 1) * sizeof(*set));
    c->sets[c->set_count++] = *set;
}

static void remove_set(struct colocation *c, struct colocation_set *set) {
    memmove(set, set + 1, (size_t)(c->sets + --c->set_count - set) * sizeof(*set));
}

bool colocation_join(struct colocation *c, const struct slot_list *slots, enum colocation_reason reason) {
    struct colocation_set merged = {.slots = *slots, .reason = reason};
    if (colocation_has(c, slots) || !merge(c, slots, &merged)) return false;
    for (unsigned i = c->set_count; i-- > 0;)
        if (overlaps(slots, &c->sets[i].slots)) remove_set(c, &c->sets[i]);
    append_set(c, &merged);
    return true;
}

void colocation_leave(struct colocation *c, unsigned slot) {
    struct colocation_set *set = colocation_set_of(c, slot);
    struct slot_list rest = {0};
    if (set == NULL) return;
    SLOT_LIST_FOR(member, &set->slots) {
        if (*member != slot) slot_list_add(&rest, *member);
    }
    set->slots = rest;
    if (rest.count < 2) remove_set(c, set);
}

uint16_t colocation_owner(const struct slot_list *slots, const uint16_t *owner) {
    if (owner == NULL || slots->count == 0) return SLOT_MAP_NONE;
    SLOT_LIST_FOR(slot, slots) {
        if (owner[*slot] != owner[slots->slots[0]]) return SLOT_MAP_NONE;
    }
    return owner[slots->slots[0]];
}

/* --- words --- */

const char *colocation_reason_name(enum colocation_reason reason) {
    return reason_names[reason];
}

enum colocation_reason colocation_take_reason(struct slice *rest) {
    return (enum colocation_reason)take_choice(rest, reason_names, COLOCATION_REASONS);
}

const char *colocation_reason_text(enum colocation_reason reason) {
    static const char *const texts[COLOCATION_REASONS] = {
        [COLOCATION_CROSSING] = "requests kept crossing shards",
        [COLOCATION_WAITING] = "workers waited on several shards",
        [COLOCATION_BORROWING] = "requests copied large values between shards",
        [COLOCATION_TOO_LARGE] = "a request could not run across shards"};
    return texts[reason];
}

const char *colocation_obstacle_text(enum colocation_obstacle obstacle) {
    static const char *const texts[COLOCATION_OBSTACLES] = {
        [OBSTACLE_NONE] = "",
        [OBSTACLE_OPERATION] =
            "a server is down or hides keys, or a backup, restore or import has not finished",
        [OBSTACLE_NO_ROOM] = "no shard has room and keeps the keys as safe; add memory or a shard",
        [OBSTACLE_RETURN] = "a slot would return to a shard that it left within a day; use 'torc-ctl move'",
        [OBSTACLE_RESERVED] = "a shard is reserved for one of the slots; use 'torc-ctl move'",
        [OBSTACLE_BUDGET] = "there were too many automatic moves within a day; use 'torc-ctl move'",
        [OBSTACLE_FAILED] = "the move failed or was cancelled, and will be tried again"};
    return texts[obstacle];
}

/* --- lines --- */

bool colocation_has_line(struct slice word) {
    return take_choice(&word, line_names, LINES) != LINES;
}

/* A reason or an obstacle of a later release counts as the first. */
static bool parse_set(struct colocation *c, struct slice rest) {
    struct colocation_set set = {0};
    if (!slot_list_parse(&set.slots, next_word(&rest)) || !colocation_can_join(c, &set.slots)) return false;
    COLOCATION_FOR(other, c) {
        if (overlaps(&set.slots, &other->slots)) return false;
    }
    set.reason = colocation_take_reason(&rest) % COLOCATION_REASONS;
    set.obstacle = take_choice(&rest, obstacle_names, COLOCATION_OBSTACLES) % COLOCATION_OBSTACLES;
    append_set(c, &set);
    return rest.len == 0;
}

static bool parse_departure(struct colocation *c, struct slice rest) {
    struct colocation_departure d = {0};
    if (c->departure_count == COLOCATION_DEPARTURES_MAX || !take_name(&rest, d.group) ||
        !take_number(&rest, &d.at_ms) || !slot_list_parse(&d.slots, rest))
        return false;
    c->departures = mem_realloc(c->departures, (c->departure_count + 1) * sizeof(d));
    c->departures[c->departure_count++] = d;
    return true;
}

bool colocation_parse_line(struct colocation *c, struct slice word, struct slice rest) {
    enum line line = (enum line)take_choice(&word, line_names, LINES);
    if ((line == LINE_HEAD) == colocation_is_on(c)) return false; /* `colocation` comes first, and once */
    switch (line) {
    case LINE_HEAD:
        return take_number(&rest, &c->lapse_s) && c->lapse_s && c->lapse_s <= COLOCATION_LAPSE_MAX_S &&
               take_number(&rest, &c->pause_id) && rest.len == 0;
    case LINE_SET: return parse_set(c, rest);
    case LINE_DEPARTURE: return parse_departure(c, rest);
    case LINES: break;
    }
    return false;
}

void colocation_print(const struct colocation *c, struct buf *out) {
    if (!colocation_is_on(c)) return;
    buf_printf(out, "colocation %" PRIu64 " %" PRIu64 "\n", c->lapse_s, c->pause_id);
    COLOCATION_FOR(set, c) {
        buf_append_str(out, "colocation-set ");
        slot_list_print(&set->slots, out);
        buf_printf(out, " %s %s\n", reason_names[set->reason], obstacle_names[set->obstacle]);
    }
    for (unsigned i = 0; i < c->departure_count; i++) {
        buf_printf(out, "colocation-left %s %" PRIu64 " ", c->departures[i].group, c->departures[i].at_ms);
        slot_list_print(&c->departures[i].slots, out);
        buf_append_char(out, '\n');
    }
}
