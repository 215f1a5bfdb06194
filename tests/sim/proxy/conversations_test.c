/* Short conversations with the proxy, from basic to complex; each fault that a fuzzer found has one. */
#include "common/base/mem.h"
#include "tests/sim/proxy/world.h"
#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#define SECOND 1000000

struct stage {
    struct proxy_world *w;
    struct peer peers[4];
};

static int set_up_with(void **state, unsigned threads, const char *check_ms) {
    const char *const more[] = {"--request-timeout", "1000", "--health-check-interval", check_ms, NULL};
    struct stage *s = mem_zalloc(sizeof(*s));
    struct sim_config config = {
        .seed = 1, .recv_bytes_max = 700, .segment_bytes_max = 500, .window_bytes = 4000};
    s->w = proxy_world_create(&config, 3, threads, more);
    s->w->cluster->remembers = true;
    for (int i = 0; i < 4; i++)
        peer_open(&s->peers[i], s->w);
    proxy_world_run(s->w, SECOND);
    *state = s;
    return 0;
}

static int set_up(void **state, unsigned threads) {
    return set_up_with(state, threads, "0");
}

static int up(void **state) {
    return set_up(state, 2);
}

static int up_checked(void **state) {
    return set_up_with(state, 1, "300");
}

static int up_alone(void **state) {
    return set_up(state, 1);
}

/* One thread, and servers that say what the test makes them say. */
static int up_with_script(void **state) {
    set_up(state, 1);
    struct stage *s = *state;
    for (int i = 0; i < 3; i++)
        s->w->cluster->shards[i]->mute = true;
    return 0;
}

static int down(void **state) {
    struct stage *s = *state;
    for (int i = 0; i < 4; i++)
        peer_close(&s->peers[i]);
    proxy_world_run(s->w, SECOND);
    for (int i = 0; i < 4; i++)
        peer_deinit(&s->peers[i]);
    assert_string_equal(s->w->cluster->complaint, "");
    proxy_world_destroy(&s->w);
    mem_free(s);
    return 0;
}

static void say(struct stage *s, int i, const char *text) {
    peer_say(&s->peers[i], text, strlen(text));
    proxy_world_run(s->w, SECOND / 2);
}

static void expect(struct stage *s, int i, const char *text) {
    assert_string_equal(buf_cstr(&s->peers[i].in), text);
    buf_clear(&s->peers[i].in);
}

/* {b} lies in the first shard, {c} in the second, {a} in the third: slots 3300, 7365, 15495. */

static void commands_reach_their_shards(void **state) {
    struct stage *s = *state;
    say(s, 0, "SET {a} 1\r\nSET {b} 2\r\nSET {c} 3\r\nMGET {c} {a} {b} x\r\nDBSIZE\r\n");
    expect(s, 0, "+OK\r\n+OK\r\n+OK\r\n*4\r\n$1\r\n3\r\n$1\r\n1\r\n$1\r\n2\r\n$-1\r\n:3\r\n");
}

static void moved_is_followed(void **state) {
    struct stage *s = *state;
    say(s, 0, "SET {a} 1\r\n");
    cluster_move(s->w->cluster, slots_of_key(SLICE("a")), 0);
    say(s, 0, "GET {a}\r\nSET {a} 2\r\nGET {a}\r\n");
    expect(s, 0, "+OK\r\n$1\r\n1\r\n+OK\r\n$1\r\n2\r\n");
}

static void transactions_and_waiting(void **state) {
    struct stage *s = *state;
    say(s, 0, "WATCH {a}\r\nMULTI\r\nSET {a} 5\r\nGET {a}\r\nEXEC\r\n");
    expect(s, 0, "+OK\r\n+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n$1\r\n5\r\n");
    say(s, 1, "BLPOP l 0\r\n");
    assert_int_equal(cluster_blocked(s->w->cluster), 1);
    say(s, 0, "RPUSH l x\r\n");
    expect(s, 1, "*2\r\n$1\r\nl\r\n$1\r\nx\r\n");
    say(s, 1, "BLPOP l 0\r\n");
    peer_close(&s->peers[1]);
    proxy_world_run(s->w, SECOND);
    assert_int_equal(cluster_blocked(s->w->cluster), 0);
}

static void messages_come_once(void **state) {
    struct stage *s = *state;
    say(s, 0, "SUBSCRIBE news\r\n");
    say(s, 1, "HELLO 3\r\n");
    buf_clear(&s->peers[1].in);
    say(s, 1, "SUBSCRIBE news\r\n");
    expect(s, 0, "*3\r\n$9\r\nsubscribe\r\n$4\r\nnews\r\n:1\r\n");
    expect(s, 1, ">3\r\n$9\r\nsubscribe\r\n$4\r\nnews\r\n:1\r\n");
    say(s, 2, "PUBLISH news 1st\r\n");
    expect(s, 0, "*3\r\n$7\r\nmessage\r\n$4\r\nnews\r\n$3\r\n1st\r\n");
    expect(s, 1, ">3\r\n$7\r\nmessage\r\n$4\r\nnews\r\n$3\r\n1st\r\n");
}

