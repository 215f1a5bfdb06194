/* The list of steps, and the logs that are attached on this thread (see value_undo.h). */
#include "server/value/value_undo.h"
#include "common/base/mem.h"
#include "common/base/panic.h"

#define OUTGROWN_BYTES_MIN ((size_t)1 << 20)
#define MEMORY_SAMPLES     8

thread_local struct map value_undo_attached;

void value_undo_attach(struct value_undo *u, const void *body) {
    map_put(&value_undo_attached, UNDO_BYTES(body), u);
}

void value_undo_detach(const void *body) {
    map_remove(&value_undo_attached, UNDO_BYTES(body));
}

void value_undo_detach_all(void) {
    map_deinit(&value_undo_attached);
}

struct value_undo *value_undo_find(const void *body) {
    return map_get(&value_undo_attached, UNDO_BYTES(body));
}

void value_undo_init(struct value_undo *u, const struct entry *e, uint64_t seed) {
    *u = (struct value_undo){.type = type_of(e)};
    map_init(&u->saved, seed);
    value_undo_attach(u, entry_pointer(e));
    if (u->type->undo.begin) u->type->undo.begin(e);
}

/* Returns the end of the copy. */
static char *copy_to(char *at, struct slice *text) {
    if (text->ptr) text->ptr = memcpy(at, text->ptr, text->len);
    return at + text->len;
}

void value_undo_add(struct value_undo *u, undo_restore *restore, struct undo_part part) {
    size_t bytes = sizeof(struct value_undo_step) + part.bytes.len + part.name.len + part.inner_name.len;
    struct value_undo_step *step = mem_alloc(bytes);
    *step = (struct value_undo_step){u->latest, restore, part};
    u->bytes += bytes;
    /* A type has `release` because what it keeps shares its memory with the value. */
    if (part.kept && !u->type->undo.release) u->bytes += value_memory(part.kept, MEMORY_SAMPLES);
    char *names = copy_to((char *)(step + 1), &step->part.bytes);
    copy_to(copy_to(names, &step->part.name), &step->part.inner_name);
    u->latest = step;
}

bool value_undo_has_outgrown(const struct value_undo *u, const struct entry *e) {
    return u->bytes > OUTGROWN_BYTES_MIN && !u->type->undo.needs_original &&
           u->bytes > value_memory(e, MEMORY_SAMPLES);
}

bool value_undo_is_first(struct value_undo *u, struct slice id) {
    return map_put(&u->saved, id, u) == NULL;
}

struct entry *value_undo_run(const struct value_undo *u, struct entry *e, const struct value_rules *rules) {
    must(type_of(e) == u->type && value_undo_attached.count == 0);
    for (const struct value_undo_step *step = u->latest; step; step = step->earlier)
        e = step->restore(e, &step->part, rules);
    return e;
}

void value_undo_deinit(struct value_undo *u, void (*dispose)(void *owner, struct entry *e), void *owner) {
    for (struct value_undo_step *step; (step = u->latest) != NULL; mem_free(step)) {
        struct entry *kept = step->part.kept;
        u->latest = step->earlier;
        if (kept && u->type->undo.release) kept = u->type->undo.release(kept);
        if (kept) dispose(owner, kept);
    }
    map_deinit(&u->saved);
}
