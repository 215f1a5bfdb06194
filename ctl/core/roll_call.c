/* A ping needs no login, because an error is an answer too. So is a refused connection. */
#include "ctl/core/roll_call.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/net/resp_client.h"

#define PINGS_MAX 768 /* below the usual limit of open files */
#define LIFETIME_US                                                                                          \
    15000000 /* the kernel repeats an older attempt to connect too rarely to notice a return */
#define OVERTIME_MS 1000
#define TURN_US     100000

struct ping {
    struct roll_call *roll;
    struct address address;
    struct resp_client *client; /* owned; NULL unless the answer is outstanding */
    int64_t sent_us;            /* the value of `listened_us` when it began to connect, or sent PING */
};

struct roll_call {
    struct io *io;
    struct resp_pool pool;
    struct tls_options tls;
    bool uses_tls;
    struct link closing;
    int64_t began_us; /* 0: none is running */
    int64_t listened_us, deadline_us;
    unsigned count;
    struct ping pings[PINGS_MAX];
};

static void end_ping(struct ping *p) {
    if (p->client) resp_client_destroy(&p->client, &p->roll->closing);
}

static void on_answer(void *owner, struct slice reply) {
    end_ping(owner);
}

static void on_up(void *owner) {
    struct ping *p = owner;
    p->sent_us = p->roll->listened_us;
    resp_client_send(p->client, on_answer, p, "PING", NULL);
}

static void on_down(void *owner, const char *why, int error) {
    end_ping(owner);
}

static void end_all(struct roll_call *roll) {
    for (unsigned i = 0; i < roll->count; i++)
        end_ping(&roll->pings[i]);
    while (!list_empty(&roll->closing))
        io_turn(roll->io, TURN_US);
    tls_deinit(&roll->tls);
    roll->tls = (struct tls_options){0};
    roll->began_us = roll->listened_us = 0;
}

static bool is_running(struct roll_call *roll) {
    if (roll->began_us && io_now_us(roll->io) - roll->began_us > LIFETIME_US) end_all(roll);
    return roll->began_us != 0;
}

static struct ping *find(struct roll_call *roll, const char *address) {
    for (struct ping *p = roll->pings; p < roll->pings + roll->count; p++)
        if (strcmp(p->address.text, address) == 0) return p;
    return NULL;
}

struct roll_call *roll_call_create(struct io *io) {
    struct roll_call *roll = mem_zalloc(sizeof(*roll));
    roll->io = io;
    resp_pool_init(&roll->pool);
    list_init(&roll->closing);
    return roll;
}

void roll_call_destroy(struct roll_call **roll) {
    end_all(*roll);
    resp_pool_deinit(&(*roll)->pool);
    mem_free(*roll);
    *roll = NULL;
}

void roll_call_add(struct roll_call *roll, struct address address) {
    if (roll->count < PINGS_MAX && find(roll, address.text) == NULL)
        roll->pings[roll->count++] = (struct ping){.roll = roll, .address = address};
}

void roll_call_begin(struct roll_call *roll, const struct tls_conf *tls) {
    static const struct resp_client_ops ops = {.up = on_up, .down = on_down};
    if (is_running(roll)) return;
    roll->began_us = io_now_us(roll->io);
    roll->uses_tls = tls != NULL;
    if (tls) roll->tls.conf = *tls;
    for (struct ping *p = roll->pings; p < roll->pings + roll->count; p++) {
        p->sent_us = 0;
        p->client = resp_client_create(roll->io, &roll->pool, &ops, p);
        resp_client_open(p->client, p->address.host, p->address.port, true, NULL, tls ? &roll->tls : NULL);
    }
}

void roll_call_turn(struct roll_call *roll) {
    int64_t before_us = io_now_refresh(roll->io);
    io_turn(roll->io, TURN_US);
    if (roll->began_us) roll->listened_us += io_now_us(roll->io) - before_us;
}

int64_t roll_call_silence_ms(struct roll_call *roll, const char *address, bool uses_tls) {
    const struct ping *p = is_running(roll) && uses_tls == roll->uses_tls ? find(roll, address) : NULL;
    return p && p->client ? (roll->listened_us - p->sent_us) / 1000 : 0;
}

void roll_call_set_deadline(struct roll_call *roll, int64_t deadline_us) {
    roll->deadline_us = deadline_us;
}

int64_t roll_call_limit_ms(const struct roll_call *roll, int64_t timeout_ms) {
    if (roll->deadline_us == 0 || timeout_ms <= OVERTIME_MS) return timeout_ms;
    return num_clamp((roll->deadline_us - io_now_us(roll->io)) / 1000, OVERTIME_MS, timeout_ms);
}
