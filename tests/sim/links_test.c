/* Links of the simulated network: data sent over a cut link arrives once the link is restored, and each
 * direction is cut separately. */
#include "common/base/buf.h"
#include "common/io/io_stream.h"
#include "common/io/sim.h"
#include "tests/unit/support/test.h"
#include <errno.h>

#define HERE  2
#define THERE 3
#define PORT  7000

struct end {
    struct io *io;
    struct io_stream stream;
    struct buf in;
    bool connected, eof, closed;
    int error;
};

static struct sim_world *world;
static struct io_listener listener;
static struct end near, far; /* the client and the server */

static struct end *end_of(struct io_stream *s) {
    return LIST_OWNER(s, struct end, stream);
}

static void on_connected(struct io_stream *s, int error) {
    end_of(s)->connected = error == 0;
    end_of(s)->error = error;
    if (error) io_stream_close(s);
}

static void on_recv(struct io_stream *s, struct io_buf bytes) {
    buf_append(&end_of(s)->in, bytes.bytes, bytes.len);
    io_buf_return(s->io, bytes);
}

static void on_eof(struct io_stream *s, int error) {
    end_of(s)->eof = true;
    end_of(s)->error = error;
}

static void on_closed(struct io_stream *s) {
    end_of(s)->closed = true;
}

static const struct io_stream_ops ops = {
    .on_connected = on_connected, .on_recv = on_recv, .on_eof = on_eof, .on_closed = on_closed};

static void on_accept(struct io_listener *l, int socket) {
    io_stream_open(l->io, &far.stream, &ops, socket, false);
    far.connected = true;
}

static void turn(void *io) {
    io_turn(io, -1);
}

static void run_ms(int ms) {
    sim_run_until(world, sim_now_us(world) + ms * 1000);
}

static void send_text(struct end *e, const char *text) {
    io_stream_send(&e->stream, &(struct iovec){(void *)(uintptr_t)text, strlen(text)}, 1);
    sim_stop(e->io, false); /* makes its next turn due */
    run_ms(10);
}

static void start_connect(void) {
    struct io_addr addr;
    assert_true(io_addr_parse(&addr, "127.0.0.3", PORT));
    io_stream_connect(near.io, &near.stream, &ops, &addr, NULL);
    run_ms(10);
}

static int set_up(void **state) {
    char error[160];
    struct io_config config = {.engine = IO_ENGINE_SIM};
    struct io_listen_options options = {0};
    near = far = (struct end){0};
    config.world = world = sim_create(&(struct sim_config){.seed = 1});
    sim_place(world, HERE);
    near.io = io_create(&config, error);
    sim_place(world, THERE);
    far.io = io_create(&config, error);
    sim_set_turn(near.io, turn, near.io);
    sim_set_turn(far.io, turn, far.io);
    assert_true(io_addr_parse(&options.addr, "0.0.0.0", PORT));
    assert_int_equal(io_listen(far.io, &listener, &options, on_accept), 0);
    return 0;
}

static void close_end(struct end *e) {
    if (!e->closed && !io_stream_closing(&e->stream)) io_stream_close(&e->stream);
    sim_stop(e->io, false);
    run_ms(10);
    assert_true(e->closed);
}

static void listener_closed(struct io_listener *l) {}

static int tear_down(void **state) {
    if (near.stream.io) close_end(&near);
    if (far.stream.io) close_end(&far);
    io_listener_close(&listener, listener_closed);
    run_ms(10);
    buf_deinit(&near.in);
    buf_deinit(&far.in);
    io_destroy(&near.io);
    io_destroy(&far.io);
    sim_destroy(&world);
    return 0;
}

static void each_direction_is_cut_separately(void **state) {
    start_connect();
    sim_link_cut(world, HERE, THERE, true);
    send_text(&near, "one ");
    send_text(&near, "two");
    send_text(&far, "back");
    assert_int_equal(far.in.len, 0);
    assert_string_equal(buf_cstr(&near.in), "back");
    sim_link_cut(world, HERE, THERE, false);
    run_ms(10);
    assert_string_equal(buf_cstr(&far.in), "one two");
}

