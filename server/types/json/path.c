/* Evaluates a path depth-first, and hands each match to a visitor at once. The operands of a filter are
 * evaluated in the same way, so only the arguments of functions are collected. Functions that follow steps
 * return false to end the evaluation. */
#include "common/base/regex.h"
#include "server/types/json/functions.h"
#include "server/types/json/node.h"
#include "server/types/json/path_int.h"

#define COMPARED_BYTES_PER_WORK 64
#define SCANNED_ITEMS_PER_WORK  4
#define TREE_LOOKUP_WORK        32
#define PATTERN_WORK            128 /* to compile one, besides its bytes */
#define CALL_WORK               4
#define RECURSION_MAX           1024

struct constant {
    bool is_known;
    struct json_term term;
    struct json_lookup lookup;
};

struct evaluation {
    const struct json_path *path;
    struct json_value root;
    struct json_search *search;
    unsigned recursion;
    struct json_terms terms;
    struct constant *constants; /* owned; so that a filter computes avg($.a) only once */
    size_t kept_blocks;         /* the length of terms.blocks, up to the last constant */
};

/* Where matches go. Only those of the path itself have their places tracked, not those of an operand. */
struct sink {
    struct evaluation *evaluation;
    json_match_visit *visit;
    void *arg;
    bool tracked;
};

static bool follow(const struct sink *s, uint32_t step, struct json_value v);

static bool spend(const struct evaluation *e, size_t work) {
    e->search->work_left -= (int64_t)work;
    return e->search->work_left >= 0;
}

/* --- operands --- */

static struct json_term compute(struct evaluation *e, uint32_t operand, struct json_value current);

static struct json_value literal_of(const struct evaluation *e, const struct json_part *part) {
    return (struct json_value){json_bytes(&e->path->literals) + part->literal};
}

static void release_terms(struct evaluation *e, size_t length) {
    json_terms_release(&e->terms, length > e->kept_blocks ? length : e->kept_blocks);
}

static bool matches_pattern(const struct evaluation *e, const struct json_part *part,
                            struct json_value subject, struct json_value pattern) {
    if (json_kind_of(subject) != JSON_STRING || json_kind_of(pattern) != JSON_STRING) return false;
    struct regex *regex = part->regex, *own = NULL;
    struct slice text = json_as_string(pattern);
    if (json_part(e->path, part->right)->kind != PART_LITERAL) {
        if (!spend(e, PATTERN_WORK + 16 * text.len)) return false;
        regex = own = json_pattern_create(part->kind, text, 0, NULL);
    }
    enum regex_result result =
        regex ? regex_search(regex, json_as_string(subject), &e->search->work_left) : REGEX_INVALID;
    e->search->met_invalid_pattern |= result == REGEX_INVALID && e->path->is_strict;
    if (result == REGEX_LIMIT_REACHED || e->search->met_invalid_pattern) e->search->work_left = -1;
    regex_destroy(&own);
    return result == REGEX_MATCH;
}

static struct json_term compute_search(struct evaluation *e, const struct json_part *part,
                                       struct json_value current) {
    static const uint8_t booleans[] = {TAG_FALSE, TAG_TRUE};
    struct json_term subject = compute(e, part->left, current), pattern = compute(e, part->right, current);
    bool matches = subject.kind == TERM_VALUE && pattern.kind == TERM_VALUE &&
                   matches_pattern(e, part, subject.value, pattern.value);
    return json_term_of((struct json_value){&booleans[matches]});
}

struct collection {
    struct json_terms *terms;
    struct json_term latest;
    struct buf earlier;
};

static bool collect(void *collection, struct json_value v) {
    struct collection *c = collection;
    if (c->latest.count && !json_terms_collect(c->terms, &c->earlier, c->latest.value)) return false;
    c->latest = json_term_of(v);
    return true;
}

static struct json_term compute_matches(struct evaluation *e, const struct json_part *part,
                                        struct json_value current) {
    struct collection c = {.terms = &e->terms};
    follow(&(struct sink){e, collect, &c, false}, part->left, part->kind == PART_ROOT ? e->root : current);
    if (c.earlier.len == 0) return c.latest;
    json_terms_collect(c.terms, &c.earlier, c.latest.value);
    struct json_term matches = json_terms_list(c.terms, &c.earlier);
    matches.kind = TERM_MATCHES;
    return matches;
}

