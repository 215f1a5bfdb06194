/* Hooks: their order, each verdict, which calls they meet, and the events that they observe. */
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/metrics/hot_keys.h"
#include "server/exec/inner.h"
#include "tests/unit/support/engine.h"
#include "tests/unit/support/test.h"

#define CLIENTS 2

/* The owner of a hook. It writes its letter into the rig's trace whenever it is asked. */
struct judge {
    struct rig *rig;
    char letter;
    bool inactive;
    struct exec_verdict verdict;
};

struct rig {
    struct engine e;
    struct session clients[CLIENTS];
    struct judge judges[HOOK_RANKS];
    struct buf trace;
};

static int rig_up(void **state) {
    struct rig *r = *state = mem_zalloc(sizeof(*r));
    engine_init(&r->e);
    for (int i = 0; i < CLIENTS; i++)
        session_init(&r->clients[i], 10 + (uint64_t)i, keyspace_database(&r->e.keyspace, 0), &r->e.pool, NULL,
                     0);
    return 0;
}

static int rig_down(void **state) {
    struct rig *r = *state;
    for (int i = 0; i < CLIENTS; i++) {
        exec_session_gone(r->e.exec, &r->clients[i]);
        session_deinit(&r->clients[i]);
    }
    buf_deinit(&r->trace);
    engine_deinit(&r->e);
    mem_free(r);
    return 0;
}

static bool is_active(void *owner) {
    return !((const struct judge *)owner)->inactive;
}

static struct exec_verdict admit(void *owner, struct call *call) {
    struct judge *j = owner;
    if (!(call->flags & CALL_PROBE)) buf_append_char(&j->rig->trace, j->letter);
    if (j->verdict.action == EXEC_ACTION_TAKE) resp_simple(call->reply, "TAKEN");
    return j->verdict;
}

/* Adds `hook` with a judge that passes all calls. */
static struct judge *add(struct rig *r, char letter, struct exec_hook hook) {
    struct judge *j = hook.owner = &r->judges[hook.rank];
    *j = (struct judge){.rig = r, .letter = letter};
    hook.active = is_active;
    hook.admit = admit;
    exec_add_hook(r->e.exec, &hook);
    return j;
}

static const char *reply_of(struct rig *r, int client) {
    buf_clear(&r->e.reply);
    resp_writer_move(&r->clients[client].reply, &r->e.reply);
    return buf_cstr(&r->e.reply);
}

/* Sends a request in a batch, as a connection does. Returns the reply, or "held". */
static const char *send_request(struct rig *r, int client, const char *line) {
    struct slice argv[8];
    int argc = 0;
    for (const char *at = line; *at && argc < 8; argc++) {
        size_t len = strcspn(at, " ");
        argv[argc] = (struct slice){at, len};
        at += len + (at[len] == ' ');
    }
    struct exec_request request = {.session = &r->clients[client], .argv = argv, .argc = argc};
    request.session->flags &= ~(uint64_t)SESSION_HELD;
    buf_clear(&r->trace);
    assert_int_equal(exec_batch(r->e.exec, &request, 1, UINT64_MAX), 1);
    return request.done ? reply_of(r, client) : "held";
}

#define EXPECT(r, line, reply, asked)                                                                        \
    do {                                                                                                     \
        assert_string_equal(send_request(r, 0, line), reply);                                                \
        assert_string_equal(buf_cstr(&(r)->trace), asked);                                                   \
    } while (0)

static bool is_held(const struct rig *r, int client) {
    return session_is_held(&r->clients[client]);
}

/* --- order --- */