/* --- what servers should not say --- */

static void answer(struct stage *s, unsigned shard, const char *text) {
    shard_say(s->w->cluster->shards[shard], 0, text, strlen(text));
    proxy_world_run(s->w, SECOND / 100);
}

static void ask(struct stage *s, int i, const char *text) {
    peer_say(&s->peers[i], text, strlen(text));
    proxy_world_run(s->w, SECOND / 100);
}

/* The thread hears the channel for the first one already when the second one joins. */
static void a_message_waits_for_the_reply_to_subscribe(void **state) {
    struct stage *s = *state;
    struct shard *shard = s->w->cluster->shards[2];
    say(s, 0, "SUBSCRIBE {a}\r\n");
    buf_clear(&s->peers[0].in);
    shard->mute = true;
    ask(s, 2, "SUBSCRIBE {a}2\r\n"); /* the server has something to confirm, and does not yet */
    ask(s, 1, "SUBSCRIBE {a}\r\n");
    answer(s, 2, ">3\r\n$7\r\nmessage\r\n$3\r\n{a}\r\n$1\r\nm\r\n");
    expect(s, 0, "*3\r\n$7\r\nmessage\r\n$3\r\n{a}\r\n$1\r\nm\r\n");
    expect(s, 1, "");
    for (int barrier = 0; barrier < 2; barrier++) { /* a downlink has one PING in flight */
        shard_answer(shard, 9);
        proxy_world_run(s->w, SECOND / 100);
    }
    expect(s, 1,
           "*3\r\n$9\r\nsubscribe\r\n$3\r\n{a}\r\n:1\r\n*3\r\n$7\r\nmessage\r\n$3\r\n{a}\r\n$1\r\nm\r\n");
}

static void sums_stay_at_their_limits(void **state) {
    struct stage *s = *state;
    ask(s, 0, "DBSIZE\r\n");
    answer(s, 0, ":9223372036854775807\r\n");
    answer(s, 1, ":9223372036854775807\r\n");
    answer(s, 2, ":1\r\n");
    expect(s, 0, ":9223372036854775807\r\n");
}

static void replies_that_do_not_fit_together(void **state) {
    static const char refused[] = "-ERR the replies of the shards do not fit together\r\n";
    static const char *const replies[][3] = {{"*1\r\n+a\r\n", "%1\r\n+a\r\n+b\r\n", "*0\r\n"},
                                             {"*0\r\n", "*-1\r\n", "*0\r\n"},
                                             {"*0\r\n", ":1\r\n", "*0\r\n"}};
    struct stage *s = *state;
    for (int i = 0; i < 3; i++) {
        ask(s, 0, "KEYS *\r\n");
        for (unsigned k = 0; k < 3; k++)
            answer(s, k, replies[i][k]);
        expect(s, 0, refused);
    }
    ask(s, 0, "PUBSUB NUMSUB a b\r\n");
    answer(s, 0, "*4\r\n*1\r\n$1\r\na\r\n:1\r\n$1\r\nb\r\n:2\r\n");
    answer(s, 1, "*4\r\n$1\r\na\r\n:1\r\n$1\r\nb\r\n:2\r\n");
    answer(s, 2, "*4\r\n$1\r\na\r\n:1\r\n$1\r\nb\r\n:2\r\n");
    expect(s, 0, refused);
    ask(s, 0, "PUBSUB NUMSUB a b\r\n");
    for (unsigned k = 0; k < 3; k++)
        answer(s, k, "*4\r\n$1\r\na\r\n:1\r\n$1\r\nb\r\n:2\r\n");
    expect(s, 0, "*4\r\n$1\r\na\r\n:3\r\n$1\r\nb\r\n:6\r\n");
}

static void an_option_that_one_shard_refuses(void **state) {
    struct stage *s = *state;
    ask(s, 0, "CONFIG SET maxmemory 1\r\n");
    answer(s, 0, "+OK\r\n");
    answer(s, 1, "-ERR no\r\n");
    answer(s, 2, "+OK\r\n");
    expect(s, 0, "-ERR no\r\n");
}

static void names_of_options_are_words(void **state) {
    struct stage *s = *state;
    ask(s, 0, "CONFIG GET maxmemory\r\n");
    for (unsigned k = 0; k < 3; k++)
        answer(s, k, "*2\r\n*1\r\n$1\r\na\r\n$1\r\nb\r\n");
    expect(s, 0, "*0\r\n");
}

