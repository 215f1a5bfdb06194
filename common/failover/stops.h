/* What a member and the record remember of an orderly stop (docs/internals/failover.md, "Orderly stops"). */
#ifndef TORC_COMMON_FAILOVER_STOPS_H
#define TORC_COMMON_FAILOVER_STOPS_H

/* What has happened to a member since it last caught up or was the primary. The numbers are in the reply to
 * GUARD DETACH. */
enum member_past {
    PAST_NONE,
    PAST_STOPPED,    /* it was stopped in order, and the group may have gone on without it */
    PAST_FILES_LOST, /* it is set up to persist its data, and its files have less than they had */
    PAST_DROPPED,    /* it has dropped its data for a full sync, and has yet to load its files */
};

/* A setting of a group, "<run> <epoch> <offset>": that run of the primary has saved its data and ended, and
 * its writes end at that position. It counts only while the group names that run. */
#define RECORD_STOPPED_AT "stopped-at"
/* The same form: the primary had reached that position when a sentinel was stopped while a replica was
 * missing. */
#define RECORD_REACHED "reached"

#endif
