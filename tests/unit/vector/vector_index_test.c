/* Vector indexes against a scan of the same vectors: exact results, recall, and saved graphs. */
#include "common/base/hash.h"
#include "common/base/mem.h"
#include "server/vector/saved_graph.h"
#include "server/vector/vector_index_int.h"
#include "server/vector/vector_search.h"
#include "tests/unit/support/test.h"
#include <math.h>

#define LABELS     2000
#define DIMENSIONS 64
#define PER_LABEL  3
#define BYTES_MAX  (DIMENSIONS * sizeof(double))
#define LATENT     8 /* the dimensions that the data really has */
#define NEIGHBOURS 10

static struct rng rng;
static struct vector_index_conf conf;
static struct vector_index *tested;
static struct {
    size_t count;
    char vectors[PER_LABEL * BYTES_MAX];
} documents[LABELS];
static double offset, spread; /* of the components */
static bool prefers_nibbles;
static int64_t used_at_start;

static const void *read_vector(void *owner, uint32_t label, uint32_t position, void *buffer) {
    assert_true(position < documents[label].count);
    return documents[label].vectors + position * vector_bytes(&conf.space);
}

static void begin(enum vector_type type, enum vector_metric metric, bool is_hnsw) {
    memset(documents, 0, sizeof(documents));
    offset = type == VECTOR_UINT8 ? 128 : 0;
    spread = 100;
    used_at_start = mem_account_current()->used;
    conf = (struct vector_index_conf){
        {type, metric, DIMENSIONS}, is_hnsw, 8, 32, read_vector, NULL, prefers_nibbles};
    tested = vector_index_create(&conf);
}

static void end(void) {
    while (!vector_index_destroy(&tested, &(struct budget){0})) {
    }
    assert_int_equal(mem_account_current()->used, used_at_start);
}

static void draw(char *vector) {
    double latent[LATENT];
    for (int i = 0; i < LATENT; i++)
        latent[i] = 2 * rng_unit(&rng) - 1;
    for (size_t i = 0; i < DIMENSIONS; i++) {
        double value = offset + spread * (latent[i % LATENT] + latent[i / LATENT] / 5);
        assert_true(
            vector_put(conf.space.type, vector, i, conf.space.type >= VECTOR_INT8 ? rint(value) : value));
    }
}

static void store(uint32_t label) {
    vector_index_set(tested, label, documents[label].vectors, documents[label].count);
}

static void set_random(uint32_t label, size_t count) {
    documents[label].count = count;
    for (size_t i = 0; i < count; i++)
        draw(documents[label].vectors + i * vector_bytes(&conf.space));
    store(label);
}

static void fill(uint32_t labels) {
    for (uint32_t label = 0; label < labels; label++)
        set_random(label, 1);
}

static void remove_label(uint32_t label) {
    documents[label].count = 0;
    vector_index_remove(tested, label);
}

/* NaN: the label cannot be a hit. */
static double true_distance(const struct vector_query *query, uint32_t label) {
    double nearest = NAN;
    if (query->accepts && !query->accepts(query->arg, label)) return nearest;
    for (uint32_t i = 0; i < documents[label].count; i++)
        nearest =
            fmin(nearest, vector_distance(&conf.space, query->vector, read_vector(NULL, label, i, NULL)));
    return nearest;
}

static bool is_multiple(void *divisor, uint32_t label) {
    return label % *(const uint32_t *)divisor == 0;
}

/* The share of the nearest labels that a search finds. A range reaches as far as they do. */
static double recall_of(struct vector_query query, bool offers) {
    struct candidates best = {0};
    double distances[LABELS];
    for (uint32_t label = 0; label < LABELS; label++) {
        distances[label] = true_distance(&query, label);
        if (!isnan(distances[label]) && beam_admits(&best, query.k, distances[label]))
            beam_push(&best, query.k, (struct candidate){.distance = distances[label]});
    }
    query.radius = best.count ? best.items[0].distance : 0;
    struct vector_search *search = vector_search_create(tested, &query);
    size_t wanted = 0, hits = 0, right = 0;
    for (uint32_t label = 0; label < LABELS; label++) {
        wanted += distances[label] <= query.radius;
        if (offers && !isnan(distances[label])) vector_search_offer(search, label);
    }
    for (struct vector_hit hit; vector_search_next(search, NULL, &hit) == VECTOR_SEARCH_HIT; hits++) {
        assert_true(hit.distance == distances[hit.label]);
        distances[hit.label] = NAN; /* so that a second hit fails */
        right += hit.distance <= query.radius;
    }
    assert_true(query.is_range || !conf.is_hnsw ? hits == right : hits >= best.count);
    if (conf.is_hnsw) wanted = best.count; /* it need not find all ties */
    vector_search_destroy(&search);
    candidates_deinit(&best);
    return fmin(1, (double)right / (double)wanted);
}

