/* Follows the path and the place of the change side by side. Where they part, the path is not affected. In
 * any doubt the answer is JSON_EFFECT_ANY. */
#include "server/types/json/delta.h"
#include "server/types/json/path_int.h"

static bool has_root_operand(const struct json_path *path) {
    for (uint32_t i = 1; i <= path->parts.len / sizeof(struct json_part); i++)
        if (json_part(path, i)->kind == PART_ROOT) return true;
    return false;
}

static bool names_one_child(const struct json_part *step) {
    return step->right == 0 && (step->kind == PART_NAME || (step->kind == PART_INDEX && step->start >= 0));
}

static bool leads_to(const struct json_part *step, struct json_value container, size_t index) {
    if (step->kind == PART_INDEX)
        return json_kind_of(container) == JSON_ARRAY && (size_t)step->start == index;
    struct json_value child;
    size_t found;
    return json_kind_of(container) == JSON_OBJECT && json_find(container, step->name, &child, &found) &&
           found == index;
}

static bool is_unaffected(const struct json_delta *delta, const struct json_path *path,
                          struct json_value value) {
    const struct json_part *step = path->first ? json_part(path, path->first) : NULL;
    for (size_t level = 0; level < delta->depth; level++) {
        if (step == NULL || step->kind > PART_WILDCARD) return false;
        if (names_one_child(step) && !leads_to(step, value, delta->indexes[level])) return true;
        value = json_child(value, delta->indexes[level]);
        step = step->next ? json_part(path, step->next) : NULL;
    }
    return delta->member.ptr && step && step->kind == PART_NAME && names_one_child(step) &&
           !slice_eq(step->name, delta->member);
}

/* Whether the paths name different members at one level. Only `read` must have no filter up to there, whose
 * result the write could change. */
static bool are_apart(const struct json_path *read, const struct json_path *written) {
    for (uint32_t i = read->first, k = written->first; i && k;) {
        const struct json_part *a = json_part(read, i), *b = json_part(written, k);
        if (a->kind > PART_WILDCARD || b->kind == PART_DESCENDANTS) return false;
        if (a->kind == PART_NAME && b->kind == PART_NAME && names_one_child(a) && names_one_child(b) &&
            !slice_eq(a->name, b->name))
            return true;
        i = a->next;
        k = b->next;
    }
    return false;
}

/* It borrows the parts. */
static struct json_path path_within(const struct json_elements *elements) {
    struct json_path rest = *elements->path;
    const struct json_part *step = elements->step ? json_part(&rest, elements->step) : NULL;
    rest.first = step ? step->next : 0;
    rest.condition = step && step->kind == PART_FILTER ? step->left : 0;
    return rest;
}

enum json_effect json_delta_effect(const struct json_delta *delta, const struct json_path *path,
                                   struct json_value root, struct json_elements *out) {
    if (has_root_operand(path)) return JSON_EFFECT_ANY;
    if (are_apart(path, delta->path) || is_unaffected(delta, path, root)) return JSON_EFFECT_NONE;
    if (delta->splice == NULL) return JSON_EFFECT_ANY;
    *out = (struct json_elements){root, .path = path, .step = path->first};
    for (size_t level = 0; level < delta->splice->depth; level++) {
        if (out->step == 0 || !names_one_child(json_part(path, out->step))) return JSON_EFFECT_ANY;
        out->array = json_child(out->array, delta->indexes[level]);
        out->step = json_part(path, out->step)->next;
    }
    struct json_path rest = path_within(out);
    out->have_single_matches = json_path_is_single(&rest);
    enum json_part_kind kind = out->step ? json_part(path, out->step)->kind : PART_WILDCARD;
    return kind == PART_WILDCARD || kind == PART_FILTER ? JSON_EFFECT_SPLICED : JSON_EFFECT_ANY;
}

bool json_elements_visit(const struct json_elements *elements, struct json_value element,
                         json_match_visit *visit, void *arg) {
    struct json_path rest = path_within(elements);
    return json_path_visit(&rest, element, visit, arg);
}