static void hooks_are_asked_by_rank_until_one_decides(void **state) {
    struct rig *r = *state;
    add(r, 'd', (struct exec_hook){.rank = HOOK_COORDINATOR});
    struct judge *loading = add(r, 'b', (struct exec_hook){.rank = HOOK_LOADING});
    add(r, 'c', (struct exec_hook){.rank = HOOK_LOCKS});
    struct judge *cluster = add(r, 'a', (struct exec_hook){.rank = HOOK_CLUSTER});
    EXPECT(r, "SET k 1", "+OK\r\n", "abcd");
    loading->verdict = exec_refusal("LOADING now");
    EXPECT(r, "SET k 2", "-LOADING now\r\n", "ab");
    cluster->verdict = exec_refusal("MOVED there");
    EXPECT(r, "SET k 3", "-MOVED there\r\n", "a");
    cluster->inactive = loading->inactive = true;
    EXPECT(r, "GET k", "$1\r\n1\r\n", "cd");
    exec_remove_hook(r->e.exec, HOOK_LOCKS);
    EXPECT(r, "GET k", "$1\r\n1\r\n", "d");
}

/* Clients act on the error that they get, so this order is part of the interface. */
static void gates_keep_their_released_order(void **state) {
    static const enum hook_rank order[] = {HOOK_RIGHTS,
                                           HOOK_MONITOR,
                                           HOOK_CLUSTER,
                                           HOOK_BUSY_SCRIPT,
                                           HOOK_AOF_FAILING,
                                           HOOK_MAXMEMORY,
                                           HOOK_REPLICA_CONNECTION,
                                           HOOK_REDIRECT,
                                           HOOK_STALE_REPLICA,
                                           HOOK_MIN_REPLICAS,
                                           HOOK_READ_ONLY_REPLICA,
                                           HOOK_PINS,
                                           HOOK_FENCED_REPLICA,
                                           HOOK_STALE_DATA,
                                           HOOK_READINESS,
                                           HOOK_LOADING,
                                           HOOK_SNAPSHOT_FAILING,
                                           HOOK_LOCKS};
    struct rig *r = *state;
    for (size_t i = sizeof(order) / sizeof(order[0]); i-- > 0;)
        add(r, (char)('a' + i), (struct exec_hook){.rank = order[i]});
    EXPECT(r, "SET k 1", "+OK\r\n", "abcdefghijklmnopqr");
}

static void the_checks_of_dispatch_have_their_ranks(void **state) {
    struct rig *r = *state;
    struct judge *gate = add(r, 'g', (struct exec_hook){.rank = HOOK_LOADING});
    add(r, 'h', (struct exec_hook){.rank = HOOK_LOCKS});
    gate->verdict = exec_refusal("LOADING now");
    exec_pause(r->e.exec, true, INT64_MAX);
    r->clients[0].flags |= SESSION_NEEDS_AUTH | SESSION_SUBSCRIBED;
    EXPECT(r, "GET", "-ERR wrong number of arguments for 'get' command\r\n", "");
    assert_non_null(strstr(send_request(r, 0, "DEBUG SLEEP 0"), "-ERR DEBUG command not allowed"));
    EXPECT(r, "GET k", "-NOAUTH Authentication required.\r\n", "");
    r->clients[0].flags &= ~(uint64_t)SESSION_NEEDS_AUTH;
    EXPECT(r, "GET k", "-LOADING now\r\n", "g");
    gate->verdict = EXEC_PASS;
    assert_non_null(strstr(send_request(r, 0, "GET k"), "-ERR Can't execute 'get'"));
    r->clients[0].flags &= ~(uint64_t)SESSION_SUBSCRIBED;
    EXPECT(r, "GET k", "held", "g");
    exec_unpause(r->e.exec);
    EXPECT(r, "MULTI", "+OK\r\n", "gh");
    EXPECT(r, "GET k", "+QUEUED\r\n", "g");
    EXPECT(r, "EXEC", "*1\r\n$-1\r\n", "gh");
}

/* --- verdicts --- */