static void assert_recall(const char *subject, struct vector_query query) {
    enum { QUERIES = 40 };
    char vector[BYTES_MAX];
    query.vector = vector;
    query.k = NEIGHBOURS;
    query.ef = 20;
    double recall = 0;
    for (int i = 0; i < QUERIES; i++) {
        draw(vector);
        recall += recall_of(query, false) / QUERIES;
    }
    print_message("recall %s: %.3f\n", subject, recall);
    assert_true(recall >= 0.92);
}

/* All links are valid, all nodes can be reached, and recall is high. */
static void assert_good_graph(const char *subject) {
    const struct graph *graph = &tested->store.graph;
    static uint32_t queue[LABELS * PER_LABEL];
    struct number_set seen = {0};
    size_t count = 1;
    queue[0] = graph->entry;
    number_set_add(&seen, graph->entry);
    for (size_t at = 0; at < count; at++) {
        assert_true(graph_node_is_valid(graph, queue[at]));
        const struct graph_links *links = graph_links(graph, queue[at], 0);
        for (uint32_t i = 0; i < links->count; i++)
            if (number_set_add(&seen, links->ids[i])) queue[count++] = links->ids[i];
    }
    number_set_deinit(&seen);
    assert_int_equal(count, graph->count);
    assert_recall(subject, (struct vector_query){0});
}

static void distances_are_as_defined(void **state) {
    for (enum vector_type type = VECTOR_FLOAT32; type <= VECTOR_UINT8; type++) {
        char a[BYTES_MAX] = {0}, b[BYTES_MAX] = {0}, zero[BYTES_MAX] = {0};
        assert_true(vector_put(type, a, 0, 3) && vector_put(type, a, 40, 4) && vector_put(type, b, 40, 2));
        assert_true(vector_distance(&(struct vector_space){type, VECTOR_L2, 41}, a, b) == 13);
        assert_true(vector_distance(&(struct vector_space){type, VECTOR_IP, 41}, a, b) == -7);
        struct vector_space cosine = {type, VECTOR_COSINE, 41};
        assert_true(fabs(vector_distance(&cosine, a, b) - 0.2) < 1e-7);
        assert_true(vector_distance(&cosine, a, a) == 0 && vector_distance(&cosine, a, zero) == 1);
        assert_int_equal(vector_put(type, a, 0, 256), type < VECTOR_INT8);
    }
}

static void short_floats_convert_both_ways(void **state) {
    for (enum vector_type type = VECTOR_BFLOAT16; type <= VECTOR_FLOAT16; type++)
        for (uint16_t bits = UINT16_MAX, back; bits > 0; bits--) {
            float value;
            vector_to_floats(&(struct vector_space){type, VECTOR_L2, 1}, &bits, &value);
            vector_put(type, &back, 0, value * (bits % 3 ? 1.0001 : 0.9999));
            assert_true(isnan(value) || back == bits);
        }
}

static void flat_is_exact_in_every_space(void **state) {
    for (unsigned space = 0; space < 3 * (VECTOR_UINT8 + 1); space++) {
        begin((enum vector_type)(space / 3), (enum vector_metric)(space % 3), false);
        for (uint32_t label = 0; label < 300; label++)
            set_random(label, rng_below(&rng, PER_LABEL + 1));
        for (uint32_t label = 300; label < 310; label++) { /* zero, NaN, and wild sizes */
            documents[label].count = 1;
            if (label > 300) rng_fill(&rng, documents[label].vectors, BYTES_MAX);
            store(label);
        }
        for (uint32_t round = 0; round < 12; round++) {
            uint32_t divisor = 1 + round % 5;
            struct vector_query query = {.vector = documents[292 + round].vectors,
                                         .k = 1 + round * round,
                                         .is_range = round % 2,
                                         .accepts = is_multiple,
                                         .arg = &divisor};
            assert_true(recall_of(query, round % 3 == 0) == 1);
        }
        end();
    }
}

