/* See proxy.h. */
#include "tests/sim/failover/proxy.h"
#include "proxy/clients/across.h"
#include "proxy/clients/waiters.h"
#include "proxy/servers/identity.h"
#include "tests/sim/failover/planted.h"
#include "tests/sim/proxy/program.h"

struct sim_proxy {
    struct program program;
    char *argv[8]; /* owned */
};

struct sim_proxy *sim_proxy_start(struct sim_world *world, const char *sentinels) {
    const char *const words[] = {"--bind",          "0.0.0.0", "--threads",   "2",
                                 "--sentinels-map", "",        "--sentinels", sentinels};
    struct sim_proxy *p = mem_zalloc(sizeof(*p));
    for (int i = 0; i < 8; i++)
        p->argv[i] = mem_strdup(words[i]);
    program_start(&p->program, world, 8, p->argv);
    return p;
}

void sim_proxy_stop(struct sim_proxy **proxy) {
    struct sim_proxy *p = *proxy;
    *proxy = NULL;
    program_close(&p->program);
    program_deinit(&p->program);
    for (int i = 0; i < 8; i++)
        mem_free(p->argv[i]);
    mem_free_sized(p, sizeof(*p));
}

void sim_proxy_pause(struct sim_proxy *p, bool paused) {
    for (unsigned i = 0; i < p->program.crew.count; i++)
        sim_stop(p->program.threads[i]->io, paused);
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

void __real_waiters_wake(struct awaited_key *key);
void __wrap_waiters_wake(struct awaited_key *key);
void __wrap_waiters_wake(struct awaited_key *key) {
    if (planted != PLANT_NO_WAKE_UP) __real_waiters_wake(key);
}
