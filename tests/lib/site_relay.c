/* The links between the sites of a test (sites.py): delays, drops and counts Ethernet frames.
 *
 *   machine ─► bridge ─► tap device ─► queue of the link ─► tap device ─► bridge ─► machine at another site
 *
 * A machine has the relay's hardware address as that of every far machine. The last byte of a machine's
 * hardware address and of its IP address is its number. Settings and counters are in a file that the test
 * maps too. Usage: site_relay DEVICE FILE */
#include <err.h>
#include <fcntl.h>
#include <linux/if.h>
#include <linux/if_ether.h>
#include <linux/if_tun.h>
#include <poll.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

enum {
    SITES_MAX = 8,
    LINKS = SITES_MAX * SITES_MAX,
    TARGET_AT = ETH_HLEN + 19, /* the last byte of the IP destination */
    FRAMES_AT_ONCE = 64,
    BUFFER_NS = 100000000, /* a link drops a frame that would wait longer for its turn */
    SECOND_NS = 1000000000,
};

/* One direction. sites.py has the same layout. */
typedef struct {
    uint64_t delay_ns, loss_per_million, bytes_per_s, is_cut;
    uint64_t bytes, dropped;
} link_state;

typedef struct {
    uint8_t site_of_machine[256];
    link_state links[LINKS];
} shared_state;

typedef struct frame {
    struct frame *next;
    uint64_t due_ns;
    size_t len;
    uint8_t data[];
} frame;

typedef struct {
    frame *first, *last;
    uint64_t busy_until_ns;
} frame_queue;

static const uint8_t relay_address[ETH_ALEN] = {2, 0, 0, 0, 1, 0};
static volatile shared_state *shared;
static frame_queue queues[LINKS];

static uint64_t now_ns(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * SECOND_NS + (uint64_t)now.tv_nsec;
}

static void enqueue(const uint8_t *data, size_t len, uint64_t now) {
    if (len <= TARGET_AT || memcmp(data, relay_address, ETH_ALEN) != 0) return;
    uint8_t source = data[2 * ETH_ALEN - 1];
    uint8_t target = data[TARGET_AT];
    int index = shared->site_of_machine[source] * SITES_MAX + shared->site_of_machine[target];
    volatile link_state *link = &shared->links[index];
    frame_queue *queue = &queues[index];

    if (link->is_cut || queue->busy_until_ns > now + BUFFER_NS ||
        (uint64_t)random() % 1000000 < link->loss_per_million) {
        link->dropped++;
        return;
    }
    uint64_t rate = link->bytes_per_s;
    if (queue->busy_until_ns < now) queue->busy_until_ns = now;
    if (rate) queue->busy_until_ns += (len - ETH_HLEN) * SECOND_NS / rate;

    frame *f = malloc(sizeof *f + len);
    if (!f) err(1, "malloc");
    *f = (frame){.due_ns = queue->busy_until_ns + link->delay_ns, .len = len};
    memcpy(f->data, data, len);
    memcpy(f->data, (uint8_t[]){2, 0, 0, 0, 0, target}, ETH_ALEN);
    memcpy(f->data + ETH_ALEN, relay_address, ETH_ALEN);
    *(queue->first ? &queue->last->next : &queue->first) = f;
    queue->last = f;
}

/* Sends the frames that are due, and returns the time until the next one, below a second. */
static uint64_t deliver(int tap, uint64_t now) {
    uint64_t wait_ns = SECOND_NS - 1;
    for (int i = 0; i < LINKS; i++) {
        volatile link_state *link = &shared->links[i];
        frame *f = queues[i].first;
        for (; f && f->due_ns <= now; f = queues[i].first) {
            if (link->is_cut || write(tap, f->data, f->len) < 0)
                link->dropped++;
            else
                link->bytes += f->len - ETH_HLEN;
            queues[i].first = f->next;
            free(f);
        }
        if (f && f->due_ns - now < wait_ns) wait_ns = f->due_ns - now;
    }
    return wait_ns;
}

int main(int argc, char **argv) {
    if (argc != 3) errx(2, "usage: site_relay DEVICE FILE");
    shared = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED, open(argv[2], O_RDWR), 0);
    if (shared == MAP_FAILED) err(1, "%s", argv[2]);

    struct ifreq device = {.ifr_flags = IFF_TAP | IFF_NO_PI};
    (void)snprintf(device.ifr_name, sizeof device.ifr_name, "%s", argv[1]);
    int tap = open("/dev/net/tun", O_RDWR | O_NONBLOCK);
    if (tap < 0 || ioctl(tap, TUNSETIFF, &device) != 0) err(1, "%s", argv[1]);
    warnx("ready");

    for (;;) {
        struct timespec timeout = {.tv_nsec = (long)deliver(tap, now_ns())};
        if (ppoll(&(struct pollfd){.fd = tap, .events = POLLIN}, 1, &timeout, NULL) <= 0) continue;
        for (int i = 0; i < FRAMES_AT_ONCE; i++) {
            uint8_t data[ETH_FRAME_LEN];
            ssize_t len = read(tap, data, sizeof data);
            if (len <= 0) break;
            enqueue(data, (size_t)len, now_ns());
        }
    }
}
