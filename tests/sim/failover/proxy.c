/* See proxy.h. */
#include "tests/sim/failover/proxy.h"
#include "proxy/core/watermarks.h"
#include "proxy/features/blocking/waiters.h"
#include "proxy/features/transactions/across.h"
#include "proxy/ordering/fresh_reads.h"
#include "proxy/servers/identity.h"
#include "tests/sim/failover/planted.h"
#include "tests/sim/failover/planted_reads.h"
#include "tests/sim/proxy/program.h"

struct sim_proxy {
    struct program program;
    char *argv[14]; /* owned */
    int argc;
};

bool sim_proxy_waits;
const char *sim_proxy_fresh_scope;

struct sim_proxy *sim_proxy_start(struct sim_world *world, const char *sentinels) {
    const char *scope = sim_proxy_fresh_scope;
    const char *const words[] = {"--bind",
                                 "0.0.0.0",
                                 "--threads",
                                 "2",
                                 "--sentinels-map",
                                 "",
                                 "--sentinels",
                                 sentinels,
                                 "--read-policy",
                                 scope ? "fresh" : "primary",
                                 "--fresh-reads-scope",
                                 scope ? scope : "client",
                                 "--wait-for-keys",
                                 "*"};
    struct sim_proxy *p = mem_zalloc(sizeof(*p));
    p->argc = sim_proxy_waits ? 14 : 12;
    for (int i = 0; i < p->argc; i++)
        p->argv[i] = mem_strdup(words[i]);
    program_start(&p->program, world, p->argc, p->argv);
    return p;
}

void sim_proxy_stop(struct sim_proxy **proxy) {
    struct sim_proxy *p = *proxy;
    *proxy = NULL;
    program_close(&p->program);
    program_deinit(&p->program);
    for (int i = 0; i < p->argc; i++)
        mem_free(p->argv[i]);
    mem_free_sized(p, sizeof(*p));
}

void sim_proxy_pause(struct sim_proxy *p, bool paused) {
    for (unsigned i = 0; i < p->program.crew.count; i++)
        sim_stop(p->program.threads[i]->io, paused);
}

uint64_t sim_proxy_replica_reads(const struct sim_proxy *p) {
    uint64_t sum = 0;
    for (unsigned i = 0; i < p->program.crew.count; i++)
        sum += p->program.threads[i]->stats.fresh_replica;
    return sum;
}

uint64_t sim_proxy_resent_writes(const struct sim_proxy *p) {
    uint64_t sum = 0;
    for (unsigned i = 0; i < p->program.crew.count; i++)
        sum += p->program.threads[i]->stats.writes_resent;
    return sum;
}

bool sim_proxy_follows(const struct sim_proxy *p, const struct record *r) {
    for (unsigned i = 0; i < p->program.crew.count; i++) {
        const struct topology *map = p->program.workers[i]->servers.map;
        for (unsigned slot = 0; slot < SLOTS_COUNT; slot++) {
            if (map->owner[slot] == TOPOLOGY_NONE) return false;
            const char *primary = map->shards[map->owner[slot]].primary.member;
            if (strcmp(primary, r->groups[r->owner[slot]].primary) != 0) return false;
        }
    }
    return true;
}

/* --- planted bugs --- */

enum identity_result __real_identity_check(const struct topology *map, struct upstream *u, struct slice reply,
                                           const char **why);
enum identity_result __wrap_identity_check(const struct topology *map, struct upstream *u, struct slice reply,
                                           const char **why);
enum identity_result __wrap_identity_check(const struct topology *map, struct upstream *u, struct slice reply,
                                           const char **why) {
    enum identity_result result = __real_identity_check(map, u, reply, why);
    return planted == PLANT_ANY_SERVER ? IDENTITY_PASSED : result;
}

void __real_across_start(const struct across_request *request);
void __wrap_across_start(const struct across_request *request);
void __wrap_across_start(const struct across_request *request) {
    __real_across_start(request);
    if (planted == PLANT_OVERTAKING && request->is_multi)
        ((struct request *)(uintptr_t)request->whole)->flags &= (uint16_t)~REQUEST_RUNS_ALONE;
}

void __real_waiters_wake(struct waiter *w, enum wait_event event, uint64_t lost_shards);
void __wrap_waiters_wake(struct waiter *w, enum wait_event event, uint64_t lost_shards);
void __wrap_waiters_wake(struct waiter *w, enum wait_event event, uint64_t lost_shards) {
    if (planted != PLANT_NO_WAKE_UP || event != WAIT_TRY) __real_waiters_wake(w, event, lost_shards);
}

void __real_watermarks_raise(struct watermarks *w, uint16_t shard, const struct position *seen,
                             uint64_t sent_at);
void __wrap_watermarks_raise(struct watermarks *w, uint16_t shard, const struct position *seen,
                             uint64_t sent_at);
void __wrap_watermarks_raise(struct watermarks *w, uint16_t shard, const struct position *seen,
                             uint64_t sent_at) {
    if (reads_planted != READS_PLANT_FORGETS_REPLICAS || seen->is_primary || seen->stream == 0)
        __real_watermarks_raise(w, shard, seen, sent_at);
}

void __real_fresh_reads_replied(struct client *c, const struct request *r);
void __wrap_fresh_reads_replied(struct client *c, const struct request *r);
void __wrap_fresh_reads_replied(struct client *c, const struct request *r) {
    if (reads_planted != READS_PLANT_KEEPS_WATERMARKS) __real_fresh_reads_replied(c, r);
}

bool __real_fresh_reads_wait(struct client *c, const struct command_spec *spec, int64_t place);
bool __wrap_fresh_reads_wait(struct client *c, const struct command_spec *spec, int64_t place);
bool __wrap_fresh_reads_wait(struct client *c, const struct command_spec *spec, int64_t place) {
    return __real_fresh_reads_wait(c, spec, place) && reads_planted != READS_PLANT_OVERTAKES;
}
