/* A part is one shard's share of a snapshot of all shards. A proxy joins the parts into one RDB file without
 * parsing them.
 *
 *      REPLCONF rdb-part "<first|next> <the proxy's site> <slots> <pins>"  ─►  +OK
 *      SYNC  ─►  :<RDB version>, when the snapshot has begun; then pushes of [kind, bytes]
 *
 * The bytes are RDB records, without the file's header, end and checksum. They come in runs: a run has whole
 * records and selects its own database, so the runs of different parts may follow each other in any order.
 * Only the first run of the first part must come first: it has the state that all shards share. */
#ifndef TORC_PROTOCOL_SNAPSHOT_PART_H
#define TORC_PROTOCOL_SNAPSHOT_PART_H

#define PART_OPTION    "rdb-part"
#define PART_FIRST     "first"
#define PART_NEXT      "next"
#define PART_FRAME_MAX ((size_t)128 << 10) /* bytes in one push */

enum part_frame { PART_RUN_CONTINUES, PART_RUN_ENDS, PART_ENDS };

#endif
