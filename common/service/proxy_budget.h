/* How a proxy divides its file descriptors, and how much memory its rings may take. The proxy keeps to these
 * rules, and `torc-ctl up` chooses its sizes by them. */
#ifndef TORC_SERVICE_PROXY_BUDGET_H
#define TORC_SERVICE_PROXY_BUDGET_H

#include <stdint.h>

#define PROXY_LINK_BYTES        (1028 << 10) /* the two rings of a connection, in whole pages */
#define PROXY_RING_MEMORY_SHARE 32           /* of the machine's memory */
#define PROXY_RING_FILES_SHARE  8            /* of the limit of open files */

/* The descriptors that clients must leave free, of a limit of `files`. */
uint64_t proxy_budget_reserved_files(uint64_t files, unsigned threads, unsigned servers);
/* How many clients fit beside those. Each may block, and then has a connection to a server too. */
uint64_t proxy_budget_clients(uint64_t files, unsigned threads, unsigned servers);

#endif
