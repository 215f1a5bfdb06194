/* The plan that the sentinels carry out: which slots go from which group to which. It is part of the record,
 * so any sentinel can continue it. The lines stay after the plan has ended, until the next plan replaces
 * them.
 *
 *      plan <id> <state> <started ms> <ended ms> <bytes per second> <slots done> <keys> <bytes> <retries>
 *           <failures> [<reason…>]
 *      plan-step <source> <target> <slots>
 *      plan-remove <group>
 *      plan-outcome <source> <target> moved|aborted <keys> <bytes> <slots> [<reason…>]
 *
 * A step does not change while the plan runs. What is left of it is the slots that its source still owns. */
#ifndef TORC_RECORD_MOVE_PLAN_H
#define TORC_RECORD_MOVE_PLAN_H

#include "common/record/move_line.h"

#define PLAN_ID_LEN       40
#define PLAN_STEPS_MAX    4096
#define PLAN_OUTCOMES_MAX 8
/* The id of a plan that the sentinels have started by themselves (colocation.h) begins with this. */
#define PLAN_AUTOMATIC_PREFIX "000000000000"

enum move_plan_state {
    PLAN_NONE, /* the record has no plan */
    PLAN_RUNNING,
    PLAN_CANCELLING, /* it waits for a move that can no longer be aborted */
    PLAN_DONE,
    PLAN_CANCELLED,
    PLAN_FAILED,
};

struct move_plan_step {
    char source[SLOT_MAP_NAME_MAX + 1], target[SLOT_MAP_NAME_MAX + 1];
    char *slots; /* owned; a valid list that is not empty */
};

/* How one move's copy ended. */
struct move_plan_outcome {
    struct move_plan_step step;
    bool moved;
    uint64_t keys, bytes;
    char reason[MOVE_REASON_MAX + 1];
};

struct move_plan {
    char id[PLAN_ID_LEN + 1];
    enum move_plan_state state;
    uint64_t started_ms, ended_ms; /* wall clock, only shown */
    uint64_t bytes_per_second;     /* 0: no limit */
    uint64_t slots_done, keys_done, bytes_done;
    uint64_t retries;  /* moves that were aborted */
    uint64_t failures; /* those since the last success that no failover explains */
    char reason[MOVE_REASON_MAX + 1];
    char remove[SLOT_MAP_NAME_MAX + 1]; /* the group to remove at the end, or "" */
    struct move_plan_step *steps;       /* owned */
    struct move_plan_outcome *outcomes; /* owned; the latest ones, oldest first */
    unsigned step_count, outcome_count;
};

void move_plan_deinit(struct move_plan *p);
const char *move_plan_state_name(enum move_plan_state state);
static inline bool move_plan_is_active(const struct move_plan *p) {
    return p->state == PLAN_RUNNING || p->state == PLAN_CANCELLING;
}
static inline bool move_plan_is_automatic(const char *id) {
    return strncmp(id, PLAN_AUTOMATIC_PREFIX, sizeof(PLAN_AUTOMATIC_PREFIX) - 1) == 0;
}
/* Whether a step or the removal names this group, whatever the plan's state. */
bool move_plan_names(const struct move_plan *p, const char *group);
unsigned move_plan_slot_count(const struct move_plan *p);

void move_plan_add_step(struct move_plan *p, const char *source, const char *target,
                        const struct slot_set *slots);
/* Notes how the move's copy ended, and forgets the oldest outcome if there are too many. */
void move_plan_add_outcome(struct move_plan *p, const struct move *m, uint64_t keys, uint64_t bytes,
                           const char *reason);
void move_plan_set_reason(struct move_plan *p, const char *reason);

/* Whether `word` is the first word of one of the lines above. */
bool move_plan_has_line(struct slice word);
/* Parses such a line. `rest` is what follows the first word. */
bool move_plan_parse_line(struct move_plan *p, struct slice word, struct slice rest);
void move_plan_print(const struct move_plan *p, struct buf *out);

#endif
