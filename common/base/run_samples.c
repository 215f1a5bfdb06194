/* A sample is a record of fixed size in a ring that the kernel writes and we empty by moving its tail; how
 * far its head came tells their number. */
#include "common/base/run_samples.h"
#include "common/base/syscall_filter.h"
#include <errno.h>
#include <linux/perf_event.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

#define RING_PAGES 64 /* a power of two, after one page that describes it */

struct sample {
    struct perf_event_header header;
    uint64_t time;
};

static size_t ring_bytes(void) {
    return (size_t)sysconf(_SC_PAGESIZE) * (1 + RING_PAGES);
}

bool run_samples_start(struct run_samples *s) {
    struct perf_event_attr attr = {
        .type = PERF_TYPE_SOFTWARE,
        .size = sizeof(attr),
        .config = PERF_COUNT_SW_CPU_CLOCK,
        .sample_period = RUN_SAMPLE_US * 1000,
        .sample_type = PERF_SAMPLE_TIME,
        .wakeup_events = UINT32_MAX, /* nobody polls it */
    };
    if (syscall_filter_is_active()) {
        errno = EPERM;
        return false;
    }
    int fd = (int)syscall(SYS_perf_event_open, &attr, 0, -1, -1, PERF_FLAG_FD_CLOEXEC);
    if (fd < 0) return false;
    void *ring = mmap(NULL, ring_bytes(), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (ring == MAP_FAILED) {
        int error = errno;
        close(fd);
        errno = error;
        return false;
    }
    *s = (struct run_samples){.fd = fd, .ring = ring};
    return true;
}

void run_samples_stop(struct run_samples *s) {
    if (!run_samples_on(s)) return;
    munmap(s->ring, ring_bytes());
    close(s->fd);
    *s = (struct run_samples){0};
}

uint64_t run_samples_take_us(struct run_samples *s) {
    struct perf_event_mmap_page *page = s->ring;
    uint64_t head = __atomic_load_n(&page->data_head, __ATOMIC_ACQUIRE);
    __atomic_store_n(&page->data_tail, head, __ATOMIC_RELEASE);
    uint64_t count = (head - s->taken) / sizeof(struct sample);
    s->taken = head;
    return count * RUN_SAMPLE_US;
}