static struct json_term compute_once(struct evaluation *e, uint32_t operand, struct constant *c) {
    if (!c->is_known) {
        *c = (struct constant){true, .term = compute(e, operand, e->root)};
        e->kept_blocks = e->terms.blocks.len;
    }
    return c->term;
}

static struct json_term compute_call(struct evaluation *e, const struct json_part *part,
                                     struct json_value current) {
    if (part->constant && e->constants[part->constant - 1].is_known)
        return e->constants[part->constant - 1].term;
    struct json_term result = {0}, few[2];
    if (part->function == NULL || !spend(e, CALL_WORK)) return result;
    struct json_term *arguments =
        part->argument_count > 2 ? mem_alloc(part->argument_count * sizeof(*few)) : few;
    struct json_call call = {&e->terms, part->function, .arguments = arguments};
    if (part->lookup) call.lookup = &e->constants[part->lookup - 1].lookup;
    for (uint32_t i = part->left; i; i = json_part(e->path, i)->next)
        arguments[call.count++] = part->lookup && i != part->left
                                      ? compute_once(e, i, &e->constants[part->lookup - 1])
                                      : compute(e, i, current);
    result = part->function->apply(&call);
    if (arguments != few) mem_free(arguments);
    if (part->constant) {
        e->constants[part->constant - 1] = (struct constant){true, .term = result};
        e->kept_blocks = e->terms.blocks.len;
    }
    return result;
}

/* The result is nothing once a limit is reached. */
static struct json_term compute(struct evaluation *e, uint32_t operand, struct json_value current) {
    const struct json_part *part = json_part(e->path, operand);
    struct json_term result = {0};
    if (++e->recursion > RECURSION_MAX || !spend(e, 1))
        e->search->work_left = -1;
    else if (part->kind < PART_LITERAL)
        result = compute_matches(e, part, current);
    else if (part->kind == PART_LITERAL)
        result = json_term_of(literal_of(e, part));
    else if (part->kind == PART_CALL || part->kind == PART_RELATION)
        result = compute_call(e, part, current);
    else
        result = compute_search(e, part, current);
    e->recursion--;
    return e->search->work_left < 0 ? (struct json_term){0} : result;
}

static bool visit_computed(const struct sink *s, uint32_t operand, struct json_value current) {
    size_t blocks = s->evaluation->terms.blocks.len;
    struct json_term term = compute(s->evaluation, operand, current);
    bool goes_on = spend(s->evaluation, 0);
    for (size_t i = 0; goes_on && i < term.count; i++)
        goes_on = follow(s, 0, json_term_at(term, i));
    release_terms(s->evaluation, blocks);
    return goes_on;
}

/* --- conditions --- */

/* A comparison holds if it holds for any pair of the values of its operands. */
struct comparison {
    struct evaluation *evaluation;
    const struct json_part *part;
    struct json_value current, left;
    bool holds;
};

static bool each_value(struct comparison *c, uint32_t number, json_match_visit *visit) {
    struct evaluation *e = c->evaluation;
    const struct json_part *operand = json_part(e->path, number);
    if (operand->kind == PART_LITERAL) return visit(c, literal_of(e, operand));
    if (operand->kind > PART_LITERAL)
        return visit_computed(&(struct sink){e, visit, c, false}, number, c->current);
    return follow(&(struct sink){e, visit, c, false}, operand->left,
                  operand->kind == PART_ROOT ? e->root : c->current);
}

static bool is_ordered(enum json_part_kind relation, struct json_value a, struct json_value b) {
    int order;
    if (json_is_number(a) && json_is_number(b))
        order = json_compare_numbers(a, b);
    else if (json_kind_of(a) != json_kind_of(b) || json_is_container(a))
        return false;
    else if (json_kind_of(a) == JSON_STRING)
        order = slice_cmp(json_as_string(a), json_as_string(b));
    else
        order = json_as_boolean(a) - json_as_boolean(b);
    if (order == 0) return relation == PART_GREATER_EQUAL || relation == PART_LESS_EQUAL;
    return (order > 0) == (relation == PART_GREATER_EQUAL || relation == PART_GREATER);
}

/* As in RedisJSON, the literal [1] differs from [1.0]. */
static bool has_literal(const struct comparison *c) {
    const struct json_path *path = c->evaluation->path;
    return json_part(path, c->part->left)->kind == PART_LITERAL ||
           json_part(path, c->part->right)->kind == PART_LITERAL;
}

