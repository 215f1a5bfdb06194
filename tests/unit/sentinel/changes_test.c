/* Operations on the record: a successful one leaves a record that parses again, a rejected one changes
 * nothing, and random sequences of them never corrupt it. */
#include "sentinel/record/changes.h"
#include "tests/unit/support/test.h"
#include <stdio.h>

static void id_of(char *out, unsigned number) {
    snprintf(out, RECORD_ID_LEN + 1, "%040x", number);
}

static void add_member(struct record *r, unsigned number, bool first) {
    char id[RECORD_ID_LEN + 1];
    struct buf why = {0};
    id_of(id, number);
    assert_true(first ? record_add_group(r, "g", id, "h", (uint16_t)number, &why)
                      : record_add_member(r, "g", id, "h", (uint16_t)number, &why));
}

/* A record with sentinel 1 and group g, whose members are 2 (the primary), 3 and 4. */
static void make(struct record *r) {
    char id[RECORD_ID_LEN + 1];
    id_of(id, 1);
    record_bootstrap(r, id, "h", 1);
    for (unsigned i = 2; i < 5; i++)
        add_member(r, i, i == 2);
}

static void assert_rejected(bool made, struct buf *why, const char *text) {
    assert_false(made);
    assert_string_equal(buf_cstr(why), text);
    buf_deinit(why);
}

static void a_stale_promotion_is_rejected(void **state) {
    struct record r = {0};
    struct buf why = {0};
    make(&r);
    struct record_promotion p = {
        .group = "g", .epoch = 1, .changed = r.groups[0].changed, .configuration = r.configuration};
    id_of(p.primary, 3);
    id_of(p.run, 33);
    struct record_promotion other = p;
    other.configuration++;
    assert_rejected(record_promote(&r, &other, &why), &why, "group 'g' changed meanwhile");
    assert_true(record_promote(&r, &p, &why));
    assert_int_equal(r.groups[0].epoch, 2);
    assert_string_equal(r.groups[0].run, p.run);
    assert_string_equal(record_primary(&r.groups[0])->id, p.primary);
    assert_rejected(record_promote(&r, &p, &why), &why, "group 'g' changed meanwhile");
    record_deinit(&r);
}

static void raising_acks_is_pending_at_first(void **state) {
    struct record r = {0};
    struct buf why = {0};
    char id[RECORD_ID_LEN + 1];
    make(&r);
    struct record_group *g = &r.groups[0];
    assert_rejected(record_set_acks(&r, "g", 3, &why), &why, "group 'g' has 2 replicas");
    assert_true(record_set_acks(&r, "g", 2, &why));
    assert_int_equal(g->acks, 0);
    assert_int_equal(record_acks(g), 2);
    assert_rejected(record_commit_pending(&r, "g", 1, r.version - 1, &why), &why,
                    "group 'g' changed meanwhile");
    assert_true(record_commit_pending(&r, "g", 1, r.version, &why));
    assert_int_equal(g->acks, 2);
    id_of(id, 4);
    assert_rejected(record_remove_member(&r, "g", id, &why), &why, "writes of group 'g' need 2 replicas");
    assert_true(record_set_acks(&r, "g", 1, &why)); /* a decrease applies at once */
    assert_int_equal(g->acks, 1);
    assert_true(record_remove_member(&r, "g", id, &why));
    assert_true(record_member(g, slice_of(id))->leaving);
    assert_int_equal(record_fence_quorum(g), 2);
    assert_true(record_commit_pending(&r, "g", 1, r.version, &why));
    assert_null(record_member(g, slice_of(id)));
    record_deinit(&r);
}

static void slots_have_one_owner(void **state) {
    struct record r = {0};
    struct buf why = {0};
    char id[RECORD_ID_LEN + 1];
    make(&r);
    id_of(id, 9);
    assert_true(record_add_group(&r, "other", id, "h", 9, &why));
    assert_true(record_assign_slots(&r, "g", "0-99", &why));
    assert_true(record_assign_slots(&r, "other", "50-149", &why));
    assert_int_equal(r.groups[0].slots, 50);
    assert_int_equal(r.groups[1].slots, 100);
    assert_rejected(record_remove_group(&r, "other", &why), &why,
                    "group 'other' owns 100 slots; give them to others first");
    assert_true(record_assign_slots(&r, "g", "", &why));
    assert_true(record_remove_group(&r, "g", &why));
    assert_int_equal(r.owner[60], 0); /* the remaining group's index has shifted */
    record_deinit(&r);
}

/* The group to which the members of `self` route a slot, after the record has gone through its text. */
static void assert_routed(const struct record *r, const char *self, unsigned slot, const char *expected) {
    struct record excerpt = {0};
    struct slot_map map;
    struct buf text = {0}, error = {0};
    slot_map_init(&map);
    record_print_for(r, record_group(r, slice_of(self)), &text);
    assert_true(record_parse(&excerpt, buf_slice(&text), &error));
    assert_true(record_slot_map(&excerpt, record_group(&excerpt, slice_of(self)), &map, &error));
    assert_string_equal(map.owner[slot] == SLOT_MAP_NONE ? "" : map.shards[map.owner[slot]].name, expected);
    slot_map_deinit(&map);
    record_deinit(&excerpt);
    buf_deinit(&text);
}

