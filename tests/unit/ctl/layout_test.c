/* The layout of a deployment file: groups are spread, machines are even, and little moves. */
#include "ctl/deployment/layout.h"
#include "tests/unit/support/test.h"
#include <stdio.h>
#include <stdlib.h>

static struct deployment d;
static struct record record;
static struct layout l;

/* Each letter of `zones` is a machine 127.0.0.<position> in that zone; a blank leaves the machine out. */
static void describe(const char *zones, unsigned shards, unsigned replicas) {
    struct buf text = {0}, error = {0};
    buf_printf(&text, "shards: %u\nreplicas: %u\nsentinels: 3\nmachines:\n", shards, replicas);
    for (int i = 0; zones[i]; i++)
        if (zones[i] != ' ') buf_printf(&text, "- {host: 127.0.0.%d, zone: %c}\n", i + 1, zones[i]);
    deployment_deinit(&d);
    assert_true(deployment_parse(&d, "/file", buf_slice(&text), &error));
    buf_deinit(&text);
}

static void compute(void) {
    struct buf error = {0};
    layout_deinit(&l);
    assert_true(layout_compute(&l, &d, &record, &error));
}

static void set_record(const char *text) {
    struct buf error = {0};
    if (!record_parse(&record, slice_of(text), &error)) fail_msg("%s in\n%s", buf_cstr(&error), text);
}

static unsigned count(enum process_kind kind, enum layout_state state) {
    unsigned found = 0;
    LAYOUT_FOR(p, &l) {
        found += p->kind == kind && p->state == state;
    }
    return found;
}

static void print_group(unsigned group, bool keeps_leavers, struct buf *text) {
    const struct layout_process *primary = NULL;
    struct buf members = {0};
    LAYOUT_FOR(p, &l) {
        if (p->kind != PROCESS_SERVER || p->group != group || (p->state == LAYOUT_LEAVES && !keeps_leavers))
            continue;
        if (primary == NULL || p->is_primary) primary = p;
        buf_printf(&members, "member %s %040d %s:%u\n", l.groups[group].name, (int)(p - l.processes), p->host,
                   p->port);
    }
    if (primary)
        buf_printf(text, "group %s epoch 1 primary %040d acks 0 changed 1\n%s", l.groups[group].name,
                   (int)(primary - l.processes), buf_cstr(&members));
    buf_deinit(&members);
}

/* Records what joins, drops what leaves unless `keeps_leavers`, and computes the layout again. */
static void carry_out(bool keeps_leavers) {
    struct buf text = {0};
    buf_append_str(&text, "version 1\nconfiguration 1\n");
    LAYOUT_FOR(p, &l) {
        if (p->kind == PROCESS_SENTINEL && (keeps_leavers || p->state != LAYOUT_LEAVES))
            buf_printf(&text, "sentinel %040d %s:%u\n", (int)(p - l.processes), p->host, p->port);
    }
    for (unsigned i = 0; i < l.group_count; i++)
        print_group(i, keeps_leavers, &text);
    set_record(buf_cstr(&text));
    buf_deinit(&text);
    compute();
}

static void create(const char *zones, unsigned shards, unsigned replicas) {
    record_deinit(&record);
    describe(zones, shards, replicas);
    compute();
    carry_out(false);
    assert_false(layout_has_changes(&l));
}

/* Returns the number of servers that join. */
static unsigned change(const char *zones, unsigned shards, unsigned replicas) {
    describe(zones, shards, replicas);
    compute();
    return count(PROCESS_SERVER, LAYOUT_JOINS);
}

static void assert_members(unsigned group, const char *expected) {
    struct buf members = {0};
    layout_print_members(&l, group, &members);
    assert_string_equal(buf_cstr(&members), expected);
    buf_deinit(&members);
}

static int tear_down(void **state) {
    layout_deinit(&l);
    record_deinit(&record);
    deployment_deinit(&d);
    return 0;
}

static void one_machine_numbers_its_primaries_first(void **state) {
    create("a", 3, 1);
    assert_members(0, "127.0.0.1:7001,127.0.0.1:7004");
    assert_members(2, "127.0.0.1:7003,127.0.0.1:7006");
}

static void machines_get_equal_shares_of_the_primaries(void **state) {
    for (unsigned replicas = 0; replicas < 3; replicas++) {
        unsigned primaries[3] = {0};
        create("abc", 6, replicas);
        LAYOUT_FOR(p, &l) {
            primaries[p->machine] += p->is_primary;
        }
        assert_memory_equal(primaries, ((unsigned[]){2, 2, 2}), sizeof(primaries));
    }
}

