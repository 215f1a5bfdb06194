/* A replica writes its append-only file in batches, but never while something waits for that file. */
#include "common/io/io_stream.h"
#include "tests/sim/machine.h"
#include "tests/unit/support/test.h"

#define SECOND_US 1000000
#define GAP_US    500   /* between the writes of an ordinary load */
#define BATCH_US  20000 /* the longest that a record stays in memory */

struct client {
    struct io_stream stream;
    struct buf in;
};

static struct sim_world *sim;
static struct machine primary, replica;
static struct io *clients_io;
static struct client writer, reader;

static void run(int64_t us) {
    sim_run_until(sim, sim_now_us(sim) + us);
}

/* --- clients --- */

static void on_connected(struct io_stream *s, int error) {
    assert_int_equal(error, 0);
}

static void on_recv(struct io_stream *s, struct io_buf bytes) {
    buf_append(&LIST_OWNER(s, struct client, stream)->in, bytes.bytes, bytes.len);
    io_buf_return(s->io, bytes);
}

static void on_closed(struct io_stream *s) {
    buf_deinit(&LIST_OWNER(s, struct client, stream)->in);
}

static void turn_clients(void *owner) {
    io_turn(clients_io, -1);
}

static void connect_to(struct client *c, const char *host) {
    static const struct io_stream_ops ops = {
        .on_connected = on_connected, .on_recv = on_recv, .on_closed = on_closed};
    struct io_addr addr;
    *c = (struct client){0};
    assert_true(io_addr_parse(&addr, host, 7000));
    io_stream_connect(clients_io, &c->stream, &ops, &addr, NULL);
}

/* The reply must come within GAP_US. */
static void ask(struct client *c, const char *request, const char *reply) {
    buf_clear(&c->in);
    io_stream_send(&c->stream, &(struct iovec){(void *)(uintptr_t)request, strlen(request)}, 1);
    run(GAP_US);
    assert_string_equal(buf_cstr(&c->in), reply);
}

/* --- two servers --- */

static int begin(void **state) {
    static const char *const options[] = {"--repl-ping-replica-period", "100", "--repl-timeout", "300", NULL};
    char error[160];
    sim = sim_create(&(struct sim_config){.seed = 1,
                                          .latency_min_us = 20,
                                          .latency_max_us = 20,
                                          .operation_max_us = 5,
                                          .job_max_us = 50,
                                          .turn_max_us = 5});
    machine_init(&primary, sim, 2, 7000);
    machine_init(&replica, sim, 3, 7000);
    machine_start(&primary, 1, NULL, options);
    machine_start(&replica, 2, &primary, options);
    run(3 * SECOND_US);
    sim_place(sim, 1);
    clients_io = io_create(&(struct io_config){.engine = IO_ENGINE_SIM, .world = sim}, error);
    sim_set_turn(clients_io, turn_clients, NULL);
    connect_to(&writer, "127.0.0.2");
    connect_to(&reader, "127.0.0.3");
    run(SECOND_US);
    return 0;
}

static int end(void **state) {
    io_stream_close(&writer.stream);
    io_stream_close(&reader.stream);
    run(GAP_US);
    if (replica.server) machine_stop(&replica, END_KILLED);
    machine_stop(&primary, END_KILLED);
    io_destroy(&clients_io);
    machine_deinit(&replica);
    machine_deinit(&primary);
    sim_destroy(&sim);
    return 0;
}

static const struct journal *journal(void) {
    return &replica.server->aof.journal;
}

/* Each job wakes a worker, and then the loop. (The simulation splits receives, so its turns say little.) */
static uint64_t jobs(const struct machine *m) {
    struct io_stats stats;
    io_stats(m->server->io, &stats);
    return stats.jobs;
}

static void write_times(int count) {
    for (int i = 0; i < count; i++)
        ask(&writer, "SET key value\r\n", "+OK\r\n");
}

static void open_batch(void) {
    write_times(2);
    assert_true(journal_unwritten(journal()) > 0);
}

static void assert_each_write_is_a_group(void) {
    uint64_t groups = journal()->groups;
    write_times(20);
    assert_int_equal(journal()->groups - groups, 20);
}

/* --- the tests --- */

static void a_replica_wakes_once_for_a_write(void **state) {
    uint64_t before = jobs(&replica), acks = sim_usage_of(sim, replica.host).sends;
    write_times(2000);
    assert_in_range(jobs(&replica) - before, 90, 105);
    assert_in_range(sim_usage_of(sim, replica.host).sends - acks, 1, 2);
}

static void the_last_batch_is_written_without_another_write(void **state) {
    open_batch();
    run(BATCH_US);
    assert_int_equal(journal_unwritten(journal()), 0);
}

