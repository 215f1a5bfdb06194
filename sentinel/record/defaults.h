/* The defaults of down-after-milliseconds and failover-timeout, which apply while the record has no such
 * setting. */
#ifndef TORC_SENTINEL_RECORD_DEFAULTS_H
#define TORC_SENTINEL_RECORD_DEFAULTS_H

#define DOWN_AFTER_MS 300
/* For a group whose primary is a Redis, which cannot answer while it runs a long command. */
#define REDIS_DOWN_AFTER_MS 30000
#define FAILOVER_TIMEOUT_MS 180000

#endif
