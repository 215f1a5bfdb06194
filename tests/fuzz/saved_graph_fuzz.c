/* Any saved graph gives an index whose links are valid, and which has linked every vector.
 *
 * With an even first byte, the rest is one part. With an odd one it is a list of changes to a real graph,
 * whose fingerprints a fuzzer would not guess: two bytes choose a word, and the third is its new value. */
#include "common/base/hash.h"
#include "common/base/panic.h"
#include "server/vector/saved_graph.h"
#include "server/vector/vector_index_int.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define LABELS 24

static struct vector_index *create_index(void) {
    struct vector_index_conf conf = {
        .space = {VECTOR_UINT8, VECTOR_L2, 2}, .is_hnsw = true, .m = 2, .ef_construction = 8};
    struct vector_index *index = vector_index_create(&conf);
    vector_index_defer(index);
    for (uint8_t label = 0; label < LABELS; label++) /* the last ones repeat the first */
        vector_index_set(index, label, (uint8_t[]){label % 4, label % 5}, 1);
    return index;
}

static void change_real_graph(const uint8_t *data, size_t size, struct buf *part) {
    struct vector_index *index = create_index();
    vector_index_step(index, NULL);
    vector_index_save(index, &(uint32_t){0}, part);
    vector_index_destroy(&index, NULL);
    uint32_t *words = (void *)part->ptr;
    for (; size >= 3; data += 3, size -= 3)
        words[(data[0] | data[1] << 8) % (part->len / sizeof(*words))] = data[2];
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    if (size == 0) return 0;
    struct buf part = {0};
    if (data[0] % 2) change_real_graph(data + 1, size - 1, &part);
    struct saved_graph *saved = saved_graph_create(&(struct hash_secret){{1}});
    saved_graph_add_part(saved,
                         part.len ? buf_slice(&part) : (struct slice){(const char *)data + 1, size - 1});
    buf_deinit(&part);

    struct vector_index *index = create_index();
    bool is_taken = vector_index_restore(index, saved);
    must(is_taken);
    vector_index_step(index, &(struct budget){.steps = data[0] / 2});
    for (uint8_t label = 0; label < 3; label++) /* writes during the restore */
        vector_index_set(index, label, (uint8_t[]){2, label}, 1);
    vector_index_step(index, NULL);

    const struct graph *graph = &index->store.graph;
    must(graph->linked_count == LABELS);
    for (uint32_t label = 0; label < LABELS; label++) {
        must(graph_node_is_valid(graph, vector_index_first_node(index, label)));
        vector_index_remove(index, label);
    }
    vector_index_destroy(&index, NULL);
    return 0;
}