static void a_new_machine_takes_only_its_share_and_no_primary(void **state) {
    create("abc", 4, 2);
    assert_int_equal(change("abcd", 4, 2), 3);
    assert_int_equal(count(PROCESS_SENTINEL, LAYOUT_JOINS), 0);
    LAYOUT_FOR(p, &l) {
        if (p->state == LAYOUT_JOINS) assert_int_equal(p->machine, 3);
        if (p->state == LAYOUT_LEAVES) assert_false(p->is_primary);
    }
}

static void a_replaced_machine_moves_only_its_own_processes(void **state) {
    create("abc", 6, 1);
    assert_int_equal(change("ab c", 6, 1), 4);
    assert_int_equal(count(PROCESS_SENTINEL, LAYOUT_JOINS), 1);
    LAYOUT_FOR(p, &l) {
        if (p->state == LAYOUT_LEAVES) assert_int_equal(p->machine, -1);
    }
}

static void more_shards_or_replicas_move_nothing(void **state) {
    create("abcabc", 4, 1);
    assert_int_equal(change("abcabc", 7, 1), 6);
    assert_int_equal(change("abcabc", 4, 2), 4);
    assert_int_equal(count(PROCESS_SERVER, LAYOUT_LEAVES), 0);
}

static void the_last_shards_leave(void **state) {
    create("a", 11, 0);
    assert_int_equal(change("a", 9, 0), 0);
    for (unsigned i = 0; i < l.group_count; i++)
        assert_int_equal(l.groups[i].state == LAYOUT_LEAVES, strlen(l.groups[i].name) == strlen("shard-10"));
}

static void members_keep_their_ports_and_group_names(void **state) {
    char text[512];
    snprintf(text, sizeof(text),
             "version 1\nconfiguration 1\nsentinel %040d 127.0.0.1:5000\ngroup shop epoch 1 primary %040d "
             "acks 0 changed 1\n"
             "member shop %040d 127.0.0.1:7001\nmember shop %040d 127.0.0.2:6380\n",
             1, 3, 2, 3);
    set_record(text);
    assert_int_equal(change("ab", 2, 1), 2);
    assert_string_equal(l.groups[0].name, "shop");
    assert_members(0, "127.0.0.2:6380,127.0.0.1:7001");
    assert_members(1, "127.0.0.1:7002,127.0.0.2:7001");
    assert_int_equal(count(PROCESS_SENTINEL, LAYOUT_STAYS), 1);
}

static unsigned bits(unsigned mask) {
    return (unsigned)__builtin_popcount(mask);
}

static void assert_spread(enum process_kind kind, unsigned group, unsigned size) {
    unsigned machines = 0, zones = 0, all_zones = 0, members = 0;
    for (unsigned i = 0; i < d.machine_count; i++)
        all_zones |= 1U << (d.machines[i].zone[0] - 'a');
    LAYOUT_FOR(p, &l) {
        if (p->kind != kind || p->group != group) continue;
        members++;
        machines |= 1U << p->machine;
        zones |= 1U << (d.machines[p->machine].zone[0] - 'a');
    }
    assert_int_equal(members, size);
    assert_int_equal(bits(machines), size < d.machine_count ? size : d.machine_count);
    assert_int_equal(bits(zones), size < bits(all_zones) ? size : bits(all_zones));
}

/* Also when the change is interrupted after the new members have joined. */
static void any_change_ends_in_a_spread_layout_that_stays(void **state) {
    unsigned seed = 1;
    create("a", 1, 0);
    for (int round = 0; round < 2000; round++) {
        char zones[8] = "a";
        for (int i = 1; i < 7; i++)
            zones[i] = "abc  "[rand_r(&seed) % 5];
        change(zones, 1 + rand_r(&seed) % 9, rand_r(&seed) % 4);
        if (round % 2) carry_out(true);
        carry_out(false);
        assert_false(layout_has_changes(&l));
        assert_int_equal(l.group_count, d.shards);
        assert_spread(PROCESS_SENTINEL, 0, 3);
        for (unsigned i = 0; i < l.group_count; i++)
            assert_spread(PROCESS_SERVER, i, d.replicas + 1);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(one_machine_numbers_its_primaries_first, tear_down),
        cmocka_unit_test_teardown(machines_get_equal_shares_of_the_primaries, tear_down),
        cmocka_unit_test_teardown(a_new_machine_takes_only_its_share_and_no_primary, tear_down),
        cmocka_unit_test_teardown(a_replaced_machine_moves_only_its_own_processes, tear_down),
        cmocka_unit_test_teardown(more_shards_or_replicas_move_nothing, tear_down),
        cmocka_unit_test_teardown(the_last_shards_leave, tear_down),
        cmocka_unit_test_teardown(members_keep_their_ports_and_group_names, tear_down),
        cmocka_unit_test_teardown(any_change_ends_in_a_spread_layout_that_stays, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