static void graph_finds_neighbours_with_filters_and_ranges(void **state) {
    for (enum vector_metric metric = VECTOR_L2; metric <= VECTOR_COSINE; metric++) {
        begin(VECTOR_FLOAT32, metric, true);
        for (uint32_t label = 0; label < LABELS / 2; label++)
            set_random(label, 1 + label % 2);
        assert_good_graph("of a new graph");
        assert_recall("of ranges", (struct vector_query){.is_range = true});
        assert_recall("among a half", (struct vector_query){.accepts = is_multiple, .arg = &(uint32_t){2}});
        assert_recall("among five", (struct vector_query){.accepts = is_multiple, .arg = &(uint32_t){200}});
        end();
    }
}

static void deletion_keeps_recall(void **state) {
    begin(VECTOR_FLOAT16, VECTOR_L2, true);
    fill(LABELS);
    for (int round = test_rounds(1); round > 0; round--)
        fill(LABELS);
    size_t full = vector_index_memory(tested);
    for (uint32_t label = 0; label < LABELS; label += 2)
        remove_label(label);
    assert_good_graph("after deletions");
    assert_true(vector_index_memory(tested) < full * 6 / 10);
    for (uint32_t label = 0; label < LABELS; label++)
        remove_label(label);
    assert_int_equal(vector_index_count(tested), 0);
    fill(20);
    assert_good_graph("after it was empty");
    end();
}

static void equal_vectors_hide_no_others(void **state) {
    begin(VECTOR_FLOAT32, VECTOR_COSINE, true);
    for (uint32_t label = 0; label < LABELS; label++) {
        if (label < 8 || label % 3 == 0) {
            set_random(label, 1);
        } else {
            documents[label] = documents[label % 8];
            store(label);
        }
    }
    assert_good_graph("with duplicates");
    for (uint32_t label = 0; label < LABELS / 4; label++)
        remove_label(label);
    assert_good_graph("without the first duplicates");
    end();
}

static void zero_vectors_hide_no_others(void **state) {
    enum { ZEROS = 20, COUNT = 200 };
    begin(VECTOR_FLOAT32, VECTOR_L2, true);
    for (uint32_t label = 0; label < COUNT; label++) {
        documents[label].count = 1;
        for (size_t i = 0; label >= ZEROS && i < DIMENSIONS; i++)
            vector_put(VECTOR_FLOAT32, documents[label].vectors, i, rng_below(&rng, 2) ? 1 : -1);
        store(label);
    }
    uint32_t links = 0;
    for (uint32_t id = 0; id < COUNT; id++)
        links += graph_links(&tested->store.graph, id, 0)->count;
    assert_true(links > COUNT * conf.m);
    end();
}

static void a_lone_zero_vector_is_found(void **state) {
    begin(VECTOR_FLOAT32, VECTOR_L2, true);
    for (uint32_t label = 0; label < LABELS; label++) {
        documents[label].count = 1;
        for (size_t i = 0; label < LABELS - 1 && i < DIMENSIONS; i++)
            vector_put(VECTOR_FLOAT32, documents[label].vectors, i, rng_below(&rng, 2) ? 1 : -1);
        store(label);
    }
    for (uint32_t label = 0; label < 20; label++) {
        struct vector_search *search = vector_search_create(
            tested, &(struct vector_query){
                        .vector = documents[label].vectors, .is_range = true, .radius = DIMENSIONS});
        for (struct vector_hit hit = {0}; hit.label != LABELS - 1;)
            assert_int_equal(vector_search_next(search, NULL, &hit), VECTOR_SEARCH_HIT);
        vector_search_destroy(&search);
    }
    end();
}

static void moved_vectors_keep_their_nodes(void **state) {
    begin(VECTOR_FLOAT32, VECTOR_L2, true);
    set_random(0, 2);
    uint32_t second = stored_at(&tested->store, vector_index_first_node(tested, 0))->next;
    memcpy(documents[0].vectors, read_vector(NULL, 0, 1, NULL), vector_bytes(&conf.space));
    documents[0].count = 1;
    store(0);
    assert_int_equal(vector_index_first_node(tested, 0), second);
    end();
}

static void vectors_that_quantize_alike_are_told_apart(void **state) {
    begin(VECTOR_FLOAT32, VECTOR_L2, true);
    offset = 1e5;
    fill(LABELS / 2);
    assert_good_graph("far from the origin");
    end();
}