static void a_refused_exec_is_discarded(void **state) {
    struct rig *r = *state;
    struct judge *wrapped = add(r, 'w', (struct exec_hook){.rank = HOOK_LOADING});
    struct judge *verbatim = add(r, 'v', (struct exec_hook){.rank = HOOK_CLUSTER, .verbatim = true});
    send_request(r, 0, "MULTI");
    wrapped->verdict = exec_refusal("LOADING now");
    EXPECT(r, "EXEC", "-EXECABORT Transaction discarded because of: LOADING now\r\n", "vw");
    wrapped->verdict = EXEC_PASS;
    EXPECT(r, "MULTI", "+OK\r\n", "vw");
    verbatim->verdict = exec_refusal("MOVED there");
    EXPECT(r, "EXEC", "-MOVED there\r\n", "v");
    assert_false(r->clients[0].flags & SESSION_MULTI);
}

static void a_held_request_comes_again_when_its_hook_ends(void **state) {
    struct rig *r = *state;
    add(r, 'g', (struct exec_hook){.rank = HOOK_LOADING});
    struct judge *hold = add(r, 'h', (struct exec_hook){.rank = HOOK_BACKUP});
    hold->verdict = EXEC_HOLD;
    EXPECT(r, "INCR k", "held", "gh");
    exec_run_due(r->e.exec);
    assert_true(is_held(r, 0) && exec_has_held(r->e.exec, HOOK_BACKUP));
    hold->inactive = true;
    exec_run_due(r->e.exec);
    assert_false(is_held(r, 0) || exec_has_held(r->e.exec, HOOK_BACKUP));
    EXPECT(r, "INCR k", ":1\r\n", "g");

    hold->inactive = false;
    EXPECT(r, "INCR k", "held", "gh");
    assert_string_equal(send_request(r, 1, "INCR k"), "held");
    exec_resume_held(&r->clients[1]);
    assert_true(is_held(r, 0) && !is_held(r, 1));
    exec_remove_hook(r->e.exec, HOOK_BACKUP);
    assert_false(is_held(r, 0));
    EXPECT(r, "INCR k", ":2\r\n", "g");
}

static void only_some_holds_keep_a_command_blocked(void **state) {
    struct rig *r = *state;
    struct judge *lenient = add(r, 'l', (struct exec_hook){.rank = HOOK_BACKUP});
    struct judge *strict = add(r, 's', (struct exec_hook){.rank = HOOK_LOCKS, .holds_blocked = true});
    EXPECT(r, "BLPOP list 0", "", "sl");
    lenient->verdict = strict->verdict = EXEC_HOLD;
    r->clients[1].flags |= SESSION_REPLICA; /* no hold stops it */
    assert_string_equal(send_request(r, 1, "RPUSH list a"), ":1\r\n");
    assert_string_equal(reply_of(r, 0), "");
    strict->inactive = true;
    exec_run_due(r->e.exec);
    assert_string_equal(reply_of(r, 0), "*2\r\n$4\r\nlist\r\n$1\r\na\r\n");
}

static void a_taken_command_does_not_run(void **state) {
    struct rig *r = *state;
    add(r, 't', (struct exec_hook){.rank = HOOK_COORDINATOR})->verdict = EXEC_TAKE;
    EXPECT(r, "SET k 1", "+TAKEN\r\n", "t");
    assert_int_equal(keyspace_count(&r->e.keyspace), 0);
    assert_int_equal(exec_stats(r->e.exec)->commands, 0);
}

/* --- which calls a hook meets --- */

static bool is_get(const struct command_spec *spec) {
    return spec->id == CMD_GET;
}

/* Dispatch has no rule of its own for these flags, nor for GET. */
static void a_hook_selects_its_sessions_or_commands(void **state) {
    struct rig *r = *state;
    const uint64_t highest = (uint64_t)1 << 63;
    add(r, 's', (struct exec_hook){.rank = HOOK_REDIRECT, .sessions = SESSION_NO_EVICT | highest});
    add(r, 'c', (struct exec_hook){.rank = HOOK_LOADING, .commands = is_get});
    EXPECT(r, "SET k 1", "+OK\r\n", "");
    EXPECT(r, "GET k", "$1\r\n1\r\n", "c");
    r->clients[0].flags = highest;
    EXPECT(r, "SET k 1", "+OK\r\n", "s");
    r->clients[0].flags = SESSION_NO_EVICT;
    EXPECT(r, "GET k", "$1\r\n1\r\n", "sc");
    exec_remove_hook(r->e.exec, HOOK_REDIRECT);
    exec_remove_hook(r->e.exec, HOOK_LOADING);
    EXPECT(r, "GET k", "$1\r\n1\r\n", "");
}

