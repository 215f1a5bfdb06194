/* When the disk of a server counts as failed. A server reports for how long its oldest unfinished write has
 * waited (server/coordination/guard/folder_watch.h), and the sentinels judge that by the same numbers. */
#ifndef TORC_COMMON_FAILOVER_DISK_WAIT_H
#define TORC_COMMON_FAILOVER_DISK_WAIT_H

/* Once a primary has waited this long for its disk, the sentinels test its replicas' disks, so that the
 * results are there before a failover. */
#define DISK_SUSPECT_MS 1000
/* A disk counts as hung after a wait this long. The wait and the failover stay well below ten seconds. */
#define DISK_HANGS_MS 5000

#endif
