/* Three sentinels and hundreds of groups whose primaries all die at once. Servers are modelled only by
 * their replies, and every message takes one millisecond. */
#include "common/base/mem.h"
#include "sentinel/control/controller.h"
#include "sentinel/record/changes.h"
#include "tests/unit/support/test.h"
#include <stdio.h>
#include <time.h>

#define GROUPS    400
#define SERVERS   (2 * GROUPS) /* servers 2n and 2n + 1 form group n */
#define SENTINELS 3
#define SLOTS     1024 /* how far ahead an event can be scheduled, in milliseconds */

enum what { STORED, MESSAGE, BEAT, LOST, ADOPT, REFUSE, DETACH, REFUSED, DETACHED };

struct event {
    struct event *next;
    enum what what;
    unsigned sentinel, server, from;
    uint64_t epoch;
    struct buf bytes;
};

struct server {
    bool dead;
    enum member_state state;
    uint64_t epoch, version, refused;
};

static struct event *slots[SLOTS];
static struct server servers[SERVERS];
static struct controller *sentinels[SENTINELS];
static unsigned now_ms;

static struct event *post(unsigned delay_ms, enum what what, unsigned sentinel, unsigned server) {
    struct event *e = mem_zalloc(sizeof(*e)), **at = &slots[(now_ms + delay_ms) % SLOTS];
    while (*at)
        at = &(*at)->next;
    e->what = what;
    e->sentinel = sentinel;
    e->server = server;
    return *at = e;
}

static void id_of(unsigned number, char id[RECORD_ID_LEN + 1]) {
    snprintf(id, RECORD_ID_LEN + 1, "1%039u", number);
}

/* --- controller callbacks; `owner` identifies the sentinel --- */

static unsigned number_of(const void *owner) {
    return (unsigned)(uintptr_t)owner;
}

static void store(void *owner, struct slice state) {
    post(1, STORED, number_of(owner), 0);
}

static void tell(void *owner, const char *id, const char *host, uint16_t port, struct slice message) {
    for (unsigned i = 0; i < SENTINELS; i++) {
        if (id[0] ? strcmp(id, controller_id(sentinels[i])) != 0 : port != 1 + i) continue;
        struct event *e = post(1, MESSAGE, i, 0);
        e->from = number_of(owner);
        buf_append_slice(&e->bytes, message);
    }
}

static void record(void *owner, const struct record *before, const struct record *now) {}

static struct event *order(const void *owner, enum what what, const struct record_member *m, uint64_t epoch) {
    struct event *e = post(1, what, number_of(owner), m->port - 1000u);
    e->epoch = epoch;
    return e;
}

static void adopt(void *owner, const struct record_group *g, const struct record_member *m,
                  struct slice text) {
    buf_append_slice(&order(owner, ADOPT, m, 0)->bytes, text);
}
static void refuse(void *owner, const struct record_group *g, const struct record_member *m, uint64_t epoch) {
    order(owner, REFUSE, m, epoch);
}
static void detach(void *owner, const struct record_group *g, const struct record_member *m, uint64_t epoch) {
    order(owner, DETACH, m, epoch);
}
static void follow(void *owner, const struct record_group *g, const struct record_member *m, const char *host,
                   uint16_t port) {}
static void happened(void *owner, const char *name, const struct record_group *g,
                     const struct record_member *m, const char *more) {}

static const struct controller_ops ops = {.store = store,
                                          .send = tell,
                                          .record = record,
                                          .adopt = adopt,
                                          .fence = refuse,
                                          .detach = detach,
                                          .replicaof = follow,
                                          .event = happened};

/* --- servers --- */

static void take_record(struct server *s, unsigned number, struct slice text) {
    struct record r = {0};
    struct buf error = {0};
    char id[RECORD_ID_LEN + 1];
    id_of(number, id);
    if (record_version(text) <= s->version) return;
    assert_true(record_parse(&r, text, &error));
    const struct record_group *g = record_group_of(&r, slice_of(id));
    s->version = r.version;
    s->epoch = g->epoch;
    s->state = strcmp(g->primary, id) == 0 ? MEMBER_LEADING : MEMBER_FOLLOWING;
    record_deinit(&r);
}

static void beat(struct controller *c, unsigned number) {
    const struct server *s = &servers[number];
    struct observed_state observed = {.state = s->state,
                                      .guarded = true,
                                      .is_replica = s->state == MEMBER_FOLLOWING,
                                      .epoch = s->epoch,
                                      .version = s->version,
                                      .offset = 100,
                                      .priority = 100};
    char id[RECORD_ID_LEN + 1];
    id_of(number, id);
    memcpy(observed.run, id, sizeof(observed.run));
    observed.run[0] = '1'; /* all zeros would mark a rebuilt group */
    controller_member_observed(c, id, &observed, now_ms * 1000ll);
}

/* --- the simulation --- */

