/* When the disk of a server counts as failed. A server reports for how long its oldest unfinished write has
 * waited (server/coordination/guard/folder_watch.h), and the sentinels judge that by the same numbers. */
#ifndef TORC_COMMON_FAILOVER_DISK_WAIT_H
#define TORC_COMMON_FAILOVER_DISK_WAIT_H

/* A primary's wait at which the sentinels test its replicas' disks, so that they know those in time. */
#define DISK_SUSPECT_MS 1000
/* The wait at which a disk hangs. With its failover, that stays well below ten seconds. */
#define DISK_HANGS_MS 5000

#endif
