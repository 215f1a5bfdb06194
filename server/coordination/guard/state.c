/* The guard's states and the transitions between them.
 *
 *      STARTING ──► UNMANAGED ──(a record lists it)──► PRIMARY, JOINING, FENCED_PRIMARY or FENCED_REPLICA
 *
 *      LOADING ──► FENCED_REPLICA ◄──(fenced)── JOINING, FOLLOWING
 *                        │ caught up
 *                        ▼         caught up in this epoch
 *                     JOINING ◄─────────────────────────────► FOLLOWING
 *                                  new epoch, or data dropped
 *
 *                                  lease expired
 *                     PRIMARY ◄─────────────────────────────► PRIMARY_EXPIRED
 *                      │   ▲       lease renewed               │   ▲
 *               fenced ▼   │ confirmed in a later epoch        ▼   │
 *                  FENCED_PRIMARY                             FENCED_EXPIRED
 *
 * Three kinds of record connect these parts. One that promotes this server takes each replica state to
 * PRIMARY. One that names another primary takes each primary state to JOINING. One that no longer lists this
 * server takes each of them to UNMANAGED.
 *
 * To add a state, give it a row below, name it in the rows of its predecessors, and review the predicates in
 * state.h. */
#include "server/coordination/guard/state.h"
#include "common/base/panic.h"

#define TO(state) (1u << GUARD_##state)

static const struct {
    const char *name;
    enum member_state reported;
    unsigned successors;
} states[] = {
    [GUARD_STARTING] = {"starting", MEMBER_FREE, TO(UNMANAGED) | TO(LOADING)},
    [GUARD_UNMANAGED] = {"unmanaged", MEMBER_FREE,
                         TO(JOINING) | TO(PRIMARY) | TO(FENCED_REPLICA) | TO(FENCED_PRIMARY)},
    [GUARD_LOADING] = {"loading", MEMBER_FENCED, TO(FENCED_REPLICA)},
    [GUARD_FENCED_REPLICA] = {"fenced replica", MEMBER_FENCED, TO(UNMANAGED) | TO(JOINING) | TO(PRIMARY)},
    [GUARD_JOINING] = {"joining", MEMBER_JOINING,
                       TO(UNMANAGED) | TO(FOLLOWING) | TO(PRIMARY) | TO(FENCED_REPLICA)},
    [GUARD_FOLLOWING] = {"following", MEMBER_FOLLOWING,
                         TO(UNMANAGED) | TO(JOINING) | TO(PRIMARY) | TO(FENCED_REPLICA)},
    [GUARD_PRIMARY] = {"primary", MEMBER_LEADING,
                       TO(UNMANAGED) | TO(JOINING) | TO(PRIMARY_EXPIRED) | TO(FENCED_PRIMARY)},
    [GUARD_PRIMARY_EXPIRED] = {"primary, lease expired", MEMBER_LEADING,
                               TO(UNMANAGED) | TO(JOINING) | TO(PRIMARY) | TO(FENCED_EXPIRED)},
    [GUARD_FENCED_PRIMARY] = {"fenced primary", MEMBER_FENCED, TO(UNMANAGED) | TO(JOINING) | TO(PRIMARY)},
    [GUARD_FENCED_EXPIRED] = {"fenced primary, lease expired", MEMBER_FENCED,
                              TO(UNMANAGED) | TO(JOINING) | TO(PRIMARY_EXPIRED)},
};
static_assert(sizeof(states) / sizeof(*states) == GUARD_STATES, "every state has a row");

bool guard_state_may_change(enum guard_state from, enum guard_state to) {
    return from == to || (states[from].successors & 1u << to);
}

void guard_state_change(enum guard_state *state, enum guard_state to) {
    if (!guard_state_may_change(*state, to))
        panic("The guard may not go from '%s' to '%s'", states[*state].name, states[to].name);
    *state = to;
}

enum member_state guard_state_reported(enum guard_state state) {
    return states[state].reported;
}
