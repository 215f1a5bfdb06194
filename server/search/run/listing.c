/* A merge sort whose last step happens while the cursor is read. Documents are sorted in short runs, and a
 * heap orders the runs by their first documents. Only those have a copy of their key.
 *
 *      an entry of a run   the hash of the key in 8 bytes; any score in 8; any sort keys as a byte string
 *      a position          a zero byte, so that it is never empty; the sort keys; the key
 *      a parcel            byte strings: sort keys, key and any score of each document; an empty one; sums
 *
 * Unlike a document's number, the hash also finds a key that was replaced by DEL and HSET. */
#include "server/search/run/listing.h"
#include "common/base/fields.h"
#include <stdlib.h>

#define RUN_ENTRIES_MAX    1024
#define UNSORTED_BYTES_MAX ((size_t)256 << 10)
#define PARCEL_ENTRIES_MAX 4096
#define AWAITED_MS         2000
#define LISTINGS_MAX       ((size_t)4 * SEARCH_CURSORS_MAX)

struct unsorted_document {
    struct slice position;
    size_t order_len;
    uint64_t hash;
    double score;
};

struct run {
    struct buf position; /* of the first entry, as are the next three */
    size_t key_len;
    struct slice entry;
    uint64_t hash;
    struct fields rest;
    char *entries; /* owned */
    size_t size;
};

uint64_t search_listing_name(struct slice user, int64_t cursor) {
    return XXH3_64bits_withSeed(user.ptr, user.len, (uint64_t)cursor);
}

/* --- runs --- */

static int compare_runs(const void *context, const void *a, const void *b) {
    const struct run *x = a, *y = b;
    return slice_cmp(buf_slice(&y->position), buf_slice(&x->position));
}

static const struct search_heap_order least_first = {compare_runs, NULL};

static size_t run_memory(const struct run *run) {
    return sizeof(*run) + mem_good_size(run->size) + run->position.cap;
}

static void destroy_run(struct search_listing *l, struct run *run) {
    l->bytes -= run_memory(run);
    buf_deinit(&run->position);
    mem_free(run->entries);
    mem_free_sized(run, sizeof(*run));
}

/* Makes the next entry whose document still exists the first. False: there is none, and the run is freed. */
static bool advance_run(struct search_listing *l, const struct search_index *index, struct run *run) {
    while (run->rest.rest.len) {
        run->entry = run->rest.rest;
        memcpy(&run->hash, run->entry.ptr, sizeof(run->hash));
        fields_skip(&run->rest, sizeof(run->hash) + (l->has_scores ? sizeof(double) : 0));
        struct slice order = l->has_order ? fields_bytes(&run->rest) : SLICE("");
        run->entry.len -= run->rest.rest.len;
        uint32_t document = search_documents_find_hash(index->documents, run->hash);
        if (document == SEARCH_NO_DOCUMENT) continue;
        l->bytes -= run->position.cap;
        buf_clear(&run->position);
        buf_append_char(&run->position, 0);
        buf_append_slice(&run->position, order);
        buf_append_slice(&run->position, search_document_key(index->documents, document));
        run->key_len = run->position.len - 1 - order.len;
        l->bytes += run->position.cap;
        return true;
    }
    destroy_run(l, run);
    return false;
}

/* Empties `entries`. */
static void add_run(struct search_listing *l, const struct search_index *index, struct buf *entries) {
    if (!entries->len) return;
    struct run *run = mem_alloc(sizeof(*run));
    *run = (struct run){.entries = memcpy(mem_alloc(entries->len), entries->ptr, entries->len),
                        .size = entries->len};
    run->rest.rest = (struct slice){run->entries, run->size};
    buf_deinit(entries);
    l->bytes += run_memory(run);
    if (!advance_run(l, index, run)) return;
    /* Each batch adds a run and may move the heap, so its former copies must not pile up. */
    struct search_arena moved = {0};
    search_heap_add(&l->runs, &moved, run, least_first);
    if (!moved.bytes) return;
    l->bytes += moved.bytes - l->arena.bytes;
    search_arena_deinit(&l->arena);
    l->arena = moved;
}

/* --- making a listing --- */

struct search_listing *search_listing_create(struct slice start) {
    struct search_listing *l = mem_zalloc(sizeof(*l));
    l->bytes = sizeof(*l);
    buf_append_slice(&l->start, start);
    return l;
}

