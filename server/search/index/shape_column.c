/* The field's ordered pairs serve as one quadtree for each size of shape:
 *
 *      key = level, then the Z-order of the lower left corner of the box     the box is less than 2^level
 * wide
 *
 * So a shape that meets a query's box has its corner in that box, widened by 2^level to the left and
 * downwards. A search covers this window with squares, each of which is one range of keys. */
#include "server/search/index/shape_column.h"
#include "server/search/shapes/sphere.h"
#include <math.h>
#include <sys/param.h>

#define GRID_BITS      29
#define FRACTION_BITS  23
#define SQUARES_ACROSS 8 /* a window is covered no finer than this */

struct cell {
    uint32_t cell_header, unused; /* see documents.h */
    uint64_t text_hash;           /* a shape follows */
};

struct grid_box {
    int64_t left, bottom, right, top;
};

/* FLAT coordinates have no known range, so the steps of the grid grow with the distance from zero. */
static int64_t grid_of(double coordinate) {
    int exponent;
    double fraction = frexp(fmin(fabs(coordinate) + 1, UINT32_MAX), &exponent);
    int64_t steps = (int64_t)((exponent + 2 * fraction - 2) * (1 << FRACTION_BITS));
    return (1 << (GRID_BITS - 1)) + (coordinate < 0 ? -steps : steps);
}

static struct grid_box grid_box_of(struct search_box box, double shift) {
    return (struct grid_box){grid_of(box.min.x + shift), grid_of(box.min.y), grid_of(box.max.x + shift),
                             grid_of(box.max.y)};
}

static int64_t width_of(struct grid_box box) {
    return MAX(box.right - box.left, box.top - box.bottom);
}

static uint64_t key_of(const struct search_shape *shape) {
    struct grid_box box = grid_box_of(shape->box, 0);
    uint64_t key = 0;
    while (width_of(box) >> key)
        key++;
    for (int bit = GRID_BITS - 1; bit >= 0; bit--)
        key = key << 2 | (uint64_t)((box.bottom >> bit & 1) << 1 | (box.left >> bit & 1));
    return key;
}

/* --- by document --- */

const struct search_shape *search_shape_of(const struct search_documents *documents, uint32_t field,
                                           uint32_t document) {
    const struct cell *cell = search_document_cell(documents, document, field).pointer;
    return cell ? (const void *)(cell + 1) : NULL;
}

const struct search_shape *search_shape_column_find(const struct search_documents *documents, uint32_t field,
                                                    uint32_t document, uint64_t text_hash) {
    if (document == SEARCH_NO_DOCUMENT) return NULL;
    const struct cell *cell = search_document_cell(documents, document, field).pointer;
    return cell && cell->text_hash == text_hash ? (const void *)(cell + 1) : NULL;
}

void search_shape_column_set(struct search_documents *documents, uint32_t field, struct search_pairs *order,
                             uint32_t document, const struct search_shape *shape, uint64_t text_hash) {
    if (shape && search_shape_column_find(documents, field, document, text_hash)) return;
    const struct search_shape *old = search_shape_of(documents, field, document);
    if (old) search_pairs_remove(order, key_of(old), document);
    search_document_set_cell(documents, document, field, (union search_cell){0});
    if (shape == NULL) return;
    struct cell *cell =
        search_document_grow_cell(documents, document, field, sizeof(*cell) + search_shape_bytes(shape));
    cell->text_hash = text_hash;
    memcpy(cell + 1, shape, search_shape_bytes(shape));
    search_pairs_insert(order, key_of(shape), document);
}

/* --- by place --- */

struct walk {
    const struct search_pairs *order;
    struct search_pairs_at at; /* it only moves forward */
    struct grid_box window;
    uint64_t *bits;
    size_t count;
};

static void take_until(struct walk *w, uint64_t end_key) {
    struct search_pairs_at end = search_pairs_seek(w->order, end_key, 0);
    size_t count = search_pairs_between(w->order, w->at, end);
    for (size_t i = 0; w->bits && i < count; i++, search_pairs_advance(w->order, &w->at)) {
        uint32_t document = search_pairs_get(w->order, w->at)->id;
        w->bits[document / 64] |= (uint64_t)1 << document % 64;
    }
    w->count += count;
    w->at = end;
}

static void visit_square(struct walk *w, uint64_t first_key, int64_t left, int64_t bottom, int64_t side) {
    struct grid_box window = w->window;
    int64_t right = left + side - 1, top = bottom + side - 1, half = side / 2;
    if (left > window.right || right < window.left || bottom > window.top || top < window.bottom) return;
    const struct search_pair *next = search_pairs_get(w->order, w->at);
    if (next && next->key < first_key)
        next = search_pairs_get(w->order, w->at = search_pairs_seek(w->order, first_key, 0));
    uint64_t keys = (uint64_t)(side * side);
    if (next == NULL || next->key >= first_key + keys) return;
    bool is_inside =
        left >= window.left && right <= window.right && bottom >= window.bottom && top <= window.top;
    if (is_inside || side * SQUARES_ACROSS <= width_of(window)) {
        take_until(w, first_key + keys);
        return;
    }
    for (unsigned i = 0; i < 4; i++)
        visit_square(w, first_key + i * (keys / 4), left + (i & 1) * half, bottom + (i >> 1) * half, half);
}

size_t search_shapes_near(const struct search_pairs *order, bool is_spherical, struct search_box box,
                          uint64_t *bits) {
    struct walk w = {.order = order, .bits = bits};
    int turns = is_spherical ? SEARCH_TURNS_MAX : 0;
    for (int turn = -turns; turn <= turns; turn++) {
        struct grid_box sought = grid_box_of(box, turn * SEARCH_TURN);
        w.at = (struct search_pairs_at){0};
        for (uint64_t level = 0; level <= GRID_BITS; level++) {
            w.window = (struct grid_box){sought.left - (1 << level), sought.bottom - (1 << level),
                                         sought.right, sought.top};
            visit_square(&w, level << 2 * GRID_BITS, 0, 0, 1 << GRID_BITS);
        }
    }
    return w.count;
}
