/* The slab allocator: size classes, contents under random use, frees by other threads, the return of memory,
 * evacuation, and what ASan sees. */
#include "common/base/slab_int.h"
#include "tests/unit/support/test.h"
#include <pthread.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#define MIB ((size_t)1 << 20)

static struct mem_account account, *outer;

static int enter_pool(void **state) {
    account = (struct mem_account){.slabs = slab_pool_create()};
    outer = mem_account_enter(&account);
    return 0;
}

static int leave_pool(void **state) {
    assert_int_equal(account.used, 0);
    slab_pool_destroy(&account.slabs);
    mem_account_enter(outer);
    return 0;
}

static struct slab_usage usage(void) {
    struct slab_usage u;
    slab_pool_usage(account.slabs, &u);
    return u;
}

static void upkeep(void) {
    while (slab_pool_upkeep_step(account.slabs)) {
    }
    assert_false(slab_pool_needs_upkeep(account.slabs));
}

static void seconds_pass(unsigned seconds) {
    for (; seconds; seconds--) {
        slab_pool_age(account.slabs);
        upkeep();
    }
}

static bool is_resident(const void *ptr) {
    uintptr_t page = (uintptr_t)sysconf(_SC_PAGESIZE);
    unsigned char present = 0;
    return mincore((void *)((uintptr_t)ptr & ~(page - 1)), 1, &present) == 0 && (present & 1);
}

/* --- objects that can tell whether they are intact --- */

struct object {
    unsigned char *ptr;
    size_t size;
    unsigned char fill;
};

static void create(struct object *o, size_t size, size_t number) {
    *o = (struct object){slab_alloc(size), size, (unsigned char)(number * 31 + 7)};
    memset(o->ptr, o->fill, size);
}

static void expect_intact(const struct object *o, size_t size) {
    assert_true(size == 0 || (o->ptr[0] == o->fill && memcmp(o->ptr, o->ptr + 1, size - 1) == 0));
}

static void destroy(struct object *o) {
    if (o->ptr == NULL) return;
    expect_intact(o, o->size);
    slab_free(o->ptr, o->size);
    o->ptr = NULL;
}

static struct object *create_all(size_t count, size_t size) {
    struct object *all = calloc(count, sizeof(*all));
    for (size_t i = 0; i < count; i++)
        create(&all[i], size, i);
    return all;
}

static void destroy_all(struct object *all, size_t count) {
    for (size_t i = 0; i < count; i++)
        destroy(&all[i]);
    free(all);
}

static void keep_one_of(struct object *all, size_t count, unsigned share) {
    struct rng rng = test_rng();
    for (size_t i = 0; i < count; i++)
        if (rng_below(&rng, share)) destroy(&all[i]);
}

/* The bytes that objects lose because they are in their hosts' slabs. */
static size_t padding_of(const struct object *all, size_t count) {
    size_t bytes = 0;
    for (size_t i = 0; i < count; i++)
        bytes += account.slabs->classes[slab_of(all[i].ptr)->size_class].size - slab_good_size(all[i].size);
    return bytes;
}

static void plan(void) {
    slab_pool_plan_begin(account.slabs);
    while (slab_pool_plan_step(account.slabs)) {
    }
}

static void end_evacuation(void) {
    while (slab_pool_end_step(account.slabs)) {
    }
}

static void evacuate(struct object *all, size_t count) {
    plan();
    for (size_t i = 0; i < count; i++)
        if (all[i].ptr) all[i].ptr = slab_move(all[i].ptr, all[i].size);
    end_evacuation();
}

/* --- tests --- */

static void classes_are_close_and_aligned(void **state) {
    for (size_t size = 1; size <= SLAB_MAX + 100; size++) {
        size_t good = slab_good_size(size);
        assert_true(good >= size && slab_good_size(good) == good);
        if (size <= SLAB_MAX) assert_true(good - size < 8 || (good - size) * 64 < size);
        void *ptr = slab_alloc(size);
        assert_int_equal(account.used, good);
        assert_int_equal((uintptr_t)ptr % (size % 64 == 0 && !SLAB_REDZONE ? 64 : size % 16 ? 8 : 16), 0);
        slab_free(ptr, size);
    }
}