static void search_goes_on_through_changes(void **state) {
    begin(VECTOR_FLOAT32, VECTOR_L2, true);
    fill(LABELS / 2);
    for (uint32_t stable = 0; stable < 20; stable++) {
        struct vector_query query = {
            .vector = documents[stable].vectors, .k = NEIGHBOURS, .exact = stable % 2};
        struct vector_search *search = vector_search_create(tested, &query);
        bool seen[LABELS] = {0};
        size_t hits = 0;
        struct vector_hit hit;
        enum vector_search_status status;
        while ((status = vector_search_next(search, &(struct budget){.steps = 4}, &hit)) !=
               VECTOR_SEARCH_END) {
            if (status == VECTOR_SEARCH_HIT) {
                assert_true(!seen[hit.label] && hit.distance == true_distance(&query, hit.label));
                seen[hit.label] = true;
                hits++;
            }
            vector_index_remove(tested, stable); /* it comes back in another node */
            set_random(20 + (uint32_t)rng_below(&rng, LABELS / 2), rng_below(&rng, 2));
            store(stable);
        }
        assert_true(hits >= NEIGHBOURS && seen[stable]);
        vector_search_destroy(&search);
    }
    struct vector_search *search =
        vector_search_create(tested, &(struct vector_query){.vector = documents[0].vectors, .k = 1});
    vector_index_destroy(&tested, NULL);
    assert_int_equal(vector_search_next(search, NULL, &(struct vector_hit){0}), VECTOR_SEARCH_END);
    vector_search_destroy(&search);
    end();
}

/* Builds the index again from its saved graph, with so many changes after each saved part. */
static void restart(int changes) {
    struct hash_secret secret;
    hash_secret_draw(&secret, &rng);
    struct saved_graph *saved = saved_graph_create(&secret);
    struct buf part = {0};
    for (uint32_t cursor = 0; vector_index_save(tested, &cursor, &part); buf_deinit(&part)) {
        assert_true(saved_graph_add_part(saved, buf_slice(&part)));
        for (int i = 0; i < changes; i++)
            set_random((uint32_t)rng_below(&rng, LABELS), rng_below(&rng, 2));
    }
    vector_index_destroy(&tested, NULL);
    tested = vector_index_create(&conf);
    vector_index_defer(tested);
    for (uint32_t label = LABELS; label-- > 0;)
        store(label);
    assert_true(vector_index_restore(tested, saved));
    while (vector_index_has_work(tested)) {
        vector_index_step(tested, &(struct budget){.steps = 500});
        if (changes) set_random((uint32_t)rng_below(&rng, LABELS), rng_below(&rng, 2));
        if (vector_index_unlinked_count(tested))
            assert_true(recall_of((struct vector_query){.vector = documents[0].vectors, .k = 3}, false) == 1);
    }
}

static void saved_graph_is_restored(void **state) {
    begin(VECTOR_FLOAT32, VECTOR_COSINE, true);
    fill(LABELS);
    for (uint32_t label = 1; label < 10; label++) {
        documents[label] = documents[0];
        store(label);
    }
    restart(0);
    assert_int_equal(vector_index_restored_count(tested), LABELS);
    assert_good_graph("after a restart");
    restart(15);
    assert_true(vector_index_restored_count(tested) > LABELS * 8 / 10);
    assert_good_graph("after a restart with changes");
    end();
}

static void four_bits_give_the_same_results(void **state) {
    prefers_nibbles = true;
    flat_is_exact_in_every_space(state);
    begin(VECTOR_FLOAT32, VECTOR_COSINE, true);
    fill(LABELS / 2);
    assert_good_graph("with four bits");
    end();
    prefers_nibbles = false;
}

int main(void) {
    rng = test_rng();
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(distances_are_as_defined),
        cmocka_unit_test(short_floats_convert_both_ways),
        cmocka_unit_test(flat_is_exact_in_every_space),
        cmocka_unit_test(graph_finds_neighbours_with_filters_and_ranges),
        cmocka_unit_test(deletion_keeps_recall),
        cmocka_unit_test(equal_vectors_hide_no_others),
        cmocka_unit_test(zero_vectors_hide_no_others),
        cmocka_unit_test(a_lone_zero_vector_is_found),
        cmocka_unit_test(moved_vectors_keep_their_nodes),
        cmocka_unit_test(vectors_that_quantize_alike_are_told_apart),
        cmocka_unit_test(search_goes_on_through_changes),
        cmocka_unit_test(saved_graph_is_restored),
        cmocka_unit_test(four_bits_give_the_same_results),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
