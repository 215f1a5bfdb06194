/* The controller must survive any message from another sentinel. The test feeds it real messages that are
 * corrupted, truncated and reordered. */
#include "common/base/mem.h"
#include "sentinel/control/controller.h"
#include "tests/unit/support/test.h"
#include <string.h>

#define SAMPLES 64

static struct buf samples[SAMPLES]; /* real messages to corrupt */
static unsigned sample_count;
static bool storing;

static void store(void *owner, struct slice state) {
    storing = true;
}

static void tell(void *owner, const char *id, const char *host, uint16_t port, struct slice message) {
    struct buf *to = &samples[sample_count++ % SAMPLES];
    buf_clear(to);
    buf_append_slice(to, message);
}

static void record(void *owner, const struct record *before, const struct record *now) {}
static void adopt(void *owner, const struct record_group *g, const struct record_member *m,
                  struct slice text) {}
static void refuse(void *owner, const struct record_group *g, const struct record_member *m, uint64_t epoch) {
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
                                          .detach = refuse,
                                          .replicaof = follow,
                                          .event = happened};

static const char other[] = "00000000000000000000000000000000000000ff";

static void damage(struct rng *rng, struct buf *text) {
    static const char *const lines[] = {"join 10.0.0.9:1", "join x",
                                        "unwelcome",       "refuse g 1",
                                        "refused g 2 3",   "down g 18446744073709551615",
                                        "refuse",          ""};
    buf_clear(text);
    if (sample_count == 0 || rng_below(rng, 4) == 0) {
        buf_append_str(text, lines[rng_below(rng, 8)]);
    } else {
        const struct buf *real = &samples[rng_below(rng, sample_count < SAMPLES ? sample_count : SAMPLES)];
        buf_append(text, real->ptr, rng_below(rng, 3) ? real->len : rng_below(rng, real->len + 1));
    }
    for (uint64_t i = rng_below(rng, 4); i && text->len; i--)
        text->ptr[rng_below(rng, text->len)] = (char)rng_next(rng);
}

static void damaged_messages_do_no_harm(void **state) {
    struct rng rng = test_rng();
    struct buf text = {0}, error = {0};
    int64_t now_us = 1000000;
    struct controller *c = controller_create(&ops, NULL, (struct slice){0}, "10.0.0.1", 1, 7, now_us, &error);
    controller_bootstrap_record(c, &text);
    assert_true(controller_bootstrap(c, buf_slice(&text), now_us, &error));
    for (int round = test_rounds(30000); round; round--) {
        now_us += (int64_t)rng_below(&rng, 50000);
        damage(&rng, &text);
        controller_receive(c, rng_below(&rng, 8) ? other : "not-an-id", buf_slice(&text), now_us);
        if (storing && rng_below(&rng, 2)) {
            storing = false;
            controller_stored(c, rng_below(&rng, 8) > 0, now_us);
        }
        if (rng_below(&rng, 4) == 0) controller_tick(c, now_us);
    }
    assert_true(controller_record(c)->version > 0);
    controller_destroy(&c);
    for (unsigned i = 0; i < SAMPLES; i++)
        buf_deinit(&samples[i]);
    buf_deinit(&text);
    buf_deinit(&error);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(damaged_messages_do_no_harm),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
