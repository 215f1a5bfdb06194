/* The guard's state machine. state.c has the drawing and the table of allowed transitions. */
#ifndef TORC_GUARD_STATE_H
#define TORC_GUARD_STATE_H

#include "common/failover/member_state.h"

/* The unmanaged states come first, so that guard_state_is_managed is one comparison. */
enum guard_state {
    GUARD_STARTING,  /* not managed, and still loading its files: a record is stored, but not applied yet */
    GUARD_UNMANAGED, /* behaves as a plain Redis server */

    GUARD_LOADING,         /* managed according to torc.guard, and still loading its files */
    GUARD_FENCED_REPLICA,  /* its data may be stale: data commands get a LOADING error */
    GUARD_JOINING,         /* a replica that has not caught up with the primary of the current epoch */
    GUARD_FOLLOWING,       /* a replica that has caught up with it */
    GUARD_PRIMARY,         /* serves clients, and checks its lease before replies are sent */
    GUARD_PRIMARY_EXPIRED, /* the lease has expired: commands are held and replies are withheld */
    GUARD_FENCED_PRIMARY,  /* may not serve its epoch any more: commands are held until it has a new role */
    GUARD_FENCED_EXPIRED,  /* a fenced primary that still withholds replies from when its lease expired */
};
#define GUARD_STATES (GUARD_FENCED_EXPIRED + 1)

/* Whether the table allows this transition. Staying in a state is always allowed. */
bool guard_state_may_change(enum guard_state from, enum guard_state to);
/* The only way to change the state. It panics on a transition that the table does not allow. */
void guard_state_change(enum guard_state *state, enum guard_state to);
/* The coarser state that sentinels and INFO see. guard_member_state makes one exception to it. */
enum member_state guard_state_reported(enum guard_state state);

static inline bool guard_state_is_managed(enum guard_state state) {
    return state > GUARD_UNMANAGED;
}
static inline bool guard_state_is_loading(enum guard_state state) {
    return state == GUARD_STARTING || state == GUARD_LOADING;
}
/* The primary of its epoch, with or without a lease. */
static inline bool guard_state_is_primary(enum guard_state state) {
    return state == GUARD_PRIMARY || state == GUARD_PRIMARY_EXPIRED;
}
static inline bool guard_state_is_fenced_primary(enum guard_state state) {
    return state == GUARD_FENCED_PRIMARY || state == GUARD_FENCED_EXPIRED;
}
static inline bool guard_state_withholds_replies(enum guard_state state) {
    return state == GUARD_PRIMARY_EXPIRED || state == GUARD_FENCED_EXPIRED;
}
/* Commands that touch data wait, and are run by whatever the server becomes. */
static inline bool guard_state_holds_commands(enum guard_state state) {
    return state == GUARD_LOADING || state == GUARD_PRIMARY_EXPIRED || guard_state_is_fenced_primary(state);
}

#endif