static void tight_objects_grow_and_shrink(void **state) {
    enum { COUNT = 5, FIRST = 8, LAST = 2 * SLAB_TIGHT_MAX };
    unsigned char *all[COUNT];
    for (int i = 0; i < COUNT; i++)
        all[i] = memset(slab_tight_alloc(FIRST), i, FIRST);
    for (size_t step = 0, before = FIRST; step / 2 < LAST - FIRST; step++) {
        size_t size = step < LAST - FIRST ? before + 1 : before - 1;
        for (int i = 0; i < COUNT; i++) {
            all[i] = slab_tight_resize(all[i], before, size);
            if (size > before) all[i][before] = (unsigned char)i;
            assert_true(all[i][0] == i && memcmp(all[i], all[i] + 1, size - 1) == 0);
        }
        assert_in_range(account.used / COUNT, size, size + (size <= SLAB_TIGHT_MAX ? 3 : 7));
        before = size;
    }
    for (int i = 0; i < COUNT; i++)
        slab_tight_free(all[i], FIRST);
}

static void slabs_waste_little(void **state) {
    static const size_t sizes[] = {56, 324, 1024, 2030, 4030};
    for (size_t i = 0; i < sizeof(sizes) / sizeof(*sizes); i++) {
        size_t count = 16 * MIB / sizes[i];
        struct object *all = create_all(count, sizes[i]);
        assert_int_equal(usage().allocated, (size_t)account.used + padding_of(all, count));
        assert_true(padding_of(all, count) <= (size_t)account.used / 400);
        assert_true(usage().active <= count * (slab_good_size(sizes[i]) + SLAB_REDZONE) * 103 / 100);
        assert_int_equal(usage().reclaimable, 0);
        destroy_all(all, count);
        seconds_pass(3);
    }
}

static void rare_sizes_share_slabs(void **state) {
    struct object *all = calloc(SLAB_CLASSES, sizeof(*all));
    size_t count = 0;
    for (size_t size = SLAB_FINE_MAX + 1; size <= SLAB_MAX; size = slab_good_size(size) + 1, count++)
        create(&all[count], size, count);
    assert_true(usage().active < 2 * (size_t)account.used);
    destroy_all(all, count);
}

static void a_frequent_size_leaves_its_host(void **state) {
    struct object *all = create_all(1000, 4100);
    assert_true(padding_of(all, 100) > 0);
    for (size_t i = 0; i < 1000; i++) {
        destroy(&all[i]);
        create(&all[i], 4100, i);
    }
    assert_int_equal(padding_of(all, 1000), 0);
    destroy_all(all, 1000);
}

static void gaps_open_and_close(void **state) {
    char *text = memcpy(slab_alloc(9), "beginning", 9);
    text = slab_open_gap(text, 9, 5, 30);
    memset(text + 5, '-', 30);
    assert_memory_equal(text, "begin------------------------------ning", 39);
    assert_int_equal(account.used, 40);
    text = slab_close_gap(text, 39, 0, 38);
    assert_memory_equal(text, "g", 1);
    slab_free(text, 1);
}

static void contents_survive_random_use(void **state) {
    enum { COUNT = 10000 };
    static const size_t limits[] = {24, 100, 100, 100, 600, 600, 600, 5000, 5000, 2 * SLAB_MAX};
    struct object *all = calloc(COUNT, sizeof(*all));
    struct rng rng = test_rng();
    int64_t expected = 0;
    for (size_t step = 1; step <= 300000; step++) {
        struct object *o = &all[rng_below(&rng, COUNT)];
        size_t size = rng_below(&rng, limits[rng_below(&rng, sizeof(limits) / sizeof(*limits))]);
        bool shrinking = step / 50000 % 2;
        if (o->ptr) expected -= (int64_t)slab_good_size(o->size);
        if (shrinking) {
            destroy(o);
        } else if (o->ptr) {
            o->ptr = slab_resize(o->ptr, o->size, size);
            expect_intact(o, size < o->size ? size : o->size);
            memset(o->ptr, o->fill, o->size = size);
        } else {
            create(o, size, step);
        }
        if (o->ptr) expected += (int64_t)slab_good_size(o->size);
        assert_int_equal(account.used, expected);
        if (step % 7000 == 0) evacuate(all, COUNT);
        if (step % 3000 == 0) seconds_pass(1);
    }
    destroy_all(all, COUNT);
}

static void idle_memory_returns_to_the_system(void **state) {
    size_t count = 80 * MIB / 8000; /* more than a region */
    struct object *all = create_all(count, 8000);
    const void *early = all[1000].ptr, *late = all[count - 1].ptr;
    assert_true(is_resident(early) && is_resident(late));
    for (size_t i = 1; i < count; i++)
        destroy(&all[i]);
    seconds_pass(1);
    assert_true(usage().idle > 75 * MIB); /* it has not been idle for a second yet */
    seconds_pass(2);
    assert_int_equal(usage().idle, 0);
    assert_true(usage().active <= SLAB_UNITS_MAX * SLAB_UNIT);
    assert_false(is_resident(early) || is_resident(late));
    assert_ptr_equal(account.slabs->regions.next, account.slabs->regions.prev);
    destroy_all(all, count);
}

