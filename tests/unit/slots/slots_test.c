/* Slots of keys: the values that cluster clients compute. */
#include "common/slots/slots.h"
#include "tests/unit/support/test.h"
#include <string.h>

static void known_slots(void **state) {
    assert_int_equal(slots_of_key(SLICE("foo")), 12182);
    assert_int_equal(slots_of_key(SLICE("bar")), 5061);
    assert_int_equal(slots_of_key(SLICE("hello")), 866);
    assert_int_equal(slots_of_key(SLICE("123456789")), 0x31c3 % SLOTS_COUNT);
    assert_int_equal(slots_of_key((struct slice){NULL, 0}), 0);
}

static void tags(void **state) {
    static const struct {
        const char *key, *tag;
    } cases[] = {
        {"{user1000}.following", "user1000"},
        {"foo{}{bar}", "foo{}{bar}"},
        {"foo{{bar}}zap", "{bar"},
        {"foo{bar}{zap}", "bar"},
        {"foo{bar", "foo{bar"},
        {"foo}bar{", "foo}bar{"},
        {"}{a}", "a"},
        {"{}", "{}"},
        {"{a}", "a"},
        {"", ""},
        {"{", "{"},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct slice tag = slots_tag(slice_of(cases[i].key));
        assert_true(slice_eq(tag, slice_of(cases[i].tag)));
    }
    assert_int_equal(slots_of_key(SLICE("{user1000}.following")),
                     slots_of_key(SLICE("{user1000}.followers")));
}

/* Short keys are searched for a brace a word at a time, and the CRC takes its odd bytes first. */
static void a_tag_is_found_at_any_place_and_length(void **state) {
    for (size_t len = 3; len <= 48; len++)
        for (size_t at = 0; at + 3 <= len; at++) {
            char key[48];
            memset(key, 'z', len);
            memcpy(key + at, "{a}", 3);
            assert_int_equal(slots_of_key((struct slice){key, len}), slots_of_key(SLICE("a")));
        }
}

static void keys_of_any_length_have_the_slot_of_the_bitwise_crc(void **state) {
    char key[48];
    unsigned crc = 0;
    for (size_t len = 1; len <= sizeof(key); len++) {
        key[len - 1] = (char)(len * 74);
        crc ^= (unsigned)(unsigned char)key[len - 1] << 8;
        for (int bit = 0; bit < 8; bit++)
            crc = (crc << 1 ^ (crc & 0x8000 ? 0x1021 : 0)) & 0xffff;
        assert_int_equal(slots_of_key((struct slice){key, len}), crc % SLOTS_COUNT);
    }
}

static void all_slots_are_reached(void **state) {
    struct rng rng = test_rng();
    static bool reached[SLOTS_COUNT];
    int count = 0;
    for (int i = 0; i < 400000; i++) {
        char key[12];
        test_letters(&rng, key, sizeof(key), 26);
        uint16_t slot = slots_of_key((struct slice){key, sizeof(key)});
        assert_in_range(slot, 0, SLOTS_COUNT - 1);
        count += !reached[slot];
        reached[slot] = true;
    }
    assert_int_equal(count, SLOTS_COUNT);
}

static void every_slot_has_a_tag(void **state) {
    char tag[SLOTS_TAG_CHARS + 1];
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++)
        assert_int_equal(slots_of_key(slice_of(slots_tag_for(slot, tag))), slot);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(known_slots),
        cmocka_unit_test(tags),
        cmocka_unit_test(a_tag_is_found_at_any_place_and_length),
        cmocka_unit_test(keys_of_any_length_have_the_slot_of_the_bitwise_crc),
        cmocka_unit_test(all_slots_are_reached),
        cmocka_unit_test(every_slot_has_a_tag),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
