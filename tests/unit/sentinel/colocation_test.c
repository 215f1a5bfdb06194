/* The record's sets of slots, and the choice of their shard. */
#include "common/base/rng.h"
#include "sentinel/colocation/queue_rules.h"
#include "sentinel/colocation/relief.h"
#include "sentinel/record/changes.h"
#include "sentinel/record/colocation_changes.h"
#include "tests/unit/support/test.h"

#define SHARDS 3
#define MB     (1ull << 20)
#define NOW_MS 1000000

static struct record record;
static struct shard_facts shards[SHARDS];
static uint64_t slot_bytes[SLOTS_COUNT], slot_unmovable[SLOTS_COUNT];
static struct placement_facts facts = {shards, slot_bytes, slot_unmovable};

/* The groups a, b and c own the slots from 0, 5000 and 10000 on. */
static int set_up(void **state) {
    static const char *const ranges[SHARDS] = {"0-4999", "5000-9999", "10000-16383"};
    struct buf why = {0};
    record_bootstrap(&record, "0123456789012345678901234567890123456789", "127.0.0.1", 1);
    for (unsigned i = 0; i < SHARDS; i++) {
        char name[] = {(char)('a' + i), '\0'}, id[RECORD_ID_LEN + 1] = {0};
        memset(id, name[0], RECORD_ID_LEN);
        assert_true(record_add_group(&record, name, id, "127.0.0.1", (uint16_t)(2 + i), &why));
        assert_true(record_assign_slots(&record, name, ranges[i], &why));
    }
    assert_true(record_set_colocation(&record, COLOCATION_LAPSE_S, NOW_MS));
    memset(shards, 0, sizeof(shards));
    memset(slot_unmovable, 0, sizeof(slot_unmovable));
    memset(slot_bytes, 0, sizeof(slot_bytes));
    return 0;
}

static int tear_down(void **state) {
    record_deinit(&record);
    return 0;
}

static struct slot_list list_of(const char *text) {
    struct slot_list slots;
    assert_true(slot_list_parse(&slots, slice_of(text)));
    return slots;
}

static bool join(const char *text, enum colocation_reason reason) {
    struct slot_list slots = list_of(text);
    return colocation_join(&record.colocation, &slots, reason);
}

/* The chosen group's name, or else the obstacle. */
static int choose(const char *text) {
    struct slot_list slots = list_of(text);
    uint16_t target;
    enum colocation_obstacle obstacle = placement_choose(&record, &slots, &facts, &target);
    return obstacle ? (int)obstacle : record.groups[target].name[0];
}

static void assert_lines(const char *expected) {
    struct buf text = {0}, why = {0}, lines = {0};
    struct record parsed = {0};
    record_print(&record, &text);
    assert_true(record_parse(&parsed, buf_slice(&text), &why));
    colocation_print(&parsed.colocation, &lines);
    if (expected) assert_string_equal(buf_cstr(&lines), expected);
    record_deinit(&parsed);
    buf_deinit(&text);
    buf_deinit(&lines);
}

static void test_sets_merge_and_lapse(void **state) {
    assert_true(join("1,5000", COLOCATION_WAITING) && join("2,6000", COLOCATION_CROSSING));
    assert_false(join("1,5000", COLOCATION_CROSSING) || join("7", COLOCATION_CROSSING));
    assert_true(join("2,5000,12000", COLOCATION_CROSSING));
    assert_lines("colocation 3600 0\ncolocation-set 1,2,5000,6000,12000 waiting none\n");
    for (unsigned slot = 0; slot < 6000; slot++)
        colocation_leave(&record.colocation, slot);
    assert_lines("colocation 3600 0\ncolocation-set 6000,12000 waiting none\n");
    colocation_leave(&record.colocation, 6000);
    assert_lines("colocation 3600 0\n");
    assert_true(record_set_colocation(&record, 0, NOW_MS));
    assert_false(join("1,2", COLOCATION_CROSSING));
    assert_lines("");
}

