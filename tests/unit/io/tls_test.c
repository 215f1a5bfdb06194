/* Behaviour specific to TLS streams: handshake limits and record batching. Runs in simulated time.
 * stream_test.c covers what TLS shares with plain streams. */
#include "common/io/io_tls_int.h"
#include "common/io/sim.h"
#include "tests/unit/io/io_fixture.h"
#include <errno.h>
#include <string.h>

enum { SECOND_US = 1000000, ENDS_MAX = IO_TLS_HANDSHAKES_MAX + 8 };

struct end {
    struct io_stream stream;
    struct io_buf held; /* the first bytes received */
    bool connected, over;
    int error;
};

static struct sim_world *world;
static struct io *io;
static struct io_listener listener;
static struct end clients[ENDS_MAX], servers[ENDS_MAX];
static int client_count, server_count;

static struct end *end_of(struct io_stream *s) {
    return LIST_OWNER(s, struct end, stream);
}

static void on_connected(struct io_stream *s, int error) {
    end_of(s)->connected = error == 0;
}

static void on_recv(struct io_stream *s, struct io_buf buf) {
    if (end_of(s)->held.len)
        io_buf_return(io, buf);
    else
        end_of(s)->held = buf;
}

static void on_eof(struct io_stream *s, int error) {
    end_of(s)->over = true;
    end_of(s)->error = error;
}

static void on_closed(struct io_stream *s) {
    if (end_of(s)->held.len) io_buf_return(io, end_of(s)->held);
    *end_of(s) = (struct end){0};
}

static const struct io_stream_ops ops = {
    .on_connected = on_connected, .on_recv = on_recv, .on_eof = on_eof, .on_closed = on_closed};

static void on_accept(struct io_listener *l, int socket) {
    io_stream_open_tls(io, &servers[server_count++].stream, &ops, socket, fixture_tls());
}

static void turn(void *owner) {
    io_turn(io, -1);
}

static void run_for(int64_t us) {
    io_turn(io, 0);
    sim_run_until(world, sim_now_us(world) + us);
}

static void begin(struct sim_config config) {
    char error[160];
    world = sim_create(&config);
    io = io_create(&(struct io_config){.engine = IO_ENGINE_SIM, .world = world}, error);
    sim_set_turn(io, turn, NULL);
    client_count = server_count = 0;
    struct io_listen_options options = {.addr = fixture_addr("127.0.0.1", 7000), .backlog = ENDS_MAX};
    assert_int_equal(io_listen(io, &listener, &options, on_accept), 0);
}

static void finish(void) {
    for (int i = 0; i < client_count; i++)
        io_stream_close(&clients[i].stream);
    for (int i = 0; i < server_count; i++)
        io_stream_close(&servers[i].stream);
    io_listener_close(&listener, NULL);
    run_for(SECOND_US);
    sim_set_turn(io, NULL, NULL);
    io_destroy(&io);
    sim_destroy(&world);
}

/* Without a context the clients connect in plain text and send nothing. */
static void connect_some(int count, struct io_tls_context *context) {
    struct io_addr addr = fixture_addr("127.0.0.1", 7000);
    for (int i = 0; i < count; i++)
        io_stream_connect_tls(io, &clients[client_count++].stream, &ops, "localhost", &addr, NULL, context);
    run_for(SECOND_US);
}

static void all_send(char *text) {
    for (int i = 0; i < client_count; i++)
        io_stream_send(&clients[i].stream, &(struct iovec){text, strlen(text)}, 1);
    run_for(SECOND_US);
}

static int servers_over(void) {
    int count = 0;
    for (int i = 0; i < server_count; i++)
        count += servers[i].over;
    return count;
}

static void short_parts_share_a_record(void **state) {
    struct iovec parts[100];
    begin((struct sim_config){.seed = 1});
    connect_some(1, fixture_tls());
    for (int i = 0; i < 100; i++)
        parts[i] = (struct iovec){"ab", 2};
    uint64_t before = io->stats.send_bytes;
    io_stream_send(&clients[0].stream, parts, 100);
    run_for(SECOND_US);
    assert_int_equal(servers[0].held.len, 200);
    assert_in_range(io->stats.send_bytes - before, 200, 240);
    finish();
}

static void short_messages_share_a_buffer(void **state) {
    begin((struct sim_config){.seed = 1});
    connect_some(4, fixture_tls());
    all_send("hello");
    for (int i = 0; i < 4; i++) {
        assert_int_equal(servers[i].held.id, servers[0].held.id);
        assert_memory_equal(servers[i].held.bytes, "hello", 5);
    }
    finish();
}

static void a_handshake_times_out_after_ten_seconds(void **state) {
    begin((struct sim_config){.seed = 1});
    connect_some(1, NULL);
    all_send("\x16\x03"); /* the beginning of a record */
    connect_some(1, NULL);
    run_for((int64_t)6 * SECOND_US);
    assert_int_equal(servers_over(), 0);
    run_for((int64_t)4 * SECOND_US);
    assert_int_equal(servers[0].error, ETIMEDOUT);
    assert_int_equal(servers[1].error, ETIMEDOUT);
    finish();
}

static void waiting_for_helpers_extends_the_deadline(void **state) {
    begin((struct sim_config){.seed = 1, .job_max_us = 30 * SECOND_US});
    connect_some(20, NULL);
    all_send("\x16");
    run_for((int64_t)9 * SECOND_US);
    assert_in_range(servers_over(), 0, 3); /* those whose step took less than a second */
    run_for((int64_t)31 * SECOND_US);
    assert_int_equal(servers_over(), 20);
    finish();
}

static void the_oldest_of_too_many_handshakes_is_evicted(void **state) {
    begin((struct sim_config){.seed = 1});
    connect_some(IO_TLS_HANDSHAKES_MAX, NULL);
    assert_true(server_count >= 5000);
    assert_int_equal(servers_over(), 0);
    connect_some(1, fixture_tls());
    assert_true(clients[client_count - 1].connected);
    assert_true(servers[0].over);
    assert_int_equal(servers_over(), 1);
    finish();
}

/* Also when the connection is reset before the alert is sent. */
static void every_failed_handshake_is_reported(void **state) {
    begin((struct sim_config){.seed = 1, .resets_per_million = 300000});
    connect_some(100, NULL);
    all_send("\x16\x03\x01\x7f\x7f"); /* a record that is too long */
    all_send("more");
    assert_int_equal(servers_over(), 100);
    finish();
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(short_parts_share_a_record),
        cmocka_unit_test(short_messages_share_a_buffer),
        cmocka_unit_test(a_handshake_times_out_after_ten_seconds),
        cmocka_unit_test(waiting_for_helpers_extends_the_deadline),
        cmocka_unit_test(the_oldest_of_too_many_handshakes_is_evicted),
        cmocka_unit_test(every_failed_handshake_is_reported),
    };
    int failed = cmocka_run_group_tests_name("io tls", tests, NULL, NULL);
    fixture_tls_end();
    return failed;
}