/* Keys of the third shard; the first request fills the window, so the second one stays in the proxy. */
static void replies_to_what_was_not_sent(void **state) {
    struct stage *s = *state;
    struct shard *shard = s->w->cluster->shards[2];
    struct buf text = {0};
    ask(s, 0, "GET {a}\r\n");
    answer(s, 2, "$-1\r\n");
    expect(s, 0, "$-1\r\n");
    shard_listen(shard, false);
    buf_printf(&text, "SET {a} %020000d\r\n", 0);
    ask(s, 0, buf_cstr(&text));
    buf_deinit(&text);
    ask(s, 1, "GET {a}\r\n");
    answer(s, 2, "+OK\r\n-MOVED 1 127.0.0.1:7001\r\n");
    expect(s, 0, "+OK\r\n");
    expect(s, 1, "-CLUSTERDOWN shard 's2' at 127.0.0.1:7003 is down: it sent a reply without a request\r\n");
}

/* A request that was sent in part may be answered, and sent to somebody else. */
static void moved_before_the_request_was_there(void **state) {
    struct stage *s = *state;
    struct shard *shard = s->w->cluster->shards[2];
    struct buf text = {0};
    ask(s, 0, "GET {a}\r\n");
    answer(s, 2, "$-1\r\n");
    expect(s, 0, "$-1\r\n");
    shard_listen(shard, false);
    buf_printf(&text, "SET {a} %020000d\r\n", 0);
    ask(s, 0, buf_cstr(&text));
    s->w->cluster->shards[0]->mute = false;
    cluster_move(s->w->cluster, slots_of_key(SLICE("a")), 0);
    answer(s, 2, "-MOVED 15495 127.0.0.1:7001\r\n");
    proxy_world_run(s->w, SECOND / 2);
    expect(s, 0, "+OK\r\n");
    buf_deinit(&text);
}

/* Server 0 gets the slot, and learns of it between two requests. */
static void answer_in_turns(struct stage *s, uint16_t slot) {
    struct cluster *cluster = s->w->cluster;
    for (int i = 0; i < 3; i++) {
        cluster_move(cluster, slot, 2);
        shard_answer(cluster->shards[0], 1);
        cluster_move(cluster, slot, 0);
        shard_answer(cluster->shards[0], 1);
        shard_answer(cluster->shards[2], 1);
        proxy_world_run(s->w, SECOND / 100);
    }
    for (int i = 0; i < 10; i++) {
        shard_answer(cluster->shards[0], 10);
        shard_answer(cluster->shards[2], 10);
        proxy_world_run(s->w, SECOND / 100);
    }
}

static void writes_keep_their_order_while_a_slot_moves(void **state) {
    struct stage *s = *state;
    uint16_t slot = slots_of_key(SLICE("a"));
    cluster_move(s->w->cluster, slot, 0);
    ask(s, 0, "SET {a} 1\r\nSET {a} 2\r\nSET {a} 3\r\n");
    shard_answer(s->w->cluster->shards[2], 3);
    proxy_world_run(s->w, SECOND / 100);
    answer_in_turns(s, slot);
    expect(s, 0, "+OK\r\n+OK\r\n+OK\r\n");
    ask(s, 1, "GET {a}\r\n");
    answer_in_turns(s, slot);
    expect(s, 1, "$1\r\n3\r\n");
}

/* Who comes while the slot is looked for sends one after the other. */
static void who_comes_while_a_slot_moves_keeps_the_order(void **state) {
    struct stage *s = *state;
    uint16_t slot = slots_of_key(SLICE("a"));
    cluster_move(s->w->cluster, slot, 0);
    ask(s, 0, "GET {a}\r\n");
    shard_answer(s->w->cluster->shards[2], 1);
    proxy_world_run(s->w, SECOND / 100);
    ask(s, 1, "SET {a} 1\r\nSET {a} 2\r\nSET {a} 3\r\nMSET {a} 4 {b} 5\r\n");
    s->w->cluster->shards[0]->mute = true;
    answer_in_turns(s, slot);
    expect(s, 1, "+OK\r\n+OK\r\n+OK\r\n+OK\r\n");
    ask(s, 2, "GET {a}\r\n");
    answer_in_turns(s, slot);
    expect(s, 2, "$1\r\n4\r\n");
}

static void moved_without_a_key(void **state) {
    struct stage *s = *state;
    ask(s, 0, "MULTI\r\nPING\r\nEXEC\r\n");
    for (unsigned i = 0; i < 2; i++)
        answer(s, 0, "+OK\r\n-MOVED 1 127.0.0.1:7001\r\n-EXECABORT\r\n");
    answer(s, 0, "+OK\r\n+QUEUED\r\n*1\r\n+PONG\r\n");
    expect(s, 0, "+OK\r\n+QUEUED\r\n*1\r\n+PONG\r\n");
}

