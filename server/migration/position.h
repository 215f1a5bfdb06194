/* Tells a proxy how far this server's data has come, so that it can read from replicas that have caught up
 * (docs/internals/fresh-reads.md).
 *
 *      CLIENT CAPA torc-position ""  ─►  +POSITION primary|replica <replication id> <offset> <slot map epoch>
 *                                        +POSITION none      not now; the proxy reads at the primary */
#ifndef TORC_MIGRATION_POSITION_H
#define TORC_MIGRATION_POSITION_H

#include "server/migration/migration.h"

/* Returns false for any other capability. */
bool position_take_capability(const struct migration *m, struct call *call);

#endif
