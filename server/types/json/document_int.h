/* How a document is stored. A flat one is the payload of its entry, as ENC_BYTES or ENC_COMPRESSED. */
#ifndef TORC_JSON_DOCUMENT_INT_H
#define TORC_JSON_DOCUMENT_INT_H

#include "server/types/json/document.h"
#include "server/types/json/node.h"
#include "server/value/value_walk.h"

/* What ENC_TREE points to. */
struct json_document {
    struct json_walk *walk;      /* borrowed; NULL: none is under way */
    struct json_garbage garbage; /* while it is being freed */
    size_t size;                 /* of the root */
    uint8_t root[];              /* large, unless it has shrunk during a walk */
};

struct json_walk {
    struct value_walk walk;
    struct json_document *document;
    struct buf root; /* owns the value as it was at the beginning */
    uint64_t cursor;
    size_t copied_bytes;
};

extern const struct value_ops json_ops;
void json_undo_begin(const struct entry *e); /* see struct undo_ops */
struct entry *json_undo_release(struct entry *kept);

/* These take the root. The second one does not release the old root, from which the new one was made. It
 * returns where the entry is now. */
struct entry *json_document_create(struct slice key, int64_t deadline_ms, struct json_value root);
struct entry *json_document_assign(struct entry *e, struct json_value root);
/* Frees a little garbage at once, and returns NULL. More is moved into an entry, for the reaper. */
struct entry *json_dispose(struct json_garbage *garbage);
struct value_walk *json_walk_of(const struct entry *e);

/* compression_ops */
bool json_may_compress(const struct entry *e);
size_t json_flat_length(const struct entry *e);
struct slice json_flat_view(const struct entry *e, char *scratch);
struct entry *json_compress(struct entry *e, struct dictionary *dictionary, struct slice block);
struct entry *json_decompress(struct entry *e);

#endif
