/* Shared hashes against listpacks that get the same changes, and what sharing costs and saves. */
#include "common/base/fields.h"
#include "common/base/mem.h"
#include "server/types/hash/hash_deadlines.h"
#include "server/types/hash/hash_shared.h"
#include "tests/unit/support/test.h"
#include <stdio.h>

#define HASHES     2000
#define FIELDS     10
#define NAME_BYTES 32
#define VALUE_MAX  2000

static struct mem_account account, *outer;
static struct hash_secret secret;
static struct hash_rules plain, sharing;
static struct rng rng;

static int set_up(void **state) {
    rng = test_rng();
    hash_secret_draw(&secret, &rng);
    outer = mem_account_enter(&account);
    plain = sharing =
        (struct hash_rules){.secret = &secret, .listpack_entries_max = 6, .listpack_value_max = VALUE_MAX};
    sharing.templates = hash_templates_create();
    return 0;
}

static int tear_down(void **state) {
    hash_templates_destroy(&sharing.templates);
    mem_account_enter(outer);
    return account.used != 0;
}

static struct slice numbered(char *room, const char *prefix, uint64_t number) {
    return (struct slice){room,
                          (size_t)snprintf(room, NAME_BYTES, "%s%llu", prefix, (unsigned long long)number)};
}

static void expect_in(void *other, struct slice field, struct slice value) {
    char digits[LISTPACK_INT_CHARS];
    struct slice found;
    assert_true(hash_get(other, field, digits, &found) && slice_eq(found, value));
}

static void expect_equal(struct entry *e, struct entry *twin) {
    assert_string_equal(value_encoding_name(e), value_encoding_name(twin));
    assert_int_equal(hash_count(e), hash_count(twin));
    hash_each(e, expect_in, twin);
    hash_each(twin, expect_in, e);
    hash_random(e, &rng, 3, expect_in, NULL, twin);
    if (!hash_is_shared(e)) return;
    assert_true(entry_size(e) <= entry_size(twin));
    struct entry *copy = hash_unshare(value_copy(e, SLICE("copy"), ENTRY_NO_DEADLINE));
    assert_memory_equal(entry_payload(copy), entry_payload(twin), entry_payload_size(twin));
    copy = hash_share(sharing.templates, copy);
    hash_each(twin, expect_in, copy);
    value_free(copy);
}

/* `e` is the only shared hash. */
static void expect_only_names_of(const struct entry *e) {
    struct buf text = {0};
    template_encode(hash_templates_next(sharing.templates, NULL, false), false, &text);
    struct fields in = {.rest = buf_slice(&text)};
    size_t count = 0;
    for (fields_number(&in, 1); in.rest.len; count++)
        assert_true(hash_deadline(e, fields_bytes(&in), &(int64_t){0}));
    assert_int_equal(count, hash_count(e));
    buf_deinit(&text);
}

/* Names repeat, a few are integers, and a few values pass the limits of the shared and the small form. */
static size_t draw_pairs(struct slice pairs[6]) {
    static char room[6][NAME_BYTES], text[VALUE_MAX + 100];
    size_t count = 1 + rng_below(&rng, 3);
    rng_fill(&rng, text, 16);
    for (size_t i = 0; i < 2 * count; i += 2) {
        pairs[i] = numbered(room[i], rng_below(&rng, 100) ? "name" : "", rng_below(&rng, 7));
        pairs[i + 1] = rng_below(&rng, 3)
                           ? (struct slice){text, rng_below(&rng, rng_below(&rng, 3) ? 9 : sizeof(text))}
                           : numbered(room[i + 1], "", rng_next(&rng) >> rng_below(&rng, 64));
    }
    return count;
}

static struct entry *change(struct entry *e, uint64_t kind, const struct slice *pairs, size_t count,
                            const struct hash_rules *rules, size_t *changed) {
    int64_t deadline_ms;
    if (kind == 0 && hash_deadline(e, pairs[0], &deadline_ms))
        return hash_set_deadline(e, pairs[0], 1000, rules);
    if (kind < 5) return hash_update(e, pairs, rules);
    return kind < 12 ? hash_delete(e, pairs, 2 * count, changed) : hash_set(e, pairs, count, rules, changed);
}