static bool visit_right(void *arg, struct json_value right) {
    struct comparison *c = arg;
    if (!json_terms_spend_on_comparing(&c->evaluation->terms, c->left, right)) return false;
    if (c->part->kind == PART_MATCHES)
        c->holds = matches_pattern(c->evaluation, c->part, c->left, right);
    else if (c->part->kind == PART_EQUAL || c->part->kind == PART_NOT_EQUAL)
        c->holds = json_equal(c->left, right, json_is_container(right) && has_literal(c));
    else
        c->holds = is_ordered(c->part->kind, c->left, right);
    return !c->holds;
}

static bool visit_left(void *arg, struct json_value left) {
    struct comparison *c = arg;
    c->left = left;
    return each_value(c, c->part->right, visit_right);
}

static bool visit_existing(void *arg, struct json_value v) {
    struct comparison *c = arg;
    bool needs_truth = c->part->kind == PART_SEARCH || c->part->kind == PART_MATCH_WHOLE ||
                       (c->part->kind == PART_LITERAL && c->evaluation->path->is_extended);
    c->holds = !needs_truth || *v.at != TAG_FALSE;
    return false;
}

static bool holds(struct evaluation *e, uint32_t condition, struct json_value current) {
    const struct json_part *part = json_part(e->path, condition);
    if (!spend(e, 1)) return false;
    if (part->kind == PART_NOT) return !holds(e, part->left, current);
    if (part->kind == PART_ANY || part->kind == PART_ALL) {
        bool decisive = part->kind == PART_ANY;
        for (uint32_t i = part->left; i; i = json_part(e->path, i)->next)
            if (holds(e, i, current) == decisive) return decisive;
        return !decisive;
    }
    struct comparison c = {e, part, .current = current};
    if (part->kind <= PART_RELATION)
        each_value(&c, condition, visit_existing);
    else
        each_value(&c, part->left, visit_left);
    return c.holds != (part->kind == PART_NOT_EQUAL);
}

/* --- steps --- */

static bool enter(const struct sink *s, uint32_t step, struct json_value child, size_t index,
                  bool is_element) {
    struct evaluation *e = s->evaluation;
    if (++e->recursion > RECURSION_MAX) e->search->work_left = -1;
    e->search->is_element = is_element;
    if (s->tracked) e->search->indexes[e->search->depth++] = (uint32_t)index;
    bool goes_on = follow(s, step, child);
    e->search->depth -= s->tracked;
    e->recursion--;
    return goes_on;
}

/* A negative index counts from the end. As in RedisJSON, one before the start means the start. */
static size_t clamp_index(int64_t index, size_t count) {
    return (size_t)num_clamp(index < 0 ? index + (int64_t)count : index, 0, (int64_t)count);
}

static size_t lookup_work(struct json_value container) {
    return json_is_large(container.at) ? TREE_LOOKUP_WORK
                                       : 1 + json_count(container) / SCANNED_ITEMS_PER_WORK;
}

static bool follow_list(const struct sink *s, const struct json_part *first, struct json_value v) {
    if (json_kind_of(v) != (first->kind == PART_NAME ? JSON_OBJECT : JSON_ARRAY)) return true;
    for (const struct json_part *part = first;; part = json_part(s->evaluation->path, part->right)) {
        struct json_value child = {NULL};
        size_t index = 0, work = lookup_work(v);
        if (part->kind == PART_NAME) {
            json_find(v, part->name, &child, &index);
            work += part->name.len / COMPARED_BYTES_PER_WORK;
        } else {
            index = clamp_index(part->start, json_count(v));
            if (index < json_count(v)) child = json_child(v, index);
        }
        if (!spend(s->evaluation, work) ||
            (child.at && !enter(s, first->next, child, index, part->kind == PART_INDEX)))
            return false;
        if (part->right == 0) return true;
    }
}

static bool follow_slice(const struct sink *s, const struct json_part *part, struct json_value v) {
    if (json_kind_of(v) != JSON_ARRAY) return true;
    size_t wanted = clamp_index(part->start, json_count(v)), stop = clamp_index(part->stop, json_count(v));
    if (!spend(s->evaluation, lookup_work(v))) return false;
    for (struct json_iterator it = json_iterate_from(v, wanted); wanted < stop && json_next(&it);) {
        if (it.index < wanted ? !spend(s->evaluation, 1) : !enter(s, part->next, it.value, it.index, true))
            return false;
        if (it.index == wanted) wanted += (size_t)part->step;
    }
    return true;
}

