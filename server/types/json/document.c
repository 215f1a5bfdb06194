/* The entry of a document in its three encodings: creating, compressing, moving and freeing it. */
#include "common/base/slab.h"
#include "server/types/json/document_int.h"
#include "server/value/compressed.h"
#include "server/value/module_format.h"
#include "server/value/value_cursor.h"
#include "server/value/value_undo.h"

#define NODE_BYTES_TYPICAL 512
#define FREED_AT_ONCE_MAX  64 /* nodes */

static_assert(JSON_FLAT_BYTES_MAX <= sizeof(struct json_scratch) &&
                  sizeof(struct json_scratch) <= COMPRESSIBLE_BYTES_MAX,
              "every flat document can be compressed");

static struct json_document *document_of(const struct entry *e) {
    return entry_encoding(e) == ENC_TREE ? entry_pointer(e) : NULL;
}

static size_t document_bytes(const struct json_document *d) {
    return sizeof(*d) + d->size;
}

static struct json_document *create_body(struct json_value root, struct json_walk *walk) {
    size_t size = json_size(root.at);
    struct json_document *d = slab_alloc(sizeof(*d) + size);
    *d = (struct json_document){.walk = walk, .size = size};
    memcpy(d->root, root.at, size);
    if (walk) walk->document = d;
    return d;
}

bool json_is_document(const struct entry *e) {
    return entry_type(e) == VALUE_JSON;
}

struct json_value json_root(const struct entry *e, struct json_scratch *scratch) {
    if (document_of(e)) return (struct json_value){document_of(e)->root};
    return (struct json_value){(const uint8_t *)json_flat_view(e, (char *)scratch).ptr};
}

struct value_walk *json_walk_of(const struct entry *e) {
    return document_of(e) ? (struct value_walk *)document_of(e)->walk : NULL;
}

struct entry *json_document_create(struct slice key, int64_t deadline_ms, struct json_value root) {
    if (!json_is_large(root.at))
        return entry_create(VALUE_JSON, ENC_BYTES, key, deadline_ms, root.at, json_size(root.at));
    struct json_document *d = create_body(root, NULL);
    return entry_create(VALUE_JSON, ENC_TREE, key, deadline_ms, &d, sizeof(void *));
}

/* Gives up the payload, and makes room for another. */
static struct entry *reshape(struct entry *e, enum value_encoding encoding, size_t size) {
    if (entry_encoding(e) == ENC_COMPRESSED) compressed_release(e);
    if (value_undo_of(document_of(e))) value_undo_detach(document_of(e));
    if (document_of(e)) slab_free(document_of(e), document_bytes(document_of(e)));
    e->flags &= (uint8_t)~(ENTRY_UNWRITTEN | ENTRY_INCOMPRESSIBLE);
    return entry_reshape(e, encoding, size);
}

struct entry *json_document_assign(struct entry *e, struct json_value root) {
    struct json_walk *walk = (struct json_walk *)json_walk_of(e);
    if (walk || json_is_large(root.at)) {
        e = reshape(e, ENC_TREE, sizeof(void *));
        entry_set_pointer(e, create_body(root, walk));
    } else {
        e = reshape(e, ENC_BYTES, json_size(root.at));
        memcpy(entry_payload(e), root.at, e->size);
    }
    return e;
}

/* An old root looks large, but mostly only a few paths below it are no longer shared. So freeing begins here.
 */
struct entry *json_dispose(struct json_garbage *garbage) {
    for (int i = 0; i < FREED_AT_ONCE_MAX && garbage->first && garbage->first->size <= SLAB_MAX; i++)
        json_garbage_step(garbage, &(size_t){1});
    if (garbage->first == NULL) return NULL;
    static const uint8_t null[JSON_HEADER_MAX] = {TAG_NULL};
    struct json_document *d = create_body((struct json_value){null}, NULL);
    d->garbage = *garbage;
    *garbage = (struct json_garbage){0};
    return entry_create(VALUE_JSON, ENC_TREE, SLICE(""), ENTRY_NO_DEADLINE, &d, sizeof(void *));
}

/* --- undo_ops: the log holds the old root, so each change copies the nodes on its path --- */

