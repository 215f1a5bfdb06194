/* Which server the reference is, and which forms of commands it shares with Torc. */
#ifndef TORC_DIFFERENTIAL_DIALECT_H
#define TORC_DIFFERENTIAL_DIALECT_H

#include "common/commands/command.h"
#include "tests/differential/step.h"

#define DIALECT_SKETCHES                                                                                     \
    (ACL_BLOOM | ACL_CUCKOO | ACL_CMS | ACL_TOPK | ACL_TDIGEST) /* RedisBloom's commands */

enum dialect {
    DIALECT_NONE = 0, /* there is no reference: every form is generated */
    DIALECT_REDIS_70 = 1 << 0,
    DIALECT_REDIS_72 = 1 << 1,
    DIALECT_REDIS_8 = 1 << 2,
    DIALECT_VALKEY = 1 << 3,
};

/* From the reply to INFO SERVER, and from the name in tests/differences.tsv; DIALECT_NONE if it is unknown.
 */
enum dialect dialect_of_info(struct slice info);
enum dialect dialect_named(const char *name);

/* Whether it is Redis 8 or Valkey, which define only what is newer than Redis 7.2. */
static inline bool dialect_is_newer(enum dialect dialect) {
    return dialect & (DIALECT_REDIS_8 | DIALECT_VALKEY);
}

/* Whether a newer reference is sent this command: it defines the command or a form of it, or the command
 * makes or shows the data that those work on. */
bool dialect_compares(enum dialect dialect, const struct command_spec *spec);

/* False if the arguments have a form that only one side accepts. The data would differ from there on. */
bool dialect_shares(enum dialect dialect, const struct command_spec *spec, const struct args *a);

#endif