/* The groups g, b and c. All slots have just gone from g to b. */
static void make_handover(struct record *r) {
    struct buf why = {0};
    char id[RECORD_ID_LEN + 1];
    make(r);
    id_of(id, 8);
    assert_true(record_add_group(r, "b", id, "h", 8, &why));
    id_of(id, 9);
    assert_true(record_add_group(r, "c", id, "h", 9, &why));
    assert_true(record_assign_slots(r, "g", "0-16383", &why));
    assert_routed(r, "g", 7, "g");
    assert_true(record_assign_slots(r, "b", "0-16383", &why));
}

static void a_new_owner_waits_for_the_release(void **state) {
    struct record r = {0};
    struct buf why = {0};
    make_handover(&r);
    assert_routed(&r, "g", 7, "b");
    assert_routed(&r, "b", 7, "g");
    assert_rejected(record_confirm_release(&r, "g", 1, r.version - 1, &why), &why,
                    "group 'g' changed meanwhile");
    assert_rejected(record_confirm_release(&r, "g", 0, r.version, &why), &why, "group 'g' changed meanwhile");
    assert_true(record_assign_slots(&r, "c", "7", &why));
    assert_routed(&r, "c", 7, "g"); /* b never served it */
    assert_true(record_assign_slots(&r, "g", "8", &why));
    assert_routed(&r, "g", 8, "g");
    assert_true(record_confirm_release(&r, "g", 1, r.version, &why));
    assert_routed(&r, "c", 7, "c");
    assert_routed(&r, "b", 9, "b");
    record_deinit(&r);
}

static void removing_a_group_ends_its_release(void **state) {
    struct record r = {0};
    struct buf why = {0};
    make_handover(&r);
    assert_true(record_remove_group(&r, "g", &why));
    assert_routed(&r, "b", 7, "b");
    record_deinit(&r);
}

/* Applies one random operation, which need not be valid. */
static void random_operation(struct record *r, struct rng *rng, struct buf *why) {
    static const char *const names[] = {"g", "other", "a b", "none"};
    static const char *const slots[] = {"", "1", "0-16383", "5-4", "7,9-11"};
    const char *name = names[rng_below(rng, 4)];
    char id[RECORD_ID_LEN + 1], fresh[RECORD_ID_LEN + 1];
    id_of(id, (unsigned)rng_below(rng, 8));
    id_of(fresh, (unsigned)rng_below(rng, 8));
    uint16_t port = (uint16_t)rng_below(rng, 8);
    unsigned number = (unsigned)rng_below(rng, 4);
    switch (rng_below(rng, 16)) {
    case 0: record_add_sentinel(r, id, "h", port, why); break;
    case 1: record_remove_sentinel(r, id, why); break;
    case 2: record_replace_sentinel(r, id, fresh, "h", port, why); break;
    case 3: record_add_group(r, name, id, "h", port, why); break;
    case 4: record_remove_group(r, name, why); break;
    case 5: record_set(r, name, "quorum", number ? "2" : NULL, why); break;
    case 6: record_set(r, name, number ? "x" : "x y", number > 1 ? "a\nb" : "a b", why); break;
    case 7: record_assign_slots(r, name, slots[rng_below(rng, 5)], why); break;
    case 8: record_add_member(r, name, id, number ? "h" : "no host", port, why); break;
    case 9: record_move_member(r, name, id, "i", port, why); break;
    case 10: record_remove_member(r, name, id, why); break;
    case 11: record_set_acks(r, name, number, why); break;
    case 12: record_commit_pending(r, name, number, r->version, why); break;
    case 13: record_replace_member(r, name, id, fresh, why); break;
    case 14: record_confirm_release(r, name, number, r->version, why); break;
    default: record_set_run(r, name, number, fresh, why);
    }
}

static void random_operations_keep_the_record_valid(void **state) {
    struct rng rng = test_rng();
    struct record r = {0}, again = {0};
    make(&r);
    for (int round = test_rounds(20000); round; round--) {
        struct buf before = {0}, after = {0}, twice = {0}, why = {0};
        record_print(&r, &before);
        random_operation(&r, &rng, &why);
        record_print(&r, &after);
        if (why.len && !slice_eq(buf_slice(&before), buf_slice(&after)))
            fail_msg("rejected with '%s', but the record changed", buf_cstr(&why));
        if (!record_parse(&again, buf_slice(&after), &why))
            fail_msg("%s\n%s", buf_cstr(&why), buf_cstr(&after));
        record_print(&again, &twice);
        assert_string_equal(buf_cstr(&after), buf_cstr(&twice));
        buf_deinit(&before);
        buf_deinit(&after);
        buf_deinit(&twice);
        buf_deinit(&why);
    }
    record_deinit(&r);
    record_deinit(&again);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_stale_promotion_is_rejected),
        cmocka_unit_test(raising_acks_is_pending_at_first),
        cmocka_unit_test(slots_have_one_owner),
        cmocka_unit_test(a_new_owner_waits_for_the_release),
        cmocka_unit_test(removing_a_group_ends_its_release),
        cmocka_unit_test(random_operations_keep_the_record_valid),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
