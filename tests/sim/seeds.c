/* See seeds.h. */
#include "tests/sim/seeds.h"
#include "tests/unit/support/test.h"
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#define PROGRESS_WORLDS 500 /* between two progress lines */
#define JOBS_MAX        64
#define CPU_LIMIT_S     300 /* for one world, which normally takes a few seconds */

static uint64_t env_number(const char *name, uint64_t otherwise) {
    const char *text = getenv(name);
    return text ? strtoull(text, NULL, 10) : otherwise;
}

static void discard_output(void) {
    int null_fd = open("/dev/null", O_WRONLY | O_CLOEXEC);
    dup2(null_fd, STDOUT_FILENO);
    dup2(null_fd, STDERR_FILENO);
}

/* --- one world in a child process --- */

struct run {
    uint64_t seed;
    pid_t child;                 /* 0 while idle */
    struct world_result *result; /* shared with the child */
};

static void start(struct run *r, seeds_world world, int variant, uint64_t seed, bool quiet) {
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
        signal(signo, SIG_DFL); /* cmocka's handlers would catch a crash */
    setenv("CMOCKA_TEST_ABORT", "1",
           1); /* or a failed assertion would run the remaining tests in the child */
    /* Not a limit on the clock: a simulation runs at the lowest priority, and may wait long for a core. */
    setrlimit(RLIMIT_CPU, &(struct rlimit){CPU_LIMIT_S, CPU_LIMIT_S + 1});
    if (quiet) discard_output();
    world(seed, variant, r->result);
    fflush(NULL);
    exit(0); /* not _exit, so that a sanitizer reports leaks */
}

/* Waits for any child, and returns its run. */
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
        snprintf(r->result->failure, FAILURE_MAX, "the world ends with signal %d, %s", WTERMSIG(status),
                 strsignal(WTERMSIG(status)));
    else
        snprintf(r->result->failure, FAILURE_MAX, "the world exits with status %d", WEXITSTATUS(status));
    return r;
}

static void free_results(struct run *runs, unsigned count) {
    for (unsigned i = 0; i < count; i++)
        if (runs[i].result) munmap(runs[i].result, sizeof(*runs[i].result));
}

/* --- many worlds --- */

static struct run *idle_run(struct run *runs, unsigned count) {
    for (unsigned i = 0; i < count; i++)
        if (runs[i].child == 0) return &runs[i];
    return NULL;
}

static unsigned jobs_wanted(void) {
    uint64_t jobs = env_number("TORC_SIM_JOBS", 1);
    return jobs == 0 || jobs > JOBS_MAX ? JOBS_MAX : (unsigned)jobs;
}

static void print_failure(const char *test, uint64_t seed, const char *failure) {
    print_error("seed %llu: %s\n  replay: TORC_SIM_SEED=%llu TORC_TEST_ONLY=%s TORC_TEST_LOG=1 %s\n",
                (unsigned long long)seed, failure, (unsigned long long)seed, test, program_invocation_name);
}

static void replay(const char *test, seeds_world world, int variant, uint64_t seed) {
    struct world_result result = {0};
    world(seed, variant, &result);
    if (result.failure[0] == 0) return;
    print_failure(test, seed, result.failure);
    fail();
}

static uint64_t run_seeds(const char *test, seeds_world world, int variant, uint64_t many, uint64_t *count) {
    uint64_t one = env_number("TORC_SIM_SEED", 0);
    uint64_t next = env_number("TORC_SIM_FIRST", 1), end = next + many, noted = 0, failed = 0, done = 0;
    bool all = env_number("TORC_SIM_ALL", 0);
    unsigned jobs = jobs_wanted(), running = 0;
    struct run runs[JOBS_MAX] = {0};
    if (count) *count = one ? 1 : many;
    if (one) {
        replay(test, world, variant, one);
        return 0;
    }
    while (running || (next < end && (all || failed == 0))) {
        struct run *idle = next < end && (all || failed == 0) ? idle_run(runs, jobs) : NULL;
        if (idle) {
            start(idle, world, variant, next++, false);
            running++;
            continue;
        }
        const struct run *r = finish(runs, jobs);
        running--;
        noted += r->result->noted;
        if (++done % PROGRESS_WORLDS == 0) print_message("%llu worlds\n", (unsigned long long)done);
        if (r->result->failure[0] == 0) continue;
        failed++;
        print_failure(test, r->seed, r->result->failure);
    }
    free_results(runs, jobs);
    if (failed) fail_msg("%llu worlds fail", (unsigned long long)failed);
    return noted;
}

uint64_t seeds_run_in(const char *test, seeds_world world, int variant, unsigned default_seeds,
                      uint64_t *count) {
    return run_seeds(test, world, variant, env_number("TORC_SIM_SEEDS", default_seeds), count);
}

void seeds_run_costly_in(const char *test, seeds_world world, int variant, unsigned default_seeds) {
    run_seeds(test, world, variant, (env_number("TORC_SIM_SEEDS", default_seeds) + 2) / 3, NULL);
}

/* A quick run, with fewer than four seeds, gets one world. */
void seeds_run_scenario_in(const char *test, seeds_world world, int variant) {
    uint64_t seeds = env_number("TORC_SIM_SEEDS", 4);
    run_seeds(test, world, variant, seeds < 4 ? 1 : 2 + seeds / 20, NULL);
}

uint64_t seeds_find_failure(seeds_world world, int variant, unsigned last_seed) {
    struct run runs[JOBS_MAX] = {0};
    unsigned jobs = jobs_wanted(), running = 0;
    uint64_t found = 0, next = 1;
    while (running || (found == 0 && next <= last_seed)) {
        struct run *idle = found == 0 && next <= last_seed ? idle_run(runs, jobs) : NULL;
        if (idle) {
            start(idle, world, variant, next++, true);
            running++;
            continue;
        }
        const struct run *r = finish(runs, jobs);
        running--;
        if (r->result->failure[0] == 0 || found) continue;
        found = r->seed;
        print_message("found by seed %llu: %s\n", (unsigned long long)found, r->result->failure);
    }
    free_results(runs, jobs);
    return found;
}