static void run(const struct event *e) {
    struct controller *c = sentinels[e->sentinel];
    struct server *s = &servers[e->server];
    struct member_position data = {.epoch = 1, .offset = 100, .completeness = DATA_COMPLETE};
    int64_t now_us = now_ms * 1000ll;
    char id[RECORD_ID_LEN + 1];
    id_of(e->server, id);
    memcpy(data.run, id, sizeof(data.run));
    data.run[0] = '1';
    if (s->dead && e->what != STORED && e->what != MESSAGE && e->what != LOST) return;
    switch (e->what) {
    case STORED: controller_stored(c, true, now_us); break;
    case MESSAGE:
        controller_receive(c, controller_id(sentinels[e->from]), buf_slice(&e->bytes), now_us);
        break;
    case BEAT: beat(c, e->server); break;
    case LOST: controller_member_lost(c, id, now_us); break;
    case ADOPT: take_record(s, e->server, buf_slice(&e->bytes)); break;
    case REFUSE:
        if (e->epoch > s->refused) s->refused = e->epoch;
        post(1, REFUSED, e->sentinel, e->server)->epoch = s->refused;
        break;
    case DETACH: post(1, DETACHED, e->sentinel, e->server); break;
    case REFUSED: controller_member_fenced(c, id, e->epoch, 0, now_us); break;
    case DETACHED: controller_member_detached(c, id, &data, now_us); break;
    }
}

static void live(unsigned ms) {
    for (; ms; ms--) {
        now_ms++;
        for (struct event *e; (e = slots[now_ms % SLOTS]);) {
            slots[now_ms % SLOTS] = e->next;
            run(e);
            buf_deinit(&e->bytes);
            mem_free(e);
        }
        for (unsigned i = 0; i < SENTINELS; i++)
            if (now_ms * 1000ll >= controller_wakes_at(sentinels[i]))
                controller_tick(sentinels[i], now_ms * 1000ll);
        for (unsigned s = now_ms % 100; s < SERVERS; s += 100) /* each sends a heartbeat every 100 ms */
            for (unsigned i = 0; i < SENTINELS; i++)
                post(1, BEAT, i, s);
    }
}

static bool add_groups(void *arg, struct record *r, struct buf *why) {
    char name[16], id[RECORD_ID_LEN + 1];
    for (unsigned s = 0; s < SERVERS; s++) {
        snprintf(name, sizeof(name), "group%u", s / 2);
        id_of(s, id);
        assert_true(s % 2 ? record_add_member(r, name, id, "10.0.0.1", (uint16_t)(1000 + s), why)
                          : record_add_group(r, name, id, "10.0.0.1", (uint16_t)(1000 + s), why));
    }
    return true;
}

static void added(void *arg, const char *why_not) {
    assert_null(why_not);
}

static unsigned leaderless(void) {
    unsigned count = 0;
    for (unsigned s = 0; s < SERVERS; s += 2)
        count +=
            (servers[s].dead || servers[s].state != MEMBER_LEADING) && servers[s + 1].state != MEMBER_LEADING;
    return count;
}

static void all_dead_primaries_are_replaced(void **state) {
    struct buf text = {0};
    now_ms = 1000;
    for (unsigned s = 0; s < SERVERS; s++)
        servers[s].state = MEMBER_FREE;
    for (uintptr_t i = 0; i < SENTINELS; i++)
        sentinels[i] = controller_create(&ops, (void *)i, (struct slice){0}, "10.0.0.2", (uint16_t)(1 + i),
                                         i + 1, now_ms * 1000ll, &text);
    controller_bootstrap_record(sentinels[0], &text);
    assert_true(controller_bootstrap(sentinels[0], buf_slice(&text), now_ms * 1000ll, &text));
    for (unsigned i = 1; i < SENTINELS; i++)
        controller_join(sentinels[i], "10.0.0.2", 1, now_ms * 1000ll);
    live(3000);
    controller_change(sentinels[0], add_groups, added, NULL, 2000000, now_ms * 1000ll);
    live(3000);
    assert_int_equal(leaderless(), 0);
    clock_t begin = clock();
    live(1000);
    print_message("a second of %d groups takes each sentinel %ld ms\n", GROUPS,
                  (long)((clock() - begin) * 1000 / CLOCKS_PER_SEC / SENTINELS));
    assert_true(controller_rests(sentinels[0]));
    for (unsigned s = 0; s < SERVERS; s += 2) {
        servers[s].dead = true;
        for (unsigned i = 0; i < SENTINELS; i++)
            post(1, LOST, i, s);
    }
    unsigned begin_ms = now_ms;
    while (leaderless() && now_ms < begin_ms + 10000) {
        live(1);
        assert_false(controller_rests(sentinels[0]));
    }
    print_message("all have a primary again after %u ms\n", now_ms - begin_ms);
    assert_true(now_ms - begin_ms < 2000);
    for (unsigned i = 0; i < SENTINELS; i++)
        controller_destroy(&sentinels[i]);
    for (unsigned i = 0; i < SLOTS; i++)
        for (struct event *e; (e = slots[i]);) {
            slots[i] = e->next;
            buf_deinit(&e->bytes);
            mem_free(e);
        }
    buf_deinit(&text);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(all_dead_primaries_are_replaced),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
