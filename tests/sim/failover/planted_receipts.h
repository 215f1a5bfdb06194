/* Bugs that once_test must find, as in planted.h, and servers of the old release. */
#ifndef TORC_TESTS_SIM_FAILOVER_PLANTED_RECEIPTS_H
#define TORC_TESTS_SIM_FAILOVER_PLANTED_RECEIPTS_H

struct keyspace;

enum receipts_plant {
    RECEIPTS_PLANT_NONE,
    RECEIPTS_PLANT_NO_FIRST_NAME,  /* a repeat runs although the server has its first attempt */
    RECEIPTS_PLANT_NO_FENCE,       /* a lost connection goes on writing after the inquiry */
    RECEIPTS_PLANT_NOT_REPLICATED, /* replicas ignore the receipts in the stream */
    RECEIPTS_PLANT_NOT_LOADED,     /* a full sync brings the horizon, but no receipts */
    RECEIPTS_PLANT_NO_HORIZON,     /* a missing receipt is proof even in data from the old release */
    RECEIPTS_PLANT_ANY_FILES,  /* the horizon in a file counts although the old release has appended to it */
    RECEIPTS_PLANT_NO_READS,   /* a read gets no receipt when a later write changes its key */
    RECEIPTS_PLANT_NOT_FILLED, /* a replayed pop does not complete its outline */
};

extern enum receipts_plant receipts_planted;

/* Not a bug: the server that starts now treats receipts as 0.5.0 does. It does not understand the proxy's
 * verbs, ignores the messages of its primary, and has no receipts in its files and full syncs. */
extern bool old_release_starts;
bool old_release_runs(const struct keyspace *ks);

#endif
