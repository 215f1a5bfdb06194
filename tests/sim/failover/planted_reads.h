/* Bugs that fresh_test must find. proxy.c and sessions.c wrap the functions. */
#ifndef TORC_TESTS_SIM_FAILOVER_PLANTED_READS_H
#define TORC_TESTS_SIM_FAILOVER_PLANTED_READS_H

enum reads_plant {
    READS_PLANT_NONE,
    READS_PLANT_FORGETS_REPLICAS, /* what a replica has shown does not raise the watermark */
    READS_PLANT_KEEPS_WATERMARKS, /* a reply without a position, as of a transaction, leaves them valid */
    READS_PLANT_OVERTAKES,        /* commands do not wait for their client's reads at replicas */
    READS_PLANT_OLD_RECORD,       /* a replica serves slots whose keys its primary has dropped */
};

extern enum reads_plant reads_planted;

#endif
