/* Zones in the record's text, and the verdicts on the loss of a zone against a search of all cases. */
#include "common/sites/zones.h"
#include "tests/unit/support/test.h"
#include <stdio.h>

#define A "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
#define B "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"
#define S "0000000000000000000000000000000000000001"

#define MEMBERS 5

/* An older sentinel moves the lines that it does not know to the end, and keeps those of former members. */
static void lines_of_an_older_sentinel_are_read(void **state) {
    struct record r = {0}, again = {0};
    struct buf text = {0};
    assert_true(record_parse(&r,
                             SLICE("version 9\nconfiguration 1\nsentinel " S " h:1\n"
                                   "group g epoch 1 primary " A " acks 1 changed 7\n"
                                   "member g " A " h:2\nsetting g acks-zone other 7\n"
                                   "sentinel-zone " S " x\nsentinel-zone " B " y\n"
                                   "zone g " A " z\nzone g " B " y\nzone gone " B " y\n"),
                             &text));
    record_print(&r, &text);
    assert_null(strstr(buf_cstr(&text), B));
    assert_true(record_parse(&again, buf_slice(&text), NULL));
    assert_string_equal(again.sentinels[0].zone, "x");
    assert_string_equal(again.groups->members[0].zone, "z");
    assert_true(zones_are_proven(again.groups));
    again.groups->changed++;
    assert_false(zones_are_proven(again.groups));
    record_deinit(&r);
    record_deinit(&again);
    buf_deinit(&text);
}

/* The members whose acknowledgements `primary` would count. */
static unsigned counted_by(struct record_group g, unsigned primary) {
    unsigned set = 0;
    memcpy(g.primary, g.members[primary].id, sizeof(g.primary));
    for (unsigned i = 0; i < g.member_count; i++)
        set |= (unsigned)record_ack_counts(&g, &g.members[i]) << i;
    return set;
}

/* Member 0 is the primary. Tries every set of replicas that may have acknowledged a write. */
static bool survives_by_search(const struct record_group *g, unsigned remaining) {
    unsigned counted = counted_by(*g, 0);
    for (unsigned set = 0; !(remaining & 1) && set < 1u << g->member_count; set++)
        if (!(set & ~counted) && (unsigned)__builtin_popcount(set) == g->acks && !(set & remaining))
            return false;
    for (unsigned next = 0; next < (remaining & 1 ? 1 : g->member_count); next++)
        if (remaining >> next & 1 && (unsigned)__builtin_popcount(counted_by(*g, next) & remaining) < g->acks)
            return false;
    return remaining != 0;
}

static void verdicts_agree_with_a_search(void **state) {
    struct record_member members[MEMBERS] = {0};
    char host[] = "h";
    struct record_group g = {.primary = "0", .members = members};
    for (unsigned layout = 0; layout < 3 * 3 * 3 * 3 * 3; layout++)
        for (g.member_count = 2; g.member_count <= MEMBERS; g.member_count++) {
            unsigned remaining = 0;
            for (unsigned i = 0, rest = layout; i < g.member_count; i++, rest /= 3) {
                members[i] =
                    (struct record_member){.id = {(char)('0' + i)}, .host = host, .zone = {"abc"[rest % 3]}};
                remaining |= (unsigned)(rest % 3 != 0) << i;
            }
            for (unsigned rule = 2; rule < 2 * g.member_count; rule++) {
                g.acks = rule / 2;
                g.other_zone = rule % 2;
                enum survival verdict =
                    domain_group_survival(&g, (struct failure_domain){DOMAIN_ZONE, "a"}, 0);
                assert_int_equal(verdict == SURVIVES, survives_by_search(&g, remaining));
            }
        }
}

static void without_acks_priority_0_is_no_candidate(void **state) {
    char one[] = "one", two[] = "two";
    struct record_member members[] = {{.id = A, .host = one}, {.id = B, .host = two}};
    struct record_group g = {.primary = A, .members = members, .member_count = 2};
    struct failure_domain lost = {DOMAIN_MACHINE, "ONE"};
    assert_int_equal(domain_group_survival(&g, lost, 0), SURVIVES);
    assert_int_equal(domain_group_survival(&g, lost, 1 << 1), SURVIVAL_NO_MEMBER);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(lines_of_an_older_sentinel_are_read),
        cmocka_unit_test(verdicts_agree_with_a_search),
        cmocka_unit_test(without_acks_priority_0_is_no_candidate),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