static void replication_meets_few_hooks(void **state) {
    struct rig *r = *state;
    add(r, 'r', (struct exec_hook){.rank = HOOK_SCRIPT_FLAGS, .sees_replayed = true});
    add(r, 'g', (struct exec_hook){.rank = HOOK_LOADING});
    add(r, 'h', (struct exec_hook){.rank = HOOK_BACKUP});
    r->clients[0].flags = SESSION_PRIMARY;
    EXPECT(r, "SET k 1", "+OK\r\n", "r");
    r->clients[0].flags = SESSION_REPLICA;
    EXPECT(r, "SET k 1", "+OK\r\n", "rg");
}

static void scripts_ask_only_gates(void **state) {
    struct rig *r = *state;
    struct call call;
    enum hook_rank refuser = HOOK_NONE;
    add(r, 'r', (struct exec_hook){.rank = HOOK_RIGHTS})->verdict = exec_refusal("NOPERM");
    add(r, 'm', (struct exec_hook){.rank = HOOK_MAXMEMORY})->verdict = exec_refusal("OOM");
    struct judge *last = add(r, 'g', (struct exec_hook){.rank = HOOK_SNAPSHOT_FAILING});
    add(r, 'h', (struct exec_hook){.rank = HOOK_MOVING_SLOTS})->verdict = EXEC_HOLD;
    exec_prepare_queued(r->e.exec, &call, &r->clients[0], command_by_id(CMD_TIME), &SLICE("TIME"), 1);
    assert_null(exec_ask_gates(r->e.exec, &call, HOOK_MAXMEMORY, &refuser));
    last->verdict = exec_refusal("MISCONF");
    assert_string_equal(exec_ask_gates(r->e.exec, &call, HOOK_MAXMEMORY, &refuser), "MISCONF");
    assert_int_equal(refuser, HOOK_SNAPSHOT_FAILING);
    assert_string_equal(exec_ask_gates(r->e.exec, &call, HOOK_NONE, &refuser), "OOM");
    assert_string_equal(exec_ask_hook(r->e.exec, &call, HOOK_SNAPSHOT_FAILING), "MISCONF");
    assert_null(exec_ask_hook(r->e.exec, &call, HOOK_CLUSTER));
}

static void transactions_learn_what_other_holds_stop(void **state) {
    struct rig *r = *state;
    struct exec *x = r->e.exec;
    struct database *db = r->clients[0].db;
    add(r, 'l', (struct exec_hook){.rank = HOOK_LOCKS})->verdict = EXEC_HOLD;
    assert_false(exec_holds_all(x) || exec_holds_key(x, db, SLICE("k")));
    exec_add_hook(x, &(struct exec_hook){HOOK_AOF_BACKPRESSURE, .admit = exec_hold_writes});
    assert_true(!exec_holds_all(x) && exec_holds_key(x, db, SLICE("k")));
    exec_add_hook(x, &(struct exec_hook){HOOK_BACKUP, .admit = exec_hold_data_access});
    assert_true(exec_holds_all(x));
}

/* A lease can end in a turn that has no batch. */
static void transactions_see_a_hold_that_began_since_the_last_batch(void **state) {
    struct rig *r = *state;
    struct judge *hold = add(r, 'h', (struct exec_hook){.rank = HOOK_UNCONFIRMED_PRIMARY});
    hold->verdict = EXEC_HOLD;
    hold->inactive = true;
    EXPECT(r, "SET k 1", "+OK\r\n", "");
    hold->inactive = false;
    assert_true(exec_holds_all(r->e.exec));
    assert_true(exec_holds_key(r->e.exec, r->clients[0].db, SLICE("k")));
}

