/* See seeds.h. */
#include "tests/sim/seeds.h"
#include "tests/unit/support/test.h"
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#define TOLD       500 /* worlds, after each of which a long run says how far it is */
#define JOBS_MAX   64
#define PATIENCE_S 300 /* for one world: none takes a hundredth of that */

static uint64_t number_of(const char *name, uint64_t otherwise) {
    const char *text = getenv(name);
    return text ? strtoull(text, NULL, 10) : otherwise;
}

static void be_quiet(void) {
    int nowhere = open("/dev/null", O_WRONLY | O_CLOEXEC);
    dup2(nowhere, STDOUT_FILENO);
    dup2(nowhere, STDERR_FILENO);
}

/* --- a world in a process of its own --- */

struct run {
    uint64_t seed;
    pid_t child;                 /* 0: there is none */
    struct world_result *result; /* what both processes see */
};

static void start(struct run *r, seeds_world world, int how, uint64_t seed, bool quiet) {
    if (r->result == NULL)
        r->result = mmap(NULL, sizeof(*r->result), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    assert_true(r->result != MAP_FAILED);
    memset(r->result, 0, sizeof(*r->result));
    r->seed = seed;
    fflush(NULL);
    r->child = fork();
    assert_true(r->child >= 0);
    if (r->child) return;
    for (int signo = 1; signo < 32; signo++)
        signal(signo, SIG_DFL); /* cmocka's would report it as its own */
    alarm(PATIENCE_S);
    if (quiet) be_quiet();
    world(seed, how, r->result);
    fflush(NULL);
    exit(0); /* what was not freed is told by a sanitizer */
}

/* The one that ends next. */
static struct run *finish(struct run *runs, unsigned count) {
    int status = 0;
    pid_t child = wait(&status);
    assert_true(child > 0);
    struct run *r = runs;
    while (r < runs + count && r->child != child)
        r++;
    assert_true(r < runs + count);
    r->child = 0;
    if (status == 0 || r->result->failure[0]) return r;
    if (WIFSIGNALED(status))
        snprintf(r->result->failure, FAILURE_MAX, "it ends by signal %d, %s", WTERMSIG(status),
                 strsignal(WTERMSIG(status)));
    else
        snprintf(r->result->failure, FAILURE_MAX, "it ends with status %d", WEXITSTATUS(status));
    return r;
}

static void forget(struct run *runs, unsigned count) {
    for (unsigned i = 0; i < count; i++)
        if (runs[i].result) munmap(runs[i].result, sizeof(*runs[i].result));
}

/* --- many --- */

static struct run *idle_one(struct run *runs, unsigned count) {
    for (unsigned i = 0; i < count; i++)
        if (runs[i].child == 0) return &runs[i];
    return NULL;
}

static unsigned jobs_wanted(void) {
    uint64_t jobs = number_of("TORC_SIM_JOBS", 1);
    return jobs == 0 || jobs > JOBS_MAX ? JOBS_MAX : (unsigned)jobs;
}

static void hold_one(seeds_world world, int how, uint64_t seed) {
    struct world_result result = {0};
    world(seed, how, &result);
    if (result.failure[0]) fail_msg("TORC_SIM_SEED=%llu: %s", (unsigned long long)seed, result.failure);
}

static uint64_t hold(seeds_world world, int how, uint64_t many, uint64_t *count) {
    uint64_t one = number_of("TORC_SIM_SEED", 0);
    uint64_t next = number_of("TORC_SIM_FIRST", 1), end = next + many, noted = 0, failed = 0, done = 0;
    bool all = number_of("TORC_SIM_ALL", 0);
    unsigned jobs = jobs_wanted(), running = 0;
    struct run runs[JOBS_MAX] = {0};
    if (count) *count = one ? 1 : many;
    if (one) {
        hold_one(world, how, one);
        return 0;
    }
    while (running || (next < end && (all || failed == 0))) {
        struct run *idle = next < end && (all || failed == 0) ? idle_one(runs, jobs) : NULL;
        if (idle) {
            start(idle, world, how, next++, false);
            running++;
            continue;
        }
        const struct run *r = finish(runs, jobs);
        running--;
        noted += r->result->noted;
        if (++done % TOLD == 0) print_message("%llu worlds\n", (unsigned long long)done);
        if (r->result->failure[0] == 0) continue;
        failed++;
        print_message("TORC_SIM_SEED=%llu: %s\n", (unsigned long long)r->seed, r->result->failure);
    }
    forget(runs, jobs);
    if (failed) fail_msg("%llu worlds end in trouble", (unsigned long long)failed);
    return noted;
}

uint64_t seeds_run(seeds_world world, int how, unsigned usual, uint64_t *count) {
    return hold(world, how, number_of("TORC_SIM_SEEDS", usual), count);
}

void seeds_run_scenario(seeds_world world, int how) {
    hold(world, how, 2 + number_of("TORC_SIM_SEEDS", 0) / 20, NULL);
}

uint64_t seeds_find_failure(seeds_world world, int how, unsigned within) {
    struct run runs[JOBS_MAX] = {0};
    unsigned jobs = jobs_wanted(), running = 0;
    uint64_t found = 0, next = 1;
    while (running || (found == 0 && next <= within)) {
        struct run *idle = found == 0 && next <= within ? idle_one(runs, jobs) : NULL;
        if (idle) {
            start(idle, world, how, next++, true);
            running++;
            continue;
        }
        const struct run *r = finish(runs, jobs);
        running--;
        if (r->result->failure[0] == 0 || found) continue;
        found = r->seed;
        print_message("found by seed %llu: %s\n", (unsigned long long)found, r->result->failure);
    }
    forget(runs, jobs);
    return found;
}
