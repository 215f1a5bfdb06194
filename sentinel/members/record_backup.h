/* Gives servers a backup of the whole record, if their excerpts leave out some groups. A rebuild needs it to
 * find those groups; it then reads each group's current state from that group's own servers.
 *
 * So a backup is sent only when the groups, their members or their addresses have changed, and not for a
 * failover. Sending is limited to a fixed rate, whatever the number of groups. */
#ifndef TORC_SENTINEL_RECORD_BACKUP_H
#define TORC_SENTINEL_RECORD_BACKUP_H

#include "sentinel/members/monitored.h"

struct record_backup { /* zero-initialised at first */
    uint64_t version;  /* of the record that `digest` describes */
    uint64_t digest;   /* of its groups, members and addresses; 0 if every excerpt is whole */
    int64_t next_us;   /* nothing is sent before this time */
};

void record_backup_tick(struct record_backup *b, struct monitored *mon);

#endif
