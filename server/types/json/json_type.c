/* The table of the JSON type. A walk holds the root as it was, so changes copy their paths and tell it
 * nothing. */
#include "server/ds/budget.h"
#include "server/types/json/document_int.h"
#include "server/types/json/edit.h"
#include "server/types/json/json_rdb.h"
#include "server/types/json/piece.h"
#include "server/value/value_commands.h"
#include "server/value/value_digest.h"

#define PIECE_BYTES     ((size_t)8 << 10)
#define PIECE_COST      32                 /* of a walk's budget */
#define WHOLE_BYTES_MAX ((size_t)32 << 10) /* a larger document is walked */

/* --- pieces --- */

static void measure(const struct entry *e, struct value_head *head) {
    struct json_scratch scratch;
    head->count = json_text_length(json_root(e, &scratch).at);
}

static uint64_t pieces(const struct entry *e, uint64_t cursor, size_t elements, piece_visit *visit,
                       void *arg) {
    struct json_scratch scratch;
    struct json_value root = json_root(e, &scratch);
    size_t end = json_memory(root.at);
    do {
        visit(arg, &(struct json_piece){root, cursor, cursor + PIECE_BYTES});
        cursor += PIECE_BYTES;
        budget_spend(&elements, PIECE_BYTES / JSON_ELEMENT_BYTES);
    } while (cursor < end && elements);
    return cursor < end ? cursor : 0;
}

static bool walk_can(const struct entry *e) {
    return value_is_tree(e) && json_ops.memory(e, 0) > WHOLE_BYTES_MAX;
}

static void walk_begin(struct value_walk *w, const struct entry *e) {
    struct json_walk *own = (struct json_walk *)w;
    own->document = entry_pointer(e);
    own->document->walk = own;
    json_put_copy(&own->root, own->document->root);
    measure(e, &w->head);
}

static bool walk_step(struct value_walk *w, size_t *budget) {
    struct json_walk *own = (struct json_walk *)w;
    struct json_value root = json_value_in(&own->root);
    size_t end = w->visit ? json_memory(root.at) : 0;
    for (; own->cursor < end && *budget; own->cursor += PIECE_BYTES, budget_spend(budget, PIECE_COST))
        value_walk_tell(w, &(struct json_piece){root, own->cursor, own->cursor + PIECE_BYTES});
    return own->cursor < end;
}

static size_t walk_copied(const struct value_walk *w) {
    return ((const struct json_walk *)w)->copied_bytes;
}

static struct entry *walk_end(struct value_walk *w) {
    struct json_walk *own = (struct json_walk *)w;
    struct json_garbage garbage = {0};
    own->document->walk = NULL;
    json_release(json_bytes(&own->root), &garbage);
    buf_deinit(&own->root);
    return json_dispose(&garbage);
}

/* --- commands and digests --- */

static void commands_piece(struct command_writer *w, const void *piece) {
    json_piece_commands(piece, w);
}

static void digest_piece(struct value_digest *d, const void *piece) {
    const struct json_piece *p = piece;
    struct buf text = {0};
    json_piece_text(p, &text);
    digest_run(d, buf_slice(&text), p->to >= json_memory(p->root.at));
    buf_deinit(&text);
}

const struct type_table json_type = {
    .name = JSON_TYPE_NAME,
    .feature_level = FEATURE_LEVEL_MODULES,
    .storage = &json_ops,
    .compression = {json_may_compress, json_flat_length, json_flat_view, json_compress, json_decompress},
    .measure = measure,
    .pieces = pieces,
    .walk = {sizeof(struct json_walk), walk_can, json_walk_of, walk_begin, walk_step, walk_copied, walk_end},
    .undo = {.can = value_is_tree, .begin = json_undo_begin, .release = json_undo_release},
    .rdb = &json_rdb,
    .commands = {.piece = commands_piece,
                 .examples = COMMAND_EXAMPLES("JSON.SET KEY $ []", "JSON.ARRAPPEND KEY $ 1",
                                              "JSON.STRAPPEND KEY $ \"x\"")},
    .digest = {.piece = digest_piece},
};
