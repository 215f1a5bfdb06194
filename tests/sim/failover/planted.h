/* Bugs that failover_test must find. Each removes one rule, through a function that the
 * linker wraps around the real one. The sentinels' are in tests/sim/sentinel/planted.h. */
#ifndef TORC_TESTS_SIM_FAILOVER_PLANTED_H
#define TORC_TESTS_SIM_FAILOVER_PLANTED_H

#include "common/io/sim.h"

struct guard;

enum plant {
    PLANT_NONE,
    PLANT_ANY_RUN,           /* a restarted primary resumes its epoch */
    PLANT_NO_LEASE,          /* a primary answers without a lease */
    PLANT_ONE_SENTINEL,      /* one sentinel's renewal is enough */
    PLANT_LINKED_REPLICAS,   /* the connected replicas can renew without the others */
    PLANT_LATE_RENEWAL,      /* a renewal counts from its arrival, not from its request */
    PLANT_ANY_CONFIGURATION, /* a renewal under another set of sentinels counts */
    PLANT_LONG_TURN,         /* the lease is not checked between commands and replies */
    PLANT_FORGOTTEN_FENCE,   /* a restart lifts the fence */
    PLANT_FENCED_LINK,       /* a replica connects to a primary that it has fenced */
    PLANT_NO_FIRST_ENTRY,    /* a new primary does not write its epoch into its stream */
    PLANT_CLAIMS_COMPLETE,   /* a restarted server always reports complete data */
    PLANT_NO_ACKS,           /* writes are acknowledged before replicas have them */
    PLANT_ANY_REPLICA,       /* acks of replicas outside the record count */
    PLANT_EARLY_SATISFIED,   /* a primary reports at once that it satisfies a new record */
    PLANT_OLD_RECORD,        /* an older record replaces a newer one */
    PLANT_EMPTIED_KEEPS_MAP, /* a group without slots keeps its previous slot map */
    PLANT_NO_RELEASE_WAIT,   /* a new owner serves slots that are not released yet */
    PLANT_ANY_SERVER,        /* the proxy trusts any server at a recorded address */
    PLANT_FEW_PROMISES,      /* a rebuild and its failover use the servers that happen to answer */
    PLANT_THAWS_EARLY,       /* the source of a move unfreezes its slots without a word from the record */
    PLANT_ANY_EPOCHS,        /* a move is committed after a failover */
    PLANT_LATE_ABORT,        /* a committed move can be aborted */
    PLANT_EARLY_DROP,        /* the source drops its keys as soon as the move is committed */
    PLANT_STALE_RELAY,       /* a follower syncs with a relay that is behind it */
    /* Transactions across shards; the number is that of the rule. */
    PLANT_OVERTAKING,           /* 1: the proxy sends a client's next command while its transaction runs */
    PLANT_ANY_SHARD_ORDER,      /* 2: some requests lock their participants in the opposite order */
    PLANT_EARLY_VOTE,           /* 3: a participant votes before its lock is safe */
    PLANT_ANY_OWNER,            /* 3: a shard locks and writes keys whose slots it has given away */
    PLANT_READS_PASS_LOCKS,     /* 4: a read does not wait for a lock */
    PLANT_WRITES_PASS_LOCKS,    /* 4: a write within one shard does not */
    PLANT_EARLY_COMMIT,         /* 5: COMMIT is sent before the commit record is safe */
    PLANT_NO_RECOVERY,          /* 5: a successor ignores the commit records that it finds */
    PLANT_EARLY_CONFIRMATION,   /* 6: a participant confirms before its writes are safe */
    PLANT_APPLIES_TWICE,        /* 6: it applies a COMMIT without holding the lock */
    PLANT_NO_INQUIRY,           /* 7: a participant never asks about an old lock */
    PLANT_DENIES_RUNNING,       /* 7: the answer is ABORT for a transaction that is still running */
    PLANT_EARLY_DENIAL,         /* 7: that answer is sent before the journal is safe */
    PLANT_COMMIT_IN_ANY_EPOCH,  /* 8: a deposed primary confirms a COMMIT for its successor */
    PLANT_INQUIRY_IN_ANY_EPOCH, /* 8: it answers an inquiry about its successor's transaction */
    PLANT_READER_LOCKS_NOTHING, /* 9: a read-only transaction locks no key */
    PLANT_LOST_READ_LOCK,       /* 9: it counts although a participant has dropped its lock */
    PLANT_WATCH_IGNORED,        /* 10: watches are not checked */
    PLANT_NO_WAKE_UP,           /* 10: the proxy wakes no blocked client when a key gets an element */
    PLANT_BORROWERS_BATCHED,    /* 11: requests that borrow values share a batch */
    PLANT_RECORDS_NOT_REPLAYED, /* 12: replicas ignore the records in the journal */
    PLANT_RECORDS_NOT_SAVED,    /* 12: snapshots lack them */
    PLANT_MOVE_PASSES_LOCKS,    /* 12: slots are frozen and moved while their keys are locked */
    /* With a standby site: */
    PLANT_NEXT_GENERATION,      /* a takeover skips no generations */
    PLANT_STANDBY_ELECTS,       /* standby members count in a failover */
    PLANT_NO_PARTICIPANT_AUDIT, /* a shard audits only the transactions that it has coordinated */
    PLANT_AUDIT_PASSES_LOCKS,   /* an audit does not wait for the locks of the other shard */
    PLANTS
};

extern enum plant planted;
extern const struct sim_world *planted_world; /* for its clock */
/* Not a bug: a hook that runs after the first lease check of each turn that has commands. May be NULL. */
extern void (*planted_after_lease_check)(struct guard *g);

#endif
