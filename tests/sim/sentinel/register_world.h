/* A model for explore.h: a few real register nodes, with message loss, timeouts and crashes.
 *
 * The network is the set of all messages ever sent, so a message may arrive at any time, any number of
 * times, or never. There are no clocks, so any phase may time out at any time. Each change appends its own
 * letter to the value, which makes a value its own history. The main invariant is that of any two chosen
 * values, one is a prefix of the other. */
#ifndef TORC_TESTS_REGISTER_WORLD_H
#define TORC_TESTS_REGISTER_WORLD_H

#include "sentinel/register/register_int.h"
#include "tests/sim/sentinel/explore.h"

#define WORLD_NODES    4
#define WORLD_MESSAGES 16384
#define WORLD_LETTERS  24

/* Limits on the events, which keep the state space finite. */
struct world_bounds {
    unsigned members;  /* size of the first configuration; the remaining nodes start empty */
    unsigned writers;  /* number of nodes that make changes */
    const char *plan;  /* the node for each change in turn, such as "010"; NULL allows any */
    unsigned ballots;  /* total number of attempts */
    unsigned changes;  /* total number of changes, including reads */
    unsigned reads;    /* how many of the last changes are reads */
    unsigned give_ups; /* changes that time out */
    bool slow;         /* writers' disk writes complete late or never */
    unsigned crashes;  /* crashes, which lose all but the stored state */
    bool lean;         /* drop messages that can no longer have an effect; the smallest models keep them */
    unsigned absent;   /* bitmap of the nodes that receive nothing */
    int seal;          /* index of the change that alters the members, or -1 */
    /* That change makes the last node a member in place of the first, or beside it, or removes the second. */
    enum { SEAL_REPLACES, SEAL_ADDS, SEAL_REMOVES } seal_kind;
    bool recovers; /* check in every state that the register works again if the third node dies */
};

struct node; /* copied on write, and otherwise shared between states */

struct world {
    struct node *nodes[WORLD_NODES];
    uint64_t sent[WORLD_MESSAGES / 64];
    unsigned ballots, changes, give_ups, crashes;
    unsigned longest_len, confirmed; /* lengths of the longest chosen and the longest reported value */
    char longest[WORLD_LETTERS];
    uint32_t dead; /* bitmap of the changes that were found not to have taken effect */
    const char *violation;
};

extern struct world_bounds world_bounds;
extern const struct explore_model world_model;

/* Builds the initial state: the first nodes are the members of one configuration with an empty value. */
void world_begin(struct world *w);
void world_end(struct world *w);
/* Clears the global message table. Call it only when no world exists. */
void world_forget_messages(void);

#endif
