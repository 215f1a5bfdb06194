/* A listener of the change feed that only checks it. A build for tests starts it if the environment has
 * TORC_CHECK_FEED, and DEBUG FEED-CHECK asks it. */
#ifndef TORC_OBSERVE_FEED_CHECK_H
#define TORC_OBSERVE_FEED_CHECK_H

#include "server/keyspace/keyspace.h"

struct feed_check;

/* The keyspace must be empty. */
struct feed_check *feed_check_create(struct keyspace *ks);
void feed_check_destroy(struct feed_check **check);
/* Between commands: NULL if what the feed has told is what the keyspace holds, and otherwise the first fault.
 */
const char *feed_check_fault(struct feed_check *check);

#endif