static void test_invalid_lines(void **state) {
    static const char *const lines[] = {
        "colocation 0 0",
        "colocation-set 1,2 crossing none",
        "colocation 1 0\ncolocation 1 0",
        "colocation 1 0\ncolocation-set 1 crossing none",
        "colocation 1 0\ncolocation-set 1-65 crossing none",
        "colocation 1 0\ncolocation-set 1,2 crossing none\ncolocation-set 2,3 crossing none",
        "colocation 1 0\ncolocation-left a 5 16384"};
    for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++) {
        struct buf text = {0}, why = {0};
        buf_printf(&text, "version 1\n%s\n", lines[i]);
        assert_false(record_parse(&record, buf_slice(&text), &why));
        buf_deinit(&text);
        buf_deinit(&why);
    }
}

static void test_the_lighter_slots_move(void **state) {
    assert_int_equal(choose("1,5000,5001"), 'b');
    facts.bytes[1] = 70 * MB;
    assert_int_equal(choose("1,5000,5001"), 'a');
}

static void test_the_target_has_room(void **state) {
    shards[0] = (struct shard_facts){.memory.used = 95 * MB, .memory.limit = 100 * MB};
    assert_int_equal(choose("1,2,5000"), 'b');
    shards[1] = shards[0];
    assert_int_equal(choose("1,2,5000"), 'c');
    shards[2] = shards[0];
    assert_int_equal(choose("1,2,5000"), OBSTACLE_NO_ROOM);
    shards[0].memory.policy = MEMORY_EVICTS_ANY;
    assert_int_equal(choose("1,2,5000"), OBSTACLE_NO_ROOM);
    shards[1].memory.policy = MEMORY_EVICTS_ANY;
    assert_int_equal(choose("1,2,5000"), 'a');
    facts.bytes[1] = facts.bytes[5000] = 1;
    assert_int_equal(choose("1,2,5000"), OBSTACLE_NO_ROOM);
}

static void test_an_overloaded_shard_gets_no_new_set(void **state) {
    shards[0].busy = 0.9;
    assert_int_equal(choose("1,5000"), 'b');
    assert_int_equal(choose("1,2,5000"), 'a');
    shards[1].busy = shards[2].busy = 0.9;
    assert_int_equal(choose("1,5000"), 'a');
}

static void test_obstacles(void **state) {
    struct buf why = {0};
    shards[1].has_operation = true;
    assert_int_equal(choose("1,5000"), OBSTACLE_OPERATION);
    shards[1] = (struct shard_facts){.hides_keys = true};
    assert_int_equal(choose("1,5000"), OBSTACLE_OPERATION);
    shards[1] = (struct shard_facts){.is_down = true};
    assert_int_equal(choose("1,5000"), OBSTACLE_OPERATION);
    assert_true(record_assign_slots(&record, "c", "10000", &why));
    assert_int_equal(choose("1,10000"), OBSTACLE_RESERVED);
}

static void test_only_an_urgent_set_moves_while_a_replica_is_down(void **state) {
    struct slot_list slots = list_of("1,5000");
    shards[0].lacks_replica = true;
    assert_int_equal(choose("1,5000"), OBSTACLE_OPERATION);
    colocation_join(&record.colocation, &slots, COLOCATION_TOO_LARGE);
    assert_int_equal(choose("1,5000"), 'b');
    shards[1].lacks_replica = true;
    assert_int_equal(choose("1,5000"), 'c');
    shards[2].lacks_replica = true;
    assert_int_equal(choose("1,5000"), OBSTACLE_OPERATION);
}