/* --- events --- */

#define TRACER(name, letter)                                                                                 \
    static void name(void *owner, const struct call *call) {                                                 \
        buf_append_char(&((struct rig *)owner)->trace, letter);                                              \
    }
TRACER(on_start, 's')
TRACER(on_block, 'b')
TRACER(on_slow, 'w')
TRACER(on_finish, 'f')
TRACER(on_large, 'l')
TRACER(on_refusal, 'r')

static void observers_get_the_events_that_they_want(void **state) {
    struct rig *r = *state;
    int64_t slow_us = -1, no_limit = -1, reply_bytes = 10;
    exec_add_hook(r->e.exec, &(struct exec_hook){HOOK_TRACKING, r,
                                                 .on = {[EXEC_STARTS] = on_start,
                                                        [EXEC_BLOCKS] = on_block,
                                                        [EXEC_FINISHED] = on_finish,
                                                        [EXEC_REFUSED] = on_refusal}});
    exec_add_hook(r->e.exec, &(struct exec_hook){HOOK_COMMAND_LOG, r,
                                                 .on = {[EXEC_SLOW] = on_slow, [EXEC_LARGE] = on_large},
                                                 .slow_us = &slow_us, .large_request_bytes = &no_limit,
                                                 .large_reply_bytes = &reply_bytes});
    EXPECT(r, "SET k 0123456789", "+OK\r\n", "sf");
    EXPECT(r, "GET k", "$10\r\n0123456789\r\n", "sfl");
    EXPECT(r, "GET", "-ERR wrong number of arguments for 'get' command\r\n", "r");
    slow_us = 0;
    EXPECT(r, "DEL k", ":1\r\n", "swf");
    EXPECT(r, "BLPOP list 0", "", "sb");
}

static void count_sample(void *owner, const struct call *call) {
    ++*(unsigned *)owner;
}

static void a_share_of_the_commands_is_sampled(void **state) {
    struct rig *r = *state;
    unsigned samples = 0;
    exec_add_hook(r->e.exec,
                  &(struct exec_hook){HOOK_KEY_SAMPLER, &samples, .on[EXEC_SAMPLED] = count_sample});
    for (int i = 0; i < 200 * HOT_KEYS_EVERY; i++)
        send_request(r, 0, "GET k");
    assert_in_range(samples, 170, 230); /* the engine's seed is fixed */
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(hooks_are_asked_by_rank_until_one_decides, rig_up, rig_down),
        cmocka_unit_test_setup_teardown(gates_keep_their_released_order, rig_up, rig_down),
        cmocka_unit_test_setup_teardown(the_checks_of_dispatch_have_their_ranks, rig_up, rig_down),
        cmocka_unit_test_setup_teardown(a_refused_exec_is_discarded, rig_up, rig_down),
        cmocka_unit_test_setup_teardown(a_held_request_comes_again_when_its_hook_ends, rig_up, rig_down),
        cmocka_unit_test_setup_teardown(only_some_holds_keep_a_command_blocked, rig_up, rig_down),
        cmocka_unit_test_setup_teardown(a_taken_command_does_not_run, rig_up, rig_down),
        cmocka_unit_test_setup_teardown(a_hook_selects_its_sessions_or_commands, rig_up, rig_down),
        cmocka_unit_test_setup_teardown(replication_meets_few_hooks, rig_up, rig_down),
        cmocka_unit_test_setup_teardown(scripts_ask_only_gates, rig_up, rig_down),
        cmocka_unit_test_setup_teardown(transactions_learn_what_other_holds_stop, rig_up, rig_down),
        cmocka_unit_test_setup_teardown(transactions_see_a_hold_that_began_since_the_last_batch, rig_up,
                                        rig_down),
        cmocka_unit_test_setup_teardown(observers_get_the_events_that_they_want, rig_up, rig_down),
        cmocka_unit_test_setup_teardown(a_share_of_the_commands_is_sampled, rig_up, rig_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