static void test_a_shared_hash_equals_a_listpack(void **state) {
    unsigned shared = 0;
    for (unsigned i = 0; i < HASHES; i++) {
        char room[NAME_BYTES];
        struct slice pairs[6], key = numbered(room, "key", i);
        size_t count = draw_pairs(pairs), changed = 0, twin_changed = 0;
        struct entry *e = hash_create(key, pairs, count, &sharing),
                     *twin = hash_create(key, pairs, count, &plain);
        for (unsigned step = 0; step < 12 && hash_count(twin); step++) {
            uint64_t kind = rng_below(&rng, 20);
            count = draw_pairs(pairs);
            e = change(e, kind, pairs, count, &sharing, &changed);
            twin = change(twin, kind, pairs, count, &plain, &twin_changed);
            assert_int_equal(changed, twin_changed);
            expect_equal(e, twin);
            if (hash_is_shared(e) && hash_count(e)) expect_only_names_of(e);
            shared += hash_is_shared(e);
        }
        value_free(e);
        value_free(twin);
    }
    assert_true(shared > HASHES);
}

struct filling {
    unsigned alike;       /* so many hashes in a row have the same names */
    unsigned at_once;     /* fields in one command */
    bool rotates;         /* the order of the fields */
    unsigned percent_max; /* of the memory that listpacks take */
};

static int64_t bytes_of(const struct filling *f, struct hash_rules rules) {
    static struct entry *hashes[HASHES];
    int64_t before = (int64_t)account.used;
    rules.listpack_entries_max = FIELDS;
    for (unsigned i = 0; i < HASHES; i++) {
        char room[FIELDS + 1][NAME_BYTES];
        struct slice pairs[2 * FIELDS];
        for (size_t k = 0; k < FIELDS; k++) {
            pairs[2 * k] = numbered(room[k], "property",
                                    (uint64_t)(i / f->alike) * FIELDS + (f->rotates ? k + i : k) % FIELDS);
            pairs[2 * k + 1] = SLICE("value");
        }
        hashes[i] = hash_create(numbered(room[FIELDS], "key", i), pairs, f->at_once, &rules);
        for (size_t k = f->at_once; k < FIELDS; k++)
            hashes[i] = hash_update(hashes[i], pairs + 2 * k, &rules);
    }
    int64_t bytes = (int64_t)account.used - before;
    for (unsigned i = 0; i < HASHES; i++)
        value_free(hashes[i]);
    return bytes;
}

static void test_common_names_save_memory_and_rare_ones_cost_none(void **state) {
    static const struct filling fillings[] = {{1, FIELDS, false, 100},
                                              {HASHES, FIELDS, false, 50},
                                              {HASHES, 1, false, 52},
                                              {HASHES, FIELDS, true, 55}};
    for (const struct filling *f = fillings; f < fillings + sizeof(fillings) / sizeof(*f); f++)
        assert_true(100 * bytes_of(f, sharing) <= f->percent_max * bytes_of(f, plain));
}

static void test_unused_templates_are_freed(void **state) {
    int64_t empty = (int64_t)account.used;
    bytes_of(&(struct filling){.alike = TEMPLATE_SIGHTINGS_MIN, .at_once = FIELDS}, sharing);
    assert_true((int64_t)account.used - empty > 48 << 10);
    for (int second = 0; second < 8; second++)
        hash_templates_sweep(sharing.templates);
    assert_true((int64_t)account.used - empty < 48 << 10);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_a_shared_hash_equals_a_listpack, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_common_names_save_memory_and_rare_ones_cost_none, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(test_unused_templates_are_freed, set_up, tear_down),
    };
    return cmocka_run_group_tests_name("types/hash_shared", tests, NULL, NULL);
}