static void memory_in_steady_use_stays(void **state) {
    for (unsigned second = 0; second < 4; second++) {
        destroy_all(create_all(20000, 200), 20000);
        seconds_pass(1);
        assert_true(usage().idle >= 19000 * 200);
    }
    slab_pool_purge(account.slabs);
    upkeep();
    assert_int_equal(usage().idle, 0);
}

static void a_growing_pool_uses_prepared_chunks(void **state) {
    struct slab_pool *pool = account.slabs;
    struct object *few = create_all(15300, 1024);
    assert_false(slab_pool_wants_chunks(pool));
    struct object *many = create_all(1100, 1024);
    assert_true(slab_pool_wants_chunks(pool));
    char *chunk = slab_pool_prepare_begin(pool);
    assert_int_equal((uintptr_t)chunk % MEM_HUGE_PAGE, 0);
    assert_null(slab_pool_prepare_begin(pool));
    struct object before, after;
    create(&before, 2000, 1);
    assert_false((size_t)((char *)before.ptr - chunk) < MEM_HUGE_PAGE);
    mem_make_huge(chunk);
    slab_pool_prepare_end(pool, chunk);
    create(&after, 3000, 2);
    assert_true((size_t)((char *)after.ptr - chunk) < MEM_HUGE_PAGE);
    seconds_pass(2);
    assert_int_equal(usage().idle, 0);
    destroy(&before);
    destroy(&after);
    destroy_all(few, 15300);
    destroy_all(many, 1100);
}

static void evacuation_packs_into_whole_chunks(void **state) {
    size_t count = 200000;
    struct object *all = create_all(count, 120);
    keep_one_of(all, count, 5);
    assert_true(usage().reclaimable > 3 * (size_t)account.used);
    evacuate(all, count);
    const struct slab_evacuation *done = slab_pool_evacuation(account.slabs);
    assert_true(done->planned > 1000 && done->emptied == done->planned);
    assert_int_equal(done->hits + done->misses, (size_t)account.used / 120);
    assert_true(usage().active <= (size_t)account.used / 120 * (120 + SLAB_REDZONE) * 102 / 100);
    size_t whole = 0;
    LIST_FOR(at, next, &account.slabs->runs[SLAB_RESIDENT][SLAB_WHOLE_CHUNK]) {
        whole++;
    }
    assert_true(whole * MEM_HUGE_PAGE + 2 * MEM_HUGE_PAGE >= usage().idle);
    destroy_all(all, count);
}

static void slabs_that_were_not_emptied_are_used_again(void **state) {
    size_t count = 50000;
    struct object *all = create_all(count, 120);
    size_t active = usage().active;
    keep_one_of(all, count, 5);
    plan();
    end_evacuation();
    assert_int_equal(slab_pool_evacuation(account.slabs)->emptied, 0);
    for (size_t i = 0; i < count; i++) {
        if (all[i].ptr) assert_false(slab_would_move(all[i].ptr, 120));
        if (all[i].ptr == NULL) create(&all[i], 120, i);
    }
    assert_true(usage().active <= active + SLAB_UNITS_MAX * SLAB_UNIT);
    destroy_all(all, count);
}

struct helper {
    pthread_t thread;
    struct mem_account account;
    struct object *all;
    size_t first, count;
    bool done;
};

static void free_share(void *arg) {
    struct helper *h = arg;
    for (size_t i = h->first; i < h->count; i += 3) {
        slab_free(h->all[i].ptr, h->all[i].size);
        h->all[i].ptr = NULL;
    }
}

/* One helper frees in a batch, the other one by one. */
static void *free_each_third(void *arg) {
    struct helper *h = arg;
    mem_account_enter(&h->account);
    if (h->first == 0)
        slab_batch_frees(free_share, h);
    else
        free_share(h);
    __atomic_store_n(&h->done, true, __ATOMIC_RELEASE);
    return NULL;
}