static struct entry *restore_root(struct entry *e, const struct undo_part *p,
                                  const struct value_rules *rules) {
    struct json_document *old = document_of(p->kept);
    json_hold(old->root);
    if (document_of(e)) json_release(document_of(e)->root, &old->garbage);
    return json_document_assign(e, (struct json_value){old->root});
}

void json_undo_begin(const struct entry *e) {
    struct json_document *old = create_body((struct json_value){document_of(e)->root}, NULL);
    json_hold(old->root);
    UNDO_SAVE(document_of(e), restore_root,
              .kept = entry_create(VALUE_JSON, ENC_TREE, SLICE(""), ENTRY_NO_DEADLINE, &old, sizeof(void *)));
}

struct entry *json_undo_release(struct entry *kept) {
    struct json_document *old = document_of(kept);
    json_release(old->root, &old->garbage);
    struct entry *rest = json_dispose(&old->garbage);
    slab_free(old, document_bytes(old));
    entry_free_shell(kept);
    return rest;
}

/* --- compression_ops --- */

bool json_may_compress(const struct entry *e) {
    return entry_encoding(e) != ENC_TREE && json_flat_length(e) >= COMPRESSIBLE_BYTES_MIN;
}

size_t json_flat_length(const struct entry *e) {
    return entry_encoding(e) == ENC_COMPRESSED ? compressed_len(e) : e->size;
}

struct slice json_flat_view(const struct entry *e, char *scratch) {
    if (entry_encoding(e) != ENC_COMPRESSED) return (struct slice){entry_payload(e), e->size};
    compressed_decode(e, scratch);
    return (struct slice){scratch, compressed_len(e)};
}

struct entry *json_compress(struct entry *e, struct dictionary *dictionary, struct slice block) {
    size_t len = json_flat_length(e);
    e = reshape(e, ENC_COMPRESSED, COMPRESSED_HEADER_BYTES + block.len);
    compressed_fill(e, dictionary, len, block);
    return e;
}

struct entry *json_decompress(struct entry *e) {
    struct json_scratch scratch;
    return json_document_assign(e, json_root(e, &scratch));
}

/* --- value_ops --- */

static size_t memory(const struct entry *e, size_t samples) {
    const struct json_document *d = document_of(e);
    return d ? slab_good_size(document_bytes(d)) + json_memory(d->root) - json_size(d->root) +
                   d->garbage.bytes
             : 0;
}

static size_t effort(const struct entry *e) {
    return 1 + memory(e, 0) / NODE_BYTES_TYPICAL;
}

static bool release(struct entry *e, size_t *budget) {
    struct json_document *d = document_of(e);
    if (d == NULL) {
        compressed_release(e);
        return true;
    }
    json_release(d->root, &d->garbage);
    d->root[0] = TAG_NULL;
    if (!json_garbage_step(&d->garbage, budget)) return false;
    slab_free(d, document_bytes(d));
    return true;
}

static bool compact(struct entry *e, struct value_cursor *cursor, size_t *budget) {
    struct json_document *d = document_of(e);
    if (d == NULL) return true;
    d = slab_move(d, document_bytes(d));
    entry_set_pointer(e, d);
    if (d->walk) d->walk->document = d;
    return json_compact(d->root, &cursor->index, budget);
}

static struct entry *copy(const struct entry *e, struct slice key, int64_t deadline_ms) {
    const struct json_document *d = document_of(e);
    if (d == NULL) {
        if (entry_encoding(e) == ENC_COMPRESSED) compressed_hold(e);
        return entry_create(VALUE_JSON, entry_encoding(e), key, deadline_ms, entry_payload(e), e->size);
    }
    json_hold(d->root);
    struct entry *twin = json_document_create(key, deadline_ms, (struct json_value){d->root});
    if (document_of(twin)) json_unshare_all(document_of(twin)->root, &document_of(twin)->garbage);
    return twin;
}

const struct value_ops json_ops = {
    .encoding_name = module_encoding_name,
    .effort = effort,
    .release = release,
    .compact = compact,
    .memory = memory,
    .copy = copy,
};