static bool follow(const struct sink *s, uint32_t step, struct json_value v) {
    struct evaluation *e = s->evaluation;
    if (!spend(e, 1)) return false;
    if (step == 0) return s->visit(s->arg, v);
    if (!json_is_container(v)) return true;
    const struct json_part *part = json_part(e->path, step);
    if (part->kind == PART_NAME || part->kind == PART_INDEX) return follow_list(s, part, v);
    if (part->kind == PART_SLICE) return follow_slice(s, part, v);
    if (part->kind == PART_DESCENDANTS && !follow(s, part->next, v)) return false;
    uint32_t next = part->kind == PART_DESCENDANTS ? step : part->next;
    for (struct json_iterator it = json_iterate(v); json_next(&it);) {
        bool selected = part->kind != PART_FILTER || holds(e, part->left, it.value);
        if (selected ? !enter(s, next, it.value, it.index, !it.named) : e->search->work_left < 0)
            return false;
    }
    return true;
}

/* --- paths --- */

bool json_path_search(const struct json_path *path, struct json_value root, struct json_search *search) {
    struct evaluation e = {path, root, search,
                           .terms = {&search->work_left, search->has_room, .arg = search->arg}};
    struct sink sink = {&e, search->visit, search->arg, true};
    search->depth = 0;
    search->is_element = search->met_invalid_pattern = false;
    if (path->constant_count) e.constants = mem_zalloc(path->constant_count * sizeof(*e.constants));
    if (path->projection)
        visit_computed(&sink, path->projection, root);
    else if (path->condition == 0 || holds(&e, path->condition, root))
        follow(&sink, path->first, root);
    if (path->is_extended) {
        json_terms_release(&e.terms, 0);
        buf_deinit(&e.terms.blocks);
        for (uint32_t i = 0; i < path->constant_count; i++)
            buf_deinit(&e.constants[i].lookup.sorted);
        mem_free(e.constants);
    }
    return search->work_left >= 0;
}

bool json_path_visit(const struct json_path *path, struct json_value root, json_match_visit *visit,
                     void *arg) {
    struct json_search search;
    search.visit = visit;
    search.arg = arg;
    search.has_room = NULL;
    search.work_left = JSON_PATH_WORK_MAX;
    return json_path_search(path, root, &search);
}

bool json_path_is_single(const struct json_path *path) {
    for (uint32_t i = path->first; i; i = json_part(path, i)->next)
        if (json_part(path, i)->kind > PART_INDEX || json_part(path, i)->right) return false;
    return true;
}

struct json_path *json_path_create(struct slice text, struct buf *error) {
    struct json_path *path = mem_alloc(sizeof(*path) + text.len);
    if (text.len) text.ptr = memcpy(path + 1, text.ptr, text.len);
    bool is_valid = json_path_init(path, text, false, error);
    if (path->projection) buf_append_str(error, JSON_ERR_PROJECTION);
    if (!is_valid || path->projection) json_path_destroy(&path);
    return path;
}

/* NULL unless it is a path that may have a filter or parentheses. */
static struct json_path *create_if_complex(struct slice text) {
    if (!text.len || (text.ptr[0] != '(' && !memchr(text.ptr, '?', text.len))) return NULL;
    struct buf ignored = {0};
    struct json_path *path = json_path_create(text, &ignored);
    buf_deinit(&ignored);
    return path;
}

bool json_path_is_extended(struct slice text) {
    struct json_path *path = create_if_complex(text);
    bool is_extended = path && path->is_extended;
    json_path_destroy(&path);
    return is_extended;
}

bool json_path_check_patterns(struct slice text, struct buf *error) {
    struct json_path *path = create_if_complex(text);
    if (path == NULL) return true;
    json_path_deinit(path);
    bool is_valid = json_path_init(path, text, true, error) && !path->has_unknown_function;
    if (path->has_unknown_function) buf_append_str(error, JSON_ERR_FUNCTION);
    json_path_destroy(&path);
    return is_valid;
}

void json_path_destroy(struct json_path **path) {
    if (*path) json_path_deinit(*path);
    mem_free(*path);
    *path = NULL;
}
