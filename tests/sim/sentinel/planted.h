/* Bugs that the simulations must find. Each disables one safety rule: the linker (--wrap) puts the
 * functions of planted.c and planted_failover.c around those declared in the rules.h files. */
#ifndef TORC_TESTS_SIM_SENTINEL_PLANTED_H
#define TORC_TESTS_SIM_SENTINEL_PLANTED_H

enum plant {
    PLANT_NONE,
    PLANT_PROMISES_LOWER,     /* an acceptor promises every ballot */
    PLANT_ACCEPTS_LOWER,      /* an acceptor accepts a ballot below its promise */
    PLANT_FORGETS_PROMISE,    /* accepting a ballot does not raise the promise */
    PLANT_EARLY_ANSWER,       /* replies are sent before their state is stored */
    PLANT_SAME_BALLOT,        /* a restarted proposer reuses its ballot */
    PLANT_ANY_VALUE,          /* a change starts from the first value reported */
    PLANT_OPEN_CHANGE,        /* a read skips the write-back while a change is in doubt */
    PLANT_LONE_ANSWER,        /* a read trusts a value that no majority has accepted */
    PLANT_SEAL_IS_CHANGED,    /* a seal can be overwritten like any other value */
    PLANT_EARLY_SEAL,         /* a seal is proposed before a majority of the next members responds */
    PLANT_ABSENT_NEWCOMER,    /* a seal names a newcomer that has not responded */
    PLANT_ADDS_BESIDE_DEAD,   /* a newcomer is added while a member is silent */
    PLANT_REPLACED_IS_MUTE,   /* a replaced member no longer answers its old configuration */
    PLANT_RENEWS_SEALED,      /* leases are still renewed after a seal was accepted */
    PLANT_LEARNS_OLDER,       /* an older chosen value replaces a newer one */
    PLANT_RENEWS_FENCED,      /* a sentinel renews the lease of a primary that it fenced */
    PLANT_FEW_SENTINELS,      /* a failover proceeds without a majority of fences */
    PLANT_SHORT_LEASE,        /* replicas detach before the old lease has expired */
    PLANT_IGNORES_OLD_LEASES, /* leases from the previous configuration are ignored */
    PLANT_FEW_REPLICAS,       /* the first replica to report is promoted */
    PLANT_OFFSET_FIRST,       /* the highest offset wins, regardless of epoch */
    PLANT_BROKEN_PRIMARY,     /* a restarted primary is confirmed as if it had kept running */
    PLANT_ANY_END,            /* a primary that restarted in a handover is trusted for its stream's end */
    PLANT_OTHER_GROUP,        /* a promotion applies although the group changed after fencing */
    PLANT_EARLY_RULES,        /* a pending change is committed before the primary satisfies it */
    PLANT_IGNORES_PROMISES,   /* a failover ignores what the primary's configuration promises */
    PLANT_UNPROVEN_ZONES,     /* the other zones elect before the primary has confirmed their data */
    PLANT_SOME_BACK,          /* the best copy leads before every member is back */
    PLANT_EMPTY_IS_BACK,      /* a member counts as back without its files */
    PLANT_STALE_IS_CURRENT,   /* a stale replica is promoted while the primary reboots */
    PLANT_IGNORES_STOP,       /* a replica is promoted although it lacks the stopped primary's last writes */
    PLANT_FIRST_BACK_LEADS,   /* a stopped member leads without those that outlived it */
    PLANT_STOPPED_WITNESS,    /* a replica that was stopped vouches for the end of the epoch */
    PLANT_IGNORES_LOST_FILES, /* an older copy silently replaces the primary's lost files */
    PLANT_NO_TIME_TO_BOOT,    /* after a power cut, the first members to return elect a primary */
    PLANT_ANY_GENERATION,     /* a server promises a lower generation */
    PLANT_OBEYS_LOWER,        /* a server obeys sentinels below its promise */
    PLANT_LINKS_ACROSS,       /* a replica links to a primary of another generation */
    PLANT_LINKS_UNNAMED,      /* a primary serves a replica that its record does not name */
    PLANT_LINKS_UNCONFIRMED,  /* a restarted replica links before its record is confirmed */
    PLANT_OLDER_RECORD,       /* a rebuild takes the oldest record */
    PLANT_EMPTY_COUNTS,       /* an empty server counts as the member at its address */
    PLANT_SOME_PROMISED,      /* a rebuild finishes with half of the promises */
    PLANT_EPOCH_RESTARTS,     /* a rebuilt group starts again at epoch 1 */
    PLANT_PRIMARY_CONTINUES,  /* the recorded primary leads a rebuilt group without a failover */
    PLANT_QUORUM_AFTER_REBUILD, /* the failover after a rebuild needs only the usual quorum */
    PLANT_ACTS_UNSTORED,        /* a primary acts on a move's state before its replicas have stored it */
    PLANT_THAWS_EARLY,          /* the source unfreezes slots without a word from the record */
    PLANT_ANY_OFFSET,           /* a copy is complete before it has the source's last writes */
    PLANT_ANY_DIGEST,           /* a copy is complete although its digest differs */
    PLANT_EARLY_REPORT,         /* the target reports what its replicas lack */
    PLANT_ANY_EPOCHS,           /* a move is committed after a failover */
    PLANT_LATE_ABORT,           /* a committed move can be aborted */
    PLANT_STALE_REPORT,         /* a report of a replaced primary counts */
    PLANT_PARTIAL_COPY,         /* the target serves an incomplete copy */
    PLANT_FETCHES_TWICE,        /* the target forgets that its copy is live */
    PLANT_EARLY_DROP,           /* the source drops its keys as soon as the move is committed */
    PLANT_PIN_RELEASES_EARLY,   /* a pin's commands are released as soon as the change is committed */
    PLANT_PIN_IGNORES_LOCKS,    /* a key is sent although a transaction has locked it */
    PLANT_PIN_PARTIAL_COPY,     /* a primary takes the new pins with an incomplete copy */
    PLANT_PIN_ACTS_UNSTORED,    /* a primary takes the new pins before its replicas have the record */
    PLANT_PIN_EARLY_REPORT,     /* a primary reports what its replicas or its file lack */
    PLANT_PIN_ANY_REPORT,       /* a report about another change, or of a replaced primary, counts */
    PLANT_PIN_ANY_LAYOUT,       /* a change is committed after a failover */
    PLANT_PIN_LATE_ABORT,       /* a committed change can be aborted */
    PLANT_PIN_EARLY_END,        /* a change ends as soon as one shard is live */
    PLANT_PIN_EARLY_DROP,       /* the mark is deleted before the replicas have stored the change's end */
    PLANT_STANDBY_ELECTS,       /* standby members count and can win in a failover */
    PLANT_EARLY_CROSSING,       /* a group changes sites before its primary knows of the switch */
    PLANT_LONE_CROSSING,        /* it does so when only the new primary has the stream */
    PLANT_ANY_MARK_ABSENT,      /* a rebuild omits marked members although a switch has begun */
    PLANT_OUTRANKS_TAKEOVER,    /* the old site outranks a takeover without the standby's promises */
    PLANT_STANDBY_REBUILDS,     /* a sentinel of the standby site rebuilds by itself */
    PLANT_ELECTS_UNASKED,       /* a site that has been down elects before the standby can answer */
    PLANT_TRUSTS_OLD_REPLICA,   /* without acks, a replica that stopped cleanly proves the site's data */
    PLANT_SKIPS_SILENT_STANDBY, /* a site that has lost writes gives up waiting for the standby */
    PLANT_ROLLS_STANDBY_BACK,   /* it elects although the standby has reported more */
    PLANT_WEAK_OVERRULE,        /* the old site overrules a takeover with its next generation */
    PLANT_NEXT_GENERATION,      /* a takeover skips no generations */
    PLANT_NEXT_EPOCH,           /* a takeover skips no epochs */
    PLANT_LAGGARDS_COUNT,       /* after a takeover, replicas count before they have caught up */
    PLANTS
};

extern enum plant planted;

/* Wraps one of the product's assertions so that it is skipped while a bug is planted. The simulation's own
 * checkers must then find the bug, which shows that they work. */
#define SKIP_WHEN_PLANTED(name, parameters, arguments)                                                       \
    void __real_##name parameters;                                                                           \
    void __wrap_##name parameters;                                                                           \
    void __wrap_##name parameters {                                                                          \
        if (planted == PLANT_NONE) __real_##name arguments;                                                  \
    }

/* The rule returns `broken` while `plant` is selected. */
#define PLANTED_RULE(type, name, parameters, arguments, plant, broken)                                       \
    type __real_##name parameters;                                                                           \
    type __wrap_##name parameters;                                                                           \
    type __wrap_##name parameters {                                                                          \
        return planted == (plant) ? (broken) : __real_##name arguments;                                      \
    }

#endif