static void test_a_slot_returns_only_after_a_day(void **state) {
    struct slot_list first = list_of("1,5000"), second = list_of("2,5001");
    departures_add(&record, &first, 1, NOW_MS);
    departures_add(&record, &second, 0, NOW_MS);
    record.owner[1] = 1;
    record.owner[5001] = 0;
    assert_lines("colocation 3600 0\ncolocation-left a 1000000 1\ncolocation-left b 1000000 5001\n");
    assert_int_equal(choose("1,2,5000,5001"), 'c');
    shards[2].is_down = true;
    departures_expire(&record.colocation, NOW_MS + DEPARTURE_MS);
    assert_int_equal(choose("1,2,5000,5001"), OBSTACLE_RETURN);
    departures_expire(&record.colocation, NOW_MS + DEPARTURE_MS + 1);
    assert_int_equal(choose("1,2,5000,5001"), 'a');
}

static void move_to(const struct slot_list *slots, uint16_t target) {
    static uint64_t wall_ms = NOW_MS;
    departures_add(&record, slots, target, ++wall_ms);
    SLOT_LIST_FOR(slot, slots) {
        shards[record.owner[*slot]].memory.used -= slot_bytes[*slot];
        shards[target].memory.used += slot_bytes[*slot];
        record.owner[*slot] = target;
    }
}

static void place(const char *text, uint16_t target, enum colocation_reason reason) {
    struct slot_list slots = list_of(text);
    assert_true(join(text, reason));
    move_to(&slots, target);
}

static bool allows_join(const char *text) {
    struct slot_list slots = list_of(text);
    return placement_allows_join(&record, shards, &slots);
}

static void test_a_shared_slot_blocks_no_set(void **state) {
    place("1,5001,10001", 0, COLOCATION_CROSSING);
    place("2,5002,10002", 1, COLOCATION_CROSSING);
    assert_true(join("3,5003,10003", COLOCATION_CROSSING));
    assert_false(allows_join("1,2"));
    assert_true(allows_join("1,3") && allows_join("2,3"));
    shards[1] = (struct shard_facts){.memory.used = 95 * MB, .memory.limit = 100 * MB};
    assert_false(allows_join("2,3"));
    shards[1].memory.used = 0;
    assert_true(join("1,3", COLOCATION_CROSSING));
    assert_false(allows_join("2,3"));
    assert_int_equal(choose("1,3,5001,5003,10001,10003"), 'a');
}

/* --- relief --- */

static void grow(unsigned slot, uint64_t bytes) {
    slot_bytes[slot] += bytes;
    shards[record.owner[slot]].memory.used += bytes;
}

/* Relieves shards of 100 MB until nothing moves. Returns the number of slots that did. */
static unsigned relieve(void) {
    unsigned moved = 0;
    for (unsigned i = 0; i < SHARDS; i++)
        shards[i].memory.limit = 100 * MB;
    for (unsigned i = 0, idle = 0; idle++ < SHARDS; i++) {
        uint16_t source = i % SHARDS, target = relief_target(&record, shards, source);
        if (target == SLOT_MAP_NONE) continue;
        struct slot_list slots = relief_choose(&record, &facts, source, target);
        move_to(&slots, target);
        assert_true(shard_fill(&shards[target]) <= 0.85);
        moved += slots.count;
        if (slots.count) idle = 0;
    }
    return moved;
}

static void test_a_growing_set_uses_all_shards(void **state) {
    static const char queues[] = "1-8,5001-5008,10001-10008";
    struct slot_list slots = list_of(queues);
    place(queues, 0, COLOCATION_CROSSING);
    for (unsigned mb = 0; mb < 250; mb++) {
        grow(slots.slots[mb % slots.count], MB);
        assert_true(relieve() == 0 || mb >= 69);
        for (unsigned i = 0; i < SHARDS; i++)
            assert_true(shard_fill(&shards[i]) < 1);
    }
    assert_int_equal(choose(queues), OBSTACLE_RETURN);
}