static void a_sender_without_tcp_acks_stalls(void **state) {
    start_connect();
    sim_link_cut(world, THERE, HERE, true);
    for (int i = 0; i < 30; i++)
        send_text(&near, "x");
    assert_in_range(far.in.len, 1, 10);
    sim_link_cut(world, THERE, HERE, false);
    run_ms(10);
    assert_int_equal(far.in.len, 30);
}

static void a_slow_link_keeps_the_order(void **state) {
    start_connect();
    sim_link_delay(world, HERE, THERE, 50000);
    send_text(&near, "one ");
    sim_link_delay(world, HERE, THERE, 0);
    send_text(&near, "two");
    assert_int_equal(far.in.len, 0);
    run_ms(50);
    assert_string_equal(buf_cstr(&far.in), "one two");
}

static void connecting_needs_both_directions(void **state) {
    sim_link_cut(world, THERE, HERE, true);
    start_connect();
    assert_false(near.connected || far.connected);
    sim_link_cut(world, THERE, HERE, false);
    run_ms(10);
    assert_true(near.connected && far.connected);
}

static void a_waiting_connect_can_be_cancelled(void **state) {
    sim_link_cut(world, HERE, THERE, true);
    start_connect();
    close_end(&near);
    assert_false(near.connected);
    sim_link_cut(world, HERE, THERE, false);
    run_ms(10);
    assert_false(far.connected);
}

static void a_connect_can_be_cancelled_at_once(void **state) {
    struct io_addr addr;
    sim_link_cut(world, HERE, THERE, true);
    assert_true(io_addr_parse(&addr, "127.0.0.3", PORT));
    io_stream_connect(near.io, &near.stream, &ops, &addr, NULL);
    close_end(&near);
}

/* ECONNREFUSED is a packet too, so it cannot cross a cut link. */
static void connection_refused_waits_for_the_link(void **state) {
    struct io_addr addr;
    sim_link_cut(world, THERE, HERE, true);
    assert_true(io_addr_parse(&addr, "127.0.0.3", PORT + 1));
    io_stream_connect(near.io, &near.stream, &ops, &addr, NULL);
    run_ms(10);
    assert_int_equal(near.error, 0);
    sim_link_cut(world, THERE, HERE, false);
    run_ms(10);
    assert_int_equal(near.error, ECONNREFUSED);
}

static void an_unplugged_machine_is_unreachable(void **state) {
    start_connect();
    sim_link_cut(world, HERE, THERE, true);
    sim_unplug(world, THERE, true);
    send_text(&near, "one");
    send_text(&far, "back");
    sim_link_cut(world, HERE, THERE, false);
    run_ms(10);
    assert_int_equal(near.in.len + far.in.len, 0);
    sim_unplug(world, THERE, false);
    run_ms(10);
    assert_string_equal(buf_cstr(&far.in), "one");
    assert_string_equal(buf_cstr(&near.in), "back");
}

static void a_close_waits_for_the_link(void **state) {
    start_connect();
    sim_link_cut(world, HERE, THERE, true);
    close_end(&near);
    send_text(&far, "ping");
    assert_false(far.eof);
    assert_int_equal(far.error, 0);
    sim_link_cut(world, HERE, THERE, false);
    run_ms(10);
    assert_true(far.eof);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(each_direction_is_cut_separately, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_sender_without_tcp_acks_stalls, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_slow_link_keeps_the_order, set_up, tear_down),
        cmocka_unit_test_setup_teardown(connecting_needs_both_directions, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_waiting_connect_can_be_cancelled, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_connect_can_be_cancelled_at_once, set_up, tear_down),
        cmocka_unit_test_setup_teardown(connection_refused_waits_for_the_link, set_up, tear_down),
        cmocka_unit_test_setup_teardown(an_unplugged_machine_is_unreachable, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_close_waits_for_the_link, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
