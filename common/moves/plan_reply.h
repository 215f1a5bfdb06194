/* The running or last plan of slot moves, as SENTINEL MIGRATE STATUS describes it. */
#ifndef TORC_COMMON_MOVES_PLAN_REPLY_H
#define TORC_COMMON_MOVES_PLAN_REPLY_H

#include "common/base/json.h"
#include "common/record/move_plan.h"

struct plan_status {
    char id[PLAN_ID_LEN + 1];
    enum move_plan_state state;
    char reason[MOVE_REASON_MAX + 1];       /* why it was cancelled or has failed */
    char retry_reason[MOVE_REASON_MAX + 1]; /* why a move was last aborted, if that was recent */
    char remove[SLOT_MAP_NAME_MAX + 1];
    uint64_t started_ms, ended_ms, bandwidth;
    uint64_t slots_done, slots_total, keys_done, bytes_done, retries;
    bool stuck;
    struct {
        bool active, copying;
        char source[SLOT_MAP_NAME_MAX + 1], target[SLOT_MAP_NAME_MAX + 1];
        char reason[MOVE_REASON_MAX + 1]; /* why it waits */
        uint64_t slots, bytes_done, bytes_total;
    } move;
};

/* Reads a reply that is not an error. */
void plan_status_read(struct plan_status *p, struct slice plan);
static inline bool plan_status_is_active(const struct plan_status *p) {
    return p->state == PLAN_RUNNING || p->state == PLAN_CANCELLING;
}
/* An estimate of the bytes that the whole plan copies. It is 0 while nothing is known. */
uint64_t plan_status_bytes_total(const struct plan_status *p);
/* Adds the plan's members to an open object. */
void plan_status_json(const struct plan_status *p, struct json *j);

#endif
