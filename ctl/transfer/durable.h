/* Brings what torc-ctl has written to the primaries onto their replicas and onto the disks. */
#ifndef TORC_CTL_TRANSFER_DURABLE_H
#define TORC_CTL_TRANSFER_DURABLE_H

#include "ctl/transfer/shards.h"

/* Both return false after ctl_error. A replica that fails is named, and is no error. */
bool durable_await_replicas(struct shards *s, bool *caught_up);
/* Syncs each member's append-only file, or else saves its snapshot if it has save points. Sets *on_disk to
 * whether each shard has a member that would come back with the data after a power cut. Replicas count for
 * that only if they have `caught_up`. With `must_save`, a member without save points saves too. */
bool durable_persist(struct shards *s, bool caught_up, bool must_save, bool *on_disk);
/* Both of the above, for a change that no snapshot on disk must undo. */
bool durable_settle(struct shards *s);

/* Connects replica->link to the next replica of `sh` that answers, and fills replica->info. *next starts at
 * 0. */
bool durable_ask_next(struct shard *sh, unsigned *next, struct shard *replica, struct address *address);

/* A primary cannot tell what a replica of another product applies, so these two ask the replicas. One that
 * cannot be asked is named by durable_persist. */
/* Refuses field TTLs for a replica that lacks them, and lowers *payload_version to what all replicas read. */
bool durable_check_formats(struct shards *s, struct shard *sh, bool has_field_ttls, int *payload_version);
/* Fails if a replica that has caught up has fewer keys than its primary. */
bool durable_check_key_counts(struct shards *s);

#endif