void search_listing_destroy(struct search_listings *listings, struct search_listing **listing) {
    struct search_listing *l = *listing;
    if (!l) return;
    for (size_t i = 0; i < l->runs.count; i++)
        destroy_run(l, l->runs.items[i]);
    must(l->bytes == sizeof(*l) + l->arena.bytes + l->unsorted_arena.bytes + l->passed.cap);
    working_release(listings->memory, &l->share);
    search_arena_deinit(&l->arena);
    search_arena_deinit(&l->unsorted_arena);
    buf_deinit(&l->start);
    buf_deinit(&l->passed);
    mem_free_sized(l, sizeof(*l));
    *listing = NULL;
}

static int compare_unsorted(const void *a, const void *b) {
    const struct unsorted_document *x = a, *y = b;
    return slice_cmp(x->position, y->position);
}

static void sort_into_run(struct search_listing *l, const struct search_index *index) {
    struct buf entries = {0};
    if (l->unsorted_count) qsort(l->unsorted, l->unsorted_count, sizeof(*l->unsorted), compare_unsorted);
    for (size_t i = 0; i < l->unsorted_count; i++) {
        const struct unsorted_document *d = &l->unsorted[i];
        buf_append(&entries, &d->hash, sizeof(d->hash));
        if (l->has_scores) buf_append(&entries, &d->score, sizeof(d->score));
        if (l->has_order) fields_put_bytes(&entries, (struct slice){d->position.ptr + 1, d->order_len});
    }
    add_run(l, index, &entries);
    l->unsorted_count = 0;
    l->bytes -= l->unsorted_arena.bytes;
    search_arena_deinit(&l->unsorted_arena);
}

void search_listing_add(struct search_listing *l, const struct search_index *index, struct slice order,
                        struct slice key, double score) {
    l->total++;
    l->has_order = order.len != 0;
    l->bytes -= l->unsorted_arena.bytes;
    char *bytes = search_arena_alloc(&l->unsorted_arena, 1 + order.len + key.len);
    bytes[0] = 0;
    if (order.len) memcpy(bytes + 1, order.ptr, order.len);
    memcpy(bytes + 1 + order.len, key.ptr, key.len);
    struct slice position = {bytes, 1 + order.len + key.len};
    search_sums_add(&l->sums, position, key.len);
    if (slice_cmp(position, buf_slice(&l->start)) <= 0)
        search_sums_pass(&l->sums, position, key.len);
    else
        *SEARCH_APPEND(&l->unsorted_arena, l->unsorted, l->unsorted_count) =
            (struct unsorted_document){position, order.len, hash_slice(index->documents->secret, key), score};
    l->bytes += l->unsorted_arena.bytes;
    if (l->unsorted_count == RUN_ENTRIES_MAX || l->unsorted_arena.bytes > UNSORTED_BYTES_MAX)
        sort_into_run(l, index);
}

/* --- reading it --- */

static void restore_passed(struct search_listing *l, const struct search_index *index) {
    l->bytes -= l->passed.cap;
    add_run(l, index, &l->passed);
}

void search_listing_seek(struct search_listing *l, const struct search_index *index, struct slice start) {
    must(slice_cmp(start, buf_slice(&l->start)) >= 0);
    sort_into_run(l, index);
    restore_passed(l, index);
    buf_clear(&l->start);
    buf_append_slice(&l->start, start);
}

uint32_t search_listing_first(const struct search_listing *l, const struct search_index *index,
                              struct slice *position, double *score) {
    const struct run *run = l->runs.items[0];
    *position = buf_slice(&run->position);
    if (l->has_scores) memcpy(score, run->entry.ptr + sizeof(run->hash), sizeof(*score));
    if (slice_cmp(*position, buf_slice(&l->start)) <= 0) return SEARCH_NO_DOCUMENT;
    uint32_t document = search_documents_find_hash(index->documents, run->hash);
    return search_document_is_visible(index->documents, document) ? document : SEARCH_NO_DOCUMENT;
}

void search_listing_pass(struct search_listing *l, const struct search_index *index, bool was_sent) {
    struct run *run = l->runs.items[0];
    if (!was_sent && slice_cmp(buf_slice(&run->position), buf_slice(&l->start)) <= 0)
        search_sums_pass(&l->sums, buf_slice(&run->position), run->key_len);
    l->bytes -= l->passed.cap;
    if (was_sent) buf_append_slice(&l->passed, run->entry);
    l->bytes += l->passed.cap;
    if (!advance_run(l, index, run)) run = l->runs.items[--l->runs.count];
    if (l->runs.count) search_heap_replace_greatest(&l->runs, run, least_first);
}

/* --- handing it over --- */

