/* How a full sync detects stalled replicas. The connection is mocked by its number of unsent bytes. */
#include "server/repl/primary/full_sync.h"
#include "tests/unit/support/test.h"
#include "tests/unit/support/world.h"

static size_t always_full(const struct session *s) {
    return 1000;
}

static void a_buffer_that_is_refilled_as_it_drains_is_progress(void **state) {
    struct world *w = world_create(4, (char *const[]){"--port", "7000", "--save", ""});
    struct server *s = w->server;
    world_settle(w);
    struct session session;
    struct replica replica = {.session = &session, .state = REPLICA_SYNCING, .unsent = 1000};
    struct replicas replicas = {.parts.unsent = always_full, .parts.stream = &s->repl.stream};
    replica.replicas = &replicas;
    struct full_sync sync = s->repl.full_sync;
    struct mem_account *before = mem_account_enter(&s->persist.buffers);
    struct buf chunk = {0};
    buf_append_str(&chunk, "of the snapshot");
    mem_account_enter(&s->account);
    session_init(&session, 1, NULL, &s->pool, NULL, 0);
    list_init(&replicas.all);
    list_append(&replicas.all, &replica.link);
    sync.parts.replicas = &replicas;
    int64_t now_us = io_now_us(s->io);

    replica.moved_us = now_us - 1;
    sync.target.take(&sync, &chunk);
    full_sync_cron(&sync);
    assert_int_equal(replica.moved_us, now_us);

    replica.moved_us = now_us - 1;
    full_sync_cron(&sync);
    assert_int_equal(replica.moved_us, now_us - 1);

    session_deinit(&session);
    mem_account_enter(before);
    world_destroy(&w);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_buffer_that_is_refilled_as_it_drains_is_progress),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