static void pushes_answer_nothing(void **state) {
    struct stage *s = *state;
    ask(s, 0, "HELLO 3\r\n");
    buf_clear(&s->peers[0].in);
    ask(s, 0, "GET {a}\r\n");
    answer(s, 2, "+OK\r\n%1\r\n+proto\r\n:3\r\n+OK\r\n"); /* nothing is asked before it was greeted */
    answer(s, 2, ">2\r\n+invalidate\r\n*1\r\n+x\r\n$1\r\nv\r\n");
    expect(s, 0, "$1\r\nv\r\n");
}

static void lines_end_in_both(void **state) {
    static const char *const broken[] = {"-ASK \n", "-MOVED 1 \r \r\n", "$1\r\nabc\r\n", "-ERR\r-\n"};
    struct stage *s = *state;
    for (int i = 0; i < 4; i++) {
        ask(s, 0, "GET {a}\r\n");
        answer(s, 2, broken[i]);
        expect(s, 0,
               "-ERR shard 's2' at 127.0.0.1:7003 did not reply: it broke the protocol; if it was a write it "
               "may have "
               "happened\r\n");
    }
}

/* --- a server that stands still --- */

static void who_watches_is_not_kept_waiting(void **state) {
    struct stage *s = *state;
    sim_stop(s->w->cluster->shards[2]->io, true);
    say(s, 0, "WATCH {a}\r\n");
    say(s, 1, "SUBSCRIBE {a}\r\n");
    expect(s, 0, "");
    proxy_world_run(s->w, SECOND);
    assert_non_null(strstr(buf_cstr(&s->peers[0].in), "it did not reply in time"));
    buf_clear(&s->peers[0].in);
    sim_stop(s->w->cluster->shards[2]->io, false);
    proxy_world_run(s->w, SECOND);
    say(s, 0, "WATCH {a}\r\nMULTI\r\nGET {a}\r\nEXEC\r\n");
    assert_non_null(strstr(buf_cstr(&s->peers[0].in), "+QUEUED\r\n*"));
    buf_clear(&s->peers[0].in);
    expect(s, 1, ""); /* its subscription was never confirmed */
    assert_true(s->peers[1].eof);
    say(s, 0, "SUBSCRIBE {a}\r\n");
    buf_clear(&s->peers[0].in);
    say(s, 2, "PUBLISH {a} m\r\n");
    expect(s, 0, "*3\r\n$7\r\nmessage\r\n$3\r\n{a}\r\n$1\r\nm\r\n");
}

/* A machine that lost its power says nothing, and neither does a channel on which nothing is published. */
static void who_listens_notices_a_silent_end(void **state) {
    struct stage *s = *state;
    say(s, 0, "SUBSCRIBE {a}\r\n");
    buf_clear(&s->peers[0].in);
    shard_kill(s->w->cluster->shards[2], true);
    proxy_world_run(s->w, SECOND / 100);
    shard_restart(s->w->cluster->shards[2]);
    proxy_world_run(s->w, 15 * SECOND);
    assert_true(s->peers[0].eof);
    say(s, 2, "SUBSCRIBE {a}\r\n");
    buf_clear(&s->peers[2].in);
    say(s, 1, "PUBLISH {a} m\r\n");
    expect(s, 2, "*3\r\n$7\r\nmessage\r\n$3\r\n{a}\r\n$1\r\nm\r\n");
}

int main(void) {
#define TEST(name)     cmocka_unit_test_setup_teardown(name, up, down)
#define SCRIPTED(name) cmocka_unit_test_setup_teardown(name, up_with_script, down)
    const struct CMUnitTest tests[] = {
        TEST(commands_reach_their_shards),
        TEST(moved_is_followed),
        TEST(transactions_and_waiting),
        TEST(messages_come_once),
        cmocka_unit_test_setup_teardown(a_message_waits_for_the_reply_to_subscribe, up_alone, down),
        SCRIPTED(sums_stay_at_their_limits),
        SCRIPTED(replies_that_do_not_fit_together),
        SCRIPTED(an_option_that_one_shard_refuses),
        SCRIPTED(names_of_options_are_words),
        SCRIPTED(replies_to_what_was_not_sent),
        SCRIPTED(moved_before_the_request_was_there),
        SCRIPTED(writes_keep_their_order_while_a_slot_moves),
        SCRIPTED(who_comes_while_a_slot_moves_keeps_the_order),
        SCRIPTED(moved_without_a_key),
        SCRIPTED(pushes_answer_nothing),
        SCRIPTED(lines_end_in_both),
        TEST(who_watches_is_not_kept_waiting),
        cmocka_unit_test_setup_teardown(who_listens_notices_a_silent_end, up_checked, down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