void search_listing_pack(struct search_listing *l, const struct search_index *index, struct buf *parcel) {
    restore_passed(l, index);
    for (int i = 0; i < PARCEL_ENTRIES_MAX && l->runs.count && parcel->len < SEARCH_BATCH_BYTES; i++) {
        const struct run *run = l->runs.items[0];
        struct slice order = {run->position.ptr + 1, run->position.len - 1 - run->key_len};
        fields_put_bytes(parcel, order);
        fields_put_bytes(parcel, (struct slice){order.ptr + order.len, run->key_len});
        if (l->has_scores)
            fields_put_bytes(parcel, (struct slice){run->entry.ptr + sizeof(run->hash), sizeof(double)});
        search_listing_pass(l, index, false);
    }
    fields_put_bytes(parcel, SLICE(""));
    fields_put_bytes(parcel, (struct slice){(const char *)&l->sums, sizeof(l->sums)});
}

static void take_exactly(struct fields *in, void *out, size_t len) {
    struct slice bytes = fields_bytes(in);
    if (bytes.len == len)
        memcpy(out, bytes.ptr, len);
    else
        fields_fail(in);
}

bool search_listing_unpack(struct search_listing *l, const struct search_index *index, struct slice parcel) {
    struct fields in = {.rest = parcel};
    for (struct slice order; (order = fields_bytes(&in)).len;) {
        struct slice key = fields_bytes(&in);
        double score = 0;
        if (l->has_scores) take_exactly(&in, &score, sizeof(score));
        if (!in.damaged) search_listing_add(l, index, order, key, score);
    }
    sort_into_run(l, index);
    take_exactly(&in, &l->sums, sizeof(l->sums));
    return !in.damaged;
}

/* --- idle listings --- */

/* An empty one may belong to a sorted cursor too. */
static bool is_movable(const struct search_listing *l) {
    return l->is_proxied && (l->has_order || !l->total);
}

void search_listings_init(struct search_listings *listings, struct working_memory *memory) {
    *listings = (struct search_listings){.memory = memory};
    list_init(&listings->all);
}

static struct search_listing *remove_at(struct search_listings *listings, struct link *at) {
    struct search_listing *l = LIST_OWNER(at, struct search_listing, link);
    list_remove(at);
    listings->count--;
    listings->movable_count -= is_movable(l);
    return l;
}

static void destroy_at(struct search_listings *listings, struct link *at) {
    struct search_listing *l = remove_at(listings, at);
    search_listing_destroy(listings, &l);
}

static struct search_listing *find(const struct search_listings *listings, uint64_t name) {
    for (struct link *at = listings->all.prev; at != &listings->all; at = at->prev) {
        struct search_listing *l = LIST_OWNER(at, struct search_listing, link);
        if (l->name == name) return l;
    }
    return NULL;
}

struct search_listing *search_listings_take(struct search_listings *listings, uint64_t name) {
    struct search_listing *l = find(listings, name);
    return l ? remove_at(listings, &l->link) : NULL;
}

struct search_listing *search_listings_take_movable(struct search_listings *listings) {
    for (struct link *at = listings->all.prev; at != &listings->all; at = at->prev)
        if (is_movable(LIST_OWNER(at, struct search_listing, link))) return remove_at(listings, at);
    return NULL;
}

bool search_listings_await(const struct search_listings *listings, uint64_t name, int64_t now_ms) {
    if (llabs(now_ms - listings->expected_ms) > AWAITED_MS) return false;
    const struct search_listing *l = find(listings, name);
    return l == NULL || l->parcels;
}

void search_listings_forget(struct search_listings *listings, uint64_t name) {
    struct search_listing *l = search_listings_take(listings, name);
    search_listing_destroy(listings, &l);
}

void search_listings_keep(struct search_listings *listings, struct search_listing **listing, int64_t now_ms) {
    (*listing)->used_ms = now_ms;
    search_listings_forget(listings, (*listing)->name); /* that of an attempt which a proxy has given up */
    if (listings->count == LISTINGS_MAX) destroy_at(listings, listings->all.next);
    list_append(&listings->all, &(*listing)->link);
    listings->count++;
    listings->movable_count += is_movable(*listing);
    *listing = NULL;
}

void search_listings_expire(struct search_listings *listings, int64_t now_ms) {
    for (struct link *at = listings->all.next, *next; listings->count && at != &listings->all; at = next) {
        next = at->next;
        const struct search_listing *l = LIST_OWNER(at, struct search_listing, link);
        if (now_ms == INT64_MAX || now_ms - l->used_ms > l->idle_ms) destroy_at(listings, at);
    }
}
