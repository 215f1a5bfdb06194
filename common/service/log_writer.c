/* See log_writer.h. The state belongs to the process, and the thread is never joined. */
#include "common/service/log_writer.h"
#include "common/base/clock.h"
#include "common/io/io_thread.h"
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define QUEUE_BYTES  (256 << 10)
#define LINE_WAIT_US 100000 /* a quarter of a lease */
#define EXIT_WAIT_US 1000000

static struct {
    struct logger output; /* writes to the file at once */
    char path[PATH_MAX];
    struct io_thread thread;
    pthread_mutex_t lock; /* guards the fields below, except the first `len` bytes, which do not change */
    pthread_cond_t queued, drained;
    uint64_t drains; /* times that the queue has become empty */
    uint64_t dropped_lines;
    bool is_late;     /* a caller has given up waiting for the next drain */
    bool is_bypassed; /* atomic */
    size_t len;
    char queue[QUEUE_BYTES];
} writer;

static void write_now(const char *text, size_t len) {
    struct logger verbatim = {.path = writer.output.path};
    log_raw(&verbatim, LOG_LEVEL_WARNING, text, len);
}

/* Called with the lock, and returns with it. Lines are written one by one, so that they do not mix with those
 * of other processes in a pipe. */
static void drain(void) {
    for (size_t at = 0; at < writer.len;) {
        const char *line = writer.queue + at, *end = memchr(line, '\n', writer.len - at);
        size_t len = end ? (size_t)(end + 1 - line) : writer.len - at;
        pthread_mutex_unlock(&writer.lock);
        write_now(line, len);
        pthread_mutex_lock(&writer.lock);
        at += len;
    }
    writer.len = 0;
    writer.drains++;
    writer.is_late = false;
    pthread_cond_broadcast(&writer.drained);
}

static void run(void *owner) {
    for (;;) {
        pthread_mutex_lock(&writer.lock);
        while (writer.len == 0)
            pthread_cond_wait(&writer.queued, &writer.lock);
        drain();
        unsigned long long dropped = writer.dropped_lines;
        writer.dropped_lines = 0;
        pthread_mutex_unlock(&writer.lock);
        if (dropped)
            log_warning(&writer.output, "%llu lines were dropped while the log could not be written",
                        dropped);
    }
}

/* The caller holds the lock. */
static void await_drain(int64_t wait_us) {
    int64_t until_us = clock_monotonic_us() + wait_us;
    struct timespec until = {until_us / 1000000, until_us % 1000000 * 1000};
    for (uint64_t drains = writer.drains; writer.len && writer.drains == drains && !writer.is_late;)
        if (pthread_cond_timedwait(&writer.drained, &writer.lock, &until) && writer.drains == drains)
            writer.is_late = true;
}

static void take_line(void *owner, enum log_level level, const char *line, size_t len) {
    if (__atomic_load_n(&writer.is_bypassed, __ATOMIC_RELAXED)) {
        write_now(line, len);
        return;
    }
    pthread_mutex_lock(&writer.lock);
    if (len > QUEUE_BYTES - writer.len) {
        writer.dropped_lines++;
    } else {
        memcpy(writer.queue + writer.len, line, len);
        writer.len += len;
        pthread_cond_signal(&writer.queued);
        await_drain(LINE_WAIT_US);
    }
    pthread_mutex_unlock(&writer.lock);
}

void log_writer_flush(void) {
    pthread_mutex_lock(&writer.lock);
    writer.is_late = false;
    await_drain(EXIT_WAIT_US);
    pthread_mutex_unlock(&writer.lock);
}

void log_writer_start(struct logger *log) {
    if (log->sink || writer.output.path) return;
    snprintf(writer.path, sizeof(writer.path), "%s", log->path ? log->path : "");
    writer.output = (struct logger){.style = log->style, .role = log->role, .path = writer.path};
    pthread_condattr_t monotonic;
    pthread_condattr_init(&monotonic);
    pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
    pthread_mutex_init(&writer.lock, NULL);
    pthread_cond_init(&writer.queued, NULL);
    pthread_cond_init(&writer.drained, &monotonic);
    pthread_condattr_destroy(&monotonic);
    if (io_thread_start(&writer.thread, run, NULL)) return;
    pthread_setname_np(writer.thread.handle, "log");
    (void)atexit(log_writer_flush);
    __atomic_store_n(&log->sink, take_line, __ATOMIC_RELEASE);
}

void log_writer_bypass(void) {
    __atomic_store_n(&writer.is_bypassed, true, __ATOMIC_RELAXED);
}