static void test_relief_leaves_a_machine_that_shares_its_memory(void **state) {
    for (unsigned i = 0; i < SHARDS; i++)
        shards[i] = (struct shard_facts){.memory.limit = 100 * MB, .memory.machine_limit = 100 * MB};
    shards[0].memory.used = 80 * MB;
    assert_int_equal(relief_target(&record, shards, 0), SLOT_MAP_NONE);
    record_primary(&record.groups[2])->host[strlen("127.0.0.")] = '2';
    assert_int_equal(relief_target(&record, shards, 0), 2);
    shards[2].memory.used = 80 * MB;
    assert_int_equal(relief_target(&record, shards, 0), SLOT_MAP_NONE);
}

static void add_disks(void) {
    for (unsigned i = 0; i < SHARDS; i++)
        shards[i].memory =
            memory_facts_with_capacity((struct memory_facts){.limit = 100 * MB, .used = 97 * MB}, 1000 * MB);
}

static void test_a_disk_gives_room_only_to_values_that_can_leave(void **state) {
    add_disks();
    slot_bytes[1] = 300 * MB;
    slot_bytes[5000] = 95 * MB;
    assert_int_equal(choose("1,5000"), 'a');
    slot_unmovable[5000] = 95 * MB;
    assert_int_equal(choose("1,5000"), 'b');
}

static void test_relief_frees_the_room_that_is_short(void **state) {
    add_disks();
    assert_int_equal(relief_target(&record, shards, 0), SLOT_MAP_NONE);
    shards[0].memory.unmovable = 90 * MB;
    slot_bytes[1] = 40 * MB;
    slot_bytes[2] = slot_unmovable[2] = 60 * MB;
    slot_bytes[3] = slot_unmovable[3] = 30 * MB;
    assert_int_equal(relief_target(&record, shards, 0), 1);
    struct slot_list slots = relief_choose(&record, &facts, 0, 1);
    assert_true(slots.count == 1 && slots.slots[0] == 3);

    for (unsigned i = 0; i < SHARDS; i++)
        shards[i].memory.machine_limit = 100 * MB;
    assert_int_equal(relief_target(&record, shards, 0), SLOT_MAP_NONE);
    shards[0].memory.unmovable = shards[0].memory.disk_room = 0;
    assert_int_equal(relief_target(&record, shards, 0), 1);
    shards[0].memory.machine_disk_capacity = 1000 * MB;
    assert_int_equal(relief_target(&record, shards, 0), SLOT_MAP_NONE);
}

static void test_relief_moves_a_range_and_spares_light_sets(void **state) {
    place("1,5001", 0, COLOCATION_CROSSING);
    for (unsigned slot = 0; slot < 5000; slot++)
        grow(slot, 16000 + slot * 7919 % 2000);
    unsigned moved = relieve();
    assert_true(shard_fill(&shards[0]) < 0.7);
    for (unsigned slot = 0; slot < 5000; slot++)
        assert_int_equal(record.owner[slot] != 0, slot <= moved && slot != 1);
}

static void test_no_relief_that_would_not_help(void **state) {
    grow(10000, 95 * MB);
    place("1,5001", 0, COLOCATION_TOO_LARGE);
    grow(1, 40 * MB);
    grow(5001, 40 * MB);
    assert_int_equal(relieve(), 0);
    grow(2, 10 * MB);
    shards[0].persistence = SHARD_SNAPSHOTS;
    assert_int_equal(relieve(), 0);
}

static void test_relief_returns_a_slot_once(void **state) {
    shards[2].is_down = true;
    slot_bytes[1] = 10 * MB;
    for (unsigned round = 0; round < 3; round++) {
        shards[round % 2].memory.used = 90 * MB;
        shards[1 - round % 2].memory.used = 0;
        assert_int_equal(relieve(), round < 2);
    }
}

/* --- whole workloads --- */

static uint8_t visited[SLOTS_COUNT]; /* a bit for each group that has owned the slot */

