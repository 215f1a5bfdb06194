/* The RESP client against a simulated server: requests that are queued while it connects, and destroying it
 * in each state. */
#include "common/net/resp_client.h"
#include "tests/unit/support/test.h"
#include "tests/unit/support/world.h"

#define PORT 7000

struct fixture {
    struct world *world;
    struct resp_pool pool;
    struct resp_client *client;
    struct link closing;
    struct buf events;
    unsigned progress;
    bool destroys_on_reply;
};

static void on_up(void *owner) {
    buf_append_str(&((struct fixture *)owner)->events, "up ");
}

static void on_down(void *owner, const char *why, int error) {
    struct fixture *f = owner;
    buf_append_str(&f->events, "down ");
    resp_client_destroy(&f->client, &f->closing);
}

static void on_reply(void *owner, struct slice reply) {
    struct fixture *f = owner;
    buf_append_slice(&f->events, reply.ptr ? reply : SLICE("none "));
    if (f->destroys_on_reply) resp_client_destroy(&f->client, &f->closing);
}

static void on_progress(void *owner) {
    ((struct fixture *)owner)->progress++;
}

static int set_up(void **state) {
    static const struct resp_client_ops ops = {
        .up = on_up, .down = on_down, .push = on_reply, .progress = on_progress};
    static char *const argv[] = {"--port", "7000", "--bind", "127.0.0.1", "--save", ""};
    static struct fixture f;
    f = (struct fixture){.world = world_create(6, argv)};
    resp_pool_init(&f.pool);
    list_init(&f.closing);
    f.client = resp_client_create(f.world->io, &f.pool, &ops, &f);
    *state = &f;
    return 0;
}

static int tear_down(void **state) {
    struct fixture *f = *state;
    if (f->client) resp_client_destroy(&f->client, &f->closing);
    world_settle(f->world);
    assert_true(list_empty(&f->closing));
    world_destroy(&f->world);
    resp_pool_deinit(&f->pool);
    buf_deinit(&f->events);
    return 0;
}

static void open_and_send_two(struct fixture *f, const char *host, uint16_t port) {
    resp_client_open(f->client, host, port, true, NULL, NULL);
    resp_client_send(f->client, on_reply, f, "PING", NULL);
    resp_client_send(f->client, on_reply, f, "ECHO", "a", NULL);
}

static void expect_events(struct fixture *f, const char *events) {
    world_settle(f->world);
    assert_string_equal(buf_cstr(&f->events), events);
}

static void requests_wait_for_the_connection(void **state) {
    struct fixture *f = *state;
    open_and_send_two(f, "127.0.0.1", PORT);
    assert_true(resp_client_is_sending(f->client));
    expect_events(f, "up +PONG\r\n$1\r\na\r\n");
    assert_false(resp_client_is_sending(f->client));
    assert_true(f->progress >= 2);
}

static void waiting_requests_fail_with_the_connection(void **state) {
    open_and_send_two(*state, "127.0.0.1", PORT + 1);
    expect_events(*state, "none none down ");
}

static void closing_discards_waiting_requests(void **state) {
    struct fixture *f = *state;
    open_and_send_two(f, "localhost", PORT);
    resp_client_close(f->client);
    resp_client_open(f->client, "127.0.0.1", PORT, false, NULL, NULL);
    resp_client_send(f->client, on_reply, f, "DBSIZE", NULL);
    expect_events(f, "none none up :0\r\n");
}

static void written_commands_are_answered_as_pushes(void **state) {
    struct fixture *f = *state;
    struct resp_writer commands;
    resp_writer_init(&commands, &f->pool);
    resp_bulk_array(&commands, (struct slice[]){SLICE("INCR"), SLICE("n")}, 2);
    resp_client_open(f->client, "127.0.0.1", PORT, false, NULL, NULL);
    resp_client_expect_pushes(f->client);
    resp_client_send(f->client, NULL, NULL, "PING", NULL);
    resp_client_send_written(f->client, &commands);
    assert_int_equal(resp_writer_bytes(&commands), 0);
    expect_events(f, "up +PONG\r\n:1\r\n");
}

static void destroyed_during_a_lookup(void **state) {
    struct fixture *f = *state;
    open_and_send_two(f, "localhost", PORT);
    resp_client_destroy(&f->client, &f->closing);
    assert_false(list_empty(&f->closing));
    expect_events(f, "");
}

static void destroyed_while_connecting(void **state) {
    struct fixture *f = *state;
    open_and_send_two(f, "127.0.0.1", PORT);
    resp_client_destroy(&f->client, &f->closing);
    assert_false(list_empty(&f->closing));
    expect_events(f, "");
}

static void destroyed_by_a_reply(void **state) {
    struct fixture *f = *state;
    f->destroys_on_reply = true;
    open_and_send_two(f, "127.0.0.1", PORT);
    expect_events(f, "up +PONG\r\n");
}

static void destroyed_by_an_immediate_failure(void **state) {
    struct fixture *f = *state;
    resp_client_open(f->client, "localhost", PORT, false, NULL, NULL);
    assert_null(f->client);
    assert_true(list_empty(&f->closing));
    expect_events(f, "down ");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void) {
    const struct CMUnitTest tests[] = {TEST(requests_wait_for_the_connection),
                                       TEST(waiting_requests_fail_with_the_connection),
                                       TEST(closing_discards_waiting_requests),
                                       TEST(written_commands_are_answered_as_pushes),
                                       TEST(destroyed_during_a_lookup),
                                       TEST(destroyed_while_connecting),
                                       TEST(destroyed_by_a_reply),
                                       TEST(destroyed_by_an_immediate_failure)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
