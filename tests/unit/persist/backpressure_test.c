/* The disk stalls during a snapshot while clients keep writing: no write is rejected or delayed for long, and
 * the snapshot is saved in the end. */
#include "tests/unit/support/test.h"
#include "tests/unit/support/world.h"
#include <stdio.h>
#include <string.h>

#define KEYS         8000
#define REPLY_MAX_US 2000000 /* longest acceptable wait for a reply */

static char *const words[] = {"--port",
                              "7000",
                              "--bind",
                              "127.0.0.1",
                              "--save",
                              "1000 1",
                              "--loglevel",
                              "verbose",
                              "--dir",
                              "/",
                              "--enable-debug-command",
                              "yes",
                              "--snapshot-buffer-max",
                              "32mb"};

/* Overwrites key `i` and returns how long the reply took. */
static int64_t write_key(struct world *w, int i) {
    char text[64];
    int64_t began_us = sim_now_us(w->sim);
    int len = snprintf(text, sizeof(text), "SET key:%d new\r\n", i);
    struct iovec part = {text, (size_t)len};
    io_stream_send(&w->peers[0].stream, &part, 1);
    while (w->peers[0].in.len < 5 && sim_now_us(w->sim) < began_us + 10 * REPLY_MAX_US && sim_step(w->sim)) {
    }
    assert_string_equal(buf_cstr(&w->peers[0].in), "+OK\r\n");
    buf_clear(&w->peers[0].in);
    return sim_now_us(w->sim) - began_us;
}

static void a_disk_that_pauses_delays_writes_a_little(void **state) {
    struct world *w = world_create(sizeof(words) / sizeof(words[0]), words);
    world_settle(w);
    world_connect_peer(w, 0);
    world_say(w, 0, "DEBUG POPULATE 8000 key 10000\r\n");
    world_expect(w, 0, "+OK\r\n");
    sim_disk_stand_still(w->server->io, true);
    world_say(w, 0, "BGSAVE\r\n");
    world_expect(w, 0, "+Background saving started\r\n");
    int64_t began_us = sim_now_us(w->sim), longest_us = 0;
    const struct persist *p = &w->server->persist;
    int64_t ended_us = 0;
    int i = 0, ended = 0;
    for (; i < KEYS && p->stats.saves == 0; i++) {
        int64_t took_us = write_key(w, i);
        if (took_us > longest_us) longest_us = took_us;
        if (ended == 0 && p->too_slow) {
            ended = i;
            ended_us = sim_now_us(w->sim);
        }
    }
    assert_true(longest_us < REPLY_MAX_US);
    /* 32 MB are accepted at once, and nearly as much again over half a minute. */
    assert_true(ended > 4000);
    assert_true(ended_us - began_us > 25000000);
    assert_true(p->stats.last_ok);
    sim_disk_stand_still(w->server->io, false);
    for (int s = 0; s < 10 && p->stats.saves == 0; s++)
        world_settle(w);
    assert_int_equal(p->stats.saves, 1);
    assert_int_equal(p->backpressure.limit, p->backpressure.max);
    world_destroy(&w);
}

/* An element must be buffered once to be saved, however small the buffer limit is. */
static void an_element_larger_than_the_buffers_is_saved(void **state) {
    struct world *w = world_create(sizeof(words) / sizeof(words[0]), words);
    world_settle(w);
    world_connect_peer(w, 0);
    world_say(w, 0, "CONFIG SET snapshot-buffer-max 2mb\r\nSETRANGE a 20000000 x\r\n");
    world_expect(w, 0, "+OK\r\n:20000001\r\n");
    char head[80];
    size_t len = 20000000;
    struct buf text = {0};
    snprintf(head, sizeof(head), "*4\r\n$4\r\nHSET\r\n$1\r\nh\r\n$1\r\nf\r\n$%zu\r\n", len);
    buf_append_str(&text, head);
    buf_reserve(&text, len);
    memset(text.ptr + text.len, 'v', len);
    text.len += len;
    buf_append_str(&text, "\r\n");
    world_say(w, 0, buf_cstr(&text));
    buf_deinit(&text);
    world_expect(w, 0, ":1\r\n");
    world_say(w, 0, "SAVE\r\n");
    world_expect(w, 0, "+OK\r\n");
    assert_int_equal(w->server->persist.stats.saves, 1);
    /* The same holds for an AOF rewrite, in either format. */
    for (int preamble = 0; preamble < 2; preamble++) {
        const struct aof *a = &w->server->aof;
        world_say(w, 0,
                  preamble ? "CONFIG SET aof-use-rdb-preamble yes\r\n"
                           : "CONFIG SET aof-use-rdb-preamble no\r\n");
        world_say(w, 0, "CONFIG SET appendonly yes\r\n");
        world_expect(w, 0, "+OK\r\n+OK\r\n");
        for (int i = 0; i < 20 && (a->rewrite || a->rewrite_wanted); i++)
            world_settle(w);
        assert_int_equal(a->stats.rewrites, preamble + 1);
        world_say(w, 0, "DEBUG LOADAOF\r\nHSTRLEN h f\r\nCONFIG SET appendonly no\r\n");
        world_expect(w, 0, "+OK\r\n:20000000\r\n+OK\r\n");
    }
    world_destroy(&w);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_disk_that_pauses_delays_writes_a_little),
                                       cmocka_unit_test(an_element_larger_than_the_buffers_is_saved)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
