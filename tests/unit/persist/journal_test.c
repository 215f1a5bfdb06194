/* The header lines of journal groups, which are all that a restart can rely on. */
#include "common/io/sim.h"
#include "server/persist/aof/journal.h"
#include "tests/unit/support/test.h"
#include <fcntl.h>

static uint64_t stream_offset;

static void ignore(void *owner) {}
static void ignore_failure(void *owner, int error, bool broken) {}

static void get_point(void *owner, struct stream_point *out) {
    *out = (struct stream_point){
        .id = "0123456789012345678901234567890123456789", .offset = stream_offset, .db = 1};
}

static const struct journal_events events = {.moved = ignore,
                                             .failed = ignore_failure,
                                             .recovered = ignore,
                                             .sealed = ignore,
                                             .rotated = ignore,
                                             .point = get_point};

static void turn(void *io) {
    io_turn(io, -1);
}

static void write_in(struct journal *j, struct sim_world *world, int db) {
    const struct slice words[] = {SLICE("INCR"), SLICE("k")};
    stream_offset += journal_append(j, db, words, 2, 0);
    journal_turn(j);
    sim_run_until(world, sim_now_us(world) + 100000);
}

static void last_group(struct io *io, int fd, struct aof_group *group) {
    static char text[4096];
    int64_t len = io_disk_read(io, fd, text, sizeof(text) - 1, 0);
    assert_true(len > 0);
    text[len] = 0;
    const char *line = NULL, *end;
    for (const char *at = text; (at = strstr(at, AOF_GROUP_MARK)) != NULL; at++)
        line = at;
    assert_non_null(line);
    end = strstr(line, "\r\n");
    assert_non_null(end);
    assert_true(aof_group_parse((struct slice){line, (size_t)(end - line)}, group));
}

/* A PING to replicas advances the replication stream without a journal record. Regression test: the next
 * write used to end up in database 0 after a restart. */
static void a_group_that_begins_with_a_point_stays_in_its_database(void **state) {
    struct io_config config = {.engine = IO_ENGINE_SIM};
    struct sim_world *world = config.world = sim_create(&(struct sim_config){.seed = 1});
    struct journal j;
    struct aof_group group;
    char error[160];
    struct io *io = io_create(&config, error);
    sim_set_turn(io, turn, io);
    int fd = io_disk_open(io, "a", O_CREAT | O_RDWR, 0644);
    assert_true(fd >= 0);
    journal_init(&j, io, &events, 0);
    journal_open(&j, fd, "a", 0);
    write_in(&j, world, 1);
    last_group(io, fd, &group);
    assert_int_equal(group.db, 0); /* SELECT follows */
    stream_offset += 37;
    journal_tell_point(&j);
    write_in(&j, world, 1);
    last_group(io, fd, &group);
    assert_int_equal(group.db, 1);
    journal_close(&j);
    journal_deinit(&j);
    io_disk_close(io, fd);
    io_destroy(&io);
    sim_destroy(&world);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_group_that_begins_with_a_point_stays_in_its_database),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
