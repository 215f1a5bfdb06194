/* A torc-proxy in a simulated world, configured only with the sentinels' addresses. Servers and proxies share
 * symbol names, so the whole proxy is linked into one object that exports only these functions. */
#ifndef TORC_TESTS_SIM_FAILOVER_PROXY_H
#define TORC_TESTS_SIM_FAILOVER_PROXY_H

#include "common/io/sim.h"
#include "common/record/record.h"

#define PROXY_PORT 6379

struct sim_proxy;

/* `sentinels`: "host:port,host:port". */
struct sim_proxy *sim_proxy_start(struct sim_world *world, const char *sentinels);
void sim_proxy_stop(struct sim_proxy **proxy);
void sim_proxy_pause(struct sim_proxy *proxy, bool paused);

extern bool sim_proxy_waits; /* proxies start with wait-for-keys * */
/* If it is set, proxies start with read-policy fresh and this fresh-reads-scope. */
extern const char *sim_proxy_fresh_scope;
uint64_t sim_proxy_replica_reads(const struct sim_proxy *p); /* under that policy */
uint64_t sim_proxy_resent_writes(const struct sim_proxy *p); /* after an inquiry */
/* Whether every thread sends each slot to the primary that `r` names. All slots of `r` have an owner. */
bool sim_proxy_follows(const struct sim_proxy *p, const struct record *r);

#endif
