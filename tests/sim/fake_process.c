/* See fake_process.h. */
#include "tests/sim/fake_process.h"
#include "server/observe/info/memory_report.h"
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/types.h>
#include <unistd.h>

static const struct sim_world *clock_world;

void fake_process_use_clock(const struct sim_world *world) {
    clock_world = world;
}

int64_t __wrap_clock_monotonic_us(void);
int64_t __wrap_clock_monotonic_us(void) {
    return clock_world ? sim_now_us(clock_world) : 0;
}

int64_t __wrap_clock_thread_cpu_us(void);
int64_t __wrap_clock_thread_cpu_us(void) {
    return 0;
}

/* A rate so high that every command appears to take no time. */
double __wrap_clock_cycles_per_us(void);
double __wrap_clock_cycles_per_us(void) {
    return 1e18;
}

int __wrap_getrusage(int who, struct rusage *usage);
int __wrap_getrusage(int who, struct rusage *usage) {
    *usage = (struct rusage){0};
    return 0;
}

pid_t __wrap_getpid(void);
pid_t __wrap_getpid(void) {
    return 1;
}

void __wrap_memory_report(struct system *sys, struct memory_report *r);
void __wrap_memory_report(struct system *sys, struct memory_report *r) {
    *r = (struct memory_report){0};
}

/* INFO reports the program's path. Its length would change what is sent, and so the course of a world. */
ssize_t __wrap_readlink(const char *path, char *out, size_t size);
ssize_t __wrap_readlink(const char *path, char *out, size_t size) {
    if (strcmp(path, "/proc/self/exe") == 0) return snprintf(out, size, "/torc");
    return readlinkat(AT_FDCWD, path, out, size);
}