/* Does what the sentinels do for a reported pair. Returns the number of slots that moved. */
static unsigned use_pair(unsigned a, unsigned b, struct rng *rng) {
    struct slot_list slots = {0};
    uint16_t target;
    unsigned moved = 0;
    slot_list_add(&slots, a);
    slot_list_add(&slots, b);
    if (!colocation_join(&record.colocation, &slots, COLOCATION_CROSSING)) return 0;
    slots = colocation_set_of(&record.colocation, a)->slots;
    for (unsigned i = 0; rng && i < slots.count; i++)
        facts.bytes[slots.slots[i]] = rng_next(rng) % (5 * MB);
    if (colocation_owner(&slots, record.owner) != SLOT_MAP_NONE ||
        placement_choose(&record, &slots, &facts, &target) != OBSTACLE_NONE)
        return 0;
    departures_add(&record, &slots, target, NOW_MS);
    SLOT_LIST_FOR(slot, &slots) {
        if (record.owner[*slot] == target) continue;
        visited[*slot] |= (uint8_t)(1u << record.owner[*slot]);
        assert_false(visited[*slot] >> target & 1);
        record.owner[*slot] = target;
        moved++;
    }
    return moved;
}

/* Sets overlap, lapse and return, and the sizes of their slots change all the time. */
static void test_no_workload_moves_a_slot_back(void **state) {
    struct rng rng;
    unsigned moved = 0;
    rng_seed(&rng, 1);
    memset(visited, 0, sizeof(visited));
    for (unsigned round = 0; round < 20000; round++) {
        moved += use_pair(rng_next(&rng) % 40 * 400, rng_next(&rng) % 40 * 400, &rng);
        for (unsigned i = 0; i < 4; i++)
            colocation_leave(&record.colocation, rng_next(&rng) % 40 * 400);
    }
    assert_in_range(moved, 20, 40 * (SHARDS - 1));
    assert_lines(NULL);
}

static void assert_spread(void) {
    unsigned held[SHARDS] = {0}, total = 0;
    COLOCATION_FOR(set, &record.colocation) {
        SLOT_LIST_FOR(slot, &set->slots) {
            held[record.owner[*slot]]++;
        }
        total += set->slots.count;
    }
    assert_in_range(total, COLOCATION_SLOTS_MAX - 1, COLOCATION_SLOTS_MAX);
    for (unsigned i = 0; i < SHARDS; i++)
        assert_in_range(held[i], 1, total / 2);
    assert_lines(NULL);
}

static void test_many_pairs_spread(void **state) {
    memset(visited, 0, sizeof(visited));
    for (unsigned i = 0; i < 1000; i++) {
        facts.bytes[i] = 10 * MB; /* the first group is always the cheapest */
        use_pair(i, 5000 + 10 * i, NULL);
    }
    assert_spread();
}

