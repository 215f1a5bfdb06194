/* Finds out, without changing anything, which commands the target's primaries would refuse. */
#ifndef TORC_CTL_READINESS_H
#define TORC_CTL_READINESS_H

#include "ctl/transfer/shards.h"

/* The checks return false after ctl_error. */

/* Checks that each primary takes the commands of a restore now, from this user and for any key. `is_part`:
 * those that restore some keys only. Database 0 must be selected, as for the next. */
bool readiness_check_commands(struct shards *s, bool is_part);
/* The same for the commands by which an import reads the target to compare it. */
bool readiness_check_comparison(struct shards *s, bool scans);
/* The same for one command, in the selected database. */
bool readiness_check_command(struct shards *s, struct shard *sh, const struct texts *words);
/* The same for the commands that load function libraries. */
bool readiness_check_functions(struct shards *s);
/* The same for one command line, such as "SCAN 0". */
bool readiness_require(struct shards *s, const char *command);

/* Whether rename-command or an ACL rule keeps any primary from running this command line. */
bool readiness_is_disabled(struct shards *s, const char *command);
/* Such a command line that a restore of the shard's own data needs, or NULL. The link's `why` has the error.
 */
const char *readiness_find_disabled(struct shard *sh);

#endif