/* Two helpers free in the same slabs in which the pool's thread frees, allocates and evacuates. */
static void other_threads_free_meanwhile(void **state) {
    size_t count = 300000, next = 2;
    struct object *all = create_all(count, 40);
    struct helper helpers[2] = {{.all = all, .first = 0, .count = count},
                                {.all = all, .first = 1, .count = count}};
    for (unsigned i = 0; i < 2; i++)
        assert_int_equal(pthread_create(&helpers[i].thread, NULL, free_each_third, &helpers[i]), 0);
    while (!__atomic_load_n(&helpers[0].done, __ATOMIC_ACQUIRE) ||
           !__atomic_load_n(&helpers[1].done, __ATOMIC_ACQUIRE)) {
        plan();
        for (unsigned i = 0; i < 200; i++, next = (next + 3) % count) {
            all[next].ptr = slab_move(all[next].ptr, 40);
            destroy(&all[next]);
            create(&all[next], 40, next);
            slab_pool_upkeep_step(account.slabs);
        }
        end_evacuation();
    }
    for (unsigned i = 0; i < 2; i++) {
        pthread_join(helpers[i].thread, NULL);
        mem_account_merge(&account, &helpers[i].account);
    }
    seconds_pass(1);
    assert_int_equal(account.used, count / 3 * 40);
    assert_int_equal(usage().allocated, account.used);
    destroy_all(all, count);
    seconds_pass(1);
    assert_int_equal(usage().active, 0);
}

static void pools_are_separate(void **state) {
    struct mem_account second = {.slabs = slab_pool_create()}, without = {0};
    struct object *all = create_all(20000, 120), shared;
    keep_one_of(all, 20000, 5);
    plan();
    mem_account_enter(&without);
    create(&shared, 120, 1);
    mem_account_enter(&second);
    for (size_t i = 0; i < 20000; i++)
        if (all[i].ptr) assert_ptr_equal(slab_move(all[i].ptr, 120), all[i].ptr);
    destroy(&shared);
    destroy_all(all, 20000);
    assert_false(slab_pool_needs_upkeep(second.slabs));
    slab_pool_destroy(&second.slabs);
    mem_account_enter(&account);
    mem_account_merge(&account, &second);
    mem_account_merge(&account, &without);
    assert_true(slab_pool_needs_upkeep(account.slabs));
    upkeep();
    end_evacuation();
    assert_int_equal(usage().allocated, 0);
}

#ifdef TORC_SANITIZED
static void asan_sees_into_slabs(void **state) {
    char *object = slab_alloc(21), *full = slab_alloc(24);
    assert_null(__asan_region_is_poisoned(object, 21));
    assert_true(__asan_address_is_poisoned(object + 21));
    assert_true(__asan_address_is_poisoned(full - 1) && __asan_address_is_poisoned(full + 24));
    slab_free(object, 21);
    char *next = slab_alloc(21);
    assert_true(__asan_address_is_poisoned(object));
    slab_free(next, 21);
    slab_free(full, 24);

    struct object *all = create_all(20000, 120);
    keep_one_of(all, 20000, 5);
    plan();
    for (size_t i = 0; i < 20000; i++) {
        unsigned char *before = all[i].ptr;
        if (before == NULL || !slab_would_move(before, 120)) continue;
        all[i].ptr = slab_move(before, 120);
        assert_true(__asan_address_is_poisoned(before) && __asan_address_is_poisoned(before + 119));
    }
    end_evacuation();
    assert_true(slab_pool_evacuation(account.slabs)->hits > 0);
    destroy_all(all, 20000);
}
#endif

#define IN_POOL(test) cmocka_unit_test_setup_teardown(test, enter_pool, leave_pool)

int main(void) {
    const struct CMUnitTest tests[] = {
        IN_POOL(classes_are_close_and_aligned),
        IN_POOL(tight_objects_grow_and_shrink),
        IN_POOL(slabs_waste_little),
        IN_POOL(rare_sizes_share_slabs),
        IN_POOL(a_frequent_size_leaves_its_host),
        IN_POOL(gaps_open_and_close),
        IN_POOL(contents_survive_random_use),
        IN_POOL(idle_memory_returns_to_the_system),
        IN_POOL(memory_in_steady_use_stays),
        IN_POOL(a_growing_pool_uses_prepared_chunks),
        IN_POOL(evacuation_packs_into_whole_chunks),
        IN_POOL(slabs_that_were_not_emptied_are_used_again),
        IN_POOL(other_threads_free_meanwhile),
        IN_POOL(pools_are_separate),
#ifdef TORC_SANITIZED
        IN_POOL(asan_sees_into_slabs),
#endif
    };
    return cmocka_run_group_tests_name("base/slab", tests, NULL, NULL);
}