static void test_a_chain_of_pairs_does_not_pile_up(void **state) {
    memset(visited, 0, sizeof(visited));
    for (unsigned i = 0; i < 1000; i++)
        use_pair(i * 5003 % SLOTS_COUNT, (i + 1) * 5003 % SLOTS_COUNT, NULL);
    assert_spread();
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

/* --- job queues --- */

/* The rest after the change that is due; 0: none is. */
static uint64_t queue_change_ms(const struct queue_facts *f) {
    struct queue_pin next;
    return queue_rules_next(&record, 0, f, &next) ? next.rest_ms : 0;
}

static void test_a_queue_is_pinned_within_the_bounds(void **state) {
    struct queue_facts f = {shards, .crossings = 300, .may_move = true};
    struct shard_facts *other = &shards[(record.owner[queue_pin_of(0).slot] + 1) % SHARDS];
    bool *const obstacles[] = {&f.has_older_server,   &f.may_move,           &other->is_down,
                               &other->lacks_replica, &other->has_operation, &other->hides_keys,
                               &f.has_direct_client,  &f.has_older_proxy};
    for (size_t i = 0; i < sizeof(obstacles) / sizeof(*obstacles); i++) {
        *obstacles[i] ^= true;
        assert_false(queue_change_ms(&f));
        *obstacles[i] ^= true;
        assert_true(queue_change_ms(&f));
    }
    assert_false(queue_change_ms(&(struct queue_facts){shards, .crossings = 299, .may_move = true}));
    other->persistence = SHARD_AOF;
    assert_false(queue_change_ms(&f));
}

static void test_a_queue_rests_between_changes(void **state) {
    struct queue_facts f = {shards, .crossings = 300, .may_move = true};
    for (enum queue_pin_state reason = QUEUE_PIN_FAILED; reason < QUEUE_PIN_STATES; reason++) {
        queue_pin_write(&record, 0, (struct queue_pin){reason, .at_ms = NOW_MS});
        f.wall_ms = NOW_MS + DEPARTURE_MS;
        assert_int_equal(queue_change_ms(&f) != 0, reason == QUEUE_PIN_FAILED);
        f.wall_ms++;
        assert_int_equal(queue_change_ms(&f) != 0, reason < QUEUE_PIN_DIRECT);
    }
    struct pin pin = queue_pin_of(0);
    pins_toggle(&record.pins, &pin);
    queue_pin_write(&record, 0, (struct queue_pin){QUEUE_PIN_DIRECT, true, f.wall_ms, 4000});
    assert_false(queue_change_ms(&f));
    f.wall_ms += 60000;
    assert_int_equal(queue_change_ms(&f), 16000);
}

static void test_a_pin_needs_room_only_to_be_added(void **state) {
    static const struct {
        uint64_t limit_mb;
        bool is_added;
    } rows[] = {{32, false}, {500, false}, {520, true}};
    struct queue_facts f = {shards, .crossings = 300, .may_move = true};
    struct pin pin = queue_pin_of(0);
    for (size_t i = 0; i < sizeof(rows) / sizeof(*rows); i++) {
        for (unsigned group = 0; group < SHARDS; group++)
            shards[group].memory.limit = rows[i].limit_mb * MB;
        queue_pin_write(&record, 0, (struct queue_pin){0});
        assert_int_equal(queue_change_ms(&f) != 0, rows[i].is_added);
        pins_toggle(&record.pins, &pin);
        const enum queue_pin_state states[] = {QUEUE_PIN_KEPT, QUEUE_PIN_FILLING,
                                               QUEUE_PIN_LARGE}; /* also of 0.5.0 */
        for (size_t k = 0; k < sizeof(states) / sizeof(*states); k++) {
            queue_pin_write(&record, 0, (struct queue_pin){states[k], .is_automatic = true});
            assert_false(queue_rules_next(&record, 0, &f, &(struct queue_pin){0}));
        }
        pins_toggle(&record.pins, &pin);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {TEST(test_sets_merge_and_lapse),
                                       TEST(test_invalid_lines),
                                       TEST(test_the_lighter_slots_move),
                                       TEST(test_the_target_has_room),
                                       TEST(test_an_overloaded_shard_gets_no_new_set),
                                       TEST(test_obstacles),
                                       TEST(test_only_an_urgent_set_moves_while_a_replica_is_down),
                                       TEST(test_a_shared_slot_blocks_no_set),
                                       TEST(test_a_growing_set_uses_all_shards),
                                       TEST(test_relief_moves_a_range_and_spares_light_sets),
                                       TEST(test_a_disk_gives_room_only_to_values_that_can_leave),
                                       TEST(test_relief_frees_the_room_that_is_short),
                                       TEST(test_relief_leaves_a_machine_that_shares_its_memory),
                                       TEST(test_no_relief_that_would_not_help),
                                       TEST(test_relief_returns_a_slot_once),
                                       TEST(test_a_slot_returns_only_after_a_day),
                                       TEST(test_no_workload_moves_a_slot_back),
                                       TEST(test_many_pairs_spread),
                                       TEST(test_a_queue_is_pinned_within_the_bounds),
                                       TEST(test_a_queue_rests_between_changes),
                                       TEST(test_a_pin_needs_room_only_to_be_added),
                                       TEST(test_a_chain_of_pairs_does_not_pile_up)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
