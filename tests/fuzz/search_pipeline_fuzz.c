/* The arguments of FT.SEARCH, FT.AGGREGATE and FT.HYBRID, and the parts that shards send.
 *
 *      bytes: a request as row_source_parse takes it; optionally a newline and a mask
 *
 * The request runs whole and on three shards, with equal results. Then a real part is XORed with the mask,
 * which may also lengthen it, and is merged. All memory is given back. */
#include "common/base/mem.h"
#include "tests/unit/search/row_source.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { DOCUMENTS = 9 };

/* Samples are random, and sums of numbers of wildly different sizes depend on their order. */
static bool may_differ(const struct search_request *request) {
    for (size_t i = 0; i < request->arguments.count; i++) {
        struct slice word = request->arguments.words[i];
        if (slice_is(word, "RANDOM_SAMPLE") || slice_is(word, "SUM") || slice_is(word, "AVG") ||
            slice_is(word, "STDDEV"))
            return true;
    }
    return false;
}

static void compare_with_shards(struct row_source *rows, const struct search_request *request) {
    struct buf whole = {0}, merged = {0};
    row_source_run(rows, request, 0, &whole);
    search_cursors_deinit(&rows->cursors);
    row_source_run(rows, request, 3, &merged);
    must(!strstr(buf_cstr(&merged), "-ERR a shard sent") || whole.ptr[0] == merged.ptr[0]);
    if (whole.ptr[0] != '-' && merged.ptr[0] != '-' && !may_differ(request))
        must(slice_eq(buf_slice(&whole), buf_slice(&merged)));
    buf_deinit(&whole);
    buf_deinit(&merged);
}

static void merge_damaged(struct row_source *rows, const struct search_request *request, struct slice mask) {
    struct buf reply = {0};
    struct slice part = row_source_part(rows, request, 0, 3, &reply);
    size_t len = part.len > mask.len ? part.len : mask.len;
    char *damaged = mem_alloc(len);
    for (size_t i = 0; i < len; i++)
        damaged[i] = (char)((i < part.len ? part.ptr[i] : 0) ^ (i < mask.len ? mask.ptr[i] : 0));
    row_source_merge(rows, request, (struct slice[]){{damaged, len}, {damaged, len}}, 2, &reply);
    mem_free(damaged);
    buf_deinit(&reply);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct mem_account account = {0}, *outer = mem_account_enter(&account);
    struct slice text = {(const char *)data, 0};
    while (text.len < size && text.ptr[text.len] != '\n')
        text.len++;
    struct buf error = {0};
    struct search_request *request = row_source_parse(text, &error);
    must(!request == (error.len != 0));
    if (request) {
        struct rng rng;
        struct row_document documents[DOCUMENTS];
        struct row_source rows;
        rng_seed(&rng, 1);
        row_source_draw(documents, DOCUMENTS, &rng);
        row_source_init(&rows, documents, DOCUMENTS);
        rows.options.proto = 2 + size % 2;
        rows.options.bytes_max = 1 << 20; /* keeps a run short */
        compare_with_shards(&rows, request);
        if (text.len + 1 < size)
            merge_damaged(&rows, request, (struct slice){text.ptr + text.len + 1, size - text.len - 1});
        row_source_deinit(&rows);
    }
    search_request_destroy(&request);
    buf_deinit(&error);
    must(account.used == 0);
    mem_account_enter(outer);
    return 0;
}
