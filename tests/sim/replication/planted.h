/* Bugs that replication_test must find. Each wraps a function of server/repl (with the linker's --wrap)
 * and breaks one rule. */
#ifndef TORC_TESTS_SIM_REPLICATION_PLANTED_H
#define TORC_TESTS_SIM_REPLICATION_PLANTED_H

enum plant {
    PLANT_NONE,
    PLANT_REUSED_OFFSET,    /* a primary that lost part of its stream keeps its replication id */
    PLANT_HALF_TRANSACTION, /* a replica counts an unfinished transaction as applied */
    PLANT_LOST_SELECT,      /* a replica forgets the selected database when it reconnects */
    PLANT_EARLY_ACK,        /* writes count as acknowledged as soon as they are sent */
    PLANT_SUB_REPLICA,      /* a sub-replica counts towards the quorum */
    PLANTS
};

extern enum plant planted;
extern int planted_middle; /* port of the replica that has a sub-replica */

#endif