static void rare_writes_are_not_held(void **state) {
    for (int i = 0; i < 10; i++) {
        write_times(1);
        assert_int_equal(journal_unwritten(journal()), 0);
        run(BATCH_US / 2);
    }
}

static void large_writes_are_not_held(void **state) {
    static char request[40000];
    open_batch();
    snprintf(request, sizeof(request), "SET key %033000d\r\n", 0);
    ask(&writer, request, "+OK\r\n");
    assert_int_equal(journal_unwritten(journal()), 0);
}

static void a_read_does_not_wait_for_a_batch(void **state) {
    open_batch();
    ask(&reader, "GET key\r\n", "$5\r\nvalue\r\n");
    assert_true(journal_unwritten(journal()) > 0);
}

static void a_local_write_does_not_wait_for_a_batch(void **state) {
    ask(&reader, "CONFIG SET replica-read-only no\r\n", "+OK\r\n");
    open_batch();
    ask(&reader, "SET local value\r\n", "+OK\r\n");
    assert_int_equal(journal_unwritten(journal()), 0);
}

static void a_subscriber_does_not_wait_for_a_batch(void **state) {
    ask(&reader, "SUBSCRIBE c\r\n", "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n");
    open_batch();
    buf_clear(&reader.in);
    ask(&writer, "PUBLISH c m\r\n", ":0\r\n");
    assert_string_equal(buf_cstr(&reader.in), "*3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$1\r\nm\r\n");
}

static void wait_ends_the_batches_for_a_while(void **state) {
    open_batch();
    ask(&writer, "WAIT 1 0\r\n", ":1\r\n");
    assert_int_equal(journal_unwritten(journal()), 0);
    assert_each_write_is_a_group();
    run(SECOND_US);
    open_batch();
}

static void writes_that_need_a_replica_are_not_held(void **state) {
    ask(&writer, "CONFIG SET min-replicas-ack 1\r\n", "+OK\r\n");
    assert_each_write_is_a_group();
}

static void always_has_no_batches(void **state) {
    ask(&reader, "CONFIG SET appendfsync always\r\n", "+OK\r\n");
    run(SECOND_US);
    write_times(2); /* which make room in the file */
    run(SECOND_US);
    assert_each_write_is_a_group();
}

static void a_lost_link_ends_the_batch(void **state) {
    open_batch();
    ask(&writer, "CLIENT KILL TYPE replica\r\n", ":1\r\n");
    assert_int_equal(journal_unwritten(journal()), 0);
}

static void a_promoted_replica_has_no_batches(void **state) {
    open_batch();
    ask(&reader, "REPLICAOF NO ONE\r\n", "+OK\r\n");
    assert_int_equal(journal_unwritten(journal()), 0);
    assert_false(journal()->may_batch);
}

static void restart_replica(enum machine_end how, const struct machine *upstream) {
    machine_stop(&replica, how);
    machine_start(&replica, 3, upstream, (const char *const[]){NULL});
    run(SECOND_US);
}

static void a_stop_writes_the_batch(void **state) {
    open_batch();
    ask(&writer, "SET last value\r\n", "+OK\r\n");
    restart_replica(END_CLEAN, NULL);
    assert_int_equal(keyspace_count(&replica.server->keyspace), 2);
}

static void a_killed_replica_continues_before_its_batch(void **state) {
    open_batch();
    ask(&writer, "INCR count\r\n", ":1\r\n");
    restart_replica(END_KILLED, &primary);
    assert_int_equal(replica.server->repl.stream.applied, primary.server->repl.stream.applied);
    assert_int_equal(keyspace_count(&replica.server->keyspace), 2);
    assert_int_equal(replica.server->aof.stats.rewrites, 0); /* so there was no full sync */
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, begin, end)

int main(void) {
    const struct CMUnitTest tests[] = {TEST(a_replica_wakes_once_for_a_write),
                                       TEST(the_last_batch_is_written_without_another_write),
                                       TEST(rare_writes_are_not_held),
                                       TEST(large_writes_are_not_held),
                                       TEST(a_read_does_not_wait_for_a_batch),
                                       TEST(a_local_write_does_not_wait_for_a_batch),
                                       TEST(a_subscriber_does_not_wait_for_a_batch),
                                       TEST(wait_ends_the_batches_for_a_while),
                                       TEST(writes_that_need_a_replica_are_not_held),
                                       TEST(always_has_no_batches),
                                       TEST(a_lost_link_ends_the_batch),
                                       TEST(a_promoted_replica_has_no_batches),
                                       TEST(a_stop_writes_the_batch),
                                       TEST(a_killed_replica_continues_before_its_batch)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
