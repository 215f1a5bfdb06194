/* The LFU counter is Morris's approximate counting with decay: a touch raises it with probability
 * 1 / ((counter - 5) * lfu-log-factor + 1), every lfu-decay-time minutes take one off. New keys start at 5,
 * so that they are not the first to go. */
#include "server/keyspace/access.h"

#define LFU_INIT     5
#define SECONDS_MASK 0xffffff
#define MINUTES_MASK 0xffff
#define DAY_S        86400
/* What is restored with more is taken to be idle for so long: a month is left until the round is over, when
 * it would seem to be used now. */
#define IDLE_MAX_S (SECONDS_MASK - 31 * DAY_S)

/* How long ago that was. After the clock was set back, the latest uses seem to lie ahead, which is the same
 * as very long ago: the last day of the round is taken for now. */
static uint32_t ago(uint32_t now, uint32_t then, uint32_t mask, uint32_t day) {
    uint32_t elapsed = (now - then) & mask;
    return elapsed > mask - day ? 0 : elapsed;
}

static uint32_t minutes_now(const struct keyspace *ks) {
    return (uint32_t)(ks->now_ms / 60000) & MINUTES_MASK;
}

static uint32_t minutes_unused(const struct keyspace *ks, const struct entry *e) {
    return ago(minutes_now(ks), entry_access(e) >> 8, MINUTES_MASK, DAY_S / 60);
}

unsigned access_frequency(const struct keyspace *ks, const struct entry *e) {
    uint32_t counter = entry_access(e) & 0xff;
    uint32_t periods =
        ks->conf.lfu_decay_time ? minutes_unused(ks, e) / (uint32_t)ks->conf.lfu_decay_time : 0;
    return periods > counter ? 0 : counter - periods;
}

uint32_t access_lfu_minute(const struct keyspace *ks, const struct entry *e) {
    return (uint32_t)(ks->now_ms / 60000) - minutes_unused(ks, e);
}

static double touches_per_step(const struct keyspace *ks, unsigned counter) {
    double base = counter > LFU_INIT ? counter - LFU_INIT : 0;
    return base * ks->conf.lfu_log_factor + 1;
}

void access_touch_lfu(struct keyspace *ks, struct entry *e) {
    unsigned counter = access_frequency(ks, e);
    if (counter < 255 && rng_unit(&ks->rng) * touches_per_step(ks, counter) < 1) counter++;
    entry_set_access(e, minutes_now(ks) << 8 | counter);
}

/* Each step up takes as many touches as it does on average, and those that are left over get their chance. */
void access_touch_times(struct keyspace *ks, struct entry *e, uint32_t times) {
    if (!(ks->conf.maxmemory_policy & EVICT_LFU)) {
        access_touch(ks, e);
        return;
    }
    unsigned counter = access_frequency(ks, e);
    for (double left = times; left > 0 && counter < 255;) {
        double needed = touches_per_step(ks, counter);
        if (rng_unit(&ks->rng) * needed < left) counter++;
        left -= needed;
    }
    entry_set_access(e, minutes_now(ks) << 8 | counter);
}

void access_init_entry(struct keyspace *ks, struct entry *e) {
    bool lfu = ks->conf.maxmemory_policy & EVICT_LFU;
    entry_set_access(e, lfu ? minutes_now(ks) << 8 | LFU_INIT : ks->access_clock);
}

int64_t access_idle_ms(const struct keyspace *ks, const struct entry *e) {
    return (int64_t)ago(ks->access_clock, entry_access(e), SECONDS_MASK, DAY_S) * 1000;
}

void access_set(const struct keyspace *ks, struct entry *e, int64_t idle_s, int64_t frequency) {
    if (ks->conf.maxmemory_policy & EVICT_LFU) {
        if (frequency >= 0) entry_set_access(e, minutes_now(ks) << 8 | (uint32_t)(frequency & 0xff));
    } else if (idle_s >= 0) {
        uint32_t idle = idle_s < IDLE_MAX_S ? (uint32_t)idle_s : IDLE_MAX_S;
        entry_set_access(e, (ks->access_clock - idle) & SECONDS_MASK);
    }
}
