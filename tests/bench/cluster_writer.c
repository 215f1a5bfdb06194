/* Steady writes from cluster clients, for tests/bench/migration. The load generator follows no redirection.
 *
 *      cluster_writer PORT OTHER_PORT KEYS VALUE_BYTES WRITES_PER_SECOND
 *
 * Each client is a thread with a connection to both servers. It sends a pipeline of SETs for random keys,
 * each to the owner of its slot, and sends again those that get MOVED. Its wait is the time until all are
 * acknowledged. The program prints "ready", and at the end of its input one line of JSON. Any other error
 * reply ends it with status 1. */
#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum {
    CLIENTS = 4,
    PIPELINE = 16,
    SLOTS = 16384,
    KEY_LEN = 16,
    VALUE_MAX = 1024,
    REQUEST_MAX = VALUE_MAX + 64
};

struct client {
    pthread_t thread;
    int sockets[2];
    FILE *replies[2];
    unsigned seed;
    unsigned char owner[SLOTS]; /* an index into `sockets` */
    long long writes, redirections, longest_ns;
};

struct write {
    char key[32];
    int server; /* where it was sent; -1: it is acknowledged */
};

static long key_count, interval_ns;
static char value[VALUE_MAX + 1];
static atomic_bool stopping;

[[noreturn]] static void fail(const char *what) {
    fprintf(stderr, "cluster_writer: %s\n", what);
    _exit(1);
}

static long long now_ns(void) {
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return t.tv_sec * 1000000000LL + t.tv_nsec;
}

/* CRC-16/XMODEM of a key without a hash tag. */
static unsigned slot_of(const char *key) {
    unsigned crc = 0;
    for (; *key; key++) {
        crc ^= (unsigned)(unsigned char)*key << 8;
        for (int bit = 0; bit < 8; bit++)
            crc = crc & 0x8000 ? crc << 1 ^ 0x1021 : crc << 1;
    }
    return crc % SLOTS;
}

static void connect_to(struct client *c, int server, long port) {
    struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons((uint16_t)port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int on = 1, fd = socket(AF_INET, SOCK_STREAM, 0);
    if (fd < 0 || connect(fd, (struct sockaddr *)&address, sizeof(address)) != 0) fail("cannot connect");
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
    c->sockets[server] = fd;
    c->replies[server] = fdopen(fd, "r");
}

static void send_open_writes(struct client *c, struct write *writes) {
    char text[2][PIPELINE * REQUEST_MAX];
    size_t len[2] = {0, 0};
    for (struct write *w = writes; w < writes + PIPELINE; w++) {
        if (w->server < 0) continue;
        w->server = c->owner[slot_of(w->key)];
        len[w->server] += (size_t)snprintf(text[w->server] + len[w->server], REQUEST_MAX,
                                           "*3\r\n$3\r\nSET\r\n$%d\r\n%.*s\r\n$%zu\r\n%s\r\n", KEY_LEN,
                                           KEY_LEN, w->key, strlen(value), value);
    }
    for (int server = 0; server < 2; server++)
        if (len[server] &&
            send(c->sockets[server], text[server], len[server], MSG_NOSIGNAL) != (ssize_t)len[server])
            fail("cannot send");
}

/* Returns whether all writes are acknowledged. */
static bool read_replies(struct client *c, struct write *writes) {
    bool complete = true;
    char line[256];
    for (struct write *w = writes; w < writes + PIPELINE; w++) {
        if (w->server < 0) continue;
        if (fgets(line, sizeof(line), c->replies[w->server]) == NULL) fail("a server closed the connection");
        if (line[0] == '+') {
            w->server = -1;
            continue;
        }
        if (strncmp(line, "-MOVED ", 7) != 0) fail(line);
        c->owner[slot_of(w->key)] = w->server == 0;
        c->redirections++;
        complete = false;
    }
    return complete;
}

static void *run_client(void *arg) {
    struct client *c = arg;
    for (long long due_ns = now_ns(); !stopping; due_ns += interval_ns) {
        struct write writes[PIPELINE] = {0};
        struct timespec due = {due_ns / 1000000000, due_ns % 1000000000};
        for (int i = 0; i < PIPELINE; i++)
            snprintf(writes[i].key, sizeof(writes[i].key), "key:%012ld", rand_r(&c->seed) % key_count);
        clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &due, NULL);
        long long began_ns = now_ns();
        do
            send_open_writes(c, writes);
        while (!read_replies(c, writes));
        long long took_ns = now_ns() - began_ns;
        if (took_ns > c->longest_ns) c->longest_ns = took_ns;
        c->writes += PIPELINE;
    }
    return NULL;
}

int main(int argc, char **argv) {
    static struct client clients[CLIENTS];
    long numbers[5];
    if (argc != 6) fail("usage: cluster_writer PORT OTHER_PORT KEYS VALUE_BYTES WRITES_PER_SECOND");
    for (int i = 0; i < 5; i++)
        if ((numbers[i] = strtol(argv[i + 1], NULL, 10)) <= 0) fail("every argument is a number above 0");
    if (numbers[3] > VALUE_MAX) fail("a value has at most 1024 bytes");
    key_count = numbers[2];
    memset(value, 'w', (size_t)numbers[3]);
    interval_ns = 1000000000L * CLIENTS * PIPELINE / numbers[4];

    long long began_ns = now_ns(), writes = 0, redirections = 0, longest_ns = 0;
    for (int i = 0; i < CLIENTS; i++) {
        clients[i].seed = (unsigned)i + 1;
        connect_to(&clients[i], 0, numbers[0]);
        connect_to(&clients[i], 1, numbers[1]);
        if (pthread_create(&clients[i].thread, NULL, run_client, &clients[i]) != 0)
            fail("cannot start a thread");
    }
    puts("ready");
    fflush(stdout);
    while (getchar() != EOF) {
    }
    stopping = true;
    for (int i = 0; i < CLIENTS; i++) {
        pthread_join(clients[i].thread, NULL);
        writes += clients[i].writes;
        redirections += clients[i].redirections;
        if (clients[i].longest_ns > longest_ns) longest_ns = clients[i].longest_ns;
    }
    printf("{\"writes_per_second\":%.0f,\"redirections\":%lld,\"longest_ms\":%.2f}\n",
           (double)writes * 1e9 / (double)(now_ns() - began_ns), redirections, (double)longest_ns / 1e6);
    return 0;
}
