/* See proxy_budget.h. The reserve is for usual traffic. All databases in both protocols would take ten times
 * as much, so the proxy closes idle connections when those run short (proxy/core/resources.h). */
#include "common/service/proxy_budget.h"
#include <sys/param.h>

#define PROCESS_FILES    32 /* logs, sentinels, metrics */
#define THREAD_FILES     8  /* its loop and its listeners */
#define PAIR_CONNECTIONS 3  /* of a thread to a server: both protocols, and subscriptions */
#define PAIR_RING_FILES  4  /* for the first two of those */
#define UNBLOCKED_SHARE  64 /* of the limit: even in a queue of jobs, a few clients do not block */
#define CLIENTS_SHARE                                                                                        \
    4 /* of the limit is theirs in any case, since a proxy may use far less than its reserve */

uint64_t proxy_budget_reserved_files(uint64_t files, unsigned threads, unsigned servers) {
    uint64_t pairs = (uint64_t)threads * servers;
    return PROCESS_FILES + (uint64_t)threads * THREAD_FILES + pairs * PAIR_CONNECTIONS +
           MIN(pairs * PAIR_RING_FILES, files / PROXY_RING_FILES_SHARE);
}

uint64_t proxy_budget_clients(uint64_t files, unsigned threads, unsigned servers) {
    uint64_t reserved = proxy_budget_reserved_files(files, threads, servers);
    return (files - MIN(reserved, files - files / CLIENTS_SHARE) + files / UNBLOCKED_SHARE) / 2;
}
