/* The state of a group member, as a server reports it (heartbeats, GUARD STATUS, INFO) and as sentinels and
 * tools understand it. The names are part of the wire protocol. */
#ifndef TORC_COMMON_FAILOVER_MEMBER_STATE_H
#define TORC_COMMON_FAILOVER_MEMBER_STATE_H

#include <string.h>

enum member_state {
    MEMBER_SILENT,    /* never sent: a sentinel has not heard from the member yet, or considers it down */
    MEMBER_FREE,      /* not managed: it has no record yet, or is a real Redis */
    MEMBER_FENCED,    /* serves no data until a record gives it a role, as after a restart */
    MEMBER_LEADING,   /* the primary, without a restart since its epoch began */
    MEMBER_JOINING,   /* a replica that has not caught up, and may lack writes that it once acknowledged */
    MEMBER_FOLLOWING, /* a replica that has caught up with the primary of the current epoch */
};

static inline const char *member_state_name(enum member_state state) {
    static const char *const names[] = {[MEMBER_SILENT] = "silent",   [MEMBER_FREE] = "free",
                                        [MEMBER_FENCED] = "fenced",   [MEMBER_LEADING] = "leading",
                                        [MEMBER_JOINING] = "joining", [MEMBER_FOLLOWING] = "following"};
    return names[state];
}

/* Parses a state that a server reported. An unknown name is read as MEMBER_FREE. */
static inline enum member_state member_state_parse(const char *name) {
    for (enum member_state state = MEMBER_FREE; state <= MEMBER_FOLLOWING; state++)
        if (strcmp(name, member_state_name(state)) == 0) return state;
    return MEMBER_FREE;
}

#endif
