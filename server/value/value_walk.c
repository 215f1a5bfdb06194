/* The part of a value's walk that all types share (see value_walk.h). Marks and copies are the types' own. */
#include "server/value/value_walk.h"
#include "common/base/mem.h"
#include "common/base/panic.h"

bool value_is_tree(const struct entry *e) {
    return entry_encoding(e) == ENC_TREE;
}

struct value_walk *value_walk_of(const struct entry *e) {
    return entry_has_pointer(e) && type_of(e)->walk.of ? type_of(e)->walk.of(e) : NULL;
}

struct value_walk *value_walk_begin(const struct entry *e, piece_visit *visit, void *arg) {
    const struct walk_ops *ops = &type_of(e)->walk;
    must(value_walk_can(e) && value_walk_of(e) == NULL);
    struct value_walk *w = mem_zalloc(ops->size);
    *w = (struct value_walk){.head = value_head_of(e), .visit = visit, .arg = arg};
    ops->begin(w, e);
    must(value_walk_of(e) == w);
    return w;
}

bool value_walk_step(struct value_walk *w, size_t *budget) {
    w->stepping = true;
    bool more = w->head.type->walk.step(w, budget);
    w->stepping = false;
    return more;
}

size_t value_walk_copied(const struct value_walk *w) {
    return w->head.type->walk.copied ? w->head.type->walk.copied(w) : 0;
}

struct entry *value_walk_end(struct value_walk **w) {
    struct entry *kept = (*w)->head.type->walk.end(*w);
    mem_free(*w);
    *w = NULL;
    return kept;
}
